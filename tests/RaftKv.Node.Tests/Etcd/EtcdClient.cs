using Google.Protobuf;
using Grpc.Core;
using Grpc.Net.Client;
using RaftKv.Contracts.Etcd;

namespace RaftKv.Node.Tests.Etcd;

/// <summary>Speaks etcd's API to one server. An answer is a text: the message, or the code and text of the error.</summary>
internal sealed class EtcdClient(Uri url) : IDisposable
{
    private static readonly JsonFormatter s_formatter = new(JsonFormatter.Settings.Default.WithPreserveProtoFieldNames(true));
    private readonly GrpcChannel _channel = GrpcChannel.ForAddress(url, new GrpcChannelOptions { MaxReceiveMessageSize = null, DisposeHttpClient = true });

    public static string Show(IMessage message) => s_formatter.Format(message);

    /// <summary>Sends one of the requests of the KV service.</summary>
    public async Task<string> CallAsync(IMessage request)
    {
        try
        {
            IMessage response = request switch
            {
                RangeRequest range => await CallAsync<RangeRequest, RangeResponse>("KV", "Range", range),
                PutRequest put => await CallAsync<PutRequest, PutResponse>("KV", "Put", put),
                DeleteRangeRequest delete => await CallAsync<DeleteRangeRequest, DeleteRangeResponse>("KV", "DeleteRange", delete),
                TxnRequest txn => await CallAsync<TxnRequest, TxnResponse>("KV", "Txn", txn),
                CompactionRequest compaction => await CallAsync<CompactionRequest, CompactionResponse>("KV", "Compact", compaction),
                _ => throw new ArgumentException($"no call takes a {request.GetType().Name}", nameof(request)),
            };
            Mask(response);
            return s_formatter.Format(response);
        }
        catch (RpcException error)
        {
            return $"{error.StatusCode}: {error.Status.Detail}";
        }
    }

    public async Task<TResponse> CallAsync<TRequest, TResponse>(string service, string method, TRequest request)
        where TRequest : class, IMessage<TRequest>, new()
        where TResponse : class, IMessage<TResponse>, new()
    {
        Method<TRequest, TResponse> called = new(MethodType.Unary, $"etcdserverpb.{service}", method, MarshallerOf<TRequest>(), MarshallerOf<TResponse>());
        using AsyncUnaryCall<TResponse> call = _channel.CreateCallInvoker().AsyncUnaryCall(called, null, new CallOptions(deadline: DateTime.UtcNow.AddSeconds(30)), request);
        return await call;
    }

    public async Task<List<TResponse>> StreamAsync<TRequest, TResponse>(string service, string method, TRequest request)
        where TRequest : class, IMessage<TRequest>, new()
        where TResponse : class, IMessage<TResponse>, new()
    {
        using AsyncServerStreamingCall<TResponse> call = Open<TRequest, TResponse>(service, method, request);
        List<TResponse> answers = [];
        await foreach (TResponse answer in call.ResponseStream.ReadAllAsync()) answers.Add(answer);
        return answers;
    }

    /// <summary>Begins a call, and leaves it to the caller to read its answers or to give it up.</summary>
    public AsyncServerStreamingCall<TResponse> Open<TRequest, TResponse>(string service, string method, TRequest request, TimeSpan? patience = null)
        where TRequest : class, IMessage<TRequest>, new()
        where TResponse : class, IMessage<TResponse>, new()
    {
        Method<TRequest, TResponse> called = new(MethodType.ServerStreaming, $"etcdserverpb.{service}", method, MarshallerOf<TRequest>(), MarshallerOf<TResponse>());
        CallOptions options = new(deadline: DateTime.UtcNow + (patience ?? TimeSpan.FromSeconds(30)));
        return _channel.CreateCallInvoker().AsyncServerStreamingCall(called, null, options, request);
    }

    public void Dispose() => _channel.Dispose();

    /// <summary>Ids and terms are each server's own.</summary>
    private static void Mask(IMessage response)
    {
        if (response.Descriptor.FindFieldByName("header")?.Accessor.GetValue(response) is ResponseHeader header) (header.ClusterId, header.MemberId, header.RaftTerm) = (0, 0, 0);
    }

    private static Marshaller<T> MarshallerOf<T>()
        where T : class, IMessage<T>, new() => Marshallers.Create(message => message.ToByteArray(), new MessageParser<T>(() => new T()).ParseFrom);
}
