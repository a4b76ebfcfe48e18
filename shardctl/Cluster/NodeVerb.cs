using System.CommandLine;
using RaftKv.Client;
using RaftKv.Contracts.Admin;

namespace RaftKv.Shardctl.Cluster;

/// <summary><c>shardctl node …</c>. A node is added by starting it with <c>--join</c>, so there is no verb for that.</summary>
internal static class NodeVerb
{
    private static readonly Option<bool> s_ifMember = new("--if-member") { Description = "Succeed, and do nothing, if there is no such node." };

    public static Command Create()
    {
        Argument<string> node = Subjects.Node();
        Command list = new("list", "Show each node's state, zone, disk, replicas, leaders, load and lag.");
        Command drain = new("drain", "Move all replicas away from a node, and give it no new ones.") { node, s_ifMember };
        Command undrain = new("undrain", "Let a node take replicas again.") { node };
        Command remove = new("remove", "Empty a node, running or gone, and take it out of the cluster for good.") { node, s_ifMember };
        return new Command("node", "List, drain and remove nodes. To add one, start it with --join.")
        {
            Session.Verb(list, ListAsync),
            Change.Verb(drain, (session, isDryRun) => session.Client.DrainNodeAsync(session.Line.GetValue(node)!, isDryRun), isNeedless: IsAbsentAsync),
            Change.Verb(undrain, (session, isDryRun) => session.Client.UndrainNodeAsync(session.Line.GetValue(node)!, isDryRun)),
            Change.Verb(remove, (session, isDryRun) => RemoveAsync(session, session.Line.GetValue(node)!, isDryRun), isNeedless: IsAbsentAsync),
        };

        async Task<bool> IsAbsentAsync(Session session)
        {
            string name = session.Line.GetValue(node)!;
            if (!session.Line.GetValue(s_ifMember) || session.ValueOf(await session.Client.ListNodesAsync()).Nodes.Any(member => member.Name == name)) return false;
            session.Screen.Error.WriteLine($"there is no node {TerminalText.Escape(name)}, so there is nothing to do");
            return true;
        }
    }

    /// <summary>A removed node keeps its certificate and the key of the tokens. Ask first, because it may be the only endpoint.</summary>
    private static async Task<AdminResult<OperationInfo>> RemoveAsync(Session session, string node, bool isDryRun)
    {
        bool hasKey = (await session.Client.Users.WhoAmIAsync()).Value is { AuthEnabled: true };
        AdminResult<OperationInfo> removal = await session.Client.RemoveNodeAsync(node, isDryRun);
        if (removal.Value is null) return removal;
        if (session.Endpoints.Any(endpoint => endpoint.IsTls))
            session.Screen.Error.WriteLine($"{node} keeps its certificate. Once it is removed, run 'shardctl cert revoke DIR/{node}', unless other nodes share it.");
        if (hasKey) session.Screen.Error.WriteLine($"{node} keeps the key of the tokens. Once it is removed, run 'shardctl auth rotate-key'.");
        return removal;
    }

    private static async Task ListAsync(Session session) =>
        session.Show(session.ValueOf(await session.Client.ListNodesAsync()), ClusterJson.Readable.NodeInfos, ClusterTables.Draw);
}
