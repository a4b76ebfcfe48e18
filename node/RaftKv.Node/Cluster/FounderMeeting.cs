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
        TransportOptions transport = ports.Tls.Transport;
        ClusterMember[] others = [.. options.InitialCluster!.Where(member => member.Name != options.Name)];
        Founding founding = new(options.Name, own, isFounder: others.Length < options.InitialCluster!.Count);
        await using InterimServer server = new(
            ports.SocketOf(ports.Peer), ports.Tls.Peer, transport.HelloTimeout, (stream, asker, cancel) => PeerExchange.AnswerAsync(stream, asker, Answer, cancel));
        while (true)
        {
            ClusterMember[] members = options.MayFound ? await JoinAddresses.ResolveAsync(options, Dialer.Shared, ports.Wait.Stop) : [];
            FounderReply[] replies = await Task.WhenAll(others.Concat(members).Select(AskAsync));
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

        byte[]? Answer(byte[] question) => FounderState.Question.SequenceEqual(question) ? own.Encode() : null;

        async Task<FounderReply> AskAsync(ClusterMember member)
        {
            try
            {
                byte[] answer = await PeerExchange.AskAsync(member.Host, member.Port, [.. FounderState.Question], transport, ports.Wait.Stop);
                return new FounderReply(member, FounderState.Decode(answer));
            }
            catch (Exception failure) when (failure is IOException or MalformedException)
            {
                return new FounderReply(member, null, failure.Message);
            }
        }
    }
}
