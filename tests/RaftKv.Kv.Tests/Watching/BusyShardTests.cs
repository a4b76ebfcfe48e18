using RaftKv.Contracts;
using RaftKv.Kv.Tests.Merges;
using RaftKv.Kv.Tests.StateMachine;

namespace RaftKv.Kv.Tests.Watching;

/// <summary>A bulk load writes several chunks of changes between any two reads of a watch.</summary>
public sealed class BusyShardTests
{
    private const int RowsPerTurn = 4_000,
        Turns = 12;

    [Theory, Trait("Stage", "long")]
    [InlineData("flag", false)]
    [InlineData("flag", true)]
    [InlineData("", false)]
    [InlineData("", true)]
    public void A_watcher_keeps_up_with_a_load_whether_or_not_it_wants_those_keys(string prefix, bool beginsBehind)
    {
        using DrivenShard shard = new();
        Queue<Action> due = [];
        LiveMap map = new(ShardMap.Initial(["n1"], 1, 1, false));
        WatchHub hub = new(new WatchOptions(), map, new RequestPool(200 * Limits.Mebi), Read, due.Enqueue, due.Enqueue);
        WatchStream stream = new(hub, () => { });
        EtcdRange keys = EtcdRange.OfPrefix(Entries.Bytes(prefix));
        List<ulong> written = [],
            seen = [];
        for (int turn = 0; beginsBehind && turn < 3; turn++)
            Load();
        stream.Add(0, new WatchQuery(keys), 1, shard.Machine.Changes(ChangesRequest.Head(keys)));
        for (int turn = 0; turn < Turns; turn++)
        {
            Load();
            for (int steps = due.Count; steps > 0; steps--)
                due.Dequeue()();
            while (stream.Take() is { Count: > 0 } notes)
                seen.AddRange(notes.SelectMany(note => note.Events).Select(one => one.Revision));
        }

        Assert.Equal(written, seen);

        void Load()
        {
            ulong first = shard.Machine.Meta.Revision + 1;
            string[] loaded = [.. Enumerable.Range(0, RowsPerTurn).Select(i => $"k{first + (ulong)i}"), "flag"];
            shard.ApplyBatch([.. loaded.Select(key => (ShardPair.PutOf(key, valueBytes: 80).Encode(), 0UL))]);
            written.AddRange(loaded.Index().Where(one => keys.Contains(Entries.Bytes(one.Item))).Select(one => first + (ulong)one.Index));
        }

        void Read(KvRequest request, ulong hash, long timeoutMicros, ReadMemory memory, Action<KvResponse> then) =>
            due.Enqueue(() => then(new KvResponse { Changes = shard.Machine.Changes(ChangesRequest.Decode(request.Value)) }));
    }
}
