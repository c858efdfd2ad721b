//! What waits for room on a disk, what never does, and how a slow disk is logged.

use broker::machine::Machine;
use broker::timing::trace::{Delay, Span};
use metadata::records::Record;
use sim::assemble::Shape;
use sim::faults::{Kind, Reason};
use sim::rig::Rig;
use sim::rig::compaction::{compacted, offsets, put};
use sim::rig::disk_budget::{budget, time_until};
use sim::rig::numbered::{code, produce};
use sim::rig::records::{broker, partition, uuid};
use sim::rig::tiering::{SETTINGS, set, tier};
use sim::rig::topic::with_topic;
use storage::Disk;

#[test]
fn an_append_makes_the_budget_apply_to_all_log_dirs_of_the_device() {
    let mut rig = Rig::shards_of(Shape { dirs: vec![0, 1], ..Shape::with(&[]) });
    rig.topic("t", 1, 1);
    assert!(!budget(&rig).applies(rig.now().mono));
    rig.produce_sized("t", 0, 1);
    assert!(rig.running().identity.dirs.iter().all(|dir| dir.budget.applies(rig.now().mono)));
}

#[test]
fn no_append_makes_the_budget_apply_with_the_gate_off() {
    let mut rig = with_topic(&[("corelog.disk.gate", "false")]);
    rig.produce_sized("t", 0, 1);
    assert!(!budget(&rig).applies(rig.now().mono));
}

#[test]
fn a_slow_sync_is_logged_unless_the_host_has_paused() {
    for is_paused in [false, true] {
        let mut rig = with_topic(&[]);
        set(&mut rig, &[("flush.messages", "1")]);
        rig.produce_sized("t", 0, 1);
        rig.hold().syncs = true;
        let sent = produce(&mut rig, 1, 1_000);
        let from = rig.now().mono;
        rig.pass(300);
        let shards = (0..rig.running().shards()).filter_map(|core| rig.running().shard(core));
        for shard in shards.filter(|_| is_paused) {
            shard.on_delay(Span::new(from, rig.now().mono), Delay::Host);
        }
        assert_eq!(code(&mut rig, sent), None);
        rig.release();
        assert_eq!(code(&mut rig, sent), Some(0));
        assert_eq!(rig.lines("slow disk operation"), usize::from(!is_paused));
    }
}

#[test]
fn a_checkpoint_syncs_only_the_files_that_have_changed() {
    let mut rig = with_topic(&[]);
    rig.produce_sized("t", 0, 1);
    rig.pass(61_000);
    // Writing any other of the four files now fails the log dir.
    for name in
        ["recovery-point-offset-checkpoint", "log-start-offset-checkpoint", "cleaner-offset-checkpoint"]
    {
        rig.disk().fail(Kind::Write, rig.path(&format!("{name}.tmp")), 0, Reason::Broken);
    }
    let read = |rig: &Rig| rig.disk().read_all(&rig.path("replication-offset-checkpoint"), 1000).unwrap();
    let before = read(&rig);
    rig.produce_sized("t", 0, 1);
    rig.pass(6_000);
    assert_ne!(read(&rig), before);
    assert_eq!(rig.lines("log dir failed"), 0);
}

#[test]
fn a_slow_append_is_logged_without_a_request_once_in_ten_seconds() {
    let mut rig = with_topic(&[]);
    let dir = rig.running().identity.dirs[0].path.clone();
    let line = format!("slow disk operation dir={} operation=write total_ms=", dir.display());
    let counts = [99, 100, 300, 10_000].map(|ms| {
        let from = rig.now().mono;
        rig.pass(ms);
        for shard in (0..rig.running().shards()).filter_map(|core| rig.running().shard(core)) {
            shard.on_delay(Span::new(from, rig.now().mono), Delay::Blocked(&dir));
        }
        rig.produce_sized("t", 0, 1);
        rig.lines(&line)
    });
    assert!(counts[0] == 0 && counts[1] > 0 && counts[2] == counts[1] && counts[3] > counts[2], "{counts:?}");
}

#[test]
fn compaction_waits_for_the_budget_and_completes() {
    let [idle, congested] = [false, true].map(|is_congested| {
        let mut rig = compacted(&[]);
        (0..4).for_each(|value| put(&mut rig, "a", &value.to_string()));
        rig.pass(14_000);
        time_until(&mut rig, is_congested, |rig| offsets(rig) == [2, 3])
    });
    assert!(congested >= idle + 900, "{idle} and {congested} ms");
}

#[test]
fn scrubbing_waits_for_the_budget_and_completes() {
    let [idle, congested] = [false, true].map(|is_congested| {
        let mut rig = with_topic(&[("corelog.scrub.interval.ms", "1000")]);
        set(&mut rig, &[("internal.segment.bytes", "400")]);
        (0..9).for_each(|_| rig.produce_sized("t", 0, 32));
        time_until(&mut rig, is_congested, |rig| {
            let shards = (0..rig.running().shards()).filter_map(|core| rig.running().shard(core));
            shards.map(|shard| shard.partitions().scrub_counts().passes).sum::<u64>() > 0
        })
    });
    assert!(congested >= idle + 1_800, "{idle} and {congested} ms");
}

#[test]
fn deletion_waits_for_the_budget_at_most_a_second_and_not_on_a_full_disk() {
    let run = |is_congested, is_full| {
        let mut rig = with_topic(&[("log.segment.delete.delay.ms", "500")]);
        if is_full {
            rig.fill();
            let sent = produce(&mut rig, 1, 1_000);
            assert_eq!(code(&mut rig, sent), Some(56));
            rig.heal();
        }
        rig.apply(&[Record::RemoveTopic { id: uuid(1) }]);
        time_until(&mut rig, is_congested, |rig| !rig.names("").iter().any(|name| name.starts_with("t-0")))
    };
    let idle = run(false, false);
    assert!((idle + 800..=idle + 1_000).contains(&run(true, false)));
    assert_eq!(run(true, true), idle);
}

/// A segment has just been closed, and its check takes two jobs. Only the segments of a partition with other
/// replicas are checked.
fn with_segment_to_check() -> Rig {
    let mut rig = Rig::shards(&SETTINGS);
    rig.apply(&[
        broker(2, false),
        Record::Topic { name: "t".into(), id: uuid(1) },
        partition(1, 0, &[1, 2], &[1], 1),
    ]);
    tier(&mut rig);
    set(&mut rig, &[("internal.segment.bytes", "4600000")]);
    (0..5).for_each(|_| rig.produce_sized("t", 0, 900_000));
    rig.pass(1_000);
    rig.produce_sized("t", 0, 900_000);
    rig
}

#[test]
fn the_check_before_a_tiered_copy_waits_for_the_budget_and_completes() {
    let ms = time_until(&mut with_segment_to_check(), true, |rig| !rig.bucket().objects.is_empty());
    assert!((900..=1_500).contains(&ms), "{ms} ms");
}

#[test]
fn a_wait_for_the_budget_does_not_reset_the_back_off_of_a_failing_tiered_copy() {
    let mut rig = with_segment_to_check();
    for attempts in 1..=2 {
        // The first job takes 16 reads.
        rig.disk().fail(Kind::Read, rig.path("t-0"), 17, Reason::Broken);
        time_until(&mut rig, true, |rig| rig.lines("failed to copy a segment") == attempts);
    }
    assert!(rig.seen().lines.iter().any(|line| line.ends_with("attempts=2")));
}
