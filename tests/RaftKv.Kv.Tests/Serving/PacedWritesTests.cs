using RaftKv.Contracts;
using RaftKv.Kv.Tests.Routing;
using RaftKv.Raft;

namespace RaftKv.Kv.Tests.Serving;

/// <summary>The copy of a merge has caught up, and one large write has used the page of credit that this leaves.</summary>
public sealed class PacedWritesTests
{
    private const int PageBytes = Limits.Mebi;

    private readonly RouterNode _node = RouterNode.Alone(shards: 2);
    private readonly KvStateMachine _shard;
    private readonly PacedWrites _paced;
    private readonly List<Attempt> _resumed = [];

    public PacedWritesTests()
    {
        _shard = (KvStateMachine)_node.Host.Worker.MachineOf(new GroupId(1))!;
        _paced = new PacedWrites("n1", _node.Router.Timeouts, _node.Host.Worker, (_, write) =>
        {
            _resumed.Add(write);
            return RunStatus.Begun;
        });
        _shard.Pace.OnExported(0, hasCaughtUp: true);
        Assert.True(Passes(PageBytes));
    }

    [Fact]
    public void Each_step_lets_the_most_urgent_write_pass_and_the_others_are_sent_back_as_not_applied()
    {
        (RecordedAttempt patient, RecordedAttempt urgent) = (Hold(seconds: 9), Hold(seconds: 2));
        _paced.OnTurn(_node.Now);
        Assert.Empty(_resumed);
        _shard.Pace.OnExported(0, hasCaughtUp: true);
        _paced.OnTurn(_node.Now + 250_000);
        Assert.Equal([urgent], _resumed);
        Assert.Equal(ConflictKind.Sealed, patient.Response?.Conflict?.Kind);
    }

    [Fact]
    public void Renewals_commits_and_a_few_small_writes_do_not_wait()
    {
        Hold(seconds: 5);
        Assert.Equal(62, Enumerable.Range(0, 100).Count(_ => Passes(100)));
        Assert.True(Passes(PageBytes, KvOperation.Renew) && Passes(PageBytes, KvOperation.Resolve));
    }

    [Fact]
    public void A_merge_that_stands_still_holds_no_write()
    {
        Assert.False(Passes(PageBytes, afterMicros: 999_999));
        Assert.True(Passes(PageBytes, afterMicros: 1_000_000));
    }

    private bool Passes(int bytes, KvOperation operation = KvOperation.Put, long afterMicros = 0) =>
        _paced.TryPass(_node.Now + afterMicros, _shard, operation, bytes);

    private RecordedAttempt Hold(long seconds)
    {
        RecordedAttempt write = new(_node.Router, [], _node.Now + (seconds * 1_000_000)) { KnownVersion = 1 };
        (write.Group, write.Entry) = (_shard.Group, new byte[PageBytes]);
        Assert.False(Passes(PageBytes));
        Assert.True(_paced.TryHold(_node.Now, write));
        return write;
    }
}
