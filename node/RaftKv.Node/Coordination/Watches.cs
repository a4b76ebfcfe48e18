using RaftKv.Contracts;
using RaftKv.Kv;
using RaftKv.Node.Http;
using RaftKv.Node.Native;

namespace RaftKv.Node.Coordination;

/// <summary>The shell around the node's <see cref="WatchHub"/>: its lock, its reads and its pauses. Thread-safe.</summary>
internal sealed class Watches
{
    /// <summary>Between two tries of something that the cluster could not answer. Watchers that resume gather for as long.</summary>
    public static readonly TimeSpan RetryPause = TimeSpan.FromMilliseconds(100);

    private readonly Door _door;
    private readonly LiveMap _map;
    private readonly WatchHub _hub;
    private readonly Lock _lock = new();

    public Watches(Door door, LiveMap map, WatchOptions options)
    {
        (_door, _map) = (door, map);
        _hub = new WatchHub(options, map, (request, hash, timeout, then) => _ = ReadAsync(request, hash, timeout, then), then => _ = LaterAsync(then));
    }

    public int Count => _hub.Watchers;

    public long HistoryReads => _hub.HistoryReads;

    public Subscription Subscribe() => new(_hub, _lock, _door.Limits.MaxWatchers);

    /// <summary>Where the shard of these keys stands, by a linearizable read. Throws <see cref="ApiException"/>.</summary>
    public async Task<(ChangesChunk Head, ulong Term)> HeadAsync(EtcdRange keys, long deadline, CancellationToken cancellation)
    {
        (int longest, int limit) = (LongestOf(keys), _door.Limits.MaxKeyBytes);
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

    /// <summary>Whether <see cref="HeadAsync"/> would have asked the same shard for these keys.</summary>
    public bool IsHeadOf(EtcdRange keys, ChangesChunk head) => LongestOf(keys) <= _door.Limits.MaxKeyBytes && head.Shard.Contains(keys.Hashes);

    private static int LongestOf(EtcdRange keys) => Math.Max(keys.Start.Length, keys.End?.Length - 1 ?? 0);

    private async Task ReadAsync(KvRequest request, ulong hash, long timeoutMicros, Action<KvResponse> onAnswer)
    {
        try
        {
            Task<KvResponse> read = _door.CallAsync(request.Encode(), request.Operation, hash, BootClock.NowMicros + timeoutMicros).AsTask();
            KvResponse answer = await read.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
            lock (_lock) onAnswer(answer);
        }
        catch (Exception reason)
        {
            FatalError.Exit("WATCH", reason); // Otherwise the watches would be dead, and look alive.
        }
    }

    private async Task LaterAsync(Action then)
    {
        try
        {
            await Task.Delay(RetryPause).ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
            lock (_lock) then();
        }
        catch (Exception reason)
        {
            FatalError.Exit("WATCH", reason);
        }
    }
}
