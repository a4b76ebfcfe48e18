using System.Text;
using RaftKv.Contracts;
using RaftKv.Kv;
using RaftKv.Raft;

namespace RaftKv.Simulator;

/// <summary>
/// Watches the keys of the other clients, over one stream at some node. It adds and cancels watches, stalls now and then, and resumes at
/// another node when its own dies. When everything has healed, each watch must reach the newest revision where it is.
/// </summary>
internal sealed class WatchClient(World world, CoordinationOracle oracle, SplitMix random)
{
    private const int MaxWatches = 5;

    private readonly List<Watch> _watches = [];
    private (SimNode Node, WatchHub Hub, WatchStream Stream)? _link;
    private long _nextId;

    private WatchStream? Stream => _link is var (node, hub, stream) && node.Hub == hub ? stream : null;

    public void Start()
    {
        oracle.Unsettled.Add(this);
        Step();
    }

    public override string ToString() =>
        $"at {_link?.Node.Name}, "
        + $"{string.Join(", ", _watches.Where(watch => !(watch.Last >= watch.Goal)).Select(watch => $"watch {watch.Id} is at {watch.Last} of {watch.Goal}"))}";

    private void Step()
    {
        if (world.IsQuiet && _watches.TrueForAll(watch => watch.Last >= watch.Goal))
        {
            Disconnect();
            oracle.Unsettled.Remove(this);
            return;
        }

        world.After(random.Below(600_000), Step);
        if (!world.IsQuiet)
            Change();
        if (Stream is null || _link?.Node == world.Dead)
            Connect();
        foreach (Watch watch in _watches)
            if (!watch.IsOpen || (world.IsQuiet ? !watch.HasAskedForGoal : random.Chance(50_000)))
                AskHead(watch);
    }

    private void Change()
    {
        switch (random.Below(30))
        {
            case 0:
                Disconnect();
                break;
            case < 4 when _watches.Count == MaxWatches:
                Watch ended = _watches[(int)random.Below(MaxWatches)];
                Stream?.Remove(ended.Id);
                _watches.Remove(ended);
                break;
            case < 12 when _watches.Count < MaxWatches:
                _watches.Add(new Watch(_nextId++, DrawQuery()));
                break;
            case > 20:
                Stream?.TellProgress();
                break;
        }
    }

    private WatchQuery DrawQuery()
    {
        string[] prefixes =
        [
            world.Prefix("etcd"),
            world.Prefix("etcd") + "key",
            world.Prefix("lock"),
            world.Prefix("lease0"),
            world.LiveMap.Current.Shards.Length == 1 || world.Options.IsUntagged ? "" : world.Prefix("lease1"),
        ];
        EtcdRange keys = random.Chance(300_000)
            ? new EtcdRange(Encoding.ASCII.GetBytes(World.KeyName((int)random.Below(world.Options.Keys))), null)
            : EtcdRange.OfPrefix(Encoding.ASCII.GetBytes(prefixes[random.Below(prefixes.Length)]));
        return new WatchQuery(keys)
        {
            SkipsPuts = random.Chance(100_000),
            SkipsDeletes = random.Chance(100_000),
            WantsPrevious = random.Chance(300_000),
            WantsProgress = random.Chance(500_000),
            NeedsLeader = random.Chance(300_000),
        };
    }

    private void Disconnect()
    {
        Stream?.Close();
        _link = null;
        foreach (Watch watch in _watches)
            watch.IsOpen = false;
    }

    private void Connect()
    {
        Disconnect();
        SimNode node = world.AnyNode(random);
        if (node.Hub is not { } hub)
            return;
        WatchStream? stream = null;
        stream = new WatchStream(hub, () => world.After(random.Below(!world.IsQuiet && random.Chance(20_000) ? 3_000_000 : 20_000), () =>
                {
                    if (Stream == stream)
                        Take(stream!);
                }), owner: (ulong)(_nextId % 2), parsesEvents: _nextId % 3 == 0);
        _link = (node, hub, stream);
    }

    /// <summary>Notes that have a reservation keep it for a while, as they do on a slow connection.</summary>
    private void Take(WatchStream stream)
    {
        stream.Take().ForEach(OnNote);
        if (!stream.Sending.IsCounted)
            return;
        world.After(random.Below(world.IsQuiet ? 1_000 : 200_000), () =>
        {
            if (Stream == stream)
                stream.Sending.OnSent();
        });
    }

    /// <summary>Then it opens the watch, or asks for its progress.</summary>
    private void AskHead(Watch watch)
    {
        if (Stream is not { } stream || watch.IsAsking)
            return;
        watch.IsAsking = true;
        SimNode node = _link!.Value.Node;
        EtcdRange keys = world.TakesUntagged(node) ? watch.Query.Keys : watch.Query.Keys with { End = null };
        SimCall.SendTogether(world, node, ChangesRequest.Head(keys).ToRequest().Encode(), keys.Hashes.Start, answer =>
        {
            watch.IsAsking = false;
            if (answer.Error is null && Stream == stream && _watches.Contains(watch))
                OnHead(watch, stream, ChangesChunk.Of(answer));
        });
    }

    private void OnHead(Watch watch, WatchStream stream, ChangesChunk head)
    {
        if (watch.IsOpen)
        {
            if (world.IsQuiet)
                (watch.Goal, watch.HasAskedForGoal) = (head.Newest, true);
            stream.AskProgress(head);
        }
        else if (head.Shard.Contains(watch.Query.Keys.Hashes))
        {
            watch.Last ??= head.Newest - Math.Min(head.Newest, random.Chance(500_000) ? 0 : (ulong)random.Below(60));
            (watch.IsOpen, watch.HasAskedForGoal) = (true, false);
            world.Trace(() => $"watch {watch.Id} opens at {_link!.Value.Node.Name} behind {watch.Last}, the shard is at {head.Newest}");
            stream.Add(watch.Id, watch.Query, watch.Last.Value + 1, head);
        }
        else
        {
            _watches.Remove(watch);
        }
    }

    private void OnNote(WatchNote note)
    {
        world.Trace(() => $"watch {note.Id} gets {note.Events.Count} events up to {note.Revision} {note.End}");
        foreach (Watch watch in _watches.Where(watch => watch.IsOpen && (note.Id == watch.Id || note.Id == WatchNote.AllWatchers)))
        {
            oracle.CheckNote(watch.Query, watch.Last!.Value, note, world.Safety.Compacted);
            watch.Last = note.Revision;
            if (note.End is not { } end)
                continue;
            Invariant.Holds(IsRight(end, watch.Query, note.Revision), $"a watcher at {note.Revision} is cancelled with {end}");
            (watch.Last, watch.IsOpen) = (end.ResumeAt - 1, false);
        }
    }

    private bool IsRight(WatchEnd end, WatchQuery query, ulong revision)
    {
        if (end.Error == ErrorCode.RevisionCompacted)
            return end.ResumeAt > revision + 1 && end.ResumeAt <= Math.Max(world.Safety.Compacted, world.Since) + 1;
        if (end.ResumeAt != revision + 1)
            return false;
        if (end.Error == ErrorCode.ShuttingDown)
            return query.NeedsLeader && world.Cluster!.HasBegunToRemove(_link!.Value.Node);
        return end.Error == ErrorCode.NoLeader ? query.NeedsLeader : query.Keys.Hash is null && !world.Options.HasSequence;
    }

    private sealed class Watch(long id, WatchQuery query)
    {
        public long Id => id;

        public WatchQuery Query => query;

        /// <summary>It has everything up to this revision. Null: it has not begun.</summary>
        public ulong? Last { get; set; }

        public ulong? Goal { get; set; }

        public bool HasAskedForGoal { get; set; }

        public bool IsOpen { get; set; }

        public bool IsAsking { get; set; }
    }
}
