using RaftKv.Contracts;
using RaftKv.Raft;

namespace RaftKv.Kv;

/// <summary>
/// The last measured free space on the disk that holds the log and the stores, and the floor below which puts are refused. The node posts
/// it to STEP, where <see cref="RequestRunner"/> applies it to the shards that this node leads.
/// </summary>
public sealed record DiskSpace(long FreeBytes, long FloorBytes)
{
    /// <summary>This value applies until the disk is first measured.</summary>
    public static DiskSpace Plenty { get; } = new(long.MaxValue, 0);

    /// <summary>Deletes, expiry and membership changes continue below the floor, because they free space or need very little.</summary>
    public bool TakesPuts => FreeBytes >= FloorBytes;

    /// <summary>Returns the error with which the shard's leader refuses a put.</summary>
    public KvResponse Refusal(string node, GroupId group)
    {
        string detail = $"node {node}, which leads shard {group.Value}, has {FreeBytes} bytes of disk free, "
            + $"and takes no puts below {FloorBytes}; deletes go on";
        return KvResponse.Fail(ErrorCode.OutOfSpace, detail, node, group).Over(FloorBytes, FreeBytes);
    }
}
