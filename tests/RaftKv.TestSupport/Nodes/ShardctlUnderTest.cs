namespace RaftKv.TestSupport.Nodes;

/// <summary>The shardctl that tests start as a process.</summary>
public static class ShardctlUnderTest
{
    /// <summary>The program that <c>RAFTKV_SHARDCTL</c> names, or null.</summary>
    public static string? Named { get; } = Environment.GetEnvironmentVariable("RAFTKV_SHARDCTL");

    /// <summary>The program of the ordinary build.</summary>
    public static string Built { get; } = Path.GetFullPath("../../shardctl/release/shardctl", AppContext.BaseDirectory);

    public static string Program { get; } = Named ?? Built;
}
