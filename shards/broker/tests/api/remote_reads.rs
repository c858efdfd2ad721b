//! The local side of tiered storage: the two start offsets, local retention, and Fetch and ListOffsets below
//! the local start.

use broker::messages::event::Event;
use broker::messages::ids::CoreId;
use broker::messages::mesh::Mesh;
use metadata::records::{Record, Resource};
use protocol::ApiKey;
use protocol::client::api_versions::{ApiVersion, ApiVersionsResponse};
use protocol::client::create_topics::{CreatableTopicResult, CreateTopicsResponse};
use protocol::client::fetch::{
    FetchPartition, FetchRequest, FetchResponse, FetchableTopicResponse, PartitionData,
};
use protocol::records::{BatchBuilder, Batches};
use sim::disk::Crash;
use sim::offset_checker::list_offsets;
use sim::queue::WALL_BEGIN;
use sim::rig::Rig;
use sim::rig::clients::encode;
use sim::rig::delete_records;
use sim::rig::records::{broker, config, partition_in, uuid};
use sim::rig::tiering::{SETTINGS, listed, set, starts, tier};
use sim::rig::topic::fetch_from;
use sim::rig::transactions::{end_transaction, produce_in_transaction};
use storage::remote::records::{Change, SegmentRecord};
use storage::store::{IndexKind, StoreError};
use storage::{Disk, snapshot};

const EPOCHS: &str = "t-0/leader-epoch-checkpoint";

fn empty(partitions: i32) -> Rig {
    let mut rig = Rig::shards(&SETTINGS);
    rig.restart_with(2);
    rig.topic("t", 1, partitions);
    tier(&mut rig);
    rig
}

/// Offsets 0 to 6 of each partition, of which only the last is local. Offset `n` has the timestamp
/// `WALL_BEGIN + 10 n`.
fn offloaded(partitions: i32) -> Rig {
    let mut rig = empty(partitions);
    for (offset, partition) in (0..7).flat_map(|offset| (0..partitions).map(move |it| (offset, it))) {
        rig.produce("t", partition, WALL_BEGIN + 10 * offset);
    }
    rig.pass(2_000);
    assert_eq!(starts(&mut rig), (0, 6));
    rig
}

/// For each partition its error, or its batches' offsets and its aborted transactions as `producer@first`.
fn show(response: &FetchResponse<'_>) -> String {
    let rows = response.responses.iter().flat_map(|topic| &topic.partitions).map(|row| {
        let batches = Batches::new(row.records.as_deref().unwrap_or_default()).map_while(Result::ok);
        let aborted = row.aborted_transactions.iter().flatten();
        let words = (row.error_code != 0).then(|| format!("!{}", row.error_code)).into_iter();
        let words = words.chain(batches.map(|batch| batch.base_offset().to_string()));
        Vec::from_iter(words.chain(aborted.map(|it| format!("{}@{}", it.producer_id, it.first_offset))))
            .join(" ")
    });
    Vec::from_iter(rows).join("|")
}

fn fetch(rig: &mut Rig, offset: i64) -> String {
    show(&rig.request_and_wait(11, &fetch_from(offset, 1 << 20)))
}

fn fetch_committed(rig: &mut Rig, offset: i64) -> String {
    show(&rig.request_and_wait(11, &FetchRequest { isolation_level: 1, ..fetch_from(offset, 1 << 20) }))
}

fn of_partitions(offsets: &[i64], max_bytes: i32) -> FetchRequest<'static> {
    let mut request = FetchRequest { max_bytes, ..fetch_from(0, 146) };
    let first = request.topics[0].partitions[0];
    let row = |(partition, offset): (i32, &i64)| FetchPartition { partition, fetch_offset: *offset, ..first };
    request.topics[0].partitions = (0..).zip(offsets).map(row).collect();
    request
}

fn produce(rig: &mut Rig, count: usize) {
    (0..count).for_each(|_| rig.produce("t", 0, WALL_BEGIN));
}

#[test]
fn fetch_reads_one_remote_segment_and_passes_its_successors_to_the_store() {
    let mut rig = offloaded(1);
    assert_eq!([0, 1, 2, 5, 6, 8].map(|offset| fetch(&mut rig, offset)), ["0 1", "1", "2 3", "5", "6", "!1"]);
    assert_eq!(show(&rig.request_and_wait(11, &fetch_from(0, 1))), "0", "the first batch comes whole");
    let following = Vec::from_iter(rig.bucket().reads[0].following.iter().map(|segment| segment.base.0));
    assert_eq!(following, [2, 4]);
    let response = rig.request_and_wait(11, &fetch_from(0, 1 << 20));
    let row = &response.responses[0].partitions[0];
    assert_eq!((row.log_start_offset, row.high_watermark), (0, 7));
}

#[test]
fn fetch_reads_partitions_in_parallel_and_only_those_that_fit_the_response() {
    let mut rig = offloaded(4);
    rig.bucket().faults.delay_ms = 200;
    let sent = rig.send(11, &of_partitions(&[0, 6, 2, 4], 1 << 20));
    rig.pass(201);
    assert_eq!(rig.take_response(sent).as_ref().map(show).as_deref(), Some("0 1|6|2 3|4 5"));
    rig.bucket().reads.clear();
    assert_eq!(show(&rig.request_and_wait(11, &of_partitions(&[0, 0, 0, 0], 292))), "0 1|0 1||");
    assert_eq!(rig.bucket().reads.len(), 2);
}

#[test]
fn remote_records_later_in_a_response_do_not_hold_back_the_reads_of_local_ones() {
    let mut rig = empty(2);
    set(&mut rig, &[("internal.segment.bytes", "2000000"), ("max.message.bytes", "2000000")]);
    (0..3).for_each(|_| rig.produce_sized("t", 0, 600_000));
    (0..2).for_each(|_| rig.produce_sized("t", 1, 1_500_000));
    rig.pass(2_000);
    rig.restart();
    rig.pass(2_000);
    let mut request = of_partitions(&[0, 0], 8 << 20);
    request.topics[0].partitions.iter_mut().for_each(|partition| partition.partition_max_bytes = 2 << 20);
    assert_eq!(show(&rig.request_and_wait(11, &request)), "0 1 2|0");
    assert_eq!(rig.bucket().reads.len(), 1);
}

#[test]
fn fetch_from_a_slow_store_completes_without_records_after_remote_fetch_max_wait_ms() {
    let mut rig = offloaded(2);
    rig.bucket().faults.delay_ms = 5_000;
    let sent = rig
        .send(11, &FetchRequest { max_wait_ms: 30_000, min_bytes: 1_000, ..of_partitions(&[0, 6], 1 << 20) });
    rig.pass(490);
    assert!(rig.take_response(sent).is_none());
    produce(&mut rig, 1);
    rig.pass(20);
    assert_eq!(rig.take_response(sent).as_ref().map(show).as_deref(), Some("|6"));
    // The late result of the remote read is dropped, as is the result for a disconnected client. Neither read
    // delays shutdown.
    let sent = rig.send(11, &fetch_from(0, 1 << 20));
    rig.hang_up(sent);
    rig.pass(6_000);
    rig.send(11, &fetch_from(0, 1 << 20));
    rig.stop();
}

#[test]
fn errors_of_the_store_reach_the_client_as_errors_and_never_as_records() {
    let mut rig = offloaded(1);
    let cases = [
        (StoreError::Unavailable, "!56"),
        (StoreError::Corrupt, "!56"),
        (StoreError::NotFound, "!-1"),
        (StoreError::Throttled, ""),
    ];
    for (error, expected) in cases {
        rig.bucket().faults.outage = Some(error);
        assert_eq!(
            (fetch(&mut rig, 0), fetch(&mut rig, 6)),
            (expected.to_owned(), "6".to_owned()),
            "{error:?}"
        );
    }
    assert_eq!(listed(&mut rig, WALL_BEGIN), (7, -1), "a throttled search is retried until its timeout");
    rig.bucket().faults.outage = None;
    assert_eq!(fetch(&mut rig, 0), "0 1");
}

#[test]
fn read_committed_lists_transactions_aborted_in_later_remote_and_local_segments() {
    let mut rig = empty(1);
    set(&mut rig, &[("local.retention.bytes", "-1")]);
    (1..=3).for_each(|producer| produce_in_transaction(&mut rig, producer));
    end_transaction(&mut rig, 3, true);
    end_transaction(&mut rig, 2, false);
    produce(&mut rig, 1);
    end_transaction(&mut rig, 1, false);
    let local = [0, 2, 5].map(|offset| fetch_committed(&mut rig, offset));
    set(&mut rig, &[("local.retention.bytes", "1")]);
    rig.pass(2_000);
    assert_eq!(starts(&mut rig), (0, 6));
    assert_eq!([0, 2].map(|offset| fetch_committed(&mut rig, offset)), ["0 1 2@1 1@0", "2 3 2@1 1@0"]);
    assert_eq!(local[..2], ["0 1 2@1 1@0", "2 3 2@1 1@0"]);
    assert_eq!(fetch(&mut rig, 0), "0 1");
}

#[test]
fn remote_aborted_transaction_search_ends_only_at_a_producer_snapshot_without_open_transactions() {
    let mut rig = empty(1);
    (1..=2).for_each(|producer| produce_in_transaction(&mut rig, producer));
    end_transaction(&mut rig, 1, true);
    produce(&mut rig, 140);
    end_transaction(&mut rig, 2, false);
    produce_in_transaction(&mut rig, 3);
    end_transaction(&mut rig, 3, true);
    produce(&mut rig, 141);
    rig.pass(30_000);
    assert_eq!(starts(&mut rig), (0, 286));
    assert_eq!(
        (fetch_committed(&mut rig, 0), fetch_committed(&mut rig, 144)),
        ("0 1 2@1".into(), "144 145".into())
    );
}

#[test]
fn list_offsets_describes_both_tiers() {
    let mut rig = empty(1);
    assert_eq!([-2, -4, -5, -6].map(|it| listed(&mut rig, it).1), [0, 0, -1, -1], "an empty log");
    produce(&mut rig, 1);
    assert_eq!([-5, -6].map(|it| listed(&mut rig, it).1), [-1, 0], "nothing is copied");
    let mut rig = offloaded(1);
    assert_eq!([-1, -2, -3, -4, -5, -6].map(|it| listed(&mut rig, it).1), [7, 0, 6, 6, 5, 6]);
    assert_eq!([0, 1, 30, 51, 61].map(|ms| listed(&mut rig, WALL_BEGIN + ms).1), [0, 1, 3, 6, -1]);
    rig.bucket().faults.delay_ms = 2_000;
    assert_eq!(listed(&mut rig, WALL_BEGIN), (7, -1), "the request's timeout is a second");
    let row = rig.request_and_wait(9, &list_offsets("t", 0, WALL_BEGIN + 5)).topics[0].partitions[0];
    assert_eq!((row.offset, row.timestamp, row.leader_epoch), (1, WALL_BEGIN + 10, 5));
}

#[test]
fn list_offsets_finds_the_max_timestamp_in_remote_segments() {
    let mut rig = empty(1);
    [10, 90, 70, 20, 30, 70, 40].into_iter().for_each(|ms| rig.produce("t", 0, WALL_BEGIN + ms));
    rig.pass(2_000);
    assert_eq!((starts(&mut rig), listed(&mut rig, -3)), ((0, 6), (0, 1)));
    for (start, expected) in [(2, 2), (3, 5), (6, 6)] {
        rig.request_and_wait(2, &delete_records::request("t", &[(0, start)]));
        assert_eq!(listed(&mut rig, -3), (0, expected), "from {start}");
    }
}

#[test]
fn list_offsets_finds_the_max_timestamp_after_the_largest_of_a_remote_segment_is_deleted() {
    let mut rig = empty(1);
    set(&mut rig, &[("internal.segment.bytes", "240")]);
    [90, 75, 80, 70, 10, 20, 40].into_iter().for_each(|ms| rig.produce("t", 0, WALL_BEGIN + ms));
    rig.pass(2_000);
    rig.request_and_wait(2, &delete_records::request("t", &[(0, 1)]));
    assert_eq!((starts(&mut rig), listed(&mut rig, -3)), ((1, 6), (0, 2)));
}

#[test]
fn list_offsets_keeps_the_latest_tiered_offset_after_all_remote_segments_are_deleted() {
    let mut rig = offloaded(1);
    rig.request_and_wait(2, &delete_records::request("t", &[(0, 6)]));
    rig.pass(2_000);
    assert!(rig.bucket().objects.is_empty());
    assert_eq!([-5, -6].map(|it| listed(&mut rig, it).1), [5, 6]);
}

#[test]
fn delete_records_inside_a_remote_segment_moves_only_the_log_start() {
    let mut rig = offloaded(1);
    rig.request_and_wait(2, &delete_records::request("t", &[(0, 3)]));
    for _ in 0..2 {
        rig.pass(2_000);
        assert_eq!((starts(&mut rig), listed(&mut rig, 0).1), ((3, 6), 3));
        assert_eq!([2, 3].map(|offset| fetch(&mut rig, offset)), ["!1", "3"]);
        assert_eq!(rig.bucket().objects.len(), 2);
        rig.restart();
    }
}

#[test]
fn local_retention_deletes_nothing_that_is_not_copied() {
    let mut rig = empty(1);
    rig.bucket().faults.outage = Some(StoreError::Unavailable);
    set(&mut rig, &[("retention.ms", "-1"), ("local.retention.ms", "1")]);
    produce(&mut rig, 5);
    rig.pass(5_000);
    assert_eq!((starts(&mut rig), fetch(&mut rig, 0)), ((0, 0), "0 1".into()));
    rig.bucket().faults.outage = None;
    rig.pass(60_000);
    assert_eq!((starts(&mut rig), fetch(&mut rig, 4)), ((0, 5), "4".into()), "the active segment was rolled");
}

/// KAFKA-15351.
#[test]
fn tiered_log_start_offset_and_leader_epochs_survive_crashes_and_lost_checkpoints() {
    let mut rig = empty(1);
    produce(&mut rig, 3);
    rig.apply(&[partition_in(7, 1, 0, &[1], &[1], 1)]);
    produce(&mut rig, 4);
    rig.pass(6_000);
    let lose = |rig: &mut Rig, name: &str| rig.disk().remove_file(&rig.path(name)).expect("it exists");
    type End<'a> = &'a dyn Fn(&mut Rig);
    let starts_after: [(&str, End<'_>); 5] = [
        ("a clean stop", &Rig::stop),
        ("a kill", &|_| {}),
        ("a loss of power", &|rig| rig.restart_after(Crash::Machine)),
        ("the loss of the epochs", &|rig| lose(rig, EPOCHS)),
        ("the loss of the checkpoint", &|rig| {
            ["log-start-offset-checkpoint", "log-start-offset-checkpoint.tmp"]
                .into_iter()
                .for_each(|it| lose(rig, it));
        }),
    ];
    for (what, end) in starts_after {
        end(&mut rig);
        rig.restart();
        rig.pass(6_000);
        assert_eq!((starts(&mut rig), fetch(&mut rig, 2)), ((0, 6), "2 3".into()), "{what}");
        assert!(rig.text(EPOCHS).contains("\n5 0\n7 3\n"), "{what}: {}", rig.text(EPOCHS));
        assert!(rig.text("log-start-offset-checkpoint").contains("\nt 0 0\n"), "{what}");
        assert_eq!(rig.bucket().objects.len(), 3, "{what}");
    }
}

#[test]
fn remote_reads_get_a_retriable_error_until_the_metadata_is_loaded() {
    let mut rig = offloaded(1);
    rig.apply(&[partition_in(6, 9, 0, &[1], &[], -1)]);
    rig.restart();
    rig.pass(2_000);
    assert_eq!([0, 6].map(|offset| fetch(&mut rig, offset)), ["!9", "6"]);
    assert_eq!([WALL_BEGIN, -5, -6, -2].map(|it| listed(&mut rig, it)), [(9, -1), (9, -1), (9, -1), (0, 0)]);
    rig.apply(&[partition_in(20, 9, 0, &[1], &[1], 1)]);
    rig.pass(10_000);
    assert_eq!(fetch(&mut rig, 0), "0 1");
}

#[test]
fn a_producer_snapshot_that_is_missing_is_rebuilt_for_the_copy() {
    let mut rig = empty(1);
    set(&mut rig, &[("remote.storage.enable", "false")]);
    (1..=3).for_each(|producer| produce_in_transaction(&mut rig, producer));
    (1..=3).for_each(|producer| end_transaction(&mut rig, producer, true));
    produce(&mut rig, 1);
    let names = [2, 4, 6].map(|offset| format!("t-0/{offset:020}.snapshot"));
    let written = names.each_ref().map(|name| rig.read(name).expect("a roll writes it"));
    rig.disk().remove_file(&rig.path(&names[0])).expect("it exists");
    rig.write(&names[2], b"torn");
    set(&mut rig, &[("remote.storage.enable", "true")]);
    rig.pass(2_000);
    let mut objects = Vec::from_iter(rig.bucket().objects.values().cloned());
    objects.sort_by_key(|object| object.segment.base);
    assert_eq!(Vec::from_iter(objects.iter().map(|it| it.index(IndexKind::ProducerSnapshot))), written);
    assert_eq!(snapshot::decode(&written[0]).map(|producers| producers.len()), Some(2));
}

#[test]
fn disabling_remote_storage_raises_the_log_start_to_the_local_one() {
    let mut rig = offloaded(1);
    set(&mut rig, &[("remote.log.delete.on.disable", "true"), ("remote.storage.enable", "false")]);
    assert_eq!((starts(&mut rig), fetch(&mut rig, 0)), ((6, 6), "!1".into()));
    assert_eq!(rig.text(EPOCHS), "0\n1\n5 6\n");
    set(&mut rig, &[("remote.storage.enable", "true")]);
    rig.pass(6_000);
    rig.restart();
    assert_eq!(starts(&mut rig), (6, 6));
}

#[test]
fn with_copying_disabled_remote_records_stay_readable_until_retention_passes_them() {
    let mut rig = offloaded(1);
    set(&mut rig, &[("remote.log.copy.disable", "true"), ("local.retention.bytes", "-2")]);
    produce(&mut rig, 4);
    rig.pass(2_000);
    assert_eq!((starts(&mut rig), fetch(&mut rig, 0)), ((0, 6), "0 1".into()));
    set(&mut rig, &[("retention.bytes", "1")]);
    rig.pass(2_000);
    assert_eq!(starts(&mut rig), (10, 10));
}

#[test]
fn a_corrupt_local_batch_is_served_from_its_remote_copy() {
    let mut rig = empty(1);
    set(&mut rig, &[("local.retention.bytes", "-1")]);
    produce(&mut rig, 5);
    rig.pass(2_000);
    rig.stop();
    let name = "t-0/00000000000000000002.log";
    let mut bytes = rig.read(name).expect("it exists");
    bytes[70] ^= 1;
    rig.write(name, &bytes);
    rig.restart();
    rig.pass(2_000);
    assert_eq!((starts(&mut rig), fetch(&mut rig, 2)), ((0, 0), "2 3".into()));
}

#[test]
fn a_throttled_remote_fetch_waits_even_if_max_bytes_excluded_some_partitions() {
    let mut rig = offloaded(3);
    rig.bucket().faults.outage = Some(StoreError::Throttled);
    let sent =
        rig.send(11, &FetchRequest { max_wait_ms: 300, min_bytes: 1, ..of_partitions(&[0, 0, 0], 146) });
    rig.pass(290);
    assert!(rig.take_response(sent).is_none());
    rig.pass(20);
    assert_eq!(rig.take_response(sent).as_ref().map(show).as_deref(), Some("||"));
}

#[test]
fn remote_fetches_do_not_shrink_while_others_wait_for_a_slow_store() {
    let mut rig = offloaded(1);
    rig.bucket().faults.delay_ms = 200;
    (0..6).for_each(|_| _ = rig.send(11, &fetch_from(0, 1 << 20)));
    rig.pass(201);
    assert_eq!(Vec::from_iter(rig.bucket().reads.iter().map(|read| read.bytes_max >> 10)), [256; 6]);
}

/// The controller in this test responds to no broker heartbeat. The broker therefore cannot rule out that the
/// topic was undeleted, or that tiered storage was enabled again.
#[test]
fn deleting_a_topic_or_disabling_tiering_removes_no_remote_segment_without_the_controller() {
    let disable = [("remote.log.delete.on.disable", "true"), ("remote.storage.enable", "false")];
    for is_deleted in [false, true] {
        let mut rig = offloaded(1);
        if is_deleted {
            rig.apply(&[Record::RemoveTopic { id: uuid(1) }])
        } else {
            set(&mut rig, &disable)
        }
        rig.pass(70_000);
        assert_eq!(rig.bucket().objects.len(), 3, "deleted: {is_deleted}");
    }
}

/// Writes seven records in segments of two, runs `change`, and then enables tiered storage.
fn tiered_after(change: impl FnOnce(&mut Rig)) -> Rig {
    let mut rig = empty(1);
    set(&mut rig, &[("remote.storage.enable", "false")]);
    produce(&mut rig, 7);
    rig.pass(200);
    change(&mut rig);
    set(&mut rig, &[("cleanup.policy", "delete"), ("remote.storage.enable", "true")]);
    rig.pass(3_000);
    rig
}

#[test]
fn segments_that_compaction_has_emptied_do_not_block_local_retention() {
    for (base, expected) in [(0, ["2 3", "2 3", "4 5"]), (2, ["0 1", "4 5", "4 5"])] {
        let mut rig = tiered_after(|rig| {
            set(rig, &[("min.compaction.lag.ms", "100000000000"), ("cleanup.policy", "compact")]);
            rig.stop();
            ["log", "index", "timeindex"]
                .iter()
                .for_each(|it| rig.write(&format!("t-0/{base:020}.{it}"), b""));
            rig.restart();
        });
        assert_eq!(starts(&mut rig), (0, 6), "{base}");
        assert_eq!([0, 2, 4].map(|offset| fetch(&mut rig, offset)), expected);
    }
}

#[test]
fn segments_before_the_first_leader_epoch_are_copied() {
    let mut rig = tiered_after(|rig| {
        rig.stop();
        rig.write(EPOCHS, b"0\n1\n5 3\n");
        rig.restart();
    });
    assert_eq!((starts(&mut rig), fetch(&mut rig, 0)), ((0, 6), "0 1".into()));
    assert_eq!(rig.text(EPOCHS), "0\n1\n5 0\n");
}

/// KAFKA-20609.
#[test]
fn local_retention_uses_the_last_append_time_for_future_timestamps() {
    let mut rig = empty(1);
    set(&mut rig, &[("local.retention.bytes", "-1"), ("local.retention.ms", "3000")]);
    (0..5).for_each(|_| rig.produce("t", 0, WALL_BEGIN + 1_000_000));
    for expected in [(0, 0), (0, 4)] {
        rig.pass(2_000);
        assert_eq!(starts(&mut rig), expected);
    }
}

#[test]
fn a_broker_without_tiered_storage_applies_total_retention_to_a_tiered_topic() {
    let mut rig = Rig::shards(&SETTINGS[6..]);
    rig.topic("t", 1, 1);
    tier(&mut rig);
    set(&mut rig, &[("retention.bytes", "200")]);
    produce(&mut rig, 7);
    rig.pass(2_000);
    assert_eq!(starts(&mut rig), (4, 4));
}

#[test]
fn remote_segments_stay_readable_after_the_metadata_topic_has_grown() {
    let mut rig = offloaded(1);
    rig.apply(&[partition_in(5, 9, 1, &[1], &[1], 1)]);
    rig.restart();
    rig.pass(2_000);
    assert_eq!(fetch(&mut rig, 0), "0 1");
}

/// KAFKA-16780.
#[test]
fn aborted_transaction_search_does_not_read_every_remote_segment_without_txn_index_empty() {
    let mut rig = empty(1);
    produce_in_transaction(&mut rig, 1);
    end_transaction(&mut rig, 1, true);
    produce(&mut rig, 21);
    rig.pass(5_000);
    let name = "__remote_log_metadata-0/00000000000000000000.log";
    let mut untagged = Vec::new();
    for batch in Batches::new(&rig.read(name).unwrap()).map(Result::unwrap) {
        let value = batch.records().unwrap().next().unwrap().unwrap().value.unwrap();
        let mut record = SegmentRecord::decode(value).unwrap().unwrap();
        if let Change::Add(segment) = &mut record.change {
            segment.is_txn_index_empty = false;
        }
        let mut builder = BatchBuilder::new(batch.base_offset());
        builder.append(rig.now().wall, None, Some(&record.encode(1, rig.now().wall)), []);
        untagged.extend(builder.finish());
    }
    rig.write(name, &untagged);
    rig.restart();
    rig.pass(2_000);
    rig.bucket().objects.retain(|_, object| object.segment.base.0 < 8);
    assert_eq!((starts(&mut rig), fetch_committed(&mut rig, 0)), ((0, 22), "0 1".into()));
}

#[test]
fn a_deleted_topic_keeps_both_tiers_until_the_controller_closes_the_undelete_window() {
    let mut rig = offloaded(1);
    rig.apply(&[config(Resource::cluster(), "log.segment.delete.delay.ms", "100")]);
    rig.apply(&[Record::RemoveTopic { id: uuid(1) }]);
    // The controller reports an open undelete window, then NOT_CONTROLLER, then UNKNOWN_TOPIC_ID.
    for (error_code, expected) in [(0, (3, true)), (41, (3, true)), (100, (0, false))] {
        rig.pass(3_000);
        for (pending, request) in
            rig.take_controller_requests().into_iter().filter(|it| it.1.key == ApiKey::CreateTopics.code())
        {
            let topics = vec![CreatableTopicResult { error_code, ..Default::default() }];
            rig.respond_as_controller(
                pending,
                request.version,
                &CreateTopicsResponse { topics, ..Default::default() },
            );
        }
        for core in 0..2 {
            rig.deliver(
                core,
                Event::Mesh { from: CoreId(0), message: Mesh::MetadataCurrent(rig.now().mono) },
            );
        }
        rig.pass(3_000);
        let has_dir = rig.names("").iter().any(|name| name.ends_with("-delete"));
        assert_eq!((rig.bucket().objects.len(), has_dir), expected, "{error_code}");
    }
}

/// Starts to tier a partition with a second replica. The batch at `corrupt` in its first segment is corrupt.
fn replicated_with_corruption(corrupt: usize, log_start: i64) -> Rig {
    tiered_after(|rig| {
        rig.request_and_wait(2, &delete_records::request("t", &[(0, log_start)]));
        rig.disk().rot(&rig.path("t-0/00000000000000000000.log"), |bytes| bytes[73 * corrupt + 70] ^= 1);
        rig.apply(&[broker(2, false), partition_in(6, 1, 0, &[1, 2], &[1, 2], 1)]);
        rig.join();
    })
}

#[test]
fn a_segment_that_straddles_the_log_start_is_copied_only_if_it_is_intact_from_there() {
    for (corrupt, copies_count) in [(0, 3), (1, 0)] {
        assert_eq!(replicated_with_corruption(corrupt, 1).bucket().objects.len(), copies_count);
    }
}

#[test]
fn a_corrupt_segment_is_copied_to_remote_storage_once_the_other_replica_lacks_the_batch_too() {
    let mut rig = replicated_with_corruption(1, 0);
    rig.apply(&[partition_in(8, 1, 0, &[1, 2], &[1, 2], 1)]);
    // NOT_LEADER_OR_FOLLOWER does not show whether the other replica has the batch. CORRUPT_MESSAGE means
    // that the other replica cannot read the batch either.
    for (error_code, wait_s, copies_count) in [(6, 6, 0), (2, 20, 3)] {
        for _ in 0..wait_s {
            rig.pass(1_000);
            while let Some(call) = rig.call() {
                let body = if call.key == ApiKey::ApiVersions {
                    let api_keys = vec![ApiVersion { api_key: 1, min_version: 4, max_version: 18 }];
                    encode(call.version, &ApiVersionsResponse { api_keys, ..Default::default() })
                } else {
                    let partitions = vec![PartitionData { error_code, ..Default::default() }];
                    let responses = vec![FetchableTopicResponse { partitions, ..Default::default() }];
                    encode(call.version, &FetchResponse { responses, ..Default::default() })
                };
                rig.reply(&call, Some(&body));
            }
        }
        assert_eq!(rig.bucket().objects.len(), copies_count);
    }
    assert_eq!([0, 2].map(|offset| show(&rig.request_and_wait(11, &fetch_from(offset, 1)))), ["0", "2"]);
}

#[test]
fn the_log_start_is_checkpointed_before_uncopied_segments_below_it_are_deleted() {
    let mut rig = offloaded(1);
    rig.bucket().faults.outage = Some(StoreError::Unavailable);
    produce(&mut rig, 4);
    // Adds a lagging follower, so that DeleteRecords itself does not write the checkpoint: it does so only
    // once the follower has caught up.
    rig.apply(&[broker(2, false), partition_in(6, 1, 0, &[1, 2], &[1], 1)]);
    rig.bucket().faults.delay_ms = 60_000;
    rig.send(2, &delete_records::request("t", &[(0, 10)]));
    rig.pass(300);
    assert!(rig.read("t-0/00000000000000000008.log").is_none());
    assert!(rig.text("log-start-offset-checkpoint").contains("\nt 0 10\n"));
}

/// Sends a batch of two records of an idempotent producer. Returns `code@offset`.
fn produce_sequence(rig: &mut Rig, sequence: i32) -> String {
    let sent = sim::rig::pairs::produce(rig, -1, sequence);
    rig.pass(3_000);
    sim::rig::pairs::outcomes_of(rig, &[sent])
}

/// A restarted broker that has these batches only remotely, at the offsets 0, 22, 44 and so on.
fn with_remote_batches(sequences: &[i32]) -> Rig {
    let mut rig = empty(1);
    set(&mut rig, &[("retention.ms", "-1")]);
    for sequence in sequences {
        produce_sequence(&mut rig, *sequence);
        produce(&mut rig, 20);
    }
    rig.pass(5_000);
    rig.restart();
    rig.pass(2_000);
    rig
}

#[test]
fn a_retried_batch_that_is_only_remote_gets_its_original_offset_after_a_restart() {
    let mut rig = with_remote_batches(&[0, 2, 4, 6, 8]);
    rig.bucket().faults.outage = Some(StoreError::Unavailable);
    assert_eq!([0, 0].map(|sequence| produce_sequence(&mut rig, sequence)), ["7@-1"; 2]);
    rig.bucket().faults.outage = None;
    let outcomes = [0, 0, 2, 4, 6, 8, 10].map(|sequence| produce_sequence(&mut rig, sequence));
    assert_eq!(outcomes, ["7@-1", "0@0", "0@22", "0@44", "0@66", "0@88", "0@110"]);
}

#[test]
fn a_batch_that_the_remote_tier_lacks_too_is_out_of_sequence() {
    let mut rig = with_remote_batches(&[2, 4]);
    assert_eq!([8, 0, 0].map(|sequence| produce_sequence(&mut rig, sequence)), ["45@-1", "7@-1", "45@-1"]);
}

/// `min.insync.replicas` needs the follower, so its repair cannot begin yet.
#[test]
fn local_retention_keeps_a_followers_hole_that_hides_a_transaction_marker() {
    for (position, is_marker) in [(140, true), (70, false)] {
        let mut rig = empty(1);
        set(&mut rig, &[("local.retention.bytes", "-2")]);
        produce_in_transaction(&mut rig, 7);
        end_transaction(&mut rig, 7, true);
        produce(&mut rig, 1);
        rig.pass(2_000);
        rig.apply(&[broker(2, false), partition_in(9, 1, 0, &[1, 2], &[1, 2], 2)]);
        set(&mut rig, &[("min.insync.replicas", "2")]);
        rig.pass(6_000);
        rig.disk().rot(&rig.path(sim::rig::topic::LOG), |bytes| bytes[position] ^= 1);
        rig.write("t-0/00000000000000000002.snapshot", b"");
        rig.write("recovery-point-offset-checkpoint", b"");
        rig.restart();
        set(&mut rig, &[("local.retention.bytes", "1")]);
        rig.pass(2_000);
        assert_eq!(
            (rig.lines("found corrupt batches"), rig.read(sim::rig::topic::LOG).is_some()),
            (1, is_marker)
        );
    }
}
