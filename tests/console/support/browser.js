// Headless Chromium. A page fails its test on a console error, an exception, a violation of the content security policy,
// a dialog opened by script, or a request to another host.

import assert from "node:assert/strict";
import { buffer } from "node:stream/consumers";
import { existsSync, globSync } from "node:fs";
import { delimiter, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { chromium } from "playwright-core";
import { ROOT } from "./cluster.js";

/** Generous, because a loaded machine is no failure. */
const TIMEOUT_MS = Number(process.env.BROWSER_TIMEOUT_MS ?? 120_000);
const VIEWPORT = { width: 1280, height: 800 };
const FLAGS = ["--disable-gpu", "--disable-quic", "--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"];

/** The file of a page that the console names without its folder. */
function manualPage(name) {
  const [path] = globSync(`docs/*/${name}`, { cwd: ROOT }).filter((found) => !/^docs\/(internals|reference)\//.test(found));
  return join(ROOT, path);
}

export function launch() {
  const onPath = process.env.PATH.split(delimiter).flatMap((folder) => ["chromium", "chromium-browser"].map((name) => join(folder, name)));
  const executablePath = process.env.CHROMIUM ?? onPath.find(existsSync);
  assert.ok(executablePath, "chromium is not on the PATH; install it or set CHROMIUM");
  return chromium.launch({ executablePath, args: FLAGS });
}

/** One tab with its own cookies. */
export class Tab {
  #faults = [];
  #expectedFailures = [];

  static async open(browser, url, options) {
    const tab = new Tab();
    // A secured cluster has a CA of its own. The time zone has an offset, so that a mix-up of local time and UTC shows.
    const context = await browser.newContext({ ignoreHTTPSErrors: true, timezoneId: "Asia/Kolkata", viewport: VIEWPORT, ...options });
    context.setDefaultTimeout(TIMEOUT_MS);
    tab.url = url;
    tab.page = await context.newPage();
    await tab.#watch();
    if (process.env.CONSOLE_FROM_SOURCE) await tab.#serveSource();
    return tab;
  }

  async #watch() {
    const { page } = this;
    page.on("pageerror", (error) => this.#faults.push(`exception: ${error.stack}`));
    page.on("console", (message) => {
      const { url } = message.location();
      const isExpected = message.text().startsWith("Failed to load resource") && this.#expectedFailures.some((route) => url.startsWith(route));
      if (message.type() === "error" && !isExpected) this.#faults.push(`console error: ${message.text()} (${url})`);
    });
    page.on("dialog", (dialog) => {
      this.#faults.push(`dialog: ${dialog.message()}`);
      dialog.dismiss();
    });
    page.on("request", (request) => {
      if (new URL(request.url()).origin !== new URL(this.url).origin) this.#faults.push(`request to another host: ${request.url()}`);
    });
    await page.addInitScript(() => addEventListener("securitypolicyviolation", (event) => console.error(`violated ${event.violatedDirective}`)));
  }

  /** Serves the page from the working tree under the binary's policy, so that an edit needs no build. */
  async #serveSource() {
    await this.page.context().route(/\/console\/(?!api\/)/, async (route) => {
      const name = new URL(route.request().url()).pathname.slice("/console/".length);
      if (name.startsWith("manual/")) return route.fulfill({ path: manualPage(name.slice("manual/".length)) });
      const path = join(ROOT, "tools/console/web", name || "index.html");
      if (name) return route.fulfill({ path });
      const policy = (await route.fetch({ url: `${this.url}api/session` })).headers()["content-security-policy"];
      return route.fulfill({ path, headers: { "content-security-policy": policy } });
    });
  }

  /** Chromium logs each response with an error status as a console error. Names the routes where a test provokes one. */
  expectFailureOf(...routes) {
    this.#expectedFailures.push(...routes.map((route) => `${this.url}api/${route}`));
  }

  /** Clicks a button, and returns the bytes of the file that it saves. */
  async downloaded(button) {
    const [download] = await Promise.all([this.page.waitForEvent("download"), this.click("button", button)]);
    return buffer(await download.createReadStream());
  }

  async go(address) {
    await this.page.goto(`${this.url}#/${address}`);
  }

  /** Waits until every part of the page has its first response. */
  async settled() {
    await this.page.evaluate(() => new Promise(requestAnimationFrame));
    await this.page.waitForFunction(() => document.querySelector("main") && !document.querySelector('.loading, [aria-busy="true"]'));
  }

  click(role, name) {
    return this.page.getByRole(role, { name, exact: true }).click();
  }

  /** The control with this label; in the open dialog if there is one. */
  field(label) {
    const text = this.page.getByText(label, { exact: typeof label === "string" });
    const scope = this.page.locator("dialog[open], body:not(:has(dialog[open]))");
    return scope.locator("label").filter({ has: text }).locator("input, select, textarea");
  }

  async submit(name) {
    await this.page.getByRole("dialog").getByRole("button", { name, exact: true }).click();
  }

  async see(text) {
    await this.page.getByText(text).first().waitFor();
  }

  /** Waits until the named columns of a table hold `expected`. */
  async seeRows(label, columns, expected) {
    await eventually(async () => assert.deepEqual(await this.rows(label, columns), expected));
  }

  /** Like `seeRows`, and continues the scan to its end: on a loaded machine, its time limit can stop it anywhere. */
  async seeRecords(columns, expected) {
    await eventually(async () => {
      await this.page.getByRole("button", { name: /^(Keep searching|Load more)$/ }).evaluateAll((buttons) => buttons[0]?.click());
      assert.deepEqual(await this.rows("Records", columns), expected);
    });
  }

  rows(label, columns) {
    return this.page.evaluate(([label, columns]) => {
      const table = document.querySelector(`table[aria-label="${label}"]`);
      const titles = [...(table?.tHead.rows[0].cells ?? [])].map((cell) => cell.textContent);
      const rows = [...(table?.tBodies[0].rows ?? [])].filter((row) => row.cells.length === titles.length);
      return rows.map((row) => columns.map((title) => row.cells[titles.indexOf(title)]?.textContent));
    }, [label, columns]);
  }

  async seeFigure(name, expected) {
    const figure = this.page.locator(".stats > div").filter({ has: this.page.getByText(name, { exact: true }) }).locator("dd");
    await eventually(async () => assert.equal(await figure.textContent(), expected));
  }

  async signIn(user, password) {
    await this.field("User name").fill(user);
    await this.field("Password").fill(password);
    await this.page.keyboard.press("Enter");
  }

  /** The texts of what the page offers, and of its notices about missing permissions. */
  async offers() {
    const texts = (selector) => this.page.locator(selector).allTextContents();
    return { buttons: await texts("main button.button"), tabs: await texts(".tabs a"), denials: await texts('.notice:has-text("Not authorized")') };
  }

  /** Calls a route in the page's session, with POST if there is a body. Returns the error's code, or `ok`. */
  call(route, body) {
    return this.page.evaluate(async ([route, body]) => {
      const { csrfToken } = await (await fetch("api/session")).json();
      const headers = { "Content-Type": "application/json", "X-CSRF-Token": csrfToken };
      const response = await fetch(`api/${route}`, body && { method: "POST", headers, body: JSON.stringify(body) });
      return (await response.json()).error?.code ?? "ok";
    }, [route, body]);
  }

  /** Fails if the page had a fault, and leaves the tab as new. */
  async finish() {
    await this.page.goto("about:blank");
    await this.page.unrouteAll({ behavior: "ignoreErrors" });
    await this.page.context().clearCookies();
    await this.page.setViewportSize(VIEWPORT);
    this.#expectedFailures = [];
    assert.deepEqual(this.#faults.splice(0), []);
  }
}

/** Retries `check` until it no longer throws. */
export async function eventually(check) {
  const deadline = performance.now() + TIMEOUT_MS;
  for (;;) {
    try {
      return await check();
    } catch (error) {
      if (performance.now() > deadline) throw error;
      await sleep(250);
    }
  }
}
