// Nodes that die while the page is open.

import assert from "node:assert/strict";
import { follow, look, rowsOf, sees, testsOn } from "./browser";
import { Playground } from "./playground";

const cluster = new Playground(3, 4);
const test = testsOn(cluster);

test("another node dies: the page says so, says what to do, and keeps working", async (page) => {
    await cluster.put("greeting", "hello");
    await page.goto("");
    await sees(page, "The cluster is healthy");
    cluster.kill(3);
    await sees(page.getByRole("region", { name: "What to do" }), "Start it, or remove it.");
    await sees(page, "2 of 3 answer");
    await look(page, "overview-problem");
    await follow(page, "Nodes");
    await sees(rowsOf(page, "Nodes").nth(2), "Does not answer");
    await follow(page, "Shards");
    await sees(page, "2 of 3 voters");
    await look(page, "shards-problem");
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
