using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using RaftKv.Client;

namespace RaftKv.Extensions;

/// <summary>Unhealthy if no node is ready or the credential is refused. Degraded while settings do not follow the store.</summary>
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
            if (settings.Error is { } error) return HealthCheckResult.Degraded($"the settings under '{settings.Prefix}' may be out of date: {error}");
        return HealthCheckResult.Healthy();
    }
}
