using System.Globalization;
using System.Text.RegularExpressions;

namespace RaftKv.Shardctl.Cluster;

/// <summary>Reads and writes sizes and durations as people write them: <c>1GiB</c>, <c>1.5G</c>, <c>5m</c>, <c>1h30m</c>.</summary>
internal sealed partial class Quantity
{
    /// <summary>K, M, G and T are powers of 1024, as in the tables of status.</summary>
    public static readonly Quantity Bytes = new(
        [("TiB", 1L << 40), ("GiB", 1L << 30), ("MiB", 1L << 20), ("KiB", 1L << 10), ("B", 1)],
        [
            ("T", 1L << 40), ("G", 1L << 30), ("M", 1L << 20), ("K", 1L << 10), ("", 1),
            ("Ti", 1L << 40), ("Gi", 1L << 30), ("Mi", 1L << 20), ("Ki", 1L << 10),
            ("TB", 1_000_000_000_000), ("GB", 1_000_000_000), ("MB", 1_000_000), ("KB", 1_000),
        ]);

    public static readonly Quantity Millis = new(
        [("d", 86_400_000), ("h", 3_600_000), ("m", 60_000), ("s", 1_000), ("ms", 1)], [("min", 60_000)]);

    /// <summary>Reads a capital M as the longest month, and every other unit as <see cref="Millis"/> does.</summary>
    public static readonly Quantity MillisWithMonths = new(Millis._written, [("min", 60_000)]) { CapitalM = 31 * 86_400_000L };

    private readonly (string Name, long Factor)[] _written;
    private readonly Dictionary<string, long> _factors;

    /// <param name="written">The largest first.</param>
    private Quantity((string Name, long Factor)[] written, (string Name, long Factor)[] alsoRead)
    {
        _written = written;
        _factors = written.Concat(alsoRead).ToDictionary(StringComparer.OrdinalIgnoreCase);
    }

    private long? CapitalM { get; init; }

    /// <summary>Null if the text is no such quantity, or does not fit into 63 bits.</summary>
    public long? TryParse(string text)
    {
        Match match = Terms().Match(text);
        decimal sum = 0;
        foreach (var (number, unit) in match.Groups["number"].Captures.Zip(match.Groups["unit"].Captures))
        {
            if (!_factors.TryGetValue(unit.Value, out long factor)) return null;
            if (unit.Value == "M") factor = CapitalM ?? factor;
            sum += decimal.Parse(number.Value, CultureInfo.InvariantCulture) * factor;
        }

        return match.Success && sum <= long.MaxValue ? (long)sum : null;
    }

    /// <summary>Exact, in the largest unit that divides it.</summary>
    public string Format(long value)
    {
        var (name, factor) = value == 0 ? _written[^1] : _written.First(unit => value % unit.Factor == 0);
        return $"{value / factor}{name}";
    }

    /// <summary>A number alone, or up to five numbers that each have a unit.</summary>
    [GeneratedRegex(@"\A(?:(?<number>[0-9]{1,15})(?<unit>)|(?:(?<number>[0-9]{1,15}(?:\.[0-9]{1,9})?) ?(?<unit>[A-Za-z]+)){1,5})\z")]
    private static partial Regex Terms();
}
