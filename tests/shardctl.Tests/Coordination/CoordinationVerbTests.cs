using System.Diagnostics;
using RaftKv.Client;
using RaftKv.CommandLine.Native;
using RaftKv.Shardctl.Coordination;

namespace RaftKv.Shardctl.Tests.Coordination;

[Collection(nameof(ShardedNode))]
public sealed class CoordinationVerbTests(ShardedNode node)
{
    [Fact]
    public async Task A_watch_shows_the_life_of_a_leased_key()
    {
        string id = (await node.RunAsync("lease grant 600 --tag cli")).Out.Trim();
        await node.RunAsync($"put {{cli}}/a one --lease {id}");
        ulong at = (await node.Client.GetAsync("{cli}/a")).Revision;
        Assert.EndsWith(" of 600 s left, 1 key\n{cli}/a\n", (await node.RunAsync($"lease show {id}")).Out, StringComparison.Ordinal);
        Assert.Contains($"\n{id}  600s", (await node.RunAsync("lease list")).Out, StringComparison.Ordinal);
        Assert.Equal("renewed for 600 s\n", (await node.RunAsync($"lease renew {id}")).Out);
        Assert.Equal("revoked\n", (await node.RunAsync($"lease revoke {id}")).Out);
        foreach (string verb in (string[])["show", "renew", "revoke"])
            Shardctl.Complained(await node.RunAsync($"lease {verb} {id}"), ExitCode.NotFound, id);

        Shardctl.Ended lines = await node.RunAsync($"watch --prefix {{cli}}/ --revision {at} --prev --limit 2").WaitAsync(Wait.Limit);
        Assert.Equal(new(0, $"{at}\tput\t{{cli}}/a\tone\n{at + 1}\tdelete\t{{cli}}/a\t\tone\n", ""), lines);
        string put = $$"""{"op":"put","key":"{cli}/a","value":"one","revision":{{at}},"created":{{at}},"version":1,"lease":"{{id}}"}""";
        Shardctl.Ended json = await node.RunAsync($"watch {{cli}}/a --revision {at} --limit 1 -o json");
        Assert.StartsWith($$"""{"revision":{{at}},"events":[{{put}}],"cluster":""", json.Out, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("watch", "either a key or --prefix")]
    [InlineData("watch a --prefix b", "either a key or --prefix")]
    [InlineData("watch --prefix b", "{tag}")]
    [InlineData("lease grant 60", "--tag")]
    [InlineData("lease show xyz", "hex digits")]
    [InlineData("put a b --lease 1 --ttl 5", "exclude each other")]
    [InlineData("del a --fence 7", "TOKEN:KEY")]
    [InlineData("lock {a} true", "after '--'")]
    [InlineData("lock a -- true", "needs a {tag}")]
    [InlineData("lock .. -- true", "must not be")]
    public async Task A_wrong_line_says_what_to_change(string line, string text) =>
        Shardctl.Complained(await node.RunAsync(line), ExitCode.Usage, text);

    [Fact]
    public async Task A_command_gets_the_fence_and_signals_and_its_exit_code_is_passed_on()
    {
        using Process holder = Lock("{run}", "trap 'kill -9 $!; exit 42' TERM; yes | head -n0; sleep 60 & echo $RAFTKV_FENCE; wait");
        string? fence = await holder.StandardOutput.ReadLineAsync().WaitAsync(Wait.Limit);
        Assert.Equal(0, (await node.RunAsync($"put {{run}}a x --fence {fence}")).ExitCode);
        Shardctl.Complained(await node.RunAsync("lock {run} --wait 0 -- true"), ExitCode.Precondition, "holds the lock (key {run}/");
        Posix.Signal(holder.Id, Posix.Terminate);
        Assert.Equal((42, ""), await EndAsync(holder));
        Shardctl.Complained(await node.RunAsync($"put {{run}}a y --fence {fence}"), ExitCode.Precondition, "fenced");
        Shardctl.Complained(await node.RunAsync($"del {{run}}a --fence {fence}"), ExitCode.Precondition, "fenced");
    }

    [Fact]
    public async Task A_lost_lock_ends_the_command_and_a_descendant_that_ignores_SIGTERM()
    {
        using Process holder = Lock("{lost}", """sh -c 'trap "" TERM; echo $RAFTKV_LEASE $$; exec sleep 60' & wait""");
        string[] said = (await holder.StandardOutput.ReadLineAsync().WaitAsync(Wait.Limit))!.Split(' ');
        await node.RunAsync($"lease revoke {said[0]}");
        Assert.Equal(ExitCode.LockLost, (await EndAsync(holder)).ExitCode);
        await Wait.UntilAsync("the descendant has ended", () => Task.FromResult(ProcessEntry.TryRead(int.Parse(said[1])) is null));
    }

    [Fact]
    public async Task A_signal_that_kills_a_shell_does_not_leave_its_child_running_without_the_lock()
    {
        using Process holder = Lock("{orphan}", "sh -c 'echo $$; exec sleep 60' 2>/dev/null; true");
        int child = int.Parse((await holder.StandardOutput.ReadLineAsync().WaitAsync(Wait.Limit))!);
        Posix.Signal(holder.Id, Posix.Terminate);
        Assert.Equal(143, (await EndAsync(holder)).ExitCode);
        Assert.Null(ProcessEntry.TryRead(child));
    }

    /// <summary>The daemon has left the command's session, lost its parent and ignores SIGTERM.</summary>
    [Theory]
    [InlineData("{killed}", false)]
    [InlineData("{guard}", true)]
    public async Task Killing_shardctl_or_its_guard_ends_the_command_and_a_daemon_that_it_started(string name, bool killsGuard)
    {
        const string Daemon = """setsid sh -c 'trap "" TERM; sleep 100 >/dev/null & echo $!'""";
        using Process holder = Lock(name, $"echo $PPID $$ $({Daemon}); exec sleep 100");
        int[] ids = [.. (await holder.StandardOutput.ReadLineAsync().WaitAsync(Wait.Limit))!.Split(' ').Select(int.Parse)];
        Assert.All(ids, id => Assert.NotNull(ProcessEntry.TryRead(id)));
        Signals.SendKill(killsGuard ? ids[0] : holder.Id);
        await Wait.UntilAsync("all have ended", () => Task.FromResult(Array.TrueForAll(ids, id => ProcessEntry.TryRead(id) is null)));
        Assert.Equal(137, (await EndAsync(holder)).ExitCode);
    }

    [Fact]
    public async Task A_background_job_ends_before_the_lock_is_released()
    {
        using Process holder = Lock("{job}", "sleep 100 & echo $!; exit 3");
        int job = int.Parse((await holder.StandardOutput.ReadLineAsync().WaitAsync(Wait.Limit))!);
        Assert.Equal((3, ""), await EndAsync(holder));
        Assert.Null(ProcessEntry.TryRead(job));
    }

    /// <summary>The filter stands for tee or logger, which still have the script's last lines to write when it exits.</summary>
    [Fact]
    public async Task A_filter_of_the_commands_output_may_finish()
    {
        const string Filter = "while kill -0 $$ 2>/dev/null; do sleep 0.01; done; sleep 0.1; cat";
        using Process holder = LockWithoutShell("{filter}", "bash", "-c", $"exec > >({Filter}); echo last; exit 3");
        Assert.Equal("last\n", await holder.StandardOutput.ReadToEndAsync().WaitAsync(Wait.Limit));
        Assert.Equal((3, ""), await EndAsync(holder));
    }

    [Theory]
    [InlineData("no-such-program", 127, "shardctl: no-such-program: No such file or directory\n")]
    [InlineData("/", 126, "shardctl: /: Permission denied\n")]
    public async Task A_program_that_cannot_run_has_the_exit_code_of_a_shell(string program, int exitCode, string error)
    {
        using Process holder = LockWithoutShell("{missing}", program);
        Assert.Equal((exitCode, error), await EndAsync(holder));
    }

    [Fact]
    public async Task A_signal_ends_the_wait_for_a_lock()
    {
        await using HeldLock held = await node.Client.AcquireLockAsync("{wait}", ShardedNode.Long);
        using Process waiter = Lock("{wait}", "true");
        await node.OneWaitsAsync("{wait}");
        Posix.Signal(waiter.Id, Posix.Terminate);
        Assert.Equal((143, "shardctl: {wait}: stopped while waiting; the command was not run\n"), await EndAsync(waiter));
        Assert.Equal(0, (await node.Client.GetHolderAsync("{wait}"))!.Waiting);
    }

    [Fact]
    public async Task A_plain_key_under_the_name_is_named_and_is_never_the_holder()
    {
        await node.Client.PutStringAsync("{data}/17", "invoice");
        using Process blocked = Lock("{data}", "true");
        var (exitCode, error) = await EndAsync(blocked);
        Assert.Equal(ExitCode.Usage, exitCode);
        Assert.Contains("the key '{data}/17' is not a contender", error, StringComparison.Ordinal);
        Assert.Equal("lock-blocked", (await Assert.ThrowsAsync<RaftKvException>(() => node.Client.GetHolderAsync("{data}"))).Error.Code);
    }

    private static async Task<(int ExitCode, string Error)> EndAsync(Process process)
    {
        string error = await process.StandardError.ReadToEndAsync().WaitAsync(Wait.Limit);
        await process.WaitForExitAsync().WaitAsync(Wait.Limit);
        return (process.ExitCode, error);
    }

    private Process Lock(string name, string script) => LockWithoutShell(name, "sh", "-c", script);

    private Process LockWithoutShell(string name, params string[] command)
    {
        string[] arguments = ["lock", name, "--endpoints", node.Endpoint, "--ttl", "20", "--", .. command];
        string program = ShardctlUnderTest.Program;
        return Process.Start(new ProcessStartInfo(program, arguments) { RedirectStandardOutput = true, RedirectStandardError = true })!;
    }
}
