using Microsoft.Extensions.Diagnostics.HealthChecks;
using RaftKv.Client;

namespace RaftKv.Extensions;

/// <summary>Unhealthy if no node is ready or the credential is refused. Degraded while settings are stale or refused.</summary>
internal sealed class RaftKvHealthCheck(IRaftKvClient client, SettingsHealth settings) : IHealthCheck
{
    public async Task<HealthCheckResult> CheckHealthAsync(HealthCheckContext context, CancellationToken cancellationToken = default)
    {
        try
        {
            await client.PingAsync(cancellationToken).ConfigureAwait(false);
        }
        catch (RaftKvException failure)
        {
            return new(context.Registration.FailureStatus, failure.Message);
        }

        return settings.FindTrouble() is { } trouble ? HealthCheckResult.Degraded(trouble) : HealthCheckResult.Healthy();
    }
}
