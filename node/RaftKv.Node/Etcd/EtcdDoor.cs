using Google.Protobuf;
using Grpc.Core;
using RaftKv.Contracts;
using RaftKv.Contracts.Etcd;
using RaftKv.Kv;
using RaftKv.MultiRaft.Ports;
using RaftKv.Node.Http;

namespace RaftKv.Node.Etcd;

/// <summary>Brings the requests of etcd's API to the shards, and makes the headers of the answers.</summary>
internal sealed class EtcdDoor(Door door, LiveMap live, DiskIdentity identity)
{
    /// <summary>As etcd's default, whatever the limits of the HTTP API are.</summary>
    public const int MaxRequestBytes = 3 * Limits.Mebi / 2;

    private const int MaxKeysNamed = 10;

    public ShardMap Map => live.Current;

    public Limits Limits => door.Limits;

    public string NodeName => door.NodeName;

    /// <summary>Refuses what is wrong with a request, and one that is larger than etcd takes.</summary>
    public static void Check(IMessage request, EtcdRefusal? refusal)
    {
        if (refusal is { } reason) throw new RpcException(EtcdError.Of(reason));
        if (request.CalculateSize() > MaxRequestBytes) throw new RpcException(EtcdError.TooLarge);
    }

    /// <summary>A key has the limit of the HTTP API, because both see the same keys.</summary>
    public void CheckKey(ByteString key)
    {
        if (key.Length > door.Limits.MaxKeyBytes) throw new RpcException(new Status(StatusCode.InvalidArgument, $"{ErrorCode.KeyTooLong.Code}: the key has {key.Length} bytes, the limit is {door.Limits.MaxKeyBytes}"));
    }

    /// <summary>
    /// The shard that holds everything in these ranges, whichever keys exist. Throws if it may be several: an answer over shards would not
    /// be what etcd promises.
    /// </summary>
    public ShardDescription ShardOf(IEnumerable<EtcdRange> ranges)
    {
        ShardMap map = Map;
        if (map.Shards.Length == 1) return map.Shards[0];
        ShardDescription? shard = null;
        List<string> named = [];
        bool isOne = true;
        foreach (EtcdRange range in ranges)
        {
            ShardDescription? owner = range.Hash is { } hash ? map.ByHash(hash) : null;
            shard ??= owner;
            isOne &= owner is not null && owner.Id == shard!.Id;
            if (named.Count < MaxKeysNamed) named.Add(Describe(range, owner));
        }

        if (isOne) return shard ?? map.Shards[0];
        throw new RpcException(new Status(
            StatusCode.FailedPrecondition,
            $"{ErrorCode.SpansShards.Code}: {string.Join(", ", named)}. This cluster has {map.Shards.Length} shards, and a call of etcd's API needs all its keys in one. Give them the same {{tag}}, list them over HTTP, or use a cluster of one shard."));
    }

    /// <summary>The hash that a call on these ranges is routed by. Throws as <see cref="ShardOf"/> does.</summary>
    public ulong HashOf(IReadOnlyList<EtcdRange> ranges)
    {
        ShardDescription shard = ShardOf(ranges);
        return ranges is [{ Hash: { } first }, ..] ? first : shard.Range.Start;
    }

    /// <summary>The shard of a call that is about no key. Only a cluster of one shard has one.</summary>
    public ShardDescription OnlyShard(string call) => Map.Shards is [var only]
        ? only
        : throw new RpcException(new Status(StatusCode.FailedPrecondition, $"{ErrorCode.SpansShards.Code}: {call} needs a cluster of one shard. This one has {Map.Shards.Length}, each with revisions of its own."));

    /// <summary>Throws <see cref="RpcException"/> for an answer that is an error. Its values count until the request ends.</summary>
    /// <param name="ranges">Of a call on several keys. It follows its hash through a split, but the split may have parted them.</param>
    public async ValueTask<KvResponse> AskAsync(KvRequest request, ulong hash, EtcdCall call, IEnumerable<EtcdRange>? ranges = null)
    {
        if (request.IsWrite && call.ReadFence() is { } fence) request = request with { Fence = fence };
        (PendingCall pending, KvResponse answer) = await CallAsync(request, hash, call.Caller);
        if (pending.CountedBytes > 0) call.Keep(pending);
        if (answer.IsMisrouted && ranges is not null) _ = ShardOf(ranges);
        EtcdError.Checked(answer);
        if (pending.IsWrite) door.OnAnswered(pending, answer);
        return answer;
    }

    /// <summary>The answer may be an error. Its values count until the call is disposed of.</summary>
    /// <param name="isAdmitted">See <see cref="DoorCall.IsAdmitted"/>.</param>
    public async ValueTask<(PendingCall Call, KvResponse Answer)> CallAsync(KvRequest request, ulong hash, Caller caller, bool isAdmitted = false)
    {
        PendingCall pending = door.Post(new PendingCall(request.Encode(), request.Operation, hash, caller.Deadline, caller.Share)
        {
            IsAdmitted = isAdmitted,
            EndsWithoutLeader = true,
        });
        await using CancellationTokenRegistration registration = caller.Gone.UnsafeRegister(static state => ((PendingCall)state!).Abandon(), pending);
        return (pending, await pending.Completion);
    }

    public ResponseHeader HeaderOf(KvResponse answer, ulong revision) => Header(answer.Term.Value, revision);

    /// <summary>Calls that do not touch keys have no revision, and often no term.</summary>
    public ResponseHeader Header(ulong term = 0, ulong revision = 0) => new() { ClusterId = identity.ClusterId, MemberId = identity.Node.Value, Revision = (long)revision, RaftTerm = term };

    private static string Describe(in EtcdRange range, ShardDescription? owner)
    {
        string start = ApiResponse.Show(range.Start.Span);
        string keys = range.End is not { } end ? start : end.IsEmpty ? $"all keys from {start} on" : $"keys from {start} to {ApiResponse.Show(end.Span)}";
        return owner is null ? $"{keys} in any shard" : $"{keys} in shard {owner.Id}";
    }
}
