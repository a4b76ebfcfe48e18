namespace RaftKv.Transport;

/// <summary>How a metric is typed for Prometheus.</summary>
public enum MetricType
{
    /// <summary>Only grows while the process runs.</summary>
    Counter,

    /// <summary>Rises and falls.</summary>
    Gauge,
    Histogram,
}

/// <summary>One metric of a node. Its instrument is made of this, and so is its entry in docs/generated/metrics.txt.</summary>
/// <param name="Name">By OpenTelemetry's conventions. Released names stay.</param>
/// <param name="Unit">In UCUM, such as <c>s</c> and <c>By</c>; in braces what is counted; empty for none.</param>
/// <param name="Description">What it measures, without a full stop.</param>
/// <param name="WhenBad">What a bad value looks like, and what to do about it.</param>
/// <param name="Attributes">Their names. None has more values than the code or the cluster's members: never a key, a client or a
/// shard.</param>
public sealed record MetricName(string Name, MetricType Type, string Unit, string Description, string WhenBad, params string[] Attributes);
