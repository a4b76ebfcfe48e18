namespace RaftKv.Client;

/// <summary>Runs the work of one transaction again and again, until it commits.</summary>
/// <remarks>
/// One client's rivals would keep defeating each other, so they take turns for their whole tries. Those that write below a prefix that they
/// have read do so from the second try on. All others share one queue from the third try on, so that rare conflicts never wait in it.
/// </remarks>
internal sealed class TransactionRun<T>(IRaftKvClient client, Func<RaftKvTransaction, Task<T>> work, CancellationToken cancellation)
{
    /// <summary>No key or prefix is empty, so this turn is no other's.</summary>
    private const string TurnOfAll = "";

    private readonly UpdateTurns _turns = UpdateTurns.Of(client);
    private string[] _wantedKeys = [];

    /// <summary>The prefix that the last commit has both compared and written below, or null.</summary>
    private string? _writtenPrefix;
    private T? _result;

    public async Task<T> RunAsync()
    {
        // The work's own awaits must not capture the caller's context, because the caller may block it.
        await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
        for (int tries = 1; ; await Conflicts.BackOffAsync(tries++, cancellation).ConfigureAwait(false))
        {
            // Work that reads a busy key late can commit only with that key's newest value. Many busy keys need the prefetch instead.
            bool readsNewest = tries > 1 && tries % 2 == 1;
            Task<bool> trying = (_writtenPrefix ?? (tries > 2 ? TurnOfAll : null)) is { } turn
                ? _turns.RunAsync(turn, passTurn => TryAsync(readsNewest, passTurn, isInSharedQueue: turn == TurnOfAll), cancellation)
                : TryAsync(readsNewest);
            if (await trying.ConfigureAwait(false)) return _result!;
        }
    }

    /// <param name="passTurn">This is null unless the try has a turn.</param>
    /// <param name="isInSharedQueue">That queue must not wait for a stalled shard either, which others in it may not need.</param>
    private async Task<bool> TryAsync(bool readsNewest, Action? passTurn = null, bool isInSharedQueue = false)
    {
        using IDisposable? wholeTry = isInSharedQueue ? UpdateTurns.PassIfStalled(passTurn!) : null;
        TransactionReads reads = new(client, readsNewest, cancellation);
        RaftKvTransaction transaction = new(reads);
        if (!readsNewest) await reads.PrefetchAsync(_wantedKeys).ConfigureAwait(false);
        using (passTurn is null || isInSharedQueue ? null : UpdateTurns.PassIfStalled(passTurn))
            _result = await transaction.TryAsync(work).ConfigureAwait(false);
        if (!reads.HasConflict)
        {
            if (transaction.Writes is not [_, ..] writes) return true;
            if (await TryCommitAsync(new([.. reads.Comparisons], [.. writes], []), hasTurn: passTurn is not null).ConfigureAwait(false)) return true;
        }

        _wantedKeys = [.. reads.Keys.Distinct()];
        return false;
    }

    /// <remarks>
    /// A commit locks its prefixes in all shards, even if it then fails. Rivals that write below one prefix therefore take turns even for
    /// their first commit, and each first makes sure by a read that it can still succeed.
    /// </remarks>
    private Task<bool> TryCommitAsync(Txn commit, bool hasTurn)
    {
        Compare? shared = commit.Compare.FirstOrDefault(compare => compare.Target == CompareTarget.PrefixCount
            && commit.Then.Any(write => write.Key.Span.StartsWith(compare.Key.Span)));
        _writtenPrefix = shared is null ? null : RaftKvClient.TextOf(shared.Key.ToArray());
        return _writtenPrefix is null ? HoldsAsync(commit)
            : hasTurn ? CheckAndCommitAsync()
            : _turns.RunAsync(_writtenPrefix, _ => CheckAndCommitAsync(), cancellation);

        async Task<bool> CheckAndCommitAsync() =>
            await HoldsAsync(commit with { Then = [] }).ConfigureAwait(false) && await HoldsAsync(commit).ConfigureAwait(false);
    }

    private async Task<bool> HoldsAsync(Txn txn) => (await client.TxnAsync(txn, cancellation).ConfigureAwait(false)).EnsureSuccess().Succeeded;
}
