//! The broker-side handling of share groups and streams groups, outside the coordinator.

use broker::report::{Report, ReportRequest};
use metadata::records::Record;
use protocol::client::alter_share_group_offsets::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
};
use protocol::client::api_versions::{ApiVersion, ApiVersionsResponse};
use protocol::client::consumer_group_heartbeat::ConsumerGroupHeartbeatRequest;
use protocol::client::delete_groups::DeleteGroupsRequest;
use protocol::client::describe_share_group_offsets::{
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup,
    DescribeShareGroupOffsetsRequestTopic, DescribeShareGroupOffsetsResponse,
};
use protocol::client::find_coordinator::FindCoordinatorRequest;
use protocol::client::list_offsets::{
    ListOffsetsPartitionResponse, ListOffsetsResponse, ListOffsetsTopicResponse,
};
use protocol::client::metadata::{MetadataRequest, MetadataRequestTopic};
use protocol::client::share_group_heartbeat::ShareGroupHeartbeatRequest;
use protocol::client::streams_group_heartbeat::{
    StreamsGroupHeartbeatRequest, Subtopology, TopicInfo, Topology,
};
use protocol::{ApiKey, ErrorCode};
use sim::assemble::Shape;
use sim::rig::Rig;
use sim::rig::clients::encode;
use sim::rig::records::{broker, feature, partition_in, uuid};

const TOPIC: u8 = 3;

fn rig() -> Rig {
    let mut rig = Rig::shards(&[("group.share.assignment.interval.ms", "0")]);
    rig.restart_with(2);
    rig.apply(&[feature("share.version", 1), feature("streams.version", 1)]);
    rig.topic("__consumer_offsets", 1, 1);
    rig.topic("__share_group_state", 2, 2);
    rig.topic("t", TOPIC, 2);
    rig
}

fn share_join() -> ShareGroupHeartbeatRequest<'static> {
    let subscribed_topic_names = Some(vec!["t".into()]);
    ShareGroupHeartbeatRequest {
        group_id: "g".into(),
        member_id: "m".into(),
        subscribed_topic_names,
        ..Default::default()
    }
}

fn consumer_join() -> ConsumerGroupHeartbeatRequest<'static> {
    ConsumerGroupHeartbeatRequest {
        group_id: "c".into(),
        member_id: "m".into(),
        rebalance_timeout_ms: 1_000,
        subscribed_topic_names: Some(vec!["t".into()]),
        topic_partitions: Some(vec![]),
        ..Default::default()
    }
}

fn streams_join(source: &'static str, replication_factor: i16) -> StreamsGroupHeartbeatRequest<'static> {
    let changelog = TopicInfo {
        name: format!("log-{replication_factor}").into(),
        replication_factor,
        ..Default::default()
    };
    let subtopology = Subtopology {
        subtopology_id: "0".into(),
        source_topics: vec![source.into()],
        state_changelog_topics: vec![changelog],
        ..Default::default()
    };
    StreamsGroupHeartbeatRequest {
        group_id: format!("app-{replication_factor}").into(),
        member_id: "m".into(),
        rebalance_timeout_ms: 1_000,
        topology: Some(Topology { epoch: 0, subtopologies: vec![subtopology] }),
        active_tasks: Some(vec![]),
        standby_tasks: Some(vec![]),
        warmup_tasks: Some(vec![]),
        ..Default::default()
    }
}

fn alter(rig: &mut Rig, starts: [i64; 2]) {
    let row = |(partition_index, start_offset)| AlterShareGroupOffsetsRequestPartition {
        partition_index,
        start_offset,
    };
    let partitions = (0..).zip(starts).map(row).collect();
    let topics = vec![AlterShareGroupOffsetsRequestTopic { topic_name: "t".into(), partitions }];
    let response = rig.request_and_wait(0, &AlterShareGroupOffsetsRequest { group_id: "g".into(), topics });
    assert!(response.responses[0].partitions.iter().all(|row| row.error_code == 0), "{response:?}");
}

fn describe(partitions: Option<&[i32]>) -> DescribeShareGroupOffsetsRequest<'static> {
    let topic = |all: &[i32]| DescribeShareGroupOffsetsRequestTopic {
        topic_name: "t".into(),
        partitions: all.to_vec(),
    };
    let topics = partitions.map(|all| vec![topic(all)]);
    DescribeShareGroupOffsetsRequest {
        groups: vec![DescribeShareGroupOffsetsRequestGroup { group_id: "g".into(), topics }],
    }
}

/// The start offset, the lag and the error of each partition.
fn offsets(response: &DescribeShareGroupOffsetsResponse<'_>) -> Vec<(i64, i64, i16)> {
    let rows = response.groups[0].topics.iter().flat_map(|topic| &topic.partitions);
    rows.map(|row| (row.start_offset, row.lag, row.error_code)).collect()
}

#[test]
fn share_and_streams_heartbeats_need_their_features() {
    let mut rig = Rig::shards(&[]);
    assert_eq!(rig.request(1, &share_join()).error_code, ErrorCode::UnsupportedVersion.code());
    assert_eq!(rig.request(1, &streams_join("t", 1)).error_code, ErrorCode::UnsupportedVersion.code());
}

#[test]
fn a_share_member_gets_partitions_once_the_share_coordinator_has_their_state() {
    let mut rig = rig();
    assert_eq!(rig.request(1, &share_join()).assignment.unwrap().topic_partitions, []);
    rig.pass(100);
    let response = rig.request(1, &ShareGroupHeartbeatRequest { member_epoch: 2, ..share_join() });
    assert_eq!(response.assignment.unwrap().topic_partitions[0].partitions, [0, 1]);
}

#[test]
fn share_offsets_are_described_with_a_lag_that_is_never_negative_until_the_group_is_deleted() {
    let mut rig = rig();
    (0..5).for_each(|timestamp| rig.produce("t", 0, timestamp));
    alter(&mut rig, [2, 500]);
    assert_eq!(offsets(&rig.request_and_wait(1, &describe(None))), [(2, 3, 0), (500, 0, 0)]);
    assert_eq!(offsets(&rig.request_and_wait(1, &describe(Some(&[7, 0])))), [(-1, -1, 0), (2, 3, 0)]);
    let deleted = rig.request_and_wait(2, &DeleteGroupsRequest { groups_names: vec!["g".into()] });
    assert_eq!(deleted.results[0].error_code, 0);
    assert_eq!(offsets(&rig.request_and_wait(1, &describe(Some(&[0])))), [(-1, -1, 0)]);
    assert_eq!(offsets(&rig.request_and_wait(1, &describe(None))), []);
}

#[test]
fn the_share_lag_of_another_brokers_partition_comes_from_list_offsets() {
    let mut rig = rig();
    alter(&mut rig, [0, 2]);
    rig.apply(&[broker(2, false)]);
    rig.join();
    rig.apply(&[partition_in(6, TOPIC, 1, &[2], &[2], 2)]);
    let sent = rig.send(1, &describe(None));
    while let Some(call) = rig.call() {
        let body = match call.key {
            ApiKey::ApiVersions => {
                let api_keys = vec![ApiVersion { api_key: 2, min_version: 1, max_version: 9 }];
                encode(call.version, &ApiVersionsResponse { api_keys, ..Default::default() })
            }
            ApiKey::ListOffsets => {
                let partitions = vec![ListOffsetsPartitionResponse {
                    partition_index: 1,
                    offset: 9,
                    ..Default::default()
                }];
                let topics = vec![ListOffsetsTopicResponse { name: "t".into(), partitions }];
                encode(call.version, &ListOffsetsResponse { topics, ..Default::default() })
            }
            _ => continue,
        };
        rig.reply(&call, Some(&body));
    }
    assert_eq!(offsets(&rig.take_response(sent).unwrap()), [(0, 0, 0), (2, 7, 0)]);
}

#[test]
fn a_topology_with_an_internal_or_illegal_topic_name_is_invalid() {
    let mut rig = rig();
    for name in ["__consumer_offsets", "a b", ""] {
        assert_eq!(
            rig.request(1, &streams_join(name, 1)).error_code,
            ErrorCode::StreamsInvalidTopology.code()
        );
    }
}

#[test]
fn a_streams_heartbeat_creates_internal_topics_or_reports_the_failure() {
    let mut rig = Rig::node(Shape { shards: 2, ..Shape::default() });
    rig.request_and_wait(
        6,
        &FindCoordinatorRequest { coordinator_keys: vec!["g".into()], ..Default::default() },
    );
    rig.pass(1_000);
    let mut details = |replication_factor| {
        let request = streams_join("source", replication_factor);
        let topics = Some(vec![MetadataRequestTopic { name: Some("source".into()), ..Default::default() }]);
        rig.request(12, &MetadataRequest { topics, allow_auto_topic_creation: true, ..Default::default() });
        [(); 2].map(|()| {
            rig.pass(4_000);
            let status = rig.request_and_wait(1, &request).status.unwrap();
            let missing = status.into_iter().filter(|status| status.status_code == 3);
            missing.map(|status| status.status_detail).collect::<String>()
        })
    };
    assert_eq!(details(1), ["Internal topics are missing: log-1", ""]);
    let [_, failed] = details(3);
    assert!(failed.starts_with("Internal topics are missing: log-3; Creation failed: log-3 ("), "{failed}");
}

#[test]
fn a_join_counts_as_a_rebalance_of_its_group_type_and_a_leave_does_not() {
    let mut rig = rig();
    rig.apply(&[feature("group.version", 1)]);
    let rebalances = |rig: &Rig| {
        let of_shard = |core| match rig.running().look(core, &ReportRequest::Core) {
            Some(Report::Core(report)) => report.shard.unwrap().rebalances,
            _ => panic!("no report"),
        };
        let [one, other] = [0, 1].map(of_shard);
        [one.consumer + other.consumer, one.share + other.share, one.streams + other.streams]
    };
    rig.request(1, &share_join());
    assert_eq!(
        rig.request(1, &ShareGroupHeartbeatRequest { member_epoch: -1, ..share_join() }).error_code,
        0
    );
    assert_eq!(rebalances(&rig), [0, 1, 0]);
    rig.request(1, &streams_join("missing", 1));
    assert_eq!(rebalances(&rig), [0, 1, 1]);
    assert_eq!(rig.request(1, &consumer_join()).error_code, 0);
    assert_eq!(rebalances(&rig), [1, 1, 1]);
}

#[test]
fn a_consumer_leaves_at_once_but_its_response_takes_10_ms() {
    let mut rig = rig();
    rig.apply(&[feature("group.version", 1)]);
    for (member_epoch, instance_id) in [(-1, None), (-2, Some("static"))] {
        let join =
            ConsumerGroupHeartbeatRequest { instance_id: instance_id.map(Into::into), ..consumer_join() };
        assert_eq!(rig.request(1, &join).error_code, 0);
        let leave = rig.send(1, &ConsumerGroupHeartbeatRequest { member_epoch, ..join.clone() });
        // An instance id is free only after its member has left.
        let successor =
            ConsumerGroupHeartbeatRequest { member_id: format!("after {member_epoch}").into(), ..join };
        assert_eq!(rig.request(1, &successor).error_code, 0);
        rig.pass(9);
        assert!(rig.take_response(leave).is_none());
        rig.pass(1);
        assert_eq!(rig.take_response(leave).map(|response| response.member_epoch), Some(member_epoch));
    }
}

#[test]
fn a_coordinator_that_is_unloaded_responds_to_a_leave_at_once() {
    let mut rig = rig();
    rig.apply(&[feature("group.version", 1)]);
    assert_eq!(rig.request(1, &consumer_join()).error_code, 0);
    let leave = rig.send(1, &ConsumerGroupHeartbeatRequest { member_epoch: -1, ..consumer_join() });
    rig.apply(&[Record::RemoveTopic { id: uuid(1) }]);
    assert_eq!(rig.take_response(leave).map(|response| response.error_code), Some(0));
}

#[test]
fn describe_share_group_offsets_with_a_long_group_id_may_name_fewer_partitions() {
    let mut rig = rig();
    for (count, is_closed) in [(2, false), (2_000, true)] {
        let mut request = describe(Some(&vec![0; count]));
        request.groups[0].group_id = "g".repeat(30_000).into();
        let sent = rig.send(1, &request);
        assert_eq!(rig.is_closed(sent), is_closed, "{count}");
    }
}
