using RaftKv.MultiRaft.Ports;
using RaftKv.Raft;

namespace RaftKv.RaftLog.Tests;

public sealed class GroupLogTests
{
    private readonly Segment _segment = new(default!, new MemoryDisk().Create("segment"));
    private readonly GroupLog _log = new(new GroupId(1));

    public GroupLogTests() => CutTo(0, keepsLogBehind: false);

    [Fact]
    public void The_index_takes_32_bytes_for_each_entry_and_never_doubles()
    {
        const int Entries = (1 << 17) + 1;
        long before = GC.GetAllocatedBytesForCurrentThread();
        Append(1, Entries);
        Assert.InRange(GC.GetAllocatedBytesForCurrentThread() - before, 0, 33 * Entries);
    }

    [Fact]
    public void Places_survive_cuts_at_both_ends()
    {
        foreach (ulong step in (ulong[])[1, 511, 512, 513, 2_000, 3])
        {
            Append(_log.Last.Value + 1, 3 * step);
            Append(_log.Last.Value - step, 1);
            CutTo(_log.First.Value + step - 1, keepsLogBehind: step != 2_000);
            for (LogIndex index = _log.First; index <= _log.Last; index = index.Next)
            {
                EntryPlace place = _log.PlaceOf(index);
                Assert.Equal((PlaceOf(index.Value), index.Value % 2 == 0), (place.Record, place.IsConfiguration));
            }
        }
    }

    private RecordPlace PlaceOf(ulong index) => new(_segment, int.MaxValue + (long)index, (int)index, index);

    private void CutTo(ulong index, bool keepsLogBehind) =>
        _log.SetCommitPoint(new CommitPoint(default, 1, new LogIndex(index), Term.Zero, null!, 0, 0), keepsLogBehind, PlaceOf(0));

    private void Append(ulong first, ulong count)
    {
        for (ulong index = first; index < first + count; index++)
            Assert.True(_log.TrySetEntry(new LogIndex(index), Term.Zero, index % 2 == 0, PlaceOf(index)));
    }
}
