using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using RaftKv.Client;

namespace RaftKv.Extensions;

/// <summary>Unhealthy if no node is ready or the credential is refused. Degraded while settings are stale or refused.</summary>
internal sealed class RaftKvHealthCheck(IRaftKvClient client, IConfiguration? configuration = null) : IHealthCheck
{
    public async Task<HealthCheckResult> CheckHealthAsync(HealthCheckContext context, CancellationToken cancellationToken = default)
    {
        try
        {
            await client.PingAsync(cancellationToken);
        }
        catch (RaftKvException failure)
        {
            return new(context.Registration.FailureStatus, failure.Message);
        }

        foreach (SettingsProvider settings in SettingsProvider.AllOf(configuration))
            if (settings.Trouble is { } trouble) return HealthCheckResult.Degraded(trouble);
        return HealthCheckResult.Healthy();
    }
}
