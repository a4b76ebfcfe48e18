namespace RaftKv.Raft.Tests.Model;

/// <summary>A node from its start to its crash, with the calls of its clients. A call that fails or loses a frame never ends.</summary>
internal sealed class Node
{
    private readonly World _world;

    public Node(World world, int id, IEnumerable<Stored> disks)
    {
        (_world, Id, Sequencing) = (world, id, new Sequencing(world, this));
        Members = [.. disks.Select((disk, shard) => new Member(world, this, shard, disk))];
    }

    public int Id { get; }
    public Member[] Members { get; }
    public Sequencing Sequencing { get; }
    private History History => _world.History;

    public void After(int time, Action action) => _world.After(time, () => { if (_world.Nodes[Id] == this) action(); });

    public void Send(int to, Action<Node> handle)
    {
        if (to == Id) After(0, () => handle(this));
        else if (to >= 0) _world.Send(Id, to, World.CallChannel, handle);
    }

    /// <summary>A node that has restarted ignores the answers to its earlier requests.</summary>
    public void Reply(Node asker, Action handle) => Send(asker.Id, receiver => { if (receiver == asker) handle(); });

    public void Write(int shard) => Submit(History.Begin(StepKind.Write, shard), Sequencing.Witness, _ => { });

    public void Transact(int home)
    {
        Step prepare = History.Begin(StepKind.Prepare, World.Shards - home);
        Witness early = Sequencing.Witness;
        Submit(prepare, early, vote =>
        {
            Witness witness = _world.Has(Variant.EarlyWitnessForFinish) ? early : Sequencing.Witness;
            Submit(History.BeginFinish(prepare, home, vote), witness, _ => _world.Reach(Reached.Transaction));
        });
    }

    public void ReadAtRevision(int shard)
    {
        Step read = History.Begin(StepKind.Read, shard);
        Member member = Members[shard];
        Sequencing.Ask(read, Sequencing.Witness, (revision, watermark) =>
        {
            After(15, () => { if (member.Committed.Revision < watermark) Submit(History.Begin(StepKind.Fill, shard), default, _ => { }); });
            When(member, () => member.Committed.Revision >= watermark, () => History.OnRead(read, revision, member.Committed));
        });
    }

    public void ReadAtIndex(int shard)
    {
        int floor = History.Seen[shard];
        Member member = Members[shard];
        member.Pair.Read(index => When(member, () => member.Committed.Index >= index, () => History.OnRead(member, index, floor)));
    }

    private static void When(Member member, Func<bool> isReady, Action then) => member.Until(() =>
    {
        if (!isReady()) return false;
        then();
        return true;
    });

    /// <summary>Sends a step to its shard's leader. The answer comes from this node's own replica or from that leader.</summary>
    private void Submit(Step step, Witness witness, Action<LogEntry> then)
    {
        bool isAnswered = false;
        Send(Members[step.Shard].Leader, leader => leader.Propose(step, witness, entry =>
        {
            leader.Reply(this, () => WhenApplied(step.Shard, entry.Index, entry.Term, Answer));
            leader.WhenApplied(step.Shard, entry.Index, entry.Term, applied => leader.Reply(this, () => Answer(applied)));
        }));

        void Answer(LogEntry applied)
        {
            if (isAnswered || applied.Step is null) return;
            isAnswered = true;
            History.OnAnswered(step, applied);
            then(applied);
        }
    }

    private void Propose(Step step, Witness witness, Action<LogEntry> onAppended)
    {
        Member member = Members[step.Shard];
        if (!member.Leads) return;
        Sequencing.Ask(step, witness, (revision, _) =>
        {
            if (!member.Leads) return;
            member.Append(member.Last.Then(member.Term, step, revision));
            if (revision < member.Last.Revision) _world.Reach(Reached.LateEntry);
            onAppended(member.Last);
        });
    }

    private void WhenApplied(int shard, int index, int term, Action<LogEntry> then)
    {
        Member member = Members[shard];
        When(member, () => member.Committed.Index >= index, () =>
        {
            LogEntry applied = member.Committed.At(index);
            if (applied.Term == term || (!member.Leads && _world.Has(Variant.AnswersReplacedEntry))) then(applied);
            else _world.Reach(Reached.ReplacedEntry);
        });
    }
}
