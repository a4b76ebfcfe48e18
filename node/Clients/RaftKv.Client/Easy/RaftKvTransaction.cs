using System.Collections.Immutable;
using System.Diagnostics.CodeAnalysis;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using static RaftKv.Client.StoredJson;

namespace RaftKv.Client;

/// <summary>One try of <see cref="RaftKvEasyCalls.TransactAsync{T}"/>. Writes wait here until its end, and its reads see them. Thread-safe.</summary>
/// <remarks>
/// Every request compares the revisions of all keys read so far. So what a try has read was all true at one moment, that of its last request,
/// and the work never sees half of another transaction. A try that only reads needs no commit.
/// </remarks>
public sealed class RaftKvTransaction
{
    private readonly IRaftKvClient _client;
    private readonly CancellationToken _cancellation;
    private readonly Lock _lock = new();
    private readonly Dictionary<string, OperationResult> _read = [];
    private readonly Dictionary<string, Operation> _writes = [];

    /// <summary>The answer to the last request. A key of it counts as read only when the work asks for it.</summary>
    private Dictionary<string, OperationResult> _fetched = [];

    /// <summary>Reads take turns, because each must compare those before it.</summary>
    private Task _lastRead = Task.CompletedTask;

    /// <summary>The key whose read has found that an earlier one is out of date. This try is then lost, whatever the work catches.</summary>
    private volatile string? _conflictAt;
    private bool _hasEnded;

    private RaftKvTransaction(IRaftKvClient client, CancellationToken cancellation) => (_client, _cancellation) = (client, cancellation);

    /// <summary>Reads bytes. Null means that there is no such key.</summary>
    public Task<byte[]?> GetAsync(string key)
    {
        lock (_lock)
        {
            CheckIsOpen();
            if (_writes.TryGetValue(key, out Operation? own)) return Task.FromResult(own.Kind == OperationKind.Put ? own.Value.ToArray() : null);
            Task<byte[]?> read = ReadAfterAsync(_lastRead, key);
            _lastRead = read;
            return read;
        }
    }

    /// <summary>Reads a text. Null means that there is no such key.</summary>
    public async Task<string?> GetStringAsync(string key) => await GetAsync(key) is { } value ? RaftKvClient.TextOf(value) : null;

    /// <summary>Reads JSON. Null, or the default of a value type, means that there is no such key.</summary>
    public async Task<T?> GetJsonAsync<T>(string key, JsonTypeInfo<T> type) => Read(key, await GetAsync(key), type);

    /// <summary>Reads JSON. Null, or the default of a value type, means that there is no such key.</summary>
    [RequiresUnreferencedCode(NeedsReflection), RequiresDynamicCode(NeedsReflection)]
    public Task<T?> GetJsonAsync<T>(string key) => GetJsonAsync(key, TypeOf<T>());

    /// <summary>Stores bytes at the commit. The key lives for ever, unless it gets a ttl or a lease here.</summary>
    public void Put(string key, ReadOnlySpan<byte> value, TimeSpan? ttl = null, LeaseId? lease = null) =>
        Write(key, Operation.Put(RaftKvClient.BytesOf(key), value.ToArray(), ttl) with { Lease = lease });

    /// <summary>Stores a text at the commit. The key lives for ever, unless it gets a ttl or a lease here.</summary>
    public void PutString(string key, string value, TimeSpan? ttl = null, LeaseId? lease = null) => Put(key, RaftKvClient.BytesOf(value), ttl, lease);

    /// <summary>Stores JSON at the commit. The key lives for ever, unless it gets a ttl or a lease here.</summary>
    public void PutJson<T>(string key, T value, JsonTypeInfo<T> type, TimeSpan? ttl = null, LeaseId? lease = null) =>
        Put(key, JsonSerializer.SerializeToUtf8Bytes(value, type), ttl, lease);

    /// <summary>Stores JSON at the commit. The key lives for ever, unless it gets a ttl or a lease here.</summary>
    [RequiresUnreferencedCode(NeedsReflection), RequiresDynamicCode(NeedsReflection)]
    public void PutJson<T>(string key, T value, TimeSpan? ttl = null, LeaseId? lease = null) => PutJson(key, value, TypeOf<T>(), ttl, lease);

    /// <summary>Deletes a key at the commit.</summary>
    public void Remove(string key) => Write(key, Operation.Delete(key));

    internal static async Task<T> RunAsync<T>(IRaftKvClient client, Func<RaftKvTransaction, Task<T>> work, CancellationToken cancellation)
    {
        string[] wanted = [];
        for (int tries = 1; ; await Conflicts.BackOffAsync(tries++, cancellation))
        {
            RaftKvTransaction transaction = new(client, cancellation);
            await transaction.PrefetchAsync(wanted);
            if (await transaction.TryAsync(work) is (true, var result)) return result!;
            wanted = [.. transaction._read.Keys.Append(transaction._conflictAt).OfType<string>()];
        }
    }

    /// <summary>Gets the keys of the last try in one request. Otherwise a reader of many busy keys would seldom come to its end.</summary>
    private async Task PrefetchAsync(string[] keys)
    {
        try
        {
            if (keys.Length > 0) await TryFetchAsync(keys);
        }
        catch (RaftKvException tooMany) when (tooMany.Error.Status == 413)
        {
            // They do not fit into one answer, and are read one by one.
        }
    }

    private async Task<(bool IsCommitted, T? Result)> TryAsync<T>(Func<RaftKvTransaction, Task<T>> work)
    {
        T result;
        try
        {
            result = await work(this);
        }
        catch (Exception) when (_conflictAt is not null)
        {
            return default;
        }
        finally
        {
            lock (_lock) _hasEnded = true;
            await _lastRead.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        return (_conflictAt is null && (_writes.Count == 0 || (await SendAsync([.. _writes.Values])).Succeeded), result);
    }

    private async Task<byte[]?> ReadAfterAsync(Task before, string key)
    {
        await before.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (!_read.TryGetValue(key, out OperationResult? found))
        {
            if (_conflictAt is null && !_fetched.ContainsKey(key) && !await TryFetchAsync([key])) _conflictAt = key;
            if (_conflictAt is not null) throw new OperationCanceledException("a key that this transaction has read has changed, so it begins again");
            _read[key] = found = _fetched[key];
        }

        return found.Value?.ToArray();
    }

    private async Task<bool> TryFetchAsync(string[] keys)
    {
        TxnResult answer = await SendAsync([.. keys.Select(static key => Operation.Get(key))]);
        if (answer.Succeeded) _fetched = keys.Zip(answer.Items.Select(static item => item.EnsureSuccess())).ToDictionary();
        return answer.Succeeded;
    }

    private async Task<TxnResult> SendAsync(ImmutableArray<Operation> operations)
    {
        Txn txn = new([.. _read.Select(static read => Compare.RevisionIs(read.Key, read.Value.Revision))], operations, []);
        return (await _client.TxnAsync(txn, _cancellation)).EnsureSuccess();
    }

    private void Write(string key, Operation operation)
    {
        lock (_lock)
        {
            CheckIsOpen();
            _writes[key] = operation;
        }
    }

    private void CheckIsOpen()
    {
        if (_hasEnded) throw new InvalidOperationException("the transaction has ended: use it only inside the function that TransactAsync has called");
    }
}
