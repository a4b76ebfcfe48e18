using System.Buffers.Binary;
using System.IO.Hashing;
using Google.Protobuf;
using Grpc.Core;
using RaftKv.Contracts;
using RaftKv.Contracts.Etcd;
using RaftKv.Kv;
using RaftKv.Node.Http;
using RaftKv.Raft;
using RaftKv.Storage;

namespace RaftKv.Node.Etcd;

/// <summary>etcd's Maintenance service, as far as there is something to maintain here.</summary>
/// <remarks>In a cluster of several shards the status shows raft's position in the first one.</remarks>
internal sealed class MaintenanceCalls(EtcdDoor door, NodeView view, Alarms alarms, RocksEnvironment stores)
{
    /// <summary>The release of etcd whose API this is. Clients look at it before they use what is newer.</summary>
    public const string EtcdVersion = "3.6.0";

    /// <summary>How often a physical compaction looks whether the sweep is done.</summary>
    private static readonly TimeSpan s_sweepInterval = TimeSpan.FromMilliseconds(10);

    public async Task<StatusResponse> StatusAsync(StatusRequest request, EtcdCall call)
    {
        StatusJson status = await AskAsync(call);
        GroupJson? group = status.Groups.FirstOrDefault();
        string[] noLeader = status.Groups.Any(one => one.Leader is null) ? [EtcdError.Of(ErrorCode.NoLeader, "").Detail] : [];
        return new StatusResponse
        {
            Header = door.Header(group?.Term ?? 0, door.Map.Shards.Length == 1 ? group?.Revision ?? 0 : 0),
            Version = EtcdVersion,
            StorageVersion = EtcdVersion,
            DbSize = status.Groups.Sum(one => one.Store?.FileBytes + one.Store?.MemoryBytes ?? 0),
            DbSizeInUse = status.Groups.Sum(one => one.Store?.LiveBytes + one.Store?.MemoryBytes ?? 0),
            Leader = group?.Leader is { } leader ? NodeIdentity.IdOf(leader) : 0,
            RaftIndex = group?.Commit ?? 0,
            RaftTerm = group?.Term ?? 0,
            RaftAppliedIndex = group?.Applied ?? 0,
            DowngradeInfo = new DowngradeInfo(),
            Errors = { noLeader.Concat(alarms.Raised(status).Select(Alarms.TextOf)) },
        };
    }

    public async Task<AlarmResponse> AlarmAsync(AlarmRequest request, EtcdCall call)
    {
        IEnumerable<AlarmMember> listed = request.Action == AlarmRequest.Types.AlarmAction.Get
            ? alarms.Raised(await AskAsync(call)).Where(raised => request.Alarm == AlarmType.None || request.Alarm == raised.Alarm)
            : await alarms.SetAsync(request).WaitAsync(call.Gone);
        return new AlarmResponse { Header = door.Header(), Alarms = { listed } };
    }

    /// <summary>
    /// The KV service's Compact. Later entries of the log sweep the rows. As in etcd, <c>physical</c> waits until that is done on this node,
    /// for as long as the client does.
    /// </summary>
    public async Task<CompactionResponse> CompactAsync(CompactionRequest request, EtcdCall call)
    {
        ShardDescription shard = door.OnlyShard("a compaction");
        KvResponse answer = await door.AskAsync(KvRequest.CompactTo((ulong)Math.Max(0, request.Revision)), shard.Range.Start, call);
        if (request.Physical) await AwaitSweepAsync(shard, (ulong)request.Revision, call);
        return new CompactionResponse { Header = door.HeaderOf(answer, answer.Revision) };
    }

    /// <summary>
    /// Rewrites this node's stores without their deleted rows, and answers when that is done. Requests go on meanwhile. It first waits for
    /// the sweep of a Compact, which operators send just before.
    /// </summary>
    public async Task<DefragmentResponse> DefragmentAsync(DefragmentRequest request, EtcdCall call)
    {
        if (door.Map.Shards is [var only] && await HistoryAsync(only, call) is { } history) await AwaitSweepAsync(only, history.Compacted, call);
        using CancellationTokenSource end = call.UntilGoneOrStopping();
        if (await stores.DefragmentAsync(end.Token) is { } failed)
            throw new RpcException(new Status(StatusCode.FailedPrecondition, $"store {failed} could not be rewritten: its disk may be full"));
        return new DefragmentResponse { Header = door.Header() };
    }

    public async Task<HashResponse> HashAsync(HashRequest request, EtcdCall call)
    {
        HashKVResponse hash = await HashKvAsync(new HashKVRequest(), call);
        return new HashResponse { Header = hash.Header, Hash = hash.Hash };
    }

    /// <summary>
    /// A hash of all keys as this node's replica has them at a revision, so that the members can be compared. It is not the number that an
    /// etcd with the same keys would answer.
    /// </summary>
    public async Task<HashKVResponse> HashKvAsync(HashKVRequest request, EtcdCall call)
    {
        ShardDescription shard = door.OnlyShard("a hash of all keys");
        ByteString all = ByteString.CopyFrom(0);
        using RangeReader reader = new(door, new RangeRequest { Key = all, RangeEnd = all, Revision = request.Revision, Serializable = true }, call.Caller);
        XxHash32 hash = new();
        byte[] numbers = new byte[32];
        do
        {
            foreach (KeyValue row in (await reader.ReadAsync()).ParseRows())
            {
                BinaryPrimitives.WriteInt32LittleEndian(numbers, row.Key.Length);
                BinaryPrimitives.WriteInt64LittleEndian(numbers.AsSpan(4), row.CreateRevision);
                BinaryPrimitives.WriteInt64LittleEndian(numbers.AsSpan(12), row.ModRevision);
                BinaryPrimitives.WriteInt64LittleEndian(numbers.AsSpan(20), row.Version);
                BinaryPrimitives.WriteInt32LittleEndian(numbers.AsSpan(28), row.Value.Length);
                hash.Append(numbers);
                hash.Append(row.Key.Span);
                hash.Append(row.Value.Span);
            }

            reader.GiveBack();
        }
        while (reader.WantsMore);
        ulong newest = reader.First!.Revision;
        return new HashKVResponse
        {
            Header = door.HeaderOf(reader.First, newest),
            Hash = hash.GetCurrentHashAsUInt32(),
            HashRevision = request.Revision > 0 ? request.Revision : (long)newest,
            CompactRevision = await HistoryAsync(shard, call) is { Compacted: > 0 } history ? (long)history.Compacted : -1,
        };
    }

    public async Task<MoveLeaderResponse> MoveLeaderAsync(MoveLeaderRequest request, EtcdCall call)
    {
        if (view.Nodes().Nodes.All(node => NodeIdentity.IdOf(node.Name) != request.TargetID)) throw new RpcException(EtcdError.BadTransferee);
        foreach (ShardDescription shard in door.Map.Shards) await door.AskAsync(KvRequest.TransferTo(new NodeId(request.TargetID)), shard.Range.Start, call);
        return new MoveLeaderResponse { Header = door.Header() };
    }

    /// <summary>A stream in etcd. Its refusal looks the same as that of a call with one answer, which the JSON gateway can give too.</summary>
    public static Task<SnapshotResponse> SnapshotAsync(SnapshotRequest request, EtcdCall call) =>
        throw new RpcException(new Status(StatusCode.Unimplemented, "a snapshot would be a file of etcd's own storage engine. `shardctl export` copies all keys"));

    public static Task<DowngradeResponse> DowngradeAsync(DowngradeRequest request, EtcdCall call) => throw new RpcException(new Status(StatusCode.Unimplemented, "see the manual's page on upgrades for how to go back to an older release"));

    private Task<StatusJson> AskAsync(EtcdCall call) => AnswerOfAsync(view.StatusAsync(door.Limits.DefaultDeadlineMillis), call);

    private async Task AwaitSweepAsync(ShardDescription shard, ulong revision, EtcdCall call)
    {
        while (await HistoryAsync(shard, call) is { } history && history.Swept < revision)
        {
            call.ThrowIfStopping();
            await Task.Delay(s_sweepInterval, call.Gone);
        }
    }

    private Task<(ulong Compacted, ulong Swept)?> HistoryAsync(ShardDescription shard, EtcdCall call) =>
        AnswerOfAsync(view.HistoryAsync(shard.Id, door.Limits.DefaultDeadlineMillis), call);

    private static async Task<T> AnswerOfAsync<T>(Task<T> question, EtcdCall call)
    {
        try
        {
            return await question.WaitAsync(call.Gone);
        }
        catch (ApiException problem)
        {
            throw EtcdError.From(problem);
        }
    }
}
