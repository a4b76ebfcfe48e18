using System.Reflection;
using System.Runtime.CompilerServices;
using RaftKv.Tests.Fakes;

namespace RaftKv.Client.Tests;

/// <summary>
/// A program that was compiled or written against a release finds every type and member that it may use, with the same parameters,
/// defaults and numbers.
/// </summary>
public sealed class PublicApiTests
{
    [Theory]
    [InlineData("1.0", 749)]
    [InlineData("1.1", 4371)]
    public void Nothing_of_a_release_is_gone(string release, int lines)
    {
        using StreamReader file = new(typeof(PublicApiTests).Assembly.GetManifestResourceStream($"public-api-{release}.txt")!);
        string[] released = [.. file.ReadToEnd().Split('\n', StringSplitOptions.RemoveEmptyEntries).Where(line => line[0] != '#')];
        Assert.Equal(lines, released.Length);
        string gone = string.Join('\n', released.Except(PublicApi.Lines()));
        Assert.True(gone.Length == 0, $"removed or changed since release {release}:\n{gone}");
    }

    /// <summary>Run it with <c>-explicit only</c> at the commit of a release. The file appears beside the test program.</summary>
    [Fact(Explicit = true)]
    public void Make_the_file_of_a_release() =>
        File.WriteAllLines(Path.Combine(AppContext.BaseDirectory, "public-api-NEXT.txt"), PublicApi.Lines());

    /// <summary>A program that makes such an object does not set a member that became required later.</summary>
    [Fact]
    public void Nothing_more_is_required() => Assert.Equal(
        ["RaftKv.Client.RaftKvClientOptions Endpoints", "RaftKv.Client.RequestPlanOptions Endpoints"],
        from type in PublicApi.Types()
        from property in type.GetProperties()
        where property.IsDefined(typeof(RequiredMemberAttribute))
        select $"{type} {property.Name}");

    /// <summary>Overloads that came later must not make these ambiguous, or a program that is built anew breaks.</summary>
    [Fact]
    public async Task Calls_that_name_no_type_mean_what_they_meant()
    {
        byte[] key = "greeting"u8.ToArray();
        await using FakeNode node = new(new FakeReply(200, "{}"));
        using RaftKvClient client = new(new() { Endpoints = [node.Endpoint] });
        Assert.Equal(RequestOutcome.Applied, (await client.PutAsync(new(key), new(key))).Outcome);
        Assert.Equal(RequestOutcome.Applied, (await client.GetAsync(new(key))).Outcome);
        Assert.Equal(RequestOutcome.Applied, (await client.DeleteAsync(new(key))).Outcome);
        Assert.Equal(RequestOutcome.Applied, (await client.PutAsync(new(key), default)).Outcome);
    }
}
