using RaftKv.Bench.Meters;

namespace RaftKv.Bench;

/// <summary>What a run has measured.</summary>
/// <param name="Elapsed">How long it was measured, without warm-up.</param>
/// <param name="Servers">What each server used meanwhile. Empty when nothing is known of them.</param>
/// <param name="DeviceWrittenBytes">What all processes wrote meanwhile to the device under the servers'
/// data. Null when it is not known.</param>
/// <param name="ClientCpuMicros">What this process used meanwhile.</param>
/// <param name="MachineCpuMicros">What all processes of this machine used meanwhile, this one and the servers included.</param>
/// <param name="LostConnections">Open connections that broke since the start, warm-up included, by reason.</param>
/// <param name="FailedConnects">Attempts to connect that failed since the start, warm-up included, by reason.</param>
public sealed record LoadResult(
    Tally Tally,
    TimeSpan Elapsed,
    IReadOnlyList<ServerUse> Servers,
    long? DeviceWrittenBytes,
    long ClientCpuMicros,
    long MachineCpuMicros,
    IReadOnlyDictionary<string, long> LostConnections,
    IReadOnlyDictionary<string, long> FailedConnects
)
{
    /// <summary>Successful operations per second.</summary>
    public double Throughput => Tally.Operations / Elapsed.TotalSeconds;

    /// <summary>
    /// The share of one core that this process used. One thread makes the load. Near 1 that thread is the limit, and the servers could do
    /// more than the figures say.
    /// </summary>
    public double ClientBusyShare => ClientCpuMicros / Elapsed.TotalMicroseconds;

    /// <summary>
    /// How many cores other processes of this machine kept busy meanwhile. Null when it is not known what the servers used. It means
    /// nothing if some servers run on other machines. The times are sampled at different moments, so a negative result counts as 0.
    /// </summary>
    public double? OthersBusyCores =>
        Servers.Count == 0 || Servers.Any(server => server.CpuMicros is null)
            ? null
            : Math.Max(0, MachineCpuMicros - ClientCpuMicros - Servers.Sum(server => server.CpuMicros!.Value)) / Elapsed.TotalMicroseconds;

    /// <summary>
    /// A sum over the servers, divided by the operations that succeeded. Null when one server's part is not known, or nothing succeeded.
    /// </summary>
    public double? PerOperation(Func<ServerUse, long?> figure) =>
        Servers.Count == 0 || Tally.Operations == 0 || Servers.Any(server => figure(server) is null)
            ? null
            : Servers.Sum(server => figure(server)!.Value) / (double)Tally.Operations;
}
