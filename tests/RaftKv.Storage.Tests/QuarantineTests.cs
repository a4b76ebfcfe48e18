using RaftKv.Raft;

namespace RaftKv.Storage.Tests;

public sealed class QuarantineTests : IDisposable
{
    private readonly DirectoryInfo _root = Directory.CreateTempSubdirectory("raftkv-quarantine-");

    public void Dispose() => _root.Delete(recursive: true);

    [Theory]
    [InlineData(200, 1)]
    [InlineData(199, 0)]
    public void A_damaged_store_gives_way_to_its_successor_and_stays_listed(long roomBytes, int files)
    {
        (GroupId group, ReplicaId replica) = (new(1), new(2));
        string store = _root.CreateSubdirectory("store").FullName;
        File.WriteAllBytes(Path.Combine(store, "table"), new byte[100]);
        Quarantine quarantine = new(Path.Combine(_root.FullName, "quarantine"), () => roomBytes);
        quarantine.TakeDamaged(store, group, replica);
        quarantine.MakeRoomForSuccessor(group, replica);
        Assert.Equal(files, _root.GetFiles("table", SearchOption.AllDirectories).Length);
        Assert.Equal([(group, replica)], quarantine.ListDamaged());
    }
}
