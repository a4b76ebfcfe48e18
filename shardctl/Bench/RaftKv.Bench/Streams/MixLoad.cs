using System.Diagnostics;
using RaftKv.Bench.Costs;
using RaftKv.Client;
using RaftKv.Contracts.Etcd;

namespace RaftKv.Bench.Streams;

/// <summary>
/// Callers at all servers mix 45% guarded puts, 50% gets and 5% lists, each in its own folder. The first three servers watch all keys, as
/// for three API servers of Kubernetes. A failure is a <see cref="LoadException"/>.
/// </summary>
public sealed class MixLoad(IReadOnlyList<ClientEndpoint> servers, int seed, CancellationToken cancellation)
{
    public const int Callers = 48;
    private const int Watchers = 3;
    private const int ValueBytes = 2_000;
    private const int Keys = EtcdStore.KeysOfFolder;
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(120);
    private readonly long[] _revisions = new long[Callers * Keys];

    /// <summary>Returns the number of calls, once all their events have arrived. The first run creates the keys.</summary>
    /// <param name="perSecond">The mean rate of all callers together. If it is null, they never pause.</param>
    public async Task<long> RunAsync(TimeSpan duration, double? perSecond = null)
    {
        long calls = 0, puts = 0, events = 0, watchers = 0;
        await using GrpcStreams streams = new(servers[0], "/etcdserverpb.Watch/Watch", cancellation);
        foreach (ClientEndpoint server in servers.Take(Watchers))
            streams.Open(Read, at: server).TryWrite(WatchLoad.CreateOf(KubernetesLoad.Prefix));
        await AwaitAsync(() => watchers, Watchers, "watchers were created");
        await Task.WhenAll(Enumerable.Range(0, Callers).GroupBy(caller => caller % servers.Count).Select(async callers =>
        {
            using EtcdStore store = new(servers[callers.Key], cancellation);
            await Task.WhenAll(callers.Select(caller => CallAsync(store, caller)));
        }));
        await AwaitAsync(() => events, Watchers * puts, "events came");
        return calls;

        async Task CallAsync(EtcdStore store, int caller)
        {
            Random random = new(seed + caller);
            string folder = EtcdStore.FolderOf(KubernetesLoad.Prefix, caller);
            int first = caller * Keys;
            for (int key = first; key < first + Keys && _revisions[key] == 0; key++) await PutAsync(key);
            TimeSpan due = TimeSpan.Zero;
            for (long start = Stopwatch.GetTimestamp(); Stopwatch.GetElapsedTime(start) < duration; Interlocked.Increment(ref calls))
            {
                if (perSecond is { } rate) due += TimeSpan.FromSeconds(2 * random.NextDouble() * Callers / rate);
                if (due - Stopwatch.GetElapsedTime(start) is { Ticks: > 0 } pause) await Task.Delay(pause, cancellation);
                await (random.Next(100) switch
                {
                    < 45 => PutAsync(first + random.Next(Keys)),
                    < 95 => store.ReadAsync(folder, first + random.Next(Keys), ValueBytes),
                    _ => store.ReadAllAsync(folder, Keys, ValueBytes),
                });
            }

            async Task PutAsync(int key)
            {
                _revisions[key] = await store.PutGuardedAsync(folder, key, ValueBytes, _revisions[key]);
                Interlocked.Increment(ref puts);
            }
        }

        bool Read(ReadOnlySpan<byte> message, long arrival)
        {
            WatchResponse answer = WatchResponse.Parser.ParseFrom(message);
            if (answer.Created) Interlocked.Increment(ref watchers);
            Interlocked.Add(ref events, answer.Events.Count);
            return true;
        }

        async Task AwaitAsync(Func<long> count, long wanted, string what)
        {
            if (!await streams.WaitAsync(() => count() >= wanted, Patience))
                throw new LoadException($"only {count()} of {wanted} {what} within {Patience.TotalSeconds} s");
        }
    }
}
