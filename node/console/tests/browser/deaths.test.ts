// Nodes that die while the page is open.

import assert from "node:assert/strict";
import { follow, look, press, rowsOf, sees, testsOn } from "./browser";
import { Playground } from "./playground";

const cluster = new Playground(3, 4);
const test = testsOn(cluster);

test("a drain warns that no node can take the replicas", async (page) => {
    await page.goto("#/nodes/n3");
    await press(page, "Drain…");
    await sees(page.getByRole("alert"), /4 replicas.* cannot move now/);
    assert.doesNotMatch(await page.getByRole("dialog").innerText(), /would move/);
    await look(page, "dry-run-waits");
});

test("another node dies: the page says so, says what to do, and keeps working", async (page) => {
    await cluster.put("greeting", "hello");
    await page.goto("");
    await sees(page, "The cluster is healthy");
    await sees(page, /can lose any one node/);
    cluster.kill(3);
    await sees(page, /cannot safely lose a node/);
    await sees(page.getByRole("region", { name: "What to do" }), "Start it, or remove it.");
    await sees(page, "2 of 3 answer");
    await look(page, "overview-problem");
    await follow(page, "Nodes");
    await sees(rowsOf(page, "Nodes").nth(2), "Does not answer");
    await follow(page, "Shards");
    await sees(page, "2 of 3 voters");
    await look(page, "shards-problem");
    await follow(page, "Overview");
    await follow(page, "Show n3");
    await sees(page, "Its replicas are rebuilt elsewhere after");
    await press(page, "Remove…");
    await sees(page, /4 replicas.* would be dropped without a successor/);
    await look(page, "removal-of-dead");
    await press(page, "Close");
    await follow(page, "Keys");
    await follow(page, "greeting");
    await sees(page, "hello");
    cluster.restart(3);
    await follow(page, "Overview");
    await sees(page, "The cluster is healthy");
});

test("the page's own node dies: the page keeps what it showed, links to the others, and resumes", async (page) => {
    await page.goto("#/nodes");
    await sees(page, /iB free/);
    cluster.kill(1);
    await sees(page, "n1, which serves this page, does not answer.");
    assert.equal(await page.locator(".old tbody tr").count(), 3);
    assert.equal(await page.getByRole("alert").getByRole("link", { name: "n2" }).getAttribute("href"), `${cluster.url(2)}/ui/#/nodes`);
    await look(page, "lost");
    await follow(page, "Overview");
    await sees(page, "The cluster's health is not known");
    cluster.restart(1);
    await sees(page, "The cluster is healthy");
});

test("a watch misses nothing that is written while its node is down", async (page) => {
    await page.goto(`${cluster.url(2)}/ui/#/keys/watch?prefix=w/`);
    await sees(page, "Following");
    await cluster.put("w/before", "1");
    await sees(page, "w/before");
    cluster.kill(2);
    await sees(page, "Connecting");
    cluster.restart(2);
    await cluster.put("w/meanwhile", "2");
    await sees(page, "w/meanwhile");
    await sees(page, "2 changes so far");
});

test("two of three nodes die: the lost majority comes first, and no removal is advised", async (page) => {
    await page.goto("");
    await sees(page, "The cluster is healthy");
    for (const node of [2, 3]) cluster.kill(node);
    const findings = page.getByRole("region", { name: "What to do" }).getByRole("listitem");
    await sees(findings.first(), "no key can be written");
    await sees(findings, "Start them. No node can be removed until the controller has a majority.");
    await sees(findings.first(), "of n1, n2, n3, only n1 can vote");
    await look(page, "overview-no-majority");
    for (const view of ["Shards", "Keys"]) {
        await follow(page, view);
        await sees(page.locator(".failure"), "The console keeps trying.");
        assert.doesNotMatch(await page.locator("main").innerText(), /appended/);
        await look(page, `no-majority-${view}`);
    }
});
