using RaftKv.Node.Sockets;

namespace RaftKv.Node.Tests.Sockets;

/// <summary>Who is refused when memory runs low, and which waits for clients are ended.</summary>
public sealed class ClientBudgetTests
{
    private const int Limit = 1_000_000;
    private readonly ClientBudget _budget = new(Limit, sweepsItself: false);

    [Fact]
    public void Greedy_connections_leave_enough_for_one_that_asks_for_little()
    {
        Assert.InRange(Fill(new BudgetShare(_budget), 4_000), Limit / 2, 2 * Limit / 3);
        for (int i = 0; i < 1_000; i++) Fill(new BudgetShare(_budget), 4_000);
        Assert.InRange(_budget.Used, 0, Limit);
        Assert.True(new BudgetShare(_budget).TryTake(1_000));
    }

    [Fact]
    public void An_idle_node_refuses_nothing()
    {
        BudgetShare share = new(_budget);
        Assert.True(share.TryTake(2 * Limit));
        share.GiveBack(2 * Limit);
        Assert.Equal((0, 0), (share.Held, _budget.Used));
    }

    [Theory]
    [InlineData(Limit / 100, ClientBudget.MaxIdleSeconds)]
    [InlineData(Limit / 3, ClientBudget.LargeShareSeconds)]
    [InlineData(Limit, ClientBudget.ShortageSeconds)]
    public void The_more_a_stalled_client_holds_the_sooner_it_loses_it(int bytes, int seconds)
    {
        using ClientWait wait = Begin(bytes);
        Pass(seconds);
        Assert.False(wait.WasOverdue);
        Pass(1);
        Assert.True(wait.WasOverdue);
    }

    [Fact]
    public void The_largest_stalled_clients_go_until_the_others_hold_half()
    {
        ClientWait paused = Begin(100);
        ClientWait[] large = [.. Enumerable.Range(0, 9).Select(i => Begin(100_000 + i))];
        Pass(ClientBudget.ShortageSeconds + 1);
        Assert.Equal(large[4..], large.Where(wait => wait.WasOverdue));
        Assert.Equal((false, 5), (paused.WasOverdue, _budget.Ended));
    }

    [Theory]
    [InlineData(Limit / 10, false)]
    [InlineData(100, true)]
    public void A_client_that_reads_keeps_its_answers_unless_it_trickles(int bytesPerSecond, bool isEnded)
    {
        using ClientWait wait = Begin(Limit);
        for (int i = 0; i < 2 * ClientBudget.MaxIdleSeconds; i++)
        {
            wait.Share.OnMoved(bytesPerSecond);
            wait.OnProgress();
            Pass(1);
        }

        Assert.Equal(isEnded, wait.WasOverdue);
    }

    [Theory]
    [InlineData(Limit, true)]
    [InlineData(2 * Limit, false)]
    public async Task Streams_of_a_greedy_connection_wait_and_those_of_others_only_at_twice_the_limit(int bytes, bool doOthersGoOn)
    {
        ClientWait wait = Begin(bytes);
        Task own = wait.Share.WhenAvailableAsync(CancellationToken.None).AsTask();
        Task others = new BudgetShare(_budget).WhenAvailableAsync(CancellationToken.None).AsTask();
        Assert.Equal((false, doOthersGoOn), (own.IsCompleted, others.IsCompleted));
        wait.Dispose();
        await Task.WhenAll(own, others);
        Assert.Equal((0, false), (_budget.Used, _budget.Sweep()));
    }

    private static long Fill(BudgetShare share, int bytes)
    {
        for (bool isTaken = true; isTaken;) isTaken = share.TryTake(bytes);
        return share.Held;
    }

    private ClientWait Begin(int bytes) => new BudgetShare(_budget).BeginWait(bytes, abort: () => { });

    private void Pass(int seconds)
    {
        for (int i = 0; i < seconds; i++) _budget.Sweep();
    }
}
