using RaftKv.Contracts;
using RaftKv.MultiRaft;
using RaftKv.MultiRaft.Wire;

namespace RaftKv.Kv;

/// <summary>What all plans of a node share: the time, pauses, and the memory of the answers that they hold. Owned by STEP.</summary>
internal sealed class PlanHost(Router router, GroupWorker worker, Limits limits)
{
    private readonly PriorityQueue<Action, (long At, long Order)> _timers = new();
    private long _order;

    public Router Router => router;

    public GroupWorker Worker => worker;

    public Limits Limits => limits;

    /// <summary>Of the event that plans are running for.</summary>
    public long Now { get; set; }

    /// <summary>Of the answers of shards that plans hold until they have them all.</summary>
    public long HeldBytes { get; set; }

    /// <summary>
    /// The one plan that may fill the full budget on a node with a reduced one. Otherwise a watcher there could never get a large revision.
    /// </summary>
    public PlanCalls? Largest { get; set; }

    /// <summary>Where the rows of a piece gather. A plan encodes them before it awaits anything.</summary>
    public ByteWriter MergedRows { get; } = new();

    /// <summary>For a plan that no client waits for, and for what goes on when the client has its answer.</summary>
    public PlanCalls BackgroundCalls() => new(this, Now + (2 * router.Options.LeaderlessMicros));

    /// <summary>False at that time, unless it is completed before. The timer keeps nothing of the plan in memory.</summary>
    public Pending<bool> Until(long micros)
    {
        Pending<bool> pending = new();
        At(micros, () => pending.Complete(false));
        return pending;
    }

    public void At(long micros, Action then)
    {
        _timers.Enqueue(then, (micros, _order++));
        worker.WakeAt(micros);
    }

    public void OnWoken(long now)
    {
        Now = now;
        while (_timers.TryPeek(out _, out var due) && due.At <= now) _timers.Dequeue()();
        if (_timers.TryPeek(out _, out var next)) worker.WakeAt(next.At);
    }
}

/// <summary>The calls that one plan makes through the router. All end by its deadline.</summary>
/// <param name="client">Null for a plan that nobody waits for.</param>
internal sealed class PlanCalls(PlanHost host, long deadlineMicros, KvCall? client = null) : IDisposable
{
    private const long FirstPauseMicros = 1_000;
    private const long LongestPauseMicros = 32_000;

    private long _heldBytes;
    private long _pauseMicros = FirstPauseMicros;
    private bool _isDisposed;

    public PlanHost Host => host;

    public ShardMap Map => host.Router.Map.Current;

    public KnownWatermarks Watermarks => host.Router.Sequence.Watermarks;

    public long DeadlineMicros => deadlineMicros;

    /// <inheritdoc cref="KvCall.Horizon"/>
    public ulong Horizon { get; set; }

    /// <summary>Its write has taken effect. Rights that change now must not keep the answer from the client.</summary>
    public bool HasWritten { get; set; }

    /// <summary>The deadline has passed, or the client has gone.</summary>
    public bool IsOver => host.Now >= deadlineMicros || client is { IsCompleted: true };

    /// <summary>A call that follows its hash through splits.</summary>
    public Pending<KvResponse> Send(KvRequest request, ulong hash) => Send(request, hash, version: 0, at: 0);

    /// <summary>A call that only this shard takes, at this version.</summary>
    /// <param name="at">The revision that a read shows. The known frame must have reached it.</param>
    public Pending<KvResponse> Send(KvRequest request, ShardDescription shard, ulong at = 0) => Send(request, shard.Range.Start, shard.Epoch.Version, at);

    /// <summary>The answers of several shards, asked side by side. Null if one has split, and the plan must divide its work anew.</summary>
    public async Pending<KvResponse[]?> AskAsync(IEnumerable<(KvRequest Request, ShardDescription Shard)> parts, ulong at = 0)
    {
        Pending<KvResponse>[] asked = [.. parts.Select(part => Send(part.Request, part.Shard, at))];
        KvResponse[] answers = new KvResponse[asked.Length];
        for (int i = 0; i < asked.Length; i++) answers[i] = await asked[i];
        if (Array.Find(answers, static answer => answer.Error is not null && !answer.IsMisrouted) is { } failed) throw new PlanFailedException(failed);
        if (Array.Find(answers, static answer => answer.IsMisrouted) is not { } moved) return answers;
        return IsOver ? throw new PlanFailedException(moved) : null;
    }

    /// <summary>The newest revision of the cluster, once that has reached <paramref name="least"/>. With 0 it is linearizable.</summary>
    public async Pending<ulong> NewestRevisionAsync(ulong least = 0)
    {
        if (least != 0 && least <= Watermarks.Newest) return Watermarks.Newest;
        KvResponse frame = await Send(KvRequest.OfNumber(KvOperation.NewestRevision, least), hash: 0);
        return frame.Error is null ? frame.Revision : throw new PlanFailedException(frame);
    }

    /// <summary>Waits twice as long as the last time. False: the plan is over.</summary>
    public Pending<bool> PauseAsync()
    {
        Pending<bool> pause = new();
        host.At(Math.Min(deadlineMicros, host.Now + _pauseMicros), () => pause.Complete(!IsOver));
        _pauseMicros = Math.Min(2 * _pauseMicros, LongestPauseMicros);
        return pause;
    }

    public PlanFailedException Failure(ErrorCode error, string detail, ulong revision = 0) =>
        new(KvResponse.Fail(error, detail, host.Router.NodeName) with { Revision = revision });

    /// <summary>Throws unless all shards can be read together at this revision.</summary>
    public void ExpectShared(ulong revision, ulong newest)
    {
        if (revision > newest) throw Failure(ErrorCode.BadRevision, $"revision {revision} is above {newest}, the newest one", newest);
        if (Watermarks.Since is { } since && revision < since) throw Failure(ErrorCode.RevisionCompacted, ShardAnswers.Compacted(revision, since), newest);
    }

    public void Dispose()
    {
        (host.HeldBytes, _heldBytes, _isDisposed) = (host.HeldBytes - _heldBytes, 0, true);
        if (host.Largest == this) host.Largest = null;
    }

    private Pending<KvResponse> Send(KvRequest request, ulong hash, ulong version, ulong at)
    {
        Pending<KvResponse> answer = new();
        new InternalCall(host.Worker, request, hash, deadlineMicros, OnAnswer)
        {
            PlannedVersion = version,
            ReadRevision = at,
            Horizon = Horizon,
            IsExact = at != 0,
            AuthRevision = request.Operation == KvOperation.Resolve || HasWritten ? null : client?.AuthRevision,
            EndsWithoutLeader = client is { EndsWithoutLeader: true },
        }.Post();
        return answer;

        void OnAnswer(long now, KvResponse response)
        {
            host.Now = now;
            answer.Complete(request.IsWrite || _isDisposed ? response : Hold(response));
        }
    }

    private KvResponse Hold(KvResponse read)
    {
        (long bytes, long limit) = (read.ValueBytes, host.Limits.MaxUntakenAnswerBytes);
        if (host.HeldBytes + bytes > limit && (host.Largest ??= this) == this) limit = Math.Max(limit, Limits.Default.MaxUntakenAnswerBytes);
        if (host.HeldBytes + bytes > limit)
        {
            string detail = $"calls over shards hold {host.HeldBytes} bytes of answers, the limit is {limit}";
            return Failure(ErrorCode.Overloaded, detail).Answer.Over(limit, host.HeldBytes + bytes);
        }

        (host.HeldBytes, _heldBytes) = (host.HeldBytes + bytes, _heldBytes + bytes);
        return read;
    }
}
