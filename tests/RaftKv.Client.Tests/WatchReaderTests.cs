using System.IO.Pipelines;
using System.Text;

namespace RaftKv.Client.Tests;

public sealed class WatchReaderTests
{
    private const string Event = "event: progress\nid: 7\ndata: {}\n\n";

    private readonly Pipe _pipe = new();
    private readonly ManualTime _time = new();

    [Theory]
    [InlineData("id: 8\ndata: {}\n", "the connection was closed")]
    [InlineData("data: {}\n\n", "sends something else than RaftKv would")]
    [InlineData("id: 8\ndata: <html>\n\n", "sends something else than RaftKv would")]
    public async Task An_incomplete_or_malformed_event_ends_the_connection(string second, string failure)
    {
        await using WatchReader reader = Open();
        await SendAsync(Event + second);
        await _pipe.Writer.CompleteAsync();
        Assert.True(await reader.NextAsync() is ("progress", 7, _));
        Assert.Null(await reader.NextAsync());
        Assert.Equal(failure, reader.Failure);
    }

    [Fact]
    public async Task The_timeout_counts_only_the_wait_for_the_next_bytes()
    {
        await using WatchReader reader = Open();
        var slow = reader.NextAsync();
        _time.MoveTo(9);
        await SendAsync(Event[..10]);
        await _time.WaitForAsync(19);
        _time.MoveTo(18);
        await SendAsync(Event[10..]);
        Assert.NotNull(await slow.WaitAsync(ManualTime.Limit));

        _time.MoveTo(100);
        var silent = reader.NextAsync();
        await _time.FireAsync(110);
        Assert.Null(await silent.WaitAsync(ManualTime.Limit));
        Assert.Equal("silent for 10 s", reader.Failure);
    }

    [Fact]
    public async Task Cancellation_wins_over_a_buffered_event()
    {
        using CancellationTokenSource stop = new();
        await using WatchReader reader = Open(stop.Token);
        await SendAsync(Event + Event);
        Assert.NotNull(await reader.NextAsync());
        await stop.CancelAsync();
        await Assert.ThrowsAsync<OperationCanceledException>(reader.NextAsync);
    }

    private WatchReader Open(CancellationToken cancellation = default) =>
        new(_pipe.Reader.AsStream(), TimeSpan.FromSeconds(10), _time, cancellation);

    private async Task SendAsync(string text) => await _pipe.Writer.WriteAsync(Encoding.UTF8.GetBytes(text));
}
