using System.Runtime.InteropServices;
using RaftKv.Raft;

namespace RaftKv.Kv;

/// <summary>A transaction that a shard led here has held for long.</summary>
/// <param name="WaitsFor">The shard that decides it. Default: it is decided here, and some part has not confirmed that.</param>
public readonly record struct StuckTxn(GroupId Shard, TxnId Id, long Millis, GroupId WaitsFor)
{
    /// <summary>For people. Completes "waits for".</summary>
    public string Awaited => WaitsFor == default
        ? "its other shards to confirm that they have written it"
        : $"shard {WaitsFor.Value} to say whether it was committed, and keeps its keys locked";
}

/// <summary>
/// Ends what the shards led here have left unfinished: parts whose node has gone, decisions that not all parts have, and leases that are
/// due. Every step may be repeated. Owned by STEP.
/// </summary>
internal sealed class TxnResolver(PlanHost host, CoordinatorState shared)
{
    private readonly Dictionary<(GroupId Shard, TxnId Id, bool IsDecision), Job> _jobs = [];
    private readonly Dictionary<GroupId, LeaseExpiry> _due = [];
    private long _ticks;
    private volatile StuckTxn[] _stuck = [];

    /// <summary>The oldest first. From any thread.</summary>
    public IReadOnlyList<StuckTxn> Stuck => _stuck;

    public bool HasWork => _jobs.Count > 0;

    public void OnTick(long now)
    {
        _ticks++;
        long patience = host.Router.Options.LeaderlessMicros;
        foreach (RaftGroup group in host.Worker.Groups)
        {
            if (!group.IsSettledLeader || host.Worker.MachineOf(group.Group) is not KvStateMachine { IsSequenced: true } shard) continue;
            ulong own = shard.Members.Range.Start;
            foreach (OpenPart part in shard.Unfinished.Parts)
                if (Note(now, (shard.Group, part.Id, false), part.Home) is { IsRunning: false } job && now - job.Since >= patience + (1_000L * part.PatienceMillis))
                    Run(job, ResolveAsync(part, own));
            foreach (KeptDecision kept in shard.Unfinished.Decisions)
                if (Note(now, (shard.Group, kept.Id, true), null) is { IsRunning: false } job && now - job.Since >= patience) Run(job, TxnPlan.CommitAsync(host.BackgroundCalls(), kept, own));
            if (shard.Unfinished.DueLeases.Count > 0)
                (CollectionsMarshal.GetValueRefOrAddDefault(_due, shard.Group, out _) ??= new LeaseExpiry(host, shared, shard.Group)).EndSome();
        }

        foreach (var (key, job) in _jobs)
            if (job.SeenAt != _ticks) _jobs.Remove(key);
        if (_jobs.Count > 0 || _stuck.Length > 0) _stuck = [.. _jobs.Where(one => now - one.Value.Since >= 2 * patience).OrderBy(static one => one.Value.Since).Select(Describe)];

        StuckTxn Describe(KeyValuePair<(GroupId Shard, TxnId Id, bool IsDecision), Job> one) => new(
            one.Key.Shard, one.Key.Id, (now - one.Value.Since) / 1000, one.Value.Home is { } home ? new GroupId(host.Router.Map.Current.ByHash(home).Id) : default);
    }

    private static void Run(Job job, Pending<bool> step)
    {
        job.IsRunning = !step.IsCompleted;
        step.OnCompleted(() => job.IsRunning = false);
    }

    private Job Note(long now, (GroupId, TxnId, bool) key, ulong? home)
    {
        if (!_jobs.TryGetValue(key, out Job? job)) _jobs[key] = job = new Job(now, home);
        job.SeenAt = _ticks;
        return job;
    }

    private async Pending<bool> ResolveAsync(OpenPart part, ulong own)
    {
        PlanCalls calls = host.BackgroundCalls();
        KvResponse outcome = await calls.Send(new Resolution(ResolutionKind.Outcome, part.Id, part.Home).ToRequest(), part.Home);
#if MUTANTS
        if (Mutants.On(Mutant.PartAbortsAlone)) outcome = new KvResponse();
#endif
        if (outcome.Error is not null) return false;
        ResolutionKind kind = outcome.Decision is null ? ResolutionKind.Abort : ResolutionKind.Commit;
        return (await host.BackgroundCalls().Send(new Resolution(kind, part.Id, own, outcome.Decision).ToRequest(), own)).Error is null;
    }

    private sealed class Job(long since, ulong? home)
    {
        public long Since => since;

        /// <summary>Null for a decision.</summary>
        public ulong? Home => home;

        public long SeenAt { get; set; }

        public bool IsRunning { get; set; }
    }
}
