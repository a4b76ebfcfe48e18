using RaftKv.Contracts;

namespace RaftKv.Kv.Tests.Routing;

/// <summary>A frame has only the marks that its addressee has said to lack. A node must never believe that it has the others.</summary>
public sealed class KnownWatermarksTests
{
    private const ulong Base = 100;
    private static readonly ShardMap s_map = ShardMap.Initial(["n1"], 2, 1);
    private readonly KnownWatermarks _known = new(new LiveMap(s_map), repeatMicros: 1);

    private (ulong Newest, ulong First, ulong Second) Known => (_known.Newest, _known.WatermarkOf(s_map.Shards[0]), _known.WatermarkOf(s_map.Shards[1]));

    [Fact]
    public void A_frame_for_an_earlier_life_is_not_taken()
    {
        Apply(Base, after: 105, (1, 110));
        Assert.Equal(0UL, _known.Newest);
        Apply(Base, after: 0, (0, 103));
        Apply(Base, after: 105, (1, 110));
        Assert.Equal((103UL, 103UL, Base), Known);
        Apply(Base, after: 103, (0, 105), (1, 110));
        Assert.Equal((110UL, 105UL, 110UL), Known);
    }

    [Fact]
    public void A_late_frame_lowers_nothing()
    {
        Apply(Base, after: 0, (0, 105), (1, 110));
        Apply(Base, after: 0, (0, 103));
        Assert.Equal((110UL, 105UL, 110UL), Known);
    }

    [Fact]
    public void Of_a_new_sequencer_only_a_whole_frame_is_taken_and_then_none_of_the_old_one()
    {
        Apply(Base, after: 0, (0, 105));
        Apply(500, after: 501, (1, 502));
        Assert.Equal((105UL, 105UL, Base), Known);
        Apply(500, after: 0, (1, 502));
        Apply(Base, after: 105, (0, 107));
        Assert.Equal((502UL, 500UL, 502UL), Known);
    }

    private void Apply(ulong begin, ulong after, params (int Shard, ulong Number)[] watermarks) => _known.Apply(
        new WatermarkUpdate(new(begin, watermarks[^1].Number), Since: 0, [.. watermarks.Select(watermark => new Watermark(s_map.Shards[watermark.Shard].Range, watermark.Number))], after));
}
