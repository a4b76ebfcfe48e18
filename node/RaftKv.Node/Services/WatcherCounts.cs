using RaftKv.Contracts;
using RaftKv.Controller;
using RaftKv.Kv;
using RaftKv.Node.Calls;

namespace RaftKv.Node.Services;

/// <summary>Bounds the watchers of the node, and those of each user. Under the hub's lock.</summary>
internal sealed class WatcherCounts(WatchHub hub, int maxWatchers)
{
    private readonly Dictionary<ulong, int> _byUser = [];

    /// <summary>Throws <see cref="ApiException"/> unless there is room for another.</summary>
    public void Admit(UserRecord? user)
    {
        if (hub.Watchers is var count && count >= maxWatchers)
            throw new ApiException(ErrorCode.Overloaded, $"this node has {count} watchers, the limit is {maxWatchers}", maxWatchers, count);
        if (user is { Limits.Watchers: > 0 and var most } && _byUser.GetValueOrDefault(user.Id) is var own && own >= most)
            throw new ApiException(ErrorCode.RateLimited, $"the user '{user.Name}' has {own} watchers at this node, the limit is {most}", most, own);
    }

    public void Add(ulong user, int more)
    {
        if (more != 0 && (_byUser[user] = _byUser.GetValueOrDefault(user) + more) == 0) _byUser.Remove(user);
    }
}
