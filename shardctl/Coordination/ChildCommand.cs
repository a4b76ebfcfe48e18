using System.ComponentModel;
using System.Diagnostics;
using System.Runtime.InteropServices;
using RaftKv.CommandLine.Native;

namespace RaftKv.Shardctl.Coordination;

/// <summary>A command that shares this process's input and output, and gets its signals. Thread-safe.</summary>
/// <remarks>Only Linux has /proc. On other systems the family stays empty, so <see cref="EndAsync"/> kills the tree at once.</remarks>
internal sealed class ChildCommand : IDisposable
{
    private const int Hangup = 1, Interrupt = 2, Quit = 3, Terminate = 15;

    /// <summary>The exit code of a shell that cannot find a program.</summary>
    private const int NoSuchProgram = 127;

    /// <summary>SIGUSR1 and SIGUSR2.</summary>
    private static readonly int[] UserSignals = OperatingSystem.IsWindows() ? [] : OperatingSystem.IsLinux() ? [10, 12] : [30, 31];

    private static readonly TimeSpan LookEvery = TimeSpan.FromMilliseconds(20);

    private readonly Lock _lock = new();
    private readonly CancellationTokenSource _interrupted = new();
    private readonly PosixSignalRegistration[] _registrations;
    private Process? _process;
    private bool _isDisposed;

    /// <summary>The command and its descendants since the first signal. A shell dies at once, and leaves its children running.</summary>
    private List<ProcessEntry> _family = [];

    public ChildCommand() => _registrations =
    [
        Register(PosixSignal.SIGHUP, Hangup), Register(PosixSignal.SIGINT, Interrupt), Register(PosixSignal.SIGQUIT, Quit),
        Register(PosixSignal.SIGTERM, Terminate), .. UserSignals.Select(number => Register((PosixSignal)number, number)),
    ];

    /// <summary>Fires at a signal that comes before the command runs. <see cref="Interruption"/> is its number.</summary>
    public CancellationToken Interrupted => _interrupted.Token;

    public int Interruption { get; private set; }

    /// <summary>Returns the exit code as a shell reports it. Throws <see cref="OperationCanceledException"/> if interrupted.</summary>
    public async Task<int> RunAsync(string[] words, Dictionary<string, string> variables)
    {
        // The shell looks the program up. .NET would prefer a file in the current directory to those of PATH, as only Windows should.
        ProcessStartInfo start = OperatingSystem.IsWindows()
            ? new(words[0], words[1..])
            : new("/bin/sh", ["-c", "exec \"$@\"", "shardctl", .. words]);
        foreach (var (name, value) in variables) start.Environment[name] = value;
        if (!OperatingSystem.IsWindows()) Signals.LetChildrenEndAtBrokenPipes();
        try
        {
            lock (_lock)
            {
                Interrupted.ThrowIfCancellationRequested();
                _process = Process.Start(start)!;
            }
        }
        catch (Exception failure) when (failure is Win32Exception or InvalidOperationException) // The second is for an empty name.
        {
            throw new CommandException(OperatingSystem.IsWindows() ? NoSuchProgram : ExitCode.Error, failure.Message);
        }

        await _process.WaitForExitAsync(CancellationToken.None);
        foreach (ProcessEntry orphan in Family()) Signals.SendTerminate(orphan.Id);
        while (Family().Count > 0) await Task.Delay(LookEvery, CancellationToken.None);
        return _process.ExitCode;
    }

    /// <summary>Sends SIGTERM to the command and its descendants, and SIGKILL to those that outlive <paramref name="grace"/>.</summary>
    public async Task EndAsync(TimeSpan grace)
    {
        if (_process is null) return;
        Stopwatch since = Stopwatch.StartNew();
        foreach (ProcessEntry member in Family()) Signals.SendTerminate(member.Id);
        while (Family().Count > 0 && since.Elapsed < grace) await Task.Delay(LookEvery, CancellationToken.None);
        foreach (ProcessEntry member in Family()) Signals.SendKill(member.Id);
        _process.Kill(entireProcessTree: true); // For a system without /proc.
    }

    public void Dispose()
    {
        lock (_lock) _isDisposed = true;
        foreach (PosixSignalRegistration registration in _registrations) registration.Dispose();
        _process?.Dispose();
        _interrupted.Dispose();
    }

    /// <summary>Those that still live, with all that they have started since.</summary>
    private List<ProcessEntry> Family()
    {
        lock (_lock)
        {
            if (_family.Count == 0 && _process is { HasExited: false } && ProcessEntry.TryRead(_process.Id) is { } root) _family = [root];
            return _family.Count == 0 ? _family : _family = ProcessEntry.WithDescendants(_family);
        }
    }

    private PosixSignalRegistration Register(PosixSignal signal, int number) => PosixSignalRegistration.Create(signal, context =>
    {
        context.Cancel = true;
        lock (_lock) OnSignal(number);
    });

    private void OnSignal(int signal)
    {
        if (_isDisposed) return;
        if (_process is null)
        {
            Interruption = signal;
            _ = _interrupted.CancelAsync();
            return;
        }

        if (OperatingSystem.IsWindows()) return; // The console tells every process that is attached to it.
        Family();

        // The terminal sends Ctrl-C to the command too. Many programs take a second one as the order to skip their cleanup.
        bool hasItAlready = signal is Interrupt or Quit
            && (OperatingSystem.IsLinux() ? ProcessEntry.TryRead(_process.Id) is { IsInForeground: true } : !Console.IsInputRedirected);
        if (!hasItAlready && !_process.HasExited) Signals.Send(_process.Id, signal);
    }
}
