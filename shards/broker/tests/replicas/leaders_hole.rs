//! Followers and reassignments of a leader that has a hole.

use std::sync::Arc;

use metadata::records::Record;
use protocol::BrokerId;
use protocol::client::fetch::PartitionData;
use sim::disk::Crash;
use sim::rig::Rig;
use sim::rig::records::partition_in;

use crate::accidents::{restart, segment};
use crate::repair::{LOST, has_marks};
use crate::script::{
    Pair, batches, code, delete_records, fenced, fetch, log, of, proposed, row, send, set, write,
};

const SKIPPED: &str = "the leader's batches are corrupt";

/// Corrupts a batch of broker 2, or restores it.
fn flip(pair: &mut Pair, offset: usize) {
    pair.two.close();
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
    pair.apply(&[record, fenced(3, true)]);
}

/// What a consumer gets first at the offsets 0 to 2, or the error.
fn fetched(rig: &mut Rig) -> String {
    let first = |data: PartitionData<'_>| match data.error_code {
        0 => batches(data.records.as_deref().unwrap_or_default())[..1].to_owned(),
        code => format!("e{code}"),
    };
    [0, 1, 2].map(|offset| first(row(rig, &fetch(offset)))).join(" ")
}

#[test]
fn the_move_of_a_sole_replica_passes_its_hole() {
    for (offset, expected) in [(0, "e1 1 2"), (1, "0 2 2")] {
        let mut pair = with_hole_at(offset);
        reassign(&mut pair, 8, &[1, 2]);
        pair.pass(2_000);
        assert_eq!((pair.one.lines(SKIPPED), proposed(&mut pair.two).is_some()), (1, true));
        pair.disconnect();
        pair.apply(&[partition_in(9, 1, 0, &[1], &[1], 1)]);
        assert_eq!(fetched(&mut pair.one), expected);
        for is_clean in [false, true] {
            if is_clean {
                pair.one.close();
            }
            pair.one.restart_after(Crash::Process);
            pair.one.join();
            assert_eq!(fetched(&mut pair.one), expected);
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
    assert_eq!(fetched(&mut pair.one), "0 2 2");
    let _ = delete_records(&mut pair.two, 2);
    pair.pass(3_000);
    pair.disconnect();
    pair.one.close();
    pair.one.restart_after(Crash::Process);
    pair.one.join();
    assert_eq!(fetched(&mut pair.one), "e1 e1 2");
    assert!(!has_marks(&pair.one));
}

#[test]
fn a_skipped_hole_is_repaired_with_its_leader_epoch_once_a_replica_has_the_records() {
    let mut pair = with_hole_at(1);
    for epoch in [8, 9] {
        pair.elect(2, epoch);
        pair.pass(3_000);
        assert_eq!(fetched(&mut pair.one), "0 2 2");
    }
    assert_eq!([SKIPPED, LOST, "truncating log"].map(|line| pair.one.lines(line)), [1, 1, 0]);
    write(&mut pair.two, "d");
    pair.pass(100);
    assert_eq!(batches(&log(&pair.one)), "0@6 2@7 3@9");
    flip(&mut pair, 1);
    pair.elect(2, 10);
    pair.agree_on("0@6 1@7 2@7 3@9");
    assert_eq!(fetched(&mut pair.one), "0 1 2");
    assert!(!has_marks(&pair.one));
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
        assert_eq!((&*batches(&log(&pair.one)), &*fetched(&mut pair.one)), ("0@6 2@7", "0 2 2"));
    }
}

#[test]
fn a_follower_joins_the_isr_at_a_lost_batch_that_ends_the_log() {
    let mut pair = Pair::new(&[]);
    pair.elect(2, 6);
    write(&mut pair.two, "a b");
    pair.apply(&[set("min.insync.replicas", "2")]);
    pair.restart_two_cleanly();
    pair.two.disk().rot(&pair.two.path("t-0/00000000000000000000.log"), |bytes| bytes[135] ^= 1);
    pair.pass(5_000);
    assert!(proposed(&mut pair.two).is_some(), "it has all that there is");
    assert_eq!(pair.one.lines(SKIPPED), 1, "as a leader it would otherwise reuse offset 1");
    assert!(pair.one.read("t-0/00000000000000000002.log").is_some());
    write(&mut pair.two, "c");
    pair.pass(1_000);
    assert_eq!(batches(&log(&pair.one)), "0@6 2@6");
}

#[test]
fn compaction_keeps_a_lost_hole_that_ends_the_log_for_a_new_replica() {
    let mut pair = Pair::new(&[("log.cleaner.backoff.ms", "100")]);
    pair.apply(&[partition_in(6, 1, 0, &[2], &[2], 2), set("cleanup.policy", "compact")]);
    write(&mut pair.two, "a a b");
    pair.restart_two_cleanly();
    pair.two.disk().rot(&pair.two.path("t-0/00000000000000000000.log"), |bytes| bytes.truncate(140));
    row(&mut pair.two, &fetch(2));
    pair.two.pass(30_000);
    assert_ne!(pair.two.lines(LOST), 0);
    reassign(&mut pair, 7, &[1, 2]);
    pair.pass(5_000);
    assert!(proposed(&mut pair.two).is_some(), "it has all that there is");
}

/// The follower passes the hole, and the high watermark with it. A hole at offset 0 also moves the log start.
#[test]
fn a_produce_and_its_retry_fail_if_the_batch_is_lost_before_a_follower_has_it() {
    for earlier in ["a b", ""] {
        let mut pair = Pair::new(&[]);
        write(&mut pair.one, earlier);
        pair.pass(100);
        pair.disconnect();
        let sent = send(&mut pair.one, 0, -1, of(7), &["v"]);
        // The leader no longer has the batch in memory.
        pair.one.pass(9_000);
        pair.one.disk().rot(&pair.one.path(&segment(0)), Vec::clear);
        pair.pass(2_000);
        // The fetch that finds the loss ends with its connection.
        pair.disconnect();
        pair.pass(5_000);
        assert_ne!(pair.one.lines(LOST), 0, "{earlier:?}");
        let retry = send(&mut pair.one, 0, -1, of(7), &["v"]);
        assert_eq!([sent, retry].map(|it| code(&mut pair.one, it)), [Some(56); 2], "{earlier:?}");
        let next = send(&mut pair.one, 0, -1, of(8), &["w"]);
        pair.pass(1_000);
        assert_eq!(code(&mut pair.one, next), Some(0), "{earlier:?}");
    }
}

#[test]
fn the_retry_of_a_batch_in_a_hole_succeeds_once_the_hole_is_repaired() {
    let mut pair = Pair::new(&[]);
    send(&mut pair.one, 0, -1, of(7), &["v"]);
    write(&mut pair.one, "b");
    pair.pass(100);
    pair.disconnect();
    restart(&mut pair.one);
    pair.one.disk().rot(&pair.one.path(&segment(0)), |bytes| bytes[65] ^= 1);
    row(&mut pair.one, &fetch(0));
    for expected in [56, 0] {
        let retry = send(&mut pair.one, 0, 1, of(7), &["v"]);
        assert_eq!(code(&mut pair.one, retry), Some(expected));
        pair.pass(3_000);
    }
}
