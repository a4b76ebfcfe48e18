using RaftKv.Kv.Tests.StateMachine;
using static RaftKv.Kv.Tests.Merges.ShardPair;

namespace RaftKv.Kv.Tests.Merges;

/// <summary>At most one of the two shards serves the source's hashes, and no transaction is under way when they change hands.</summary>
public sealed class SealTests : IDisposable
{
    private readonly ShardPair _pair = new();

    public SealTests()
    {
        _pair.Split();
        _pair.Write(PutOf(UpperKeys[0]) with { TtlMillis = 60_000 });
        _pair.Begin();
    }

    private DrivenShard Source => _pair.Source;

    public void Dispose() => _pair.Dispose();

    [Fact]
    public void A_sealed_source_applies_nothing_and_keeps_its_revision_until_it_is_released()
    {
        _pair.Step(Source, MergeStepKind.Seal);
        Source.Restart();
        ulong revision = Source.Machine.Meta.Revision;
        KvRequest outcome = new Resolution(ResolutionKind.Outcome, new TxnId(1, 1, 1, 0), Cut).ToRequest();
        KvRequest[] requests = [PutOf(UpperKeys[1]), new(KvOperation.Fill, default), outcome];
        Assert.All(requests, request => Assert.Equal(ConflictKind.Sealed, KindOf(_pair.Apply(Source, request))));
        Assert.Equal(ConflictKind.Sealed, KindOf(_pair.Expire(Source, 70_000)));
        Assert.Equal((revision, null), (Source.Machine.Meta.Revision, Source.Machine.NextDeadlineMillis));

        _pair.Step(Source, MergeStepKind.Release);
        Assert.False(_pair.Step(Source, MergeStepKind.Seal).IsDone);
        Assert.IsType<KvApplied>(_pair.Apply(Source, PutOf(UpperKeys[1])));
    }

    [Fact]
    public void A_step_also_applies_under_another_shard_id_as_when_a_recovery_replays_the_log()
    {
        ShardMerge original = _pair.Merge with { Source = _pair.Merge.Source with { Shard = new(9) } };
        Source.Apply(new MergeStep(MergeStepKind.Seal, original).ToRequest().Encode());
        Assert.Equal(MergeStage.Sealed, Source.Machine.MergeStage);
    }

    [Fact]
    public void A_sealed_source_serves_no_read_and_wakes_those_that_wait()
    {
        int woken = 0;
        Source.Machine.AwaitRead(new ReadWait(1_000, 0, null), () => true, () => woken++);
        Source.Machine.AwaitChange(default, _pair.Merge.Source.Range, () => woken++);
        _pair.Step(Source, MergeStepKind.Seal);
        ReadPoint point = default;
        Assert.False(Source.Machine.TryBeginRead(ref point, new KvRequest(KvOperation.Get, Entries.Bytes(UpperKeys[0])), null, 0, out _));
        Assert.Equal(2, woken);
    }

    [Fact]
    public void The_source_is_not_sealed_while_it_has_a_part()
    {
        TxnId part = _pair.Prepare(Source, UpperKeys[1]);
        Assert.False(_pair.Step(Source, MergeStepKind.Seal).IsDone);
        Commit(Source, part, _pair.Reserve());
        Assert.True(_pair.Step(Source, MergeStepKind.Seal).IsDone);
    }

    [Fact]
    public void The_target_absorbs_only_when_its_parts_have_ended()
    {
        TxnId part = _pair.Prepare(_pair.Target, LowerKeys[0]);
        Assert.False(_pair.Finish().IsDone);
        Commit(_pair.Target, part, _pair.Reserve());
        Assert.True(_pair.Finish().IsDone);
        Assert.Equal(_pair.Merge.MergedEpoch, _pair.Target.Machine.Meta.Epoch);
    }

    [Fact]
    public void A_released_target_never_absorbs()
    {
        _pair.Step(Source, MergeStepKind.Seal);
        _pair.CopyVersions();
        ReadOnlyMemory<byte> rest = _pair.Step(Source, MergeStepKind.ExportRest).Page;
        _pair.Step(_pair.Target, MergeStepKind.Release);
        Assert.False(_pair.Step(_pair.Target, MergeStepKind.Absorb, rest).IsDone);
        Assert.True(_pair.Merge.Target.IsReleasedAt(_pair.Target.Machine.Meta.Epoch));
    }

    [Fact]
    public void A_drain_keeps_new_transactions_out_only_for_a_moment()
    {
        _pair.Step(Source, MergeStepKind.Drain);
        KvRequest prepare = PartOf(Source, new TxnId(1, 1, 1, 0), UpperKeys[1]).As(KvOperation.Prepare);
        Assert.Equal(ConflictKind.Locked, KindOf(_pair.Apply(Source, prepare)));
        Assert.IsType<KvApplied>(_pair.Apply(Source, PutOf(UpperKeys[2])));
        Source.Now += 500;
        Assert.IsType<StepApplied>(_pair.Apply(Source, prepare));
    }

    private static ConflictKind KindOf(object? result) => Assert.IsType<Conflicted>(result).Conflict.Kind;
}
