using RaftKv.MultiRaft.Health;
using RaftKv.MultiRaft.Wire;
using RaftKv.Raft;

namespace RaftKv.MultiRaft.Tests.Health;

/// <summary>A leader on node 1 has followers on nodes 2 and 3, which keep up and send health reports.</summary>
public sealed class EvacuationTests
{
    private static readonly HealthReport Healthy = new(default, MissesAddressee: false, default);

    private readonly HostFixture _leader = HostFixture.Leading();

    public EvacuationTests() => _leader.Receive(Some.Message(MessageKind.AppendResponse, 3, 1, 6, index: 11));

    [Fact]
    public void A_leader_whose_log_stalls_keeps_leading_while_the_logs_of_its_peers_are_as_slow()
    {
        StallLog();
        Run(seconds: 1, WithLog(800_000), WithLog(800_000));
        Assert.Equal((true, true, Role.Leader), (_leader.Worker.IsDiskStalled, _leader.Worker.Health.IsHealthy, _leader.Group.Role));
        Assert.Equal((byte)NodeCondition.Well, _leader.Links.LastHeartbeat[Some.Node(2)][8]);
    }

    [Fact]
    public void A_leader_whose_log_stalls_resigns_for_the_voter_whose_log_works()
    {
        StallLog();
        Run(seconds: 1, WithLog(800_000), Healthy);
        Assert.Equal((Role.Follower, "r3"), (_leader.Group.Role, Told()));
    }

    [Fact]
    public void A_leader_whose_log_stalls_keeps_leading_if_the_better_node_cannot_take_over()
    {
        StallLog();
        Run(seconds: 1, WithLog(800_000), Healthy, NodeCondition.Leaving);
        Assert.Equal((HealthCause.LogStalled, Role.Leader), (_leader.Worker.Health.Cause, _leader.Group.Role));
    }

    [Fact]
    public void A_degraded_leader_tries_a_transfer_and_resigns_if_that_does_not_end_in_time()
    {
        HealthReport deaf = Healthy with { MissesAddressee = true, Verdict = new(HealthCause.CutLink) };
        Run(seconds: 2.2, deaf, Healthy);
        Assert.Equal((Role.Leader, "r3"), (_leader.Group.Role, Told()));
        Run(seconds: 0.6, deaf, Healthy);
        Assert.Contains(_leader.Group.RoleChanges, change => change.Reason == RoleChangeReason.Degraded);
    }

    [Fact]
    public void A_degraded_leader_does_not_hand_a_shard_to_a_node_whose_disk_is_full()
    {
        Run(seconds: 4, Healthy with { MissesAddressee = true, Verdict = new(HealthCause.CutLink) }, Healthy, NodeCondition.DiskFull);
        Assert.Equal((true, ""), (_leader.Worker.Health.IsDegraded, Told()));
    }

    [Fact]
    public void A_node_that_stops_prefers_a_healthy_successor()
    {
        Run(seconds: 0.5, Healthy with { Verdict = new(HealthCause.SlowLog, IsRecovering: true) }, Healthy);
        _leader.OnStep(now => _leader.Worker.BeginHandOver(now, static () => { }));
        _leader.Settle();
        Assert.Equal("r3", Told());
    }

    private static HealthReport WithLog(long micros)
    {
        HealthMeasures measures = default;
        measures.Set(HealthCause.SlowLog, micros);
        measures.Set(HealthCause.LogStalled, micros);
        return Healthy with { Measures = measures };
    }

    /// <summary>Begins a write that never ends, because <see cref="Run"/> runs only STEP.</summary>
    private void StallLog()
    {
        _leader.Propose("p");
        _leader.Step();
        _leader.Host.LogWriter.Begin(_leader.Now);
    }

    private void Run(double seconds, HealthReport second, HealthReport third, NodeCondition ofThird = NodeCondition.Well)
    {
        for (long end = _leader.Now + (long)(seconds * 1_000_000); _leader.Now < end; _leader.After(HostFixture.Options.TickMicros))
        {
            Hear(2, second, NodeCondition.Well);
            Hear(3, third, ofThird);
            _leader.Step();
        }
    }

    private void Hear(int node, HealthReport report, NodeCondition condition)
    {
        byte[] heartbeat = NodeWatch.Heartbeat(bootId: 7, condition, losses: 0, clock: 1, health: report);
        _leader.Worker.OnFrame(Some.Node(node), FrameKind.NodeHeartbeat, heartbeat[PeerFrame.HeaderBytes..]);
        byte[] answer = Some.Body((1UL, Some.Message(MessageKind.HeartbeatResponse, (ulong)node, 1, 6)));
        _leader.Worker.OnFrame(Some.Node(node), FrameKind.RaftMessages, answer);
    }

    /// <summary>Returns the replicas that have been told to take over.</summary>
    private string Told()
    {
        string sent = string.Join('\n', _leader.Trace.Take());
        return string.Join(' ', ((string[])["r2", "r3"]).Where(to => sent.Contains($"r1>{to} TimeoutNow", StringComparison.Ordinal)));
    }
}
