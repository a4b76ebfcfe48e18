using System.CommandLine;
using System.Globalization;
using RaftKv.Client;

namespace RaftKv.Shardctl;

/// <summary><c>shardctl list</c>: keys in byte order from all shards.</summary>
internal static class ListVerb
{
    private const int DefaultLimit = 1_000;
    private const int ShownValueChars = 60;

    public static Command Create()
    {
        KeyRange range = new();
        Option<int> limit = new("--limit")
        {
            Description = "Maximum number of keys to list.",
            HelpName = "KEYS",
            CustomParser = GlobalOptions.WholeNumber,
            DefaultValueFactory = _ => DefaultLimit,
        };
        Option<bool> keysOnly = new("--keys-only") { Description = "Print only the keys, one per line." };
        Option<bool> countOnly = new("--count-only") { Description = "Print only the total number of matching keys." };
        Command command = new("list", "List keys in byte order, with values and revisions.") { limit, keysOnly, countOnly };
        range.AddTo(command);
        range.AddArgumentTo(command);
        command.SetAction((result, cancellation) =>
        {
            ListQuery query = range.Read(result) with { KeysOnly = result.GetValue(keysOnly) };
            if (result.GetValue(countOnly) && query.Cursor is not null) throw new CommandException(ExitCode.Usage, "--count-only counts from the front; it does not know --cursor");
            return result.GetValue(countOnly) ? CountAsync(result.Screen, result, query, cancellation) : ListAsync(result.Screen, result, query, LimitOf(result.GetValue(limit)), cancellation);
        });
        return command;
    }

    private static int LimitOf(int limit) => limit > 0 ? limit : throw new CommandException(ExitCode.Usage, $"--limit {limit}: must be from 1");

    private static async Task<int> CountAsync(Screen screen, ParseResult result, ListQuery query, CancellationToken cancellation)
    {
        IReadOnlyList<ClientEndpoint> endpoints = GlobalOptions.EndpointsOf(result);
        bool isJson = GlobalOptions.IsJson(result);
        using RaftKvClient client = KeyArgument.ConnectForLongWork(result, endpoints);
        CountResult count = await client.CountAsync(query, cancellation);
        if (count.Error is { } error) throw Outcomes.Failure(count.Outcome, error, "list", endpoints);
        screen.Line(isJson ? OutputJson.Write(new CountOutput(count.Count), OutputJson.OfKey.CountOutput) : count.Count.ToString(CultureInfo.InvariantCulture));
        return ExitCode.Ok;
    }

    private static async Task<int> ListAsync(Screen screen, ParseResult result, ListQuery query, int limit, CancellationToken cancellation)
    {
        IReadOnlyList<ClientEndpoint> endpoints = GlobalOptions.EndpointsOf(result);
        bool isJson = GlobalOptions.IsJson(result);
        using RaftKvClient client = KeyArgument.Connect(result, endpoints);
        List<ListItem> items = [];
        bool hasMore = false;
        try
        {
            await foreach (ListItem item in client.ListAsync(query with { PageKeys = limit < query.PageKeys ? limit + 1 : query.PageKeys }, cancellation))
            {
                hasMore = items.Count == limit;
                if (hasMore) break;
                items.Add(item);
            }
        }
        catch (ListFailedException failure)
        {
            throw Outcomes.Failure(RequestOutcome.Rejected, failure.Error, "list", endpoints);
        }

        string? cursor = hasMore ? items[^1].Cursor : null;
        if (isJson) screen.Line(OutputJson.Write(new ListOutput([.. items.Select(Describe)], items.Count, hasMore, cursor), OutputJson.OfKey.ListOutput));
        else Show(screen, items, query.KeysOnly);
        if (hasMore && !isJson) screen.Complain($"there are more than {limit} keys; --limit shows more of them, --cursor {cursor} the next ones");
        return ExitCode.Ok;
    }

    private static void Show(Screen screen, List<ListItem> items, bool keysOnly)
    {
        if (keysOnly)
        {
            foreach (ListItem item in items) screen.Line(KeyInput.Shown(item.Key));
            return;
        }

        if (items.Count > 0) screen.Table(["key", "revision", "version", "value"], [.. items.Select(Row)]);
    }

    private static Cell[] Row(ListItem item) => [new(KeyInput.Shown(item.Key), "bold"), Number(item.Revision), Number(item.Version), Brief(item.Value!)];

    private static string Brief(byte[] value)
    {
        if (OutputJson.Split(value) is not ({ } text, _) || !TerminalText.IsPlain(text)) return $"({value.Length} bytes)";
        return text.Length <= ShownValueChars ? text : text[..ShownValueChars] + "…";
    }

    private static string Number(ulong number) => number.ToString(CultureInfo.InvariantCulture);

    private static ListItemOutput Describe(ListItem item)
    {
        (string? key, string? keyBase64) = OutputJson.Split(item.Key);
        (string? value, string? valueBase64) = item.Value is null ? default : OutputJson.Split(item.Value);
        Position at = item.Position;
        return new ListItemOutput(key, keyBase64, value, valueBase64, item.Revision, item.Created, item.Version, (long?)item.Ttl?.TotalSeconds, at.Shard, at.Node, at.Term, at.Index);
    }
}
