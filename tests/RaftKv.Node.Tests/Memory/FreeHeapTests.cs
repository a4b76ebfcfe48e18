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

    // Granted loans get six more collections: five for the rest that is put off, and one whose rest has only begun.
    [Theory]
    [InlineData(80, 106)]
    [InlineData(101, 100)]
    public void Granted_and_refused_loans_pause_the_node_for_a_tenth_of_the_time(long mebibytes, int collections)
    {
        DateTimeOffset end = _heap.Time.GetUtcNow() + (1_000 * s_pause);
        while (_heap.Time.GetUtcNow() < end)
        {
            _heap.AddGarbage(40 * Mebi);
            _free.Has(mebibytes * Mebi);
            _heap.Time.Advance(s_pause);
        }

        Assert.Equal(collections, _heap.Collections);
    }

    private sealed class FakeHeap : IManagedHeap
    {
        public FakeTimeProvider Time { get; } = new(DateTimeOffset.UnixEpoch);

        public int Collections { get; private set; }

        public long LimitBytes => 100 * Mebi;

        public long UsedBytes { get; private set; }

        public void AddGarbage(long bytes) => UsedBytes += bytes;

        public void Collect(bool blocking)
        {
            UsedBytes = 0;
            Collections++;
            Time.Advance(s_pause);
        }
    }
}
