using RaftKv.Comparisons.Servers;

namespace RaftKv.Comparisons.Suites;

/// <summary>Puts beside the store on DotNext's Raft that syncs as RaftKv does, whatever the peer of the other benches is.</summary>
internal static class DotNextSuite
{
    public const string Name = "dotnext";

    public static async Task<BenchOutput> RunAsync(CompareSettings settings, StepProgress progress, CancellationToken cancellation)
    {
        Peer peer = (await Peer.FindAsync(Peer.DotNextDurable, etcd: "", cancellation))!;
        CompareSettings beside = settings with { Peer = peer, Choice = settings.Choice with { HasKeyed = false } };
        BenchOutput puts = await PutsSuite.RunAsync(beside, progress, cancellation);
        return puts with { Bench = Name, Title = $"{puts.Title}, beside {peer.Version}" };
    }
}
