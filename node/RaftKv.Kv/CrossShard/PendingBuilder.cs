using System.Runtime.CompilerServices;

namespace RaftKv.Kv;

/// <summary>Lets an async method return a <see cref="Pending{T}"/>. Only the compiler calls it.</summary>
internal sealed class PendingBuilder<T>
{
    private Action? _moveNext;

    public Pending<T> Task { get; } = new();

    public static PendingBuilder<T> Create() => new();

    /// <summary>Starts the async method. Its state machine is boxed first, so that every continuation resumes the same copy.</summary>
    public void Start<TMachine>(ref TMachine machine)
        where TMachine : IAsyncStateMachine
    {
        _moveNext = ((IAsyncStateMachine)machine).MoveNext;
        _moveNext();
    }

    public void SetStateMachine(IAsyncStateMachine machine) => _moveNext = machine.MoveNext;

    public void SetResult(T result) => Task.Complete(result);

    public void SetException(Exception exception) => Task.Fail(exception);

    public void AwaitOnCompleted<TAwaiter, TMachine>(ref TAwaiter awaiter, ref TMachine _)
        where TAwaiter : INotifyCompletion => awaiter.OnCompleted(_moveNext!);

    public void AwaitUnsafeOnCompleted<TAwaiter, TMachine>(ref TAwaiter awaiter, ref TMachine _)
        where TAwaiter : INotifyCompletion => awaiter.OnCompleted(_moveNext!);
}

/// <summary>Lets an async method return a <see cref="Pending"/>. The compiler requires a separate builder for that.</summary>
internal sealed class PendingBuilder
{
    private Action? _moveNext;

    public Pending Task { get; } = new();

    public static PendingBuilder Create() => new();

    public void Start<TMachine>(ref TMachine machine)
        where TMachine : IAsyncStateMachine
    {
        _moveNext = ((IAsyncStateMachine)machine).MoveNext;
        _moveNext();
    }

    public void SetStateMachine(IAsyncStateMachine machine) => _moveNext = machine.MoveNext;

    public void SetResult() => Task.Complete();

    public void SetException(Exception exception) => Task.Fail(exception);

    public void AwaitOnCompleted<TAwaiter, TMachine>(ref TAwaiter awaiter, ref TMachine _)
        where TAwaiter : INotifyCompletion => awaiter.OnCompleted(_moveNext!);

    public void AwaitUnsafeOnCompleted<TAwaiter, TMachine>(ref TAwaiter awaiter, ref TMachine _)
        where TAwaiter : INotifyCompletion => awaiter.OnCompleted(_moveNext!);
}
