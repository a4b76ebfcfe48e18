using RaftKv.MultiRaft.Wire;
using RaftKv.Raft;

namespace RaftKv.Kv;

/// <summary>A request that one node's router sends to the node that leads the shard.</summary>
/// <param name="OriginBoot">Boot id of the process that asks, and <paramref name="AddresseeBoot"/> of the one it means.</param>
/// <param name="Number">Counts what the origin forwards, from 1. The addressee takes each number once: see
/// <see cref="ReplayWindow"/>.</param>
/// <param name="Hops">How often the request was forwarded, this time included.</param>
/// <param name="RemainingMicros">What is left until its deadline.</param>
/// <param name="EpochVersion">Of the shard, as the origin knows it.</param>
/// <param name="Request">An encoded <see cref="KvRequest"/>.</param>
/// <remarks>
/// <code>
/// format u8 (1) | origin boot u64 | addressee boot u64 | number u64 | hops u8 | remaining µs u64 | group u64 | epoch version u64 | request (block)
/// | unless 0: number of the rights u64
/// </code>
/// </remarks>
internal readonly record struct ForwardFrame(
    ulong OriginBoot, ulong AddresseeBoot, ulong Number, byte Hops, ulong RemainingMicros, GroupId Group, ulong EpochVersion, ReadOnlyMemory<byte> Request)
{
    public const byte Format = 1;
    private const byte MaxHops = 3;

    /// <summary>Format, both boot ids and the number.</summary>
    private const int HeadBytes = 25;

    /// <inheritdoc cref="KvCall.AuthRevision"/>
    public ulong AuthRevision { get; init; }

    /// <summary>The whole frame, ready to send.</summary>
    public ByteWriter ToFrame()
    {
        ByteWriter frame = Begin(FrameKind.Forward, 96 + Request.Length, OriginBoot, AddresseeBoot, Number);
        frame.U8(Hops);
        frame.U64(RemainingMicros);
        frame.U64(Group.Value);
        frame.U64(EpochVersion);
        frame.Block(Request.Span);
        if (AuthRevision != 0) frame.U64(AuthRevision);
        PeerFrame.Finish(frame);
        return frame;
    }

    /// <summary>Reads what stands behind the format. Throws <see cref="MalformedException"/>.</summary>
    public static ForwardFrame Read(ref ByteReader reader)
    {
        ForwardFrame frame = new(reader.U64(), reader.U64(), reader.U64(), reader.U8(), reader.U64(), new GroupId(reader.U64()), reader.U64(), reader.Block());
        if (reader.Remaining > 0) frame = frame with { AuthRevision = reader.U64() };
        reader.ExpectEnd();
        if (frame.Number == 0 || frame.Hops > MaxHops) throw new MalformedException($"forwarded request {frame.Number} after {frame.Hops} hops");
        return frame;
    }

    /// <summary>
    /// Who waits for the answer to a frame's body, of which nothing else has been checked; null if even that cannot be read.
    /// </summary>
    public static (ulong OriginBoot, ulong Number)? TryReadSender(ReadOnlyMemory<byte> body)
    {
        if (body.Length < HeadBytes || body.Span[0] != Format) return null;
        ByteReader reader = new(body[1..]);
        ulong originBoot = reader.U64();
        reader.U64();
        return (originBoot, reader.U64());
    }

    /// <summary>Checks the format byte of a forward, inquiry or answer frame, and returns a reader for the rest.</summary>
    public static ByteReader Open(ReadOnlyMemory<byte> body)
    {
        ByteReader reader = new(body);
        byte format = reader.U8();
        return format == Format ? reader : throw new MalformedException($"frame format {format}, this build knows {Format}");
    }

    public static ByteWriter Begin(FrameKind kind, int capacity, params ReadOnlySpan<ulong> head)
    {
        ByteWriter frame = new(capacity);
        PeerFrame.Begin(frame, kind);
        frame.U8(Format);
        foreach (ulong number in head) frame.U64(number);
        return frame;
    }
}

/// <summary>Asks what has become of the <see cref="ForwardFrame"/> with these members. A request that is still under way gets no reply.</summary>
/// <remarks>
/// <code>
/// format u8 (1) | origin boot u64 | addressee boot u64 | number u64
/// </code>
/// </remarks>
internal readonly record struct InquiryFrame(ulong OriginBoot, ulong AddresseeBoot, ulong Number)
{
    /// <summary>The whole frame, ready to send.</summary>
    public ByteWriter ToFrame()
    {
        ByteWriter frame = ForwardFrame.Begin(FrameKind.Inquiry, 48, OriginBoot, AddresseeBoot, Number);
        PeerFrame.Finish(frame);
        return frame;
    }

    /// <summary>Reads what follows the format. Throws <see cref="MalformedException"/>.</summary>
    public static InquiryFrame Read(ref ByteReader reader)
    {
        InquiryFrame frame = new(reader.U64(), reader.U64(), reader.U64());
        reader.ExpectEnd();
        return frame.Number != 0 ? frame : throw new MalformedException("an inquiry about forwarded request 0");
    }
}

/// <summary>The answer to a forwarded request; <paramref name="OriginBoot"/> and <paramref name="Number"/> are the request's.</summary>
/// <remarks>
/// <code>
/// format u8 (1) | origin boot u64 | number u64 | response (<see cref="KvResponse"/>)
/// </code>
/// </remarks>
internal readonly record struct AnswerFrame(ulong OriginBoot, ulong Number, KvResponse Response)
{
    /// <summary>The whole frame, ready to send.</summary>
    public ByteWriter ToFrame()
    {
        ByteWriter frame = ForwardFrame.Begin(FrameKind.Answer, 256 + (int)Response.ValueBytes, OriginBoot, Number);
        Response.Write(frame);
        PeerFrame.Finish(frame);
        return frame;
    }

    /// <summary>Reads what stands behind the format. Throws <see cref="MalformedException"/>.</summary>
    public static AnswerFrame Read(ref ByteReader reader)
    {
        AnswerFrame frame = new(reader.U64(), reader.U64(), KvResponseCodec.Read(ref reader));
        reader.ExpectEnd();
        return frame;
    }
}
