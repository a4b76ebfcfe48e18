// A cluster of five loses the node that serves the page.

import { field, look, press, sees, testsOn } from "./browser";
import { Playground } from "./playground";

const cluster = new Playground(5, 2);
const test = testsOn(cluster);

test("the plan of a drain says that the controller shrinks", async (page) => {
    await page.goto("#/nodes/n5");
    await press(page, "Drain…");
    await sees(page, "the controller shrinks from 5 voters to 3, and then survives 1 failure instead of 2");
    await sees(page, "Its replica is also dropped on 1 other node.");
    await look(page, "dry-run-controller");
});

test("the removal of the page's own node warns that the page will end, and promises no return", async (page) => {
    await page.goto("#/nodes/n1");
    await press(page, "Remove…");
    await sees(page, "This page will end.");
    await look(page, "removal-own");
    await field(page, "Type n1 to confirm").fill("n1");
    await press(page, "Remove n1");
    await sees(page, "a removed node does not come back");
    await look(page, "removed-own");
    await page.getByRole("alert").getByRole("link", { name: "n2" }).click();
    await sees(page, /^Done$/);
});
