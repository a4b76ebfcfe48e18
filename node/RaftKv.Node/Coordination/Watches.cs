using RaftKv.Contracts;
using RaftKv.Kv;
using RaftKv.Node.Http;
using RaftKv.Node.Native;

namespace RaftKv.Node.Coordination;

/// <summary>The shell around the node's <see cref="WatchHub"/>: its lock, its reads and its pauses. Thread-safe.</summary>
internal sealed class Watches
{
    /// <summary>Between two tries of something that the cluster could not answer.</summary>
    public static readonly TimeSpan RetryPause = TimeSpan.FromMilliseconds(100);

    private readonly Door _door;
    private readonly LiveMap _map;
    private readonly WatchHub _hub;
    private readonly Lock _lock = new();
    private bool _willRetry;

    public Watches(Door door, LiveMap map, WatchOptions options) =>
        (_door, _map, _hub) = (door, map, new WatchHub(options, map, (request, hash, timeout, then) => _ = ReadAsync(request, hash, timeout, then)));

    public int Count => _hub.Watchers;

    public long HistoryReads => _hub.HistoryReads;

    public Subscription Subscribe() => new(_hub, _lock, _door.Limits.MaxWatchers);

    /// <summary>Where the shard of these keys stands, by a linearizable read. Throws <see cref="ApiException"/>.</summary>
    public async Task<(ChangesChunk Head, ulong Term)> HeadAsync(EtcdRange keys, long deadline, CancellationToken cancellation)
    {
        int longest = Math.Max(keys.Start.Length, keys.End?.Length - 1 ?? 0);
        int limit = _door.Limits.MaxKeyBytes;
        if (longest > limit) throw new ApiException(ErrorCode.KeyTooLong, $"the key has {longest} bytes, the limit is {limit}", limit, longest);
        if (keys.Hash is null && _map.Current.Shards.Length is > 1 and var shards)
        {
            throw new ApiException(
                ErrorCode.SpansShards,
                $"the keys from {ApiResponse.Show(keys.Start.Span)} on may be in any of {shards} shards. Watch one key, or give the keys the "
                + "same {tag} and watch a prefix that includes it (curl drops braces without -g), or use a cluster of one shard");
        }

        KvResponse answer = await _door.AskAsync(ChangesRequest.Head(keys).ToRequest(), keys.Hashes.Start, deadline).WaitAsync(cancellation);
        return (ChangesChunk.Decode(answer.Value), answer.Term.Value);
    }

    private async Task ReadAsync(KvRequest request, ulong hash, long timeoutMicros, Action<KvResponse> onAnswer)
    {
        try
        {
            Task<KvResponse> read = _door.CallAsync(request.Encode(), request.Operation, hash, BootClock.NowMicros + timeoutMicros).AsTask();
            KvResponse answer = await read.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
            lock (_lock)
            {
                onAnswer(answer);
                if (!_hub.HasRetries || _willRetry) return;
                _willRetry = true;
            }

            await Task.Delay(RetryPause);
            lock (_lock)
            {
                _willRetry = false;
                _hub.Retry();
            }
        }
        catch (Exception reason)
        {
            FatalError.Exit("WATCH", reason); // Otherwise the watches would be dead, and look alive.
        }
    }
}
