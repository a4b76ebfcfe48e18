import assert from "node:assert/strict";
import { test } from "node:test";
import type { Folder, Quota, Usage } from "../../src/api/types";
import { toNotation, utf8 } from "../../src/logic/bytes";
import { parents } from "../../src/logic/folders";
import { parseRoute, scanOf, to } from "../../src/logic/links";
import { fillOf, fullestFirst } from "../../src/logic/quotas";
import { type Box, treemap } from "../../src/logic/treemap";
import { type Part, type Scan, treeOf } from "../../src/logic/usage";

const boxesOf = (weights: number[], width: number, height: number) =>
    treemap(
        weights.map((weight) => ({ weight })),
        width,
        height,
    );

const overlap = (a: Box, b: Box) =>
    Math.max(0, Math.min(a.left + a.width, b.left + b.width) - Math.max(a.left, b.left)) *
    Math.max(0, Math.min(a.top + a.height, b.top + b.height) - Math.max(a.top, b.top));

test("boxes lie inside the picture, do not overlap, and have areas in proportion to their weights", () => {
    const uneven = Array.from({ length: 200 }, (_, i) => 1 + ((i * 7919) % 101) ** 3);
    for (const weights of [[1], [1, 2, 3], [2 ** 45, 1, 1], uneven]) {
        for (const frame of [1080, 300].map((width) => ({ left: 0, top: 0, width, height: 380 }))) {
            const tiles = boxesOf(weights, frame.width, frame.height);
            const areaPerWeight = (frame.width * frame.height) / weights.reduce((a, b) => a + b);
            assert.equal(tiles.length, weights.length);
            for (const { item, box } of tiles) {
                for (const area of [box.width * box.height, overlap(box, frame)])
                    assert.ok(Math.abs(area - item.weight * areaPerWeight) < 1e-6);
                assert.ok(tiles.every((other) => other.box === box || overlap(box, other.box) < 1e-6));
            }
        }
    }
});

test("equal weights become squares where they can", () => {
    assert.deepEqual(
        boxesOf(Array(6).fill(5), 300, 200).map(({ box }) => [box.width, box.height]),
        Array(6).fill([100, 100]),
    );
});

test("nothing is drawn without weight or without space", () => {
    assert.deepEqual([boxesOf([0, 0], 10, 10), boxesOf([1], 0, 10), boxesOf([1], 10, -4)], [[], [], []]);
});

const folder = (prefix: string, depth: number, keys: number, bytes: number, more: Partial<Folder> = {}): Folder => ({
    prefix,
    depth,
    keys,
    bytes,
    historyBytes: 0,
    isExact: true,
    ...more,
});

function outline(folders: Usage["folders"], sort: Scan["sort"] = "bytes") {
    const linesOf = (part: Part): string[] => [
        `${part.rest ?? toNotation(part.name)} ${part.isExact ? "" : "~"}${part.weight}`,
        ...part.parts.flatMap(linesOf).map((line) => `  ${line}`),
    ];
    const scan = { prefix: utf8(folders[0].prefix ?? ""), separator: utf8("/"), sort };
    return treeOf({ folders, isHistoryExact: false }, scan).parts.flatMap(linesOf);
}

test("small folders of the second level join the rest, which is as exact as its folder", () => {
    const folders: Usage["folders"] = [
        folder("", 0, 100, 1000, { historyBytes: 500, isExact: false }),
        folder("a/", 1, 90, 900, { historyBytes: 500, isExact: false, rest: { folders: 3, keys: 9, bytes: 90, historyBytes: 0 } }),
        folder("a/large/", 2, 1, 800, { historyBytes: 500 }),
        folder("a/many/", 2, 80, 10),
        folder("b/", 1, 1, 1),
    ];
    assert.deepEqual(outline(folders), [
        "a/ ~1400",
        "  large/ 1300",
        "  The rest, with 4 folders ~100",
        "b/ 1",
        "Keys in no subfolder ~99",
    ]);
    assert.deepEqual(outline(folders, "keys").slice(0, 4), ["a/ ~90", "  large/ 1", "  many/ 80", "  The rest, with 3 folders ~9"]);
});

test("a prefix without folders is all rest, and an empty one has no parts", () => {
    assert.deepEqual(outline([folder("a/", 0, 2, 9)]), ["Keys in no subfolder 9"]);
    assert.deepEqual(outline([folder("a/", 0, 0, 0, { historyBytes: 7 })]), ["Keys in no subfolder 7"]);
    assert.deepEqual(outline([folder("a/", 0, 0, 0)]), []);
});

test("a prefix that ends within a name does not cut that name", () => {
    assert.deepEqual(outline([folder("a/us", 0, 1, 9), folder("a/users/", 1, 1, 9)]), ["users/ 9"]);
});

test("separators of several bytes do not overlap", () => {
    assert.deepEqual(
        parents(utf8("::a:::b::"), utf8("::")).map((path) => toNotation(path)),
        ["::", "::a::", "::a:::b::"],
    );
});

test("a link keeps every byte of a scan", () => {
    const scan: Scan = { prefix: Uint8Array.of(0xff, 0, ...utf8("&+#\\x41")), separator: utf8("&"), sort: "keys" };
    assert.deepEqual(scanOf(parseRoute(to.usage(scan)).query), scan);
});

test("quotas sort by state even where the use is hidden, and a limit of 0 is reached", () => {
    const quota = (prefix: string, state: Quota["state"], more: Partial<Quota>): Quota => ({ prefix, state, isCounting: false, ...more });
    const quotas = [
        quota("low", "ok", { bytes: 1, maxBytes: 10, keys: 900 }),
        quota("half", "ok", { bytes: 1, maxBytes: 10, keys: 5, maxKeys: 10 }),
        quota("hidden", "near", { maxKeys: 10 }),
        quota("zero", "full", { keys: 0, maxKeys: 0 }),
    ].sort(fullestFirst);
    assert.deepEqual(
        quotas.map((quota) => `${quota.prefix} ${fillOf(quota)}`),
        ["zero 1", "hidden 0", "half 0.5", "low 0.1"],
    );
});
