using RaftKv.Contracts;
using RaftKv.Node.Sockets;

namespace RaftKv.Node.Calls;

/// <summary>What the answers to one request hold of their connection's share. Disposing gives that back, and it can be used again.</summary>
internal sealed class AnswerMemory(BudgetShare share) : IDisposable
{
    private long _bytes;

    public BudgetShare Share => share;

    /// <param name="bytes">A call has taken them from the share already.</param>
    public void Keep(long bytes) => _bytes += bytes;

    /// <summary>Counts memory that a request fills by itself. Throws <see cref="ApiException"/> if too little is free.</summary>
    public void Take(long bytes)
    {
        if (!share.TryTake(bytes))
        {
            ClientBudget all = share.Budget;
            string detail = $"{all.Used} bytes of answers wait for clients, and maxUntakenAnswerBytes is {all.Limit}";
            throw new ApiException(ErrorCode.Overloaded, detail, all.Limit, all.Used);
        }

        Keep(bytes);
    }

    public void Dispose()
    {
        if (_bytes > 0) share.GiveBack(_bytes);
        _bytes = 0;
    }
}
