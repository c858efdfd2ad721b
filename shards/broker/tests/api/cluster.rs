//! DescribeTopicPartitions, DescribeCluster, FindCoordinator.

use protocol::client::api_versions::ApiVersionsRequest;
use protocol::client::describe_cluster::DescribeClusterRequest;
use protocol::client::describe_topic_partitions::{
    Cursor, DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse, TopicRequest,
};
use protocol::client::find_coordinator::FindCoordinatorRequest;

use sim::assemble::CLUSTER;
use sim::rig::Rig;
use sim::rig::records::{broker, feature, uuid};

fn page(
    names: &[&'static str],
    limit: i32,
    cursor: Option<(&'static str, i32)>,
) -> DescribeTopicPartitionsRequest<'static> {
    DescribeTopicPartitionsRequest {
        topics: names.iter().map(|name| TopicRequest { name: (*name).into() }).collect(),
        response_partition_limit: limit,
        cursor: cursor.map(|(topic, partition_index)| Cursor { topic_name: topic.into(), partition_index }),
    }
}

/// `name:code:partitions` of each topic, then the cursor.
fn shown(response: &DescribeTopicPartitionsResponse<'_>) -> String {
    let topics = response.topics.iter().map(|topic| {
        let partitions: Vec<_> = topic.partitions.iter().map(|p| p.partition_index.to_string()).collect();
        format!("{}:{}:{}", topic.name.as_deref().unwrap_or("-"), topic.error_code, partitions.join(","))
    });
    let cursor = response.next_cursor.as_ref().map(|c| format!(" > {}:{}", c.topic_name, c.partition_index));
    topics.collect::<Vec<_>>().join(" ") + &cursor.unwrap_or_default()
}

#[test]
fn describe_topic_partitions_paginates_in_name_order() {
    let mut rig = Rig::shards(&[("max.request.partition.size.limit", "3")]);
    rig.topic("b", 2, 2);
    rig.topic("a", 1, 2);
    let cases = [
        (page(&[], 9, None), "a:0:0,1 b:0:0 > b:1"),
        (page(&[], 9, Some(("b", 1))), "b:0:1"),
        (page(&[], 9, Some(("aa", 1))), "b:0:0,1"),
        (page(&[], 2, None), "a:0:0,1 > b:0"),
        (page(&[], 0, None), "a:0:0 > a:1"),
        (page(&["b", "a", "b"], 9, None), "a:0:0,1 b:0:0 > b:1"),
        (page(&["none", "a", "x y"], 9, None), "a:0:0,1 none:3: x y:17:"),
        (page(&["a", "none"], 2, None), "a:0:0,1 > none:0"),
        (page(&["a"], 9, Some(("a", 7))), "a:0:"),
        (page(&["a"], 9, Some(("b", 0))), "a:42:"),
        (page(&["a"], 9, Some(("a", -1))), "a:42:"),
        (page(&["a", ""], 9, None), "a:-1: :-1:"),
        (page(&[], 9, Some(("a", -1))), ""),
    ];
    for (request, expected) in cases {
        let response = rig.request(0, &request.clone());
        assert_eq!(shown(&response), expected, "{request:?}");
        let is_rejected =
            response.topics.iter().any(|topic| topic.error_code == 42 || topic.error_code == -1);
        let operations = if is_rejected { i32::MIN } else { 3576 };
        assert!(response.topics.iter().all(|topic| topic.topic_authorized_operations == operations));
    }
    let response = rig.request(0, &page(&["a"], 1, None));
    assert_eq!(response.topics[0].topic_id, uuid(1));
    let partition = &response.topics[0].partitions[0];
    assert_eq!((partition.leader_id, partition.leader_epoch, partition.error_code), (1, 5, 0));
    assert_eq!(partition.eligible_leader_replicas.as_deref(), Some(&[][..]));
}

#[test]
fn every_describe_cluster_version_returns_the_cluster_id_and_unfenced_brokers() {
    for version in 0..=2 {
        let mut rig = Rig::shards(&[]);
        rig.apply(&[broker(2, true)]);
        let response = rig.request(version, &DescribeClusterRequest::default());
        assert_eq!((response.error_code, response.controller_id, response.endpoint_type), (0, 1, 1));
        assert_eq!(response.cluster_id, CLUSTER);
        assert_eq!(response.cluster_authorized_operations, i32::MIN);
        let brokers: Vec<_> = response.brokers.iter().map(|b| (b.broker_id, &*b.host, b.port)).collect();
        assert_eq!(brokers, [(1, "plain-1.example", 9091)]);
    }
}

#[test]
fn describe_cluster_includes_fenced_brokers_and_operations_on_request() {
    let mut rig = Rig::shards(&[]);
    rig.apply(&[broker(2, true)]);
    let request = DescribeClusterRequest {
        include_fenced_brokers: true,
        include_cluster_authorized_operations: true,
        ..Default::default()
    };
    let response = rig.request(2, &request);
    let brokers: Vec<_> =
        response.brokers.iter().map(|b| (b.broker_id, b.is_fenced, b.rack.as_deref())).collect();
    assert_eq!(brokers, [(1, false, None), (2, true, Some("r2"))]);
    assert_eq!(response.cluster_authorized_operations, 8096);
}

#[test]
fn describe_cluster_rejects_a_mismatched_endpoint_type() {
    let mut rig = Rig::shards(&[]);
    for (endpoint_type, code) in [(2, 114), (0, 115), (9, 115)] {
        let request = DescribeClusterRequest { endpoint_type, ..Default::default() };
        let response = rig.request(1, &request);
        assert_eq!((response.error_code, response.controller_id, &*response.cluster_id), (code, -1, ""));
        assert!(response.error_message.is_some() && response.brokers.is_empty());
    }
}

#[test]
fn finalised_features_come_in_the_order_of_kafkas_hash_map() {
    let mut rig = Rig::shards(&[]);
    let levels = [
        ("group.version", 1),
        ("share.version", 2),
        ("streams.version", 1),
        ("transaction.version", 2),
        ("eligible.leader.replicas.version", 1),
    ];
    rig.apply(&levels.map(|(name, level)| feature(name, level)));
    let request = ApiVersionsRequest {
        client_software_name: "rig".into(),
        client_software_version: "1".into(),
        ..Default::default()
    };
    let response = rig.request(4, &request);
    let names: Vec<_> = response.finalized_features.iter().map(|f| &*f.name).collect();
    assert_eq!(
        names,
        [
            "group.version",
            "streams.version",
            "transaction.version",
            "eligible.leader.replicas.version",
            "share.version",
            "metadata.version"
        ]
    );
}

#[test]
fn find_coordinator_fails_until_the_transaction_state_topic_exists() {
    for version in 1..=6 {
        let mut rig = Rig::shards(&[]);
        let key = if version < 4 { "g".into() } else { "".into() };
        let keys = if version < 4 { Vec::new() } else { vec!["g".into(), "h".into()] };
        let request = FindCoordinatorRequest { key, key_type: 1, coordinator_keys: keys };
        let response = rig.request_and_wait(version, &request);
        if version < 4 {
            assert_eq!(
                (response.error_code, response.node_id, &*response.host, response.port),
                (15, -1, "", -1)
            );
        } else {
            let rows: Vec<_> = response
                .coordinators
                .iter()
                .map(|c| (&*c.key, c.error_code, c.node_id, c.port, c.error_message.as_deref()))
                .collect();
            assert_eq!(rows, [("g", 15, -1, -1, Some("")), ("h", 15, -1, -1, Some(""))]);
        }
        assert_eq!(rig.take_controller_requests().len(), 1, "the topic is asked for once");
    }
}

#[test]
fn find_coordinator_rejects_an_unknown_key_type() {
    let mut rig = Rig::shards(&[]);
    let one = FindCoordinatorRequest { key: "k".into(), key_type: 9, ..Default::default() };
    assert_eq!(rig.request(3, &one).error_code, 42);
    let share = FindCoordinatorRequest { key: "k".into(), key_type: 2, ..Default::default() };
    assert_eq!(rig.request(3, &share).error_code, 42);
    let good = "g:x:AAAAAAAAAAAAAAAAAAAAAA:3";
    for (version, key_type, key, code) in [
        (4, 9, "k", 42),
        (5, 2, good, 42),
        (6, 2, good, 15),
        (6, 2, "g:3", 42),
        (6, 2, " :AAAAAAAAAAAAAAAAAAAAAA:3", 42),
    ] {
        let request =
            FindCoordinatorRequest { key_type, coordinator_keys: vec![key.into()], ..Default::default() };
        let response = rig.request_and_wait(version, &request);
        assert_eq!(response.coordinators[0].error_code, code, "version {version} type {key_type} {key}");
    }
}
