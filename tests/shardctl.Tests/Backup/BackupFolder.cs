using System.CommandLine;
using System.Diagnostics;
using System.Text;
using System.Text.Json;
using RaftKv.Backup;
using RaftKv.Comparisons.Servers;
using RaftKv.Contracts;
using RaftKv.Shardctl.Backup;

namespace RaftKv.Shardctl.Tests.Backup;

/// <summary>A test's working directory, with the programs that it has started there.</summary>
internal sealed class BackupFolder : IDisposable
{
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(90);
    private readonly StartedProcesses _processes = new();
    private S3Server? _storage;

    public string Root { get; } = Directory.CreateTempSubdirectory("backup-").FullName;

    public Dictionary<string, string> Variables { get; } = [];

    public string this[string name] => Path.Combine(Root, name);

    /// <summary>Opens a backup as <c>restore plan</c> would with these options.</summary>
    public static OpenedBackup Choose(string place, params string[] options)
    {
        RootCommand command = [];
        foreach (Option option in BackupSources.ChoosingOptions)
            command.Options.Add(option);
        return BackupSources.Choose(command.Parse(options), place);
    }

    /// <summary>By key: value, revision, version, and whether it has a lease or a ttl.</summary>
    public static SortedDictionary<string, string> KeysOf(IRestoreSource source)
    {
        using KeySorter sorter = new(() => new MemoryStream());
        source.AddTo(sorter, [HashRange.Full]);
        return new(
            BackupCheck
                .NewestOf(sorter.Sorted())
                .ToDictionary(
                    key => Encoding.UTF8.GetString(key.Key.Span),
                    key =>
                        $"{Encoding.UTF8.GetString(key.Value.Span)}@{key.Revision}{(key.Lease == 0 ? "" : " leased")}{(key.TtlMillis == 0 ? "" : " ttl")}"
                ),
            StringComparer.Ordinal
        );
    }

    /// <summary>It is killed with its children at the end. Its standard error comes with its output.</summary>
    public Process Start(string commandLine)
    {
        ProcessStartInfo how = new("bash", ["-c", $"exec 2>&1; exec {commandLine}"])
        {
            WorkingDirectory = Root,
            RedirectStandardOutput = true,
        };
        foreach (var (name, value) in Variables)
            how.Environment[name] = value;
        how.Environment["PATH"] = $"{Path.GetDirectoryName(ShardctlUnderTest.Program)}:{how.Environment["PATH"]}";
        return _processes.Start(how);
    }

    /// <summary>Runs a command to its end, which must be a success.</summary>
    public async Task RunAsync(string commandLine)
    {
        Process process = Start(commandLine);
        string output = await process.StandardOutput.ReadToEndAsync().WaitAsync(Patience);
        await process.WaitForExitAsync();
        Assert.True(process.ExitCode == 0, output);
    }

    /// <summary>Reads up to the first line with this text, and returns it.</summary>
    public static async Task<string> SaysAsync(Process process, string text)
    {
        using CancellationTokenSource limit = new(Patience);
        StringBuilder before = new();
        while (await process.StandardOutput.ReadLineAsync(limit.Token) is { } line)
        {
            if (line.Contains(text, StringComparison.Ordinal))
                return line;
            before.AppendLine(line);
        }

        throw new InvalidOperationException($"it has ended without saying '{text}':\n{before}");
    }

    /// <summary>Waits until an agent with <c>-o json</c> has saved a log that has the revision, and returns the time of its end.</summary>
    /// <param name="says">It replaces <see cref="SaysAsync"/>.</param>
    public static async Task<DateTimeOffset> SavedAsync(Process agent, ulong revision, Func<Process, string, Task<string>>? says = null)
    {
        while (true)
        {
            string line = await (says ?? SaysAsync)(agent, "\"event\":\"log\"");
            JsonElement end = JsonElement.Parse(line).GetProperty("saved").GetProperty("point");
            if (end.GetProperty("revision").GetUInt64() >= revision)
                return end.GetProperty("time").GetDateTimeOffset();
        }
    }

    /// <summary>
    /// Starts SeaweedFS with the bucket <c>backups</c>, and sets <see cref="Variables"/>. Skips the test if it is missing.
    /// </summary>
    public async Task StartS3Async()
    {
        if (S3Server.WhyMissing() is { } missing)
            Assert.Skip(missing);
        _storage = new S3Server(this["s3"]);
        Variables["AWS_ENDPOINT_URL"] = S3Server.UrlAt(_storage.Port);
        (Variables["AWS_ACCESS_KEY_ID"], Variables["AWS_SECRET_ACCESS_KEY"]) = (S3Server.AccessKey, S3Server.SecretKey);
        await _storage.StartAsync(TestContext.Current.CancellationToken);
    }

    public void Dispose()
    {
        _processes.Dispose();
        _storage?.DisposeAsync().AsTask().GetAwaiter().GetResult();
        Directory.Delete(Root, recursive: true);
    }
}
