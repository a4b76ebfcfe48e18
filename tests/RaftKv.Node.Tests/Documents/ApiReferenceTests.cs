using System.Text;
using System.Text.Json;
using RaftKv.Contracts;
using RaftKv.Controller;
using RaftKv.Node.Etcd;
using RaftKv.Node.Http;
using RaftKv.Node.Services;
using static RaftKv.Node.Tests.Documents.ApiTables;
using static RaftKv.TestSupport.DocumentTables;

namespace RaftKv.Node.Tests.Documents;

/// <summary>Generates the tables of the API's reference pages from the sources of the OpenAPI document.</summary>
/// <remarks>The tests of these pages' examples share this collection, because <c>make golden</c> lets both rewrite a page.</remarks>
[Collection(nameof(ApiReferenceTests))]
public sealed class ApiReferenceTests
{
    private const string HttpPage = "docs/reference/http-api.md";
    private const string AdminPage = "docs/reference/admin-api.md";
    private const string ErrorsPage = "docs/reference/errors-and-limits.md";

    private static readonly string[] s_adminTopics = ["admin", "users", "cluster", "quotas"];

    [Fact]
    public void The_tables_of_the_HTTP_API_are_current()
    {
        ApiOperation[] all = OperationsOf(topic => !s_adminTopics.Contains(topic));
        ApiOperation list = all.Single(one => one.Id == "list"), watch = all.Single(one => one.Id == "watch");
        Check(HttpPage, "endpoints", Endpoints(all));
        Check(HttpPage, "list parameters", Descriptions(list.Parameters.Where(one => one is { Place: "query", Name: not "key64" })));
        Check(HttpPage, "parameters", Parameters([.. all.Except([list, watch])], "query"));
        Check(HttpPage, "request headers", Parameters(all, "header"));
        Check(HttpPage, "response headers", Descriptions(all.SelectMany(one => one.AnswerHeaders)));
        CheckFields(HttpPage, KeyFields.Tables);
        Check("docs/reference/watches.md", "parameters", Descriptions(watch.Parameters.Where(one => one.Place == "query")));
    }

    [Fact]
    public void The_tables_of_the_admin_API_are_current()
    {
        foreach (string topic in s_adminTopics) Check(AdminPage, $"{topic} endpoints", Endpoints(OperationsOf(one => one == topic)));
        Check(AdminPage, "parameters", Parameters(OperationsOf(topic => s_adminTopics.Contains(topic)), "query"));
        CheckFields(AdminPage, [.. AdminFields.Tables, .. StatusFields.Tables]);
    }

    [Fact]
    public void The_table_of_settings_is_current() => Check(AdminPage, "settings", Table(
        ["Setting", "JSON field", "Default", "Allowed values", "Meaning"], Enum.GetValues<Setting>().Select(RowOf)));

    [Fact]
    public void The_table_of_errors_is_complete_and_current()
    {
        Assert.Equal(ErrorCode.All.Select(error => error.Code), ErrorHelp.All.Select(help => help.Error.Code));
        Check(ErrorsPage, "errors", Table(["Status", "`code`", "`outcome`", "`retryable`", "Cause", "Fix"], ErrorHelp.All.Select(RowOf)));
    }

    [Fact]
    public void The_table_of_limits_is_complete_and_current()
    {
        JsonProperty[] limits = [.. JsonSerializer.SerializeToElement(Limits.Default, ApiJson.Default.Limits).EnumerateObject()];
        Assert.Equal(limits.Select(limit => limit.Name), LimitFields.All.SelectMany(field => field.Names));
        Check(ErrorsPage, "limits", Table(
            ["Name", "Default", "Description"],
            limits.Zip(LimitFields.All, (limit, field) => Row($"`{limit.Name}`", $"{limit.Value}", field.Description))));
    }

    [Fact]
    public void Every_described_field_exists_and_has_its_description_in_OpenAPI() => Assert.Empty(
        from table in FieldTable.All
        let properties = PropertiesOf(table.Record)
        from name in table.Fields.SelectMany(field => field.Names)
        where properties[name]?["description"] is null
        select $"{table.Record.Name}.{name}");

    [Fact]
    public void OpenAPI_has_no_links_into_the_manual() =>
        Assert.DoesNotContain("](", Encoding.UTF8.GetString(OpenApiDocument.Json), StringComparison.Ordinal);

    private static void CheckFields(string page, FieldTable[] tables)
    {
        foreach (IGrouping<string, FieldTable> part in tables.GroupBy(table => table.Title))
            Check(page, part.Key, Fields(part.Key, part.SelectMany(table => table.Fields)));
    }

    private static ApiOperation[] OperationsOf(Func<string, bool> isChosen) =>
        [.. ApiOperations.ByTopic().Where(one => isChosen(one.Topic)).SelectMany(one => one.Operations)];

    private static string RowOf(ErrorHelp help)
    {
        ErrorCode error = help.Error;
        string message = EtcdError.Of(error, "").Detail;
        bool hasEtcdMessage = error.GrpcStatus != GrpcStatus.Ok && !message.StartsWith(error.Code, StringComparison.Ordinal);
        return Row(
            $"{error.HttpStatus}", $"`{error.Code}`", error.OutcomeText ?? "–", error.Retryable ? "yes" : "no",
            hasEtcdMessage ? $"{help.Cause} In the etcd API: `{message}`." : help.Cause, help.Fix);
    }

    private static string RowOf(Setting setting)
    {
        const string AtBootstrap = "set at [bootstrap](../operating/bootstrap.md)";
        var (name, min, max, unit) = ClusterSettings.Describe(setting);
        ClusterSettings defaults = new(Replicas: 3);
        string range = $"{Amount(min, unit)} to {Amount(max, unit)}";
        (string initial, string allowed) = setting switch
        {
            Setting.Replicas => (AtBootstrap, $"{range}, or `all`"),
            Setting.MaxShardBytes => ($"{Amount(ClusterSettings.DefaultShardBytes, unit)} in new clusters", range),
            Setting.SplitLoad => (Amount(defaults.SplitLoad, unit), range),
            Setting.DownAfterMillis => (Amount(defaults.DownAfterMillis, unit), range),
            Setting.Balance => (defaults.Balance ? "`on`" : "`off`", "`on`, `off`"),
            Setting.HistoryMillis => (Amount(Limits.Default.HistoryMillis, unit), $"{range}, or `until-compact`"),
            Setting.HistoryRevisions => (Amount(Limits.Default.HistoryRevisions, unit), range),
            Setting.HistoryBytes => (Amount(Limits.Default.MaxHistoryBytes, unit), range),
            Setting.EntryBytes => ($"{Amount(max, unit)}, or less on small nodes", range),
            Setting.Leaders => (Code([LeaderPolicies.WordOf(defaults.Leaders)]), "`gather`, `spread`"),
            Setting.FirstSplit => (AtBootstrap, "`auto`, `manual`"),
            Setting.Revisions => (AtBootstrap, Code(Enum.GetValues<RevisionScope>().Select(RevisionScopes.WordOf))),
            _ => throw new ArgumentOutOfRangeException(nameof(setting)),
        };
        ApiField field = AdminFields.Settings[(int)setting];
        return Row($"`{name}`", Code(field.Names), initial, allowed, field.Description);
    }

    /// <summary>Formats a value as <c>shardctl config set</c> accepts it.</summary>
    private static string Amount(long value, string unit)
    {
        (string Name, long Factor)[] units = unit switch
        {
            " bytes" => [("TiB", 1L << 40), ("GiB", 1L << 30), ("MiB", 1L << 20), ("KiB", 1L << 10)],
            " ms" => [("d", 86_400_000), ("m", 60_000), ("s", 1_000)],
            _ => [("", 1)],
        };
        var (name, factor) = units.First(one => value % one.Factor == 0);
        return $"`{value / factor}{name}`";
    }
}
