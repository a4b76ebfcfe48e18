using RaftKv.Kv;
using RaftKv.MultiRaft.Ports;
using RaftKv.MultiRaft.Wire;

namespace RaftKv.Controller;

/// <summary>The state machine of shard 0. Owned by APPLY.</summary>
/// <remarks>
/// The state lives in memory. It is written to the store only when the store is to be flushed: until then the raft log holds it.
/// <code>
/// row 01: format u8 (128) | applied u64 | applied term u64 | conf version u64 | configuration | state (see StateCodec)
/// </code>
/// </remarks>
public sealed class ControllerMachine : IStateMachine
{
    /// <summary>Far from the formats of a shard's meta row, which has the same key: neither store is taken for the other.</summary>
    private const byte Format = 128;

    private readonly IOrderedStore _store;
    private volatile Row _row;

    /// <summary>Throws <see cref="StoreDamagedException"/>.</summary>
    public ControllerMachine(IOrderedStore store)
    {
        _store = store;
        _row = Parse(store.Get(Key));
    }

    /// <summary>From any thread.</summary>
    public ClusterState State => _row.State;

    /// <summary>From any thread.</summary>
    public AppliedMembers Members => _row.Members;

    public LogIndex Applied => _row.Applied;

    public Term AppliedTerm => _row.Term;

    public Configuration Configuration => Members.Configuration;

    public (ulong Version, ulong ConfVersion) EpochNumbers => (Members.Epoch.Version, Members.Epoch.ConfVersion);

    public LogIndex FlushedApplied => Parse(_store.GetPersisted(Key)).Applied;

    public byte FeatureLevel => MultiRaft.FeatureLevel.WithEtcd;

    public ulong TimeMillis => 0;

    public ulong? NextDeadlineMillis => null;

    public ulong? NextCompactionMillis => null;

    public ReadOnlyMemory<byte> DeadlineCommand => default;

    private static ReadOnlySpan<byte> Key => [1];

    /// <summary>Fills a new store with the initial state, flushed.</summary>
    public static void Initialise(IOrderedStore store, ClusterState initial)
    {
        ShardRecord own = initial.Shards[GroupId.Controller];
        Put(store, new Row(ShardMeta.BirthIndex, ShardMeta.BirthTerm, new AppliedMembers(own.Epoch, own.Members), initial));
        store.Flush();
    }

    public void Begin()
    {
    }

    /// <returns>For a change, whether it took effect.</returns>
    public object? Apply(in Entry entry, bool wantsResult)
    {
        Row row = _row with { Applied = entry.Index, Term = entry.Term };
        ShardEpoch next = Members.Epoch with { ConfVersion = Members.Epoch.ConfVersion + 1 };
        _row = entry.Kind switch
        {
            EntryKind.NoOp => row,
            EntryKind.Configuration => row with { Members = new AppliedMembers(next, Configuration.Parse(entry.Payload.Span, out _)) },
            EntryKind.Command => row with { State = Changed(entry) },
            _ => throw new InvariantViolatedException($"shard 0: the entry at {entry.Index} is of kind {entry.Kind}"),
        };
        return State.Number == entry.Index.Value;
    }

    public void Commit()
    {
    }

    public void BeginFlush()
    {
        Put(_store, _row);
        _store.BeginFlush();
    }

    public ICheckpoint CreateCheckpoint() => _store.CreateCheckpoint();

    public void Dispose() => _store.Dispose();

    private ClusterState Changed(in Entry entry)
    {
        ByteReader reader = new(entry.Payload);
        ClusterChange change = StateCodec.ReadChange(ref reader);
        bool isCurrent = change.Basis == State.Number;
#if MUTANTS
        isCurrent |= Mutants.On(Mutant.DecisionOnOldStateApplied);
#endif
        return isCurrent ? State.With(change, entry.Index.Value) : State;
    }

    private static void Put(IOrderedStore store, Row row)
    {
        ByteWriter writer = new();
        writer.U8(Format);
        writer.U64(row.Applied.Value);
        writer.U64(row.Term.Value);
        writer.U64(row.Members.Epoch.ConfVersion);
        ConfigurationCodec.Write(writer, row.Members.Configuration);
        StateCodec.Write(writer, row.State);
        WriteBatch batch = new();
        batch.Put(Key, writer.Written);
        store.Write(batch);
    }

    private static Row Parse(byte[]? bytes)
    {
        try
        {
            ByteReader reader = new(bytes ?? throw new MalformedException("it is missing"));
            byte format = reader.U8();
            if (format != Format) throw new MalformedException($"format {format}, this build knows {Format}");
            return new Row(
                new LogIndex(reader.U64()),
                new Term(reader.U64()),
                new AppliedMembers(new ShardEpoch(1, reader.U64()), ConfigurationCodec.Read(ref reader)),
                StateCodec.ReadState(ref reader));
        }
        catch (MalformedException malformed)
        {
            throw new StoreDamagedException($"shard 0: the row with the cluster's state: {malformed.Message}", malformed);
        }
    }

    private sealed record Row(LogIndex Applied, Term Term, AppliedMembers Members, ClusterState State);
}
