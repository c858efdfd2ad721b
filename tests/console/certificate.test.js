// Sign-in and peers on a cluster with only mutual TLS.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { eventually } from "./support/browser.js";
import { concatenate, formatWithMutualTls, issue, openssl } from "./support/mutual-tls.js";
import { suite } from "./support/suite.js";

const NODES = [1, 2, 3];

const test = suite({ isSecure: true, format: formatWithMutualTls }, async (cluster) => {
  for (const [name, issuer] of [["alice", "ca"], ["bob", "partner-ca"], ["other-ca"], ["carol", "other-ca"]]) issue(cluster, name, issuer);
  await cluster.tool("acls --add --allow-principal User:alice --operation Read --operation Write --topic public");
  await cluster.tool("acls --add --allow-principal User:alice --allow-principal User:bob --operation Describe --topic listed");
  for (const topic of ["public", "listed", "private"]) await cluster.tool(`topics --create --topic ${topic} --replica-assignment 1,2,3`);
});

async function signIn(tab, { dir }, certificate, key) {
  await tab.field("Client certificate").setInputFiles(join(dir, certificate));
  await tab.field("Private key").setInputFiles(key ? join(dir, key) : []);
  await tab.click("button", "Sign in");
}

test("every broker and the controller authorize the certificate's principal, and not the node", async (tab, cluster) => {
  tab.expectFailureOf("topics", "records/produce", "node/overview");
  await tab.go("");
  assert.equal(await tab.call("topics"), "unauthenticated");
  await signIn(tab, cluster, "alice.crt", "alice.key");
  await tab.seeRows("Topics", ["Name", "Records"], [["listed", "0"], ["public", "0"]]);
  await tab.page.locator(".user").getByText("alice", { exact: true }).waitFor();
  const log = (node) => readFileSync(join(cluster.dir, `node-${node}/server.log`), "utf8");
  for (const node of NODES) {
    const record = { partition: node - 1, key: null, value: { encoding: "utf8", data: `on ${node}` }, headers: [] };
    assert.equal(await tab.call("records/produce", { topic: "public", ...record }), "ok");
    assert.equal(await tab.call("records/produce", { topic: "listed", ...record }), "denied");
    await eventually(() => assert.match(log(node), /principal=User:alice .*operation=WRITE .*TOPIC:listed/));
  }
  assert.equal(await tab.call("topics/delete", { name: "public", confirm: "public" }), "denied");
  assert.equal(await tab.call("node/overview"), "denied");
  await tab.click("link", "public");
  await tab.seeRecords(["Value"], [["on 3"], ["on 2"], ["on 1"]]);
  assert.match(log(1), /console change.* user=alice /);
  assert.ok(!log(1).includes(readFileSync(join(cluster.dir, "alice.key"), "utf8").split("\n")[2]));
});

test("files that do not authenticate a user are rejected with the reason", async (tab, cluster) => {
  tab.expectFailureOf("session");
  openssl(cluster, "pkey -in alice.key -aes256 -passout pass:secret -out encrypted.key");
  openssl(cluster, "pkcs12 -export -in alice.pem -passout pass:secret -out alice.p12");
  await tab.go("");
  for (const [certificate, key, reason] of [
    ["node.crt", null, "The files have no private key"],
    ["alice.key", null, "The files have no certificate"],
    ["node.crt", "alice.key", "the private key does not belong to the first certificate"],
    ["carol.pem", null, "its issuer is not in the trust store"],
    ["alice.crt", "encrypted.key", "The private key is encrypted"],
    ["alice.p12", null, "alice.p12 is not a readable PEM file"],
  ]) {
    await signIn(tab, cluster, certificate, key);
    await tab.see(reason);
  }
  assert.equal(await tab.call("session", { mechanism: "PLAIN", username: "node", password: "any" }), "invalid");
  openssl(cluster, "pkcs12 -in alice.p12 -passin pass:secret -noenc -out converted.pem");
  await signIn(tab, cluster, "converted.pem", "converted.pem");
  await tab.seeRows("Topics", ["Name"], [["listed"], ["public"]]);
});

test("peers' plots and alerts arrive through metrics listeners with TLS and users", async (tab, cluster) => {
  issue(cluster, "ops", "ca");
  await cluster.tool("acls --add --allow-principal User:ops --operation Describe --cluster");
  tab.url = cluster.url(3).replace("https", "http");
  await tab.go("brokers/2");
  await signIn(tab, cluster, "ops.pem");
  await tab.see("Node 2 needs a new certificate");
  await tab.go("overview");
  await tab.page.getByRole("region", { name: "Busiest core" }).getByText(/Node 1 \d.*Node 2 \d.*Node 3 \d/).waitFor();
});

test("`corelog clients` sends a certificate only when it is given one to sign in with", async (_, cluster) => {
  await assert.rejects(cluster.tool("clients"), /pass --certificate/);
  const { nodes, clients } = JSON.parse(await cluster.tool("clients --json --certificate", join(cluster.dir, "ops.pem")));
  assert.deepEqual(nodes, NODES);
  assert.deepEqual(new Set(clients.map(({ principal }) => principal)), new Set([null, "User:ops"]));
});

test("the session ends when the listener no longer accepts the certificate", async (tab, cluster) => {
  tab.expectFailureOf("topics", "permissions");
  await tab.go("");
  await signIn(tab, cluster, "bob.pem");
  await tab.seeRows("Topics", ["Name"], [["listed"]]);
  concatenate(cluster, "trust.pem", ["ca.crt"]);
  await eventually(async () => assert.equal(await tab.call("topics"), "unauthenticated"));
});
