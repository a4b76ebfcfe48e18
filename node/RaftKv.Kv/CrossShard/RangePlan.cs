using RaftKv.Contracts;
using RaftKv.MultiRaft.Wire;

namespace RaftKv.Kv;

/// <summary>Makes one piece of a range over all shards, as a single shard with all keys would: see <see cref="KvOperation.EtcdList"/>.</summary>
/// <remarks>It keeps nothing for the next piece. Rows that a shard has sent beyond the end of the piece are read again then.</remarks>
internal sealed class RangePlan(PlanCalls calls, KvListRequest asked)
{
    private const uint LeastShareBytes = 16 * Limits.Kibi;

    private readonly List<ReadOnlyMemory<byte>> _rented = [];
    private KvResponse _first = null!;
    private ulong _at;

    /// <param name="isStale">A later piece. Its revision needs no proof if this node knows it.</param>
    public async Pending<KvResponse> RunAsync(bool isStale)
    {
        ulong newest = isStale && asked.Revision != 0 && asked.Revision <= calls.Watermarks.Newest ? calls.Watermarks.Newest : await calls.NewestRevisionAsync();
        _at = asked.Revision == 0 ? newest : asked.Revision;
        calls.ExpectShared(_at, newest);
        calls.Horizon = isStale ? 0 : newest;
#if MUTANTS
        if (Mutants.On(Mutant.PastReadMissesCompaction)) calls.Horizon = 0;
#endif
        try
        {
            EtcdPiece? piece = null;
            while (piece is null) piece = await (asked.CountOnly ? CountAsync([.. calls.Map.Shards]) : MergeAsync([.. calls.Map.Shards]));

            // The rows of a past revision do not depend on the header, which must not be older than one that this node has sent.
            ulong header = isStale && asked.Revision != 0 ? Math.Max(newest, calls.Host.Router.Sequence.Serializable.NewestSeen) : newest;
            KvResponse answer = new() { Node = calls.Host.Router.NodeName, Term = _first.Term, Revision = header, Value = piece.Encode() };
            _rented.ForEach(EtcdPiece.Return);
            return answer;
        }
        catch (PlanFailedException failed)
        {
            // A compaction has passed the frame. The client has not named that revision, so a newer one will do.
            bool isOvertaken = asked.Revision == 0 && failed.Answer.Error == ErrorCode.RevisionCompacted;
            return isOvertaken && await calls.PauseAsync() ? await RunAsync(isStale) : failed.Answer with { Revision = newest };
        }
    }

    /// <summary>Null stands for the end of the range, after all keys.</summary>
    private static int Compare(ReadOnlyMemory<byte>? one, ReadOnlyMemory<byte>? other) =>
        one is { } left && other is { } right ? left.Span.SequenceCompareTo(right.Span) : (one is null ? 1 : 0) - (other is null ? 1 : 0);

    private static ReadOnlyMemory<byte>? NextOf(IEnumerable<EtcdPiece> pieces, int sign) =>
        pieces.Select(static piece => piece.Chunk.Next).Aggregate((best, next) => sign * Compare(next, best) > 0 ? next : best);

    /// <summary>Each shard counts as far as one chunk goes. Then the others count on to where the farthest has come.</summary>
    private async Pending<EtcdPiece?> CountAsync(ShardDescription[] shards)
    {
        if (await AskAsync(shards.Select(shard => (asked, shard))) is not { } pieces) return null;

        // A shard that has reached the end of the range has counted up to there, so all others must.
        ReadOnlyMemory<byte>? goal = NextOf(pieces, sign: 1);
        ulong count = 0;
        while (true)
        {
            foreach (EtcdPiece piece in pieces) count += piece.Chunk.Count;
            var behind = pieces.Zip(shards).Where(one => Compare(one.First.Chunk.Next, goal) < 0).ToArray();
            if (behind.Length == 0) return new EtcdPiece(new KvListChunk(HashRange.Full, _at, goal, count, []), default);
            shards = [.. behind.Select(static one => one.Second)];
            pieces = await AskAsync(behind.Select(one => (asked with { Start = one.First.Chunk.Next!.Value, End = goal ?? asked.End }, one.Second)));
            if (pieces is null) return null;
        }
    }

    private async Pending<EtcdPiece?> MergeAsync(ShardDescription[] shards)
    {
        // Hashes scatter the keys. Three standard deviations above its share, a shard has seldom sent too few.
        double mean = (double)asked.MaxRows / shards.Length;
        KvListRequest share = asked with
        {
            MaxRows = (uint)Math.Min(asked.MaxRows, mean + (3 * Math.Sqrt(mean)) + 2),
            MaxBytes = Math.Max(LeastShareBytes, asked.MaxBytes / (uint)shards.Length),
            IsStrict = true,
        };
        if (await AskAsync(shards.Select(shard => (share, shard))) is not { } pieces) return null;
        EtcdPiece merged = Merge(pieces);
        if (merged.Chunk is not { Count: 0, Next: { } next }) return merged;

        // The next row is larger than a share, or a shard has looked at many keys in vain. No other shard has a key before that one.
        ShardDescription slowest = shards[Array.FindIndex(pieces, piece => Compare(piece.Chunk.Next, next) == 0)];
        byte[] after = [.. next.Span, 0];
        if (await AskAsync([(asked with { Start = next, End = after }, slowest)]) is not [var single]) return null;
        bool isFound = single.Chunk.Count > 0, hasMoved = !next.Span.SequenceEqual(asked.Start.Span);
        return isFound || !hasMoved ? single with { Chunk = merged.Chunk with { Next = after, Count = single.Chunk.Count } } : merged;
    }

    /// <summary>The rows in order, as far as every shard has looked.</summary>
    private EtcdPiece Merge(EtcdPiece[] pieces)
    {
        ReadOnlyMemory<byte>? horizon = NextOf(pieces, sign: -1);
#if MUTANTS
        if (Mutants.On(Mutant.MergePassesSlowestShard)) horizon = NextOf(pieces, sign: 1);
#endif
        PriorityQueue<ReadOnlyMemory<byte>, ReadOnlyMemory<byte>> heads = new(ByteArrayComparer.InOrder);
        foreach (EtcdPiece piece in pieces) Enqueue(piece.Rows);
        ByteWriter rows = calls.Host.MergedRows;
        rows.Clear();
        ulong count = 0;
        for (; heads.TryDequeue(out ReadOnlyMemory<byte> rest, out ReadOnlyMemory<byte> key) && Compare(key, horizon) < 0; count++)
        {
            if (count == asked.MaxRows || rows.Length > asked.MaxBytes)
            {
                horizon = key;
                break;
            }

            int length = EtcdWire.FirstRowOf(rest).Bytes;
            rows.Raw(rest.Span[..length]);
            Enqueue(rest[length..]);
        }

        return new EtcdPiece(new KvListChunk(HashRange.Full, _at, horizon, count, []), count == 0 ? default : rows.WrittenMemory);

        void Enqueue(ReadOnlyMemory<byte> rest)
        {
            if (!rest.IsEmpty) heads.Enqueue(rest, EtcdWire.FirstRowOf(rest).Key);
        }
    }

    private async Pending<EtcdPiece[]?> AskAsync(IEnumerable<(KvListRequest List, ShardDescription Shard)> parts)
    {
        if (await calls.AskAsync(parts.Select(part => (RequestOf(part.List, part.Shard), part.Shard)), _at) is not { } answers) return null;
        _first ??= answers[0];
        _rented.AddRange(answers.Select(static answer => answer.Value));
        return Array.ConvertAll(answers, static answer => EtcdPiece.Decode(answer.Value));
    }

    private KvRequest RequestOf(KvListRequest list, ShardDescription shard) =>
        new(KvOperation.EtcdList, default, (list with { Range = shard.Range, Revision = _at, CountsRest = false, MeasureOnly = false }).Encode());
}
