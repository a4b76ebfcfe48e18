using System.Globalization;
using Google.Protobuf;
using RaftKv.Contracts.Etcd;
using RaftKv.Node.Tests.Support;

namespace RaftKv.Node.Tests.Etcd;

/// <summary>
/// The same random calls go to a real etcd and to a RaftKv of one shard. Every answer, error and watch must be equal.
/// </summary>
/// <remarks><c>make etcd-diff SEEDS=2000</c> runs more of them, and <c>make etcd-diff SEED=17</c> one alone.</remarks>
public sealed class EtcdDiffTests
{
    private const int CallsOfSequence = 200;

    /// <summary>
    /// Only in so many last calls do watchers begin in the past. etcd serves those every 100 ms, and a compaction must wait.
    /// </summary>
    private const int CallsWithPast = 20;

    [Fact]
    public Task A_few_random_sequences_are_answered_as_etcd_answers_them() => CompareAsync(first: 1, count: 4);

    [Fact, Trait("Stage", "long")]
    public Task Random_calls_are_answered_as_etcd_answers_them() => CompareAsync(first: 1, count: 20);

    [Fact(Explicit = true)]
    public Task Many_random_calls_are_answered_as_etcd_answers_them() => CompareAsync(Number("ETCD_DIFF_START", 1), Number("ETCD_DIFF_SEEDS", 2_000));

    private static int Number(string variable, int otherwise) => Environment.GetEnvironmentVariable(variable) is { Length: > 0 } text ? int.Parse(text, CultureInfo.InvariantCulture) : otherwise;

    private static async Task CompareAsync(int first, int count)
    {
        await using EtcdServer etcd = await EtcdServer.StartAsync();
        await using TestCluster cluster = await TestCluster.StartAsync(1);
        using EtcdClient theirs = new(etcd.Url);
        using EtcdClient ours = new(cluster.Nodes[0].Url);
        for (int seed = first; seed < first + count; seed++) await CompareAsync(seed, theirs, ours);
    }

    /// <summary>Both servers are at the same revision and have no keys and leases, before and after.</summary>
    private static async Task CompareAsync(int seed, EtcdClient theirs, EtcdClient ours)
    {
        RandomCoordination calls = new(seed);
        using ComparedServers servers = new(seed, theirs, ours);
        await servers.BeginAsync();
        for (int left = CallsOfSequence; left > 0; left--)
            await servers.SendAsync(
                left > CallsWithPast ? calls.Next(theirs.Revision) : calls.NextWithPast(theirs.Revision, servers.Compacted));
        foreach (long lease in RandomCoordination.Leases) await servers.SendAsync(new LeaseRevokeRequest { ID = lease });
        await servers.EndWatchesAsync();
        await servers.SendAsync(new DeleteRangeRequest { Key = ByteString.CopyFrom(0), RangeEnd = ByteString.CopyFrom(0) });
    }
}
