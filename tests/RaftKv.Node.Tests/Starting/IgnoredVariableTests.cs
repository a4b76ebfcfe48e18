using RaftKv.Node.Options;

namespace RaftKv.Node.Tests.Starting;

public sealed class IgnoredVariableTests
{
    [Theory]
    [InlineData("RAFTKV_TLSDIR", "RAFTKV_TLS_DIR?")]
    [InlineData("RAFTKV_tls_dir", "RAFTKV_TLS_DIR?")]
    [InlineData("RAFTKV_WAIT_FOR_FOUNDER", "RAFTKV_WAIT_FOR_FOUNDERS?")]
    [InlineData("RAFTKV_PORT", "--help lists the options")]
    [InlineData("ETCD_CERT_FILE", "RAFTKV_CERT_FILE?")]
    [InlineData("ETCD_PEER_CERT_FILE", "RAFTKV_PEER_CERT_FILE?")]
    [InlineData("ETCD_ELECTION_TIMEOUT", "RAFTKV_ELECTION_TIMEOUT_MS?")]
    [InlineData("ETCD_ROOT_PASSWORD", "--help lists the options")]
    public void A_warning_has_the_nearest_name_and_never_the_value(string name, string advice)
    {
        string? warning = IgnoredVariables.WarningFor(name, "secret");
        Assert.StartsWith($"The variable {name} is ignored", warning, StringComparison.Ordinal);
        Assert.EndsWith(advice, warning, StringComparison.Ordinal);
        Assert.DoesNotContain("secret", warning, StringComparison.Ordinal);
    }

    [Fact]
    public void Options_service_links_and_the_variables_of_other_programs_cause_no_warning()
    {
        string[] links = ["SERVICE_HOST", "SERVICE_PORT", "SERVICE_PORT_CLIENT", "PORT", "PORT_2379_TCP", "PORT_2379_TCP_ADDR", "PORT_53_UDP_PROTO"];
        string[] names =
        [
            .. OptionTable.All.Append(OptionTable.ConfigFile).Select(option => option.Variable),
            .. links.SelectMany(link => (string[])[$"RAFTKV_{link}", $"ETCD_CLIENT_{link}"]),
            "RAFTKV_NODE", "RAFTKV_ENDPOINTS", "RAFTKV__ENDPOINTS", "ETCDCTL_API", "PATH",
        ];
        Assert.All(names, name => Assert.Null(IgnoredVariables.WarningFor(name, "tcp://10.0.0.1:2379")));
        Assert.Null(IgnoredVariables.WarningFor("RAFTKV_TLSDIR", ""));
    }

    [Fact, Trait("Stage", "long")]
    public async Task A_node_logs_the_warning_when_it_starts()
    {
        await using TestCluster cluster = TestCluster.Make(1, 1);
        cluster.Nodes[0].Start(before: ["env", "RAFTKV_TLSDIR=certs"]);
        await cluster.Nodes[0].SaysAsync("RAFTKV_TLSDIR is ignored");
    }
}
