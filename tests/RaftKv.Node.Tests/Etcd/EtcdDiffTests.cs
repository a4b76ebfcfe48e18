using System.Globalization;
using Google.Protobuf;
using RaftKv.Contracts.Etcd;
using RaftKv.Node.Tests.Support;

namespace RaftKv.Node.Tests.Etcd;

/// <summary>
/// The same random calls go to a real etcd and to a RaftKv of one shard. Every answer and every error must be equal.
/// </summary>
/// <remarks><c>make etcd-diff SEEDS=2000</c> runs more of them, and <c>make etcd-diff SEED=17</c> one alone.</remarks>
public sealed class EtcdDiffTests
{
    private const int CallsOfSequence = 200;

    [Fact]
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

    /// <summary>Both servers are at the same revision and have no keys, before and after.</summary>
    private static async Task CompareAsync(int seed, EtcdClient theirs, EtcdClient ours)
    {
        RandomCalls calls = new(seed);
        List<string> trace = [];
        ByteString all = ByteString.CopyFrom(0);
        for (int i = 0; i <= CallsOfSequence; i++)
        {
            long revision = (await theirs.CallAsync<RangeRequest, RangeResponse>("KV", "Range", new RangeRequest { Key = all })).Header.Revision;
            IMessage call = i < CallsOfSequence ? calls.Next(revision) : new DeleteRangeRequest { Key = all, RangeEnd = all };
            string expected = await theirs.CallAsync(call);
            string actual = await ours.CallAsync(call);
            trace.Add($"{call.Descriptor.Name} {EtcdClient.Show(call)}\n  {expected}");
            if (expected != actual) Assert.Fail($"seed {seed}, call {i + 1}, at revision {revision}:\n{string.Join('\n', trace.TakeLast(8))}\nRaftKv answered\n  {actual}");
        }
    }
}
