using RaftKv.Kv;
using RaftKv.MultiRaft;

namespace RaftKv.Controller;

/// <summary>Validates and applies the operator's commands that set and remove quotas. Its methods have no side effects.</summary>
public static class QuotaChanges
{
    /// <summary>Describes a command for the list of operations and for the audit log.</summary>
    public static string TextOf(Command command) =>
        $"quota of {command.Quota!.Name} to {(command.Kind == CommandKind.SetQuota ? command.Quota.LimitsText : "none")}";

    /// <summary>Returns why the cluster cannot take the command, or null if it can.</summary>
    public static CommandResult? RefusalOf(ClusterState state, Command command)
    {
        // Quotas need a final upgrade, because an earlier release could not read them after a rollback. But a restored cluster can have
        // quotas before its upgrade is final. No earlier release can read its state anyway, so it may change them.
        bool isUpgraded = state.Version >= Feature.Quotas.Version || state.Settings.Quotas.Count > 0;
        if (!isUpgraded)
            return CommandResult.TooEarly(state, "quotas");
        QuotaSet quotas = state.Settings.Quotas;
        Quota asked = command.Quota!;
        if (quotas.Find(asked.Prefix) is not null)
            return null;
        if (command.Kind == CommandKind.RemoveQuota)
            return new(ErrorCode.NoSuchQuota, $"the prefix {asked.Name} has no quota");
        return quotas.Count < QuotaSet.MaxCount
            ? null
            : new(ErrorCode.ChangeRefused, $"there are {quotas.Count} quotas, and the limit is {QuotaSet.MaxCount}");
    }

    internal static ClusterSettings Apply(ClusterSettings settings, Command command) =>
        settings with
        {
            Quotas =
                command.Kind == CommandKind.SetQuota
                    ? settings.Quotas.With(command.Quota!)
                    : settings.Quotas.Without(command.Quota!.Prefix),
        };
}
