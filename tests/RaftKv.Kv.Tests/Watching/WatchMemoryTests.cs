using RaftKv.Contracts;
using RaftKv.Kv.Tests.StateMachine;

namespace RaftKv.Kv.Tests.Watching;

/// <summary>What all streams of a hub may hold together. A stream stalls when it does not report its notes as sent.</summary>
public sealed class WatchMemoryTests : IDisposable
{
    private const int Limit = 20_000;
    private const int Large = 3_000;

    private static readonly WatchQuery s_all = new(EtcdRange.OfPrefix(default));

    private readonly DrivenShard _shard = new();
    private readonly List<(ChangesRequest Request, Action<KvResponse> OnAnswer)> _reads = [];
    private readonly Queue<Action> _paused = [];
    private readonly WatchHub _hub;

    public WatchMemoryTests() => _hub = new WatchHub(
        new WatchOptions { UnsentBytes = Limit, RecentBytes = 4_000, QueueBytes = 2_000, ChunkBytes = 500 },
        new LiveMap(ShardMap.Initial(["n1"], 1, 1, false)),
        (request, _, _, then) => _reads.Add((ChangesRequest.Decode(request.Value), then)), _paused.Enqueue);

    public void Dispose() => _shard.Dispose();

    [Fact]
    public void Stalled_streams_share_one_bound_and_small_events_pass_them()
    {
        WatchStream[] stalled = StallAtDifferentRevisions(30);
        Assert.InRange(_hub.Unsent.Bytes, Limit / 2, Limit + Large);

        WatchStream healthy = Watch(31);
        _shard.Put("a");
        Assert.Equal(31UL, Assert.Single(TakeOnce(healthy)).Revision);
        foreach (WatchStream stream in stalled.Append(healthy)) stream.Close();
        Assert.Equal(0, _hub.UnsentBytes);
    }

    [Fact]
    public void A_slow_stream_is_aborted_only_while_others_need_its_memory()
    {
        _shard.Put("a", valueBytes: 3 * Limit);
        WatchStream first = Watch(1);
        Assert.Single(TakeOnce(first));
        for (int second = 0; second < 100; second++) Assert.False(first.Sending.OnSecond(movedBytes: 0));

        WatchStream waiting = Watch(1);
        Assert.Empty(TakeOnce(waiting));
        Assert.True(first.Sending.OnSecond(movedBytes: 0));
        first.Close();
        Assert.Single(TakeOnce(waiting));

        Assert.Empty(TakeOnce(Watch(1)));
        for (int second = 0; second < 30; second++) Assert.False(waiting.Sending.OnSecond(second % 2 == 0 ? 0 : Limit));
        Assert.True(waiting.Sending.OnSecond(Limit));
    }

    [Fact]
    public void A_stream_that_reads_a_large_revision_steadily_is_not_aborted()
    {
        _shard.Put("a", valueBytes: 3 * Limit);
        WatchStream steady = Watch(1);
        byte[] large = new byte[24 * Limits.Mebi];
        Assert.True(steady.Sending.TryTake(watcher: null!, [new WatchEvent(1, IsDelete: false, default, large, large.Length)]));
        Assert.Empty(TakeOnce(Watch(1)));
        for (int second = 0; second < 80; second++) Assert.False(steady.Sending.OnSecond(movedBytes: 310 * Limits.Kibi));
    }

    [Fact]
    public void The_overdraft_of_one_stream_gets_no_other_stream_aborted()
    {
        _shard.Put("a", valueBytes: 3 * Limit);
        Assert.Single(TakeOnce(Watch(1)));
        WatchStream pausing = Watch(2);
        _shard.Put("a");
        Assert.Single(TakeOnce(pausing));
        pausing.Sending.OnBlocked();
        for (int second = 0; second < 5; second++) Assert.False(pausing.Sending.OnSecond(movedBytes: 0));
    }

    [Theory]
    [InlineData(0, 40)]
    [InlineData(3, 2)]
    public void Shared_events_count_once_and_private_copies_each_time(int copies, int served)
    {
        WatchStream[] streams = [.. Enumerable.Range(0, 40).Select(_ => Watch(1, copies))];
        _shard.Put("a", valueBytes: 2_000);
        Assert.InRange(streams.Count(stream => TakeOnce(stream).Count > 0), served, served + 1);
    }

    [Fact]
    public void Small_notes_count_while_their_client_lags()
    {
        WatchStream stream = Watch(1);
        _shard.Put("a");
        int bytes = Assert.Single(Assert.Single(TakeOnce(stream)).Events).Bytes;
        stream.Sending.OnBlocked();
        Assert.Equal(bytes, _hub.UnsentBytes);
        stream.Sending.OnSent();
        Assert.Equal(0, _hub.UnsentBytes);
    }

    [Fact]
    public void History_that_streams_do_not_take_is_dropped_and_read_again()
    {
        for (int put = 0; put < 30; put++) _shard.Put("a", valueBytes: Large);
        WatchStream[] streams = [.. Enumerable.Range(1, 30).Select(start => Watch((ulong)start))];
        foreach (WatchStream stream in streams) Assert.Empty(stream.Take());
        Settle();
        Assert.InRange(_hub.UnsentBytes, 1, Limit / 4);
        Assert.InRange(_hub.HistoryReads, 1, 30);
        foreach ((int index, WatchStream stream) in streams.Index())
        {
            Assert.Equal((ulong)index + 1, Assert.Single(TakeOnce(stream)).Revision);
            stream.Close();
        }
    }

    [Fact]
    public void A_parked_watcher_ignores_the_read_that_was_begun_ahead_of_it()
    {
        for (int put = 0; put < 3; put++) _shard.Put("a", valueBytes: 3 * Limit);
        WatchStream first = Watch(1);
        Assert.Single(TakeOnce(first));
        WatchStream parked = Watch(1);
        Assert.Empty(TakeOnce(parked));
        first.Close();
        Assert.Equal(1UL, Assert.Single(TakeOnce(parked)).Revision);
    }

    [Fact]
    public void No_event_is_lost_or_repeated_however_streams_stall()
    {
        Random random = new(1);
        Dictionary<(WatchStream Stream, long Id), ulong> next = [];
        WatchStream[] streams = [.. Enumerable.Range(0, 12).Select(index => new WatchStream(_hub, () => { }, copies: index % 2 * 3))];
        ulong newest = _shard.Put("a").Revision;
        for (int step = 0; step < 10_000; step++)
        {
            WatchStream stream = streams[random.Next(streams.Length)];
            int action = random.Next(100);
            if (action < 2) newest = _shard.Put("a", valueBytes: random.Next(3) == 0 ? 8 : random.Next(4 * Large)).Revision;
            else if (action < 3 && stream.Count < 3) Add(stream, 1 + (ulong)random.NextInt64((long)newest));
            else if (action < 40) Check(stream);
            else if (action < 50) stream.Sending.OnSent();
            else if (action < 60) stream.Sending.OnBlocked();
            else if (action < 90) TryAnswer();
            else if (_paused.TryDequeue(out Action? then)) then();
        }

        for (int round = 0; round < 10_000 && next.Values.Any(revision => revision <= newest); round++)
        {
            Settle();
            Array.ForEach(streams, Check);
        }

        Assert.All(next.Values, revision => Assert.Equal(newest + 1, revision));
        foreach (WatchStream stream in streams) stream.Close();
        Assert.Equal(0, _hub.UnsentBytes);

        void Add(WatchStream stream, ulong start)
        {
            next[(stream, stream.Count)] = start;
            stream.Add(stream.Count, s_all, start, Head());
        }

        void Check(WatchStream stream)
        {
            foreach (WatchNote note in stream.Take())
                foreach (WatchEvent change in note.Events) Assert.Equal(next[(stream, note.Id)]++, change.Revision);
        }
    }

    private ChangesChunk Head() => _shard.Machine.Changes(ChangesRequest.Head(s_all.Keys));

    private WatchStream Watch(ulong start, int copies = 0)
    {
        WatchStream stream = new(_hub, () => { }, copies);
        stream.Add(0, s_all, start, Head());
        return stream;
    }

    private WatchStream[] StallAtDifferentRevisions(int count)
    {
        for (int put = 0; put < count; put++) _shard.Put("a", valueBytes: Large);
        WatchStream[] streams = [.. Enumerable.Range(1, count).Select(start => Watch((ulong)start))];
        foreach (WatchStream stream in streams) TakeOnce(stream);
        return streams;
    }

    /// <summary>Returns the first notes that the stream gets, or none if it waits for memory.</summary>
    private List<WatchNote> TakeOnce(WatchStream stream)
    {
        for (int attempt = 0; attempt < 3; attempt++)
        {
            Settle();
            if (stream.Take() is { Count: > 0 } notes) return notes;
        }

        return [];
    }

    /// <summary>Answers reads and ends pauses until none is left.</summary>
    private void Settle()
    {
        while (true)
        {
            if (TryAnswer()) continue;
            if (!_paused.TryDequeue(out Action? then)) return;
            then();
        }
    }

    /// <summary>Answers the first read that does not wait for a later revision.</summary>
    private bool TryAnswer()
    {
        int due = _reads.FindIndex(read => !read.Request.Waits || read.Request.Revision <= _shard.Machine.Meta.Revision);
        if (due < 0) return false;
        var (request, onAnswer) = _reads[due];
        _reads.RemoveAt(due);
        onAnswer(new KvResponse { Changes = _shard.Machine.Changes(request) });
        return true;
    }
}
