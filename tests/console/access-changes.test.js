// Changes of ACLs, SCRAM users and quotas, and the user in the log, on a cluster with TLS and SCRAM.

import assert from "node:assert/strict";
import { eventually } from "./support/browser.js";
import { changeRoutes, clickInRow, closed, confirm, logged, nodeLog, send } from "./support/changes.js";
import { suite } from "./support/suite.js";

const ACL = { principal: "User:bob", host: "*", permission: "ALLOW", resourceType: "TOPIC", patternType: "PREFIXED", resourceName: "<b>" };

const test = suite({ isSecure: true }, (cluster) => cluster.createTopic("orders"));

async function openAsAdmin(tab, cluster, address) {
  await tab.go(address);
  await tab.signIn("admin", cluster.adminPassword);
}

test("ACLs are added, edited and deleted one at a time", async (tab, cluster) => {
  tab.expectFailureOf("acls/create");
  await openAsAdmin(tab, cluster, "access");
  await tab.click("button", "Add ACL");
  await tab.field("Principal").fill("bob");
  await tab.field("Pattern").selectOption("PREFIXED");
  await tab.field("Resource name").fill(ACL.resourceName);
  for (const operation of ["Read", "Write"]) await tab.field(operation).check();
  await tab.submit("Save");
  await tab.see("as in User:alice");
  await tab.field("Principal").fill("User:bob ");
  await tab.submit("Save");
  await tab.seeRows("ACLs", ["Operation", "Resource"], [["Read", "<b>Prefixed"], ["Write", "<b>Prefixed"]]);
  await logged(cluster, "user=admin", "acls/create", "target=User:bob", "result=ok", "permission=ALLOW operations=READ,WRITE");

  const read = { ...ACL, operation: "READ", confirm: "User:bob" };
  for (const wrong of [{ operation: "ANY" }, { patternType: "MATCH" }, { resourceName: null }, { confirm: "" }]) {
    assert.equal(await send(tab, "acls/delete", { ...read, ...wrong }), "invalid");
  }
  // Neither a rejected replacement nor an identical one deletes the ACL.
  assert.equal(await send(tab, "acls/create", { ...read, resourceName: "", operations: ["READ"], replaces: read }), "invalid");
  assert.equal(await send(tab, "acls/create", { ...read, operations: ["READ"], replaces: read }), "ok");

  await clickInRow(tab, "Write", "Edit");
  await tab.field("Permission").selectOption("DENY");
  await confirm(tab, "User:bob", "Save");
  await tab.seeRows("ACLs", ["Permission", "Operation"], [["Allow", "Read"], ["Deny", "Write"]]);
  await clickInRow(tab, "Read", "Delete");
  await confirm(tab, "User:bob", "Delete");
  await tab.seeRows("ACLs", ["Permission", "Operation"], [["Deny", "Write"]]);
  assert.equal(await send(tab, "acls/delete", read), "not_found");
});

test("a user is added, gets a new password for both mechanisms, and is deleted", async (tab, cluster) => {
  const type = async (password, repeated = password) => {
    await tab.field("Password").fill(password);
    await tab.field("Repeat password").fill(repeated);
  };
  const signIn = (username, password) => send(tab, "session", { mechanism: "SCRAM-SHA-512", username, password });
  await openAsAdmin(tab, cluster, "access?tab=users");
  await tab.click("button", "Add user");
  await tab.field("Name").fill("carol");
  await type("first-sesame", "mistyped");
  await tab.submit("Save");
  await tab.see("The passwords differ.");
  await type("first-sesame");
  await tab.submit("Save");
  await closed(tab);
  const carol = { name: "carol", password: "other-sesame", mechanism: "SCRAM-SHA-512" };
  assert.equal(await send(tab, "users/set", carol), "conflict");
  assert.equal(await send(tab, "users/set", { ...carol, confirm: "carol", iterations: 2e9 }), "invalid");

  await clickInRow(tab, "carol", "Change password");
  await type('second,"sesame"');
  await tab.field("Mechanism").selectOption("SCRAM-SHA-256");
  await confirm(tab, "carol", "Save");
  await closed(tab);
  tab.expectFailureOf("");
  await eventually(async () => assert.equal(await signIn("carol", 'second,"sesame"'), "ok"));
  assert.equal(await signIn("carol", "first-sesame"), "unauthenticated");
  assert.equal(await signIn("admin", cluster.adminPassword), "ok");
  await tab.page.reload();
  await clickInRow(tab, /carol.*256.*512/, "Delete");
  await confirm(tab, "carol", "Delete");
  await tab.seeRows("Users", ["User"], [["admin"], ["node"]]);
  await logged(cluster, "user=admin", "users/delete", "target=carol", "result=ok");
  assert.doesNotMatch(nodeLog(cluster), /sesame/);
});

test("a quota is added, edited and deleted", async (tab, cluster) => {
  tab.expectFailureOf("quotas/set");
  await openAsAdmin(tab, cluster, "access?tab=quotas");
  await tab.click("button", "Add quota");
  await tab.field("Applies to").selectOption("User and client id");
  await tab.page.getByRole("textbox", { name: "User" }).fill("bob");
  await tab.field("Default for every client-id").check();
  await tab.field("producer_byte_rate").fill("0");
  await tab.submit("Save");
  await tab.page.getByRole("dialog").getByRole("alert").waitFor();
  await tab.field("producer_byte_rate").fill("2000000");
  await tab.submit("Save");
  await tab.seeRows("Quotas", ["Entity", "Limits"], [["userbobclient-idDefault", "producer_byte_rate 2 MB/s"]]);
  await logged(cluster, "user=admin", "user:bob,client-id:<default>", "result=ok", "producer_byte_rate:2000000");
  await tab.click("button", "Edit");
  await tab.field("producer_byte_rate").fill("");
  await tab.field("request_percentage").fill("12.5");
  await tab.submit("Save");
  await tab.seeRows("Quotas", ["Limits"], [["request_percentage 12.5"]]);
  await tab.click("button", "Delete");
  await tab.submit("Delete");
  await tab.see("No quotas.");
});

test("a pasted name is trimmed, and Show lists only that user's ACLs", async (tab, cluster) => {
  await cluster.tool("acls --add --allow-principal User:app --allow-principal User:app2 --operation Read --topic orders");
  await openAsAdmin(tab, cluster, "access?tab=users&search=app");
  await tab.click("button", "Add user");
  await tab.field("Name").fill("\u202a app\u00a0\u200e");
  for (const label of ["Password", "Repeat password"]) await tab.field(label).fill("sesame");
  await tab.field("Mechanism").selectOption("SCRAM-SHA-256");
  await tab.see("No listener of node 1 offers SCRAM-SHA-256");
  await tab.submit("Save");
  await tab.seeRows("Users", ["User"], [["app"]]);
  await tab.click("link", "Show");
  await tab.seeRows("ACLs", ["Principal"], [["User:app"]]);
  for (const [route, body] of Object.entries({
    "users/set": { name: "app\t", password: "sesame", mechanism: "SCRAM-SHA-512" },
    "quotas/set": { entity: [{ type: "client-id", name: "\u200bapp" }], values: { request_percentage: 50 } },
    "acls/create": { ...ACL, principal: "User:app ", operations: ["READ"] },
  })) {
    assert.equal(await send(tab, route, body), "invalid", route);
  }
});

test("a new quota shows the limits that it replaces", async (tab, cluster) => {
  await cluster.tool("configs --alter --user app --add-config producer_byte_rate=1000000");
  await cluster.tool("configs --alter --user-defaults --add-config consumer_byte_rate=900000000");
  await openAsAdmin(tab, cluster, "access?tab=quotas&search=app");
  await tab.click("button", "Add quota");
  const seeOld = (text) => tab.page.getByRole("dialog").locator(".notice", { hasText: "has a quota already" }).getByText(text).waitFor();
  await tab.field("Default for every user").check();
  await seeOld("consumer_byte_rate 900 MB/s");
  await tab.field("Default for every user").uncheck();
  await tab.page.getByRole("textbox", { name: "User" }).fill("app ");
  await seeOld("producer_byte_rate 1 MB/s");
  await tab.field("producer_byte_rate").fill("3000000");
  await tab.submit("Save");
  await tab.seeRows("Quotas", ["Entity", "Limits"], [["userapp", "producer_byte_rate 3 MB/s"]]);
});

test("an ACL that can never match gets a warning", async (tab, cluster) => {
  await openAsAdmin(tab, cluster, "access");
  await tab.click("button", "Add ACL");
  const warnings = tab.page.getByText("This ACL may never match");
  for (const [label, wrong, right] of [
    ["Principal", "user:app", "User:app"], ["Principal", "User:app*", "User:*"],
    ["Host", "kafka-1", "10.0.0.1"], ["Host", "::1", "0:0:0:0:0:0:0:1"],
    ["Resource name", "orders-*", "*"], ["Resource name", "a,b", "a.b"],
  ]) {
    await tab.field(label).fill(wrong);
    await warnings.waitFor();
    await tab.field(label).fill(right);
    await warnings.waitFor({ state: "detached" });
  }
});

test("a user who may only describe is offered no change, and each attempt is denied and logged", async (tab, cluster) => {
  await cluster.tool("acls --add --allow-principal User:dave --operation Describe --operation DescribeConfigs --cluster --topic orders");
  await cluster.tool("configs --alter --user dave --add-config SCRAM-SHA-512=[password=dave-secret]");
  await eventually(async () => assert.match(await cluster.tool("configs --describe --user dave"), /SCRAM-SHA-512/));
  await tab.go("access");
  await tab.signIn("dave", "dave-secret");
  await tab.see("User:dave");
  assert.deepEqual(await tab.page.locator("main button").allTextContents(), []);
  for (const [route, body] of Object.entries({
    "acls/create": { ...ACL, operations: ["ALL"] },
    "users/set": { name: "erin", password: "sesame", mechanism: "SCRAM-SHA-256" },
    "users/delete": { name: "dave", confirm: "dave" },
    "quotas/set": { entity: [{ type: "user", name: "dave" }], values: { request_percentage: 50 } },
    "groups/configure": { group: "workers", configs: { "share.delivery.count.limit": "3" } },
    "topics/empty": { name: "orders", confirm: "orders" },
    "topics/replicate": { name: "orders", replicationFactor: 2, confirm: "orders" },
  })) {
    assert.equal(await send(tab, route, body), "denied", route);
  }
  for (const route of changeRoutes()) assert.equal(await send(tab, route, ["no object"]), "invalid", route);
  for (const route of changeRoutes()) await logged(cluster, "user=dave", `POST ${route}`, "result=invalid");
});

// It breaks the cluster, so it is the last.
test("the brokers' own user is named before it is deleted, and the overview names the failed logins", async (tab, cluster) => {
  tab.expectFailureOf("");
  const warning = tab.page.getByText("Brokers sign in to each other as this user");
  await openAsAdmin(tab, cluster, "access?tab=users");
  await clickInRow(tab, "dave", "Delete");
  await tab.see("Clients that use the current password");
  assert.equal(await warning.count(), 0);
  await tab.submit("Cancel");
  await clickInRow(tab, "node", "Delete");
  await warning.waitFor();
  await confirm(tab, "node", "Delete");
  await closed(tab);
  await cluster.restartWith(3);
  await tab.go("overview");
  await tab.see("rejects logins of clients or brokers");
});
