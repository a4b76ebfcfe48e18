using RaftKv.Contracts;
using RaftKv.MultiRaft.Wire;

namespace RaftKv.Kv;

/// <summary>How far the sequence has come.</summary>
/// <param name="Base">The number that the sequencer began at. No two sequencers that have given numbers share it.</param>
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

/// <summary>The last number that was given for some hashes.</summary>
public readonly record struct Watermark(HashRange Hashes, ulong Revision);

/// <summary>The newest number, and the marks that the addressee lacks. Hashes without a mark have the base as theirs.</summary>
/// <param name="Since">The first revision that all shards share. Null while some shard still counts by itself: the marks say nothing then.</param>
/// <remarks><code>position | since (optional u64) | list of (hash start u64 | hash end u64 | number u64) | after u64</code></remarks>
/// <param name="After">The marks up to this number are left out, because the addressee has said that it has them.</param>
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
        SequencerPosition.Read(ref reader), reader.OptionalU64(), reader.List(static (ref from) => new Watermark(KvListRequest.ReadRange(ref from), from.U64())),
        reader.U64());
}

/// <summary>So many numbers, above this revision, for the shard that owns these hashes.</summary>
public readonly record struct RevisionReservation(HashRange Hashes, ulong Revision, uint Count);

/// <summary>What a node asks the sequencer, for all its waiting writes and reads.</summary>
/// <param name="Id">The same in each repetition.</param>
/// <param name="Known">The frame that the node has.</param>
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

    internal static void Write(ByteWriter writer, HashRange hashes, ulong number)
    {
        writer.U64(hashes.Start);
        writer.U64(hashes.End);
        writer.U64(number);
    }
}

/// <param name="FirstRevisions">The first number for each wish.</param>
/// <remarks><code>id u64 | list of u64 | frame</code></remarks>
public sealed record RevisionAnswer(ulong Id, IReadOnlyList<ulong> FirstRevisions, WatermarkUpdate Update)
{
    public void Write(ByteWriter writer)
    {
        writer.U64(Id);
        writer.List(FirstRevisions, static (to, first) => to.U64(first));
        Update.Write(writer);
    }

    public static RevisionAnswer Read(ref ByteReader reader) => new(reader.U64(), reader.List(static (ref from) => from.U64()), WatermarkUpdate.Read(ref reader));
}
