// The chart of waits, and the findings above it.

import assert from "node:assert/strict";
import type { Page } from "playwright-core";
import type { Finding, Overview } from "../../src/api/types";
import { follow, look, press, sees, testsOn } from "./browser";
import { Playground } from "./playground";

const cluster = new Playground(3, 4);
const test = testsOn(cluster);

const chartOn = (page: Page) => page.getByRole("region", { name: "What calls wait for" });

/** Returns the overview that the page receives from now on, for the test to change. */
async function pretend(page: Page): Promise<Overview> {
    const overview = await cluster.json("GET", "overview");
    await page.route("**/v1/overview", (route) => route.fulfill({ json: overview }));
    return overview;
}

test("when transactions contend for keys, the largest wait is for locks", async (page) => {
    const puts = JSON.stringify([..."abcdef"].map((key) => ({ op: "put", key, value: "v" })));
    let isDone = false;
    const clients = Array.from({ length: 12 }, async (_, i) => {
        while (!isDone) await (await fetch(`${cluster.url(1 + (i % 3))}/v1/txn`, { method: "POST", body: `{"then":${puts}}` })).text();
    });
    try {
        await page.goto("");
        await sees(chartOn(page).getByRole("listitem").first(), "A transaction holds the key");
    } finally {
        isDone = true;
        await Promise.all(clients);
    }
    await look(page, "waits-locked");
});

test("the chart says that nothing waits, and then draws each reason in the colour of its legend", async (page) => {
    const { history } = await pretend(page);
    const flat = (value: number) => Array<number>(60).fill(value);
    for (const series of ["reads", "writes", "failures", "p50Millis", "p99Millis", "bytes"] as const) history[series] = flat(1);
    Object.assign(history, { readP50Millis: flat(1), readP99Millis: flat(2), writeP50Millis: flat(140), writeP99Millis: flat(180) });
    history.waits = {};
    await page.goto("");
    const chart = chartOn(page);
    await sees(chart, "No call has waited noticeably.");
    await sees(page.getByRole("region", { name: "Latency of reads" }), "2 ms");
    await sees(page.getByRole("region", { name: "Latency of writes" }), "140 ms");
    await look(page, "waits-idle");

    for (const reason of ["link-full", "reply"]) {
        history.waits = { persist: flat(0.25), [reason]: flat(4).fill(3, -5) };
        const largest = chart.getByRole("listitem").first();
        await sees(largest, reason);
        assert.deepEqual(await chart.locator(".number").allTextContents(), ["3 s", "250 ms"]);
        const drawn = await chart.locator("canvas").evaluate((canvas: HTMLCanvasElement) =>
            canvas
                .getContext("2d")
                ?.getImageData(canvas.width / 2, canvas.height / 2, 1, 1)
                .data.slice(0, 3)
                .join(", "),
        );
        assert.equal(`rgb(${drawn})`, await largest.evaluate((item) => getComputedStyle(item, "::before").backgroundColor));
    }
    await chart.locator(".plot").hover();
    await sees(chart.getByRole("listitem").first(), "4 s");
});

test("five findings leave the first chart on the screen, stay text, and link to their views", async (page) => {
    const markup = "<img src=x><a href=#/nodes>n1</a>";
    (await pretend(page)).findings = Object.entries({
        "disk-low": "The disk of n2 is below its floor of 1 GiB; it gets no replicas or leaders, and stops when no byte is left.",
        "quota-full": `The quotas of '${markup}', '/registry/events/', '/registry/' are full, so puts that add data there are refused.`,
        "old-backup": "The last backup is 3 days old.",
        "mixed-releases": "The nodes run different releases: 1.4.0 on n1; 1.5.0 on n2, n3.",
        "voters-missing": "Shard 3 has 2 of 3 voters.",
    }).map(([kind, text]): Finding => {
        const remedy = "Wait for the running operations to finish. If there are none, add a node.";
        return { kind, text, severity: "warning", remedy, page: "docs/operating/disks.md#a-disk-that-fills-up" };
    });
    const isOnScreen = (name: string) =>
        page.getByRole("region", { name }).evaluate((card) => card.getBoundingClientRect().bottom <= innerHeight);
    await page.goto("");
    await sees(page, markup);
    assert.deepEqual([await isOnScreen("Requests a second"), await isOnScreen("Last backup")], [true, false]);
    await look(page, "findings");
    await press(page, "Show the backups");
    assert.ok(await isOnScreen("Last backup"));
    await press(page, "Show 2 more");
    const links = page.getByRole("region", { name: "What to do" }).getByRole("link");
    await sees(links, "Show shard 3");
    assert.deepEqual(await links.allTextContents(), ["Show the quotas", "Show n2", "Show the nodes", "Show shard 3"]);
    await follow(page, "Show shard 3");
    await sees(page, "Shard 3 should have 3 voters");
});
