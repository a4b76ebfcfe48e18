using RaftKv.Bench.Meters;
using RaftKv.Client;
using RaftKv.Contracts.Admin;
using RaftKv.Harness.Cluster;

namespace RaftKv.Harness.Changes;

/// <summary>Nodes without proxies, which would take the CPU that is measured. The controller only repairs by itself.</summary>
internal sealed class PlainCluster : IAsyncDisposable
{
    private const string Host = "127.0.0.1";
    private const long QuietCpuMicros = 200_000;
    private static readonly TimeSpan s_longestLife = TimeSpan.FromMinutes(30);
    private readonly ChangesSettings _settings;
    private readonly MadeThings _made = MadeThings.Begin($"{Environment.ProcessId}-changes");
    private readonly CancellationTokenSource _end;
    private readonly string _directory;
    private readonly string[] _founders;

    public PlainCluster(ChangesSettings settings, string name, int nodes, int shards, int replicas, CancellationToken stop)
    {
        _settings = settings;
        _directory = Path.Combine(settings.Directory, name);
        _founders = [.. Enumerable.Range(0, nodes).Select(_ => $"{Host}:{LocalPorts.Next()}")];
        string members = string.Join(',', _founders.Select((peer, i) => $"n{i + 1}={peer}"));
        foreach (string peer in _founders)
            Add(peer, "--initial-cluster", members, "--initial-shards", $"{shards}", "--replicas", $"{replicas}");
        _end = CancellationTokenSource.CreateLinkedTokenSource(stop);
        _end.CancelAfter(s_longestLife);
        Steering = new Steering(Nodes, TimeSpan.Zero, _end.Token);
    }

    public List<HarnessNode> Nodes { get; } = [];

    public Steering Steering { get; }

    public async Task StartAsync()
    {
        await Task.WhenAll(Nodes.Select(StartAsync));
        await Steering.ConfigureAsync(new ConfigRequest(MaxShardBytes: 1L << 40, SplitLoad: 1_000_000_000, Balance: false));
        await Steering.SettleAsync();
    }

    public Task StartAsync(HarnessNode node)
    {
        node.Start();
        return Steering.WaitAsync(
            $"{node.Name} to be ready", () => node.Surprise() is { } end ? throw new NodeDiedException(end) : node.IsReadyAsync());
    }

    /// <summary>Adds a node with a new name, as the last of <see cref="Nodes"/>.</summary>
    public Task JoinAsync() => StartAsync(Add($"{Host}:{LocalPorts.Next()}", "--join", _founders[0]));

    public Task WaitForQuietAsync() => Steering.WaitAsync("the end of background work", async () =>
    {
        long before = CpuMicros();
        await Task.Delay(TimeSpan.FromSeconds(1), _end.Token);
        return CpuMicros() - before < QuietCpuMicros;
    });

    /// <summary>Only the logs stay.</summary>
    public async ValueTask DisposeAsync()
    {
        foreach (HarnessNode node in Nodes)
        {
            if (node.IsRunning) await node.KillAsync();
            if (Directory.Exists(node.DataDirectory)) Directory.Delete(node.DataDirectory, recursive: true);
        }

        Steering.Dispose();
        _end.Dispose();
        _made.Forget();
    }

    private long CpuMicros() => Nodes.Where(node => node.IsRunning).Sum(node => ProcessFigures.Read(node.ProcessId).CpuMicros);

    private HarnessNode Add(string peer, params string[] options)
    {
        string name = $"n{Nodes.Count + 1}";
        string home = Path.Combine(_directory, name);
        ClientEndpoint client = new(Host, LocalPorts.Next());
        string[] command =
        [
            _settings.NodeProgram, "--name", name, "--data-dir", Path.Combine(home, "data"), "--listen-client", $"{client}",
            "--listen-peer", peer, .. options,
        ];
        Nodes.Add(new HarnessNode(Nodes.Count, name, client, home, Path.Combine(home, "node.log"), command, _made));
        return Nodes[^1];
    }
}
