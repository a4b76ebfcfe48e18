using System.ComponentModel;
using System.Reflection;
using System.Text.Json;
using System.Text.RegularExpressions;
using RaftKv.Shardctl.Bench;

namespace RaftKv.Shardctl.Tests.Bench;

/// <summary>Generates the manual's tables of the benchmarks and the JSON fields of <c>bench compare</c>.</summary>
public sealed partial class CompareDocumentTests
{
    private const string Page = "docs/contributing/bench-compare.md";

    /// <summary>The manual describes these objects outside the table.</summary>
    private static readonly Type[] s_describedElsewhere = [typeof(SpreadOutput), typeof(LoadOutput), typeof(UseOutput)];

    [Theory]
    [InlineData("default benchmarks", true)]
    [InlineData("other benchmarks", false)]
    public void The_page_lists_the_benchmarks(string part, bool isUsual) => DocumentTables.Check(Page, part,
    [
        "| Benchmark | Compares with etcd | Workload |",
        "|---|---|---|",
        .. BenchCatalog.All.Where(suite => suite.IsUsual == isUsual).Select(suite =>
            DocumentTables.Row($"`{suite.Name}`", suite.HasPeer ? "yes" : "no", Code().Replace(suite.Description, "`$0`"))),
    ]);

    [Fact]
    public void The_page_lists_the_json_fields() => DocumentTables.Check(Page, "json fields",
    [
        "| Object | Meaning | Fields | Summaries |",
        "|---|---|---|---|",
        .. ObjectsIn(typeof(CompareOutput), "").GroupBy(found => found.Type, found => $"`{found.Path}`").Select(paths => DocumentTables.Row(
            string.Join(", ", paths), paths.Key.GetCustomAttribute<DescriptionAttribute>()?.Description ?? "–",
            FieldList(paths.Key, areSummaries: false), FieldList(paths.Key, areSummaries: true))),
    ]);

    /// <summary>Returns the objects at any depth below a record, each with its path in the notation of jq.</summary>
    private static IEnumerable<(string Path, Type Type)> ObjectsIn(Type parent, string parentPath)
    {
        foreach (ParameterInfo member in FieldsOf(parent))
        {
            Type type = Nullable.GetUnderlyingType(member.ParameterType) ?? member.ParameterType;
            string path = $"{parentPath}.{NameOf(member)}{(type.IsGenericType ? "[]" : "")}";
            if (type.IsGenericType) type = type.GenericTypeArguments[0];
            if (type.IsValueType || type == typeof(string) || s_describedElsewhere.Contains(type)) continue;
            yield return (path, type);
            foreach ((string, Type) nested in ObjectsIn(type, path)) yield return nested;
        }
    }

    private static string FieldList(Type type, bool areSummaries) => string.Join(", ", FieldsOf(type)
        .Where(member => (member.ParameterType == typeof(SpreadOutput)) == areSummaries).Select(Describe).DefaultIfEmpty("–"));

    private static string Describe(ParameterInfo member) =>
        $"`{NameOf(member)}`{(member.GetCustomAttribute<DescriptionAttribute>() is { } note ? $" ({note.Description})" : "")}";

    private static ParameterInfo[] FieldsOf(Type type) => type.GetConstructors().Single().GetParameters();

    private static string NameOf(ParameterInfo member) => JsonNamingPolicy.CamelCase.ConvertName(member.Name!);

    [GeneratedRegex(@"--[a-z-]+|\w+=\w+|kill -9|(?<=^Like )[a-z-]+")]
    private static partial Regex Code();
}
