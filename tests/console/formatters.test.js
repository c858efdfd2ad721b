// console-consumer with Confluent's formatters, on records that real serializers wrote.

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { Cluster } from "./support/cluster.js";
import { CA_FILE, Registry, order } from "./support/registry.js";

const FORMATTERS = { avro: "AvroMessageFormatter", protobuf: "protobuf.ProtobufMessageFormatter", json: "json.JsonSchemaMessageFormatter" };
const SHARED = '"customer":{"name":"customer-1","city":"Malmö"},"status":"PAID","items":["tea"]';
const AVRO = `{"id":1,${SHARED},"note":{"string":"gift"},"placed_at":1714979289000}`;
// In the canonical JSON form, which Google's library parses and the formatter must print again.
const DETAILS = {
  attachment: { "@type": "type.googleapis.com/shop.Customer", name: "a", city: "" },
  wait: "-1.500s",
  changed: "placedAt,customer.name",
  extra: { list: [1.5, null, "x", { deep: true }] },
  serial: "18446744073709551615",
  price: { currencyCode: "SEK", units: "12", nanos: -5 },
  stock: { tea: -3 },
  weights: [0.1, "Infinity"],
  signature: "/wA=",
  balance: "-9223372036854775808",
};
let registry, cluster;

before(async () => {
  registry = await Registry.start();
  cluster = await Cluster.start({ overrides: [registry.setting, "corelog.console.schema.registry.basic.auth.user.info=user:hunter2"] });
  const formats = Object.keys(FORMATTERS);
  await Promise.all([...formats, "mixed", "guids", "keys"].map((topic) => cluster.createTopic(topic)));
  await cluster.produce("mixed", [{ value: "plain" }, { value: Buffer.from([0, 0, 0, 9, 9, 1]) }]);
  const value = order(1, { note: "gift" });
  await registry.produce(cluster, [
    ...formats.map((format) => ({ topic: format, format, key: 7, value })),
    ...formats.map((format) => ({ topic: "mixed", format, value })),
    ...formats.map((format) => ({ topic: "guids", format, value, guidInHeader: true })),
    { topic: "avro", format: "avro", value: null },
    { topic: "protobuf", format: "protobuf", value: order(2, { details: DETAILS }) },
  ]);
});
after(() => Promise.all([registry?.stop(), cluster?.stop()]));

function consume(format, { topic = format, count = 1, url = registry.url, properties = [], more = [] } = {}) {
  return cluster.tool(
    `console-consumer --topic ${topic} --partition 0 --offset 0 --max-messages ${count} --formatter io.confluent.kafka.formatter.${FORMATTERS[format]}`,
    ...[`schema.registry.url=${url}`, ...properties].flatMap((property) => ["--formatter-property", property]),
    ...more,
  );
}

test("each formatter decodes a schema with a reference", async () => {
  assert.equal(await consume("avro"), `${AVRO}\n`);
  assert.equal(await consume("protobuf"), `{"id":"1",${SHARED},"note":"gift","placedAt":"2024-05-06T07:08:09Z"}\n`);
  assert.equal(await consume("json"), `${JSON.stringify(order(1, { note: "gift" }))}\n`);
  assert.match(await consume("protobuf", { properties: ["preserve.json.field.name=true"] }), /"placed_at"/);
});

test("Protobuf's well-known types have their canonical JSON", async () => {
  assert.deepEqual(JSON.parse((await consume("protobuf", { count: 2 })).split("\n")[1]).details, DETAILS);
});

test("keys, schema ids and tombstones are printed", async () => {
  const key = ["print.key=true", "key.deserializer=org.apache.kafka.common.serialization.IntegerDeserializer"];
  const output = await consume("avro", { count: 2, properties: [...key, "print.schema.ids=true", "schema.id.separator=#", "null.literal=-"] });
  const { id } = await (await fetch(`${registry.url}/subjects/avro-value/versions/1`)).json();
  assert.equal(output, `7\t${AVRO}#${id}\n-\t-#null\n`);
});

test("a schema's GUID is read from a header", async () => {
  for (const format of Object.keys(FORMATTERS)) {
    const output = await consume(format, { topic: "guids", count: 3, properties: ["print.schema.ids=true"], more: ["--skip-message-on-error"] });
    const { guid } = await (await fetch(`${registry.url}/subjects/${format}-value/versions/1`)).json();
    assert.equal(output, `${(await consume(format)).trim()}\t${guid}\n`);
  }
});

test("keys of another format are decoded with Confluent's deserializer", async () => {
  const id = registry.register("keys-key", { schema: '"int"' });
  await cluster.produce("keys", [{ key: Buffer.from([0, 0, 0, 0, id, 14]), value: null }, { key: null, value: null }]);
  const properties = ["print.key=true", "print.schema.ids=true", "null.literal=-", "key.deserializer=io.confluent.kafka.serializers.KafkaAvroDeserializer"];
  assert.equal(await consume("protobuf", { topic: "keys", count: 2, properties }), `7\t${id}\t-\tnull\n-\t-\t-\tnull\n`);
});

test("a record that does not decode stops the consumer, or is skipped whole", async () => {
  await assert.rejects(consume("avro", { topic: "mixed" }), { code: 1, stderr: /Unknown magic byte!/ });
  await assert.rejects(consume("avro", { topic: "json" }), { stderr: /needs the JsonSchemaMessageFormatter/ });
  await assert.rejects(consume("avro", { url: "" }), { stderr: /needs --formatter-property schema.registry.url/ });
  const skipping = { topic: "mixed", count: 5, properties: ["print.offset=true"], more: ["--skip-message-on-error"] };
  assert.equal(await consume("avro", skipping), `Offset:2\t${AVRO}\n`);
});

test("the registry is reached over TLS with basic or bearer authentication", async () => {
  const trust = `schema.registry.ssl.truststore.location=${CA_FILE}`;
  for (const [header, credentials] of [
    [`Basic ${btoa("a:b")}`, ["basic.auth.credentials.source=USER_INFO", "basic.auth.user.info=a:b"]],
    ["Bearer t", ["schema.registry.bearer.auth.token=t"]],
  ]) {
    const url = await registry.secureUrl(header);
    assert.equal(await consume("avro", { url, properties: [trust, ...credentials] }), `${AVRO}\n`);
    await assert.rejects(consume("avro", { url, properties: [trust] }), { stderr: /HTTP 401/ });
    await assert.rejects(consume("avro", { url, properties: credentials }), { stderr: /not issued by a CA/ });
  }
});

test("DescribeConfigs does not return the registry's password", async () => {
  const configs = await cluster.tool("configs --describe --all --broker 1");
  assert.match(configs, /log\.dirs=/);
  assert.doesNotMatch(configs, /hunter2/);
});
