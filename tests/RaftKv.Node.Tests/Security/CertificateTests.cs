using System.Net;
using System.Net.Sockets;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using RaftKv.Contracts.Tls;
using RaftKv.Node.Options;
using RaftKv.Node.Security;

namespace RaftKv.Node.Tests.Security;

/// <summary>Files as others make them, and what is believed of them.</summary>
public sealed class CertificateTests : IDisposable
{
    private const string OfNode = "subjectAltName=DNS:kv.example,URI:urn:raftkv:node:n1,IP:10.0.0.1,URI:urn:raftkv:node:N2";

    private const string NoKeyId = "authorityKeyIdentifier=none";

    private readonly OpenSsl _ssl = new();

    public CertificateTests()
    {
        _ssl.Make("root", null, "/CN=Root", OpenSsl.Authority);
        _ssl.Make("middle", "root", "/CN=Middle", OpenSsl.Authority);
    }

    public void Dispose() => _ssl.Dispose();

    [Theory]
    [InlineData("genrsa -traditional -out leaf.key 2048", "BEGIN RSA PRIVATE KEY")]
    [InlineData("genpkey -algorithm RSA -out leaf.key", "BEGIN PRIVATE KEY")]
    [InlineData("ecparam -genkey -name secp384r1 -out leaf.key", "BEGIN EC PARAMETERS")]
    [InlineData("genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out leaf.key", "BEGIN PRIVATE KEY")]
    public void A_chain_with_an_intermediate_is_read_with_each_form_of_key(string command, string form)
    {
        _ssl.Run(command.Split(' '));
        _ssl.Make("leaf", "middle", "/O=Shop/CN=kv", OfNode);
        Assert.Contains(form, File.ReadAllText(_ssl["leaf.key"]), StringComparison.Ordinal);
        PortCertificates read = PortCertificates.Read(new(_ssl["root.crt"], _ssl.Join("leaf.crt", "middle.crt"), _ssl["leaf.key"]), "n1");
        Assert.Equal(("kv", "n1 N2"), (read.Own.CommonName, string.Join(' ', read.Own.Nodes)));
    }

    [Fact]
    public void Files_are_taken_as_people_save_them()
    {
        _ssl.Make("leaf", "middle", "/CN=kv", OfNode);
        (string leaf, string middle, string key) = (
            File.ReadAllText(_ssl["leaf.crt"]),
            File.ReadAllText(_ssl["middle.crt"]),
            File.ReadAllText(_ssl["leaf.key"])
        );
        (string Text, Encoding Encoding)[] variants =
        [
            ((leaf + middle + key).ReplaceLineEndings("\r\n"), Encoding.UTF8),
            (leaf + middle + key, Encoding.Unicode),
            (key.TrimEnd() + leaf.TrimEnd() + middle.TrimEnd(), Encoding.ASCII),
            ($"subject=CN = kv\n{leaf}\n# the intermediate\n{middle}\n\n{key}", Encoding.ASCII),
        ];
        foreach (var (text, encoding) in variants)
        {
            File.WriteAllText(_ssl["all.pem"], text, encoding);
            Assert.Equal("kv", PortCertificates.Read(new(_ssl["root.crt"], _ssl["all.pem"], _ssl["all.pem"]), "n1").Own.CommonName);
        }
    }

    [Fact]
    public void An_unusable_file_is_named_with_the_cause()
    {
        _ssl.Make("leaf", "root", "/CN=kv", OfNode);
        _ssl.Run("pkey", "-in", "leaf.key", "-aes128", "-passout", "pass:secret", "-out", "locked.key");
        _ssl.Run("x509", "-in", "leaf.crt", "-outform", "der", "-out", "leaf.der");
        _ssl.Run("genpkey", "-algorithm", "ed25519", "-out", "edwards.key");
        _ssl.Make("edwards", "root", "/CN=kv", OfNode);
        File.WriteAllText(_ssl["cut.crt"], File.ReadAllText(_ssl["root.crt"]) + File.ReadAllText(_ssl["middle.crt"])[..200]);
        (string Authorities, string Certificate, string Key, string Node, string Complaint)[] cases =
        [
            ("none.crt", "leaf.crt", "leaf.key", "n1", "none.crt: there is no such file"),
            ("root.crt", ".", "leaf.key", "n1", ".: it is a directory"),
            ("cut.crt", "leaf.crt", "leaf.key", "n1", "cut.crt holds a certificate that is damaged or cut off"),
            ("root.crt", "leaf.der", "leaf.key", "n1", "leaf.der holds no certificate in PEM form"),
            ("root.crt", "leaf.crt", "leaf.crt", "n1", "leaf.crt holds no private key"),
            ("root.crt", "leaf.crt", "middle.key", "n1", "middle.key is not the key of the first certificate in"),
            ("root.crt", "leaf.crt", "locked.key", "n1", "locked.key is locked with a passphrase"),
            ("root.crt", "edwards.crt", "edwards.key", "n1", "edwards.crt is for a key that is neither RSA nor ECDSA"),
            ("middle.crt", "leaf.crt", "leaf.key", "n1", "leaf.crt: the certificate 'kv' is from the CA 'CN=Root', which is not in"),
            ("root.crt", "leaf.crt", "leaf.key", "n2", "leaf.crt: the certificate 'kv' lacks the URI urn:raftkv:node:n2"),
        ];
        Assert.All(cases, one =>
            Assert.Contains(
                one.Complaint,
                Assert
                    .Throws<CertificateException>(() =>
                        PortCertificates.Read(new TlsFiles(_ssl[one.Authorities], _ssl[one.Certificate], _ssl[one.Key]), one.Node)
                    )
                    .Message,
                StringComparison.Ordinal
            )
        );
    }

    /// <summary>The framework finds no root here. It must check the signatures below the intermediate all the same.</summary>
    [Fact]
    public void A_trusted_intermediate_vouches_only_for_what_it_has_signed()
    {
        const string NoKeyIds = "authorityKeyIdentifier=none";
        _ssl.Make("leaf", "middle", "/CN=root");
        _ssl.Make("twin", null, "/CN=Middle", OpenSsl.Authority);
        _ssl.Make("forged", "twin", "/CN=root", NoKeyIds);
        _ssl.Make("sibling", "root", "/CN=root");
        Assert.Null(Judge("middle.crt", "leaf.crt").Refusal);
        Assert.Contains("is not signed by the CA that it names", Judge("middle.crt", "forged.crt").Refusal, StringComparison.Ordinal);
        Assert.NotNull(Judge("middle.crt", "forged.crt", "middle.crt", "twin.crt").Refusal);
        Assert.NotNull(Judge("middle.crt", "sibling.crt", "middle.crt", "root.crt").Refusal);
    }

    [Theory]
    [InlineData("basicConstraints=CA:FALSE", "root.crt")]
    [InlineData("basicConstraints=CA:FALSE", "middle.crt")]
    [InlineData("keyUsage=digitalSignature", "middle.crt")]
    public void A_users_certificate_cannot_sign_another(string extension, string trusted)
    {
        _ssl.Make("alice", "middle", "/CN=alice", extension);
        _ssl.Make("made", "alice", "/CN=root");
        Assert.Null(Judge(trusted, "alice.crt", "middle.crt").Refusal);
        Assert.NotNull(Judge(trusted, "made.crt", "alice.crt", "middle.crt").Refusal);
    }

    [Theory]
    [InlineData("/O=root/OU=root/emailAddress=root", "")]
    [InlineData("/CN=first/O=x/CN=last", "last")]
    [InlineData("/CN=Users/CN=a+UID=7", "a")]
    [InlineData("/CN=a/O=x+UID=7", "a")]
    public void Only_the_last_common_name_names_a_user(string subject, string user)
    {
        _ssl.Make("leaf", "root", subject);
        Assert.Equal(user, Judge("root.crt", "leaf.crt").CommonName);
    }

    [Fact]
    public void Nothing_is_fetched_from_where_a_certificate_points()
    {
        using TcpListener bait = new(IPAddress.Loopback, 0);
        bait.Start();
        string url = $"URI:http://{bait.LocalEndpoint}/";
        _ssl.Make("leaf", "middle", "/CN=alice", $"authorityInfoAccess=caIssuers;{url},OCSP;{url}", $"crlDistributionPoints={url}");
        Assert.NotNull(Judge("root.crt", "leaf.crt").Refusal);
        Assert.False(bait.Pending());
    }

    [Theory]
    [InlineData("", "anyExtendedKeyUsage", true)]
    [InlineData("extendedKeyUsage=anyExtendedKeyUsage", "clientAuth", true)]
    [InlineData("extendedKeyUsage=anyExtendedKeyUsage", "serverAuth", false)]
    [InlineData("extendedKeyUsage=serverAuth", "anyExtendedKeyUsage", false)]
    [InlineData("keyUsage=digitalSignature", "anyExtendedKeyUsage", false)]
    public void Any_usage_includes_clients_but_lifts_no_restriction_of_another_certificate(string ofIssuer, string usage, bool isAccepted)
    {
        _ssl.Make("middle", "root", "/CN=Middle", OpenSsl.Authority, ofIssuer);
        _ssl.Make("leaf", "middle", "/CN=alice", $"extendedKeyUsage={usage}");
        Assert.Equal(isAccepted, Judge("root.crt", "leaf.crt", "middle.crt").Refusal is null);
    }

    [Theory]
    [InlineData(false, "-sha1", "SHA-1")]
    [InlineData(true, "-sha1", "SHA-1")]
    [InlineData(true, "-md5", "MD5")]
    [InlineData(true, "-sha1 -sigopt rsa_padding_mode:pss", "SHA-1")]
    [InlineData(true, "-sha256 -sigopt rsa_padding_mode:pss", null)]
    public void A_weak_signature_is_refused_anywhere_below_the_trusted_CA(bool isRsa, string signing, string? hash)
    {
        if (isRsa)
            _ssl.Run("genrsa", "-out", "old.key", "2048");
        _ssl.Make("leaf", "middle", "/CN=alice");
        _ssl.Signing = signing;
        _ssl.Make("old", null, "/CN=Old", OpenSsl.Authority);
        _ssl.Make("middle", "old", "/CN=Middle", OpenSsl.Authority);
        string? refusal = hash is null ? null : $"the certificate 'Middle' is signed with {hash}";
        Assert.Equal(refusal, Judge("old.crt", "middle.crt").Refusal?.Split(';')[0]);
        Assert.Equal(refusal, Judge("old.crt", "leaf.crt", "middle.crt").Refusal?.Split(';')[0]);
        Assert.Null(Judge("middle.crt", "leaf.crt").Refusal);
    }

    /// <summary>Whether OpenSSL serves 1024 bits depends on the machine, but its default level never serves 512.</summary>
    [Fact]
    public void A_certificate_that_OpenSSL_will_not_serve_is_unusable()
    {
        _ssl.Run("genrsa", "-out", "leaf.key", "512");
        _ssl.Make("leaf", "root", "/CN=kv");
        var refusal = Assert.Throws<CertificateException>(() => PortCertificates.Read(new(null, _ssl["leaf.crt"], _ssl["leaf.key"]), null));
        Assert.Contains("leaf.crt: OpenSSL cannot serve the certificate 'kv'", refusal.Message, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(null)]
    [InlineData("n1")]
    public void A_CA_that_is_about_to_expire_is_named_unless_its_renewal_is_trusted_too(string? node)
    {
        _ssl.Signing = "-days 3650";
        _ssl.Make("leaf", "middle", "/CN=kv", OfNode);
        File.Copy(_ssl["root.key"], _ssl["renewed.key"]);
        _ssl.Make("renewed", null, "/CN=Root", OpenSsl.Authority);
        string chain = _ssl.Join("leaf.crt", "middle.crt"),
            middle = $"the certificate 'Middle', a CA in {chain},";
        Assert.Empty(WarningsAfter(hours: 40, _ssl["root.crt"]));
        Assert.Equal([middle, $"the certificate 'Root', a CA in {_ssl["root.crt"]},"], WarningsAfter(hours: 46, _ssl["root.crt"]));
        Assert.Equal([middle], WarningsAfter(hours: 46, _ssl.Join("root.crt", "renewed.crt")));

        IEnumerable<string> WarningsAfter(int hours, string trusted) =>
            PortCertificates
                .Read(new(trusted, chain, _ssl["leaf.key"]), node)
                .ExpiryWarnings(DateTimeOffset.UtcNow.AddHours(hours))
                .Select(text => text.Split(" expires on ")[0])
                .Order(StringComparer.Ordinal);
    }

    [Theory]
    [InlineData(null)]
    [InlineData("root")]
    public void Each_CA_of_one_name_is_tried_with_every_check(string? parent)
    {
        foreach (string name in (string[])["old", "new", "foreign"])
            _ssl.Make(name, parent, "/CN=Twin", OpenSsl.Authority);
        _ssl.Make("plain", parent, "/CN=Twin", "basicConstraints=CA:FALSE");
        _ssl.Make("narrow", parent, "/CN=Twin", OpenSsl.Authority, "nameConstraints=critical,permitted;DNS:other.example");
        string bundle = _ssl.Join("new.crt", "plain.crt", "narrow.crt", "old.crt");
        foreach (string issuer in (string[])["new", "old"])
        {
            ShownCertificate shown = Issue(issuer);
            string keyId = ShownCertificate.KeyIdOf(PemFile.Read(_ssl[$"{issuer}.crt"]).Certificates()[0]);
            Assert.Equal((null, keyId), (shown.Refusal, shown.AuthorityKeyId));
            Assert.Equal(keyId, PortCertificates.Read(new(bundle, _ssl["leaf.crt"], _ssl["leaf.key"]), "n1").Own.AuthorityKeyId);
        }

        Assert.Contains("is not signed by", Issue("foreign").Refusal, StringComparison.Ordinal);
        Assert.NotNull(Judge(bundle, "leaf.crt", "foreign.crt").Refusal);
        Assert.Contains("Constraints", Issue("plain").Refusal, StringComparison.Ordinal);
        Assert.Contains("NameConstraint", Issue("narrow").Refusal, StringComparison.Ordinal);
        Assert.Contains("key usage", Issue("old", "extendedKeyUsage=serverAuth").Refusal, StringComparison.Ordinal);
        _ssl.Signing = "-days 2 -sha1";
        Assert.Contains("SHA-1", Issue("old").Refusal, StringComparison.Ordinal);
        _ssl.Signing = "-days -1";
        Assert.Contains("has expired", Issue("old").Refusal, StringComparison.Ordinal);

        ShownCertificate Issue(string issuer, params string[] extensions)
        {
            _ssl.Make("leaf", issuer, "/CN=kv", [OfNode, NoKeyId, .. extensions]);
            return Judge(bundle, "leaf.crt");
        }
    }

    [Fact]
    public void The_expired_copy_of_a_CA_neither_hides_a_valid_chain_nor_makes_one()
    {
        (string Trusted, string Sent, bool IsAccepted)[] cases =
        [
            ("root old-middle", "middle", true),
            ("old-middle root", "old-middle middle", true),
            ("root", "old-middle middle", true),
            ("old-middle middle", "", true),
            ("middle old-middle", "old-middle", true),
            ("old-root root", "middle old-root", true),
            ("old-root old-middle root", "middle", true),
            ("old-root other", "middle crossed-root", true),
            ("middle", "new-middle", true),
            ("old-middle middle", "new-middle root", true),
            ("middle", "old-middle root", true),
            ("root old-middle", "", false),
            ("root old-middle", "old-middle", false),
            ("old-middle", "middle root", false),
            ("old-root", "middle root", false),
        ];
        _ssl.Make("leaf", "middle", "/CN=kv", OfNode);
        _ssl.Make("other", null, "/CN=Other", OpenSsl.Authority);
        Reissue("root", "crossed-root", "other", "-days 2", OpenSsl.Authority);
        Reissue("middle", "new-middle", "root", "-days 3", OpenSsl.Authority);
        Reissue("root", "old-root", null, "-days -1", OpenSsl.Authority);
        Reissue("middle", "old-middle", "root", "-days -1", OpenSsl.Authority);
        Assert.All(cases, one =>
        {
            (string bundle, string[] chain) = (_ssl.Join(FilesOf(one.Trusted)), FilesOf($"leaf {one.Sent}"));
            string expected = one.IsAccepted ? "^$" : "has expired|is not in";
            Assert.Matches(expected, Judge(bundle, chain).Refusal ?? "");
            TlsFiles own = new(bundle, _ssl.Join(chain), _ssl["leaf.key"]);
            Assert.Matches(expected, Record.Exception(() => PortCertificates.Read(own, "n1"))?.Message ?? "");
        });

        static string[] FilesOf(string names) => [.. names.Trim().Split(' ').Select(name => $"{name}.crt")];
    }

    [Fact]
    public void The_renewal_of_an_expired_CA_gets_every_check()
    {
        _ssl.Make("leaf", "middle", "/CN=kv", OfNode);
        _ssl.Make("short", null, "/CN=Short", $"{OpenSsl.Authority},pathlen:0");
        _ssl.Make("twin", null, "/CN=Root", OpenSsl.Authority);
        Reissue("middle", "old", "root", "-days -1", OpenSsl.Authority);
        Assert.Null(RefusalOf("root", "-days 2", OpenSsl.Authority));
        Assert.NotNull(RefusalOf("twin", "-days 2", OpenSsl.Authority, NoKeyId));
        Assert.NotNull(RefusalOf("root", "-days 2 -sha1", OpenSsl.Authority));
        Assert.NotNull(RefusalOf("root", "-days 2", "basicConstraints=CA:FALSE"));
        Assert.NotNull(RefusalOf("short", "-days 2", OpenSsl.Authority));
        Assert.NotNull(RefusalOf("root", "-days 2", OpenSsl.Authority, "keyUsage=digitalSignature"));
        Assert.NotNull(RefusalOf("root", "-days 2", OpenSsl.Authority, "extendedKeyUsage=serverAuth"));
        Assert.NotNull(RefusalOf("root", "-days 2", OpenSsl.Authority, "nameConstraints=critical,permitted;DNS:other.example"));

        string? RefusalOf(string issuer, string signing, params string[] extensions)
        {
            Reissue("middle", "new", issuer, signing, extensions);
            return Judge(_ssl.Join("root.crt", "short.crt", "old.crt"), "leaf.crt", "new.crt").Refusal;
        }
    }

    [Fact]
    public void A_certificate_with_the_subject_of_its_CA_needs_a_key_identifier()
    {
        _ssl.Make("leaf", "root", "/CN=Root", NoKeyId);
        Assert.Contains("no authority key identifier", Judge("root.crt", "leaf.crt").Refusal, StringComparison.Ordinal);
        _ssl.Make("leaf", "root", "/CN=Root", "authorityKeyIdentifier=keyid:always");
        Assert.Null(Judge("root.crt", "leaf.crt").Refusal);
    }

    /// <summary>Makes another certificate with the key and the subject of a CA.</summary>
    private void Reissue(string original, string name, string? issuer, string signing, params string[] extensions)
    {
        File.Copy(_ssl[$"{original}.key"], _ssl[$"{name}.key"], overwrite: true);
        _ssl.Signing = signing;
        _ssl.Make(name, issuer, $"/{PemFile.Read(_ssl[$"{original}.crt"]).Certificates()[0].Subject}", extensions);
    }

    /// <summary>Judges a chain as the client port does.</summary>
    private ShownCertificate Judge(string trusted, params string[] shown)
    {
        const string ClientAuthentication = "1.3.6.1.5.5.7.3.2";
        PortCertificates port = PortCertificates.Read(new(_ssl[trusted], _ssl["root.crt"], _ssl["root.key"]), node: null);
        X509Certificate2Collection all = PemFile.Read(_ssl.Join(shown)).Certificates();
        using X509Chain chain = new() { ChainPolicy = port.Authorities.NewPolicy() };
        chain.ChainPolicy.ApplicationPolicy.Add(new(ClientAuthentication));
        chain.ChainPolicy.ExtraStore.AddRange(all);
        chain.Build(all[0]);
        return port.Judge(chain, checksUsage: true);
    }
}
