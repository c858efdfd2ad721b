//! The Metadata API, including automatic topic creation.

use ::metadata::topics::directory;
use broker::messages::peer::PeerRequest;
use protocol::client::create_topics::CreateTopicsRequest;
use protocol::client::metadata::{MetadataRequest, MetadataRequestTopic, MetadataResponse};
use protocol::{ApiKey, Uuid};

use ::metadata::records::Record;
use sim::assemble::CLUSTER;
use sim::rig::Rig;
use sim::rig::clients::{OTHER, PLAIN, decode};
use sim::rig::records::{broker, broker_on, partition, uuid};

fn named(names: &[&'static str]) -> MetadataRequest<'static> {
    let topics =
        names.iter().map(|name| MetadataRequestTopic { name: Some((*name).into()), ..Default::default() });
    MetadataRequest { topics: Some(topics.collect()), ..Default::default() }
}

fn by_id(ids: &[Uuid]) -> MetadataRequest<'static> {
    let topics = ids.iter().map(|id| MetadataRequestTopic { name: None, topic_id: *id });
    MetadataRequest { topics: Some(topics.collect()), ..Default::default() }
}

/// The name and error code of each topic.
fn codes(response: &MetadataResponse<'_>) -> Vec<(String, i16)> {
    response.topics.iter().map(|t| (t.name.as_deref().unwrap_or("-").to_owned(), t.error_code)).collect()
}

#[test]
fn every_metadata_version_describes_all_topics_or_one() {
    for version in 0..=13 {
        let mut rig = Rig::shards(&[]);
        rig.topic("b", 2, 2);
        rig.topic("a", 1, 1);
        rig.topic("__consumer_offsets", 3, 1);
        let all = MetadataRequest {
            topics: if version > 0 { None } else { Some(Vec::new()) },
            ..Default::default()
        };
        let response = rig.request(version, &all);
        let names: Vec<_> = response.topics.iter().map(|t| t.name.as_deref().unwrap()).collect();
        assert_eq!(names, ["__consumer_offsets", "a", "b"]);
        assert_eq!(response.topics[0].is_internal, version >= 1);
        let one = rig.request(version, &named(&["b"]));
        assert_eq!(one.topics.len(), 1);
        let topic = &one.topics[0];
        assert_eq!(topic.topic_id, if version >= 10 { uuid(2) } else { Uuid::ZERO });
        assert_eq!(topic.topic_authorized_operations, i32::MIN);
        let partitions: Vec<_> =
            topic.partitions.iter().map(|p| (p.partition_index, p.error_code, p.leader_id)).collect();
        assert_eq!(partitions, [(0, 0, 1), (1, 0, 1)]);
        assert_eq!(topic.partitions[0].leader_epoch, if version >= 7 { 5 } else { -1 });
        assert_eq!(one.cluster_id.as_deref(), (version >= 2).then_some(CLUSTER));
        assert_eq!(one.controller_id, if version >= 1 { 1 } else { -1 });
        let broker = &one.brokers[0];
        assert_eq!((broker.node_id, &*broker.host, broker.port), (1, "plain-1.example", 9091));
        assert!(rig.take_controller_requests().is_empty());
    }
}

#[test]
fn metadata_with_an_empty_topic_list_returns_no_topics_from_v1() {
    let mut rig = Rig::shards(&[]);
    rig.topic("a", 1, 1);
    assert!(rig.request(1, &named(&[])).topics.is_empty());
    assert_eq!(rig.request(0, &named(&[])).topics.len(), 1);
}

#[test]
fn metadata_returns_the_addresses_of_the_requests_listener() {
    let mut rig = Rig::shards(&[]);
    let conn = rig.connect(0, OTHER);
    let sent = rig.send_over(conn, 9, &named(&[]));
    let response = rig.take_response(sent).expect("an answer");
    assert_eq!(&*response.brokers[0].host, "other-1.example");
}

#[test]
fn a_missing_topic_is_auto_created_once_in_the_background() {
    let mut rig = Rig::shards(&[("num.partitions", "3"), ("default.replication.factor", "1")]);
    let response = rig.request(4, &named(&["new", "bad name", "__transaction_state", "new"]));
    assert_eq!(
        codes(&response),
        [("bad name".into(), 17), ("new".into(), 3), ("__transaction_state".into(), 3)]
    );
    assert_eq!(rig.request(4, &named(&["new"])).topics[0].error_code, 3);
    let requested = rig.take_controller_requests();
    assert_eq!(requested.len(), 1, "only one request is in flight");
    let (pending, request) = &requested[0];
    assert_eq!((request.key, request.version), (ApiKey::CreateTopics.code(), 7));
    assert_eq!(request.client.as_ref().map(|client| &*client.id), Some("rig"));
    let create: CreateTopicsRequest<'_> = decode(&request.body, 7);
    let topics: Vec<_> =
        create.topics.iter().map(|t| (&*t.name, t.num_partitions, t.replication_factor)).collect();
    assert_eq!(topics, [("new", 3, 1), ("__transaction_state", 50, 3)]);
    let configs: Vec<_> =
        create.topics[1].configs.iter().map(|c| (&*c.name, c.value.as_deref().unwrap())).collect();
    assert_eq!(
        configs,
        [
            ("cleanup.policy", "compact"),
            ("compression.type", "uncompressed"),
            ("min.insync.replicas", "2"),
            ("segment.bytes", "104857600"),
            ("unclean.leader.election.enable", "false"),
        ]
    );
    rig.controller_fails(*pending, broker::messages::peer::PeerError::Unreachable);
    rig.request(4, &named(&["new"]));
    assert_eq!(rig.take_controller_requests().len(), 1, "a topic that could not be made is asked for again");
}

#[test]
fn metadata_handles_ten_thousand_missing_topics_in_one_request() {
    let mut rig = Rig::shards(&[]);
    let topics = (0..10_000)
        .map(|n| MetadataRequestTopic { name: Some(format!("t{n}").into()), ..Default::default() });
    let response = rig.request(4, &MetadataRequest { topics: Some(topics.collect()), ..Default::default() });
    assert_eq!(response.topics.len(), 10_000);
    rig.pass(10);
    let count =
        |(_, request): &(_, PeerRequest)| decode::<CreateTopicsRequest<'_>>(&request.body, 7).topics.len();
    assert_eq!(Vec::from_iter(rig.take_controller_requests().iter().map(count)), [500; 20]);
}

#[test]
fn auto_creation_must_be_allowed_by_request_and_broker() {
    let mut rig = Rig::shards(&[]);
    let response =
        rig.request(4, &MetadataRequest { allow_auto_topic_creation: false, ..named(&["x", "a b"]) });
    assert_eq!(codes(&response), [("a b".into(), 17), ("x".into(), 3)]);
    assert!(rig.take_controller_requests().is_empty());
    let mut rig = Rig::shards(&[("auto.create.topics.enable", "false")]);
    assert_eq!(codes(&rig.request(1, &named(&["x"]))), [("x".into(), 3)]);
    assert!(rig.take_controller_requests().is_empty());
}

#[test]
fn metadata_accepts_topic_ids_from_v12() {
    let mut rig = Rig::shards(&[]);
    rig.topic("a", 1, 1);
    for version in [12, 13] {
        let response = rig.request(version, &by_id(&[uuid(1), uuid(7), uuid(1)]));
        assert_eq!(codes(&response), [("-".into(), 100), ("a".into(), 0)]);
        assert_eq!(response.topics[0].topic_id, uuid(7));
    }
    for version in [10, 11] {
        let response = rig.request(version, &by_id(&[uuid(1)]));
        assert_eq!(codes(&response), [(String::new(), 42)]);
        assert_eq!(
            (response.cluster_id.as_deref(), response.brokers.len(), response.controller_id),
            (None, 0, -1)
        );
    }
}

#[test]
fn metadata_includes_authorized_operations_only_on_request() {
    let mut rig = Rig::shards(&[]);
    rig.topic("a", 1, 1);
    let request = MetadataRequest {
        include_topic_authorized_operations: true,
        include_cluster_authorized_operations: true,
        ..named(&["a", "none"])
    };
    let response = rig.request(8, &request);
    assert_eq!(response.cluster_authorized_operations, 8096);
    let operations: Vec<i32> =
        response.topics.iter().map(|topic| topic.topic_authorized_operations).collect();
    assert_eq!(operations, [3576, 3576]);
}

#[test]
fn metadata_reports_offline_replicas_and_leaders_by_version() {
    let mut rig = Rig::shards(&[]);
    rig.apply(&[
        broker(2, true),
        broker_on(3, false, &["OTHER"]),
        Record::Topic { name: "t".into(), id: uuid(1) },
        partition(1, 0, &[1, 2], &[1, 2], 1),
        partition(1, 1, &[3], &[3], 3),
        partition(1, 2, &[9], &[9], -1),
    ]);
    let rows = |rig: &mut Rig, version| {
        let response = rig.request(version, &named(&["t"]));
        let partitions = response.topics[0].partitions.iter();
        partitions.map(|p| (p.error_code, p.leader_id, p.replica_nodes.clone())).collect::<Vec<_>>()
    };
    assert_eq!(rows(&mut rig, 0), [(9, 1, vec![1]), (5, -1, vec![]), (5, -1, vec![])]);
    assert_eq!(rows(&mut rig, 5), [(0, 1, vec![1, 2]), (5, -1, vec![3]), (5, -1, vec![9])]);
    assert_eq!(rows(&mut rig, 6), [(0, 1, vec![1, 2]), (72, -1, vec![3]), (5, -1, vec![9])]);
    let response = rig.request(9, &named(&["t"]));
    let offline: Vec<_> = response.topics[0].partitions.iter().map(|p| p.offline_replicas.clone()).collect();
    assert_eq!(offline, [vec![2], vec![3], vec![9]]);
    // The response omits fenced brokers and brokers without the request's listener.
    assert_eq!(response.brokers.iter().map(|b| b.node_id).collect::<Vec<_>>(), [1]);
    assert_eq!(directory::MIGRATING, Uuid::ZERO, "the partitions above name no log dir");
}

#[test]
fn a_truncated_metadata_request_closes_the_connection() {
    let mut rig = Rig::shards(&[]);
    let conn = rig.connect(0, PLAIN);
    let sent = rig.send_body(conn, ApiKey::Metadata, 1, &[0, 0, 0, 1, 0, 5, b'a']);
    assert!(rig.is_closed(sent));
}

#[test]
fn an_auto_created_topic_has_the_controllers_defaults_unless_the_broker_sets_its_own() {
    let own = [("num.partitions", "1"), ("default.replication.factor", "1")];
    for (settings, expected) in [(&own[..0], (-1, -1)), (&own[1..], (-1, 1)), (&own[..], (1, 1))] {
        let mut rig = Rig::shards(settings);
        rig.request(4, &named(&["new"]));
        let create: CreateTopicsRequest<'_> = decode(&rig.take_controller_requests()[0].1.body, 7);
        assert_eq!((create.topics[0].num_partitions, create.topics[0].replication_factor), expected);
    }
}
