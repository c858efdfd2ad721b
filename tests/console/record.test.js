// Decoded records in the page and in exports, and what can be done with a record.

import assert from "node:assert/strict";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { after } from "node:test";
import kafkajs from "kafkajs";
import { eventually } from "./support/browser.js";
import { closed, confirm, logged } from "./support/changes.js";
import { Registry, order } from "./support/registry.js";
import { suite } from "./support/suite.js";

const FORMATS = ["avro", "protobuf", "json"];
const MARKUP = '<img src="x" onerror="alert(1)">';
const INTERNAL_TOPICS = ["offsets.topic.num.partitions=1", "share.coordinator.state.topic.num.partitions=1"];
const HEARTBEATS = ["group.share.min.heartbeat.interval.ms=200", "group.share.heartbeat.interval.ms=200"];
const registry = await Registry.start();
after(() => registry.stop());

const test = suite({ overrides: [registry.setting, ...INTERNAL_TOPICS, ...HEARTBEATS] }, async (cluster) => {
  await Promise.all([
    ...["orders", "odd", "times", "large", "nulls", "mixed", "many", "doubt", "interrupted", "resumed"].map((topic) => cluster.createTopic(topic)),
    ...["copies", "jobs"].map((topic) => cluster.createTopic(topic, 3)),
    cluster.createTopic("small", 1, "--config", "max.message.bytes=1000"),
    ...["dlq.bare", "dlq.copied"].map((topic) => cluster.createTopic(topic, 1, "--config", "errors.deadletterqueue.group.enable=true")),
  ]);
  await Promise.all([
    registry.produce(cluster, [
      ...FORMATS.map((format, id) => ({ topic: "orders", format, key: id, value: order(id), headers: { trace: format } })),
      { topic: "nulls", format: "avro", key: "", value: null, headers: { none: null } },
    ]),
    ...["bare", "copied"].map((group) => cluster.tool(
      `configs --alter --group ${group} --add-config`,
      `share.auto.offset.reset=earliest,errors.deadletterqueue.topic.name=dlq.${group},errors.deadletterqueue.copy.record.enable=${group === "copied"}`,
    )),
  ]);
});

const int32 = (number) => Buffer.from(number.toString(16).padStart(8, "0"), "hex");
const framed = (id, hex) => Buffer.concat([Buffer.of(0), int32(id), Buffer.from(hex, "hex")]);
const valueText = (tab) => tab.page.getByRole("group", { name: "Value" }).textContent();

/** The key, value and headers of each record. */
function stored(cluster, topic, partition = 0) {
  return eventually(async () => {
    const { entries, cursor } = await (await fetch(`${cluster.url()}api/records?topic=${topic}&partition=${partition}&from=oldest&limit=500`)).json();
    assert.equal(cursor, null);
    return entries.map(({ key, value, headers }) => ({ key, value, headers }));
  });
}

async function seeCopied(tab, button, expected) {
  await tab.page.context().grantPermissions(["clipboard-read", "clipboard-write"]);
  await tab.click("button", button);
  await eventually(async () => assert.equal(await tab.page.evaluate(() => navigator.clipboard.readText()), expected));
}

async function confirmMove(tab, topic, outcome) {
  await tab.field(`Type ${topic} to confirm`).fill(topic);
  await tab.submit("Move back");
  await tab.see(outcome);
}

test("records of real serializers are decoded, found by a field and moved back from a share group's dead letters", async (tab, cluster) => {
  await Promise.all(["bare", "copied"].map((group) => cluster.tool(`console-share-consumer --topic orders --group ${group} --reject --max-messages 3`)));
  for (const topic of ["dlq.bare", "dlq.copied"]) await eventually(async () => assert.equal((await stored(cluster, topic)).length, 3));
  const originals = await stored(cluster, "orders");
  await tab.go("topics/dlq.copied?from=oldest");
  await tab.seeRecords(["Key"], [["0"], ["1"], ["2"]]);
  const rows = await tab.rows("Records", ["Schema", "Value"]);
  assert.deepEqual(
    rows.map(([schema, value]) => [schema.replace(/\d+/, " "), JSON.parse(value).customer.name]),
    [["Avro # Order", "customer-0"], ["Protobuf # Order", "customer-1"], ["JSON Schema # Order", "customer-2"]],
  );

  await tab.go("topics/dlq.copied?field=customer.name%3Dcustomer-1&open=0:1");
  await tab.seeRecords(["Key"], [["1"]]);
  await tab.click("button", "Move back");
  await confirmMove(tab, "orders", "Moved 1 record to orders");
  await tab.submit("Close");
  await tab.go("topics/dlq.bare");
  await tab.seeRecords(["Value"], [["null"], ["null"], ["null"]]);
  await tab.click("button", "Move dead letters back");
  await confirmMove(tab, "orders", "Moved 3 records to orders");
  assert.deepEqual(await stored(cluster, "orders"), [...originals, originals[1], ...originals]);
  await logged(cluster, "records/move-back", "target=orders", "from=dlq.bare records=0:0,0:1,0:2 moved=0:0", "result=ok");
  await tab.submit("Close");
  await tab.click("button", "Move dead letters back");
  await tab.see("already sent these");

  const file = join(cluster.dir, "delete.json");
  await writeFile(file, JSON.stringify({ version: 1, partitions: [{ topic: "orders", partition: 0, offset: 1 }] }));
  await cluster.tool("delete-records --offset-json-file", file);
  await tab.go("topics/dlq.bare?from=oldest&open=0:0");
  await tab.click("button", "Move back");
  await tab.see("The dead letter has no copy of its record. There is no record at offset 0 of orders-0.");
  await tab.submit("Close");
});

test("a timestamp as a key is shown as a long, without a warning", async (tab, cluster) => {
  await cluster.produce("times", [{ key: Buffer.from("0000018bcfe56800", "hex"), value: "text" }]);
  await tab.go("topics/times?from=oldest&open=0:0");
  await tab.see("or schema #101327");
  await tab.see("These bytes could also start with a schema id.");
  assert.equal(await tab.page.locator("table.records .warning").count(), 0);
});

test("decoded names, values and 64-bit numbers stay exact text, and a failure leaves the bytes", async (tab, cluster) => {
  const id = registry.register("odd", { schema: '{"type":"map","values":"long"}' });
  const name = Buffer.from(`${MARKUP};=1\u202e`);
  const value = framed(id, `02${(2 * name.length).toString(16)}${name.toString("hex")}feffffffffffffffff0100`);
  const json = `{${JSON.stringify(`${MARKUP};=1`).slice(0, -1)}\\u202e":9223372036854775807}`;
  await cluster.produce("odd", [{ key: Buffer.from("8000000000000001", "hex"), value }, { value: framed(id, "7f") }, { value: framed(999, "7b7d") }]);
  await tab.go("topics/odd?from=oldest&open=0:0");
  await tab.seeRecords(["Key", "Value", "Schema"], [
    ["-9223372036854775807", json, `Avro #${id}`],
    ["null", framed(id, "7f").toString("hex").match(/../g).join(" "), `Not decoded #${id}`],
    ["null", "{}", "Guessed #999"],
  ]);
  assert.match(await valueText(tab), /": 9223372036854775807\n}$/);
  assert.equal(await tab.page.locator("main img").count(), 0);
  assert.deepEqual(await tab.downloaded("Download value"), value);
  assert.ok((await tab.downloaded("Export CSV")).includes(`"${json.replaceAll('"', '""').replace(";=", ";\\u003d")}","avro","${id}",""`));
  const lines = String(await tab.downloaded("Export JSON")).trimEnd().split("\n");
  assert.ok(lines[0].includes(`"decoded":${json}`));
  assert.deepEqual(lines.map((line) => JSON.parse(line).value.schemaId), [id, id, 999]);
  await seeCopied(tab, "Copy record", `${lines[0]}\n`);
  await tab.page.evaluate(() => (navigator.clipboard.writeText = undefined));
  await seeCopied(tab, "Copy key", "-9223372036854775807");
  await tab.page.getByRole("button", { name: "Show bytes" }).last().click();
  await eventually(async () => assert.match(await valueText(tab), /^000000 {2}00 00 00 00/));
  await tab.page.locator(".expander").nth(1).click();
  await tab.see(`The bytes do not decode with schema ${id}`);
});

test("a record is downloaded and produced again whole, with its nulls and headers", async (tab, cluster) => {
  // Only its compression makes it fit the topic.
  const value = Buffer.alloc(1_200_000, "\u001b[1m é\n");
  const headers = { twice: ["a", Buffer.of(0xff)], ["n".repeat(300)]: "", ...Object.fromEntries(Array.from({ length: 120 }, (_, at) => [`h${at}`, "x"])) };
  await (await cluster.producer({ idempotent: true })).send({ topic: "large", compression: kafkajs.CompressionTypes.GZIP, messages: [{ value, headers }] });
  await tab.go("topics/large?from=oldest&open=0:0");
  assert.ok(value.equals(await tab.downloaded("Download value")));
  await seeCopied(tab, "Copy value", String(value));
  await tab.click("button", "Produce again");
  await tab.field("Topic").fill("copies");
  await tab.field("Partition").fill("2");
  await tab.submit("Produce");
  await tab.see("Partition 2, offset 0");
  const copy = JSON.parse(await tab.downloaded("Download record"));
  assert.deepEqual([copy.topic, copy.key, copy.value.data === value.toString("base64")], ["copies", null, true]);
  assert.deepEqual(
    copy.headers.map((header) => [header.name, Buffer.from(header.value.data, header.value.encoding)]),
    Object.entries(headers).flatMap(([name, values]) => [values].flat().map((one) => [name, Buffer.from(one)])),
  );
  await logged(cluster, "records/resend", "target=copies", "from=large record=0:0", "result=ok");

  await tab.go("topics/nulls?open=0:0");
  await tab.see("Partition 0, offset 0");
  await tab.click("button", "Produce again");
  await tab.submit("Produce");
  await tab.see("Partition 0, offset 1");
  const [, again] = await stored(cluster, "nulls");
  assert.deepEqual([again.key.data, again.value, again.headers], ["", null, [{ name: "none", value: null }]]);
});

test("dead letters of Connect, Streams and Spring go to their partition, and only to the confirmed topic", async (tab, cluster) => {
  const added = {
    connect: { "__connect.errors.topic": "jobs", "__connect.errors.partition": "2", "__connect.errors.stage": "VALUE_CONVERTER" },
    streams: { "__streams.errors.stacktrace": "at ".repeat(9000), "__streams.errors.topic": "jobs", "__streams.errors.partition": "2" },
    spring: { "kafka_dlt-original-topic": "jobs", "kafka_dlt-original-partition": int32(2), "kafka_dlt-exception-message": "failed" },
    retry: { "kafka_original-topic": ["jobs", "jobs-retry"], "kafka_original-partition": [int32(2), int32(0)], "retry_topic-attempts": int32(3) },
    cloud: { "x-original-topic": "jobs", "x-original-partition": int32(2), "x-exception-message": "failed" },
  };
  await cluster.produce("mixed", [
    { value: "forged", headers: { "__connect.errors.topic": MARKUP } },
    ...Object.entries(added).map(([value, headers]) => ({ value, headers: { own: "1", ...headers } })),
    { value: "no dead letter" },
  ]);
  await tab.go("topics/mixed?from=oldest");
  await tab.seeRecords(["Value"], ["forged", ...Object.keys(added), "no dead letter"].map((value) => [value]));
  await tab.click("button", "Move dead letters back");
  await tab.see("is not a valid topic name");
  await confirmMove(tab, "jobs", "Moved 5 records to jobs");

  const { csrfToken } = await (await fetch(`${cluster.url()}api/session`)).json();
  for (const [change, expected] of [
    [{ records: "0:0,0:1" }, /is not from jobs/], [{ records: "0:6" }, /No header names/], [{ records: "0:99" }, /no record at offset 99/],
    [{ records: "0:1,0:-1" }, /not PARTITION:OFFSET/], [{ records: "0:1,".repeat(100) }, /at most 100/], [{ confirm: "job" }, /to confirm/],
  ]) {
    const data = { from: "mixed", records: "0:1", topic: "jobs", confirm: "jobs", ...change };
    const headers = { "x-csrf-token": csrfToken, "content-type": "application/json" };
    assert.match(await (await fetch(`${cluster.url()}api/records/move-back`, { method: "POST", headers, body: JSON.stringify(data) })).text(), expected);
  }
  const moved = (await stored(cluster, "jobs", 2)).map(({ value, headers }) => [value.data, ...headers.map(({ name }) => name)]);
  assert.deepEqual(moved, Object.keys(added).map((value) => [value, "own"]));
});

test("a move sends all matches oldest first, stops at a failure or a lost response, and repeats those in doubt only on request", async (tab, cluster) => {
  const values = Array.from({ length: 130 }, (_, at) => (at === 3 ? "x".repeat(2000) : String(at)));
  await cluster.produce("many", values.map((value) => ({ value, headers: { "__connect.errors.topic": "small", "__connect.errors.partition": "9" } })));
  await tab.go("topics/many");
  await tab.click("button", "Move dead letters back");
  await tab.see("Produces 130 records");
  await tab.see("offset 3: The record is larger than the topic's max.message.bytes");
  await confirmMove(tab, "small", "1 dead letter left out");
  await tab.see("Moved 3 records");
  await logged(cluster, "target=small", "result=invalid");
  tab.expectFailureOf("records/move-back");
  await tab.page.route("**/records/move-back", (route) => route.abort(), { times: 1 });
  await confirmMove(tab, "small", "offset 4 and 99 more: The request for 100 letters got no response");
  await confirmMove(tab, "small", "Moved 29 records");
  const moved = async () => (await stored(cluster, "small")).map(({ value }) => value.data);
  assert.deepEqual(await moved(), [...values.slice(0, 3), ...values.slice(104)]);

  await tab.submit("Close");
  await tab.click("button", "Move dead letters back");
  await tab.see("100 dead letters in doubt");
  await confirmMove(tab, "small", "1 dead letter left out");
  await tab.field(/Send those in doubt again/).check();
  await confirmMove(tab, "small", "Moved 100 records");
  assert.deepEqual((await moved()).slice(29), values.slice(4, 104));
});

test("a move that Back or Escape interrupts says how many letters it has moved", async (tab, cluster) => {
  const letter = (_, at) => ({ value: String(at), headers: { "__connect.errors.topic": "resumed" } });
  await cluster.produce("interrupted", Array.from({ length: 250 }, letter));
  const escape = async () => {
    // The first one is ignored while a change is in flight.
    await tab.page.keyboard.press("Escape");
    await tab.page.keyboard.press("Escape");
  };
  await tab.go("topics");
  await tab.click("link", "interrupted");
  let total = 0;
  for (const interrupt of [escape, () => tab.page.goBack()]) {
    let hold;
    const held = new Promise((resolve) => (hold = resolve));
    await tab.page.route("**/records/move-back", hold, { times: 1 });
    await tab.click("button", "Move dead letters back");
    await confirm(tab, "resumed", "Move back");
    const route = await held;
    await interrupt();
    await closed(tab);
    await route.continue();
    // A request has a time limit, so it may move fewer letters than it names.
    const [moved, of, doubtful, left] = (await tab.page.getByText(/^Moved .* not moved/).textContent()).match(/\d+/g).map(Number);
    assert.deepEqual([of, doubtful, left], [250 - total, 0, of - moved]);
    total += moved;
    assert.deepEqual((await stored(cluster, "resumed")).map(({ value }) => Number(value.data)), [...Array(total).keys()]);
    await tab.click("button", "Dismiss");
  }
});

test("a move warns of letters that its filter cannot decode, and does not repeat one that may be written", async (tab, cluster) => {
  const values = [...Array(60).fill('{"n":1}'), framed(999, "ff")];
  await cluster.produce("doubt", values.map((value) => ({ value, headers: { "__connect.errors.topic": "jobs" } })));
  await tab.go("topics/doubt?from=oldest&field=n%3D1.0");
  await tab.see("50 shown");
  await tab.click("button", "Move dead letters back");
  await tab.see(/matches may be missing.*no schema 999/);
  const json = { moved: [], failure: { code: "in_doubt", message: "The record may have been written." }, inDoubt: true };
  await tab.page.route("**/records/move-back", (route) => route.fulfill({ json }), { times: 1 });
  await confirmMove(tab, "jobs", "may have been written");
  await tab.field("Dead letters").selectOption("shown");
  await tab.see("Produces 49 records");
  await tab.submit("Cancel");
});
