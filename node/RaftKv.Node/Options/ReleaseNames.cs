namespace RaftKv.Node.Options;

/// <summary>Which release of RaftKv a node runs.</summary>
internal static class ReleaseNames
{
    /// <summary>Such as 1.2.0.</summary>
    public static string Own { get; } = typeof(ReleaseNames).Assembly.GetName().Version!.ToString(3);
}
