// Takes screenshots of the console on a cluster with a made-up workload.
//
//   node tests/console/screenshots.js           rewrites the pictures of the manual, in docs/images
//   node tests/console/screenshots.js FOLDER    every page: empty, busy and broken; light, dark and narrow

import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Tab, launch } from "./support/browser.js";
import { Cluster, ROOT } from "./support/cluster.js";

const LISTS = ["overview", "brokers", "cores", "topics", "groups", "transactions", "access"];
const DETAILS = [
  "topics/orders?from=oldest&partition=0&open=0:1", "topics/orders/partitions", "topics/orders/configs", "groups/billing", "groups/billing/members",
  "groups/billing/rebalances", "brokers/1", "brokers/1/configs", "manual/recovery.md", "brokers/2/load", "overview?node=2", "cores?node=3",
  "topics/orders?field=status%3DPAID&ignoreCase=true", "topics/__consumer_offsets",
];
const PLOT_MS = 35_000;

const reviewFolder = process.argv[2];
const cluster = await Cluster.start({ overrides: (own) => [...own.peerSettings(), "corelog.shards=4", "offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1"] });
const browser = await launch();
let isBusy = true;
try {
  const tab = await Tab.open(browser, cluster.url(), { timezoneId: "UTC" });
  await (reviewFolder ? review(tab) : manual(tab));
  await tab.finish();
  if (reviewFolder) await reviewSignIn();
} finally {
  isBusy = false;
  await Promise.all([browser.close(), cluster.stop()]);
}

async function manual(tab) {
  const save = (name) => tab.page.screenshot({ path: join(ROOT, `docs/images/console-${name}.png`) });
  await startWorkload();
  await show(tab, "overview", PLOT_MS);
  await save("overview");
  await show(tab, DETAILS[0], 6000);
  await save("records");
  await tab.page.emulateMedia({ colorScheme: "dark" });
  await show(tab, "groups/billing", PLOT_MS);
  await save("group");
}

async function review(tab) {
  const save = (name) => tab.page.screenshot({ path: join(reviewFolder, `${name.replace(/\W+/g, "-")}.png`), fullPage: !name.includes("dialog") });
  const saveAll = async (state, addresses) => {
    for (const address of addresses) {
      await show(tab, address);
      await save(`${state} ${address}`);
    }
  };
  await saveAll("empty", LISTS);
  await startWorkload();
  await show(tab, "overview", PLOT_MS / 2);
  await show(tab, "groups/billing", PLOT_MS / 2);
  await saveAll("busy", [...LISTS, ...DETAILS]);
  for (const [address, button, step] of [["topics", "Create topic"], ["topics/orders", "Produce record"], ["groups/archive", "Reset offsets", "Preview"]]) {
    await show(tab, address);
    await tab.click("button", button);
    if (step) await tab.submit(step).then(() => tab.see("to confirm"));
    await save(`dialog ${button}`);
  }
  await cluster.createTopic("dlq.orders");
  await cluster.produce("dlq.orders", ["0", "1", "999999"].map((offset) => ({
    value: null,
    headers: { "__dlq.errors.topic": "orders", "__dlq.errors.partition": "0", "__dlq.errors.offset": offset },
  })));
  for (const [address, button] of [[DETAILS[0], "Produce again"], ["topics/dlq.orders", "Move dead letters back"]]) {
    await show(tab, address);
    await tab.click("button", button);
    await tab.settled();
    await save(`dialog ${button}`);
  }
  await cluster.tool("configs --alter --group workers --add-config share.auto.offset.reset=earliest");
  await cluster.tool("console-share-consumer --topic orders --group workers --max-messages 1 --release");
  await saveAll("busy", ["groups/workers/deliveries", "groups/workers/configs"]);
  await tab.page.setViewportSize({ width: 390, height: 800 });
  await saveAll("narrow", [...LISTS, DETAILS[0], "groups/billing"]);
  await tab.page.setViewportSize({ width: 1280, height: 800 });
  await tab.page.emulateMedia({ colorScheme: "dark" });
  await saveAll("dark", ["overview", "cores", DETAILS[0], "groups"]);

  isBusy = false;
  tab.expectFailureOf("");
  cluster.kill(3);
  await show(tab, "overview");
  await tab.see("Fenced");
  await tab.page.emulateMedia({ colorScheme: "light" });
  await saveAll("broken", [...LISTS, "brokers/3", "topics/scratch", "topics/scratch/partitions", "groups/billing", "topics/missing"]);
  await show(tab, "overview");
  cluster.kill(1);
  await tab.see("does not respond");
  await save("broken node");
}

async function reviewSignIn() {
  const secured = await Cluster.start({ isSecure: true });
  try {
    await secured.tool("configs --alter --user alice --add-config SCRAM-SHA-512=[password=secret]");
    await secured.tool("acls --add --allow-principal User:alice --consumer --topic orders --group billing --resource-pattern-type prefixed");
    const tab = await Tab.open(browser, secured.url());
    const save = (name) => tab.page.screenshot({ path: join(reviewFolder, `secured-${name}.png`) });
    tab.expectFailureOf("");
    await tab.go("access");
    await tab.signIn("admin", "wrong");
    await tab.page.getByRole("alert").waitFor();
    await save("sign-in");
    await tab.signIn("admin", secured.adminPassword);
    await tab.see("User:alice");
    await save("acls");
    await show(tab, "access?tab=users");
    await save("users");
    for (const [list, button] of [["acls", "Add ACL"], ["users", "Add user"], ["quotas", "Add quota"]]) {
      await show(tab, `access?tab=${list}`);
      await tab.click("button", button);
      await save(`add-${list}`);
      await tab.submit("Cancel");
    }
    await tab.click("button", "Sign out");
    await tab.signIn("alice", "secret");
    await tab.see("Sign out");
    await show(tab, "");
    await save("restricted");
    await show(tab, "overview");
    await save("denied");
    await tab.finish();
  } finally {
    await secured.stop();
  }
}

async function show(tab, address, waitMs = 0) {
  await tab.go(address);
  await tab.settled();
  await sleep(waitMs);
}

async function startWorkload() {
  await cluster.createTopic("orders", 6, "--config", "min.insync.replicas=2");
  await cluster.createTopic("clicks", 12, "--config", "retention.ms=86400000");
  await cluster.createTopic("customers", 3, "--config", "cleanup.policy=compact");
  await cluster.createTopic("payments", 3);
  await cluster.tool("topics --create --topic scratch --replica-assignment 1,2,3");
  await cluster.tool("configs --alter --client importer --add-config producer_byte_rate=5000000");
  let id = 48_210;
  const order = () => ({
    key: `order-${++id}`,
    value: JSON.stringify({ id, status: ["placed", "paid", "shipped"][id % 3], total: ((id * 37) % 9000) / 100, currency: "EUR", items: [{ sku: `A-${(id * 7) % 900}`, quantity: 1 + (id % 3) }] }),
    headers: { "content-type": "application/json", source: "checkout" },
  });
  await cluster.produce("orders", Array.from({ length: 300 }, order));
  await cluster.commit(["archive"], "orders", 10);
  for (const client of ["billing-1", "billing-2"]) {
    cluster.background(`console-consumer --topic orders --group billing --command-property client.id=${client} --command-property auto.commit.interval.ms=7000`);
  }
  cluster.background("console-consumer --topic clicks --group analytics --command-property group.protocol=consumer");
  cluster.background("producer-perf-test --topic clicks --num-records 10000000 --record-size 2000 --throughput 200 --command-property linger.ms=40");
  const transaction = await (await cluster.producer({ transactionalId: "settlement-4", transactionTimeout: 900_000, idempotent: true })).transaction();
  await transaction.send({ topic: "payments", messages: [{ value: "pending" }] });
  const produceOrders = async () => {
    for (let step = 0; isBusy; step++, await sleep(200)) {
      await cluster.produce("orders", Array.from({ length: Math.round(40 + 30 * Math.sin(step / 15)) }, order));
    }
  };
  produceOrders().catch((error) => isBusy && console.error(error));
}
