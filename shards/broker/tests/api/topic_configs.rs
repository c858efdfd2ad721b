//! Checks that each topic config of Kafka 4.4 has Kafka's effect. A dynamic change applies from the next
//! write or the next maintenance run.

use ::metadata::config::keys;
use ::metadata::records::Resource;
use protocol::client::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use protocol::compress::{Codec, Compression};
use protocol::records::{BatchBuilder, BatchView};
use protocol::{Offset, Timestamp};
use sim::rig::Rig;
use sim::rig::compaction::{offsets, put};
use sim::rig::numbered::{Produced, code, produce};
use sim::rig::records::{config, partition};

/// How a config is tested.
enum Shown {
    /// This function tests the config, on a new topic without config overrides.
    By(fn(&mut Rig)),
    /// The named test in the named source file covers the config.
    In(&'static str, &'static str),
}
use Shown::{By, In};

const CLEANING: &str = include_str!("compaction.rs");
const CONTROLLER: &str = include_str!("../../../../raft/metadata/src/controller/tests/administration.rs");
const FOLLOWER: &str = include_str!("../replicas/follower.rs");
const TIERING: &str = include_str!("tiering.rs");
const PREALLOCATION: &str = include_str!("../../../../tests/it/tests/node/preallocation.rs");

const CONFIGS: [(&str, Shown); 38] = [
    ("cleanup.policy", In(CLEANING, "gaps_are_not_data_loss_after_compaction_is_disabled")),
    ("compression.gzip.level", By(|rig| levels(rig, "gzip", "1", "9"))),
    ("compression.lz4.level", By(|rig| levels(rig, "lz4", "1", "17"))),
    ("compression.type", By(batches_are_recompressed)),
    ("compression.zstd.level", By(|rig| levels(rig, "zstd", "-50", "19"))),
    ("delete.retention.ms", By(tombstones_go)),
    (
        "errors.deadletterqueue.group.enable",
        In(include_str!("share/dead_letters.rs"), "an_unusable_dead_letter_topic_does_not_block_the_group"),
    ),
    ("file.delete.delay.ms", By(given_up_files_stay_for_a_while)),
    ("flush.messages", By(a_write_is_acknowledged_when_it_is_durable)),
    ("flush.ms", By(what_was_written_is_durable_after_a_while)),
    (
        "follower.replication.throttled.replicas",
        In(FOLLOWER, "replication_throttles_apply_to_listed_out_of_sync_replicas"),
    ),
    ("index.interval.bytes", By(batches_are_indexed)),
    ("internal.segment.bytes", By(|rig| rolls_by(rig, "internal.segment.bytes", "300", 200))),
    (
        "leader.replication.throttled.replicas",
        In(FOLLOWER, "replication_throttles_apply_to_listed_out_of_sync_replicas"),
    ),
    ("local.retention.bytes", In(TIERING, "local_retention_deletes_copied_segments")),
    ("local.retention.ms", In(TIERING, "local_retention_deletes_copied_segments")),
    ("max.compaction.lag.ms", By(old_records_are_compacted)),
    (
        "max.decompressed.message.bytes",
        By(|rig| rejects(rig, "max.decompressed.message.bytes", "1000", Codec::Gzip)),
    ),
    ("max.message.bytes", By(|rig| rejects(rig, "max.message.bytes", "1000", Codec::None))),
    (
        "message.timestamp.after.max.ms",
        By(|rig| rejects_time(rig, "message.timestamp.after.max.ms", 1_800_000)),
    ),
    (
        "message.timestamp.before.max.ms",
        By(|rig| rejects_time(rig, "message.timestamp.before.max.ms", -1_800_000)),
    ),
    ("message.timestamp.type", By(timestamps_are_the_brokers)),
    ("min.cleanable.dirty.ratio", By(|rig| holds_the_cleaner_back(rig, "min.cleanable.dirty.ratio", "1.0"))),
    ("min.compaction.lag.ms", By(|rig| holds_the_cleaner_back(rig, "min.compaction.lag.ms", "3600000"))),
    ("min.insync.replicas", By(too_few_replicas_reject_a_write)),
    ("preallocate", In(PREALLOCATION, "preallocate_reserves_a_whole_segment")),
    ("remote.copy.lag.bytes", In(TIERING, "a_segment_is_copied_once_it_reaches_remote_copy_lag_ms_or_bytes")),
    ("remote.copy.lag.ms", In(TIERING, "a_segment_is_copied_once_it_reaches_remote_copy_lag_ms_or_bytes")),
    ("remote.log.copy.disable", In(TIERING, "with_copying_disabled_the_remote_segments_stay_readable")),
    (
        "remote.log.delete.on.disable",
        In(TIERING, "reenabling_remote_storage_after_delete_on_disable_copies_the_local_segments_again"),
    ),
    (
        "remote.storage.enable",
        In(TIERING, "a_topic_is_tiered_from_when_it_is_enabled_and_so_are_its_new_partitions"),
    ),
    ("retention.bytes", By(|rig| is_given_up(rig, "retention.bytes", "300"))),
    ("retention.ms", By(|rig| is_given_up(rig, "retention.ms", "1000"))),
    ("segment.bytes", By(|rig| rolls_by(rig, "segment.bytes", "1048576", 600_000))),
    ("segment.index.bytes", By(a_full_index_ends_a_segment)),
    ("segment.jitter.ms", By(segments_end_a_little_earlier)),
    ("segment.ms", By(segments_end_by_their_records_times)),
    (
        "unclean.leader.election.enable",
        In(CONTROLLER, "unclean_leader_election_enable_elects_an_out_of_sync_replica"),
    ),
];

#[test]
fn every_topic_config_has_kafkas_effect_or_is_listed_as_not_implemented() {
    assert!(
        keys::TOPIC.keys().iter().map(|key| key.name).all(|key| CONFIGS.iter().any(|(name, _)| *name == key))
    );
    let mut failed = Vec::new();
    for (key, shown) in &CONFIGS {
        assert!(keys::TOPIC.get(key).is_some(), "{key}");
        match shown {
            By(show) => {
                let shown = std::panic::catch_unwind(|| {
                    let mut rig = Rig::shards(&[]);
                    rig.topic("t", 1, 1);
                    show(&mut rig);
                });
                failed.extend(shown.err().map(|_| *key));
            }
            In(file, test) => assert!(file.contains(&format!("fn {test}()")), "{key}: {test}"),
        }
    }
    assert!(failed.is_empty(), "{failed:?}");
}

fn set(rig: &mut Rig, key: &str, value: &str) {
    rig.apply(&[config(Resource::topic("t"), key, value)]);
}

/// The base offsets of the segments.
fn segments(rig: &Rig) -> Vec<i64> {
    let names = rig.names("t-0");
    names.iter().filter_map(|name| name.strip_suffix(".log")?.parse().ok()).collect()
}

/// Appends a record. Returns the error code and the log append time, if any.
fn send(rig: &mut Rig, value: &[u8], timestamp: Timestamp, codec: Codec) -> (i16, i64) {
    let mut batch = BatchBuilder::new(Offset(0)).compression(Compression::new(codec));
    batch.append(timestamp, None, Some(value), []);
    send_batch(rig, batch)
}

fn send_batch(rig: &mut Rig, batch: BatchBuilder) -> (i16, i64) {
    let partition_data = vec![PartitionProduceData { index: 0, records: Some(batch.finish().into()) }];
    let topic_data = vec![TopicProduceData { name: "t".into(), partition_data, ..Default::default() }];
    let response =
        rig.request(9, &ProduceRequest { acks: -1, timeout_ms: 1000, topic_data, ..Default::default() });
    let row = &response.responses[0].partition_responses[0];
    (row.error_code, row.log_append_time_ms)
}

/// Checks that each record of `size` bytes rolls a segment, but only once the config is set.
fn rolls_by(rig: &mut Rig, key: &str, value: &str, size: usize) {
    (0..3).for_each(|_| rig.produce_sized("t", 0, size));
    assert_eq!(segments(rig), [0]);
    set(rig, key, value);
    (0..3).for_each(|_| rig.produce_sized("t", 0, size));
    assert_eq!(segments(rig), [0, 3, 4, 5]);
}

const HOUR: i64 = 3_600_000;

/// Writes one record per hour, starting at hour `from`.
fn hours(rig: &mut Rig, from: i64, count: i64) {
    (from..from + count).for_each(|hour| rig.produce("t", 0, 1_600_000_000_000 + hour * HOUR));
}

fn segments_end_by_their_records_times(rig: &mut Rig) {
    hours(rig, 0, 4);
    assert_eq!(segments(rig), [0]);
    set(rig, "segment.ms", "1000");
    hours(rig, 4, 2);
    assert_eq!(segments(rig), [0, 4, 5]);
}

fn segments_end_a_little_earlier(rig: &mut Rig) {
    set(rig, "segment.ms", &(10 * HOUR).to_string());
    hours(rig, 0, 33);
    assert_eq!(segments(rig), [0, 11, 22]);
    set(rig, "segment.jitter.ms", &(10 * HOUR).to_string());
    hours(rig, 33, 66);
    assert!(segments(rig).len() > 10, "{:?}", segments(rig));
}

fn a_full_index_ends_a_segment(rig: &mut Rig) {
    set(rig, "index.interval.bytes", "0");
    (0..12).for_each(|_| rig.produce_sized("t", 0, 10));
    assert_eq!(segments(rig), [0]);
    set(rig, "segment.index.bytes", "64");
    (0..12).for_each(|_| rig.produce_sized("t", 0, 10));
    assert!(segments(rig).len() > 1);
}

fn batches_are_indexed(rig: &mut Rig) {
    set(rig, "internal.segment.bytes", "500");
    (0..9).for_each(|_| rig.produce_sized("t", 0, 50));
    let entries =
        |rig: &Rig, base: i64| rig.read(&format!("t-0/{base:020}.index")).map_or(0, |bytes| bytes.len() / 8);
    let before = segments(rig);
    assert_eq!(entries(rig, before[0]), 0);
    set(rig, "index.interval.bytes", "0");
    (0..9).for_each(|_| rig.produce_sized("t", 0, 50));
    let whole = segments(rig)[before.len()];
    assert!(entries(rig, whole) > 1, "{:?}", segments(rig));
}

fn is_given_up(rig: &mut Rig, key: &str, value: &str) {
    set(rig, "internal.segment.bytes", "300");
    (0..4).for_each(|_| rig.produce_sized("t", 0, 200));
    rig.pass(700_000);
    assert_eq!(segments(rig), [0, 1, 2, 3]);
    set(rig, key, value);
    rig.pass(400_000);
    assert!(segments(rig)[0] > 1, "{:?}", segments(rig));
}

fn given_up_files_stay_for_a_while(rig: &mut Rig) {
    let given_up = |rig: &Rig| rig.names("t-0").iter().filter(|name| name.ends_with(".log.deleted")).count();
    set(rig, "file.delete.delay.ms", "2000000");
    is_given_up(rig, "retention.ms", "1000");
    rig.pass(600_000);
    assert!(given_up(rig) > 0);
    set(rig, "file.delete.delay.ms", "1000");
    (0..3).for_each(|_| rig.produce_sized("t", 0, 200));
    let before = given_up(rig);
    rig.pass(400_000);
    assert_eq!(given_up(rig), before, "only what is given up from now on goes sooner");
    rig.pass(2_000_000);
    assert_eq!(given_up(rig), 0);
}

fn a_write_is_acknowledged_when_it_is_durable(rig: &mut Rig) {
    rig.hold().syncs = true;
    let sent = produce(rig, 1, 1000);
    assert_eq!(code(rig, sent), Some(0));
    rig.release();
    set(rig, "flush.messages", "1");
    // The first sync runs as a job, because it also syncs the directory.
    rig.produce_sized("t", 0, 10);
    rig.hold().syncs = true;
    let sent = produce_next(rig);
    assert_eq!(code(rig, sent), None);
    rig.release();
    assert_eq!(code(rig, sent), Some(0));
}

fn produce_next(rig: &mut Rig) -> Produced {
    let mut batch = BatchBuilder::new(Offset(0));
    batch.append(Timestamp(1_600_000_000_000), None, Some(b"value"), []);
    let partition_data = vec![PartitionProduceData { index: 0, records: Some(batch.finish().into()) }];
    let topic_data = vec![TopicProduceData { name: "t".into(), partition_data, ..Default::default() }];
    rig.send(9, &ProduceRequest { acks: 1, timeout_ms: 1000, topic_data, ..Default::default() })
}

fn what_was_written_is_durable_after_a_while(rig: &mut Rig) {
    let point = |rig: &Rig| rig.text("recovery-point-offset-checkpoint");
    (0..3).for_each(|_| rig.produce_sized("t", 0, 10));
    rig.pass(50_000);
    assert!(point(rig).contains("t 0 0"), "{}", point(rig));
    set(rig, "flush.ms", "1000");
    rig.produce_sized("t", 0, 10);
    // This is too short to trigger the sync of an idle log.
    rig.pass(50_000);
    // The recovery point stays below the end of a segment whose indexes are still in memory.
    assert!(point(rig).contains("t 0 3"), "{}", point(rig));
}

/// Checks that a record is accepted until the config is set.
fn rejects(rig: &mut Rig, key: &str, value: &str, codec: Codec) {
    let now = rig.now().wall;
    assert_eq!(send(rig, &[b'x'; 5000], now, codec).0, 0);
    set(rig, key, value);
    assert_ne!(send(rig, &[b'x'; 5000], now, codec).0, 0);
    assert_eq!(send(rig, b"x", now, codec).0, 0);
}

fn rejects_time(rig: &mut Rig, key: &str, from_now: i64) {
    const INVALID_TIMESTAMP: i16 = 32;
    let now = rig.now().wall;
    let other = Timestamp(rig.now().wall.0 + from_now);
    assert_eq!(send(rig, b"x", other, Codec::None).0, 0);
    set(rig, key, "60000");
    assert_eq!(send(rig, b"x", other, Codec::None).0, INVALID_TIMESTAMP);
    assert_eq!(send(rig, b"x", now, Codec::None).0, 0);
}

fn timestamps_are_the_brokers(rig: &mut Rig) {
    assert_eq!(send(rig, b"x", Timestamp(5), Codec::None), (0, -1));
    set(rig, "message.timestamp.type", "LogAppendTime");
    let now = rig.now().wall.0;
    assert_eq!(send(rig, b"x", Timestamp(5), Codec::None), (0, now));
}

fn too_few_replicas_reject_a_write(rig: &mut Rig) {
    const NOT_ENOUGH_REPLICAS: i16 = 19;
    rig.apply(&[partition(1, 0, &[1, 2], &[1], 1)]);
    assert_eq!(send(rig, b"x", Timestamp(5), Codec::None).0, 0);
    set(rig, "min.insync.replicas", "2");
    assert_eq!(send(rig, b"x", Timestamp(5), Codec::None).0, NOT_ENOUGH_REPLICAS);
}

/// The codec and the size of the last batch.
fn last_batch(rig: &Rig) -> (Codec, usize) {
    let bytes = rig.read("t-0/00000000000000000000.log").expect("the first segment");
    let last = protocol::records::Batches::new(&bytes).map_while(Result::ok).last();
    let view: BatchView<'_> = last.expect("something was written");
    (view.codec().expect("a known codec"), view.total_len())
}

fn batches_are_recompressed(rig: &mut Rig) {
    let now = rig.now().wall;
    assert_eq!(send(rig, &[b'x'; 500], now, Codec::Gzip).0, 0);
    assert_eq!(last_batch(rig).0, Codec::Gzip);
    set(rig, "compression.type", "zstd");
    assert_eq!(send(rig, &[b'x'; 500], now, Codec::Gzip).0, 0);
    assert_eq!(last_batch(rig).0, Codec::Zstd);
}

/// Checks that a higher compression level yields a smaller batch.
fn levels(rig: &mut Rig, codec: &str, low: &str, high: &str) {
    let mut rng = protocol::Rng::new(1);
    let words: Vec<String> = (0..300).map(|_| rng.next_u64().to_string()).collect();
    let text: String = (0..6000).map(|_| words[rng.below(300) as usize].clone() + " ").collect();
    set(rig, "compression.type", codec);
    let now = rig.now().wall;
    let sizes = [low, high].map(|level| {
        set(rig, &format!("compression.{codec}.level"), level);
        assert_eq!(send(rig, text.as_bytes(), now, Codec::None).0, 0);
        last_batch(rig).1
    });
    assert!(sizes[1] < sizes[0], "{codec} {sizes:?}");
}

/// Checks that `value` prevents compaction, and that with 0 all segments but the active segment are
/// compacted.
fn holds_the_cleaner_back(rig: &mut Rig, key: &str, value: &str) {
    set(rig, "cleanup.policy", "compact");
    set(rig, "internal.segment.bytes", "300");
    set(rig, key, value);
    (0..4).for_each(|_| put(rig, "a", ""));
    rig.pass(60_000);
    assert_eq!(offsets(rig), [0, 1, 2, 3]);
    set(rig, key, "0");
    rig.pass(60_000);
    assert_eq!(offsets(rig), [2, 3]);
}

fn old_records_are_compacted(rig: &mut Rig) {
    set(rig, "cleanup.policy", "compact");
    (0..4).for_each(|_| put(rig, "a", ""));
    rig.pass(400_000);
    assert_eq!(offsets(rig), [0, 1, 2, 3]);
    set(rig, "max.compaction.lag.ms", "60000");
    rig.pass(400_000);
    assert_eq!(offsets(rig), [3]);
}

/// The first compaction sets a tombstone's delete horizon, and a compaction after the horizon removes it.
fn tombstones_go(rig: &mut Rig) {
    set(rig, "cleanup.policy", "compact");
    set(rig, "internal.segment.bytes", "300");
    set(rig, "min.cleanable.dirty.ratio", "0");
    let delete = |rig: &mut Rig, key: &[u8]| {
        let mut batch = BatchBuilder::new(Offset(0));
        batch.append(rig.now().wall, Some(key), None, []);
        assert_eq!(send_batch(rig, batch).0, 0);
        for _ in 0..3 {
            put(rig, "other", "");
            rig.pass(60_000);
        }
        offsets(rig)
    };
    assert_eq!(delete(rig, b"a"), [0, 2, 3]);
    set(rig, "delete.retention.ms", "1000");
    assert_eq!(delete(rig, b"b"), [0, 6, 7], "the first keeps its horizon, and that at 4 is gone");
}
