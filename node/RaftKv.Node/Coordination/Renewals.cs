using RaftKv.Contracts;
using RaftKv.Kv;
using RaftKv.Node.Http;

namespace RaftKv.Node.Coordination;

/// <summary>
/// Gathers the renewals of all clients of this node into one log entry for each shard. A lone renewal leaves at once. The more come, the
/// longer the next ones gather, because a lease has seconds to spare and an entry costs a sync on every replica. Thread-safe.
/// </summary>
internal sealed class Renewals(Door door, LiveMap map)
{
    private const int MaxPauseMillis = 50;

    private readonly Lock _lock = new();
    private readonly Dictionary<ulong, RenewalBatch> _byShard = [];
    private bool _isSending;

    public Renewal Begin(LeaseName lease)
    {
        ulong shard = map.Current.ByHash(lease.Home).Id;
        lock (_lock)
        {
            if (!_byShard.TryGetValue(shard, out RenewalBatch? batch)) _byShard[shard] = batch = new RenewalBatch();
            batch.Leases.Add(lease);
            if (batch.Leases.Count == LeaseRequest.MaxLeases && _byShard.Remove(shard)) _ = SendAsync(batch);
            if (!_isSending) _ = Task.Run(SendAllAsync);
            _isSending = true;
            return new Renewal(batch, batch.Leases.Count - 1);
        }
    }

    private async Task SendAllAsync()
    {
        while (true)
        {
            int count = 0;
            lock (_lock)
            {
                foreach (RenewalBatch batch in _byShard.Values)
                {
                    count += batch.Leases.Count;
                    _ = SendAsync(batch);
                }

                _byShard.Clear();
                _isSending = count > 0;
                if (!_isSending) return;
            }

            await Task.Delay(Math.Min(count, MaxPauseMillis));
        }
    }

    private async Task SendAsync(RenewalBatch batch)
    {
        byte[] request = new LeaseRequest(batch.Leases).As(KvOperation.Renew).Encode();
        long deadline = Door.DeadlineIn(door.Limits.DefaultDeadlineMillis);
        KvResponse answer = await door.CallAsync(request, KvOperation.Renew, batch.Leases[0].Home, deadline);
        if (answer.Error is null) batch.States = LeaseAnswer.Decode(answer.Value).Leases;

        // A split has parted them. The map shows that by now.
        bool isParted = answer.Error == ErrorCode.WrongShard && batch.Leases.DistinctBy(lease => map.Current.ByHash(lease.Home).Id).Count() > 1;
        if (isParted) batch.Repeated = await Task.Run(() => batch.Leases.ConvertAll(Begin));
        batch.Answer.SetResult(answer);
    }
}

/// <summary>Renewals that share a log entry.</summary>
internal sealed class RenewalBatch
{
    public List<LeaseName> Leases { get; } = [];

    public TaskCompletionSource<KvResponse> Answer { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

    public IReadOnlyList<LeaseState> States { get; set; } = [];

    public List<Renewal>? Repeated { get; set; }
}

/// <summary>A renewal under way.</summary>
internal readonly record struct Renewal(RenewalBatch Batch, int Position)
{
    public LeaseName Lease => Batch.Leases[Position];

    /// <summary>The answer may be an error. Without one, 0 seconds mean that the lease is gone.</summary>
    public async ValueTask<(long TtlSeconds, KvResponse Answer)> EndAsync(CancellationToken cancellation)
    {
        KvResponse answer = await Batch.Answer.Task.WaitAsync(cancellation);
        if (Batch.Repeated is { } repeated) return await repeated[Position].EndAsync(cancellation);
        return (answer.Error is null ? (long)Batch.States[Position].TtlMillis / 1000 : 0, answer);
    }
}
