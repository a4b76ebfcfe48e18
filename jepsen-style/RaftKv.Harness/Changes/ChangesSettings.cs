namespace RaftKv.Harness.Changes;

/// <param name="ShardMebibytes">The values in the large shard.</param>
/// <param name="Rate">Puts a second on the large shard, of all clients; 0: as fast as they are answered.</param>
/// <param name="Watch">How long the warm-up lasts and the split is watched. The control run lasts at least as long.</param>
/// <param name="Changes">How many changes of small shards are made at least.</param>
/// <param name="MergeMebibytes">The values in each of the two shards that merge.</param>
/// <param name="MergeRate">Puts a second on those two shards, of all clients.</param>
/// <param name="Directory">Absolute, and of this command alone.</param>
internal sealed record ChangesSettings(
    int ShardMebibytes, int Clients, int Rate, TimeSpan Watch, int Changes, int MergeMebibytes, int MergeRate, string NodeProgram,
    string Directory);

/// <summary>What one round has measured, and its goal if it has one.</summary>
internal sealed record Figure(string Name, double Value, double? AtLeast = null, double? AtMost = null)
{
    public bool IsMissed => !(Value >= (AtLeast ?? Value) && Value <= (AtMost ?? Value));
}
