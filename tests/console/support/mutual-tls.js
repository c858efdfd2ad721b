// The files of a three-node cluster whose listeners all require a client certificate. The nodes are super users.
// Their consoles are peers through the metrics listeners. The admin listener of node 3 has no TLS.

import { execFileSync } from "node:child_process";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { BINARY, PEERS_SECRET } from "./cluster.js";

const NODES = [1, 2, 3];

/** Runs in the cluster's directory. `words` is split at spaces. */
export function openssl({ dir }, words) {
  execFileSync("openssl", words.split(" "), { cwd: dir, stdio: "pipe" });
}

/** Writes NAME.key, NAME.crt, and NAME.pem with both. Without an issuer, the certificate is a CA. It expires soon enough for an alert. */
export function issue(cluster, name, issuer) {
  const signing = issuer ? `FALSE -addext subjectAltName=IP:127.0.0.1 -CA ${issuer}.crt -CAkey ${issuer}.key` : "TRUE";
  const key = `-newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -keyout ${name}.key`;
  openssl(cluster, `req -x509 -days 10 ${key} -subj /O=tests/CN=${name} -out ${name}.crt -addext basicConstraints=CA:${signing}`);
  concatenate(cluster, `${name}.pem`, [`${name}.key`, `${name}.crt`]);
}

export function concatenate({ dir }, target, sources) {
  writeFileSync(join(dir, target), sources.map((name) => readFileSync(join(dir, name), "utf8")).join(""));
}

/** The `format` option of `Cluster.start`. The nodes trust `ca` and `partner-ca`, in trust.pem. */
export function formatWithMutualTls(cluster) {
  const { dir, port } = cluster;
  for (const [name, issuer] of [["ca"], ["partner-ca"], ["node", "ca"]]) issue(cluster, name, issuer);
  concatenate(cluster, "trust.pem", ["ca.crt", "partner-ca.crt"]);
  const stores = `ssl.keystore.type=PEM
    ssl.keystore.location=${dir}/node.pem
    ssl.truststore.type=PEM
    ssl.truststore.location=${dir}/trust.pem`;
  writeFileSync(join(dir, "admin.properties"), `security.protocol=SSL\n${stores}`);
  const address = (node, offset) => `127.0.0.1:${port + 10 * (node - 1) + offset}`;
  for (const node of NODES) {
    const folder = join(dir, `node-${node}`);
    mkdirSync(folder);
    writeFileSync(join(folder, "server.properties"), `${stores}
      node.id=${node}
      process.roles=broker,controller
      log.dirs=${folder}/data
      controller.quorum.voters=${NODES.map((id) => `${id}@${address(id, 1)}`)}
      controller.listener.names=CONTROLLER
      listeners=SSL://${address(node, 0)},CONTROLLER://${address(node, 1)}
      listener.security.protocol.map=SSL:SSL,CONTROLLER:SSL
      inter.broker.listener.name=SSL
      ssl.client.auth=required
      ssl.principal.mapping.rules=RULE:^CN=([^,]+),.*$/$1/
      authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
      super.users=User:node
      corelog.admin.listener=${address(node, 2)}
      corelog.admin.tls=${node === 3 ? "" : "SSL"}
      corelog.metrics.listener=${address(node, 3)}
      corelog.metrics.tls=SSL
      corelog.metrics.users=prometheus:scrape-secret
      corelog.console.peers=${NODES.map((id) => `${id}@https://${address(id, 3)}`)}
      corelog.console.peers.secret=${PEERS_SECRET}
      corelog.console.changes=true
      corelog.shards=1`);
    execFileSync(BINARY, ["storage", "format", "--cluster-id", "bXV0dWFsLXRscy10ZXN0cw", "--config", join(folder, "server.properties")]);
  }
}
