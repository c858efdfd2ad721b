// Sign-in and ACLs, on a cluster with TLS and SCRAM.

import assert from "node:assert/strict";
import { eventually } from "./support/browser.js";
import { suite } from "./support/suite.js";

const test = suite({ isSecure: true }, async (cluster) => {
  for (const topic of ["public", "listed", "private"]) await cluster.createTopic(topic);
  await cluster.tool("producer-perf-test --topic public --num-records 1 --throughput -1 --payload-monotonic");
  await cluster.tool("acls --add --allow-principal User:alice --operation Read --topic public");
  await cluster.tool("acls --add --allow-principal User:alice --operation Describe --topic listed");
  await cluster.tool("configs --alter --user alice --add-config producer_byte_rate=2000000");
  await cluster.tool("configs --alter --user alice --add-config SCRAM-SHA-512=[password=alice-secret]");
  await eventually(async () => assert.match(await cluster.tool("configs --describe --user alice"), /SCRAM-SHA-512/));
});

test("the super user sees ACLs, users and quotas, and leaves nothing behind for the next user", async (tab, cluster) => {
  tab.expectFailureOf("topics", "node/overview");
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

test("a restricted user sees what the ACLs allow, and a message for the rest", async (tab) => {
  tab.expectFailureOf("session", "node/", "records?topic=listed", "topic?name=private", "topics/create", "maintenance");
  await tab.go("topics");
  await tab.signIn("alice", "wrong");
  await tab.page.getByRole("alert").waitFor();
  await tab.signIn("alice", "alice-secret");
  await tab.seeRows("Topics", ["Name"], [["listed"], ["public"]]);

  await tab.click("button", "Create topic");
  await tab.field("Name").fill("mine");
  await tab.submit("Create");
  await tab.page.getByRole("dialog").getByText("Not authorized.").waitFor();
  await tab.click("button", "Cancel");

  await tab.click("link", "public");
  await tab.seeRecords(["Value"], [["0"]]);
  for (const address of ["topics/listed", "topics/private", "cores", "access", "overview"]) {
    await tab.go(address);
    await tab.settled();
    await tab.see("Not authorized.");
    assert.deepEqual(await tab.rows("Records", ["Value"]), []);
  }
  await tab.seeFigure("Topics", "2");
});

test("an ended session returns to the sign-in, and then to the same view", async (tab) => {
  tab.expectFailureOf("topics", "node/overview");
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
  await tab.page.evaluate(async (credentials) => {
    const { csrfToken } = await (await fetch("api/session")).json();
    const headers = { "Content-Type": "application/json", "X-CSRF-Token": csrfToken };
    await fetch("api/session", { method: "POST", headers, body: JSON.stringify(credentials) });
  }, { mechanism: "SCRAM-SHA-512", username: "alice", password: "alice-secret" });
  await tab.page.locator(".user").getByText("alice").waitFor();
  await tab.see("Not authorized.");
});
