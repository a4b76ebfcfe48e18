namespace RaftKv.Kv;

/// <summary>Holds what the <see cref="ChangesPlan"/>s of a node remember from one round over the shards to the next.</summary>
/// <remarks>
/// Every write anywhere in the cluster starts a round, even if nobody watches its key. Once several rounds in a row have found no event,
/// the feed therefore pauses between rounds, so that one round covers many writes. Only the STEP thread may use this class.
/// </remarks>
internal sealed class FeedRounds
{
    public const int EmptyRoundsBeforePause = 8;
    public const long PauseMicros = 10_000;

    private long _emptyRounds;

    /// <summary>
    /// Two revisions from each shard's last answer, by shard id and version: the revision that the shard had reached, and the revision of
    /// its last write. A round uses them to skip shards that have no new events.
    /// </summary>
    public Dictionary<ulong, (ulong Version, ShardStanding Standing)> Standings { get; } = [];

    /// <summary>The feed's next round does not begin before this time.</summary>
    public long PausedUntil { get; private set; }

    /// <param name="isEmpty">Whether the round reached the newest revision without finding an event.</param>
    public void OnRound(long now, bool isEmpty)
    {
        _emptyRounds = isEmpty ? _emptyRounds + 1 : 0;
        PausedUntil = _emptyRounds >= EmptyRoundsBeforePause ? now + PauseMicros : 0;
    }
}
