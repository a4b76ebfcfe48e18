namespace RaftKv.Kv;

/// <summary>Runs the calls that need several shards. The router uses it on the STEP thread when the shards share one sequence.</summary>
internal interface ICrossShardCalls
{
    /// <summary>Takes over the call and returns true if it needs several shards. A taken call is completed by its deadline.</summary>
    /// <param name="conflict">The conflict by which a shard has reported that it cannot run the call alone, or null if none has.</param>
    bool TryTake(long now, KvCall call, Conflict? conflict = null);

    /// <summary>Takes over a write whose answer lacks its values. Unlike other plans, this one needs no shared sequence.</summary>
    void ReadValues(long now, KvCall call, KvResponse applied);
}
