// Changes of topics and groups, and a share group's page.

import assert from "node:assert/strict";
import { eventually } from "./support/browser.js";
import { clickInRow, closed, confirm, logged, send } from "./support/changes.js";
import { StreamsMember } from "./support/requests.js";
import { suite } from "./support/suite.js";

const SETTINGS = [
  "share.coordinator.state.topic.num.partitions=1",
  "offsets.topic.num.partitions=1",
  ...["min.heartbeat", "heartbeat"].map((name) => `group.share.${name}.interval.ms=200`),
  ...["max.session", "session"].map((name) => `group.streams.${name}.timeout.ms=600000`),
];

const test = suite({ overrides: SETTINGS }, async (cluster) => {
  await cluster.tool("topics --create --topic __consumer_offsets --replica-assignment 1:2:3 --config cleanup.policy=compact");
  await cluster.createTopic("jobs");
  await cluster.produce("jobs", [{ value: "resize" }]);
});

test("a topic is emptied, unless it is compacted or internal", async (tab, cluster) => {
  await cluster.createTopic("full", 2);
  await cluster.createTopic("compacted", 1, "--config", "cleanup.policy=compact");
  await cluster.produce("full", [0, 0, 1].map((partition) => ({ partition, value: "old" })));
  await tab.go("topics/full");
  await tab.seeRecords(["Value"], [["old"], ["old"], ["old"]]);
  assert.equal(await send(tab, "topics/empty", { name: "full", confirm: "other" }), "invalid");
  assert.equal(await send(tab, "topics/empty", { name: "__consumer_offsets", confirm: "__consumer_offsets" }), "invalid");
  await tab.click("button", "Empty");
  await confirm(tab, "full", "Delete all records");
  await tab.seeRows("Partitions", ["Start offset", "End offset"], [["2", "2"], ["1", "1"]]);
  await logged(cluster, "user=ANONYMOUS", "topics/empty", "target=full", "result=ok");

  await tab.go("topics/compacted");
  await tab.seeFigure("Partitions", "1");
  assert.deepEqual((await tab.offers()).buttons.filter((name) => ["Delete", "Empty"].includes(name)), ["Delete"]);
  assert.equal(await send(tab, "topics/empty", { name: "compacted", confirm: "compacted" }), "invalid");
});

test("the lag and the retries of groups say which records are deleted", async (tab, cluster) => {
  await cluster.createTopic("unread");
  await cluster.produce("unread", [{ value: "a" }, { value: "b" }, { value: "c" }]);
  await cluster.commit(["late"], "unread", 1);
  await cluster.tool("configs --alter --group retrying --add-config share.auto.offset.reset=earliest");
  await cluster.tool("console-share-consumer --topic unread --group retrying --max-messages 3 --release");
  await tab.go("groups/retrying/deliveries");
  await tab.seeRows("Delivery counts", ["State"], [["Retrying"]]);
  assert.equal(await tab.call("topics/empty", { name: "unread", confirm: "unread" }), "ok");
  await tab.seeRows("Delivery counts", ["State"], [["Deleted"]]);
  await tab.go("groups?search=late");
  await tab.seeRows("Groups", ["Lag"], [["22 deleted"]]);
  await tab.click("link", "late");
  await tab.see("Of its lag, 2 records are deleted");
});

test("a reset reads partitions with spaces or commas between them", async (tab, cluster) => {
  await cluster.tool("topics --create --topic wide --partitions 13 --replication-factor 1");
  await cluster.commit(["spaced"], "wide", 0);
  tab.expectFailureOf("groups/reset/preview");
  await tab.go("groups/spaced");
  await tab.click("button", "Reset offsets");
  await tab.field("Topic").selectOption("wide");
  for (const [text, partitions] of [["1 2", ["1", "2"]], [" 12 ,3,", ["3", "12"]], ["1-2", []], [",", []]]) {
    await tab.field("Partitions").fill(text);
    await tab.submit("Preview");
    if (partitions.length === 0) await tab.see("Partitions must be numbers");
    await tab.seeRows("Preview", ["Partition"], partitions.map((index) => [index]));
  }
});

test("a config that is saved unchanged does not become an override", async (tab, cluster) => {
  await tab.go("topics/jobs/configs?search=segment.ms");
  await clickInRow(tab, "segment.ms", "Edit");
  await tab.page.getByRole("dialog").getByText("Default").waitFor();
  await tab.submit("Save");
  await closed(tab);
  assert.doesNotMatch(await cluster.tool("configs --describe --topic jobs"), /segment\.ms/);
});

test("a search after a produce has the filters from before it", async (tab, cluster) => {
  await cluster.createTopic("notes", 2);
  await cluster.produce("notes", [{ partition: 0, value: "wanted" }]);
  await tab.go("topics/notes?from=oldest");
  await tab.click("button", "Produce record");
  await tab.field("Value").fill("new");
  await tab.field("Partition").fill("1");
  await tab.submit("Produce");
  await tab.seeRecords(["Value"], [["new"]]);
  await tab.field("Anything contains").fill("want");
  await tab.click("button", "Find");
  await tab.seeRecords(["Value"], [["wanted"]]);
});

test("a live view follows a topic that is deleted and created again", async (tab, cluster) => {
  const produce = (data) => tab.call("records/produce", { topic: "reborn", value: { encoding: "utf8", data } });
  tab.expectFailureOf("topic?name=reborn", "records", "node/topics?topic=reborn");
  await cluster.createTopic("reborn");
  await cluster.produce("reborn", [{ value: "first" }, { value: "second" }]);
  await tab.go("topics/reborn?from=live");
  await tab.see("Waiting for new records");
  await cluster.tool("topics --delete --topic reborn");
  await cluster.createTopic("reborn");
  await tab.see("deleted and created again");
  await tab.see("Waiting for new records");
  await eventually(async () => assert.equal(await produce("anew"), "ok"));
  await tab.seeRecords(["Offset", "Value"], [["0", "anew"]]);
});

test("a replication factor is raised and lowered, within the brokers and min.insync.replicas", async (tab, cluster) => {
  await cluster.tool("topics --create --topic thin --replica-assignment 1:2 --config min.insync.replicas=2");
  await cluster.produce("thin", [{ value: "kept" }]);
  const change = async (factor) => {
    await tab.field("Replication factor").fill(factor);
    await confirm(tab, "thin", "Change");
  };
  await tab.go("topics/thin/partitions");
  assert.equal(await send(tab, "topics/replicate", { name: "__consumer_offsets", replicationFactor: 2, confirm: "__consumer_offsets" }), "invalid");
  await tab.click("button", "Change replication");
  await change("4");
  await tab.see("Too few brokers");
  await change("1");
  await tab.see("min.insync.replicas=2");
  await change("3");
  await tab.seeFigure("Replication factor", "3");
  await eventually(async () => assert.match(await cluster.tool("topics --describe --topic thin"), /Isr: \d,\d,\d/));
  await tab.click("button", "Change replication");
  await change("2");
  await tab.seeFigure("Replication factor", "2");
  await tab.click("link", "Records");
  await tab.seeRecords(["Value"], [["kept"]]);
  await logged(cluster, "topics/replicate", "target=thin", "result=ok", "replicationFactor=3");
});

test("a share group shows its configs, delivery counts and dead-letter topic", async (tab, cluster) => {
  tab.expectFailureOf("groups/configure");
  const configs = "share.auto.offset.reset=earliest,errors.deadletterqueue.topic.name=dlq.jobs";
  await cluster.createTopic("dlq.jobs");
  await cluster.tool(`configs --alter --group workers --add-config ${configs}`);
  await cluster.tool("console-share-consumer --topic jobs --group workers --max-messages 2 --release");
  await tab.go("groups/workers/configs?search=count.limit");
  await clickInRow(tab, "share.delivery.count.limit", "Edit");
  await tab.field("Value").fill("99");
  await tab.submit("Save");
  await tab.page.getByRole("dialog").getByRole("alert").waitFor();
  await tab.field("Value").fill("7");
  await tab.submit("Save");
  await tab.seeRows("Configs", ["Value", "Source"], [["7", "This group"]]);
  await logged(cluster, "groups/configure", "target=workers", "result=ok", "configs=share.delivery.count.limit");

  await tab.click("link", "Deliveries");
  await tab.seeRows("Delivery counts", ["Topic", "Offsets", "Deliveries"], [["jobs", "0", "2"]]);
  await tab.seeFigure("Delivery limit", "7");
  await tab.see("lacks errors.deadletterqueue.group.enable=true");
  await cluster.tool("configs --alter --topic dlq.jobs --add-config errors.deadletterqueue.group.enable=true");
  await cluster.tool("console-share-consumer --topic jobs --group workers --max-messages 1 --reject");
  await tab.page.reload();
  await tab.seeFigure("Dead letters", "1");
  await tab.see("No record waits for a retry.");
  await tab.page.setViewportSize({ width: 390, height: 800 });
  await tab.page.waitForFunction(() => document.documentElement.scrollWidth <= innerWidth);
  await tab.click("link", "dlq.jobs");
  await tab.seeRecords(["Offset"], [["0"]]);
});

test("a group of each type is deleted, once it has no members", async (tab, cluster) => {
  tab.expectFailureOf("group", "node/");
  const member = new StreamsMember(cluster, "old-streams", ["jobs"]);
  await eventually(() => member.heartbeat());
  await cluster.commit(["old-classic"], "jobs", 0);
  await cluster.tool("console-consumer --topic jobs --group old-consumer --from-beginning --max-messages 1 --command-property group.protocol=consumer");
  await cluster.tool("share-groups --reset-offsets --group old-share --topic jobs --to-earliest --execute");
  await tab.go("groups?search=old-");
  await tab.seeRows("Groups", ["Type"], [["Classic"], ["Consumer"], ["Share"], ["Streams"]]);
  assert.equal(await send(tab, "groups/delete", { group: "old-streams", confirm: "old-streams" }), "conflict");
  assert.equal(await send(tab, "groups/delete", { group: "old-classic" }), "invalid");
  await member.leave();
  for (const id of ["old-classic", "old-consumer", "old-share", "old-streams"]) {
    await tab.click("link", id);
    await tab.click("button", "Delete");
    await confirm(tab, id, "Delete");
    await closed(tab);
    await logged(cluster, "groups/delete", `target=${id}`, "result=ok");
  }
  assert.doesNotMatch(await cluster.tool("groups --list"), /old-/);
});
