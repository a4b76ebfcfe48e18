using RaftKv.Backup;
using RaftKv.Shardctl.Backup;

namespace RaftKv.Shardctl.Tests.Backup;

public sealed class DestinationNameTests
{
    [Theory]
    [InlineData("s3://b/kv/", null, "s3://b/kv")]
    [InlineData("s3://b/kv", "https://id:secret@127.0.0.1:9000/secret?token=secret", "s3://b/kv@127.0.0.1:9000")]
    public void A_bucket_is_named_with_its_service_and_without_credentials(string location, string? endpoint, string name) =>
        Assert.Equal(name, DestinationName.OfS3(location, endpoint));

    [Theory]
    [InlineData("/backups/", "alpha", "alpha:/backups")]
    [InlineData("/backups", null, "/backups")]
    public void A_folder_is_named_with_its_host(string path, string? host, string name) =>
        Assert.Equal(name, DestinationName.OfFolder(path, host));

    [Fact]
    public void Long_and_unusual_paths_get_valid_names_that_differ()
    {
        string[] paths = ["/a b", "/a\nb", "/aüb", new string('x', 500) + "1", new string('x', 500) + "2"];
        string[] names = Array.ConvertAll(paths, path => DestinationName.OfFolder(path, host: null));
        Assert.All(names, name => Assert.Null(DestinationReport.FaultOf(name)));
        Assert.Distinct(names);
    }

    [Theory]
    [InlineData("", "--name must have 1 to 128 characters, and has 0")]
    [InlineData("a b", "--name must have only visible ASCII characters")]
    public async Task A_bad_name_is_refused(string name, string refusal) =>
        Shardctl.Complained(await Shardctl.RunAsync("backup", "run", "unused", "--name", name), ExitCode.Usage, refusal);
}
