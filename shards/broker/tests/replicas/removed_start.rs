//! The oldest `.log` files are removed or emptied.

use metadata::topics::directory;
use protocol::client::fetch::{FetchRequest, ReplicaState};
use sim::disk::Crash;
use sim::rig::Rig;
use sim::rig::records::partition_in;
use storage::Disk;

use crate::accidents::{described, errors, leader, remove, restart, segment};
use crate::resigning::{reported, state};
use crate::script::{Pair, batches, fetch, isr, log, proposed, row, set, write};

const STARTS_LATER: &str = "the oldest segment files were removed or emptied; the log starts later";
const ALL: &str = "0@5 1@5 2@5 3@5 4@5";

/// The ways to lose the segment at offset 0. The last is what 0.4.0 made of the first.
const TRIMS: [fn(&Rig); 4] = [
    |rig| remove(rig, 0),
    |rig| rig.write(&segment(0), &[]),
    remove_with_indexes,
    |rig| {
        remove_with_indexes(rig);
        rig.write(&segment(0), &[]);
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

/// A follower fetches from the log end, and reports this log start offset.
fn report(rig: &mut Rig, replica_id: i32, log_start: i64) {
    let replica_state = ReplicaState { replica_id, replica_epoch: replica_id.into() };
    let mut request = FetchRequest { replica_state, ..fetch(5) };
    request.topics[0].partitions[0].log_start_offset = log_start;
    row(rig, &request);
}

#[test]
fn a_single_replica_starts_later_whether_it_runs_or_not() {
    for policy in ["delete", "compact"] {
        for (case, trim) in TRIMS.into_iter().enumerate() {
            for is_running in [false, true] {
                let mut rig = leader(&[1]);
                rig.apply(&[set("min.compaction.lag.ms", "1000000000"), set("cleanup.policy", policy)]);
                if is_running {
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
    while_stopped(&mut rig, |rig| rig.write(&segment(0), &[0; 140]));
    rig.pass(30_000);
    assert_eq!((errors(&mut rig, [0, 2]), rig.lines(STARTS_LATER)), ([56, 0], 0));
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
    for trim in TRIMS {
        let mut pair = pair("delete");
        while_stopped(&mut pair.two, trim);
        pair.pass(6_000);
        assert_eq!((&*batches(&log(&pair.two)), pair.two.lines(STARTS_LATER)), ("2@5 3@5 4@5", 1));
        assert_eq!((pair.two.lines("truncating log"), proposed(&mut pair.one).is_some()), (0, true));
    }
}

#[test]
fn a_running_follower_starts_later_unless_its_whole_directory_is_gone() {
    for (is_wiped, expected) in [(false, "2@5 3@5 4@5"), (true, ALL)] {
        let mut pair = pair("delete");
        pair.restart_two_cleanly();
        pair.pass(100);
        match is_wiped {
            true => pair.two.disk().remove_dir_all(&pair.two.path("t-0")).expect("it is there"),
            false => remove(&pair.two, 0),
        }
        row(&mut pair.two, &fetch(0));
        // The decision must survive a restart before the repair.
        pair.two.pass(100);
        pair.restart_two(Crash::Process);
        pair.pass(6_000);
        assert_eq!(batches(&log(&pair.two)), expected);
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
    assert_eq!(errors(&mut pair.one, [0, 2, 4]), [56, 56, 0], "the follower has not fetched yet");
    pair.pass(6_000);
    assert_eq!(errors(&mut pair.one, [0, 2, 4]), [1, 56, 0]);
    pair.elect(2, 7);
    pair.pass(6_000);
    assert_eq!([&mut pair.one, &mut pair.two].map(|rig| errors(rig, [0, 2, 4])), [[1, 0, 0]; 2]);
}

#[test]
fn a_follower_repairs_the_rest_of_its_hole_once_the_leader_starts_after_its_own() {
    let mut pair = pair("compact");
    while_stopped(&mut pair.one, |rig| remove(rig, 0));
    while_stopped(&mut pair.two, |rig| [0, 2].into_iter().for_each(|base| remove(rig, base)));
    pair.apply(&[partition_in(7, 1, 0, &[1, 2, 3], &[1, 3], 1)]);
    pair.pass(1_000);
    assert_eq!(pair.two.lines("cannot repair"), 1, "broker 3 may still have offset 0");
    pair.apply(&[isr(&[1, 2, 3])]);
    report(&mut pair.one, 3, 2);
    pair.pass(6_000);
    pair.apply(&[isr(&[1, 3])]);
    pair.pass(6_000);
    assert_eq!([&mut pair.one, &mut pair.two].map(|rig| errors(rig, [0, 2, 4])), [[1, 0, 0]; 2]);
}

#[test]
fn a_compacted_log_does_not_wait_long_for_a_replica_that_is_out_of_sync() {
    let mut pair = pair("compact");
    while_stopped(&mut pair.one, |rig| remove(rig, 0));
    pair.one.pass(26_000);
    assert_eq!((errors(&mut pair.one, [0, 2]), pair.one.lines(STARTS_LATER)), ([1, 0], 1));
}

#[test]
fn a_running_leader_starts_later_if_no_in_sync_replica_has_the_records() {
    for members in [&[1][..], &[1, 2]] {
        let mut rig = leader(&[1, 2]);
        restart(&mut rig);
        rig.register();
        rig.apply(&[state(6, members, 1, |_| {})]);
        reported(&mut rig, 100);
        if members.len() > 1 {
            report(&mut rig, 2, 2);
        }
        remove(&rig, 0);
        row(&mut rig, &fetch(0));
        assert_eq!((reported(&mut rig, 100), errors(&mut rig, [0, 2])), (None, [1, 0]));
    }
}

#[test]
fn a_running_leader_hands_over_to_the_replica_that_has_the_records() {
    let mut rig = leader(&[1, 2, 3]);
    restart(&mut rig);
    rig.register();
    rig.apply(&[partition_in(6, 1, 0, &[1, 2, 3], &[1, 2, 3], 1), set("min.insync.replicas", "2")]);
    reported(&mut rig, 100);
    report(&mut rig, 2, 2);
    report(&mut rig, 3, 0);
    remove(&rig, 0);
    row(&mut rig, &fetch(0));
    assert_eq!(proposed(&mut rig).expect("broker 2 must not be elected").1, "1@1 3@3");
    rig.apply(&[isr(&[1, 3])]);
    report(&mut rig, 2, 2);
    assert!(proposed(&mut rig).is_none(), "broker 2 stays out meanwhile");
    assert!((0..60).any(|_| reported(&mut rig, 100) == Some(directory::LOST)), "the leader resigns");
    assert_eq!(errors(&mut rig, [0]), [56]);
}

#[test]
fn a_follower_rejoins_with_a_hole_that_the_leader_and_a_needed_follower_have_too() {
    let mut pair = pair("delete");
    for rig in [&mut pair.one, &mut pair.two] {
        while_stopped(rig, |rig| remove(rig, 2));
    }
    pair.apply(&[partition_in(7, 1, 0, &[1, 2, 3], &[1, 3], 1), set("min.insync.replicas", "2")]);
    let replica_state = ReplicaState { replica_id: 3, replica_epoch: 3 };
    row(&mut pair.one, &FetchRequest { replica_state, ..fetch(5) });
    pair.pass(3_000);
    assert_eq!(proposed(&mut pair.one).expect("broker 2 is in sync").1, "1@1 3@3 2@2");
}
