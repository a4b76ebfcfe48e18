using System.Text;
using RaftKv.Client;
using RaftKv.Contracts;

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
    private (int Keys, long Bytes) _storedOfBatch;

    /// <summary>The condition of every put. With <see cref="WriteCondition.IfAbsent"/> the first value of a repeated key stays.</summary>
    public WriteCondition Condition { get; init; }

    /// <summary>Whether leased keys become permanent.</summary>
    public bool DropsLeases { get; init; }

    /// <summary>Judges the keys in a dry run. Null: they are stored.</summary>
    public ImportPreview? Preview { get; init; }

    /// <summary>How many keys existed already, whether they were kept or overwritten.</summary>
    public long Existing { get; private set; }

    /// <summary>How many keys were skipped because their lease had ended.</summary>
    public long LeaseEnded { get; private set; }

    public KeyProgress Progress => progress;

    public InputCheck Input { get; } = new();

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
        lines.FirstNeeded = from;
        try
        {
            while (await lines.ReadAsync(stop) is { } line)
            {
                bool isKey = Input.Add(line.Span);
                if (!isKey || lines.Line < from) continue;
                KeyLine content = KeyLine.Parse(line, lines.IsCutOff);
                return new NumberedLine(lines.Line, DropsLeases ? content with { Lease = null } : content);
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
        await (Preview is null ? StoreAsync(_batch, stop) : PreviewAsync(Preview, stop));
        NextLine = _batch[^1].Number + 1;
        progress.Add(_storedOfBatch.Keys, _storedOfBatch.Bytes, share());
        _batch.Clear();
        _keysOfBatch.Clear();
        (_bytesOfBatch, _storedOfBatch) = (0, default);
    }

    private async Task PreviewAsync(ImportPreview preview, CancellationToken stop)
    {
        ImportAction[] actions = await preview.JudgeAsync([.. _batch.Select(static line => line.Content)], stop);
        foreach (var (line, action) in _batch.Zip(actions)) Count(line, action);
    }

    private async Task StoreAsync(List<NumberedLine> batch, CancellationToken stop)
    {
        if (batch.Count == 1)
        {
            await StoreAsync(batch[0], stop);
            return;
        }

        BatchResult result = await client.BatchAsync([.. batch.Select(line => line.Content.ToPut(Condition))], stop);
        if (result is { Outcome: RequestOutcome.Rejected, Error.Status: 400 or 413 })
        {
            // One line is not acceptable, or together they are too much. Halves find out which it is.
            int half = batch.Count / 2;
            await StoreAsync(batch[..half], stop);
            await StoreAsync(batch[half..], stop);
            return;
        }

        if (result.Outcome != RequestOutcome.Applied) throw Failure(batch[0], result.Outcome, result.Error!);
        foreach (var (line, item) in batch.Zip(result.Items))
        {
            if (ActionOf(item.Outcome, item.Error, item.PrevRevision) is { } action) Count(line, action);
            else await StoreAsync(line, stop);
        }
    }

    /// <summary>By itself: the client tries it until its time is up.</summary>
    private async Task StoreAsync(NumberedLine line, CancellationToken stop)
    {
        KeyLine put = line.Content;
#if MUTANTS
        if (Raft.Mutants.On(Raft.Mutant.ImportDropsLeases)) put = put with { Lease = null };
#endif
        WriteResult written = put.Lease is { } lease
            ? await client.PutAsync(put.Key, put.Value, lease, Condition, cancellation: stop)
            : await client.PutAsync(put.Key, put.Value, Condition, put.Ttl, cancellation: stop);
        Count(line, ActionOf(written.Outcome, written.Error, written.PrevRevision) ?? throw Failure(line, written.Outcome, written.Error!));
    }

    /// <summary>Returns null if the put has failed.</summary>
    private static ImportAction? ActionOf(RequestOutcome outcome, RequestError? error, ulong prevRevision) => outcome switch
    {
        RequestOutcome.Applied => prevRevision == 0 ? ImportAction.Create : ImportAction.Overwrite,
        RequestOutcome.Rejected when error?.Status == 412 => ImportAction.Keep,
        RequestOutcome.Rejected when error?.Code == ErrorCode.LeaseNotFound.Code => ImportAction.Skip,
        RequestOutcome.Rejected when error?.Code == ErrorCode.LeaseElsewhere.Code => ImportAction.Skip,
        _ => null,
    };

    private void Count(in NumberedLine line, ImportAction action)
    {
        if (action is ImportAction.Create or ImportAction.Overwrite)
            _storedOfBatch = (_storedOfBatch.Keys + 1, _storedOfBatch.Bytes + line.Content.Bytes);
        if (action is ImportAction.Keep or ImportAction.Overwrite) Existing++;
        if (action == ImportAction.Skip) LeaseEnded++;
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
