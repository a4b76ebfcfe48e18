using System.Buffers;
using System.Text;
using Google.Protobuf;
using Microsoft.AspNetCore.Http;
using RaftKv.Node.Http;

namespace RaftKv.Node.Etcd;

/// <summary>The answers of the JSON gateway: one document, or for a stream a line <c>{"result":…}</c> for each message.</summary>
internal sealed class JsonAnswers(HttpResponse response) : EtcdAnswers(response)
{
    private const string ContentType = "application/json";

    private static readonly JsonFormatter s_formatter = new(JsonFormatter.Settings.Default.WithPreserveProtoFieldNames(true));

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
        ArrayBufferWriter<byte> fields = new();
        foreach (ReadOnlyMemory<byte> piece in moreFields) fields.Write(piece.Span);
        message.MergeFrom(fields.WrittenSpan);
        string json = s_formatter.Format(message);
        if (!Response.HasStarted) return ApiResponse.WriteBytesAsync(Response.HttpContext, Encoding.UTF8.GetBytes(json), ContentType);
        WriteLine("result", json);
        return Task.CompletedTask;
    }

    public void WriteLine(string member, string json) => Response.BodyWriter.Write(Encoding.UTF8.GetBytes($"{{\"{member}\":{json}}}\n"));
}
