// A real node serves the page. The answers about 100 nodes and 10,000 shards are made up. Times are reported, and not asserted.

import assert from "node:assert/strict";
import type { TestContext } from "node:test";
import type { Page } from "playwright-core";
import type { Operation, Overview } from "../../src/api/types";
import { madeNodes, madeShards } from "../made";
import { columnOf, elementsOn, field, follow, look, press, rowsOf, sees, testsOn } from "./browser";
import { Playground } from "./playground";

const test = testsOn(new Playground(1, 1));

const [nodes, shards] = [madeNodes(100), madeShards(10_000, 100)];
const operations = shards.slice(2, 202).map((shard, i): Operation => {
    const [from, to] = [shard.leader, `n${((shard.id * 7 + 10) % 100) + 1}`];
    shard.operation = i + 1;
    shard.replicas.push({ node: to, replicaId: "4", role: "learner", isHealthy: true, lag: 12 * i, isDiskFull: false });
    const unused = { node: null, child: null, note: null, endedAt: null, waitsFor: null, remaining: null };
    return {
        ...unused,
        id: i + 1,
        kind: "move",
        state: "running",
        reason: "balance",
        shard: shard.id,
        from,
        to,
        startedAt: "",
        stage: "catch-up",
    };
});

async function pretend(page: Page) {
    for (const [path, answer] of Object.entries({ nodes: { nodes }, shards: { shards }, "operations*": { operations } })) {
        const body = JSON.stringify(answer);
        await page.route(`**/v1/admin/${path}`, (route) => route.fulfill({ body }));
    }
    const real: Overview = await (await page.request.get("../v1/overview")).json();
    const certificates = (i: number) => [
        { port: "peers", expires: new Date(Date.now() + (i === 41 ? 9.5 : 300) * 86_400_000).toISOString() },
    ];
    const members = nodes.map(({ name }, i) => ({ ...real.nodes[0], name, certificates: certificates(i) }));
    const backups = [{ name: "s3://far", ageMillis: 1_860_000, isRestorable: true, isBehind: true, gaps: 0, lastGapAfter: null }];
    await page.route("**/v1/overview", (route) =>
        route.fulfill({ json: { ...real, findings: [], nodes: members, backup: { ageMillis: 185_000 }, backups } }),
    );
}

async function timed(context: TestContext, what: string, action: () => Promise<unknown>) {
    const began = performance.now();
    await action();
    context.diagnostic(`${what}: ${Math.round(performance.now() - began)} ms`);
}

test("10,000 shards take few elements, and each can be found", async (page, context) => {
    await pretend(page);
    await timed(context, "from the address to the grid", async () => {
        await page.goto("#/shards");
        await sees(page, /^10,000 shards/);
    });
    const elements = await elementsOn(page);
    context.diagnostic(`${elements} elements`);
    assert.ok(elements < 4000);
    await sees(page, "Step 2 of 4: copying the data");
    await page.getByRole("img", { name: /^Learner on n\d+, 12 behind/ }).waitFor();
    await look(page, "large-shards");
    await timed(context, "next page", async () => {
        await press(page.getByRole("region", { name: "Replicas" }), "Next");
        await sees(page, "16–30 of 10,000");
    });
    await timed(context, "order by lag", async () => {
        await page.getByLabel("Order").selectOption("Most lag first");
        await sees(rowsOf(page, "Replicas by shard and node").first(), "Shard 202");
    });
    await timed(context, "search", async () => {
        await field(page, "Shard or node").fill("9876");
        assert.deepEqual(await columnOf(page, "Replicas by shard and node", 1), ["Shard 9876"]);
    });
});

test("100 nodes take few elements, and the overview names the backup and the first certificate to end", async (page, context) => {
    await pretend(page);
    await page.goto("");
    await sees(page, "3 min ago");
    await sees(rowsOf(page, "Backups").first(), "31 min ago");
    await sees(page, "9 days left");
    await sees(page, "n42 for peers");
    await timed(context, "nodes", async () => {
        await follow(page, "Nodes");
        await sees(page, "100 nodes in 3 zones");
    });
    assert.equal(await rowsOf(page, "Nodes").count(), 100);
    assert.ok((await elementsOn(page)) < 2000);
    await look(page, "large-nodes");
});

test("an edit names a revision beyond 2^53 exactly", async (page) => {
    const revision = "9007199254740993";
    const headers = { "RaftKv-Revision": revision, "RaftKv-Created": revision, "RaftKv-Version": "1", "RaftKv-Shard": "1" };
    await page.route("**/v1/kv?keysOnly*", (route) =>
        route.fulfill({ body: `{"items":[{"key":"k","revision":${revision},"version":1}],"more":false}` }),
    );
    await page.route("**/v1/kv?key64=*", (route) => route.fulfill({ headers, body: "{}" }));
    await page.goto("#/keys");
    await sees(page, revision);
    await follow(page, "k");
    await press(page, "Edit");
    await field(page, "Value").fill("changed");
    const [put] = await Promise.all([page.waitForRequest((request) => request.method() === "PUT"), press(page, "Save")]);
    assert.equal(put.headers()["if-match"], `"${revision}"`);
});

test("a list whose revision is compacted can be started again", async (page) => {
    const items = Array.from({ length: 60 }, (_, i) => ({ key: `k${100 + i}`, revision: 2, version: 1 }));
    const compacted = { code: "revision-compacted", title: "Compacted.", detail: "", retryable: false };
    await page.route("**/v1/kv?keysOnly*", (route) =>
        route.request().url().endsWith("&revision=7")
            ? route.fulfill({ status: 410, contentType: "application/problem+json", json: compacted })
            : route.fulfill({ json: { items, more: false, revision: 7 } }),
    );
    await page.goto("#/keys");
    await sees(page, "k100");
    await press(page, "Next");
    await sees(page, "The revision of this list has been compacted.");
    await press(page, "List again");
    await sees(page, "k100");
});

test("without the sequencer, a folder can be scanned", async (page) => {
    const noLeader = { code: "no-leader", title: "No leader is known.", detail: "", retryable: true };
    await page.route("**/v1/kv?keysOnly*", (route) =>
        route.request().url().endsWith("&scan")
            ? route.fulfill({ json: { items: [{ key: "scanned", revision: 2, version: 1 }], more: false } })
            : route.fulfill({ status: 503, contentType: "application/problem+json", json: noLeader }),
    );
    await page.goto("#/keys");
    await press(page, "Scan instead");
    await sees(page, "scanned");
    await sees(page, "This is a scan");
});

test("of 100,000 leases the page reads only the first", async (page) => {
    const leases = Array.from({ length: 100_000 }, (_, i) => ({ id: `${i}`.padStart(16, "0"), ttl: 60, remainingMillis: 30_000 }));
    await page.route("**/v1/leases", (route) => route.fulfill({ json: { leases } }));
    await page.goto("#/keys/leases");
    await sees(page, "There are more than these 500.");
    assert.equal(await rowsOf(page, "Leases").count(), 25);
});
