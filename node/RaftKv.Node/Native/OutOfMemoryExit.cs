using System.Diagnostics;
using System.Runtime.InteropServices;
using System.Text.Unicode;

namespace RaftKv.Node.Native;

/// <summary>Ends a process that has run out of memory, with one line and its own exit code. The exit allocates nothing.</summary>
/// <remarks>It does not flush the log, because the thread that has failed may hold the log's lock.</remarks>
internal static unsafe class OutOfMemoryExit
{
    public const int ExitCode = 87;

    private const int StandardError = 2;
    private const short Writable = 4; // POLLOUT
    private const int WriteTimeoutMillis = 1_000;

    // The first call of an imported function may allocate, so these are looked up at the start.
    private static delegate* unmanaged<PollRequest*, nuint, int, int> s_poll;
    private static delegate* unmanaged<int, byte*, nint, nint> s_write;
    private static delegate* unmanaged<int, void> s_exit;

    /// <summary>The buffer for the line. <see cref="Install"/> writes all of it but the name of the thread.</summary>
    private static byte[] s_line = [];

    /// <summary>The length of the prepared text in <see cref="s_line"/>, or 0 before <see cref="Install"/>.</summary>
    private static int s_prefixBytes;
    private static long s_heapBytes;
    private static int s_ending;

    /// <summary>Call this once, after the heap's limit is set.</summary>
    public static void Install()
    {
        nint program = NativeLibrary.GetMainProgramHandle();
        s_poll = (delegate* unmanaged<PollRequest*, nuint, int, int>)NativeLibrary.GetExport(program, "poll");
        s_write = (delegate* unmanaged<int, byte*, nint, nint>)NativeLibrary.GetExport(program, "write");
        s_exit = (delegate* unmanaged<int, void>)NativeLibrary.GetExport(program, "_exit");
        s_heapBytes = GC.GetGCMemoryInfo().TotalAvailableMemoryBytes;
        s_line = new byte[256];
        s_prefixBytes = Append(0, $"fatal: out of memory: an allocation failed, with a heap limit of {s_heapBytes >> 20} MiB, on thread ");
        AppDomain.CurrentDomain.FirstChanceException += static (_, thrown) => OnThrown(thrown.Exception);
        FatalError.GuardedThread("HEAP", WatchForThrashing).Start();
    }

    /// <summary>
    /// Ends the process if the failure or one of its inner exceptions is an <see cref="OutOfMemoryException"/>. It returns if there is
    /// none, or if <see cref="Install"/> was not called, because this process is not a node.
    /// </summary>
    public static void ExitIfCauseOf(Exception? failure)
    {
        while (failure is not (null or OutOfMemoryException))
            failure = failure.InnerException;
        if (failure is not null && s_prefixBytes > 0)
            Exit();
    }

    private static void Exit()
    {
        ReadOnlySpan<char> thread = Thread.CurrentThread.Name;
        if (Interlocked.Exchange(ref s_ending, 1) != 0)
            while (true)
                s_poll(null, 0, Timeout.Infinite); // Another thread is ending the process.

        int length = Append(s_prefixBytes, thread);
        s_line[length++] = (byte)'\n';

        // Write only once standard error is ready, because an output that nobody reads must not block the exit.
        PollRequest request = new(StandardError, Writable, 0);
        fixed (byte* line = s_line)
        {
            if (s_poll(&request, 1, WriteTimeoutMillis) != 0)
                s_write(StandardError, line, length);
        }

        s_exit(ExitCode);
    }

    /// <summary>
    /// Ends the process as soon as an <see cref="OutOfMemoryException"/> is thrown while the heap is at least two thirds full. Tasks and
    /// the web server would swallow the exception, and leave a node that only looks alive.
    /// </summary>
    /// <remarks>
    /// .NET also throws it for one oversized array, or for a thread that cannot start. So while the heap has space, a handler may still
    /// deal with it.
    /// </remarks>
    private static void OnThrown(Exception thrown)
    {
        if (thrown is not OutOfMemoryException)
            return;
        if (GC.GetTotalMemory(forceFullCollection: false) >= s_heapBytes / 3 * 2)
            ExitIfCauseOf(thrown);
    }

    /// <summary>
    /// Ends a process whose heap is too full to call <see cref="OnThrown"/>. .NET allocates the event's arguments first. If that fails too,
    /// it raises the event for the new exception, and so goes on collecting without end.
    /// </summary>
    private static void WatchForThrashing()
    {
        GcThrashing thrashing = new(Sample());
        do
        {
            Thread.Sleep(GcThrashing.Interval);
        } while (!thrashing.Observe(Sample()));
        Exit();

        static GcSample Sample() => new(Stopwatch.GetElapsedTime(0), GC.GetTotalPauseDuration(), GC.GetTotalAllocatedBytes());
    }

    private static int Append(int offset, ReadOnlySpan<char> text)
    {
        _ = Utf8.FromUtf16(text, s_line.AsSpan(offset, s_line.Length - offset - 1), out _, out int written);
        return offset + written;
    }

    /// <summary>This is libc's struct pollfd.</summary>
    private readonly record struct PollRequest(int Descriptor, short Events, short ReturnedEvents);
}
