using RaftKv.MultiRaft.Snapshots;

namespace RaftKv.MultiRaft.Tests.Snapshots;

/// <summary>A node fetches a snapshot only if its disk has enough free space.</summary>
public sealed class SnapshotDiskSpaceTests
{
    // A snapshot can wait for free space. The log cannot, and would stop the process.
    [Fact]
    public void An_offer_that_the_disk_has_no_room_for_waits_until_there_is()
    {
        TestNetwork network = TestNetwork.Behind();
        SnapshotStreamer snapshots = network.Two.Host.Snapshots;
        network.Two.Machines.RoomBytes = 55; // It takes 56.
        network.Until(() => snapshots.WaitForRoom == 1);
        network.Pass(15_000_000);
        Assert.Equal((1, 0L), (snapshots.WaitForRoom, snapshots.Failed));
        Assert.Empty(network.Two.Machines.StagedStores);
        Assert.DoesNotContain(network.One.Machine.Checkpoints, checkpoint => checkpoint.WasVerified); // Nothing was sent.
        Assert.All(network.One.Machine.Checkpoints.SkipLast(1), checkpoint => Assert.True(checkpoint.IsDisposed));
        network.Two.Machines.RoomBytes = 56;
        network.Until(() => snapshots.Installed == 1);
        Assert.Equal(0, snapshots.WaitForRoom);
    }

    [Fact]
    public void What_others_still_have_to_fetch_is_room_that_is_taken()
    {
        TestNetwork network = new(groups: 2) { Loses = static _ => true };
        HostUnderTest two = network.Two;
        two.Machines.RoomBytes = 100;
        HandedSnapshot first = new(20, 6, 6, number: 1, group: 1);
        HandedSnapshot second = new(20, 6, 6, number: 2, group: 2);
        first.OfferTo(two);
        second.OfferTo(two);
        Assert.Equal((1, 1), (two.Machines.StagedStores.Count, two.Host.Snapshots.WaitForRoom));
        HandedSnapshot.SendChunk(two, first.Chunks.First());
        two.Machines.RoomBytes -= 40; // That is on the disk now.
        second.OfferTo(two);
        Assert.Single(two.Machines.StagedStores);
        two.Machines.RoomBytes = 16 + 56;
        second.OfferTo(two);
        Assert.Equal((2, 0), (two.Machines.StagedStores.Count, two.Host.Snapshots.WaitForRoom));
    }

    [Fact]
    public void A_group_that_is_offered_nothing_any_more_waits_for_no_room()
    {
        TestNetwork network = new() { Loses = static _ => true };
        HostUnderTest two = network.Two;
        two.Machines.RoomBytes = 0;
        new HandedSnapshot(20, 6, 6).OfferTo(two);
        Assert.Equal((1, network.Now + 10_000_000), (two.Host.Snapshots.WaitForRoom, two.Host.Snapshots.NextDueAt));
        network.After(10_000_000);
        Assert.True(two.Snapshots());
        Assert.Equal((0, long.MaxValue), (two.Host.Snapshots.WaitForRoom, two.Host.Snapshots.NextDueAt));
    }
}
