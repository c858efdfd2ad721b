//! The settings, users and certificate rotation of a secured cluster. It has no PLAINTEXT listener.
//!
//! Nodes and the test's admin use mutual TLS, clients SASL_SSL with SCRAM. `allow.everyone.if.no.acl.found`
//! is on and every resource has an ACL, so a node that served before it had loaded the ACLs would serve the
//! denied clients.

use crate::secured::{SCRAM, append, data, scram_env};
use client::{Connection, Error};
use it::cluster::{Cluster, eventually, security};
use std::net::SocketAddr;
use std::time::Duration;

pub const TIMEOUT: Duration = Duration::from_secs(30);
const KEY_STORE: &str = "node.pem";

/// Rewrites the nodes' properties, which both Kafka and Corelog then start with.
pub fn configure(cluster: &mut Cluster) {
    for node in cluster.ids().map(|id| &cluster[id]) {
        let store = node.folder().join(KEY_STORE);
        std::fs::copy(data("server.pem"), &store).expect("the folder is writable");
        let listeners = format!(
            "NODES://{},CLIENTS://{},CONTROLLER://{}",
            node.address(),
            node.external(),
            node.controller()
        );
        let settings = format!(
            "listeners={listeners}\nadvertised.listeners={listeners}\ninter.broker.listener.name=NODES\n\
             listener.security.protocol.map=NODES:SSL,CLIENTS:SASL_SSL,CONTROLLER:SSL\n\
             ssl.keystore.type=PEM\nssl.keystore.location={}\nssl.truststore.type=PEM\nssl.truststore.location={}\n\
             ssl.client.auth=required\nssl.principal.mapping.rules=RULE:^.*O=Acme.*$/admin/,DEFAULT\n\
             sasl.enabled.mechanisms=SCRAM-SHA-512\nlistener.name.clients.scram-sha-512.sasl.jaas.config={SCRAM};\n\
             authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n\
             super.users=User:CN=node;User:admin\nallow.everyone.if.no.acl.found=true\n",
            store.display(),
            data("ca.crt"),
        );
        append(node, &settings);
        // No node is killed, and a cold JVM on a busy machine is slow at TLS handshakes.
        append(node, "broker.session.timeout.ms=30000\ncontroller.quorum.fetch.timeout.ms=10000\n");
        append(node, "controller.quorum.election.timeout.ms=2000\n");
    }
    cluster.connect_as(&tls("ca.crt", Some(&data("client.pem"))));
}

/// Creates the users `app`, which has ACLs, and `stranger`. Returns the addresses and the environment of
/// clients that run as `app`.
pub fn add_users(cluster: &Cluster) -> (Vec<SocketAddr>, Vec<(&'static str, String)>) {
    let admin =
        |tool: &str, args: &str| cluster.tool(tool, args).unwrap_or_else(|printed| panic!("{printed}"));
    admin("acls", "--add --allow-principal User:app --topic * --group * --transactional-id *");
    admin("acls", "--add --allow-principal User:app --operation Describe --cluster");
    for user in ["stranger", "app"] {
        let credential = format!("SCRAM-SHA-512=[password={user}]");
        admin(
            "configs",
            &format!("--alter --entity-type users --entity-name {user} --add-config {credential}"),
        );
    }
    let addresses: Vec<SocketAddr> = cluster.ids().map(|id| cluster[id].external()).collect();
    // That credential is the last metadata record, so a node that has applied it also has the ACLs.
    for address in &addresses {
        eventually("app authenticates", || connect(*address, &scram("ca.crt", "app", "app")).ok());
    }
    (addresses, scram_env("app"))
}

/// Rotates the key of every listener by replacing the key store file, then restores the client listener's old
/// key with IncrementalAlterConfigs. No new connection may fail meanwhile. `after_each` runs after each
/// change of a node.
pub fn rotate(cluster: &Cluster, after_each: impl Fn()) {
    let admin = |trusted: &str| tls(trusted, Some(&data("client.pem")));
    let app = |trusted: &str| scram(trusted, "app", "app");
    type Properties<'a> = &'a dyn Fn(&str) -> String;
    // A client that trusts only one certificate reveals whether the listener presents that certificate.
    let serves = |address, client: Properties<'_>, certificate| {
        connect(address, &client("ca.crt")).expect("a new connection succeeds during the rotation");
        connect(address, &client(certificate)).is_ok()
    };
    for node in cluster.ids().map(|id| &cluster[id]) {
        let listeners: [(_, Properties<'_>); 3] =
            [(node.address(), &admin), (node.controller(), &admin), (node.external(), &app)];
        let renewed = || listeners.map(|(address, client)| serves(address, client, "renewed.crt"));
        assert_eq!(renewed(), [false; 3]);
        let next = node.folder().join("next.pem");
        std::fs::copy(data("renewed.pem"), &next).expect("the folder is writable");
        std::fs::rename(next, node.folder().join(KEY_STORE)).expect("the folder is writable");
        eventually("all listeners have the new certificate", || (renewed() == [true; 3]).then_some(()));
        after_each();
    }
    for id in cluster.ids() {
        let setting = format!("listener.name.clients.ssl.keystore.location={}", data("server.pem"));
        let args = format!("--alter --entity-type brokers --entity-name {id} --add-config {setting}");
        cluster.tool("configs", &args).unwrap_or_else(|printed| panic!("{printed}"));
        eventually("clients get the configured certificate", || {
            serves(cluster[id].external(), &app, "server.crt").then_some(())
        });
        after_each();
    }
}

/// Client properties for SSL. `trusted` names a certificate of the TLS tests, `key_store` is a path.
pub fn tls(trusted: &str, key_store: Option<&str>) -> String {
    let key_store = key_store.map_or_default(|path| format!("ssl.keystore.location={path}\n"));
    format!("security.protocol=SSL\nssl.truststore.location={}\n{key_store}", data(trusted))
}

/// Client properties for SASL_SSL.
pub fn scram(trusted: &str, user: &str, password: &str) -> String {
    format!(
        "security.protocol=SASL_SSL\nssl.truststore.location={}\nsasl.mechanism=SCRAM-SHA-512\n\
         sasl.jaas.config={SCRAM} username={user} password={password};\n",
        data(trusted)
    )
}

fn connect(address: SocketAddr, properties: &str) -> Result<Connection, Error> {
    Connection::connect_with(&address.to_string(), "secured", TIMEOUT, &security(properties))
}
