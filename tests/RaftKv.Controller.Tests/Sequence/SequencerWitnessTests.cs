using RaftKv.Kv;
using RaftKv.MultiRaft;
using RaftKv.MultiRaft.Wire;
using RaftKv.Raft;

namespace RaftKv.Controller.Tests;

/// <summary>The sequencer skips its round of heartbeats if a request brings the proof. See docs/internals/pair-quorums.md.</summary>
public sealed class SequencerWitnessTests
{
    private readonly AgentNode _node = new(first: state => state with { Version = Releases.Newest.Version });
    private readonly RaftGroup _group;

    public SequencerWitnessTests()
    {
        _node.Pass(3_000, _node.AcknowledgeAsN2);
        _group = _node.Host.Worker.Find(GroupId.Controller)!;

        // The first request makes the sequencer reserve revisions in its log.
        Ask(Request(100));
        _node.Pass(200, _node.AcknowledgeAsN2);
    }

    private Witness N3 => new(_group.Configuration.ReplicaOn(AgentNode.N3), _group.Term);

    [Fact]
    public void A_witness_of_the_sequencers_term_is_answered_at_once() => Assert.Single(Ask(Request(1) with { Witness = N3 }));

    [Fact]
    public void A_witness_of_a_later_term_waits_for_heartbeats() =>
        Assert.Empty(Ask(Request(1) with { Witness = N3 with { Term = _group.Term.Next } }));

    [Fact]
    public void A_proof_counts_only_in_its_own_term()
    {
        Assert.Empty(Ask(Request(1) with { ProvedIn = new Term(_group.Term.Value - 1) }));
        Assert.Single(Ask(Request(2) with { ProvedIn = _group.Term }));
    }

    [Fact]
    public void Each_of_several_requests_in_flight_gets_its_first_answer_again()
    {
        RevisionRequest[] requests = [.. Enumerable.Range(1, 8).Select(id => Request((ulong)id) with { Witness = N3 })];
        ulong[] first = [.. requests.SelectMany(Ask)];
        Assert.Equal(8, first.Distinct().Count());
        Assert.Equal(first, requests.SelectMany(Ask));
    }

    private static RevisionRequest Request(ulong id) => new(id, default, [new RevisionReservation(Contracts.HashRange.Full, 0, 1)]);

    /// <summary>Returns the revisions that n3 is given without another message from any node.</summary>
    private ulong[] Ask(RevisionRequest request)
    {
        _node.Links.Take();
        ByteWriter question = ControlLinks.FrameOf(ControlKind.RevisionRequest, request.Write);
        _node.Host.Worker.OnFrame(AgentNode.N3, FrameKind.Control, question.Written[PeerFrame.HeaderBytes..].ToArray());
        _node.Settle();
        return [.. _node.Sent(ControlKind.RevisionAnswer).Select(FirstRevisionIn)];
    }

    private static ulong FirstRevisionIn(byte[] answer)
    {
        ByteReader reader = new(answer);
        return RevisionAnswer.Read(ref reader).FirstRevisions[0];
    }
}
