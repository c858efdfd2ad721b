//! `corelog replica-verification` for a user that may not read every topic.

use it::binary;
use it::cluster::wait_until;
use it::node::Node;
use it::process::Process;
use std::fs::File;
use std::process::Command;
use std::time::Instant;

#[test]
fn a_denial_is_named_and_is_not_retried_without_a_pause() {
    let mut node = Node::up(
        "replica-verification",
        &[
            ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
            ("allow.everyone.if.no.acl.found", "true"),
        ],
    );
    for topic in ["open", "private"] {
        node.tool(&format!("topics --create --topic {topic} --partitions 2"));
        node.wait_for_leaders(topic, 2);
    }
    node.tool("acls --add --allow-principal User:ANONYMOUS --operation Describe --topic private");
    let file = node.folder().join("printed");
    let printed = || std::fs::read_to_string(&file).unwrap();
    let verify = |topics: &str| {
        let output = File::create(&file).unwrap();
        let mut command = Command::new(binary());
        command.args(["replica-verification", "--report-interval-ms", "0", "--topics-include", topics]);
        command.arg("--broker-list").arg(node.address().to_string());
        Process::start(command.stdout(output.try_clone().unwrap()).stderr(output))
    };

    let mut denied = verify("private");
    wait_until("the denial is named", || printed().contains("Not authorized to access topics: [private]"));
    assert_eq!(denied.wait().unwrap().code(), Some(1));

    let began = Instant::now();
    let _partly_denied = verify(".*");
    wait_until("it has reported five times", || printed().matches("max lag is 0").count() >= 5);
    assert!(began.elapsed().as_millis() >= 500, "{}", printed());
    assert_eq!(printed().matches("cannot fetch private-").count(), 1, "{}", printed());
    assert!(printed().contains("authorization failed"), "{}", printed());
}
