using System.CommandLine;
using System.CommandLine.Parsing;
using RaftKv.Contracts;
using RaftKv.Shardctl.Backup;
using RaftKv.Shardctl.Cluster;

namespace RaftKv.Shardctl;

/// <summary>Finds the durations with the unit <c>M</c>, which shardctl reads as minutes and systemd as months.</summary>
internal static class AmbiguousDurations
{
    public static IEnumerable<string> WarningsOf(ParseResult line)
    {
        for (SymbolResult? command = line.CommandResult; command is CommandResult verb; command = command.Parent)
        {
            foreach (var (name, text) in verb.Children.SelectMany(DurationsIn))
            {
                string amount = text.Trim().TrimStart('-');
                if (Quantity.MillisWithMinutes.TryParse(amount) is not { } minutes
                    || Quantity.MillisWithMonths.TryParse(amount) is not { } months)
                    continue;
                if (minutes == months) continue;
                string choice = name == BackupVerb.Keep.Name ? "backups are kept for the longer time" : "it is read as minutes";
                yield return $"{name} {text}: M can mean minutes ({Quantity.Millis.Format(minutes)}) "
                    + $"or months ({Quantity.Millis.Format(months)}); {choice}. Write m for minutes, or d for days";
            }
        }
    }

    /// <summary>The help's name for a value tells a duration from a size or a key, so a new option needs no entry here.</summary>
    private static IEnumerable<(string Name, string Text)> DurationsIn(SymbolResult given) => given switch
    {
        OptionResult { Option: { HelpName: "TIME" or "TIMEOUT" or "SECONDS" } option, Tokens: [var value] } => [(option.Name, value.Value)],
        ArgumentResult { Argument: { Name: "duration" } argument, Tokens: [var value] } => [(argument.Name, value.Value)],
        ArgumentResult { Argument.Name: ConfigVerb.Pairs } => ConfigVerb.DurationsIn(given.Tokens.Select(static token => token.Value)),
        _ => [],
    };
}
