using System.Globalization;

namespace RaftKv.Bench.Meters;

/// <summary>Another meter, which also notes how many gRPC calls a node has served, and how many of them on the direct path.</summary>
/// <param name="metrics">Gets the node's metrics in Prometheus' text format.</param>
public sealed class DirectPathMeter(IServerMeter inner, Func<CancellationToken, Task<string>> metrics) : IServerMeter
{
    private readonly List<(double? Direct, double Calls)> _counts = [];

    /// <summary>Between the first and the last sample. Null when the node did not tell, or served nothing.</summary>
    public double? Share => _counts is [var first, .., var last] && last.Calls > first.Calls ? (last.Direct - first.Direct) / (last.Calls - first.Calls) : null;

    /// <inheritdoc/>
    public async Task<IReadOnlyList<ServerSample>> SampleAsync(CancellationToken cancellation)
    {
        Task<IReadOnlyList<ServerSample>> samples = inner.SampleAsync(cancellation);
        string text = await metrics(cancellation);
        double calls = text.Split('\n').Where(line => line.StartsWith("grpc_server_handled_total{", StringComparison.Ordinal))
            .Sum(line => double.Parse(line.AsSpan(line.LastIndexOf(' ')), CultureInfo.InvariantCulture));
        _counts.Add((EtcdMeter.MetricIn(text, "raftkv_server_requests_direct_total"), calls));
        return await samples;
    }
}
