using System.ComponentModel;
using System.Diagnostics;

namespace RaftKv.Bench;

/// <summary>A program on the PATH that a measurement needs.</summary>
/// <param name="Package">The Debian package that has it.</param>
public sealed record Tool(string Name, string Package)
{
    /// <summary>A line that says how to get the program. Null when it is installed.</summary>
    public string? WhyMissing() =>
        (Environment.GetEnvironmentVariable("PATH") ?? "").Split(':').Any(directory => File.Exists(Path.Combine(directory, Name)))
            ? null
            : $"{Name} is not installed; Debian has it in the package {Package}";

    /// <summary>Returns its standard output. Throws <see cref="LoadException"/> when it fails. Cancellation kills it.</summary>
    public async Task<string> RunAsync(IEnumerable<string> arguments, CancellationToken cancellation)
    {
        using Process process = Start(arguments);
        using CancellationTokenRegistration kill = cancellation.Register(() => process.Kill(entireProcessTree: true));
        Task<string> error = process.StandardError.ReadToEndAsync(CancellationToken.None);
        string output = await process.StandardOutput.ReadToEndAsync(CancellationToken.None);
        await process.WaitForExitAsync(CancellationToken.None);
        cancellation.ThrowIfCancellationRequested();
        string complaint = string.Join(' ', (await error).Split('\n', StringSplitOptions.RemoveEmptyEntries).Take(3));
        return process.ExitCode == 0 ? output : throw new LoadException($"{Name} ended with exit code {process.ExitCode}: {complaint}");
    }

    private Process Start(IEnumerable<string> arguments)
    {
        try
        {
            return Process.Start(new ProcessStartInfo(Name, arguments) { RedirectStandardOutput = true, RedirectStandardError = true })!;
        }
        catch (Win32Exception failure)
        {
            throw new LoadException(WhyMissing() ?? failure.Message);
        }
    }
}
