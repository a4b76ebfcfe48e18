// Merges. The tests run in order, and each leaves fewer shards.

import assert from "node:assert/strict";
import { look, press, sees, testsOn } from "./browser";
import { Playground } from "./playground";

const cluster = new Playground(1, 5);
const test = testsOn(cluster, () => cluster.putMany(Array.from({ length: 200 }, (_, i) => `key-${i}`)));

const shardCount = async () => (await cluster.json("GET", "shards")).shards.length;

test("a shard merges after a dry run, and its page then says where it went", async (page) => {
    await page.goto("#/shards/3");
    await sees(page, /has led it for/);
    await press(page, "Merge…");
    await sees(page, /Shard 3 would merge into shard 2, which copies about .*B\. The oldest readable revision would be \d/);
    await look(page, "merge");
    assert.equal(await shardCount(), 5);
    await press(page, "Merge shard 3");
    await sees(page, "Merge shard 3 into shard 2");
    await sees(page, /^Done$/);
    await page.goto("#/shards/3");
    await sees(page, /hard 3 was merged into shard 2/);
});

test("the shards merge down to two, which refuse to merge", async (page) => {
    await page.goto("#/shards");
    await press(page, "Merge down…");
    await page.getByLabel("Shards to keep, of 4").fill("2");
    await look(page, "merge-down");
    await press(page, "Show the plan");
    await sees(page, "so this takes 2 merges");
    await press(page, "Merge down to 2 shards");
    await sees(page, /^Done$/);
    assert.equal(await shardCount(), 2);
    await page.goto("#/shards/1");
    await press(page, "Merge…");
    await sees(page, "a merge must leave 2");
    assert.equal(await page.getByRole("button", { name: "Merge shard 1" }).count(), 0);
});
