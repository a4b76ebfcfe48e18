using System.Text;
using RaftKv.Client;

namespace RaftKv.Shardctl.JsonLines;

/// <summary>Stores the keys of a file in its order, in batches: when a key comes twice, its last value stays.</summary>
/// <param name="share">How much of the input was read, 0 to 1; null if nobody knows.</param>
internal sealed class ImportRun(RaftKvClient client, IReadOnlyList<ClientEndpoint> endpoints, LineReader lines, KeyProgress progress, Func<double?> share)
{
    private const int MaxBatchKeys = 1_000;

    /// <summary>Of keys and values. In JSON a byte may take six, and a batch has up to 16 MiB of JSON.</summary>
    private const int MaxBatchBytes = 2 * 1024 * 1024;

    private readonly List<NumberedLine> _batch = [];
    private readonly HashSet<string> _keysOfBatch = [];
    private long _bytesOfBatch;

    public KeyProgress Progress => progress;

    /// <summary>The last line that was not blank is an <see cref="EndMark"/>.</summary>
    public bool HasEndMark { get; private set; }

    /// <summary>The first line that is not known to be stored. Import can resume there: to store a value once more does no harm.</summary>
    public long NextLine { get; private set; } = 1;

    /// <summary>
    /// Throws <see cref="CommandException"/> that names the line for what cannot be read or stored. All lines before <see cref="NextLine"/>
    /// are stored then.
    /// </summary>
    /// <param name="from">Lines before this one are passed over.</param>
    public async Task RunAsync(long from, CancellationToken stop)
    {
        NextLine = from;
        while (await ReadAsync(from, stop) is { } line)
        {
            // Operations of a batch that fail are sent again by themselves. With the same key in two of them the older value could win.
            bool isFull = _batch.Count == MaxBatchKeys || _bytesOfBatch + line.Content.Bytes > MaxBatchBytes;
            if (isFull || _keysOfBatch.Contains(NameOf(line))) await SendAsync(stop);
            _batch.Add(line);
            _keysOfBatch.Add(NameOf(line));
            _bytesOfBatch += line.Content.Bytes;
        }

        await SendAsync(stop);
        if (lines.Line < from - 1) throw new CommandException(ExitCode.Usage, $"--from {from}: there are only {lines.Line} lines");
        NextLine = lines.Line + 1;
    }

    /// <summary>The next line with a key; null at the end.</summary>
    private async Task<NumberedLine?> ReadAsync(long from, CancellationToken stop)
    {
        try
        {
            while (await lines.ReadAsync(stop) is { } line)
            {
                if (line.Span.Trim(" \t\r"u8).IsEmpty) continue;
                HasEndMark = EndMark.Is(line.Span);
                if (lines.Line >= from && !HasEndMark) return new NumberedLine(lines.Line, KeyLine.Parse(line, lines.IsCutOff));
            }

            return null;
        }
        catch (FormatException wrong)
        {
            await SendAsync(stop);
            NextLine = lines.Line;
            throw new CommandException(ExitCode.Error, $"line {lines.Line} {wrong.Message}");
        }
    }

    private async Task SendAsync(CancellationToken stop)
    {
        if (_batch.Count == 0) return;
        NextLine = _batch[0].Number;
        await StoreAsync(_batch, stop);
        NextLine = _batch[^1].Number + 1;
        progress.Add(_batch.Count, _bytesOfBatch, share());
        _batch.Clear();
        _keysOfBatch.Clear();
        _bytesOfBatch = 0;
    }

    private async Task StoreAsync(List<NumberedLine> batch, CancellationToken stop)
    {
        if (batch.Count == 1)
        {
            await StoreAsync(batch[0], stop);
            return;
        }

        BatchResult result = await client.BatchAsync([.. batch.Select(line => line.Content.ToPut())], stop);
        if (result is { Outcome: RequestOutcome.Rejected, Error.Status: 400 or 413 })
        {
            // One line is not acceptable, or together they are too much. Halves find out which it is.
            int half = batch.Count / 2;
            await StoreAsync(batch[..half], stop);
            await StoreAsync(batch[half..], stop);
            return;
        }

        if (result.Outcome != RequestOutcome.Applied) throw Failure(batch[0], result.Outcome, result.Error!);
        for (int i = 0; i < batch.Count; i++)
            if (result.Items[i].Outcome != RequestOutcome.Applied) await StoreAsync(batch[i], stop);
    }

    /// <summary>By itself: the client tries it until its time is up.</summary>
    private async Task StoreAsync(NumberedLine line, CancellationToken stop)
    {
        WriteResult written = await client.PutAsync(line.Content.Key, line.Content.Value, ttl: line.Content.Ttl, cancellation: stop);
        if (written.Outcome != RequestOutcome.Applied) throw Failure(line, written.Outcome, written.Error!);
    }

    private CommandException Failure(NumberedLine line, RequestOutcome outcome, RequestError error)
    {
        NextLine = line.Number;
        CommandException failure = Outcomes.Failure(outcome, error, $"line {line.Number}", endpoints);
        // Usage would say that nothing was changed.
        return new CommandException(failure.ExitCode == ExitCode.Usage ? ExitCode.Error : failure.ExitCode, outcome == RequestOutcome.Unknown ? $"line {line.Number}: outcome unknown ({error})" : failure.Message);
    }

    private static string NameOf(in NumberedLine line) => Encoding.Latin1.GetString(line.Content.Key);

    private readonly record struct NumberedLine(long Number, KeyLine Content);
}
