using RaftKv.MultiRaft;
using RaftKv.Raft;

namespace RaftKv.Kv;

/// <summary>
/// Speeds up reads that wait for a follower on this node to reach its shard's watermark. This class asks the shard's leader for its commit
/// index, which the follower would otherwise learn only from the next append or heartbeat.
/// </summary>
/// <remarks>
/// If the watermark's revision was reserved but never written, the request also makes the leader append a no-op write, so that the reads do
/// not wait forever. All waiting reads of a shard share one request. Only STEP uses this class.
/// </remarks>
internal sealed class WatermarkCatchUp(GroupWorker worker, long timeoutMicros)
{
    /// <summary>
    /// The shards whose leader is currently being asked for its commit index. The value is the highest watermark that any waiting read
    /// needs.
    /// </summary>
    private readonly Dictionary<GroupId, ulong> _wanted = [];

    public void CatchUp(long now, KvStateMachine follower, ulong watermark)
    {
        GroupId group = follower.Group;
        bool isInFlight = _wanted.TryGetValue(group, out ulong wanted);
        _wanted[group] = Math.Max(wanted, watermark);
        if (isInFlight) return;
        KvRequest reach = KvRequest.OfNumber(KvOperation.Reach, watermark);
        new InternalCall(worker, reach, follower.Members.Range.Start, now + timeoutMicros, OnAnswer).Post();

        void OnAnswer(long answeredAt, KvResponse answer)
        {
            _wanted.Remove(group, out ulong next);
            if (answer.Error is not null || answer.Group != group || worker.MachineOf(group) is not KvStateMachine machine) return;
            worker.TryLearnCommit(group, answer.Index, answer.Term);
            if (next > answer.Revision) CatchUp(answeredAt, machine, next);
        }
    }
}
