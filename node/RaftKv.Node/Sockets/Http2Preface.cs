using System.Buffers;
using System.IO.Pipelines;

namespace RaftKv.Node.Sockets;

/// <summary>Every HTTP/2 connection begins with these 24 bytes (RFC 9113 §3.4), and no HTTP/1.1 request does.</summary>
internal static class Http2Preface
{
    public const int Length = 24;

    private static ReadOnlySpan<byte> Bytes => "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"u8;

    /// <summary>
    /// Whether the connection begins with the preface. It decides at the first byte that differs, and leaves all bytes in the pipe.
    /// </summary>
    public static async ValueTask<bool> BeginsAsync(PipeReader input, CancellationToken cancel)
    {
        while (true)
        {
            ReadResult read = await input.ReadAsync(cancel);
            bool? answer = Decide(read.Buffer, read.IsCompleted);
            // Once it is decided, nothing counts as examined: the next read must return these bytes at once.
            input.AdvanceTo(read.Buffer.Start, answer is null ? read.Buffer.End : read.Buffer.Start);
            if (answer is { } isHttp2) return isHttp2;
        }
    }

    /// <summary>Null if there are too few bytes to decide.</summary>
    public static bool? Begins(ReadOnlySpan<byte> bytes) => bytes.StartsWith(Bytes) ? true : Bytes.StartsWith(bytes) ? null : false;

    private static bool? Decide(in ReadOnlySequence<byte> buffer, bool isEnd)
    {
        Span<byte> begin = stackalloc byte[Length];
        int length = (int)Math.Min(begin.Length, buffer.Length);
        buffer.Slice(0, length).CopyTo(begin);
        return Begins(begin[..length]) ?? (isEnd ? false : null);
    }
}
