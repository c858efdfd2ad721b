//! A secured cluster of one Apache Kafka node and one Corelog node, both brokers and voters, under Java and
//! librdkafka clients.
//!
//! The quorum uses mutual TLS, brokers and clients use SASL_SSL with SCRAM, and the authorizer is on. Each
//! node leads one partition and follows the other, so `acks=all` needs TLS and SASL to work in both
//! directions. A PLAINTEXT listener serves the set-up. The part then checks the manual's example files.

use crate::host::{KAFKA_VERSION, kafka_tool, start_kafka};
use crate::report::Report;
use crate::{here, secured_manual};
use it::cluster::{BOTH, Cluster, Voters, corelog, eventually};
use it::node::Node;
use std::io::Write;
use std::process::Command;

pub const SCRAM: &str = "org.apache.kafka.common.security.scram.ScramLoginModule required";

/// Returns how many checks failed.
pub fn run() -> u32 {
    let mut report = Report::new("secured");
    let mut cluster = Cluster::format("secured", &[BOTH, BOTH], Voters::Static, &[]);
    cluster.ids().for_each(|id| secure(&cluster[id]));
    cluster[2].start();
    start_kafka(KAFKA_VERSION, &mut cluster[1], |_| {});
    check_clients(&mut report, &cluster);
    drop(cluster);
    secured_manual::check(&mut report);
    report.close()
}

/// A certificate or store of the TLS tests.
pub fn data(name: &str) -> String {
    here().join("../../protocol/security/tls/tests/data").join(name).display().to_string()
}

/// Appends to a node's properties. The last assignment of a key wins.
pub fn append(node: &Node, settings: &str) {
    let file = std::fs::File::options().append(true).open(node.properties());
    file.and_then(|mut file| file.write_all(settings.as_bytes())).expect("the folder is writable");
}

/// The environment with which smoke programs and those of `programs/` use SASL_SSL. The user's name is also
/// the password.
pub fn scram_env(user: &str) -> Vec<(&'static str, String)> {
    vec![("TLS_CA", data("ca.crt")), ("SCRAM_USER", user.to_owned()), ("SCRAM_PASSWORD", user.to_owned())]
}

fn secure(node: &Node) {
    let listeners = format!(
        "PLAINTEXT://{},SECURE://{},CONTROLLER://{}",
        node.address(),
        node.external(),
        node.controller()
    );
    let settings = format!(
        "listeners={listeners}\nadvertised.listeners={listeners}\n\
         listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SECURE:SASL_SSL,CONTROLLER:SSL\ninter.broker.listener.name=SECURE\n\
         ssl.keystore.location={}\nssl.keystore.password=st\\u00f6re-secret\nssl.key.password=key-secret\n\
         ssl.truststore.location={}\nssl.truststore.password=secret\nssl.client.auth=required\n\
         sasl.enabled.mechanisms=SCRAM-SHA-512\nsasl.mechanism.inter.broker.protocol=SCRAM-SHA-512\n\
         listener.name.secure.scram-sha-512.sasl.jaas.config={SCRAM} username=node password=node;\n\
         connections.max.reauth.ms=5000\n\
         authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n\
         super.users=User:ANONYMOUS;User:node;User:CN=node\n",
        data("server.jks"),
        data("trust.p12"),
    );
    append(node, &settings);
}

fn check_clients(report: &mut Report, cluster: &Cluster) {
    let admin = |words: &str| {
        eventually(words, || corelog(&format!("{words} --bootstrap-server {}", cluster[2].address())).ok())
    };
    for user in ["node", "app", "stranger"] {
        admin(&format!(
            "configs --alter --entity-type users --entity-name {user} --add-config SCRAM-SHA-512=[password={user}]"
        ));
    }
    admin("acls --add --allow-principal User:app --operation Read --operation Write --topic t");
    admin("topics --create --topic t --replica-assignment 1:2,2:1 --config min.insync.replicas=2");
    let bootstrap = cluster[2].external().to_string();
    let folder = cluster[2].folder();

    report.check("kafka-clients produces with acks=all to both leaders", || {
        let properties = format!(
            "security.protocol=SASL_SSL\nssl.truststore.location={}\nsasl.mechanism=SCRAM-SHA-512\n\
             sasl.jaas.config={SCRAM} username=app password=app;\n\
             partitioner.class=org.apache.kafka.clients.producer.RoundRobinPartitioner\n",
            data("trust.jks"),
        );
        let config = folder.file("app.properties", &properties).display().to_string();
        let words = [
            "console-producer",
            "--bootstrap-server",
            &bootstrap,
            "--topic",
            "t",
            "--command-config",
            &config,
        ];
        let input = std::fs::File::open(folder.file("input", &"record\n".repeat(100)));
        output(kafka_tool(KAFKA_VERSION).args(words).stdin(input.map_err(|error| error.to_string())?))
            .map(|_| String::new())
    });
    let kcat = |user: &str, partition: &str| {
        let settings = format!(
            "security.protocol=SASL_SSL ssl.ca.location={} sasl.mechanism=SCRAM-SHA-512 sasl.username={user} sasl.password={user}",
            data("ca.crt")
        );
        let mut command = Command::new("timeout");
        command.args(["60", "kcat", "-b", &bootstrap, "-C", "-e", "-q", "-t", "t", "-p", partition]);
        output(command.args(settings.split(' ').flat_map(|setting| ["-X", setting])))
    };
    // Kafka rejects the SCRAM of Debian's librdkafka, so kcat reads only what Corelog leads.
    report.check("both partitions have their records, and librdkafka reads Corelog's", || {
        let ends = admin("get-offsets --topic t");
        let count = kcat("app", "1")?.lines().count();
        if ends == "t:0:50\nt:1:50\n" && count == 50 {
            Ok(String::new())
        } else {
            Err(format!("{ends:?}, {count} read"))
        }
    });
    report.check("a user without ACLs is denied", || match kcat("stranger", "1") {
        Err(error) if error.contains("Topic authorization failed") => Ok(String::new()),
        other => Err(format!("{other:?}")),
    });
}

pub fn output(command: &mut Command) -> Result<String, String> {
    let done = command.output().map_err(|error| error.to_string())?;
    let stdout = String::from_utf8_lossy(&done.stdout).into_owned();
    if done.status.success() { Ok(stdout) } else { Err(stdout + &String::from_utf8_lossy(&done.stderr)) }
}
