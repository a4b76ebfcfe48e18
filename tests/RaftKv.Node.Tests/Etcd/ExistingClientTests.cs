using System.Diagnostics;
using RaftKv.Node.Tests.Support;

namespace RaftKv.Node.Tests.Etcd;

/// <summary>
/// Clients that people have, unchanged. Each script in tests/etcd-clients speaks to a real etcd and to a new RaftKv of one shard, and must
/// print the same.
/// </summary>
public sealed class ExistingClientTests
{
    private static readonly TimeSpan s_patience = TimeSpan.FromMinutes(2);

    [Theory]
    [InlineData("bash", "etcdctl.sh")]
    [InlineData("/usr/bin/python3", "python-etcd3.py")] // Debian's Python has Debian's modules.
    [InlineData("node", "node-etcd3.js")]
    [InlineData("node", "grpc-js.js")]
    public async Task Prints_the_same_with_RaftKv_as_with_etcd(string program, string script)
    {
        await using EtcdServer etcd = await EtcdServer.StartAsync();
        await using TestCluster cluster = await TestCluster.StartAsync(1);
        string expected = await RunAsync(program, script, etcd.Url);
        Assert.NotEmpty(expected);
        Assert.Equal(expected, await RunAsync(program, script, cluster.Nodes[0].Url));
    }

    [Fact]
    public async Task The_client_for_dotnet_is_told_the_same_by_RaftKv_as_by_etcd()
    {
        await using EtcdServer etcd = await EtcdServer.StartAsync();
        await using TestCluster cluster = await TestCluster.StartAsync(1);
        Assert.Equal(await DotnetEtcdScript.RunAsync(etcd.Url), await DotnetEtcdScript.RunAsync(cluster.Nodes[0].Url));
    }

    private static async Task<string> RunAsync(string program, string script, Uri url)
    {
        ProcessStartInfo start = new(program, [DocumentExamples.PathOf($"tests/etcd-clients/{script}"), url.ToString().TrimEnd('/')]) { RedirectStandardOutput = true, RedirectStandardError = true };
        start.Environment["NODE_PATH"] = DocumentExamples.PathOf("artifacts/etcd-clients/node_modules"); // tests/deps.sh fills it.
        using Process process = Process.Start(start)!;
        Task<string> errors = process.StandardError.ReadToEndAsync();
        string output = await process.StandardOutput.ReadToEndAsync();
        using CancellationTokenSource limit = new(s_patience);
        await process.WaitForExitAsync(limit.Token);
        return process.ExitCode == 0 ? output : throw new InvalidOperationException($"{script} with {url} ended with {process.ExitCode}: {output}\n{await errors}");
    }
}
