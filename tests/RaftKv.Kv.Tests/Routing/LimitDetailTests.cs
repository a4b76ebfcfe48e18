using Google.Protobuf;
using RaftKv.Contracts;
using RaftKv.Contracts.Etcd;
using RaftKv.Kv.Tests.StateMachine;

namespace RaftKv.Kv.Tests.Routing;

/// <summary>A refusal names the limit that was hit, whatever value that limit has.</summary>
public sealed class LimitDetailTests
{
    private static readonly string LongKey = new('k', 2_000);

    [Theory]
    [InlineData(1_000, 1_000_000, "the limit of 1000 bytes of keys and values. Counting stopped at [0-9]+ bytes.*drop prev_kv")]
    [InlineData(1_000_000, 200_000, "it would read and write [0-9]+ bytes in the store or more; the limit is 200000$")]
    public void Of_a_transaction(int maxBatchBytes, long maxEntryBytes, string detail)
    {
        RouterNode node = RouterNode.Alone(limits: new Limits { MaxBatchBytes = maxBatchBytes, MaxEntryBytes = maxEntryBytes });
        Assert.Null(Run(node, Etcd.Put("a", new string('v', 45_000))).Error);
        RequestOp get = new() { RequestRange = new RangeRequest { Key = Etcd.Text("a") } };
        Assert.Matches(detail, Run(node, [.. Enumerable.Repeat(get, 10)]).Detail);
    }

    [Theory]
    [InlineData(2, "the lease has 2 keys, the limit is 2$")]
    [InlineData(1_000, "the end of the lease would read and write [0-9]+ bytes for its keys, the limit is 200000$")]
    public void Of_a_lease(int maxKeys, string detail)
    {
        RouterNode node = RouterNode.Alone(limits: new Limits { MaxKeysPerLease = maxKeys, MaxEntryBytes = 200_000 });
        Assert.Null(node.Call(new LeaseRequest([LeaseName.Of(7)], 5_000).As(KvOperation.Grant)).Ended.Error);
        IEnumerable<KvResponse> puts = Enumerable.Range(0, 100).Select(i => Run(node, Etcd.Put($"{LongKey}{i}", lease: 7)));
        Assert.Matches(detail, puts.First(put => put.Error is not null).Detail);
    }

    internal static KvResponse Run(RouterNode node, params RequestOp[] operations) =>
        node.Call(new KvRequest(KvOperation.EtcdTxn, default, new TxnRequest { Success = { operations } }.ToByteArray())).Ended;
}
