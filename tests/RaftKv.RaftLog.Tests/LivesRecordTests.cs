using RaftKv.MultiRaft.Wire;
using RaftKv.Raft;

namespace RaftKv.RaftLog.Tests;

public sealed class LivesRecordTests
{
    [Fact]
    public void The_newest_record_of_lives_outlasts_its_segment_and_writers_that_know_nothing_of_it()
    {
        MemoryDisk disk = new();
        using (SmallLog born = SmallLog.Born(disk))
        {
            for (ulong boot = 1; boot <= 40; boot++)
            {
                born.Log.AddLives(new LivesRecord(boot, [new Life(3, 4)], 2, [(new NodeId(5), new DiskPosition(6, 7, 8))]));
                born.Truncate();
            }
        }

        for (int start = 0; start < 3; start++)
        {
            using SmallLog log = SmallLog.Open(disk, out _);
            LivesRecord lives = log.Log.RecoveredLives!;
            Assert.Equal((40UL, 2UL, new Life(3, 4)), (lives.BootId, lives.ForgottenBatch, Assert.Single(lives.Ended)));
            Assert.Equal((new NodeId(5), new DiskPosition(6, 7, 8)), Assert.Single(lives.Peers));
            log.TruncateUntilFreed(log.Segments[^1]);
        }
    }
}
