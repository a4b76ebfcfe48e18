using System.Collections.Concurrent;
using System.Runtime.CompilerServices;
using Google.Protobuf;
using RaftKv.Contracts;
using RaftKv.Contracts.Etcd;
using RaftKv.Kv;
using RaftKv.Node.Http;
using RaftKv.Node.Native;

namespace RaftKv.Node.Coordination;

/// <summary>Who holds a lock or leads an election, how many wait behind it, and in which state that was so.</summary>
internal sealed record Holding(KeyValue? Holder, long Waiting, ResponseHeader At);

/// <param name="Fence">Of another lock, without which it takes no place.</param>
internal sealed record Contender(LockQueue Queue, long Lease, ByteString Value, Fence? Fence);

/// <summary>
/// Locks and elections for both APIs: it runs the transactions of a <see cref="LockQueue"/>, and waits between them. An election is a lock
/// whose holder has a value. Every method throws <see cref="ApiException"/>.
/// </summary>
internal sealed class Locks(Door door, LiveMap map, Watches watches, CancellationToken stopping)
{
    /// <summary>A slash, a sign and 16 digits.</summary>
    private const int SuffixBytes = 18;

    private static readonly TimeSpan s_withdrawalWait = TimeSpan.FromSeconds(5);

    /// <summary>For so long a withdrawal is tried. After that the place stays until its lease ends or the lock is released.</summary>
    private const int WithdrawalMillis = 10 * 60 * 1000;

    private readonly ConcurrentDictionary<Task, bool> _contending = [];

    private long Deadline => Door.DeadlineIn(door.Limits.DefaultDeadlineMillis);

    public LockQueue QueueOf(ReadOnlyMemory<byte> name)
    {
        int limit = door.Limits.MaxKeyBytes - SuffixBytes;
        if (name.Length > limit)
            throw new ApiException(ErrorCode.KeyTooLong, $"the name has {name.Length} bytes, the limit is {limit}", limit, name.Length);
        LockQueue queue = new(name);
        if (queue.Keys.Hash is not null || map.Current.Shards.Length == 1) return queue;
        throw new ApiException(
            ErrorCode.SpansShards,
            $"this cluster has {map.Current.Shards.Length} shards, so the name {ApiResponse.Show(name.Span)} needs a {{tag}}: the same as its "
            + "lease, and as the keys that it guards (curl drops braces without -g)");
    }

    /// <summary>Waits until the lease holds the lock. A call that fails or is cancelled while it waits gives up its place.</summary>
    /// <param name="wait">For others to let go; may be infinite.</param>
    /// <param name="deadline">For taking a place.</param>
    public async Task<Holding> AcquireAsync(Contender contender, TimeSpan wait, long deadline, CancellationToken gone)
    {
        using CancellationTokenSource end = CancellationTokenSource.CreateLinkedTokenSource(gone, stopping);
        Task<Holding> contending = ContendAsync(contender, wait, deadline, end.Token);
        _contending[contending] = true;
        try
        {
            return await contending;
        }
        catch (OperationCanceledException) when (stopping.IsCancellationRequested)
        {
            throw new ApiException(ErrorCode.ShuttingDown, $"node {door.NodeName} is stopping: ask another, with the same lease");
        }
        finally
        {
            _contending.TryRemove(contending, out _);
        }
    }

    /// <summary>A node that stops waits for its contenders to give up their places. They need its peers for that.</summary>
    public async Task AwaitWithdrawalsAsync() =>
        await Task.WhenAll(_contending.Keys).WaitAsync(s_withdrawalWait).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);

    public async Task<Holding> HoldingAsync(LockQueue queue, long deadline)
    {
        while (true)
        {
            TxnResponse all = await RunAsync(queue.Holder(), queue.Keys.Hashes.Start, deadline);
            if (LockQueue.KeyIn(all) is not { } oldest) return new Holding(null, 0, all.Header);
            TxnResponse one = await RunAsync(EtcdTxn.Of(new() { RequestRange = new() { Key = oldest.Key } }), queue.Keys.Hashes.Start, deadline);
            if (LockQueue.KeyIn(one) is { } holder && holder.CreateRevision == oldest.CreateRevision)
                return new Holding(holder, all.Responses[0].ResponseRange.Count - 1, one.Header);
        }
    }

    /// <summary>The leader now, or that there is none; then each of its values, and so on with whoever leads after it.</summary>
    public async IAsyncEnumerable<Holding> ObserveAsync(LockQueue queue, [EnumeratorCancellation] CancellationToken gone)
    {
        for (long told = -1; ;)
        {
            Holding holding = await HoldingAsync(queue, Deadline);
            if (told != (holding.Holder?.ModRevision ?? 0)) yield return holding;
            told = holding.Holder?.ModRevision ?? 0;
            ByteString? leader = holding.Holder?.Key;
            await foreach (Event change in EventsAsync([new WatchQuery(queue.Keys) { NeedsLeader = true }], holding.At.Revision, gone))
            {
                if (change.Kv.Key != (leader ??= change.Kv.Key)) continue;
                if (change.Type == Event.Types.EventType.Delete) break;
                told = change.Kv.ModRevision;
                yield return new Holding(change.Kv, 0, new ResponseHeader { Revision = told, RaftTerm = holding.At.RaftTerm });
            }
        }
    }

    /// <summary>The header of the answer has the revision and the term.</summary>
    public async Task<TxnResponse> RunAsync(TxnRequest txn, ulong hash, long deadline, Fence? fence = null)
    {
        KvOperation operation = EtcdTxn.HasWrites(txn) ? KvOperation.EtcdTxn : KvOperation.EtcdRead;
        KvResponse answer = await door.AskAsync(new KvRequest(operation, default, txn.ToByteArray()) { Fence = fence }, hash, deadline);
        TxnResponse response = TxnResponse.Parser.ParseFrom(answer.Value.Span);
        response.Header = new ResponseHeader { Revision = (long)answer.Revision, RaftTerm = answer.Term.Value };
        return response;
    }

    private async Task<Holding> ContendAsync(Contender contender, TimeSpan wait, long deadline, CancellationToken gone)
    {
        gone.ThrowIfCancellationRequested();
        LockQueue queue = contender.Queue;
        KeyValue own = await EnterAsync(contender, deadline, gone);
        Fence place = LockQueue.PlaceOf(own);
        using CancellationTokenSource patience = CancellationTokenSource.CreateLinkedTokenSource(gone);
        patience.CancelAfter(wait);
        TxnResponse look;
        try
        {
            look = await AwaitTurnAsync(queue, place, patience.Token);
        }
        catch (Exception reason) when (reason is OperationCanceledException or ApiException)
        {
            Task<TxnResponse> withdrawal = WithdrawAsync(queue, own);
            await ((Task)withdrawal).WaitAsync(s_withdrawalWait, CancellationToken.None).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            gone.ThrowIfCancellationRequested();
            if (!withdrawal.IsCompleted) throw PlaceMayRemain();
            look = await withdrawal;
            if (!look.Succeeded && reason is ApiException) throw;
            if (!look.Succeeded || LockQueue.KeyIn(look) is not null) throw await HeldByOtherAsync(queue);
        }

        if (look.Succeeded) return new Holding(own, look.Responses[0].ResponseRange.Count - 1, look.Header);
        throw new ApiException(ErrorCode.PlaceLost, $"the key {ApiResponse.Show(place.Key.Span)} is gone: its lease has ended, or it was released");
    }

    private async Task<KeyValue> EnterAsync(Contender contender, long deadline, CancellationToken gone)
    {
        var (queue, lease, value, fence) = contender;
        ulong hash = queue.Keys.Hashes.Start;
        Backoff backoff = new();
        for (ApiException? unknown = null; ;)
        {
            try
            {
                TxnResponse entered = await RunAsync(queue.Enter(lease, value), hash, deadline, fence);
                KeyValue own = new(LockQueue.KeyIn(entered)) { Value = value };
                if (!entered.Succeeded) return own;

                // An earlier call has taken the place, and its client has lost the connection. A write keeps that call from withdrawing it.
                unknown = PlaceMayRemain();
                Fence place = LockQueue.PlaceOf(own);
                TxnResponse kept = await RunAsync(queue.Look(place), hash, deadline);
                if (LockQueue.KeyIn(kept) is not null)
                {
                    kept = await RunAsync(LockQueue.Proclaim(place, value), hash, deadline);
                    own.ModRevision = kept.Header.Revision;
                }

                if (kept.Succeeded) return own;
            }
            catch (ApiException problem) when (problem.Error.Retryable && problem.Error != ErrorCode.OutOfSpace)
            {
                if (problem.Error == ErrorCode.OutcomeUnknown) unknown = PlaceMayRemain();
                if (BootClock.NowMicros >= deadline) throw unknown ?? problem;
                await backoff.PauseAsync(gone);
            }
        }
    }

    /// <summary>It outlasts a time without a leader. It returns a look from afterwards, because the turn may have come just before.</summary>
    private async Task<TxnResponse> WithdrawAsync(LockQueue queue, KeyValue own)
    {
        (ulong hash, long end, Backoff backoff) = (KeyHash.Of(own.Key.Span), Door.DeadlineIn(WithdrawalMillis), new());
        while (true)
        {
            try
            {
                await RunAsync(queue.Withdraw(own), hash, Deadline);
                return await RunAsync(queue.Look(LockQueue.PlaceOf(own)), hash, Deadline);
            }
            catch (ApiException problem) when (problem.Error.Retryable)
            {
                if (BootClock.NowMicros >= end) throw PlaceMayRemain();
                await backoff.PauseAsync(CancellationToken.None);
            }
            catch (ApiException problem) when (problem.Error == ErrorCode.BatchTooLarge && own.Version == 1)
            {
                await RunAsync(LockQueue.Leave(LockQueue.PlaceOf(own)), hash, Deadline); // So many keys have the name that no look can succeed.
                throw;
            }
        }
    }

    /// <summary>Returns the look that shows the lock held, or the place lost. Each contender watches only the one before it.</summary>
    private async Task<TxnResponse> AwaitTurnAsync(LockQueue queue, Fence place, CancellationToken patience)
    {
        Backoff backoff = new();
        while (true)
        {
            try
            {
                TxnResponse look = await RunAsync(queue.Look(place), queue.Keys.Hashes.Start, Deadline);
                if (LockQueue.KeyIn(look) is not { } before) return look;
                backoff.Reset();
                await EventsAsync([DeletesOf(before.Key.Memory), DeletesOf(place.Key)], look.Header.Revision, patience).AnyAsync(patience);
            }
            catch (ApiException problem) when (problem.Error.Retryable && problem.Error != ErrorCode.Overloaded)
            {
                await backoff.PauseAsync(patience);
            }
        }

        static WatchQuery DeletesOf(ReadOnlyMemory<byte> key) => new(new EtcdRange(key, null)) { SkipsPuts = true };
    }

    /// <summary>The events behind a revision, until a watcher is cancelled.</summary>
    private async IAsyncEnumerable<Event> EventsAsync(WatchQuery[] queries, long revision, [EnumeratorCancellation] CancellationToken gone)
    {
        using Subscription subscription = watches.Subscribe();
        for (int id = 0; id < queries.Length; id++)
            subscription.Add(id, queries[id], (ulong)revision + 1, (await watches.HeadAsync(queries[id].Keys, Deadline, gone)).Head);
        while (true)
        {
            foreach (WatchNote note in await subscription.NextAsync(gone))
            {
                if (note.End is not null) yield break;
                foreach (WatchEvent change in note.Events) yield return change.Parse(previous: false);
            }
        }
    }

    private async Task<ApiException> HeldByOtherAsync(LockQueue queue) => new(
        ErrorCode.LockHeld,
        (await HoldingAsync(queue, Deadline)).Holder is { } holder ? $"the key {ApiResponse.Show(holder.Key.Span)} holds it" : "it was held");

    private static ApiException PlaceMayRemain() =>
        new(ErrorCode.OutcomeUnknown, "the lease may have a place in the queue: repeat the call, release the lock, or revoke the lease");
}
