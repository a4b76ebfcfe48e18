using System.CommandLine;
using System.CommandLine.Parsing;
using System.Globalization;
using RaftKv.Client;

namespace RaftKv.Shardctl.JsonLines;

/// <summary><c>shardctl import FILE</c>: stores the keys of JSON lines, as <c>export</c> writes them.</summary>
internal static class ImportVerb
{
    public static Command Create()
    {
        Argument<string> file = new Argument<string>("file") { Description = "The input file, or '-' for standard input." }.AsPath();
        Option<long> from = new("--from")
        {
            Description = "Start at this line number, to resume an interrupted import.",
            HelpName = "LINE",
            CustomParser = LineNumber,
            DefaultValueFactory = _ => 1,
        };
        Option<bool> requireEndMark = new("--require-end-mark")
        {
            Description = "Fail unless the input ends with the trailer from export --end-mark. "
                + "Use this to detect a failed export in a pipe.",
        };
        Command command = new(
            "import",
            "Import keys from JSON Lines as written by 'export', such as {\"key\":\"a\",\"value\":\"b\"}. Existing values are overwritten.")
        {
            file, from, requireEndMark,
        };
        command.SetAction((result, _) => RunAsync(result.Screen, result, result.GetValue(file)!, result.GetValue(from), result.GetValue(requireEndMark)));
        return command;
    }

    private static long LineNumber(ArgumentResult argument)
    {
        string text = argument.Tokens[0].Value;
        if (!long.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out long line) || line == 0) argument.AddError($"--from {text}: must be the number of a line, from 1.");
        return line;
    }

    private static async Task<int> RunAsync(Screen screen, ParseResult result, string file, long from, bool requiresEndMark)
    {
        bool isJson = GlobalOptions.IsJson(result);
        IReadOnlyList<ClientEndpoint> endpoints = GlobalOptions.EndpointsOf(result);
        using RaftKvClient client = KeyArgument.ConnectForLongWork(result, endpoints);
        await using Stream input = file == ExportVerb.StandardStream ? screen.Input : InputFile.Open(file);
        using StopSignals signals = new();
        using LineReader lines = new(input);
        (ImportRun import, CommandException? failure) = await screen.WithSpinnerAsync("import", async say =>
        {
            ImportRun run = new(client, endpoints, lines, new KeyProgress(screen, say, TimeProvider.System), () => input is FileStream { CanSeek: true, Length: > 0 } stream ? (double)stream.Position / stream.Length : null);
            try
            {
                await signals.WaitForAsync(run.RunAsync(from, signals.Stop));
                return (run, (CommandException?)null);
            }
            catch (CommandException stopped)
            {
                return (run, stopped);
            }
            catch (OperationCanceledException) when (signals.Stop.IsCancellationRequested)
            {
                return (run, new CommandException(ExitCode.Error, "stopped"));
            }
        });

        KeyProgress progress = import.Progress;
        if (isJson) screen.Line(OutputJson.Write(new CopyOutput(progress.Keys, progress.Bytes, Math.Round(progress.Elapsed.TotalSeconds, 3), failure is null ? null : import.NextLine, null), OutputJson.OfKey.CopyOutput));
        if (failure is not null) throw import.NextLine == 1 || failure.ExitCode == ExitCode.Usage ? failure : new CommandException(failure.ExitCode, $"{failure.Message}; the lines before are stored, resume with --from {import.NextLine}");
        if (requiresEndMark && !import.HasEndMark)
        {
            throw new CommandException(
                ExitCode.Error, $"the input has no end mark: the export has failed, or ran without --end-mark; {progress.KeysAre} stored");
        }

        if (!isJson) screen.Line(progress.ToString());
        return ExitCode.Ok;
    }
}
