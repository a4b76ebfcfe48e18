using System.Collections;
using System.Text.RegularExpressions;
using RaftKv.Contracts.Tls;

namespace RaftKv.Node.Options;

/// <summary>Finds the environment variables that look like options but have no effect: misspelt ones, and those of etcd.</summary>
internal static partial class IgnoredVariables
{
    private const string OwnPrefix = "RAFTKV_", EtcdPrefix = "ETCD_";

    /// <summary>These belong to shardctl, etcdctl, the samples, the Compose file and the tests, from which a node may inherit them.</summary>
    private static readonly string[] s_ofOtherPrograms =
    [
        "RAFTKV_BIN", "RAFTKV_ENDPOINTS", "RAFTKV_FENCE", "RAFTKV_HOME", "RAFTKV_IMAGE", "RAFTKV_ISOLATED", "RAFTKV_LEASE", "RAFTKV_LOCK",
        "RAFTKV_MEMORY", "RAFTKV_MUTANT", "RAFTKV_NODE", "RAFTKV_SHARDCTL", "RAFTKV_TOKEN",
        "ETCD_DIFF_SEEDS", "ETCD_DIFF_START", "ETCD_LOCK_KEY", "ETCD_LOCK_REV",
    ];

    public static Dictionary<string, string> OfProcess() => Environment.GetEnvironmentVariables().Cast<DictionaryEntry>()
        .ToDictionary(static variable => (string)variable.Key, static variable => (string?)variable.Value ?? "");

    /// <param name="etcdNotes">See <see cref="NodeOptions.EtcdNotes"/>. They cover etcd's variables.</param>
    public static void Log(ILogger logger, IReadOnlyList<string>? etcdNotes)
    {
        var unread = OfProcess().Where(variable => etcdNotes is null || !variable.Key.StartsWith(EtcdPrefix, StringComparison.Ordinal));
        foreach (string warning in unread.Select(static one => WarningFor(one.Key, one.Value)).OfType<string>().Concat(etcdNotes ?? []))
            Warn(logger, warning);
    }

    public static bool IsOfOtherProgram(string name, string value) =>
        s_ofOtherPrograms.Contains(name) || ServiceLink().IsMatch($"{name}={value}");

    /// <summary>Returns null if the variable needs no warning. A warning never quotes the value, which may be a secret.</summary>
    public static string? WarningFor(string name, string value)
    {
        string? prefix = Array.Find([OwnPrefix, EtcdPrefix], prefix => name.StartsWith(prefix, StringComparison.Ordinal));
        if (prefix is null || value.Length == 0 || IsOfOtherProgram(name, value)) return null;
        string setting = name[prefix.Length..];
        if (setting.StartsWith('_')) return null; // RAFTKV__NAME is how .NET configures the client in an application.

        OptionName? meant = NearestTo(setting);
        if (meant?.Variable == name) return null;
        if (meant?.Variable != OwnPrefix + setting) meant = EtcdFlags.FindByVariable(setting)?.Counterpart ?? meant;
        string reason = prefix == EtcdPrefix ? "only raftkv-node etcd reads etcd's variables" : "there is no such option";
        string advice = meant is null ? "--help lists the options" : $"did you mean {meant.Variable}?";
        return $"The variable {ShownCertificate.Printable(name)} is ignored, because {reason}; {advice}";
    }

    /// <summary>Returns null if every option is so different that naming it would mislead.</summary>
    private static OptionName? NearestTo(string setting)
    {
        var (nearest, edits) = OptionTable.All.Append(OptionTable.ConfigFile)
            .Select(option => (option, Edits: EditDistance(setting.ToUpperInvariant(), option.Variable[OwnPrefix.Length..])))
            .MinBy(static candidate => candidate.Edits);
        return edits <= Math.Max(2, setting.Length / 3) ? nearest : null;
    }

    /// <summary>Computes the Levenshtein distance, keeping one row of its table.</summary>
    private static int EditDistance(string from, string to)
    {
        int[] row = [.. Enumerable.Range(0, to.Length + 1)];
        foreach (char next in from)
        {
            int diagonal = row[0]++;
            for (int i = 1; i < row.Length; i++)
                (diagonal, row[i]) = (row[i], Math.Min(Math.Min(row[i], row[i - 1]) + 1, diagonal + (next == to[i - 1] ? 0 : 1)));
        }

        return row[^1];
    }

    /// <summary>Matches NAME=VALUE as Kubernetes sets it for each service of a namespace, such as one named raftkv or etcd-client.</summary>
    [GeneratedRegex(@"\A\w+_(SERVICE_HOST=|SERVICE_PORT(_\w+)?=|PORT_\d+_(TCP|UDP|SCTP)(_PROTO|_PORT|_ADDR)?=|PORT=(tcp|udp|sctp)://)")]
    private static partial Regex ServiceLink();

    [LoggerMessage(1, LogLevel.Warning, "{Warning}")]
    private static partial void Warn(ILogger logger, string warning);
}
