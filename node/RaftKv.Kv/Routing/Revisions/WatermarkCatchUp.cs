using RaftKv.MultiRaft;
using RaftKv.Raft;

namespace RaftKv.Kv;

/// <summary>Asks a shard's leader to bring the local follower up to the watermark that its reads are waiting for.</summary>
/// <remarks>
/// Without this request, the follower would learn the leader's commit index only with the next append or heartbeat. It could even wait
/// forever, if the write for which the watermark was reserved has been lost. All waiting reads of a shard share one request. Only STEP uses
/// this class.
/// </remarks>
internal sealed class WatermarkCatchUp(GroupWorker worker, long timeoutMicros)
{
    /// <summary>
    /// The highest watermark that local reads wait for, for each shard whose leader has yet to answer a catch-up request.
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
