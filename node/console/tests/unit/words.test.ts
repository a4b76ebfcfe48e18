import assert from "node:assert/strict";
import { test } from "node:test";
import type { Operation } from "../../src/api/types";
import { titleOf } from "../../src/logic/words";

test("the title of a change of settings or members says what was set", () => {
    const note = "new-learner=7 at https://d:2380";
    assert.equal(titleOf({ kind: "configure", note } as Operation), `Set ${note}`);
});
