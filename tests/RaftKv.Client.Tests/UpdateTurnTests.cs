namespace RaftKv.Client.Tests;

public sealed class UpdateTurnTests
{
    private readonly UpdateTurns _turns = new();
    private readonly TaskCompletionSource<int> _first = new();

    [Fact]
    public async Task A_cancelled_update_leaves_at_once_and_lets_nobody_overtake()
    {
        using CancellationTokenSource cancel = new();
        Task<int> first = _turns.RunAsync("a", _ => _first.Task, default);
        Task<int> cancelled = _turns.RunAsync("a", _ => Task.FromResult(2), cancel.Token);
        Task<bool> third = _turns.RunAsync("a", _ => Task.FromResult(_first.Task.IsCompleted), default);
        await cancel.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => cancelled);
        Assert.Equal(4, await _turns.RunAsync("another key", _ => Task.FromResult(4), default));

        _first.SetResult(1);
        Assert.Equal((1, true), (await first, await third));
    }

    [Fact]
    public async Task Updates_stop_taking_turns_when_the_cluster_does_not_answer()
    {
        TaskCompletionSource<int> never = new();
        Task<int> first = _turns.RunAsync("a", _ => _first.Task, default);
        _ = _turns.RunAsync("a", _ => never.Task, default);
        Task<int> third = _turns.RunAsync("a", _ => Task.FromResult(3), default);
        _first.SetException(new RaftKvException(RequestOutcome.Rejected, RequestError.Local(RequestError.NoAnswer, "")));
        await Assert.ThrowsAsync<RaftKvException>(() => first);
        Assert.Equal(3, await third.WaitAsync(TestSupport.Nodes.Wait.Limit));
    }
}
