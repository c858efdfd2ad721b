//! Slow, full, failed and corrupt disks: which requests wait, which fail, and which are still served.

use metadata::records::{Record, Resource};
use protocol::client::alter_replica_log_dirs::{
    AlterReplicaLogDir, AlterReplicaLogDirTopic, AlterReplicaLogDirsRequest,
};
use protocol::client::create_topics::{CreatableTopic, CreateTopicsRequest};
use protocol::client::fetch::FetchRequest;
use protocol::client::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use protocol::records::BatchBuilder;
use protocol::{Offset, Timestamp};
use sim::assemble::Shape;
use sim::faults::{Kind, Reason};
use sim::rig::Rig;
use sim::rig::pairs::{outcome_of, outcomes_of, produce, produce_at};
use sim::rig::records::{config, partition, uuid};
use sim::rig::topic::{LOG, fetch, fetch_from, offsets_from, with_topic};
use storage::Disk;

#[test]
fn a_duplicate_of_an_unwritten_batch_waits_for_the_original() {
    for acks in [1, -1] {
        let mut rig = with_topic(&[]);
        rig.hold().appends = true;
        // The original, its retry on a new connection, and then the next batch.
        let all = [produce(&mut rig, acks, 0), produce(&mut rig, acks, 0), produce(&mut rig, acks, 2)];
        assert_eq!(outcomes_of(&mut rig, &all), "- - -");
        let late = produce(&mut rig, acks, 0);
        rig.release();
        assert_eq!(outcomes_of(&mut rig, &all), "0@0 0@0 0@2");
        assert_eq!(outcome_of(&mut rig, late), "0@0");
        let again = produce(&mut rig, acks, 2);
        assert_eq!(outcome_of(&mut rig, again), "0@2", "what is written is answered at once");
    }
}

/// The last write of a segment is slow. If the next segment were written now, a crash would leave a gap.
#[test]
fn a_new_segment_is_created_after_the_previous_one_is_written() {
    for ends in [Some(true), Some(false), None] {
        let mut rig = with_topic(&[("log.roll.ms", "100")]);
        rig.hold().appends = true;
        let slow = produce(&mut rig, 1, 0);
        rig.hold().appends = false;
        let next = produce_at(&mut rig, 1, 2, 1_700_000_001_000);
        assert_eq!(outcomes_of(&mut rig, &[slow, next]), "- -");
        let Some(is_whole) = ends else {
            rig.restart();
            assert_eq!(fetch(&mut rig, 0, 1 << 20), "0:", "no record was acknowledged");
            continue;
        };
        if !is_whole {
            rig.fail_always(Kind::Write, LOG);
        }
        rig.release();
        let expected = if is_whole { "0@0 0@2" } else { "56@-1 56@-1" };
        assert_eq!(outcomes_of(&mut rig, &[slow, next]), expected);
        rig.heal();
        let next = produce_at(&mut rig, 1, if is_whole { 4 } else { 0 }, 1_700_000_001_000);
        assert_eq!(outcome_of(&mut rig, next), if is_whole { "0@4" } else { "0@0" });
    }
}

#[test]
fn a_duplicate_fails_with_its_original_and_the_next_retry_is_appended() {
    let mut rig = with_topic(&[]);
    rig.hold().appends = true;
    let all = [produce(&mut rig, 1, 0), produce(&mut rig, 1, 0)];
    rig.fail_always(Kind::Write, LOG);
    rig.release();
    assert_eq!(outcomes_of(&mut rig, &all), "56@-1 56@-1");
    rig.heal();
    let again = produce(&mut rig, 1, 0);
    assert_eq!(outcome_of(&mut rig, again), "0@0");
}

#[test]
fn later_sequences_are_rejected_until_a_first_batch_that_hit_a_full_disk_is_retried() {
    let mut rig = with_topic(&[]);
    rig.fail_always(Kind::Write, LOG);
    let first = produce(&mut rig, -1, 0);
    assert_eq!(outcome_of(&mut rig, first), "56@-1");
    rig.heal();
    let all = [2, 0, 2].map(|sequence| produce(&mut rig, -1, sequence));
    assert_eq!(outcomes_of(&mut rig, &all), "56@-1 0@0 0@2");
}

#[test]
fn a_duplicate_batch_is_acknowledged_only_after_the_original_is_synced() {
    let mut rig = with_topic(&[("log.flush.interval.messages", "1")]);
    // The first sync runs as a job, because it also syncs the directory.
    let first = produce(&mut rig, 1, 0);
    assert_eq!(outcome_of(&mut rig, first), "0@0");
    rig.hold().syncs = true;
    let all = [produce(&mut rig, 1, 2), produce(&mut rig, 1, 2)];
    assert_eq!(outcomes_of(&mut rig, &all), "- -");
    rig.release();
    assert_eq!(outcomes_of(&mut rig, &all), "0@2 0@2");
}

#[test]
fn a_sync_without_a_descriptor_is_retried_and_does_not_fail_the_dir() {
    let mut rig = with_topic(&[("log.flush.interval.messages", "1")]);
    // The first sync is a job, and the shard issues the second itself.
    for sequence in [0, 2] {
        rig.fail_next(Kind::Sync, "t-0", Reason::NoDescriptor);
        let sent = produce(&mut rig, 1, sequence);
        assert_eq!(outcome_of(&mut rig, sent), "-");
        rig.pass(1_000);
        assert_eq!(outcome_of(&mut rig, sent), format!("0@{sequence}"));
    }
    assert_eq!(rig.lines("log dir failed"), 0);
}

/// Four batches of two records, of which the second is corrupt.
fn damaged() -> Rig {
    damage(with_topic(&[]))
}

fn damage(mut rig: Rig) -> Rig {
    for sequence in [0, 2, 4, 6] {
        let sent = produce(&mut rig, 1, sequence);
        assert_eq!(outcome_of(&mut rig, sent), format!("0@{sequence}"));
    }
    break_second(&rig);
    rig
}

fn break_second(rig: &Rig) {
    change_log(rig, |bytes, size| bytes[size + size - 3] ^= 1);
}

/// Modifies the only segment, which has four equal batches. `change` also gets the batch size.
fn change_log(rig: &Rig, change: impl FnOnce(&mut [u8], usize)) {
    let mut bytes = rig.read(LOG).expect("the log is there");
    let size = bytes.len() / 4;
    change(&mut bytes, size);
    rig.write(LOG, &bytes);
}

fn recovery_points(rig: &Rig) -> String {
    rig.text("recovery-point-offset-checkpoint").lines().skip(2).collect::<Vec<_>>().join(",")
}

#[test]
fn startup_flushes_the_pages_that_a_failed_sync_left_in_memory() {
    let mut rig = with_topic(&[("log.flush.interval.messages", "4")]);
    let sent = produce(&mut rig, 1, 0);
    assert_eq!(outcome_of(&mut rig, sent), "0@0");
    rig.fail_next(Kind::Sync, LOG, Reason::Broken);
    produce(&mut rig, 1, 2);
    assert_eq!(rig.disk().faults_met(), 1);
    rig.restart();
    assert_eq!(fetch(&mut rig, 0, 1 << 20), "0: 0 2");
    assert_eq!(rig.disk().durable_files().remove(&rig.path(LOG)), rig.read(LOG));
}

#[test]
fn a_recovery_sync_that_hits_a_full_disk_is_not_retried() {
    let mut rig = damaged();
    rig.hold().jobs = true;
    rig.restart();
    rig.fail_next(Kind::Sync, LOG, Reason::NoRoom);
    rig.run_jobs();
    assert!(rig.seen().errors.iter().any(|line| line.ends_with("is offline until restart")));
}

/// Each fsync of the replica move fails in turn. A retried fsync would report success although the records
/// never reached the disk.
#[test]
fn a_future_replica_whose_sync_hit_a_full_disk_does_not_replace_the_log() {
    let to = |dir: &'static str| {
        let topics = vec![AlterReplicaLogDirTopic { name: "t".into(), partitions: vec![0] }];
        AlterReplicaLogDirsRequest {
            dirs: vec![AlterReplicaLogDir { path: dir.into(), topics }],
            ..Default::default()
        }
    };
    let topic =
        CreatableTopic { name: "t".into(), num_partitions: 1, replication_factor: 1, ..Default::default() };
    let create = CreateTopicsRequest { topics: vec![topic], timeout_ms: 1000, validate_only: false };
    for count in 1.. {
        let mut rig = Rig::node(Shape { dirs: vec![0, 1], ..Shape::default() });
        rig.request(2, &to("/d0"));
        rig.request(7, &create);
        rig.pass(1000);
        rig.produce_sized("t", 0, 1_000);
        rig.restart();
        rig.disk().fail(Kind::Sync, "/d1".into(), count, Reason::NoRoom);
        let _ = rig.send(2, &to("/d1"));
        rig.pass(10_000);
        if rig.disk().faults_met() == 0 {
            return assert!(count > 4, "it has moved after {count}");
        }
        rig.restart_after(sim::disk::Crash::Machine);
        rig.pass(1000);
        assert_eq!(offsets_from(&mut rig, 0), [0], "sync {count} has failed");
    }
}

#[test]
fn batches_after_corruption_below_the_recovery_point_are_kept() {
    let mut rig = damaged();
    rig.write("recovery-point-offset-checkpoint", b"0\n1\nt 0 4\n");
    rig.restart();
    let logged = "found corrupt batches; fetches of these offsets fail partition=t-0 epoch=5 from=2 end=4 segment=0 position=";
    assert_eq!(rig.lines(logged), 1, "{:?}", rig.seen().lines);
    let sent = produce(&mut rig, 1, 8);
    assert_eq!(outcome_of(&mut rig, sent), "0@8");
    rig.restart();
    let sent = produce(&mut rig, 1, 10);
    assert_eq!(outcome_of(&mut rig, sent), "0@10");
    assert_eq!(fetch(&mut rig, 4, 1 << 20), "0: 4 6 8 10");
}

#[test]
fn with_flush_messages_1_a_power_loss_leaves_no_hole_above_the_high_watermark() {
    for (is_rebooted, hw, end) in [(true, "2", 2), (true, "4", 8), (false, "2", 2), (true, "garbage", 8)] {
        let mut rig = damage(with_topic(&[("log.flush.interval.messages", "1")]));
        rig.write("replication-offset-checkpoint", format!("0\n1\nt 0 {hw}\n").as_bytes());
        rig.is_rebooted = is_rebooted;
        rig.restart();
        assert_eq!(rig.lines("found corrupt batches"), usize::from(end == 8), "{:?}", rig.seen().lines);
        let sent = produce(&mut rig, 1, end);
        assert_eq!(outcome_of(&mut rig, sent), format!("0@{end}"));
        assert_eq!(fetch(&mut rig, end.into(), 1 << 20), format!("0: {end}"));
    }
}

#[test]
fn corruption_at_the_log_end_is_truncated_as_a_torn_write() {
    let mut rig = damaged();
    change_log(&rig, |bytes, size| bytes[size..].fill(0));
    rig.restart();
    let lines = &rig.seen().lines;
    assert!(lines.iter().any(|line| line.contains("tail truncated at offset 2")), "{lines:?}");
    let sent = produce(&mut rig, 1, 2);
    assert_eq!(outcome_of(&mut rig, sent), "0@2");
}

/// The offset gap was left by compaction on another replica, under an earlier `cleanup.policy`.
#[test]
fn compaction_gaps_are_not_corruption() {
    let mut rig = with_topic(&[]);
    let sent = produce(&mut rig, 1, 0);
    assert_eq!(outcome_of(&mut rig, sent), "0@0");
    let mut batch = BatchBuilder::new(Offset(10));
    batch.append(Timestamp(1_700_000_000_000), None, Some(b"value"), []);
    rig.close();
    rig.write("t-0/00000000000000000010.log", &batch.finish());
    for _ in 0..2 {
        rig.restart();
        assert_eq!(fetch(&mut rig, 2, 1 << 20), "0: 10");
    }
    assert_eq!(rig.lines("found corrupt batches"), 0);
}

#[test]
fn checkpoints_keep_the_entries_of_unopened_logs() {
    let mut rig = damaged();
    rig.topic("u", 2, 1);
    rig.produce("u", 0, 1_700_000_000_000);
    rig.pass(6_000);
    let before = rig.text("replication-offset-checkpoint");
    assert!(before.contains("t 0 8") && before.contains("u 0 1"), "{before}");
    rig.hold().jobs = true;
    rig.restart();
    // One log is open, the other still being read, when the checkpoints are due.
    rig.run_job(0);
    rig.pass(6_000);
    rig.run_job(1);
    let after = rig.text("replication-offset-checkpoint");
    assert!(after.contains("\nt 0 ") && after.contains("\nu 0 1"), "{after}");
}

#[test]
fn a_restored_stray_partition_ignores_the_log_start_checkpoint_of_another_log() {
    let mut rig = with_topic(&[]);
    let sent = produce(&mut rig, 1, 0);
    assert_eq!(outcome_of(&mut rig, sent), "0@0");
    let stray = "t-0.00000000000000000000000000000001-stray";
    rig.disk().rename(&rig.path("t-0"), &rig.path(stray)).expect("it is there");
    rig.write("log-start-offset-checkpoint", b"0\n1\nt 0 500\n");
    for _ in 0..2 {
        rig.restart();
        assert_eq!(fetch(&mut rig, 0, 1 << 20), "0: 0");
    }
}

fn offset_of(rig: &mut Rig, timestamp: i64) -> String {
    let request = ListOffsetsRequest {
        replica_id: -1,
        topics: vec![ListOffsetsTopic {
            name: "t".into(),
            partitions: vec![ListOffsetsPartition { timestamp, ..Default::default() }],
        }],
        ..Default::default()
    };
    let response = rig.request(5, &request);
    let row = &response.topics[0].partitions[0];
    format!("{}@{}", row.error_code, row.offset)
}

fn damage_lines(rig: &Rig) -> usize {
    rig.lines("found corrupt batches; fetches of these offsets fail partition=t-0")
}

/// Four valid batches, none of them cached.
fn cold() -> Rig {
    let mut rig = with_topic(&[]);
    for sequence in [0, 2, 4, 6] {
        let sent = produce(&mut rig, 1, sequence);
        assert_eq!(outcome_of(&mut rig, sent), format!("0@{sequence}"));
    }
    rig.restart();
    rig
}

#[test]
fn fetch_fails_only_inside_a_corrupt_range() {
    let mut rig = cold();
    break_second(&rig);
    assert_eq!(fetch(&mut rig, 0, 1 << 20), "0: 0");
    assert_eq!(damage_lines(&rig), 0, "corruption is found only when fetched");
    for _ in 0..2 {
        assert_eq!(fetch(&mut rig, 2, 1 << 20), "2:");
        assert_eq!(fetch(&mut rig, 3, 1 << 20), "2:");
        assert_eq!(fetch(&mut rig, 4, 1 << 20), "0: 4 6");
        assert_eq!(fetch(&mut rig, 0, 1 << 20), "0: 0");
    }
    assert_eq!(damage_lines(&rig), 1);
    rig.pass(6_000);
    assert_eq!(recovery_points(&rig), "t 0 8", "the hole lies below the recovery point");
    let sent = produce(&mut rig, 1, 8);
    assert_eq!(outcome_of(&mut rig, sent), "0@8");
    rig.restart();
    assert_eq!(fetch(&mut rig, 2, 1 << 20), "2:");
    assert_eq!(fetch(&mut rig, 4, 1 << 20), "0: 4 6 8");
}

#[test]
fn corruption_is_detected_from_any_fetch_offset() {
    for bad in [0, 8, 16, 17, 30, 70] {
        let mut rig = cold();
        change_log(&rig, |bytes, size| bytes[size + bad] ^= 0x40);
        assert_eq!(fetch(&mut rig, 3, 1 << 20), "2:", "byte {bad}");
        assert_eq!(fetch(&mut rig, 4, 1 << 20), "0: 4 6", "byte {bad}");
        assert_eq!(fetch(&mut rig, 1, 1 << 20), "0: 0", "byte {bad}");
    }
}

#[test]
fn a_corrupt_tail_stops_fetch_but_not_produce() {
    let mut rig = cold();
    change_log(&rig, |bytes, size| bytes[3 * size..].fill(0));
    assert_eq!(fetch(&mut rig, 6, 1 << 20), "2:");
    let sent = produce(&mut rig, 1, 8);
    assert_eq!(outcome_of(&mut rig, sent), "0@8");
    assert_eq!(fetch(&mut rig, 7, 1 << 20), "2:");
    assert_eq!(fetch(&mut rig, 8, 1 << 20), "0: 8");
    assert_eq!(fetch(&mut rig, 0, 1 << 20), "0: 0 2 4");
}

#[test]
fn a_timestamp_lookup_skips_corruption() {
    let mut rig = cold();
    change_log(&rig, |bytes, _| bytes[8] ^= 0x40);
    assert_eq!(offset_of(&mut rig, 1_700_000_000_000), "0@2");
    assert_eq!(damage_lines(&rig), 1);
}

#[test]
fn sequential_cold_fetches_need_one_offset_lookup() {
    let mut rig = cold();
    let one = (rig.read(LOG).expect("it is there").len() / 4) as i32;
    rig.seen().reads.clear();
    // Each fetch returns one and a half batches, and the next fetch starts at the partial batch.
    assert_eq!(fetch(&mut rig, 2, one * 3 / 2), "0: 2");
    let first = rig.seen().reads.len();
    assert_eq!(fetch(&mut rig, 4, one * 3 / 2), "0: 4");
    assert_eq!(rig.seen().reads.len(), first + 1);
    assert_eq!(fetch(&mut rig, 6, one * 3 / 2), "0: 6");
    assert_eq!(rig.seen().reads.len(), first + 2);
}

#[test]
fn an_append_wakes_a_fetch_that_needed_an_offset_lookup() {
    let mut rig = cold();
    let request = FetchRequest { max_wait_ms: 60_000, min_bytes: 100_000, ..fetch_from(6, 1 << 20) };
    let waiting = rig.send(11, &request);
    assert_eq!(rig.take_response(waiting), None, "there is less than it waits for");
    rig.produce_sized("t", 0, 100_000);
    assert!(rig.take_response(waiting).is_some());
}

#[test]
fn a_fetch_does_not_wait_at_the_end_of_a_closed_segment() {
    // The second record's timestamp exceeds `log.roll.ms`, so it rolls the segment.
    let mut rig = with_topic(&[("log.roll.ms", "100")]);
    rig.produce("t", 0, 1_700_000_000_000);
    rig.produce("t", 0, 1_700_000_001_000);
    let waits = |rig: &mut Rig, offset| {
        let request = FetchRequest { max_wait_ms: 60_000, min_bytes: 100_000, ..fetch_from(offset, 1 << 20) };
        let sent = rig.send(11, &request);
        rig.take_response(sent).is_none()
    };
    assert!(!waits(&mut rig, 0));
    assert!(waits(&mut rig, 1));
    rig.restart();
    assert!(!waits(&mut rig, 0), "nor where the place has to be looked up");
    assert!(waits(&mut rig, 1));
}

#[test]
fn a_full_disk_rejects_produce_and_serves_fetch_until_space_is_free() {
    let mut rig = with_topic(&[]);
    let sent = produce(&mut rig, 1, 0);
    assert_eq!(outcome_of(&mut rig, sent), "0@0");
    rig.fail_always(Kind::Write, LOG);
    for _ in 0..3 {
        let sent = produce(&mut rig, -1, 2);
        assert_eq!(outcome_of(&mut rig, sent), "56@-1");
        assert_eq!(fetch(&mut rig, 0, 1 << 20), "0: 0");
    }
    rig.heal();
    let sent = produce(&mut rig, -1, 2);
    assert_eq!(outcome_of(&mut rig, sent), "0@2");
    assert_eq!(fetch(&mut rig, 0, 1 << 20), "0: 0 2");
    assert_eq!((rig.lines("log dir is full"), rig.lines("log dir is writable again")), (1, 1));
    assert_eq!(rig.running().fatal, None);
}

#[test]
fn a_topic_created_on_a_full_disk_opens_once_space_is_free() {
    let mut rig = with_topic(&[]);
    rig.fail_always(Kind::NewDir, "");
    rig.topic("u", 2, 1);
    rig.pass(2_000);
    // The directory can be created, but no file in it.
    rig.heal();
    rig.fail_always(Kind::NewFile, "");
    rig.pass(5_000);
    rig.pass(5_000);
    assert_eq!(rig.lines("failed to open log for lack of a resource"), 1);
    assert_eq!(rig.running().fatal, None);
    rig.heal();
    rig.pass(2_000);
    rig.produce("u", 0, 1_700_000_000_000);
}

#[test]
fn a_tiny_or_negative_segment_size_fails_produce_with_record_list_too_large() {
    for size in ["-1", "0", "69", "-2147483648"] {
        let mut rig = with_topic(&[]);
        rig.apply(&[config(Resource::topic("t"), "internal.segment.bytes", size)]);
        let sent = produce(&mut rig, 1, 0);
        assert_eq!(outcome_of(&mut rig, sent), "18@-1", "{size}");
    }
}

#[test]
fn pending_segment_files_are_written_once_space_is_free() {
    // A roll writes the previous segment's indexes and a producer snapshot.
    let mut rig = with_topic(&[("log.segment.bytes", "1048576")]);
    let pending = ["t-0/00000000000000000001.snapshot", "t-0/00000000000000000000.index"];
    pending.iter().for_each(|name| rig.fail_always(Kind::NewFile, name));
    rig.produce_sized("t", 0, 600_000);
    rig.produce_sized("t", 0, 600_000);
    rig.pass(1_000);
    assert_eq!(pending.map(|name| rig.read(name).is_some()), [false, false]);
    assert_eq!(recovery_points(&rig), "");
    rig.heal();
    rig.pass(6_000);
    assert_eq!(pending.map(|name| rig.read(name).is_some()), [true, true]);
    assert_eq!(recovery_points(&rig), "t 0 1");
}

#[test]
fn shutdown_on_a_full_disk_is_not_marked_clean() {
    let mut rig = with_topic(&[]);
    let sent = produce(&mut rig, 1, 0);
    assert_eq!(outcome_of(&mut rig, sent), "0@0");
    rig.fail_always(Kind::NewFile, "");
    rig.close();
    rig.heal();
    assert_eq!(rig.lines("failed to close log"), 1);
    assert_eq!(rig.read(".kafka_cleanshutdown"), None);
    rig.restart();
    assert_eq!(fetch(&mut rig, 0, 1 << 20), "0: 0");
    rig.close();
    assert!(rig.read(".kafka_cleanshutdown").is_some());
}

#[test]
fn a_topic_deleted_before_its_logs_open_leaves_no_files() {
    let mut rig = Rig::shards(&[]);
    // The topic has more logs than the broker opens concurrently.
    rig.topic("t", 1, 10);
    rig.hold().jobs = true;
    rig.restart();
    rig.apply(&[Record::RemoveTopic { id: uuid(1) }]);
    rig.run_jobs();
    assert_eq!(rig.lines("loaded logs"), 1);
    let left = |rig: &Rig| rig.names("").iter().filter(|name| name.starts_with("t-")).count();
    assert_eq!(left(&rig), 10, "on their way to deletion");
    rig.pass(61_000);
    assert_eq!(left(&rig), 0);
}

#[test]
fn a_failed_disk_keeps_its_partitions_offline() {
    let mut rig = with_topic(&[]);
    rig.hold().appends = true;
    let all = [produce(&mut rig, 1, 0), produce(&mut rig, -1, 2)];
    rig.fail_next(Kind::Write, LOG, Reason::Broken);
    rig.release();
    assert_eq!(outcomes_of(&mut rig, &all), "56@-1 56@-1");
    assert_eq!(rig.lines("log dir failed"), 1);
    let line = rig
        .seen()
        .lines
        .iter()
        .find(|line| line.starts_with("log dir failed"))
        .cloned()
        .expect("it is logged");
    assert!(line.contains(" dir=/") && line.ends_with("error=Input/output error (os error 5)"), "{line}");
    assert_eq!(rig.running().fatal.as_deref(), Some("all log dirs have failed"));
    // A metadata update does not bring the partition back online.
    rig.apply(&[partition(1, 0, &[1], &[1], 1)]);
    let sent = produce(&mut rig, 1, 0);
    assert_eq!(outcome_of(&mut rig, sent), "56@-1");
    assert_eq!(fetch(&mut rig, 0, 1 << 20), "56:");
}

#[test]
fn a_failed_sync_fails_the_dir_even_on_a_full_disk() {
    let mut rig = with_topic(&[("log.flush.interval.messages", "1")]);
    let first = produce(&mut rig, 1, 0);
    assert_eq!(outcome_of(&mut rig, first), "0@0");
    rig.hold().syncs = true;
    let sent = produce(&mut rig, 1, 2);
    rig.fail_always(Kind::Sync, LOG);
    rig.release();
    assert_eq!(outcome_of(&mut rig, sent), "56@-1");
    assert_eq!(rig.running().fatal.as_deref(), Some("all log dirs have failed"));
}

#[test]
fn list_offsets_on_a_closing_log_returns_not_leader_or_follower() {
    let mut rig = with_topic(&[]);
    let sent = produce(&mut rig, 1, 0);
    assert_eq!(outcome_of(&mut rig, sent), "0@0");
    rig.restart();
    rig.hold().jobs = true;
    rig.close();
    // Replica id -2 (a debugging consumer) may query any replica, and this request would need a timestamp
    // lookup in the log.
    let request = ListOffsetsRequest {
        replica_id: -2,
        topics: vec![ListOffsetsTopic {
            name: "t".into(),
            partitions: vec![ListOffsetsPartition { timestamp: 1_700_000_000_000, ..Default::default() }],
        }],
        ..Default::default()
    };
    assert_eq!(rig.request(5, &request).topics[0].partitions[0].error_code, 6);
    rig.run_jobs();
    assert!(rig.read(".kafka_cleanshutdown").is_some());
}

#[test]
fn a_full_disk_does_not_block_shutdown() {
    let mut rig = with_topic(&[]);
    rig.hold().jobs = true;
    rig.topic("u", 2, 1);
    rig.fail_always(Kind::NewFile, "u-0");
    rig.close();
    rig.run_jobs();
    rig.release();
    rig.heal();
    assert!(rig.read(".kafka_cleanshutdown").is_some());
}

/// The deletion may be needed to free space on the full disk, and to free the directory name for a recreated
/// topic.
#[test]
fn topic_deletion_is_retried_on_a_full_disk() {
    let mut rig = with_topic(&[]);
    rig.fail_always(Kind::Change, "");
    rig.apply(&[Record::RemoveTopic { id: uuid(1) }]);
    rig.topic("t", 2, 1);
    rig.pass(1_000);
    rig.heal();
    rig.pass(3_000);
    let sent = produce(&mut rig, 1, 0);
    assert_eq!(outcome_of(&mut rig, sent), "0@0");
    rig.pass(61_000);
    assert_eq!(rig.names("").iter().filter(|name| name.starts_with("t-")).count(), 1);
}

#[test]
fn a_replica_that_is_removed_and_immediately_reassigned_accepts_produce() {
    let mut rig = with_topic(&[]);
    rig.hold().jobs = true;
    rig.apply(&[partition(1, 0, &[2], &[2], 2)]);
    rig.apply(&[partition(1, 0, &[1], &[1], 1)]);
    rig.run_jobs();
    rig.pass(100);
    let sent = produce(&mut rig, 1, 0);
    assert_eq!(outcome_of(&mut rig, sent), "0@0");
}

#[test]
fn a_topic_deleted_during_log_creation_can_be_recreated() {
    let mut rig = Rig::shards(&[]);
    rig.hold().jobs = true;
    rig.topic("t", 1, 1);
    rig.apply(&[Record::RemoveTopic { id: uuid(1) }]);
    rig.run_jobs();
    rig.release();
    rig.topic("t", 2, 1);
    rig.pass(100);
    let sent = produce(&mut rig, 1, 0);
    assert_eq!(outcome_of(&mut rig, sent), "0@0");
}

#[test]
fn descriptor_exhaustion_is_not_reported_as_a_full_log_dir() {
    let mut rig = with_topic(&[]);
    rig.fail_next(Kind::Write, "t-0", Reason::NoDescriptor);
    let _ = produce(&mut rig, 1, 0);
    assert_eq!(["out of file descriptors", "log dir is full"].map(|line| rig.lines(line)), [1, 0]);
}
