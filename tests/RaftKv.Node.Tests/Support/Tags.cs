using System.Text;
using RaftKv.Contracts;

namespace RaftKv.Node.Tests.Support;

/// <summary>A {tag} in each half of the hashes.</summary>
internal static class Tags
{
    public static readonly string Lower = Of(isUpper: false);
    public static readonly string Upper = Of(isUpper: true);

    private static string Of(bool isUpper) =>
        Enumerable.Range(0, 100).Select(i => $"{{{i}}}").First(tag => (KeyHash.Of(Encoding.UTF8.GetBytes(tag)) >= 1UL << 63) == isUpper);
}
