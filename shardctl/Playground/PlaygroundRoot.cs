using System.Diagnostics;
using RaftKv.Client;
using RaftKv.Contracts.Admin;
using RaftKv.Controller;
using RaftKv.Shardctl.Security;

namespace RaftKv.Shardctl.Playground;

/// <summary>Gives a secure playground the user root, who comes by certificate, and turns authentication on.</summary>
internal static class PlaygroundRoot
{
    private static readonly TimeSpan s_timeout = TimeSpan.FromSeconds(10), s_pause = TimeSpan.FromMilliseconds(100);

    /// <summary>It tries again, because new nodes may not have heard of each other yet. Throws <see cref="CommandException"/>.</summary>
    public static async Task EnableAsync(ClusterAccess access, IReadOnlyList<ClientEndpoint> endpoints, TimeSpan patience, CancellationToken stop)
    {
        using RaftKvClient client = access.Connect(endpoints, s_timeout);
        for (Stopwatch clock = Stopwatch.StartNew(); await TryEnableAsync(client.Users, stop) is { } error; await Task.Delay(s_pause, stop))
            if (clock.Elapsed > patience) throw new CommandException(ExitCode.Unhealthy, $"authentication cannot be turned on: {error}");
    }

    private static async Task<RequestError?> TryEnableAsync(UserAdmin users, CancellationToken stop)
    {
        AdminResult<CallerInfo> caller = await users.WhoAmIAsync(stop);
        if (caller.Value is not { AuthEnabled: false }) return caller.Error;
        UserInfo? root = (await users.GetUserAsync(UserRecord.Root, stop)).Value;
        bool hasRole = (await users.GetRoleAsync(RoleRecord.Root, stop)).Value is not null;
        foreach (AccessStep step in AuthEnabling.StepsFor(root, hasRole, password: null))
            if ((await step(users).WaitAsync(stop)).Error is { } error) return error;
        return null;
    }
}
