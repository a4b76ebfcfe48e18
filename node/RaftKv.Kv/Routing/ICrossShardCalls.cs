namespace RaftKv.Kv;

/// <summary>Runs the calls that need several shards, in a cluster with one sequence. On the STEP thread.</summary>
internal interface ICrossShardCalls
{
    /// <summary>True: it will complete the call, by its deadline.</summary>
    /// <param name="conflict">That a shard has answered the call with. The call is taken then.</param>
    bool TryTake(long now, KvCall call, Conflict? conflict = null);
}
