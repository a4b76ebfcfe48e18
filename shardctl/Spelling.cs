namespace RaftKv.Shardctl;

/// <summary>Finds what a misspelt word was meant to be.</summary>
internal static class Spelling
{
    /// <summary>Other stores have these names for our commands.</summary>
    private static readonly Dictionary<string, string> s_synonyms = new() { ["set"] = "put", ["rm"] = "del", ["ls"] = "list" };

    /// <summary>As in <c> Did you mean 'list'?</c>; empty if nothing is near enough.</summary>
    public static string Suggest(string word, IEnumerable<string> known)
    {
        string? nearest = known.FirstOrDefault(candidate => candidate == s_synonyms.GetValueOrDefault(word))
            ?? known.Where(candidate => IsNear(word, candidate)).MinBy(candidate => Distance(word, candidate));
        return nearest is null ? "" : $" Did you mean '{nearest}'?";
    }

    /// <summary>
    /// One mistake in three letters, or one is the beginning of the other: <c>delete</c> for <c>del</c>, <c>stat</c> for <c>status</c>.
    /// </summary>
    private static bool IsNear(string word, string candidate)
    {
        string letters = candidate.TrimStart('-');
        if (letters.Length < 2 || word.StartsWith('-') != candidate.StartsWith('-')) return false;
        bool isBeginning = word.TrimStart('-').Length >= 3 && (word.StartsWith(candidate, StringComparison.Ordinal) || candidate.StartsWith(word, StringComparison.Ordinal));
        return isBeginning || Distance(word, candidate) <= Math.Max(1, letters.Length / 3);
    }

    /// <summary>
    /// How many letters are missing, too many, wrong, or exchanged with their neighbour. Damerau–Levenshtein, optimal string alignment.
    /// </summary>
    private static int Distance(string left, string right)
    {
        int[,] cost = new int[left.Length + 1, right.Length + 1];
        for (int i = 0; i <= left.Length; i++) cost[i, 0] = i;
        for (int j = 0; j <= right.Length; j++) cost[0, j] = j;
        for (int i = 1; i <= left.Length; i++)
        {
            for (int j = 1; j <= right.Length; j++)
            {
                int change = left[i - 1] == right[j - 1] ? 0 : 1;
                cost[i, j] = Math.Min(Math.Min(cost[i - 1, j], cost[i, j - 1]) + 1, cost[i - 1, j - 1] + change);
                bool isExchange = i > 1 && j > 1 && left[i - 1] == right[j - 2] && left[i - 2] == right[j - 1];
                if (isExchange) cost[i, j] = Math.Min(cost[i, j], cost[i - 2, j - 2] + 1);
            }
        }

        return cost[left.Length, right.Length];
    }
}
