using Google.Protobuf;
using RaftKv.Contracts.Etcd;
using RaftKv.Kv.Tests.StateMachine;
using RaftKv.MultiRaft;
using RaftKv.MultiRaft.Wire;
using static RaftKv.Kv.Tests.Merges.ShardPair;

namespace RaftKv.Kv.Tests.Merges;

/// <summary>A revision that is kept for the answer of a write outlasts a split, a merge, a restart and a new leader.</summary>
public sealed class KeptRevisionTests : IDisposable
{
    private const int OldBytes = 100;

    private readonly ShardPair _pair = new();
    private readonly ulong _kept;

    public KeptRevisionTests()
    {
        _pair.Target.Level = _pair.Source.Level = Feature.DeferredAnswers.Level;
        _kept = Assert.IsType<KvApplied>(_pair.Write(PutOf(UpperKeys[0], OldBytes))).Revision;
        _pair.Write(PutOf(UpperKeys[0]));
    }

    public void Dispose() => _pair.Dispose();

    [Fact]
    public void The_child_of_a_split_keeps_the_revision_across_a_restart_and_a_new_term()
    {
        DrivenShard child = _pair.Source;
        Compact(child);
        child.ExpireAfter(1_500);
        Keep(child);
        _pair.Split();
        child.Restart();
        child.Term = new(7);
        child.ExpireAfter(1_500);
        Assert.Equal(OldBytes, ReadKept(child));
        child.ExpireAfter(500);
        Assert.Null(ReadKept(child));
    }

    [Fact]
    public void Later_revisions_do_not_put_off_the_sweep()
    {
        Compact(_pair.Source);
        _pair.Source.ExpireAfter(1_500);
        _pair.Source.Apply(KvRequest.OfNumber(KvOperation.KeepRevision, _kept + 1).Encode());
        _pair.Source.ExpireAfter(500);
        Assert.Null(ReadKept(_pair.Source));
    }

    [Fact]
    public void A_merge_waits_for_an_answer_from_before_its_base()
    {
        _pair.Split();
        Compact(_pair.Target);
        _pair.Begin();
        Keep(_pair.Source);
        ByteWriter start = new();
        default(VersionCursor).Write(start);
        Assert.False(_pair.Step(_pair.Source, MergeStepKind.ExportVersions, start.WrittenMemory).IsDone);
        Assert.Equal(OldBytes, ReadKept(_pair.Source));
        _pair.Source.Now += 2_000;
        Assert.True(_pair.Finish().IsDone);
        Assert.Null(ReadKept(_pair.Target));
    }

    [Fact]
    public void A_merged_shard_leaves_time_to_keep_a_revision_of_its_source()
    {
        _pair.Split();
        _pair.Begin();
        Compact(_pair.Target);
        _pair.Target.ExpireAfter(5_000);
        Assert.True(_pair.Finish().IsDone);
        _pair.Target.ExpireAfter(1_500);
        Assert.Equal(OldBytes, ReadKept(_pair.Target));
    }

    private void Compact(DrivenShard shard) => Assert.Null(shard.Apply<EtcdApplied>(KvRequest.CompactTo(_kept + 1)).Error);

    private void Keep(DrivenShard shard) => shard.Apply(KvRequest.OfNumber(KvOperation.KeepRevision, _kept).Encode());

    /// <summary>Returns the length of the key's value at the kept revision, or null if the shard refuses the read.</summary>
    private int? ReadKept(DrivenShard shard)
    {
        TxnRequest get = EtcdTxn.Of(new RequestOp { RequestRange = new() { Key = Etcd.Text(UpperKeys[0]) } });
        byte[] request = new KvRequest(KvOperation.EtcdTxn, default, get.ToByteArray()).Encode();
        TxnPart part = new(default, shard.Machine.Meta.Epoch.Version, request) { Path = [true], KeptRevision = _kept };
        return shard.Machine.Evaluate(part.As(KvOperation.Evaluate)) is StepApplied read
            ? TxnResponse.Parser.ParseFrom(read.Value.Span).Responses[0].ResponseRange.Kvs[0].Value.Length
            : null;
    }
}
