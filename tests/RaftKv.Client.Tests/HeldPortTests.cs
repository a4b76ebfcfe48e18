using System.Net;
using System.Net.Sockets;

namespace RaftKv.Client.Tests;

public sealed class HeldPortTests
{
    [Fact]
    public async Task No_other_server_gets_the_port_of_nobody_or_of_a_fake_that_has_ended()
    {
        HashSet<int> dead = [.. Enumerable.Range(0, 50).Select(_ => FakeNode.Nobody().Port)];
        for (int i = 0; i < 50; i++)
        {
            await using FakeNode ended = new(FakeReply.Silence);
            dead.Add(ended.Endpoint.Port);
        }

        for (int i = 0; i < 3_000; i++)
        {
            using TcpListener other = new(IPAddress.Loopback, 0);
            other.Start();
            Assert.DoesNotContain(((IPEndPoint)other.LocalEndpoint).Port, dead);
        }
    }
}
