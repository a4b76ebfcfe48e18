using System.Globalization;
using RaftKv.Contracts;

namespace RaftKv.Node.Options;

/// <summary>
/// One option: <c>--name</c>, <c>RAFTKV_NAME</c>, and <c>"name"</c> in the JSON file. --help and docs/reference/options.md are made of
/// this.
/// </summary>
/// <param name="ValueName">What --help shows in place of a value.</param>
/// <param name="Default">The default as one would write it on the command line, or in words. Null if the option must be given.</param>
/// <param name="Range">The possible values. Null if <paramref name="ValueName"/> is clear enough.</param>
/// <param name="Purpose">Whole sentences.</param>
internal sealed record OptionName(string Name, string ValueName, string? Default, string? Range, string Purpose)
{
    public string Flag => "--" + Name;

    public string Variable => "RAFTKV_" + Name.ToUpperInvariant().Replace('-', '_');

    /// <summary>For --help.</summary>
    public string Description => string.Join(' ', ((string?[])[Purpose, Range is null ? null : $"Takes {Range}.", Default is null ? null : $"Default {Default}."]).OfType<string>());

    /// <summary>The limits of a number, both included.</summary>
    public (long Min, long Max) Bounds { get; private init; }

    public static OptionName Number(string name, string unit, long byDefault, long min, long max, string purpose) =>
        new(name, unit, Text(byDefault), max == long.MaxValue ? $"{Text(min)} or more" : $"{Text(min)} to {Text(max)}", purpose) { Bounds = (min, max) };

    /// <summary>Its number may have a unit, as in 2MiB.</summary>
    public bool IsSize => ValueName == "BYTES";

    private static string Text(long number) => number.ToString(CultureInfo.InvariantCulture);
}

/// <summary>All options, in the order in which --help shows them.</summary>
internal static class OptionTable
{
    private const long Kibi = Limits.Kibi;
    private const long Mebi = Limits.Mebi;
    private const long Gibi = Limits.Gibi;

    public static readonly OptionName Name = new(
        "name", "NAME", null, $"1 to {NodeIdentity.MaxNameChars} letters, digits, '.', '_' and '-'; the first is a letter or digit", "This node's name in its cluster. It never changes.");
    public static readonly OptionName DataDirectory = new("data-dir", "DIR", null, null, "The directory that holds all of the node's data. The node creates it if it is missing.");
    public static readonly OptionName ListenClient = new("listen-client", "IP:PORT", "127.0.0.1:2379", null, "The port for clients. It speaks HTTP/1.1 and HTTP/2.");
    public static readonly OptionName ListenPeer = new("listen-peer", "IP:PORT", "127.0.0.1:2380", null, "The port for the other nodes.");
    public static readonly OptionName AdvertiseClient = new("advertise-client", "URL", "the address of --listen-client", null, "The URL under which clients reach this node. Set it when the node listens on all addresses or behind a port mapping.");
    public static readonly OptionName AdvertisePeer = new(
        "advertise-peer", "HOST:PORT", "its entry in --initial-cluster, or else --listen-peer", null,
        "Where the other nodes reach this one. After a restart with another address they find it there.");
    public static readonly OptionName TlsDirectory = new(
        "tls-dir", "DIR", "none", null,
        "A folder with ca.crt, tls.crt and tls.key, as `shardctl cert` makes it. Both ports then speak only TLS, and the other side needs a "
        + "certificate. The node reads the files again every five seconds.");
    public static readonly OptionName ClientTlsDirectory = new("client-tls-dir", "DIR", "that of --tls-dir", null, "Such a folder for the client port alone.");
    public static readonly OptionName CertificateFile = new("cert-file", "FILE", "tls.crt of that folder", null, "The certificate of the client port, followed by its intermediates.");
    public static readonly OptionName KeyFile = new("key-file", "FILE", "tls.key of that folder", null, "The key of that certificate.");
    public static readonly OptionName AuthorityFile = new("trusted-ca-file", "FILE", "ca.crt of that folder", null, "The CAs of the clients' certificates.");
    public static readonly OptionName ClientCertAuth = new(
        "client-cert-auth", "true|false", "false", null,
        "Whether a client needs a certificate even if it sends a password or a token. Probes need none. The flag alone means true.");
    public static readonly OptionName OidcAuthorityFile = new(
        "oidc-ca-file", "FILE", "the CAs of this machine", null, "The CAs that the OIDC issuer's certificate is checked against.");
    public static readonly OptionName OidcTokenFile = new(
        "oidc-token-file", "FILE", "none", null,
        "A bearer token for reading the OIDC issuer's keys. The node sends it only to servers with a certificate from --oidc-ca-file.");
    public static readonly OptionName AuditLog = new("audit-log", "FILE", "none", null, "Gets a JSON line for each login, refusal and change of rights or of the cluster.");
    public static readonly OptionName TokenLife = OptionName.Number("token-ttl", "SECONDS", 3_600, 1, 30 * 86_400, "How long the tokens last that this node makes.");
    public static readonly OptionName AllowInsecure = new(
        "allow-insecure", "NAME,…", "none", "plain-clients, plain-peers, anonymous, empty-passwords and weak-signatures",
        "Exceptions for a migration: a port also takes plain text, clients need no certificate, a password may be empty, "
        + "or certificates may be signed with MD5 or SHA-1.");
    public static readonly OptionName AllowOrigin = new(
        "allow-origin", "ORIGIN,…", "none", "origins such as https://app.example.com:8443, without wildcards",
        "Other sites whose pages may use the API from a browser. The node refuses a change whose Origin is neither listed nor its own.");

    public static readonly OptionName InitialCluster = new(
        "initial-cluster", "NAME=HOST:PORT,…", "the founders of the last start", null,
        "The founders of a new cluster with their peer addresses, this node included. Later, "
        + "and beside --join, it only hints at addresses.");
    public static readonly OptionName WaitForFounders = new(
        "wait-for-founders", "true|false", "false", null,
        "Whether a node with an empty directory founds the cluster only when all founders answer and are empty too. "
        + "Then founders that have lost their disks cannot serve an empty store. Set it on all founders.");
    public static readonly OptionName Join = new(
        "join", "HOST:PORT,…", "none", null,
        "Peer addresses of members of a running cluster. A node with an empty directory joins through any of them. A member ignores it. "
        + "A name with several addresses stands for all of them.");
    public static readonly OptionName MayFound = new(
        "may-found", "true|false", "false", null,
        "Lets all nodes have the same --initial-cluster and --join for ever. The founders found the cluster if they and all nodes of --join "
        + "answer and are empty. Once a cluster runs, a node with an empty directory joins it.");
    public static readonly OptionName Rejoin = new(
        "rejoin", "true|false", "false", null,
        "Whether a node that was removed from its cluster deletes its data at its next start, and joins again by --join.");
    public static readonly OptionName StopDelay = OptionName.Number(
        "stop-delay-ms", "MS", 0, 0, 600_000,
        "For how long a node serves on after SIGTERM. Meanwhile it is not ready, and closes each connection with its next answer, so clients move away.");
    public static readonly OptionName Zone = new(
        "zone", "NAME", "a zone of its own", "the same characters as --name",
        "Nodes of one zone may fail together. The replicas of a shard are spread over zones.");
    public static readonly OptionName InitialShards = OptionName.Number("initial-shards", "N", 8, 1, 4096, "The number of shards of a new cluster. Only the first start reads it.");
    public static readonly OptionName Replicas = new("replicas", "N", "3, or the number of nodes if there are fewer", "1 to the number of nodes", "How many nodes hold a copy of each shard. Only the first start reads it.");
    public static readonly OptionName Revisions = new(
        "revisions", "SCOPE", "cluster", "cluster or shard",
        "With cluster, all shards share one sequence of revisions: calls may span shards, and writes need the controller's leader. "
        + "With shard, each counts by itself. Only the first start reads it. It must be alike on all founders.");
    public static readonly OptionName LeaseReads = new(
        "lease-reads", "true|false", "false", null,
        "Whether reads with ?consistency=lease may rely on the nodes' clocks running at nearly the same rate. Only the first start reads it. It must be alike on all nodes, and so must their election timeouts.");
    public static readonly OptionName ClusterToken = new("cluster-token", "TEXT", "none", null, "Tells apart two clusters whose members have the same names. Only the first start needs it; later starts check it if it is given.");
    public static readonly OptionName TickMillis = OptionName.Number("tick-ms", "MS", 50, 1, 10_000, "How often the node looks at its timers. At most --heartbeat-ms.");
    public static readonly OptionName HeartbeatMillis = OptionName.Number("heartbeat-ms", "MS", 100, 1, 60_000, "How often a leader sends heartbeats. At most half of --election-timeout-ms.");
    public static readonly OptionName ElectionTimeoutMillis = OptionName.Number("election-timeout-ms", "MS", 500, 10, 600_000, "A follower that hears nothing of its leader for one to two times this long begins an election.");
    public static readonly OptionName ElectionPriority = OptionName.Number("election-priority", "N", 10, 0, 10, "For each step below 10 this node waits one more election timeout before it begins an election. So nodes with a higher priority lead where they can.");
    public static readonly OptionName DiskStallTimeoutMillis = OptionName.Number("disk-stall-timeout", "MS", 600, 10, 20_000, "If a write of the raft log takes more milliseconds than this, the node gives its leaderships to others.");
    public static readonly OptionName TimeScalePercent = OptionName.Number("time-scale-percent", "N", 100, 10, 10_000, "Multiplies the times above, and those that follow from them. Must be alike on all nodes. Raise it on slow networks.");
    public static readonly OptionName MaxInflightBytes = OptionName.Number("max-inflight-bytes", "BYTES", 8 * Mebi, 64 * Kibi, 64 * Mebi, "How many bytes of one shard's log may be on their way to one follower. The default shrinks with little memory.");
    public static readonly OptionName SegmentBytes = OptionName.Number("segment-bytes", "BYTES", 64 * Mebi, 64 * Kibi, Gibi, "The size of a file of the raft log.");
    public static readonly OptionName SnapshotEntries = OptionName.Number("snapshot-entries", "N", 100_000, 1, 1_000_000_000, "A shard's log is cut when it has more applied entries than this.");
    public static readonly OptionName SnapshotBytes = OptionName.Number("snapshot-bytes", "BYTES", 64 * Mebi, 64 * Kibi, 1024 * Gibi, "A shard's log is cut when it has more bytes than this.");
    public static readonly OptionName CatchUpEntries = OptionName.Number("catch-up-entries", "N", 10_000, 0, 1_000_000_000, "How many entries a cut leaves, so that followers a little behind need no snapshot. It never leaves more than half of them.");
    public static readonly OptionName MaxValueBytes = OptionName.Number("max-value-bytes", "BYTES", Limits.Default.MaxValueBytes, 1, Limits.MaxValueBytesCeiling, "The largest value that a client may store. Like every size, it may have a unit: 2MiB.");
    public static readonly OptionName MaxRequestBytes = OptionName.Number(
        "max-request-bytes", "BYTES", Limits.Default.MaxEtcdRequestBytes, 1, 10 * Mebi,
        "The largest request of etcd's API, as in etcd. The upper bound is the most that etcd recommends.");
    public static readonly OptionName MaxConnections = OptionName.Number("max-connections", "N", Limits.Default.MaxConnections, 1, 1_000_000, "How many connections clients may have open at once. The node takes fewer when the process may open few files (ulimit -n). The default shrinks with little memory.");
    public static readonly OptionName MemoryBytes = OptionName.Number(
        "memory-bytes", "BYTES", 0, ResourcePlan.StartBytes, long.MaxValue,
        "How much memory the node may use. Below 4GiB it shrinks its caches and budgets, and limits its heap.") with
    { Default = "the container's limit, if there is one" };
    public static readonly OptionName DirectPath = new(
        "direct-path", "true|false", "true", null,
        "Whether plain requests on keys pass the web framework by. Without that they take about three times the processor time. "
        + "Turn it off if you suspect it in a fault of a client or proxy.");
    public static readonly OptionName MinFreeDiskBytes = OptionName.Number(
        "min-free-disk-bytes", "BYTES", Limits.Default.MinFreeDiskBytes, 0, long.MaxValue, "With less disk free than this, the node refuses puts for the shards it leads. Deletes still work.");
    public static readonly OptionName MinFreeDiskPercent = OptionName.Number("min-free-disk-percent", "N", Limits.Default.MinFreeDiskPercent, 0, 99, "The same limit in percent of the disk. The larger of the two counts.");
    public static readonly OptionName LogLevel = new("log-level", "LEVEL", "information", "trace, debug, information, warning, error or critical", "The least severe events that are logged. PUT /debug/log-level changes it while the node runs.");
    public static readonly OptionName LogFormat = new("log-format", "FORMAT", "text", "text or json", "How the log is written to standard output: one line per event.");
    public static readonly OptionName OtlpEndpoint = new("otlp-endpoint", "URL", "none", null, "A collector that gets metrics and traces by OTLP over HTTP, such as http://127.0.0.1:4318.");

    public static readonly IReadOnlyList<OptionName> All =
    [
        Name, DataDirectory, ListenClient, ListenPeer, AdvertiseClient, AdvertisePeer, InitialCluster, WaitForFounders, Join, MayFound, Rejoin, StopDelay, Zone,
        TlsDirectory, ClientTlsDirectory, CertificateFile, KeyFile, AuthorityFile, ClientCertAuth, AllowInsecure, AllowOrigin,
        OidcAuthorityFile, OidcTokenFile, AuditLog, TokenLife,
        InitialShards, Replicas, Revisions, LeaseReads, ClusterToken,
        TickMillis, HeartbeatMillis, ElectionTimeoutMillis, ElectionPriority, DiskStallTimeoutMillis, TimeScalePercent, MaxInflightBytes, SegmentBytes, SnapshotEntries, SnapshotBytes, CatchUpEntries,
        MaxValueBytes, MaxRequestBytes, MaxConnections, MemoryBytes, DirectPath,
        MinFreeDiskBytes, MinFreeDiskPercent, LogLevel, LogFormat, OtlpEndpoint,
    ];

    /// <summary>The one option that cannot stand in the file, because it names the file.</summary>
    public static readonly OptionName ConfigFile = new("config", "FILE", "none", null, "A JSON object of these options by their names. A flag beats a variable, which beats the file.");
}
