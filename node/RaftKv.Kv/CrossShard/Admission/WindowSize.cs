namespace RaftKv.Kv;

/// <summary>Decides how many steps of cross-shard transactions a node may have in flight.</summary>
/// <remarks>
/// A shard's leader flags its answers while work queues up on its node (<see cref="ApplyProbe"/>). The size is adjusted in rounds: it is
/// halved if most answers of a round were flagged, and otherwise grows by half if a transaction had to wait. Latency alone is not used,
/// because slow disks and distant nodes need a larger window, not a smaller one.
/// </remarks>
/// <param name="max">The largest size. The size starts at an eighth of it, and never falls below a thirty-second.</param>
internal sealed class WindowSize(int max)
{
    private int _answers;
    private int _congested;
    private bool _wasFull;

    public int Steps { get; private set; } = Math.Max(1, max / 8);

    /// <summary>The number of the current round. Only steps that were sent in this round show the effect of the current size.</summary>
    public long Round { get; private set; }

    public void OnFull() => _wasFull = true;

    public void OnAnswer(long sentInRound, bool isCongested)
    {
        if (sentInRound != Round) return;
        if (isCongested) _congested++;
        if (++_answers < Steps / 2) return;
        bool mustShrink = 2 * _congested > _answers;
#if MUTANTS
        mustShrink &= !Raft.Mutants.On(Raft.Mutant.WindowNeverShrinks);
#endif
        if (mustShrink) Steps = Math.Max(Steps / 2, Math.Max(1, max / 32));
        else if (_wasFull) Steps = Math.Min(Steps + ((Steps + 1) / 2), max);
        Round++;
        _answers = 0;
        _congested = 0;
        _wasFull = false;
    }
}
