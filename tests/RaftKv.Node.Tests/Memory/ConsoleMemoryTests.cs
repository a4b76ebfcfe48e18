using Microsoft.AspNetCore.Http;
using RaftKv.Contracts;
using RaftKv.Kv;
using RaftKv.Node.Http;
using RaftKv.Node.Options;
using RaftKv.Node.Sockets;

namespace RaftKv.Node.Tests.Memory;

public sealed class ConsoleMemoryTests
{
    [Fact]
    public async Task A_file_of_the_console_reserves_nothing()
    {
        RequestPool pool = new(Limits.Mebi);
        using MemoryStream sent = new();
        DefaultHttpContext http = new() { Response = { Body = sent } };
        http.Features.Set(new ClientBudgets(ResourcePlan.Unlimited, pool, sweepsItself: false).NewShares());

        await ConsoleEndpoint.HandleAsync(http, "/ui/console.js");

        Assert.True(sent.Length > pool.FreeAnswerBytes);
        Assert.Equal(0, pool.UsedBytes);
    }
}
