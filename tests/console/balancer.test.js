// The automatic balancer on the overview.

import assert from "node:assert/strict";
import { eventually } from "./support/browser.js";
import { suite } from "./support/suite.js";

const SETTINGS = ["enable=true", "interval.ms=1000", "disk.percent.max=100"].map((setting) => `corelog.balancer.${setting}`);

const test = suite({ overrides: (cluster) => [...SETTINGS, ...cluster.peerSettings()] }, () => {});

test("a standby broker shows the active one's state, and each move with its reason", async (tab, cluster) => {
  const active = await eventually(async () => {
    const reports = await Promise.all([1, 2, 3].map(async (node) => (await fetch(`${cluster.url(node)}api/node/balancer`)).json()));
    assert.deepEqual(reports.map(({ state }) => state).sort(), ["balanced", "standby", "standby"]);
    return reports.find(({ state }) => state === "balanced").activeBroker;
  });
  await cluster.tool("topics --create --topic skewed --replica-assignment 1,1,1");
  tab.url = cluster.url((active % 3) + 1);
  await tab.go("");
  await tab.seeRows("Recent moves", ["Topic", "Outcome"], [["skewed", "Completed"], ["skewed", "Completed"]]);
  assert.deepEqual((await tab.rows("Recent moves", ["Replicas"])).flat().sort(), ["1 → 2", "1 → 3"]);
  for (const [reason] of await tab.rows("Recent moves", ["Reason"])) assert.match(reason, /replicas/);
  await tab.page.getByRole("region", { name: "Balancer" }).getByText("Balanced").waitFor();
  await tab.see(`On broker ${active}`);
});
