using System.Diagnostics;
using RaftKv.Bench;
using RaftKv.Bench.Native;
using RaftKv.Client;

namespace RaftKv.Comparisons.Servers;

/// <summary>A server that the comparison starts, stops, kills and starts again. It never ends a process that it did not start.</summary>
/// <param name="http2">Where it speaks HTTP/2, if not at <paramref name="endpoint"/>.</param>
internal sealed class BenchServer(
    string name,
    ClientEndpoint endpoint,
    string logFile,
    Func<LoggedProcess> start,
    ClientEndpoint? http2 = null
) : IAsyncDisposable
{
    /// <summary>A server that takes less of a core has no work left from its filling.</summary>
    private const double QuietShare = 0.02;
    private static readonly TimeSpan QuietTime = TimeSpan.FromSeconds(1);
    private LoggedProcess? _process;

    public string Name => name;

    public ClientEndpoint Endpoint => endpoint;

    public ClientEndpoint EndpointFor(LoadProtocol protocol) => protocol == LoadProtocol.RaftKvHttp2 ? http2 ?? endpoint : endpoint;

    /// <summary>Call it only after <see cref="Start"/>.</summary>
    public int ProcessId => _process!.Id;

    public void Start() => _process = start();

    /// <summary>Throws <see cref="CommandException"/> when the server has ended by itself.</summary>
    public void FailIfEnded()
    {
        if (_process?.ExitCode is { } code)
            throw new CommandException(ExitCode.Error, $"{name} has ended with exit code {code}: {LastLine()}");
    }

    /// <summary>Ends the process by kill -9, and returns when it is gone.</summary>
    public Task KillAsync() => _process?.KillAsync() ?? Task.CompletedTask;

    /// <summary>Sends SIGTERM, and returns when the process is gone.</summary>
    public Task TerminateAsync() => _process!.TerminateAsync();

    /// <summary>Stops the process until <see cref="Resume"/>.</summary>
    public void Pause() => _process!.Pause();

    public void Resume() => _process!.Resume();

    /// <summary>Waits until the server is idle. If it is still busy after this time, warns and returns.</summary>
    public async Task RestAsync(TimeSpan patience, Action<string> warn, CancellationToken cancellation)
    {
        for (long start = Stopwatch.GetTimestamp(); Stopwatch.GetElapsedTime(start) < patience; )
        {
            TimeSpan before = ProcessClock.Read(ProcessId);
            await Task.Delay(QuietTime, cancellation);
            if (ProcessClock.Read(ProcessId) - before < QuietTime * QuietShare)
                return;
        }

        warn($"{name} is still busy after {patience.TotalSeconds:0} s, which may distort the next figures");
    }

    public async ValueTask DisposeAsync()
    {
        await KillAsync();
        _process = null;
    }

    private string LastLine() => File.Exists(logFile) ? File.ReadLines(logFile).LastOrDefault() ?? "it said nothing" : "it said nothing";
}
