//! Responses in which Kafka 4.4.0 has a fault that we do not share.

use metadata::records::{Resource, ResourceKind};
use protocol::client::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
use protocol::client::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use protocol::client::metadata::{MetadataRequest, MetadataRequestTopic};
use protocol::enums::{AclOperation, ResourceType};
use sim::rig::Rig;
use sim::rig::acls::{ANYONE, AUTHORIZER, CLUSTER, allow, publish};
use sim::rig::records::{broker, config};

/// librdkafka drops the brokers that a response does not list, and cannot recover from having none.
#[test]
fn metadata_lists_the_responding_broker_if_all_are_fenced() {
    let mut rig = Rig::shards(&[]);
    let brokers = |rig: &mut Rig| rig.request(12, &MetadataRequest::default()).brokers;
    let before = brokers(&mut rig);
    assert_eq!(before.len(), 1);
    rig.apply(&[broker(1, true), broker(2, true)]);
    assert_eq!(brokers(&mut rig), before);
    rig.apply(&[broker(2, false)]);
    assert_eq!(Vec::from_iter(brokers(&mut rig).iter().map(|it| it.node_id)), [2]);
}

/// KAFKA-21786.
#[test]
fn metadata_ignores_a_topic_with_neither_name_nor_id() {
    let mut rig = Rig::shards(&[]);
    rig.topic("t", 1, 1);
    for (names, expected) in [(&[None][..], &[][..]), (&[None, Some("t"), None], &["t"])] {
        let topic = |name: &Option<&'static str>| MetadataRequestTopic {
            name: name.map(Into::into),
            ..Default::default()
        };
        let topics = Some(names.iter().map(topic).collect());
        let response = rig.request(13, &MetadataRequest { topics, ..Default::default() });
        assert_eq!(response.error_code, 0);
        assert_eq!(Vec::from_iter(response.topics.iter().filter_map(|it| it.name.as_deref())), expected);
    }
}

#[test]
fn describe_configs_omits_stored_keys_of_other_releases_except_a_brokers() {
    let mut rig = Rig::shards(&[]);
    rig.topic("t", 1, 1);
    for (kind, name, key) in [
        (ResourceKind::TOPIC, "t", "message.format.version"),
        (ResourceKind::GROUP, "g", "share.release.backoff.mode"),
        (ResourceKind::CLIENT_METRICS, "m", "later.key"),
        (ResourceKind::BROKER, "1", "plugin.key"),
    ] {
        rig.apply(&[config(Resource { kind, name: name.to_owned() }, key, "1")]);
        let resource = DescribeConfigsResource {
            resource_type: kind.0,
            resource_name: name.into(),
            configuration_keys: None,
        };
        let response =
            rig.request(4, &DescribeConfigsRequest { resources: vec![resource], ..Default::default() });
        let is_listed = response.results[0].configs.iter().any(|it| it.name == key);
        assert_eq!(is_listed, kind == ResourceKind::BROKER, "{key}");
    }
}

/// A replica sees records that are not committed.
#[test]
fn list_offsets_of_a_replica_needs_cluster_action() {
    let mut rig = Rig::shards(&[AUTHORIZER]);
    rig.topic("t", 1, 1);
    for (acl, expected) in [
        (allow(ANYONE, AclOperation::Describe, ResourceType::Topic, "t"), [0, 29, 29]),
        (allow(ANYONE, AclOperation::ClusterAction, ResourceType::Cluster, CLUSTER), [29, 0, 0]),
    ] {
        publish(&mut rig, &[acl]);
        let codes = [-1, -2, 2].map(|replica_id| {
            let partitions = vec![ListOffsetsPartition { timestamp: -1, ..Default::default() }];
            let topics = vec![ListOffsetsTopic { name: "t".into(), partitions }];
            let response = rig.request(7, &ListOffsetsRequest { replica_id, topics, ..Default::default() });
            response.topics[0].partitions[0].error_code
        });
        assert_eq!(codes, expected);
    }
}
