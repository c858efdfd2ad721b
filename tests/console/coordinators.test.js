// Streams groups and hanging transactions.

import assert from "node:assert/strict";
import { eventually } from "./support/browser.js";
import { StreamsMember, produceWithoutCoordinator } from "./support/requests.js";
import { suite } from "./support/suite.js";

const SETTINGS = [
  "corelog.shards=1", "log.retention.ms=-1", "offsets.topic.num.partitions=1", "transaction.partition.verification.enable=false",
  ...["initial.rebalance.delay.ms=0", "session.timeout.ms=600000", "max.session.timeout.ms=600000"].map((setting) => `group.streams.${setting}`),
];

const test = suite({ overrides: SETTINGS }, async (cluster) => {
  for (const [topic, replicas] of [["__consumer_offsets", "1"], ["ledger", "1"], ["words", "1,2"], ["names", "3"]]) {
    await cluster.tool(`topics --create --topic ${topic} --replica-assignment ${replicas}`);
  }
});

test("a streams group shows its assignment, lag and rebalances, and is reset once it is empty", async (tab, cluster) => {
  await cluster.produce("words", [0, 0, 0, 1, 1].map((partition) => ({ partition, value: "word" })));
  await cluster.commit(["counter"], "words", 1);
  const member = new StreamsMember(cluster, "counter", ["words", "names"]);
  await eventually(async () => {
    await member.heartbeat();
    assert.match(await cluster.tool("streams-groups --describe --state --group counter"), /Stable/);
  });
  await tab.go("groups?type=streams");
  await tab.seeRows("Groups", ["Type", "State", "Members", "Lag"], [["Streams", "Stable", "1", "3"]]);
  await tab.click("link", "counter");
  // The second task has no partition of `names`.
  await tab.seeRows("Partitions", ["Topic", "Partition", "Member", "Lag"], [
    ["names", "0", "console-test", "–"], ["words", "0", "console-test", "2"], ["words", "1", "console-test", "1"],
  ]);
  await tab.click("link", "Members");
  await tab.seeRows("Members", ["Member id", "Assignment", "Lag"], [["member-1", "names0words0–1", "3"]]);
  await tab.click("link", "Rebalances");
  await tab.page.getByRole("table", { name: "Rebalances" }).getByText(/joined/).waitFor();

  await member.leave();
  await tab.click("button", "Reset offsets");
  await tab.submit("Preview");
  await tab.field(/to confirm/).fill("counter");
  await tab.page.keyboard.press("Enter");
  await tab.seeFigure("Lag", "5");
  await tab.seeFigure("Members", "0");
  await tab.seeFigure("Type", "Streams");
});

test("a streams group without its source topic says why it is not ready", async (tab, cluster) => {
  await eventually(() => new StreamsMember(cluster, "waiting", ["absent"]).heartbeat());
  await tab.go("groups/waiting");
  await tab.see("NotReady");
  await tab.see("A source topic is missing");
});

test("a hanging transaction is listed with a link to its first record, until it is aborted", async (tab, cluster) => {
  await cluster.produce("ledger", [{ value: "before" }]);
  // A transaction is overdue by the timestamp of its last record.
  await produceWithoutCoordinator(cluster, { topic: "ledger", producerId: "9007199254740993", message: { value: "debit", timestamp: 1000 } });
  await tab.go("transactions");
  await tab.seeRows("Hanging transactions", ["Topic", "Partition", "Start offset", "Producer id"], [["ledger", "0", "1", "9007199254740993"]]);
  await tab.page.getByRole("alert").getByText("corelog transactions abort").waitFor();
  await tab.see("No open transactions.");
  await tab.click("link", "1");
  await tab.seeRecords(["Value"], [["Opendebit"]]);

  await cluster.tool("transactions abort --topic ledger --partition 0 --start-offset 1");
  // Node 1 keeps the result of its search for ten seconds.
  await tab.page.goto("about:blank");
  tab.url = cluster.url(2);
  await tab.go("transactions");
  await tab.see("No hanging transactions.");
});
