namespace RaftKv.Simulator;

/// <summary>Runs the seeds of many mutants in one process. Compiling the simulator's code takes several times as long as a seed.</summary>
internal static class MutantSeeds
{
    /// <summary>Prints "NAME caught" or "NAME missed" for each line. They run in turn, because a mutant is on for the whole process.</summary>
    /// <param name="lines">"name theme seed", as in tests/mutants/seeds.txt. A line without a seed is left out.</param>
    public static void Run(IEnumerable<string> lines, int seconds)
    {
        foreach (string line in lines)
        {
            if (line.Split(' ', StringSplitOptions.RemoveEmptyEntries) is not [string name, string about, string seed]) continue;
            SimTheme? theme = about == "-" ? null : Enum.Parse<SimTheme>(about, ignoreCase: true);
            Runs.SelectMutant(name);
            Console.WriteLine($"{name} {(Runs.TryRun(ulong.Parse(seed), seconds, null, theme).Failure is null ? "missed" : "caught")}");
        }
    }
}
