using RaftKv.MultiRaft;
using RaftKv.MultiRaft.Ports;
using RaftKv.Raft;

namespace RaftKv.Kv;

/// <summary>
/// Proves on the sequencer's node that the sequencer led after a call began. A forwarded write usually brings a witness for that. Other
/// calls wait here for a round of heartbeats, so that they do not delay the witnessed ones in the <see cref="RevisionGate"/>.
/// </summary>
/// <remarks>docs/internals/pair-quorums.md has the argument. Only STEP uses this class. It is on the hot path.</remarks>
/// <param name="onProved">Gets each held call with the term that the heartbeats have proved, or zero if the leadership was lost.</param>
internal sealed class LeadershipProofs(GroupWorker worker, Action<GateCall, Term> onProved)
{
    private List<GateCall> _waiting = [];
    private int _rounds;

    public bool HasCalls => _waiting.Count > 0 || _rounds > 0;

    /// <summary>Returns the term that is proved for a batch, given the terms that are proved for two parts of it.</summary>
    public static Term Combine(Term one, Term other)
    {
#if MUTANTS
        if (Mutants.On(Mutant.UnprovedCallJoinsProvedRequest) && (one == Term.Zero || other == Term.Zero)) return one > other ? one : other;
#endif
        if (one == RevisionRequest.AnyTerm) return other;
        return other == RevisionRequest.AnyTerm || other == one ? one : Term.Zero;
    }

    /// <summary>
    /// Returns the call's <see cref="RevisionRequest.ProvedIn"/>, or null if the call must be held for a proof first. Zero leaves
    /// the proof to the sequencer.
    /// </summary>
    /// <param name="write">The attempt of a client's write, or null for a read or an expiry.</param>
    public Term? ProofOf(Attempt? write)
    {
        bool changesNoKey = write?.Operation is KvOperation.Prepare or KvOperation.Admit;
#if MUTANTS
        changesNoKey |= Mutants.On(Mutant.FinishNeedsNoProof) && write?.Operation is KvOperation.Finish;
        changesNoKey |= Mutants.On(Mutant.WriteNeedsNoProof) && write is not null;
        changesNoKey |= Mutants.On(Mutant.ReadNeedsNoProof) && write is null;
#endif
        if (changesNoKey) return RevisionRequest.AnyTerm;

        // A leader that cannot commit starts no round. Its calls wait in the gate, which refuses them in time.
        if (worker.Find(GroupId.Controller) is not { IsSettledLeader: true, CountsPairs: true } sequencer) return Term.Zero;
        return write is not null && sequencer.IsConfirmedBy(write.Witness) ? sequencer.Term : null;
    }

    public void Hold(in GateCall call)
    {
        call.WaitFor(WaitReason.Quorum);
        _waiting.Add(call);
    }

    public void OnTurn(long now)
    {
        if (_waiting.Count == 0) return;
        Round round = new(this, _waiting);
        _waiting = [];
        _rounds++;
        if (!worker.TryRead(now, GroupId.Controller, round)) round.OnDropped();
    }

    /// <summary>A round ends late in a turn, when the gate has already sent its request. The calls therefore resume in the next.</summary>
    private void End(List<GateCall> calls, Term term) => worker.PostCompletion((Action<long>)(_ =>
    {
        _rounds--;
        foreach (GateCall call in calls) onProved(call, term);
    }));

    private sealed class Round(LeadershipProofs proofs, List<GateCall> calls) : IReadOwner
    {
        public bool IsWanted => true;

        public bool TryEndAtProof(long now, Term term)
        {
            proofs.End(calls, term);
            return true;
        }

        public void OnDropped() => proofs.End(calls, Term.Zero);

        public void Serve(IStateMachine machine, GroupId group, Term term, bool isByLease) =>
            throw new InvariantViolatedException("a proof of leadership is served as a read");
    }
}

/// <summary>A write that needs revisions, or a read that needs a read revision. With neither, it is a shard's expiry.</summary>
internal readonly record struct GateCall(GroupId Group, Attempt? Write, uint Count, KvCall? Read = null)
{
    public void WaitFor(WaitReason reason)
    {
        Write?.WaitsFor = reason;
        Read?.WaitsFor = reason;
    }
}
