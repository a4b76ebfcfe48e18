using RaftKv.Contracts;
using RaftKv.Contracts.Admin;
using RaftKv.Node.Native;
using RaftKv.Node.Security;

namespace RaftKv.Node.Calls;

/// <summary>What a user with limits has used at this node, since those were set. Any thread. Hot path.</summary>
internal sealed class Usage(string user, UserLimits limits)
{
    private readonly Rate _reads = new(), _writes = new(), _bytes = new();

    public UserLimits Limits => limits;

    /// <summary>Throws <see cref="ApiException"/> while the user is in debt.</summary>
    public void Admit(int reads, int writes)
    {
        long now = BootClock.NowMicros;
        if (reads > 0 && !_reads.HasRoom(now)) throw Over(limits.Reads, "reads");
        if (writes > 0 && !_writes.HasRoom(now)) throw Over(limits.Writes, "writes");
        if (!_bytes.HasRoom(now)) throw Over(limits.Bytes, "bytes");
        _reads.Take(now, reads, limits.Reads);
        _writes.Take(now, writes, limits.Writes);
    }

    /// <summary>What a call has turned out to cost.</summary>
    public void OnServed(long bytes, long listedKeys = 0)
    {
        long now = BootClock.NowMicros;
        _bytes.Take(now, bytes, limits.Bytes);
        _reads.Take(now, listedKeys, limits.Reads);
    }

    private ApiException Over(long limit, string what) => new(ErrorCode.RateLimited, $"the user '{user}' has used up the limit of {limit} {what} a second at this node");
}
