using System.Text.Json.Serialization.Metadata;
using Microsoft.AspNetCore.Http;
using RaftKv.Contracts;
using RaftKv.Contracts.Admin;
using RaftKv.Controller;
using RaftKv.Node.Cluster;
using RaftKv.Node.Http;
using RaftKv.Node.Native;

namespace RaftKv.Node.Admin;

/// <summary>/v1/admin: shows what the controller knows, and brings it an operator's commands. Every node takes these calls.</summary>
internal sealed class AdminEndpoint(ControllerDoor controller, BodyReader bodies, Limits limits)
{
    private const int DefaultKeys = 20;
    private const int MaxKeys = 1_000;
    private static readonly Command s_look = new(CommandKind.Look);

    /// <summary>Throws <see cref="ApiException"/>.</summary>
    public Task HandleAsync(HttpContext http, RequestTarget target, Route route, Call call)
    {
        string subject = route.ParameterOf(target.Path);
        AdminJson json = AdminJson.Readable;
        return call switch
        {
            Call.AdminNodes => ShowAsync(http, ClusterDocuments.Nodes, json.NodeInfos),
            Call.AdminNode => ShowAsync(http, AdminCommands.NodeName(subject), ClusterDocuments.Node, json.NodeInfo),
            Call.AdminShards => ShowAsync(http, ClusterDocuments.Shards, json.ShardInfos),
            Call.AdminShard => ShowAsync(http, AdminCommands.ShardId(subject), ClusterDocuments.Shard, json.ShardInfo),
            Call.TopKeys => ShowKeysAsync(http, target.Parameters(["by", "limit"])),
            Call.Config => ShowAsync(http, ClusterDocuments.Config, json.ClusterConfig),
            Call.Operations => ShowOperationsAsync(http, target.Parameters(["state", "source"])),
            Call.Operation => ShowAsync(http, AdminCommands.OperationId(subject), OperationDocuments.Find, json.OperationInfo),
            _ => ChangeAsync(http, call, subject),
        };
    }

    /// <summary>A dry run is the controller's own decision, made here on a copy of its view.</summary>
    private async Task ChangeAsync(HttpContext http, Call call, string subject)
    {
        long deadline = Door.DeadlineIn(TimeoutMillisOf(http));
        var (command, isDryRun) = AdminCommands.Read(call, subject, (await bodies.ReadDocumentAsync(http.Request, deadline)).Span);
        int leftMillis = (int)Math.Max(1, (deadline - BootClock.NowMicros) / 1000);
        if (command.Settings.Any(one => one.Setting >= Setting.HistoryMillis)) await ExpectUpgradedAsync(leftMillis);
        CommandResult result = Accepted(await controller.AskAsync(isDryRun ? s_look : command, leftMillis));
        ClusterView view = result.Census!.ToView();
        OperationInfo operation = isDryRun
            ? OperationDocuments.Planned(view, Accepted(new Decision(view, command).Result).Operation!)
            : OperationDocuments.Find(result.Operation!.Id, view); // The answer to a repetition is older than its census.
        if (Risks.Of(view, command) is { Count: > 0 } risks) operation = operation with { Warnings = risks };
        await ApiResponse.WriteJsonAsync(http, operation, AdminJson.Readable.OperationInfo);
    }

    /// <summary>A controller of release 1.1 drops a command with a setting that it does not know, and would seem to be down.</summary>
    private async Task ExpectUpgradedAsync(int leftMillis)
    {
        if (controller.State.Version < ClusterState.BudgetVersion) Accepted(await controller.AskAsync(s_look, leftMillis));
        if (controller.State.Version < ClusterState.BudgetVersion)
            throw new ApiException(ErrorCode.UpgradeUnfinished, "not every node is known to run a release with the settings of history");
    }

    private Task ShowKeysAsync(HttpContext http, IReadOnlyDictionary<string, string> query)
    {
        bool isByWrites = Chooses(query, "by", "requests", "writes");
        long limit = DefaultKeys;
        if (query.TryGetValue("limit", out string? text) && !KvParameters.TryReadNumber(text, MaxKeys, out limit))
            throw KvParameters.NotUpTo(MaxKeys, limit, ErrorCode.BadArgument, $"limit '{text}' is not a number");
        return ShowAsync(http, view => ClusterDocuments.Keys(view, isByWrites, (int)limit), AdminJson.Readable.HotKeys);
    }

    private async Task ShowOperationsAsync(HttpContext http, IReadOnlyDictionary<string, string> query)
    {
        bool isOpenOnly = Chooses(query, "state", "all", "open");
        ClusterView? view = Chooses(query, "source", "controller", "node") ? null : await LookAsync(http);
        ClusterState state = view?.State ?? controller.State;
        IEnumerable<OperationInfo> operations =
            from operation in state.Operations
            where operation.IsOpen || !isOpenOnly
            orderby operation.Id
            select view is null ? OperationDocuments.Recorded(state, operation) : OperationDocuments.WithProgress(view, operation);
        await ApiResponse.WriteJsonAsync(http, new OperationInfos([.. operations]), AdminJson.Readable.OperationInfos);
    }

    private Task ShowAsync<TId, T>(HttpContext http, TId id, Func<TId, ClusterView, T> describe, JsonTypeInfo<T> type) =>
        ShowAsync(http, view => describe(id, view), type);

    private async Task ShowAsync<T>(HttpContext http, Func<ClusterView, T> describe, JsonTypeInfo<T> type) =>
        await ApiResponse.WriteJsonAsync(http, describe(await LookAsync(http)), type);

    /// <summary>What the controller knows now. Throws <see cref="ApiException"/>.</summary>
    public async Task<ClusterView> LookAsync(HttpContext http) =>
        Accepted(await controller.AskAsync(s_look, TimeoutMillisOf(http))).Census!.ToView();

    private int TimeoutMillisOf(HttpContext http) => KvParameters.ReadTimeoutMillis(http.Request.Headers, limits);

    private static CommandResult Accepted(CommandResult result) =>
        result.Error is { } error ? throw new ApiException(error, result.Detail) { Operation = result.Operation?.Id } : result;

    /// <summary>Whether a parameter with two values has the one that is not its default.</summary>
    private static bool Chooses(IReadOnlyDictionary<string, string> query, string name, string usual, string other)
    {
        string value = query.GetValueOrDefault(name, usual);
        if (value == usual || value == other) return value == other;
        throw new ApiException(ErrorCode.BadArgument, $"{name} '{value}' is neither {usual} nor {other}");
    }
}
