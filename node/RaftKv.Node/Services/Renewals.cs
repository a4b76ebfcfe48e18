using RaftKv.Contracts;
using RaftKv.Kv;
using RaftKv.Node.Calls;
using RaftKv.Node.Native;

namespace RaftKv.Node.Services;

/// <summary>
/// Gathers the renewals of all clients of this node into one log entry for each shard. A lone renewal leaves at once. The more come, the
/// longer the next ones gather, because a lease has seconds to spare and an entry costs a sync on every replica. Thread-safe.
/// </summary>
internal sealed class Renewals(RequestDispatcher dispatcher, Access access, LiveMap map)
{
    private const int MaxPauseMillis = 50;

    private readonly Lock _lock = new();
    private readonly Dictionary<ulong, RenewalBatch> _byShard = [];
    private readonly Dictionary<ulong, Task> _lastSent = [];
    private bool _isSending;

    /// <summary>Throws <see cref="ApiException"/>.</summary>
    public Renewal Begin(in Caller caller, LeaseName lease)
    {
        ulong user = access.Check(caller, AccessAction.Describe, new Footprint { Leases = [lease] });
        ulong shard = map.Current.ByHash(lease.Home).Id;
        lock (_lock)
        {
            if (!_byShard.TryGetValue(shard, out RenewalBatch? batch)) _byShard[shard] = batch = new RenewalBatch();
            batch.Leases.Add(lease);
            batch.Users.Add(user);
            if (batch.Leases.Count == LeaseRequest.MaxLeases && _byShard.Remove(shard)) Send(shard, batch);
            if (!_isSending) _ = Task.Run(SendAllAsync);
            _isSending = true;
            return new Renewal(batch, batch.Leases.Count - 1);
        }
    }

    /// <summary>The lease's ttl in seconds, or 0 if it is gone. Throws <see cref="ApiException"/>.</summary>
    public async Task<long> RenewAsync(Caller caller, LeaseName lease, CancellationToken cancellation)
    {
        while (true)
        {
            Renewal renewal = Begin(caller, lease);
            KvResponse answer = await renewal.Batch.Answer.Task.WaitAsync(cancellation);
            if (answer.Error == ErrorCode.WrongShard) continue; // A split has parted the batch. The map shows that by now.
            ApiException.ThrowIfFailed(answer);
            if (TtlSecondsOf(caller, renewal) is { } seconds) return seconds;
            await Task.Delay(Watches.RetryPause, cancellation);
            caller.Gone.ThrowIfCancellationRequested();
        }
    }

    /// <summary>
    /// Returns the result of a renewal whose batch was answered: the lease's TTL, or 0 if the lease is gone. Returns null if the batch has
    /// failed or the lease <see cref="LeaseState.IsEnding"/>, so that only another renewal can tell. Throws <see cref="ApiException"/>.
    /// </summary>
    public long? TtlSecondsOf(in Caller caller, Renewal renewal) => renewal.Batch.States?[renewal.Position] switch
    {
        null or { IsEnding: true } => null,
        { Owner: 0 } renewed => (long)renewed.TtlMillis / 1000,
        _ => throw access.Deny(caller, LeaseState.OfAnotherUser),
    };

    /// <summary>For a stream of renewals, which ends when its user is gone.</summary>
    public HeldRight Hold(Caller caller) => new(access, caller, keys: default, caller.Gone);

    private async Task SendAllAsync()
    {
        while (true)
        {
            int count = 0;
            lock (_lock)
            {
                foreach (var (shard, batch) in _byShard)
                {
                    count += batch.Leases.Count;
                    Send(shard, batch);
                }

                _byShard.Clear();
                _isSending = count > 0;
                if (!_isSending) return;
            }

            await Task.Delay(Math.Min(count, MaxPauseMillis));
        }
    }

    /// <summary>Under the lock. The batches of a shard are answered in the order in which they were sent.</summary>
    private void Send(ulong shard, RenewalBatch batch) => _lastSent[shard] = SendAsync(batch, _lastSent.GetValueOrDefault(shard, Task.CompletedTask));

    private async Task SendAsync(RenewalBatch batch, Task earlier)
    {
        byte[] request = new LeaseRequest(batch.Leases) { Users = batch.Users }.As(KvOperation.Renew).Encode();
        long deadline = BootClock.DeadlineIn(dispatcher.Limits.DefaultDeadlineMillis);
        KvResponse answer = await dispatcher.CallAsync(request, KvOperation.Renew, batch.Leases[0].Home, deadline);
        if (answer.Error is null) batch.States = LeaseAnswer.Decode(answer.Value).Leases;
        await earlier;
        batch.Answer.SetResult(answer);
    }
}

/// <summary>Renewals that share a log entry.</summary>
internal sealed class RenewalBatch
{
    public List<LeaseName> Leases { get; } = [];

    public List<ulong> Users { get; } = [];

    public TaskCompletionSource<KvResponse> Answer { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

    /// <summary>The state of each lease. It is null unless the batch was answered without an error.</summary>
    public IReadOnlyList<LeaseState>? States { get; set; }
}

/// <summary>A renewal under way.</summary>
internal readonly record struct Renewal(RenewalBatch Batch, int Position)
{
    public LeaseName Lease => Batch.Leases[Position];
}
