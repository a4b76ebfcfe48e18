using System.Reflection;
using System.Runtime.CompilerServices;
using RaftKv.Caching;
using RaftKv.Contracts;
using RaftKv.DataProtection;
using RaftKv.DistributedLock;
using RaftKv.Extensions;
using RaftKv.Testing;

namespace RaftKv.Client.Tests;

/// <summary>
/// The build compares the client packages with their <c>PublicAPI.Shipped.txt</c>. These tests catch the changes that break a program
/// although the analyzer accepts them.
/// </summary>
public sealed class PublicApiTests
{
    private const string Abstract = " requires ";

    private static readonly Type[] s_types =
    [
        .. new[] { typeof(RaftKvClient), typeof(ErrorCode), typeof(RaftKvCache), typeof(RaftKvLock), typeof(RaftKvOptions) }
            .Concat([typeof(RaftKvXmlRepository), typeof(RaftKvTestCluster)])
            .SelectMany(type => type.Assembly.GetExportedTypes())
            .OrderBy(type => type.FullName, StringComparer.Ordinal),
    ];

    [Fact]
    public void Released_types_keep_their_base_types_and_interfaces_and_do_not_become_sealed() =>
        Assert.Empty(Released().Except(s_types.SelectMany(InheritanceOf)));

    /// <summary>A program's own implementation would lack the member. A new member of an interface needs a default body.</summary>
    [Fact]
    public void Released_types_gain_no_abstract_member()
    {
        HashSet<string> names = [.. Released().Select(line => line.Split(' ')[0])];
        IEnumerable<string> today = s_types.Where(type => names.Contains($"{type}")).SelectMany(InheritanceOf);
        Assert.DoesNotContain(today.Except(Released()), line => line.Contains(Abstract, StringComparison.Ordinal));
    }

    /// <summary>Run it with <c>-explicit only</c> at the commit of a release. The file appears beside the test program.</summary>
    [Fact(Explicit = true)]
    public void Make_the_file_of_a_release() =>
        File.WriteAllLines(Path.Combine(AppContext.BaseDirectory, "released-inheritance.txt"), s_types.SelectMany(InheritanceOf));

    /// <summary>A program that makes such an object does not set a member that became required later.</summary>
    [Fact]
    public void Nothing_more_is_required() => Assert.Equal(
        ["RaftKv.Client.RaftKvClientOptions Endpoints", "RaftKv.Client.RequestPlanOptions Endpoints"],
        from type in s_types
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

    private static string[] Released()
    {
        using StreamReader file = new(typeof(PublicApiTests).Assembly.GetManifestResourceStream("released-inheritance.txt")!);
        return file.ReadToEnd().Split('\n', StringSplitOptions.RemoveEmptyEntries);
    }

    private static IEnumerable<string> InheritanceOf(Type type)
    {
        const BindingFlags All = BindingFlags.Public | BindingFlags.NonPublic | BindingFlags.Instance | BindingFlags.Static;
        List<string> facts = [type.IsInterface ? $"{type} is an interface" : $"{type} : {type.BaseType}"];
        facts.AddRange(type.GetInterfaces().Except(type.BaseType?.GetInterfaces() ?? []).Select(one => $"{type} : {one}"));
        if (type is { IsClass: true, IsSealed: false }) facts.Add($"{type} is not sealed");
        Type[] declaring = type.IsInterface ? [type, .. type.GetInterfaces()] : [type];
        facts.AddRange(from one in declaring from method in one.GetMethods(All) where method.IsAbstract select $"{type}{Abstract}{method}");
        return facts.Order(StringComparer.Ordinal);
    }
}
