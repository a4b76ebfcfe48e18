using System.Collections.Immutable;
using System.Text.Json;

namespace RaftKv.Kv;

/// <summary>Adds up how long the calls on a node have waited for each reason. Any thread may use it.</summary>
public sealed class WaitTotals
{
    private static readonly string[] s_labels = Array.ConvertAll(Enum.GetNames<WaitReason>(), JsonNamingPolicy.KebabCaseLower.ConvertName);

    private readonly long[] _micros = new long[Reasons];

    public static int Reasons => s_labels.Length;

    /// <summary>The reasons that metrics and charts show.</summary>
    public static ImmutableArray<WaitReason> Reported { get; } = [.. Enum.GetValues<WaitReason>().Except([WaitReason.Forwarded])];

    /// <summary>Returns the reason as metrics and the log write it, such as <c>link-full</c>.</summary>
    public static string LabelOf(WaitReason reason) => s_labels[(int)reason];

    public long MicrosOf(WaitReason reason) => Volatile.Read(ref _micros[(int)reason]);

    public void Add(WaitReason reason, long micros) => Interlocked.Add(ref _micros[(int)reason], micros);
}
