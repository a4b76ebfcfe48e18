using System.Runtime.CompilerServices;
using System.Runtime.ExceptionServices;

namespace RaftKv.Kv;

/// <summary>
/// What a plan awaits. Unlike a task it knows no threads: whoever completes it runs its continuations at once, in order. So plans read top
/// to bottom, and stay deterministic.
/// </summary>
/// <remarks>It carries only a <see cref="PlanFailedException"/>. Any other exception is a fault, and leaves through whoever runs the plan.</remarks>
[AsyncMethodBuilder(typeof(PendingBuilder<>))]
internal sealed class Pending<T> : INotifyCompletion
{
    private Action? _continuations;
    private PlanFailedException? _failure;
    private T _result = default!;

    public bool IsCompleted { get; private set; }

    public Pending<T> GetAwaiter() => this;

    public T GetResult() => _failure is null ? _result : throw _failure;

    public void OnCompleted(Action continuation) => _continuations += continuation;

    /// <summary>Only the first call counts.</summary>
    public void Complete(T result, PlanFailedException? failure = null)
    {
        if (IsCompleted) return;
        (IsCompleted, _result, _failure, Action? continuations, _continuations) = (true, result, failure, _continuations, null);
        continuations?.Invoke();
    }
}

/// <summary>Ends a plan with this answer.</summary>
internal sealed class PlanFailedException(KvResponse answer) : Exception(answer.Detail)
{
    public KvResponse Answer => answer;
}

/// <summary>Lets an async method return a <see cref="Pending{T}"/>. Only the compiler calls it.</summary>
internal sealed class PendingBuilder<T>
{
    private Action? _moveNext;

    public Pending<T> Task { get; } = new();

    public static PendingBuilder<T> Create() => new();

    /// <summary>The machine is boxed once, before its first step.</summary>
    public void Start<TMachine>(ref TMachine machine)
        where TMachine : IAsyncStateMachine => (_moveNext = ((IAsyncStateMachine)machine).MoveNext)();

    public void SetStateMachine(IAsyncStateMachine machine) => _moveNext = machine.MoveNext;

    public void SetResult(T result) => Task.Complete(result);

    public void SetException(Exception exception)
    {
        if (exception is not PlanFailedException failure) ExceptionDispatchInfo.Throw(exception);
        else Task.Complete(default!, failure);
    }

    public void AwaitOnCompleted<TAwaiter, TMachine>(ref TAwaiter awaiter, ref TMachine _)
        where TAwaiter : INotifyCompletion => awaiter.OnCompleted(_moveNext!);

    public void AwaitUnsafeOnCompleted<TAwaiter, TMachine>(ref TAwaiter awaiter, ref TMachine _)
        where TAwaiter : INotifyCompletion => awaiter.OnCompleted(_moveNext!);
}
