using System.CommandLine;

namespace RaftKv.Shardctl.Cluster;

/// <summary><c>shardctl node …</c>. A node is added by starting it with <c>--join</c>, so there is no verb for that.</summary>
internal static class NodeVerb
{
    public static Command Create(Screen screen)
    {
        Argument<string> node = Subjects.Node();
        Command list = new("list", "Show each node's state, zone, disk, replicas, leaders, load and lag.");
        Command drain = new("drain", "Move all replicas away from a node, and give it no new ones.") { node };
        Command undrain = new("undrain", "Let a node take replicas again.") { node };
        Command remove = new("remove", "Empty a node, running or gone, and take it out of the cluster for good.") { node };
        return new Command("node", "List, drain and remove nodes. To add one, start it with --join.")
        {
            Session.Verb(screen, list, ListAsync),
            Change.Verb(screen, drain, (session, isDryRun) => session.Client.DrainNodeAsync(session.Line.GetValue(node)!, isDryRun)),
            Change.Verb(screen, undrain, (session, isDryRun) => session.Client.UndrainNodeAsync(session.Line.GetValue(node)!, isDryRun)),
            Change.Verb(screen, remove, (session, isDryRun) => session.Client.RemoveNodeAsync(session.Line.GetValue(node)!, isDryRun)),
        };
    }

    private static async Task ListAsync(Session session) =>
        session.Show(session.ValueOf(await session.Client.ListNodesAsync()), ClusterJson.Readable.NodeInfos, ClusterTables.Draw);
}
