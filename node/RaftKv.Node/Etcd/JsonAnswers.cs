using System.Buffers;
using System.Text;
using Google.Protobuf;
using Microsoft.AspNetCore.Http;
using RaftKv.Contracts.Etcd;
using RaftKv.Node.Web;

namespace RaftKv.Node.Etcd;

/// <summary>The answers of the JSON gateway: one document, or for a stream a line <c>{"result":…}</c> for each message.</summary>
internal sealed class JsonAnswers(HttpResponse response) : EtcdAnswers(response)
{
    private const string ContentType = "application/json";

    private static readonly JsonFormatter s_formatter = new(JsonFormatter.Settings.Default.WithPreserveProtoFieldNames(true));

    private readonly Queue<ReadOnlyMemory<byte>> _lines = [];
    private long _lineBytes;

    /// <summary>A line in base64 is a third larger than its message, and Kestrel copies the whole line into its buffers.</summary>
    public override int Copies => 3;

    public override Task StartAsync()
    {
        if (!Response.HasStarted) Response.ContentType = ContentType;
        return base.StartAsync();
    }

    public override void Write(IMessage message, ReadOnlySpan<byte> moreFields = default)
    {
        if (!moreFields.IsEmpty) message.MergeFrom(moreFields);
        WriteLine("result", s_formatter.Format(message));
    }

    public override Task WriteWholeAsync(IMessage message, IReadOnlyList<ReadOnlyMemory<byte>> moreFields, CancellationToken gone)
    {
        ArrayBufferWriter<byte> fields = new(1 + moreFields.Sum(static piece => piece.Length));
        foreach (ReadOnlyMemory<byte> piece in moreFields) fields.Write(piece.Span);
        message.MergeFrom(fields.WrittenSpan);
        if (!Response.HasStarted)
            return ApiResponse.WriteBytesAsync(Response.HttpContext, Encoding.UTF8.GetBytes(s_formatter.Format(message)), ContentType);

        // The line is formatted straight into bytes. As a string, it would take several times its size.
        using MemoryStream line = new(capacity: fields.WrittenCount / 2 * 3);
        using (StreamWriter text = new(line, leaveOpen: true))
        {
            text.Write("{\"result\":");
            s_formatter.Format(message, text);
            text.Write("}\n");
        }

        Enqueue(line.GetBuffer().AsMemory(0, (int)line.Length));
        return SendLinesAsync(gone);
    }

    public override async Task WriteRowsAsync(
        RangeResponse rest, long rowBytes, IAsyncEnumerable<ReadOnlyMemory<byte>> rows, CancellationToken gone)
    {
        await StartAsync();
        try
        {
            string before = $"{{ \"header\": {s_formatter.Format(rest.Header)}, \"kvs\": [ ";
            await foreach (ReadOnlyMemory<byte> piece in rows)
            {
                foreach (KeyValue row in RangeResponse.Parser.ParseFrom(piece.Span).Kvs)
                {
                    WriteText(before + s_formatter.Format(row));
                    before = ", ";
                }

                if (Response.BodyWriter.UnflushedBytes >= ClientFlow.PieceBytes) await FlushAsync(gone);
            }

            WriteText($" ], {(rest.More ? "\"more\": true, " : "")}\"count\": \"{rest.Count}\" }}");
        }
        catch
        {
            Response.HttpContext.Abort(); // The document has no place for an error.
            throw;
        }
    }

    public override async ValueTask FlushAsync(CancellationToken gone)
    {
        await SendLinesAsync(gone);
        await base.FlushAsync(gone);
    }

    public void WriteLine(string member, string json) => Enqueue(Encoding.UTF8.GetBytes($"{{\"{member}\":{json}}}\n"));

    /// <summary>Sends each line as one HTTP chunk, because etcd3gw parses every chunk as a message. Call this at the end too.</summary>
    public async Task SendLinesAsync(CancellationToken gone)
    {
        while (_lines.TryDequeue(out ReadOnlyMemory<byte> line))
        {
            _lineBytes -= line.Length;
            await Response.HttpContext.SendChunkAsync(line, _lineBytes, gone);
        }
    }

    private void Enqueue(ReadOnlyMemory<byte> line)
    {
        _lines.Enqueue(line);
        _lineBytes += line.Length;
    }

    private void WriteText(string text) => Response.BodyWriter.Write(Encoding.UTF8.GetBytes(text));
}
