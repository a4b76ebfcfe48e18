using RaftKv.Node.Storage;

namespace RaftKv.Node.Tests.Storage;

public sealed class LastReadyTests : IDisposable
{
    private readonly string _directory = Directory.CreateTempSubdirectory("last-ready-").FullName;

    public void Dispose() => Directory.Delete(_directory, recursive: true);

    [Fact]
    public void A_time_counts_once_the_next_probe_confirms_it_and_outlasts_a_restart()
    {
        LastReady last = new(_directory);
        last.OnProbe(1_000, isReady: true);
        Assert.Null(last.AtMillis);

        // The node was paused, and has not yet noticed that its leaders are gone.
        last.OnProbe(900_000, isReady: true);
        last.OnProbe(902_000, isReady: false);
        last.OnProbe(904_000, isReady: true);
        Assert.Equal((1_000, 1_000), (last.AtMillis, new LastReady(_directory).AtMillis));
    }

    [Fact]
    public void A_damaged_file_means_that_the_time_is_unknown()
    {
        File.WriteAllBytes(Path.Combine(_directory, LastReady.FileName), new byte[16]);
        Assert.Null(new LastReady(_directory).AtMillis);
    }
}
