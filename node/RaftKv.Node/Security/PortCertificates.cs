using System.Formats.Asn1;
using System.Net.Security;
using System.Security.Cryptography;
using RaftKv.Contracts.Tls;
using RaftKv.Node.Options;

namespace RaftKv.Node.Security;

/// <summary>The three files of a port as they were read together, and what they hold. Immutable.</summary>
internal sealed class PortCertificates
{
    private readonly (PemFile? Authorities, PemFile Certificate, PemFile Key) _files;

    private PortCertificates((PemFile? Authorities, PemFile Certificate, PemFile Key) files, string? node)
    {
        _files = files;
        Authorities = new TrustedAuthorities(files.Authorities?.Certificates() ?? [], "the node's trusted CAs");
        Context = files.Certificate.WithKey(files.Key);
        Own = node is null ? ShownCertificate.Of(Context.TargetCertificate) : Authorities.Judge(Context);
        string? fault = Own.Refusal ?? Own.RefusalAt(DateTimeOffset.UtcNow)
            ?? (node is null || Own.Nodes.Contains(node) ? null : $"{Own.Title} lacks the URI {ShownCertificate.NodeUri}{node} among its alternative names");
        if (fault is not null) throw new CertificateException($"{files.Certificate.Path}: {fault}");
    }

    public TrustedAuthorities Authorities { get; }

    public SslStreamCertificateContext Context { get; }

    public ShownCertificate Own { get; }

    /// <summary>Returns <paramref name="known"/> if no file has changed. Throws <see cref="CertificateException"/>.</summary>
    /// <param name="node">For the peer port: the certificate must be this node's, and of a trusted CA.</param>
    public static PortCertificates Read(TlsFiles paths, string? node, PortCertificates? known = null)
    {
        var files = (paths.Authorities is null ? null : PemFile.Read(paths.Authorities), PemFile.Read(paths.Certificate), PemFile.Read(paths.Key));
        try
        {
            return known is not null && known._files == files ? known : new PortCertificates(files, node);
        }
        catch (Exception malformed) when (malformed is CryptographicException or AsnContentException)
        {
            throw new CertificateException($"{paths.Certificate}, or a CA of it, is malformed: {malformed.Message.TrimEnd('.')}");
        }
    }
}
