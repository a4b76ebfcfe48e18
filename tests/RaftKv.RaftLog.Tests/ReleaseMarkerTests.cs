using RaftKv.MultiRaft;

namespace RaftKv.RaftLog.Tests;

public sealed class ReleaseMarkerTests
{
    private readonly MemoryDisk _disk = new();

    [Fact]
    public void Only_a_final_upgrade_leaves_a_file_that_earlier_releases_refuse()
    {
        ReleaseMarker.Write(_disk, Releases.V1_6.Version);
        Assert.Empty(_disk.List());

        ReleaseMarker.Write(_disk, Releases.V1_7.Version);
        ReleaseMarker.Write(_disk, Releases.V1_7.Version);
        Assert.Equal([".this-directory-needs-raftkv-1.7-or-later.log"], _disk.List());
        Assert.DoesNotContain(_disk.List(), SegmentNames.IsSegment);
        Assert.Null(ReleaseMarker.LaterReleaseOf(_disk));
    }

    [Fact]
    public void The_marker_of_a_later_release_is_recognized()
    {
        ReleaseMarker.Write(_disk, Releases.V1_7.Version);
        _disk.Create(".this-directory-needs-raftkv-1.100-or-later.log").Dispose();
        Assert.Equal(new Version(1, 100), ReleaseMarker.LaterReleaseOf(_disk));
    }
}
