using RaftKv.Contracts;

namespace RaftKv.Node.Http;

/// <summary>Ends a request with this error. Nothing of the request was appended to a log, unless its outcome is unknown.</summary>
/// <param name="limit">The limit that refuses the request, if one does. Then <paramref name="actual"/> is there too.</param>
internal sealed class ApiException(ErrorCode error, string detail, long? limit = null, long? actual = null) : Exception(detail)
{
    public ErrorCode Error { get; } = error;

    public long? Limit { get; } = limit;

    public long? Actual { get; } = actual;

    /// <summary>Only for 405: the methods that the path knows.</summary>
    public string? Allow { get; init; }

    /// <summary>Only for shard-busy: the id of the operation that is in the way.</summary>
    public ulong? Operation { get; init; }
}
