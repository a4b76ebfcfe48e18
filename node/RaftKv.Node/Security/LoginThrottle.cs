namespace RaftKv.Node.Security;

/// <summary>
/// Counts the failed logins of each name at each address, and slows down further ones. No account is ever locked, or anybody could lock
/// root out. Times are µs. Not thread-safe.
/// </summary>
/// <remarks>
/// Each entry has cost a hash within the last minute, or is of a user who has logged in. One thread hashes, so invented names make some
/// hundreds at most.
/// </remarks>
internal sealed class LoginThrottle
{
    private const int FreeFailures = 5;
    private const int AlarmingFailures = 10;
    private const int MaxAlarms = 10;
    private const long PauseMicros = 1_000_000;
    private const long MinuteMicros = 60_000_000;

    private readonly Dictionary<(string Address, string Name), Attempts> _attempts = [];

    /// <summary>False: it must wait. Ask this before anything tells whether the password is right.</summary>
    public bool TryBegin(long now, string address, string name)
    {
        if (!_attempts.TryGetValue((address, name), out Attempts? attempts) || attempts.Count < FreeFailures) return true;
        if (now < attempts.NextAt) return false;
        attempts.NextAt = now + PauseMicros;
        return true;
    }

    /// <summary>
    /// Counts an attempt as soon as it is queued for hashing, so that parallel guesses gain nothing. An attempt that the full queue has
    /// rejected counts too, if the rejection reveals that the password is wrong.
    /// </summary>
    public void OnTried(long now, string address, string name)
    {
        Attempts attempts = AttemptsOf(address, name);
        (attempts.Count, attempts.NextAt) = (attempts.Count + 1, now + PauseMicros);
    }

    /// <summary>Only a password that has proved wrong counts for an alarm.</summary>
    public void OnFailed(long now, string address, string name)
    {
        Queue<long> times = AttemptsOf(address, name).FailedAt;
        times.Enqueue(now);
        if (times.Count > AlarmingFailures) times.Dequeue();
    }

    /// <param name="wasHashed">Without hashing only a pause ends. Otherwise each login of a program would clear the count of a guesser beside it.</param>
    public void OnSucceeded(string address, string name, bool wasHashed)
    {
        if (wasHashed || _attempts.GetValueOrDefault((address, name))?.Count >= FreeFailures) _attempts.Remove((address, name));
    }

    /// <summary>Forgets what is older than a minute, and returns the alarms.</summary>
    /// <param name="isUser">Other names are not shown: people type passwords there.</param>
    public List<SecurityAlarm> Look(long now, Func<string, bool> isUser)
    {
        Dictionary<string, int> counts = [];
        foreach (var ((address, name), attempts) in _attempts)
        {
            int recent = attempts.FailedAt.Count(at => now - at < MinuteMicros);
            if (recent == 0 && now - attempts.NextAt >= MinuteMicros) _attempts.Remove((address, name));
            Count($"from {address}", recent);
            if (isUser(name)) Count($"of the user '{name}'", recent);
        }

        return
        [
            .. counts.Where(static one => one.Value >= AlarmingFailures).Select(static one => one.Key).Order(StringComparer.Ordinal).Take(MaxAlarms)
                .Select(static who => new SecurityAlarm(SecurityAlarm.FailedLogins, $"{AlarmingFailures} or more logins {who} have failed within a minute")),
        ];

        void Count(string who, int more) => counts[who] = counts.GetValueOrDefault(who) + more;
    }

    private Attempts AttemptsOf(string address, string name) =>
        _attempts.GetValueOrDefault((address, name)) ?? (_attempts[(address, name)] = new Attempts());

    private sealed class Attempts
    {
        /// <summary>The number of attempts that <see cref="OnTried"/> has counted.</summary>
        public int Count { get; set; }

        public long NextAt { get; set; }

        /// <summary>Of the last ones.</summary>
        public Queue<long> FailedAt { get; } = [];
    }
}
