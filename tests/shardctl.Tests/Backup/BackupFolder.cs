using System.CommandLine;
using System.Diagnostics;
using System.Text;
using RaftKv.Backup;
using RaftKv.Contracts;
using RaftKv.Shardctl.Backup;

namespace RaftKv.Shardctl.Tests.Backup;

/// <summary>A test's working directory, with the programs that it has started there.</summary>
internal sealed class BackupFolder : IDisposable
{
    private readonly List<Process> _started = [];

    public string Root { get; } = Directory.CreateTempSubdirectory("backup-").FullName;

    public Dictionary<string, string> Variables { get; } = [];

    public string this[string name] => Path.Combine(Root, name);

    /// <summary>Opens a backup as <c>restore plan</c> would with these options.</summary>
    public static OpenedBackup Choose(string place, params string[] options)
    {
        RootCommand command = [];
        foreach (Option option in BackupSources.ChoosingOptions) command.Options.Add(option);
        return BackupSources.Choose(command.Parse(options), place);
    }

    /// <summary>By key: value, revision, version, and whether it has a lease or a ttl.</summary>
    public static SortedDictionary<string, string> KeysOf(IRestoreSource source)
    {
        using KeySorter sorter = new(() => new MemoryStream());
        source.AddTo(sorter, [HashRange.Full]);
        return new(
            BackupCheck.NewestOf(sorter.Sorted()).ToDictionary(
                key => Encoding.UTF8.GetString(key.Key.Span),
                key => $"{Encoding.UTF8.GetString(key.Value.Span)}@{key.Revision}{(key.Lease == 0 ? "" : " leased")}{(key.TtlMillis == 0 ? "" : " ttl")}"),
            StringComparer.Ordinal);
    }

    /// <summary>It is killed with its children at the end. Its standard error comes with its output.</summary>
    public Process Start(string commandLine)
    {
        ProcessStartInfo how = new("bash", ["-c", $"exec 2>&1; exec {commandLine}"]) { WorkingDirectory = Root, RedirectStandardOutput = true };
        foreach (var (name, value) in Variables) how.Environment[name] = value;
        how.Environment["PATH"] = $"{Path.GetDirectoryName(ShardctlUnderTest.Program)}:{how.Environment["PATH"]}";
        _started.Add(Process.Start(how)!);
        return _started[^1];
    }

    /// <summary>Reads up to the first line with this text, and returns it.</summary>
    public static async Task<string> SaysAsync(Process process, string text)
    {
        using CancellationTokenSource limit = new(TimeSpan.FromSeconds(90));
        StringBuilder before = new();
        while (await process.StandardOutput.ReadLineAsync(limit.Token) is { } line)
        {
            if (line.Contains(text, StringComparison.Ordinal)) return line;
            before.AppendLine(line);
        }

        throw new InvalidOperationException($"it has ended without saying '{text}':\n{before}");
    }

    /// <summary>Starts SeaweedFS with the bucket <c>backups</c>, and sets <see cref="Variables"/>. False if it is not installed.</summary>
    public async Task<bool> TryStartS3Async()
    {
        if (Prerequisites.Find("weed") is null) return false;
        int port = FreePorts.Block(8);
        File.WriteAllText(this["s3.json"], """{"identities":[{"name":"t","credentials":[{"accessKey":"id","secretKey":"secret"}],"actions":["Admin","Read","Write","List"]}]}""");
        Directory.CreateDirectory(this["weed"]);
        Start($"weed server -s3 -ip=127.0.0.1 -ip.bind=127.0.0.1 -master.telemetry=false -dir=weed -s3.config=s3.json -master.volumeSizeLimitMB=64 "
            + $"-master.port={port} -master.port.grpc={port + 1} -volume.port={port + 2} -volume.port.grpc={port + 3} -filer.port={port + 4} "
            + $"-filer.port.grpc={port + 5} -s3.port={port + 6} -s3.port.grpc={port + 7} -s3.port.iceberg=0 >weed.log 2>&1");
        (Variables["AWS_ENDPOINT_URL"], Variables["AWS_ACCESS_KEY_ID"], Variables["AWS_SECRET_ACCESS_KEY"]) = ($"http://127.0.0.1:{port + 6}", "id", "secret");
        Environment.SetEnvironmentVariable("AWS_EC2_METADATA_DISABLED", "true");
        using Amazon.S3.AmazonS3Client client = new("id", "secret", new Amazon.S3.AmazonS3Config { ServiceURL = Variables["AWS_ENDPOINT_URL"], ForcePathStyle = true, MaxErrorRetry = 0 });
        await Wait.UntilAsync("the bucket", async () => await Record.ExceptionAsync(() => client.PutBucketAsync("backups")) is null, () => File.ReadAllText(this["weed.log"]));
        return true;
    }

    public void Dispose()
    {
        foreach (Process process in _started)
        {
            process.Kill(entireProcessTree: true);
            process.WaitForExit();
            process.Dispose();
        }

        Directory.Delete(Root, recursive: true);
    }
}
