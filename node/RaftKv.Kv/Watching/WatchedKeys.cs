namespace RaftKv.Kv;

/// <summary>The keys whose changes a feed reads. Invariant: they include those of every watcher that the feed has had.</summary>
/// <remarks>
/// Each growth costs the feed its recent events. So it names only a few ranges exactly, as many as Kubernetes has kinds. Watchers of
/// single keys come and go, and from the first of them on it reads all below the prefix that the watchers share.
/// </remarks>
internal sealed class WatchedKeys
{
    private const int MaxRanges = 128;
    private const int MaxBytes = 16 * Contracts.Limits.Kibi;

    /// <summary>Null once it reads the whole prefix.</summary>
    private List<EtcdRange>? _ranges = [];
    private byte[]? _prefix;

    /// <summary>The range of the prefix.</summary>
    public EtcdRange Hull { get; private set; }

    /// <summary>Null: all of <see cref="Hull"/>.</summary>
    public KeyRanges? Only { get; private set; }

    /// <summary>False: it had these keys already.</summary>
    public bool TryAdd(EtcdRange keys)
    {
        ReadOnlySpan<byte> prefix = keys.Prefix.Span;
        if (_ranges?.Exists(range => range.Contains(keys)) ?? prefix.StartsWith(_prefix)) return false;
        _prefix = prefix[..(_prefix is null ? prefix.Length : prefix.CommonPrefixLength(_prefix))].ToArray();
        Hull = EtcdRange.OfPrefix(_prefix);
        _ranges?.Add(keys);
        if (keys.IsOneKey || _ranges?.Count > MaxRanges || _ranges?.Sum(static range => range.Start.Length + range.End!.Value.Length) > MaxBytes) _ranges = null;
        Only = _ranges?.Count > 1 ? KeyRanges.Of([.. _ranges]) : null;
        return true;
    }
}
