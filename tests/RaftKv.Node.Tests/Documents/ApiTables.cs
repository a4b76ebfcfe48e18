using System.Text.Json.Nodes;
using RaftKv.Node.Http;
using static RaftKv.TestSupport.DocumentTables;

namespace RaftKv.Node.Tests.Documents;

/// <summary>Renders the sources of the OpenAPI document as the manual's tables.</summary>
internal static class ApiTables
{
    public static string[] Table(string[] columns, IEnumerable<string> rows) =>
        [Row(columns), "|" + string.Concat(columns.Select(_ => "---|")), .. rows];

    public static string Code(IEnumerable<string> names) => string.Join(", ", names.Select(name => $"`{name}`"));

    public static string[] Endpoints(ApiOperation[] operations) => Table(
        ["Endpoint", "Request body", "Description"], operations.Select(one => Row($"`{one.Line}`", BodyOf(one.Request), one.Description)));

    /// <summary>Makes one row for each parameter in <paramref name="place"/>, with the endpoints that accept it.</summary>
    public static string[] Parameters(ApiOperation[] operations, string place) => Table(
        [place == "header" ? "Header" : "Parameter", "Endpoints", "Description"],
        from operation in operations
        from parameter in operation.Parameters.Append(ApiParameters.Deadline)
        where parameter.Place == place
        group $"`{operation.Line}`{(parameter.IsRequired ? " (required)" : "")}" by parameter with { IsRequired = false } into lines
        select Row($"`{lines.Key.Name}`", lines.Count() == operations.Length ? "All" : string.Join(", ", lines), DescriptionOf(lines.Key)));

    public static string[] Descriptions(IEnumerable<ApiParameter> parameters) =>
        Table(["Name", "Description"], parameters.Distinct().Select(one => Row($"`{one.Name}`", DescriptionOf(one))));

    public static string[] Fields(string title, IEnumerable<ApiField> fields) =>
        Table([title, "Description"], fields.Select(field => Row(Code(field.Names), field.Description)));

    /// <summary>Returns the schemas of a record's JSON fields, by name.</summary>
    public static JsonObject PropertiesOf(Type record)
    {
        SchemaSet schemas = new();
        string name = $"{schemas.Of(record, isRequest: false)["$ref"]}".Split('/')[^1];
        return schemas.Named[name]!["properties"]!.AsObject();
    }

    private static string BodyOf(ApiBody? body) => body?.Shapes switch
    {
        null => "",
        [var shape] => Code(PropertiesOf(shape).Select(property => property.Key)),
        _ => "Bytes",
    };

    private static string DescriptionOf(ApiParameter parameter)
    {
        JsonNode schema = JsonNode.Parse(parameter.Schema)!;
        if (schema["enum"] is JsonArray words) return $"{parameter.Description} Values: {Code(words.GetValues<string>())}.";
        return schema["maximum"] is { } most ? $"{parameter.Description} Range: {schema["minimum"]} to {most}." : parameter.Description;
    }
}
