using RaftKv.Raft;

namespace RaftKv.MultiRaft;

/// <summary>
/// Spreads out the log reads for a learner that is far behind, as it is after a large snapshot. APPLY does these reads, so at full speed
/// they hold up the answers to clients. In each tick the learner gets one and a half times the entries that the group took in the last one,
/// and some more. Voters, and learners of an idle group, are not slowed. Owned by STEP.
/// </summary>
internal sealed class CatchUpPace
{
    /// <summary>"Some more" is this part of the lag that counts as far.</summary>
    private const long TicksForFarLag = 40;

    private readonly List<LogReadRequest> _held = [];
    private LogIndex _lastAtTick;
    private long _credit = long.MaxValue;

    /// <summary>What to read now. Null: <see cref="OnTick"/> returns the request.</summary>
    public LogReadRequest? Admit(in LogReadRequest request, RaftGroup group, ulong farLag)
    {
        if (group.Configuration.IsVoter(request.For) || request.First.Value + farLag >= group.LastIndex.Value) return request;
        if (_credit > 0) return request with { Last = LogIndex.Min(request.Last, request.First + (ulong)(_credit - 1)) };
        _held.Add(request);
        return null;
    }

    public void OnRead(int entries) => _credit -= entries;

    /// <summary>Returns the requests that were held. They must be admitted again.</summary>
    public LogReadRequest[] OnTick(RaftGroup group, ulong farLag)
    {
        long taken = (long)group.LastIndex.Value - (long)_lastAtTick.Value;
        _lastAtTick = group.LastIndex;
        _credit = taken <= 0 ? long.MaxValue : (taken * 3 / 2) + ((long)farLag / TicksForFarLag);
#if MUTANTS
        if (Mutants.On(Mutant.LearnerPacedBelowWrites)) _credit = taken / 2;
#endif
        LogReadRequest[] held = [.. _held];
        _held.Clear();
        return held;
    }
}
