using RaftKv.Contracts;
using RaftKv.Kv;

namespace RaftKv.Controller.Tests;

public sealed class SequencerTests
{
    private static readonly HashRange s_lower = new(0, 1UL << 63);
    private static readonly HashRange s_upper = new(1UL << 63, 0);

    private readonly Sequencer _sequencer = new(bound: 100, since: 0);

    [Fact]
    public void Revisions_begin_above_the_bound_and_above_the_revision_of_their_shard()
    {
        RevisionRequest request = new(1, default, [new(s_lower, 7, 3), new(s_upper, 500, 2)]);
        Assert.Equal(502UL, _sequencer.BoundFor(request));
        Assert.Equal([101, 501], _sequencer.Answer(request).FirstRevisions);
        Assert.Equal(new SequencerPosition(100, 502), _sequencer.Position);
    }

    [Fact]
    public void An_update_has_only_the_watermarks_that_the_node_lacks()
    {
        SequencerPosition known = _sequencer.Answer(new(1, default, [new(s_lower, 0, 1), new(s_upper, 0, 1)])).Update.Position;
        _sequencer.Answer(new(2, known, [new(s_lower, 0, 5)]));
        Assert.Equal([new Watermark(s_lower, 107)], _sequencer.UpdateAfter(known).Watermarks);
        Assert.Empty(_sequencer.UpdateAfter(_sequencer.Position).Watermarks);

        // What a node knows of an earlier sequencer counts for nothing.
        Assert.Equal(2, _sequencer.UpdateAfter(known with { Base = 1 }).Watermarks.Count);
    }
}
