using RaftKv.Contracts;

namespace RaftKv.Kv.Tests.Routing;

/// <summary>The revision at which a list reads the shards.</summary>
public sealed class ListSnapshotTests
{
    private static readonly KvListQuery s_all = new(default, default);

    [Theory]
    [InlineData(0, 50), InlineData(40, 40)]
    public void All_shards_are_read_at_one_revision_after_they_have_reached_the_newest(ulong named, ulong shown)
    {
        KvListPlan plan = PlanOf(s_all with { Revision = named }, shards: 3, hasOneSequence: true);
        Assert.True(plan.NeedsRevision);
        Assert.Empty(plan.TakeParts());
        plan.OnRevision(new KvResponse { Revision = 50 });
        Assert.Equal((shown, 50UL), (plan.Revision, plan.ReadRevision));
        Assert.Equal([shown, shown, shown], plan.TakeParts().Select(RevisionOf));
    }

    [Fact]
    public void An_only_shard_names_the_revision_itself()
    {
        KvListPlan plan = PlanOf(s_all, shards: 1);
        Answer(plan, revision: 7, isSequenced: true);
        Assert.Equal((false, 7UL), (plan.NeedsRevision, plan.Revision));
        Assert.True(plan.TryTake(out _));
        Assert.Equal(7UL, RevisionOf(Assert.Single(plan.TakeParts())));
    }

    [Fact]
    public void Shards_that_count_their_own_revisions_give_the_list_none()
    {
        KvListPlan plan = PlanOf(s_all, shards: 2);
        Answer(plan, revision: 7, isSequenced: false);
        Assert.True(plan.TryTake(out _));
        Assert.Null(plan.Revision);
    }

    [Fact]
    public void A_list_starts_again_at_one_revision_if_its_node_has_missed_the_adoption()
    {
        KvListPlan plan = PlanOf(s_all, shards: 2);
        Answer(plan, revision: 7, isSequenced: true);
        Assert.False(plan.TryTake(out _));
        plan.OnRevision(new KvResponse { Revision = 50 });
        Assert.Equal(0UL, plan.Count);
        Assert.Equal([50UL, 50UL], plan.TakeParts().Select(RevisionOf));
    }

    [Fact]
    public void While_the_shards_are_adopting_the_sequence_the_sequencer_is_asked_only_once()
    {
        KvListPlan plan = PlanOf(s_all, shards: 2);
        Answer(plan, revision: 7, isSequenced: true);
        plan.OnRevision(new KvResponse { Revision = 0 });
        Answer(plan, revision: 7, isSequenced: true);
        Assert.True(plan.TryTake(out _));
        Assert.Null(plan.Revision);
    }

    [Fact]
    public void A_scan_needs_no_sequencer_and_names_no_revision_in_any_chunk()
    {
        KvListPlan plan = PlanOf(s_all with { IsScan = true }, shards: 2, hasOneSequence: true);
        Answer(plan, revision: 7, isSequenced: true);
        Assert.True(plan.TryTake(out _));
        Assert.Equal(0UL, plan.TakeParts().Max(RevisionOf));
        Assert.Null(plan.Revision);
    }

    [Fact]
    public void A_lost_sequencer_fails_the_list_and_the_error_names_what_still_works()
    {
        KvListPlan plan = PlanOf(s_all, shards: 2, hasOneSequence: true);
        plan.OnRevision(KvResponse.Fail(ErrorCode.NoLeader, "nothing was appended"));
        Assert.Contains("a scan or a stale list", plan.Failure!.Detail, StringComparison.Ordinal);
        Assert.Empty(plan.TakeParts());
    }

    [Theory]
    [InlineData(0, true), InlineData(40, false)]
    public void After_a_compaction_only_a_list_that_chose_its_revision_may_start_again(ulong named, bool isOvertaken)
    {
        KvListPlan plan = PlanOf(s_all with { Revision = named }, shards: 2, hasOneSequence: true);
        plan.OnRevision(new KvResponse { Revision = 50 });
        plan.OnAnswer(plan.TakeParts()[0], KvResponse.Fail(ErrorCode.RevisionCompacted, "compacted"));
        Assert.Equal(isOvertaken, plan.IsOvertaken);
    }

    private static KvListPlan PlanOf(KvListQuery query, int shards, bool hasOneSequence = false) =>
        new(query, ShardMap.Initial(["n1"], shards, 1), maxBytes: 100_000, hasOneSequence: hasOneSequence);

    private static KvListRequest RequestOf(KvListPart part) => KvListRequest.Decode(KvRequest.Decode(part.Request).Value);

    private static ulong RevisionOf(KvListPart part) => RequestOf(part).Revision;

    /// <summary>Each shard answers with one key, and has more.</summary>
    private static void Answer(KvListPlan plan, ulong revision, bool isSequenced)
    {
        foreach (var (index, part) in plan.TakeParts().Index())
        {
            KvRow row = new(new[] { (byte)(1 + index) }, 1, 1, 1, 0, false, default);
            KvListChunk chunk = new(RequestOf(part).Range, revision, (byte[])[.. row.Key.Span, 0], 1, [row]);
            plan.OnAnswer(part, new KvResponse { Value = chunk.Encode(), LacksReadRevision = isSequenced });
        }
    }
}
