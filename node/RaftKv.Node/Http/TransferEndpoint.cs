using System.Globalization;
using Microsoft.AspNetCore.Http;
using RaftKv.Contracts;
using RaftKv.Contracts.Admin;
using RaftKv.Controller;
using RaftKv.Kv;
using RaftKv.Node.Admin;
using RaftKv.Node.Cluster;
using RaftKv.Node.Native;
using RaftKv.Raft;

namespace RaftKv.Node.Http;

/// <summary>
/// POST /v1/admin/shards/{id}/transfer-leader: hands a shard's leadership to the node that the body names, or to the one that can take over
/// soonest. Every node takes this call.
/// </summary>
internal sealed class TransferEndpoint(Door door, BodyReader bodies, LiveMap map, ControllerDoor controller, AdminEndpoint admin)
{
    /// <summary>A hand-over must work without a controller, so its answer waits no longer for one.</summary>
    private const int RecordMillis = 2_000;

    private const int LookAgainMillis = 100;

    /// <summary>Throws <see cref="ApiException"/> for a request that is refused before the leader is asked.</summary>
    public async Task HandleAsync(HttpContext http, string id)
    {
        ShardDescription shard = ShardOf(id);
        ApiResponse.SetShard(new KestrelHeaders(http), shard);
        long deadline = door.DeadlineOf(http);
        ReadOnlyMemory<byte> body = await bodies.ReadDocumentAsync(http.Request, deadline);
        (string? to, bool isDryRun) = RequestJson.Parse(body.IsEmpty ? "{}"u8 : body.Span, RequestJson.Default.TransferRequestJson);
        NodeId target = to is null ? default : NodeOf(to);
        if (isDryRun)
        {
            await PlanAsync(http, new GroupId(shard.Id), to, deadline);
            return;
        }

        KvResponse answer = await door.CallAsync(KvRequest.TransferTo(target).Encode(), KvOperation.Transfer, shard.Range.Start, deadline);
        ApiResponse.SetPosition(new KestrelHeaders(http), answer, door.NodeName, map, shard.Range.Start);
        if (answer.Error is { } error)
        {
            await ApiResponse.WriteProblemAsync(http, error, answer.Detail, answer.Exceeded?.Limit, answer.Exceeded?.Actual);
            return;
        }

        string leader = controller.State.NameOf(answer.LeaderHint);
        TransferJson done = new(shard.Id, leader, answer.Term.Value, await RecordAsync(new GroupId(shard.Id), leader, deadline));
        await ApiResponse.WriteJsonAsync(http, done, ApiJson.Readable.TransferJson);
    }

    /// <summary>The operation's id; null if the controller does not answer in time. Half of the time left is for the answer.</summary>
    private async Task<ulong?> RecordAsync(GroupId shard, string leader, long deadline)
    {
        int millis = (int)Math.Min(RecordMillis, (deadline - BootClock.NowMicros) / 2_000);
        if (millis <= 0 || controller.State.Version < ClusterState.ControlledVersion) return null;
        Task<CommandResult> asked = controller.AskAsync(new Command(CommandKind.NoteTransfer) { Shard = shard, To = leader }, millis);
        // The command itself ends only at a tick, which may be behind the deadline.
        return await Task.WhenAny(asked, Task.Delay(millis)) == asked ? (await asked).Operation?.Id : null;
    }

    /// <summary>Judges by the controller's reports, and answers with the leadership as it is.</summary>
    private async Task PlanAsync(HttpContext http, GroupId id, string? to, long deadline)
    {
        ClusterView view = await admin.LookAsync(http);
        // Just after a hand-over the old leader may have reported, and the new one not yet.
        long until = (BootClock.NowMicros + deadline) / 2;
        while (ClusterDocuments.Shard(id, view).Leader is null && BootClock.NowMicros < until)
        {
            await Task.Delay(LookAgainMillis, http.RequestAborted);
            view = await admin.LookAsync(http);
        }

        ShardInfo shard = ClusterDocuments.Shard(id, view);
        if (shard.RefusalOfTransfer(to) is var (error, detail)) throw new ApiException(error, detail);
        TransferJson present = new(shard.Id, shard.Leader!, view.Shards[id].Report!.Term.Value, DryRun: true);
        await ApiResponse.WriteJsonAsync(http, present, ApiJson.Readable.TransferJson);
    }

    private ShardDescription ShardOf(string text)
    {
        if (!ulong.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out ulong id)) throw new ApiException(ErrorCode.BadArgument, $"'{text}' is not the number of a shard");
        if (id == 0) throw new ApiException(ErrorCode.NoSuchShard, "shard 0 is the controller, which chooses its leader by itself");
        return map.Current.ById(id) ?? throw new ApiException(ErrorCode.NoSuchShard, $"there is no shard {id}");
    }

    private NodeId NodeOf(string name)
    {
        string[] names = [.. controller.State.Members.Select(node => node.Name).Order(StringComparer.Ordinal)];
        return names.Contains(name)
            ? new NodeId(NodeIdentity.IdOf(name))
            : throw new ApiException(ErrorCode.NoSuchNode, $"there is no node '{name}'; there are {string.Join(", ", names)}");
    }
}
