using System.CommandLine;
using System.Globalization;
using System.Text.RegularExpressions;
using RaftKv.Shardctl.Cluster;

namespace RaftKv.Shardctl.Tests.Manual;

/// <summary>Renders the help of shardctl's commands, arguments and options as Markdown.</summary>
internal static partial class CommandTables
{
    public static IEnumerable<string> Of(SharedOptions shared) =>
        Table(["Option", "Description"], shared.Options.Select(RowOf).Select(row => new[] { row.Name, row.Text }));

    /// <summary>Makes a table of the commands, and one of their parameters. Commands that share a parameter share its row.</summary>
    public static IEnumerable<string> Of(IReadOnlyList<Command> commands)
    {
        IEnumerable<string> usages =
            Table(["Command", "Description"], commands.Select(command => new[] { $"`{UsageOf(command)}`", TextOf(command) }));
        IGrouping<Row, Command>[] rows =
            [.. from command in commands from row in RowsOf(command) orderby row.Kind group command by row];
        if (rows.Length == 0) return usages;

        IEnumerable<string> parameters = rows.All(row => row.Count() == commands.Count)
            ? Table(["Parameter", "Description"], rows.Select(row => new[] { row.Key.Name, row.Key.Text }))
            : Table(["Parameter", "Commands", "Description"], rows.Select(row => new[] { row.Key.Name, Takers([.. row]), row.Key.Text }));
        return [.. usages, "", .. parameters];

        string Takers(Command[] takers) => takers.Length == commands.Count ? "all" : CodeList(takers.Select(command => command.Name));
    }

    /// <summary>Returns the command's words after <c>shardctl</c>.</summary>
    public static string NameOf(Command command) =>
        command.Parents.Single() is Command parent and not RootCommand ? $"{NameOf(parent)} {command.Name}" : command.Name;

    public static IEnumerable<string> Table(string[] header, IEnumerable<string[]> rows) =>
        [DocumentTables.Row(header), "|" + string.Concat(header.Select(_ => "---|")), .. rows.Select(DocumentTables.Row)];

    public static string Link(string text, string page, string heading) =>
        $"[{text}]({page}#{heading.Replace(",", "", StringComparison.Ordinal).Replace(' ', '-').ToLowerInvariant()})";

    private static string UsageOf(Command command) => string.Join(
        ' ', command.Arguments.Select(UsageOf).Concat(command.Options.Where(option => option.Required).Select(UsageOf))
            .Prepend(NameOf(command)));

    private static string UsageOf(Argument argument)
    {
        string name = argument.Name.ToUpperInvariant() + (argument.Arity.MaximumNumberOfValues > 1 ? "…" : "");

        // The parser does not know that lock requires a program, which must follow "--".
        if (argument.Parents.Any(parent => parent.Name == "lock") && argument.Name == "command") return $"-- {name}";
        return argument.Arity.MinimumNumberOfValues == 0 || argument.HasDefaultValue ? $"[{name}]" : name;
    }

    /// <summary>The parser requires a value for <c>--wait</c>, but shardctl supplies one if the user gives none.</summary>
    private static string UsageOf(Option option) =>
        option == Change.Wait ? $"{option.Name}[={option.HelpName}]" : $"{option.Name} {option.HelpName}".TrimEnd();

    private static IEnumerable<Row> RowsOf(Command command)
    {
        foreach (Argument argument in command.Arguments)
        {
            string text = TextOf(argument, argument.HasDefaultValue ? argument.GetDefaultValue() : null);
            yield return new Row(RowKind.Argument, $"`{argument.Name.ToUpperInvariant()}`", text);
        }

        foreach (Option option in command.Options.Except(SharedOptions.All.SelectMany(shared => shared.Options)))
            yield return RowOf(option);

        foreach (SharedOptions shared in SharedOptions.All)
        {
            // Nearly every command takes all common options, so only the exceptions get a row.
            string[] names = [.. shared.Options.Intersect(command.Options).Select(option => option.Name)];
            if (names.Length == 0 || (shared == SharedOptions.Common && names.Length == shared.Options.Count)) continue;
            yield return new Row(RowKind.Shared, CodeList(names), $"See {Link(shared.Heading, shared.Page, shared.Heading)}.");
        }
    }

    private static Row RowOf(Option option) => new(
        RowKind.Option, CodeList([.. option.Aliases, UsageOf(option)]),
        TextOf(option, option.HasDefaultValue ? option.GetDefaultValue() : null));

    /// <summary>Takes only the first line of the help. Further lines list the possible values, which do not fit into a cell.</summary>
    public static string TextOf(Symbol symbol, object? defaultValue = null)
    {
        Assert.False(string.IsNullOrEmpty(symbol.Description), $"'{symbol.Name}' has no help.");
        string text = symbol.Description.Split('\n')[0];
        if (defaultValue is not (null or false or "")) text += string.Create(CultureInfo.InvariantCulture, $" [default: {defaultValue}]");
        text = Note().Replace(text, note =>
        {
            string label = note.Groups["label"].Value == "env" ? "Environment" : "Default", value = note.Groups["value"].Value;
            return $"{label}: {(value.Contains(' ', StringComparison.Ordinal) ? value : $"'{value}'")}.";
        });
        return Code().Replace(text, "`${code}`");
    }

    private static string CodeList(IEnumerable<string> words) => string.Join(", ", words.Select(word => $"`{word}`"));

    [GeneratedRegex(@"\[(?<label>env|default): (?<value>[^\]]+)\]")]
    private static partial Regex Note();

    /// <summary>Matches what the manual sets as code.</summary>
    [GeneratedRegex(
        """
        \B'(?<code>[^']+)'\B
        | (?<code> --\w[\w=-]*                        # an option
                 | \b[A-Z]+_\w+                       # an environment variable
                 | \{[^}]+\}                          # JSON or a hash tag
                 | \b[a-z]\w*[=:][\w/]+               # a setting, a built-in role or a URL
                 | \w*(\.[a-z]+)+ )                   # a file name
        """,
        RegexOptions.IgnorePatternWhitespace)]
    private static partial Regex Code();

    /// <summary>Rows appear in this order.</summary>
    private enum RowKind { Argument, Option, Shared }

    private sealed record Row(RowKind Kind, string Name, string Text);
}
