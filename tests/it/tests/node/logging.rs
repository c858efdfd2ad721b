//! Log messages about corrupt or unknown files, and log levels.

use client::Connection;
use it::node::Node;
use protocol::client::find_coordinator::FindCoordinatorRequest;
use protocol::client::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use protocol::records::BatchBuilder;
use protocol::{Offset, Timestamp};
use std::time::Duration;

const CHECKPOINTS: [&str; 4] = [
    "cleaner-offset-checkpoint",
    "log-start-offset-checkpoint",
    "recovery-point-offset-checkpoint",
    "replication-offset-checkpoint",
];
const BROKER_LOGGER: i8 = 8;

fn connect(node: &Node) -> Connection {
    Connection::connect(node.address(), "told", Duration::from_secs(20)).expect("the node serves")
}

#[test]
fn corrupt_checkpoints_are_logged_and_rewritten() {
    let mut node = Node::up("told", &[]);
    assert!(node.stop().success());
    for file in CHECKPOINTS {
        std::fs::write(node.data().join(file), "junk\n").expect("it can be written");
    }
    std::fs::create_dir(node.data().join("lost+found")).expect("it can be made");
    let printed = node.log().len();
    node.start();
    node.wait_until_it_serves();
    assert!(node.stop().success());
    let log = node.log();
    for file in CHECKPOINTS {
        assert!(log[printed..].contains(file), "{file} is not told of: {}", &log[printed..]);
        let text = std::fs::read_to_string(node.data().join(file)).expect("it is there");
        assert!(text.starts_with("0\n"), "{file}: {text}");
    }
    assert!(log[printed..].contains("lost+found"), "{}", &log[printed..]);
    assert!(node.data().join("lost+found").is_dir());
}

#[test]
fn a_steady_produce_and_consume_load_logs_nothing() {
    // Short intervals, so that the periodic tasks run during the load.
    let often =
        [("log.retention.check.interval.ms", "20"), ("replica.high.watermark.checkpoint.interval.ms", "20")];
    let mut node = Node::up("steady", &often);
    let mut connection = connect(&node);
    connection.create_topic("t", 2, 1, &[]).expect("it is created");
    node.wait_until("both partitions are led", |node| node.times_logged("became leader") == 2);
    for offset in 0..500 {
        for partition in 0..2 {
            let mut batch = BatchBuilder::new(Offset(0));
            batch.append(Timestamp::NONE, None, Some(b"value"), []);
            connection.produce("t", partition, &batch.finish(), &Default::default()).expect("it is appended");
            let fetched = connection.fetch("t", partition, Offset(offset), &Default::default());
            assert_eq!(fetched.expect("it is read").next_offset, Offset(offset + 1));
        }
    }
    // The log is written in order, so everything about the load precedes the message about the signal.
    assert!(node.stop().success());
    let log = node.log();
    let running: Vec<&str> = log.lines().take_while(|line| !line.contains("stopping; a second")).collect();
    let last = running.last().expect("the start is logged");
    assert!(
        ["became leader", "created topic", "msg=ready"].iter().any(|setup| last.contains(setup)),
        "{log}"
    );
    assert_eq!(log.matches("became leader").count(), 2, "{log}");
}

#[test]
fn broker_logger_level_is_dynamic() {
    let mut node = Node::up("told", &[]);
    let mut connection = connect(&node);
    // Kafka's logger name for the code that loads coordinators.
    let name = "org.apache.kafka.coordinator.common.runtime.CoordinatorRuntime".into();
    let config = AlterableConfig { name, config_operation: 0, value: Some("DEBUG".into()) };
    let resource = AlterConfigsResource {
        resource_type: BROKER_LOGGER,
        resource_name: "1".into(),
        configs: vec![config],
    };
    let request = IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: false };
    let response = connection.call_highest(&request).expect("a response");
    assert_eq!(response.responses[0].error_code, 0, "{response:?}");
    let find = FindCoordinatorRequest { key: "g".into(), ..Default::default() };
    connection.call(&find, 3).expect("a response");
    node.wait_until("the debug message is logged", |node| node.times_logged("loaded coordinator") > 0);
    assert!(node.stop().success());
    assert!(node.log().contains("a core has stopped"), "{}", node.log());
}
