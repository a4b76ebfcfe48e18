using RaftKv.Contracts;
using RaftKv.MultiRaft;
using RaftKv.Raft;

namespace RaftKv.Kv;

/// <summary>A call that a node makes for itself. Its answer comes on the STEP thread, in a later turn.</summary>
internal sealed class InternalCall(GroupWorker worker, KvRequest request, ulong hash, long deadlineMicros, Action<long, KvResponse> onAnswer)
    : KvCall(request.Encode(), request.Operation, hash, deadlineMicros)
{
    public void Post() => worker.PostCompletion(this);

    protected override void OnCompleted(KvResponse response) => worker.PostCompletion((Action<long>)(now => onAnswer(now, response)));
}

/// <summary>
/// Brings a follower here to a mark that its reads wait for. It would hear of the commit only with the next append or heartbeat, and the
/// number may never have been appended. So it asks its leader, once for all reads of the shard. Owned by STEP.
/// </summary>
internal sealed class WatermarkCatchUp(GroupWorker worker, long timeoutMicros)
{
    /// <summary>By shard whose leader is being asked: the highest mark that reads have wanted since.</summary>
    private readonly Dictionary<GroupId, ulong> _wanted = [];

    public void CatchUp(long now, KvStateMachine follower, ulong watermark)
    {
        GroupId group = follower.Group;
        bool isAsking = _wanted.TryGetValue(group, out ulong wanted);
        _wanted[group] = Math.Max(wanted, watermark);
        if (isAsking) return;
        HashRange hashes = follower.Members.Range;
        new InternalCall(worker, KvRequest.OfNumber(KvOperation.Reach, watermark), hashes.Start, now + timeoutMicros, OnAnswer).Post();

        void OnAnswer(long then, KvResponse answer)
        {
            _wanted.Remove(group, out ulong next);
            if (answer.Error is not null || answer.Group != group || worker.MachineOf(group) is not KvStateMachine machine) return;
            worker.TryLearnCommit(group, answer.Index, answer.Term);
            if (next > answer.Revision) CatchUp(then, machine, next);
        }
    }
}
