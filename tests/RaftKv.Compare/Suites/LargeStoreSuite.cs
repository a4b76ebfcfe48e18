using System.Diagnostics;
using RaftKv.Bench;
using RaftKv.Bench.Calls;
using RaftKv.Bench.Costs;
using RaftKv.Bench.Meters;
using RaftKv.Comparisons.Backups;
using RaftKv.Comparisons.Servers;
using RaftKv.Contracts;

namespace RaftKv.Comparisons.Suites;

/// <summary>The benchmark 'large' with --large-store: one node whose data exceeds its memory, on a slow disk.</summary>
internal sealed class LargeStoreSuite(CompareSettings settings, SlowDisk disk, StepProgress progress, CancellationToken cancellation)
{
    private const int DelayMicros = 1000;
    private const int ManyClients = 64;
    private const int HotKeys = 16;
    private const int HotPerSecond = 300;

    /// <summary>The rate is a prime, so that cold calls do not always meet the same kind of cached call.</summary>
    private const int ColdPerSecond = 61;
    private static readonly TimeSpan RestTimeout = TimeSpan.FromSeconds(15);
    private readonly LargeStore _store = settings.LargeStore!;
    private readonly List<(string Name, double? Value)> _figures = [];

    /// <summary>The phases run in this order.</summary>
    public static IReadOnlyList<string> Phases { get; } = ["fill", "count", "cold", "kill", "backup", "split"];

    private int Keys => _store.Mebibytes * LargeStore.KeysOfMebibyte;

    public async Task<BenchOutput> RunAsync()
    {
        if (Has("fill") && await _store.FillAsync(settings, disk, progress, cancellation) is { } amplification)
            Add($"bytes of tables per byte put, with {_store.FillGibibytes} GiB of memory", amplification);

        if (!_store.IsFilled)
            throw new CommandException(ExitCode.Usage, $"--large-store {_store.Root}: run the phase 'fill' first");
        if (Phases.Skip(1).Any(Has))
            await MeasureCopyAsync();
        IEnumerable<FigureOutput> figures = _figures.GroupBy(
            one => one.Name,
            one => one.Value,
            (name, values) => new FigureOutput(name, CompareSettings.RaftKv, SpreadOutput.Of(values))
        );
        return new BenchOutput(LargeSuite.Name, $"one node with {_store.Mebibytes} MiB of values", Figures: [.. figures]);
    }

    private async Task MeasureCopyAsync()
    {
        progress.Step("copying the store");
        await _store.CopyToAsync(settings.Directory, cancellation);
        string[] command =
        [
            .. await disk.CompileAsync(settings.Directory, seesReads: true, cancellation),
            settings.NodeProgram,
            "--memory-bytes",
            "1GiB",
        ];
        await using LimitedNode node = new(LargeStore.Node, settings.Directory, command);
        await using LimitedNode second = new("n2", settings.Directory, [.. command, "--join", node.Place.Peer]);
        using ScatteredKeys keys = new(node.Place.Client, Keys, cancellation);
        if (Has("count"))
            await CountAsync(node, keys);
        if (!Phases.Skip(2).Any(Has))
            return;

        await StartLimitedAsync(node, keys);
        if (Has("cold"))
            await ColdAsync(node, keys);
        if (Has("kill"))
        {
            await UnderLoadAsync("kill and restart", node, keys, restarts: true, action: async () =>
            {
                await node.Server.KillAsync();
                await node.StartAsync(cancellation);
            });
            await UnderLoadAsync("after the restart", node, keys, () => Task.Delay(settings.Duration, cancellation));
        }

        if (Has("backup"))
        {
            string file = Path.Combine(settings.Directory, "large.rkb");
            await UnderLoadAsync("backup", node, keys, () => Shardctl("backup", "save", file));
            long mebibytes = new FileInfo(file).Length / Limits.Mebi;
            Add("backup: MiB", mebibytes);
            Check.None("MiB of incompressible values that the backup lacks", Math.Max(0, _store.Mebibytes - mebibytes));
            File.Delete(file);
        }

        if (!Has("split"))
            return;
        await Shardctl("config", "set", "balance=off");
        second.Limit();
        await second.StartAsync(cancellation);
        await UnderLoadAsync("split", node, keys, () => Shardctl("shard", "split", "1", "--confirm", "--wait"));
        await UnderLoadAsync("move", node, keys, () => Shardctl("shard", "move", "1", "--from", LargeStore.Node, "--to", "n2", "--wait"));

        Task Shardctl(params string[] words) =>
            BackupTools.Shardctl.RunAsync([.. words, "--endpoints", node.Place.Client.Address], cancellation);
    }

    /// <summary>This phase counts bytes, so it needs neither the control group nor the delay.</summary>
    private async Task CountAsync(LimitedNode node, ScatteredKeys keys)
    {
        await node.StartAsync(cancellation);

        // One call could not count a very large store before its deadline.
        for (int digit = 0; digit < 16; digit++)
        {
            progress.Step($"counting part {digit + 1} of 16");
            await keys.CountAsync($"{digit:x}");
        }

        Check.None("error of the count", await keys.CountAsync() - Keys);
        await node.Server.TerminateAsync().WaitAsync(cancellation);
        disk.TakeCounts();
        await node.StartAsync(cancellation);
        await node.Server.RestAsync(RestTimeout, settings.Warn, cancellation);
        Add("clean restart: MiB read", (double)disk.TakeCounts().ReadBytes / Limits.Mebi);
        CallLog log = new();
        long? counted = null;
        await log.RecordAsync(CallKind.Range, async () => counted = await keys.CountAsync(), cancellation);
        Check.None("first page: failed calls", Failures(log.All));
        Check.None("error of the count after a restart", counted!.Value - Keys);
        Add("first page: s", log.Now.TotalSeconds);
        Add("first page: MiB read", (double)disk.TakeCounts().ReadBytes / Limits.Mebi);
        await node.Server.TerminateAsync().WaitAsync(cancellation);
    }

    private async Task StartLimitedAsync(LimitedNode node, ScatteredKeys keys)
    {
        progress.Step("starting in a control group, and filling its page cache with random gets");
        node.Limit();

        // Pages that are already cached would not count against the limit.
        await SlowDisk.EvictAsync(node.Place.Directory, cancellation);
        await node.StartAsync(cancellation);
        int read = 0;
        for (int most = Keys / 20; read < most && (read < 10_000 || !node.IsMemoryFull); read += ManyClients)
            await Task.WhenAll(Enumerable.Range(0, ManyClients).Select(_ => keys.GetAsync()));
        Add("values checked", read);
        await node.Server.RestAsync(RestTimeout, settings.Warn, cancellation);
        disk.SetDelay(DelayMicros);
    }

    private async Task ColdAsync(LimitedNode node, ScatteredKeys keys)
    {
        await using EtcdCaller caller = new(node.Place.Client);
        await caller.GrantLeasesAsync(HotKeys, (int)LoadPlan.MaxSeconds, cancellation);
        (CallKind Kind, Func<Task> Call)[] cold = ColdCalls(keys),
            hot =

            [
                (CallKind.Renew, () => caller.CallAsync(CallKind.Renew, cancellation)),
                (CallKind.Get, () => keys.GetAsync(Random.Shared.Next(HotKeys))),
                (CallKind.Put, () => keys.PutAsync(HotKeys + Random.Shared.Next(HotKeys))),
            ];
        int failures = 0;
        for (int round = 1; round <= settings.Rounds; round++)
        {
            progress.Step($"round {round} of {settings.Rounds}");
            await CallLog.PaceAsync(hot, HotPerSecond, Task.Delay(settings.WarmUp, cancellation), cancellation);
            disk.TakeCounts();
            LoggedCall[] alone = await PaceAsync(hot, HotPerSecond);
            Add("disk reads/s without cold calls", disk.TakeCounts().DiskReads / settings.Duration.TotalSeconds);
            long busy = MachineCpu.BusyMicros();
            LoggedCall[][] beside = await Task.WhenAll(PaceAsync(hot, HotPerSecond), PaceAsync(cold, ColdPerSecond));
            Add("the machine's busy cores beside cold calls", (MachineCpu.BusyMicros() - busy) / settings.Duration.TotalMicroseconds);
            failures += Failures([.. alone, .. beside[0], .. beside[1]]);
            foreach ((CallKind kind, _) in hot)
            {
                Add($"cached {kind}: p99 ms alone", P99(alone.Where(call => call.Kind == kind)));
                Add($"cached {kind}: p99 ms beside cold calls", P99(beside[0].Where(call => call.Kind == kind)));
            }

            foreach ((CallKind kind, Func<Task> call) in cold.DistinctBy(one => one.Kind))
            {
                await RepeatAsync($"cold {kind}, 1 client", 1, call);
                if (kind != CallKind.Range)
                    await RepeatAsync($"cold {kind}, {ManyClients} clients", ManyClients, call);
            }
        }

        foreach (string name in hot.Select(one => $"cached {one.Kind}: p99"))
            AddRatio($"{name} beside cold calls, to alone", $"{name} ms beside cold calls", $"{name} ms alone");
        foreach (string name in cold[..2].Select(one => $"cold {one.Kind}"))
            AddRatio($"{name}: {ManyClients} clients to one", $"{name}, {ManyClients} clients: calls/s", $"{name}, 1 client: calls/s");
        Add("cold: failed calls", failures);

        Task<LoggedCall[]> PaceAsync((CallKind, Func<Task>)[] calls, int perSecond) =>
            CallLog.PaceAsync(calls, perSecond, Task.Delay(settings.Duration, cancellation), cancellation);
    }

    private async Task RepeatAsync(string name, int clients, Func<Task> call)
    {
        disk.TakeCounts();
        (Stopwatch time, int calls) = (Stopwatch.StartNew(), 0);
        await Task.WhenAll(
            Enumerable
                .Range(0, clients)
                .Select(async _ =>
                {
                    for (; calls == 0 || time.Elapsed < settings.Duration; Interlocked.Increment(ref calls))
                        await call();
                })
        );
        DiskCounts counts = disk.TakeCounts();
        Add($"{name}: calls/s", calls / time.Elapsed.TotalSeconds);
        Add($"{name}: file reads per call", (double)counts.FileReads / calls);
        Add($"{name}: disk reads per call", (double)counts.DiskReads / calls);
        Add($"{name}: APPLY's % of disk reads", 100.0 * counts.ApplyDiskReads / Math.Max(1, counts.DiskReads));
    }

    /// <summary>Runs the action beside watches, renewals, cold calls and cold pages. No call is retried.</summary>
    private async Task UnderLoadAsync(string name, LimitedNode node, ScatteredKeys keys, Func<Task> action, bool restarts = false)
    {
        progress.Step($"{name}, under load");
        await using SteadyCalls steady = await SteadyCalls.StartAsync([node.Place.Client], perSecond: 60, cancellation);
        Task acting = ActAsync();
        LoggedCall[][] cold = await Task.WhenAll(
            CallLog.PaceAsync(ColdCalls(keys), ColdPerSecond / 2.0, acting, cancellation),
            CallLog.PaceAsync([(CallKind.Range, () => keys.RangeAsync(EtcdStore.KeysOfPage))], perSecond: 0.2, acting, cancellation)
        );
        await steady.FinishAsync();
        LoggedCall[] calls = [.. steady.Log.All, .. cold[0], .. cold[1]];
        Add($"{name}: calls", calls.Length);
        Add($"{name}: p99 ms", P99(calls));
        Add($"{name}: slowest call, ms", calls.Max(call => call.Millis));
        Add($"{name}: failed calls", Failures(calls));

        async Task ActAsync()
        {
            await Task.Delay(settings.WarmUp, cancellation);
            Stopwatch time = Stopwatch.StartNew();
            Task running = action();
            while (await Task.WhenAny(running, Task.Delay(TimeSpan.FromSeconds(30), CancellationToken.None)) != running)
                progress.Step($"{name}: running for {time.Elapsed.TotalSeconds:F0} s");
            await running;
            Add($"{name}: s", time.Elapsed.TotalSeconds);
            if (!restarts)
                await Task.Delay(settings.WarmUp, cancellation);
        }
    }

    private static (CallKind Kind, Func<Task> Call)[] ColdCalls(ScatteredKeys keys) =>
        [
            (CallKind.Get, keys.GetAsync),
            (CallKind.Put, keys.PutAsync),
            (CallKind.Get, keys.GetAsync),
            (CallKind.Put, keys.PutAsync),
            (CallKind.Range, () => keys.RangeAsync(meanKeys: 10)),
        ];

    private static double P99(IEnumerable<LoggedCall> calls) => Quantile.Of(calls.Select(call => call.Millis).DefaultIfEmpty(), 0.99);

    /// <summary>Shows why calls have failed, and returns their number.</summary>
    private int Failures(LoggedCall[] calls)
    {
        string[] reasons = [.. calls.Where(call => call.Failure is not null).Select(call => $"{call.Kind}: {call.Failure}")];
        foreach ((string reason, int count) in reasons.CountBy(reason => reason))
            progress.Step($"{count} failed: {reason}");
        return reasons.Length;
    }

    private bool Has(string phase) => settings.LargePhases.Contains(phase);

    /// <summary>Shows the figure at once, so that a later failure does not lose it.</summary>
    private void Add(string name, double? value)
    {
        _figures.Add((name, value));
        progress.Step($"{name}: {Figures.Text(value)}");
    }

    private void AddRatio(string ratio, string name, string other) =>
        Add(
            ratio,
            SpreadOutput
                .OfRatios(_figures.Where(one => one.Name == name), _figures.Where(one => one.Name == other), one => one.Value)
                ?.Median
        );
}
