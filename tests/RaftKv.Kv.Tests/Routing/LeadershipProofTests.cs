using RaftKv.MultiRaft;
using RaftKv.Raft;

namespace RaftKv.Kv.Tests.Routing;

/// <summary>A deposed sequencer may number only the steps that change no key. See docs/internals/pair-quorums.md.</summary>
public sealed class LeadershipProofTests
{
    private static readonly TxnId s_id = new(50, 1, 1, 0);

    private readonly SequencedNode _node = new(cluster: new ClusterAtLevel(Feature.Pairs.Level));

    private TxnPart Part => new(s_id, 1, new KvRequest(KvOperation.Txn, default, _node.Put().Encode()).Encode());

    [Fact]
    public void A_prepare_needs_no_proof()
    {
        _node.Prepare(s_id, _node.Put());
        Assert.Equal(RevisionRequest.AnyTerm, _node.LastRequest!.ProvedIn);
    }

    [Fact]
    public void A_put_needs_a_proof()
    {
        _node.Call(new KvRequest(KvOperation.Put, _node.KeyIn(1)));
        Assert.Equal(Term.Zero, _node.LastRequest!.ProvedIn);
    }

    [Fact]
    public void A_finish_needs_a_proof()
    {
        _node.Send(Part.As(KvOperation.Finish));
        Assert.Equal(Term.Zero, _node.LastRequest!.ProvedIn);
    }

    [Fact]
    public void A_read_needs_a_proof()
    {
        // Without this write, the read would be followed by a request for an empty one.
        _node.Call(new KvRequest(KvOperation.Put, _node.KeyIn(1)));
        TestCall get = new(new KvRequest(KvOperation.Get, _node.KeyIn(1)), _node.Now + 5_000_000) { NeedsClusterRevision = true };
        Assert.True(_node.Host.Worker.TryPost(get, get.Request.Length));
        _node.Settle();
        Assert.Equal((0, Term.Zero), (_node.LastRequest!.Reservations.Count, _node.LastRequest.ProvedIn));
    }

    [Fact]
    public void A_put_does_not_share_the_exemption_of_a_prepare_in_its_request()
    {
        new InternalCall(_node.Host.Worker, Part.As(KvOperation.Prepare), hash: 0, _node.Now + 5_000_000, static (_, _) => { }).Post();
        _node.Call(new KvRequest(KvOperation.Put, _node.KeyIn(1)));
        Assert.Equal((2U, Term.Zero), (_node.LastRequest!.Reservations[0].Count, _node.LastRequest.ProvedIn));
    }

    [Theory]
    [InlineData(6UL, 6UL, 6UL)]
    [InlineData(6UL, 7UL, 0UL)]
    [InlineData(6UL, 0UL, 0UL)]
    [InlineData(6UL, ulong.MaxValue, 6UL)]
    public void A_batch_is_proved_only_in_the_term_of_all_its_proofs(ulong one, ulong other, ulong both)
    {
        Assert.Equal(new Term(both), LeadershipProofs.Combine(new Term(one), new Term(other)));
        Assert.Equal(new Term(both), LeadershipProofs.Combine(new Term(other), new Term(one)));
    }

    [Theory]
    [InlineData(2, false)]
    [InlineData(4, true)]
    public void A_leader_counts_pairs_only_when_the_upgrade_is_final(byte level, bool counts) =>
        Assert.Equal(counts, new SequencedNode(cluster: new ClusterAtLevel(level)).Group.CountsPairs);
}
