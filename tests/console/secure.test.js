// Sign-in and ACLs, on a cluster with TLS and SCRAM.

import assert from "node:assert/strict";
import { eventually } from "./support/browser.js";
import { confirm, logged } from "./support/changes.js";
import { suite } from "./support/suite.js";

const test = suite({ isSecure: true, overrides: ["offsets.topic.num.partitions=3", "share.coordinator.state.topic.num.partitions=1"] }, async (cluster) => {
  for (const topic of ["public", "listed", "private"]) await cluster.createTopic(topic);
  for (const topic of ["public", "listed"]) await cluster.tool(`producer-perf-test --topic ${topic} --num-records 1 --throughput -1 --payload-monotonic`);
  await cluster.tool("acls --add --allow-principal User:alice --operation Read --topic public");
  await cluster.tool("acls --add --allow-principal User:alice --operation Describe --topic listed");
  await cluster.tool("configs --alter --user alice --add-config producer_byte_rate=2000000");
  await cluster.tool("configs --alter --user alice --add-config SCRAM-SHA-512=[password=alice-secret]");
  await eventually(async () => assert.match(await cluster.tool("configs --describe --user alice"), /SCRAM-SHA-512/));
});

function allow(cluster, user, operations, resource) {
  return cluster.tool(`acls --add --allow-principal User:${user} ${resource}`, ...operations.split(" ").flatMap((name) => ["--operation", name]));
}

/** Opens a page, which must have exactly these buttons and, if given, tabs, and no notice about a missing permission. */
async function seeOffers(tab, address, buttons, tabs) {
  await tab.go(address);
  await eventually(async () => {
    await tab.settled();
    const found = await tab.offers();
    assert.deepEqual(found, { buttons, tabs: tabs ?? found.tabs, denials: [] });
  });
}

test("the super user sees ACLs, users and quotas, and leaves nothing behind for the next user", async (tab, cluster) => {
  tab.expectFailureOf("topics", "permissions", "node/overview");
  await tab.go("access");
  await tab.signIn("admin", cluster.adminPassword);
  await tab.seeRows("ACLs", ["Principal", "Operation", "Resource"], [["User:alice", "Describe", "listed"], ["User:alice", "Read", "public"]]);
  await tab.go("access?tab=users");
  await tab.seeRows("Users", ["User"], [["admin"], ["alice"], ["node"]]);
  await tab.go("access?tab=quotas");
  await tab.seeRows("Quotas", ["Limits"], [["producer_byte_rate 2 MB/s"]]);
  await tab.click("link", "Topics");
  await tab.seeRows("Topics", ["Name"], [["listed"], ["private"], ["public"]]);
  await tab.click("button", "Sign out");
  await tab.signIn("alice", "alice-secret");
  await tab.page.getByRole("table").waitFor();
  assert.deepEqual(await tab.rows("Topics", ["Name"]), [["listed"], ["public"]]);
});

test("a restricted user lands on their topics, and no page offers more than the ACLs allow", async (tab, cluster) => {
  await cluster.commit(["watched", "hidden"], "public", 0);
  await allow(cluster, "alice", "Describe", "--group watched");
  await tab.go("");
  await tab.signIn("alice", "alice-secret");
  await tab.seeRows("Topics", ["Name", "Size"], [["listed", undefined], ["public", undefined]]);
  assert.deepEqual(await tab.page.locator("aside nav a").allTextContents(), ["Overview", "Brokers", "Topics", "Groups", "Transactions"]);
  await tab.click("link", "public");
  await tab.seeRecords(["Value"], [["0"]]);
  await seeOffers(tab, "topics/public/partitions", [], ["Records", "Partitions", "Groups"]);
  await seeOffers(tab, "topics/listed", [], ["Partitions", "Groups"]);
  await seeOffers(tab, "brokers/2", [], ["Replicas"]);
  for (const address of ["brokers", "topics", "transactions", "groups"]) await seeOffers(tab, address, [], []);
  await tab.seeRows("Groups", ["Group"], [["watched"]]);
  await seeOffers(tab, "groups/watched", [], ["Partitions", "Members", "Rebalances"]);
  await seeOffers(tab, "overview", [], []);
  await tab.seeFigure("Topics", "2");
  const onAnyTopic = await tab.page.evaluate(async () => (await fetch("api/permissions?topic=*")).json());
  assert.deepEqual(onAnyTopic, { operations: ["READ", "DESCRIBE"] });
});

test("a link to a page that the ACLs deny shows a message, and the brokers reject a change that was not offered", async (tab) => {
  tab.expectFailureOf("session", "node", "records?topic=listed", "topic?name=private", "topics/create");
  await tab.go("topics/private");
  await tab.signIn("alice", "wrong");
  await tab.page.getByRole("alert").waitFor();
  await tab.signIn("alice", "alice-secret");
  for (const address of ["topics/private", "cores", "slow-requests", "clients", "access"]) {
    await tab.go(address);
    await tab.settled();
    await tab.see("Not authorized.");
  }
  assert.equal(await tab.call("records?topic=listed"), "denied");
  assert.equal(await tab.call("topics/create", { name: "mine" }), "denied");
});

test("each ACL adds the buttons and tabs that need it", async (tab, cluster) => {
  await allow(cluster, "bob", "All", "--topic team- --resource-pattern-type prefixed");
  await allow(cluster, "bob", "Read Write DescribeConfigs", "--topic public");
  await allow(cluster, "bob", "Read", "--group own");
  await allow(cluster, "bob", "Describe", "--cluster");
  await allow(cluster, "bob", "Describe DescribeConfigs", "--group queue");
  await cluster.tool("share-groups --reset-offsets --group queue --topic public --to-earliest --execute");
  await cluster.commit(["own"], "public", 0);
  await cluster.tool("configs --alter --user bob --add-config SCRAM-SHA-512=[password=bob-secret]");
  await eventually(async () => assert.match(await cluster.tool("configs --describe --user bob"), /SCRAM-SHA-512/));
  await tab.go("");
  await tab.signIn("bob", "bob-secret");
  await tab.see("Quorum");
  await seeOffers(tab, "overview", []);
  await seeOffers(tab, "topics/public/configs", ["Produce record"], ["Records", "Partitions", "Groups", "Configs"]);
  await seeOffers(tab, "access", []);
  assert.equal(await tab.page.getByRole("link", { name: "Quotas" }).count(), 0);
  await seeOffers(tab, "groups/own", ["Reset offsets"]);
  const rows = [{ topic: "public", partition: 0, current: "0", target: "1" }];
  assert.equal(await tab.call("groups/reset", { group: "own", confirm: "own", rows }), "ok");
  await logged(cluster, "user=bob", "groups/reset", "target=own", "rows=public-0:0->1");
  tab.expectFailureOf("node/lag?group=hidden");
  await tab.go("groups/hidden");
  await tab.page.getByText("The offsets are unknown.", { exact: true }).waitFor();
  await seeOffers(tab, "groups/queue/deliveries", []);
  await tab.seeFigure("Delivery limit", "5");
  await tab.see("Delivery counts need");
  await seeOffers(tab, "topics?search=other", []);
  await seeOffers(tab, "topics?search=team-a", ["Create topic"]);
  await tab.click("button", "Create topic");
  await tab.field("Name").fill("team-a");
  await tab.submit("Create");
  await tab.seeFigure("Partitions", "1");
  await seeOffers(tab, "topics/team-a/partitions", ["Delete", "Empty", "Add partitions", "Produce record"]);
  await seeOffers(tab, "topics", ["Create topic"]);
});

test("an ended session returns to the sign-in, and then to the same view", async (tab) => {
  tab.expectFailureOf("topics", "permissions");
  await tab.go("topics?search=pub");
  await tab.signIn("alice", "alice-secret");
  await tab.seeRows("Topics", ["Name"], [["public"]]);
  await tab.page.context().clearCookies();
  await tab.signIn("alice", "alice-secret");
  await tab.seeRows("Topics", ["Name"], [["public"]]);
});

test("a sign-in in another tab replaces the user and all that the page has loaded", async (tab, cluster) => {
  tab.expectFailureOf("topic", "node/");
  await tab.go("topics/private");
  await tab.signIn("admin", cluster.adminPassword);
  await tab.seeFigure("Partitions", "1");
  await tab.call("session", { mechanism: "SCRAM-SHA-512", username: "alice", password: "alice-secret" });
  await tab.page.locator(".user").getByText("alice").waitFor();
  await tab.see("Not authorized.");
});

test("a record is read and produced again only within the user's ACLs, and the log names the user", async (tab, cluster) => {
  tab.expectFailureOf("record", "topic", "permissions", "node/");
  const headers = Object.entries({ topic: "public", partition: "0", offset: "0" })
    .map(([name, data]) => ({ name: `__dlq.errors.${name}`, value: { encoding: "utf8", data } }));
  const address = "topics/public?from=offset&offset=1&open=0:1";
  await tab.go("topics");
  await tab.signIn("admin", cluster.adminPassword);
  await tab.see("private");
  assert.equal(await tab.call("records/produce", { topic: "public", headers }), "ok");
  await tab.go(address);
  await tab.click("button", "Move back");
  await confirm(tab, "public", "Move back");
  await tab.see("Moved 1 record");
  await logged(cluster, "user=admin", "records/move-back", "moved=0:1", "result=ok");
  await tab.submit("Close");
  await tab.click("button", "Sign out");
  await tab.signIn("alice", "alice-secret");
  await tab.page.locator(".user").getByText("alice").waitFor();
  await tab.go(address);
  await tab.see("Download record");
  assert.equal(await tab.page.getByRole("button", { name: /^Move/ }).count(), 0);
  await allow(cluster, "alice", "Write", "--topic listed");
  await tab.click("button", "Move back");
  await tab.see("You are not authorized to write to public.");
  assert.ok(!(await tab.offers()).buttons.includes("Produce again"));
  assert.equal(await tab.call("record?topic=listed&record=0:0"), "denied");
  assert.equal(await tab.call("records/resend", { from: "public", record: "0:0", topic: "public" }), "denied");
  await tab.call("records/move-back", { from: "public", records: "0:1", topic: "public", confirm: "public" });
  await logged(cluster, "user=alice", "records/move-back", "result=denied");
});

test("the sign-in takes a pasted name and any password that a user can be given, and says why it is shown", async (tab, cluster) => {
  tab.expectFailureOf("");
  await tab.go("topics");
  await tab.signIn("admin", "wrong");
  assert.equal(await tab.page.getByRole("alert").textContent(), "Authentication failed: Invalid username or password.");
  await tab.signIn("admin ", cluster.adminPassword);
  await tab.see("private");
  const set = (password) => tab.call("users/set", { name: "spacey", password, mechanism: "SCRAM-SHA-512" });
  assert.deepEqual([await set("two\nlines"), await set(" ")], ["invalid", "ok"]);
  await tab.click("button", "Sign out");
  await tab.see("Sign in to Corelog");
  assert.equal(await tab.page.getByText("session has ended").count(), 0);
  await tab.signIn("spacey", " ");
  await tab.page.locator(".user").getByText("spacey").waitFor();
  await tab.page.context().clearCookies();
  await tab.page.evaluate(() => document.dispatchEvent(new Event("visibilitychange")));
  await tab.see("Your session has ended");
});
