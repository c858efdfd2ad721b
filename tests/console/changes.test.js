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
  await tab.click("button", "Empty");
  await confirm(tab, "compacted", "Delete all records");
  await tab.see("only if its cleanup.policy includes delete");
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
