using System.CommandLine;
using System.CommandLine.Help;
using System.Text.Json;
using RaftKv.Contracts;
using RaftKv.Contracts.Tls;

namespace RaftKv.Node.Options;

/// <summary>The text of an option, and where it came from: <c>--tick-ms</c>, <c>RAFTKV_TICK_MS</c> or <c>tick-ms in FILE</c>.</summary>
internal readonly record struct GivenOption(string Text, string Source);

/// <summary>Gathers the options as texts. A flag overrides an environment variable, which overrides the configuration file.</summary>
internal static class OptionSources
{
    /// <summary>As the first argument, it makes the program a health check in place of a node.</summary>
    public const string CheckReady = "--check-ready";

    /// <summary>Allows comments and trailing commas, as .NET does in appsettings.json.</summary>
    private static readonly JsonDocumentOptions s_lenientJson = new()
    {
        CommentHandling = JsonCommentHandling.Skip,
        AllowTrailingCommas = true,
    };

    /// <summary>
    /// Returns the given options, by name. If the command line asks for help or the version, it prints that and returns null. Throws
    /// <see cref="OptionException"/>.
    /// </summary>
    public static Dictionary<string, GivenOption>? Gather(string[] arguments, Func<string, string?> variable)
    {
        // A RootCommand would show the name of the program's file in the help, and users never type that.
        const string About =
            "RaftKv node: a member of a replicated, sharded key-value store.\n"
            + "A flag that takes true|false means true without a value. Sizes and times may have units, as in 1.5G or 1m30s.\n"
            + "To start it with etcd's flags, run raftkv-node etcd.\n"
            + $"To probe a running node instead of starting one, put {CheckReady} before the options. "
            + "The probe exits with 0 if the node is ready, otherwise with 1.";
        Command root = new("raftkv-node", About) { new HelpOption(), new VersionOption() };
        Dictionary<OptionName, Option<string>> flags = [];
        foreach (OptionName name in OptionTable.All.Append(OptionTable.ConfigFile))
        {
            Option<string> flag = new(name.Flag) { Description = $"{name.Description} [{name.Variable}]", HelpName = name.ValueName };
            if (name.IsSwitch)
                flag.Arity = ArgumentArity.ZeroOrOne;

            // An unset shell variable, as in --lease-reads=$X, must not turn a switch on. For compatibility, --client-cert-auth= does.
            if (name.IsSwitch && name != OptionTable.ClientCertAuth && arguments.Contains($"{name.Flag}="))
                throw new OptionException($"{name.Flag}: '' is neither true nor false");
            flags.Add(name, flag);
            root.Options.Add(flag);
        }

        // Invoke runs this action unless --help or --version takes its place.
        bool startsNode = false;
        root.SetAction(_ => startsNode = true);
        ParseResult result = root.Parse(arguments);
        string? advice = result.UnmatchedTokens.Select(token => AdviceFor(token, flags.Keys)).OfType<string>().FirstOrDefault();
        if (advice is not null)
            throw new OptionException(advice);
        if (result.Errors.Count > 0)
            throw new OptionException(result.Errors[0].Message.ReplaceLineEndings(" "));
        result.Invoke(new InvocationConfiguration { ProcessTerminationTimeout = null });
        if (!startsNode)
            return null;

        Dictionary<string, GivenOption> given = [];
        foreach (var (name, flag) in flags)
        {
            if (result.GetValue(flag) is { } text)
                given[name.Name] = new GivenOption(text, name.Flag);
            else if (result.GetResult(flag) is not null)
                given[name.Name] = new GivenOption("true", name.Flag); // A switch without a value.
            // An empty variable counts as unset, because a script that passes on an unset variable makes an empty one.
            else if (variable(name.Variable) is { Length: > 0 } value)
                given[name.Name] = new GivenOption(value, name.Variable);
        }

        if (given.Remove(OptionTable.ConfigFile.Name, out GivenOption file))
            AddFile(given, file.Text);
        return given;
    }

    /// <summary>Reads the file that an option names. Throws <see cref="OptionException"/>.</summary>
    public static string ReadText(string flag, string path)
    {
        if (path.Length == 0)
            throw new OptionException($"{flag}: it is empty");
        try
        {
            return UserText.ReadFile(path);
        }
        catch (Exception exception) when (exception is IOException or UnauthorizedAccessException or FormatException)
        {
            throw new OptionException($"{flag} {path}: {exception.Message.ReplaceLineEndings(" ")}");
        }
    }

    /// <summary>Says what to write instead of a flag of etcd or a misspelt flag. Returns null for any other unknown argument.</summary>
    private static string? AdviceFor(string argument, IEnumerable<OptionName> known)
    {
        if (EtcdCommand.AdviceFor(argument) is { } advice)
            return advice;
        string typed = argument.Split('=')[0];
        string? meant = EditDistance.Nearest(typed, known.Select(static name => name.Flag));
        return meant is null ? null : $"there is no option {ShownCertificate.Printable(typed)}; did you mean {meant}?";
    }

    /// <summary>Adds the options of the JSON file that no flag or variable has set.</summary>
    private static void AddFile(Dictionary<string, GivenOption> given, string path)
    {
        string text = ReadText("--config", path);
        try
        {
            using JsonDocument document = JsonDocument.Parse(text, s_lenientJson);
            if (document.RootElement.ValueKind != JsonValueKind.Object)
                throw new OptionException($"--config {path}: not a JSON object");
            HashSet<string> seen = [];
            foreach (JsonProperty member in document.RootElement.EnumerateObject())
            {
                OptionName name = OptionTable.All.FirstOrDefault(name =>
                    string.Equals(name.Name, member.Name, StringComparison.OrdinalIgnoreCase)
                ) ?? throw new OptionException($"--config {path}: {NoSuchMember(member.Name)}");
                if (!seen.Add(name.Name))
                    throw new OptionException($"--config {path}: '{member.Name}' is given twice");
                if (member.Value.ValueKind == JsonValueKind.Null)
                    continue;
                string value = TextOf(name, member.Value)
                    ?? throw new OptionException($"--config {path}: '{member.Name}' is neither text nor a number nor true or false");
                given.TryAdd(name.Name, new GivenOption(value, $"{name.Name} in {path}"));
            }
        }
        catch (InvalidOperationException)
        {
            // System.Text.Json throws this for a string with half of a surrogate pair.
            throw new OptionException($"--config {path}: {UserText.HalfPair}");
        }
        catch (JsonException wrong)
        {
            // The framework puts the place after the reason, and counts from 0.
            string place = $"line {wrong.LineNumber + 1}, byte {wrong.BytePositionInLine + 1}";
            throw new OptionException($"--config {path}: no JSON in {place}: {wrong.Message.Split(" LineNumber:")[0].TrimEnd('.')}");
        }
    }

    private static string NoSuchMember(string typed)
    {
        string? meant = EditDistance.Nearest(typed, OptionTable.All.Select(static name => name.Name));
        return $"there is no option '{ShownCertificate.Printable(typed)}'" + (meant is null ? "" : $"; did you mean '{meant}'?");
    }

    /// <summary>
    /// Converts a JSON value to the text that a flag would take, or returns null if there is none. A list may be an array of strings.
    /// </summary>
    private static string? TextOf(OptionName name, JsonElement value) =>
        value.ValueKind switch
        {
            JsonValueKind.String => value.GetString(),
            JsonValueKind.Number or JsonValueKind.True or JsonValueKind.False => value.GetRawText(),
            JsonValueKind.Array when name.ValueName.EndsWith(",…", StringComparison.Ordinal) => TextOfList(value),
            _ => null,
        };

    /// <summary>Joins an array of strings with commas. Returns null if an item is not a string.</summary>
    private static string? TextOfList(JsonElement array) =>
        array.EnumerateArray().All(item => item.ValueKind == JsonValueKind.String)
            ? string.Join(',', array.EnumerateArray().Select(item => item.GetString()))
            : null;
}
