//! The secured example files of `docs/secure/security.md` on Apache Kafka and its Java client.
//!
//! Corelog accepts files that Kafka rejects, so only Kafka shows that the examples allow the way back. The
//! files are read from the page. Only hosts, paths, the key store's password and the other two voters change.

use crate::here;
use crate::host::{Jvm, KAFKA_START_MAX, KAFKA_VERSION, kafka_server, kafka_tool};
use crate::report::Report;
use crate::secured::{data, output};
use it::cluster::corelog;
use it::folder::Folder;
use it::node::{CLUSTER_ID, Node};

pub fn check(report: &mut Report) {
    let page =
        std::fs::read_to_string(here().join("../../docs/secure/security.md")).expect("the page exists");
    let trust_store = ("/etc/corelog/ca.pem", data("ca.crt"));
    let mut node = Node::existing(Folder::new("secured-manual"), |folder, [client, _, controller]| {
        let changes = [
            (",2@two:9093,3@three:9093", String::new()),
            ("one:9092", format!("127.0.0.1:{client}")),
            ("one:9093", format!("127.0.0.1:{controller}")),
            ("/var/lib/corelog", folder.join("data").display().to_string()),
            ("/etc/corelog/node.p12", data("server.p12")),
            ("changeit", "secret".to_owned()),
            trust_store.clone(),
        ];
        example(&page, "## A secured cluster", &changes)
    });
    let admin =
        node.folder().file("admin.properties", &example(&page, "## Clients and tools", &[trust_store]));
    let file = node.properties().display().to_string();

    report.check("config check has no warning for the manual's server.properties", || {
        let printed = corelog(&format!("config check {file}"))?;
        if printed.starts_with("A node would start") { Ok(String::new()) } else { Err(printed) }
    });
    let users =
        ["node", "admin"].map(|it| format!("--add-scram SCRAM-SHA-512=[name={it},password={it}-secret]"));
    corelog(&format!("storage format -t {CLUSTER_ID} -c {file} {}", users.join(" "))).expect("it formats");
    let mut kafka = kafka_server(KAFKA_VERSION, Jvm::Small);
    kafka.arg(&file);
    node.start_program(kafka, |_| {});
    node.wait_at_most(KAFKA_START_MAX, "Kafka starts with the manual's server.properties", |node| {
        node.times_logged("Kafka Server started") > 0
    });
    // The broker forwards CreateAcls, so this also uses the controller's mutual TLS.
    report.check("Kafka's Java client adds an ACL with the manual's admin.properties", || {
        let mut acls = kafka_tool(KAFKA_VERSION);
        acls.args(["acls", "--bootstrap-server", &node.address().to_string(), "--command-config"]).arg(admin);
        acls.args(["--add", "--allow-principal", "User:app", "--producer", "--topic", "orders"]);
        output(&mut acls).map(|_| String::new())
    });
}

/// The first `properties` block after a heading, with each text of `changes` replaced.
fn example(page: &str, heading: &str, changes: &[(&str, String)]) -> String {
    let (_, section) = page.split_once(heading).expect("the page has the heading");
    let (_, rest) = section.split_once("```properties\n").expect("the section has an example");
    let (block, _) = rest.split_once("```").expect("the example ends");
    changes.iter().fold(block.to_owned(), |text, (old, new)| {
        assert!(text.contains(old), "the example of `{heading}` lacks {old}");
        text.replace(old, new)
    })
}
