namespace RaftKv.Testing.Processes;

/// <summary>Runs a cluster's nodes. Disposing it ends them and deletes their data, as does the death of this program.</summary>
internal interface INodeHost : IAsyncDisposable
{
    /// <summary>The nodes n1, n2 and so on, which have not been started yet.</summary>
    IReadOnlyList<NodeProcess> Nodes { get; }

    void Start(NodeProcess node, Dictionary<string, string> variables);

    /// <summary>Sends one of the <see cref="Signals"/> to a node that is alive.</summary>
    void Signal(NodeProcess node, int signal);

    /// <summary>Tells whether the <see cref="Signals.Stop"/> that was sent last has taken effect.</summary>
    bool IsStopped(NodeProcess node);

    /// <summary>Kills the node unless it is down, and waits until it is gone.</summary>
    Task KillAsync(NodeProcess node);
}
