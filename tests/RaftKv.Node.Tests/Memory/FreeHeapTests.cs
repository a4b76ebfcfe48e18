using Microsoft.Extensions.Time.Testing;
using RaftKv.Contracts;
using RaftKv.Node.Options;

namespace RaftKv.Node.Tests.Memory;

public sealed class FreeHeapTests
{
    private const long Mebi = Limits.Mebi;

    /// <summary>A throttled CPU can stretch a collection to this.</summary>
    private static readonly TimeSpan s_pause = TimeSpan.FromMilliseconds(100);

    private readonly FakeHeap _heap = new();
    private readonly FreeHeap _free;

    public FreeHeapTests() => _free = new(new ResourcePlan(256 * Mebi, Processors: 2), _heap, _heap.Time);

    [Fact]
    public void The_garbage_of_an_earlier_call_does_not_refuse_the_next_one()
    {
        for (int call = 0; call < 3; call++)
        {
            _heap.AddGarbage(40 * Mebi);
            Assert.True(_free.Has(80 * Mebi), $"call {call} was refused");
        }
    }

    [Fact]
    public void Refused_calls_pause_the_node_for_a_tenth_of_the_time_however_much_they_allocate()
    {
        for (int call = 0; call < 90; call++)
        {
            _heap.AddGarbage(40 * Mebi);
            Assert.False(_free.Has(_heap.LimitBytes + 1));
            _heap.Time.Advance(s_pause);
        }

        Assert.Equal(10, _heap.Collections);
    }

    [Fact]
    public void A_little_garbage_causes_no_collection_during_the_rest()
    {
        _heap.AddGarbage(Mebi);
        Assert.True(_free.Has(_heap.LimitBytes));
        _heap.AddGarbage(Mebi);
        Assert.False(_free.Has(_heap.LimitBytes));
        _heap.Time.Advance(9 * s_pause);
        Assert.True(_free.Has(_heap.LimitBytes));
    }

    private sealed class FakeHeap : IManagedHeap
    {
        public FakeTimeProvider Time { get; } = new();

        public int Collections { get; private set; }

        public long LimitBytes => 100 * Mebi;

        public long UsedBytes { get; private set; }

        public long AllocatedBytes { get; private set; }

        public void AddGarbage(long bytes)
        {
            UsedBytes += bytes;
            AllocatedBytes += bytes;
        }

        public void Collect(bool blocking)
        {
            UsedBytes = 0;
            Collections++;
            Time.Advance(s_pause);
        }
    }
}
