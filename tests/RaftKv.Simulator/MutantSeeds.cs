namespace RaftKv.Simulator;

/// <summary>Runs the seeds of many mutants in one process. Compiling the simulator's code takes several times as long as a seed.</summary>
internal static class MutantSeeds
{
    /// <summary>Prints "NAME caught" or "NAME missed" for each line. They run in turn, because a mutant is on for the whole process.</summary>
    /// <param name="lines">"name theme seed", as in tests/mutants/seeds.txt. Lines without a seed, or of a caught mutant, are left out.</param>
    public static void Run(IEnumerable<string> lines, int seconds)
    {
        HashSet<string> caught = [];
        foreach (string line in lines)
        {
            if (line.Split(' ', StringSplitOptions.RemoveEmptyEntries) is not [string name, string about, string seed]) continue;
            if (caught.Contains(name)) continue;
            SimTheme? theme = about == "-" ? null : Enum.Parse<SimTheme>(about, ignoreCase: true);
            Runs.SelectMutant(name);
            Exception? failure = Runs.TryRun(ulong.Parse(seed), seconds, null, theme).Failure;
            Console.WriteLine($"{name} {(failure is null ? "missed" : "caught")}");
            if (failure is not null && caught.Add(name)) Console.WriteLine($"  {line}: {failure.Message.Split('\n')[0]}");
        }
    }
}
