//! A request for thousands of partitions is decoded and encoded in jobs, and reaches their owners in steps.

use broker::Event;
use protocol::client::alter_replica_log_dirs::{
    AlterReplicaLogDir, AlterReplicaLogDirTopic, AlterReplicaLogDirsRequest,
};
use protocol::client::delete_records::{DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic};
use protocol::client::delete_topics::DeleteTopicsRequest;
use protocol::client::describe_producers::{DescribeProducersRequest, TopicRequest};
use protocol::client::find_coordinator::FindCoordinatorRequest;
use protocol::client::incremental_alter_configs::{
    AlterConfigsResource, AlterConfigsResourceResponse, IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse,
};
use protocol::client::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use protocol::client::offset_for_leader_epoch::{
    OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use protocol::client::write_txn_markers::{
    WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest,
};
use protocol::{ApiKey, ErrorCode};
use sim::assemble::Shape;
use sim::rig::Rig;
use sim::rig::clients::{PLAIN, decode, encode};

use crate::wakeups::take_effects_count;

const PARTITIONS_COUNT: i32 = 700;

fn node(has_small_slices: bool, partitions_count: i32) -> Rig {
    let mut rig = Rig::shards_of(Shape { shards: 2, has_small_slices, ..Shape::default() });
    rig.topic("t", 1, partitions_count);
    rig.pass(100);
    rig.produce("t", 1, 1_700_000_000_000);
    rig
}

fn list_offsets(count: i32) -> ListOffsetsRequest<'static> {
    let latest =
        |partition_index| ListOffsetsPartition { partition_index, current_leader_epoch: -1, timestamp: -1 };
    let topics = vec![ListOffsetsTopic { name: "t".into(), partitions: (0..count).map(latest).collect() }];
    ListOffsetsRequest { replica_id: -1, topics, ..Default::default() }
}

/// A request of each API for the first partitions of `t`.
fn requests(count: i32) -> [(ApiKey, i16, Vec<u8>); 5] {
    let epoch = |partition| OffsetForLeaderPartition { partition, current_leader_epoch: -1, leader_epoch: 5 };
    let topics =
        vec![OffsetForLeaderTopic { topic: "t".into(), partitions: (0..count).map(epoch).collect() }];
    let epochs = OffsetForLeaderEpochRequest { replica_id: -1, topics };

    let topics = vec![TopicRequest { name: "t".into(), partition_indexes: (0..count).collect() }];
    let producers = DescribeProducersRequest { topics };

    let topics = vec![WritableTxnMarkerTopic { name: "t".into(), partition_indexes: (0..count).collect() }];
    let markers = vec![WritableTxnMarker { producer_id: 7, topics, ..Default::default() }];

    let all = |partition_index| DeleteRecordsPartition { partition_index, offset: -1 };
    let topics = vec![DeleteRecordsTopic { name: "t".into(), partitions: (0..count).map(all).collect() }];
    let deletion = DeleteRecordsRequest { topics, timeout_ms: 1_000 };
    [
        (ApiKey::ListOffsets, 7, encode(7, &list_offsets(count))),
        (ApiKey::OffsetForLeaderEpoch, 4, encode(4, &epochs)),
        (ApiKey::DescribeProducers, 0, encode(0, &producers)),
        (ApiKey::WriteTxnMarkers, 1, encode(1, &WriteTxnMarkersRequest { markers })),
        (ApiKey::DeleteRecords, 2, encode(2, &deletion)),
    ]
}

#[test]
fn wide_request_gets_the_response_that_it_would_get_inline() {
    let [inline, wide] = [false, true].map(|has_small_slices| {
        let mut rig = node(has_small_slices, 20);
        // Two partitions are unknown.
        requests(22).map(|(key, version, body)| {
            let conn = rig.connect(0, PLAIN);
            let sent = rig.send_body(conn, key, version, &body);
            rig.pass(100);
            rig.body(sent).expect("it is complete")
        })
    });
    assert_eq!(inline, wide);
}

#[test]
fn wide_request_reaches_its_owners_over_several_turns() {
    let mut rig = node(true, 200);
    // The completions of writes come as the disk delivers them.
    for (key, version, body) in requests(200).into_iter().take(4) {
        let conn = rig.connect(0, PLAIN);
        take_effects_count(&mut rig);
        let sent = rig.send_body(conn, key, version, &body);
        rig.pass(100);
        assert!(rig.body(sent).is_some(), "{key:?}");
        let count = take_effects_count(&mut rig);
        assert!(count < 50, "{key:?}: {count}");
    }
}

#[test]
fn wide_requests_are_planned_one_at_a_time_and_small_ones_pass() {
    let mut rig = node(false, PARTITIONS_COUNT);
    let conns = [(); 4].map(|()| rig.connect(0, PLAIN));
    rig.hold().jobs = true;
    let [first, second, third] =
        [0, 1, 2].map(|it| rig.send_over(conns[it], 7, &list_offsets(PARTITIONS_COUNT)));
    let small = rig.send_over(conns[3], 7, &list_offsets(2));
    assert!(rig.take_response(small).is_some());
    assert_eq!(rig.running().held_jobs(), 1);
    rig.hang_up(first);
    rig.hang_up(second);
    rig.let_pass();
    rig.run_jobs();
    rig.pass(100);
    let partitions = rig.take_response(third).unwrap().topics.remove(0).partitions;
    assert_eq!(partitions.len(), PARTITIONS_COUNT as usize);
    for partition in partitions {
        assert_eq!(partition.error_code, ErrorCode::None.code());
        assert_eq!(partition.offset, i64::from(partition.partition_index == 1));
    }
}

/// Sends a request twice, and resets both connections while the first is planned and the second is queued.
fn send_and_reset(rig: &mut Rig, key: ApiKey, version: i16, body: &[u8]) {
    rig.hold().jobs = true;
    for _ in 0..2 {
        let conn = rig.connect(0, PLAIN);
        rig.send_body(conn, key, version, body);
        rig.pass(1);
        rig.deliver(0, Event::Closed { conn: rig.id_of(conn) });
    }
    rig.run_jobs();
    rig.pass(1_000);
}

fn offsets(rig: &mut Rig, count: i32, timestamp: i64) -> Vec<i64> {
    let mut request = list_offsets(count);
    request.topics[0].partitions.iter_mut().for_each(|partition| partition.timestamp = timestamp);
    rig.request_and_wait(7, &request).topics[0].partitions.iter().map(|partition| partition.offset).collect()
}

#[test]
fn wide_write_txn_markers_and_delete_records_apply_although_their_connections_are_reset() {
    let mut rig = node(true, 20);
    let ends = Vec::from_iter(offsets(&mut rig, 20, -1).into_iter().map(|end| end + 2));
    let [.., (markers_key, markers_version, markers), (key, version, deletion)] = requests(20);
    send_and_reset(&mut rig, markers_key, markers_version, &markers);
    assert_eq!(offsets(&mut rig, 20, -1), ends);
    send_and_reset(&mut rig, key, version, &deletion);
    assert_eq!(offsets(&mut rig, 20, -2), ends);
}

#[test]
fn wide_alter_replica_log_dirs_applies_although_its_connection_is_reset() {
    let mut rig =
        Rig::shards_of(Shape { shards: 2, dirs: vec![0, 1], has_small_slices: true, ..Shape::default() });
    rig.topic("t", 1, 20);
    rig.pass(100);
    let target = rig.running().identity.dirs[1].path.display().to_string();
    let count = |rig: &Rig| rig.names(&target).iter().filter(|name| name.starts_with("t-")).count();
    assert!(count(&rig) < 20);
    let topics = vec![AlterReplicaLogDirTopic { name: "t".into(), partitions: (0..20).collect() }];
    let dirs = vec![AlterReplicaLogDir { path: target.as_str().into(), topics }];
    let body = encode(2, &AlterReplicaLogDirsRequest { dirs, ..Default::default() });
    send_and_reset(&mut rig, ApiKey::AlterReplicaLogDirs, 2, &body);
    assert_eq!(count(&rig), 20);
}

#[test]
fn truncated_wide_request_closes_only_its_connection() {
    let mut rig = node(true, 20);
    for (key, version, body) in requests(20) {
        let [broken, intact] = [&body[..body.len() - 9], &body].map(|body| {
            let conn = rig.connect(0, PLAIN);
            rig.send_body(conn, key, version, body)
        });
        rig.pass(100);
        assert!(rig.is_closed(broken), "{key:?}");
        assert!(rig.body(intact).is_some(), "{key:?}");
    }
}

#[test]
fn large_config_change_is_checked_and_merged_in_jobs_and_keeps_its_order() {
    let resource = |number: i32| AlterConfigsResource {
        resource_type: 2,
        resource_name: format!("t{number}").into(),
        configs: Vec::new(),
    };
    // With a repeated resource, the broker has a verdict of its own.
    for last in [PARTITIONS_COUNT * 5, 0] {
        let mut rig = Rig::shards(&[]);
        let numbers = Vec::from_iter((0..PARTITIONS_COUNT * 5).chain([last]));
        let resources = numbers.iter().copied().map(resource).collect();
        rig.hold().jobs = true;
        let sent = rig.send(1, &IncrementalAlterConfigsRequest { resources, validate_only: false });
        assert!(rig.take_controller_requests().is_empty());
        rig.run_jobs();
        let (pending, request) = rig.take_controller_requests().pop().unwrap();
        let forwarded: IncrementalAlterConfigsRequest<'_> = decode(&request.body, 1);
        let responses = forwarded.resources.into_iter().rev().map(|it| AlterConfigsResourceResponse {
            resource_type: it.resource_type,
            resource_name: it.resource_name,
            ..Default::default()
        });
        rig.respond_as_controller(
            pending,
            1,
            &IncrementalAlterConfigsResponse { responses: responses.collect(), ..Default::default() },
        );
        let responses = rig.take_response(sent).unwrap().responses;
        let code =
            |number| if number == 0 && last == 0 { ErrorCode::InvalidRequest } else { ErrorCode::None };
        let expected = numbers.iter().map(|number| (format!("t{number}"), code(*number).code()));
        assert!(responses.iter().map(|it| (it.resource_name.to_string(), it.error_code)).eq(expected));
    }
}

#[test]
fn large_request_for_the_controller_is_forwarded_only_if_a_job_can_decode_it() {
    let mut rig = Rig::shards(&[]);
    let topic_names = (0..2_000).map(|number| format!("t{number}").into()).collect();
    let body = encode(4, &DeleteTopicsRequest { topic_names, ..Default::default() });
    rig.hold().jobs = true;
    let [broken, intact] = [&body[..body.len() - 9], &body].map(|body| {
        let conn = rig.connect(0, PLAIN);
        rig.send_body(conn, ApiKey::DeleteTopics, 4, body)
    });
    assert!(rig.take_controller_requests().is_empty());
    rig.run_jobs();
    assert!(rig.is_closed(broken) && !rig.is_closed(intact));
    assert_eq!(rig.take_controller_requests().len(), 1);
}

#[test]
fn coordinators_of_many_groups_are_found_in_a_job() {
    let mut rig = Rig::shards(&[]);
    rig.topic("__consumer_offsets", 1, 2);
    let coordinator_keys = (0..2_000).map(|number| format!("group-{number}").into()).collect();
    rig.hold().jobs = true;
    let sent = rig.send(4, &FindCoordinatorRequest { coordinator_keys, ..Default::default() });
    assert!(rig.take_response(sent).is_none());
    rig.run_jobs();
    let coordinators = rig.take_response(sent).unwrap().coordinators;
    assert_eq!(Vec::from_iter(coordinators.iter().map(|it| (it.error_code, it.node_id))), [(0, 1); 2_000]);
}

#[test]
fn large_request_is_forwarded_although_its_connection_closes_while_it_is_checked() {
    let mut rig = Rig::shards(&[]);
    let topic_names = (0..2_000).map(|number| format!("t{number}").into()).collect();
    let body = encode(4, &DeleteTopicsRequest { topic_names, ..Default::default() });
    rig.hold().jobs = true;
    for body in [&body[..body.len() - 9], &body] {
        let conn = rig.connect(0, PLAIN);
        let sent = rig.send_body(conn, ApiKey::DeleteTopics, 4, body);
        rig.hang_up(sent);
    }
    rig.run_jobs();
    let forwarded = rig.take_controller_requests();
    assert_eq!(forwarded.len(), 1);
    assert_eq!(forwarded[0].1.body, body);
}
