using System.Diagnostics;
using Google.Protobuf;
using RaftKv.Bench.Streams;
using RaftKv.Bench.Wire;
using RaftKv.Client;
using RaftKv.Contracts.Dialing;
using RaftKv.Contracts.Etcd;

namespace RaftKv.Bench;

/// <summary>Reads all keys of a load with one linearizable Range of etcd's API, as <c>etcdctl get --prefix</c> does.</summary>
/// <remarks>It uses HttpClient, whose cost for a request is small beside an answer of many megabytes. Not thread-safe.</remarks>
public sealed class PrefixReader : IDisposable
{
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(60);
    private readonly HttpMessageInvoker _http;
    private readonly MemoryStream _body = new();

    public PrefixReader()
        : this(new SocketsHttpHandler
        {
            UseProxy = false,
            InitialHttp2StreamWindowSize = GrpcConnection.LargestWindowBytes,
            ConnectCallback = Dialer.ConnectHttpAsync,
        })
    {
    }

    internal PrefixReader(HttpMessageHandler handler) => _http = new HttpMessageInvoker(handler);

    /// <summary>
    /// Returns the time from the request to the last byte of the answer. The answer is checked after that time. Throws
    /// <see cref="LoadException"/> unless it has every key of <paramref name="filled"/>, in order and with a value of the plan's length.
    /// </summary>
    public async Task<TimeSpan> ReadAsync(ClientEndpoint server, LoadPlan filled, CancellationToken cancellation)
    {
        using CancellationTokenSource limit = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        limit.CancelAfter(Patience);
        using HttpRequestMessage request = RequestTo(server);
        _body.SetLength(0);
        try
        {
            long start = Stopwatch.GetTimestamp();
            using HttpResponseMessage response = await _http.SendAsync(request, limit.Token);
            await response.Content.CopyToAsync(_body, limit.Token);
            TimeSpan elapsed = Stopwatch.GetElapsedTime(start);
            GrpcConnection.CheckStatus(response);
            CheckKeys(EtcdGrpc.RangeOf(EtcdGrpc.MessageIn(_body.GetBuffer().AsSpan(0, (int)_body.Length))), filled);
            return elapsed;
        }
        catch (Exception failure) when (failure is HttpRequestException or System.Net.Sockets.SocketException or IOException or WireException)
        {
            throw new LoadException($"reading by prefix at {server} failed: {failure.Message}");
        }
        catch (OperationCanceledException) when (!cancellation.IsCancellationRequested)
        {
            throw new LoadException($"reading by prefix at {server} failed: no answer within {Patience.TotalSeconds} s");
        }
    }

    public void Dispose()
    {
        _http.Dispose();
        _body.Dispose();
    }

    private static HttpRequestMessage RequestTo(ClientEndpoint server)
    {
        byte[] end = KeySpace.Prefix.ToArray();
        end[^1]++;
        RangeRequest range = new() { Key = ByteString.CopyFrom(KeySpace.Prefix), RangeEnd = ByteString.CopyFrom(end) };
        return GrpcConnection.RequestTo(server, EtcdGrpc.RangePath, range);
    }

    private static void CheckKeys(RangeResponse answer, LoadPlan filled)
    {
        if (answer.Kvs.Count != filled.Keys) throw new WireException($"the answer has {answer.Kvs.Count} keys of {filled.Keys}");
        Span<byte> key = stackalloc byte[KeySpace.KeyBytes];
        foreach ((int number, KeyValue row) in answer.Kvs.Index())
        {
            KeySpace.Write(key, number);
            if (!row.Key.Span.SequenceEqual(key) || row.Value.Length != filled.ValueBytes)
                throw new WireException($"row {number} is not what was written");
        }
    }
}
