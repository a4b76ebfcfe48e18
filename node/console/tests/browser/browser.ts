import assert from "node:assert/strict";
import { join } from "node:path";
import { after, before, type TestContext, test } from "node:test";
import { type Browser, chromium, type Locator, type Page } from "playwright-core";
import type { Playground } from "./playground";

const wide = { width: 1280, height: 800 };
const narrow = { width: 360, height: 740 };

/** Starts the cluster and a browser for this file. The result declares a test that gets a page of its own. */
export function testsOn(cluster: Playground, prepare?: () => Promise<void>) {
    let browser: Browser | undefined;
    before(async () => {
        await cluster.start();
        await prepare?.();
        const args = ["--disable-gpu", "--disable-quic", "--disable-background-networking", "--disable-component-update", "--disable-sync"];
        browser = await chromium.launch({ executablePath: process.env.CHROMIUM, args });
    });
    after(async () => {
        await browser?.close();
        await cluster.stop();
    });
    return (name: string, body: (page: Page, context: TestContext) => Promise<void>) =>
        test(name, (context) => withPage(browser as Browser, cluster, name, (page) => body(page, context)));
}

/** Every test also fails on an error in a script, a breach of the content security policy, or a request to another origin than the page's. */
async function withPage(browser: Browser, cluster: Playground, name: string, body: (page: Page) => Promise<void>) {
    const page = await browser.newPage({ viewport: wide, baseURL: `${cluster.url()}/ui/`, colorScheme: "light" });
    const faults: string[] = [];
    page.setDefaultTimeout(30_000);
    page.on("pageerror", (error) => faults.push(`${error.stack}`));
    page.on("request", (request) => {
        if (!request.isNavigationRequest() && new URL(request.url()).origin !== new URL(page.url()).origin)
            faults.push(`asked ${request.url()}`);
    });
    page.on("response", (response) => {
        const isPage = response.request().isNavigationRequest() && response.status() === 200;
        if (isPage && !response.headers()["content-security-policy"]?.includes("default-src 'none'")) faults.push("the page has no policy");
    });
    await page.exposeFunction("onViolation", (what: string) => faults.push(`violated ${what}`));
    await page.addInitScript('addEventListener("securitypolicyviolation", (event) => onViolation(event.violatedDirective))');
    try {
        await body(page);
        assert.deepEqual(faults, []);
    } catch (failure) {
        await screenshot(page, `failed-${name.replace(/\W+/g, "-")}`);
        throw failure;
    } finally {
        await page.close();
    }
}

const screenshot = (page: Page, name: string) =>
    page.screenshot({ path: join(process.env.SCREENSHOTS ?? "", `${name}.png`), fullPage: true, caret: "initial" });

/** Takes a light, a dark and a narrow screenshot. At 360 pixels nothing may stick out. */
export async function look(page: Page, name: string) {
    async function drawn(theme: "light" | "dark", viewport: typeof wide) {
        await page.setViewportSize(viewport);
        await page.emulateMedia({ colorScheme: theme });
        await page.locator(`html[data-theme=${theme}]`).waitFor();
        await page.evaluate(() => new Promise((resolve) => requestAnimationFrame(() => requestAnimationFrame(resolve))));
    }
    await drawn("dark", wide);
    await screenshot(page, `${name}-dark`);
    await drawn("light", narrow);
    await screenshot(page, `${name}-narrow`);
    const tooWide = await page.locator("html, dialog").evaluateAll((all) => all.filter((one) => one.scrollWidth > one.clientWidth).length);
    assert.equal(tooWide, 0, `${name} scrolls sideways at 360 pixels`);
    await drawn("light", wide);
    await screenshot(page, `${name}-light`);
}

export const sees = (within: Page | Locator, text: string | RegExp) => within.getByText(text).filter({ visible: true }).first().waitFor();

export const press = (within: Page | Locator, name: string) => within.getByRole("button", { name, exact: true }).click();

export const follow = (within: Page | Locator, name: string) => within.getByRole("link", { name, exact: true }).first().click();

export const field = (page: Page, name: string) => page.getByRole("textbox", { name, exact: true });

export const rowsOf = (page: Page, table: string) => page.getByRole("table", { name: table, exact: true }).locator("tbody tr");

/** The texts of one column, counted from 1. It waits for the table. */
export async function columnOf(page: Page, table: string, column: number) {
    await rowsOf(page, table).first().waitFor();
    return rowsOf(page, table).locator(`td:nth-child(${column})`).allTextContents();
}

export const shownValue = (page: Page) => page.getByRole("region", { name: "Value", exact: true }).locator("code.block");

export async function edit(page: Page, key: string, text: string) {
    await page.goto(`#/keys/key?key=${key}`);
    await press(page, "Edit");
    await field(page, "Value").fill(text);
}

export const elementsOn = (page: Page) => page.locator("*").count();

export const password = "correct horse";

export async function signIn(page: Page, name: string, secret = password) {
    await field(page, "User").fill(name);
    await page.getByLabel("Password").fill(secret);
    await page.keyboard.press("Enter");
}
