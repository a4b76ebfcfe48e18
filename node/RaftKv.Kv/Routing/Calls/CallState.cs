using static RaftKv.Kv.CallState;

namespace RaftKv.Kv;

/// <summary>Says what a <see cref="KvCall"/> is waiting for. docs/internals/write-path.md has a diagram.</summary>
/// <remarks>
/// Completion is not a state. A call can complete in any state and from any thread, because its client may cancel it or an earlier attempt
/// may still answer.
/// </remarks>
internal enum CallState : byte
{
    /// <summary>The router is choosing where the next attempt goes. A call starts here and never waits here.</summary>
    Routing,

    /// <summary>No leader can take the call now. The router retries after a pause, or as soon as it learns of a new leader.</summary>
    WaitingForLeader,

    /// <summary>The call is a read that waits for the sequencer to supply its read revision.</summary>
    WaitingForRevision,

    /// <summary>A shard has answered with a newer epoch, usually after a split. The call waits until this node's map catches up.</summary>
    WaitingForMap,

    /// <summary>A replica on this node is running the current attempt.</summary>
    Local,

    /// <summary>The current attempt has been sent to another node.</summary>
    Forwarded,

    /// <summary>A cross-shard plan has taken over the call and will complete it.</summary>
    CrossShard,
}

/// <summary>Defines the legal transitions between the states of a call.</summary>
internal static class CallTransitions
{
    public static bool CanBecome(this CallState from, CallState to) => from switch
    {
        // Only a shard's answer can show that the map is out of date.
        Routing => to is not WaitingForMap,

        // A call in WaitingForLeader can still get an answer: see KvCall.OnReadDropped.
        Local or Forwarded or WaitingForLeader => to is Routing or WaitingForLeader or WaitingForMap or CrossShard,
        WaitingForMap => to is Routing or WaitingForMap or CrossShard,
        WaitingForRevision => to is Routing,
        _ => false,
    };
}
