namespace RaftKv.Kv;

/// <summary>
/// Tracks whether a write or a leadership transfer may have taken effect. If it may have, a failed call must report an unknown outcome
/// instead of "not applied".
/// </summary>
internal struct WriteCertainty
{
    private bool _isInFlight;
    private bool _hasUnknownAttempt;

    /// <summary>Whether the current attempt or an earlier one may have been applied.</summary>
    public readonly bool MayBeApplied => _isInFlight || _hasUnknownAttempt;

    /// <summary>Records that the current attempt was appended to the local log or sent to another node.</summary>
    public void OnSent() => _isInFlight = true;

    /// <summary>Records proof that the current attempt will never be applied. The proof does not cover earlier attempts.</summary>
    public void OnNotApplied() => _isInFlight = false;

    /// <summary>Records that the router no longer waits for the current attempt. If it is in flight, its outcome stays unknown.</summary>
    public void OnAbandoned()
    {
        _hasUnknownAttempt |= _isInFlight;
        _isInFlight = false;
    }

    /// <summary>
    /// Records that a cross-shard plan made an attempt at the write and never learned its outcome. From now on, the write counts as
    /// possibly applied, even if a later attempt fails.
    /// </summary>
    public void OnUnknown() => _hasUnknownAttempt = true;

    /// <summary>
    /// Returns the answer for the client. If an earlier attempt may have been applied, an error that describes only the last attempt is
    /// replaced by an unknown outcome.
    /// </summary>
    public readonly KvResponse Qualify(KvResponse answer) => _hasUnknownAttempt ? answer.AfterUnknown() : answer;
}
