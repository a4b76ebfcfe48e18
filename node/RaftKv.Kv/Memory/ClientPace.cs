namespace RaftKv.Kv;

/// <summary>Defines a slow client, for answers, request bodies and watch events alike.</summary>
public static class ClientPace
{
    /// <summary>A client keeps pace if it would move all that it pins within this time.</summary>
    public const int DrainSeconds = 30;

    /// <summary>This rate is always fast enough. Otherwise two clients that pin much could get each other aborted forever.</summary>
    public const int MinBytesPerSecond = 256 * Contracts.Limits.Kibi;

    /// <summary>During a shortage, a client may be slow for this long.</summary>
    public const int MaxSlowSeconds = 2;
}
