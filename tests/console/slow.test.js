// Slow requests and clients, on a cluster as `corelog cluster start` connects it. Node 2 leads the partition, node 3 is the follower
// that stutters, and the tests use the console of node 1.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import kafkajs from "kafkajs";
import { eventually } from "./support/browser.js";
import { suite } from "./support/suite.js";

const CLIENT_ID = "<img src=x onerror=alert(1)>\u202e";
const SHOWN_ID = "<img src=x onerror=alert(1)>\\u202e";

let producer;
const send = () => producer.send({ topic: "orders", acks: -1, messages: [{ value: "x" }] });

const test = suite({}, async (cluster) => {
  await cluster.tool("topics --create --topic orders --replica-assignment 2:3:1");
  await cluster.tool("configs --alter --client-defaults --add-config producer_byte_rate=100000");
  cluster.kafka = new kafkajs.Kafka({ clientId: CLIENT_ID, brokers: [`127.0.0.1:${cluster.port}`], logLevel: kafkajs.logLevel.NOTHING });
  producer = await cluster.producer();
  await eventually(send);
});

test("the overview names another node's slow follower, and a spike leads to its requests", async (tab, cluster) => {
  const first = await (await tab.page.request.get(`${tab.url}api/overview`)).json();
  assert.ok(first.hasPendingNodes, "the page may not say that there are no problems before the peers have responded");
  await tab.go("overview");
  const plot = tab.page.getByRole("region", { name: "Produce p99" });
  await tab.page.getByRole("region", { name: "Busiest core" }).getByText(/Node 2 \d/).waitFor();
  const longWaitsCount = () => {
    const log = readFileSync(join(cluster.dir, "node-2/server.log"), "utf8");
    return [...log.matchAll(/cause=follower .*api=Produce .*total_ms=(\d+)/g)].filter((match) => Number(match[1]) >= 500).length;
  };
  // On a busy machine, the request can reach the leader when most of the pause is over.
  const stutter = (before = longWaitsCount()) =>
    eventually(async () => {
      cluster.signal(3, "SIGSTOP");
      await Promise.all([send(), sleep(900).then(() => cluster.signal(3, "SIGCONT"))]);
      await sleep(100);
      assert.ok(longWaitsCount() > before, "the leader has logged no long wait for its follower");
    });
  await stutter();
  // The paused node may have the worse cause, and then this one is behind it.
  const problems = tab.page.getByRole("region", { name: "Problems" }).locator(".notice").filter({ hasText: "has slow requests" });
  await eventually(async () => assert.match(await problems.first().textContent(), /Node 2 has slow requests: follower \(broker 3/));
  assert.equal(await problems.count(), 1);
  assert.equal(await tab.page.getByText("No problems").count(), 0);
  // The newest point is at the right edge.
  await stutter();
  const area = plot.locator(".u-over");
  await area.click({ position: { x: (await area.boundingBox()).width - 2, y: 20 } });
  await tab.page.getByRole("heading", { name: "Slow requests" }).waitFor();
  await eventually(async () => {
    const rows = await tab.rows("Slowest requests", ["Node", "Request", "Cause", "Client"]);
    assert.ok(rows.some((row) => row.join(" ").startsWith(`2 Produceorders0 followerbroker 3 ${SHOWN_ID}User:ANONYMOUS`)), String(rows));
  });
  const { nodes, causes } = JSON.parse(await cluster.tool("slow-requests --json --cause follower"));
  assert.deepEqual([nodes, causes[0].nodeId], [[1, 2, 3], 2]);
});

test("the overview has the share of all nodes' produces within the budget", async (tab) => {
  const overview = async () => (await tab.page.request.get(`${tab.url}api/overview`)).json();
  await send();
  await eventually(async () => {
    // Node 2 has served all produces, and the console is that of node 1.
    const { budgetMs, count, missingBrokers } = (await overview()).latencyBudget;
    assert.deepEqual([budgetMs, count > 0, missingBrokers], [100, true, []]);
  });
  const latencyBudget = { budgetMs: 10, count: 1_000_000, lateCount: 1, missingBrokers: [3] };
  const json = { ...(await overview()), latencyBudget };
  await tab.page.route("**/api/overview*", (route) => route.fulfill({ json }));
  await tab.go("overview");
  await tab.see("Produces within 10 ms (partial)");
  await tab.see("99.999%");
});

test("the clients page has a client of another node with its quota", async (tab) => {
  await tab.go("clients?sort=quota&search=onerror");
  await eventually(async () => {
    await send();
    const rows = await tab.rows("Clients", ["Nodes", "Client", "Quota"]);
    assert.ok(rows.some(([node, name, quota]) => node.includes("2") && name.startsWith(SHOWN_ID) && quota.endsWith("producer_byte_rate")), String(rows));
  });
});

test("the pages name a node whose response is pending, and show what is still waiting", async (tab) => {
  const row = { api: "Produce", clientId: "app", principal: "User:a", address: "192.0.2.1:1", topic: "orders", partition: 0, delayMs: 3000, cause: "follower", culprit: "broker 3" };
  const silent = [{ core: 1, cause: "disk", culprit: "write in /data", blockedMs: 6000 }];
  const figures = { nodeId: 1, count: 0, causes: [], requests: [], waiting: [row], waitingCount: 1, silent, stuck: [{ name: "shard 1" }] };
  const nodes = [{ id: 1, figures, error: null }, { id: 2, figures: null, error: null }];
  await tab.page.route("**/api/node/slow-requests*", (route) => route.fulfill({ json: { ids: [1, 2], unlisted: [], nodes } }));
  await tab.go("slow-requests");
  for (const text of [/Waiting for the slow requests of node 2/, /Node 1: shard 1 is stuck/, /blocked for .* \(disk: write in \/data\)/]) await tab.see(text);
  assert.deepEqual(await tab.rows("Waiting requests", ["Request", "Cause"]), [["Produceorders0", "followerbroker 3"]]);
});

test("a minute of the day's plots leads to its requests", async (tab) => {
  // A node's first sample can take a minute.
  const time = Math.floor(Date.now() / 60_000) * 60_000;
  const samples = [{ time, intervalMs: 60_000, bytesIn: 1, bytesOut: 1, produce: { p99: 3, max: 900 }, slowRequests: 7, load: { busiest: 0.5 } }];
  await tab.page.route("**/api/node/history*", (route) => route.fulfill({ json: { ids: [2], unlisted: [], nodes: [{ id: 2, figures: { nodeId: 2, samples }, error: null }] } }));
  await tab.go("overview?node=2&period=24h");
  const plot = tab.page.getByRole("region", { name: "Slowest produce" });
  await plot.getByText("900 ms").waitFor();
  await plot.locator(".u-over").click();
  await tab.page.waitForURL(new RegExp(`slow-requests\\?since=${time - 60_000}&until=${time - 60_000}&node=2$`));
});

test("the commands name a node that they did not see", async (_, cluster) => {
  cluster.kill(3);
  const { nodes, unseen } = JSON.parse(await cluster.tool("clients --json"));
  assert.deepEqual([nodes, unseen.map(({ nodeId }) => nodeId)], [[1, 2], [3]]);
});
