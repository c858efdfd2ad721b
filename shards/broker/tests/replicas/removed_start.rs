//! The oldest `.log` files are removed or emptied.

use sim::disk::Crash;
use sim::rig::Rig;
use storage::Disk;

use crate::accidents::{described, errors, leader, remove, restart, segment};
use crate::repair::LOST;
use crate::script::{Pair, batches, fenced, fetch, log, proposed, row, set, write};

const STARTS_LATER: &str = "the oldest segment files were removed or emptied; the log starts later";
const ALL: &str = "0@5 1@5 2@5 3@5 4@5";

/// The ways to lose the segment at offset 0. The last two are what 0.4.0 and 0.5.0 made of the first.
const TRIMS: [fn(&Rig); 5] = [
    |rig| remove(rig, 0),
    |rig| rig.write(&segment(0), &[]),
    remove_with_indexes,
    |rig| {
        remove_with_indexes(rig);
        rig.write(&segment(0), &[]);
        rig.write(&segment(0).replace(".log", ".lost.deleted"), &[]);
    },
    |rig| {
        rig.write(&segment(0), &[0; 140]);
        rig.write(&segment(0).replace(".log", ".lost.deleted"), &[]);
    },
];

fn remove_with_indexes(rig: &Rig) {
    for suffix in [".log", ".index", ".timeindex"] {
        rig.disk().remove_file(&rig.path(&segment(0).replace(".log", suffix))).expect("it is there");
    }
}

fn while_stopped(rig: &mut Rig, accident: impl FnOnce(&Rig)) {
    rig.close();
    accident(rig);
    rig.restart_after(Crash::Process);
    rig.join();
}

/// Both brokers have the segments 0, 2 and 4. Broker 1 leads, and is the only in-sync replica.
fn pair(policy: &str) -> Pair {
    let mut pair = Pair::new(&[("log.cleaner.enable", "false")]);
    pair.apply(&[set("internal.segment.bytes", "150"), set("cleanup.policy", policy)]);
    write(&mut pair.one, "a b c d e");
    pair.agree_on(ALL);
    pair.elect(1, 6);
    pair
}

#[test]
fn a_single_replica_starts_later_whether_it_runs_or_not() {
    for policy in ["delete", "compact"] {
        for (case, trim) in TRIMS.into_iter().enumerate() {
            for is_running in [false, true] {
                let mut rig = leader(&[1]);
                rig.apply(&[set("min.compaction.lag.ms", "1000000000"), set("cleanup.policy", policy)]);
                if is_running && case < 4 {
                    restart(&mut rig);
                    trim(&rig);
                    row(&mut rig, &fetch(0));
                } else {
                    while_stopped(&mut rig, trim);
                }
                for lines_count in [1, 0] {
                    rig.pass(100);
                    let seen = (errors(&mut rig, [0, 2]), rig.lines(STARTS_LATER), described(&mut rig));
                    assert_eq!(seen, ([1, 0], lines_count, Vec::new()), "{policy} {case} {is_running}");
                    restart(&mut rig);
                }
            }
        }
    }
}

#[test]
fn a_corrupt_first_segment_stays_a_hole() {
    let mut rig = leader(&[1]);
    while_stopped(&mut rig, |rig| rig.write(&segment(0), &[1; 140]));
    rig.pass(30_000);
    assert_eq!((errors(&mut rig, [0, 2]), rig.lines(STARTS_LATER)), ([2, 0], 0));
}

#[test]
fn a_first_segment_that_compaction_has_emptied_is_no_removal() {
    let mut rig = leader(&[1]);
    while_stopped(&mut rig, |rig| {
        remove_with_indexes(rig);
        rig.write(&segment(0), &[]);
    });
    assert_eq!((errors(&mut rig, [0, 2]), rig.lines(STARTS_LATER)), ([0, 0], 0));
}

#[test]
fn a_stopped_follower_starts_later_and_keeps_its_other_segments() {
    for trim in &TRIMS[..3] {
        let mut pair = pair("delete");
        while_stopped(&mut pair.two, trim);
        pair.pass(6_000);
        assert_eq!((&*batches(&log(&pair.two)), pair.two.lines(STARTS_LATER)), ("2@5 3@5 4@5", 1));
        assert_eq!((pair.two.lines("truncating log"), proposed(&mut pair.one).is_some()), (0, true));
    }
}

#[test]
fn a_running_follower_refills_its_oldest_segments() {
    for is_wiped in [false, true] {
        let mut pair = pair("delete");
        pair.restart_two_cleanly();
        pair.pass(100);
        match is_wiped {
            true => pair.two.disk().remove_dir_all(&pair.two.path("t-0")).expect("it is there"),
            false => remove(&pair.two, 0),
        }
        row(&mut pair.two, &fetch(0));
        // The hole must survive a restart before the repair.
        pair.two.pass(100);
        pair.restart_two(Crash::Process);
        pair.pass(6_000);
        assert_eq!(batches(&log(&pair.two)), ALL);
    }
}

/// A segment has one record, and a fifth of the disk is nearly eight segments.
#[test]
fn the_oldest_segments_are_refilled_only_while_a_fifth_of_the_disk_stays_free() {
    const VALUE_BYTES: usize = 200_000;
    for (policy, bases, is_restarted, is_refilled) in [
        ("delete", 0..7, false, false),
        ("delete", 0..7, true, false),
        ("delete", 0..1, false, false),
        ("delete", 5..6, false, true),
        ("delete", 4..8, false, true),
        ("compact", 0..7, false, true),
    ] {
        let mut pair = Pair::new(&[("log.cleaner.enable", "false")]);
        pair.apply(&[set("internal.segment.bytes", "600000"), set("cleanup.policy", policy)]);
        (0..16).for_each(|_| write(&mut pair.one, &"v".repeat(VALUE_BYTES)));
        pair.pass(1_000);
        pair.restart_two_cleanly();
        pair.pass(100);
        pair.two.disk().set_free_bytes(100 * VALUE_BYTES);
        pair.two.disk().refill_reserve(&pair.two.path("t-0"));
        pair.two.disk().set_free_bytes(6 * VALUE_BYTES);
        bases.clone().for_each(|base| remove(&pair.two, base));
        row(&mut pair.two, &fetch(bases.start));
        pair.two.pass(100);
        if is_restarted {
            pair.pass(3_000);
            pair.restart_two_cleanly();
            pair.two.disk().refill_reserve(&pair.two.path("t-0"));
        }
        pair.pass(6_000);
        let space = pair.two.disk().space(&pair.two.path("t-0")).expect("a sound disk");
        let case = format!("{policy} {bases:?} {is_restarted} {space:?}");
        assert_eq!(log(&pair.two) == log(&pair.one), is_refilled, "{case}");
        assert!(
            bases.end - bases.start == 1 || is_refilled || space.free_bytes >= space.total_bytes / 5,
            "{case}"
        );
        pair.two.disk().set_free_bytes(100 * VALUE_BYTES);
        pair.pass(31_000);
        assert!(log(&pair.two) == log(&pair.one), "{case}");
    }
}

#[test]
fn a_follower_of_a_compacted_topic_fetches_its_oldest_segment_again() {
    for trim in TRIMS {
        let mut pair = pair("compact");
        while_stopped(&mut pair.two, trim);
        pair.agree_on(ALL);
        assert_eq!(pair.two.lines(STARTS_LATER), 0);
    }
}

#[test]
fn a_compacted_log_starts_at_the_first_offset_that_any_replica_has() {
    let mut pair = pair("compact");
    while_stopped(&mut pair.two, |rig| remove(rig, 0));
    while_stopped(&mut pair.one, |rig| [0, 2].into_iter().for_each(|base| remove(rig, base)));
    pair.one.pass(6_000);
    assert_eq!(errors(&mut pair.one, [0, 2, 4]), [56, 56, 0], "the follower has not responded yet");
    pair.pass(6_000);
    assert_eq!([&mut pair.one, &mut pair.two].map(|rig| errors(rig, [0, 2, 4])), [[1, 0, 0]; 2]);
}

/// The replicas have compacted offset 3 away, so the leader replaces its log with the follower's.
#[test]
fn a_compacted_log_takes_the_rest_of_its_oldest_records_from_a_replica_that_has_lost_fewer() {
    let mut pair = Pair::new(&[("log.cleaner.backoff.ms", "100")]);
    pair.apply(&[
        set("internal.segment.bytes", "100"),
        set("cleanup.policy", "compact"),
        set("file.delete.delay.ms", "0"),
    ]);
    write(&mut pair.one, "a b c d d e");
    pair.pass(2_000);
    pair.elect(1, 6);
    while_stopped(&mut pair.two, |rig| remove(rig, 0));
    while_stopped(&mut pair.one, |rig| [0, 1].into_iter().for_each(|base| remove(rig, base)));
    pair.pass(6_000);
    pair.agree_on("1@5 2@5 4@5 5@5");
}

#[test]
fn a_compacted_log_does_not_start_later_while_a_stopped_replica_may_have_its_records() {
    let mut pair = pair("compact");
    pair.one.apply(&[fenced(2, true)]);
    while_stopped(&mut pair.one, |rig| remove(rig, 0));
    pair.one.pass(60_000);
    assert_eq!((errors(&mut pair.one, [0, 2]), pair.one.lines(STARTS_LATER)), ([56, 0], 0));
    pair.one.apply(&[fenced(2, false)]);
    pair.agree_on(ALL);
}

#[test]
fn a_running_leader_refills_its_oldest_segments() {
    let mut pair = pair("delete");
    restart(&mut pair.one);
    remove(&pair.one, 0);
    assert_eq!(errors(&mut pair.one, [0]), [56]);
    pair.agree_on(ALL);
}

#[test]
fn a_segment_that_every_replica_has_lost_is_an_offset_gap_and_stays_listed() {
    let mut pair = pair("delete");
    for rig in [&mut pair.one, &mut pair.two] {
        while_stopped(rig, |rig| remove(rig, 2));
    }
    pair.pass(3_000);
    for rig in [&mut pair.one, &mut pair.two] {
        assert_eq!(batches(&row(rig, &fetch(2)).records.unwrap_or_default()), "4@5");
        assert_eq!((described(rig), rig.lines(LOST)), (vec!["hole at 2".to_owned()], 1));
    }
}
