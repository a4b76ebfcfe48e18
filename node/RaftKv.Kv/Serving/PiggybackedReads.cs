using System.Collections.Immutable;
using RaftKv.MultiRaft;
using RaftKv.MultiRaft.Ports;
using RaftKv.MultiRaft.Wire;

namespace RaftKv.Kv;

/// <summary>Reads the <see cref="Piggyback"/> shards of one range request. STEP creates it, and APPLY serves it.</summary>
internal sealed class PiggybackedReads
{
    /// <summary>No further shard is read after this many keys or bytes, so that one request cannot hold up writes for long.</summary>
    private const int MaxScannedKeys = Applier.MaxScannedKeys;
    private const int MaxBytes = 256 * Contracts.Limits.Kibi;

    private readonly ServingContext _context;
    private readonly KvListRequest _list;
    private readonly ReplicaStore[] _stores;

    private PiggybackedReads(ServingContext context, KvListRequest list, ReplicaStore[] stores) =>
        (_context, _list, _stores) = (context, list, stores);

    public long ScannedKeys { get; private set; }

    /// <summary>Finds this node's replicas of the request's piggybacked shards. Returns null if the request names none.</summary>
    public static PiggybackedReads? Begin(long now, ServingContext context, ReadOnlyMemory<byte> request)
    {
        KvListRequest list = KvListRequest.Decode(KvRequest.Decode(request).Value);
        ImmutableArray<Piggyback> shards = list.Piggybacks;
        if (shards.IsEmpty) return null;
        ReplicaStore[] stores = new ReplicaStore[shards.Length];
        for (int i = 0; i < stores.Length; i++)
        {
            if (!RequestRunner.HasState(context.Worker.Find(shards[i].Group))) continue;
            stores[i] = context.Worker.StoreToRead(now, shards[i].Group);
            context.Load.Count(shards[i].Group, KvOperation.EtcdList, request);
        }

        return new PiggybackedReads(context, list, stores);
    }

    /// <summary>Adds the pages of the piggybacked shards to the response of the shard that the request was addressed to.</summary>
    public KvResponse AddTo(KvResponse response, in KvRequest read, ulong readRevision)
    {
        ByteWriter answers = _context.PiggybackedPages;
        answers.Clear();
        for (int i = 0; i < _stores.Length && ScannedKeys < MaxScannedKeys && answers.Length < MaxBytes; i++)
        {
            _context.EtcdRows.Clear();
            KvListChunk? chunk = TryRead(_stores[i], _list.Piggybacks[i], read, readRevision);
            Piggyback.WriteAnswer(answers, chunk, _context.EtcdRows.Written);
        }

        return response with { Items = [new KvResponse { Value = EtcdPiece.CopyToRented(answers.Written) }] };
    }

    /// <summary>
    /// Returns null wherever a request of its own would wait or fail. The sender then makes that request, and learns the reason.
    /// </summary>
    private KvListChunk? TryRead(ReplicaStore store, Piggyback shard, in KvRequest read, ulong readRevision)
    {
        if (store.BeginRead() is not KvStateMachine state) return null;
        bool hasSplit = state.Meta.Epoch.Version > shard.Version;
        bool isCompacted = readRevision < state.Meta.CompactRevision;
        ReadBarrier barrier = new(shard.Watermark, readRevision, IsExact: true);
#if MUTANTS
        hasSplit &= !Raft.Mutants.On(Raft.Mutant.PiggybackIgnoresSplit);
        isCompacted &= !Raft.Mutants.On(Raft.Mutant.PiggybackIgnoresCompaction);
        if (Raft.Mutants.On(Raft.Mutant.PiggybackIgnoresWatermark)) barrier = barrier with { Watermark = 0 };
#endif
        if (hasSplit || isCompacted) return null;
        long before = state.ScannedKeys;
        try
        {
            ReadPoint point = default;
            if (!state.TryBeginRead(ref point, read, barrier, shard.Version, out _)) return null;

            // The sender asks all the missing shards at once, so their rows are then loaded in parallel.
            bool isOnDisk = _context.Worker.Prefetcher.Serves(state) && state.Prefetch.Plan(_list).Count > 0;
            return isOnDisk ? null : state.List(_list, _context.EtcdRows);
        }
        catch (StoreDamagedException damage)
        {
            store.OnDamaged(damage);
            return null;
        }
        finally
        {
            state.EndRead();
            ScannedKeys += 1 + state.ScannedKeys - before;
        }
    }
}
