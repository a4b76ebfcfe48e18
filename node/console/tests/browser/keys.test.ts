import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { columnOf, edit, elementsOn, field, follow, look, press, rowsOf, sees, shownValue, testsOn } from "./browser";
import { Playground } from "./playground";

const cluster = new Playground(3, 4);
const test = testsOn(cluster);

const numbered = (prefix: string, count: number) => Array.from({ length: count }, (_, i) => prefix + `${i}`.padStart(5, "0"));

test("an empty store offers to write a key, which can be deleted again", async (page) => {
    await page.goto("#/keys");
    await sees(page, "There are no keys yet.");
    await look(page, "keys-empty");
    await follow(page, "Write the first one");
    await field(page, "Key").fill("first");
    await field(page, "Value").fill("a\\x41");
    await look(page, "key-new");
    await press(page, "Create");
    await sees(page, "Created at revision");
    assert.equal(`${await cluster.get("first")}`, "a\\x41");
    await press(page, "Delete…");
    await press(page, "Delete");
    await sees(page, "There are no keys yet.");
});

test("keys show as folders and pages", async (page) => {
    await cluster.putMany([...numbered("app/users/", 5000), "app/config", "app/flags/dark", "app/version"]);
    await cluster.put("app/session", "s", "&ttl=3600");
    await page.goto("#/keys");
    await follow(page, "app/");
    await sees(page, "users/");
    assert.deepEqual(await columnOf(page, "Keys", 1), ["config", "flags/", "session", "users/", "version"]);
    await look(page, "keys");
    await follow(page, "users/");
    await press(page, "Next");
    await sees(page, "00050");
    assert.deepEqual(await columnOf(page, "Keys", 1), numbered("", 100).slice(50));
    await field(page, "Prefix").fill("app/users/0499");
    await press(page, "List");
    await sees(page, "04999");
    assert.equal(await rowsOf(page, "Keys").count(), 10);
});

test("Back returns to the page from which a key was opened, as it is now", async (page) => {
    const keys = numbered("pages/", 220);
    await cluster.putMany(keys);
    await page.goto("#/keys?prefix=pages/");
    for (const first of ["00000", "00050", "00100"]) {
        await sees(page, first);
        await press(page, "Next");
    }
    await follow(page, "00160");
    await sees(page, "Created at revision");
    await cluster.call("DELETE", "kv/pages/00150");
    await page.goBack();
    await sees(page, /^Page 4/);
    assert.equal((await columnOf(page, "Keys", 1))[0], "00151");
    await press(page, "Previous");
    await sees(page, "00100");
});

test("a space at the end of a key shows", async (page) => {
    await cluster.putMany(["spaces/a b", "spaces/a b "]);
    await page.goto("#/keys?prefix=spaces/");
    assert.deepEqual(await columnOf(page, "Keys", 1), ["a b", "a b\\x20"]);
});

test("the history goes back to the key's creation, and follows new writes", async (page) => {
    const value = (n: number) => `{ "workers": ${n} }`;
    for (let n = 1; n <= 9; n++) await cluster.put("app/pool", value(n));
    await page.goto("#/keys/key?key=app/pool");
    await sees(rowsOf(page, "History").first(), value(9));
    await cluster.put("app/pool", value(10));
    await sees(rowsOf(page, "History").first(), value(10));
    await look(page, "key");
    await press(page, "Older");
    await sees(page, "where the key was created");
    assert.deepEqual(await columnOf(page, "History", 2), [value(2), value(1)]);
    await rowsOf(page, "History").last().getByRole("link").click();
    await sees(shownValue(page), value(1));
    assert.equal(await page.getByRole("button", { name: "Edit" }).count(), 0);
});

test("an edit that meets a conflict keeps both values until the viewer decides", async (page) => {
    await cluster.put("colour", "red");
    await edit(page, "colour", "mine");
    await cluster.put("colour", "theirs");
    // The page has read the newer version by now, and must still not save over it.
    await sees(rowsOf(page, "History"), "theirs");
    await press(page, "Save");
    await sees(page, "The key has changed since you read it.");
    assert.equal(`${await cluster.get("colour")}`, "theirs");
    await look(page, "key-conflict");
    await press(page, "Replace it with my text");
    await sees(shownValue(page), "mine");
    assert.equal(`${await cluster.get("colour")}`, "mine");
});

test("leaving an edit asks first", async (page) => {
    await cluster.put("draft", "old");
    await edit(page, "draft", "mine");
    const leave = (answer: "accept" | "dismiss") =>
        Promise.all([
            page.waitForEvent("dialog").then((question) => question[answer]()),
            page.getByRole("link", { name: "Nodes" }).click(),
        ]);
    await leave("dismiss");
    await page.waitForURL(/key=draft/);
    assert.equal(await page.locator("textarea").inputValue(), "mine");
    await leave("accept");
    await page.locator("textarea").waitFor({ state: "detached" });
});

test("a delete spares a version that the viewer has not seen", async (page) => {
    await cluster.put("spared", "old");
    await page.goto("#/keys/key?key=spared");
    await press(page, "Delete…");
    await cluster.put("spared", "new");
    await press(page, "Delete");
    await sees(page, "The key has changed since you read it.");
    await look(page, "key-delete-refused");
    assert.equal(`${await cluster.get("spared")}`, "new");
});

test("an edit whose answer is lost is called unknown", async (page) => {
    await cluster.put("lost", "old");
    await edit(page, "lost", "new");
    await page.route("**/kv?key64=*", async (route) => {
        if (route.request().method() !== "PUT") return route.continue();
        await route.fetch();
        await route.abort();
    });
    await press(page, "Save");
    await sees(page, "The outcome is unknown.");
    await page.unrouteAll({ behavior: "wait" });
    await press(page, "Save");
    await sees(page, "It has your text already.");
});

for (const refusal of [null, "unknown-parameter", "upgrade-unfinished"])
    test(`an edit keeps the key's lease or deadline, when keepTtl is answered with ${refusal ?? "success"}`, async (page) => {
        const problem = { status: 400, contentType: "application/problem+json", json: { code: refusal, title: "Too early." } };
        if (refusal) await page.route(/&keepTtl/, (route) => route.fulfill(problem));
        const lease = await cluster.grant();
        await cluster.put("leased", "old", `&lease=${lease}`);
        await edit(page, "leased", "new leased");
        await press(page, "Save");
        await sees(shownValue(page), "new leased");
        assert.equal((await cluster.call("GET", "kv/leased")).headers.get("RaftKv-Lease"), lease);

        const ttl = async () => Number((await cluster.call("GET", "kv/timed")).headers.get("RaftKv-Ttl"));
        await cluster.put("timed", "old", "&ttl=500");
        await edit(page, "timed", "new timed");
        const opened = await ttl();
        while ((await ttl()) > opened - 3) await page.waitForTimeout(200);
        await press(page, "Save");
        await sees(shownValue(page), "new timed");
        const saved = await ttl();
        assert.ok(saved > 0 && saved <= opened - 3, `${saved} s are left, and were ${opened} s when the editor opened`);
    });

test("markup in a key and a value stays text", async (page) => {
    const [key, value] = ["<img src=x onerror=alert(1)>", "</code><script>alert(1)</script><h1>&amp;"];
    await page.goto("#/keys/watch?prefix=<");
    await sees(page, "Following");
    await cluster.put(key, value);
    await sees(page, value);
    assert.equal(await page.locator("main :is(img, script)").count(), 0);
    await follow(page, "Browse");
    await follow(page, key);
    assert.equal(await shownValue(page).textContent(), value);
    assert.deepEqual(await page.locator("h1").allTextContents(), [key]);
    assert.equal(await page.locator("main :is(img, script)").count(), 0);
    await look(page, "key-markup");
});

test("odd keys open, and an edit changes no byte that it was not meant to", async (page) => {
    const key = Buffer.concat([Buffer.from("odd/../%2F\\\u202e\0"), Buffer.of(0xff)]);
    const value = Buffer.concat([Buffer.from("\ufeff\\x41\r\n\u202e"), Buffer.from(Array.from({ length: 256 }, (_, i) => i))]);
    await cluster.put(key, value);
    await page.goto("#/keys?prefix=odd/");
    await follow(page, "../");
    await follow(page, "%2F\\\\\\xe2\\x80\\xae\\x00\\xff");
    await shownValue(page).waitFor();
    await look(page, "key-bytes");
    await press(page, "Edit");
    await page.keyboard.press("Control+End");
    await page.keyboard.type("!");
    await press(page, "Save");
    await shownValue(page).waitFor();
    assert.deepEqual(await cluster.get(key), Buffer.concat([value, Buffer.from("!")]));
});

test("a value of 1 MiB shows in part, cannot be edited, and downloads whole", async (page) => {
    const [key, value] = ["k".repeat(4096), Buffer.alloc(1 << 20, "a\0")];
    await cluster.put(key, value);
    await page.goto(`#/keys/key?key=${key}`);
    await sees(page, "the first 64 KiB of 1 MiB");
    assert.ok((await elementsOn(page)) < 1000);
    assert.equal(await page.getByRole("button", { name: "Edit" }).count(), 0);
    await look(page, "key-large");
    const [download] = await Promise.all([page.waitForEvent("download"), press(page, "Download all")]);
    assert.ok(readFileSync(await download.path()).equals(value));
});

test("a watch shows changes, resumes after a pause, and keeps 100 of 20,000", async (page) => {
    await page.goto("#/keys/watch?prefix=jobs/");
    await sees(page, "Following");
    await cluster.put("jobs/17", "queued");
    await sees(page, "queued");
    await press(page, "Pause");
    await cluster.put("jobs/17", "running");
    await cluster.put("elsewhere", "x");
    await cluster.call("DELETE", "kv/jobs/17");
    await press(page, "Resume");
    await sees(page, "3 changes so far");
    assert.deepEqual(await columnOf(page, "Changes", 3), ["Deleted", "running", "queued"]);
    await look(page, "watch");
    await cluster.putMany(numbered("jobs/", 20_000));
    await sees(page, "20,003 changes so far");
    assert.equal(await rowsOf(page, "Changes").count(), 100);
});

test("a busy key is among the hot ones", async (page) => {
    await page.goto("#/keys/hot");
    let isBusy = true;
    const writing = (async () => {
        while (isBusy) await cluster.put("counter", "1");
    })();
    try {
        await sees(rowsOf(page, "Hot keys"), "counter");
        await look(page, "hot-keys");
    } finally {
        isBusy = false;
        await writing;
    }
});

test("a lease shows with its keys until it ends", async (page) => {
    const lease = await cluster.grant();
    await cluster.put("services/web-1", "10.0.0.7", `&lease=${lease}`);
    await page.goto("#/keys/leases");
    await sees(page, lease);
    await look(page, "leases");
    await follow(page, lease);
    assert.deepEqual(await columnOf(page, "Keys of the lease", 1), ["services/web-1"]);
    await look(page, "lease");
    await cluster.call("DELETE", `leases/${lease}`);
    await sees(page, "There is no such lease.");
});

test("a lock shows its holder, and its waiters in their order", async (page) => {
    // The ids fall, so the order of arrival is not that of the keys.
    const leases = [await cluster.grant(), await cluster.grant(), await cluster.grant()].sort((a, b) =>
        Number(BigInt(`0x${b}`) - BigInt(`0x${a}`)),
    );
    const keys = leases.map((lease) => `billing/run/${lease.replace(/^0+/, "")}`);
    await page.goto("#/keys/locks");
    await field(page, "Lock").fill("billing/run");
    await page.keyboard.press("Enter");
    await sees(page, "Nobody holds this lock.");
    const turns = [];
    for (const [i, lease] of leases.entries()) {
        turns.push(cluster.call("POST", `locks/billing/run?lease=${lease}`));
        await sees(page, `${keys[i]}`);
    }
    assert.deepEqual(await columnOf(page, "Waiters", 2), keys.slice(1));
    await look(page, "lock");
    for (const [i, lease] of leases.entries()) {
        await turns[i];
        await sees(page.getByRole("region", { name: "Holder" }), `${keys[i]}`);
        await cluster.call("DELETE", `leases/${lease}`);
    }
});
