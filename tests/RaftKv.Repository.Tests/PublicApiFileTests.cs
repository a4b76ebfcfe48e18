namespace RaftKv.Repository.Tests;

public sealed class PublicApiFileTests
{
    /// <summary>The analyzer accepts the removal of a released member once a file declares it.</summary>
    [Fact]
    public void No_released_member_is_declared_as_removed()
    {
        string[] files = [.. Repository.Files.Where(path => Path.GetFileName(path).StartsWith("PublicAPI.", StringComparison.Ordinal))];
        Assert.NotEmpty(files);
        Assert.DoesNotContain(files.SelectMany(Repository.ReadLines), line => line.StartsWith("*REMOVED*", StringComparison.Ordinal));
    }
}
