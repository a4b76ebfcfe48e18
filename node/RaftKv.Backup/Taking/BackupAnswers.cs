using RaftKv.Contracts;
using RaftKv.Controller;
using RaftKv.Kv;
using RaftKv.MultiRaft;
using RaftKv.MultiRaft.Wire;

namespace RaftKv.Backup;

/// <summary>
/// A node's side of a backup. It answers one <see cref="BackupQuestion"/> with ordinary linearizable reads, and retries nothing.
/// </summary>
/// <param name="read">Sends a request through the node's router to the shard that owns the given hash.</param>
/// <remarks>
/// A backup asks for one page at a time, and passes each page's cursor back to get the next. Shards either count their own revisions, or
/// have switched to <i>one sequence</i>, which means that they all take their revisions from the sequencer.
/// </remarks>
public sealed class BackupAnswers(
    ulong cluster,
    LiveMap map,
    ClusterState state,
    AccessState access,
    Func<KvRequest, ulong, Task<KvResponse>> read
)
{
    /// <summary>The size of the type field with which the encoded watch event of a delete begins. That of a put has none.</summary>
    private const int DeleteTypeBytes = 2;

    private static readonly EtcdRange s_allKeys = EtcdRange.OfPrefix(default);

    /// <summary>The cluster's time of day. The answer to a Head question pairs it with the newest revisions, as a time mark.</summary>
    public DateTimeOffset Time { get; init; } = DateTimeOffset.UnixEpoch;

    /// <summary>
    /// Returns the page that the question asks for. Throws <see cref="BackupRefusedException"/>, and <see cref="MalformedException"/> for a
    /// bad cursor.
    /// </summary>
    public async Task<BackupPage> AnswerAsync(BackupQuestion asked)
    {
        // A question names its cluster by the ID or by the random identity. With 0, it accepts any cluster.
        bool isMeant = asked.Cluster == 0 || asked.Cluster == cluster || asked.Cluster == state.Identity;
        if (!isMeant)
        {
            string own = NodeIdentity.FormatId(BackupOrigin.Of(cluster, state).Cluster);
            string detail = $"this node is of cluster {own}, and the backup of {NodeIdentity.FormatId(asked.Cluster)}";
            throw new BackupRefusedException(ErrorCode.BadArgument, detail);
        }

        if (state.Version < Feature.Backups.Version)
            throw new BackupRefusedException(ErrorCode.UpgradeUnfinished, state.WhyTooEarly("backups"));
        uint maxBytes = asked.Topic == BackupTopic.Changes ? BackupQuestion.MostBytesOfChanges : BackupQuestion.MostBytes;
        asked = asked with { MaxBytes = Math.Min(asked.MaxBytes, maxBytes) };

        // Reopened() copies the users and roles without the key that signs tokens, which must not get into a backup.
        return asked.Topic switch
        {
            BackupTopic.Head => await HeadAsync(asked),
            BackupTopic.Access => PageOf([new BackupNote.Users(access.Reopened(access.Number))]),
            BackupTopic.Keys => await KeysAsync(asked),
            BackupTopic.Changes => await ChangesAsync(asked),
            BackupTopic.Leases => await LeasesAsync(asked),
            _ => PageOf([]),
        };
    }

    /// <summary>Returns the refusal of a node that has read an older state than the backup has already seen.</summary>
    private static BackupRefusedException Behind(ulong found, ulong wanted) =>
        new(ErrorCode.NoLeader, $"this node has read revision {found}, and the backup has seen {wanted}");

    /// <summary>Returns the cluster's settings and its newest position, which is the newest revision of each hash range.</summary>
    private async Task<BackupPage> HeadAsync(BackupQuestion asked)
    {
        ShardMap shards = map.Current;

        // If all shards share their revisions, one revision describes the whole cluster. Otherwise each shard has its own.
        bool isShared = shards.Shards.Length == 1 || map.IsAdopted;
        HashRange[] ranges = isShared
            ? [HashRange.Full]
            : [.. shards.Shards.Select(static shard => shard.Range).OrderBy(static range => range.Start)];

        // A request for the changes from the highest possible revision on returns only the newest revision. With one sequence, it does not
        // have to ask the shards that are known to be idle.
        Task<KvResponse>[] answers = Array.ConvertAll(ranges, range =>
            read(new ChangesRequest(range, s_allKeys, long.MaxValue, 0).ToRequest(), range.Start)
        );
        List<PositionStep> steps = [];
        foreach (var (range, answer) in ranges.Zip(answers))
            steps.Add(new(range.Start, ChangesChunk.Of(Accepted(await answer)).Newest));

        // A node that has not yet heard of the switch to one sequence finds idle shards at old revisions. Another node must answer.
        if (!isShared)
        {
            ulong lowest = steps.Min(static step => step.Revision);
            if (lowest < asked.After)
                throw Behind(lowest, asked.After);
        }

        SourceCluster settings = new(state.Settings, AccessState.Empty)
        {
            Revisions = state.Revisions,
            LeaseReads = shards.LeaseReads,
            LeaseElectionMicros = shards.LeaseElectionMicros,
            FenceFloor = state.Reopening?.FenceFloor ?? 0,
        };
        TimeMark mark = new(Time, new ClusterPosition(steps), isShared, shards.Shards.Length);
        BackupPage head = PageOf([new BackupNote.Settings(settings), new BackupNote.Mark(mark)]);
        return WithHeadFields(head, accessVersion: access.Number, origin: BackupOrigin.Of(cluster, state));
    }

    /// <summary>
    /// Adds the version of the users and roles, and the origin, which identifies the cluster. All topics share one page format, which has
    /// no fields for these. A Head answer has no next page, so it uses the cursor field for the origin.
    /// </summary>
    private static BackupPage WithHeadFields(BackupPage head, ulong accessVersion, BackupOrigin origin) =>
        head with
        {
            Number = accessVersion,
            Next = origin.Encode(),
        };

    /// <summary>Returns a page of the current keys of the shard that owns the first requested hash.</summary>
    private async Task<BackupPage> KeysAsync(BackupQuestion asked)
    {
        KvListRequest list = new(FirstShardOf(asked.Hashes), asked.Cursor, default, 0, uint.MaxValue, asked.MaxBytes) { WantsTtl = true };
        KvResponse answer = Accepted(await read(new KvRequest(KvOperation.EtcdList, default, list.Encode()), list.Range.Start));
        EtcdPiece piece = EtcdPiece.Decode(answer.Value);
        BackupPage page = new(cluster, piece.Rows)
        {
            Covered = piece.Chunk.Covered,
            Next = piece.Chunk.Next.GetValueOrDefault().ToArray(),
            Piece = answer.Value,
        };

        // Refuse a state that is older than the backup. A node that has not yet heard of the switch to one sequence reads without asking
        // the sequencer for a revision, and could miss a write whose revision is already reserved.
        return piece.Chunk.Revision >= asked.After ? page : throw Behind(piece.Chunk.Revision, asked.After);
    }

    /// <summary>
    /// Returns a page of changes. It reads all shards together if possible, and otherwise only the shard of the first hash.
    /// </summary>
    private async Task<BackupPage> ChangesAsync(BackupQuestion asked)
    {
        ChangesCursor start = asked.Cursor.IsEmpty ? new ChangesCursor(asked.After + 1, 0, 0) : ChangesCursor.Decode(asked.Cursor);
        bool isMidRevision = start.Item > 0;

        // Shards can be read together only from the start of a revision, and not before the switch to one sequence (map.Since).
        bool mayReadAllShards = asked.Hashes.IsFull && !isMidRevision && start.Revision >= map.Since;
        HashRange hashes = mayReadAllShards ? asked.Hashes : FirstShardOf(asked.Hashes);
        ChangesRead found = await ReadChangesAsync(hashes, start, asked.MaxBytes);

        // A read of all shards returns only whole revisions of a bounded size. A single shard can return a larger one in parts.
        bool needsSingleShard = hashes.IsFull && map.HasOneSequence && (found.Chunk.NextItem > 0 || isMidRevision);
        if (needsSingleShard)
            found = await ReadChangesAsync(FirstShardOf(hashes), start, asked.MaxBytes);

        // A merge gives the items new numbers, so the revision is read again from its start.
        bool areItemsRenumbered = isMidRevision && start.EpochVersion != 0 && start.EpochVersion != found.EpochVersion;
        if (areItemsRenumbered)
            found = await ReadChangesAsync(found.Hashes, start with { Item = 0 }, asked.MaxBytes);

        RequireProgress(found, asked.Last);
        return PageOfChanges(found, asked.Last);
    }

    private async Task<ChangesRead> ReadChangesAsync(HashRange hashes, ChangesCursor start, uint maxBytes)
    {
        ChangesRequest request = new(hashes, s_allKeys, start.Revision, maxBytes) { Item = start.Item, WantsTtl = true };
        KvResponse answer = Accepted(await read(request.ToRequest(), hashes.Start));
        return new ChangesRead(hashes, start, answer.Epoch.Version, ChangesChunk.Of(answer));
    }

    /// <summary>Throws <see cref="BackupRefusedException"/> unless the read has got past its start.</summary>
    private static void RequireProgress(ChangesRead found, ulong lastRevision)
    {
        ChangesChunk chunk = found.Chunk;
        ulong first = found.Start.Revision;

        // A next revision of 0 means that the requested changes have been deleted from the history.
        if (chunk.Next == 0)
            throw new BackupRefusedException(
                ErrorCode.RevisionCompacted,
                $"revision {first} is older than the history kept, which begins at {chunk.Oldest}"
            );

        // A read that has made no progress shows that this node is behind the backup.
        if ((chunk.Next, chunk.NextItem) == (first, found.Start.Item))
            throw Behind(chunk.Newest, lastRevision);
    }

    /// <summary>Returns the changes up to the last revision as a page. It has a cursor if the read has stopped short of that.</summary>
    private BackupPage PageOfChanges(ChangesRead found, ulong lastRevision)
    {
        ChangesChunk chunk = found.Chunk;
        HashRange hashes = found.Hashes;
        ByteWriter records = new(chunk.Bytes);
        foreach (WatchEvent change in chunk.Events)
        {
            // An event without a previous value is already encoded like a backup's record, apart from the type of a delete.
            bool isWanted = change.Revision <= lastRevision && (hashes.IsFull || hashes.Contains(KeyHash.Of(change.Key.Span)));
            if (isWanted)
                records.Raw(change.Encoded.Span[(change.IsDelete ? DeleteTypeBytes : 0)..]);
        }

        ReadOnlyMemory<byte> next = new ChangesCursor(chunk.Next, chunk.NextItem, found.EpochVersion).Encode();
        return new BackupPage(cluster, records.WrittenMemory) { Covered = hashes, Next = chunk.Next <= lastRevision ? next : default };
    }

    /// <summary>
    /// Returns a page of the leases that are stored in the shard of the first hash. A lease's home is the hash that decides where it is
    /// stored.
    /// </summary>
    /// <remarks>The cursor is the last id, i64.</remarks>
    private async Task<BackupPage> LeasesAsync(BackupQuestion asked)
    {
        ByteReader cursor = new(asked.Cursor);
        LeaseRequest list = new([new LeaseName(asked.Cursor.IsEmpty ? 0 : cursor.I64(), asked.Hashes.Start)]) { WantsHomes = true };
        KvResponse answer = Accepted(await read(list.As(KvOperation.ListLeases), asked.Hashes.Start));

        // Only the map says for which hashes the shard has answered.
        ShardDescription shard = map.Current.ByHash(asked.Hashes.Start);
        if (answer.Epoch.Version != shard.Epoch.Version)
            throw new BackupRefusedException(ErrorCode.WrongShard, $"shard {shard.Id} was split or merged meanwhile");
        HashRange covered = shard.Range.Intersect(asked.Hashes)!.Value;
        LeaseAnswer found = LeaseAnswer.Decode(answer.Value);
        ByteWriter next = new(sizeof(long));
        if (found.Leases.Count == LeaseRequest.MaxLeases)
            next.I64(found.Leases[^1].Id);
        IEnumerable<LeaseRecord> leases = found.Leases.Zip(found.Homes, static (lease, home) =>
            new LeaseRecord(lease.Id, home, lease.TtlMillis, lease.Owner)
        );
        IEnumerable<BackupNote> notes = leases
            .Where(lease => covered.Contains(lease.Home))
            .Select(static lease => new BackupNote.LeaseSeen(lease));
        return PageOf(notes) with { Covered = covered, Next = next.WrittenMemory };
    }

    private static KvResponse Accepted(KvResponse answer) =>
        answer.Error is { } error ? throw new BackupRefusedException(error, answer.Detail) : answer;

    /// <summary>Returns the part of these hashes that lies in the same shard as the first one.</summary>
    private HashRange FirstShardOf(HashRange hashes) => map.Current.ByHash(hashes.Start).Range.Intersect(hashes)!.Value;

    private BackupPage PageOf(IEnumerable<BackupNote> notes)
    {
        ByteWriter records = new();
        foreach (BackupNote note in notes)
            BackupRecords.Write(records, note);
        return new BackupPage(cluster, records.WrittenMemory);
    }

    /// <summary>Where a page of changes starts: <c>revision u64 | item u32 | epoch version u64</c>.</summary>
    /// <param name="Item">A position among the changes of that revision.</param>
    /// <param name="EpochVersion">The epoch version of the shard that has numbered those changes, or 0 if it is not known.</param>
    private readonly record struct ChangesCursor(ulong Revision, uint Item, ulong EpochVersion)
    {
        private const int EncodedBytes = sizeof(ulong) + sizeof(uint) + sizeof(ulong);

        public static ChangesCursor Decode(ReadOnlyMemory<byte> bytes)
        {
            ByteReader reader = new(bytes);
            return new ChangesCursor(reader.U64(), reader.U32(), reader.U64());
        }

        public ReadOnlyMemory<byte> Encode()
        {
            ByteWriter writer = new(EncodedBytes);
            writer.U64(Revision);
            writer.U32(Item);
            writer.U64(EpochVersion);
            return writer.WrittenMemory;
        }
    }

    /// <summary>One read of changes: the hashes and the start that it asked for, and the epoch version and chunk of the answer.</summary>
    private readonly record struct ChangesRead(HashRange Hashes, ChangesCursor Start, ulong EpochVersion, ChangesChunk Chunk);
}
