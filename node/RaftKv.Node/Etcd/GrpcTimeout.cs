using System.Globalization;

namespace RaftKv.Node.Etcd;

/// <summary>Parses the header grpc-timeout, which has at most eight digits and a unit.</summary>
internal static class GrpcTimeout
{
    /// <summary>Returns null if the text is malformed, or names less than a microsecond.</summary>
    public static long? MicrosOf(ReadOnlySpan<byte> text)
    {
        if (text.Length is < 2 or > 9 || !int.TryParse(text[..^1], NumberStyles.None, CultureInfo.InvariantCulture, out int count))
            return null;
        long micros = (char)text[^1] switch
        {
            'H' => count * 3_600_000_000L,
            'M' => count * 60_000_000L,
            'S' => count * 1_000_000L,
            'm' => count * 1_000L,
            'u' => count,
            'n' => count / 1_000,
            _ => 0,
        };
        return micros > 0 ? micros : null;
    }
}
