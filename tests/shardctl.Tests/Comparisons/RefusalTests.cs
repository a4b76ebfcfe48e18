using System.Text;
using RaftKv.Comparisons;

namespace RaftKv.Shardctl.Tests.Comparisons;

public sealed class RefusalTests
{
    [Theory]
    [InlineData("there is no bench 'nope'; there are puts, gets, grpc-puts, grpc-gets, memory, sequence", "nope")]
    [InlineData("--rounds 0: must be at least 1", "--rounds", "0")]
    [InlineData("--warm-up -1: must be from 0 to", "--warm-up", "-1")]
    [InlineData("--memory-keys 100000001: must be from 1 to 100000000", "--memory-keys", "100000001")]
    [InlineData("--clients 64,0: must be numbers from 1 to 10000", "--clients", "64,0")]
    [InlineData("--connections 8: must be own, shared or both", "--connections", "8")]
    [InlineData("--first-warm-up -1: must be from 0 to", "--first-warm-up", "-1")]
    [InlineData("--charts /dev/null/charts: ", "sequence", "--charts", "/dev/null/charts")]
    [InlineData("--round-trip-ms 1001: must be from 0 to 1000", "latency", "--round-trip-ms", "1001")]
    [InlineData("--round-trip-ms does not work with DotNext", "puts", "--round-trip-ms", "2", "--peer", "dotnext")]
    [InlineData("--nodes 2: must be from 3 to", "latency", "--nodes", "2")]
    [InlineData("--shards 0: must be from 1 to", "latency", "--shards", "0")]
    [InlineData("--kills 0: must be at least 1", "--kills", "0")]
    [InlineData("there is no such directory", "--dir", "/no/such/directory")]
    [InlineData("in memory, where a sync costs nothing", "--dir", "/dev/shm")]
    [InlineData("--peer zookeeper: must be one of etcd, dotnext, dotnext-durable, none", "--peer", "zookeeper")]
    [InlineData("--etcd /bin/true: this is no etcd", "--etcd", "/bin/true")]
    [InlineData("--etcd /no/such/etcd: this is no etcd", "--etcd", "/no/such/etcd")]
    public async Task A_comparison_that_makes_no_sense_is_refused(string complaint, params string[] arguments) =>
        await AssertFailsAsync(ExitCode.Usage, complaint, ["run", .. arguments]);

    internal static async Task AssertFailsAsync(int exitCode, string complaint, string[] arguments)
    {
        using MemoryStream error = new();
        Assert.Equal(exitCode, await CompareProgram.RunAsync(arguments, new Screen("raftkv-compare", Stream.Null, Stream.Null, error)));
        Assert.Contains(complaint, Encoding.UTF8.GetString(error.ToArray()), StringComparison.Ordinal);
    }
}
