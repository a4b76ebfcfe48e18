using RaftKv.Contracts;

namespace RaftKv.Kv;

/// <summary>By what a repeated write is recognised on its user key; default for a write without an idempotency key.</summary>
/// <param name="IdempotencyKey">Unquoted, except at feature level 0.</param>
/// <param name="Item">The position in a batch, else 0.</param>
/// <param name="Fingerprint">Of the whole request.</param>
/// <param name="Spelled">The idempotency key as the request has it.</param>
/// <param name="ShortMillis">The window that it asks for, if that is a short one.</param>
/// <param name="IsWindowUnknown">The entry is of feature level 0. The higher floor, of short windows, counts; the record is long.</param>
internal readonly record struct WriteName(
    WriteId Id, ReadOnlyMemory<byte> Key, ReadOnlyMemory<byte> IdempotencyKey, uint Item, ulong Fingerprint, ReadOnlyMemory<byte> Spelled,
    uint ShortMillis = 0, bool IsWindowUnknown = false, uint KeyAheadMillis = 0)
{
    /// <summary>The encoded request, if its fingerprint at feature level 0 depended on how the idempotency key is spelled.</summary>
    public ReadOnlyMemory<byte> Request { get; init; }

    public bool IsShort => ShortMillis > 0;
}

/// <summary>Why a write is not applied: the record of its first attempt, in either format, or a refusal. Exactly one is set.</summary>
internal sealed record Recollection(ShardRefusal? Refusal = null, WriteRecord? First = null, DedupRecord? OldFirst = null)
{
    public static Recollection Reused { get; } = new(new ShardRefusal(ErrorCode.IdempotencyKeyReused));

    public KvApplied ToWrite(ShardEpoch epoch) =>
        Refusal?.ToWrite(epoch) ?? First?.ReplayWrite(epoch) ?? KvApplied.Replay(OldFirst!, epoch);

    public KvTxnApplied ToTxn(ShardEpoch epoch) =>
        Refusal?.ToTxn(epoch) ?? First?.ReplayTxn(epoch) ?? KvTxnApplied.Replay(OldFirst!, epoch);
}
