using RaftKv.Client;
using RaftKv.Harness.Cluster;

namespace RaftKv.Harness.Tests;

/// <summary>The harness reports how a process ended, whatever a fault does to the node afterwards.</summary>
public sealed class HarnessNodeTests : IAsyncDisposable
{
    private readonly DirectoryInfo _directory = Directory.CreateTempSubdirectory("harness-tests-");
    private readonly MadeThings _made = MadeThings.Begin($"test-{Guid.NewGuid():N}");
    private readonly List<HarnessNode> _nodes = [];

    public async ValueTask DisposeAsync()
    {
        // A process that is still starting would create its log while the directory is being deleted.
        await Task.WhenAll(_nodes.Select(node => node.WaitForExitAsync()));
        _made.Forget();
        _directory.Delete(recursive: true);
    }

    [Fact]
    public async Task One_that_ended_by_itself_is_a_surprise_also_when_it_is_started_again()
    {
        HarnessNode node = Make("exit 3");
        node.Start();
        await node.WaitForExitAsync();
        await node.KillAsync();
        node.Start();
        node.MayEnd();
        Assert.StartsWith("n1 ended with exit code 3", node.Surprise(), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("exit 86", null)]
    [InlineData("exit 1", "n1 ended with exit code 1: ")]
    [InlineData("kill -SEGV $$", "n1 died of signal 11; expected: exit code 86")]
    [InlineData("kill -KILL $$", null)]
    public async Task An_end_that_a_fault_expects_in_another_way_is_wrong_but_for_a_kill_from_outside(string script, string? wrong)
    {
        HarnessNode node = Make(script);
        node.Start();
        node.MayEnd();
        await node.WaitForExitAsync();
        Assert.Null(node.Surprise());
        string? said = node.WrongEnd("exit code 86", code => code == 86);
        if (wrong is null)
            Assert.Null(said);
        else
            Assert.StartsWith(wrong, said, StringComparison.Ordinal);
    }

    // The error's text shows that the failed sync was one of the log.
    [Fact]
    public void A_thread_that_waits_for_the_kernel_is_known_by_the_name_it_was_given()
    {
        using ManualResetEventSlim isThere = new();
        using ManualResetEventSlim end = new();
        Thread thread = new(() =>
        {
            isThere.Set();
            end.Wait();
        })
        {
            Name = "PERSIST-TEST",
        };
        thread.Start();
        isThere.Wait(TestContext.Current.CancellationToken);
        Assert.Equal(1, ProcessFacts.ThreadsNamed(Environment.ProcessId, "PERSIST-TEST"));
        end.Set();
        thread.Join();
    }

    private HarnessNode Make(string script)
    {
        HarnessNode node = new(
            0,
            "n1",
            new ClientEndpoint("127.0.0.1", 1),
            _directory.FullName,
            Path.Combine(_directory.FullName, "node.log"),
            ["sh", "-c", script],
            _made
        );
        _nodes.Add(node);
        return node;
    }
}
