using Google.Protobuf;
using RaftKv.Contracts;
using RaftKv.Contracts.Etcd;
using RaftKv.Kv.Tests.StateMachine;
using RaftKv.MultiRaft;

namespace RaftKv.Kv.Tests.Routing;

/// <summary>The node routes to two shards on other nodes, which share one sequence. The test plays both shards and the sequencer.</summary>
public sealed class CrossShardTests
{
    private readonly RouterNode _node = new(ShardMap.Initial(["n2", "n3"], 2, 1));
    private readonly ScriptedSequencer _sequencer;

    public CrossShardTests()
    {
        _node.Knows(RouterNode.N2, RouterNode.N3);
        _node.Router.Sequence.Link = _sequencer = new ScriptedSequencer(_node);
        _node.Router.Sequence.CrossShard = new CrossShardCalls(_node.Router, _node.Host.Worker, Limits.Default);
        _node.Router.Map.Since = 0;
    }

    [Fact]
    public void A_range_of_the_past_waits_for_the_newest_revision_because_a_compaction_may_forbid_it()
    {
        Range(revision: 20);
        _sequencer.Answer(newest: 50);
        Assert.Equal([new ReadBarrier(50, 20, true), new ReadBarrier(50, 20, true)], _node.TakeForwards().Select(BarrierOf));
    }

    [Fact]
    public void A_read_takes_no_revision_that_was_requested_before_it_began()
    {
        Read();
        Read();
        _sequencer.Answer(newest: 50);
        Assert.Equal(50UL, BarrierOf(Assert.Single(_node.TakeForwards())).At);
        _sequencer.Answer(newest: 60);
        Assert.Equal(60UL, BarrierOf(Assert.Single(_node.TakeForwards())).At);
    }

    [Fact]
    public void A_node_that_has_missed_the_adoption_repeats_a_read_at_the_revision_of_the_cluster()
    {
        _node.Router.Map.Since = null;
        TestCall read = Read();
        Answer(KvOperation.ReadTxn, new KvResponse { Revision = 20, LacksReadRevision = true });
        Assert.Null(read.Response);
        _sequencer.Answer(newest: 50);
        Assert.Equal(50UL, BarrierOf(Assert.Single(_node.TakeForwards())).At);
    }

    [Fact]
    public void A_piece_of_a_range_ends_where_the_slowest_shard_has_stopped()
    {
        TestCall range = Range(revision: 0);
        _sequencer.Answer(newest: 50);
        foreach (SentForward sent in _node.TakeForwards())
        {
            (string key, string next) = sent.Group == 1 ? ("b", "c") : ("d", "e");
            byte[] rows = new RangeResponse { Kvs = { new KeyValue { Key = Etcd.Text(key) } } }.ToByteArray();
            EtcdPiece piece = new(new KvListChunk(HashRange.Full, 50, Entries.Bytes(next), 1, []), rows);
            _node.Answered(sent.To, sent.Number, new KvResponse { Value = piece.Encode() });
        }

        KvListChunk merged = EtcdPiece.Decode(range.Ended.Value).Chunk;
        Assert.Equal(1UL, merged.Count);
        Assert.Equal(Entries.Bytes("c"), merged.Next!.Value.ToArray());
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Parts_are_aborted_only_if_the_home_has_certainly_not_committed(bool isUnknown)
    {
        WriteToBothShards();
        Answer(KvOperation.Finish, KvResponse.Fail(isUnknown ? ErrorCode.OutcomeUnknown : ErrorCode.Overloaded, "scripted", "n2"));
        Assert.Equal(isUnknown ? [] : [ResolutionKind.Abort], TakeResolutions());
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void The_home_keeps_a_decision_until_every_part_has_confirmed_it(bool isConfirmed)
    {
        WriteToBothShards();
        Answer(KvOperation.Finish, new KvResponse { Revision = 50, Decision = new TxnDecision(50, [true]) });
        Answer(KvOperation.Resolve, isConfirmed ? new KvResponse() : KvResponse.Fail(ErrorCode.Overloaded, "scripted", "n3"));
        Assert.Equal(isConfirmed ? [ResolutionKind.Forget] : [], TakeResolutions());
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_part_whose_coordinator_has_gone_ends_as_its_home_says(bool isCommitted)
    {
        RouterNode node = new(ShardMap.Initial(["n1", "n2"], 2, 1));
        CrossShardCalls crossShard = new(node.Router, node.Host.Worker, Limits.Default);
        node.Knows(RouterNode.N2);
        node.After(2 * RouterNode.NeverMicros);
        node.Router.Map.Since = 0;
        KvRequest txn = new(KvOperation.Txn, default, new KvTxn([], [new KvRequest(KvOperation.Put, node.KeyIn(1))], []).Encode());
        TxnPart part = new(new TxnId(5, 1, 1, 0), 1, txn.Encode()) { Home = ulong.MaxValue };
        node.Host.Worker.Propose(node.Now, node.Group.Group, FeatureLevel.WithBudget, KvRequest.AdoptCommand, null);
        node.Host.Worker.Propose(node.Now, node.Group.Group, FeatureLevel.WithBudget, part.As(KvOperation.Prepare).Encode(), null, 10);
        for (int look = 0; look < 2; look++)
        {
            node.After(1_000_000);
            crossShard.OnTick(node.Now);
        }

        node.Settle();
        SentForward asked = Assert.Single(node.TakeForwards());
        node.Answered(asked.To, asked.Number, new KvResponse { Decision = isCommitted ? new TxnDecision(20, [true]) : null });
        var shard = (KvStateMachine)node.Host.Worker.MachineOf(node.Group.Group)!;
        Assert.Equal((false, isCommitted), (shard.Unfinished.HasTransactions, shard.Get(node.KeyIn(1)).Value is not null));
    }

    [Fact]
    public void An_id_is_taken_if_a_lease_of_release_1_2_has_it_in_any_shard()
    {
        KvRequest grant = new LeaseRequest([LeaseName.Of(7)], 60_000) { ChecksAllHomes = true }.As(KvOperation.Grant);
        TestCall first = _node.Call(grant);
        foreach (SentForward sent in _node.TakeForwards())
        {
            LeaseAnswer found = new(sent.Group == 2 ? [new LeaseState(7, 1, 1)] : [], []);
            _node.Answered(sent.To, sent.Number, new KvResponse { Group = new(sent.Group), Value = found.Encode() });
        }

        Assert.Equal(ErrorCode.LeaseExists, first.Ended.Error);

        // Shard 1 has said that it will never have such a lease, so only shard 2 is asked again.
        TestCall second = _node.Call(grant);
        Answer(KvOperation.ReadLease, KvResponse.Fail(ErrorCode.LeaseNotFound, ""));
        Answer(KvOperation.Grant, new KvResponse());
        Assert.Null(second.Ended.Error);
    }

    private static ReadBarrier BarrierOf(SentForward sent) => ReadBarrier.Unwrap(KvRequest.Decode(sent.Request).Value).Barrier;

    private TestCall Range(ulong revision) => _node.Call(new KvRequest(
        KvOperation.EtcdList, default, new KvListRequest(HashRange.Full, Entries.Bytes("a"), Entries.Bytes("z"), revision, 10, 1_000).Encode()));

    private TestCall Read() =>
        _node.Call(new KvRequest(KvOperation.ReadTxn, default, new KvTxn([], [new KvRequest(KvOperation.Get, _node.KeyIn(1))], []).Encode()));

    /// <summary>Begins a transaction whose home is shard 1, and lets shard 2 prepare.</summary>
    private void WriteToBothShards()
    {
        _node.Call(new KvRequest(KvOperation.EtcdTxn, default, new TxnRequest { Success = { Put(1), Put(2) } }.ToByteArray()));
        Answer(KvOperation.Prepare, new KvResponse { Value = new Vote(_node.Map.Shards[1].Range).Encode() });

        RequestOp Put(ulong shard) => new() { RequestPut = new PutRequest { Key = ByteString.CopyFrom(_node.KeyIn(shard)) } };
    }

    private void Answer(KvOperation expected, KvResponse response)
    {
        SentForward sent = Assert.Single(_node.TakeForwards());
        Assert.Equal(expected, KvRequest.Decode(sent.Request).Operation);
        _node.Answered(sent.To, sent.Number, response);
    }

    private IEnumerable<ResolutionKind> TakeResolutions() =>
        _node.TakeForwards().Select(sent => Resolution.Decode(KvRequest.Decode(sent.Request).Value).Kind);
}
