using Grpc.Core;
using RaftKv.Contracts;
using RaftKv.Contracts.Etcd;
using RaftKv.Controller;
using RaftKv.Node.Cluster;
using RaftKv.Node.Http;

namespace RaftKv.Node.Etcd;

/// <summary>
/// etcd's alarms. Those that a client raises are in the controller's state. A node whose disk is at its floor has one more, which ends by
/// itself when there is free space again.
/// </summary>
internal sealed class Alarms(ControllerDoor controller, Limits limits)
{
    /// <summary>As etcd's <c>Status</c> prints it, with the space at the end.</summary>
    public static string TextOf(AlarmMember alarm) =>
        $"{(alarm.MemberID == 0 ? "" : $"memberID:{alarm.MemberID} ")}alarm:{alarm.Alarm.ToString().ToUpperInvariant()} ";

    /// <summary>As far as this node knows. It needs no leader.</summary>
    public IEnumerable<AlarmMember> Raised(StatusJson status)
    {
        Alarm[] own = status.Disk.TakesPuts ? [] : [new(AlarmKind.NoSpace, NodeIdentity.IdOf(status.Node))];
        return controller.State.Alarms.Union(own).Select(MemberOf);
    }

    /// <summary>Raises or disarms one, and returns what etcd lists in its answer. All nodes that are alive go by it afterwards.</summary>
    public async Task<AlarmMember[]> SetAsync(AlarmRequest request)
    {
        if (request.Alarm == AlarmType.None) return [];
        if (!Enum.IsDefined(request.Alarm) || !Enum.IsDefined(request.Action))
            throw new RpcException(new Status(StatusCode.InvalidArgument, $"action {(int)request.Action} on alarm {(int)request.Alarm}: each must be 0, 1 or 2"));

        bool isRaised = request.Action == AlarmRequest.Types.AlarmAction.Activate;
        // An older controller would not answer. A cluster that has just started may only be about to raise its version.
        if (controller.State.Version < ClusterState.BudgetVersion) await controller.AskAsync(new Command(CommandKind.Look), limits.DefaultDeadlineMillis);
        if (controller.State.Version < ClusterState.BudgetVersion)
            return isRaised ? throw EtcdError.From(ErrorCode.UpgradeUnfinished, "not every node is known to run a release with alarms") : [];

        Alarm alarm = new((AlarmKind)request.Alarm, request.MemberID);
        Command command = new(isRaised ? CommandKind.RaiseAlarm : CommandKind.DisarmAlarm) { Alarm = alarm };
        CommandResult result = await controller.AskAsync(command, limits.DefaultDeadlineMillis);
        if (result.Error is { } error) throw EtcdError.From(error, result.Detail);
        await controller.SpreadAsync(limits.DefaultDeadlineMillis / 2);
        return isRaised || result.Operation is not null ? [MemberOf(alarm)] : [];
    }

    private static AlarmMember MemberOf(Alarm alarm) => new() { MemberID = alarm.Member, Alarm = (AlarmType)alarm.Kind };
}
