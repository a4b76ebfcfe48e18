using RaftKv.Node.Sockets;

namespace RaftKv.Node.Calls;

/// <summary>What the answers to one request hold of their connection's share. Disposing gives that back, and it can be used again.</summary>
internal sealed class AnswerMemory(BudgetShare share) : IDisposable
{
    private long _bytes;

    public BudgetShare Share => share;

    /// <param name="bytes">A call has taken them from the share already.</param>
    public void Keep(long bytes) => _bytes += bytes;

    public void Dispose()
    {
        if (_bytes > 0) share.GiveBack(_bytes);
        _bytes = 0;
    }
}
