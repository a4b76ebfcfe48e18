namespace RaftKv.Bench.Meters;

/// <summary>Counts a process's context switches, voluntary or not, from now on. Those of a thread that ends meanwhile are lost.</summary>
public sealed class ContextSwitches(int processId)
{
    private readonly Dictionary<string, long> _before = ByThread(processId);

    public long Count() => ByThread(processId).Sum(thread => Math.Max(0, thread.Value - _before.GetValueOrDefault(thread.Key)));

    private static Dictionary<string, long> ByThread(int processId) =>
        Directory.GetDirectories($"/proc/{processId}/task").ToDictionary(thread => thread, OfThread);

    private static long OfThread(string directory)
    {
        try
        {
            return File.ReadLines(Path.Combine(directory, "status"))
                .Where(line => line.Contains("voluntary_ctxt_switches:", StringComparison.Ordinal))
                .Sum(line => long.Parse(line.Split(':')[1]));
        }
        catch (IOException)
        {
            return 0; // The thread has ended.
        }
    }
}
