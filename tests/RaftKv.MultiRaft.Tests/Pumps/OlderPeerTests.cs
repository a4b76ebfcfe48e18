using RaftKv.Raft;

namespace RaftKv.MultiRaft.Tests;

public sealed class OlderPeerTests
{
    [Theory]
    [InlineData(1, new ulong[] { 1 })]
    [InlineData(2, new ulong[] { 1 })]
    [InlineData(3, new ulong[] { 0, 1 })]
    public void Only_a_node_that_knows_the_controller_is_sent_messages_of_shard_0(ushort protocol, ulong[] groups)
    {
        NodeId peer = new(2);
        FakeLinks links = new(new Trace()) { BootIds = { [peer] = 1 }, OlderProtocols = { [peer] = protocol } };
        PeerOutbox outbox = new(links);
        Message heartbeat = new() { Kind = MessageKind.Heartbeat, From = new ReplicaId(1), To = new ReplicaId(2), Term = new Term(6) };

        outbox.Add(GroupId.Controller, peer, heartbeat);
        outbox.Add(new GroupId(1), peer, heartbeat);
        outbox.Flush();

        Assert.Equal(groups, Assert.Single(links.Sent).Raft().Select(sent => sent.Group.Value));
    }
}
