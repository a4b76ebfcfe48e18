using System.Diagnostics;
using System.Text.Json.Nodes;

namespace RaftKv.Shardctl.Tests.Restore;

/// <summary>A directory in which a test runs a real etcd, etcdctl, shell scripts and restored nodes. All of them end with it.</summary>
internal sealed class Workshop : IAsyncDisposable
{
    private readonly StartedProcesses _processes = new();
    private readonly List<NodeUnderTest> _nodes = [];
    private readonly TestCluster _cluster = TestCluster.Make(nodes: 0);

    public string Directory => _cluster.DirectoryPath;

    /// <summary>For etcdctl's --user. Null: none.</summary>
    public string? User { get; set; }

    public string PathOf(string name) => Path.Combine(Directory, name);

    /// <summary>Returns its address for clients. Skips the test where no etcd is installed.</summary>
    /// <param name="snapshot">What it is restored from.</param>
    public async Task<(string Address, Process Process)> StartEtcdAsync(string name, string? snapshot = null, params string[] options)
    {
        string etcd = Prerequisites.Program("etcd", "etcd-server"),
            address = $"127.0.0.1:{FreePorts.Next()}",
            peer = $"http://127.0.0.1:{FreePorts.Next()}";
        string url = $"{(options.Contains("--cert-file") ? "https" : "http")}://{address}";
        string[] member =
        [
            "--name",
            name,
            "--data-dir",
            name,
            "--initial-cluster",
            $"{name}={peer}",
            "--initial-advertise-peer-urls",
            peer,
        ];
        if (snapshot is not null)
            await EtcdctlAsync(address, ["snapshot", "restore", snapshot, .. member]);
        Process process = Start(
            "sh",
            [
                "-c",
                $"exec \"$@\" > {name}.log 2>&1",
                "sh",
                etcd,
                .. member,
                "--listen-peer-urls",
                peer,
                "--listen-client-urls",
                url,
                "--advertise-client-urls",
                url,
                "--bcrypt-cost",
                "4",
                "--heartbeat-interval",
                "20",
                "--election-timeout",
                "100",
                .. options,
            ]
        );
        await Wait.UntilAsync(
            "etcd serves",
            async () => (await File.ReadAllTextAsync(PathOf($"{name}.log"))).Contains("ready to serve client", StringComparison.Ordinal),
            () => File.ReadAllText(PathOf($"{name}.log"))
        );
        return (address, process);
    }

    /// <summary>It must succeed.</summary>
    public async Task<string> EtcdctlAsync(string address, params string[] arguments)
    {
        Shardctl.Ended ended = await TryEtcdctlAsync(address, arguments);
        Assert.True(ended.ExitCode == 0, $"etcdctl {string.Join(' ', arguments)}: {ended}");
        return ended.Out;
    }

    public Task<Shardctl.Ended> TryEtcdctlAsync(string address, params string[] arguments) =>
        EndOfAsync(
            Start(
                Prerequisites.Program("etcdctl", "etcd-client"),
                ["--endpoints", address, .. User is null ? [] : (string[])["--user", User], .. arguments]
            )
        );

    /// <summary>All keys with their numbers, as etcdctl shows them.</summary>
    public async Task<string> KeysAsync(string address, params string[] options) =>
        JsonNode.Parse(await EtcdctlAsync(address, ["get", "", "--from-key", "-w", "json", .. options]))!["kvs"]!.ToJsonString();

    public async Task<ulong> RevisionAsync(string address) =>
        (ulong)JsonNode.Parse(await EtcdctlAsync(address, "get", "any", "-w", "json"))!["header"]!["revision"]!;

    /// <summary>Makes a plan, applies it for each node, and starts them.</summary>
    public async Task<NodeUnderTest[]> RestoreAsync(string source, int[] peerPorts, params string[] options)
    {
        string members = string.Join(',', peerPorts.Select((port, i) => $"n{i + 1}=127.0.0.1:{port}"));
        Shardctl.Ended plan = await Shardctl.RunAsync(["restore", "plan", PathOf(source), "--initial-cluster", members, .. options]);
        Assert.True(plan.ExitCode == 0, plan.Error);
        NodeUnderTest[] nodes =
        [
            .. peerPorts.Select(
                (port, i) => new NodeUnderTest($"n{i + 1}", PathOf($"node{_nodes.Count + i}"), members, FreePorts.Next(), port, [])
            ),
        ];
        _nodes.AddRange(nodes.Select(_cluster.Adopt));
        string[] apply = ["restore", "apply", "-", .. options.SkipWhile(option => option != "--key-file").Take(2)];
        foreach (NodeUnderTest node in nodes)
        {
            Shardctl.Ended applied = await Shardctl.RunAsync(plan.Out, [.. apply, "--name", node.Name, "--data-dir", node.Directory]);
            Assert.True(applied.ExitCode == 0, applied.Error);
            await VerifyAsync(node);
            node.Founders = nodes;
            node.Start();
        }

        foreach (NodeUnderTest node in nodes)
            await node.WaitReadyAsync();
        return nodes;
    }

    public static async Task VerifyAsync(NodeUnderTest node)
    {
        Shardctl.Ended verified = await Shardctl.RunAsync("verify", node.Directory);
        Assert.True(verified.ExitCode == 0, $"{verified}");
    }

    /// <summary>With shardctl and raftkv-node on its PATH, and none of the variables that would send it to somebody's cluster.</summary>
    public Process Start(string program, params string[] arguments)
    {
        ProcessStartInfo start = new(program, arguments)
        {
            WorkingDirectory = Directory,
            RedirectStandardOutput = true,
            RedirectStandardError = true,
        };
        foreach (
            string name in start
                .Environment.Keys.Where(name =>
                    name.StartsWith("ETCD", StringComparison.Ordinal) || name.StartsWith("SHARDCTL_", StringComparison.Ordinal)
                )
                .ToArray()
        )
            start.Environment.Remove(name);
        start.Environment["ETCDCTL_API"] = "3";
        start.Environment["PATH"] = $"{Programs()}:{start.Environment["PATH"]}";
        return _processes.Start(start);
    }

    public static async Task<Shardctl.Ended> EndOfAsync(Process process)
    {
        using CancellationTokenSource limit = new(3 * Wait.Limit);
        string[] printed = await Task.WhenAll(
            process.StandardOutput.ReadToEndAsync(limit.Token),
            process.StandardError.ReadToEndAsync(limit.Token)
        );
        await process.WaitForExitAsync(limit.Token);
        return new(process.ExitCode, printed[0], printed[1]);
    }

    public async ValueTask DisposeAsync()
    {
        _processes.Dispose();
        await _cluster.DisposeAsync();
    }

    private string Programs()
    {
        string folder = PathOf("bin");
        if (System.IO.Directory.Exists(folder))
            return folder;
        System.IO.Directory.CreateDirectory(folder);
        File.CreateSymbolicLink(Path.Combine(folder, "shardctl"), ShardctlUnderTest.Program);
        File.CreateSymbolicLink(Path.Combine(folder, "raftkv-node"), NodeUnderTest.Program);
        return folder;
    }
}
