namespace RaftKv.Harness.Faults;

/// <summary>Lets a fault do a short step between two faults of another track. Thread-safe.</summary>
internal sealed class TrackTurns
{
    private readonly SemaphoreSlim[] _turns = [.. Enum.GetValues<FaultTrack>().Select(_ => new SemaphoreSlim(1))];

    public async Task<T> RunAsync<T>(FaultTrack track, Func<Task<T>> step)
    {
        await _turns[(int)track].WaitAsync();
        try
        {
            return await step();
        }
        finally
        {
            _turns[(int)track].Release();
        }
    }
}
