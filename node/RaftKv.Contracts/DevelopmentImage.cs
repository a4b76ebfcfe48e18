using System.Reflection;

namespace RaftKv.Contracts;

/// <summary>The image that compose.yaml builds.</summary>
internal static class DevelopmentImage
{
    /// <summary>Returns the name for the assembly's release. An application may combine packages of different releases.</summary>
    public static string NameFor(Assembly assembly) => $"raftkv:{assembly.GetName().Version!.ToString(3)}-dev";
}
