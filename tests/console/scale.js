// Opens every page on a cluster with 10,000 partitions and 1,000 groups, and prints the time until all its parts are shown.
// It fails on an error, not on a time.

import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { Tab, eventually, launch } from "./support/browser.js";
import { Cluster } from "./support/cluster.js";

const PAGES = [
  "overview", "cores", "slow-requests", "clients", "topics", "topics?sort=size", "topics/wide", "topics/wide/partitions", "topics/wide/configs", "topics/topic-0/groups",
  "groups", "groups?sort=lag", "groups/wide-reader", "groups/wide-reader/rebalances", "groups/wide-queue", "groups/wide-queue/deliveries",
  "groups/wide-queue/configs", "transactions", "access", "brokers", "brokers/2", "brokers/2?sort=size", "brokers/2/load", "brokers/2/reassignments",
  "brokers/2/configs", "overview?node=2", "cores?node=2", "topics/__consumer_offsets",
];
/** The node's cache has expired after this, so each page is loaded from the cluster. */
const CACHE_MS = 5000;

const cluster = await Cluster.start({ overrides: (own) => own.peerSettings() });
const browser = await launch();
try {
  await fill();
  const tab = await Tab.open(browser, cluster.url());
  await tab.go("manual/console.md");
  await tab.settled();
  console.log("From opening the address until the page is complete, and the slowest response in that:");
  for (const address of PAGES) {
    const times = await measure(tab, address);
    console.log(address.padEnd(30), ...times.map((ms) => `${ms.toFixed(0)} ms`.padStart(9)));
  }
  await tab.finish();
} finally {
  await Promise.all([browser.close(), cluster.stop()]);
}

async function measure(tab, address) {
  await tab.page.goto("about:blank");
  await sleep(CACHE_MS);
  await tab.go(address);
  await tab.settled();
  const times = await tab.page.evaluate(() => {
    const requests = performance.getEntriesByType("resource").filter(({ name }) => name.includes("/api/"));
    return [performance.now(), Math.max(...requests.map(({ duration }) => duration))];
  });
  assert.equal(await tab.page.getByText("Unavailable.").count(), 0, address);
  return times;
}

/** 900 topics of 10 partitions and one of 1,000; 999 groups on one small topic each; a group and a share group on the wide one. */
async function fill() {
  const admin = cluster.kafka.admin();
  const topics = Array.from({ length: 900 }, (_, index) => ({ topic: `topic-${index}`, numPartitions: 10, replicationFactor: 1 }));
  for (let at = 0; at < topics.length; at += 100) await admin.createTopics({ topics: topics.slice(at, at + 100), timeout: 60_000, waitForLeaders: false });
  await admin.disconnect();
  await cluster.tool("topics --create --topic wide --partitions 1000 --replication-factor 1");
  await cluster.tool("producer-perf-test --topic wide --num-records 20000 --record-size 100 --throughput -1 --key-distribution range --record-key-range 20000");
  for (let index = 0; index < 9; index++) {
    await cluster.commit(Array.from({ length: 111 }, (_, number) => `group-${index}-${number}`), `topic-${index}`, 0);
  }
  await cluster.commit(["wide-reader"], "wide", 0);
  await eventually(async () => assert.equal((await cluster.tool("consumer-groups --list")).trim().split("\n").length, 1000));
  await cluster.tool("configs --alter --group wide-queue --add-config share.auto.offset.reset=earliest");
  await cluster.tool("console-share-consumer --topic wide --group wide-queue --max-messages 1 --release");
}
