using System.Diagnostics;

namespace RaftKv.Node.Tests.Support;

internal static class Programs
{
    /// <summary>Runs a command that must succeed, and returns its standard output.</summary>
    public static async Task<string> RunAsync(params string[] command)
    {
        ProcessStartInfo start = new(command[0], command[1..]) { RedirectStandardOutput = true, RedirectStandardError = true };
        using Process process = Process.Start(start)!;
        string[] printed = await Task.WhenAll(process.StandardOutput.ReadToEndAsync(), process.StandardError.ReadToEndAsync());
        await process.WaitForExitAsync();
        Assert.True(process.ExitCode == 0, $"{string.Join(' ', command)}: {printed[0]}{printed[1]}");
        return printed[0].Trim();
    }
}
