using System.Globalization;
using System.Security.Cryptography;
using System.Text.RegularExpressions;
using RaftKv.Contracts;

namespace RaftKv.Backup;

/// <summary>
/// <c>CLUSTER/base-LAST-SUFFIX.rkb</c> or <c>CLUSTER/log-AFTER-LAST-SUFFIX.rkb</c>. The suffix is the time and a random number, so two agents
/// never choose one name. Names only spare reading files: what a file restores is in its index.
/// </summary>
/// <param name="Last">The highest revision of a log. A base may have got its name before it ended.</param>
public sealed partial record BackupName(ulong Cluster, bool IsBase, ulong Last, string Suffix)
{
    private const string TimeFormat = "yyyyMMdd'T'HHmmss'Z'";

    /// <summary>When the name was made; null if its suffix does not say.</summary>
    public DateTimeOffset? Time =>
        DateTimeOffset.TryParseExact(Suffix.Split('-')[0], TimeFormat, CultureInfo.InvariantCulture, DateTimeStyles.AssumeUniversal, out var time) ? time : null;

    /// <param name="after">Null for a base.</param>
    public static string Make(ulong cluster, ClusterPosition? after, ClusterPosition last, DateTimeOffset time) => string.Create(
        CultureInfo.InvariantCulture,
        $"{NodeIdentity.FormatId(cluster)}/{(after is null ? "base" : $"log-{after.Lowest}")}-{last.Highest}-{time.UtcDateTime.ToString(TimeFormat, CultureInfo.InvariantCulture)}-{RandomNumberGenerator.GetHexString(8, lowercase: true)}.rkb");

    public static BackupName? TryParse(string name) =>
        Pattern().Match(name) is { Success: true, Groups: var parts } && ulong.TryParse(parts[3].Value, CultureInfo.InvariantCulture, out ulong last)
            ? new BackupName(Convert.ToUInt64(parts[1].Value, 16), parts[2].Value == "base", last, parts[4].Value)
            : null;

    [GeneratedRegex(@"\A([0-9a-f]{16})/(base|log-[0-9]+)-([0-9]+)-([0-9A-Za-z-]+)\.rkb\z")]
    private static partial Regex Pattern();
}
