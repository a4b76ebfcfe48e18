namespace RaftKv.Shardctl.Coordination;

/// <summary>A command that has been started with this process's input and output.</summary>
internal interface IRunningCommand : IDisposable
{
    /// <summary>Returns the exit code as a shell reports it.</summary>
    Task<int> WaitAsync();

    /// <summary>Passes on a signal, unless the terminal has delivered it to the command too.</summary>
    void Forward(int signal);

    /// <summary>Kills the command and its descendants. Where the system allows it, they first get SIGTERM and this long to exit.</summary>
    Task EndAsync(TimeSpan grace);
}
