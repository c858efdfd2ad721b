//! Followers and reassignments of a leader that has a hole.

use std::sync::Arc;

use metadata::records::Record;
use protocol::BrokerId;
use protocol::client::fetch::{FetchRequest, ReplicaState};
use sim::disk::Crash;
use sim::rig::Rig;
use sim::rig::records::partition_in;

use crate::script::{Pair, batches, delete_records, fetch, log, proposed, row, set, write};

const SKIPPED: &str = "the leader's batches are corrupt";

/// Corrupts a batch of broker 2, or restores it.
fn flip(pair: &mut Pair, offset: usize) {
    pair.two.disk().rot(&pair.two.path("t-0/00000000000000000000.log"), |bytes| bytes[70 * offset + 65] ^= 1);
    pair.restart_two(Crash::Process);
}

/// Broker 2 leads with a hole, and broker 1 has no record yet. Offset 1 begins a leader epoch.
fn with_hole_at(offset: usize) -> Pair {
    let mut pair = Pair::new(&[]);
    pair.elect(2, 6);
    write(&mut pair.two, "a");
    pair.elect(2, 7);
    write(&mut pair.two, "b c");
    flip(&mut pair, offset);
    pair
}

/// A reassignment adds broker 1, and removes the other replicas.
fn reassign(pair: &mut Pair, epoch: i32, replicas: &[i32]) {
    let mut record = partition_in(epoch, 1, 0, replicas, &[2], 2);
    if let Record::Partition { partition, .. } = &mut record {
        let partition = Arc::make_mut(partition);
        partition.adding = vec![BrokerId(1)];
        partition.removing = partition.replicas[1..].to_vec();
    }
    pair.disconnect();
    pair.apply(&[record]);
}

fn errors(rig: &mut Rig) -> [i16; 3] {
    [0, 1, 2].map(|offset| row(rig, &fetch(offset)).error_code)
}

#[test]
fn the_move_of_a_sole_replica_keeps_its_hole() {
    for (offset, expected) in [(0, [56, 0, 0]), (1, [0, 56, 0])] {
        let mut pair = with_hole_at(offset);
        reassign(&mut pair, 8, &[1, 2]);
        pair.pass(2_000);
        assert_eq!((pair.one.lines(SKIPPED), proposed(&mut pair.two).is_some()), (1, true));
        pair.disconnect();
        pair.apply(&[partition_in(9, 1, 0, &[1], &[1], 1)]);
        assert_eq!(errors(&mut pair.one), expected);
        for is_clean in [false, true] {
            if is_clean {
                pair.one.close();
            }
            pair.one.restart_after(Crash::Process);
            pair.one.join();
            assert_eq!(errors(&mut pair.one), expected);
        }
    }
}

#[test]
fn a_reassignment_waits_at_a_hole_while_a_stopped_replica_may_have_the_records() {
    let mut pair = with_hole_at(1);
    reassign(&mut pair, 8, &[1, 2, 3]);
    pair.pass(5_000);
    assert_eq!((&*batches(&log(&pair.one)), proposed(&mut pair.two).is_some()), ("0@6", false));
    reassign(&mut pair, 9, &[1, 2]);
    pair.pass(5_000);
    assert_eq!((&*batches(&log(&pair.one)), proposed(&mut pair.two).is_some()), ("0@6 2@7", true));
}

#[test]
fn a_reassignment_also_waits_at_a_hole_that_its_own_fetch_finds() {
    let mut pair = Pair::new(&[]);
    pair.apply(&[set("internal.segment.bytes", "150")]);
    pair.elect(2, 6);
    write(&mut pair.two, "a b c d");
    pair.two.close();
    flip(&mut pair, 0);
    assert_eq!(pair.two.lines("found corrupt batches"), 0);
    reassign(&mut pair, 7, &[1, 2, 3]);
    pair.pass(5_000);
    assert_eq!((pair.two.lines("found corrupt batches"), &*batches(&log(&pair.one))), (1, ""));
}

#[test]
fn a_skipped_hole_ends_when_its_offsets_are_deleted() {
    let mut pair = with_hole_at(1);
    pair.elect(2, 8);
    pair.pass(3_000);
    assert_eq!(errors(&mut pair.one), [0, 56, 0]);
    let _ = delete_records(&mut pair.two, 2);
    pair.pass(3_000);
    pair.disconnect();
    pair.one.close();
    pair.one.restart_after(Crash::Process);
    pair.one.join();
    assert_eq!(errors(&mut pair.one), [1, 1, 0]);
    assert!(pair.one.names("t-0").iter().all(|name| !name.ends_with(".lost.deleted")));
}

#[test]
fn a_skipped_hole_is_repaired_only_by_a_leader_that_has_the_records() {
    let mut pair = with_hole_at(1);
    for epoch in [8, 9] {
        pair.elect(2, epoch);
        pair.pass(3_000);
        assert_eq!(errors(&mut pair.one), [0, 56, 0]);
    }
    assert_eq!([SKIPPED, "cannot repair", "truncating log"].map(|line| pair.one.lines(line)), [1, 1, 0]);
    write(&mut pair.two, "d");
    pair.pass(100);
    assert_eq!(batches(&log(&pair.one)), "0@6 2@7 3@9");
    flip(&mut pair, 1);
    pair.elect(2, 10);
    pair.agree_on("0@6 1@7 2@7 3@9");
    assert_eq!(errors(&mut pair.one), [0; 3]);
    assert!(pair.one.names("t-0").iter().all(|name| !name.ends_with(".lost.deleted")));
}

#[test]
fn a_skipped_hole_survives_a_power_loss_after_any_job() {
    for jobs_count in 0..8 {
        let mut pair = with_hole_at(1);
        pair.one.hold().jobs = true;
        for _ in 0..jobs_count {
            pair.pass(200);
            if pair.one.running().held_jobs() > 0 {
                pair.one.run_job(0);
            }
        }
        pair.one.hold().jobs = false;
        pair.disconnect();
        pair.one.restart_after(Crash::Machine);
        pair.one.join();
        pair.pass(5_000);
        assert_eq!((&*batches(&log(&pair.one)), errors(&mut pair.one)), ("0@6 2@7", [0, 56, 0]));
    }
}

/// A follower with the same hole fetches from it once in each leader epoch, and then from its log end.
#[test]
fn a_hole_may_be_skipped_once_each_follower_has_fetched_from_it() {
    let mut pair = with_hole_at(1);
    pair.apply(&[partition_in(8, 1, 0, &[1, 2, 3], &[1, 2, 3], 2)]);
    let hole_ends = [(1, 3), (3, 1), (3, 3), (1, 1)].map(|(replica_id, offset)| {
        let replica_state = ReplicaState { replica_id, replica_epoch: -1 };
        row(&mut pair.two, &FetchRequest { replica_state, ..fetch(offset) }).hole_end
    });
    assert_eq!(hole_ends, [-1, -1, -1, 2]);
}
