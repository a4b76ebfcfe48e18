using RaftKv.Kv.Tests.Routing;
using RaftKv.Kv.Tests.StateMachine;

namespace RaftKv.Kv.Tests.CrossShard;

public sealed class ReadAdmissionTests
{
    private readonly PlanRig _rig = new();
    private readonly ReadAdmission _reads;
    private readonly TestCall[] _running;

    public ReadAdmissionTests()
    {
        _reads = new ReadAdmission(_rig.Host);
        _running = [.. Enumerable.Range(0, ReadAdmission.MaxRunning).Select(_ => Read())];
        Assert.All(_running, read => Assert.True(_reads.TryEnter(read)));
    }

    [Fact]
    public void A_read_waits_until_another_ends_or_has_run_for_long()
    {
        Assert.False(_reads.TryEnter(Read()));
        (Pending<bool> first, Pending<bool> second) = (_reads.WaitAsync(Read()), _reads.WaitAsync(Read()));
        _reads.Leave(_running[0]);
        Tick(99_999);
        Assert.Equal((true, false), (first.GetResult(), second.IsCompleted));
        Tick(1);
        Assert.True(second.GetResult());
    }

    [Fact]
    public void Users_take_turns()
    {
        Pending<bool>[] waiting = [_reads.WaitAsync(Read(user: 1)), _reads.WaitAsync(Read(user: 1)), _reads.WaitAsync(Read(user: 2))];
        _reads.Leave(_running[0]);
        _reads.Leave(_running[1]);
        Assert.Equal([true, false, true], waiting.Select(read => read.IsCompleted));
    }

    [Fact]
    public void A_read_whose_deadline_passes_while_it_waits_never_starts()
    {
        Pending<bool> waiting = _reads.WaitAsync(Read(timeoutMicros: 50_000));
        Tick(50_000);
        Assert.Equal((false, false), (waiting.GetResult(), _reads.HasWaiting));
    }

    private TestCall Read(ulong user = 0, long timeoutMicros = 5_000_000) =>
        new(new KvRequest(KvOperation.Get, Entries.Bytes("k")), _rig.Host.Now + timeoutMicros) { User = user };

    private void Tick(long afterMicros)
    {
        _rig.Advance(afterMicros);
        _reads.OnTick();
    }
}
