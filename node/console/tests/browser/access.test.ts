import assert from "node:assert/strict";
import { columnOf, field, follow, look, password, press, rowsOf, sees, signIn, testsOn } from "./browser";
import { Playground } from "./playground";

const cluster = new Playground(3, 2);
const test = testsOn(cluster, async () => {
    await cluster.putMany(["app/a", "docs/a", "secret/a", "part/a", "part/m", "part/n/1", "part/z/1", "part/z/9"]);
    for (const role of ["root", "app"]) await cluster.call("POST", "admin/roles", { role });
    await cluster.call("POST", "admin/roles/app/grant", { access: "readwrite", prefix: "app/" });
    await cluster.call("POST", "admin/roles/app/grant", { access: "read", prefix: "docs/" });
    await cluster.call("POST", "admin/roles/app/grant", { access: "read", key: "part/b", end: "part/z/5" });
    for (const [name, role] of Object.entries({ root: "root", alice: "app", mona: "raftkv:monitor" })) {
        await cluster.call("POST", "admin/users", { name, password });
        await cluster.call("POST", `admin/users/${name}/grant`, { role });
    }
    // More keys than one list returns are in the folder that the permission ends in.
    await cluster.putMany(Array.from({ length: 250 }, (_, i) => `part/z/1${i}`));
    await cluster.shardctl("auth", "enable");
    cluster.authorization = { Authorization: `Basic ${btoa(`root:${password}`)}` };
});

test("a password signs in until the viewer signs out", async (page) => {
    await page.goto("#/shards");
    await sees(page, "Sign in to RaftKv");
    await look(page, "sign-in");
    await signIn(page, "root", "wrong");
    await sees(page, "You are not signed in.");
    await signIn(page, "root");
    await sees(page, "Hash space");
    await page.reload();
    await sees(page, "Hash space");
    await Promise.all([page.waitForEvent("load"), press(page, "Sign out")]);
    await sees(page, "Sign in to RaftKv");
    assert.equal(await page.evaluate(() => sessionStorage.length + localStorage.length + document.cookie.length), 0);
});

test("a token signs in too", async (page) => {
    const { token } = await cluster.json("POST", "login", { name: "mona", password });
    await page.goto("");
    await press(page, "Use a token instead");
    await page.getByLabel("Token").fill(token);
    await press(page, "Sign in");
    await sees(page, "mona");
});

test("when the token ends, the same user continues an edit, and another one does not see it", async (page) => {
    async function endTokens() {
        await cluster.call("POST", "admin/auth/rotate-key");
        await sees(page, "Your session has ended.");
    }
    await page.goto("#/keys/key?key=app/a");
    await signIn(page, "alice");
    await press(page, "Edit");
    await field(page, "Value").fill("unsaved");
    await endTokens();
    await signIn(page, "alice");
    assert.equal(await field(page, "Value").inputValue(), "unsaved");
    await endTokens();
    await signIn(page, "mona");
    await sees(page, "You may not see this.");
    assert.equal(await page.locator("textarea").count(), 0);
});

test("a user with few rights is told what is refused, and where to begin", async (page) => {
    await page.goto("");
    await signIn(page, "alice");
    await sees(page, "Some findings are shown only to");
    await follow(page, "Shards");
    await sees(page, "You may not see this.");
    await look(page, "refusal");
    await follow(page, "Nodes");
    await sees(page, "Zones, disks and load are not shown.");
    assert.deepEqual(await columnOf(page, "Nodes", 1), ["n1", "n2", "n3"]);
    await follow(page, "Keys");
    await sees(page, "You may read");
    await look(page, "keys-few-rights");
    await follow(page, "docs/");
    await follow(page, "a");
    await press(page, "Edit");
    await field(page, "Value").fill("changed");
    await press(page, "Save");
    await sees(page, "You may not do this.");
    assert.equal(`${await cluster.get("docs/a")}`, "v");
});

test("the link of a permission on a range lists the keys of that range", async (page) => {
    await page.goto("#/keys");
    await signIn(page, "alice");
    await follow(page, "part/b up to part/z/5");
    assert.deepEqual(await columnOf(page, "Keys", 1), ["m", "n/", "z/"]);
    await look(page, "keys-range");
    await follow(page, "z/");
    await sees(rowsOf(page, "Keys"), "100");
});

test("a monitor may not drain", async (page) => {
    await page.goto("#/nodes/n1");
    await signIn(page, "mona");
    await press(page, "Drain…");
    await sees(page.getByRole("dialog"), "raftkv:operator");
    assert.deepEqual(await page.getByRole("dialog").getByRole("button").allTextContents(), ["Close"]);
});
