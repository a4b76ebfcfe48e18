using RaftKv.Controller;
using RaftKv.Node.Security;

namespace RaftKv.Node.Calls;

/// <summary>What a request has shown of who makes it. <see cref="Access"/> finds the user by that.</summary>
/// <param name="origin">Null on a port without TLS.</param>
/// <param name="credential">Beats the connection's certificate.</param>
/// <param name="call">For the audit log. Null on the direct path, which leaves to the server all that is audited.</param>
internal sealed class Identity(Origin? origin, Credential? credential, string address = "", (string Method, string Path)? call = null)
{
    /// <summary>This node: for its probes, and for the steps of a call that <see cref="Access"/> has allowed as a whole.</summary>
    public static Identity Node { get; } = new(null, null);

    public bool IsNode => ReferenceEquals(this, Node);

    public Origin? Origin => origin;

    public Credential? Credential => credential;

    public string Address => address;

    public (string Method, string Path)? Call => call;

    public CredentialKind Kind => credential?.Kind ?? (origin?.Certificate is null ? CredentialKind.None : CredentialKind.Certificate);

    /// <summary>What <see cref="Access"/> has found last.</summary>
    public Standing? Standing { get; set; }

    /// <summary>Null while authentication is off.</summary>
    public Grants? Grants => Standing?.Grants;

    /// <summary>Null if the user has no limits.</summary>
    public Usage? Usage => Standing?.Usage;
}

/// <summary>Who an identity is under one state of the rights.</summary>
/// <param name="Grants">Null while authentication is off.</param>
internal sealed record Standing(AccessState State, Grants? Grants, Usage? Usage);
