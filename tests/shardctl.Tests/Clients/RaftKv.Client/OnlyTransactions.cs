using System.Reflection;
using RaftKv.Client;

namespace RaftKv.Shardctl.Tests.Clients;

/// <summary>A user's own implementation of the interface, with the only method that a transaction of release 1.2 called.</summary>
public class OnlyTransactions : DispatchProxy
{
    private IRaftKvClient? _inner;

    internal static IRaftKvClient Of(IRaftKvClient inner)
    {
        IRaftKvClient proxy = Create<IRaftKvClient, OnlyTransactions>();
        ((OnlyTransactions)proxy)._inner = inner;
        return proxy;
    }

    protected override object? Invoke(MethodInfo? targetMethod, object?[]? args) =>
        targetMethod!.Name == nameof(IRaftKvClient.TxnAsync) ? targetMethod.Invoke(_inner, args) : throw new NotSupportedException();
}
