namespace RaftKv.Shardctl.Tests.Restore;

/// <summary>The shardctl of each release saved an encrypted backup of the cluster of the fixture with the same name.</summary>
public sealed class ReleasedBackupTests
{
    [Theory]
    [InlineData("data-v1.2", "101511", true)]
    [InlineData("data-v1.6", "373", false)]
    public Task The_first_and_the_last_backup_verify_and_restore_their_keys_users_and_leases(
        string fixture,
        string revision,
        bool hasTwins
    ) => VerifyAndRestoreAsync(fixture, revision, hasTwins);

    [Theory, Trait("Stage", "long")]
    [InlineData("data-v1.3", "15304")]
    [InlineData("data-v1.4", "5301")]
    [InlineData("data-v1.5", "373")]
    public Task The_backups_between_them_verify_and_restore_too(string fixture, string revision) =>
        VerifyAndRestoreAsync(fixture, revision, hasTwins: false);

    private static async Task VerifyAndRestoreAsync(string fixture, string revision, bool hasTwins)
    {
        await using Workshop shop = new();
        string backup = shop.PathOf("backup.rkb");
        string[] key = ["--key-file", shop.PathOf("key")];
        await File.WriteAllTextAsync(key[1], DataDirectoryFixture.BackupKey);
        File.Copy(DocumentExamples.PathOf($"tests/shardctl.Tests/Golden/{fixture}.rkb"), backup);

        Assert.Contains("encrypted", (await Shardctl.RunAsync("backup", "verify", backup)).Error, StringComparison.Ordinal);
        Shardctl.Ended verified = await Shardctl.RunAsync(["backup", "verify", backup, .. key]);
        Assert.True(verified.ExitCode == ExitCode.Ok, $"{verified}");

        NodeUnderTest node = (await shop.RestoreAsync(backup, [FreePorts.Next()], [.. key, "--continue-at", revision]))[0];
        Assert.Equal(
            DataDirectoryFixture.Text($"{fixture}.keys.txt"),
            await DataDirectoryFixture.KeysAsync(node, StoredUsersAndLeases.Root)
        );
        await new StoredUsersAndLeases(node).CheckAsync(hasTwins);
        if (fixture is not ("data-v1.2" or "data-v1.3"))
            await StoredImport.CheckKeyAndQuotaAsync(node);
    }
}
