using System.Runtime.CompilerServices;
using RaftKv.MultiRaft.Ports;
using RaftKv.Node.Calls;
using RaftKv.Node.Cluster;
using RaftKv.Node.Services;
using RaftKv.Node.Storage;
using RaftKv.Node.Telemetry;

namespace RaftKv.Node.Host;

/// <summary>Puts together what the overview needs: the samples of traffic, the time of the last backup, and their way between nodes.</summary>
internal sealed class NodeMonitoring : IAsyncDisposable
{
    private readonly CopyKeeper<StrongBox<long>> _backupFile;
    private readonly TrafficSampler _sampler;

    public NodeMonitoring(
        NodeView view, ControllerClient controller, IPeerLinks links, TrafficCounts traffic, DataDirectory directory, Access access, ILogger logger)
    {
        Links = new MonitoringLinks(links);
        _backupFile = new("The time of the last backup", static _ => { }, at => directory.WriteBackedUp(at.Value), logger);
        Backup = new LastBackup(directory.ReadBackedUp(), TimeProvider.System, Links.TellBackup, at => _backupFile.OnState(new(at)));
        _sampler = new TrafficSampler(traffic, controller, Backup.Tell);
        Overviews = new Overviews(view, controller, Links, _sampler, Backup, access);
        (Links.Summarize, Links.OnBackup) = (Overviews.SummarizeAsync, Backup.OnHeard);
        _sampler.Start();
    }

    public MonitoringLinks Links { get; }

    public LastBackup Backup { get; }

    public Overviews Overviews { get; }

    public async ValueTask DisposeAsync()
    {
        await _sampler.DisposeAsync();
        Backup.Save();
        await _backupFile.DisposeAsync();
    }
}
