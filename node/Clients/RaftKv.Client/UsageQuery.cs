namespace RaftKv.Client;

/// <summary>Selects the keys that <see cref="RaftKvClient.MeasureUsageAsync"/> adds up, and divides them into folders.</summary>
/// <param name="prefix">An empty prefix selects all keys.</param>
public sealed class UsageQuery(ReadOnlyMemory<byte> prefix)
{
    /// <summary>The bytes that end a folder's name. The default is a slash.</summary>
    public ReadOnlyMemory<byte> Separator { get; init; } = "/"u8.ToArray();

    /// <summary>The number of levels of folders below the prefix. The default is 1.</summary>
    public int Depth { get; init; } = 1;

    /// <summary>The most folders to list, at all depths together. The default is 30.</summary>
    public int Limit { get; init; } = 30;

    /// <summary>Whether the largest folders are those with the most keys, instead of the most bytes.</summary>
    public bool SortsByKeys { get; init; }

    internal ReadOnlyMemory<byte> Prefix => prefix;
}
