namespace RaftKv.Comparisons;

/// <summary>Draws the loads of a bench as bars: throughput on the left, p99 on the right. Both scales begin at zero.</summary>
internal static class LoadChart
{
    private const double Margin = 16;
    private const double Top = 76;
    private const double Row = 20;
    private const double Names = 150;
    private const double LongestBar = 300;
    private const double Panel = 450;

    public static Svg Draw(string title, IReadOnlyList<CaseOutput> cases)
    {
        string[] systems = [.. cases.Select(one => one.System).Distinct()];
        IGrouping<string, CaseOutput>[] loads = [.. cases.GroupBy(one => one.Load)];
        Svg svg = new(Names + (2 * Panel), Top + ((cases.Count + (1.5 * loads.Length)) * Row));
        svg.Text(Margin, 22, title, isBold: true);
        svg.Text(Margin, 40, "Bar: the median. Line: lowest to highest round. In brackets: the median of the ratios within each round.");
        svg.Text(Names, 66, "operations a second", isBold: true);
        svg.Text(Names + Panel, 66, "p99, ms", isBold: true);
        double y = Top;
        foreach (IGrouping<string, CaseOutput> load in loads)
        {
            svg.Text(Margin, y + 14, load.Key + (load.Sum(one => one.Failures) is > 0 and var failed ? $": {failed} requests failed" : ""));
            foreach (CaseOutput one in load.OrderBy(one => Array.IndexOf(systems, one.System)))
            {
                y += Row;
                svg.Text(2 * Margin, y + 12, one.System);
                Bar(Names, one, each => each.OperationsPerSecond, Figures.Text, one.Ratio);
                Bar(Names + Panel, one, each => each.P99Micros, Figures.Millis, one.P99Ratio);
            }

            y += 1.5 * Row;
        }

        return svg;

        void Bar(double x, CaseOutput one, Func<CaseOutput, SpreadOutput?> figure, Func<double?, string> text, SpreadOutput? ratio)
        {
            double scale = LongestBar / Math.Max(1, cases.Max(each => figure(each)?.Highest ?? 0));
            (double median, double lowest, double highest) = figure(one) ?? new SpreadOutput(0, 0, 0);
            svg.Box(x, y, median * scale, 16, one.System == systems[^1] ? "#56a0d9" : "#b8b8b8");
            svg.Box(x + (lowest * scale), y + 7, (highest - lowest) * scale, 2, "black");
            svg.Text(x + (highest * scale) + 6, y + 12, text(figure(one)?.Median) + (ratio is null ? "" : $" ({ratio.Median:0.00} ×)"));
        }
    }
}
