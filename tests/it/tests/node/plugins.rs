//! Built-in equivalents of public Kafka plugins: static quotas and topic policies.

use client::Connection;
use it::cluster::wait_until;
use it::node::Node;
use protocol::client::create_topics::{CreatableTopic, CreateTopicsRequest};
use protocol::client::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use protocol::client::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use protocol::records::BatchBuilder;
use protocol::{Offset, Timestamp};
use std::time::Duration;

const TOPIC: i8 = 2;
const POLICY_VIOLATION: i16 = 44;

fn create(connection: &mut Connection, name: &str) -> i16 {
    let topic =
        CreatableTopic { name: name.into(), num_partitions: 1, replication_factor: 1, ..Default::default() };
    let request = CreateTopicsRequest { topics: vec![topic], timeout_ms: 10_000, validate_only: false };
    connection.call_highest(&request).expect("a response").topics[0].error_code
}

fn set_min_isr(connection: &mut Connection, name: &str, value: &str) -> i16 {
    let config = AlterableConfig {
        name: "min.insync.replicas".into(),
        config_operation: 0,
        value: Some(value.into()),
    };
    let resource =
        AlterConfigsResource { resource_type: TOPIC, resource_name: name.into(), configs: vec![config] };
    let request = IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: false };
    connection.call_highest(&request).expect("a response").responses[0].error_code
}

/// Produces a record and returns the throttle time.
fn throttled_ms(connection: &mut Connection, topic: &str) -> i32 {
    let mut batch = BatchBuilder::new(Offset(0));
    batch.append(Timestamp(1_700_000_000_000), None, Some(b"value"), []);
    let partition_data = vec![PartitionProduceData { index: 0, records: Some(batch.finish().into()) }];
    let topic_data = vec![TopicProduceData { name: topic.into(), partition_data, ..Default::default() }];
    let request = ProduceRequest { acks: 1, timeout_ms: 1000, topic_data, ..Default::default() };
    connection.call(&request, 9).expect("a response").throttle_time_ms
}

#[test]
fn topic_policy_and_static_quota_plugin_settings_are_enforced() {
    const POLICY: &str = "fr.syalioune.kafka.policy.TopicPolicyEvaluator";
    let settings = [
        ("create.topic.policy.class.name", POLICY),
        ("alter.config.policy.class.name", POLICY),
        ("topic.policy.enable", "true"),
        ("topic.policies", "all"),
        ("topic.policy.all.pattern", "[a-z]+"),
        ("topic.policy.all.isr.min", "2"),
        ("client.quota.callback.class", "io.strimzi.kafka.quotas.StaticQuotaCallback"),
        // No disk can meet this ratio.
        ("client.quota.callback.static.storage.per.volume.limit.min.available.ratio", "1.0"),
    ];
    let mut node = Node::up("plugins", &settings);
    let mut connection =
        Connection::connect(node.address(), "it", Duration::from_secs(20)).expect("the node listens");
    assert_eq!(create(&mut connection, "Upper"), POLICY_VIOLATION);
    assert_eq!(create(&mut connection, "lower"), 0);
    assert_eq!(set_min_isr(&mut connection, "lower", "1"), POLICY_VIOLATION);
    assert_eq!(set_min_isr(&mut connection, "lower", "2"), 0);
    // A background job measures the free space.
    wait_until("the producer is throttled", || throttled_ms(&mut connection, "lower") > 0);
    drop(connection);
    assert!(node.stop().success());
}
