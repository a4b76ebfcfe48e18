// The views of the cluster, and its changes. The tests run in order, and the last ones take n4 away.

import assert from "node:assert/strict";
import type { Page } from "playwright-core";
import { columnOf, field, follow, look, press, rowsOf, sees, testsOn } from "./browser";
import { Playground } from "./playground";

const cluster = new Playground(4, 8);
const test = testsOn(cluster, async () => {
    await cluster.call("PATCH", "admin/config", { balance: false });
    await cluster.putMany(Array.from({ length: 2000 }, (_, i) => `${i % 4 ? "" : `{${i % 20}}`}key-${i}`));
});

const stateOf = async (node: string) => (await cluster.json("GET", `admin/nodes/${node}`)).state;

test("the overview says that the cluster is healthy, and draws its requests", async (page) => {
    await page.goto(cluster.url());
    await sees(page, "The cluster is healthy");
    await sees(page, "4 of 4 answer");
    await sees(page, "None reported");
    await sees(page.getByRole("region", { name: "Size" }), /\d KiB/);
    assert.equal(await page.locator(".chart:not(.waits) canvas").count(), 4);
    await look(page, "overview");
});

test("the chosen theme outlasts a reload", async (page) => {
    await page.goto("");
    await press(page, "Switch to dark");
    await page.reload();
    await sees(page, "The cluster is healthy");
    assert.equal(await page.evaluate(() => getComputedStyle(document.documentElement).colorScheme), "dark");
});

test("a hidden tab asks nothing, and resumes when it is shown", async (page) => {
    const setHidden = (value: boolean) =>
        page.evaluate((value) => {
            Object.defineProperty(document, "hidden", { value, configurable: true });
            document.dispatchEvent(new Event("visibilitychange"));
        }, value);
    await page.clock.install();
    await page.goto("#/shards");
    await sees(page, "Hash space");
    await setHidden(true);
    await page.clock.runFor(500);
    const fetches = await page.evaluateHandle(() => {
        const [counted, real] = [{ count: 0 }, fetch];
        window.fetch = (...request) => {
            counted.count++;
            return real(...request);
        };
        return counted;
    });
    await page.clock.runFor(60_000);
    assert.deepEqual(await fetches.jsonValue(), { count: 0 });
    await Promise.all([page.waitForResponse("**/admin/shards"), setHidden(false)]);
});

test("the shards show with their replicas, a split as it happens, and why", async (page) => {
    await page.goto("#/shards");
    await sees(page, /^8 shards/);
    assert.equal(await page.getByRole("img", { name: /^(Leader|Follower) on/ }).count(), 27);
    await cluster.shardctl("shard", "split", "3", "--wait");
    await sees(page, /^9 shards/);
    assert.equal(await page.locator(".strip a").count(), 9);
    await look(page, "shards");
    await page.getByLabel("Height of the bars").selectOption("By load");
    await sees(page, /The busiest is|No requests come/);
    await field(page, "Shard or node").fill("Shard 3");
    assert.deepEqual(await columnOf(page, "Replicas by shard and node", 1), ["Shard 3"]);
    await follow(page, "Shard 3");
    await sees(page, "Shard 3 should have 3 voters");
    await look(page, "shard");
});

test("the nodes show with their disks and releases", async (page) => {
    await page.goto("#/nodes");
    await sees(rowsOf(page, "Nodes").nth(3), /iB free/);
    assert.deepEqual(await columnOf(page, "Nodes", 1), ["n1", "n2", "n3", "n4"]);
    assert.match((await columnOf(page, "Nodes", 3)).join(), /^(\d+\.\d+[^,]*,?){4}$/);
    await look(page, "nodes");
    await follow(page, "n2");
    await sees(page, "Node n2 is up");
    await sees(page, "Memory plan");
    assert.equal(await page.getByText("request-pool").isVisible(), false);
    await look(page, "node");
    await page.getByText("Memory plan").click();
    assert.ok((await columnOf(page, "Memory parts", 1)).includes("request-pool"));
    await look(page, "node-memory");
});

/** Presses Tab until the focus is on this text, and then Enter. */
async function enter(page: Page, text: string) {
    await sees(page, text);
    for (let tabs = 0; (await page.evaluate(() => document.activeElement?.textContent)) !== text; tabs++) {
        assert.ok(tabs < 40, `Tab does not reach ${text}`);
        await page.keyboard.press("Tab");
    }
    await page.keyboard.press("Enter");
}

test("a drain shows its dry run first, and needs only the keyboard", async (page) => {
    await page.goto("");
    for (const text of ["Nodes", "n4", "Drain…"]) await enter(page, text);
    await sees(page, /\d replicas.* would move/);
    assert.equal(await stateOf("n4"), "active");
    await look(page, "dry-run");
    await page.keyboard.press("Escape");
    await page.getByRole("dialog").waitFor({ state: "detached" });
    assert.equal(await page.locator(":focus").textContent(), "Drain…");
    assert.equal(await stateOf("n4"), "active");
    await page.keyboard.press("Enter");
    await sees(page, "This was a dry run.");
    await enter(page, "Drain n4");
    await sees(page, /^Done$/);
    assert.equal((await cluster.json("GET", "admin/nodes/n4")).replicas, 0);
});

test("an operation shows what it waits for, and can be cancelled", async (page) => {
    // n4 is drained, so the replicas of n3 have nowhere to go.
    await cluster.call("POST", "admin/nodes/n3/drain");
    await page.goto("#/operations");
    await sees(page, /\d replicas.* to go/);
    await sees(page, "Waits for");
    await look(page, "operations");
    await follow(page, "Drain n3");
    await sees(page, "Still on n3");
    await look(page, "operation");
    await press(page, "Cancel…");
    await sees(page, "This was a dry run.");
    assert.equal(await stateOf("n3"), "draining");
    await page.getByRole("button", { name: /^Cancel operation/ }).click();
    await sees(page, "Undone");
    assert.equal(await stateOf("n3"), "active");
});

test("a removal that the dry run refuses is not offered", async (page) => {
    await page.goto("#/nodes/n3");
    await press(page, "Remove…");
    await sees(page, /needs 3 nodes/);
    assert.deepEqual(await page.getByRole("dialog").getByRole("button").allTextContents(), ["Close"]);
    await look(page, "refused-removal");
});

test("a removal needs the node's name", async (page) => {
    await page.goto("#/nodes/n4");
    await press(page, "Remove…");
    const name = field(page, "Type n4 to confirm");
    await name.fill("n3");
    await name.press("Enter");
    await look(page, "removal");
    assert.equal(await stateOf("n4"), "draining");
    await name.fill("n4");
    await press(page, "Remove n4");
    await sees(page, /^Done$/);
    await follow(page, "Overview");
    await sees(page, "3 of 3 answer");
});
