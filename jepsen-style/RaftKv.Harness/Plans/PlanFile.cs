using System.Text.Json;
using System.Text.Json.Nodes;
using RaftKv.Contracts;

namespace RaftKv.Harness.Plans;

/// <summary>A plan as someone has written it. Its fields may have the names and the values of the flags of <c>run</c>.</summary>
internal sealed class PlanFile
{
    private static readonly JsonDocumentOptions s_lenient =
        new() { CommentHandling = JsonCommentHandling.Skip, AllowTrailingCommas = true };

    /// <summary>These flags have other names than their fields.</summary>
    private static readonly Dictionary<string, string> s_fieldOfFlag = new()
    {
        ["time"] = "seconds",
        ["fault-time"] = "faultSeconds",
        ["timeout-ms"] = "timeoutMillis",
        ["node-option"] = "nodeOptions",
    };

    private readonly JsonObject _fields = [];

    private PlanFile(JsonElement plan)
    {
        string[] known = [.. PlanJson.Default.RunPlan.Properties.Where(static one => one.Get is not null).Select(static one => one.Name)];
        foreach (JsonProperty member in plan.EnumerateObject())
        {
            string field = s_fieldOfFlag.GetValueOrDefault(member.Name, member.Name);
            if (!known.Contains(field))
                throw Wrong($"there is no member '{member.Name}'; a plan has {string.Join(", ", known.Select(WithFlag))}");
            if (field != member.Name && plan.TryGetProperty(field, out _))
                throw Wrong($"'{member.Name}' and '{field}' are the same member");
            _fields[field] = ValueOf(field, member);
        }

        Plan = _fields.Deserialize(PlanJson.Default.RunPlan)!.Complete();

        static string WithFlag(string field) =>
            s_fieldOfFlag.FirstOrDefault(pair => pair.Value == field).Key is { } flag ? $"{field} (or {flag})" : field;
    }

    public RunPlan Plan { get; }

    /// <summary>Throws <see cref="CommandException"/> that names what is wrong.</summary>
    public static PlanFile Read(string path)
    {
        JsonDocument? document = null;
        try
        {
            // This honors the byte order mark of UTF-8 and UTF-16, which editors and shells on Windows write.
            document = JsonDocument.Parse(File.ReadAllText(path), s_lenient);
            return document.RootElement.ValueKind == JsonValueKind.Object
                ? new(document.RootElement)
                : throw Wrong("a plan is a JSON object");
        }
        catch (JsonException mistake)
        {
            throw Wrong(
                document is null ? $"{JsonMistake.PlaceIn(path, mistake)}: this is no JSON" : $"{path}: {JsonMistake.Describe(mistake)}");
        }
        catch (Exception exception) when (exception is IOException or UnauthorizedAccessException or CommandException)
        {
            throw Wrong($"{path}: {exception.Message}");
        }
        finally
        {
            document?.Dispose();
        }
    }

    public bool Has(string field) => _fields.ContainsKey(field);

    private static JsonNode? ValueOf(string field, JsonProperty member) => member.Value.ValueKind != JsonValueKind.String
        ? JsonNode.Parse(member.Value.GetRawText(), documentOptions: s_lenient)
        : (field, member.Value.GetString()!) switch
        {
            ("seconds" or "faultSeconds", var time) => Quantity.Millis.TryParseIn(time, Quantity.Second) ?? throw NoTime(member),
            ("timeoutMillis", var time) => Quantity.Millis.TryParseWhole(time, unit: 1) ?? throw NoTime(member),
            ("secure" or "namespaces", var word) when Quantity.TryParseBoolean(word) is { } isOn => isOn,
            ("faults", var names) => new JsonArray([.. RunPlan.FaultsIn(names).Select(static name => (JsonNode)name)]),
            ("nodeOptions", var flag) => new JsonArray((JsonNode)flag),
            (_, var text) => (JsonNode)text,
        };

    private static CommandException NoTime(JsonProperty member) =>
        Wrong($"{member.Name} '{member.Value}' is no time such as 90s, 1m30s or 2h{Quantity.AdviceOn($"{member.Value}")}");

    private static CommandException Wrong(string why) => new(ExitCode.Usage, why);
}
