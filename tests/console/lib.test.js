// The page's modules that need no browser.

import assert from "node:assert/strict";
import { test } from "node:test";
import { recordsCsv } from "../../tools/console/web/app/lib/csv.js";
import { bytes, count, dateTime, ranges } from "../../tools/console/web/app/lib/format.js";
import { growth, observe } from "../../tools/console/web/app/lib/history.js";
import { overlapCounts, separated, withGaps } from "../../tools/console/web/app/lib/lines.js";
import { jsonTokens } from "../../tools/console/web/app/lib/payload.js";
import { poll } from "../../tools/console/web/app/lib/poll.js";
import { escaped } from "../../tools/console/web/app/lib/text.js";
import { linkTarget } from "../../tools/console/web/app/pages/manual.js";

const indented = (text) => jsonTokens(text)?.map((token) => token.text).join("");
const csvRow = (key) => recordsCsv([{ partition: 0, offset: "1", timestamp: 9e18, key, value: null, headers: [], headerCount: 0 }]).split("\r\n")[1];

test("lines that would cover each other are moved apart in their order, and a pause breaks a line", () => {
  assert.deepEqual(separated([[0, 51, 9], [0, 50, null], [0, 90, 1]], 2), [[0, 52, 9], [2, 50, null], [4, 90, 1]]);
  assert.deepEqual(overlapCounts([[5, 50], [5, 51], [5, 90], [5, 50], [0, null]], 2), [0, 1, 0, 2, 0]);
  assert.deepEqual(withGaps([[100, 3], [10, 2], [0, 1]], 30), [[0, 1], [10, 2], [99, null], [100, 3]]);
});

test("JSON is indented without changing a token", () => {
  const text = String.raw` {"a":[1E400,-0.10,{ },[]],"a":"\u00e9\",:{\\"} `;
  assert.equal(indented(text), `{\n  "a": [\n    1E400,\n    -0.10,\n    {},\n    []\n  ],\n  "a": ${String.raw`"\u00e9\",:{\\"`}\n}`);
  assert.equal(indented('{"cut":'), undefined);
});

test("the indentation of deeply nested JSON is bounded", () => {
  assert.ok(indented("[".repeat(2000) + "]".repeat(2000)).length < 4000 * 70);
});

test("hidden characters are escaped, and other text is not", () => {
  assert.equal(escaped("\u0000\u007f\u0085\u061c\u200b\u200f\u2066\ufeff\n"), String.raw`\u0000\u007f\u0085\u061c\u200b\u200f\u2066\ufeff\n`);
  assert.equal(escaped("\u115f\u180e\u206a\u3164\uffa0"), String.raw`\u115f\u180e\u206a\u3164\uffa0`);
  assert.equal(escaped("é 日本 שלום 👩\u200d💻"), "é 日本 שלום 👩\u200d💻");
});

test("no CSV cell starts a formula", () => {
  for (const [data, expected] of [["=A1", "\\u003dA1"], [" +1", " \\u002b1"], ["＝1", "\\uff1d1"], ["a;@b", "a;\\u0040b"], ['a;"=b', 'a;""\\u003db'], ["a-b", "a-b"]]) {
    assert.equal(csvRow({ encoding: "utf8", data }), `"0","1","9000000000000000000","${expected}","utf8","","null","[]","false",""`);
  }
});

test("every key is recovered from CSV by the manual's rule, and no part of its row starts a formula", () => {
  const pieces = ["", "\\", "u", "000a", "n", "\n", "\r", "\t", " ", '"', "'", ";", ",", "=", "+", "-", "@", "＝", "\u202e", "😀"];
  const extended = (texts) => texts.flatMap((text) => pieces.map((piece) => text + piece));
  for (const data of new Set(extended(extended(extended(pieces))))) {
    const row = csvRow({ encoding: "utf8", data });
    const cell = [...row.matchAll(/"((?:[^"]|"")*)"(?:,|$)/g)][3][1].replaceAll('""', '"');
    assert.equal(cell.replace(/\\u([0-9a-f]{4})/g, (_, hex) => String.fromCharCode(parseInt(hex, 16))), data);
    assert.doesNotMatch(row, /[\r\n\t]/);
    for (const part of cell.split(";")) assert.doesNotMatch(part, /^[\s"]*[=+\-@＝]/);
  }
  assert.match(csvRow({ encoding: "base64", data: "+w==" }), /,"\\u002bw==","base64",/);
});

test("figures keep their digits and pick their unit", () => {
  assert.equal(count("9223372036854775807"), "9,223,372,036,854,775,807");
  assert.deepEqual([0, 999, 999.9, 1_250_000, null].map(bytes), ["0 B", "999 B", "1 kB", "1.25 MB", "–"]);
  assert.equal(dateTime(9e18), "9000000000000000000");
  assert.equal(ranges([10, 0, 2, 1, 9, 5]), "0–2, 5, 9–10");
});

test("a rate needs two samples of a counter that was not reset", () => {
  const rates = [[1000, "10"], [1000, "10"], [3000, "50"], [4000, "0"]].map(([time, value]) => growth(observe(["t"], time, value)));
  assert.deepEqual(rates, [null, null, 20, null]);
});

test("a poll has one request in flight, pauses in a hidden tab, and aborts when stopped", async (context) => {
  context.mock.timers.enable({ apis: ["setTimeout"] });
  globalThis.document = Object.assign(new EventTarget(), { hidden: false });
  const setHidden = (hidden) => Object.assign(document, { hidden }).dispatchEvent(new Event("visibilitychange"));
  const waitAnHour = () => new Promise(setImmediate).then(() => context.mock.timers.tick(3_600_000));
  const calls = [];
  const stop = poll((signal) => new Promise((respond) => calls.push({ signal, respond })), 1000);
  await waitAnHour();
  setHidden(false);
  assert.equal(calls.length, 1);
  calls[0].respond();
  await waitAnHour();
  assert.equal(calls.length, 2);
  calls[1].respond();
  setHidden(true);
  await waitAnHour();
  assert.equal(calls.length, 2);
  setHidden(false);
  assert.equal(calls.length, 3);
  stop();
  calls[2].respond();
  await waitAnHour();
  assert.deepEqual([calls.length, calls[2].signal.aborted], [3, true]);
});

test("a link of the manual names a page without its folder, unless that page is of the reference", () => {
  assert.equal(linkTarget("console.md", "#access"), "console.md#access");
  assert.equal(linkTarget("console.md", "storage.md"), "storage.md");
  assert.equal(linkTarget("console.md", "../deploy/sizing.md#disks"), "sizing.md#disks");
  for (const other of ["../reference/balancing.md", "../../deploy/README.md"]) assert.equal(linkTarget("console.md", other), other);
});
