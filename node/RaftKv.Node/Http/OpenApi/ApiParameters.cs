using RaftKv.Contracts;

namespace RaftKv.Node.Http;

/// <summary>The parameters and headers that several operations share, and the words to describe others.</summary>
internal static class ApiParameters
{
    public const string Text = """{"type":"string"}""";
    public const string Flag = """{"type":"boolean","default":false}""";
    public const string Whole = """{"type":"integer","format":"int64","minimum":0}""";
    public const string Positive = """{"type":"integer","format":"int64","minimum":1}""";
    private const string HexId = """{"type":"string","pattern":"^[0-9a-fA-F]{1,16}$"}""";

    public static readonly ApiParameter Key = InPath("key", Text, "Any bytes, percent-encoded.");
    public static readonly ApiParameter Key64 = Query("key64", Text, "The key in base64url.") with { IsRequired = true };
    public static readonly ApiParameter LeaseId = InPath("id", HexId, "The lease.");
    public static readonly ApiParameter LockName = InPath("name", Text, "Any bytes. On several shards with revisions=shard it needs the {tag} of its lease.");
    public static readonly ApiParameter NodeName = InPath("name", Text, "The node.");
    public static readonly ApiParameter UserName = InPath("name", Text, "The user.");
    public static readonly ApiParameter RoleName = InPath("name", Text, "The role.");
    public static readonly ApiParameter KeyId = InPath("id", Text, "The SHA-256 of the certificate's public key, in hex.");
    public static readonly ApiParameter ShardId = InPath("id", Whole, "The shard.");
    public static readonly ApiParameter OperationId = InPath("id", Positive, "The operation.");
    public static readonly ApiParameter Contender = Query("lease", HexId, "The contender's lease.") with { IsRequired = true };
    public static readonly ApiParameter Token = Query("token", Positive, "Only if the lease still holds with this token.");
    public static readonly ApiParameter Observe = Query("observe", Flag, "Answer with the events held, vacant and canceled.");
    public static readonly ApiParameter Fence = Header("RaftKv-Fence", Text, "Only while the lock that gave this fence is held.");
    public static readonly ApiParameter Tag = Header("RaftKv-Tag", Text, "The lease's tag. An id that a node has made needs none.");
    public static readonly ApiParameter ETag = Header("ETag", Text, "For If-Match and If-None-Match. Of a key: its revision in quotes.");
    public static readonly ApiParameter IfNoneMatch = Header("If-None-Match", Text, "* or ETags, none of which may match.");
    public static readonly ApiParameter[] Conditions = [Header("If-Match", Text, "* or ETags, one of which must match."), IfNoneMatch];

    public static readonly ApiParameter ExpectedCluster =
        Header(ClusterIdentity.Header, Text, "Fail with cluster-replaced unless this is the cluster that gave this identity.");

    public static readonly ApiParameter AnsweringCluster =
        Header(ClusterIdentity.Header, Text, "Of a list or a watch: the cluster's identity. Send it back when you resume.");

    public static readonly ApiParameter Patience =
        Query("wait", """{"type":"number","minimum":0,"maximum":86400}""", "Seconds to wait for others. Without it there is no end.");

    public static readonly ApiParameter Deadline =
        Header("RaftKv-Timeout", Between(1, Limits.Default.MaxDeadlineMillis), "Milliseconds to wait for the cluster.");

    public static readonly ApiParameter[] OfWrite =
    [
        Header("Idempotency-Key", Text, "Names the write, so that a repetition is not applied again. Best a UUIDv7."),
        Header("RaftKv-Idempotency-Window", Between(1_000, Limits.Default.IdempotencyWindowMillis), "Milliseconds to keep the result."),
        Fence,
    ];

    public static readonly ApiParameter[] OfPut =
    [
        Query("ttl", Between(1, Limits.Default.MaxTtlSeconds), "Delete the key after so many seconds."),
        Query("lease", HexId, "Delete the key when this lease ends. Not with ttl."),
        .. Conditions,
        .. OfWrite,
    ];

    public static readonly ApiParameter[] OfGet =
    [
        Query("consistency", OneOf("linearizable", "lease", "stale"), "Of a read of one key, or of a list. By default linearizable."),
        Query("revision", Positive, "Read one key as it was at this revision."),
        .. Conditions,
    ];

    public static readonly ApiParameter[] OfRange =
    [
        Query("prefix", Text, "Only keys that begin with these bytes."),
        Query("start", Text, "Only keys from this one on."),
        Query("end", Text, "Only keys below this one."),
    ];

    public static readonly ApiParameter[] Position =
    [
        Header("RaftKv-Node", Text, "The node that served the request."),
        Header("RaftKv-Shard", Whole, "The shard."),
        Header("RaftKv-Epoch", Text, "The shard's version.confVersion."),
        Header("RaftKv-Term", Whole, "The term of the log entry."),
        Header("RaftKv-Index", Whole, "The log entry of a write, or the last one applied before a read."),
        Header("RaftKv-Revision", Whole, "Of the write, or of the value."),
    ];

    public static readonly ApiParameter[] AfterWrite =
    [
        .. Position,
        Header("RaftKv-Prev-Revision", Whole, "Of the value that a put or delete has replaced; 0 if there was none."),
        Header("Idempotency-Replayed", Flag, "This is the result of an earlier attempt."),
    ];

    public static readonly ApiParameter[] AfterGet =
    [
        .. Position,
        ETag,
        Header("RaftKv-Created", Whole, "The revision at which the key was created."),
        Header("RaftKv-Version", Whole, "Its writes since then."),
        Header("RaftKv-Ttl", Whole, "The seconds that are left, if it has a ttl."),
        Header("RaftKv-Lease", HexId, "Its lease, if it has one."),
        Header("RaftKv-Consistency", Text, "The consistency that the read got."),
        Header("RaftKv-Age-Ms", Text, "Of a stale read: a number, or unknown."),
    ];

    public static ApiParameter Query(string name, string schema, string description) => new("query", name, schema, description);

    public static ApiParameter Header(string name, string schema, string description) => new("header", name, schema, description);

    public static string Between(long least, long most) =>
        $$"""{"type":"integer","format":"int64","minimum":{{least}},"maximum":{{most}}}""";

    public static string OneOf(params string[] words) => $$"""{"type":"string","enum":["{{string.Join("\",\"", words)}}"]}""";

    private static ApiParameter InPath(string name, string schema, string description) => new("path", name, schema, description, true);
}
