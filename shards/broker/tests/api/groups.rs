//! The group coordinator on a broker: request routing, response timing, loading and unloading.

use broker::coordinators::partition_of;
use metadata::records::{Record, Resource};
use protocol::client::consumer_group_describe::ConsumerGroupDescribeRequest;
use protocol::client::consumer_group_heartbeat::ConsumerGroupHeartbeatRequest;
use protocol::client::delete_groups::DeleteGroupsRequest;
use protocol::client::describe_groups::DescribeGroupsRequest;
use protocol::client::describe_transactions::DescribeTransactionsRequest;
use protocol::client::find_coordinator::FindCoordinatorRequest;
use protocol::client::heartbeat::HeartbeatRequest;
use protocol::client::join_group::{JoinGroupRequest, JoinGroupRequestProtocol};
use protocol::client::list_groups::ListGroupsRequest;
use protocol::client::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic, OffsetCommitResponse,
};
use protocol::client::offset_fetch::{OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use protocol::client::sync_group::{SyncGroupRequest, SyncGroupRequestAssignment};
use protocol::records::Batches;
use protocol::{ErrorCode, Uuid};
use sim::assemble::Shape;
use sim::faults::Kind;
use sim::rig::Rig;
use sim::rig::clients::{PLAIN, Sent};
use sim::rig::groups::{OFFSETS, commit, committed, lead, send_offset_fetch};
use sim::rig::records::{config, feature, partition, partition_in, uuid};

/// The id of the topic that the groups consume.
const TOPIC: u8 = 2;

/// Two shards, and two partitions of `__consumer_offsets`.
fn two_cores() -> Rig {
    let mut rig = Rig::shards(&[("group.initial.rebalance.delay.ms", "0")]);
    rig.restart_with(2);
    rig.topic("__consumer_offsets", OFFSETS, 2);
    rig.topic("t", TOPIC, 3);
    rig
}

/// The error code of each partition, or `-` while the request is pending.
fn codes(rig: &mut Rig, sent: Sent<OffsetCommitResponse<'static>>) -> String {
    let Some(response) = rig.take_response(sent) else { return "-".to_owned() };
    let rows = response.topics.iter().flat_map(|topic| &topic.partitions);
    rows.map(|row| format!("{}:{}", row.partition_index, row.error_code)).collect::<Vec<_>>().join(" ")
}

#[test]
fn a_group_maps_to_its_partition_by_java_hash_code() {
    // The last id hashes to `i32::MIN`, which has no absolute value.
    for (group, partition) in [("", 0), ("g", 3), ("g1", 42), ("polygenelubricants", 0)] {
        assert_eq!(partition_of(group, 50).0, partition, "{group}");
    }
}

#[test]
fn a_response_is_sent_once_its_records_are_committed() {
    let mut rig = two_cores();
    assert_ne!(partition_of("a", 2), partition_of("b", 2), "a coordinator on each core");
    for group in ["a", "b"] {
        rig.hold().appends = true;
        let sent = commit(&mut rig, group, &[7, 8]);
        let groups = vec![OffsetFetchRequestGroup { group_id: group.into(), ..Default::default() }];
        let later = rig.send(9, &OffsetFetchRequest { groups, require_stable: true, ..Default::default() });
        assert_eq!(codes(&mut rig, sent), "-");
        assert!(rig.take_response(later).is_none(), "uncommitted state is not returned");
        assert_eq!(committed(&mut rig, &[group]), format!("{group}=-1,-1"), "as of the high watermark");
        rig.release();
        assert_eq!(codes(&mut rig, sent), "0:0 1:0");
        assert!(rig.take_response(later).is_some());
    }
    assert_eq!(committed(&mut rig, &["a", "b", "c"]), "a=7,8 b=7,8 c=-1,-1");
}

#[test]
fn a_failed_write_is_rolled_back_with_a_retriable_error() {
    let mut rig = two_cores();
    let first = commit(&mut rig, "a", &[1]);
    assert_eq!(codes(&mut rig, first), "0:0");
    rig.fail_always(Kind::Write, &format!("__consumer_offsets-{}", partition_of("a", 2).0));
    let lost = commit(&mut rig, "a", &[2]);
    let other = commit(&mut rig, "b", &[3]);
    let not_coordinator = format!("0:{}", ErrorCode::NotCoordinator.code());
    assert_eq!([codes(&mut rig, lost), codes(&mut rig, other)], [not_coordinator, "0:0".to_owned()]);
    assert_eq!(committed(&mut rig, &["a", "b"]), "a=1,-1 b=3,-1");
    rig.heal();
    rig.pass(200);
    let again = commit(&mut rig, "a", &[4]);
    assert_eq!(codes(&mut rig, again), "0:0");
    assert_eq!(committed(&mut rig, &["a"]), "a=4,-1");
}

#[test]
fn a_stalled_offset_commit_times_out() {
    let mut rig = two_cores();
    rig.hold().appends = true;
    let sent = commit(&mut rig, "a", &[1]);
    rig.pass(4_999);
    assert_eq!(codes(&mut rig, sent), "-");
    rig.pass(2);
    assert_eq!(codes(&mut rig, sent), format!("0:{}", ErrorCode::CoordinatorNotAvailable.code()));
    rig.release();
    assert_eq!(committed(&mut rig, &["a"]), "a=1,-1", "it was on its way all the same");
}

#[test]
fn coordinators_reload_with_any_shard_count() {
    let mut rig = two_cores();
    let groups: Vec<String> = (0..40).map(|number| format!("group-{number}")).collect();
    for shards in [2, 1, 3] {
        for round in 0..100 {
            for (number, group) in (0..).zip(&groups).filter(|(number, _)| number % 4 == round % 4) {
                let sent = commit(&mut rig, group, &[i64::from(shards), number]);
                assert_eq!(codes(&mut rig, sent), "0:0 1:0");
            }
        }
        rig.restart_with(shards as u16);
        rig.pass(100);
        for (number, group) in groups.iter().enumerate() {
            assert_eq!(committed(&mut rig, &[group]), format!("{group}={shards},{number}"));
        }
    }
}

#[test]
fn a_loading_coordinator_returns_coordinator_load_in_progress() {
    let mut rig = two_cores();
    let sent = commit(&mut rig, "a", &[1]);
    assert_eq!(codes(&mut rig, sent), "0:0");
    lead(&mut rig, 2, 6);
    assert_eq!(committed(&mut rig, &["a"]), format!("a:{}", ErrorCode::NotCoordinator.code()));
    rig.hold().jobs = true;
    lead(&mut rig, 1, 7);
    let loading = ErrorCode::CoordinatorLoadInProgress.code();
    assert_eq!(committed(&mut rig, &["a"]), format!("a:{loading}"));
    let heartbeat = HeartbeatRequest { group_id: "a".into(), ..Default::default() };
    assert_eq!(rig.request(4, &heartbeat).error_code, 0, "loading removes no member");
    assert_eq!(rig.request(5, &ListGroupsRequest::default()).error_code, loading);
    rig.run_jobs();
    assert_eq!(committed(&mut rig, &["a"]), "a=1,-1");
    assert_eq!(rig.request(5, &ListGroupsRequest::default()).groups.len(), 1);
}

/// An intended difference from Kafka 4.4 (KAFKA-21468), whose COORDINATOR_LOAD_IN_PROGRESS the Java consumer
/// throws.
#[test]
fn a_loading_coordinator_responds_to_sync_group_with_rebalance_in_progress() {
    let mut rig = two_cores();
    commit(&mut rig, "a", &[1]);
    lead(&mut rig, 2, 6);
    rig.hold().jobs = true;
    lead(&mut rig, 1, 7);
    let sync = SyncGroupRequest { group_id: "a".into(), ..Default::default() };
    for version in 0..=4 {
        assert_eq!(rig.request(version, &sync).error_code, ErrorCode::RebalanceInProgress.code());
    }
}

/// The JoinGroup request of a new member.
fn join(group: &str) -> JoinGroupRequest<'_> {
    JoinGroupRequest {
        group_id: group.into(),
        session_timeout_ms: 10_000,
        rebalance_timeout_ms: 10_000,
        protocol_type: "consumer".into(),
        protocols: vec![JoinGroupRequestProtocol { name: "range".into(), metadata: b"".into() }],
        ..Default::default()
    }
}

#[test]
fn a_group_coordinator_loads_from_a_compacted_log() {
    let mut rig = Rig::shards(&[]);
    let configs = [("cleanup.policy", "compact"), ("internal.segment.bytes", "300")];
    rig.apply(&configs.map(|(key, value)| config(Resource::topic("__consumer_offsets"), key, value)));
    rig.topic("__consumer_offsets", OFFSETS, 2);
    rig.topic("t", TOPIC, 3);
    for offset in 0..60 {
        let sent = commit(&mut rig, if offset < 3 { "d" } else { "b" }, &[offset]);
        assert_eq!(codes(&mut rig, sent), "0:0");
    }
    rig.pass(30_000);
    assert_eq!(rig.lines("compacted log partition=__consumer_offsets-0"), 1);
    lead(&mut rig, 2, 6);
    lead(&mut rig, 1, 7);
    rig.pass(100);
    assert_eq!(committed(&mut rig, &["b", "d"]), "b=59,-1 d=2,-1");
}

#[test]
fn a_corrupt_batch_loses_no_other_offsets() {
    // Corrupts a record, raises the base offset, and lowers it.
    [70, 6, 7].into_iter().for_each(load_with_damage_at);
}

fn load_with_damage_at(byte: usize) {
    let mut rig = two_cores();
    let groups = ["b", "d", "f"];
    for group in groups {
        assert_eq!(partition_of(group, 2).0, 0);
        let sent = commit(&mut rig, group, &[1]);
        assert_eq!(codes(&mut rig, sent), "0:0");
    }
    lead(&mut rig, 2, 6);
    let log = "__consumer_offsets-0/00000000000000000000.log";
    let mut bytes = rig.read(log).expect("it is there");
    let first = Batches::new(&bytes).next().expect("a batch").expect("a sound one").total_len();
    bytes[first + byte] ^= 1;
    rig.write(log, &bytes);
    lead(&mut rig, 1, 7);
    rig.pass(21_000);
    assert_eq!(committed(&mut rig, &groups), "b:14 d:14 f:14", "the other replica may have the batch");
    rig.apply(&[partition_in(8, OFFSETS, 0, &[1], &[1], 1)]);
    rig.pass(2_000);
    assert_eq!(committed(&mut rig, &groups), "b=1,-1 d=-1,-1 f=1,-1");
    assert_eq!(rig.lines("skipped unreadable records while loading a coordinator"), 1);
}

#[test]
fn a_coordinator_load_logs_read_errors_once_a_minute_and_recovers() {
    let mut rig = two_cores();
    let sent = commit(&mut rig, "b", &[1]);
    assert_eq!(codes(&mut rig, sent), "0:0");
    lead(&mut rig, 2, 6);
    rig.fail_always(sim::faults::Kind::Read, "__consumer_offsets-0");
    lead(&mut rig, 1, 7);
    rig.pass(70_000);
    assert_eq!(rig.lines("cannot read the log of a loading coordinator; retrying"), 2);
    rig.heal();
    rig.pass(500);
    assert_eq!(committed(&mut rig, &["b"]), "b=1,-1");
}

#[test]
fn an_oversized_sync_group_assignment_does_not_fail_later_coordinator_writes() {
    let mut rig = two_cores();
    let sent = rig.send(3, &join("a"));
    rig.pass(5);
    let member_id = rig.take_response(sent).expect("no other member is awaited").member_id;
    let sync = |rig: &mut Rig, size: usize| {
        let assignments = vec![SyncGroupRequestAssignment {
            member_id: member_id.clone(),
            assignment: vec![7; size].into(),
        }];
        let request = SyncGroupRequest {
            group_id: "a".into(),
            generation_id: 1,
            member_id: member_id.clone(),
            assignments,
            ..Default::default()
        };
        rig.request(3, &request).error_code
    };
    assert_eq!(sync(&mut rig, 2 << 20), ErrorCode::UnknownServerError.code());
    let other = commit(&mut rig, "a2", &[1]);
    assert_eq!(codes(&mut rig, other), "0:0");
    assert_ne!(sync(&mut rig, 100), ErrorCode::UnknownServerError.code());
}

#[test]
fn pending_member_requests_fail_when_the_coordinator_moves() {
    let mut rig = two_cores();
    let first = rig.send(3, &join("a"));
    rig.pass(5);
    let first = rig.take_response(first).expect("no other member is awaited");
    assert_eq!((first.error_code, first.generation_id), (0, 1));
    let waiting = rig.send(3, &join("a"));
    rig.pass(5);
    assert!(rig.take_response(waiting).is_none(), "the first member has to join again");
    lead(&mut rig, 2, 6);
    assert_eq!(rig.take_response(waiting).expect("it is told").error_code, ErrorCode::NotCoordinator.code());
}

#[test]
fn repeated_entries_in_a_request_yield_a_bounded_response() {
    let mut rig = two_cores();
    for (repeats_count, is_closed) in [(10, false), (11, true)] {
        let groups = vec!["a".into(); 1 + repeats_count];
        let sent = rig.send(5, &DescribeGroupsRequest { groups, ..Default::default() });
        assert_eq!(rig.is_closed(sent), is_closed, "all of a group, described");
        let all = OffsetFetchRequestGroup { group_id: "a".into(), topics: None, ..Default::default() };
        let request = OffsetFetchRequest { groups: vec![all; 1 + repeats_count], ..Default::default() };
        let sent = rig.send(9, &request);
        assert_eq!(rig.is_closed(sent), is_closed, "all that it has committed");
        let topics = vec![OffsetFetchRequestTopics {
            name: "t".into(),
            partition_indexes: vec![0; 1 + 1_000 * repeats_count],
            ..Default::default()
        }];
        let some =
            OffsetFetchRequestGroup { group_id: "a".into(), topics: Some(topics), ..Default::default() };
        let sent = rig.send(9, &OffsetFetchRequest { groups: vec![some], ..Default::default() });
        assert_eq!(rig.is_closed(sent), is_closed, "one partition");
    }
}

/// The last KIP-848 member leaves, and the downgraded classic group does not fit in a batch.
#[test]
fn an_oversized_write_does_not_fail_other_groups_requests() {
    let mut rig = two_cores();
    assert_eq!(partition_of("a", 2), partition_of("c", 2), "one coordinator");
    rig.apply(&[
        feature("group.version", 1),
        config(Resource::topic("__consumer_offsets"), "max.message.bytes", "2000"),
    ]);
    let beat = ConsumerGroupHeartbeatRequest {
        group_id: "a".into(),
        member_id: "m".into(),
        rebalance_timeout_ms: 100_000,
        subscribed_topic_names: Some(vec!["t".into()]),
        topic_partitions: Some(Vec::new()),
        ..Default::default()
    };
    assert_eq!(rig.request(1, &beat).error_code, 0);
    let patient =
        |group| JoinGroupRequest { session_timeout_ms: 100_000, rebalance_timeout_ms: 45_000, ..join(group) };
    // A subscription with no topics and 900 bytes of user data.
    let metadata = [&[0, 0, 0, 0, 0, 0, 0, 0, 3, 132][..], &[7; 900]].concat();
    for _ in 0..3 {
        let mut request = JoinGroupRequest { rebalance_timeout_ms: 100_000, ..patient("a") };
        request.protocols[0].metadata = metadata.clone().into();
        assert_eq!(rig.request(3, &request).error_code, 0);
    }
    let first = rig.send(3, &patient("c"));
    rig.pass(5);
    assert!(rig.take_response(first).is_some());
    // The member's session and the other group's rebalance time out together.
    let beat = ConsumerGroupHeartbeatRequest { member_epoch: 0, ..beat };
    let beat = rig.send(1, &beat);
    let waiting = rig.send(3, &patient("c"));
    assert!(rig.take_response(beat).is_some());
    rig.pass(46_000);
    assert_eq!(rig.take_response(waiting).expect("the first member is waited for no longer").error_code, 0);
}

#[test]
fn heartbeats_that_await_the_assignor_fail_when_the_coordinator_moves() {
    const LARGE: u8 = 3;
    let mut rig = two_cores();
    let mut records =
        vec![feature("group.version", 1), Record::Topic { name: "large".into(), id: uuid(LARGE) }];
    records.extend((0..2_500).map(|index| partition(LARGE, index, &[2], &[2], 2)));
    rig.apply(&records);
    rig.hold().jobs = true;
    let request = ConsumerGroupHeartbeatRequest {
        group_id: "a".into(),
        member_id: "m".into(),
        rebalance_timeout_ms: 10_000,
        subscribed_topic_names: Some(vec!["large".into()]),
        topic_partitions: Some(Vec::new()),
        ..Default::default()
    };
    let waiting = rig.send(1, &request);
    // This job prepares the assignment, and the next one computes it.
    rig.run_job(0);
    rig.pass(5);
    assert!(rig.take_response(waiting).is_none(), "so many partitions take a while");
    lead(&mut rig, 2, 6);
    assert_eq!(rig.take_response(waiting).expect("it is told").error_code, ErrorCode::NotCoordinator.code());
}

#[test]
fn offset_commit_rejects_unknown_partitions_individually() {
    let mut rig = two_cores();
    let sent = commit(&mut rig, "a", &[1, 2, 3, 4]);
    assert_eq!(codes(&mut rig, sent), "3:3 0:0 1:0 2:0");
    let topic = |id: Uuid| OffsetCommitRequestTopic {
        topic_id: id,
        partitions: vec![OffsetCommitRequestPartition { committed_offset: 9, ..Default::default() }],
        ..Default::default()
    };
    let request = OffsetCommitRequest {
        group_id: "a".into(),
        generation_id_or_member_epoch: -1,
        topics: vec![topic(uuid(9)), topic(uuid(TOPIC))],
        ..Default::default()
    };
    let response = rig.request(10, &request);
    let rows: Vec<_> =
        response.topics.iter().map(|topic| (topic.topic_id, topic.partitions[0].error_code)).collect();
    assert_eq!(rows, [(uuid(9), ErrorCode::UnknownTopicId.code()), (uuid(TOPIC), 0)]);
    assert_eq!(committed(&mut rig, &["a"]), "a=9,2");
}

#[test]
fn deleting_a_topic_deletes_its_committed_offsets() {
    let mut rig = two_cores();
    for group in ["a", "b"] {
        let sent = commit(&mut rig, group, &[5]);
        assert_eq!(codes(&mut rig, sent), "0:0");
    }
    rig.apply(&[Record::RemoveTopic { id: uuid(TOPIC) }]);
    assert_eq!(committed(&mut rig, &["a", "b"]), "a=-1,-1 b=-1,-1");
}

#[test]
fn group_tombstones_are_split_to_fit_the_batch_size_limit() {
    let mut rig = two_cores();
    let mut records =
        vec![Record::RemoveTopic { id: uuid(TOPIC) }, Record::Topic { name: "t".into(), id: uuid(4) }];
    records.extend((0..900).map(|index| partition(4, index, &[2], &[2], 2)));
    rig.apply(&records);
    let sent = commit(&mut rig, "a", &[1; 900]);
    assert!(codes(&mut rig, sent).ends_with("899:0"));
    rig.apply(&[config(Resource::topic("__consumer_offsets"), "max.message.bytes", "5000")]);
    let request = DeleteGroupsRequest { groups_names: vec!["a".into()] };
    assert_eq!(rig.request(2, &request).results[0].error_code, 0);
    assert_eq!(committed(&mut rig, &["a"]), "a=-1,-1");
}

#[test]
fn a_recreated_topic_inherits_no_committed_offsets() {
    let mut rig = two_cores();
    let sent = commit(&mut rig, "a", &[5]);
    assert_eq!(codes(&mut rig, sent), "0:0");
    // Another broker is the group's coordinator while the topic is deleted.
    lead(&mut rig, 2, 6);
    rig.apply(&[Record::RemoveTopic { id: uuid(TOPIC) }]);
    rig.topic("t", 4, 3);
    lead(&mut rig, 1, 7);
    rig.pass(100);
    assert_eq!(committed(&mut rig, &["a"]), "a=-1,-1");
    let sent = commit(&mut rig, "a", &[1]);
    assert_eq!(codes(&mut rig, sent), "0:0");
    assert_eq!(committed(&mut rig, &["a"]), "a=1,-1");
}

#[test]
fn the_first_find_coordinator_creates_the_offsets_topic() {
    let mut rig = Rig::node(Shape { shards: 2, ..Shape::default() });
    let keys = vec!["g".into(), "h".into()];
    let request = FindCoordinatorRequest { coordinator_keys: keys, ..Default::default() };
    let codes = |rig: &mut Rig| -> Vec<i16> {
        rig.request_and_wait(6, &request)
            .coordinators
            .iter()
            .map(|coordinator| coordinator.error_code)
            .collect()
    };
    assert_eq!(codes(&mut rig), [0, 0]);
    for version in 0..=3 {
        let request = FindCoordinatorRequest { key: "g".into(), ..Default::default() };
        let response = rig.request(version, &request);
        assert_eq!((response.error_code, response.node_id), (0, 1), "version {version}");
        assert_eq!((response.host.is_empty(), response.port == -1), (false, false), "version {version}");
    }
    let conn = rig.connect(1, PLAIN);
    let sent = rig.send_over(conn, 5, &ListGroupsRequest::default());
    assert_eq!(rig.take_response(sent).expect("it is answered").groups.len(), 0);
}

#[test]
fn an_empty_group_id_is_rejected_before_a_coordinator_exists() {
    let mut rig = Rig::shards(&[]);
    for version in 0..=9 {
        let response =
            rig.request(version, &JoinGroupRequest { protocol_type: "p".into(), ..Default::default() });
        assert_eq!(response.error_code, ErrorCode::InvalidGroupId.code(), "version {version}");
    }
}

#[test]
fn any_broker_rejects_an_invalid_coordinator_request() {
    let codes = |rig: &mut Rig| {
        let join = |session_timeout_ms| JoinGroupRequest {
            group_id: "g".into(),
            session_timeout_ms,
            ..Default::default()
        };
        let heartbeat = |member_epoch, assignor: Option<&'static str>| ConsumerGroupHeartbeatRequest {
            group_id: "g".into(),
            member_id: "m".into(),
            member_epoch,
            server_assignor: assignor.map(Into::into),
            ..Default::default()
        };
        let heartbeats = [heartbeat(1, None), heartbeat(-3, None), heartbeat(1, Some("mine"))];
        let joins = [join(10_000), join(1)].map(|request| rig.request(9, &request).error_code);
        (joins, heartbeats.map(|request| rig.request(1, &request).error_code))
    };
    let mut rig = Rig::shards(&[]);
    rig.apply(&[feature("group.version", 1)]);
    assert_eq!(codes(&mut rig), ([16, 26], [16, 42, 112]), "there is no coordinator");
    rig.topic("__consumer_offsets", OFFSETS, 1);
    rig.apply(&[partition_in(6, OFFSETS, 0, &[1, 2], &[1, 2], 2)]);
    assert_eq!(codes(&mut rig), ([16, 26], [16, 42, 112]), "another broker has it");
}

#[test]
fn many_groups_are_listed_over_several_turns() {
    let mut rig = Rig::shards_of(Shape { has_small_slices: true, ..Shape::default() });
    rig.topic("__consumer_offsets", OFFSETS, 4);
    rig.topic("t", TOPIC, 1);
    for number in 0..1_500 {
        let sent = commit(&mut rig, &format!("g{number}"), &[1]);
        assert_eq!(codes(&mut rig, sent), "0:0");
    }
    // All three requests arrive in one pass.
    rig.freeze(0, 1);
    let lists = [(); 2].map(|()| rig.send(5, &ListGroupsRequest::default()));
    rig.send(2, &DeleteGroupsRequest { groups_names: vec!["g7".into()] });
    rig.pass(1_000);
    assert!(rig.running().shard(0).unwrap().deferred_counts().list_slices > 0);
    let [first, second] = lists.map(|sent| rig.take_response(sent).unwrap().groups.len());
    assert!(matches!(first, 1_499 | 1_500), "{first}");
    assert_eq!(second, 1_499, "the later request is served meanwhile");

    assert_eq!(sim::rig::reports::rejected_counts(&rig, 0).listings, 0);

    rig.freeze(0, 1);
    let lists = [(); 2_502].map(|()| rig.send(5, &ListGroupsRequest::default()));
    rig.pass(1);
    let last = rig.take_response(lists[2_501]).expect("it finds no room to wait");
    assert_eq!(last.error_code, ErrorCode::CoordinatorLoadInProgress.code());
    // Each ListGroups request makes four coordinator queries, 10,008 in all. 10,000 are queued.
    assert_eq!(sim::rig::reports::rejected_counts(&rig, 0).listings, 8);
}

#[test]
fn requests_that_name_many_groups_are_served_over_several_turns() {
    let mut rig = Rig::shards(&[]);
    rig.apply(&[feature("group.version", 1)]);
    rig.topic("__consumer_offsets", OFFSETS, 1);
    rig.topic("t", TOPIC, 2);
    let names = Vec::from_iter((0..5_000).map(|number| format!("g{number}")));
    let names = Vec::from_iter(names.iter().map(String::as_str));
    for name in &names[..1_200] {
        let sent = commit(&mut rig, name, &[1]);
        assert_eq!(codes(&mut rig, sent), "0:0");
    }
    let ids = || names.iter().map(|name| (*name).into()).collect();
    let listed = rig.send(5, &ListGroupsRequest::default());
    rig.hold().jobs = true;
    let described = rig.send(5, &DescribeGroupsRequest { groups: ids(), ..Default::default() });
    let consumers = rig.send(1, &ConsumerGroupDescribeRequest { group_ids: ids(), ..Default::default() });
    let fetched = send_offset_fetch(&mut rig, &names);
    assert!(rig.take_response(described).is_none());
    assert!(rig.take_response(consumers).is_none() && rig.take_response(fetched).is_none());
    assert_eq!(committed(&mut rig, &["g7"]), "g7=1,-1", "others are served meanwhile");
    rig.run_jobs();
    rig.pass(100);
    assert!(rig.running().shard(0).unwrap().deferred_counts().request_slices > 3 * 100);
    assert_eq!(rig.take_response(listed).expect("it is complete").groups.len(), 1_200);
    assert_eq!(rig.take_response(consumers).expect("it is complete").groups.len(), names.len());
    let described = rig.take_response(described).expect("it is complete").groups;
    let fetched = rig.take_response(fetched).expect("it is complete").groups;
    for (at, name) in names.iter().enumerate() {
        let (state, offset) = if at < 1_200 { ("Empty", 1) } else { ("Dead", -1) };
        assert_eq!((&*described[at].group_id, &*described[at].group_state), (*name, state));
        assert_eq!(
            (&*fetched[at].group_id, fetched[at].topics[0].partitions[0].committed_offset),
            (*name, offset)
        );
    }

    let deleted = rig.send(2, &DeleteGroupsRequest { groups_names: ids() });
    assert_eq!(committed(&mut rig, &["g0", "g1199"]), "g0=-1,-1 g1199=1,-1");
    rig.pass(100);
    let results = rig.take_response(deleted).expect("it is complete").results;
    assert_eq!(results.iter().filter(|result| result.error_code == 0).count(), 1_200);
    assert_eq!(rig.lines("group deleted"), 500);
    rig.pass(10_000);
    assert_eq!(rig.lines("suppressed repeated coordinator log messages event=group deleted count=700"), 1);
}

#[test]
fn groups_are_listed_and_described_while_a_write_is_in_flight() {
    let mut rig = two_cores();
    let first = commit(&mut rig, "a", &[1]);
    assert_eq!(codes(&mut rig, first), "0:0");
    rig.hold().appends = true;
    let pending = [commit(&mut rig, "a", &[2]), commit(&mut rig, "c", &[2])];
    assert_eq!(rig.request(5, &ListGroupsRequest::default()).groups.len(), 1);
    let request = DescribeGroupsRequest { groups: vec!["a".into(), "c".into()], ..Default::default() };
    let states = Vec::from_iter(rig.request(5, &request).groups.into_iter().map(|group| group.group_state));
    assert_eq!(states, ["Empty", "Dead"]);
    assert_eq!(committed(&mut rig, &["a", "c"]), "a=1,-1 c=-1,-1");
    assert_eq!(pending.map(|sent| codes(&mut rig, sent)), ["-", "-"]);
}

#[test]
fn heartbeat_that_waits_for_the_assignor_is_rejected_with_its_write() {
    for (is_too_large, code) in [(true, ErrorCode::UnknownServerError), (false, ErrorCode::NotCoordinator)] {
        let mut rig = two_cores();
        let mut records =
            vec![feature("group.version", 1), Record::Topic { name: "large".into(), id: uuid(3) }];
        records.extend((0..2_500).map(|index| partition(3, index, &[2], &[2], 2)));
        rig.apply(&records);
        rig.hold().jobs = true;
        let mut topics = vec!["large".into()];
        if is_too_large {
            topics.extend((0..5_000).map(|number| format!("{number:240}").into()));
        } else {
            rig.fail_always(Kind::Write, &format!("__consumer_offsets-{}", partition_of("a", 2).0));
        }
        let request = ConsumerGroupHeartbeatRequest {
            group_id: "a".into(),
            member_id: "m".into(),
            rebalance_timeout_ms: 10_000,
            subscribed_topic_names: Some(topics),
            topic_partitions: Some(Vec::new()),
            ..Default::default()
        };
        let sent = rig.send(1, &request);
        // This job prepares the assignment, and the next one computes it.
        rig.run_job(0);
        assert_eq!(rig.take_response(sent).map(|response| response.error_code), Some(code.code()));
        let line = match is_too_large {
            true => {
                "coordinator records do not fit in a batch; rejecting the change id=a partition=__consumer_offsets-1"
            }
            false => {
                "coordinator write failed; rolling back and rejecting its requests partition=__consumer_offsets-1"
            }
        };
        assert_eq!(rig.lines(line), 1);
        rig.run_jobs();
    }
}

#[test]
fn adding_partitions_to_an_internal_topic_does_not_remap_coordinator_keys() {
    const TRANSACTIONS: u8 = 3;
    let mut rig = two_cores();
    rig.topic("__transaction_state", TRANSACTIONS, 2);
    let names = ["a", "b", "c", "d", "e"];
    for name in names {
        let sent = commit(&mut rig, name, &[5]);
        assert_eq!(codes(&mut rig, sent), "0:0");
    }
    for topic in [OFFSETS, TRANSACTIONS] {
        rig.apply(&Vec::from_iter((2..7).map(|index| partition(topic, index, &[2], &[2], 2))));
    }
    assert_eq!(committed(&mut rig, &names), "a=5,-1 b=5,-1 c=5,-1 d=5,-1 e=5,-1");
    let transactional_ids = names.map(Into::into).into();
    let states = rig.request(0, &DescribeTransactionsRequest { transactional_ids }).transaction_states;
    assert!(
        states.iter().all(|state| state.error_code == ErrorCode::TransactionalIdNotFound.code()),
        "{states:?}"
    );
    assert_eq!(rig.lines("partitions were added to a coordinator topic"), 2);
}

#[test]
fn rebalance_is_logged_and_steady_heartbeats_and_commits_are_not() {
    let mut rig = two_cores();
    let sent = rig.send(3, &join("a"));
    rig.pass(5);
    let member_id = rig.take_response(sent).expect("no other member is awaited").member_id;
    let sync = SyncGroupRequest {
        group_id: "a".into(),
        generation_id: 1,
        member_id: member_id.clone(),
        ..Default::default()
    };
    assert_eq!(rig.request(3, &sync).error_code, 0);
    assert_eq!(rig.lines("group rebalance started group=a type=classic epoch=1 reason=member joined"), 1);
    assert_eq!(rig.lines("group rebalance completed group=a type=classic epoch=1 members=1"), 1);
    let heartbeat =
        HeartbeatRequest { group_id: "a".into(), generation_id: 1, member_id, ..Default::default() };
    let count = rig.lines("");
    for offset in 0..10 {
        assert_eq!(rig.request(3, &heartbeat).error_code, 0);
        let sent = commit(&mut rig, "b", &[offset]);
        assert_eq!(codes(&mut rig, sent), "0:0");
        rig.pass(2_000);
    }
    assert_eq!(rig.lines(""), count);
}
