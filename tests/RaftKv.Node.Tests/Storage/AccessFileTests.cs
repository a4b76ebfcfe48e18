using RaftKv.Controller;
using RaftKv.Node.Storage;

namespace RaftKv.Node.Tests.Storage;

/// <summary>DIR/access. A node without the file may be from before there were users, and start open.</summary>
public sealed class AccessFileTests : IDisposable
{
    private readonly string _root = Directory.CreateTempSubdirectory("raftkv-access-").FullName;

    public void Dispose() => Directory.Delete(_root, recursive: true);

    [Fact]
    public void A_damaged_copy_gives_no_rights_but_shows_that_there_was_one()
    {
        using DataDirectory directory = DataDirectory.Open(_root);
        File.WriteAllText(Path.Combine(_root, "access"), "rot");
        Assert.Null(directory.ReadAccess());
        Assert.True(directory.HasAccess);
    }

    [Fact]
    public void A_disk_that_joins_does_not_go_by_the_rights_of_an_earlier_one()
    {
        using DataDirectory directory = DataDirectory.Open(_root);
        directory.WriteAccess(AccessState.Empty);
        Assert.NotNull(directory.ReadAccess());
        directory.BeginDisk(isJoined: true);
        Assert.Null(directory.ReadAccess());
    }
}
