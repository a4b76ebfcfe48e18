using RaftKv.Node.Security;

namespace RaftKv.Node.Calls;

/// <summary>Who makes a call.</summary>
/// <param name="Origin">Null on a port without TLS.</param>
internal sealed record Identity(Origin? Origin)
{
    /// <summary>This node: for its probes, and for the steps of a call that <see cref="Access"/> has allowed as a whole.</summary>
    public static Identity Node { get; } = new(Origin: null);
}
