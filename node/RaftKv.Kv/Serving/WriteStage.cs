namespace RaftKv.Kv;

/// <summary>The stages that a write passes at its leader, in order. <see cref="WriteChain"/> runs them.</summary>
internal enum WriteStage : byte
{
    Prefetch,
    Quota,
    Ranges,
    Links,
    Limits,
    Release,
    Shard,
    Merge,
    Locks,
    Revision,
    Append,
}

/// <inheritdoc cref="WriteChain.Resume"/>
internal delegate RunStatus ResumeWrite(long now, Attempt write);
