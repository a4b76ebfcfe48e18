using System.Net.Sockets;
using System.Runtime.InteropServices;

namespace RaftKv.Bench.Native;

/// <summary>Waits for sockets with Linux's ppoll. The timeouts of epoll and of .NET are whole milliseconds.</summary>
internal static partial class PrecisePoll
{
    private const int Interrupted = 4;
    private const int SetTimerSlack = 29;

    /// <summary>Stops Linux from extending the calling thread's short timeouts by 50 µs.</summary>
    public static void RemoveTimerSlack() => _ = Control(SetTimerSlack, 1, 0, 0, 0);

    /// <summary>Returns when a socket is ready, the time is over, or a signal arrives.</summary>
    public static void Wait(Span<Entry> entries, TimeSpan timeout)
    {
        (long seconds, long ticks) = Math.DivRem(Math.Max(0, timeout.Ticks), TimeSpan.TicksPerSecond);
        TimeSpec time = new(seconds, ticks * TimeSpan.NanosecondsPerTick);
        if (Poll(entries, (nuint)entries.Length, in time, 0) < 0 && Marshal.GetLastPInvokeError() != Interrupted)
            throw new InvalidOperationException($"ppoll: {Marshal.GetLastPInvokeErrorMessage()}");
    }

    [LibraryImport("libc", EntryPoint = "ppoll", SetLastError = true)]
    private static partial int Poll(Span<Entry> entries, nuint count, in TimeSpec timeout, nint signals);

    [LibraryImport("libc", EntryPoint = "prctl")]
    private static partial int Control(int option, nuint value, nuint third, nuint fourth, nuint fifth);

    /// <summary>A <c>struct pollfd</c>.</summary>
    [StructLayout(LayoutKind.Sequential)]
    internal readonly record struct Entry(int Descriptor, short Wanted, short Found)
    {
        /// <summary>Without any event, the socket is ignored. Otherwise Linux would report its errors again and again.</summary>
        public static Entry Of(Socket socket, PollEvents wanted) => new(wanted == 0 ? -1 : (int)socket.Handle, (short)wanted, 0);
    }

    [StructLayout(LayoutKind.Sequential)]
    private readonly record struct TimeSpec(long Seconds, long Nanoseconds);
}
