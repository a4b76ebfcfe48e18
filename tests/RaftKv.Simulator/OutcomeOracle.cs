using RaftKv.Checking;
using RaftKv.Raft;

namespace RaftKv.Simulator;

/// <summary>Checks that no read, earlier or later, finds the value of a put that was reported as not applied.</summary>
internal sealed class OutcomeOracle
{
    private readonly HashSet<long> _rejected = [];
    private readonly HashSet<long> _found = [];

    public void OnAnswered(Operation operation)
    {
        if (operation is { Request.Kind: RequestKind.Put, Outcome.Kind: OutcomeKind.Failed or OutcomeKind.Refused })
            Note(_rejected, _found, operation.Request.Value);
        else if (operation is { Request.Kind: RequestKind.Get, Outcome: { Kind: OutcomeKind.Ok, Existed: true } })
            Note(_found, _rejected, operation.Outcome.Value);

        void Note(HashSet<long> said, HashSet<long> contrary, long value)
        {
            said.Add(value);
            Invariant.Holds(!contrary.Contains(value), $"{operation.Key}: v{value} was said not to be applied, and is found");
        }
    }
}
