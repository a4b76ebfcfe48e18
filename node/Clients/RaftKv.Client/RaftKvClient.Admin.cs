using System.Globalization;
using System.Text.Json;

namespace RaftKv.Client;

/// <content>Requests to the cluster itself.</content>
public sealed partial class RaftKvClient
{
    /// <summary>
    /// Hands a shard's leadership to a node; without a name, to the one that can take over soonest. A lost attempt is repeated only if the
    /// node is named: if it leads already, nothing happens then.
    /// </summary>
    public async Task<TransferResult> TransferLeaderAsync(ulong shard, string? to, CancellationToken cancellation = default)
    {
        string target = string.Create(CultureInfo.InvariantCulture, $"v1/admin/shards/{shard}/transfer-leader");
        byte[] document = JsonSerializer.SerializeToUtf8Bytes(new TransferRequest(to), ClientJson.Default.TransferRequest);
        RequestKind kind = to is null ? RequestKind.Write : RequestKind.KeyedWrite;
        Run run = await RunAsync("admin", kind, Request, cancellation).ConfigureAwait(false);
        if (run.Outcome != RequestOutcome.Applied) return new TransferResult(run.Outcome, null, 0, run.Last.Error);
        return Read(run.Last, ClientJson.Default.TransferDocument) is { Leader: { } leader } transferred
            ? new TransferResult(run.Outcome, leader, transferred.Term, null) { Operation = transferred.Operation }
            : new TransferResult(RequestOutcome.Unknown, null, 0, NotRaftKv(run.Last));

        HttpRequestMessage Request() => JsonRequest(HttpMethod.Post, target, document);
    }
}
