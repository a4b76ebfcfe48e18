using System.Text.Json.Serialization;
using RaftKv.Contracts.Admin;

namespace RaftKv.Shardctl.Cluster;

/// <summary>shard transfer-leader --dry-run. Null in <paramref name="To"/>: whichever voter can take over soonest.</summary>
internal sealed record TransferPlanOutput(ulong Shard, string From, string? To);

/// <summary>What <c>-o json</c> writes for verbs that ask the controller. All but one are documents of the admin API.</summary>
[JsonSourceGenerationOptions(GenerationMode = JsonSourceGenerationMode.Metadata)]
[JsonSerializable(typeof(NodeInfos))]
[JsonSerializable(typeof(Latencies))]
[JsonSerializable(typeof(ShardInfos))]
[JsonSerializable(typeof(CheckInfo))]
[JsonSerializable(typeof(HotKeys))]
[JsonSerializable(typeof(ClusterConfig))]
[JsonSerializable(typeof(OperationInfos))]
[JsonSerializable(typeof(QuotaInfos))]
[JsonSerializable(typeof(TransferPlanOutput))]
internal sealed partial class ClusterJson : JsonSerializerContext
{
    public static readonly ClusterJson Readable = new(OutputJson.OptionsWith(JsonIgnoreCondition.Never));
}
