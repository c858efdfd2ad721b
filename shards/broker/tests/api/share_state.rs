//! The share coordinator's state APIs (keys 83 to 87), and the persister that calls them.

use broker::messages::event::Event;
use broker::messages::ids::{CoreId, Requester, RequesterKind, Token};
use broker::messages::mesh::Mesh;
use coordinator::share_state::{Operation, Record, Request, SharePartitionKey};
use metadata::records::Resource;
use protocol::client::api_versions::{ApiVersion, ApiVersionsResponse};
use protocol::client::delete_share_group_state::{self as delete, DeleteShareGroupStateRequest};
use protocol::client::find_coordinator::FindCoordinatorRequest;
use protocol::client::initialize_share_group_state::{self as initialize, InitializeShareGroupStateRequest};
use protocol::client::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use protocol::client::read_share_group_state::{self as read, ReadShareGroupStateRequest};
use protocol::client::read_share_group_state_summary::{self as summary, ReadShareGroupStateSummaryRequest};
use protocol::client::write_share_group_state::{self as write, WriteShareGroupStateRequest};
use protocol::records::Batches;
use protocol::types::READ_ONLY_EPOCH;
use protocol::{ApiKey, Reader};
use sim::assemble::Shape;
use sim::faults::Kind;
use sim::rig::Rig;
use sim::rig::clients::encode;
use sim::rig::records::{broker, config, partition_in, uuid};

const STATE: u8 = 1;
const TOPIC: u8 = 2;
const SEGMENT: &str = "__share_group_state-0/00000000000000000000.log";

fn rig(settings: &[(&'static str, &str)]) -> Rig {
    let mut rig = Rig::shards(settings);
    rig.restart_with(2);
    rig.topic("t", TOPIC, 3);
    rig.topic("__share_group_state", STATE, 1);
    rig
}

/// Moves the leadership of the state partition.
fn lead(rig: &mut Rig, leader: i32, epoch: i32) {
    rig.apply(&[partition_in(epoch, STATE, 0, &[1, 2], &[leader], leader)]);
    rig.pass(1);
}

fn initialize(rig: &mut Rig, partition: i32, state_epoch: i32, start_offset: i64) -> i16 {
    let partitions = vec![initialize::PartitionData { partition, state_epoch, start_offset }];
    let topics = vec![initialize::InitializeStateData { topic_id: uuid(TOPIC), partitions }];
    let request = InitializeShareGroupStateRequest { group_id: "g".into(), topics };
    rig.request(0, &request).results[0].partitions[0].error_code
}

/// Sends WriteShareGroupState for partition 0. A state batch is its first and last offset, delivery state and
/// delivery count.
fn write(rig: &mut Rig, epochs: (i32, i32), start: (i64, i32), batches: &[(i64, i64, i8, i16)]) -> i16 {
    let batch = |&(first_offset, last_offset, delivery_state, delivery_count): &_| write::StateBatch {
        first_offset,
        last_offset,
        delivery_state,
        delivery_count,
    };
    let partitions = vec![write::PartitionData {
        partition: 0,
        state_epoch: epochs.0,
        leader_epoch: epochs.1,
        start_offset: start.0,
        delivery_complete_count: start.1,
        state_batches: batches.iter().map(batch).collect(),
    }];
    let topics = vec![write::WriteStateData { topic_id: uuid(TOPIC), partitions }];
    rig.request(1, &WriteShareGroupStateRequest { group_id: "g".into(), topics }).results[0].partitions[0]
        .error_code
}

/// The start offset and the batches of partition 0, or the error.
fn read(rig: &mut Rig, leader_epoch: i32) -> String {
    let partitions = vec![read::PartitionData { partition: 0, leader_epoch }];
    let topics = vec![read::ReadStateData { topic_id: uuid(TOPIC), partitions }];
    let response = rig.request(0, &ReadShareGroupStateRequest { group_id: "g".into(), topics });
    let row = &response.results[0].partitions[0];
    if row.error_code != 0 {
        return format!("error {}", row.error_code);
    }
    row.state_batches.iter().fold(row.start_offset.to_string(), |text, it| {
        format!("{text} {}-{}:{}x{}", it.first_offset, it.last_offset, it.delivery_state, it.delivery_count)
    })
}

/// The result of ReadShareGroupStateSummary: error code, state epoch, leader epoch, start offset and delivery
/// complete count.
fn summary(rig: &mut Rig, partition: i32) -> (i16, i32, i32, i64, i32) {
    let partitions = vec![summary::PartitionData { partition, leader_epoch: 0 }];
    let topics = vec![summary::ReadStateSummaryData { topic_id: uuid(TOPIC), partitions }];
    let response = rig.request(1, &ReadShareGroupStateSummaryRequest { group_id: "g".into(), topics });
    let row = &response.results[0].partitions[0];
    (row.error_code, row.state_epoch, row.leader_epoch, row.start_offset, row.delivery_complete_count)
}

fn delete(rig: &mut Rig, partition: i32) -> i16 {
    let partitions = vec![delete::PartitionData { partition }];
    let topics = vec![delete::DeleteStateData { topic_id: uuid(TOPIC), partitions }];
    rig.request(0, &DeleteShareGroupStateRequest { group_id: "g".into(), topics }).results[0].partitions[0]
        .error_code
}

/// The log: `S` a snapshot and `U` an update, each with its snapshot epoch, and `T` a tombstone.
fn log(rig: &Rig) -> String {
    let bytes = rig.read(SEGMENT).unwrap_or_default();
    let mut records = Vec::new();
    for batch in Batches::new(&bytes) {
        for record in batch.expect("a batch").records().expect("it is not compressed") {
            let record = record.expect("a record");
            records.push(
                match Record::decode(record.key.expect("a key"), record.value).expect("it decodes") {
                    Some(Record::Snapshot(_, snapshot)) => format!("S{}", snapshot.epoch),
                    Some(Record::Update { snapshot_epoch, .. }) => format!("U{snapshot_epoch}"),
                    Some(Record::Tombstone(_)) => "T".to_owned(),
                    None => panic!("an unknown record"),
                },
            );
        }
    }
    records.join(" ")
}

fn log_start(rig: &mut Rig) -> i64 {
    let partitions = vec![ListOffsetsPartition { timestamp: -2, ..Default::default() }];
    let topics = vec![ListOffsetsTopic { name: "__share_group_state".into(), partitions }];
    let request = ListOffsetsRequest { replica_id: -1, topics, ..Default::default() };
    rig.request(7, &request).topics[0].partitions[0].offset
}

/// Gives shard 0's persister an InitializeShareGroupState request, whose response is ignored.
fn persist(rig: &mut Rig, group: &str, partition: i32) {
    let key = SharePartitionKey { group: group.into(), topic: uuid(TOPIC), partition };
    let request =
        Box::new(Request { key, operation: Operation::Initialize { state_epoch: 3, start_offset: 7 } });
    let requester = Requester { kind: RequesterKind::Internal(Token::NONE), row: 0, core: CoreId(0) };
    rig.deliver(0, Event::Mesh { from: CoreId(0), message: Mesh::ShareStateRequest { requester, request } });
}

/// Acts as the remote share coordinator, and responds to each request with the next error code. Returns each
/// request's group and partitions.
fn serve_remotely(rig: &mut Rig, codes: &[i16]) -> Vec<(String, Vec<i32>)> {
    let mut requests = Vec::new();
    while let Some(call) = rig.call() {
        let body = match call.key {
            ApiKey::ApiVersions => {
                let api_keys = vec![ApiVersion { api_key: 83, min_version: 0, max_version: 0 }];
                encode(call.version, &ApiVersionsResponse { api_keys, ..Default::default() })
            }
            ApiKey::InitializeShareGroupState => {
                let request =
                    InitializeShareGroupStateRequest::decode(&mut Reader::new(&call.body), 0).unwrap();
                let indexes = Vec::from_iter(request.topics[0].partitions.iter().map(|row| row.partition));
                let error_code = codes[requests.len()];
                requests.push((request.group_id.to_string(), indexes.clone()));
                let result =
                    |partition| initialize::PartitionResult { partition, error_code, error_message: None };
                let partitions = indexes.into_iter().map(result).collect();
                let results = vec![initialize::InitializeStateResult { topic_id: uuid(TOPIC), partitions }];
                encode(0, &initialize::InitializeShareGroupStateResponse { results })
            }
            _ => continue,
        };
        rig.reply(&call, Some(&body));
    }
    requests
}

#[test]
fn write_share_group_state_merges_state_batches_that_survive_a_coordinator_reload() {
    let mut rig = rig(&[("share.coordinator.snapshot.update.records.per.snapshot", "3")]);
    assert_eq!(initialize(&mut rig, 0, 2, -1), 0);
    assert_eq!(read(&mut rig, 5), "-1");
    assert_eq!(write(&mut rig, (2, 5), (0, 5), &[(5, 9, 2, 1), (0, 4, 0, 2)]), 0);
    assert_eq!(write(&mut rig, (2, 5), (0, 3), &[(3, 7, 2, 1), (10, 11, 2, 1)]), 0);
    assert_eq!((read(&mut rig, 5), summary(&mut rig, 0)), ("0 0-4:0x2 5-11:2x1".to_owned(), (0, 2, 5, 0, 5)));
    assert_eq!(write(&mut rig, (2, 5), (2, 8), &[(0, 2, 4, 2)]), 0);
    // A stale write changes neither the start offset nor the delivery complete count.
    assert_eq!(write(&mut rig, (2, 5), (0, 9), &[(20, 20, 0, 1)]), 0);
    assert_eq!(log(&rig), "S0 U0 U0 U0 S1 U1");
    for epoch in [6, 8] {
        assert_eq!(read(&mut rig, 5), "2 2-2:4x2 3-4:0x2 5-11:2x1 20-20:0x1");
        assert_eq!(summary(&mut rig, 0), (0, 2, 5, 2, 8));
        lead(&mut rig, 2, epoch);
        assert_eq!(read(&mut rig, 5), "error 16");
        lead(&mut rig, 1, epoch + 1);
    }
}

#[test]
fn stale_epochs_and_unknown_share_partitions_get_kafkas_error_codes() {
    let mut rig = rig(&[]);
    assert_eq!((read(&mut rig, 0), write(&mut rig, (0, 0), (0, 0), &[])), ("error 42".to_owned(), 42));
    assert_eq!((summary(&mut rig, 0), delete(&mut rig, 0)), ((0, 0, 0, -1, -1), 0));
    assert_eq!(
        [(3, 1), (-1, 1), (0, -1)].map(|(index, epoch)| initialize(&mut rig, index, epoch, 0)),
        [3, 42, 42]
    );
    assert_eq!(log(&rig), "");

    assert_eq!((initialize(&mut rig, 0, 2, 4), read(&mut rig, 5)), (0, "4".to_owned()));
    assert_eq!(
        [(2, 4), (1, 5), (2, -1), (3, 6)].map(|epochs| write(&mut rig, epochs, (4, 0), &[])),
        [74, 124, 42, 0]
    );
    assert_eq!((read(&mut rig, 4), initialize(&mut rig, 0, 1, 0)), ("error 74".to_owned(), 124));
    let many: Vec<_> = (0..40_000).map(|offset| (2 * offset, 2 * offset, 2, 1)).collect();
    assert_eq!(write(&mut rig, (2, 5), (4, 0), &many), 42);

    assert_eq!((initialize(&mut rig, 0, 3, 1), summary(&mut rig, 0)), (0, (0, 3, 0, 1, 0)));
    assert_eq!(read(&mut rig, 4), "error 74");
    assert_eq!((delete(&mut rig, 0), read(&mut rig, 5)), (0, "error 42".to_owned()));
    assert_eq!(log(&rig), "S0 U0 U0 S1 T");
    assert!(rig.request(0, &ReadShareGroupStateRequest::default()).results.is_empty());
}

#[test]
fn a_read_only_read_stores_no_epoch_and_leaves_a_deleted_group_fenced() {
    let mut rig = rig(&[]);
    assert_eq!((initialize(&mut rig, 0, 2, 0), read(&mut rig, 5)), (0, "0".to_owned()));
    assert_eq!(write(&mut rig, (2, 5), (0, 0), &[(0, 4, 0, 2)]), 0);
    assert_eq!(read(&mut rig, READ_ONLY_EPOCH), "0 0-4:0x2");
    assert_eq!((delete(&mut rig, 0), read(&mut rig, READ_ONLY_EPOCH)), (0, "-1".to_owned()));
    assert_eq!((initialize(&mut rig, 0, 1, 3), read(&mut rig, READ_ONLY_EPOCH)), (0, "3".to_owned()));
    assert_eq!(write(&mut rig, (2, 5), (9, 0), &[]), 124);
    assert_eq!((summary(&mut rig, 0), log(&rig)), ((0, 1, 0, 3, 0), "S0 U0 U0 T S0".to_owned()));
}

#[test]
fn a_failed_append_is_rolled_back() {
    let mut rig = rig(&[]);
    assert_eq!(initialize(&mut rig, 0, 1, 0), 0);
    rig.fail_always(Kind::Write, SEGMENT);
    assert_eq!(write(&mut rig, (1, 0), (5, 1), &[(6, 6, 2, 1)]), 16);
    rig.heal();
    rig.pass(1_000);
    assert_eq!(read(&mut rig, 0), "0");
}

#[test]
fn idle_share_partitions_are_snapshotted_once_so_that_the_state_topic_can_be_pruned() {
    let mut rig = rig(&[
        ("share.coordinator.cold.partition.snapshot.interval.ms", "5000"),
        ("share.coordinator.state.topic.prune.interval.ms", "700"),
    ]);
    assert_eq!([0, 0, 1].map(|partition| initialize(&mut rig, partition, 1, 0)), [0; 3]);
    assert_eq!(write(&mut rig, (1, 0), (0, 1), &[(6, 6, 2, 1)]), 0);
    rig.pass(3_000);
    assert_eq!((log(&rig), log_start(&mut rig)), ("S0 S1 S0 U1".to_owned(), 1));
    rig.pass(30_000);
    assert_eq!((log(&rig), log_start(&mut rig)), ("S0 S1 S0 U1 S2 S1".to_owned(), 4));
    lead(&mut rig, 2, 6);
    lead(&mut rig, 1, 7);
    assert_eq!((read(&mut rig, 0), summary(&mut rig, 1)), ("0 6-6:2x1".to_owned(), (0, 1, 0, 0, 0)));
}

#[test]
fn the_state_of_a_deleted_topic_gets_tombstones_even_from_a_later_coordinator() {
    for is_away in [false, true] {
        let mut rig = rig(&[]);
        assert_eq!([0, 1].map(|partition| initialize(&mut rig, partition, 1, 0)), [0; 2]);
        lead(&mut rig, if is_away { 2 } else { 1 }, 6);
        rig.apply(&[metadata::records::Record::RemoveTopic { id: uuid(TOPIC) }]);
        lead(&mut rig, 1, 7);
        rig.pass(100);
        assert_eq!(log(&rig), "S0 S0 T T");
    }
}

#[test]
fn find_coordinator_and_the_persister_each_create_the_share_group_state_topic() {
    let coordinator_keys = vec![format!("a:b:{}:0", uuid(TOPIC)).into()];
    let request = FindCoordinatorRequest { coordinator_keys, key_type: 2, ..Default::default() };
    for by_persister in [false, true] {
        let mut shape = Shape::default();
        shape.props.push(("share.coordinator.state.topic.replication.factor", "1".to_owned()));
        shape.props.push(("share.coordinator.state.topic.num.partitions", "2".to_owned()));
        let mut rig = Rig::node(shape);
        if by_persister {
            persist(&mut rig, "g", 0);
        } else {
            assert_eq!(rig.request_and_wait(6, &request.clone()).coordinators[0].error_code, 0);
        }
        rig.pass(1_000);
        let found = &rig.request(6, &request.clone()).coordinators[0];
        assert_eq!((found.error_code, found.node_id), (0, 1));
    }
}

#[test]
fn the_persister_batches_by_group_and_follows_the_coordinator() {
    let mut rig = rig(&[]);
    rig.apply(&[broker(2, false)]);
    rig.join();
    lead(&mut rig, 2, 6);
    for (group, partition) in [("g", 0), ("g", 1), ("h", 0), ("g", 2)] {
        persist(&mut rig, group, partition);
    }
    let requests = serve_remotely(&mut rig, &[0, 16, 0]);
    let requests = Vec::from_iter(requests.iter().map(|(group, indexes)| format!("{group}{indexes:?}")));
    assert_eq!(requests, ["g[0]", "g[1, 2]", "h[0]"]);
    lead(&mut rig, 1, 7);
    rig.pass(1_000);
    assert_eq!([0, 1, 2].map(|partition| summary(&mut rig, partition).3), [-1, 7, 7]);
}

#[test]
fn the_persister_splits_requests_with_a_long_group_id_to_fit_the_brokers_limit() {
    let mut rig = rig(&[]);
    let group = "g".repeat(i16::MAX as usize);
    for (count, is_closed) in [(127, false), (128, true)] {
        let partitions = (0..count).map(|partition| delete::PartitionData { partition }).collect();
        let topics = vec![delete::DeleteStateData { topic_id: uuid(TOPIC), partitions }];
        let sent = rig.send(0, &DeleteShareGroupStateRequest { group_id: group.as_str().into(), topics });
        assert_eq!(rig.is_closed(sent), is_closed);
    }
    rig.apply(&[broker(2, false)]);
    rig.join();
    lead(&mut rig, 2, 6);
    (0..130).for_each(|partition| persist(&mut rig, &group, partition));
    let requests = serve_remotely(&mut rig, &[0; 3]);
    assert_eq!(Vec::from_iter(requests.iter().map(|(_, indexes)| indexes.len())), [1, 127, 2]);
}

#[test]
fn write_share_group_state_stores_every_write_of_a_repeated_partition() {
    let mut rig = rig(&[]);
    assert_eq!(initialize(&mut rig, 0, 1, 0), 0);
    // A write is its state epoch, start offset, delivery complete count, and one offset with its state.
    let write_all = |rig: &mut Rig, writes: &[(i32, i64, i32, i64, i8)]| {
        let row = |&(state_epoch, start_offset, delivery_complete_count, offset, delivery_state): &_| {
            let batch = write::StateBatch {
                first_offset: offset,
                last_offset: offset,
                delivery_state,
                delivery_count: 1,
            };
            write::PartitionData {
                state_epoch,
                start_offset,
                delivery_complete_count,
                state_batches: vec![batch],
                ..Default::default()
            }
        };
        let topics = vec![write::WriteStateData {
            topic_id: uuid(TOPIC),
            partitions: writes.iter().map(row).collect(),
        }];
        let response = rig.request(1, &WriteShareGroupStateRequest { group_id: "g".into(), topics });
        Vec::from_iter(response.results[0].partitions.iter().map(|row| row.error_code))
    };
    let writes = [(1, 0, 1, 2, 2), (1, 0, 1, 4, 3), (0, 9, 1, 9, 2), (1, 1, 3, 4, 4), (1, 1, 2, 6, 2)];
    assert_eq!(write_all(&mut rig, &writes), [0]);
    assert_eq!(read(&mut rig, 0), "1 2-2:2x1 4-4:4x1 6-6:2x1");
    assert_eq!(summary(&mut rig, 0), (0, 1, 0, 1, 3));
    assert_eq!(write_all(&mut rig, &[(1, 1, 4, 8, 2), (0, 1, 5, 9, 2)]), [124]);
}

#[test]
fn initializing_or_reading_a_repeated_partition_stores_the_highest_epoch() {
    let mut rig = rig(&[]);
    let partitions = [(1, 10), (3, 30), (2, 20)].map(|(state_epoch, start_offset)| {
        initialize::PartitionData { partition: 0, state_epoch, start_offset }
    });
    let topics =
        vec![initialize::InitializeStateData { topic_id: uuid(TOPIC), partitions: partitions.into() }];
    rig.request(0, &InitializeShareGroupStateRequest { group_id: "g".into(), topics });
    let partitions = [4, 6, 5].map(|leader_epoch| read::PartitionData { partition: 0, leader_epoch });
    let topics = vec![read::ReadStateData { topic_id: uuid(TOPIC), partitions: partitions.into() }];
    rig.request(0, &ReadShareGroupStateRequest { group_id: "g".into(), topics });
    assert_eq!(summary(&mut rig, 0), (0, 3, 6, 30, 0));
}

#[test]
fn read_share_group_state_rejects_a_partition_of_a_duplicate_topic() {
    let mut rig = rig(&[]);
    assert_eq!(initialize(&mut rig, 0, 1, 0), 0);
    let topic = read::ReadStateData { topic_id: uuid(TOPIC), partitions: vec![Default::default(); 2] };
    let response =
        rig.request(0, &ReadShareGroupStateRequest { group_id: "g".into(), topics: vec![topic; 2] });
    let rows = response.results.iter().flat_map(|topic| &topic.partitions);
    assert_eq!(Vec::from_iter(rows.map(|row| row.error_code)), [0, 42]);
}

#[test]
fn no_request_waits_for_a_write_that_cannot_commit_under_min_isr() {
    let mut rig = rig(&[]);
    assert_eq!(initialize(&mut rig, 0, 1, 0), 0);
    rig.apply(&[
        broker(2, false),
        config(Resource::topic("__share_group_state"), "min.insync.replicas", "2"),
    ]);
    lead(&mut rig, 1, 6);
    assert_eq!(summary(&mut rig, 0).0, 0);
    rig.apply(&[partition_in(7, STATE, 0, &[1, 2], &[1, 2], 1)]);
    persist(&mut rig, "h", 0);
    lead(&mut rig, 1, 8);
    assert_eq!(summary(&mut rig, 0).0, 15);
}

#[test]
fn the_persister_logs_the_failure_after_its_last_retry() {
    let mut rig = rig(&[]);
    rig.apply(&[partition_in(6, STATE, 0, &[1, 2], &[2], -1)]);
    persist(&mut rig, "g", 0);
    rig.pass(20_000);
    assert_eq!(rig.lines("a request to the share coordinator failed group=g"), 1);
    lead(&mut rig, 1, 7);
    rig.pass(5_000);
    assert_eq!(log(&rig), "");
}

#[test]
fn every_share_group_state_api_requires_cluster_action() {
    let mut rig = Rig::shards(&[sim::rig::acls::AUTHORIZER]);
    sim::rig::acls::publish(&mut rig, &crate::denied::May::NotCluster.acls());
    rig.topic("t", TOPIC, 1);
    rig.topic("__share_group_state", STATE, 1);
    let codes = [initialize(&mut rig, 0, 1, 0), write(&mut rig, (1, 0), (0, 0), &[]), delete(&mut rig, 0)];
    assert_eq!((codes, summary(&mut rig, 0).0), ([31; 3], 31));
    assert_eq!((read(&mut rig, 0), log(&rig)), ("error 31".to_owned(), String::new()));
}

#[test]
fn a_late_copy_of_an_initialization_keeps_the_progress() {
    let mut rig = rig(&[]);
    assert_eq!(initialize(&mut rig, 0, 3, -1), 0);
    assert_eq!(write(&mut rig, (3, 0), (4, 1), &[(6, 6, 2, 1)]), 0);
    assert_eq!(initialize(&mut rig, 0, 3, -1), 0);
    assert_eq!(read(&mut rig, 0), "4 6-6:2x1");
    // The group coordinator of Kafka 4.4 resets offsets in the same epoch.
    assert_eq!(initialize(&mut rig, 0, 3, 2), 0);
    assert_eq!(read(&mut rig, 0), "2");
    assert_eq!(initialize(&mut rig, 0, 4, -1), 0);
    assert_eq!(read(&mut rig, 0), "-1");
}

#[test]
fn a_write_with_an_invalid_state_batch_changes_nothing() {
    let mut rig = rig(&[]);
    assert_eq!(initialize(&mut rig, 0, 3, 0), 0);
    for invalid in [(-1, 5, 2, 1), (6, 5, 2, 1), (5, 5, 5, 1), (5, 5, -1, 1), (5, 5, 2, -1)] {
        assert_eq!(write(&mut rig, (3, 0), (1, 0), &[(2, 2, 2, 1), invalid]), 42, "{invalid:?}");
    }
    assert_eq!(read(&mut rig, 0), "0");
}

#[test]
fn share_group_state_of_many_partitions_is_planned_in_a_job_and_sent_in_steps() {
    let mut rig = Rig::shards_of(Shape { shards: 2, ..Shape::default() });
    rig.topic("t", TOPIC, 1);
    rig.apply(&Vec::from_iter((1..1_000).map(|index| partition_in(0, TOPIC, index, &[2], &[2], 2))));
    rig.topic("__share_group_state", STATE, 3);
    let partitions = (0..=1_000).map(|partition| initialize::PartitionData {
        partition,
        state_epoch: 1,
        start_offset: partition.into(),
    });
    let topics =
        vec![initialize::InitializeStateData { topic_id: uuid(TOPIC), partitions: partitions.collect() }];
    let response =
        rig.request_and_wait(0, &InitializeShareGroupStateRequest { group_id: "g".into(), topics });
    let rows =
        Vec::from_iter(response.results[0].partitions.iter().map(|row| (row.partition, row.error_code)));
    assert_eq!(rows, Vec::from_iter((0..1_000).map(|partition| (partition, 0)).chain([(1_000, 3)])));
    let mut counts = rig.running().shard(0).unwrap().deferred_counts();
    counts += rig.running().shard(1).unwrap().deferred_counts();
    assert_eq!((counts.wide_request_steps, counts.responses), (33, 1));
    assert_eq!(summary(&mut rig, 999), (0, 1, 0, 999, 0));
}

#[test]
fn hash_of_a_share_partition_is_that_of_its_coordinator_key() {
    for (group, partition) in [("g", 0), ("a:\u{e4}\u{1f600}", 12_345), ("", -1)] {
        let key = SharePartitionKey { group: group.into(), topic: uuid(TOPIC), partition };
        let hash = broker::coordinators::share_key_hashes(group, key.topic)(partition);
        assert_eq!(hash, metadata::config::java::hash_code(&key.to_string()));
    }
}
