namespace RaftKv.Shardctl.Coordination;

/// <summary>A living process, as /proc/ID/stat shows it (proc_pid_stat(5)).</summary>
/// <param name="StartTicks">Tells it from a later process with the same id.</param>
internal sealed record ProcessEntry(int Id, int Parent, long StartTicks, bool IsInForeground)
{
    /// <summary>Null if it has ended, or if this system is not Linux.</summary>
    public static ProcessEntry? TryRead(int id)
    {
        if (!OperatingSystem.IsLinux()) return null;
        try
        {
            string stat = File.ReadAllText($"/proc/{id}/stat");
            string[] fields = stat[(stat.LastIndexOf(')') + 1)..].Split(' ', StringSplitOptions.RemoveEmptyEntries);
            return fields is [not "Z", var parent, var group, _, _, var foreground, ..]
                ? new ProcessEntry(id, int.Parse(parent), long.Parse(fields[19]), group == foreground)
                : null;
        }
        catch (Exception exception) when (exception is IOException or UnauthorizedAccessException)
        {
            return null;
        }
    }

    /// <summary>Those of <paramref name="known"/> that still live, and behind them all their descendants.</summary>
    public static List<ProcessEntry> WithDescendants(List<ProcessEntry> known)
    {
        ILookup<int, ProcessEntry> children = Directory.EnumerateDirectories("/proc")
            .Select(path => int.TryParse(Path.GetFileName(path), out int id) ? TryRead(id) : null)
            .OfType<ProcessEntry>().ToLookup(process => process.Parent);
        List<ProcessEntry> family = known.FindAll(process => TryRead(process.Id)?.StartTicks == process.StartTicks);
        HashSet<int> ids = [.. family.Select(process => process.Id)];
        for (int i = 0; i < family.Count; i++) family.AddRange(children[family[i].Id].Where(child => ids.Add(child.Id)));
        return family;
    }
}
