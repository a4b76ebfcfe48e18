using System.Text.RegularExpressions;
using System.Xml.Linq;

namespace RaftKv.Repository.Tests;

/// <summary>Generates the manual's tables of C# options from the XML comments of their properties.</summary>
public sealed partial class ClientOptionTablesTests
{
    private const string HostingPage = "docs/reference/csharp-hosting.md";

    [Fact]
    public void The_hosting_page_describes_each_option_of_the_client_once()
    {
        Property[] hosted = PropertiesOf("RaftKv.Extensions/RaftKvOptions.cs");
        Property[] plain = PropertiesOf("RaftKv.Client/RaftKvClientOptions.cs");
        Check(HostingPage, "RaftKvOptions", hosted.Select(Inherit));
        Check(HostingPage, "RaftKvClientOptions", plain.ExceptBy(hosted.Select(option => option.Name), option => option.Name));

        Property Inherit(Property option) =>
            option.Comment.Element("inheritdoc") is null ? option : plain.Single(source => source.Name == option.Name);
    }

    [Fact]
    public void The_testing_page_describes_each_option_of_the_test_cluster() =>
        Check("docs/reference/csharp-testing.md", "RaftKvTestClusterOptions", PropertiesOf("RaftKv.Testing/RaftKvTestClusterOptions.cs"));

    private static void Check(string page, string part, IEnumerable<Property> options) => DocumentTables.Check(page, part,
    [
        "| Option | Description |",
        "|---|---|",
        .. options.Select(option => DocumentTables.Row($"`{option.Name}`", SummaryOf(option))),
    ]);

    private static Property[] PropertiesOf(string file) =>
    [
        .. from Match match in PublicProperty().Matches(Repository.ReadText($"node/Clients/{file}"))
           let comment = string.Join(' ', match.Groups["line"].Captures.Select(line => line.Value))
           select new Property(match.Groups["name"].Value, XElement.Parse($"<doc>{comment}</doc>", LoadOptions.PreserveWhitespace)),
    ];

    private static string SummaryOf(Property option)
    {
        XElement? summary = option.Comment.Element("summary");
        Assert.True(summary is not null, $"{option.Name} has no summary");
        return string.Concat(summary.Nodes().Select(MarkdownOf)).Trim();
    }

    private static string MarkdownOf(XNode node) => node switch
    {
        XText text => text.Value,
        XElement { Name.LocalName: "c" } code => $"`{code.Value}`",
        XElement { Name.LocalName: "b" } bold => $"**{bold.Value}**",
        XElement { Name.LocalName: "see", FirstAttribute: { } target } => $"`{target.Value}`",
        _ => throw new NotSupportedException($"{node} has no translation to Markdown"),
    };

    [GeneratedRegex(@"^(?: +/// (?<line>.*)\n)* +public .* (?<name>\w+) \{ get;", RegexOptions.Multiline)]
    private static partial Regex PublicProperty();

    private sealed record Property(string Name, XElement Comment);
}
