using RaftKv.MultiRaft.Wire;

namespace RaftKv.Transport.Tests;

/// <summary>Entries, calls and answers on the bulk channel.</summary>
public sealed class BulkDataTests
{
    private static readonly byte[] s_entries = Frames.Make(FrameKind.RaftMessages, new byte[100]);

    [Theory]
    [InlineData(Hello.FlowControlProtocol, "bulk")]
    [InlineData(Hello.UniqueLeasesProtocol, "messages")]
    public async Task Data_takes_the_bulk_channel_only_to_a_peer_that_accepts_it_there(ushort protocol, string channel)
    {
        await using TestNode node = await TestNode.ListenAsync(HelloOf(1));
        await using TestNode peer = await TestNode.ListenAsync(HelloOf(2) with { ProtocolMax = protocol });
        TestNode.StartPair(node, peer);
        await node.UpAsync(peer);
        node.Links.SendData(peer.Hello.Node, s_entries);
        await peer.Inbox.Frames.UntilCountAsync(1);
        await peer.Metrics.UntilAsync(1, "frames.received", $"channel={channel}");
    }

    [Fact]
    public async Task Data_takes_the_other_channel_when_only_the_bulk_channel_fails()
    {
        using RawListener peer = new(HelloOf(2));
        await using TestNode node = await TestNode.ListenAsync(HelloOf(1));
        node.Start(TestNode.Quick with { UserTimeout = TimeSpan.FromMinutes(1) }, peer.Address);
        using RawPeer messages = (await peer.GreetAsync()).Peer;
        using RawPeer back = await RawPeer.JoinAsync(node, peer.Hello);
        await back.SendAsync(Frames.Make(FrameKind.NodeHeartbeat, []));
        await node.Inbox.Frames.UntilCountAsync(1);
        await node.UpAsync(peer.Hello);

        node.Links.SendData(peer.Hello.Node, s_entries);
        (await peer.AcceptAsync()).Dispose();
        await node.Metrics.UntilAsync(1, "frames.dropped", "channel=bulk");
        node.Links.SendData(peer.Hello.Node, s_entries);
        Assert.Equal(FrameKind.RaftMessages, (await messages.ReadFrameAsync()).Kind);
    }

    [Fact]
    public async Task Data_takes_the_other_channel_until_the_bulk_channel_may_dial_again()
    {
        using RawListener peer = new(HelloOf(2));
        await using TestNode node = await TestNode.ListenAsync(HelloOf(1));
        node.Start(TestNode.Quick with { MinBackoff = TimeSpan.FromHours(1), MaxBackoff = TimeSpan.FromHours(1) }, peer.Address);
        using RawPeer messages = (await peer.GreetAsync()).Peer;
        await node.UpAsync(peer.Hello);

        // The peer has never been heard, so this failure starts no detour.
        node.Links.SendData(peer.Hello.Node, s_entries);
        (await peer.AcceptAsync()).Dispose();
        await node.Metrics.UntilAsync(1, "frames.dropped", "channel=bulk");
        node.Links.SendData(peer.Hello.Node, s_entries);
        Assert.Equal(FrameKind.RaftMessages, (await messages.ReadFrameAsync()).Kind);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_reset_starts_a_detour_only_if_the_connection_led_to_the_current_process(bool isCurrent)
    {
        using RawListener peer = new(HelloOf(2));
        await using TestNode node = await TestNode.ListenAsync(HelloOf(1));
        node.Start(TestNode.Quick with { UserTimeout = TimeSpan.FromMinutes(1) }, peer.Address);
        using RawPeer messages = (await peer.GreetAsync()).Peer;
        using RawPeer back = await RawPeer.JoinAsync(node, peer.Hello);
        await back.SendAsync(Frames.Make(FrameKind.NodeHeartbeat, []));
        await node.Inbox.Frames.UntilCountAsync(1);
        await node.UpAsync(peer.Hello);

        // The frame exceeds the kernel's buffers, so it is still queued when the connection ends.
        node.Links.SendData(peer.Hello.Node, Frames.Make(FrameKind.RaftMessages, new byte[16 * 1024 * 1024]));
        Hello answer = isCurrent ? peer.Hello : peer.Hello with { BootId = peer.Hello.BootId + 1 };
        using ((await peer.GreetAsync(answer)).Peer) await node.UpAsync(peer.Hello, channel: "bulk");
        await node.Metrics.UntilAsync(1, "frames.dropped", "channel=bulk");
        Assert.Equal(isCurrent, node.Links.LinkTo(peer.Hello.Node, PeerChannel.Bulk)!.HasFailedAlone);
    }

    private static Hello HelloOf(int number) => TestNode.HelloOf(number) with { ProtocolMax = Hello.FlowControlProtocol };
}
