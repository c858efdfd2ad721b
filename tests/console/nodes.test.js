// The figures of all nodes in one console, on a cluster with TLS and ACLs. Node 4 is a mock that reports a problem and
// responds to no other query. The URL of node 5 leads to node 2.

import assert from "node:assert/strict";
import { once } from "node:events";
import { writeFile } from "node:fs/promises";
import { createServer } from "node:http";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import { after } from "node:test";
import { eventually } from "./support/browser.js";
import { PEERS_SECRET } from "./support/cluster.js";
import { suite } from "./support/suite.js";

const PROBLEM = { severity: "critical", kind: "shard_stuck", title: "Node 4 has a stuck shard", cause: "", manual: "sick-nodes.md" };

const silent = createServer(async (request, response) => {
  const { route } = await json(request).catch(() => ({}));
  if (route === "problems") response.end(JSON.stringify({ problems: [PROBLEM] }));
}).listen(0, "127.0.0.1");
await once(silent, "listening");
after(() => void silent.close());

const overrides = (cluster) => [
  ...cluster.peerSettings(`4@http://127.0.0.1:${silent.address().port}`, `5@${new URL(cluster.url(2)).origin}`),
  "corelog.console.lag.interval.ms=1000",
];

const test = suite({ isSecure: true, overrides }, async (cluster) => {
  // Node 2 coordinates every group, and the tests use the console of node 1.
  await cluster.tool("topics --create --topic __consumer_offsets --replica-assignment 2:3:1");
  await cluster.tool("configs --alter --user alice --add-config SCRAM-SHA-512=[password=alice-secret]");
  await cluster.tool("acls --add --allow-principal User:alice --operation Describe --topic public --group billing --cluster");
  for (const [topic, count] of [["public", 7], ["private", 100]]) {
    await cluster.tool(`topics --create --topic ${topic} --replica-assignment 3:2`);
    await cluster.tool(`producer-perf-test --topic ${topic} --num-records ${count} --throughput -1 --record-size 10`);
    await cluster.commit(["billing", "payroll"], topic, 0);
  }
});

async function open(tab, address, user, password) {
  await tab.go(address);
  await tab.signIn(user, password);
  await tab.page.getByRole("button", { name: "Sign out" }).waitFor();
}

const get = (tab, route) => tab.page.request.get(`${tab.url}api/node/${route}`);
const firstNode = async (tab, route) => (await (await get(tab, route)).json()).nodes[0];
const seeLegend = (tab, pattern) => tab.page.getByRole("region", { name: "Busiest core" }).getByText(pattern).waitFor();

test("the overview has each node's plots and problems, or says why not", async (tab, cluster) => {
  await open(tab, "overview", "admin", cluster.adminPassword);
  // A request that had waited for the node would have its timeout as the error.
  assert.deepEqual(await firstNode(tab, "cores?nodes=4"), { id: 4, figures: null, error: null });
  await seeLegend(tab, /Node 1 \d.*Node 2 \d.*Node 3 \d/);
  await tab.see(/No plots from node 5.*another node/);
  await tab.click("link", "Node 3");
  await tab.page.getByRole("region", { name: "Produce latency" }).waitFor();
  await tab.see(/No plots from node 4.*timed out/);
  await tab.see(PROBLEM.title);
  await tab.see(/The problems of node 5 are unknown.*another node/);
  await tab.go("brokers/2/load");
  await tab.page.getByRole("heading", { name: "Node 2" }).waitFor();
  await tab.page.getByRole("region", { name: "Core load" }).getByText(/Busiest \d/).waitFor();
});

test("another node's cores show only the topics that the viewer may describe", async (tab, cluster) => {
  await open(tab, "cores", "admin", cluster.adminPassword);
  await tab.seeRows("Hottest partitions", ["Topic"], [["__consumer_offsets"]]);
  await tab.click("link", "Node 3");
  await tab.see("private");
  await tab.finish();
  await open(tab, "cores?node=3", "alice", "alice-secret");
  await tab.page.getByRole("table").waitFor();
  assert.deepEqual(await tab.rows("Hottest partitions", ["Topic", "Role"]), [["public", "Leader"]]);
});

test("a lag that no tab has seen is in the plot, for the topics that the viewer may describe", async (tab, cluster) => {
  await open(tab, "topics", "admin", cluster.adminPassword);
  await eventually(async () => assert.equal((await firstNode(tab, "lag?group=billing&nodes=2")).figures.points.at(-1)[1], 107));
  await tab.finish();
  await cluster.tool("consumer-groups --reset-offsets --execute --group billing --all-topics --to-latest");
  await open(tab, "groups/billing", "alice", "alice-secret");
  await tab.seeFigure("Lag", "0");
  await tab.see(/^Peak 7$/);
  for (const route of ["lag", "rebalances"]) assert.equal((await get(tab, `${route}?group=payroll&nodes=all`)).status(), 403);
});

test("the lag history continues when the coordinator moves", async (tab, cluster) => {
  const moveTo = async (...replicas) => {
    const plan = join(cluster.dir, "plan.json");
    await writeFile(plan, JSON.stringify({ version: 1, partitions: [{ topic: "__consumer_offsets", partition: 0, replicas }] }));
    await cluster.tool("reassign-partitions --execute --reassignment-json-file", plan);
    await cluster.tool("leader-election --election-type preferred --topic __consumer_offsets --partition 0");
  };
  const lagsOn = async (node) => (await firstNode(tab, `lag?group=billing&nodes=${node}`)).figures.points.map(([, lag]) => lag);
  await moveTo(3, 2, 1);
  await cluster.commit(["billing"], "private", 60);
  await open(tab, "groups/billing", "admin", cluster.adminPassword);
  await eventually(async () => assert.equal((await lagsOn(3)).at(-1), 40));
  assert.ok(!(await eventually(() => lagsOn(2))).includes(40));
  await tab.see(/^Peak 107$/);
  await moveTo(2, 3, 1);
  await eventually(async () => assert.equal((await lagsOn(2)).at(-1), 40));
});

test("a node serves its figures only with the secret and over TLS", async (tab, cluster) => {
  const { clusterId } = await (await tab.page.request.get(`${tab.url}api/session`)).json();
  const url = `${new URL(tab.url).origin}/peer/figures?cluster=${clusterId.replaceAll("-", "%2D").replaceAll("_", "%5F")}&node=1`;
  const status = async (to, authorization, data = { route: "problems" }) => (await tab.page.request.post(to, { headers: { authorization }, data })).status();
  const valid = `Bearer ${PEERS_SECRET}`;
  assert.ok(!(await cluster.tool("configs --describe --broker 1 --all")).includes(PEERS_SECRET));
  assert.equal(await status(url, valid), 200);
  assert.equal(await status(url, valid, "{"), 400);
  assert.equal(await status(url.replace("https", "http"), valid), 403);
  for (const wrong of ["", `${valid}x`, `Basic ${btoa(`admin:${cluster.adminPassword}`)}`]) assert.equal(await status(url, wrong), 401);
});

test("rebalances come from the coordinator, and its death leaves the other nodes' plots", async (tab, cluster) => {
  cluster.background("console-consumer --topic public --group payroll");
  await open(tab, "groups/payroll/rebalances", "admin", cluster.adminPassword);
  await eventually(async () => assert.ok((await tab.rows("Rebalances", ["Broker", "Reason"])).map(String).includes("2,Member joined")));
  tab.expectFailureOf("");
  cluster.kill(2);
  await tab.go("overview");
  await tab.see("No plots from node 2.");
  await seeLegend(tab, /Node 1 \d.*Node 3 \d/);
});
