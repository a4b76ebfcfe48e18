using System.Text;
using Microsoft.Extensions.Logging;
using RaftKv.Kv;
using RaftKv.MultiRaft;
using RaftKv.MultiRaft.Ports;
using RaftKv.Node.Host;
using RaftKv.Node.Options;
using RaftKv.Raft;
using RaftKv.Transport;

namespace RaftKv.Node.Tests.Starting;

/// <summary>A flag beats a variable, which beats the file; everything is checked before anything happens.</summary>
public sealed class OptionTests : IDisposable
{
    private readonly string _file = Path.GetTempFileName();
    private static readonly string[] s_least =
    [
        "--name",
        "n1",
        "--data-dir",
        "d",
        "--initial-cluster",
        "n1=127.0.0.1:2380,n2=host-2:2390,n3=[::1]:2400",
    ];

    public void Dispose() => File.Delete(_file);

    [Fact]
    public void What_is_not_given_has_its_default()
    {
        NodeOptions options = Parse(s_least)!;
        Assert.Equal(
            ("n1", Path.GetFullPath("d"), "127.0.0.1:2379", "127.0.0.1:2380"),
            (options.Name, options.DataDirectory, options.ListenClient.ToString(), options.ListenPeer.ToString())
        );
        Assert.Equal(
            (null, null, 50, 100, 500),
            (options.InitialShards, options.Replicas, options.TickMillis, options.HeartbeatMillis, options.ElectionTimeoutMillis)
        );
        Assert.Equal((100_000, 64 * 1024 * 1024, 10_000), (options.SnapshotEntries, options.SnapshotBytes, options.CatchUpEntries));
        Assert.Equal(
            [("n1", "127.0.0.1", 2380), ("n2", "host-2", 2390), ("n3", "::1", 2400)],
            options.InitialCluster!.Select(member => (member.Name, member.Host, member.Port))
        );
        Assert.Equal(["n1=127.0.0.1:2380", "n2=host-2:2390", "n3=[::1]:2400"], options.InitialCluster!.Select(member => member.ToString()));
    }

    [Theory]
    [InlineData("auto", 5, 1)]
    [InlineData("auto", 6, 8)]
    [InlineData("3", 5, 3)]
    public void With_auto_only_a_small_cluster_begins_with_one_shard(string option, int members, int shards) =>
        Assert.Equal(shards, Parse([.. s_least, "--initial-shards", option])!.ShardsFor(members));

    [Theory]
    [InlineData("--wait-for-founders", "false")]
    [InlineData("--revisions", "shard")]
    public void The_default_is_eight_shards_where_auto_is_unsafe_or_useless(string option, string value)
    {
        Assert.Equal(8, Parse([.. s_least, option, value])!.InitialShards);
        Assert.True(Parse([.. s_least, option, value, "--initial-shards", "auto"])!.IsFirstSplitAutomatic);
    }

    [Fact]
    public void A_flag_beats_a_variable_which_beats_the_file()
    {
        File.WriteAllText(_file, """{ "initial-shards": 1, "tick-ms": "11", "heartbeat-ms": 111 }""");
        Dictionary<string, string> variables = new()
        {
            ["RAFTKV_TICK_MS"] = "22",
            ["RAFTKV_HEARTBEAT_MS"] = "222",
            ["RAFTKV_CONFIG"] = _file,
        };
        NodeOptions options = Parse([.. s_least, "--heartbeat-ms", "233"], variables)!;
        Assert.Equal((1, 22, 233), (options.InitialShards, options.TickMillis, options.HeartbeatMillis));
    }

    [Fact]
    public void One_option_scales_all_times_together()
    {
        DiskIdentity identity = new(1, new NodeId(2), 3, "n1", default);
        HostOptions plain = new()
        {
            Node = identity.Node,
            BootId = 4,
            Seed = 0,
            MaxInFlightBytes = 100_000,
        };
        plain = plain with { PrefetchWorkers = 32, MaxEntriesForAbsent = 6_000_000 };
        RouterOptions router = new("n1", 4) { WallClock = TimeProvider.System };
        NodeOptions options = Parse([.. s_least, "--max-inflight-bytes", "100000"])!;
        Assert.Equal(plain, NodeProcess.HostOptionsOf(options, identity, 4) with { Seed = 0, Clock = plain.Clock });
        Assert.Equal(router, RouterOf(options));

        options = options with { TimeScalePercent = 250, DiskStallTimeoutMillis = 1_000 };
        HostOptions scaled = NodeProcess.HostOptionsOf(options, identity, 4) with { Clock = plain.Clock };
        Assert.Equal(
            (
                plain.TickMicros * 5 / 2,
                plain.HeartbeatIntervalMicros * 5 / 2,
                plain.ElectionTimeoutMicros * 5 / 2,
                plain.HibernateAfterMicros * 5 / 2,
                2_500_000L,
                plain.DiskStallExitMicros * 5 / 2
            ),
            (
                scaled.TickMicros,
                scaled.HeartbeatIntervalMicros,
                scaled.ElectionTimeoutMicros,
                scaled.HibernateAfterMicros,
                scaled.DiskStallMicros,
                scaled.DiskStallExitMicros
            )
        );
        Assert.Equal(
            router with
            {
                RetryMicros = router.RetryMicros * 5 / 2,
                LeaderlessMicros = router.LeaderlessMicros * 5 / 2,
            },
            RouterOf(options)
        );
        Assert.Equal(
            (TimeSpan.FromSeconds(3), TimeSpan.FromSeconds(4.5)),
            (NodeProcess.HandOverTimeoutOf(plain), NodeProcess.HandOverTimeoutOf(scaled))
        );

        RouterOptions RouterOf(NodeOptions of) =>
            NodeProcess.RouterOptionsOf(of, identity, 4, TimeProvider.System) with
            {
                Pool = router.Pool,
            };
    }

    // Who may be silent for longer before it counts as gone must keep its connections so long; TCP's own times do not shrink with
    // elections.
    [Fact]
    public void A_slower_cluster_keeps_silent_connections_for_longer_a_faster_one_for_no_less()
    {
        TransportOptions defaults = new();
        NodeOptions options = Parse(s_least)!;
        TransportOptions slow = (options with { TimeScalePercent = 400 }).ToTransportOptions();
        Assert.Equal((defaults.UserTimeout * 4, defaults.HelloTimeout * 4), (slow.UserTimeout, slow.HelloTimeout));
        TransportOptions fast = (options with { TimeScalePercent = 10 }).ToTransportOptions();
        Assert.Equal((defaults.UserTimeout, defaults.HelloTimeout), (fast.UserTimeout, fast.HelloTimeout));
    }

    [Theory]
    [InlineData("65536")]
    [InlineData("8388608")]
    [InlineData("67108864")]
    public void What_may_be_in_flight_fits_the_queues_on_its_way(string inFlight)
    {
        NodeOptions options = Parse([.. s_least, "--max-inflight-bytes", inFlight])!;
        HostOptions host = NodeProcess.HostOptionsOf(options, new DiskIdentity(1, new NodeId(2), 3, "n1", default), 4);
        Assert.InRange(options.ToTransportOptions().MaxQueuedBytes, 2L * host.MaxInFlightBytes, int.MaxValue);
        Assert.InRange(host.MaxInFlightBytes, 0, Math.Min(host.MaxPersistQueueBytes, host.MaxInboxBytes));
    }

    [Fact]
    public void What_disk_stays_free_is_an_option()
    {
        Assert.Equal((1L << 30, 2), Parse(s_least)!.Limits is var limits ? (limits.MinFreeDiskBytes, limits.MinFreeDiskPercent) : default);
        limits = Parse([.. s_least, "--min-free-disk-bytes", "5", "--min-free-disk-percent", "0"])!.Limits;
        Assert.Equal(5, limits.FreeDiskFloorBytes(1L << 40));
    }

    [Fact]
    public void Telemetry_is_set_up_like_everything_else()
    {
        File.WriteAllText(_file, """{ "log-level": "DEBUG", "log-format": "json", "otlp-endpoint": "http://file:1" }""");
        NodeOptions options = Parse(s_least, new() { ["RAFTKV_OTLP_ENDPOINT"] = "https://variable:4318/base", ["RAFTKV_CONFIG"] = _file })!;
        Assert.Equal(
            (LogLevel.Debug, LogFormat.Json, new Uri("https://variable:4318/base")),
            (options.LogLevel, options.LogFormat, options.OtlpEndpoint)
        );
        NodeOptions defaults = Parse(s_least)!;
        Assert.Equal((LogLevel.Information, LogFormat.Text, null), (defaults.LogLevel, defaults.LogFormat, defaults.OtlpEndpoint));
    }

    [Fact]
    public void A_cluster_has_leases_if_it_is_told_so()
    {
        Assert.False(Parse(s_least)!.LeaseReads);
        Assert.True(Parse([.. s_least, "--lease-reads", "true"])!.LeaseReads);
        File.WriteAllText(_file, """{ "lease-reads": true, "election-priority": 3 }""");
        NodeOptions options = Parse([.. s_least, "--config", _file])!;
        Assert.Equal((true, 3), (options.LeaseReads, options.ElectionPriority));
    }

    public static TheoryData<string, string> Encodings =>
        new()
        {
            { "utf-8", "\n" },
            { "utf-16", "\r\n" },
            { "utf-16BE", "\n" },
            { "utf-32", "\r\n" },
        };

    [Theory]
    [MemberData(nameof(Encodings))]
    public void A_file_is_read_as_people_and_their_editors_write_it(string encoding, string newLine)
    {
        string[] lines =
        [
            "{",
            "  // ticks",
            "  \"Tick-Ms\": 11, /* quick */",
            "  \"otlp-endpoint\": null,",
            "  \"heartbeat-ms\": \" 111 \",",
            "}",
            "",
        ];
        File.WriteAllText(_file, string.Join(newLine, lines), Encoding.GetEncoding(encoding)); // With its byte-order mark.
        NodeOptions options = Parse([.. s_least, "--config", _file])!;
        Assert.Equal((11, 111, null), (options.TickMillis, options.HeartbeatMillis, options.OtlpEndpoint));
    }

    [Fact]
    public void Half_a_surrogate_pair_is_refused()
    {
        File.WriteAllText(_file, """{ "name": "n\ud800" }""");
        Assert.EndsWith("other half of its pair", Assert.Throws<OptionException>(() => Parse([.. s_least, "--config", _file])).Message);
    }

    /// <summary>The name of a directory would have become another one.</summary>
    [Fact]
    public void A_file_in_a_legacy_code_page_is_refused()
    {
        File.WriteAllText(_file, """{ "data-dir": "/srv/käse" }""", Encoding.Latin1);
        Assert.Contains(
            "not UTF-8",
            Assert.Throws<OptionException>(() => Parse([.. s_least, "--config", _file])).Message,
            StringComparison.Ordinal
        );
    }

    [Theory]
    [InlineData("127.0.0.1:5000/")]
    [InlineData("http://127.0.0.1:5000")]
    [InlineData(" HTTP://127.0.0.1:5000/ ")]
    public void An_address_may_be_written_like_a_URL(string address)
    {
        NodeOptions options = Parse([
            "--name",
            "n1",
            "--data-dir",
            "d",
            "--initial-cluster",
            $"n1={address}, n2=h:1,",
            "--listen-client",
            address,
            "--listen-peer",
            address,
            "--advertise-client",
            address,
        ])!;
        Assert.Equal(
            ("127.0.0.1:5000", "127.0.0.1:5000", "http://127.0.0.1:5000"),
            (options.ListenClient.ToString(), options.ListenPeer.ToString(), options.AdvertiseClient!.ToLowerInvariant())
        );
        Assert.Equal(["n1=127.0.0.1:5000", "n2=h:1"], options.InitialCluster!.Select(member => member.ToString()));
    }

    [Fact]
    public void A_size_may_have_a_unit_and_a_list_in_the_file_may_be_an_array()
    {
        File.WriteAllText(_file, """{ "join": ["a:1", "b:2"] }""");
        NodeOptions options = Parse([.. s_least, "--config", _file, "--max-value-bytes", "2MiB"])!;
        Assert.Equal(2 * 1024 * 1024, options.Limits.MaxValueBytes);
        Assert.Equal(["a:1", "b:2"], options.Join!.Select(member => member.Address));
    }

    [Fact]
    public void Switches_sizes_and_times_are_read_as_people_type_them()
    {
        File.WriteAllText(_file, """{ "tick-ms": "0.02s" }""");
        NodeOptions options = Parse(
            ["--hold-upgrade", .. s_least, "--config", _file, "--max-value-bytes", "1.5M", "--lease-reads"],
            new() { ["RAFTKV_GATHER_RENEWALS"] = "TRUE", ["RAFTKV_DIRECT_PATH"] = "False" }
        )!;
        Assert.Equal((true, true, true, false), (options.HoldsUpgrade, options.LeaseReads, options.GathersRenewals, options.DirectPath));
        Assert.Equal((20, 3 << 19), (options.TickMillis, options.Limits.MaxValueBytes));
        Assert.Contains("neither true nor false", Assert.Throws<OptionException>(() => Parse([.. s_least, "--lease-reads="])).Message);
    }

    [Fact]
    public void An_empty_variable_is_none() => Assert.Equal(50, Parse(s_least, new() { ["RAFTKV_TICK_MS"] = "" })!.TickMillis);

    [Fact]
    public void Swapped_ports_are_refused_unless_a_port_mapping_is_confirmed()
    {
        string[] swapped = [.. s_least, "--listen-client", "127.0.0.1:2380", "--listen-peer", "127.0.0.1:2379"];
        string why = Assert.Throws<OptionException>(() => Parse(swapped)).Message;
        Assert.StartsWith(
            "the client port and the peer port are swapped: the other nodes reach this one at 127.0.0.1:2380, "
                + "but port 2380 is that of --listen-client",
            why,
            StringComparison.Ordinal
        );
        Assert.NotNull(Parse([.. swapped, "--advertise-peer", "127.0.0.1:2380"]));
        Assert.NotNull(Parse([.. swapped[..4], "--initial-cluster", "n1=127.0.0.1:2380", .. swapped[6..]])); // Nobody else dials it.
    }

    [Theory]
    [InlineData("--listen-clinet", "there is no option --listen-clinet; did you mean --listen-client?")]
    [InlineData("--tlsdir=/etc/tls", "there is no option --tlsdir; did you mean --tls-dir?")]
    [InlineData("--colour", "Unrecognized command or argument '--colour'.")]
    public void An_unknown_flag_is_refused_with_the_nearest_known_one(string flag, string message) =>
        Assert.Equal(message, Assert.Throws<OptionException>(() => Parse([.. s_least, flag])).Message);

    [Theory]
    [InlineData("""{ "tick-ms": 1, "tick-ms": 2 }""", "'tick-ms' is given twice")]
    [InlineData("""{ "colour": "red" }""", "no option 'colour'")]
    [InlineData("""{ "tlsdir": "/etc/tls" }""", "no option 'tlsdir'; did you mean 'tls-dir'?")]
    [InlineData("""[1]""", "not a JSON object")]
    [InlineData("""{ "name": ["n1"] }""", "'name' is neither text nor a number")]
    [InlineData("""{ "initial-shards": """, "--config")]
    [InlineData("{\n\"name\": \"n1\"\n\"zone\": \"a\"}", "no JSON in line 3, byte 1: ")]
    [InlineData("""{ "initial-shards": "many" }""", "initial-shards in ")]
    public void A_bad_file_is_named(string json, string named)
    {
        File.WriteAllText(_file, json);
        Assert.Contains(
            named,
            Assert.Throws<OptionException>(() => Parse([.. s_least, "--config", _file])).Message,
            StringComparison.Ordinal
        );
    }

    [Theory]
    [InlineData("--name", "no name", "--name: 'no name'")]
    [InlineData("--cluster-id", "2dcafbfe", "--cluster-id: '2dcafbfe' is not 16 hex digits")]
    [InlineData("--cluster-id", "2dcafbfe0f028e34", "--cluster-id: it needs --join too")]
    [InlineData("--config", "", "--config: it is empty")]
    [InlineData("--name", "n4", "--initial-cluster: this node, n4, is not among them")]
    [InlineData("--initial-cluster", "n1=h:1,n1=h:2", "given twice")]
    [InlineData("--initial-cluster", "n1", "'n1' is not NAME=HOST:PORT")]
    [InlineData("--initial-cluster", "n1=h:0", "'n1=h:0' is not NAME=HOST:PORT")]
    [InlineData("--replicas", "4", "'4' is not a number from 1 to 3")]
    [InlineData("--initial-shards", "0", "--initial-shards: '0'")]
    [InlineData("--initial-shards", "automatic", "1 to 4096, or auto")]
    [InlineData("--max-value-bytes", "16777217", "16777216")]
    [InlineData("--min-free-disk-bytes", "-1", "'-1' is not a number from 0 to")]
    [InlineData("--min-free-disk-percent", "100", "'100' is not a number from 0 to 99")]
    [InlineData("--max-connections", "0", "'0' is not a number from 1 to 1000000")]
    [InlineData("--lease-reads", "maybe", "'maybe' is neither true nor false")]
    [InlineData("--token-ttl", "500ms", "'500ms' is not a number from 1 to 2592000 whole seconds")]
    [InlineData("--token-ttl", "5M", "'5M' is not a number from 1 to 2592000 whole seconds")]
    [InlineData("--election-priority", "11", "'11' is not a number from 0 to 10")]
    [InlineData("--max-inflight-bytes", "67108865", "'67108865' is not a number from 65536 to 67108864")]
    [InlineData("--max-inflight-bytes", "65535", "'65535' is not a number from 65536 to 67108864")]
    [InlineData("--disk-stall-timeout", "20001", "'20001' is not a number from 10 to 20000")]
    [InlineData("--time-scale-percent", "9", "'9' is not a number from 10 to 10000")]
    [InlineData("--snapshot-entries", "0", "'0' is not a number from 1 to 1000000000")]
    [InlineData("--snapshot-bytes", "65535", "'65535' is not a number from 65536 to 1099511627776")]
    [InlineData("--catch-up-entries", "-1", "'-1' is not a number from 0 to 1000000000")]
    [InlineData("--listen-peer", "127.0.0.1:70000", "--listen-peer")]
    [InlineData("--listen-client", "example.org:80", "'example.org' is no IP address")]
    [InlineData("--advertise-client", "ftp://x", "no http URL")]
    [InlineData("--join", "n1=h:1", "--join: 'n1=h:1' is not HOST:PORT")]
    [InlineData("--join", ",", "--join: it names no HOST:PORT")]
    [InlineData("--zone", "a b", "--zone: 'a b' is not 1 to 64 of")]
    [InlineData("--advertise-peer", "x", "'x' is not HOST:PORT")]
    [InlineData("--advertise-peer", "127.0.0.1:0", "'127.0.0.1:0' is not HOST:PORT")]
    [InlineData(
        "--advertise-peer",
        "10.0.0.1:2380",
        "--advertise-peer: '10.0.0.1:2380' is not where the others reach this node, which is '127.0.0.1:2380' by the list of members"
    )]
    [InlineData("--log-level", "loud", "'loud' is none of trace, debug, information, warning, error, critical")]
    [InlineData("--log-level", "none", "'none' is none of")]
    [InlineData("--log-level", "2", "'2' is none of")]
    [InlineData("--log-level", "debug,error", "'debug,error' is none of")]
    [InlineData("--log-format", "xml", "--log-format: 'xml' is neither text nor json")]
    [InlineData("--otlp-endpoint", "127.0.0.1:4318", "--otlp-endpoint: '127.0.0.1:4318' is no http URL")]
    [InlineData("--otlp-endpoint", "http://h:4318?x", "--otlp-endpoint: 'http://h:4318?x' is no http URL")]
    [InlineData("--tick-ms", "200", "--tick-ms 200 must not be above --heartbeat-ms 100")]
    public void A_bad_option_is_named(string flag, string value, string named)
    {
        List<string> arguments = [.. s_least];
        int given = arguments.IndexOf(flag);
        if (given >= 0)
            arguments[given + 1] = value;
        else
            arguments.AddRange([flag, value]);
        Assert.Contains(named, Assert.Throws<OptionException>(() => Parse([.. arguments])).Message, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("n1", "127.0.0.1:2380")]
    [InlineData("n2", "HOST-2:2390")]
    [InlineData("n3", "[::1]:02400")]
    public void A_peer_address_that_says_the_same_as_the_list_of_members_is_taken(string name, string address) =>
        Assert.NotNull(Parse([.. s_least[..1], name, .. s_least[2..], "--advertise-peer", address]));

    [Fact]
    public void A_variable_is_named_when_it_is_wrong() =>
        Assert.StartsWith(
            "RAFTKV_TICK_MS: ",
            Assert.Throws<OptionException>(() => Parse(s_least, new() { ["RAFTKV_TICK_MS"] = "x" })).Message,
            StringComparison.Ordinal
        );

    private static NodeOptions? Parse(string[] arguments, Dictionary<string, string>? variables = null) =>
        OptionParser.Parse(arguments, name => variables?.GetValueOrDefault(name));
}
