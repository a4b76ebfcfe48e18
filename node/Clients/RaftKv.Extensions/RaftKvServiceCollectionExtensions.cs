using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using RaftKv.Client;
using RaftKv.Extensions;

namespace Microsoft.Extensions.DependencyInjection;

/// <summary>Registers a client of RaftKv.</summary>
public static class RaftKvServiceCollectionExtensions
{
    /// <inheritdoc cref="AddRaftKv(IServiceCollection, Action{RaftKvOptions})"/>
    /// <param name="section">Has the members of <see cref="RaftKvOptions"/>, or is a connection string.</param>
    public static IServiceCollection AddRaftKv(this IServiceCollection services, IConfiguration section, Action<RaftKvOptions>? configure = null)
    {
        ArgumentNullException.ThrowIfNull(section);
        return services.AddRaftKv((options => OptionReader.Read(options, section)) + configure);
    }

    /// <inheritdoc cref="AddRaftKv(IServiceCollection, Action{RaftKvOptions})"/>
    /// <param name="connectionString">Such as <c>10.0.0.1:2379,10.0.0.2:2379;TlsDirectory=certs/shop</c>.</param>
    public static IServiceCollection AddRaftKv(this IServiceCollection services, string connectionString, Action<RaftKvOptions>? configure = null)
    {
        ArgumentNullException.ThrowIfNull(connectionString);
        return services.AddRaftKv((options => OptionReader.Read(options, connectionString)) + configure);
    }

    /// <summary>
    /// Adds one client that logs, as <see cref="IRaftKvClient"/> and as <see cref="RaftKvClient"/>, and the health check <c>raftkv</c>. Wrong
    /// options end the host's start. A second call changes the options of the same client.
    /// </summary>
    public static IServiceCollection AddRaftKv(this IServiceCollection services, Action<RaftKvOptions> configure)
    {
        OptionsBuilder<RaftKvOptions> options = services.AddOptions<RaftKvOptions>().Configure(configure);
        if (services.Any(static service => service.ServiceType == typeof(RaftKvHealthCheck))) return services;
        options.Validate(static given => given.ToClientOptions() is not null).ValidateOnStart(); // It throws with the reason.
        services.TryAddSingleton(Connect);
        services.TryAddSingleton<IRaftKvClient>(static provider => provider.GetRequiredService<RaftKvClient>());
        services.AddSingleton<RaftKvHealthCheck>().AddHealthChecks().AddCheck<RaftKvHealthCheck>("raftkv", tags: ["ready"]);
        return services.AddHostedService<SettingsLogging>();
    }

    private static RaftKvClient Connect(IServiceProvider services)
    {
        RaftKvClientOptions options = services.GetRequiredService<IOptions<RaftKvOptions>>().Value.ToClientOptions();
        return new(services.GetService<ILogger<RaftKvClient>>() is { } logger ? options with { OnEvent = logger.Write + options.OnEvent } : options);
    }
}
