namespace RaftKv.TestSupport.Nodes;

/// <summary>The shardctl that tests start as a process.</summary>
public static class ShardctlUnderTest
{
    /// <summary>The program that <c>RAFTKV_SHARDCTL</c> names, or null.</summary>
    public static string? Named { get; } = Environment.GetEnvironmentVariable("RAFTKV_SHARDCTL");

    public static string Program { get; } = Named ?? Path.GetFullPath("../../shardctl/release/shardctl", AppContext.BaseDirectory);
}
