using RaftKv.Contracts.Tls;

namespace RaftKv.Node.Options;

/// <summary>The paths of a port's certificates.</summary>
/// <param name="Authorities">Null: no certificate of the other side is believed.</param>
internal sealed record TlsFiles(string? Authorities, string Certificate, string Key)
{
    /// <summary>Whether the other side's certificate may be signed with MD5 or SHA-1.</summary>
    public bool AllowsWeakSignatures { get; init; }

    public static TlsFiles In(string directory) =>
        new(Path.Combine(directory, PemFile.AuthorityName), Path.Combine(directory, PemFile.CertificateName), Path.Combine(directory, PemFile.KeyName));
}

/// <summary>What --allow-insecure names.</summary>
[Flags]
internal enum Insecure
{
    None = 0,
    PlainClients = 1,
    PlainPeers = 2,
    Anonymous = 4,
    EmptyPasswords = 8,
    WeakSignatures = 16,
}
