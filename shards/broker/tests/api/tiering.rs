//! Copying to the remote store and deleting from it, on a whole node: lag, failures, retention, disabling,
//! topic deletion.

use ::metadata::controller::undelete::{UNDELETE, is_window_closed, window_request};
use protocol::client::create_partitions::{CreatePartitionsRequest, CreatePartitionsTopic};
use protocol::client::create_topics::{CreatableTopic, CreatableTopicConfig, CreateTopicsRequest};
use protocol::client::delete_topics::DeleteTopicsRequest;
use protocol::client::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use protocol::records::Batches;
use sim::assemble::Shape;
use sim::disk::Crash;
use sim::faults::Kind;
use sim::rig::Rig;
use sim::rig::delete_records;
use sim::rig::topic::{fetch_from, offsets_from};
use storage::Disk;
use storage::remote::records::{Change, METADATA_TOPIC, SegmentRecord};
use storage::store::StoreError;

/// Several intervals of both the remote tasks and local retention.
const ROUNDS_MS: u64 = 4_000;
/// A record of this size fills a segment, whose size is then `SEGMENT_BYTES`.
const VALUE_BYTES: usize = 200;
const SEGMENT_BYTES: usize = 270;

type Configs<'a> = &'a [(&'static str, &'a str)];

fn node(settings: Configs<'_>) -> Rig {
    let own = [
        ("remote.log.storage.system.enable", "true"),
        ("remote.log.manager.task.interval.ms", "1000"),
        ("remote.log.manager.task.retry.backoff.max.ms", "2000"),
        ("rlmm.config.remote.log.metadata.topic.num.partitions", "1"),
        ("rlmm.config.remote.log.metadata.topic.replication.factor", "1"),
        ("log.retention.check.interval.ms", "1000"),
        ("log.initial.task.delay.ms", "0"),
    ];
    Rig::node(Shape { shards: 2, ..Shape::with(&[&own, settings].concat()) })
}

fn create(rig: &mut Rig, name: &'static str, num_partitions: i32, configs: Configs<'_>) {
    let configs = configs
        .iter()
        .map(|(key, value)| CreatableTopicConfig { name: (*key).into(), value: Some((*value).into()) });
    let topic = CreatableTopic {
        name: name.into(),
        num_partitions,
        replication_factor: -1,
        configs: configs.collect(),
        ..Default::default()
    };
    let request = CreateTopicsRequest { topics: vec![topic], timeout_ms: 1000, validate_only: false };
    assert_eq!(rig.request(7, &request).topics[0].error_code, 0);
    rig.pass(100);
}

fn create_tiered(rig: &mut Rig, name: &'static str, configs: Configs<'_>) {
    let own = [("remote.storage.enable", "true"), ("internal.segment.bytes", "300")];
    create(rig, name, -1, &[&own, configs].concat());
}

/// `t` has the records 0 to 4, each in a segment of its own.
fn tiered(configs: Configs<'_>) -> Rig {
    let mut rig = node(&[]);
    create_tiered(&mut rig, "t", configs);
    produce(&mut rig, "t", 5);
    rig
}

fn produce(rig: &mut Rig, topic: &str, count: usize) {
    (0..count).for_each(|_| rig.produce_sized(topic, 0, VALUE_BYTES));
    rig.pass(ROUNDS_MS);
}

fn alter(rig: &mut Rig, configs: Configs<'_>) {
    alter_resource(rig, 2, "t", configs);
}

fn alter_resource(rig: &mut Rig, resource_type: i8, name: &str, configs: Configs<'_>) {
    let configs = configs.iter().map(|(key, value)| AlterableConfig {
        name: (*key).into(),
        config_operation: 0,
        value: Some((*value).into()),
    });
    let resources =
        vec![AlterConfigsResource { resource_type, resource_name: name.into(), configs: configs.collect() }];
    let response = rig.request(1, &IncrementalAlterConfigsRequest { resources, validate_only: false });
    assert_eq!(response.responses[0].error_code, 0, "{response:?}");
    rig.pass(ROUNDS_MS);
}

fn delete_topic(rig: &mut Rig) {
    let request =
        DeleteTopicsRequest { topic_names: vec!["t".into()], timeout_ms: 1000, ..Default::default() };
    assert_eq!(rig.request(5, &request).responses[0].error_code, 0);
}

/// The base offsets of the segments in the store.
fn remote(rig: &Rig) -> Vec<i64> {
    let mut bases = Vec::from_iter(rig.bucket().objects.values().map(|object| object.segment.base.0));
    bases.sort_unstable();
    bases
}

fn local(rig: &Rig) -> Vec<i64> {
    rig.names("t-0").iter().filter_map(|name| name.strip_suffix(".log")?.parse().ok()).collect()
}

fn log_start(rig: &mut Rig) -> i64 {
    let active = local(rig).into_iter().max().unwrap();
    delete_records::fetched(rig, active).1
}

/// For each segment in `__remote_log_metadata`: its base offset, and the states that it went through.
fn histories(rig: &mut Rig) -> Vec<String> {
    let mut segments = Vec::new();
    let mut next = 0;
    loop {
        let mut request = fetch_from(next, 1 << 20);
        request.topics[0].topic = METADATA_TOPIC.into();
        let response = rig.request_and_wait(11, &request);
        let row = &response.responses[0].partitions[0];
        if next == row.high_watermark {
            return segments.into_iter().map(|(_, history)| history).collect();
        }
        for batch in Batches::new(row.records.as_deref().unwrap()).map(Result::unwrap) {
            next = batch.next_offset().0;
            for record in batch.records().unwrap() {
                match SegmentRecord::decode(record.unwrap().value.unwrap()).unwrap().unwrap().change {
                    Change::Add(segment) => segments.push((segment.id, format!("{}: 0", segment.base))),
                    Change::Update { id, state, .. } => {
                        segments.iter_mut().find(|it| it.0 == id).unwrap().1 += &(state as i8).to_string();
                    }
                }
            }
        }
    }
}

#[test]
fn closed_segments_are_copied_once_even_across_restarts() {
    let mut rig = tiered(&[]);
    assert_eq!(rig.bucket().objects.values().next().map(|object| object.log.len()), Some(SEGMENT_BYTES));
    for shards in [1, 3] {
        assert_eq!(histories(&mut rig), ["0: 01", "1: 01", "2: 01", "3: 01"]);
        rig.restart_with(shards);
        rig.pass(ROUNDS_MS);
    }
    produce(&mut rig, "t", 1);
    assert_eq!((remote(&rig), local(&rig)), (vec![0, 1, 2, 3, 4], vec![0, 1, 2, 3, 4, 5]));
}

#[test]
fn the_remote_log_metadata_topic_is_created_with_the_first_tiered_topic_and_then_reused() {
    let mut rig = node(&[]);
    rig.pass(ROUNDS_MS);
    assert!(!rig.names("").contains(&format!("{METADATA_TOPIC}-0")));
    for name in ["t", "u", "v", "w"] {
        create_tiered(&mut rig, name, &[]);
        produce(&mut rig, name, 2);
    }
    assert!(rig.names("").contains(&format!("{METADATA_TOPIC}-0")));
    assert_eq!(histories(&mut rig), ["0: 01"; 4]);
}

#[test]
fn local_retention_deletes_copied_segments() {
    for (key, value, left) in
        [("local.retention.bytes", "540", vec![3, 4]), ("local.retention.ms", "1", vec![5])]
    {
        let mut rig = tiered(&[(key, value)]);
        rig.pass(ROUNDS_MS);
        assert_eq!(local(&rig), left, "{key}");
        assert_eq!(offsets_from(&mut rig, 0), [0, 1, 2, 3, 4]);
    }
}

#[test]
fn a_segment_is_copied_once_it_reaches_remote_copy_lag_ms_or_bytes() {
    let mut rig = tiered(&[("remote.copy.lag.ms", "20000")]);
    assert_eq!(remote(&rig), [0_i64; 0]);
    alter(&mut rig, &[("remote.copy.lag.bytes", &(3 * SEGMENT_BYTES).to_string())]);
    assert_eq!(remote(&rig), [0, 1]);
    rig.pass(20_000);
    assert_eq!(remote(&rig), [0, 1, 2, 3]);
}

#[test]
fn an_outage_is_retried_with_back_off_and_its_failed_copies_are_deleted() {
    let mut rig = tiered(&[("local.retention.bytes", "1")]);
    rig.bucket().faults.outage = Some(StoreError::Unavailable);
    produce(&mut rig, "t", 2);
    rig.pass(20_000);
    assert_eq!(local(&rig), [4, 5, 6]);
    assert!(rig.running().seen.lines.iter().any(|line| line.contains("failed to copy a segment")));
    rig.bucket().faults.outage = None;
    rig.pass(2 * ROUNDS_MS);
    let histories = histories(&mut rig);
    let failed_count = histories.iter().filter(|history| *history == "4: 023").count();
    assert!(failed_count == 3 && histories.len() == failed_count + 6, "{histories:?}");
    assert_eq!((remote(&rig), local(&rig)), (vec![0, 1, 2, 3, 4, 5], vec![6]));
}

#[test]
fn a_copy_or_a_deletion_that_a_kill_interrupts_is_cleaned_up() {
    let mut rig = tiered(&[]);
    rig.bucket().faults.delay_ms = 60_000;
    produce(&mut rig, "t", 1);
    rig.request(2, &delete_records::request("t", &[(0, 1)]));
    rig.pass(ROUNDS_MS);
    assert_eq!(histories(&mut rig), ["0: 012", "1: 01", "2: 01", "3: 01", "4: 0"]);
    rig.bucket().faults.delay_ms = 0;
    rig.restart();
    rig.pass(ROUNDS_MS);
    assert_eq!(histories(&mut rig), ["0: 0123", "1: 01", "2: 01", "3: 01", "4: 023", "4: 01"]);
    assert_eq!(remote(&rig), [1, 2, 3, 4]);
}

/// KAFKA-20732: all records are in both tiers, and the leader is new.
#[test]
fn retention_bytes_counts_a_segment_in_both_tiers_once() {
    let mut rig = tiered(&[("retention.bytes", &(5 * SEGMENT_BYTES).to_string())]);
    rig.restart();
    rig.pass(ROUNDS_MS);
    assert_eq!((log_start(&mut rig), remote(&rig)), (0, vec![0, 1, 2, 3]));
    produce(&mut rig, "t", 2);
    assert_eq!((log_start(&mut rig), remote(&rig)), (2, vec![2, 3, 4, 5]));
}

#[test]
fn retention_ms_raises_the_log_start_offset_before_it_deletes_remote_segments() {
    let mut rig = tiered(&[("local.retention.bytes", "1")]);
    rig.pass(30_000);
    produce(&mut rig, "t", 2);
    rig.bucket().faults.outage = Some(StoreError::Unavailable);
    alter(&mut rig, &[("retention.ms", "30000")]);
    rig.restart();
    assert_eq!((log_start(&mut rig), remote(&rig)), (5, vec![0, 1, 2, 3, 4, 5]));
    rig.bucket().faults.outage = None;
    rig.pass(ROUNDS_MS);
    assert_eq!(remote(&rig), [5]);
}

#[test]
fn retention_deletes_no_remote_segment_while_the_remote_log_metadata_is_incomplete() {
    let mut rig = tiered(&[("local.retention.bytes", "1")]);
    // If the configured partition count of `__remote_log_metadata` differs from the actual count, the broker
    // cannot know which partition has the metadata of `t`.
    let count = rig.shape.props.iter().position(|(key, _)| key.ends_with("topic.num.partitions")).unwrap();
    rig.shape.props[count].1 = "2".to_owned();
    rig.restart();
    alter(&mut rig, &[("retention.bytes", "1")]);
    assert_eq!((log_start(&mut rig), remote(&rig)), (0, vec![0, 1, 2, 3]));
    rig.shape.props[count].1 = "1".to_owned();
    rig.restart();
    rig.pass(ROUNDS_MS);
    assert_eq!((log_start(&mut rig), remote(&rig)), (4, vec![]));
}

#[test]
fn a_foreign_record_in_the_metadata_topic_is_skipped() {
    let mut rig = tiered(&[]);
    rig.produce_sized(METADATA_TOPIC, 0, 10);
    rig.restart();
    produce(&mut rig, "t", 1);
    assert_eq!(remote(&rig), [0, 1, 2, 3, 4]);
}

#[test]
fn with_copying_disabled_the_remote_segments_stay_readable() {
    let mut rig = tiered(&[("local.retention.bytes", "1")]);
    alter(&mut rig, &[("remote.log.copy.disable", "true"), ("local.retention.bytes", "-2")]);
    produce(&mut rig, "t", 2);
    assert_eq!(remote(&rig), [0, 1, 2, 3]);
    assert_eq!(offsets_from(&mut rig, 0), [0, 1, 2, 3, 4, 5, 6]);
    alter(&mut rig, &[("remote.log.copy.disable", "false")]);
    assert_eq!(remote(&rig), [0, 1, 2, 3, 4, 5]);
}

#[test]
fn reenabling_remote_storage_after_delete_on_disable_copies_the_local_segments_again() {
    let mut rig = tiered(&[("local.retention.bytes", &(3 * SEGMENT_BYTES).to_string())]);
    rig.bucket().faults.outage = Some(StoreError::Unavailable);
    alter(&mut rig, &[("remote.storage.enable", "false"), ("remote.log.delete.on.disable", "true")]);
    rig.bucket().faults.outage = None;
    rig.restart();
    rig.pass(ROUNDS_MS);
    assert_eq!((log_start(&mut rig), remote(&rig)), (2, vec![]));
    alter(&mut rig, &[("remote.storage.enable", "true"), ("local.retention.bytes", "1")]);
    rig.pass(ROUNDS_MS);
    assert_eq!((remote(&rig), local(&rig)), (vec![2, 3], vec![4]));
    assert_eq!(offsets_from(&mut rig, 2), [2, 3, 4]);
}

#[test]
fn with_fast_failover_a_disabled_tier_is_deleted_after_two_seconds_of_heartbeats() {
    let mut rig = node(&[("corelog.failover", "fast")]);
    create_tiered(&mut rig, "t", &[]);
    produce(&mut rig, "t", 5);
    rig.bucket().faults.outage = Some(StoreError::Unavailable);
    alter(&mut rig, &[("remote.storage.enable", "false"), ("remote.log.delete.on.disable", "true")]);
    rig.restart();
    rig.bucket().faults.outage = None;
    rig.pass(1_700);
    assert_eq!(remote(&rig), [0, 1, 2, 3]);
    rig.pass(ROUNDS_MS);
    assert_eq!(remote(&rig), [0; 0]);
}

#[test]
fn reenabling_remote_storage_during_remote_deletion_loses_no_local_segment() {
    let mut rig = tiered(&[("local.retention.bytes", &(3 * SEGMENT_BYTES).to_string())]);
    // The broker writes the records, and cannot read them back.
    rig.fail_always(Kind::Read, &format!("{METADATA_TOPIC}-0"));
    alter(&mut rig, &[("remote.storage.enable", "false"), ("remote.log.delete.on.disable", "true")]);
    alter(&mut rig, &[("remote.storage.enable", "true"), ("local.retention.bytes", "1")]);
    produce(&mut rig, "t", 1);
    assert_eq!((remote(&rig), local(&rig)), (vec![0, 1, 2, 3], vec![2, 3, 4, 5]));
    rig.heal();
    rig.pass(2 * ROUNDS_MS);
    assert_eq!((remote(&rig), local(&rig)), (vec![2, 3, 4], vec![5]));
    assert_eq!(offsets_from(&mut rig, 2), [2, 3, 4, 5]);
}

#[test]
fn a_deleted_topic_leaves_no_object_once_it_cannot_be_undeleted() {
    for restarts in [false, true] {
        let mut rig = tiered(&[("local.retention.bytes", "1")]);
        delete_topic(&mut rig);
        rig.pass(50_000);
        create(&mut rig, "t", -1, &[(UNDELETE, "")]);
        rig.pass(20_000);
        assert_eq!(offsets_from(&mut rig, 0), [0, 1, 2, 3, 4]);
        delete_topic(&mut rig);
        rig.pass(1_000);
        if restarts {
            rig.restart();
        }
        rig.pass(60_000);
        assert_eq!(remote(&rig), [0_i64; 0]);
        assert_eq!(histories(&mut rig), ["0: 0123", "1: 0123", "2: 0123", "3: 0123"]);
    }
}

#[test]
fn a_restart_after_a_long_store_outage_still_deletes_the_objects_of_a_deleted_topic() {
    let mut rig = tiered(&[]);
    let deleted = |rig: &Rig| rig.names("").into_iter().find(|name| name.ends_with("-delete"));
    rig.bucket().faults.outage = Some(StoreError::Unavailable);
    delete_topic(&mut rig);
    for _ in 0..2 {
        rig.pass(90_000);
        assert_eq!(rig.names(&deleted(&rig).expect("it is kept")), ["partition.metadata"]);
        assert!(rig.running().seen.lines.iter().any(|line| line.contains("keeping an emptied -delete")));
        assert_eq!(remote(&rig), [0, 1, 2, 3]);
        rig.restart();
    }
    rig.bucket().faults.outage = None;
    rig.pass(90_000);
    assert_eq!((remote(&rig), deleted(&rig)), (vec![], None));
}

#[test]
fn remote_segments_can_be_undeleted_within_a_short_log_segment_delete_delay() {
    let mut rig = node(&[("log.segment.delete.delay.ms", "6000")]);
    create_tiered(&mut rig, "t", &[("local.retention.bytes", "1")]);
    produce(&mut rig, "t", 5);
    delete_topic(&mut rig);
    rig.pass(2_900);
    create(&mut rig, "t", -1, &[(UNDELETE, "")]);
    rig.pass(20_000);
    assert_eq!(offsets_from(&mut rig, 0), [0, 1, 2, 3, 4]);
}

#[test]
fn a_copy_in_flight_does_not_outlive_its_topic() {
    let mut rig = node(&[("log.segment.delete.delay.ms", "0")]);
    create_tiered(&mut rig, "t", &[]);
    rig.bucket().faults.delay_ms = 10_000;
    produce(&mut rig, "t", 2);
    delete_topic(&mut rig);
    rig.pass(30_000);
    assert_eq!((remote(&rig), histories(&mut rig)), (vec![], vec!["0: 023".to_owned()]));
}

#[test]
fn a_topic_is_tiered_from_when_it_is_enabled_and_so_are_its_new_partitions() {
    let mut rig = node(&[]);
    create(&mut rig, "t", 1, &[("internal.segment.bytes", "300")]);
    produce(&mut rig, "t", 3);
    assert_eq!(remote(&rig), [0_i64; 0]);
    alter(&mut rig, &[("remote.storage.enable", "true")]);
    assert_eq!(remote(&rig), [0, 1]);
    let topics = vec![CreatePartitionsTopic { name: "t".into(), count: 2, assignments: None }];
    rig.request(3, &CreatePartitionsRequest { topics, timeout_ms: 1000, validate_only: false });
    rig.pass(100);
    (0..2).for_each(|_| rig.produce_sized("t", 1, VALUE_BYTES));
    rig.pass(ROUNDS_MS);
    assert_eq!(remote(&rig), [0, 0, 1]);
}

const METADATA_LOG: &str = "__remote_log_metadata-0/00000000000000000000.log";

/// Restarts the node with only the first batches of `__remote_log_metadata`. Returns the original file
/// content.
fn lose_metadata(rig: &mut Rig, kept_count: usize) -> Vec<u8> {
    let bytes = rig.read(METADATA_LOG).unwrap();
    let after = |at: usize, _| at + storage::batch::Header::parse(&bytes[at..]).unwrap().size as usize;
    rig.write(METADATA_LOG, &bytes[..(0..kept_count).fold(0, after)]);
    rig.restart();
    rig.pass(ROUNDS_MS);
    bytes
}

#[test]
fn a_metadata_batch_with_a_corrupt_base_offset_is_reported_as_a_hole_and_not_skipped() {
    [0, 1 << 20].into_iter().for_each(read_metadata_with_base_offset);
}

fn read_metadata_with_base_offset(base: i64) {
    let mut rig = tiered(&[("local.retention.bytes", "1")]);
    let unread_at = rig.read(METADATA_LOG).unwrap().len();
    rig.fail_always(Kind::Read, &format!("{METADATA_TOPIC}-0"));
    produce(&mut rig, "t", 1);
    rig.produce_sized(METADATA_TOPIC, 0, 10);
    rig.heal();
    let mut bytes = rig.read(METADATA_LOG).unwrap();
    let intact = bytes.clone();
    bytes[unread_at..unread_at + 8].copy_from_slice(&base.to_be_bytes());
    rig.write(METADATA_LOG, &bytes);
    rig.pass(ROUNDS_MS);
    assert_eq!((remote(&rig), local(&rig)), (vec![0, 1, 2, 3], vec![4, 5]));
    assert_eq!(rig.lines("found corrupt batches"), 1);
    rig.write(METADATA_LOG, &intact);
    rig.restart();
    rig.pass(2 * ROUNDS_MS);
    assert_eq!((remote(&rig), local(&rig)), (vec![0, 1, 2, 3, 4], vec![5]));
}

#[test]
fn a_default_cleanup_policy_with_compaction_does_not_apply_to_a_tiered_topic() {
    let mut rig = tiered(&[("local.retention.bytes", "1")]);
    for policy in ["compact,delete", "compact", "delete"] {
        alter_resource(&mut rig, 4, "", &[("log.cleanup.policy", policy)]);
        rig.restart();
        produce(&mut rig, "t", 1);
    }
    assert_eq!((offsets_from(&mut rig, 0), local(&rig)), (Vec::from_iter(0..8), vec![7]));
}

/// Kafka deletes the remote segments.
#[test]
fn a_tiered_topic_with_an_empty_cleanup_policy_keeps_its_records_past_retention_ms() {
    let mut rig = tiered(&[("cleanup.policy", ""), ("retention.ms", "30000"), ("local.retention.ms", "1")]);
    rig.pass(60_000);
    assert_eq!((log_start(&mut rig), offsets_from(&mut rig, 0)), (0, Vec::from_iter(0..5)));
    alter(&mut rig, &[("cleanup.policy", "delete")]);
    rig.pass(ROUNDS_MS);
    assert_eq!(log_start(&mut rig), 5);
}

#[test]
fn the_metadata_topic_is_not_compacted_even_by_its_own_config() {
    let mut rig = tiered(&[("local.retention.bytes", "1")]);
    alter_resource(&mut rig, 2, METADATA_TOPIC, &[("cleanup.policy", "compact"), ("segment.ms", "1")]);
    produce(&mut rig, "t", 1);
    rig.pass(60_000);
    rig.restart();
    rig.pass(ROUNDS_MS);
    assert_eq!(offsets_from(&mut rig, 0), [0, 1, 2, 3, 4, 5]);
}

#[test]
fn metadata_records_are_durable_before_local_segments_are_deleted() {
    let mut rig = node(&[]);
    create_tiered(&mut rig, "t", &[("local.retention.bytes", "1")]);
    for count in 1..5 {
        produce(&mut rig, "t", 2);
        let before = rig.read(METADATA_LOG);
        rig.restart_after(Crash::Machine);
        assert!(rig.read(METADATA_LOG).unwrap().starts_with(&before.unwrap()), "round {count}");
    }
}

#[test]
fn a_lost_copy_segment_finished_record_is_rewritten_only_if_the_remote_objects_exist() {
    for (exists, history, offsets) in [(true, "3: 01", &[3, 4, 5][..]), (false, "3: 0", &[4, 5])] {
        let mut rig = tiered(&[("local.retention.bytes", "1")]);
        rig.bucket().objects.retain(|_, object| exists || object.segment.base.0 != 3);
        lose_metadata(&mut rig, 7);
        produce(&mut rig, "t", 1);
        assert_eq!(histories(&mut rig)[3..], [history, "4: 01"]);
        assert_eq!(offsets_from(&mut rig, 3), offsets);
    }
}

#[test]
fn an_empty_metadata_topic_does_not_raise_the_log_start() {
    let mut rig = tiered(&[("local.retention.bytes", "1")]);
    let backup = lose_metadata(&mut rig, 0);
    assert_eq!(log_start(&mut rig), 0);
    rig.write(METADATA_LOG, &backup);
    rig.restart();
    rig.pass(ROUNDS_MS);
    assert_eq!(offsets_from(&mut rig, 0), [0, 1, 2, 3, 4]);
}

#[test]
fn the_metadata_topic_is_neither_grown_nor_deleted_while_a_topic_is_tiered() {
    let mut rig = tiered(&[]);
    let errors = |rig: &mut Rig| {
        let topics = vec![CreatePartitionsTopic { name: METADATA_TOPIC.into(), count: 7, assignments: None }];
        let grown =
            rig.request(3, &CreatePartitionsRequest { topics, timeout_ms: 1000, validate_only: false });
        let topic_names = vec![METADATA_TOPIC.into()];
        let deleted =
            rig.request(5, &DeleteTopicsRequest { topic_names, timeout_ms: 1000, ..Default::default() });
        [grown.results[0].error_code, deleted.responses[0].error_code]
    };
    assert_eq!(errors(&mut rig), [44, 44]);
    delete_topic(&mut rig);
    assert_eq!(errors(&mut rig), [0, 0]);
}

#[test]
fn the_controller_reports_a_topic_as_restorable_until_its_delete_delay_has_passed() {
    let mut rig = tiered(&[]);
    let request = window_request(rig.bucket().objects.values().next().unwrap().segment.topic_id);
    assert!(!is_window_closed(&rig.request(7, &request)));
    delete_topic(&mut rig);
    for is_closed in [false, true] {
        rig.pass(30_000);
        assert_eq!(is_window_closed(&rig.request(7, &request)), is_closed);
    }
}

#[test]
fn copy_retries_in_a_long_store_outage_do_not_grow_the_remote_log_metadata_topic() {
    let mut rig = tiered(&[]);
    assert!(rig.seen().allocated.iter().any(|(_, len)| *len == 256 << 10));
    rig.bucket().faults.outage = Some(StoreError::Unavailable);
    produce(&mut rig, "t", 1);
    rig.pass(ROUNDS_MS);
    let before = histories(&mut rig);
    rig.pass(600_000);
    assert_eq!(histories(&mut rig), before);
    rig.bucket().faults.outage = None;
    rig.pass(2 * ROUNDS_MS);
    assert_eq!(remote(&rig), [0, 1, 2, 3, 4]);
}

#[test]
fn total_retention_deletes_uncopied_segments_while_the_store_is_down() {
    for (key, value, left) in [("retention.bytes", "540", vec![8, 9]), ("retention.ms", "1000", vec![10])] {
        let mut rig = tiered(&[("local.retention.bytes", "1")]);
        rig.bucket().faults.outage = Some(StoreError::Unavailable);
        produce(&mut rig, "t", 5);
        alter(&mut rig, &[(key, value)]);
        rig.pass(ROUNDS_MS);
        rig.restart();
        assert_eq!((log_start(&mut rig), local(&rig)), (left[0], left), "{key}");
    }
}

#[test]
fn after_a_restart_local_retention_waits_for_the_deletion_records_of_a_disabled_tier() {
    let mut rig = tiered(&[("remote.log.delete.on.disable", "true")]);
    rig.restart();
    alter(&mut rig, &[("local.retention.bytes", "1")]);
    assert_eq!(local(&rig), [0, 1, 2, 3, 4]);
    rig.pass(30_000);
    assert_eq!(local(&rig), [4]);
}

#[test]
fn a_local_segment_that_the_metadata_no_longer_lists_is_copied_again() {
    let mut rig = tiered(&[]);
    rig.request(2, &delete_records::request(METADATA_TOPIC, &[(0, 4)]));
    rig.restart();
    alter(&mut rig, &[("local.retention.bytes", "1")]);
    rig.pass(ROUNDS_MS);
    assert_eq!((offsets_from(&mut rig, 0), local(&rig)), (vec![0, 1, 2, 3, 4], vec![4]));
}

#[test]
fn removed_segments_move_the_log_start_only_if_remote_storage_lacks_them() {
    for (lag_ms, start) in [("0", 0), ("1000000", 2)] {
        for is_running in [false, true] {
            let mut rig = tiered(&[("remote.copy.lag.ms", lag_ms)]);
            for base in 0..2 {
                rig.disk().remove_file(&rig.path(&format!("t-0/{base:020}.log"))).unwrap();
            }
            if is_running {
                rig.request_and_wait(11, &fetch_from(0, 1 << 20));
            } else {
                rig.restart();
            }
            for lines_count in [1, 0] {
                rig.pass(3 * ROUNDS_MS);
                assert_eq!((log_start(&mut rig), local(&rig)), (start, vec![2, 3, 4]), "{is_running}");
                assert_eq!(offsets_from(&mut rig, start), Vec::from_iter(start..5));
                assert_eq!(rig.lines("the oldest segment files were removed"), lines_count);
                rig.restart();
            }
        }
    }
}

/// Remote storage has the records 0 to 3 of 7. The `.log` files from `first` to 4 are removed, and the one
/// before them may be corrupt.
fn partly_copied_and_removed(first: i64, is_corrupt: bool) -> Rig {
    let mut rig = tiered(&[]);
    alter(&mut rig, &[("remote.copy.lag.ms", "1000000")]);
    produce(&mut rig, "t", 2);
    assert_eq!(remote(&rig), [0, 1, 2, 3]);
    for base in first..5 {
        rig.disk().remove_file(&rig.path(&format!("t-0/{base:020}.log"))).unwrap();
    }
    if is_corrupt {
        rig.write(&format!("t-0/{:020}.log", first - 1), &[7; 70]);
    }
    rig.restart();
    alter(&mut rig, &[("remote.copy.lag.ms", "0")]);
    rig.pass(3 * ROUNDS_MS);
    rig
}

#[test]
fn removed_segments_get_no_copy_and_hide_no_record_that_remote_storage_has() {
    for (first, left) in [(0, vec![0, 5, 6]), (2, vec![0, 1, 5, 6]), (4, vec![0, 1, 2, 3, 5, 6])] {
        let mut rig = partly_copied_and_removed(first, false);
        assert_eq!(offsets_from(&mut rig, 0), [0, 1, 2, 3, 5, 6], "{first}");
        assert_eq!((remote(&rig), local(&rig)), (vec![0, 1, 2, 3, 5], left));
        alter(&mut rig, &[("local.retention.bytes", "1")]);
        assert_eq!((offsets_from(&mut rig, 0), local(&rig)), (vec![0, 1, 2, 3, 5, 6], vec![6]));
    }
}

#[test]
fn a_corrupt_segment_before_removed_ones_hides_no_record_that_remote_storage_has() {
    let mut rig = partly_copied_and_removed(2, true);
    alter(&mut rig, &[("local.retention.bytes", "1")]);
    assert_eq!(offsets_from(&mut rig, 0), [0, 1, 2, 3, 5, 6]);
}

#[test]
fn consumers_skip_a_removed_segment_whose_copy_was_interrupted() {
    let mut rig = tiered(&[]);
    rig.bucket().faults.delay_ms = 60_000;
    produce(&mut rig, "t", 2);
    assert_eq!(histories(&mut rig).last().unwrap(), "4: 0");
    rig.disk().remove_file(&rig.path(&format!("t-0/{:020}.log", 4))).unwrap();
    rig.bucket().faults.delay_ms = 0;
    rig.restart();
    alter(&mut rig, &[("local.retention.bytes", "1")]);
    rig.pass(3 * ROUNDS_MS);
    assert_eq!((offsets_from(&mut rig, 0), local(&rig)), (vec![0, 1, 2, 3, 5, 6], vec![6]));
}

#[test]
fn removed_records_that_were_never_copied_are_logged_as_lost() {
    let rig = partly_copied_and_removed(0, false);
    let messages = [
        "the oldest segment files were removed or emptied; remote storage has the records",
        "records are lost",
    ];
    assert_eq!(messages.map(|it| rig.lines(it)), [0, 1]);
}

/// Only remote storage has the records 0 to 3 of 7. All `.log` files are moved away under the running broker,
/// and then copying resumes. Returns the closed ones.
fn wiped_before_its_copy() -> (Rig, [(String, Vec<u8>); 2]) {
    let mut rig = tiered(&[("local.retention.bytes", "1"), ("file.delete.delay.ms", "0")]);
    alter(&mut rig, &[("local.retention.bytes", "-2"), ("remote.copy.lag.ms", "1000000")]);
    produce(&mut rig, "t", 2);
    assert_eq!(local(&rig), [4, 5, 6]);
    let name = |base: i64| format!("t-0/{base:020}.log");
    let files = [4, 5].map(|base| (name(base), rig.read(&name(base)).unwrap()));
    (4..7).for_each(|base| rig.disk().remove_file(&rig.path(&name(base))).unwrap());
    rig.request_and_wait(11, &fetch_from(4, 1 << 20));
    alter(&mut rig, &[("remote.copy.lag.ms", "0")]);
    rig.pass(3 * ROUNDS_MS);
    (rig, files)
}

#[test]
fn the_segments_of_a_wiped_log_are_copied_once_they_are_restored() {
    let (mut rig, files) = wiped_before_its_copy();
    assert_eq!(histories(&mut rig), ["0: 01", "1: 01", "2: 01", "3: 01", "6: 01"]);
    files.iter().for_each(|(name, bytes)| rig.write(name, bytes));
    rig.restart();
    alter(&mut rig, &[("local.retention.bytes", "1")]);
    rig.pass(3 * ROUNDS_MS);
    assert_eq!((offsets_from(&mut rig, 0), local(&rig)), (Vec::from_iter(0..7), vec![6, 7]));
}

#[test]
fn consumers_skip_the_uncopied_segments_of_a_wiped_log() {
    let (mut rig, _) = wiped_before_its_copy();
    rig.restart();
    alter(&mut rig, &[("local.retention.bytes", "1")]);
    rig.pass(3 * ROUNDS_MS);
    assert_eq!((offsets_from(&mut rig, 0), local(&rig)), (vec![0, 1, 2, 3, 6], vec![4, 6, 7]));
}
