using System.Collections;
using System.Text;
using Google.Protobuf;
using Google.Protobuf.Reflection;
using Microsoft.AspNetCore.Http;
using RaftKv.Contracts.Etcd;
using RaftKv.Node.Etcd;

namespace RaftKv.Node.Tests.Etcd;

/// <summary>
/// Rows and events become JSON without copies of their values. A crowd's copies would fill a small heap faster than it is collected.
/// </summary>
public sealed class JsonAnswersTests
{
    private static readonly JsonFormatter s_formatter = new(JsonFormatter.Settings.Default.WithPreserveProtoFieldNames(true));
    private static readonly KeyValue s_large = new()
    {
        Key = ByteString.CopyFromUtf8("k"),
        Value = ByteString.CopyFrom(new byte[1_500_000]),
    };

    [Theory]
    [InlineData("HTTP/1.1")]
    [InlineData("HTTP/2")]
    public Task Large_events_allocate_only_the_buffers_of_their_response(string protocol)
    {
        ReadOnlyMemory<byte> change = new Event { Kv = s_large, PrevKv = s_large }.ToByteArray();
        JsonAnswers answers = AnswersTo(Stream.Null, protocol);
        answers.ExpectEvents();
        return AssertFrugalAsync(4 * change.Length, () =>
            answers.WriteEventsAsync(new() { WatchId = 1 }, [change, change, change, change], default)
        );
    }

    [Fact]
    public Task Large_rows_allocate_only_the_buffers_of_their_response()
    {
        ReadOnlyMemory<byte> rows = new RangeResponse { Kvs = { Enumerable.Repeat(s_large, 8) } }.ToByteArray();
        JsonAnswers answers = AnswersTo(Stream.Null, "HTTP/2");
        RangeResponse rest = new() { Header = new() };
        return AssertFrugalAsync(rows.Length, () => answers.WriteRowsAsync(rest, rows.Length, new[] { rows }.ToAsyncEnumerable(), default));
    }

    [Fact]
    public Task The_encoded_fields_of_a_message_allocate_only_their_line()
    {
        byte[] fields = new WatchResponse { Events = { new Event { Kv = s_large } } }.ToByteArray();
        JsonAnswers answers = AnswersTo(Stream.Null, "HTTP/1.1");
        return AssertFrugalAsync(fields.Length, () =>
        {
            answers.Write(new WatchResponse { WatchId = 1 }, fields);
            return Task.CompletedTask;
        });
    }

    [Fact]
    public void A_leader_with_a_large_value_allocates_only_its_encoding_and_its_line()
    {
        JsonAnswers answers = AnswersTo(Stream.Null, "HTTP/1.1");
        long before = GC.GetAllocatedBytesForCurrentThread();
        answers.Write(new LeaderResponse { Kv = s_large });
        Assert.InRange(GC.GetAllocatedBytesForCurrentThread() - before, 0, s_large.Value.Length * 5 / 2);
    }

    [Fact]
    public async Task Every_field_of_every_stream_reads_as_protobuf_formats_it()
    {
        MessageDescriptor[] streamed =
        [
            WatchResponse.Descriptor,
            LeaseKeepAliveResponse.Descriptor,
            LeaderResponse.Descriptor,
            SnapshotResponse.Descriptor,
        ];
        foreach (IMessage message in streamed.SelectMany(type => new[] { Filled(type), type.Parser.ParseFrom(ByteString.Empty) }))
        {
            using MemoryStream body = new();
            JsonAnswers answers = AnswersTo(body, "HTTP/2");
            answers.Write(message);
            await answers.FlushAsync(default);
            Assert.Equal($"{{\"result\":{s_formatter.Format(message)}}}\n", Encoding.UTF8.GetString(body.ToArray()));
        }
    }

    // The lengths leave every remainder of base64's groups of three, in one buffer and across several.
    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    [InlineData(100_000)]
    [InlineData(100_001)]
    [InlineData(100_002)]
    public async Task Events_read_as_protobuf_formats_them_and_their_chunk_has_the_right_length(int valueBytes)
    {
        byte[] value = new byte[valueBytes];
        new Random(valueBytes).NextBytes(value);
        KeyValue row = new()
        {
            Key = ByteString.CopyFrom(0xFB, 0xFF),
            CreateRevision = 2,
            ModRevision = long.MaxValue,
            Version = 3,
            Value = ByteString.CopyFrom(value),
            Lease = -5,
        };
        Event[] events =
        [
            new() { Kv = row },
            new()
            {
                Type = Event.Types.EventType.Delete,
                Kv = new() { Key = row.Key },
                PrevKv = row,
            },
            new() { Kv = new() },
        ];
        using MemoryStream body = new();
        JsonAnswers answers = AnswersTo(body, "HTTP/1.1");
        answers.ExpectEvents();
        await answers.WriteEventsAsync(new() { WatchId = 1 }, events.Select(change => (ReadOnlyMemory<byte>)change.ToByteArray()), default);
        answers.Write(new WatchResponse { WatchId = 1 }, new WatchResponse { Events = { events } }.ToByteArray());
        await answers.FlushAsync(default);

        string line = $"{{\"result\":{s_formatter.Format(new WatchResponse { WatchId = 1, Events = { events } })}}}\n";
        string chunk = $"{line.Length:x}\r\n{line}\r\n";
        Assert.Equal(chunk + chunk, Encoding.UTF8.GetString(body.ToArray()));
    }

    private static IMessage Filled(MessageDescriptor type)
    {
        IMessage message = type.Parser.ParseFrom(ByteString.Empty);
        foreach (FieldDescriptor field in type.Fields.InFieldNumberOrder())
        {
            object value = field.FieldType switch
            {
                FieldType.Message => Filled(field.MessageType),
                FieldType.Bytes => s_large.Key,
                FieldType.Int64 => long.MinValue,
                FieldType.UInt64 => ulong.MaxValue,
                FieldType.Bool => true,
                FieldType.String => "\"a\\b\"\n<é>",
                FieldType.Enum => Event.Types.EventType.Delete,
                _ => throw new NotSupportedException(field.FullName),
            };
            if (field.IsRepeated)
                ((IList)field.Accessor.GetValue(message)).Add(value);
            else
                field.Accessor.SetValue(message, value);
        }

        return message;
    }

    private static JsonAnswers AnswersTo(Stream body, string protocol) =>
        new(new DefaultHttpContext { Request = { Protocol = protocol }, Response = { Body = body } }.Response);

    /// <summary>The buffers take at most four bytes for every three, and a parsed copy would add three more.</summary>
    private static async Task AssertFrugalAsync(long encodedBytes, Func<Task> write)
    {
        long before = GC.GetAllocatedBytesForCurrentThread();
        Task written = write();
        long allocated = GC.GetAllocatedBytesForCurrentThread() - before;
        Assert.True(written.IsCompleted, "the rest would be allocated on another thread");
        await written;
        Assert.InRange(allocated, 0, encodedBytes * 3 / 2);
    }
}
