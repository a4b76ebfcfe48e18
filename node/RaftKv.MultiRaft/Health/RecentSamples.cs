namespace RaftKv.MultiRaft.Health;

/// <summary>The last five samples of a duration. Samples that have not been taken yet count as zero.</summary>
internal sealed class RecentSamples
{
    private const int Count = 5;

    private readonly long[] _samples = new long[Count];
    private int _next;

    public long Least => _samples.Min();

    public long Most => _samples.Max();

    public long Median
    {
        get
        {
            Span<long> sorted = stackalloc long[Count];
            _samples.CopyTo(sorted);
            sorted.Sort();
            return sorted[Count / 2];
        }
    }

    public void Add(long micros)
    {
        _samples[_next] = micros;
        _next = (_next + 1) % Count;
    }

    public void Clear() => Array.Clear(_samples);
}
