namespace RaftKv.Shardctl.Tests.Restore;

/// <summary>shardctl of release 1.2 saved this backup from the cluster of the fixture data-v1.2.</summary>
public sealed class ReleasedBackupTests
{
    private const string Revision = "101511";

    [Fact]
    public async Task An_encrypted_backup_of_release_1_2_verifies_and_restores_its_keys_users_and_leases()
    {
        await using Workshop shop = new();
        string backup = shop.PathOf("backup.rkb");
        string[] key = ["--key-file", shop.PathOf("key")];
        await File.WriteAllTextAsync(key[1], DataDirectoryFixture.BackupKey);
        File.Copy(DocumentExamples.PathOf("tests/shardctl.Tests/Golden/data-v1.2.rkb"), backup);

        Assert.Contains("encrypted", (await Shardctl.RunAsync("backup", "verify", backup)).Error, StringComparison.Ordinal);
        Shardctl.Ended verified = await Shardctl.RunAsync(["backup", "verify", backup, .. key]);
        Assert.True(verified.ExitCode == ExitCode.Ok, $"{verified}");

        NodeUnderTest node = (await shop.RestoreAsync(backup, [FreePorts.Next()], [.. key, "--continue-at", Revision]))[0];
        Assert.Equal(DataDirectoryFixture.Text("data-v1.2.keys.txt"), await DataDirectoryFixture.KeysAsync(node, StoredUsersAndLeases.Root));
        await new StoredUsersAndLeases(node).CheckAsync();
    }
}
