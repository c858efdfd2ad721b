// Daily work in the console, on a cluster without sign-in.

import assert from "node:assert/strict";
import { open, readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { eventually } from "./support/browser.js";
import { suite } from "./support/suite.js";

/** 12:00 in the browser's time zone. `orders` has one record a minute from then on, and keeps them for ever. */
const NOON = Date.parse("2020-02-03T12:00:00+05:30");
const SMALL_INTERNAL_TOPICS = ["offsets.topic", "transaction.state.log", "share.coordinator.state.topic"].map((topic) => `${topic}.num.partitions=1`);

const test = suite({ overrides: [...SMALL_INTERNAL_TOPICS, "corelog.console.peers=", "corelog.console.peers.secret="] }, async (cluster) => {
  await cluster.createTopic("orders", 3, "--config", "retention.ms=-1");
  const order = (_, index) => ({
    partition: index % 3,
    timestamp: String(NOON + index * 60_000),
    key: `order-${index}`,
    value: `{"id":${index},"account":12345678901234567890,"price":1.50}`,
    headers: { region: index === 41 ? "south" : "north" },
  });
  await cluster.produce("orders", Array.from({ length: 90 }, order));
});

test("a group's lag is found in the list and per partition", async (tab, cluster) => {
  await cluster.commit(["billing", "audit"], "orders", 30);
  await cluster.commit(["billing"], "orders:1", 12);
  await tab.go("");
  await tab.click("link", "Groups");
  await tab.seeRows("Groups", ["Group", "Lag"], [["audit", "0"], ["billing", "18"]]);
  await tab.page.getByRole("link", { name: "Lag" }).click();
  await tab.seeRows("Groups", ["Group"], [["billing"], ["audit"]]);
  await tab.page.getByRole("searchbox").fill("BILL");
  await tab.seeRows("Groups", ["Group"], [["billing"]]);
  await tab.click("link", "billing");
  await tab.seeRows("Partitions", ["Partition", "Committed offset", "Lag"], [["0", "30", "0"], ["1", "12", "18"], ["2", "30", "0"]]);
  await tab.click("link", "12");
  await eventually(async () => assert.deepEqual((await tab.rows("Records", ["Key"]))[0], ["order-37"]));
});

test("a record is found by time, and its link shows it again", async (tab) => {
  await tab.go("topics");
  await tab.click("link", "orders");
  await tab.field("Start at").selectOption("time");
  await tab.field("Local time").fill("2020-02-03T13:27:30");
  await tab.click("button", "Find");
  await tab.seeRecords(["Time", "Key"], [["2020-02-03 13:28:00.000", "order-88"], ["2020-02-03 13:29:00.000", "order-89"]]);
  await tab.click("button", "2020-02-03 13:29:00.000");
  await tab.click("link", "Link to this record");
  await tab.page.reload();
  const value = tab.page.getByRole("group", { name: "Value" });
  assert.equal(await value.textContent(), '{\n  "id": 89,\n  "account": 12345678901234567890,\n  "price": 1.50\n}');
  await tab.click("link", "Hex");
  await eventually(async () => assert.match(await value.textContent(), /^000000 {2}7b 22 69 64 22 3a 38 39/));
});

test("records are paged, and filtered by key, header and text", async (tab) => {
  await tab.go("topics/orders");
  await tab.page.getByRole("table").waitFor();
  assert.ok((await tab.rows("Records", ["Key"])).length <= 50);
  await tab.seeRecords(["Key"], Array.from({ length: 90 }, (_, index) => [`order-${89 - index}`]));
  for (const [label, text, key] of [["Key contains", "er-77", "order-77"], ["Header", "region=south", "order-41"], ["Anything contains", '"id":5,', "order-5"]]) {
    await tab.field(label).fill(text);
    await tab.page.keyboard.press("Enter");
    await tab.seeRecords(["Key"], [[key]]);
    assert.ok(await tab.field(label).evaluate((input) => input === document.activeElement), `${label} keeps the focus`);
    await tab.field(label).fill("");
  }
  await tab.page.goBack();
  await eventually(async () => assert.equal(await tab.field("Header").inputValue(), "region=south"));
});

test("a link to a deleted record says so", async (tab, cluster) => {
  await cluster.createTopic("trimmed");
  await cluster.produce("trimmed", [{ value: "gone" }, { value: "kept" }]);
  const offsets = join(cluster.dir, "offsets.json");
  await writeFile(offsets, JSON.stringify({ version: 1, partitions: [{ topic: "trimmed", partition: 0, offset: 1 }] }));
  await cluster.tool("delete-records --offset-json-file", offsets);
  await tab.go("topics/trimmed?from=offset&partition=0&offset=0&open=0:0");
  await tab.seeRecords(["Value"], [["kept"]]);
  await tab.see("no record to show at offset 0");
  await tab.go("topics/trimmed?from=offset&partition=0&offset=1&open=0:1");
  await tab.page.getByRole("group", { name: "Value" }).waitFor();
  assert.equal(await tab.page.getByText("no record to show").count(), 0);
});

test("a change in flight keeps its dialog open for its error", async (tab) => {
  tab.expectFailureOf("topics/create");
  await tab.go("topics");
  await tab.click("button", "Create topic");
  await tab.field("Name").fill("orders");
  let hold;
  const held = new Promise((resolve) => (hold = resolve));
  await tab.page.route("**/api/topics/create", hold);
  await tab.submit("Create");
  const route = await held;
  await eventually(async () => assert.ok(await tab.page.getByRole("button", { name: "Cancel" }).isDisabled()));
  await tab.page.keyboard.press("Escape");
  await route.continue();
  await tab.page.getByRole("dialog").getByText(/already exists/).waitFor();
});

// As when a tunnel is opened to another cluster while the page stays open.
test("a change is not sent to another cluster than the one that was shown", async (tab, cluster) => {
  await tab.go("topics/orders");
  await tab.click("button", "Delete");
  await tab.field(/to confirm/).fill("orders");
  const session = await (await fetch(`${tab.url}api/session`)).json();
  // One step, so that no poll sees the other cluster before the change does.
  await tab.page.evaluate((other) => {
    const send = globalThis.fetch;
    globalThis.fetch = async (url, options) => (url === "api/session" ? Response.json(other) : send(url, options));
    document.querySelector("dialog form").requestSubmit();
  }, { ...session, clusterId: "other" });
  await tab.page.getByRole("alert").getByText("The change was not made").waitFor();
  assert.match(await cluster.tool("topics --list"), /^orders$/m);
});

test("a topic is created, configured, written to, followed live and deleted", async (tab, cluster) => {
  tab.expectFailureOf("topics/create", "topic?name=returns", "records?topic=returns", "node/topics?topic=returns");
  await tab.go("topics");
  await tab.click("button", "Create topic");
  await tab.field("Name").fill("orders");
  await tab.submit("Create");
  await tab.see(/already exists/);
  await tab.field("Name").fill("returns");
  await tab.field("Partitions").fill("2");
  await tab.field("Replication factor").fill("3");
  await tab.field("Configs").fill("max.message.bytes=5000");
  await tab.submit("Create");
  await tab.seeFigure("Partitions", "2");

  await tab.go("topics/returns/configs?search=retention.ms");
  await tab.page.getByRole("row", { name: /^retention\.ms/ }).getByRole("button", { name: "Edit" }).click();
  await tab.field("Value").fill("7200000");
  await tab.field(/to confirm/).fill("returns");
  await tab.submit("Save");
  await eventually(async () => assert.deepEqual((await tab.rows("Configs", ["Name", "Source"]))[0], ["retention.ms", "This topic"]));
  await eventually(async () => assert.match(await cluster.tool("topics --describe --topic returns"), /ReplicationFactor: 3(?=.*max.message.bytes=5000)(?=.*retention.ms=7200000)/));

  await tab.click("button", "Produce record");
  await tab.field("Key").fill("first");
  await tab.field("Value").fill("from the console");
  await tab.submit("Produce");
  await tab.seeRecords(["Key", "Value"], [["first", "from the console"]]);

  await tab.go("topics/returns?from=live");
  await tab.see("Waiting for new records");
  await cluster.produce("returns", [{ key: "second", value: "from a client" }]);
  await tab.seeRecords(["Key", "Value"], [["second", "from a client"]]);

  await tab.click("button", "Delete");
  await tab.field(/to confirm/).fill("return");
  assert.ok(await tab.page.getByRole("dialog").getByRole("button", { name: "Delete" }).isDisabled());
  await tab.field(/to confirm/).fill("returns");
  await tab.submit("Delete");
  await tab.page.getByRole("heading", { name: "Topics" }).waitFor();
  await eventually(async () => assert.doesNotMatch(await cluster.tool("topics --list"), /returns/));
});

test("offsets are reset only after a preview and the typed name", async (tab, cluster) => {
  const committed = async () => [...(await cluster.tool("consumer-groups --describe --group shipping")).matchAll(/orders +\d +(\d+)/g)].map((match) => match[1]);
  await cluster.commit(["shipping"], "orders", 25);
  await tab.go("groups/shipping");
  await tab.click("button", "Reset offsets");
  await tab.submit("Preview");
  await tab.seeRows("Preview", ["Current", "New"], Array(3).fill(["25", "0"]));
  await tab.field(/to confirm/).fill("shipping");
  await tab.field("Reset to").selectOption("time");
  await tab.seeRows("Preview", ["New"], []);
  await tab.field("Local time").fill("2020-02-03T12:30");
  await tab.submit("Preview");
  await tab.seeRows("Preview", ["Current", "New", "Change"], Array(3).fill(["25", "10", "-15"]));
  assert.deepEqual(await committed(), ["25", "25", "25"]);
  assert.equal(await tab.field(/to confirm/).inputValue(), "");
  await tab.field(/to confirm/).fill("shipping");
  await tab.submit("Reset offsets");
  await tab.seeFigure("Lag", "60");
  assert.deepEqual(await committed(), ["10", "10", "10"]);
});

test("live groups show their type, members and rebalances", async (tab, cluster) => {
  const members = [
    cluster.background("console-consumer --topic orders --group live-classic --command-property client.id=packer"),
    cluster.background("console-consumer --topic orders --group live-consumer --command-property group.protocol=consumer"),
    cluster.background("console-share-consumer --topic orders --group live-share"),
  ];
  await tab.go("groups?search=live-");
  await tab.seeRows("Groups", ["Type", "State", "Members"], ["Classic", "Consumer", "Share"].map((type) => [type, "Stable", "1"]));
  const [[coordinator]] = await tab.rows("Groups", ["Coordinator"]);
  await tab.finish();
  tab.url = cluster.url(Number(coordinator));
  await tab.go("groups/live-classic/members");
  await tab.seeRows("Members", ["Client id", "Assignment"], [["packer", "orders0–2"]]);
  await tab.click("link", "Rebalances");
  await tab.see("Member joined");
  await tab.click("button", "Reset offsets");
  await tab.field("Topic").selectOption("orders");
  await tab.submit("Preview");
  await tab.page.getByRole("dialog").getByText(/member/).waitFor();
  assert.equal(await tab.field(/to confirm/).count(), 0);
  members.forEach((member) => member.kill("SIGKILL"));
});

test("an open transaction is listed, and its records are marked", async (tab, cluster) => {
  await cluster.createTopic("ledger");
  const transaction = await (await cluster.producer({ transactionalId: "transfer-7", transactionTimeout: 900_000, idempotent: true })).transaction();
  await transaction.send({ topic: "ledger", messages: [{ value: "debit" }] });
  await tab.go("transactions");
  await tab.seeRows("Open transactions", ["Transactional id", "State", "Partitions"], [["transfer-7", "Ongoing", "ledger0"]]);
  await tab.click("link", "ledger");
  await tab.see("An open transaction holds back 1 offset");
  await tab.field("Uncommitted").check();
  await tab.click("button", "Find");
  await tab.seeRecords(["Value"], [["Opendebit"]]);
  await transaction.abort();
  await eventually(async () => {
    await tab.click("button", "Find");
    await tab.settled();
    const lines = String(await tab.downloaded("Export JSON")).trimEnd().split("\n");
    assert.deepEqual(lines.map((line) => JSON.parse(line).transaction), ["abort_marker", "aborted"]);
  });
  assert.deepEqual(String(await tab.downloaded("Export CSV")).match(/\w+(?="\r\n)/g), ["transaction", "abort_marker", "aborted"]);
});

test("a corrupt batch shows in place, and a large record loads on request", async (tab, cluster) => {
  await cluster.tool("topics --create --topic damaged --replica-assignment 1");
  for (const value of ["before", "corrupt", `${"x".repeat(20_000)}end`]) await cluster.produce("damaged", [{ value }]);
  const segment = await open(join(cluster.dir, "node-1/data/damaged-0/00000000000000000000.log"), "r+");
  await segment.write("C", (await segment.readFile()).indexOf("corrupt"));
  await segment.close();
  await tab.go("topics/damaged?from=oldest&open=0:2");
  await tab.seeRecords(["Offset"], [["0"], ["2"]]);
  await tab.page.getByRole("alert").getByText("Partition 0, offsets 1 to 1").waitFor();
  await tab.click("button", "Load up to 1 MiB");
  await tab.page.getByRole("group", { name: "Value" }).getByText(/xend$/).waitFor();
});

test("markup, formulas and control characters stay text in the page and in CSV", async (tab, cluster) => {
  const markup = '<img src="x" onerror="alert(1)"><script>alert(2)</script>';
  const group = `${markup}/../?#%\u202e\u001b`;
  const shownGroup = `${markup}/../?#%\\u202e\\u001b`;
  await cluster.createTopic("hostile");
  await cluster.produce("hostile", [
    { key: markup, value: `{"a":${JSON.stringify(markup)}}`, headers: { [markup]: `${markup}\u0007` } },
    { key: "=1+1", value: '@SUM(A1);-2,"x"' },
    { key: "\t+1", value: "a\u0000b\u202ec\r\nd" },
    { key: null, value: Buffer.from([0xff, 0x3c, 0x00]) },
  ]);
  await cluster.commit([group], "hostile", 1);
  const injected = () => tab.page.locator("main img, main script").count();

  await tab.go("topics/hostile?from=oldest&open=0:0");
  await tab.seeRecords(["Key", "Value"], [
    [markup, `{"a":${JSON.stringify(markup)}}`],
    ["=1+1", '@SUM(A1);-2,"x"'],
    ["\\t+1", "a\\u0000b\\u202ec\\r\\nd"],
    ["null", "ff 3c 00"],
  ]);
  assert.equal(await tab.page.locator(".headers").textContent(), `${markup} ${markup}\\u0007`);
  assert.equal(await injected(), 0);

  const [download] = await Promise.all([tab.page.waitForEvent("download"), tab.click("button", "Export CSV")]);
  const lines = (await readFile(await download.path(), "utf8")).split("\r\n").map((line) => line.replace(/^("[^"]*",){3}/, ""));
  assert.deepEqual(lines.slice(2), [
    '"\\u003d1+1","utf8","\\u0040SUM(A1);\\u002d2,""x""","utf8","[]","false",""',
    '"\\u0009\\u002b1","utf8","a\\u0000b\\u202ec\\u000d\\u000ad","utf8","[]","false",""',
    '"","null","/zwA","base64","[]","false",""',
    "",
  ]);

  await tab.click("link", "Partitions");
  await tab.page.getByRole("navigation", { name: "Topic" }).getByRole("link", { name: "Groups" }).click();
  await tab.seeRows("Groups", ["Group", "Lag"], [[shownGroup, "3"]]);
  await tab.page.getByRole("table").getByRole("link", { name: /img/ }).click();
  await tab.seeFigure("Lag", "3");
  assert.equal(await tab.page.getByRole("heading", { level: 1 }).textContent(), shownGroup);
  assert.equal(await tab.page.title(), `${shownGroup} · Groups · Corelog`);
  await tab.click("button", "Reset offsets");
  await tab.submit("Preview");
  await tab.field(/to confirm/).fill(shownGroup);
  assert.equal(await injected(), 0);
  await tab.submit("Reset offsets");
  await tab.seeFigure("Lag", "4");
});

test("a dialog is worked by keyboard, and returns the focus", async (tab) => {
  const focused = () => tab.page.evaluate(() => (document.activeElement.labels?.[0] ?? document.activeElement).textContent);
  await tab.go("topics");
  await tab.page.getByRole("table").waitFor();
  for (const key of ["Tab", "Enter", "Tab"]) await tab.page.keyboard.press(key);
  assert.equal(await focused(), "Create topic");
  await tab.page.keyboard.press("Enter");
  await eventually(async () => assert.equal(await focused(), "Name"));
  await tab.page.keyboard.press("Escape");
  await eventually(async () => assert.equal(await focused(), "Create topic"));
});

test("no page is wider than a narrow screen", async (tab) => {
  await tab.page.setViewportSize({ width: 360, height: 700 });
  for (const address of ["overview", "cores", "slow-requests", "clients", "topics", "topics/orders?open=2:29", "topics/orders/configs", "groups", "transactions", "access", "manual/recovery.md"]) {
    await tab.go(address);
    await tab.settled();
    assert.equal(await tab.page.evaluate(() => document.documentElement.scrollWidth), 360, address);
  }
});

test("a failed request shows in place, and the page recovers", async (tab) => {
  tab.expectFailureOf("node/overview", "topic?name=missing", "node/topics?topic=missing");
  await tab.page.route("**/api/node/overview*", (route) => route.abort());
  await tab.go("overview");
  await tab.page.getByRole("region", { name: "This node" }).getByText("does not respond").waitFor();
  await tab.seeFigure("Brokers up", "3 of 3");
  await tab.page.unroute("**/api/node/overview*");
  await tab.page.getByRole("region", { name: "Produce latency" }).getByText("p99.9").waitFor();
  await tab.go("topics/missing");
  await tab.see("Not found.");
});

test("without peers, a node serves none and the pages say what is missing", async (tab) => {
  assert.equal((await fetch(new URL("/peer/figures", tab.url), { method: "POST" })).status, 404);
  await tab.go("overview");
  await tab.see("no plots from nodes 2, 3, which corelog.console.peers does not list");
  await tab.go("cores");
  await tab.click("link", "Node 2");
  await tab.see("no figures from node 2,");
});

test("the cores page puts a hot partition first", async (tab, cluster) => {
  await cluster.createTopic("hot");
  await tab.go("cores");
  await eventually(async () => {
    await cluster.produce("hot", [{ value: "x".repeat(50_000) }]);
    assert.deepEqual((await tab.rows("Hottest partitions", ["Topic", "Partition"]))[0], ["hot", "0"]);
  });
});

test("a broker is drained and restored", async (tab, cluster) => {
  await cluster.tool("topics --create --topic drained --replica-assignment 2:1:3");
  const row = tab.page.getByRole("table", { name: "Brokers" }).getByRole("row").nth(2);
  const leader = async () => /Leader: (\d)/.exec(await cluster.tool("topics --describe --topic drained"))[1];
  await tab.go("overview");
  await row.getByRole("button", { name: "Drain" }).click();
  await tab.field(/to confirm/).fill("2");
  await tab.submit("Drain");
  await row.getByText("Drained").waitFor();
  await eventually(async () => assert.equal(await leader(), "1"));
  await row.getByRole("button", { name: "Restore" }).click();
  await tab.submit("Restore");
  await row.getByRole("button", { name: "Drain" }).waitFor();
  await eventually(async () => assert.equal(await leader(), "2"));
});

test("a killed broker appears as a problem, and recovers", async (tab, cluster) => {
  // Node 3 may be the active controller.
  tab.expectFailureOf("overview");
  const problems = tab.page.getByRole("region", { name: "Problems" });
  await tab.go("overview");
  await tab.seeFigure("Brokers up", "3 of 3");
  cluster.kill(3);
  await tab.seeRows("Brokers", ["State"], [["Up"], ["Up"], ["Fenced"]]);
  await tab.page.getByRole("table", { name: "Unhealthy partitions" }).getByRole("link", { name: "orders" }).first().waitFor();
  await problems.locator(".notice", { hasText: /^Broker 3/ }).getByRole("link").click();
  await tab.page.getByRole("heading", { name: "Failover" }).waitFor();

  await tab.go("topics/orders?key=order-77");
  await tab.seeRecords(["Key"], [["order-77"]]);

  await tab.go("overview");
  cluster.restart(3);
  await tab.seeRows("Brokers", ["State"], [["Up"], ["Up"], ["Up"]]);
  await tab.seeFigure("Under-replicated", "0");
  assert.equal(await problems.getByText(/Broker 3/).count(), 0);
});
