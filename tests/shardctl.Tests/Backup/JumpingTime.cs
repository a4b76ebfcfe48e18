namespace RaftKv.Shardctl.Tests.Backup;

/// <summary>A clock that moves when the test moves it, and jumps to the end of each delay.</summary>
internal sealed class JumpingTime : TimeProvider
{
    private readonly DateTimeOffset _start = DateTimeOffset.UtcNow;

    public TimeSpan Passed { get; set; }

    public override long TimestampFrequency => TimeSpan.TicksPerSecond;

    public override long GetTimestamp() => Passed.Ticks;

    public override DateTimeOffset GetUtcNow() => _start + Passed;

    public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
    {
        Passed += dueTime;
        return System.CreateTimer(callback, state, TimeSpan.Zero, period);
    }
}
