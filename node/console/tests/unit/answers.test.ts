import assert from "node:assert/strict";
import { test } from "node:test";
import { ChangeLog, EventParser, maxShownChanges } from "../../src/logic/events";
import { duration, latency, sentence, size } from "../../src/logic/format";
import { before, flatObjects, parseJson } from "../../src/logic/json";

test("revisions beyond 2^53 stay exact", () => {
    assert.deepEqual(parseJson('{"revision":9007199254740993,"created":2,"version":3}'), {
        revision: "9007199254740993",
        created: "2",
        version: 3,
    });
    assert.equal(before("9223372036854775807"), "9223372036854775806");
});

test("a value that looks like an answer is left alone", () => {
    const value = '{"revision":7,"created":8}';
    assert.deepEqual(parseJson(JSON.stringify({ value })), { value });
});

test("a list that was cut off gives its whole items", () => {
    assert.deepEqual(flatObjects('{"leases":[{"id":"a"},{"id":"b"},{"id'), [{ id: "a" }, { id: "b" }]);
    assert.deepEqual(flatObjects('{"leases":[]}'), []);
    assert.deepEqual(flatObjects('{"leases":[{"owner":"{a}\\"["},{"owner":",{b}'), [{ owner: '{a}"[' }]);
});

test("events are the same wherever the stream is cut", () => {
    const stream = 'event: created\nid: 1\ndata: {}\n\nevent: change\nid: 2\ndata: {"a": "b: c"}\n\n';
    for (let cut = 0; cut <= stream.length; cut++) {
        const parser = new EventParser();
        assert.deepEqual(
            [...parser.push(stream.slice(0, cut)), ...parser.push(stream.slice(cut))],
            [
                { event: "created", id: "1", data: "{}" },
                { event: "change", id: "2", data: '{"a": "b: c"}' },
            ],
        );
    }
});

test("a watch counts all changes, and keeps the beginnings of the newest", () => {
    const [log, value] = [new ChangeLog(), "v".repeat(1 << 20)];
    for (let i = 1; i <= 10_000; i++) {
        log.add([{ op: "put", key: "k", value, revision: `${i}` }]);
        if (i === 9990) log.newest();
    }
    const shown = log.newest();
    assert.equal(log.total, 10_000);
    assert.deepEqual(
        shown.map((change) => [change.number, change.revision]),
        Array.from({ length: maxShownChanges }, (_, i) => [10_000 - i, `${10_000 - i}`]),
    );
    assert.ok(shown.every((change) => change.isCut && change.preview.buffer.byteLength <= 160));
});

test("figures have units, and unknown is not zero", () => {
    assert.deepEqual([0, 1023, 1536, 2 ** 30, null].map(size), ["0 B", "1,023 B", "1.5 KiB", "1 GiB", "–"]);
    assert.deepEqual([0.256, 12.34, 2500, null].map(latency), ["0.26 ms", "12.3 ms", "2.5 s", "–"]);
    assert.deepEqual([119_999, 120_000, 7_200_000, 172_800_000].map(duration), ["119 s", "2 min", "2 h", "2 days"]);
    assert.deepEqual(["the key is gone", "n3 is down."].map(sentence), ["The key is gone.", "n3 is down."]);
});
