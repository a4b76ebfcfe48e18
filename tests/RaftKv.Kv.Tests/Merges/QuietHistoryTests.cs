using RaftKv.Contracts;
using RaftKv.Kv.Tests.StateMachine;
using static RaftKv.Kv.Tests.Merges.ShardPair;

namespace RaftKv.Kv.Tests.Merges;

/// <summary>If only time limits the history, a deleted value goes on time, although nobody writes after the delete.</summary>
public sealed class QuietHistoryTests : IDisposable
{
    private const long HistoryMillis = 160_000;

    private readonly ShardPair _pair = new(Limits.Default with { HistoryMillis = HistoryMillis, HistoryRevisions = 0 });

    private DrivenShard Target => _pair.Target;

    public void Dispose() => _pair.Dispose();

    [Theory]
    [InlineData(3, false)]
    [InlineData(4, true)]
    public void From_level_4_on_an_absorbed_delete_is_compacted(byte level, bool isCompacted)
    {
        Target.Level = level;
        _pair.Split();
        _pair.Write(PutOf(LowerKeys[0]));
        Idle(2 * HistoryMillis);
        ulong deleted = PutAndDelete(UpperKeys[0]);
        Assert.True(_pair.MergeAll().IsDone);
        Idle(HistoryMillis - 1);
        Assert.True(Target.Machine.Meta.CompactRevision < deleted);
        Idle((HistoryMillis / 16) + 1);
        Assert.Equal(isCompacted, Target.Machine.Meta.CompactRevision >= deleted);
    }

    [Fact]
    public void A_delete_just_after_another_write_is_compacted()
    {
        _pair.Split();
        ulong deleted = PutAndDelete(LowerKeys[0]);
        Idle(HistoryMillis + (HistoryMillis / 16));
        Assert.Equal(deleted, Target.Machine.Meta.CompactRevision);
    }

    private ulong PutAndDelete(string key)
    {
        _pair.Write(PutOf(key));
        return Assert.IsType<KvApplied>(_pair.Write(new KvRequest(KvOperation.Delete, Entries.Bytes(key)))).Revision;
    }

    /// <summary>Lets time pass, and applies only the entries that the shard asks for.</summary>
    private void Idle(long millis)
    {
        ulong end = Target.Now + (ulong)millis;
        for (int entries = 0; Target.Machine.NextCompactionMillis is { } due && due <= end; entries++)
        {
            Assert.InRange(entries, 0, 20);
            Target.ExpireAfter(due - Math.Min(due, Target.Now));
        }

        Target.Now = end;
    }
}
