using System.Text.Json;
using RaftKv.Contracts.Admin;

namespace RaftKv.Client;

/// <summary>Selects the keys that <see cref="RaftKvClient.MeasureUsageAsync"/> adds up, and divides them into folders.</summary>
/// <param name="prefix">An empty prefix selects all keys.</param>
public sealed class UsageQuery(ReadOnlyMemory<byte> prefix)
{
    /// <summary>The bytes that end a folder's name. The default is a slash.</summary>
    public ReadOnlyMemory<byte> Separator { get; init; } = "/"u8.ToArray();

    /// <summary>The number of levels of folders below the prefix. The default is 1.</summary>
    public int Depth { get; init; } = 1;

    /// <summary>The most folders to list, at all depths together. The default is 30.</summary>
    public int Limit { get; init; } = 30;

    /// <summary>Whether the largest folders are those with the most keys, instead of the most bytes.</summary>
    public bool SortsByKeys { get; init; }

    internal ReadOnlyMemory<byte> Prefix => prefix;
}

/// <content>The use of a prefix, and quotas. Both need release 1.4.</content>
public sealed partial class RaftKvClient
{
    /// <summary>A node sends a scan's first line after 200 ms at the earliest, so every endpoint gets at least this long.</summary>
    private const long MinScanMicros = 1_000_000;

    /// <summary>Adds up the keys under a prefix by folder. The client's timeout applies to each step, and not to the whole scan.</summary>
    /// <param name="onProgress">Gets the totals so far, up to five times a second.</param>
    /// <exception cref="RaftKvException">The scan was refused, or has failed.</exception>
    public async Task<UsageInfo> MeasureUsageAsync(
        UsageQuery query, Action<UsageProgress>? onProgress = null, CancellationToken cancellation = default)
    {
        string target = $"v1/usage?prefix={PercentEncode(query.Prefix.Span)}&separator={PercentEncode(query.Separator.Span)}"
            + $"&depth={query.Depth}&limit={query.Limit}&sort={(query.SortsByKeys ? "keys" : "bytes")}";
        RequestPlanOptions plan = _plan with { TimeoutMicros = Math.Max(_plan.TimeoutMicros, _routes.Any.Length * MinScanMicros) };
        Run run = await RunAsync("admin", RequestKind.Read, Request, cancellation, options: plan).ConfigureAwait(false);
        using HttpResponseMessage answer = run.Last.Events ?? throw FailureOf(run);
        RequestError error;
        try
        {
            using UsageStream lines = new(
                await answer.Content.ReadAsStreamAsync(cancellation).ConfigureAwait(false), TimeSpan.FromMicroseconds(plan.TimeoutMicros),
                TimeSpan.FromMicroseconds(NowMicros - run.SentAtMicros), _time);
            while (true)
            {
                UsageStreamLine? line = await lines.ReadAsync(cancellation).ConfigureAwait(false);
                if (line?.Usage is { } usage) return usage;
                if (line?.Error is var (code, status, detail))
                    throw new RaftKvException(RequestOutcome.Rejected, new RequestError(code, status, detail, run.Last.Endpoint));
                if (line?.Progress is { } progress) onProgress?.Invoke(progress);
            }
        }
        catch (JsonException)
        {
            error = NotRaftKv(run.Last);
        }
        catch (Exception exception) when (exception is IOException || HttpConnections.IsFailure(exception))
        {
            cancellation.ThrowIfCancellationRequested();
            string why = exception is OperationCanceledException ? "the node fell silent" : "the connection was closed";
            error = new RequestError(RequestError.NoAnswer, 0, $"{why} during the scan", run.Last.Endpoint);
        }

        throw new RaftKvException(RequestOutcome.Rejected, error);

        EventRequest Request() => new(target, lastEventId: null) { Headers = { Accept = { new("application/x-ndjson") } } };
    }

    /// <summary>Lists the quotas that the caller may see, in the order of their prefixes. It needs no quorum.</summary>
    public Task<AdminResult<QuotaInfos>> ListQuotasAsync(CancellationToken cancellation = default) =>
        AskAsync(RequestKind.Read, () => new HttpRequestMessage(HttpMethod.Get, "v1/quotas"), AdminJson.Default.QuotaInfos, cancellation);

    /// <summary>Sets the quota of a prefix, and replaces both of its limits. An empty prefix names the quota of all keys.</summary>
    public Task<AdminResult<OperationInfo>> SetQuotaAsync(
        ReadOnlyMemory<byte> prefix, QuotaRequest limits, CancellationToken cancellation = default)
    {
        byte[] body = JsonSerializer.SerializeToUtf8Bytes(limits, AdminJson.Default.QuotaRequest);
        return AskAsync(
            RequestKind.Write, () => JsonRequest(HttpMethod.Put, QuotaPath(prefix), body), AdminJson.Default.OperationInfo, cancellation);
    }

    /// <summary>Removes the quota of exactly this prefix.</summary>
    public Task<AdminResult<OperationInfo>> RemoveQuotaAsync(ReadOnlyMemory<byte> prefix, CancellationToken cancellation = default) =>
        AskAsync(RequestKind.Write, () => Writing(HttpMethod.Delete, QuotaPath(prefix)), AdminJson.Default.OperationInfo, cancellation);

    private static string QuotaPath(ReadOnlyMemory<byte> prefix) => $"v1/quotas?prefix={PercentEncode(prefix.Span)}";
}
