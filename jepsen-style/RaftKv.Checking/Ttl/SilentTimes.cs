using RaftKv.Checking.Histories;

namespace RaftKv.Checking.Ttl;

/// <summary>
/// The times in which a shard answered nobody for a second or longer. It may have had no leader then. Its time stands still without one,
/// and every value lives that much longer.
/// </summary>
/// <remarks>
/// With one sequence, expiry also needs the sequencer, while reads go on without it. So a shard's <b>stalls</b> count too: times in which
/// it acknowledged no write, for as long as clients tried writes in vain.
/// </remarks>
internal sealed class SilentTimes
{
    private const long LeastMicros = 1_000_000;
    private readonly bool _hasOneSequence;
    private readonly ILookup<ulong, Gap> _silences;
    private readonly ILookup<ulong, Gap> _stalls;

    public SilentTimes(IReadOnlyList<ClientCall> history, bool hasOneSequence)
    {
        _hasOneSequence = hasOneSequence;
        _silences = GapsBetween(history.Where(call => call.Freshness != Freshness.Stale)).ToLookup(gap => gap.Shard);
        ClientCall[] writes = hasOneSequence ? [.. history.Where(call => call.IsWrite)] : [];
        ClientCall[] inVain = [.. writes.Where(call => call.Outcome is OutcomeKind.Unknown or OutcomeKind.Failed)];
        _stalls = GapsBetween(writes).Select(gap => gap with { To = Math.Min(gap.To, LastTryIn(gap)) }).ToLookup(gap => gap.Shard);

        long LastTryIn(Gap gap) => inVain.Where(call => call.Call < gap.To)
            .Select(call => call.Outcome == OutcomeKind.Failed ? call.Return : call.Call + LeastMicros).Append(gap.From).Max();
    }

    /// <summary>For how many microseconds between two moments the shard may have expired nothing. 0 for an unknown shard.</summary>
    public long MicrosWithin(ulong? shard, long from, long to) =>
        shard is { } number ? Covered(_silences[number].Concat(_stalls[number]), from, to) : 0;

    /// <summary>The same for a lease with a key in that shard. With one sequence, any shard may be its home.</summary>
    public long MicrosOfLeaseWithin(ulong? shard, long from, long to) =>
        _hasOneSequence ? Covered(_stalls.SelectMany(gaps => gaps), from, to) : MicrosWithin(shard, from, to);

    private static IEnumerable<Gap> GapsBetween(IEnumerable<ClientCall> calls) =>
        from call in calls
        from shard in call.Results.Select(result => result.Position?.Shard).OfType<ulong>().Distinct()
        orderby call.Return
        group call.Return by shard into answers
        from pair in answers.Zip(answers.Skip(1))
        where pair.Second - pair.First >= LeastMicros
        select new Gap(answers.Key, pair.First, pair.Second);

    /// <summary>Gaps may overlap, and each moment counts once.</summary>
    private static long Covered(IEnumerable<Gap> gaps, long from, long to)
    {
        long covered = 0;
        foreach (Gap gap in gaps.OrderBy(gap => gap.From))
        {
            covered += Math.Max(0, Math.Min(gap.To, to) - Math.Max(gap.From, from));
            from = Math.Max(from, gap.To);
        }

        return covered;
    }

    private readonly record struct Gap(ulong Shard, long From, long To);
}
