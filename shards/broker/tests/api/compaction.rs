//! Log compaction on a broker: its triggers, concurrent traffic and cancellation.

use metadata::records::{Record, Resource};
use protocol::Mono;
use sim::assemble::Shape;
use sim::disk::Crash;
use sim::faults::{Kind, Reason};
use sim::rig::Rig;
use sim::rig::compaction::{compacted, offsets, put, put_to};
use sim::rig::records::{config, uuid};

const FIRST: &str = "t-0/00000000000000000000.log";

fn cleaned(rig: &Rig) -> String {
    rig.text("cleaner-offset-checkpoint").lines().skip(2).collect()
}

#[test]
fn a_compacted_topic_keeps_the_newest_record_of_each_key() {
    let mut rig = compacted(&[]);
    for value in 0..4 {
        put(&mut rig, "a", &value.to_string());
        put(&mut rig, "b", &value.to_string());
    }
    rig.pass(14_000);
    assert_eq!(offsets(&mut rig), [0, 1, 2, 3, 4, 5, 6, 7]);
    rig.pass(8_000);
    // The last record is in the active segment.
    assert_eq!(offsets(&mut rig), [5, 6, 7]);
    assert_eq!(cleaned(&rig), "t 0 7");
    rig.restart();
    assert_eq!(offsets(&mut rig), [5, 6, 7]);
    rig.pass(70_000);
    let odd = |name: &String| [".cleaned", ".swap", ".deleted"].iter().any(|odd| name.ends_with(odd));
    assert!(!rig.names("t-0").iter().any(odd), "{:?}", rig.names("t-0"));
    rig.stop();
    rig.restart();
    assert_eq!(offsets(&mut rig), [5, 6, 7]);
    assert_eq!(cleaned(&rig), "t 0 7");
}

#[test]
fn gaps_are_not_data_loss_after_compaction_is_disabled() {
    let mut rig = compacted(&[]);
    (0..6).for_each(|value| put(&mut rig, "a", &value.to_string()));
    rig.pass(22_000);
    assert_eq!(offsets(&mut rig), [4, 5]);
    rig.apply(&[config(Resource::topic("t"), "cleanup.policy", "delete")]);
    for _ in 0..2 {
        rig.restart();
        assert_eq!(offsets(&mut rig), [4, 5]);
        rig.stop();
    }
}

#[test]
fn produce_and_fetch_continue_during_compaction() {
    let mut rig = compacted(&[]);
    (0..4).for_each(|value| put(&mut rig, "a", &value.to_string()));
    rig.hold().jobs = true;
    rig.pass(16_000);
    assert_eq!(offsets(&mut rig), [0, 1, 2, 3]);
    put(&mut rig, "a", "4");
    assert_eq!(offsets(&mut rig), [0, 1, 2, 3, 4]);
    rig.run_jobs();
    assert_eq!(offsets(&mut rig), [2, 3, 4]);
}

#[test]
fn topic_deletion_cancels_compaction() {
    let mut rig = compacted(&[]);
    (0..4).for_each(|value| put(&mut rig, "a", &value.to_string()));
    rig.hold().jobs = true;
    rig.pass(16_000);
    rig.apply(&[Record::RemoveTopic { id: uuid(1) }]);
    rig.run_jobs();
    rig.pass(1_000);
    assert!(rig.names("").iter().all(|name| name != "t-0"), "{:?}", rig.names(""));
}

#[test]
fn a_node_that_stops_does_not_wait_for_a_compaction() {
    let rate = [("log.cleaner.io.max.bytes.per.second", "10")];
    let mut rig = compacted(&rate);
    (0..6).for_each(|value| put(&mut rig, "a", &value.to_string()));
    rig.pass(16_000);
    let Mono(before) = rig.now().mono;
    rig.stop();
    assert!(rig.now().mono.0 - before < 1_000_000_000);
    assert!(rig.names("t-0").iter().all(|name| !name.ends_with(".cleaned")), "{:?}", rig.names("t-0"));
    rig.restart();
    assert_eq!(offsets(&mut rig).last(), Some(&5));
}

#[test]
fn the_cleaner_passes_a_batch_that_is_lost() {
    let mut rig = compacted(&[]);
    (0..6).for_each(|value| put(&mut rig, "a", &value.to_string()));
    (0..4).for_each(|value| put_to(&mut rig, "u", "a", &value.to_string()));
    let mut bytes = rig.read(FIRST).expect("it is there");
    bytes[100] ^= 1;
    rig.write(FIRST, &bytes);
    rig.pass(40_000);
    assert_eq!(rig.lines("log cleaner found a corrupt batch"), 1);
    assert_eq!(cleaned(&rig), "t 0 5u 0 3");
}

/// A node with eight logs to compact, each of which takes about half a minute at 100 bytes a second.
fn eight_dirty_logs(shards: u16, threads: &str) -> Rig {
    let mut shape =
        Shape::with(&[("log.cleaner.io.max.bytes.per.second", "100"), ("log.cleaner.threads", threads)]);
    shape.shards = shards;
    let mut rig = Rig::shards_of(shape);
    for id in 1..=8 {
        let name = format!("t{id}");
        let configs = [("cleanup.policy", "compact"), ("internal.segment.bytes", "300")];
        rig.apply(&configs.map(|(key, value)| config(Resource::topic(&name), key, value)));
        rig.topic(&name, id, 1);
        (0..6).for_each(|value| put_to(&mut rig, &name, "a", &value.to_string()));
    }
    rig
}

fn compacted_count(rig: &Rig) -> usize {
    rig.text("cleaner-offset-checkpoint").lines().skip(2).count()
}

#[test]
fn as_many_logs_are_compacted_at_once_as_there_are_cleaner_threads() {
    for (shards, threads) in [(1, 1), (1, 3), (4, 1), (4, 3)] {
        let mut rig = eight_dirty_logs(shards, &threads.to_string());
        // Each running compaction has replaced its first segment and is now throttled.
        rig.pass(16_000);
        let has_begun =
            |id: &i32| rig.names(&format!("t{id}-0")).iter().any(|name| name.ends_with(".deleted"));
        assert_eq!((1..=8).filter(has_begun).count(), threads, "{shards} shards");
        rig.pass(400_000);
        assert_eq!(compacted_count(&rig), 8, "{shards} shards, {threads} threads");
    }
}

#[test]
fn the_cleaner_io_limit_is_shared_by_all_shards_and_threads() {
    let counts = [(1, "1"), (2, "1"), (4, "1"), (1, "2"), (4, "2")].map(|(shards, threads)| {
        let mut rig = eight_dirty_logs(shards, threads);
        rig.pass(90_000);
        compacted_count(&rig)
    });
    assert!(
        (1..5).contains(&counts[0]) && counts.iter().all(|count| count.abs_diff(counts[0]) <= 1),
        "{counts:?}"
    );
}

#[test]
fn a_failed_swap_of_a_cleaned_segment_is_retried() {
    let mut rig = compacted(&[]);
    (0..4).for_each(|value| put(&mut rig, "a", &value.to_string()));
    rig.pass(14_000);
    // The cleaned files are synced first, and their directory after the renames.
    rig.disk().fail(Kind::Sync, rig.path("t-0"), 4, Reason::Missing);
    rig.pass(20_000);
    assert_eq!((rig.disk().faults_met(), rig.lines("log dir failed")), (1, 0));
    assert_eq!(offsets(&mut rig), [2, 3]);
}

#[test]
fn a_failed_cleaner_rename_is_retried() {
    let mut rig = compacted(&[]);
    (0..4).for_each(|value| put(&mut rig, "a", &value.to_string()));
    rig.fail_always(Kind::NewFile, "t-0");
    rig.pass(20_000);
    assert_eq!(offsets(&mut rig), [0, 1, 2, 3]);
    rig.heal();
    rig.pass(20_000);
    assert_eq!(offsets(&mut rig), [2, 3]);
    rig.restart_after(Crash::Process);
    assert_eq!(offsets(&mut rig), [2, 3]);
}

/// The log is idle, all records are in the active segment, and the dirty ratio is too low. A restart does not
/// reset the lag.
#[test]
fn max_compaction_lag_ms_compacts_an_idle_log() {
    let mut rig = Rig::shards(&[("log.retention.check.interval.ms", "1000")]);
    let configs = [
        ("cleanup.policy", "compact"),
        ("min.cleanable.dirty.ratio", "1.0"),
        ("max.compaction.lag.ms", "60000"),
    ];
    rig.apply(&configs.map(|(key, value)| config(Resource::topic("t"), key, value)));
    rig.topic("t", 1, 1);
    (0..4).for_each(|value| put(&mut rig, "a", &value.to_string()));
    rig.pass(40_000);
    rig.restart();
    rig.pass(19_000);
    assert_eq!(offsets(&mut rig), [0, 1, 2, 3]);
    // Periodic maintenance rolls the segment, and then the cleaner runs.
    rig.pass(60_000);
    assert_eq!(offsets(&mut rig), [3]);
}

#[test]
fn a_cleaner_without_space_warns_and_compacts_later() {
    let mut rig = compacted(&[]);
    (0..4).for_each(|value| put(&mut rig, "a", &value.to_string()));
    rig.fill();
    rig.pass(16_000);
    assert_eq!(rig.lines("log cleaner cannot compact"), 1);
    rig.heal();
    rig.pass(16_000);
    assert_eq!(offsets(&mut rig), [2, 3]);
}
