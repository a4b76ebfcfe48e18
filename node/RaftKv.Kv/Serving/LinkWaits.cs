using RaftKv.Contracts;
using RaftKv.MultiRaft;
using RaftKv.MultiRaft.Flow;
using RaftKv.Raft;

namespace RaftKv.Kv;

/// <summary>
/// Holds writes at their leader while the links to a quorum are full. A write that waited in the log instead would delay every later write
/// of its shard, and every read that needs its revision.
/// </summary>
/// <remarks>Only the STEP thread may use this class.</remarks>
internal sealed class LinkWaits(string nodeName, GroupWorker worker)
{
    private const string Full = "the network between the shard's leader and its followers is full";

    private readonly List<HeldWrite> _held = [];

    public bool IsEmpty => _held.Count == 0;

    /// <summary>Tiny writes are never held. Nor are lease operations and the steps of transactions, which others wait for.</summary>
    public bool AppliesTo(KvOperation operation, int bytes) => bytes > worker.Flows.TinyBytes
        && operation is KvOperation.Put or KvOperation.Batch or KvOperation.Txn or KvOperation.EtcdTxn;

    /// <param name="run">Starts the write when its turn has come.</param>
    public void Add(long now, GroupId group, Attempt attempt, QuorumWait wait, Func<long, RunStatus> run)
    {
        attempt.AwaitsLinks = true;
        _held.Add(new HeldWrite(group, now) { Wait = wait, Work = (attempt, run) });
        wait.Begin(_held[^1]);
    }

    public void OnTick(long now)
    {
        foreach (HeldWrite write in _held)
        {
            if (!write.IsWaiting) continue;
            write.Wait = worker.Find(write.Group) is { Role: Role.Leader } ? write.Wait?.Review() : null;
            if (write.Wait is null) write.OnTurn(now);
            else if (now >= Timeouts.EndOfLinkWait(write.HeldAt, write.Work!.Value.Attempt.DeadlineMicros, write.Wait.BacklogMicros))
                write.TakeWork().Attempt.Refuse(KvResponse.Fail(ErrorCode.Overloaded, Full, nodeName, write.Group));
        }

        _held.RemoveAll(static write => !write.IsWaiting);
    }

    private sealed record HeldWrite(GroupId Group, long HeldAt) : IWindowWaiter
    {
        public QuorumWait? Wait { get; set; }

        /// <summary>This is null once the write has left, so that its places in other queues do not keep its value in memory.</summary>
        public (Attempt Attempt, Func<long, RunStatus> Run)? Work { get; set; }

        public bool IsWaiting
        {
            get
            {
#if MUTANTS
                if (Mutants.On(Mutant.HeldWriteOutlivesItsCall)) return Work is not null;
#endif
                return Work is { Attempt: { IsCurrent: true, IsWanted: true } };
            }
        }

        public (Attempt Attempt, Func<long, RunStatus> Run) TakeWork()
        {
            var work = Work!.Value;
            Work = null;
            work.Attempt.AwaitsLinks = false;
            return work;
        }

        public void OnTurn(long now)
        {
            var (attempt, run) = TakeWork();
            if (run(now) is RunStatus.NotHere or RunStatus.HandingOver) attempt.OnSuperseded();
        }
    }
}
