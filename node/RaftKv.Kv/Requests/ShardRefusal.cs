using RaftKv.Contracts;

namespace RaftKv.Kv;

/// <summary>What a limit of the state machine counts. Several limits share one error code. The numbers are in log entries.</summary>
public enum LimitKind : byte
{
    /// <summary>Keys and values in one answer.</summary>
    AnswerBytes,

    /// <summary>What one transaction reads and writes in the store.</summary>
    StoreBytes,

    /// <summary>Keys that the ranges of one transaction look at.</summary>
    RangeKeys,
    Leases,
    LeaseKeys,

    /// <summary>What the end of one lease would read and write in the store.</summary>
    LeaseEndBytes,
    IdempotencyRecords,
    IdempotencyBytes,

    /// <summary>How far the time in an idempotency key is ahead.</summary>
    KeyAheadMillis,
}

/// <summary>The limit that refused something, and the actual value.</summary>
public sealed record LimitExceeded(LimitKind Kind, long Limit, long Actual);

/// <summary>Why a shard has done nothing, and the limit if one was the cause.</summary>
internal sealed record ShardRefusal(ErrorCode Error, LimitExceeded? Exceeded = null)
{
    /// <summary>Null if one answer may have so many bytes.</summary>
    public static ShardRefusal? OfAnswer(long bytes, Limits limits) =>
        bytes > limits.MaxBatchBytes ? new(ErrorCode.BatchTooLarge, new(LimitKind.AnswerBytes, limits.MaxBatchBytes, bytes)) : null;
}
