// The page of each broker, and running reassignments. The last tests break the cluster for good, so their order matters.

import assert from "node:assert/strict";
import { appendFile, mkdir, readFile, readdir, rename, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { eventually } from "./support/browser.js";
import { suite } from "./support/suite.js";

/** With a quota window this long, a throttled copy stops after its first fetch. */
const WINDOW = "replication.quota.window.size.seconds=3600";
const REPLICA = ["Topic", "Partition", "State"];

const test = suite({ overrides: ["corelog.shards=1", WINDOW] }, async (cluster) => {
  await addLogDir(cluster);
  await cluster.tool("configs --alter --broker-defaults --add-config log.retention.ms=86400000");
  await cluster.tool("configs --alter --broker 3 --add-config replica.alter.log.dirs.io.max.bytes.per.second=1");
  await cluster.tool("topics --create --topic orders --replica-assignment 1:2,2:1");
  await cluster.produce("orders", [{ partition: 0, value: "abc" }]);
  for (const topic of ["large", "stalled"]) {
    await cluster.tool(`topics --create --topic ${topic} --replica-assignment 1 --config min.insync.replicas=1`);
    await produceMegabytes(cluster, topic, 4);
  }
});

/** A follower copies one of them with each fetch. */
async function produceMegabytes(cluster, topic, count) {
  for (let batch = 0; batch < count; batch++) await cluster.produce(topic, [{ value: Buffer.alloc(1_000_000) }]);
}

function logDirs(cluster) {
  return ["data", "extra"].map((name) => join(cluster.dir, "node-3", name));
}

/** Restarts broker 3 with a second log directory. */
async function addLogDir(cluster) {
  const [first, second] = logDirs(cluster);
  cluster.kill(3);
  await eventually(() => assert.rejects(fetch(cluster.url(3))));
  await mkdir(second);
  await writeFile(join(second, "meta.properties"), (await readFile(join(first, "meta.properties"), "utf8")).replace(/^directory\.id=.*$/m, ""));
  await appendFile(join(cluster.dir, "node-3/server.properties"), `\nlog.dirs=${first},${second}\n`);
  cluster.restart(3);
  await eventually(async () => assert.ok((await fetch(new URL("/ready", cluster.url(3)))).ok));
}

async function reassign(cluster, options, move) {
  const plan = join(cluster.dir, "plan.json");
  await writeFile(plan, JSON.stringify({ version: 1, partitions: [{ partition: 0, ...move }] }));
  await cluster.tool(`reassign-partitions ${options} --reassignment-json-file`, plan);
}

test("another broker's page shows its disk, its replicas and its own configs", async (tab, cluster) => {
  await cluster.tool("configs --alter --broker 2 --add-config log.cleaner.backoff.ms=999");
  await tab.go("brokers");
  await tab.see("No reassignment is running.");
  await tab.click("link", "Broker 2");
  await tab.seeRows("Disks", ["Log directory", "Replicas", "Size"], [[join(cluster.dir, "node-2/data"), "2", "71 B"]]);
  await tab.seeRows("Replicas", REPLICA, [["orders", "1", "Leader"], ["orders", "0", "Follower"]]);
  await tab.page.getByRole("link", { name: "Size" }).click();
  await tab.seeRows("Replicas", ["Partition", "Size"], [["0", "71 B"], ["1", "0 B"]]);
  await tab.click("link", "Configs");
  for (const row of [["node.id", "2", "server.properties"], ["log.cleaner.backoff.ms", "999", "Dynamic, this broker"], ["ssl.key.password", "Hidden", "Default"]]) {
    await tab.page.getByLabel("Search configs").fill(row[0]);
    await tab.seeRows("Configs", ["Name", "Value", "Source"], [row]);
  }
});

test("a broker's page shows its links to the other brokers", async (tab) => {
  await tab.go("brokers/1");
  await tab.click("link", "Links");
  await eventually(async () => {
    const rows = (await tab.rows("Links", ["Peer", "Round trip", "Retransmissions", "Pipelined"])).map((row) => row.join(" | "));
    assert.match(rows[0], /^Broker 2 \| [\d.]+ ms \| [\d,]+ \([\d.]+%\) \| (Yes|No)$/);
  });
  const { links } = await (await tab.page.request.get(`${tab.url}api/node/links`)).json();
  assert.ok(links[0]["fetch-window"] >= 0 && links[0]["duplicates-total"] >= 0);
});

test("an unknown broker is not found", async (tab) => {
  tab.expectFailureOf("broker?");
  for (const id of ["9", "99999999999", "<b>"]) {
    await tab.go(`brokers/${id}`);
    await tab.see(`The cluster has no broker ${id}.`);
  }
});

test("a reassignment shows its progress until it completes", async (tab, cluster) => {
  const move = { topic: "large", replicas: [3] };
  await reassign(cluster, "--execute --throttle 1", move);
  for (const address of ["brokers/3/reassignments", "overview"]) {
    await tab.go(address);
    await tab.settled();
    await tab.seeRows("Reassignments", ["Topic", "Replicas", "Progress"], [["large", "1 → 3", "25%"]]);
  }
  await tab.see("1 running · 3 MB left to copy");
  await tab.go("brokers/2/reassignments");
  await tab.see("No reassignment is running.");
  await tab.go("brokers/3");
  await tab.seeRows("Replicas", REPLICA, [["large", "0", "Out of sync"]]);
  await reassign(cluster, "--execute --additional --throttle 1000000000", move);
  await tab.go("brokers");
  await tab.see("No reassignment is running.");
});

test("a move between log directories is listed, and its paths fit a narrow screen", async (tab, cluster) => {
  // The broker copies 8 MiB before the throttle applies.
  await produceMegabytes(cluster, "large", 8);
  const dirs = logDirs(cluster);
  const [from, to] = (await readdir(dirs[0])).includes("large-0") ? dirs : dirs.reverse();
  await reassign(cluster, "--execute", { topic: "large", replicas: [3], log_dirs: [to] });
  await tab.go("brokers");
  await tab.seeRows("Reassignments", ["Replicas", "Progress"], [[`3: ${from} → ${to}`, "70%"]]);
  await tab.page.setViewportSize({ width: 360, height: 700 });
  for (const address of ["brokers", "brokers/3", "brokers/3/configs"]) {
    await tab.go(address);
    await tab.settled();
    assert.equal(await tab.page.evaluate(() => document.documentElement.scrollWidth), 360, address);
  }
  await cluster.tool("topics --delete --topic large");
});

test("an offline log directory shows with the replicas that it held", async (tab, cluster) => {
  const [kept, lost] = logDirs(cluster);
  await cluster.tool("topics --create --topic spread --replica-assignment 3,3,3,3");
  await cluster.produce("spread", [0, 1, 2, 3].map((partition) => ({ partition, value: "abc" })));
  const partitionsIn = async (dir) => (await readdir(dir)).flatMap((name) => /^spread-(\d)$/.exec(name)?.[1] ?? []).sort();
  const [offline, online] = [await partitionsIn(lost), await partitionsIn(kept)];
  assert.ok(offline.length > 0 && online.length > 0);
  await rename(lost, `${lost}-removed`);
  // The broker notices when it creates a log there.
  await cluster.tool("topics --create --topic later --replica-assignment 3,3,3,3");
  await tab.go("brokers/3?search=spread");
  await tab.page.getByRole("alert").getByText("A log directory of broker 3 is offline").waitFor();
  await tab.page.getByRole("row", { name: lost }).getByText("Offline").waitFor();
  await tab.seeRows("Replicas", ["Partition", "State", "Log directory"], [
    ...offline.map((partition) => [partition, "OfflineNo leader", "–"]),
    ...online.map((partition) => [partition, "Leader", kept]),
  ]);
});

test("a broker that is down keeps its page, and stalls a reassignment to it", async (tab, cluster) => {
  await reassign(cluster, "--execute --throttle 1", { topic: "stalled", replicas: [1, 2] });
  cluster.kill(2);
  await tab.go("brokers/2/reassignments");
  await tab.seeRows("Reassignments", ["Topic", "Replicas", "Progress"], [["stalled", "1 → 1, 2", "Broker 2 is down"]]);
  await tab.click("link", "Replicas");
  await tab.see("The controller has fenced it");
  await tab.see("reports its log directories only while it is up");
  await tab.seeRows("Replicas", REPLICA, [["orders", "0", "Offline"], ["orders", "1", "Offline"], ["stalled", "0", "Offline"]]);
  await tab.seeFigure("Offline", "3");
  await tab.click("link", "Configs");
  await tab.page.getByRole("row", { name: "log.retention.ms" }).getByText("Dynamic, all brokers").waitFor();
});
