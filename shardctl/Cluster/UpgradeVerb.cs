using System.CommandLine;

namespace RaftKv.Shardctl.Cluster;

/// <summary><c>shardctl upgrade finalize</c>: ends the hold that keeps a way back to the earlier release.</summary>
internal static class UpgradeVerb
{
    public static Command Create() => new("upgrade", "Finish an upgrade that nodes hold with --hold-upgrade.")
    {
        Change.Verb(
            new Command(
                "finalize", "Let the cluster use the new release's features. Afterwards, no node can go back. Repeating it does no harm."),
            (session, isDryRun) => session.Client.FinalizeUpgradeAsync(isDryRun)),
    };
}
