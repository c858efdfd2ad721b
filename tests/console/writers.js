// Real Kafka Connect, Streams and Spring Kafka write dead letters, which the console moves back. It needs Java and Maven.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import { eventually } from "./support/browser.js";
import { confirm } from "./support/changes.js";
import { ROOT } from "./support/cluster.js";
import { suite } from "./support/suite.js";

const WRITERS = ["connect", "streams", "spring"];
const PARTITIONS = 3;
/** Each writer fails on what is not a number. That is more than a page and than one request of a move. */
const INPUTS = Array.from({ length: 300 }, (_, at) => ({ key: `key-${at % 11}`, value: at % 3 === 0 ? String(at) : `{${at}`, headers: { trace: String(at) } }));
const isLetter = ({ value }) => value.startsWith("{");
const LETTERS = INPUTS.filter(isLetter).length;

const test = suite({ overrides: ["corelog.shards=1", "offsets.topic.num.partitions=1"] }, async (cluster) => {
  for (const writer of WRITERS) {
    for (const role of ["in", "dlq"]) await cluster.createTopic(`${writer}-${role}`, PARTITIONS);
    await cluster.produce(`${writer}-in`, INPUTS);
  }
  await promisify(execFile)(join(ROOT, "tests/compat/programs/run"), ["dead-letters", `127.0.0.1:${cluster.port}`, String(LETTERS)]);
});

/** The records of each partition. */
function stored(cluster, topic) {
  const read = (_, partition) => eventually(async () => {
    const { entries, cursor } = await (await fetch(`${cluster.url()}api/records?topic=${topic}&partition=${partition}&from=oldest&limit=500`)).json();
    assert.equal(cursor, null);
    return entries.map(({ key, value, headers }) => ({ key: key.data, value: value.data, headers: headers.map((header) => [header.name, header.value?.data]) }));
  });
  return Promise.all(Array.from({ length: PARTITIONS }, read));
}

for (const writer of WRITERS) {
  test(`each dead letter of ${writer} arrives once, in order, with only its own headers`, async (tab, cluster) => {
    const topic = `${writer}-in`;
    const before = await stored(cluster, topic);
    assert.equal(before.flat().length, INPUTS.length);
    await tab.go(`topics/${writer}-dlq`);
    await tab.click("button", "Move dead letters back");
    await confirm(tab, topic, "Move back");
    await tab.see(`Moved ${LETTERS} records to ${topic}`);
    assert.deepEqual(await stored(cluster, topic), before.map((records) => [...records, ...records.filter(isLetter)]));
  });
}
