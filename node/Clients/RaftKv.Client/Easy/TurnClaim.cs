namespace RaftKv.Client;

/// <summary>Keeps the queues of equal names apart. An update of a key never waits for transactions.</summary>
internal enum TurnScope
{
    Update,
    Key,
    Prefix,
}

/// <summary>A key or prefix that a turn needs. Turns that only read it run together.</summary>
internal readonly record struct TurnClaim(TurnScope Scope, string Name, bool IsWritten)
{
    /// <summary>Claims what a commit compares. Transactions that write a key without reading it cannot defeat each other by it.</summary>
    public static IEnumerable<TurnClaim> Of(Txn commit)
    {
        HashSet<string> written = [.. commit.Then.Select(static write => TextOf(write.Key))];
        return commit.Compare.Where(static compare => compare.Target == CompareTarget.Revision)
            .Select(static compare => TextOf(compare.Key))
            .Select(key => new TurnClaim(TurnScope.Key, key, written.Contains(key)))
            .Concat(OfPrefixes(commit));
    }

    public static IEnumerable<TurnClaim> OfPrefixes(Txn commit) =>
        from compare in commit.Compare
        where compare.Target == CompareTarget.PrefixCount
        select new TurnClaim(TurnScope.Prefix, TextOf(compare.Key), commit.Then.Any(write => write.Key.Span.StartsWith(compare.Key.Span)));

    private static string TextOf(ReadOnlyMemory<byte> key) => RaftKvClient.TextOf(key.ToArray());
}
