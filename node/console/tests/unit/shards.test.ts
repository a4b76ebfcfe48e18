import assert from "node:assert/strict";
import { test } from "node:test";
import type { Shard } from "../../src/api/types";
import { barsOf, matching, shareOf, troubleOf } from "../../src/logic/shards";
import { madeShards } from "../made";

const withSilent = (shard: Shard, silent: number) => ({
    ...shard,
    replicas: shard.replicas.map((replica, i) => ({ ...replica, isHealthy: i >= silent })),
});

test("the last shard ends at 2^64", () => {
    assert.deepEqual(madeShards(1, 3).map(shareOf), [1]);
    assert.deepEqual(madeShards(4, 3).map(shareOf), [0.25, 0.25, 0.25, 0.25]);
});

test("a shard's trouble follows its healthy voters", () => {
    const troubles = madeShards(3, 3).map((shard, silent) => troubleOf(withSilent(shard, silent))?.text);
    assert.deepEqual(troubles, [undefined, "2 of 3 voters", "No majority"]);
});

test("a search finds shards by every name that the table shows", () => {
    const on = (id: number, node: string) => ({ id, start: id === 0 ? null : "0", replicas: [{ node }] }) as Shard;
    const shards = [on(0, "n2"), on(3, "n1"), on(30, "n10")];
    const found = (search: string) => matching(shards, search).map((shard) => shard.id);
    assert.deepEqual(["Shard 3", "3", "controller", "N1", "contr", "n", "x"].map(found), [[3], [3], [0], [3], [0], [0, 3, 30], []]);
});

test("few bars stand for 10,000 shards, and hide neither a hot one nor one in trouble", () => {
    const shards = madeShards(10_000, 100).map((shard) =>
        shard.id === 4321 ? { ...shard, writesPerSecond: 1e6 } : shard.id === 77 ? withSilent(shard, 2) : shard,
    );
    const bars = barsOf(shards, "load");
    assert.ok(bars.length <= 256);
    assert.equal(
        bars.reduce((sum, bar) => sum + bar.shards, 0),
        10_000,
    );
    assert.equal(
        bars.reduce((sum, bar) => sum + bar.share, 0),
        1,
    );
    assert.ok(bars.some((bar) => bar.peak.id === 4321));
    assert.equal(bars.filter((bar) => bar.tone === "problem").length, 1);
});
