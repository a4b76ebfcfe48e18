using RaftKv.Contracts;
using RaftKv.MultiRaft.Wire;

namespace RaftKv.Kv;

/// <summary>Identifies a sequencer, and says which revision it has given out last.</summary>
/// <param name="Base">The revision at which this sequencer started. Each sequencer that gives out revisions has a different base.</param>
/// <remarks><code>base u64 | newest u64</code></remarks>
public readonly record struct SequencerPosition(ulong Base, ulong Newest)
{
    public void Write(ByteWriter writer)
    {
        writer.U64(Base);
        writer.U64(Newest);
    }

    public static SequencerPosition Read(ref ByteReader reader) => new(reader.U64(), reader.U64());
}

/// <summary>The last revision that the sequencer has reserved for a hash range.</summary>
public readonly record struct Watermark(HashRange Hashes, ulong Revision);

/// <summary>
/// Tells a node the sequencer's newest revision and the watermarks that the node lacks. If this sequencer has reserved no revision for a
/// hash range, that range's watermark is the revision at which the sequencer started.
/// </summary>
/// <param name="Since">
/// The revision since which all shards use the sequencer. It is null while some shard still counts its own revisions, in which case the
/// watermarks must not be used.
/// </param>
/// <remarks><code>position | since (optional u64) | list of (hash start u64 | hash end u64 | revision u64) | after u64</code></remarks>
/// <param name="After">Watermarks up to this revision are omitted, because the receiving node has reported that it has them.</param>
public sealed record WatermarkUpdate(SequencerPosition Position, ulong? Since, IReadOnlyList<Watermark> Watermarks, ulong After = 0)
{
    public void Write(ByteWriter writer)
    {
        Position.Write(writer);
        writer.OptionalU64(Since);
        writer.List(Watermarks, static (to, watermark) => RevisionRequest.Write(to, watermark.Hashes, watermark.Revision));
        writer.U64(After);
    }

    public static WatermarkUpdate Read(ref ByteReader reader) => new(
        SequencerPosition.Read(ref reader), reader.OptionalU64(),
        reader.List(static (ref from) => new Watermark(KvListRequest.ReadRange(ref from), from.U64())),
        reader.U64());
}

/// <summary>
/// Asks for <paramref name="Count"/> consecutive revisions for the shard that owns a hash range. They must be above
/// <paramref name="Revision"/>, the shard's current revision.
/// </summary>
public readonly record struct RevisionReservation(HashRange Hashes, ulong Revision, uint Count);

/// <summary>A node's request to the sequencer on behalf of all its waiting writes and reads.</summary>
/// <param name="Id">The id of the request, which stays the same when the request is resent.</param>
/// <param name="Known">
/// The sequencer's position in the last update that the node applied. The answer omits watermarks that have not changed since.
/// </param>
/// <remarks><code>id u64 | position | list of (hash start u64 | hash end u64 | revision u64 | count u32)</code></remarks>
public sealed record RevisionRequest(ulong Id, SequencerPosition Known, IReadOnlyList<RevisionReservation> Reservations)
{
    public void Write(ByteWriter writer)
    {
        writer.U64(Id);
        Known.Write(writer);
        writer.List(Reservations, static (to, reservation) =>
        {
            Write(to, reservation.Hashes, reservation.Revision);
            to.U32(reservation.Count);
        });
    }

    public static RevisionRequest Read(ref ByteReader reader) => new(
        reader.U64(),
        SequencerPosition.Read(ref reader),
        reader.List(static (ref from) => new RevisionReservation(KvListRequest.ReadRange(ref from), from.U64(), from.U32())));

    internal static void Write(ByteWriter writer, HashRange hashes, ulong revision)
    {
        writer.U64(hashes.Start);
        writer.U64(hashes.End);
        writer.U64(revision);
    }
}

/// <summary>The sequencer's answer to a <see cref="RevisionRequest"/>.</summary>
/// <param name="FirstRevisions">The first revision of each reservation, in the order of the request.</param>
/// <remarks><code>id u64 | list of u64 | watermark update</code></remarks>
public sealed record RevisionAnswer(ulong Id, IReadOnlyList<ulong> FirstRevisions, WatermarkUpdate Update)
{
    public void Write(ByteWriter writer)
    {
        writer.U64(Id);
        writer.List(FirstRevisions, static (to, first) => to.U64(first));
        Update.Write(writer);
    }

    public static RevisionAnswer Read(ref ByteReader reader) =>
        new(reader.U64(), reader.List(static (ref from) => from.U64()), WatermarkUpdate.Read(ref reader));
}
