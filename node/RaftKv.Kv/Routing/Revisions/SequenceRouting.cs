using RaftKv.Contracts;
using RaftKv.MultiRaft;
using RaftKv.Raft;

namespace RaftKv.Kv;

/// <summary>What the node's part of the controller tells its router of the sequence, and asks it. On the STEP thread.</summary>
public sealed class SequenceRouting
{
    private readonly LiveMap _map;
    private readonly Action<long, KvCall> _resume;

    /// <param name="resume">Routes a call again that has waited for a frame.</param>
    internal SequenceRouting(RouterOptions options, GroupWorker worker, LiveMap map, Action<long, KvCall> resume)
    {
        (_map, _resume) = (map, resume);
        Watermarks = new KnownWatermarks(map, repeatMicros: options.RetryMicros / 2);
        Gate = new RevisionGate(options, worker, Watermarks, OnUpdate);
        Claims = new LockClaims(lifeMicros: options.RetryMicros / 2);
    }

    public ISequencerLink Link { set => Watermarks.Link = value; }

    /// <summary>From any thread.</summary>
    public GateCounts Counts => Gate.Counts;

    internal KnownWatermarks Watermarks { get; }

    internal RevisionGate Gate { get; }

    internal LockClaims Claims { get; }

    /// <summary>When the sequencer last answered this node.</summary>
    internal long AnsweredAt { get; private set; }

    internal ICrossShardCalls? CrossShard { get; set; }

    /// <summary>Some call has needed the sequencer since it was last asked.</summary>
    public bool IsNeeded => Gate.HasCalls;

    /// <inheritdoc cref="KnownWatermarks.Newest"/>
    public ulong Newest => Watermarks.Newest;

    /// <summary>No number up to <see cref="Newest"/> that was given for this hash is higher.</summary>
    public ulong WatermarkOf(ulong hash) => Watermarks.WatermarkOf(_map.Current.ByHash(hash));

    /// <summary>For how long the sequencer has owed this node an answer, in µs.</summary>
    public long WaitedMicros(long now) => Gate.WaitedMicros(now);

    public void OnAnswer(long now, RevisionAnswer answer)
    {
        AnsweredAt = now;
        OnUpdate(now, answer.Update);
        Gate.OnAnswer(now, answer);
    }

    public void OnUpdate(long now, WatermarkUpdate update)
    {
        foreach (KvCall call in Watermarks.Take(update)) OnUpdate(now, call);
    }

    /// <summary>The shard's leader here takes no new transactions over shards until then, so that it can split.</summary>
    public void Close(GroupId shard, long untilMicros) => Claims.Close(shard, untilMicros);

    /// <summary>True: the call waits for a frame, and is routed again when it has one.</summary>
    internal bool TryAwaitRevision(KvCall call)
    {
        if (call.ReadRevision != 0 || !(call.NeedsReadRevision || call.Operation == KvOperation.NewestRevision)) return false;
        if (call.AwaitsFrame) return true;
        call.AwaitsFrame = true;
        if (call.Operation == KvOperation.NewestRevision && KvRequest.NumberOf(KvRequest.Decode(call.Request)) is > 0 and var revision)
        {
            if (revision > Watermarks.Newest) Watermarks.Await(call, revision);
            else (call.ReadRevision, call.AwaitsFrame) = (Watermarks.Newest, false);
        }
        else
        {
            Gate.AddRead(call);
        }

        return call.AwaitsFrame;
    }

    /// <summary>What a replica must have reached to serve a call that has its frame.</summary>
    internal ReadBarrier BarrierFor(KvCall call, ShardDescription shard) =>
        new(Math.Min(Math.Max(call.ReadRevision, call.Horizon), Watermarks.WatermarkOf(shard)), call.ReadRevision, call.IsExact);

    /// <summary>A sequencer that has not seen the adoption end gives no frame. The call then asks again.</summary>
    private void OnUpdate(long now, KvCall call)
    {
        if (call is { HasDroppedReadRevision: true, AwaitsFrame: false }) return;
        (call.ReadRevision, call.AwaitsFrame, call.HasAskedSequencer) = (call.ReadRevision != 0 ? call.ReadRevision : Watermarks.Newest, false, true);
        _resume(now, call);
    }
}
