using System.Diagnostics;
using System.Text.Json;
using System.Text.RegularExpressions;
using RaftKv.Node.Tests.Support;

namespace RaftKv.Node.Tests.Documents;

/// <summary>Runs the code of recipes.md, with text outside ASCII, while the node that it calls is killed.</summary>
public sealed class RecipeTests
{
    private const string Prefix = "Städte am Meer/";

    /// <summary>They fill more than one page.</summary>
    private const int Towns = 1_100;

    /// <summary>
    /// Four workers take ten turns each. In its third turn one asks for the kill, and none takes its eighth before that has happened.
    /// </summary>
    private const string Python = $$"""
        import sys
        from concurrent.futures import ThreadPoolExecutor

        def put(key, text, headers={}): call("PUT", path_of(key), headers=headers, data=text.encode())
        def get(key): return call("GET", path_of(key)).content.decode()

        def work(worker):
            for turn in range(10):
                if (worker, turn) == (0, 2): print("kill", flush=True)
                if turn == 7: killed.result()
                increment("Zähler")
                if allow("Schranke", 25, 3600): increment("Gäste")
                transfer("Zoë", "Åke", 3)
                with lock("Tür 1") as fence: put("Bücher", get("Bücher") + "é", fence)
                put(f"{{Prefix}}Åre {worker}", f"München\u2028{turn}")

        config = follow("{{Prefix}}")
        towns = len(next(config))
        call("DELETE", path_of("{{Prefix}}0"))
        next(config)
        with ThreadPoolExecutor(5) as pool:
            killed = pool.submit(sys.stdin.readline)
            list(pool.map(work, range(4)))
        put("{{Prefix}}Ende", "ß")
        last = next(keys for keys in config if "{{Prefix}}Ende" in keys)

        with lock("Tür 1", ttl=2) as fence:
            with suppress(RuntimeError), lock("Tür 1", wait=5): put("Bücher", "the lease was not renewed")
            put("Bücher", get("Bücher") + "!", fence)
        with suppress(RuntimeError): put("Bücher", "the fence was ignored", fence)
        print(json.dumps({"towns": towns, "last": last}))
        """;

    /// <inheritdoc cref="Python"/>
    private const string JavaScript = $$"""
        const put = (key, body, headers) => call("PUT", pathOf(key), { body, headers });
        const get = async (key) => (await call("GET", pathOf(key))).text;
        const killed = new Promise((resolve) => process.stdin.once("data", resolve));

        async function work(worker) {
          for (let turn = 0; turn < 10; turn++) {
            if (worker === 0 && turn === 2) console.log("kill");
            if (turn === 7) await killed;
            await increment("Zähler");
            if (await allow("Schranke", 25, 3600)) await increment("Gäste");
            await transfer("Zoë", "Åke", 3);
            await withLock("Tür 1", async (fence) => put("Bücher", (await get("Bücher")) + "é", fence));
            await put(`{{Prefix}}Åre ${worker}`, `München\u2028${turn}`);
          }
        }

        const config = follow("{{Prefix}}");
        const towns = (await config.next()).value.size;
        await call("DELETE", pathOf("{{Prefix}}0"));
        await config.next();
        await Promise.all([0, 1, 2, 3].map(work));
        await put("{{Prefix}}Ende", "ß");
        let last;
        for await (last of config) if (last.has("{{Prefix}}Ende")) break;

        const fence = await withLock("Tür 1", async (fence) => {
          await withLock("Tür 1", () => put("Bücher", "the lease was not renewed"), { wait: 5 }).catch(() => {});
          await put("Bücher", (await get("Bücher")) + "!", fence);
          return fence;
        }, { ttl: 2 });
        await put("Bücher", "the fence was ignored", fence).catch(() => {});
        process.stdout.write(JSON.stringify({ towns, last: Object.fromEntries(last) }) + "\n", () => process.exit());
        """;

    [Theory, Trait("Stage", "long")]
    [InlineData("python")]
    [InlineData("javascript")]
    public async Task The_recipes_lose_and_repeat_nothing_when_their_node_is_killed(string language)
    {
        string[] command =
            language == "python" ? ["/usr/bin/python3", "-X", "utf8", "-c"] : [Prerequisites.NodeJs(), "--input-type=module", "--eval"];
        Prerequisites.Package(
            language != "python" || Directory.Exists("/usr/lib/python3/dist-packages/requests"),
            "requests",
            "python3-requests"
        );
        await using TestCluster cluster = await TestCluster.StartAsync(3, shards: 4);
        NodeUnderTest survivor = cluster.Nodes[1];
        Dictionary<string, string> towns = Enumerable.Range(0, Towns).ToDictionary(i => $"{Prefix}{i}", i => $"Göteborg {i}");
        foreach (var some in towns.Append(new("Zoë", "100")).Append(new("Bücher", "")).Chunk(500))
        {
            var operations = some.Select(static pair => new
            {
                op = "put",
                key = pair.Key,
                value = pair.Value,
            });
            await survivor.DoAsync("POST /v1/batch", JsonSerializer.Serialize(new { operations }));
        }

        string expiring = $"/v1/kv/{Uri.EscapeDataString("Gäste")}";
        await survivor.DoAsync($"PUT {expiring}?ttl=1h", "7");
        JsonElement result = JsonElement.Parse(
            await RunAsync([.. command, $"{CodeOf(language, cluster)}\n{(language == "python" ? Python : JavaScript)}"], cluster.Nodes[0])
        );

        towns.Remove($"{Prefix}0");
        towns[$"{Prefix}Ende"] = "ß";
        for (int worker = 0; worker < 4; worker++)
            towns[$"{Prefix}Åre {worker}"] = "München\u20289";
        Assert.Equal(Towns, result.GetProperty("towns").GetInt32());
        Assert.Equal(towns, result.GetProperty("last").Deserialize<Dictionary<string, string>>());
        string[] values = await Task.WhenAll(
            ((string[])["Zähler", "Zoë", "Åke", "Bücher"]).Select(async key =>
                (await survivor.DoAsync($"GET /v1/kv/{Uri.EscapeDataString(key)}")).Text
            )
        );
        Assert.Equal(["40", "1", "99", $"{new string('é', 40)}!"], values);
        RawResponse counted = await survivor.DoAsync($"GET {expiring}");
        Assert.Equal(("32", true), (counted.Text, counted.Headers.ContainsKey("RaftKv-Ttl")));
    }

    private static string CodeOf(string language, TestCluster cluster) =>
        Regex.Replace(
            string.Concat(
                Regex
                    .Matches(DocumentExamples.Read("docs/reference/recipes.md"), $"(?s)```{language}\n(.*?)```")
                    .Select(block => block.Groups[1])
            ),
            @"127\.0\.0\.1:23([789])9",
            address => cluster.Nodes[address.Groups[1].Value[0] - '7'].Url.Authority
        );

    /// <summary>Kills the node when the program asks for that, and returns the program's next line.</summary>
    private static async Task<string> RunAsync(string[] command, NodeUnderTest victim)
    {
        using Process program = Process.Start(
            new ProcessStartInfo(command[0], command[1..])
            {
                RedirectStandardInput = true,
                RedirectStandardOutput = true,
                RedirectStandardError = true,
                Environment = { ["no_proxy"] = "127.0.0.1" },
            }
        )!;
        using CancellationTokenSource limit = new(TimeSpan.FromMinutes(2));
        using CancellationTokenRegistration kill = limit.Token.Register(program.Kill);
        Task<string> errors = program.StandardError.ReadToEndAsync();
        if (await program.StandardOutput.ReadLineAsync() == "kill")
        {
            await victim.KillAsync();
            await program.StandardInput.WriteLineAsync();
        }

        string result = await program.StandardOutput.ReadToEndAsync();
        await program.WaitForExitAsync();
        Assert.True(program.ExitCode == 0, await errors);
        return result;
    }
}
