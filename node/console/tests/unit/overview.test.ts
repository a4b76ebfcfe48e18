import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import type { Finding, Overview } from "../../src/api/types";
import { kindsBySubject, viewOf } from "../../src/logic/findings";
import { type Band, bandsOf, hints, stacked } from "../../src/logic/waits";

const namesIn = (file: string, pattern: RegExp) => [...readFileSync(file, "utf8").matchAll(pattern)].map((match) => match[1] ?? "");
const namesOf = (bands: Band[]) => bands.map((band) => band.name).join(" ");

test("every reason that a node reports has a hint and a colour", () => {
    const reasons = namesIn("../RaftKv.Kv/Waits/WaitReason.cs", /^ {4}(\w+),$/gm)
        .map((name) => name.replace(/\B[A-Z]/g, "-$&").toLowerCase())
        .filter((reason) => reason !== "forwarded");
    assert.deepEqual([...hints.keys()], reasons);
    assert.deepEqual(namesIn("src/style/views.css", /--wait-([\w-]+):/g), [...reasons, "other"]);
});

test("an earlier peak does not hide a new cause, and the bands add up to all waits", () => {
    const past = (peak: number) => [peak, 0, 0, 0, null, 0];
    const peaks = { step: past(10), memory: past(20), persist: past(50), commit: past(40), apply: past(30) };
    const { stack, legend } = bandsOf({ ...peaks, locked: [0, 0, 0, 0, null, 2], "of-a-later-release": past(1) });
    assert.equal(namesOf(legend), "locked persist commit apply memory other");
    assert.equal(namesOf(stack), "memory locked persist commit apply other");
    assert.equal(legend[0]?.recent, 0.5);
    assert.deepEqual(stacked(stack.map((band) => band.points)).at(-1), [151, 0, 0, 0, null, 2]);
});

test("a few reasons need no band for others", () => {
    assert.equal(namesOf(bandsOf({ persist: [1] }).stack), "persist");
    assert.deepEqual(bandsOf({}), { stack: [], legend: [] });
});

test("every kind of finding has a view, unless the console shows nothing about it", () => {
    const kinds = namesIn("../RaftKv.Contracts/Health/FindingKind.cs", /(?:Problem\(|Warning\(|Name =)\s*"([\w-]+)"/g);
    const unexplained = ["different-clusters", "floor-in-future", "alarm", "security", "plain-text"];
    assert.deepEqual([...Object.values(kindsBySubject).flat(), ...unexplained].sort(), kinds.sort());
});

function linkOf(kind: string, text: string, { mayMonitor = true, beside = kind } = {}) {
    const overview = { nodes: [{ name: "n1" }, { name: "n10" }], findings: [{ kind: beside }] } as Overview;
    return viewOf({ kind, text } as Finding, overview, mayMonitor)?.link;
}

test("a finding links to the one node or shard that it names, or else to the list", () => {
    assert.equal(linkOf("node-frozen", "A recovery has frozen n10."), "#/nodes/n10");
    assert.equal(linkOf("node-silent", "n1, n10 do not answer."), "#/nodes");
    assert.equal(linkOf("voters-missing", "Shard 12 has 2 of 3 voters."), "#/shards/12");
    assert.equal(linkOf("no-leader", "No leader of shards 1, 2."), "#/shards");
    assert.equal(linkOf("quota-full", "The quota of ' n1 shard 3 ' is full."), "#/keys/quotas");
    assert.equal(linkOf("of-a-later-release", "n1 has lost shard 3."), undefined);
});

test("a finding does not link to a view that needs a missing role or controller", () => {
    for (const lack of [{ mayMonitor: false }, { beside: "no-controller" }]) {
        assert.equal(linkOf("node-silent", "n1 does not answer.", lack), "#/nodes");
        assert.equal(linkOf("no-leader", "No leader of shard 1.", lack), undefined);
    }
});
