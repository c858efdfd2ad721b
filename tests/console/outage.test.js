// What the console says while parts of the cluster are down. The last tests break the cluster, so their order matters.

import assert from "node:assert/strict";
import { Tab, eventually } from "./support/browser.js";
import { clickInRow, confirm } from "./support/changes.js";
import { suite } from "./support/suite.js";

const test = suite({ overrides: ["corelog.shards=1", "offsets.topic.num.partitions=50"] }, async (cluster) => {
  await cluster.tool("topics --create --topic split --replica-assignment 1,2,3 --config min.insync.replicas=1");
  await cluster.createTopic("users", 3);
  await cluster.produce("split", [0, 0, 1, 2, 2, 2].map((partition) => ({ partition, value: `in ${partition}` })));
  await cluster.commit(["readers"], "split", 0);
});

test("each client has one total, and brokers are listed only on request", async (tab, cluster) => {
  cluster.background("producer-perf-test --topic users --num-records 3000 --throughput 100 --record-size 1 --key-distribution range --record-key-range 30 --command-property client.id=loud");
  await tab.go("clients");
  const rows = () => tab.rows("Clients", ["Client", "Nodes"]);
  await eventually(async () => assert.deepEqual((await rows()).filter(([name]) => name.startsWith("loud")).map(([, nodes]) => nodes), ["1, 2, 3"]));
  assert.doesNotMatch(String(await rows()), /node-\d|Broker/);
  await tab.field("Brokers").check();
  await eventually(async () => assert.match(String(await rows()), /Broker/));
});

test("the messages of a drain can be dismissed", async (tab) => {
  await tab.go("brokers");
  await clickInRow(tab, "Broker 2", "Drain");
  await confirm(tab, "2", "Drain");
  await tab.see("split-1 stays");
  await tab.see(/^Broker 2, maintenance of \d{4}-/);
  await tab.click("button", "Dismiss");
  await tab.page.reload();
  await tab.page.getByRole("button", { name: "Restore" }).waitFor();
  assert.equal(await tab.page.getByText("split-1 stays").count(), 0);
  await tab.click("button", "Restore");
  await tab.submit("Restore");
  await tab.seeRows("Brokers", ["State"], [["Up"], ["Up"], ["Up"]]);
});

test("records need a setting or the admin listener's password", async (tab, cluster) => {
  tab.url = cluster.url(3);
  tab.expectFailureOf("records");
  await cluster.restartWith(3, "corelog.console.changes=false");
  await cluster.ready(3);
  await tab.go("topics/split");
  await tab.see("Set corelog.console.enable=true");
  await tab.seeFigure("Records", "6");
  await tab.finish();

  await cluster.restartWith(3, "corelog.admin.users=ops:secret");
  await cluster.ready(3);
  const open = (password) => Tab.open(tab.page.context().browser(), tab.url, { httpCredentials: { username: "ops", password } });
  const [wrong, right] = [await open("wrong"), await open("secret")];
  assert.equal((await wrong.page.goto(tab.url)).status(), 401);
  await right.go("topics/split?partition=1");
  await right.seeRecords(["Value"], [["in 1"]]);
  await right.finish();
  await Promise.all([wrong, right].map(({ page }) => page.context().close()));
});

test("a change that times out has an unknown outcome", async (tab, cluster) => {
  tab.expectFailureOf("");
  await tab.go("topics");
  await tab.click("button", "Create topic");
  await tab.field("Name").fill("late");
  for (const node of [2, 3]) cluster.signal(node, "SIGSTOP");
  try {
    await tab.submit("Create");
    await tab.see(/Outcome unknown.*look for the change on its page/);
  } finally {
    for (const node of [2, 3]) cluster.signal(node, "SIGCONT");
  }
  await tab.go("overview");
  await tab.seeFigure("Brokers up", "3 of 3");
  await tab.seeFigure("Under-replicated", "0");
});

test("the unhealthy partitions start with the users' topics, and have further pages", async (tab, cluster) => {
  tab.expectFailureOf("");
  cluster.kill(3);
  await tab.go("overview");
  const topics = async () => (await tab.rows("Unhealthy partitions", ["Topic"])).flat().filter((name) => name !== "late");
  await eventually(async () => assert.deepEqual((await topics()).slice(0, 5), ["split", "users", "users", "users", "__consumer_offsets"]));
  await tab.click("link", "Next");
  await eventually(async () => assert.deepEqual(new Set(await topics()), new Set(["__consumer_offsets"])));
});

test("a search names the partition that it could not search", async (tab) => {
  await tab.go("topics/split?text=in");
  await tab.see("Partition 2 could not be searched.");
  await tab.seeRecords(["Value"], [["in 1"], ["in 0"], ["in 0"]]);
  await tab.see("3 shown · 3 scanned");
  assert.equal(await tab.page.getByText("% searched").count(), 0);
});

test("a lag that lacks an offline partition is not plotted as a drop", async (tab) => {
  await tab.go("groups/readers");
  await tab.seeFigure("Lag", "≥ 3");
  assert.equal(await tab.page.locator(".legend strong").textContent(), "–");
});

test("without a quorum, the health of partitions is unknown on every page", async (tab, cluster) => {
  tab.expectFailureOf("");
  cluster.kill(2);
  await tab.go("overview");
  for (const name of ["Offline", "Under-replicated", "Under min ISR"]) await tab.seeFigure(name, "Unknown");
  await tab.go("brokers/1");
  for (const name of ["Offline", "Out of sync"]) await tab.seeFigure(name, "Unknown");
  await tab.go("topics?search=users");
  await tab.seeRows("Topics", ["Health"], [["Unknown"]]);
  await tab.go("topics/users/partitions");
  await tab.see("shown as last known");
  await tab.go("transactions");
  await tab.see("Unknown, because a part of the cluster does not respond.");
});
