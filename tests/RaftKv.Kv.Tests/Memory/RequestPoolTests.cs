using CsCheck;

namespace RaftKv.Kv.Tests.Memory;

public sealed class RequestPoolTests
{
    private const long Shared = 1_000;

    private readonly RequestPool _pool = NewPool(maxWaiters: 8);
    private readonly List<MemoryReservation> _granted = [];

    [Fact]
    public void The_largest_calls_borrow_the_pool_one_at_a_time()
    {
        Ask(MemoryUse.Answers, owner: 1, Shared + 1, MemoryGrant.TooLarge);
        MemoryReservation first = Hold(MemoryUse.Answers, owner: 1, Shared);
        MemoryReservation second = Queue(MemoryUse.Answers, owner: 2, Shared);
        Queue(MemoryUse.Answers, owner: 3, Shared);
        first.Dispose();
        Assert.Equal([second], _granted);
        Assert.Equal(new MemoryUsage(Shared, PeakBytes: Shared, Waiters: 1, Waits: 2), _pool.UsageOf(MemoryUse.Answers));
    }

    [Fact]
    public void Small_calls_and_peers_pass_a_pool_that_clients_have_filled()
    {
        Hold(MemoryUse.Answers, owner: 1, Shared);
        Queue(MemoryUse.Answers, owner: 2, 11);
        Hold(MemoryUse.Answers, owner: 1, 10);
        Hold(MemoryUse.Requests, owner: 1, 10);
        Hold(MemoryUse.Peers, owner: 1, 200);
    }

    [Theory]
    [InlineData(MemoryUse.Requests, 100, 300)]
    [InlineData(MemoryUse.Watches, 100, 300)]
    [InlineData(MemoryUse.Answers, 10, 300)]
    public void One_owner_cannot_take_the_pool(MemoryUse use, long each, long most)
    {
        while (_pool.Open(use, owner: 1).TryGrow(each)) Assert.InRange(_pool.UsedBytes, 0, most);
        Queue(use, owner: 1, each);
        Hold(use, owner: 2, each);
    }

    [Fact]
    public void Owners_take_turns_and_none_can_fill_the_queue()
    {
        MemoryReservation holder = Hold(MemoryUse.Answers, owner: 9, 600);
        for (int i = 0; i < 4; i++) Queue(MemoryUse.Answers, owner: 1, 600);
        Ask(MemoryUse.Answers, owner: 1, 600, MemoryGrant.Refused);
        for (int i = 0; i < 2; i++) Queue(MemoryUse.Answers, owner: 2, 600);
        for (holder.Dispose(); _pool.HasWaiters;) _granted[^1].Dispose();
        Assert.Equal([1UL, 2, 1, 2, 1, 1], _granted.Select(static granted => granted.Owner));
    }

    [Fact]
    public void Smaller_calls_do_not_starve_a_large_one_and_go_on_when_it_gives_up()
    {
        Hold(MemoryUse.Answers, owner: 1, 200);
        MemoryReservation large = Queue(MemoryUse.Watches, owner: 2, 900);
        MemoryReservation request = Queue(MemoryUse.Requests, owner: 3, 50);
        MemoryReservation answer = Queue(MemoryUse.Answers, owner: 4, 50);
        Assert.True(large.TryCancelWait());
        Assert.Equal([answer, request], _granted);
        Assert.False(answer.TryCancelWait());
    }

    [Fact]
    public void An_answer_that_needs_requests_to_end_lets_their_answers_pass()
    {
        MemoryReservation request = Hold(MemoryUse.Requests, owner: 1, 400);
        MemoryReservation large = Queue(MemoryUse.Answers, owner: 1, 900);
        Hold(MemoryUse.Answers, owner: 1, 300).Dispose();
        request.Dispose();
        Assert.Equal([large], _granted);
    }

    [Fact]
    public void An_owner_that_has_its_share_waits_for_no_other_owner()
    {
        Hold(MemoryUse.Answers, owner: 1, 300);
        Queue(MemoryUse.Answers, owner: 1, 100);
        MemoryReservation large = Queue(MemoryUse.Answers, owner: 3, 900);
        Assert.True(_pool.IsAwaited(2));
        large.Dispose();
        Assert.Equal((true, false), (_pool.IsAwaited(1), _pool.IsAwaited(2)));
    }

    [Fact]
    public void The_largest_request_waits_for_other_requests_but_not_for_watched_keys()
    {
        new WatchMemory(_pool).OnAdded(new EtcdRange(new byte[400], null));
        Assert.True(_pool.UsedBytes > _pool.SmallBytes);
        MemoryReservation other = Hold(MemoryUse.Requests, owner: 1, 20);
        MemoryReservation largest = Queue(MemoryUse.Requests, owner: 2, Shared / 2);
        other.Dispose();
        Assert.Equal([largest], _granted);
        Assert.False(largest.TryGrow(1));
    }

    [Fact]
    public void A_late_attempt_takes_nothing_for_a_call_that_has_ended()
    {
        MemoryReservation ended = Hold(MemoryUse.Answers, owner: 1, 300);
        ended.Dispose();
        ended.Overdraw(5);
        Assert.False(ended.TryGrow(5));
        Assert.Equal(MemoryGrant.Refused, ended.Acquire(5, static () => { }));
        Assert.Equal(0, _pool.UsedBytes);
    }

    /// <summary>Each call holds its request while it waits for its answer's memory, and both while it waits for the other node.</summary>
    [Fact]
    public void Calls_that_two_nodes_forward_to_each_other_all_end_within_the_pools() => Property.ForAll(Gen.Int, static seed =>
    {
        Random random = new(seed);
        RequestPool[] nodes = [NewPool(maxWaiters: 1_000), NewPool(maxWaiters: 1_000)];
        List<Action> ready = [];
        int running = 0;
        for (; running < 60; running++)
        {
            (int node, ulong owner) = (random.Next(2), (ulong)random.Next(4));
            MemoryUse use = random.Next(3) == 0 ? MemoryUse.Watches : MemoryUse.Answers;
            MemoryReservation[] call =
                [nodes[node].Open(MemoryUse.Requests, owner), nodes[node].Open(use, owner), nodes[1 - node].Open(MemoryUse.Peers, 1)];
            ready.Add(() => Advance(call, step: 0));
        }

        while (ready.Count > 0)
        {
            Action next = ready[random.Next(ready.Count)];
            ready.Remove(next);
            next();
        }

        Assert.Equal(0, running);
        Assert.All(nodes, static pool => Assert.True(pool is { UsedBytes: 0, HasWaiters: false } && pool.PeakBytes <= pool.CapacityBytes));

        void Advance(MemoryReservation[] call, int step)
        {
            if (step == call.Length)
            {
                foreach (MemoryReservation held in call) ready.Add(held.Dispose);
                running--;
                return;
            }

            long most = call[step].Use == MemoryUse.Peers ? nodes[0].PeersBytes : Shared / 2;
            if (call[step].Acquire(1 + (random.NextInt64(most) >> random.Next(6)), Resume) == MemoryGrant.Granted) Resume();

            void Resume() => ready.Add(() => Advance(call, step + 1));
        }
    }, cases: 500);

    private static RequestPool NewPool(int maxWaiters) =>
        new(Shared + 300, maxWaiters) { SmallBytes = 10, SmallCallsBytes = 100, PeersBytes = 200 };

    private MemoryReservation Hold(MemoryUse use, ulong owner, long bytes) => Ask(use, owner, bytes, MemoryGrant.Granted);

    private MemoryReservation Queue(MemoryUse use, ulong owner, long bytes) => Ask(use, owner, bytes, MemoryGrant.Queued);

    private MemoryReservation Ask(MemoryUse use, ulong owner, long bytes, MemoryGrant expected)
    {
        MemoryReservation reservation = _pool.Open(use, owner);
        Assert.Equal(expected, reservation.Acquire(bytes, () => _granted.Add(reservation)));
        return reservation;
    }
}
