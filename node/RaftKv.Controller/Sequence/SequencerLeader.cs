using RaftKv.Kv;
using RaftKv.MultiRaft;
using RaftKv.MultiRaft.Ports;

namespace RaftKv.Controller;

/// <summary>
/// The sequencer in one leadership of shard 0. It answers a question when a majority has confirmed the leader after the question came, and
/// when the durable bound covers its numbers. On the STEP thread. Hot path.
/// </summary>
internal sealed class SequencerLeader(GroupWorker worker, RaftGroup group, ControlLinks links)
{
    /// <summary>The least that an entry raises the bound by. A new leader skips what is left of it.</summary>
    private const ulong LeastReserve = 100_000;

    /// <summary>By node: its last question, and the answer once there is one. A repeated question gets the same.</summary>
    private readonly Dictionary<NodeId, (ulong Id, RevisionAnswer? Answer)> _last = [];
    private readonly SortedDictionary<NodeId, SequencerPosition> _awaiting = [];
    private readonly Queue<(NodeId From, RevisionRequest Request)> _proved = [];
    private Sequencer? _sequencer;
    private (ulong Bound, ulong Reserve, ulong Newest, long At) _raised = (0, LeastReserve, 0, 0);

    public Term Term { get; } = group.Term;

    public void OnRequest(long now, NodeId from, RevisionRequest request)
    {
        if (_last.TryGetValue(from, out var last) && last.Id == request.Id)
        {
            if (last.Answer is { } given) links.Send([from], ControlKind.RevisionAnswer, given.Write);
            return;
        }

        _last[from] = (request.Id, null);
        Proof proof = new(this, from, request);
#if MUTANTS
        if (Mutants.On(Mutant.SequencerWithoutProof)) proof.TryEndAtProof(now, Term);
        else
#endif
        if (!worker.TryRead(now, GroupId.Controller, proof)) proof.OnDropped();
    }

    public void OnAwaitUpdate(NodeId from, SequencerPosition known) => _awaiting[from] = known;

    /// <summary>Answers what can be answered.</summary>
    public void Advance(long now)
    {
        if ((_proved.Count == 0 && _awaiting.Count == 0) || group is not { IsSettledLeader: true } || group.Term != Term) return;
        if (worker.MachineOf(GroupId.Controller) is not ControllerMachine machine || machine.State.Reopening?.Stage == ReopeningStage.Planned) return;
        var (bound, since) = machine.Sequence;

        // When the adoption has ended, the sequence begins anew above all that shards have counted by themselves.
        if (_sequencer is null || _sequencer.Since != since) _sequencer = new Sequencer(BaseOf(bound), since);
        for (; _proved.TryPeek(out var next); _proved.Dequeue())
        {
            ulong needed = _sequencer.BoundFor(next.Request);
            if (needed != 0) Reserve(now, needed, bound);
            if (needed > bound) break;
            RevisionAnswer answer = _sequencer.Answer(next.Request);
            if (_last.GetValueOrDefault(next.From).Id == answer.Id) _last[next.From] = (answer.Id, answer);
            links.Send([next.From], ControlKind.RevisionAnswer, answer.Write);
        }

        if (_awaiting.Count == 0 || since is null) return;
        foreach (var (node, known) in _awaiting.Where(one => _sequencer.IsAfter(one.Value) || one.Value == default).ToArray())
        {
            _awaiting.Remove(node);
            links.Send([node], ControlKind.WatermarkUpdate, _sequencer.UpdateAfter(known).Write);
        }
    }

    private static ulong BaseOf(ulong bound) =>
#if MUTANTS
        Mutants.On(Mutant.SequencerStartsBelowBound) && bound > LeastReserve ? bound - LeastReserve :
#endif
        bound;

    /// <summary>Raises the bound when half of the reserve is used, by what a second takes if that is more than the least.</summary>
    private void Reserve(long now, ulong needed, ulong bound)
    {
        if (needed + (_raised.Reserve / 2) <= Math.Max(bound, _raised.Bound)) return;
        ulong used = _raised.At == 0 ? 0 : (needed - Math.Min(needed, _raised.Newest)) * 1_000_000 / (ulong)Math.Max(100_000, now - _raised.At);
        ulong reserve = Math.Clamp(used, LeastReserve, 1_000 * LeastReserve);
        ProposeResult result = worker.Propose(now, GroupId.Controller, FeatureLevel.WithEtcd, ControllerMachine.RaiseBound(needed + reserve), null);
        if (result.Status == ProposeStatus.Appended) _raised = (needed + reserve, reserve, needed, now);
    }

    private sealed class Proof(SequencerLeader leader, NodeId from, RevisionRequest request) : IReadOwner
    {
        public bool IsWanted => true;

        public bool TryEndAtProof(long now, Term term)
        {
            if (term != leader.Term) return true;
            leader._proved.Enqueue((from, request));
            leader.Advance(now);
            return true;
        }

        public void OnDropped()
        {
            if (leader._last.GetValueOrDefault(from).Id == request.Id) leader._last.Remove(from);
        }

        public void Serve(IStateMachine machine, GroupId group, Term term, bool isByLease) =>
            throw new InvariantViolatedException("a proof of leadership is served as a read");
    }
}
