using System.Text.Json;
using System.Text.Unicode;
using Google.Protobuf;
using RaftKv.Contracts.Admin;
using RaftKv.Controller;
using RaftKv.Kv;
using RaftKv.MultiRaft;
using RaftKv.Node.Calls;
using RaftKv.Node.Cluster;
using RaftKv.Node.Native;

namespace RaftKv.Node.Services;

/// <summary>Measures what fills the store, and lists and changes the quotas. Every method throws <see cref="ApiException"/>.</summary>
internal sealed class StorageUse(RequestDispatcher dispatcher, Access access, ControllerClient controller, LiveMap map)
{
    public const int MaxScansPerUser = 2;
    public const int MaxScans = 4;

    /// <summary>
    /// A scan pauses after each round, to leave time for other requests. At this many other requests per second, it pauses for as long as
    /// it has worked. At twice the rate, it pauses twice as long.
    /// </summary>
    private const double EvenPauseRate = 500;

    private readonly Turns<object> _scansOfUsers = new(MaxScansPerUser);
    private readonly Turns<object> _scans = new(MaxScans);

    /// <summary>
    /// Scans the keys under the prefix of <paramref name="tree"/>, which adds up their sizes by folder, and returns the largest folders.
    /// The scan runs in rounds, each of which reads pages from several shards in parallel. Only a few scans run at once. The caller's
    /// timeout applies to the wait for a turn, and then to each page.
    /// </summary>
    /// <param name="onProgress">Gets the keys that have been counted so far, after each round of pages.</param>
    public async Task<UsageInfo> MeasureAsync(Caller caller, FolderTree tree, Func<KeyTotals, ValueTask> onProgress)
    {
        const string Activity = "measuring the use of a prefix";
        access.Check(caller, AccessAction.Use, ReadOf(tree.Rule.Prefix));
        if (!await controller.HasVersionAsync(Feature.Quotas.Version, caller.RemainingMillis / 2))
            throw ApiException.TooEarly(controller.State, "the measurement of prefixes");
        ByteString user = ByteString.CopyFromUtf8(caller.Identity.Grants?.User.Name ?? "");

        // A scan waits for two turns: first among the scans of its user, and then among all scans of the node.
        return await _scansOfUsers.RunInTimeAsync(
            caller,
            user,
            rank: 0,
            _ => _scans.RunInTimeAsync(caller, ByteString.Empty, rank: 0, _ => ScanAsync(caller.WithoutExpiry, tree, onProgress), Activity),
            Activity
        );
    }

    /// <summary>Returns the quotas that concern the caller, as this node knows them. It needs no quorum.</summary>
    public QuotaInfos ListQuotas(in Caller caller) => new(ShownTo(access.Demand(caller, AccessAction.Describe), controller.Quotas));

    /// <summary>Leaves out the quotas and the figures that a user with these grants must not see. Null grants allow everything.</summary>
    public static QuotaInfo[] ShownTo(Grants? grants, IEnumerable<QuotaUse> uses) =>
        [.. uses.Where(use => IsShown(use.Quota, grants)).Select(use => InfoOf(use, grants))];

    /// <summary>Sets or removes a quota. When this returns, every node that is alive knows of the change.</summary>
    public Task<OperationInfo> ChangeQuotaAsync(Caller caller, Command command)
    {
        AccessAction action = AccessAction.Administer;
        return access.ChangeAsync(caller, action, ChangeText.Of(command), async () =>
        {
            CommandResult result = Administration.Accepted(await controller.AskAsync(command, caller.RemainingMillis));
            await controller.SpreadAsync(caller.RemainingMillis / 2);
            return OperationDocuments.Recorded(result.Census!.State, result.Operation!);
        });
    }

    private static Footprint ReadOf(ReadOnlyMemory<byte> prefix) => Footprint.Of(EtcdRange.OfPrefix(prefix), KeyUse.Read);

    /// <summary>
    /// A quota is shown to monitors, and to users who may read or put its keys. A tenant must not learn the prefixes of others.
    /// </summary>
    private static bool IsShown(Quota quota, Grants? grants) =>
        grants is null or { MayMonitor: true }
        || MayRead(quota, grants)
        || grants.LackFor(Footprint.Of(EtcdRange.OfPrefix(quota.Prefix.Memory), KeyUse.Put)) is null;

    private static bool MayRead(Quota quota, Grants? grants)
    {
        return grants?.LackFor(ReadOf(quota.Prefix.Memory)) is null;
    }

    private static QuotaInfo InfoOf(QuotaUse use, Grants? grants)
    {
        var (prefix, maxBytes, maxKeys) = use.Quota;
        bool isText = Utf8.IsValid(prefix.Span);
        KeyTotals? used = MayRead(use.Quota, grants) ? use.Used : null;
        return new QuotaInfo(
            isText ? prefix.ToStringUtf8() : null,
            isText ? null : prefix.ToBase64(),
            maxBytes == Quota.Unlimited ? null : maxBytes,
            maxKeys == Quota.Unlimited ? null : maxKeys,
            AdminJson.WordOf(use.State),
            used?.Bytes,
            used?.Keys,
            IsCounting: !use.IsCounted
        );
    }

    private async Task<UsageInfo> ScanAsync(Caller caller, FolderTree tree, Func<KeyTotals, ValueTask> onProgress)
    {
        UsagePlan plan = new(tree, map.Current);
        Caller reader = caller with { Memory = null }; // The plan bounds its pages, and few plans run at once.
        long previousEnd = BootClock.NowMicros;
        for (UsageRequest[] round = plan.NextRound(); round.Length > 0; round = plan.NextRound())
        {
            // The user may lose the permission during a long scan.
            access.Demand(caller, AccessAction.Use, ReadOf(tree.Rule.Prefix));
            long start = BootClock.NowMicros;
            long keysBefore = plan.Counted.Keys;
            long requestsBefore = plan.OtherRequests;
            KvResponse[] answers = await Task.WhenAll(
                round.Select(asked => dispatcher.AskAsync(reader, asked.ToRequest(), asked.Hashes.Start))
            );
            foreach (var (asked, answer) in round.Zip(answers))
                plan.OnAnswer(asked, answer);
            caller.Identity.Usage?.OnServed(bytes: 0, plan.Counted.Keys - keysBefore);

            long end = BootClock.NowMicros;
            double requestsPerSecond = (plan.OtherRequests - requestsBefore) * 1e6 / Math.Max(1, end - previousEnd);
            previousEnd = end;
            await onProgress(plan.Counted);

            // OtherRequests counts what the replicas have served between the scan's pages, so the pause grows with the load on them.
            double pauseRatio = Math.Min(UsageProgress.MaxPauseRatio, requestsPerSecond / EvenPauseRate);
            await Task.Delay(TimeSpan.FromMicroseconds((end - start) * pauseRatio), caller.Gone);
        }

        // Reserve the answer's memory before the scan gives up its turn. Otherwise many stalled clients could pile up answers.
        UsageInfo usage = tree.Finish(isHistoryExact: false);
        int bytes = JsonSerializer.SerializeToUtf8Bytes(usage, AdminJson.Readable.UsageInfo).Length;
        return await AnswerMemory.BuildAsync(caller, memory =>
        {
            memory.Use(bytes);
            return Task.FromResult(usage);
        });
    }
}
