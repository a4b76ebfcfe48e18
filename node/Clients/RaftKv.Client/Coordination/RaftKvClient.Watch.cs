using System.Runtime.CompilerServices;
using RaftKv.Contracts;

namespace RaftKv.Client;

/// <content>Watches.</content>
public sealed partial class RaftKvClient
{
    /// <summary>
    /// The changes of a key or a prefix: in order, each once, without a gap. The watch begins when the enumeration does. If its node fails,
    /// stops, loses the leader or falls silent, it goes on at another one, however long that takes. If a node ends it because its
    /// token is no longer good, it goes on with a new one.
    /// </summary>
    /// <exception cref="WatchEndedException">
    /// The history was compacted, a split has parted the keys, the user has lost the right, or the new credential is refused too.
    /// </exception>
    /// <exception cref="RaftKvException">The watch could not begin within the client's timeout.</exception>
    public async IAsyncEnumerable<WatchChange> WatchAsync(
        WatchQuery query, [EnumeratorCancellation] CancellationToken cancellation = default)
    {
        using CancellationTokenSource end = CancellationTokenSource.CreateLinkedTokenSource(cancellation, _disposed.Token);
        long progress = WholeSeconds(query.ProgressInterval);
        string keys = $"{(query.IsPrefix ? "prefix" : "key")}={PercentEncode(query.Key.Span)}";
        string target = $"v1/watch?{keys}&progress={progress}{(query.WithPrevious ? "&prev" : "")}";
        ulong? seen = query.StartRevision == 0 ? null : query.StartRevision - 1;
        bool isRenewed = false;
        for (int? next = null; ; await PauseAsync(end.Token))
        {
            Run run = await RunAsync("watch", RequestKind.Read, () => new EventRequest(target, seen), end.Token, first: next, mayRenew: !isRenewed);
            bool isFirst = next is null;
            next = run.Endpoint + 1;
            ClientEndpoint endpoint = run.Last.Endpoint;
            using HttpResponseMessage? answer = run.Last.Events;
            if (answer is null)
            {
                RaftKvException failure = FailureOf(run);
                if (isFirst && failure.Error.Code != ErrorCode.RevisionCompacted.Code) throw failure;
                if (!failure.MayPassLater) throw Ended(failure.Error, (ulong)(HttpAttempt.TryReadProblem(run.Last.Body)?.Limit ?? 0));
                isRenewed = false; // The new token may expire before a node is back.
                Reconnecting(failure.Error);
                continue;
            }

            using Stream body = await answer.Content.ReadAsStreamAsync(end.Token);
            await using WatchReader reader = new(body, TimeSpan.FromSeconds(2 * progress), _time, end.Token);
            RequestError? canceled = null;
            while (await reader.NextAsync() is var (name, id, data))
            {
                seen = id;
                if (data.Error is { } error)
                {
                    canceled = new RequestError(error.Code, error.Status, error.Detail, endpoint);
                    if (error.Retryable) break;
                    if (error.Code != ErrorCode.Unauthenticated.Code || isRenewed) throw Ended(canceled, data.ResumeAt);
                    if (run.Last.Proof is { } stale) _options.Credential!.OnRefused(stale);
                    isRenewed = true;
                    break;
                }

                isRenewed = false;
                if (name == "created") query.OnStatus?.Invoke(new WatchStatus(WatchState.Live, id, endpoint, null));
                if (data.Events is { } events) yield return new WatchChange(id, [.. events.Select(change => change.ToEvent())]);
                else if (query.WithProgress) yield return new WatchChange(id, []);
            }

            canceled ??= new RequestError(RequestError.NoAnswer, 0, reader.Failure, endpoint);
            Tell(new(ClientEventKind.WatchInterrupted, "watch", canceled));
            Reconnecting(canceled);
        }

        void Reconnecting(RequestError why) =>
            query.OnStatus?.Invoke(new WatchStatus(WatchState.Reconnecting, seen ?? 0, why.Endpoint, why));

        WatchEndedException Ended(RequestError why, ulong oldest) => why.Code == ErrorCode.RevisionCompacted.Code
            ? new WatchCompactedException(why, seen + 1 ?? 0, oldest)
            : new WatchEndedException(why, seen + 1 ?? 0);
    }

    /// <summary>
    /// Reads a state once the watch has begun, and again after each change. It starts over after a compaction and after a failure that may
    /// pass, so it may skip a state or repeat one.
    /// </summary>
    private async IAsyncEnumerable<T> FollowAsync<T>(
        WatchQuery query, Func<Task<T>> read, [EnumeratorCancellation] CancellationToken cancellation)
    {
        for (; ; await PauseAsync(cancellation))
        {
            await using IAsyncEnumerator<WatchChange> changes = WatchAsync(query with { WithProgress = true }, cancellation)
                .Where((change, index) => index == 0 || !change.Events.IsEmpty).GetAsyncEnumerator(cancellation);
            while (true)
            {
                T state;
                try
                {
                    await changes.MoveNextAsync();
                    state = await read();
                }
                catch (RaftKvException failure) when (failure.MayPassLater || failure is WatchCompactedException)
                {
                    break;
                }

                yield return state;
            }
        }
    }
}
