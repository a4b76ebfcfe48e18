using System.CommandLine;
using System.CommandLine.Parsing;
using RaftKv.Contracts;
using RaftKv.Contracts.Admin;

namespace RaftKv.Shardctl.Cluster;

/// <summary><c>shardctl shard …</c>: what is done to one shard.</summary>
internal static class ShardVerb
{
    public static Command Create() => new("shard", "Split, move or check one shard, or hand it over; status shows them all.")
    {
        CreateSplit(), CreateMove(), TransferVerb.Create(), CheckVerb.CreateCheck(), CheckVerb.CreateTrust(),
    };

    private static Command CreateSplit()
    {
        Argument<ulong> shard = Subjects.Shard();
        Option<string> at = new("--at")
        {
            Description = "The first hash of the new shard, in hex. Zeros at its end may be left out, as status does: c8 is c800…",
            HelpName = "HASH",
            CustomParser = Hash,
        };
        Option<bool> byLoad = new("--by-load") { Description = "Cut where the load of the last second is halved." };
        Option<bool> confirm = new("--confirm") { Description = "Split even the only shard. Without it, you are told what that changes." };
        Command command = new("split", "Cut a shard in two, by default in the middle. It cannot be undone.") { shard, at, byLoad, confirm };
        command.Validators.Add(line =>
        {
            if (line.GetResult(at) is not null && line.GetValue(byLoad)) line.AddError("--at and --by-load both say where to cut.");
        });
        return Change.Verb(command, (session, isDryRun) =>
        {
            ParseResult line = session.Line;
            SplitRequest split = new(line.GetValue(at), line.GetValue(byLoad), line.GetValue(confirm)) { DryRun = isDryRun };
            return session.Client.SplitShardAsync(line.GetValue(shard), split);
        });
    }

    private static Command CreateMove()
    {
        Argument<ulong> shard = Subjects.Shard();
        Option<string> from = new("--from") { Description = "The node that gives up its replica.", HelpName = "NODE", Required = true };
        Option<string> to = new("--to") { Description = "The node that gets one.", HelpName = "NODE", Required = true };
        Command command = new("move", "Move one of a shard's replicas to another node.") { shard, from, to };
        return Change.Verb(command, (session, isDryRun) =>
        {
            MoveRequest move = new(session.Line.GetValue(from)!, session.Line.GetValue(to)!) { DryRun = isDryRun };
            return session.Client.MoveShardAsync(session.Line.GetValue(shard), move);
        });
    }

    private static string Hash(ArgumentResult argument)
    {
        string text = argument.Tokens[0].Value;
        string digits = text.StartsWith("0x", StringComparison.OrdinalIgnoreCase) ? text[2..] : text;
        if (digits.Length > 0 && HashRange.TryParseBound(digits.PadRight(16, '0'), out ulong hash)) return HashRange.FormatBound(hash);
        argument.AddError($"--at {text}: must be 1 to 16 hex digits.");
        return "";
    }
}
