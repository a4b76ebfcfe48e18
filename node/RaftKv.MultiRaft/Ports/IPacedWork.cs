namespace RaftKv.MultiRaft.Ports;

/// <summary>Long work on files, which SNAPSHOT does in short steps beside the write path. SNAPSHOT also disposes it.</summary>
public interface IPacedWork : IDisposable
{
    /// <summary>When the next step is due, on the clock of the pumps.</summary>
    long DueAtMicros { get; }

    /// <summary>False: the work is over. A failure of files must not throw out of it.</summary>
    bool TryStep(long now);
}
