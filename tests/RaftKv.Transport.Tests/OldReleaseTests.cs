using System.Buffers.Binary;
using System.Text;
using RaftKv.MultiRaft;
using RaftKv.MultiRaft.Wire;

namespace RaftKv.Transport.Tests;

/// <summary>What a node of a release before 1.6 meets on the peer port.</summary>
public sealed class OldReleaseTests
{
    private const string Remedy =
        "and 1.7 works only beside 1.6 or later: upgrade every node to 1.6 first, or stop all nodes and start them with 1.7";

    [Theory]
    [InlineData(7, "1.5.0", "1.5.0")]
    [InlineData(3, "", "1.1")]
    public async Task Its_hello_is_refused_with_both_releases_and_the_remedy(ushort protocol, string said, string named)
    {
        Hello old = TestNode.HelloOf(2) with { ProtocolMin = 1, ProtocolMax = protocol, Release = said };
        await using TestNode node = await TestNode.ListenAsync(1);
        Assert.Equal($"node n2 runs RaftKv {named}, {Remedy}", Hello.Refusal(node.Hello, old));

        using RawListener peer = new(old);
        node.Start(null, peer.Address);
        using RawPeer dialled = (await peer.GreetAsync()).Peer;
        await dialled.UntilClosedAsync();
        Assert.Equal((true, 0), (node.Links.IsTooOld(old.Node), node.Links.ProtocolOf(old.Node)));

        using RawPeer upgraded = (await peer.GreetAsync(old with { ProtocolMax = Releases.V1_6.Protocol })).Peer;
        await node.UpAsync(old);
        Assert.False(node.Links.IsTooOld(old.Node));
    }

    [Theory]
    [InlineData(Members.OpenToAll, "\r\nanswered")]
    [InlineData(2, $"!this node runs RaftKv 1.5 or earlier, {Remedy}")]
    public async Task Its_question_is_refused_unless_any_release_may_ask_it(byte question, string answer)
    {
        await using TestNode node = await TestNode.ListenAsync(1);
        node.Membership = new Members();
        node.Prepare(null);
        using RawPeer old = await RawPeer.DialAsync(node.Port);
        await old.SendAsync(OldExchange(question));
        Assert.Equal(answer, Encoding.UTF8.GetString((await old.ReadFrameAsync()).Body));
    }

    [Fact]
    public async Task Its_answer_counts_as_none()
    {
        using RawListener peer = new(TestNode.HelloOf(2));
        Task<byte[]> asking = PeerExchange.AskAsync("127.0.0.1", peer.Address.Port, [1], TestNode.Quick, CancellationToken.None);
        using RawPeer old = await peer.AcceptAsync();
        await old.SendAsync(OldExchange(1));
        Assert.Equal($"it runs RaftKv 1.5 or earlier, {Remedy}", (await Assert.ThrowsAsync<IOException>(() => asking)).Message);
    }

    /// <summary>Such a release leaves the check of the frame's length zero.</summary>
    private static byte[] OldExchange(byte content)
    {
        byte[] frame = Frames.Make(FrameKind.Exchange, [.. "\r\n"u8, content]);
        frame.AsSpan(10, 2).Clear();
        BinaryPrimitives.WriteUInt32LittleEndian(frame.AsSpan(4), Crc32C.Of(frame.AsSpan(8)));
        return frame;
    }

    private sealed class Members : IMembership
    {
        public const byte OpenToAll = 1;

        public bool AnswersAnyRelease(byte[] question) => question is [OpenToAll];

        public Task<byte[]> AnswerAsync(byte[] question, IPeerIdentity? asker) => Task.FromResult("answered"u8.ToArray());
    }
}
