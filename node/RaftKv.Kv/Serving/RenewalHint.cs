namespace RaftKv.Kv;

/// <summary>What a node knows about whether the client of a renewal can afford a wait.</summary>
public enum RenewalHint
{
    /// <summary>The client may need the answer before it sends its other renewals.</summary>
    None,

    /// <summary>The renewal's stream has sent renewals without waiting for the answers.</summary>
    Pipelined,

    /// <summary>The client has said that the renewal may wait.</summary>
    Background,
}
