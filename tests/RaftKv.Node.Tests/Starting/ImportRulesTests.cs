using RaftKv.Backup.Etcd;
using RaftKv.Controller;
using RaftKv.Node.Cluster;

namespace RaftKv.Node.Tests.Starting;

public sealed class ImportRulesTests
{
    [Fact]
    public void Users_are_not_imported_behind_an_open_peer_port()
    {
        AccessState enabled = AccessState.Empty.With(new AccessChange(0, new() { IsEnabled = true }));
        ImportRules.CheckPeerPort(enabled, isOpen: false);
        ImportRules.CheckPeerPort(AccessState.Empty, isOpen: true);
        var refusal = Assert.Throws<EtcdSnapshotException>(() => ImportRules.CheckPeerPort(enabled, isOpen: true));
        Assert.Contains("RAFTKV_ALLOW_INSECURE=plain-peers", refusal.Message, StringComparison.Ordinal);
    }
}
