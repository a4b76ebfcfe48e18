using Microsoft.AspNetCore.Builder;

namespace RaftKv.Client.Tests.Samples;

/// <summary>What the fragments of C# in the manual take for granted, under their names for it. They are compiled, not run.</summary>
internal static class Given
{
    public static RaftKvClient client => throw new NotSupportedException();

    public static IRaftKvClient kv => throw new NotSupportedException();

    public static WebApplicationBuilder builder => throw new NotSupportedException();

    public static CancellationToken stop => throw new NotSupportedException();

    public static Task ServeAsync(CancellationToken cancellation) => throw new NotSupportedException();

    public static Task<string> WorkAsync(CancellationToken cancellation) => throw new NotSupportedException();

    public sealed record Order(string Item, int Count);
}
