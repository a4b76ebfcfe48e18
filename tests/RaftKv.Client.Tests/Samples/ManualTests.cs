using System.Reflection;
using System.Text.RegularExpressions;

namespace RaftKv.Client.Tests.Samples;

public sealed class ManualTests
{
    /// <summary>The build has compiled these examples.</summary>
    [Fact]
    public void The_pages_of_the_client_have_an_example_of_every_call()
    {
        string pages = Read("csharp-client.md") + Read("csharp-hosting.md");
        string examples = string.Concat(Regex.Matches(pages, "```csharp\n.*?```", RegexOptions.Singleline).Select(block => block.Value));
        Type[] types =
        [
            typeof(RaftKvClient), typeof(RaftKvEasyCalls), typeof(RaftKvResultExtensions), typeof(RaftKvTransaction), typeof(PrefixMirror),
            typeof(HeldLock), typeof(UserAdmin),
        ];
        Assert.Empty(
            from type in types
            from method in type.GetMethods(BindingFlags.Public | BindingFlags.Instance | BindingFlags.Static | BindingFlags.DeclaredOnly)
            where !method.IsSpecialName && !method.Name.StartsWith("Dispose", StringComparison.Ordinal) && !Regex.IsMatch(examples, $@"\.{method.Name}[(<]")
            select method.Name);
    }

    private static string Read(string name)
    {
        using StreamReader page = new(typeof(ManualTests).Assembly.GetManifestResourceStream(name)!);
        return page.ReadToEnd();
    }
}
