// Steps that the tests of changes share.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { eventually } from "./browser.js";

export async function confirm(tab, name, button) {
  await tab.field(/to confirm/).fill(name);
  await tab.submit(button);
}

export function closed(tab) {
  return tab.page.getByRole("dialog").waitFor({ state: "detached" });
}

export function clickInRow(tab, text, button) {
  return tab.page.getByRole("row").filter({ hasText: text }).getByRole("button", { name: button, exact: true }).click();
}

/** Sends a change without its form. Returns the code of its error, or "ok". */
export function send(tab, route, body) {
  tab.expectFailureOf(route);
  return tab.call(route, body);
}

export function nodeLog(cluster) {
  return readFileSync(join(cluster.dir, "node-1/server.log"), "utf8");
}

/** Waits for a `console change` message that has all of `parts`. */
export function logged(cluster, ...parts) {
  return eventually(() => {
    const lines = nodeLog(cluster).split("\n").filter((line) => line.includes("console change"));
    assert.ok(lines.some((line) => parts.every((part) => line.includes(part))), `${parts} is not in:\n${lines.join("\n")}`);
  });
}

/** The routes that the server dispatches as changes, read from its source so that a new one is tested too. */
export function changeRoutes() {
  const source = readFileSync(join(import.meta.dirname, "../../../tools/console/src/api/routes.rs"), "utf8");
  const routes = [...source.matchAll(/: Post "(.*?)"/g)].map(([, route]) => route).filter((route) => route !== "session");
  assert.ok(routes.includes("topics/delete"));
  return routes;
}
