// The automatic balancer on the overview.

import assert from "node:assert/strict";
import { eventually } from "./support/browser.js";
import { suite } from "./support/suite.js";

const SETTINGS = ["enable=true", "interval.ms=1000", "disk.percent.max=100"].map((setting) => `corelog.balancer.${setting}`);

const test = suite({ overrides: (cluster) => [...SETTINGS, ...cluster.peerSettings()] }, () => {});

test("a standby broker shows the active one's state, and each move with its reason", async (tab, cluster) => {
  const seeMoves = () => tab.seeRows("Recent moves", ["Topic", "Outcome"], [["skewed", "Completed"], ["skewed", "Completed"]]);
  // The first broker to announce itself runs the balancer only until an older one has.
  await eventually(async () => {
    const configs = await cluster.tool("configs --describe --entity-type brokers --entity-default");
    for (const node of [1, 2, 3]) assert.ok(configs.includes(`corelog.balancer.candidate.${node}=`), configs);
  });
  await cluster.tool("topics --create --topic skewed --replica-assignment 1,1,1");
  await tab.go("");
  await seeMoves();
  const active = await eventually(async () => {
    const reports = await Promise.all([1, 2, 3].map(async (node) => (await fetch(`${cluster.url(node)}api/node/balancer`)).json()));
    assert.deepEqual(reports.map(({ state }) => state).sort(), ["balanced", "standby", "standby"]);
    assert.equal(new Set(reports.map(({ activeBroker }) => activeBroker)).size, 1);
    return reports[0].activeBroker;
  });
  tab.url = cluster.url((active % 3) + 1);
  await tab.go("");
  await seeMoves();
  assert.deepEqual((await tab.rows("Recent moves", ["Replicas"])).flat().sort(), ["1 → 2", "1 → 3"]);
  for (const [reason] of await tab.rows("Recent moves", ["Reason"])) assert.match(reason, /replicas/);
  await tab.page.getByRole("region", { name: "Balancer" }).getByText("Balanced").waitFor();
  await tab.see(`On broker ${active}`);
});

test("the overview lists a move in flight once", async (tab) => {
  // Real moves of empty partitions end before a page can show them.
  const move = (partition) => ({ kind: "brokers", topic: "skewed", partition, from: [1], to: [2], copiedBytes: 1, remainingBytes: 1, totalBytes: 2, stall: null });
  const figures = { state: "moving", activeBroker: 1, moves: [move(0)], events: [], completedCount: 0, pendingCount: 0, remainingMs: null };
  await tab.page.route("**/api/node/balancer?*", (route) => route.fulfill({ json: { ids: [1], unlisted: [], nodes: [{ id: 1, figures, error: null }] } }));
  await tab.page.route("**/api/reassignments?*", (route) => route.fulfill({ json: { rows: [move(0), move(1)], total: 2, remainingBytes: 2, warnings: [] } }));
  await tab.go("");
  await tab.seeRows("Moves in flight", ["Partition"], [["0"]]);
  await tab.seeRows("Reassignments", ["Partition"], [["1"]]);
});
