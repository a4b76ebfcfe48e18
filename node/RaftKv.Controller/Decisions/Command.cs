using RaftKv.MultiRaft;
using RaftKv.MultiRaft.Wire;

namespace RaftKv.Controller;

/// <summary>What a <see cref="Command"/> asks for. The numbers are on the wire.</summary>
public enum CommandKind : byte
{
    /// <summary>Changes nothing, and is answered with a <see cref="Census"/>: the cluster's state and the nodes' reports.</summary>
    Look,
    Join,
    Drain,
    Undrain,
    Remove,
    Move,
    Split,
    Configure,
    Cancel,

    /// <summary>Records a leadership transfer that has already happened. It moves no leader.</summary>
    NoteTransfer,

    /// <summary>
    /// This kind and the next one need <see cref="Feature.Alarms"/>. Their result has an operation only if they have changed something.
    /// </summary>
    RaiseAlarm,
    DisarmAlarm,

    /// <summary>Asks for a deep check, which compares the data of the shard's replicas. Its result has no operation.</summary>
    Check,

    /// <summary>Selects the replica on the node as the correct one, in a shard whose replicas disagree.</summary>
    Trust,

    /// <summary>Raises the cluster's version in an upgrade that was held back to allow a rollback.</summary>
    Finalize,

    /// <summary>Merges the shard with a neighbour.</summary>
    Merge,

    /// <summary>Merges shards until <see cref="Command.ShardCount"/> are left.</summary>
    MergeDown,

    /// <summary>This kind and the next three have a <see cref="Command.Member"/>.</summary>
    AddMember,
    UpdateMember,
    PromoteMember,
    RemoveMember,

    /// <summary>This kind and the next one have a <see cref="Command.Quota"/>.</summary>
    SetQuota,
    RemoveQuota,

    /// <summary>Splits shards until there are <see cref="Command.ShardCount"/>.</summary>
    SplitUp,
}

/// <summary>
/// A request from an operator or a joining node to the controller. Each kind uses only some properties, and a property's summary lists
/// those kinds.
/// </summary>
/// <remarks>
/// On the wire: the kind, u8, and all members in their order; the alarm, shard count, member and quota only in the kinds that have one.
/// <see cref="IsConfirmed"/> and <see cref="ReplicatesEverywhere"/> share one flag, and the kind tells which of them it is.
/// </remarks>
public sealed record Command(CommandKind Kind)
{
    /// <summary>
    /// Drain, Undrain, Remove, Trust: the node's name. Move: the node that the replica leaves. Configure: the starting node whose options
    /// ask for the settings, or empty if an operator asks.
    /// </summary>
    public string Node { get; init; } = "";

    /// <summary>Move, NoteTransfer: the node that gets the replica or the leadership.</summary>
    public string To { get; init; } = "";

    /// <summary>Move, Split, Merge, NoteTransfer, Check, Trust.</summary>
    public GroupId Shard { get; init; }

    /// <summary>
    /// Split: the hash to cut at, which is rounded down to a multiple of <see cref="ShardRecord.CutStep"/>. Null means the middle of the
    /// range.
    /// </summary>
    public ulong? At { get; init; }

    /// <summary>Split: whether to cut at the hash that halves the sampled load.</summary>
    public bool ByLoad { get; init; }

    /// <summary>
    /// The operator has agreed to a lasting consequence: splitting the only shard, or making all shards take their revisions from the
    /// sequencer.
    /// </summary>
    public bool IsConfirmed { get; init; }

    /// <summary>
    /// The sender runs with <c>--replicas all</c>, so a command that changes the number of active nodes changes the setting
    /// <c>replicas</c> with it.
    /// <see cref="ClusterSettings.AllReplicas"/> overrides this.
    /// </summary>
    public bool ReplicatesEverywhere { get; init; }

    /// <summary>Cancel.</summary>
    public ulong OperationId { get; init; }

    /// <summary>Configure.</summary>
    public IReadOnlyList<(Setting Setting, long Value)> Settings { get; init; } = [];

    /// <summary>Join.</summary>
    public NodeFacts? Joiner { get; init; }

    /// <summary>RaiseAlarm, DisarmAlarm.</summary>
    public Alarm? Alarm { get; init; }

    /// <summary>MergeDown, SplitUp.</summary>
    public int ShardCount { get; init; }

    /// <summary>AddMember, UpdateMember, PromoteMember, RemoveMember: the member as etcd's API describes it.</summary>
    public MemberEntry? Member { get; init; }

    /// <summary>SetQuota, RemoveQuota.</summary>
    public Kv.Quota? Quota { get; init; }

    private bool HasMember => Kind is >= CommandKind.AddMember and <= CommandKind.RemoveMember;

    /// <summary>Whether the shared flag on the wire is <see cref="ReplicatesEverywhere"/>, and not <see cref="IsConfirmed"/>.</summary>
    private bool IsAboutNodes => HasMember || Kind is CommandKind.Join or CommandKind.Undrain or CommandKind.Remove or CommandKind.Cancel;

    private bool HasShardCount => Kind is CommandKind.MergeDown or CommandKind.SplitUp;

    private bool HasQuota => Kind is CommandKind.SetQuota or CommandKind.RemoveQuota;

    private bool HasAlarm => Kind is CommandKind.RaiseAlarm or CommandKind.DisarmAlarm;

    internal void Write(ByteWriter writer)
    {
        writer.U8((byte)Kind);
        writer.Text(Node);
        writer.Text(To);
        writer.U64(Shard.Value);
        writer.Flag(At is not null);
        if (At is { } at)
            writer.U64(at);
        writer.Flag(ByLoad);
        writer.Flag(IsAboutNodes ? ReplicatesEverywhere : IsConfirmed);
        writer.U64(OperationId);
        writer.List(Settings, static (to, pair) =>
        {
            to.U8((byte)pair.Setting);
            to.I64(pair.Value);
        });
        writer.Optional(Joiner, StateCodec.Write);
        if (HasMember)
            MemberEntry.Write(writer, Member!);
        if (HasQuota)
            Kv.Quota.Write(writer, Quota!);
        if (HasAlarm)
            Alarm.Write(writer, Alarm!);
        if (HasShardCount)
            writer.U32((uint)ShardCount);
    }

    internal static Command Read(ref ByteReader reader)
    {
        Command command = ReadCommon(ref reader);

        // ReadCommon has stored the shared flag in IsConfirmed.
        if (command.IsAboutNodes)
            command = command with { ReplicatesEverywhere = command.IsConfirmed, IsConfirmed = false };
        if (command.HasShardCount)
            return command with { ShardCount = (int)reader.U32() };
        if (command.HasMember)
            return command with { Member = MemberEntry.Read(ref reader) };
        if (command.HasQuota)
            return command with { Quota = Kv.Quota.Read(ref reader) };
        return command.HasAlarm ? command with { Alarm = Alarm.Read(ref reader) } : command;
    }

    private static Command ReadCommon(ref ByteReader reader) =>
        new(reader.OneOf<CommandKind>())
        {
            Node = reader.Text(),
            To = reader.Text(),
            Shard = reader.Group(),
            At = reader.Flag() ? reader.U64() : null,
            ByLoad = reader.Flag(),
            IsConfirmed = reader.Flag(),
            OperationId = reader.U64(),
            Settings = reader.List(static (ref from) => (from.OneOf<Setting>(), from.I64())),
            Joiner = reader.Optional(StateCodec.ReadFacts),
        };
}

/// <summary>The answer to a <see cref="Command"/>.</summary>
/// <param name="Operation">
/// What the command began or changed. With <see cref="ErrorCode.ShardBusy"/>, the operation that is in its way.
/// </param>
/// <remarks>
/// On the wire: error code (text; empty for none) | detail (text) | operation (optional) | census (optional) | the census's waiting disks
/// (list of node u64) | its idle shards (list of shard u64) | its spread (cause u8 | load u64; both 0 for none) | member refusal u8.
/// What is empty at the end is left out.
/// </remarks>
public sealed record CommandResult(ErrorCode? Error, string Detail = "", ClusterOperation? Operation = null)
{
    /// <summary>What the controller knew when it answered, the command's effect included. Never null without an error.</summary>
    public Census? Census { get; init; }

    /// <summary>Which of etcd's own errors describes a refused change of members, if any.</summary>
    public MemberRefusal MemberRefusal { get; init; }

    /// <summary>Refuses a feature that needs a later cluster version.</summary>
    internal static CommandResult TooEarly(ClusterState state, string feature) =>
        new(ErrorCode.UpgradeUnfinished, state.WhyTooEarly(feature));

    internal void Write(ByteWriter writer)
    {
        writer.Text(Error?.Code ?? "");
        writer.Text(Detail);
        writer.Optional(Operation, StateCodec.Write);
        writer.Optional(Census, ReportCodec.Write);
        bool hasRefusal = MemberRefusal != MemberRefusal.None;
        if (Census is not null)
            WriteTrailingFields(writer, Census, isAtEnd: !hasRefusal);
        if (hasRefusal)
            writer.U8((byte)MemberRefusal);
    }

    internal static CommandResult Read(ref ByteReader reader)
    {
        string code = reader.Text();
        ErrorCode? error = code.Length > 0 ? ErrorCode.Find(code) ?? ErrorCode.Internal : null;
        CommandResult result = new(error, reader.Text(), reader.Optional(StateCodec.ReadOperation));
        Census? census = reader.Optional(ReportCodec.ReadCensus);
        if (census is not null && reader.Remaining > 0)
            census = census with { WaitingDisks = reader.List(Fields.Node).ToHashSet() };
        if (census is not null && reader.Remaining > 0)
            census = census with { IdleShards = reader.List(Fields.Group).ToHashSet() };
        if (census is not null && reader.Remaining > 0)
        {
            LoadSpread spread = new(reader.OneOf<Pressure>(), reader.I64());
            if (spread.Cause != Pressure.None)
                census = census with { Spread = spread };
        }

        return result with
        {
            Census = census,
            MemberRefusal = reader.Remaining > 0 ? reader.OneOf<MemberRefusal>() : MemberRefusal.None,
        };
    }

    /// <summary>
    /// Writes the census's optional fields. If nothing follows them in the message, the empty ones at the end are left out.
    /// </summary>
    private static void WriteTrailingFields(ByteWriter writer, Census census, bool isAtEnd)
    {
        if (isAtEnd && census is { WaitingDisks.Count: 0, IdleShards.Count: 0, Spread: null })
            return;
        writer.List(census.WaitingDisks, static (to, node) => to.U64(node.Value));
        if (isAtEnd && census is { IdleShards.Count: 0, Spread: null })
            return;
        writer.List(census.IdleShards, static (to, shard) => to.U64(shard.Value));
        if (isAtEnd && census.Spread is null)
            return;
        writer.U8((byte)(census.Spread?.Cause ?? Pressure.None));
        writer.I64(census.Spread?.Load ?? 0);
    }
}
