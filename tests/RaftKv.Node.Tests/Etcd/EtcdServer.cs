using System.Diagnostics;
using System.Globalization;
using RaftKv.Contracts.Etcd;

namespace RaftKv.Node.Tests.Etcd;

/// <summary>A real etcd of one member, in a directory that goes with it.</summary>
internal sealed class EtcdServer : IAsyncDisposable
{
    private readonly DirectoryInfo _directory = Directory.CreateTempSubdirectory("raftkv-etcd-");
    private readonly Process _process;

    private EtcdServer(string program)
    {
        (int client, int peer) = (FreePorts.Next(), FreePorts.Next());
        Url = new Uri($"http://127.0.0.1:{client.ToString(CultureInfo.InvariantCulture)}");
        string peerUrl = $"http://127.0.0.1:{peer.ToString(CultureInfo.InvariantCulture)}";
        string[] arguments =
        [
            "--data-dir",
            _directory.FullName,
            "--name",
            "e1",
            "--listen-client-urls",
            Url.ToString().TrimEnd('/'),
            "--advertise-client-urls",
            Url.ToString().TrimEnd('/'),
            "--listen-peer-urls",
            peerUrl,
            "--initial-advertise-peer-urls",
            peerUrl,
            "--initial-cluster",
            $"e1={peerUrl}",
            "--unsafe-no-fsync",
            "--log-level",
            "error",
            "--bcrypt-cost",
            "4",
        ];
        _process = Process.Start(new ProcessStartInfo(program, arguments) { RedirectStandardOutput = true, RedirectStandardError = true })!;
        _process.BeginOutputReadLine();
        _process.BeginErrorReadLine();
    }

    public Uri Url { get; }

    /// <summary>Skips the test where no etcd is installed.</summary>
    public static async Task<EtcdServer> StartAsync()
    {
        string program = Prerequisites.Program("etcd", "etcd-server");
        EtcdServer server = new(program);
        using EtcdClient client = new(server.Url);
        try
        {
            await Wait.UntilAsync("etcd serves", async () =>
                (await client.CallAsync(new RangeRequest { Key = Google.Protobuf.ByteString.CopyFromUtf8("a") })).StartsWith('{')
            );
            return server;
        }
        catch
        {
            await server.DisposeAsync();
            throw;
        }
    }

    public async ValueTask DisposeAsync()
    {
        _process.Kill();
        await _process.WaitForExitAsync();
        _process.Dispose();
        _directory.Delete(recursive: true);
    }
}
