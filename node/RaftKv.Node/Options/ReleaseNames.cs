using RaftKv.MultiRaft;

namespace RaftKv.Node.Options;

/// <summary>Which release of RaftKv a node runs.</summary>
internal static class ReleaseNames
{
    /// <summary>Such as 1.2.0.</summary>
    public static string Own { get; } = typeof(ReleaseNames).Assembly.GetName().Version!.ToString(3);

    /// <summary>A peer's, from its last handshake; null before the first. Releases up to 1.1 do not say theirs, but their protocol tells.</summary>
    public static string? OfPeer(string said, ushort protocol) => protocol switch
    {
        0 => null,
        _ when protocol < Feature.Monitoring.Protocol => Releases.OfProtocol(protocol).Name,
        _ => said.Length > 0 ? said : null,
    };
}
