using System.Text.Json.Serialization;

namespace RaftKv.Shardctl.Security;

[JsonSerializable(typeof(CertificatesOutput))]
internal sealed partial class SecurityJson : JsonSerializerContext
{
    public static readonly SecurityJson Readable = new(OutputJson.OptionsWith(JsonIgnoreCondition.Never));
}
