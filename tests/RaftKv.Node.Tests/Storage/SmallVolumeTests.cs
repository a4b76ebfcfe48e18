using System.Net;
using System.Security.Cryptography;
using RaftKv.Node.Options;
using RaftKv.Node.Tests.Support;
using RaftKv.RaftLog;

namespace RaftKv.Node.Tests.Storage;

/// <summary>A node with default options works on a volume of 512 MiB.</summary>
public sealed class SmallVolumeTests
{
    private const long Mebi = 1024 * 1024;

    [Theory]
    [InlineData(480, 128, 64, 4)]
    [InlineData(1_024, 256, 128, 8)]
    [InlineData(4_096, 1_024, 512, 32)]
    [InlineData(8_192, 1_024, 1_024, 64)]
    [InlineData(1_000_000, 1_024, 1_024, 64)]
    public void The_floor_and_the_log_follow_the_volume(long volume, long floor, long budget, long segment)
    {
        DiskPlan plan = new(volume * Mebi);
        RaftLogOptions log = plan.Log(64 * Mebi, isSegmentSizeGiven: false);
        Assert.Equal((floor * Mebi, budget * Mebi, segment * Mebi), (plan.FloorBytes, log.BudgetBytes, log.SegmentBytes));
        Assert.Equal(64 * Mebi, plan.Log(64 * Mebi, isSegmentSizeGiven: true).SegmentBytes);
    }

    [Theory(Explicit = true)] // Long: make faults runs it.
    [InlineData(1)]
    [InlineData(8)]
    public async Task A_volume_that_puts_have_filled_takes_puts_again_after_its_keys_are_deleted(int shards)
    {
        // The time scale shortens the history that a full node keeps.
        await using TestCluster cluster = TestCluster.Make(1, shards, "--time-scale-percent", "20");
        NodeUnderTest node = cluster.Nodes[0];
        using SmallDisk disk = new(node.Directory, mebibytes: 512);
        await using NodeUnderTest endedBeforeUnmount = node;
        node.Start();
        await cluster.WaitReadyAsync();

        int keys = 0;
        while (await SendAsync(node, HttpMethod.Put, keys) != HttpStatusCode.InsufficientStorage) Assert.InRange(++keys, 0, 2_048);
        Assert.InRange(keys, 512, 2_048);
        disk.Fill(mebibytes: 64); // Otherwise cutting the log would be enough to get above the floor.
        for (int key = 0; key < keys; key++) Assert.Equal(HttpStatusCode.OK, await SendAsync(node, HttpMethod.Delete, key));

        DriveInfo volume = new(node.Directory);
        await Wait.UntilAsync("the space is back", () => Task.FromResult(volume.AvailableFreeSpace > 256 * Mebi), () => node.Output);
        await Wait.UntilAsync("puts are taken again", async () => await SendAsync(node, HttpMethod.Put, 0) == HttpStatusCode.OK);
    }

    private static async Task<HttpStatusCode> SendAsync(NodeUnderTest node, HttpMethod method, int key)
    {
        using HttpRequestMessage request = new(method, new Uri(node.Url, $"/v1/kv/key-{key}"));
        if (method == HttpMethod.Put) request.Content = new ByteArrayContent(RandomNumberGenerator.GetBytes(256 * 1024));
        using HttpResponseMessage response = await Client.Http.SendAsync(request);
        return response.StatusCode;
    }
}
