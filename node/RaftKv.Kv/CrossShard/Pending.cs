using System.Runtime.CompilerServices;
using System.Runtime.ExceptionServices;

namespace RaftKv.Kv;

/// <summary>
/// A single-threaded replacement for <c>Task</c> in cross-shard plans. Completing it runs its continuations immediately and in order, so
/// plans can be async methods and still be deterministic.
/// </summary>
/// <remarks>
/// Only a <see cref="PlanFailedException"/> is passed to the awaiting method. Any other exception is a bug, and propagates to the code that
/// started or resumed the plan.
/// </remarks>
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

    /// <summary>Sets the result and runs the continuations. Later calls are ignored, so a result can race with a timeout.</summary>
    public void Complete(T result, PlanFailedException? failure = null)
    {
        if (IsCompleted) return;
        IsCompleted = true;
        _result = result;
        _failure = failure;
        Action? continuations = _continuations;
        _continuations = null;
        continuations?.Invoke();
    }
}

/// <summary>Combines several <see cref="Pending{T}"/> results.</summary>
internal static class Pending
{
    /// <summary>
    /// Starts all operations by enumerating them, and then awaits them in order. It throws at the first failed one, without waiting for the
    /// rest.
    /// </summary>
    public static async Pending<T[]> WhenAll<T>(IEnumerable<Pending<T>> operations)
    {
        Pending<T>[] started = [.. operations];
        T[] results = new T[started.Length];
        for (int i = 0; i < started.Length; i++) results[i] = await started[i];
        return results;
    }
}

/// <summary>Stops a cross-shard plan, and carries the error response for its client.</summary>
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

    /// <summary>Starts the async method. Its state machine is boxed first, so that every continuation resumes the same copy.</summary>
    public void Start<TMachine>(ref TMachine machine)
        where TMachine : IAsyncStateMachine
    {
        _moveNext = ((IAsyncStateMachine)machine).MoveNext;
        _moveNext();
    }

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
