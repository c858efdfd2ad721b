// Takes screenshots of the console on a cluster with a made-up workload.
//
//   node tests/console/screenshots.js           rewrites the pictures of the manual, in docs/images; needs pngquant
//   node tests/console/screenshots.js FOLDER    every page: empty, busy and broken; light, dark and narrow

import { execFileSync } from "node:child_process";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Tab, eventually, launch } from "./support/browser.js";
import { Cluster, ROOT } from "./support/cluster.js";
import { formatWithMutualTls } from "./support/mutual-tls.js";
import { Registry } from "./support/registry.js";

const LISTS = ["overview", "brokers", "cores", "slow-requests", "clients", "topics", "groups", "transactions", "access"];
const RECORD = "topics/orders?from=oldest&partition=0&field=customer.city%3DOslo&open=0:3";
const DETAILS = [
  RECORD, "topics/orders/partitions", "topics/orders/groups", "topics/orders/configs", "topics/__consumer_offsets?from=oldest&open=0:0",
  "topics/dlq.orders?from=time&time=0&open=0:1", "groups/billing", "groups/billing/members", "groups/billing/rebalances", "groups/workers/deliveries",
  "groups/workers/configs", "brokers/1", "brokers/1/configs", "brokers/2/load", "brokers/2/links", "overview?node=2", "overview?period=1h", "cores?node=3", "access?tab=quotas",
  "manual/console.md",
];
/** An address, and the buttons on it that open a dialog. */
const DIALOGS = [
  ["topics", "Create topic"], [RECORD, "Produce record", "Produce again", "Change replication", "Empty"],
  ["topics/dlq.orders", "Move dead letters back"], ["groups/archive", "Delete", "Reset offsets"],
];
const BALANCER = ["interval.ms=1000", "disk.percent.max=100"].map((setting) => `corelog.balancer.${setting}`);
const PLOT_MS = 35_000;

const reviewFolder = process.argv[2];
const registry = await Registry.start();
const settings = [
  // A busy machine must not fill the manual's pictures with slow requests.
  registry.setting, "corelog.shards=2", ...(reviewFolder ? [] : ["corelog.slow.request.ms=5000"]),
  ...["offsets.topic", "transaction.state.log", "share.coordinator.state.topic"].map((topic) => `${topic}.num.partitions=1`),
];
const browser = await launch();
let isBusy = true;
try {
  await withCluster({ overrides: (cluster) => [...cluster.peerSettings(), ...settings] }, reviewFolder ? review : manual);
  await withCluster({ overrides: (cluster) => [...cluster.peerSettings(), ...BALANCER] }, reviewFolder ? reviewBalancer : manualBalancer);
  if (!reviewFolder) {
    await withCluster({ overrides: (cluster) => cluster.peerSettings() }, manualSlowRequests);
  } else {
    await withCluster({ isSecure: true }, reviewAccess);
    await withCluster({ isSecure: true, format: formatWithMutualTls }, reviewCertificate);
  }
} finally {
  registry.stop();
  await browser.close();
}

async function withCluster(options, visit) {
  const cluster = await Cluster.start(options);
  try {
    const tab = await Tab.open(browser, cluster.url(), { timezoneId: "UTC" });
    await visit(tab, cluster);
    await tab.finish();
  } finally {
    isBusy = false;
    await cluster.stop();
  }
}

async function manual(tab, cluster) {
  await startWorkload(cluster);
  await show(tab, "overview", PLOT_MS);
  await take(tab.page, "overview");
  await show(tab, RECORD, 6000);
  await take(tab.page, "records");
  await tab.page.emulateMedia({ colorScheme: "dark" });
  await show(tab, "groups/billing", PLOT_MS);
  await take(tab.page, "group");
  await tab.page.emulateMedia({ colorScheme: "light" });
  await startOutage(tab, cluster);
  await sleep(PLOT_MS / 2);
  await take(tab.page, "outage");
}

/** Broker 1 has all replicas of a topic, and the throttle keeps their moves in flight. */
async function manualBalancer(tab, cluster) {
  await cluster.tool("topics --create --topic clicks --replica-assignment 1,1,1,1,1,1,1,1,1");
  await cluster.tool("producer-perf-test --topic clicks --num-records 60000 --record-size 2000 --throughput -1");
  await cluster.tool("configs --alter --broker-defaults --add-config corelog.balancer.enable=true,corelog.balancer.throttle.bytes.per.second=2000000");
  await show(tab, "overview");
  await tab.page.getByRole("table", { name: "Recent moves" }).waitFor();
  await tab.see(/MB of/);
  await take(tab.page.getByRole("region", { name: "Balancer" }), "balancer");
}

/** Broker 3, a follower of both topics, pauses now and then. */
async function manualSlowRequests(tab, cluster) {
  for (const [topic, replicas, client] of [["orders", "1:2:3", "checkout"], ["payments", "2:1:3", "billing"]]) {
    await cluster.tool(`topics --create --topic ${topic} --replica-assignment ${replicas}`);
    cluster.background(`producer-perf-test --topic ${topic} --num-records 100000 --record-size 500 --throughput 5 --command-property client.id=${client}`);
    await cluster.tool(`console-consumer --topic ${topic} --partition 0 --offset earliest --max-messages 1`);
  }
  for (const pauseMs of [450, 900, 650]) {
    await sleep(2000);
    cluster.signal(3, "SIGSTOP");
    await sleep(pauseMs);
    cluster.signal(3, "SIGCONT");
  }
  await tab.page.setViewportSize({ width: 1280, height: 600 });
  await show(tab, "slow-requests");
  await eventually(async () => {
    const causes = await tab.rows("Causes", ["Cause"]);
    if (causes.filter(([cause]) => cause === "follower").length < 2) throw new Error(`not both leaders wait for a follower: ${causes}`);
  });
  await take(tab.page, "slow-requests");
}

/** Saves a page or a part of it for the manual. A palette makes the file a third of its size. */
async function take(area, name) {
  const input = await area.screenshot();
  await writeFile(join(ROOT, `docs/images/console-${name}.png`), execFileSync("pngquant", ["--nofs", "--strip", "--speed", "1", "-"], { input }));
}

async function review(tab, cluster) {
  await saveAll(tab, "empty", [...LISTS, "brokers/1"]);
  await startWorkload(cluster);
  await startQueue(cluster);
  await saveAll(tab, "empty", ["topics/customers", "groups/archive/members", "groups/archive/rebalances"]);
  await saveAll(tab, "busy", [...DETAILS, ...LISTS]);
  await saveDialogs(tab, DIALOGS);
  await tab.page.setViewportSize({ width: 390, height: 800 });
  await saveAll(tab, "narrow", [...LISTS, RECORD, "groups/billing", "groups/workers/deliveries", "brokers/1"]);
  await tab.page.setViewportSize({ width: 1280, height: 800 });
  await tab.page.emulateMedia({ colorScheme: "dark" });
  await saveAll(tab, "dark", ["overview", "cores", RECORD, "groups"]);
  await tab.page.emulateMedia({ colorScheme: "light" });
  isBusy = false;
  await reviewFailures(tab, cluster);
}

async function reviewFailures(tab, cluster) {
  // A truncated record, and one with an unknown schema id.
  await cluster.produce("customers", [1, 99].map((id) => ({ partition: 0, key: `id-${id}`, value: Buffer.from([0, 0, 0, 0, id, 8]) })));
  await saveAll(tab, "broken", ["topics/customers?open=0:1", "topics/customers?field=name"]);
  await startOutage(tab, cluster);
  const plan = join(cluster.dir, "plan.json");
  await writeFile(plan, JSON.stringify({ version: 1, partitions: [{ topic: "scratch", partition: 2, replicas: [1] }] }));
  await cluster.tool("reassign-partitions --execute --reassignment-json-file", plan);
  await saveAll(tab, "broken", [
    ...LISTS, "brokers/3", "brokers/3/load", "brokers/3/configs", "brokers/9", "cores?node=3", "topics/scratch", "topics/scratch/partitions",
    "topics/missing", "groups/billing", "groups/billing/rebalances",
  ]);
  await show(tab, "overview");
  cluster.kill(1);
  await tab.see("does not respond");
  await save(tab, "broken node");
}

async function reviewBalancer(tab, cluster) {
  await cluster.tool("configs --alter --broker-defaults --add-config corelog.balancer.enable=true");
  await cluster.tool("topics --create --topic skewed --replica-assignment 1,1,1");
  await show(tab, "overview");
  await tab.page.getByRole("table", { name: "Recent moves" }).waitFor();
  await save(tab, "busy balancer");
}

async function reviewAccess(tab, cluster) {
  await cluster.createTopic("orders");
  await cluster.tool("configs --alter --user alice --add-config SCRAM-SHA-512=[password=secret]");
  await cluster.tool("acls --add --allow-principal User:alice --consumer --topic orders --group billing --resource-pattern-type prefixed");
  tab.expectFailureOf("");
  await tab.go("access");
  await tab.signIn("admin", "wrong");
  await tab.page.getByRole("alert").waitFor();
  await save(tab, "secured sign-in");
  await tab.signIn("admin", cluster.adminPassword);
  await tab.see("User:alice");
  await saveAll(tab, "secured", ["overview", "access", "access?tab=users"]);
  await saveDialogs(tab, [["access", "Add ACL"], ["access?tab=users", "Add user"], ["access?tab=quotas", "Add quota"]]);
  await tab.click("button", "Sign out");
  await tab.signIn("alice", "secret");
  await tab.see("Sign out");
  await saveAll(tab, "restricted", [...LISTS, "brokers/1", "topics/orders"]);
}

async function reviewCertificate(tab) {
  await tab.go("");
  await tab.field("Client certificate").waitFor();
  await save(tab, "secured certificate");
}

async function show(tab, address, waitMs = 0) {
  await tab.go(address);
  await tab.settled();
  await sleep(waitMs);
}

function save(tab, name) {
  return tab.page.screenshot({ path: join(reviewFolder, `${name.replace(/\W+/g, "-")}.png`), fullPage: !/dialog|configs/.test(name) });
}

async function saveAll(tab, state, addresses) {
  for (const address of addresses) {
    await show(tab, address);
    await save(tab, `${state} ${address}`);
  }
}

async function saveDialogs(tab, dialogs) {
  for (const [address, ...buttons] of dialogs) {
    await show(tab, address);
    for (const button of buttons) {
      await tab.click("button", button);
      if (button === "Reset offsets") await tab.submit("Preview").then(() => tab.see("to confirm"));
      await tab.settled();
      await save(tab, `dialog ${button}`);
      await tab.page.keyboard.press("Escape");
    }
  }
}

async function startOutage(tab, cluster) {
  tab.expectFailureOf("");
  await show(tab, "overview");
  cluster.kill(3);
  await tab.see("Fenced");
}

/** A share group with a released record, and dead letters, of which one has lost its original. */
async function startQueue(cluster) {
  await cluster.createTopic("dlq.orders");
  await cluster.produce("dlq.orders", ["0", "1", "999999"].map((offset) => ({
    value: null,
    headers: { "__dlq.errors.topic": "orders", "__dlq.errors.partition": "0", "__dlq.errors.offset": offset },
  })));
  await cluster.tool("configs --alter --group workers --add-config share.auto.offset.reset=earliest");
  await cluster.tool("console-share-consumer --topic orders --group workers --max-messages 1 --release");
}

/** Registers an Avro schema, and returns a function that encodes the next order with it. */
function avroOrders() {
  const record = (name, fields) => ({ type: "record", name, fields: Object.entries(fields).map(([name, type]) => ({ name, type })) });
  const customer = record("shop.Customer", { id: "long", city: "string" });
  const schema = record("shop.Order", { id: "long", status: "string", customer, total_cents: "long", currency: "string" });
  const prefix = [0, 0, 0, 0, registry.register("orders-value", { schema: JSON.stringify(schema) })];
  const varint = (number) => (number < 128 ? [number] : [(number & 127) | 128, ...varint(number >> 7)]);
  const encode = (value) => (typeof value === "number" ? varint(2 * value) : [...encode(value.length), ...Buffer.from(value)]);
  let id = 48_209;
  return () => {
    const fields = [++id, ["paid", "placed", "shipped", "paid"][id % 4], (id * 71) % 900, ["Oslo", "Porto", "Lyon"][id % 3], (id * 937) % 9000, "EUR"];
    return { key: `order-${id}`, value: Buffer.from([...prefix, ...fields.flatMap(encode)]), headers: { source: "checkout" } };
  };
}

async function startWorkload(cluster) {
  await cluster.createTopic("orders", 6, "--config", "min.insync.replicas=2");
  await cluster.createTopic("clicks", 12, "--config", "retention.ms=86400000");
  await cluster.createTopic("customers", 3, "--config", "cleanup.policy=compact");
  await cluster.createTopic("payments", 3);
  await cluster.tool("topics --create --topic scratch --replica-assignment 1,2,3");
  await cluster.tool("configs --alter --client importer --add-config producer_byte_rate=5000000");
  const order = avroOrders();
  await cluster.produce("orders", Array.from({ length: 30 }, () => ({ ...order(), partition: 0 })));
  await cluster.produce("orders", Array.from({ length: 300 }, order));
  await cluster.commit(["archive"], "orders", 10);
  for (const client of ["billing-1", "billing-2"]) {
    cluster.background(`console-consumer --topic orders --group billing --command-property client.id=${client} --command-property auto.commit.interval.ms=7000`);
  }
  cluster.background("console-consumer --topic clicks --group analytics --command-property group.protocol=consumer");
  cluster.background(`producer-perf-test --topic clicks --num-records 10000000 --record-size 2000 --throughput ${reviewFolder ? 2 : 200} --command-property linger.ms=40`);
  const transaction = await (await cluster.producer({ transactionalId: "settlement-4", transactionTimeout: 900_000, idempotent: true })).transaction();
  await transaction.send({ topic: "payments", messages: [{ value: "pending" }] });
  const produceOrders = async () => {
    for (let step = 0; isBusy; step++, await sleep(reviewFolder ? 1000 : 200)) {
      await cluster.produce("orders", Array.from({ length: Math.round(40 + 30 * Math.sin(step / 15)) }, order));
    }
  };
  produceOrders().catch((error) => isBusy && console.error(error));
}
