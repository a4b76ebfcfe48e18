using System.CommandLine;
using System.Text.RegularExpressions;

namespace RaftKv.Shardctl.Tests.Manual;

/// <summary>Finds where the manual describes each command of shardctl.</summary>
/// <remarks>
/// A page claims commands with a generated part named like <c>shardctl get, backup save, user</c>. A group such as <c>user</c> stands for
/// all of its commands.
/// </remarks>
internal static partial class CommandReference
{
    public const string Folder = "docs/reference/";

    public static IReadOnlyList<Section> Sections { get; } = [.. ReadSections()];

    /// <summary>Lists the commands that can run, at any depth. A mere group cannot.</summary>
    public static IEnumerable<Command> CommandsBelow(Command parent) =>
        parent.Subcommands.SelectMany(child => CommandsBelow(child).Prepend(child)).Where(command => command.Action is not null);

    /// <summary>Makes a table with a row for each top-level command, and a link to the section of each command.</summary>
    public static IEnumerable<string> Index() => CommandTables.Table(
        ["Command", "Purpose"],
        from top in Program.Root.Subcommands
        let links =
            from command in CommandsBelow(top).Prepend(top)
            from section in Sections
            where section.Commands.Contains(command)
            select CommandTables.Link($"`{CommandTables.NameOf(command)}`", section.Page, section.Heading)
        select new[] { string.Join(", ", links), CommandTables.TextOf(top).Split(". ")[0].TrimEnd('.') + "." });

    private static IEnumerable<Section> ReadSections()
    {
        // The pages are spelled out because tests/run.sh finds a stage's inputs by searching the tests for their names.
        string[] pages =
        [
            "shardctl-backup.md", "shardctl-bench.md", "shardctl-cluster.md", "shardctl-keys.md", "shardctl-offline.md",
            "shardctl-recover.md", "shardctl-restore.md", "shardctl-security.md",
        ];
        foreach (string page in pages)
        {
            string heading = "";
            foreach (string line in DocumentExamples.Read(Folder + page).Split('\n'))
            {
                if (line.StartsWith('#')) heading = line.TrimStart('#', ' ');
                if (Marker().Match(line) is not { Success: true, Groups: var marker }) continue;
                yield return new Section(page, heading, marker["part"].Value, [.. marker["names"].Value.Split(", ").SelectMany(Find)]);
            }
        }
    }

    private static IEnumerable<Command> Find(string name)
    {
        Command? command = Program.Root;
        foreach (string word in name.Split(' ')) command = command?.Subcommands.SingleOrDefault(child => child.Name == word);
        Assert.True(command is not null, $"The manual describes 'shardctl {name}', which does not exist.");
        return command.Action is null ? CommandsBelow(command) : [command];
    }

    [GeneratedRegex("^<!-- generated: (?<part>shardctl (?<names>.+)) -->$")]
    private static partial Regex Marker();

    internal sealed record Section(string Page, string Heading, string Part, IReadOnlyList<Command> Commands);
}
