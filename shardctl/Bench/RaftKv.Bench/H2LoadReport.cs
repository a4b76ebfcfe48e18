using System.Text.RegularExpressions;
using RaftKv.Bench.Wire;
using RaftKv.Contracts.Etcd;

namespace RaftKv.Bench;

/// <summary>Finds out from h2load's output how many gRPC calls succeeded.</summary>
/// <remarks>
/// h2load takes every HTTP 200 for a success, but gRPC reports failures with HTTP 200 too. A failed call has no body, and the length of a
/// good answer is known. So only as many calls count as the bytes of all bodies account for. The log does not say which calls failed, so
/// the fastest are dropped.
/// </remarks>
internal sealed partial class H2LoadReport
{
    private const string Reason = "no-message";
    private readonly long _bodyBytes;
    private readonly List<long> _latencyMicros = [];

    /// <param name="log">A line for each call, with tabs between its start in µs, its HTTP status and its duration in µs.</param>
    public H2LoadReport(string summary, IEnumerable<string> log)
    {
        (long first, long last) = (long.MaxValue, 0);
        foreach (string[] fields in log.Select(line => line.Split('\t')))
        {
            (long start, long micros) = (long.Parse(fields[0]), long.Parse(fields[2]));
            (first, last) = (Math.Min(first, start), Math.Max(last, start + micros));
            if (fields[1] == "200") _latencyMicros.Add(micros);
        }

        if (last <= first || BodyBytes().Match(summary) is not { Success: true } bytes) throw new LoadException("h2load reports no answer");
        _bodyBytes = long.Parse(bytes.Groups[1].Value);
        Elapsed = TimeSpan.FromMicroseconds(last - first);
    }

    public TimeSpan Elapsed { get; }

    /// <param name="good">A good answer to the same request.</param>
    public Tally CountGets(long calls, RangeResponse good) => Count(calls, isRead: true, good.CalculateSize);

    /// <param name="next">The answer to the first put after the run. Earlier answers have lower revisions, which may be shorter.</param>
    public Tally CountPuts(long calls, PutResponse next)
    {
        PutResponse earlier = next.Clone();
        return Count(calls, isRead: false, () =>
        {
            earlier.Header.Revision--;
            return earlier.CalculateSize();
        });
    }

    [GeneratedRegex(@"\((\d+)\) data")]
    private static partial Regex BodyBytes();

    private Tally Count(long calls, bool isRead, Func<int> nextMessageBytes)
    {
        Tally tally = new();
        long left = _bodyBytes;
        foreach (long micros in _latencyMicros.OrderDescending())
        {
            left -= EtcdGrpc.PrefixBytes + nextMessageBytes();
            if (left < 0) break;
            (isRead ? tally.Gets : tally.Puts).Record(micros);
        }

        if (tally.Operations < calls) (isRead ? tally.FailedGets : tally.Unknown)[Reason] = calls - tally.Operations;
        return tally;
    }
}
