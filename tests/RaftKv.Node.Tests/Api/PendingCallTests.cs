using RaftKv.Kv;
using RaftKv.Node.Calls;

namespace RaftKv.Node.Tests.Api;

public sealed class PendingCallTests
{
    [Theory]
    [InlineData(KvOperation.Get, "deadline")]
    [InlineData(KvOperation.Put, "outcome-unknown")]
    [InlineData(KvOperation.Transfer, "transfer-unknown")]
    public async Task An_abandoned_call_that_may_take_effect_has_an_unknown_outcome(KvOperation operation, string code)
    {
        using CancellationTokenSource gone = new();
        Caller caller = Caller.OfNode(long.MaxValue) with { AbandonsWhenGone = true, Gone = gone.Token };
        PendingCall call = new(caller, new KvRequest(operation, "k"u8.ToArray()).Encode(), operation, hash: 0);
        await gone.CancelAsync();
        Assert.True(call.IsCompleted);
        Assert.Equal(code, (await call.Completion).Error?.Code);
    }
}
