using RaftKv.Contracts.Dialing;
using RaftKv.MultiRaft.Wire;
using RaftKv.Node.Options;
using RaftKv.Node.Sockets;
using RaftKv.Transport;

namespace RaftKv.Node.Cluster;

/// <summary>--wait-for-founders and --may-found: asks the other founders and answers them, until <see cref="Founding"/> has decided.</summary>
internal static class FounderMeeting
{
    /// <summary>
    /// Returns the founders' disks, or null if this node is to join. Throws <see cref="StartRefusedException"/>, and
    /// <see cref="OperationCanceledException"/> at a signal.
    /// </summary>
    public static async Task<IReadOnlyDictionary<string, ulong>?> AwaitAsync(NodeOptions options, BoundPorts ports, FounderState own, Joiner? joiner)
    {
        ClusterMember[] others = [.. options.InitialCluster!.Where(member => member.Name != options.Name)];
        Founding founding = new(options.Name, own, isFounder: others.Length < options.InitialCluster!.Count);
        await using InterimServer server = Serve(ports, () => own);
        while (true)
        {
            ClusterMember[] members = options.MayFound ? await JoinAddresses.ResolveAsync(options, Dialer.Shared, ports.Wait.Stop) : [];
            FounderReply[] replies = await AskAsync(ports, others.Concat(members));
            switch (founding.OnRound(replies[..others.Length], options.MayFound ? replies[others.Length..] : null))
            {
                case FoundingStep.Found found: return found.Disks;
                case FoundingStep.Join join:
                    // The meeting goes on until the cluster has described itself, because that node may have been the last of a deleted one.
                    if (await joiner!.TryChooseAsync(join.Through) is not { } obstacle) return null;
                    await ports.Wait.PauseAsync("to join", obstacle);
                    break;
                case FoundingStep.Refuse refuse: throw new StartRefusedException($"{options.DataDirectory} is empty, but {refuse.Reason}");
                case FoundingStep.Wait wait:
                    await ports.Wait.PauseAsync("for all founders", wait.Reason);
                    break;
            }
        }
    }

    /// <summary>Answers the other founders on the peer port, until the result is disposed of.</summary>
    public static InterimServer Serve(BoundPorts ports, Func<FounderState> own) => new(
        ports.SocketOf(ports.Peer), ports.Tls.Peer, ports.Tls.Transport.HelloTimeout,
        (stream, asker, cancel) => PeerExchange.AnswerAsync(
            stream, asker, question => FounderState.Question.SequenceEqual(question) ? own().Encode() : null, cancel));

    public static Task<FounderReply[]> AskAsync(BoundPorts ports, IEnumerable<ClusterMember> members) =>
        Task.WhenAll(members.Select(member => AskAsync(member, ports.Tls.Transport, ports.Wait.Stop)));

    private static async Task<FounderReply> AskAsync(ClusterMember member, TransportOptions transport, CancellationToken stop)
    {
        try
        {
            byte[] answer = await PeerExchange.AskAsync(member.Host, member.Port, [.. FounderState.Question], transport, stop);
            return new FounderReply(member, FounderState.Decode(answer));
        }
        catch (Exception failure) when (failure is IOException or MalformedException)
        {
            return new FounderReply(member, null, failure.Message);
        }
    }
}
