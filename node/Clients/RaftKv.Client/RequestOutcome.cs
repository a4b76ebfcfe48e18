namespace RaftKv.Client;

/// <summary>What is known about a whole request when it is over.</summary>
public enum RequestOutcome
{
    /// <summary>It was answered: a write is applied and durable, a read has its result.</summary>
    Applied,

    /// <summary>Nothing of it was applied, and nothing ever will be.</summary>
    Rejected,

    /// <summary>A write that may have been applied, or may be yet. A read is never unknown: it has no effect.</summary>
    Unknown,
}
