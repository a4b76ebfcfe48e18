using RaftKv.MultiRaft;
using RaftKv.Raft;

namespace RaftKv.Kv;

/// <summary>
/// Holds a write at its shard's leader while a cross-shard transaction has locked its keys, and passes it on as soon as that transaction
/// has ended.
/// </summary>
/// <remarks>
/// A write waits only for a short time and is then refused as locked, so that its node can send it again. The last wait ends well before
/// the deadline. The node therefore knows at the deadline that nothing was applied. Only the STEP thread may use this class.
/// </remarks>
internal sealed class LockWaits(string nodeName, Timeouts timeouts, GroupWorker worker)
{
    /// <summary>The writes that wait for each transaction, in order of arrival.</summary>
    private readonly Dictionary<(GroupId Shard, TxnId Holder), Queue<WaitingWrite>> _byHolder = [];

    public bool IsEmpty => _byHolder.Count == 0;

    /// <summary>Holds the write, unless its deadline is too near.</summary>
    /// <param name="resume">The action that passes the write on once the holder has ended.</param>
    public bool TryAdd(long now, GroupId group, TxnId holder, Attempt attempt, Action resume)
    {
        if (timeouts.EndOfHold(now, attempt.DeadlineMicros) is not { } until) return false;
        if (!_byHolder.TryGetValue((group, holder), out var writes)) _byHolder[(group, holder)] = writes = [];
        writes.Enqueue(new WaitingWrite(attempt, resume, until));
        return true;
    }

    public void OnTurn(long now)
    {
        if (IsEmpty) return;
        foreach (var ((group, holder), writes) in _byHolder)
        {
            bool isLocked = worker.MachineOf(group) is KvStateMachine shard && shard.Unfinished.HasPart(holder);
            while (writes.TryPeek(out WaitingWrite write) && (!isLocked || now >= write.Until))
            {
                writes.Dequeue();
                if (!write.Attempt.IsCurrent) write.Attempt.Discard();
                else if (isLocked) write.Attempt.Refuse(new Conflict(ConflictKind.Locked, holder).ToResponse(nodeName, group));
                else write.Resume();
            }

            if (writes.Count == 0) _byHolder.Remove((group, holder));
        }
    }

    private readonly record struct WaitingWrite(Attempt Attempt, Action Resume, long Until);
}
