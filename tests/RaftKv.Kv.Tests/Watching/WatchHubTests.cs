using RaftKv.Contracts;
using RaftKv.Kv.Tests.StateMachine;

namespace RaftKv.Kv.Tests.Watching;

/// <summary>What a hub costs and where it ends a watch. The simulator checks its order under faults.</summary>
public sealed class WatchHubTests : IDisposable
{
    private static readonly WatchOptions s_options = new() { RecentBytes = 4_000, QueueBytes = 2_000, ChunkBytes = 500, MaxRevisionBytes = 5_000 };
    private static readonly WatchQuery s_all = new(EtcdRange.OfPrefix(default));

    private readonly DrivenShard _shard = new();
    private readonly List<(ChangesRequest Request, Action<KvResponse> OnAnswer)> _reads = [];
    private readonly WatchHub _hub;
    private int _answered;

    public WatchHubTests() => _hub = new WatchHub(
        s_options, new LiveMap(ShardMap.Initial(["n1"], 1, 1, false)), (request, _, _, then) => _reads.Add((ChangesRequest.Decode(request.Value), then)));

    private ChangesChunk Head => _shard.Machine.Changes(ChangesRequest.Head(s_all.Keys));

    public void Dispose() => _shard.Dispose();

    [Fact]
    public void A_watcher_that_does_not_read_costs_no_read_and_no_memory_and_loses_nothing()
    {
        (WatchStream stalled, WatchStream eager) = (Watch(s_all), Watch(s_all));
        Assert.Empty(Drain(stalled));
        for (ulong revision = 1; revision <= 500; revision++)
        {
            _shard.Put("a");
            Assert.Equal(revision, Assert.Single(Drain(eager)).Revision);
        }

        Assert.Equal((500, 0), (_answered, _hub.HistoryReads));
        Assert.InRange(_hub.RecentBytes, 1, s_options.RecentBytes + s_options.ChunkBytes);
        Assert.Equal(Enumerable.Range(1, 500), Drain(stalled).SelectMany(note => note.Events).Select(change => (int)change.Revision));
    }

    [Fact]
    public void Ten_thousand_watchers_share_one_read_and_the_last_to_leave_ends_the_reading()
    {
        WatchStream[] streams = [.. Enumerable.Range(0, 10_000).Select(_ => Watch(s_all))];
        _shard.Put("a");
        Assert.All(streams, stream => Assert.Single(Drain(stream)));
        Assert.Equal(1, _answered);
        foreach (WatchStream stream in streams) stream.Close();
        _shard.Put("a");
        Assert.Empty(Drain(streams[0]));
        Assert.Equal((0, 0, 0), (_reads.Count, _hub.Watchers, _hub.RecentBytes));
    }

    [Fact]
    public void A_revision_that_is_too_large_ends_only_the_watchers_that_it_is_too_large_for()
    {
        (WatchStream wide, WatchStream narrow) = (Watch(s_all), Watch(new(EtcdRange.OfPrefix("k1"u8.ToArray()))));
        _shard.Put("a");
        KvTxn txn = new([], [.. Enumerable.Range(0, 100).Select(i => new KvRequest(KvOperation.Put, Entries.Bytes($"k{i}")))], []);
        _shard.Apply(new KvRequest(KvOperation.Txn, default, txn.Encode()).Encode());
        Assert.Equal([(1UL, null), (1UL, ErrorCode.BatchTooLarge)], Drain(wide).Select(note => (note.Revision, note.End?.Error)));
        Assert.Equal(11, Assert.Single(Drain(narrow)).Events.Count);
    }

    [Fact]
    public void A_watch_may_begin_at_the_revision_of_a_compaction_and_sees_a_delete_there()
    {
        _shard.Put("a");
        _shard.Apply<KvApplied>(new KvRequest(KvOperation.Delete, "a"u8.ToArray()));
        _shard.Apply<EtcdApplied>(KvRequest.CompactTo(2));
        _shard.ExpireAfter(1);
        Assert.True(Drain(Watch(s_all with { WantsPrevious = true }, start: 2)) is [{ Events: [{ IsDelete: true, Revision: 2 }] }]);
        Assert.Equal(WatchEnd.Compacted(1, 2), Assert.Single(Drain(Watch(s_all, start: 1))).End);
        Assert.Empty(_shard.Check());

        _shard.Apply<EtcdApplied>(KvRequest.CompactTo(_shard.Put("b").Revision));
        _shard.ExpireAfter(1);
        Assert.Single(Shard.RowsOf(_shard.Store), row => row.Key[0] == RowLayout.VersionTag);
    }

    [Fact]
    public void A_watch_of_the_future_hears_nothing_before_it_not_even_progress()
    {
        WatchStream stream = Watch(s_all with { WantsProgress = true }, start: 3);
        _shard.Put("a");
        stream.TellProgress();
        stream.AskProgress(Head);
        Assert.Empty(Drain(stream));
        _shard.Put("a");
        Assert.Equal([(0, 2UL, 0), (-1, 2UL, 0)], Drain(stream).Select(note => (note.Id, note.Revision, note.Events.Count)));
    }

    [Fact]
    public void A_node_that_is_cut_off_tells_no_progress_and_ends_the_watches_that_need_a_leader()
    {
        (WatchStream patient, WatchStream hurried) = (Watch(s_all with { WantsProgress = true }), Watch(s_all with { NeedsLeader = true }));
        _reads[0].OnAnswer(KvResponse.Fail(ErrorCode.Deadline, ""));
        _reads[1].OnAnswer(KvResponse.Fail(ErrorCode.NoLeader, ""));
        _reads.Clear();
        patient.TellProgress();
        Assert.Empty(Drain(patient));
        Assert.Equal(ErrorCode.NoLeader, Assert.Single(Drain(hurried)).End?.Error);
        _shard.Put("a");
        _hub.Retry();
        Assert.Single(Assert.Single(Drain(patient)).Events);
    }

    private WatchStream Watch(WatchQuery query, ulong start = 1)
    {
        WatchStream stream = new(_hub, () => { });
        stream.Add(0, query, start, Head);
        return stream;
    }

    /// <summary>Answers reads and takes notes, until there are none of either.</summary>
    private List<WatchNote> Drain(WatchStream stream)
    {
        for (List<WatchNote> notes = []; ;)
        {
            List<WatchNote> taken = stream.Take();
            notes.AddRange(taken);
            int due = _reads.FindIndex(read => !read.Request.Waits || read.Request.Revision <= _shard.Machine.Meta.Revision);
            if (due < 0 && taken.Count == 0) return notes;
            if (due < 0) continue;
            var (request, onAnswer) = _reads[due];
            _reads.RemoveAt(due);
            _answered++;
            onAnswer(new KvResponse { Value = _shard.Machine.Changes(request).Encode() });
        }
    }
}
