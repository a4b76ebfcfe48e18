using System.Diagnostics;
using RaftKv.Bench;
using RaftKv.Bench.Native;
using RaftKv.Client;
using RaftKv.CommandLine.Native;

namespace RaftKv.Shardctl.Bench.Servers;

/// <summary>A server that the comparison starts, stops, kills and starts again. It never ends a process that it did not start.</summary>
/// <param name="http2">Where it speaks HTTP/2, if not at <paramref name="endpoint"/>.</param>
internal sealed class BenchServer(string name, ClientEndpoint endpoint, string logFile, Func<Process> start, ClientEndpoint? http2 = null) : IAsyncDisposable
{
    /// <summary>A server that takes less of a core has no work left from its filling.</summary>
    private const double QuietShare = 0.02;
    private static readonly TimeSpan QuietTime = TimeSpan.FromSeconds(1);
    private Process? _process;

    public string Name => name;

    public ClientEndpoint Endpoint => endpoint;

    public ClientEndpoint EndpointFor(LoadProtocol protocol) => protocol == LoadProtocol.RaftKvHttp2 ? http2 ?? endpoint : endpoint;

    /// <summary>Call it only after <see cref="Start"/>.</summary>
    public int ProcessId => _process!.Id;

    public void Start()
    {
        _process?.Dispose();
        _process = start();
    }

    /// <summary>Throws <see cref="CommandException"/> when the server has ended by itself.</summary>
    public void FailIfEnded()
    {
        if (_process is { HasExited: true }) throw new CommandException(ExitCode.Error, $"{name} has ended with exit code {_process.ExitCode}: {LastLine()}");
    }

    /// <summary>Ends the process by kill -9, and returns when it is gone.</summary>
    public async Task KillAsync()
    {
        _process!.Kill();
        await _process.WaitForExitAsync();
    }

    /// <summary>Stops the process until <see cref="Resume"/>.</summary>
    public void Pause() => Signals.SendStop(ProcessId);

    public void Resume() => Signals.SendContinue(ProcessId);

    /// <summary>Returns when the server has come to rest, or after this time.</summary>
    public async Task RestAsync(TimeSpan patience, CancellationToken cancellation)
    {
        for (long start = Stopwatch.GetTimestamp(); Stopwatch.GetElapsedTime(start) < patience;)
        {
            TimeSpan before = ProcessClock.Read(ProcessId);
            await Task.Delay(QuietTime, cancellation);
            if (ProcessClock.Read(ProcessId) - before < QuietTime * QuietShare) return;
        }
    }

    public async ValueTask DisposeAsync()
    {
        if (_process is null) return;
        if (!_process.HasExited) await KillAsync();
        _process.Dispose();
        _process = null;
    }

    private string LastLine() => File.Exists(logFile) ? File.ReadLines(logFile).LastOrDefault() ?? "it said nothing" : "it said nothing";
}
