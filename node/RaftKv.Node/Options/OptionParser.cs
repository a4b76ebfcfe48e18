using System.Globalization;
using System.Net;
using RaftKv.Contracts;

namespace RaftKv.Node.Options;

/// <summary>Turns the given texts into <see cref="NodeOptions"/>, or says which one is wrong and why.</summary>
internal static class OptionParser
{
    /// <summary>Null if the command line asks for help. Throws <see cref="OptionException"/>.</summary>
    public static NodeOptions? Parse(string[] arguments, Func<string, string?> variable) =>
        OptionSources.Gather(arguments, variable) is { } given ? Check(new Reader(given)) with { Given = given } : null;

    /// <summary>Only where the node serves clients. Null if the command line asks for help. Throws <see cref="OptionException"/>.</summary>
    public static (IPEndPoint Port, bool IsTls)? ParseClientPort(string[] arguments, Func<string, string?> variable)
    {
        if (OptionSources.Gather(arguments, variable) is not { } given) return null;
        Reader read = new(given);
        return (read.EndPoint(OptionTable.ListenClient) ?? IPEndPoint.Parse(OptionTable.ListenClient.Default!), CheckClientTls(read) is not null);
    }

    /// <summary>Reads lines of the form NAME=HOST:PORT and leaves out the others.</summary>
    public static IEnumerable<ClusterMember> ParseMembers(IEnumerable<string> lines) => lines.Select(TryParseMember).OfType<ClusterMember>();

    /// <summary>
    /// Why the client and peer ports must be swapped, or null. The other nodes would dial this node's client port, and it would never hear
    /// from them. A port mapping may look the same: <c>--advertise-peer</c> confirms it. A node without others works either way.
    /// </summary>
    public static string? SwappedPortsIn(IReadOnlyCollection<ClusterMember> members, NodeOptions options)
    {
        if (members.Count < 2 || options.AdvertisePeer is not null || members.FirstOrDefault(member => member.Name == options.Name) is not { } listed) return null;
        return listed.Port != options.ListenClient.Port || listed.Port == options.ListenPeer.Port
            ? null
            : $"the client port and the peer port are swapped: the other nodes reach this one at {listed.Address}, but port {listed.Port} is that of {OptionTable.ListenClient.Flag} {options.ListenClient}, and {OptionTable.ListenPeer.Flag} is {options.ListenPeer} (if a port mapping makes this right, confirm it with {OptionTable.AdvertisePeer.Flag} {listed.Address})";
    }

    /// <summary>
    /// The difference between --advertise-peer and what the list of members says of this node; null if they agree or one is missing.
    /// </summary>
    private static string? ContradictionIn(IEnumerable<ClusterMember> members, NodeOptions options)
    {
        if (options.AdvertisePeer is not { } advertised || members.FirstOrDefault(member => member.Name == options.Name) is not { } listed) return null;
        return string.Equals(advertised.Address, listed.Address, StringComparison.OrdinalIgnoreCase)
            ? null
            : $"'{advertised.Address}' is not where the others reach this node, which is '{listed.Address}' by the list of members";
    }

    private static NodeOptions Check(Reader read)
    {
        string name = read.Text(OptionTable.Name) ?? throw new OptionException("--name is missing");
        if (!NodeIdentity.IsValidName(name)) throw read.Wrong(OptionTable.Name, NoName(name));
        string directory = read.Text(OptionTable.DataDirectory) ?? throw new OptionException("--data-dir is missing");
        if (directory.Length == 0) throw read.Wrong(OptionTable.DataDirectory, "it is empty");

        NodeOptions defaults = new() { Name = name, DataDirectory = Path.TrimEndingDirectorySeparator(Path.GetFullPath(directory)), ListenClient = new(IPAddress.Loopback, 2379), ListenPeer = new(IPAddress.Loopback, 2380) };
        NodeOptions options = defaults with
        {
            ListenClient = read.EndPoint(OptionTable.ListenClient) ?? defaults.ListenClient,
            ListenPeer = read.EndPoint(OptionTable.ListenPeer) ?? defaults.ListenPeer,
            ClientTls = CheckSchemes(read, CheckClientTls(read), OptionTable.ListenClient),
            PeerTls = CheckSchemes(
                read, read.Path(OptionTable.TlsDirectory) is { } certificates ? TlsFiles.In(certificates) : null,
                OptionTable.ListenPeer, OptionTable.AdvertisePeer, OptionTable.InitialCluster, OptionTable.Join),
            Allowed = CheckInsecure(read),
            RequiresClientCertificate = read.IsTrue(OptionTable.ClientCertAuth),
            OidcAuthorityFile = read.Path(OptionTable.OidcAuthorityFile),
            OidcTokenFile = read.Path(OptionTable.OidcTokenFile),
            AllowedOrigins = CheckOrigins(read),
            AuditLog = read.Path(OptionTable.AuditLog),
            TokenSeconds = (int)(read.Number(OptionTable.TokenLife) ?? defaults.TokenSeconds),
            AdvertisePeer = CheckAdvertisePeer(read, name),
            InitialCluster = CheckCluster(read),
            WaitForFounders = read.IsTrue(OptionTable.WaitForFounders),
            Join = CheckJoin(read),
            MayFound = CheckSwitch(read, OptionTable.MayFound, OptionTable.InitialCluster, OptionTable.Join),
            Rejoins = CheckSwitch(read, OptionTable.Rejoin, OptionTable.Join),
            StopDelay = TimeSpan.FromMilliseconds(read.Number(OptionTable.StopDelay) ?? 0),
            Zone = CheckZone(read),
            InitialShards = (int)(read.Number(OptionTable.InitialShards) ?? defaults.InitialShards),
            Revisions = CheckRevisions(read),
            LeaseReads = read.IsTrue(OptionTable.LeaseReads),
            DirectPath = read.Text(OptionTable.DirectPath) is null || read.IsTrue(OptionTable.DirectPath),
            ClusterToken = read.Text(OptionTable.ClusterToken) ?? defaults.ClusterToken,
            TickMillis = (int)(read.Number(OptionTable.TickMillis) ?? defaults.TickMillis),
            HeartbeatMillis = (int)(read.Number(OptionTable.HeartbeatMillis) ?? defaults.HeartbeatMillis),
            ElectionTimeoutMillis = (int)(read.Number(OptionTable.ElectionTimeoutMillis) ?? defaults.ElectionTimeoutMillis),
            ElectionPriority = (int)(read.Number(OptionTable.ElectionPriority) ?? defaults.ElectionPriority),
            DiskStallTimeoutMillis = (int)(read.Number(OptionTable.DiskStallTimeoutMillis) ?? defaults.DiskStallTimeoutMillis),
            TimeScalePercent = (int)(read.Number(OptionTable.TimeScalePercent) ?? defaults.TimeScalePercent),
            MaxInflightBytes = (int)(read.Number(OptionTable.MaxInflightBytes) ?? defaults.MaxInflightBytes),
            SegmentBytes = read.Number(OptionTable.SegmentBytes) ?? defaults.SegmentBytes,
            SnapshotEntries = read.Number(OptionTable.SnapshotEntries) ?? defaults.SnapshotEntries,
            SnapshotBytes = read.Number(OptionTable.SnapshotBytes) ?? defaults.SnapshotBytes,
            CatchUpEntries = read.Number(OptionTable.CatchUpEntries) ?? defaults.CatchUpEntries,
            Limits = ReadLimits(read),
            MemoryBytes = read.Number(OptionTable.MemoryBytes),
            LogLevel = read.Level(OptionTable.LogLevel) ?? defaults.LogLevel,
            LogFormat = CheckLogFormat(read),
            OtlpEndpoint = CheckCollector(read),
        };
        options = options with { AdvertiseClient = CheckUrl(read, options.ClientScheme) };
        CheckTimes(options);
        CheckSecurity(read, options);
        bool isFounding = options.Join is null && !new NodeLayout(options.DataDirectory).IsInhabited;
        IReadOnlyList<ClusterMember>? founders = isFounding ? options.InitialCluster : null;
        if (founders?.All(member => member.Name != name) == true)
            throw read.Wrong(
                OptionTable.InitialCluster, $"this node, {name}, is not among them; to add it to a running cluster, use --join");
        if (founders is not null && ContradictionIn(founders, options) is { } other) throw read.Wrong(OptionTable.AdvertisePeer, other);
        if (options.InitialCluster is { } others && SwappedPortsIn(others, options) is { } swap) throw new OptionException(swap);
        return options with { Replicas = (int?)read.Number(OptionTable.Replicas, 1, founders?.Count ?? int.MaxValue) };
    }

    private static Limits ReadLimits(Reader read) => Limits.Default with
    {
        MaxConnections = (int)(read.Number(OptionTable.MaxConnections) ?? Limits.Default.MaxConnections),
        MaxValueBytes = (int)(read.Number(OptionTable.MaxValueBytes) ?? Limits.Default.MaxValueBytes),
        MaxEtcdRequestBytes = (int)(read.Number(OptionTable.MaxRequestBytes) ?? Limits.Default.MaxEtcdRequestBytes),
        MinFreeDiskBytes = read.Number(OptionTable.MinFreeDiskBytes) ?? Limits.Default.MinFreeDiskBytes,
        MinFreeDiskPercent = (int)(read.Number(OptionTable.MinFreeDiskPercent) ?? Limits.Default.MinFreeDiskPercent),
    };

    private static bool CheckSwitch(Reader read, OptionName name, params OptionName[] needed) =>
        read.IsTrue(name) && (Array.Find(needed, other => read.Text(other) is null) is { } missing ? throw read.Wrong(name, $"it needs {missing.Flag} too") : true);

    private static void CheckTimes(NodeOptions options)
    {
        if (options.TickMillis > options.HeartbeatMillis)
            throw new OptionException($"--tick-ms {options.TickMillis} must not be above --heartbeat-ms {options.HeartbeatMillis}");
        if (options.HeartbeatMillis * 2 > options.ElectionTimeoutMillis)
            throw new OptionException($"--election-timeout-ms {options.ElectionTimeoutMillis} must be at least twice --heartbeat-ms {options.HeartbeatMillis}");
    }

    private static void CheckSecurity(Reader read, NodeOptions options)
    {
        if (options is { OidcTokenFile: not null, OidcAuthorityFile: null })
            throw read.Wrong(OptionTable.OidcTokenFile, $"it needs {OptionTable.OidcAuthorityFile.Flag} too");
        if (!options.RequiresClientCertificate) return;
        if (options.ClientTls?.Authorities is null)
            throw read.Wrong(OptionTable.ClientCertAuth, $"it needs {OptionTable.TlsDirectory.Flag} or {OptionTable.AuthorityFile.Flag}");
        if ((options.Allowed & (Insecure.PlainClients | Insecure.Anonymous)) != 0)
            throw read.Wrong(OptionTable.ClientCertAuth, $"it contradicts {OptionTable.AllowInsecure.Flag} plain-clients and anonymous");
    }

    private static string? CheckUrl(Reader read, string scheme)
    {
        string? url = read.Text(OptionTable.AdvertiseClient);
        if (url is null) return null;
        if (Uri.TryCreate(url, UriKind.Absolute, out Uri? uri) && uri.Scheme is "http" or "https") return url.Trim().TrimEnd('/');
        if (TrySplit(url, out _, out int port) && port > 0) return $"{scheme}://{url.Trim().TrimEnd('/')}";
        throw read.Wrong(OptionTable.AdvertiseClient, $"'{url}' is no http URL");
    }

    private static TlsFiles? CheckClientTls(Reader read)
    {
        TlsFiles? folder = (read.Path(OptionTable.ClientTlsDirectory) ?? read.Path(OptionTable.TlsDirectory)) is { } path ? TlsFiles.In(path) : null;
        string? authorities = read.Path(OptionTable.AuthorityFile) ?? folder?.Authorities;
        (string? certificate, string? key) = (read.Path(OptionTable.CertificateFile) ?? folder?.Certificate, read.Path(OptionTable.KeyFile) ?? folder?.Key);
        if (certificate is not null && key is not null) return new TlsFiles(authorities, certificate, key);
        return (authorities ?? certificate ?? key) is null ? null
            : throw new OptionException($"TLS for clients needs {(certificate is null ? OptionTable.CertificateFile : OptionTable.KeyFile).Flag} too");
    }

    /// <summary>Whoever writes https:// must not get plain text.</summary>
    private static TlsFiles? CheckSchemes(Reader read, TlsFiles? tls, params OptionName[] addresses) =>
        tls is null && addresses.FirstOrDefault(name => read.Text(name)?.Contains("https://", StringComparison.OrdinalIgnoreCase) == true) is { } secure
            ? throw read.Wrong(secure, $"https:// needs {OptionTable.TlsDirectory.Flag}")
            : tls;

    private static Insecure CheckInsecure(Reader read) =>
        (read.Text(OptionTable.AllowInsecure) ?? "").Split(',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries)
        .Aggregate(Insecure.None, (all, name) => all | name switch
        {
            "plain-clients" => Insecure.PlainClients,
            "plain-peers" => Insecure.PlainPeers,
            "anonymous" => Insecure.Anonymous,
            "empty-passwords" => Insecure.EmptyPasswords,
            "weak-signatures" => Insecure.WeakSignatures,
            _ => throw read.Wrong(OptionTable.AllowInsecure, $"'{name}' is none of {OptionTable.AllowInsecure.Range}"),
        });

    private static string[] CheckOrigins(Reader read) =>
    [
        .. (read.Text(OptionTable.AllowOrigin) ?? "").Split(',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries)
            .Select(text => WebOrigin.TryNormalize(text)
                ?? throw read.Wrong(OptionTable.AllowOrigin, $"'{text}' is not http(s)://HOST[:PORT] in ASCII, without a path or a wildcard")),
    ];

    private static RevisionScope CheckRevisions(Reader read) => read.Text(OptionTable.Revisions) is not { } text ? RevisionScope.Cluster
        : RevisionScopes.TryParse(text) ?? throw read.Wrong(OptionTable.Revisions, $"'{text}' is neither cluster nor shard");

    private static LogFormat CheckLogFormat(Reader read) => read.Text(OptionTable.LogFormat) switch
    {
        null or "text" => LogFormat.Text,
        "json" => LogFormat.Json,
        var text => throw read.Wrong(OptionTable.LogFormat, $"'{text}' is neither text nor json"),
    };

    private static Uri? CheckCollector(Reader read)
    {
        if (read.Text(OptionTable.OtlpEndpoint) is not { } text) return null;
        if (Uri.TryCreate(text, UriKind.Absolute, out Uri? url) && url.Scheme is "http" or "https" && url.Query.Length == 0 && url.Fragment.Length == 0) return url;
        throw read.Wrong(OptionTable.OtlpEndpoint, $"'{text}' is no http URL without a query");
    }

    private static ClusterMember? CheckAdvertisePeer(Reader read, string name)
    {
        if (read.Text(OptionTable.AdvertisePeer) is not { } address) return null;
        return TryParseMember($"{name}={address}") ?? throw read.Wrong(OptionTable.AdvertisePeer, $"'{address}' is not HOST:PORT");
    }

    private static List<ClusterMember>? CheckCluster(Reader read)
    {
        if (read.Text(OptionTable.InitialCluster) is not { } text) return null;
        List<ClusterMember> members = [];
        foreach (string part in text.Split(',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries))
            members.Add(TryParseMember(part) ?? throw read.Wrong(OptionTable.InitialCluster, $"'{part}' is not NAME=HOST:PORT"));

        try
        {
            NodeIdentity.IdsOf([.. members.Select(member => member.Name)]);
        }
        catch (ArgumentException exception)
        {
            throw read.Wrong(OptionTable.InitialCluster, exception.Message);
        }

        return members;
    }

    private static ClusterMember[]? CheckJoin(Reader read)
    {
        if (read.Text(OptionTable.Join) is not { } text) return null;
        string[] parts = text.Split(',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries);
        if (parts.Length == 0) throw read.Wrong(OptionTable.Join, "it names no HOST:PORT");
        return Array.ConvertAll(parts, part => TrySplit(part, out string host, out int port) && port > 0 && !host.Contains('=')
            ? new ClusterMember("", host, port)
            : throw read.Wrong(OptionTable.Join, $"'{part}' is not HOST:PORT"));
    }

    private static string CheckZone(Reader read)
    {
        string zone = read.Text(OptionTable.Zone) ?? "";
        return zone.Length == 0 || NodeIdentity.IsValidName(zone) ? zone : throw read.Wrong(OptionTable.Zone, NoName(zone));
    }

    private static string NoName(string text) =>
        $"'{text}' is not 1 to {NodeIdentity.MaxNameChars} of A-Z a-z 0-9 . _ -, beginning with a letter or digit";

    private static ClusterMember? TryParseMember(string text)
    {
        int equals = text.IndexOf('=', StringComparison.Ordinal);
        if (equals < 1 || !TrySplit(text[(equals + 1)..], out string host, out int port) || port == 0) return null;
        return new ClusterMember(text[..equals], host, port);
    }

    /// <summary>
    /// Splits HOST:PORT; an IPv6 address stands in brackets. Port 0…65535. People copy addresses from browsers and from etcd's options, so
    /// <c>http://</c> or <c>https://</c> before it and a slash after it are left out.
    /// </summary>
    private static bool TrySplit(string text, out string host, out int port)
    {
        text = text.Trim();
        foreach (string scheme in (string[])["http://", "https://"])
            if (text.StartsWith(scheme, StringComparison.OrdinalIgnoreCase)) text = text[scheme.Length..];
        if (text.EndsWith('/')) text = text[..^1];
        int colon = text.LastIndexOf(':');
        host = colon < 0 ? "" : text[..colon];
        port = 0;
        if (host.StartsWith('[') && host.EndsWith(']')) host = host[1..^1];
        else if (host.Contains(':', StringComparison.Ordinal)) return false;
        return host.Length > 0 && int.TryParse(text.AsSpan(colon + 1), NumberStyles.None, CultureInfo.InvariantCulture, out port) && port <= IPEndPoint.MaxPort;
    }

    /// <summary>2MiB is ("2", 1048576).</summary>
    private static (string Digits, long Factor) SplitUnit(string size) => size.ToUpperInvariant() switch
    {
        [.. var digits, 'K', 'I', 'B'] => (digits.TrimEnd(), Limits.Kibi),
        [.. var digits, 'M', 'I', 'B'] => (digits.TrimEnd(), Limits.Mebi),
        [.. var digits, 'G', 'I', 'B'] => (digits.TrimEnd(), Limits.Gibi),
        _ => (size, 1),
    };

    /// <summary>Reads typed values. A message about a wrong value names its source.</summary>
    private sealed class Reader(Dictionary<string, GivenOption> given)
    {
        public string? Text(OptionName name) => given.TryGetValue(name.Name, out GivenOption option) ? option.Text : null;

        /// <summary>An absolute path.</summary>
        public string? Path(OptionName name) =>
            Text(name) is not { } text ? null : text.Length > 0 ? System.IO.Path.GetFullPath(text) : throw Wrong(name, "it is empty");

        public OptionException Wrong(OptionName name, string why) => new($"{given[name.Name].Source}: {why}");

        public bool IsTrue(OptionName name) => Text(name) switch
        {
            null or "false" => false,
            "true" => true,
            var text => throw Wrong(name, $"'{text}' is neither true nor false"),
        };

        /// <summary>Within the bounds of the table.</summary>
        public long? Number(OptionName name) => Number(name, name.Bounds.Min, name.Bounds.Max);

        public long? Number(OptionName name, long min, long max)
        {
            if (Text(name) is not { } text) return null;
            var (digits, factor) = name.IsSize ? SplitUnit(text.Trim()) : (text.Trim(), 1);
            bool isNumber = long.TryParse(digits, NumberStyles.None, CultureInfo.InvariantCulture, out long number);
            if (isNumber && number <= max / factor && number * factor >= min) return number * factor;
            throw Wrong(name, $"'{text}' is not a number from {min} to {max}{(name.IsSize ? " bytes; it may have the unit KiB, MiB or GiB, but no fraction" : "")}");
        }

        public IPEndPoint? EndPoint(OptionName name)
        {
            if (Text(name) is not { } text) return null;
            if (!TrySplit(text, out string host, out int port)) throw Wrong(name, $"'{text}' is not IP:PORT");
            if (host == "localhost") return new IPEndPoint(IPAddress.Loopback, port);
            return IPAddress.TryParse(host, out IPAddress? address) ? new IPEndPoint(address, port) : throw Wrong(name, $"'{host}' is no IP address of this machine");
        }

        public LogLevel? Level(OptionName name)
        {
            if (Text(name) is not { } text) return null;
            return LogSwitch.Parse(text) ?? throw Wrong(name, $"'{text}' is none of {LogSwitch.Allowed}");
        }
    }
}
