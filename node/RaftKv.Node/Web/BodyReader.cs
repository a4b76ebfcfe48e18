using System.Buffers;
using System.IO.Pipelines;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.Extensions.Primitives;
using RaftKv.Contracts;
using RaftKv.Kv;
using RaftKv.Node.Calls;
using RaftKv.Node.Native;
using RaftKv.Node.Sockets;

namespace RaftKv.Node.Web;

/// <summary>
/// Reads the bodies of requests. A value is copied once, into the bytes that the raft log, the peers and the store use. Limits are checked
/// before and while a body is read, and the deadline of the request holds. All bodies that have not arrived completely share one bound, so
/// slow clients cannot use up the memory. It counts what has arrived, not what a client announces.
/// </summary>
/// <remarks>
/// A read throws <see cref="ApiException"/> if the body is too large or too slow, or if too much is being read at once.
/// </remarks>
internal sealed class BodyReader(Limits limits)
{
    private const int MaxDiscardedBytes = 16 * Limits.Mebi;
    private const int UrgentDiscardMillis = 100;

    /// <summary>A byte-order mark and white space.</summary>
    private static readonly byte[] s_beforeJson = [0xEF, 0xBB, 0xBF, .. " \t\r\n"u8];
    private readonly long _maxBytesBeingRead = limits.MaxArrivingBodyBytes;

    /// <summary>The shared pool keeps dozens of buffers of each size. Under a reduced budget they would take more than the budget itself.</summary>
    private readonly ArrayPool<byte> _buffers = limits.MaxArrivingBodyBytes < Limits.Default.MaxArrivingBodyBytes
        ? ArrayPool<byte>.Create(Limits.Mebi, maxArraysPerBucket: (int)Math.Max(1, limits.MaxArrivingBodyBytes / 4 / Limits.Mebi))
        : ArrayPool<byte>.Shared;
    private long _bytesBeingRead;

    /// <summary>Memory of the bodies that have not arrived completely.</summary>
    public long BytesBeingRead => Interlocked.Read(ref _bytesBeingRead);

    /// <summary>The encoded form of <paramref name="put"/> with the body as its value.</summary>
    public async ValueTask<byte[]> ReadPutAsync(HttpRequest http, KvRequest put, long deadline)
    {
        CheckAnnounced(http, ErrorCode.ValueTooLarge, limits.MaxValueBytes);
        if (TryReadAtOnce(http, out ReadOnlySequence<byte> whole))
        {
            byte[] request = put.EncodeFor((int)whole.Length, out Memory<byte> room);
            Take(http, whole, room.Span);
            return request;
        }

        using ArrivingBody body = await GatherAsync(http, ErrorCode.ValueTooLarge, limits.MaxValueBytes, deadline);
        byte[] encoded = put.EncodeFor(body.Length, out Memory<byte> value);
        body.Bytes.CopyTo(value.Span);
        return encoded;
    }

    /// <summary>The whole body of a call that takes JSON.</summary>
    /// <param name="maxBytes">Null: the limit of a batch's body.</param>
    public async ValueTask<ReadOnlyMemory<byte>> ReadDocumentAsync(HttpRequest http, long deadline, int? maxBytes = null)
    {
        (ErrorCode tooLarge, int limit) = OpenCall.IsMarked(http.HttpContext)
            ? (ErrorCode.BadArgument, OpenCall.MaxBytes)
            : (ErrorCode.BatchTooLarge, maxBytes ?? limits.MaxBatchBodyBytes);
        CheckAnnounced(http, tooLarge, limit);
        if (TryReadAtOnce(http, out ReadOnlySequence<byte> whole))
        {
            byte[] document = new byte[whole.Length];
            Take(http, whole, document);
            RefuseCoded(http, document);
            return document;
        }

        using ArrivingBody body = await GatherAsync(http, tooLarge, limit, deadline);
        RefuseCoded(http, body.Bytes);
        return body.Bytes.ToArray();
    }

    /// <summary>Discards what an endpoint has not read of an HTTP/2 request's body. It never throws.</summary>
    /// <remarks>
    /// Kestrel resets a stream whose response ends before its request does. RFC 9113 §8.1 allows that, but curl 7.88 then reports a stream
    /// error instead of the response. A body that is very large or slow still gets the reset.
    /// </remarks>
    /// <param name="isUrgent">The response sends the client elsewhere, so it waits only for a body that is about to arrive.</param>
    public static ValueTask DiscardRestAsync(HttpRequest http, bool isUrgent) =>
        HttpProtocol.IsHttp2(http.Protocol) && http.HttpContext.Features.GetRequiredFeature<IHttpRequestBodyDetectionFeature>().CanHaveBody
        && http.ContentLength is not > MaxDiscardedBytes && http.Headers.Expect.Count == 0
            ? DiscardAsync(http, isUrgent ? UrgentDiscardMillis : Limits.Default.DefaultDeadlineMillis)
            : default;

    private static async ValueTask DiscardAsync(HttpRequest http, int maxMillis)
    {
        try
        {
            if (http.BodyReader.TryRead(out ReadResult read)) http.BodyReader.AdvanceTo(read.Buffer.End);
            if (read.IsCompleted) return;
            using CancellationTokenSource timer = new(maxMillis);
            using ClientWait wait = http.HttpContext.BeginUpload();
            for (long bytes = 0; !read.IsCompleted && bytes <= MaxDiscardedBytes;)
            {
                read = await ReadAsync(http, timer.Token);
                bytes += read.Buffer.Length;
                http.BodyReader.AdvanceTo(read.Buffer.End);
            }
        }
        catch (Exception exception) when (exception is ApiException or IOException or OperationCanceledException)
        {
            // The client is too slow or gone, which changes nothing about the response.
        }
    }

    /// <summary>
    /// A compressed document is refused by its name, not as one that is no JSON. The answer says what to send instead (RFC 9110 §12.5.3).
    /// One that begins like JSON was not compressed, whatever the header says: some clients write <c>Content-Encoding: UTF-8</c>.
    /// </summary>
    private static void RefuseCoded(HttpRequest http, ReadOnlySpan<byte> document)
    {
        StringValues codings = http.Headers.ContentEncoding;
        if (codings.Count == 0 || string.Equals(codings, "identity", StringComparison.OrdinalIgnoreCase)) return;
        if (document.TrimStart(s_beforeJson) is [] or [(byte)'{', ..]) return;
        http.HttpContext.Response.Headers.AcceptEncoding = "identity";
        throw new ApiException(ErrorCode.UnsupportedEncoding, $"Content-Encoding: {codings} is not read here; send the JSON as it is");
    }

    private static void CheckAnnounced(HttpRequest http, ErrorCode tooLarge, int limit)
    {
        if (http.ContentLength is { } bytes && bytes > limit) throw TooLarge(tooLarge, limit, bytes);
    }

    /// <summary>
    /// The whole body, if it came together with the head of the request. This is the hot path and needs no timer. The caller must call
    /// <see cref="Take"/>.
    /// </summary>
    private static bool TryReadAtOnce(HttpRequest http, out ReadOnlySequence<byte> whole)
    {
        whole = default;
        if (http.ContentLength is not { } length) return false;
        if (length == 0) return true;
        if (!http.BodyReader.TryRead(out ReadResult ready)) return false;
        if (ready.Buffer.Length < length)
        {
            http.BodyReader.AdvanceTo(ready.Buffer.Start);
            return false;
        }

        whole = ready.Buffer.Slice(0, length);
        return true;
    }

    private static void Take(HttpRequest http, in ReadOnlySequence<byte> whole, Span<byte> into)
    {
        if (whole.IsEmpty) return;
        whole.CopyTo(into);
        http.BodyReader.AdvanceTo(whole.End);
    }

    private async ValueTask<ArrivingBody> GatherAsync(HttpRequest http, ErrorCode tooLarge, int limit, long deadline)
    {
        using CancellationTokenSource timer = TimerUntil(deadline);
        long announced = http.ContentLength ?? long.MaxValue;
        using ClientWait wait = http.HttpContext.BeginUpload();
        ArrivingBody body = new(this);
        try
        {
            bool isEnd = false;
            while (!isEnd && body.Length < announced)
            {
                ReadResult read = await ReadAsync(http, timer.Token);
                long length = body.Length + read.Buffer.Length;
                try
                {
                    if (length > limit) throw TooLarge(tooLarge, limit, length);
                    body.Add(read.Buffer, (int)Math.Min(limit, announced));
                }
                finally
                {
                    http.BodyReader.AdvanceTo(read.Buffer.End);
                }

                isEnd = read.IsCompleted;
                wait.Bytes = body.Capacity;
            }

            if (http.ContentLength is not null && body.Length < announced) throw new ApiException(ErrorCode.BadArgument, $"the body ended {announced - body.Length} bytes early");
            return body;
        }
        catch
        {
            body.Dispose();
            throw;
        }
    }

    /// <summary>
    /// Reads the next part. No read may be pending when the request ends. Kestrel skips the rest of the body then, and would log an error
    /// for each client that is slow or gone.
    /// </summary>
    private static async ValueTask<ReadResult> ReadAsync(HttpRequest http, CancellationToken deadline)
    {
        try
        {
            await using CancellationTokenRegistration end = deadline.UnsafeRegister(Interrupt, http.BodyReader);
            ReadResult read = await http.BodyReader.ReadAsync(CancellationToken.None);
            if (!read.IsCanceled) return read;
            http.BodyReader.AdvanceTo(read.Buffer.Start);
        }
        catch (Exception exception) when (exception is not BadHttpRequestException)
        {
            http.HttpContext.Abort(); // The client has gone.
            throw;
        }

        throw new ApiException(ErrorCode.Deadline, "the body was not complete when the deadline passed");
    }

    /// <summary>Runs on a timer's thread, where an exception would end the process.</summary>
    private static void Interrupt(object? reader)
    {
        try
        {
            ((PipeReader)reader!).CancelPendingRead();
        }
        catch (Exception exception) when (exception is not OutOfMemoryException)
        {
            // Kestrel throws whatever has aborted the request. The pending read fails with the same exception.
        }
    }

    private static CancellationTokenSource TimerUntil(long deadline) => new(TimeSpan.FromMicroseconds(Math.Max(0, deadline - BootClock.NowMicros)));

    private static ApiException TooLarge(ErrorCode error, int limit, long actual) =>
        new(error, $"the {(error == ErrorCode.ValueTooLarge ? "value" : "body")} has {actual} bytes or more, the limit is {limit}", limit, actual);

    /// <summary>The part of a body that has arrived, in a buffer that grows with it.</summary>
    private sealed class ArrivingBody(BodyReader reader) : IDisposable
    {
        private const int LeastBytes = 4096;
        private byte[] _buffer = [];

        public int Length { get; private set; }

        public int Capacity => _buffer.Length;

        public ReadOnlySpan<byte> Bytes => _buffer.AsSpan(0, Length);

        /// <param name="most">The body never becomes larger than this.</param>
        public void Add(in ReadOnlySequence<byte> bytes, int most)
        {
            int length = Length + (int)bytes.Length;
            if (length > _buffer.Length) Grow(Math.Max(length, Math.Min(most, Math.Max(LeastBytes, 4 * Length))));
            bytes.CopyTo(_buffer.AsSpan(Length));
            Length = length;
        }

        public void Dispose()
        {
            Interlocked.Add(ref reader._bytesBeingRead, -_buffer.Length);
            if (_buffer.Length > 0) reader._buffers.Return(_buffer);
            _buffer = [];
        }

        private void Grow(int least)
        {
            byte[] grown = reader._buffers.Rent(least);
            long all = Interlocked.Add(ref reader._bytesBeingRead, grown.Length) - _buffer.Length;
            if (all > reader._maxBytesBeingRead)
            {
                Interlocked.Add(ref reader._bytesBeingRead, -grown.Length);
                reader._buffers.Return(grown);
                throw new ApiException(ErrorCode.Overloaded, $"bodies of {all} bytes are being received, the limit is {reader._maxBytesBeingRead}", reader._maxBytesBeingRead, all);
            }

            Bytes.CopyTo(grown);
            Dispose();
            _buffer = grown;
        }
    }
}
