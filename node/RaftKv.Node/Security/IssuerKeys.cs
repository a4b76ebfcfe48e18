using Microsoft.IdentityModel.Protocols;
using Microsoft.IdentityModel.Protocols.OpenIdConnect;
using Microsoft.IdentityModel.Tokens;
using RaftKv.Contracts;
using RaftKv.Controller;

namespace RaftKv.Node.Security;

/// <summary>The public keys of the OIDC issuer, found by its discovery document. It asks only when a token needs them. Any thread.</summary>
/// <param name="pause">Between two questions to the issuer, however many tokens name an unknown key.</param>
internal sealed class IssuerKeys(TimeSpan pause)
{
    private const int MaxDocumentBytes = Limits.Mebi;

    /// <summary>In pauses. After so long the issuer is asked again, because it may have withdrawn a key.</summary>
    private const int FreshPauses = 60;
    private static readonly TimeSpan s_timeout = TimeSpan.FromSeconds(4);

    private readonly Lock _lock = new();
    private Task<Fetched>? _fetch;
    private volatile Fetched? _last;

    /// <summary>Throws <see cref="AccessRefusedException"/> if no key is known. Known ones stay while the issuer is away.</summary>
    public async Task<ICollection<SecurityKey>> GetAsync(string issuer, string keyId)
    {
        Fetched? known = _last?.Issuer == issuer ? _last : null;
        bool hasKey = known is not null && known.Keys.Any(key => keyId.Length == 0 || key.KeyId == keyId);
        if (known is null || known.Age > (hasKey ? FreshPauses : 1) * pause)
        {
            Task<Fetched> fetch;
            lock (_lock) fetch = _fetch is { IsCompleted: false } ? _fetch : _fetch = Task.Run(() => FetchAsync(issuer, known?.Keys ?? []));
            if (!hasKey) known = await fetch;
        }

        return known is { Keys.Count: > 0 } && known.Issuer == issuer
            ? known.Keys
            : throw new AccessRefusedException(ErrorCode.Unauthenticated, AccessRefusal.BadToken, "this node has no keys of the token's issuer; see its alarms");
    }

    /// <summary>A source of <see cref="SecurityAlarms"/>.</summary>
    public IEnumerable<SecurityAlarm> Look(string? issuer) => _last is { Failure: { } failure } last && last.Issuer == issuer
        ? [new SecurityAlarm(SecurityAlarm.IssuerAway, $"the keys of the OIDC issuer {issuer} cannot be read: {failure}")]
        : [];

    private async Task<Fetched> FetchAsync(string issuer, ICollection<SecurityKey> old)
    {
        try
        {
            using CancellationTokenSource late = new(s_timeout);
            using HttpClient client = new(new SocketsHttpHandler { AllowAutoRedirect = false }) { MaxResponseContentBufferSize = MaxDocumentBytes };
            HttpDocumentRetriever documents = new(client) { RequireHttps = issuer.StartsWith(Uri.UriSchemeHttps, StringComparison.OrdinalIgnoreCase) };
            OpenIdConnectConfiguration found =
                await OpenIdConnectConfigurationRetriever.GetAsync($"{issuer.TrimEnd('/')}/.well-known/openid-configuration", documents, late.Token);
            return _last = found.Issuer != issuer ? new(issuer, old, "its discovery document names another issuer")
                : new(issuer, found.SigningKeys, found.SigningKeys.Count == 0 ? "it has none" : null);
        }
        catch (Exception failure) when (failure is not OutOfMemoryException)
        {
            Exception cause = failure.GetBaseException();
            string why = cause.Data[HttpDocumentRetriever.StatusCode] is System.Net.HttpStatusCode status ? $"it answers with status {(int)status}"
                : cause.Message.StartsWith("IDX", StringComparison.Ordinal) ? "its documents are malformed, or name a URL without https://" : cause.Message;
            return _last = new Fetched(issuer, old, Contracts.Tls.ShownCertificate.Printable(why));
        }
    }

    private sealed record Fetched(string Issuer, ICollection<SecurityKey> Keys, string? Failure)
    {
        private readonly long _at = Environment.TickCount64;

        public TimeSpan Age => TimeSpan.FromMilliseconds(Environment.TickCount64 - _at);
    }
}
