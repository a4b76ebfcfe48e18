using System.Text;
using System.Text.Unicode;
using RaftKv.Contracts;
using RaftKv.Controller;
using RaftKv.Kv;

namespace RaftKv.Node.Calls;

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

    /// <summary>How long a rate-limited user must wait, if that is known.</summary>
    public long? RetryAfterSeconds { get; init; }

    /// <summary>The kind of an access refusal, by which the etcd API chooses its error message.</summary>
    public AccessRefusal Refusal { get; init; }

    /// <summary>Chooses etcd's error for a refused change of members.</summary>
    public MemberRefusal MemberRefusal { get; init; }

    /// <summary>Returns the exception for a result that has an error.</summary>
    public static ApiException Of(CommandResult failed) =>
        new(failed.Error!, failed.Detail) { Operation = failed.Operation?.Id, MemberRefusal = failed.MemberRefusal };

    public static ApiException Of(AccessRefusedException refused) => new(refused.Error, refused.Message) { Refusal = refused.Refusal };

    /// <summary>Refuses a feature that needs a later cluster version.</summary>
    public static ApiException TooEarly(ClusterState state, string feature) => new(ErrorCode.UpgradeUnfinished, state.WhyTooEarly(feature));

    public static KvResponse ThrowIfFailed(KvResponse answer) =>
        answer.Error is { } error ? throw new ApiException(error, answer.Detail, answer.Exceeded?.Limit, answer.Exceeded?.Actual) : answer;

    /// <param name="place">A prefix for the error's detail.</param>
    public static void ThrowIf(KeyRefusal? refusal, string place = "")
    {
        if (refusal is not null)
            throw new ApiException(refusal.Error, place + refusal.Detail, refusal.Limit, refusal.Actual);
    }

    /// <summary>How the detail of an error shows a key or value: as text if it is UTF-8, otherwise as base64.</summary>
    public static string Show(ReadOnlySpan<byte> bytes) =>
        Utf8.IsValid(bytes) ? $"'{Encoding.UTF8.GetString(bytes)}'" : $"{Convert.ToBase64String(bytes)} (base64)";
}
