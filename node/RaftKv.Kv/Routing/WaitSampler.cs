using RaftKv.MultiRaft;
using RaftKv.Raft;

namespace RaftKv.Kv;

/// <summary>
/// Finds out at each tick what every call is waiting for, and charges the tick's length to that reason. A call that begins and ends between
/// two ticks therefore costs nothing, and one that is stuck shows while it is stuck. Over many short calls, the samples average out.
/// </summary>
/// <remarks>The router owns this class and uses it only on STEP. No decision depends on it.</remarks>
internal sealed class WaitSampler(WaitTotals totals, GroupWorker worker, Forwarder forwarder)
{
    /// <summary>A shorter time in STEP's inbox does not justify allocating a record for the call.</summary>
    private const long MinRecordedMicros = 10_000;

    private long _now;
    private long _tickMicros;
    private long _lateMicros;

    /// <summary>No tick sees the calls in STEP's inbox, so that wait is measured.</summary>
    public void OnAdmitted(long now, KvCall call)
    {
        if (now - call.PostedAt is not (> 0 and long micros) || IsBackground(call.Operation)) return;
        if (micros < MinRecordedMicros) totals.Add(WaitReason.Step, micros);
        else (call.Waits ??= new(totals)).Add(WaitReason.Step, micros);
    }

    /// <inheritdoc cref="MultiRaft.Ports.IRouter.BeforeTick"/>
    public void Sample(long now, long tickMicros, long lateMicros, ActiveCalls calls, OpenForwards forwards)
    {
        (_now, _tickMicros, _lateMicros) = (now, tickMicros, lateMicros);

        // A plan waits for the oldest of its steps. Its own reason counts only if it has none in flight.
        foreach (KvCall call in calls)
            if (!call.IsCrossShard) Sample(call);
        foreach (KvCall call in calls)
            if (call.IsCrossShard) Sample(call);
        foreach (ForwardedAttempt attempt in forwards)
        {
            if (IsBackground(attempt.Operation) || (attempt.IsAnswered && !attempt.HasUnsent && !attempt.IsAnswerInTransit)) continue;
            WaitReason reason = attempt.IsAnswered ? WaitReason.LinkFull : ReasonOf(attempt.Proposal) ?? attempt.WaitsFor;
            Charge(attempt.Waits ??= new(totals), reason, attempt.Operation, attempt.Group);
        }
    }

    /// <summary>No client's call waits for these. A watch's poll even waits on purpose.</summary>
    private static bool IsBackground(KvOperation operation) =>
        operation is KvOperation.Changes or KvOperation.Reach or KvOperation.Resolve or KvOperation.Merge or KvOperation.MergeRead;

    private void Sample(KvCall call)
    {
        KvCall? client = call is InternalCall step ? step.Client : call;
        if (call.IsCompleted || client is not { IsCompleted: false } || IsBackground(client.Operation)) return;
        Charge(client.Waits ??= new(totals), ReasonOf(call), client.Operation, call.IsCrossShard ? null : call.Group);
    }

    private void Charge(CallWaits waits, WaitReason reason, KvOperation operation, GroupId? shard)
    {
        if (waits.SampledAt == _now) return;
        (waits.SampledAt, waits.Operation, waits.Shard) = (_now, operation, shard);
        waits.Add(reason, _tickMicros);
        waits.Add(WaitReason.Step, _lateMicros);
    }

    private WaitReason ReasonOf(KvCall call) => call.State switch
    {
        _ when call.IsAwaitingMemory => WaitReason.Memory,
        CallState.WaitingToRetry => call.RetryReason!.Value,
        CallState.WaitingForRevision => WaitReason.Revision,
        CallState.WaitingForMap => WaitReason.ShardMap,
        CallState.Forwarded => forwarder.WaitOf(_now, call),
        CallState.Local => ReasonOf(call.Proposal) ?? call.WaitsFor,
        _ => call.WaitsFor,
    };

    /// <summary>Returns null if nothing has been appended.</summary>
    private WaitReason? ReasonOf(Proposal proposal)
    {
        if (proposal == default) return null;
        if (worker.Find(proposal.Group) is not { } replica) return WaitReason.NoLeader;
        if (replica.Role != Role.Leader && replica.Commit < proposal.Index) return WaitReason.NoLeader;
        if (replica.DurableIndex < proposal.Index) return WaitReason.Persist;
        if (replica.Commit >= proposal.Index) return WaitReason.Apply;
        return worker.Flows.BacklogMicros > 0 ? WaitReason.LinkFull : WaitReason.Commit;
    }
}
