using Grpc.Core;
using RaftKv.Contracts.Etcd;

namespace RaftKv.Node.Tests.Etcd;

/// <summary>One stream of the Watch service. It reads only when it is asked to.</summary>
internal sealed class EtcdWatch(AsyncDuplexStreamingCall<WatchRequest, WatchResponse> call) : IDisposable
{
    /// <summary>All responses that were read.</summary>
    public List<WatchResponse> Told { get; } = [];

    public IEnumerable<Event> Events => Told.SelectMany(response => response.Events);

    /// <summary>A watcher of the keys below <c>folder/</c>.</summary>
    public static WatchCreateRequest Below(string folder) =>
        new() { Key = EtcdClient.Bytes(folder + "/"), RangeEnd = EtcdClient.Bytes(folder + "0") };

    public async Task<WatchResponse> CreateAsync(WatchCreateRequest create)
    {
        await call.RequestStream.WriteAsync(new WatchRequest { CreateRequest = create });
        return await UntilAsync(response => response.Created);
    }

    public Task CancelAsync(WatchCancelRequest cancel) => call.RequestStream.WriteAsync(new WatchRequest { CancelRequest = cancel });

    /// <summary>Asks for progress, and reads up to the first answer.</summary>
    public async Task<WatchResponse> ProgressAsync()
    {
        await call.RequestStream.WriteAsync(new WatchRequest { ProgressRequest = new() });
        return await UntilAsync(response => response is { Created: false, Canceled: false, Events.Count: 0 });
    }

    public async Task<WatchResponse> NextAsync()
    {
        Assert.True(await call.ResponseStream.MoveNext().WaitAsync(Wait.Limit), "the stream has ended");
        Told.Add(call.ResponseStream.Current);
        return Told[^1];
    }

    public async Task<WatchResponse> UntilAsync(Func<WatchResponse, bool> isLast)
    {
        while (!isLast(await NextAsync())) { }
        return Told[^1];
    }

    public void Dispose() => call.Dispose();
}
