namespace RaftKv.Node.Security;

/// <summary>
/// Counts the failed logins of each name at each address, and slows down further ones. No account is ever locked, or anybody could lock
/// root out. Times are µs. Not thread-safe.
/// </summary>
internal sealed class LoginThrottle
{
    private const int FreeFailures = 5;
    private const int AlarmingFailures = 10;
    private const int MaxAlarms = 10;
    private const long PauseMicros = 1_000_000;
    private const long MinuteMicros = 60_000_000;

    // Further names of an address share one count, and so do further addresses.
    private const int MaxNamesPerAddress = 32;
    private const int MaxAddresses = 4_096;

    private readonly Dictionary<string, Dictionary<string, Failures>> _byAddress = [];

    /// <summary>False: it must wait. Ask this before anything tells whether the password is right.</summary>
    public bool TryBegin(long now, string address, string name)
    {
        if (NamesAt(address) is not { } names || !names.TryGetValue(KeyIn(names, name), out Failures? failures) || failures.Count < FreeFailures) return true;
        if (now < failures.NextAt) return false;
        failures.NextAt = now + PauseMicros;
        return true;
    }

    /// <summary>An attempt counts as failed from when its hashing begins, so that many at once gain nothing.</summary>
    public void OnFailed(long now, string address, string name)
    {
        Dictionary<string, Failures> names = NamesAt(address) ?? (_byAddress[_byAddress.Count < MaxAddresses ? address : ""] = []);
        if (!names.TryGetValue(name = KeyIn(names, name), out Failures? failures)) names[name] = failures = new Failures();
        (failures.Count, failures.NextAt) = (failures.Count + 1, now + PauseMicros);
        failures.Times.Enqueue(now);
        if (failures.Times.Count > AlarmingFailures) failures.Times.Dequeue();
    }

    /// <param name="wasHashed">Without hashing only a pause ends. Otherwise each login of a program would clear the count of a guesser beside it.</param>
    public void OnSucceeded(string address, string name, bool wasHashed)
    {
        if (NamesAt(address) is { } names && names.TryGetValue(name, out Failures? failures) && (wasHashed || failures.Count >= FreeFailures)) names.Remove(name);
    }

    /// <summary>Forgets what is older than a minute, and returns the alarms.</summary>
    /// <param name="isUser">Other names are not shown: people type passwords there.</param>
    public List<SecurityAlarm> Look(long now, Func<string, bool> isUser)
    {
        Dictionary<string, int> counts = [];
        foreach (var (address, names) in _byAddress)
        {
            foreach (var (name, failures) in names)
            {
                int recent = failures.Times.Count(at => now - at < MinuteMicros);
                if (recent == 0) names.Remove(name);
                if (address.Length > 0) Count($"from {address}", recent);
                if (isUser(name)) Count($"of the user '{name}'", recent);
            }

            if (names.Count == 0) _byAddress.Remove(address);
        }

        return
        [
            .. counts.Where(static one => one.Value >= AlarmingFailures).Select(static one => one.Key).Order(StringComparer.Ordinal).Take(MaxAlarms)
                .Select(static who => new SecurityAlarm(SecurityAlarm.FailedLogins, $"{AlarmingFailures} or more logins {who} have failed within a minute")),
        ];

        void Count(string who, int more) => counts[who] = counts.GetValueOrDefault(who) + more;
    }

    private static string KeyIn(Dictionary<string, Failures> names, string name) => names.Count < MaxNamesPerAddress || names.ContainsKey(name) ? name : "";

    private Dictionary<string, Failures>? NamesAt(string address) =>
        _byAddress.GetValueOrDefault(address) ?? (_byAddress.Count < MaxAddresses ? null : _byAddress.GetValueOrDefault(""));

    private sealed class Failures
    {
        public int Count { get; set; }

        public long NextAt { get; set; }

        /// <summary>Of the last ones.</summary>
        public Queue<long> Times { get; } = [];
    }
}
