using System.Buffers;
using Google.Protobuf;
using Microsoft.AspNetCore.Http;
using RaftKv.Contracts.Etcd;
using RaftKv.Kv;
using RaftKv.Node.Web;

namespace RaftKv.Node.Etcd;

/// <summary>
/// Writes the answer to one call of etcd's JSON gateway: one document, or for a stream a line <c>{"result":…}</c> for each message.
/// </summary>
/// <remarks>
/// The callers also serve gRPC, so they pass large fields in protobuf encoding, which this class converts to JSON. <c>moreFields</c> are
/// encoded fields to add to a message. <c>rest</c> is a response without its rows or events, which are passed separately.
/// </remarks>
internal sealed class JsonAnswers(HttpResponse response) : EtcdAnswers(response)
{
    private const string ContentType = "application/json";
    private const string ResultStart = "{\"result\":";

    /// <summary>A chunk adds its length, in at most eight digits, and two line ends.</summary>
    private const int MaxFramingBytes = 12;

    private static readonly JsonFormatter s_formatter = new(JsonFormatter.Settings.Default.WithPreserveProtoFieldNames(true));

    /// <summary>The lines of a stream that wait for the next flush.</summary>
    private readonly Queue<ReadOnlyMemory<byte>> _lines = [];

    /// <summary>
    /// Whether this class writes the framing of HTTP chunks itself (RFC 9112 §7.1). A watch over HTTP/1.1 does, because Kestrel would need
    /// each whole chunk in memory.
    /// </summary>
    private bool _framesChunks;

    /// <summary>The total size of the queued lines. It counts against a client that lags.</summary>
    private long _lineBytes;

    public override Task StartAsync()
    {
        if (!Response.HasStarted)
            Response.ContentType = ContentType;
        if (!Response.HasStarted && _framesChunks)
            Response.Headers.TransferEncoding = "chunked";
        return base.StartAsync();
    }

    public override void ExpectEvents() => _framesChunks = HttpProtocol.IsHttp11(Response.HttpContext.Request.Protocol);

    public override void Write(IMessage message, ReadOnlySpan<byte> moreFields = default)
    {
        byte[] encoded = message.ToByteArray();
        QueueLine(moreFields, (text, fields) =>
        {
            text.Write(ResultStart);
            text.Write(message.Descriptor, encoded, fields);
            text.Write("}\n");
        });
    }

    /// <summary>Writes the line that ends a stream which has failed.</summary>
    public void WriteError(string json) => QueueLine([], (text, _) => text.Write($"{{\"error\":{json}}}\n"));

    /// <summary>Sends a message as the whole document. Only RangeStream writes several, and the gateway does not serve it.</summary>
    public override Task WriteWholeAsync(IMessage message, IReadOnlyList<ReadOnlyMemory<byte>> moreFields, CancellationToken gone)
    {
        ArrayBufferWriter<byte> fields = new(1 + moreFields.Sum(static piece => piece.Length));
        foreach (ReadOnlyMemory<byte> piece in moreFields)
            fields.Write(piece.Span);
        message.MergeFrom(fields.WrittenSpan);
        return ApiResponse.WriteBytesAsync(Response.HttpContext, DocumentOf(message), ContentType);
    }

    /// <summary>Writes a range response as one document, while its rows arrive in pieces. An empty piece asks for a flush.</summary>
    public override async Task WriteRowsAsync(
        RangeResponse rest,
        long rowBytes,
        IAsyncEnumerable<ReadOnlyMemory<byte>> rows,
        CancellationToken gone
    )
    {
        await StartAsync();
        try
        {
            WireJsonWriter text = new(Response.BodyWriter);
            string before = $"{{ \"header\": {s_formatter.Format(rest.Header)}, \"kvs\": [ ";
            await foreach (ReadOnlyMemory<byte> piece in rows)
            {
                if (piece.IsEmpty)
                    await FlushAsync(gone);
                int at = 0;
                while (at < piece.Length)
                {
                    text.Write(before);
                    at += WriteFirstRow(text, piece.Span[at..]);
                    before = ", ";
                    if (Response.BodyWriter.UnflushedBytes >= ClientFlow.PieceBytes)
                        await FlushAsync(gone);
                }
            }

            text.Write($" ], {(rest.More ? "\"more\": true, " : "")}\"count\": \"{rest.Count}\" }}");
        }
        catch
        {
            Response.HttpContext.Abort(); // The document has no place for an error.
            throw;
        }
    }

    /// <summary>Writes a watch response as one line, event by event, so that the whole line is never in memory.</summary>
    public override async Task WriteEventsAsync(WatchResponse rest, IEnumerable<ReadOnlyMemory<byte>> events, CancellationToken gone)
    {
        await SendLinesAsync(gone);
        byte[] encodedRest = rest.ToByteArray();
        try
        {
            WireJsonWriter framing = new(Response.BodyWriter);

            // A chunk begins with its length, so the line is formatted twice: first only to measure it.
            if (_framesChunks)
                framing.Write($"{await FormatAsync(target: null):x}\r\n");
            await FormatAsync(Response.BodyWriter);
            if (_framesChunks)
                framing.Write("\r\n");
        }
        catch
        {
            Response.HttpContext.Abort(); // The line has no place for an error.
            throw;
        }

        async Task<long> FormatAsync(IBufferWriter<byte>? target)
        {
            WireJsonWriter text = new(target);
            text.Write(ResultStart);
            string separator = text.Begin(WatchResponse.Descriptor, encodedRest);
            string before = $"{separator}\"events\": [ ";
            foreach (ReadOnlyMemory<byte> change in events)
            {
                text.Write(before);
                text.Write(Event.Descriptor, change.Span);
                before = ", ";
                if (Response.BodyWriter.UnflushedBytes >= ClientFlow.PieceBytes)
                    await FlushAsync(gone);
            }

            text.Write(" ] }}\n");
            return text.Bytes;
        }
    }

    public override async ValueTask FlushAsync(CancellationToken gone)
    {
        await SendLinesAsync(gone);
        await base.FlushAsync(gone);
    }

    /// <summary>
    /// Sends the queued lines, and the final empty chunk if this class frames the chunks. Call this at the end of every answer.
    /// </summary>
    public Task EndAsync(CancellationToken gone)
    {
        if (_framesChunks && Response.Headers.TransferEncoding.Count > 0)
            Enqueue("0\r\n\r\n"u8.ToArray());
        return SendLinesAsync(gone);
    }

    /// <summary>Sends each line as one HTTP chunk, because the Python client etcd3gw parses every chunk as a message.</summary>
    private async Task SendLinesAsync(CancellationToken gone)
    {
        while (_lines.TryDequeue(out ReadOnlyMemory<byte> line))
        {
            _lineBytes -= line.Length;
            await Response.HttpContext.SendChunkAsync(line, _lineBytes, gone);
        }
    }

    /// <summary>Queues a line for the next flush. It is written twice: first only to measure it, for its buffer and its chunk.</summary>
    private void QueueLine(ReadOnlySpan<byte> fields, Action<WireJsonWriter, ReadOnlySpan<byte>> write)
    {
        WireJsonWriter measured = new(target: null);
        write(measured, fields);
        ArrayBufferWriter<byte> line = new((int)measured.Bytes + MaxFramingBytes);
        WireJsonWriter text = new(line);
        if (_framesChunks)
            text.Write($"{measured.Bytes:x}\r\n");
        write(text, fields);
        if (_framesChunks)
            text.Write("\r\n");
        Enqueue(line.WrittenMemory);
    }

    private void Enqueue(ReadOnlyMemory<byte> line)
    {
        _lines.Enqueue(line);
        _lineBytes += line.Length;
    }

    /// <summary>Formats straight into bytes. As a string, a large document would take several times its size.</summary>
    private static ReadOnlyMemory<byte> DocumentOf(IMessage message)
    {
        using MemoryStream bytes = new(capacity: message.CalculateSize() / 2 * 3);
        using (StreamWriter text = new(bytes, leaveOpen: true))
            s_formatter.Format(message, text);
        return bytes.GetBuffer().AsMemory(0, (int)bytes.Length);
    }

    /// <summary>Writes the first of the rows as JSON. Returns the encoded size of that row.</summary>
    private static int WriteFirstRow(WireJsonWriter text, ReadOnlySpan<byte> rows)
    {
        Range row = EtcdWire.FirstFieldOf(rows);
        text.Write(KeyValue.Descriptor, rows[row]);
        return row.End.Value;
    }
}
