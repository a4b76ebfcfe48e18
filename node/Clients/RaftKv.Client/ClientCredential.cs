using System.Text;

namespace RaftKv.Client;

/// <summary>A password or tokens, which say who a client is. Thread-safe; clients may share one. Nothing here shows the secret.</summary>
/// <remarks>It counts before the certificate of <see cref="ClientTls"/>. An endpoint without TLS gets it as plain text.</remarks>
public sealed class ClientCredential
{
    private const string BadToken = "is empty, or has a character that is no visible ASCII";

    private readonly string _title;
    private readonly Func<CancellationToken, Task<string>>? _getToken;
    private readonly Lock _lock = new();

    /// <summary>Null when the callback has to be asked. It never faults.</summary>
    private Task<Proof>? _current;
    private volatile bool _isRefused;

    private ClientCredential(string title, string header) => (_title, _current) = (title, Task.FromResult(new Proof(header)));

    private ClientCredential(Func<CancellationToken, Task<string>> getToken) => (_title, _getToken) = ("tokens from a callback", getToken);

    internal bool CanRenew => _getToken is not null;

    /// <summary>It cannot be renewed, and the last node that has judged it has refused it. Work in the background stops showing it.</summary>
    internal bool IsWrong => _isRefused && !CanRenew;

    /// <summary>The password goes with each request. A node checks it once for a connection.</summary>
    public static ClientCredential FromPassword(string user, string password)
    {
        ArgumentException.ThrowIfNullOrEmpty(user);
        ArgumentException.ThrowIfNullOrEmpty(password);
        if (user.Contains(':', StringComparison.Ordinal)) throw new ArgumentException("a name with a colon needs a token", nameof(user));
        return new($"the password of {user}", "Basic " + Convert.ToBase64String(Encoding.UTF8.GetBytes($"{user}:{password}")));
    }

    /// <summary>One token, of the cluster or of its OIDC issuer. When it expires, requests fail.</summary>
    public static ClientCredential FromToken(string token) =>
        new("a token", BearerOf(token) ?? throw new ArgumentException($"the token {BadToken}", nameof(token)));

    /// <param name="getToken">
    /// Called before the first request, and again after a node has refused its token. Requests share one call, which has the client's
    /// timeout. If it throws, they fail with the code <c>no-credential</c>.
    /// </param>
    public static ClientCredential FromTokens(Func<CancellationToken, Task<string>> getToken)
    {
        ArgumentNullException.ThrowIfNull(getToken);
        return new(getToken);
    }

    /// <summary>Describes the credential without revealing its secret.</summary>
    public override string ToString() => _title;

    internal Task<Proof> GetAsync(TimeSpan timeout, TimeProvider time)
    {
        lock (_lock)
        {
            if (_current is null or { IsCompleted: true, Result.Header: null }) _current = Task.Run(() => AskAsync(timeout, time));
            return _current;
        }
    }

    /// <summary>Of many requests that were refused with one token, only the first makes the callback run.</summary>
    internal void OnRefused(Proof proof)
    {
        _isRefused = true;
        lock (_lock)
        {
            if (CanRenew && _current is { IsCompleted: true } && _current.Result == proof) _current = null;
        }
    }

    internal void OnAccepted() => _isRefused = false;

    private static string? BearerOf(string? token) =>
        token?.Trim() is { Length: > 0 } text && !text.AsSpan().ContainsAnyExceptInRange('!', '~') ? "Bearer " + text : null;

    private async Task<Proof> AskAsync(TimeSpan timeout, TimeProvider time)
    {
        using CancellationTokenSource patience = new(timeout, time);
        try
        {
            string? header = BearerOf(await Task.Run(() => _getToken!(patience.Token)).WaitAsync(patience.Token));
            return new Proof(header, header is null ? $"the callback's token {BadToken}" : null);
        }
        catch (Exception failure) when (failure is not OutOfMemoryException)
        {
            // Its message may quote a secret.
            return patience.IsCancellationRequested ? Proof.Late : new Proof(null, $"the token callback has thrown {failure.GetType().Name}");
        }
    }
}

/// <summary>The header Authorization, or why there is none. It is no record, so that it prints nothing and is compared by reference.</summary>
internal sealed class Proof(string? header, string? failure = null)
{
    public static readonly Proof Late = new(null, "the token callback has not answered in time");

    public string? Header => header;

    public string? Failure => failure;

    public void AddTo(HttpRequestMessage request) => request.Headers.TryAddWithoutValidation("Authorization", header);
}
