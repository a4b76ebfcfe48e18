namespace RaftKv.Kv;

/// <summary>
/// What a reservation of the <see cref="RequestPool"/> is for. The order prevents deadlock: whoever holds memory of one use may wait only
/// for a later use, and later uses are served first.
/// </summary>
public enum MemoryUse
{
    /// <summary>Clients' requests, in every form, from their arrival until their calls end.</summary>
    Requests,

    /// <summary>Answers, from before they are read until their clients have taken them. A holder may wait only for other nodes.</summary>
    Answers,

    /// <summary>Events that are gathered or not yet sent. A holder may wait only for other nodes.</summary>
    Watches,

    /// <summary>Calls that other nodes have forwarded, and their answers. A holder waits for no more memory, and for no client.</summary>
    Peers,
}
