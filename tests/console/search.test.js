// Decoded records, and searches in them.

import assert from "node:assert/strict";
import { after } from "node:test";
import kafkajs from "kafkajs";
import { eventually } from "./support/browser.js";
import { Registry, order } from "./support/registry.js";
import { suite } from "./support/suite.js";

const FORMATS = ["avro", "protobuf", "json"];
const registry = await Registry.start();
after(() => registry.stop());

const test = suite({ overrides: [registry.setting, "offsets.topic.num.partitions=1"] }, async (cluster) => {
  await Promise.all([cluster.createTopic("orders", 3), cluster.createTopic("long", 3), ...["guids", "bad", "outage"].map((name) => cluster.createTopic(name))]);
  const orders = FORMATS.flatMap((format, index) => [
    { format, key: 100 + index, value: order(1) },
    { format, key: 200 + index, value: order(12, { status: "FAILED", items: ["tea", "Äpple"] }) },
  ]);
  // The header with the GUID comes after those that fill what a page shows of headers.
  const withGuid = { topic: "guids", guidInHeader: true, headers: { trace: "x".repeat(20_000) } };
  await registry.produce(cluster, orders.flatMap((record) => [{ ...record, topic: "orders" }, { ...record, ...withGuid, key: `key-${record.key}` }]));
});

/** The Confluent wire format. */
function framed(id, ...payload) {
  return Buffer.concat([Buffer.from([0, 0, 0, id >> 8, id]), ...payload.map((part) => Buffer.from(part))]);
}

function registerRecord(name, type, more = {}) {
  return registry.register(name, { schema: JSON.stringify({ type: "record", name, fields: [{ name: "field", type }], ...more }) });
}

/** Waits until the search has ended with these keys, in any order. */
async function seeKeys(tab, expected) {
  await eventually(async () => {
    await tab.settled();
    assert.deepEqual((await tab.rows("Records", ["Key"])).flat().sort(), expected);
  });
}

/** Opens a record of partition 0, and waits for a message in it. */
async function seeInRecord(tab, topic, offset, message) {
  await tab.go(`topics/${topic}?from=offset&partition=0&offset=${offset}&open=0:${offset}`);
  await tab.page.locator("tr.details").getByText(message).first().waitFor();
}

async function moveTo(tab, url) {
  await tab.finish();
  tab.url = url;
}

test("records of real serializers are decoded, and found by a field", async (tab) => {
  const failed = ["200", "201", "202"];
  await tab.go("topics/orders");
  await seeKeys(tab, ["100", "101", "102", ...failed]);
  for (const [value] of await tab.rows("Records", ["Value"])) assert.match(value, /"customer":\{"name":"customer-12?","city":"Malmö"\}/);
  const searches = [
    ["Field", "customer.name=customer-12", failed],
    ["Field", "id>9", failed],
    ["Field", "id=1", ["100", "101", "102"]],
    // Avro and Protobuf have an enum's number in their bytes.
    ["Anything contains", "FAILED", failed],
    ["Key contains", "01", ["101", "201"]],
    ["Field", "items~äPP", []],
  ];
  for (const [label, text, keys] of searches) {
    await tab.field(label).fill(text);
    await tab.page.keyboard.press("Enter");
    await seeKeys(tab, keys);
    await tab.field(label).fill("");
  }
  await tab.page.reload();
  await tab.page.getByLabel("Ignore case").check();
  await tab.click("button", "Find");
  await seeKeys(tab, failed);
});

test("records with their schema's GUID in a header are decoded and searched", async (tab) => {
  await tab.go("topics/guids?text=FAILED");
  await seeKeys(tab, ["key-200", "key-201", "key-202"]);
  for (const [value] of await tab.rows("Records", ["Value"])) assert.match(value, /"status":"FAILED"/);
  for (const [offset, format] of [[1, "avro"], [3, "protobuf"], [5, "json-schema"]]) {
    await seeInRecord(tab, "guids", offset, `Partition 0, offset ${offset}`);
    const { value } = JSON.parse(await tab.downloaded("Download record"));
    assert.deepEqual([value.format, value.decoded.status], [format, "FAILED"]);
  }
});

test("a value of a real serializer is produced to the same bytes as it is shown", async (tab, cluster) => {
  const topics = FORMATS.map((format) => `edited-${format}`);
  await Promise.all(topics.map((topic) => cluster.createTopic(topic)));
  await registry.produce(cluster, FORMATS.map((format, index) => ({ topic: topics[index], format, key: "real", value: order(7) })));
  tab.expectFailureOf("records/produce", "records");
  for (const topic of topics) {
    await seeInRecord(tab, topic, 0, "customer-7");
    const [shown, bytes] = [await tab.page.getByRole("group", { name: "Value" }).textContent(), await tab.downloaded("Download value")];
    await tab.click("button", "Produce record");
    await tab.field("Value format").selectOption({ label: "JSON, with the topic's schema" });
    await tab.field("Value").fill(shown.replace('"id": 7', '"id": "seven"'));
    await tab.submit("Produce");
    await tab.see(/does not fit the topic's schema \d+: at id,/);
    await tab.field("Value").fill(shown);
    await tab.submit("Produce");
    await tab.see("Partition 0, offset 1");
    const produced = await tab.downloaded("Download value");
    // Python's JSON has spaces and escapes.
    const comparable = (value) => (topic === "edited-json" ? [value.subarray(0, 5), JSON.parse(value.subarray(5))] : value);
    assert.deepEqual(comparable(produced), comparable(bytes));
  }
  await tab.click("button", "Produce record");
  await tab.field("Value format").selectOption("Raw text");
  await tab.field("Value").fill("on purpose");
  await tab.submit("Produce");
  await tab.seeRecords(["Value"], [["on purpose"]]);
  await tab.go("topics/edited-json?field=%24.id%3D7");
  await tab.see("The filter is not understood");
});

test("more searches than the node has threads each find their own records", async (_tab, cluster) => {
  const keys = ["100", "101", "102", "200", "201", "202"];
  const search = async (query, cursor) => {
    const page = await (await fetch(`${cluster.url()}api/records?topic=orders&${query}${cursor ? `&cursor=${cursor}` : ""}`)).json();
    return [...page.entries.map(({ key }) => key.decoded.json), ...(page.cursor ? await search(query, page.cursor) : [])];
  };
  const found = ["oldest", "newest"].flatMap((from) => keys.map((key) => search(`from=${from}&key=${key}&field=status`)));
  assert.deepEqual(await Promise.all(found), [...keys, ...keys].map((key) => [key]));
});

test("a search that has read everything drops the warning of a passing failure", async (tab) => {
  await tab.page.route(/api\/records/, async (route) => {
    const failed = { entries: [], cursor: "o..", stopped: "end", warnings: [{ kind: "unavailable", message: "No leader." }] };
    await route.fulfill({ json: { ...(await (await route.fetch()).json()), ...failed } });
  }, { times: 1 });
  await tab.go("topics/orders?key=201");
  await tab.see("No leader.");
  await tab.click("button", "Keep searching");
  await seeKeys(tab, ["201"]);
  assert.equal(await tab.page.getByText("No leader.").count(), 0);
});

test("a commit is found by its group in __consumer_offsets", async (tab, cluster) => {
  await cluster.commit(["billing", "audit"], "orders:1", 0);
  await tab.go("topics/__consumer_offsets?field=data.group%3Dbilling");
  await eventually(async () => {
    const rows = await tab.rows("Records", ["Key", "Value"]);
    assert.equal(rows.length, 1);
    assert.match(rows[0].join(), /"group":"billing","topic":"orders","partition":1.*"offset":0/);
  });
});

test("a bad record or schema has a message in place, and keeps its bytes", async (tab, cluster) => {
  const markup = "<img src=x onerror=alert(1)>";
  const text = registerRecord("Text", "string");
  const linked = registry.register("linked", { schemaType: "JSON", schema: JSON.stringify({ $ref: `${registry.url}/named-by-a-schema` }) });
  const cases = [
    [framed(text, [40], "short"), "the data ends too early"],
    [framed(999, "payload"), "has no schema 999"],
    [framed(registerRecord("Huge", "string", { doc: "x".repeat(2 ** 21) }), [0]), /cannot be used.*MiB/],
    [framed(registerRecord("Endless", "Endless"), [0]), "levels deep"],
    [framed(registerRecord("Nulls", { type: "array", items: "null" }), [0xfe, 0xff, 0xff, 0xff, 0x7f, 0]), "too large"],
    [framed(text, [2 * markup.length], markup), markup],
    [framed(linked, '{"field":"linked"}'), '"linked"'],
  ];
  await cluster.produce("bad", cases.map(([value], index) => ({ key: `k${index}`, value })));
  for (const [offset, [, message]] of cases.entries()) await seeInRecord(tab, "bad", offset, message);
  await tab.go("topics/bad?from=oldest&format=hex");
  await tab.see("00 00 00 03 e7 70 61 79 6c 6f 61 64");
  await tab.go("topics/bad?from=oldest&field=field");
  await seeKeys(tab, ["k5", "k6"]);
  await tab.see(/matches may be missing.*ends too early/);
  assert.ok(!registry.requests.includes("/named-by-a-schema"));
});

test("a search goes on without a click, shows its progress, and can be stopped", async (tab, cluster) => {
  // One response covers at most 128 MiB.
  const [producer, value] = [await cluster.producer({ idempotent: true }), Buffer.alloc(8 * 2 ** 20, "x")];
  for (let round = 0; round < 7; round++) {
    const messages = [0, 1, 2].map((partition) => ({ partition, key: `${round}-${partition}`, value }));
    await producer.send({ topic: "long", compression: kafkajs.CompressionTypes.GZIP, messages });
  }
  await cluster.produce("long", [0, 1, 2].map((partition) => ({ partition, key: `last-${partition}`, value: "found" })));
  const continuation = /api\/records.*cursor=/;
  await tab.page.route(continuation, () => {});
  await Promise.all([tab.page.waitForRequest(continuation), tab.go("topics/long?from=oldest&key=last")]);
  await tab.see(/^[1-9]\d?% searched$/);
  await Promise.all([tab.page.waitForEvent("requestfailed", (request) => continuation.test(request.url())), tab.click("button", "Stop")]);
  await tab.page.unroute(continuation);
  await tab.click("button", "Keep searching");
  await seeKeys(tab, ["last-0", "last-1", "last-2"]);
  await tab.see("3 shown · 24 scanned");
  assert.equal(await tab.page.getByRole("progressbar").count(), 0);
});

test("a registry that is slow or down costs only the schemas that are not cached", async (tab, cluster) => {
  const [cached, fresh] = ["Cached", "Fresh"].map((name) => framed(registerRecord(name, "int"), [14]));
  await cluster.produce("outage", [{ key: "cached", value: cached }]);
  await seeInRecord(tab, "outage", 0, '"field"');
  await cluster.produce("outage", [{ key: "fresh", value: fresh }]);
  registry.state = "down";
  await seeInRecord(tab, "outage", 1, "The schema registry is unavailable");
  await tab.go("topics/outage?field=field%3D7");
  await seeKeys(tab, ["cached"]);
  await tab.see(/matches may be missing.*registry is unavailable/);

  // Each node has a cache of its own.
  registry.state = "slow";
  await moveTo(tab, cluster.url(2));
  await seeInRecord(tab, "outage", 0, /did not return schema \d+ in time|registry is unavailable/);
  await seeKeys(tab, ["cached", "fresh"]);

  registry.state = "up";
  await moveTo(tab, cluster.url(1));
  await tab.go("topics/outage?field=field%3D7");
  await seeKeys(tab, ["cached", "fresh"]);
});
