using System.Buffers;
using System.IO.Pipelines;
using System.Text;
using System.Text.Json;

namespace RaftKv.Client;

/// <summary>Reads the events of one connection of a watch. Each is the lines event, id and data, and then an empty one.</summary>
/// <param name="silence">The longest wait for more bytes. The time that the caller takes between two events does not count.</param>
internal sealed class WatchReader(Stream body, TimeSpan silence, TimeProvider time) : IDisposable
{
    private readonly PipeReader _pipe = PipeReader.Create(body);

    /// <summary>Why <see cref="NextAsync"/> has returned null.</summary>
    public string Failure { get; private set; } = "";

    /// <summary>Null when the connection has ended or is silent. An event that has arrived in part is dropped.</summary>
    public async Task<(string Name, ulong Id, WatchDocument Data)?> NextAsync(CancellationToken cancellation)
    {
        (string name, ulong? id, WatchDocument? data) = ("", null, null);
        try
        {
            while (true)
            {
                switch ((await ReadLineAsync(cancellation)).Split(": ", 2))
                {
                    case ["event", var text]: name = text; break;
                    case ["id", var text] when ulong.TryParse(text, out ulong number): id = number; break;
                    case ["data", var text]: data = JsonSerializer.Deserialize(text, CoordinationJson.Default.WatchDocument); break;
                    case [""] when data is not null: return (name, id ?? throw new JsonException("an event has no id"), data);
                }
            }
        }
        catch (Exception exception) when (exception is IOException or JsonException || HttpConnections.IsFailure(exception))
        {
            cancellation.ThrowIfCancellationRequested();
            Failure = exception switch
            {
                OperationCanceledException => $"silent for {silence.TotalSeconds} s",
                JsonException => "sends something else than RaftKv would",
                _ => "the connection was closed",
            };
            return null;
        }
    }

    public void Dispose() => _pipe.Complete();

    private async ValueTask<string> ReadLineAsync(CancellationToken cancellation)
    {
        for (long searched = 0; ;)
        {
            cancellation.ThrowIfCancellationRequested();
            if (!_pipe.TryRead(out ReadResult read)) read = await ReadMoreAsync(cancellation);
            ReadOnlySequence<byte> bytes = read.Buffer;
            if (bytes.Slice(searched).PositionOf((byte)'\n') is { } end)
            {
                string line = Encoding.UTF8.GetString(bytes.Slice(0, end));
                _pipe.AdvanceTo(bytes.GetPosition(1, end));
                return line;
            }

            if (read.IsCompleted) throw new EndOfStreamException();
            searched = bytes.Length;
            _pipe.AdvanceTo(bytes.Start, bytes.End);
        }
    }

    private async ValueTask<ReadResult> ReadMoreAsync(CancellationToken cancellation)
    {
        using CancellationTokenSource patience = new(silence, time);
        using CancellationTokenRegistration link = cancellation.Register(patience.Cancel);
        return await _pipe.ReadAsync(patience.Token);
    }
}
