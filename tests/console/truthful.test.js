// What the page says when its data is partial or out of date, and which topic its actions reach.

import assert from "node:assert/strict";
import kafkajs from "kafkajs";
import { eventually } from "./support/browser.js";
import { clickInRow, closed, confirm } from "./support/changes.js";
import { produceWithoutCoordinator } from "./support/requests.js";
import { suite } from "./support/suite.js";

const SETTINGS = [
  "corelog.shards=1", "log.retention.hours=1000000", "offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1",
  "transaction.partition.verification.enable=false",
];
const LONG = "a-name-that-is-as-long-as-generated-names-are-0123456789-0123456789-01234567";

const test = suite({ overrides: SETTINGS }, async (cluster) => {
  await Promise.all([
    ...["keys", "made", "rows", "emptied", "letters", "target", "strays", "replayed", LONG].map((topic) => cluster.createTopic(topic)),
    cluster.createTopic("compacted", 1, "--config", "cleanup.policy=compact", "--config", "retention.ms=5000", "--config", "segment.bytes=2000000"),
    cluster.createTopic("skewed", 2),
  ]);
});

const api = async (cluster, route) => (await fetch(`${cluster.url()}api/${route}`)).json();
const text = (data) => ({ encoding: "utf8", data });
const absent = async (tab, pattern) => assert.equal(await tab.page.getByText(pattern).count(), 0, String(pattern));

/** Makes the page poll now, as it does when its tab is shown again. */
function seePolled(tab, check) {
  return eventually(async () => {
    await tab.page.evaluate(() => document.dispatchEvent(new Event("visibilitychange")));
    await check();
  });
}

const seeSoon = (tab, pattern) => seePolled(tab, async () => assert.ok(await tab.page.getByText(pattern).count(), String(pattern)));

async function recreate(tab, cluster, topic, record) {
  await cluster.tool(`topics --delete --topic ${topic}`);
  await cluster.createTopic(topic);
  await eventually(async () => assert.equal(await tab.call("records/produce", { topic, ...record }), "ok"));
}

/** Keeps the page's view of a topic as it is now, until the returned function is called. */
async function freeze(tab, cluster, topic) {
  const json = await api(cluster, `topic?name=${topic}`);
  await tab.page.route(/api\/topic\?/, (route) => route.fulfill({ json }));
  return () => tab.page.unroute(/api\/topic\?/);
}

test("a search says that its order is not final, and puts a newer match first when it finds it", async (tab, cluster) => {
  const now = Date.now();
  await cluster.produce("skewed", Array.from({ length: 60 }, (_, at) => ({ partition: 1, value: `needle ${at}`, timestamp: now - 9000 + at })));
  await cluster.produce("skewed", [{ partition: 0, value: "needle newest", timestamp: now - 5000 }]);
  // More bytes than one response scans.
  const producer = await cluster.producer();
  const messages = [{ partition: 0, value: Buffer.alloc(15 << 20, "x") }];
  for (let batch = 0; batch < 10; batch++) await producer.send({ topic: "skewed", compression: kafkajs.CompressionTypes.GZIP, messages });
  await tab.go("topics/skewed?text=needle");
  await tab.see("Keep searching");
  assert.equal(await tab.page.getByText(/order is not final.*newer records/).count(), 1);
  await tab.seeRecords(["Value"], ["newest", ...[...Array(60).keys()].reverse()].map((name) => [`needle ${name}`]));
  await absent(tab, "order is not final");
});

test("a filter with a pasted space or an invisible character gets a hint", async (tab, cluster) => {
  await cluster.produce("keys", [{ key: "k1", value: '{"id":1}', headers: { trace: "t" } }]);
  for (const filter of ["key=k1%20", "text=%C2%A0k1", "header=trace%3D%20t", "field=id%3D1%E2%80%8B"]) {
    await tab.go(`topics/keys?${filter}`);
    await tab.see("starts or ends with a space");
    await tab.click("link", "Search without it");
    await tab.seeRecords(["Key"], [["k1"]]);
    await absent(tab, "starts or ends with a space");
  }
});

test("a produced record that is gone is not confused with another", async (tab, cluster) => {
  tab.expectFailureOf("");
  await tab.go("topics/made");
  await tab.click("button", "Produce record");
  await tab.field("Value").fill("mine");
  await tab.submit("Produce");
  await tab.see("Showing the record that you produced");
  const empty = async () => {
    assert.equal(await tab.call("topics/empty", { name: "made", confirm: "made" }), "ok");
    await cluster.produce("made", [{ value: "theirs" }]);
  };
  for (const replace of [empty, () => recreate(tab, cluster, "made", { value: text("theirs") })]) {
    await tab.click("link", "Transactions");
    await replace();
    await tab.page.goBack();
    await tab.see("The record that you produced is gone");
    await absent(tab, /theirs|Showing the record/);
  }
});

test("no action on an old row or in an old dialog reaches a new topic of the same name", async (tab, cluster) => {
  tab.expectFailureOf("");
  await cluster.produce("rows", [{ value: "old".repeat(6000), headers: { "__connect.errors.topic": "target" } }]);
  await tab.go("topics/rows?open=0:0");
  await tab.see("Download record");
  const thaw = await freeze(tab, cluster, "rows");
  await recreate(tab, cluster, "rows", { value: text("new"), headers: [{ name: "__connect.errors.topic", value: text("target") }] });
  const rejections = (scope) => scope.getByText("The topic was deleted and created again");
  for (const [index, button] of ["Download record", "Download value", "Load up to 1 MiB"].entries()) {
    await tab.click("button", button);
    await rejections(tab.page).nth(index).waitFor();
  }
  for (const [button, act] of [
    ["Move back", () => {}],
    ["Produce again", () => tab.submit("Produce")],
    ["Produce record", () => tab.submit("Produce")],
    ["Empty", () => confirm(tab, "rows", "Delete all records")],
    ["Delete", () => confirm(tab, "rows", "Delete")],
  ]) {
    await tab.click("button", button);
    await act();
    await rejections(tab.page.getByRole("dialog")).waitFor();
    await tab.submit(button === "Move back" ? "Close" : "Cancel");
  }
  await thaw();
  await seeSoon(tab, "1 record that the topic no longer has");
  await absent(tab, /Export|oldold/);
  await tab.click("button", "Load again");
  await tab.seeRecords(["Value"], [["new"]]);
});

test("a list drops the rows of a topic that is emptied elsewhere", async (tab, cluster) => {
  await cluster.produce("emptied", [{ value: "a" }, { value: "b" }]);
  await tab.go("topics/emptied");
  await tab.see("Export CSV");
  assert.equal(await tab.call("topics/empty", { name: "emptied", confirm: "emptied" }), "ok");
  await seeSoon(tab, "2 records that the topic no longer has");
  await absent(tab, "Export CSV");
});

test("dead letters in flight, in doubt or moved are not offered as unsent, also after a reload", async (tab, cluster) => {
  const open = () => tab.click("button", "Move dead letters back");
  await cluster.produce("letters", Array.from({ length: 120 }, (_, at) => ({ value: String(at), headers: { "__connect.errors.topic": "target" } })));
  await tab.go("topics");
  await tab.click("link", "letters");
  const { promise: held, resolve: hold } = Promise.withResolvers();
  await tab.page.route("**/records/move-back", hold, { times: 1 });
  await open();
  await confirm(tab, "target", "Move back");
  const route = await held;
  await tab.page.goBack();
  await closed(tab);
  await tab.page.goForward();
  await open();
  await tab.see("Produces 20 records");
  await tab.see("100 dead letters in doubt");
  await confirm(tab, "target", "Move back");
  await tab.see("Moved 20 records");
  tab.expectFailureOf("records/move-back");
  await route.abort();
  await tab.see("100 in doubt");

  await tab.page.reload();
  await open();
  await tab.see("In partition 0: offsets 0–99");
  await tab.see("already sent 20 of these");
  await absent(tab, /^Produces/);
  await tab.field(/Include those already sent/).check();
  await tab.see("Produces 20 records");
  assert.equal((await api(cluster, "records?topic=target&limit=500")).entries.length, 20);
});

test("the preview lists every dead letter, with the cause for each that its topic would reject", async (tab, cluster) => {
  const many = Object.fromEntries(Array.from({ length: 100 }, (_, at) => [`h${at}`, "x"]));
  const origin = (topic) => ({ "__connect.errors.topic": topic });
  await cluster.produce("strays", [
    { key: "k", headers: { trace: "x".repeat(20_000), ...origin("compacted") } },
    { key: "k", headers: { ...many, ...origin("compacted") } },
    { headers: origin("compacted") },
    { headers: origin("absent") },
  ].map((record) => ({ value: "v", ...record })));
  await tab.go("topics/strays?open=0:0");
  await tab.page.locator(".headers").getByText("compacted").waitFor();
  await tab.click("button", "Move dead letters back");
  for (const line of ["Produces 2 records", "offset 2: The record has no key", "offset 3: The topic absent does not exist"]) await tab.see(line);
});

test("removing an override shows the value that will apply", async (tab) => {
  for (const [name, value] of [["retention.ms", "3600000000000"], ["segment.bytes", "1073741824"], ["cleanup.policy", "delete"]]) {
    await tab.go(`topics/compacted/configs?search=${name}`);
    await tab.page.getByRole("row").filter({ has: tab.page.getByText(name, { exact: true }) }).getByRole("button").click();
    await tab.field(/Remove the override/).check();
    await tab.see(new RegExp(`^Afterwards:${value}`));
    await tab.submit("Cancel");
  }
});

test("long names shrink, so that no table hides a column", async (tab, cluster) => {
  await cluster.produce(LONG, [{ value: "v" }]);
  await cluster.commit([LONG], LONG, 0);
  await tab.go("transactions");
  // The lag gets a second badge.
  assert.equal(await tab.call("topics/empty", { name: LONG, confirm: LONG }), "ok");
  const acl = { principal: `User:CN=${LONG},OU=${LONG}`, host: "2001:db8:1234:5678:9abc:def0:1234:5678", resourceName: LONG };
  const rows = [{ ...acl, permission: "ALLOW", operation: "DESCRIBE_CONFIGS", resourceType: "TRANSACTIONAL_ID", patternType: "PREFIXED" }];
  const list = { rows, total: 1, error: null };
  await tab.page.route(/api\/access/, (route) => route.fulfill({ json: { acls: list, users: { ...list, rows: [] }, quotas: { ...list, rows: [] }, mechanisms: [] } }));
  const clipped = [];
  for (const [address, label] of [["groups", "Groups"], [`groups/${LONG}`, "Partitions"], ["topics", "Topics"], ["access", "ACLs"], ["overview", "Quorum"]]) {
    await tab.go(address);
    await tab.page.getByRole("table", { name: label, exact: true }).waitFor();
    const overflowing = (tables) => tables.filter((it) => it.offsetWidth > it.parentElement.clientWidth || it.rows[1].offsetHeight > 45).map((it) => it.ariaLabel);
    clipped.push(...(await tab.page.locator("table").evaluateAll(overflowing)));
  }
  assert.deepEqual(clipped, []);
});

test("a drained broker is called drained only while it leads nothing", async (tab, cluster) => {
  const row = (id) => tab.page.getByRole("table", { name: "Brokers" }).getByRole("row").nth(id);
  await tab.go("brokers");
  await clickInRow(tab, "Broker 2", "Drain");
  await confirm(tab, "2", "Drain");
  await seeSoon(tab, "Broker 2 leads nothing");
  await cluster.tool("topics --create --topic late --replica-assignment 2:1,2:3");
  await seeSoon(tab, "Still leads 2");
  await absent(tab, /^Drained$|leads nothing/);
  assert.deepEqual(await row(2).getByRole("button").allTextContents(), ["Drain", "Restore"]);
  assert.deepEqual((await tab.rows("Brokers", ["Leaders"]))[1], ["2"]);
});

test("only a transaction that its coordinator will not end is a problem, which names its partition", async (tab, cluster) => {
  const problems = tab.page.getByRole("region", { name: "Problems" });
  const transaction = await (await cluster.producer({ transactionalId: "replay", idempotent: true })).transaction();
  await transaction.send({ topic: "replayed", messages: [{ value: "old", timestamp: 1000 }] });
  const node = Number(/Leader: (\d)/.exec(await cluster.tool("topics --describe --topic replayed"))[1]);
  tab.url = cluster.url(node);
  await eventually(async () => assert.match(await (await fetch(`${tab.url}api/overview`)).text(), /hanging_transaction/));
  await Promise.all([tab.page.waitForResponse(/api\/transactions/), tab.go("overview")]);
  await tab.settled();
  assert.doesNotMatch(await problems.textContent(), /transaction/);

  await cluster.tool("topics --create --topic ledger --replica-assignment 1");
  await eventually(() => produceWithoutCoordinator(cluster, { topic: "ledger", producerId: "77777", message: { value: "debit", timestamp: 1000 } }));
  // A node keeps the result of its search for ten seconds.
  await tab.page.goto("about:blank");
  tab.url = cluster.url((node % 3) + 1);
  await eventually(async () => assert.match(await (await fetch(`${tab.url}api/topics`)).text(), /ledger/));
  await tab.go("overview");
  await seeSoon(tab, "cannot advance in ledger-0.");
  await tab.click("link", "Show the transactions");
  await tab.seeRows("Hanging transactions", ["Topic"], [["ledger"]]);
});

test("a broker that is down is not offered for a drain", async (tab, cluster) => {
  tab.expectFailureOf("");
  await tab.go("brokers");
  await clickInRow(tab, "Broker 3", "Drain");
  cluster.signal(3, "SIGTERM");
  await seeSoon(tab, "Broker 3 is not running");
  await absent(tab, "to confirm");
  await tab.submit("Close");
  assert.equal(await tab.page.getByRole("row").filter({ hasText: "Broker 3" }).getByRole("button").count(), 0);
});
