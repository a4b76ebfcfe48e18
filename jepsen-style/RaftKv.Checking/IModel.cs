namespace RaftKv.Checking;

/// <summary>
/// The sequential specification of one object, for <see cref="LinearizationSearch{TModel, TState}"/>. Implement it as a struct, so that the
/// search is compiled for each model and nothing is boxed. The caller numbers the operations. The model has a table that says what
/// operation n asked and was answered.
/// </summary>
/// <typeparam name="TState">
/// A small value. Equal states must accept the same continuations. States that accept the same continuations should be equal, because the
/// search remembers states by equality and treats a step that leaves the state equal as an observation.
/// </typeparam>
public interface IModel<TState>
    where TState : unmanaged, IEquatable<TState>
{
    TState Initial { get; }

    /// <summary>
    /// Applies the operation to <paramref name="state"/>. Returns false when its answer is impossible there. An optional operation
    /// (<see cref="Interval.Required"/> is false) that would change nothing also returns false, because leaving it out means the same.
    /// </summary>
    bool TryStep(in TState state, int operation, out TState next);

    /// <summary>
    /// True when the operation cannot be placed in <paramref name="state"/>, nor in any state that can follow. Returning false is always
    /// correct. For an optional operation, true lets the search see that two configurations are the same. For a required one, it lets the
    /// search see a dead end early.
    /// </summary>
    bool IsSpent(in TState state, int operation);

    /// <summary>Equal states hash equally, in every process. So the search is deterministic.</summary>
    ulong Hash(in TState state);
}

/// <summary>
/// When an operation can have taken effect: within [Call, Return], both ends included. An operation that is not required may also have had
/// no effect. Its Return is ignored, because it can take effect at any later time.
/// </summary>
/// <param name="Twin">
/// For an optional operation: the number of another one that was called no later and that no answer can distinguish from it; else -1. The
/// search places the twin first wherever both could stand. This saves it all permutations of writes that nobody saw. Twins form chains: an
/// operation is the twin of at most one other.
/// </param>
public readonly record struct Interval(long Call, long Return, bool Required, int Twin = -1);

public enum Verdict : byte
{
    /// <summary>The budget ran out first. This does not mean that the history is valid.</summary>
    Unknown,
    Linearizable,
    NotLinearizable,
}
