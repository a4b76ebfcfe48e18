import assert from "node:assert/strict";
import type { Page } from "playwright-core";
import { fromNotation } from "../../src/logic/bytes";
import { columnOf, elementsOn, field, follow, look, password, press, rowsOf, sees, signIn, testsOn } from "./browser";
import { Playground } from "./playground";

const cluster = new Playground(3, 2);
const numbered = (count: number, name: (number: number) => string) => Array.from({ length: count }, (_, i) => name(1000 + i));
const oddNames = [
    "<img src=x onerror=alert(1)>",
    "\\x00\\x1b[31m\\x0a",
    "\\xff\\xfe",
    "a+b&c=%41#..",
    "\\xe2\\x80\\xaeright",
    "w".repeat(900),
];

const test = testsOn(cluster, async () => {
    await cluster.putMany([
        ...numbered(1200, (n) => `app/events/default/${n}`),
        ...numbered(400, (n) => `app/events/system/${n}`),
        ...numbered(500, (n) => `app/pods/default/${n}`),
        ...numbered(300, (n) => `app/users/${n}/name`),
        ...numbered(90, (n) => `jobs/waiting/${n}`),
        ...numbered(3, (n) => `cache::pages::${n}`),
        "app/version",
        "motd",
    ]);
    for (let i = 0; i < 3; i++) await cluster.put("app/images/logo", "x".repeat(8000));
    await cluster.put("docs/manual", "x".repeat(20_000));
    for (const name of oddNames) await cluster.put(fromNotation(`odd/${name}/key`), "x".repeat(1000));
    await cluster.call("PUT", "quotas?prefix=app/", { maxBytes: 1 << 20, maxKeys: 10_000 });
    await cluster.call("PUT", "quotas?prefix=app/events/", { maxKeys: 1600 });
    await cluster.call("PUT", "quotas?prefix=jobs/", { maxKeys: 100 });

    for (const role of ["root", "app"]) await cluster.call("POST", "admin/roles", { role });
    await cluster.call("POST", "admin/roles/app/grant", { access: "read", prefix: "app/" });
    for (const [name, role] of Object.entries({ root: "root", alice: "app", mona: "raftkv:monitor" })) {
        await cluster.call("POST", "admin/users", { name, password });
        await cluster.call("POST", `admin/users/${name}/grant`, { role });
    }
    await cluster.shardctl("auth", "enable");
    cluster.authorization = { Authorization: `Basic ${btoa(`root:${password}`)}` };
});

/** Returns the scans that the page starts from now on. */
async function open(page: Page, link: string, user = "root") {
    const scans: string[] = [];
    page.on("request", (request) => request.url().includes("/v1/usage") && scans.push(request.url()));
    await page.goto(link);
    await signIn(page, user);
    return scans;
}

const tile = (page: Page, name: string) => page.locator(".tile > a").filter({ has: page.getByText(name, { exact: true }) });
const rowOf = (page: Page, table: string, text: string) => rowsOf(page, table).filter({ hasText: text }).first();
const crumbs = (page: Page) => page.getByRole("navigation", { name: "Folders" });

async function areaOf(page: Page, name: string) {
    const box = await tile(page, name).locator("..").boundingBox();
    return (box?.width ?? 0) * (box?.height ?? 0);
}

test("the picture and the table show what fills a prefix, by bytes or by keys", async (page) => {
    await open(page, "#/keys/usage");
    await sees(rowOf(page, "Usage", "app/events/"), "Quota: Full, 100 %");
    assert.deepEqual((await rowOf(page, "Usage", "app/pods/").locator("td").allTextContents()).slice(2), ["500", "10.7 KiB", "≈ 0 B"]);
    assert.match((await rowOf(page, "Usage", "app/images/").textContent()) ?? "", /7\.8 KiB≈ 15\.\d KiB$/);
    assert.ok((await areaOf(page, "docs/")) > (await areaOf(page, "jobs/")));
    await look(page, "usage");
    await page.getByLabel("Size of a folder").selectOption("keys");
    await sees(tile(page, "events/"), "1,600 keys");
    assert.ok(Math.abs((await areaOf(page, "events/")) / (await areaOf(page, "pods/")) - 1600 / 500) < 0.01);
});

test("a click or the keyboard goes into a folder, and going back starts no scan", async (page) => {
    const scans = await open(page, "#/keys");
    await sees(page, "motd");
    assert.equal(scans.length, 0);
    await follow(page, "Usage");
    await tile(page, "events/").click();
    await tile(page, "system/").waitFor();
    assert.deepEqual(await columnOf(page, "Usage", 3), ["1,200", "400"]);
    assert.deepEqual(await columnOf(page, "Quotas", 1), ["app/events/", "app/"]);
    await sees(page.getByRole("definition"), "Full, 100 %");
    await look(page, "usage-folder");
    await follow(crumbs(page), "All keys");
    await tile(page, "docs/").waitFor();

    // Neither the passing of time nor a return to the tab repeats a scan.
    for (const hidden of [true, false]) {
        await page.evaluate((value) => {
            Object.defineProperty(document, "hidden", { value, configurable: true });
            document.dispatchEvent(new Event("visibilitychange"));
            return new Promise((resolve) => requestAnimationFrame(() => requestAnimationFrame(resolve)));
        }, hidden);
    }
    for (let i = 0; i < 2; i++) await page.waitForResponse("**/v1/quotas");
    assert.equal(scans.length, 2);

    await page.getByRole("link", { name: "app/users/" }).press("Enter");
    await sees(rowsOf(page, "Usage").first(), "1000/");
    await sees(page, "1–25 of 201");
    await sees(page.locator(".treemap"), "The rest, with 100 folders");
    await look(page, "usage-many");
    await rowsOf(page, "Usage").first().getByRole("link", { name: "1", exact: true }).click();
    assert.deepEqual(await columnOf(page, "Keys", 1), ["name"]);
});

test("another separator makes other folders", async (page) => {
    await open(page, "#/keys/usage?prefix=cache");
    await sees(rowsOf(page, "Usage"), "Keys in no subfolder");
    await field(page, "Separator").fill("::");
    await press(page, "Measure");
    await tile(page, "pages::").click();
    await sees(crumbs(page), "pages::");
    assert.deepEqual(await crumbs(page).getByRole("link").allTextContents(), ["All keys", "cache::", "pages::"]);
    await field(page, "Separator").fill("-".repeat(17));
    await press(page, "Measure");
    await sees(page, "Separator has 17 bytes");
});

test("odd folders stay text, and each can be entered", async (page) => {
    await open(page, "#/keys/usage?prefix=odd/");
    const shown = oddNames.map((name) => (name.length > 96 ? `${name.slice(0, 96)}…` : `${name}/`));
    assert.deepEqual((await columnOf(page, "Usage", 1)).sort(), [...shown].sort());
    assert.equal(await page.locator("main img").count(), 0);
    await look(page, "usage-odd");
    for (const [i, name] of oddNames.entries()) {
        await rowOf(page, "Usage", shown[i] ?? "")
            .getByRole("link")
            .first()
            .click();
        await sees(rowsOf(page, "Usage"), "Keys in no subfolder");
        assert.equal(await field(page, "Prefix").inputValue(), `odd/${name}/`);
        await page.goBack();
    }
});

test("stopping or leaving aborts a scan", async (page) => {
    await page.route("**/v1/usage?*", () => {});
    const aborts = (action: Promise<void>) =>
        Promise.all([page.waitForEvent("requestfailed", (one) => one.url().includes("/usage")), action]);
    await Promise.all([page.waitForRequest("**/v1/usage?*"), open(page, "#/keys/usage")]);
    await aborts(press(page, "Stop"));
    await sees(page, "You have stopped the scan.");
    await Promise.all([page.waitForRequest("**/v1/usage?*"), press(page, "Measure again")]);
    await aborts(follow(page, "Browse"));
});

test("a scan shows its progress, an error in its stream, and figures that are not exact", async (page) => {
    // A real scan of so few keys ends before it reports progress, so the test writes the stream.
    await page.addInitScript(() => {
        const real = fetch;
        const start = (stream: ReadableStreamDefaultController) =>
            Object.assign(window, { write: (text: string) => stream.enqueue(new TextEncoder().encode(text)) });
        window.fetch = async (url, init) => (`${url}`.includes("/usage") ? new Response(new ReadableStream({ start })) : real(url, init));
    });
    async function write(text: string) {
        await page.waitForFunction(() => "write" in window);
        await page.evaluate(`write(${JSON.stringify(text)})`);
    }
    await open(page, "#/keys/usage");
    await write('{"progress":{"keys":12000,"bytes":2048},"usage":null}\n{"error":{"code":"no-leader",');
    await sees(page, "12,000 keys and 2 KiB so far.");
    await look(page, "usage-progress");
    await write('"title":"The shard has no leader.","retryable":true}}\n');
    await sees(page, "The shard has no leader.");
    await page.evaluate("delete window.write");
    await press(page, "Measure again");
    const totals = { keys: 5, bytes: 50, historyBytes: 0 };
    const folders = [
        { prefix: "", depth: 0, keys: 10, bytes: 100, historyBytes: 0, isExact: false },
        { prefix: "busy/", depth: 1, ...totals, isExact: false },
        { prefix: "quiet/", depth: 1, ...totals, isExact: true },
    ];
    await write(`${JSON.stringify({ progress: null, usage: { folders, isHistoryExact: false } })}\n`);
    assert.deepEqual(await columnOf(page, "Usage", 3), ["≈ 5", "5"]);
    await sees(page, "Keys changed during the scan");
});

test("a user without the permission is told where to begin, and sees no quota of others", async (page) => {
    await open(page, "#/keys/usage", "alice");
    await sees(page, "You may not see this.");
    await sees(page, "You may read");
    await look(page, "usage-refusal");
    await follow(page, "app/");
    await tile(page, "pods/").waitFor();
    await follow(page, "Quotas");
    await sees(page, "2 quotas");
});

test("a monitor sees the state of a quota, but not its use", async (page) => {
    await open(page, "#/", "mona");
    await follow(page, "Show the quotas");
    await sees(rowOf(page, "Quotas", "jobs/"), "Nearly full");
    await sees(rowOf(page, "Quotas", "jobs/"), "Limit of 100 keys, use hidden");
    assert.equal(await rowsOf(page, "Quotas").locator(".meter, a").count(), 0);
    await look(page, "quotas-hidden");
});

test("quotas are listed fullest first, and a full one refuses a new key", async (page) => {
    await open(page, "#/keys/quotas");
    await sees(page, "3 quotas: 1 full, 1 nearly full.");
    await sees(page, "90 of 100 keys");
    assert.deepEqual(await columnOf(page, "Quotas", 1), ["app/events/", "jobs/", "app/"]);
    await look(page, "quotas");
    await page.goto("#/keys/new?prefix=app/events/new");
    await field(page, "Value").fill("mine");
    await press(page, "Create");
    await sees(page, "The prefix 'app/events/' has reached its quota of 1600 keys. Nothing has changed.");
    assert.equal(await field(page, "Value").inputValue(), "mine");
    await look(page, "key-over-quota");
});

test("2,000 quotas are paged, and can be searched", async (page) => {
    const quotas = numbered(2000, (n) => `tenants/${n}/`).map((prefix, keys) => {
        return { prefix, maxKeys: 10_000, state: "ok", keys, bytes: 9 * keys, isCounting: keys === 7 };
    });
    await page.route("**/v1/quotas", (route) => route.fulfill({ json: { quotas } }));
    await open(page, "#/keys/quotas");
    await sees(rowsOf(page, "Quotas").first(), "tenants/2999/");
    assert.ok((await elementsOn(page)) < 1000);
    await field(page, "Find a prefix").fill("/1007");
    await sees(page, "At least 7 of 10,000 keys");
    assert.deepEqual(await columnOf(page, "Quotas", 2), ["Counting"]);
});
