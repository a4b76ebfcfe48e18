using System.Globalization;
using RaftKv.Bench;
using RaftKv.Bench.Calls;
using RaftKv.Bench.Native;
using RaftKv.CommandLine.Native;
using RaftKv.Comparisons.Servers;
using RaftKv.Contracts;

namespace RaftKv.Comparisons.Suites;

/// <summary>A directory with one node's <see cref="ScatteredKeys"/> that is kept between runs. Only a fill changes it.</summary>
/// <param name="FillGibibytes">The node's memory during a fill.</param>
internal sealed record LargeStore(string Root, int FillGibibytes)
{
    public const string Node = "n1";
    public const int KeysOfMebibyte = Limits.Mebi / ScatteredKeys.ValueBytes;
    private const int StepMebibytes = 256;

    /// <summary>A fill outruns the compactions. Any that it left behind would slow every later measurement.</summary>
    private static readonly TimeSpan RestTimeout = TimeSpan.FromHours(2);

    /// <summary>The values that completed steps of a fill have written.</summary>
    public int Mebibytes => File.Exists(SizeFile) ? int.Parse(File.ReadAllText(SizeFile), CultureInfo.InvariantCulture) : 0;

    /// <summary>An interrupted fill kills its node, which leaves node.pid behind.</summary>
    public bool IsFilled => Mebibytes > 0 && !File.Exists(Path.Combine(Root, Node, "node.pid"));

    private string SizeFile => Path.Combine(Root, "filled-mib");

    /// <summary>Adds the missing keys. Returns the write amplification of those that it added to the store's last quarter.</summary>
    public async Task<double?> FillAsync(CompareSettings settings, SlowDisk disk, StepProgress progress, CancellationToken cancellation)
    {
        int goal = settings.LargeMebibytes;
        if (IsFilled && Mebibytes >= goal)
            return null;
        progress.Step($"filling {Root} from {Mebibytes} to {goal} MiB");
        await using LimitedNode node = new(
            Node,
            Root,
            [
                .. await disk.CompileAsync(settings.Directory, seesReads: false, cancellation),
                settings.NodeProgram,
                "--memory-bytes",
                $"{FillGibibytes}GiB",
                "--initial-shards",
                $"{settings.Shards}",
                "--replicas",
                "1",
                "--revisions",
                "cluster",
            ]
        );
        await node.StartAsync(cancellation);
        (double written, long put) = (0, 0);
        while (Mebibytes is var filled && filled < goal)
        {
            int step = Math.Min(StepMebibytes, goal - filled);
            LoadPlan plan = Loads.Filling(step * KeysOfMebibyte) with { Endpoints = [node.Place.Client] };
            await ScatteredKeys.FillAsync(plan, filled * KeysOfMebibyte, progress.Detail, cancellation);
            Durable.WriteText(SizeFile, $"{filled + step}");
            if (filled + step == goal)
            {
                progress.Step("waiting for the compactions");
                await node.Server.RestAsync(RestTimeout, settings.Warn, cancellation);
            }

            double tables = (double)disk.TakeCounts().TableBytes / Limits.Mebi;
            if (filled + step > 0.75 * goal)
                (written, put) = (written + tables, put + step);
            progress.Step(
                $"filled {filled + step} of {goal} MiB, with {tables / step:F1} bytes of tables per byte; CPU so far: node "
                    + $"{ProcessClock.Read(node.Server.ProcessId).TotalSeconds:F0} s, "
                    + $"load {Environment.CpuUsage.TotalTime.TotalSeconds:F0} s"
            );
        }

        await node.Server.TerminateAsync().WaitAsync(cancellation);
        return put == 0 ? null : written / put;
    }

    /// <summary>Copies the node's directory. Tables never change, so hard links are enough for them.</summary>
    public async Task CopyToAsync(string parent, CancellationToken cancellation)
    {
        await new Tool("cp", "coreutils").RunAsync(["--archive", "--link", Path.Combine(Root, Node), parent], cancellation);
        foreach (string file in Directory.GetFiles(Path.Combine(parent, Node), "*", SearchOption.AllDirectories))
        {
            if (Path.GetExtension(file) == ".sst")
                continue;
            File.Delete(file);
            File.Copy(Path.Combine(Root, Path.GetRelativePath(parent, file)), file);
        }
    }
}
