namespace RaftKv.Node.Tests.Security;

[Collection(nameof(GuardedNode))]
public sealed class ObserverTests(GuardedNode node)
{
    [Fact, Trait("Stage", "long")]
    public void An_observer_of_an_idle_lock_or_election_hears_that_its_node_lives()
    {
        Session observer = node.As("root");
        var streams = ((string[])["locks", "elections"]).Select(kind => observer.Open($"GET /v1/{kind}/idle?observe")).ToList();
        Assert.All(streams, stream => observer.Hears(stream, "\n: alive\n\n"));
    }
}
