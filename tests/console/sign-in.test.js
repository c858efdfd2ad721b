// Sign-in with PLAIN, SCRAM-SHA-256 and signed OAuth tokens, and the end of a session, on a cluster whose console is read-only.

import assert from "node:assert/strict";
import { generateKeyPairSync, sign } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after } from "node:test";
import { eventually } from "./support/browser.js";
import { changeRoutes, send } from "./support/changes.js";
import { suite } from "./support/suite.js";

const PACKAGE = "org.apache.kafka.common.security";
const [issuerKeys, otherKeys] = [0, 1].map(() => generateKeyPairSync("ec", { namedCurve: "P-256" }));
const folder = mkdtempSync(join(tmpdir(), "corelog-jwks-"));
const jwks = join(folder, "keys.json");
writeFileSync(jwks, JSON.stringify({ keys: [{ ...issuerKeys.publicKey.export({ format: "jwk" }), kid: "1", use: "sig" }] }));
process.env.KAFKA_OPTS = `-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls=file:${jwks}`;
after(() => rmSync(folder, { recursive: true }));

const overrides = [
  "corelog.console.changes=false",
  "offsets.topic.num.partitions=1",
  "sasl.enabled.mechanisms=SCRAM-SHA-512,SCRAM-SHA-256,PLAIN,OAUTHBEARER",
  `listener.name.sasl_ssl.scram-sha-256.sasl.jaas.config=${PACKAGE}.scram.ScramLoginModule required;`,
  `listener.name.sasl_ssl.plain.sasl.jaas.config=${PACKAGE}.plain.PlainLoginModule required user_alice="alice-secret";`,
  `listener.name.sasl_ssl.oauthbearer.sasl.jaas.config=${PACKAGE}.oauthbearer.OAuthBearerLoginModule required;`,
  `listener.name.sasl_ssl.oauthbearer.sasl.server.callback.handler.class=${PACKAGE}.oauthbearer.OAuthBearerValidatorCallbackHandler`,
  `sasl.oauthbearer.jwks.endpoint.url=file:${jwks}`,
  "sasl.oauthbearer.expected.issuer=tests",
  "sasl.oauthbearer.expected.audience=kafka",
];

const test = suite({ isSecure: true, overrides }, async (cluster) => {
  for (const user of ["alice", "bob"]) {
    await cluster.tool(`acls --add --allow-principal User:${user} --operation Read --topic of-${user}`);
    await cluster.createTopic(`of-${user}`, 3);
  }
  await cluster.tool("producer-perf-test --topic of-bob --num-records 1 --throughput -1 --payload-monotonic");
  await cluster.commit(["readers"], "of-bob", 0);
});

function token({ privateKey }, lifetimeS) {
  const now = Math.floor(Date.now() / 1000);
  const parts = [{ alg: "ES256", kid: "1" }, { sub: "bob", iss: "tests", aud: "kafka", iat: now - 7200, exp: now + lifetimeS }];
  const text = parts.map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".");
  return `${text}.${sign("sha256", Buffer.from(text), { key: privateKey, dsaEncoding: "ieee-p1363" }).toString("base64url")}`;
}

test("PLAIN signs a user in with the right password only", async (tab) => {
  tab.expectFailureOf("session");
  await tab.go("");
  await tab.field("Mechanism").selectOption("PLAIN");
  await tab.signIn("alice", "wrong");
  await tab.see("Invalid username or password");
  await tab.signIn("alice", "alice-secret");
  await tab.seeRows("Topics", ["Name", "Records"], [["of-alice", "0"]]);
});

test("OAUTHBEARER signs in a token's subject, unless the token has expired or is signed with another key", async (tab) => {
  tab.expectFailureOf("session");
  await tab.go("");
  await tab.field("Mechanism").selectOption("OAUTHBEARER");
  for (const [text, status] of [[token(issuerKeys, -3600), 401], [token(otherKeys, 3600), 401], [token(issuerKeys, 3600), 200]]) {
    await tab.field("Token").fill(text);
    const [response] = await Promise.all([tab.page.waitForResponse((it) => it.request().method() === "POST"), tab.click("button", "Sign in")]);
    assert.equal(response.status(), status);
    if (status === 401) await tab.page.getByRole("alert").waitFor();
  }
  await tab.seeRows("Topics", ["Name", "Records"], [["of-bob", "1"]]);
  await tab.page.locator(".user").getByText("bob").waitFor();
});

test("a session ends when its token expires", async (tab) => {
  tab.expectFailureOf("");
  await tab.go("");
  await tab.field("Mechanism").selectOption("OAUTHBEARER");
  // On a loaded machine, a token can expire before its sign-in.
  await eventually(async () => {
    await tab.field("Token").fill(token(issuerKeys, 8));
    const [response] = await Promise.all([tab.page.waitForResponse((it) => it.request().method() === "POST"), tab.click("button", "Sign in")]);
    assert.equal(response.status(), 200);
  });
  await tab.page.locator(".user").waitFor();
  await tab.see("Sign in to Corelog");
  assert.equal(await tab.call("topics"), "unauthenticated");
});

test("SCRAM-SHA-256 signs a user in, until the password changes", async (tab, cluster) => {
  tab.expectFailureOf("");
  const setPassword = (password) => cluster.tool(`configs --alter --user alice --add-config SCRAM-SHA-256=[password=${password}]`);
  await setPassword("first");
  await eventually(async () => assert.match(await cluster.tool("configs --describe --user alice"), /SCRAM-SHA-256/));
  await tab.go("");
  await tab.field("Mechanism").selectOption("SCRAM-SHA-256");
  await tab.signIn("alice", "first");
  await tab.seeRows("Topics", ["Name"], [["of-alice"]]);
  await setPassword("second");
  await tab.see("Sign in to Corelog");
});

test("read-only mode offers even a super user no change, and rejects every one", async (tab, cluster) => {
  await tab.go("");
  await tab.signIn("admin", cluster.adminPassword);
  await tab.see("Read-only");
  for (const address of ["overview", "topics", "topics/of-bob/configs", "groups/readers", "access", "access?tab=users", "access?tab=quotas"]) {
    await tab.go(address);
    await tab.settled();
    assert.deepEqual((await tab.offers()).buttons, [], address);
  }
  for (const route of changeRoutes()) assert.equal(await send(tab, route, { name: "of-bob", confirm: "of-bob" }), "read_only", route);
  await tab.go("topics/of-bob");
  await tab.seeRecords(["Value"], [["0"]]);
});

test("a node's restart ends its sessions, and OAuth over PLAIN signs in with a token as the password", async (tab, cluster) => {
  const provider = createServer((_, response) => response.end(readFileSync(jwks))).listen(0, "127.0.0.1").unref();
  await once(provider, "listening");
  const options = `oauth.jwks.endpoint.uri="http://127.0.0.1:${provider.address().port}/keys" oauth.valid.issuer.uri="tests" oauth.check.access.token.type="false"`;
  tab.url = cluster.url(3);
  tab.expectFailureOf("");
  await tab.go("topics");
  await tab.signIn("admin", cluster.adminPassword);
  await tab.see("of-alice");
  await cluster.restartWith(
    3,
    ...overrides,
    `listener.name.sasl_ssl.plain.sasl.jaas.config=${PACKAGE}.plain.PlainLoginModule required ${options};`,
    "listener.name.sasl_ssl.plain.sasl.server.callback.handler.class=io.strimzi.kafka.oauth.server.plain.JaasServerOauthOverPlainValidatorCallbackHandler",
  );
  await tab.see("Sign in to Corelog");
  await cluster.ready(3);
  await tab.field("Mechanism").selectOption("PLAIN");
  await tab.signIn("bob", token(otherKeys, 3600));
  await tab.page.getByRole("alert").waitFor();
  await tab.signIn("bob", token(issuerKeys, 3600));
  await tab.seeRows("Topics", ["Name"], [["of-bob"]]);
  provider.close();
});
