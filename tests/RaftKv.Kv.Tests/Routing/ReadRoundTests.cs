using RaftKv.Raft;

namespace RaftKv.Kv.Tests.Routing;

public sealed class ReadRoundTests
{
    [Fact]
    public void A_read_gets_its_own_round_when_the_spacing_has_passed_although_nothing_else_happens()
    {
        RouterNode node = RouterNode.LeaderOfThree();
        for (int tick = 0; tick < 4; tick++)
        {
            node.HearFromN2(roundTripMicros: 40_000);
            node.Tick();
        }

        ulong round = node.TakeRaftMessages().Max(sent => sent.ReadRound);
        node.Receive(node.From(2, MessageKind.HeartbeatResponse, 6) with { ReadRound = round });
        node.Get();
        node.Get();
        node.Links.Take();
        Assert.Equal(node.Now + 5_000, node.Host.Worker.NextTickAt);
        node.After(5_000);
        Assert.Contains(node.TakeRaftMessages(), message => message.Kind == MessageKind.Heartbeat);
    }
}
