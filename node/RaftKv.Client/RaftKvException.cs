namespace RaftKv.Client;

/// <summary>A call on a watch, a lease, a lock or an election has failed.</summary>
public class RaftKvException(RequestOutcome outcome, RequestError error) : Exception($"{error} ({error.Code})")
{
    /// <summary>Rejected or Unknown.</summary>
    public RequestOutcome Outcome { get; } = outcome;

    public RequestError Error { get; } = error;

    /// <inheritdoc cref="HttpAttempt.MayPassLater"/>
    internal bool MayPassLater { get; init; }
}
