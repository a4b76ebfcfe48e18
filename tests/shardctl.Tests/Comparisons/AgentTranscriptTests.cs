using RaftKv.Comparisons.Backups;
using RaftKv.Shardctl.Backup;

namespace RaftKv.Shardctl.Tests.Comparisons;

public sealed class AgentTranscriptTests
{
    private const string BeforeTheBase = $$$$"""
        {"event":"start","message":"begins","time":"1970-01-01T00:00:01Z"}
        {"event":"log","message":"","time":"1970-01-01T00:00:11Z","saved":{"point":{"time":"1970-01-01T00:00:10Z"}}}
        {"event":"log","message":"","time":"1970-01-01T00:00:22Z","saved":{"point":{"time":"1970-01-01T00:00:20Z"}}}
        {"event":"warning","message":"the logs cannot be restored, and {{{{AgentMonitor.WaitsForBase}}}}","time":"1970-01-01T00:00:41Z"}

        """;

    private const string Base = """{"event":"base","message":"","time":"1970-01-01T00:01:31Z"}""";

    [Fact]
    public void A_slow_first_base_is_measured_and_is_no_trouble()
    {
        AgentTranscript transcript = new(BeforeTheBase + Base + "\n");
        Assert.Null(transcript.Trouble);
        Assert.Equal(90, transcript.FirstBaseSeconds);
        Assert.Equal([12, 5], transcript.LagSeconds(DateTimeOffset.UnixEpoch.AddSeconds(25)));
    }

    [Fact]
    public void An_incomplete_line_is_left_for_later() => Assert.Null(new AgentTranscript(BeforeTheBase + Base[..20]).FirstBaseSeconds);

    [Theory]
    [InlineData("gap"), InlineData("warning")]
    public void A_gap_or_another_warning_is_trouble(string kind) =>
        Assert.Equal("it failed", new AgentTranscript(BeforeTheBase + $$"""{"event":"{{kind}}","message":"it failed"}""" + "\n").Trouble);
}
