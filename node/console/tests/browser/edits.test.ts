// An edit changes only what the viewer has changed.

import assert from "node:assert/strict";
import type { Page } from "playwright-core";
import { columnOf, edit, field, look, press, rowsOf, sees, shownValue, testsOn } from "./browser";
import { Playground } from "./playground";

const cluster = new Playground(3, 4);
const test = testsOn(cluster);

const headerOf = async (key: string, name: string) =>
    (await cluster.call("GET", `kv/${encodeURIComponent(key)}`)).headers.get(`RaftKv-${name}`);

async function save(page: Page, button = "Save") {
    await press(page, button);
    await sees(page, "Created at revision");
}

async function paste(page: Page, text: string) {
    await page.context().grantPermissions(["clipboard-read", "clipboard-write"]);
    await page.evaluate((text) => navigator.clipboard.writeText(text), text);
    await field(page, "Value").press("Control+V");
}

test("a key that is edited on a quiet shard expires when it would have", async (page) => {
    await page.goto("#/keys/key?key={quiet}edited");
    await sees(page, "This key has no value.");
    const watcher = await page.context().browser()?.newPage();
    assert.ok(watcher);
    await watcher.goto(`${cluster.url()}/ui/#/keys/watch?prefix={quiet}`);
    await sees(watcher, "Following");

    // The other two keys are the clock: they are in the same shard, and expire just before and just after the edited one.
    const ttls = { "{quiet}sooner": 23, "{quiet}edited": 25, "{quiet}later": 27 };
    const puts = Object.entries(ttls).map(([key, ttl]) => ({ op: "put", key, value: "old", ttl }));
    await cluster.call("POST", "txn", `{"then":${JSON.stringify(puts)}}`);
    await press(page, "Edit");
    await field(page, "Value").fill("new");
    while (Number(await headerOf("{quiet}edited", "Ttl")) > 18) await page.waitForTimeout(200);
    await save(page);

    await sees(watcher, "7 changes so far");
    assert.deepEqual((await columnOf(watcher, "Changes", 3)).slice(0, 4), ["Deleted", "Deleted", "Deleted", "new"]);
    assert.deepEqual((await columnOf(watcher, "Changes", 2)).slice(0, 3).reverse(), Object.keys(ttls));
    await watcher.close();
});

test("a second Enter or click does not overwrite what a conflict has just revealed", async (page) => {
    await cluster.put("contested", "old");
    await edit(page, "contested", "mine");
    let puts = 0;
    page.on("request", (request) => {
        if (request.method() === "PUT") puts++;
    });
    const replace = page.getByRole("button", { name: "Replace it with my text" });
    for (const theirs of ["second", "third"]) {
        await cluster.put("contested", theirs);
        await page.getByRole("button", { name: /^(Save|Replace)/ }).press("Enter");
        await sees(page.getByRole("region", { name: "Edit the value" }), theirs);
        await page.keyboard.press("Enter");
    }
    await replace.dispatchEvent("click", { detail: 2 });
    await look(page, "key-conflict-again");
    assert.deepEqual([puts, `${await cluster.get("contested")}`], [2, "third"]);
    await page.keyboard.press("Tab");
    await page.keyboard.press("Enter");
    await sees(shownValue(page), "mine");
});

test("a key that has gone is created again with its TTL", async (page) => {
    await cluster.put("timed", "old", "&ttl=500");
    await edit(page, "timed", "new");
    await cluster.call("DELETE", "kv/timed");
    await press(page, "Save");
    await sees(page, /The new key expires after \d+ seconds/);
    await look(page, "key-gone");
    await save(page, "Create it again");
    const ttl = Number(await headerOf("timed", "Ttl"));
    assert.ok(ttl > 0 && ttl <= 500, `the TTL is ${ttl}`);
});

test("a key that has gone is created again with its lease", async (page) => {
    const lease = await cluster.grant();
    await cluster.put("leased", "old", `&lease=${lease}`);
    await edit(page, "leased", "new");
    await cluster.call("DELETE", "kv/leased");
    await press(page, "Save");
    await save(page, "Create it again");
    assert.equal(await headerOf("leased", "Lease"), lease);
});

for (const isUpgrading of [false, true])
    test(`the end of a lease shows as a deleted key${isUpgrading ? " during an upgrade" : ""}`, async (page) => {
        const problem = { status: 503, contentType: "application/problem+json", json: { code: "upgrade-unfinished", title: "Too early." } };
        if (isUpgrading) await page.route(/&keepTtl/, (route) => route.fulfill(problem));
        const lease = await cluster.grant();
        await cluster.put("orphan", "old", `&lease=${lease}`);
        await edit(page, "orphan", "new");
        await cluster.call("DELETE", `leases/${lease}`);
        await press(page, "Save");
        await sees(page, "The key has been deleted since you read it.");
        await sees(page, "Its lease has ended, so the new key never expires.");
        await cluster.put("orphan", "theirs");
        await press(page, "Create it again");
        await save(page, "Replace it with my text");
        assert.equal(`${await cluster.get("orphan")}`, "new");
    });

test("an older revision closes the editor, and can be restored", async (page) => {
    await cluster.put("release", "first");
    await cluster.put("release", "second", "&ttl=500");
    await page.goto("#/keys/key?key=release");
    await press(page, "Edit");
    await rowsOf(page, "History").nth(1).getByRole("link").click();
    await sees(shownValue(page), "first");
    assert.equal(await page.locator("textarea").count(), 0);
    await press(page, "Restore…");
    await sees(page, "The key keeps its deadline.");
    await look(page, "key-restore");
    await cluster.put("release", "third", "&ttl=500");
    await press(page, "Restore");
    await sees(page, "The key has changed since you read it.");
    await press(page, "Close");
    await press(page, "Restore…");
    await sees(page.getByRole("dialog"), "third");
    await press(page, "Restore");
    await sees(page, "Expires in");
    assert.equal(`${await cluster.get("release")}`, "first");
});

test("a deleted key shows its history, from which a version is restored", async (page) => {
    for (let n = 1; n <= 20; n++) await cluster.put("deleted", `version ${n}`);
    await cluster.call("DELETE", "kv/deleted");
    // The delete is older than the first stretch of history that the console searches.
    await cluster.putMany(Array.from({ length: 11_000 }, (_, i) => `newer/${i}`));
    await page.goto("#/keys/key?key=deleted");
    assert.deepEqual((await columnOf(page, "History", 2)).slice(0, 2), ["version 20", "version 19"]);
    await look(page, "key-deleted");
    await rowsOf(page, "History").nth(1).getByRole("link").click();
    await press(page, "Restore…");
    await press(page, "Restore");
    await page.getByRole("button", { name: "Edit" }).waitFor();
    assert.equal(`${await cluster.get("deleted")}`, "version 19");
    await page.goto("#/keys/key?key=never");
    await sees(page, "The history has no version of it.");
});

test("text with CRLF keeps its line endings", async (page) => {
    await cluster.put("windows.ini", "port=1\r\nhost=a\r\n");
    await page.goto("#/keys/key?key=windows.ini");
    await press(page, "Edit");
    for (const key of ["Control+Home", "End", "0", "Enter", "x"]) await page.keyboard.press(key);
    await look(page, "key-crlf");
    await save(page);
    assert.equal(`${await cluster.get("windows.ini")}`, "port=10\r\nx\r\nhost=a\r\n");
});

test("a new key keeps the carriage returns that are pasted", async (page) => {
    for (const [key, text] of Object.entries({ crlf: "a\\b\r\nc\r\n", mixed: "a\\b\r\nc\nd\r" })) {
        await page.goto(`#/keys/new?prefix=${key}`);
        await paste(page, text);
        await look(page, `key-pasted-${key}`);
        await save(page, "Create");
        assert.equal(`${await cluster.get(key)}`, text);
    }
});

test("text with an emoji is edited as text", async (page) => {
    await cluster.put("emoji.json", '["❤️"');
    await page.goto("#/keys/key?key=emoji.json");
    await press(page, "Edit");
    await page.keyboard.press("Control+End");
    await page.keyboard.type(',"C:\\\\b"]');
    await save(page);
    assert.equal(`${await cluster.get("emoji.json")}`, '["❤️","C:\\\\b"]');
});

test("a save without a change writes nothing", async (page) => {
    await cluster.put("same", "same");
    await edit(page, "same", "same");
    await save(page);
    assert.equal(await headerOf("same", "Version"), "1");
});

test("a deleted key shows the versions that compaction has left", async (page) => {
    await cluster.call("PATCH", "admin/config", { historyMillis: 1000, historyRevisions: 0 });
    const { revision } = await cluster.put("{kept}old", "compacted");
    await cluster.call("DELETE", `kv/${encodeURIComponent("{kept}old")}`);
    while ((await fetch(`${cluster.url()}/v1/kv/%7Bkept%7Dold?revision=${revision}`)).ok) await page.waitForTimeout(200);
    await cluster.call("PATCH", "admin/config", { historyMillis: 3_600_000, historyRevisions: 10_000 });
    await page.goto("#/keys/key?key={kept}old");
    await sees(page, "The history has no version of it.");

    await cluster.put("{kept}new", "kept");
    await cluster.call("DELETE", `kv/${encodeURIComponent("{kept}new")}`);
    await page.goto("#/keys/key?key={kept}new");
    assert.deepEqual(await columnOf(page, "History", 2), ["kept"]);
});
