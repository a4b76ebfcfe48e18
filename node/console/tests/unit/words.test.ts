import assert from "node:assert/strict";
import { test } from "node:test";
import type { AdminNode, Operation } from "../../src/api/types";
import { nodeStateOf, titleOf } from "../../src/logic/words";

test("the title of a change of settings or members says what was set", () => {
    const note = "new-learner=7 at https://d:2380";
    assert.equal(titleOf({ kind: "configure", note } as Operation), `Set ${note}`);
});

test("a node that is down still shows that it is drained", () => {
    const node = { health: "down", state: "draining", replicas: 0, isController: false } as AdminNode;
    assert.deepEqual(nodeStateOf(undefined, node), { text: "Down (drained)", tone: "problem" });
});
