using System.Text.Json.Serialization;
using RaftKv.Contracts.Admin;

namespace RaftKv.Shardctl.Security;

[JsonSourceGenerationOptions(GenerationMode = JsonSourceGenerationMode.Metadata)]
[JsonSerializable(typeof(CertificatesOutput))]
[JsonSerializable(typeof(AccessChanged))]
[JsonSerializable(typeof(AuthInfo))]
[JsonSerializable(typeof(CallerInfo))]
[JsonSerializable(typeof(LeasesRevoked))]
[JsonSerializable(typeof(LoginAnswer))]
[JsonSerializable(typeof(RoleInfos))]
[JsonSerializable(typeof(UserInfos))]
internal sealed partial class SecurityJson : JsonSerializerContext
{
    public static readonly SecurityJson Readable = new(OutputJson.OptionsWith(JsonIgnoreCondition.Never));
}
