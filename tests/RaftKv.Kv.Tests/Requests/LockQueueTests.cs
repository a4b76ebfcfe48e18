using Google.Protobuf;
using RaftKv.Contracts.Etcd;

namespace RaftKv.Kv.Tests.Requests;

public sealed class LockQueueTests
{
    [Theory]
    [InlineData("lock/7", 1L)]
    [InlineData("lock/5", null)]
    public void A_new_contender_holds_the_lock_at_once_only_if_its_key_is_the_oldest(string oldest, long? waiters)
    {
        TxnResponse entered = new() { Responses = { new ResponseOp(), Found(oldest, count: 2), Found("lock/7", count: 1) } };
        Assert.Equal(waiters, LockQueue.WaitersIfGranted(entered));
    }

    private static ResponseOp Found(string key, long count) =>
        new() { ResponseRange = new RangeResponse { Kvs = { new KeyValue { Key = ByteString.CopyFromUtf8(key) } }, Count = count } };
}
