using RaftKv.Contracts;

namespace RaftKv.Kv;

/// <summary>The first two stages of one transaction: judge, and plan. <see cref="ShardTransactions"/> has the third: write.</summary>
/// <remarks>Invariant: a planner writes nothing, so a refusal leaves no trace. Each stage checks only the state that it sees.</remarks>
internal abstract class TxnPlanner(ShardBatch shard, VersionStore versions, ShardLeases leases)
{
    public TxnWrites Writes { get; protected set; } = new();

    /// <summary>The votes have been counted. It plans only the writes of this shard, and refuses nothing.</summary>
    public bool IsDecided { get; init; }

    /// <summary>The first refusal that a stage has met.</summary>
    public ShardRefusal? Refusal { get; protected set; }

    protected ShardBatch Shard => shard;

    protected VersionStore Versions => versions;

    protected ShardLeases Leases => leases;

    /// <summary>The rules of feature level 2 hold. They always do for a read, because no other replica must reach its result.</summary>
    protected bool IsBudgeted => shard.Meta.HasBudget || !shard.IsApplying;

    /// <summary>Null if the budget covers what was read so far, and the planned writes.</summary>
    protected LimitExceeded? ExceededBudget => IsBudgeted && !IsDecided ? shard.Work.ExceededBy(Writes.Bytes) : null;

    /// <summary>Returns the path: whether the comparisons hold, for the transaction and each nested one reached, in order.</summary>
    public abstract List<bool> Judge();

    /// <summary>Follows a path, and makes the answer and the writes for this revision.</summary>
    public abstract void Plan(List<bool> path, ulong revision);

    /// <summary>In place of both stages, for this shard's part of a cross-shard transaction.</summary>
    /// <param name="withOperations">False: only the comparisons are wanted.</param>
    public abstract Vote MakeVote(bool withOperations);

    protected void Refuse(LimitExceeded? exceeded) => Refusal ??= exceeded is null || IsDecided ? null : new(ErrorCode.BatchTooLarge, exceeded);

    /// <summary>Reads a value, and counts it against the budget.</summary>
    protected ReadOnlySpan<byte> CountedValue(ReadOnlySpan<byte> key, scoped in KeyVersion version)
    {
        ReadOnlySpan<byte> value = versions.ValueOf(key, version);
        shard.Work.OnRead(value.Length);
        return value;
    }
}
