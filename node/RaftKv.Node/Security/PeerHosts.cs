using System.Net;
using System.Security.Cryptography.X509Certificates;
using RaftKv.Contracts.Tls;
using RaftKv.Node.Options;

namespace RaftKv.Node.Security;

/// <summary>Checks a peer's certificate by its hosts, as etcd does. Each method returns why it is refused, or null.</summary>
internal static class PeerHosts
{
    private static readonly TimeSpan s_lookupLimit = TimeSpan.FromSeconds(2);

    public static string? RefusalOfDialled(this HostRules rules, X509Certificate2 certificate, string host) =>
        IsValidFor(certificate, host) ? RefusalOfNames(rules, certificate) : $"{TitleOf(certificate)} is not valid for {host}";

    /// <summary>It may block on DNS, so call it only for a certificate that a trusted CA has signed.</summary>
    public static string? RefusalOfAccepted(this HostRules rules, X509Certificate2 certificate, IPAddress source) =>
        RefusalOfNames(rules, certificate)
        ?? (!rules.ChecksSource || Names(certificate, source)
            ? null
            : $"{TitleOf(certificate)} does not name {source}, where it comes from");

    private static string TitleOf(X509Certificate2 certificate) => ShownCertificate.Of(certificate).Title;

    private static bool IsValidFor(X509Certificate2 certificate, string host) =>
        Uri.CheckHostName(host) != UriHostNameType.Unknown
            && certificate.MatchesHostname(host, allowWildcards: true, allowCommonName: false);

    private static string? RefusalOfNames(HostRules rules, X509Certificate2 certificate)
    {
        ShownCertificate shown = ShownCertificate.Of(certificate);
        if (rules.CommonNames.Length > 0 && !rules.CommonNames.Contains(shown.CommonName))
            return $"{shown.Title} has none of the common names in {OptionTable.PeerCommonNames.Flag}";
        return rules.HostNames.Length == 0 || rules.HostNames.Any(host => IsValidFor(certificate, host))
            ? null
            : $"{shown.Title} is valid for none of the hosts in {OptionTable.PeerHostNames.Flag}";
    }

    /// <summary>A certificate that names no host at all passes, as in etcd.</summary>
    private static bool Names(X509Certificate2 certificate, IPAddress source)
    {
        var names = certificate.Extensions.OfType<X509SubjectAlternativeNameExtension>().FirstOrDefault();
        (IPAddress[] addresses, string[] hosts) = ([.. names?.EnumerateIPAddresses() ?? []], [.. names?.EnumerateDnsNames() ?? []]);
        if (addresses.Length + hosts.Length == 0 || addresses.Contains(source)) return true;
        if (hosts.Length == 0) return false;

        // All lookups run at once, so that a name without an answer does not use up the time of the others.
        List<Task<bool>> lookups =
            [.. hosts.Where(static host => !host.StartsWith('*')).Select(ResolvesToSourceAsync), IsNameOfSourceAsync()];
        for (Task late = Task.Delay(s_lookupLimit); lookups.Count > 0;)
        {
            int ended = Task.WaitAny([.. lookups, late]);
            if (ended == lookups.Count) break;
            if (lookups[ended] is { IsCompletedSuccessfully: true, Result: true }) return true;
            lookups.RemoveAt(ended);
        }

        return false;

        async Task<bool> ResolvesToSourceAsync(string host) => (await Dns.GetHostAddressesAsync(host)).Contains(source);

        async Task<bool> IsNameOfSourceAsync() => IsValidFor(certificate, (await Dns.GetHostEntryAsync(source)).HostName);
    }
}
