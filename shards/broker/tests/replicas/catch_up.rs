//! A replica that catches up delays no `acks=all` produce.

use std::sync::Arc;

use broker::node::disk_budget::DeviceLoad;
use metadata::records::Record;
use protocol::BrokerEpoch;
use protocol::client::fetch::{FetchRequest, ReplicaState};
use sim::assemble::Shape;
use sim::rig::Rig;
use sim::rig::records::broker;

use crate::script::{Pair, broker_of, code, fenced, fetch, isr, log, produce, proposed, row, set, write};

/// Partition 1 is in sync. Partition 0 is not, and the response to its fetch from offset 2 is delayed.
fn catching_up() -> Pair {
    let shape = || Shape::with(&[("replica.fetch.max.bytes", "70"), ("replica.fetch.wait.max.ms", "10000")]);
    let mut pair = Pair::of([shape(), shape()], 2);
    pair.apply(&[isr(&[1])]);
    write(&mut pair.one, "a b c d e");
    pair.delays = |request| {
        request
            .topics
            .iter()
            .flat_map(|it| &it.partitions)
            .any(|it| (it.partition, it.fetch_offset) == (0, 2))
    };
    pair.pass(2_000);
    assert_eq!(log(&pair.two).len(), 140);
    pair
}

#[test]
fn a_slow_catch_up_fetch_does_not_delay_in_sync_partitions() {
    let mut pair = catching_up();
    let sent = produce(&mut pair.one, 1);
    pair.pass(0);
    assert_eq!(code(&mut pair.one, sent), Some(0));
}

#[test]
fn a_replica_that_has_caught_up_does_not_wait_for_an_idle_fetch() {
    let mut pair = catching_up();
    pair.delays = |_| false;
    pair.pass(30);
    assert_eq!(proposed(&mut pair.one).expect("it has caught up").1, "1@1 2@2");
    let sent = produce(&mut pair.one, 0);
    pair.pass(0);
    assert_eq!(code(&mut pair.one, sent), Some(0));
    pair.agree_on("0@5 1@5 2@5 3@5 4@5 5@5");
    pair.named.clear();
    pair.pass(2_000);
    assert_eq!(pair.named, [0; 0], "idle fetches wait for their whole timeout again");
}

fn make_busy(rig: &Rig) {
    rig.running().identity.dirs[0].budget.on_appended(rig.now().mono);
}

/// Each step of background work on the broker's disk waits for a second.
pub fn congest(rig: &Rig) {
    make_busy(rig);
    rig.running().identity.dirs[0].budget.set_load(DeviceLoad { wait_ms: 1_000, ..DeviceLoad::default() });
}

pub fn decongest(rig: &Rig) {
    rig.running().identity.dirs[0].budget.set_load(DeviceLoad::default());
}

/// Five batches to catch up on, one in each response. Other work has used up the budget of one broker's disk.
fn congested(side: fn(&Pair) -> &Rig, min_isr: &str) -> Pair {
    let mut pair = Pair::new(&[("replica.fetch.max.bytes", "70")]);
    pair.apply(&[isr(&[1])]);
    write(&mut pair.one, "a b c d e");
    // The leader then takes its records for cold.
    pair.one.restart();
    pair.one.join();
    pair.apply(&[set("min.insync.replicas", min_isr)]);
    congest(side(&pair));
    pair.pass(500);
    pair
}

#[test]
fn catch_up_waits_for_the_disk_budgets_of_the_leader_and_the_follower() {
    for side in [(|pair| &pair.one) as fn(&Pair) -> &Rig, |pair| &pair.two] {
        let mut pair = congested(side, "1");
        assert_eq!(log(&pair.two).len(), 140);
        decongest(side(&pair));
        pair.agree_on("0@5 1@5 2@5 3@5 4@5");
    }
}

#[test]
fn catch_up_on_recent_records_waits_for_the_leaders_disk_only_if_they_were_evicted() {
    for is_cached in [false, true] {
        let mut pair = Pair::new(&[("replica.fetch.max.bytes", "70"), ("corelog.tail.bytes", "0")]);
        pair.apply(&[isr(&[1])]);
        write(&mut pair.one, "a b c d e");
        pair.one.hold().evictions = is_cached;
        congest(&pair.one);
        pair.pass(500);
        assert_eq!(log(&pair.two).len(), if is_cached { 350 } else { 140 });
        decongest(&pair.one);
        pair.agree_on("0@5 1@5 2@5 3@5 4@5");
    }
}

#[test]
fn catch_up_below_min_isr_waits_for_no_disk_budget() {
    for side in [(|pair| &pair.one) as fn(&Pair) -> &Rig, |pair| &pair.two] {
        assert_eq!(log(&congested(side, "2").two).len(), 350);
    }
}

#[test]
fn cold_reads_for_a_follower_may_wait_at_the_gate_only_if_no_acknowledgement_needs_them() {
    for (min_isr, is_bulk) in [("1", true), ("2", false)] {
        let mut pair = congested(|pair| &pair.two, min_isr);
        let seen = pair.one.seen();
        assert!(!seen.reads.is_empty());
        assert_eq!(seen.bulk_reads_count > 0, is_bulk, "min.insync.replicas={min_isr}");
    }
}

#[test]
fn a_replica_that_its_partition_needs_for_min_isr_is_not_paced() {
    let mut pair = Pair::new(&[("replica.fetch.max.bytes", "70")]);
    pair.apply(&[isr(&[1])]);
    write(&mut pair.one, "a b c d e");
    pair.apply(&[set("min.insync.replicas", "2")]);
    make_busy(&pair.two);
    pair.delays = |request| request.max_bytes < 1 << 20;
    pair.agree_on("0@5 1@5 2@5 3@5 4@5");
}

/// The leader's high watermark waits for a follower that has caught up lately, also outside the ISR.
#[test]
fn a_replica_that_falls_behind_while_it_joins_the_isr_is_not_paced() {
    let mut pair = Pair::new(&[("replica.fetch.max.bytes", "70")]);
    pair.apply(&[isr(&[1])]);
    write(&mut pair.one, "a");
    pair.delays = |request| request.topics.iter().flat_map(|it| &it.partitions).any(|it| it.fetch_offset > 0);
    pair.one.apply(&[fenced(2, true)]);
    pair.pass(100);
    write(&mut pair.one, "b c d e");
    pair.one.apply(&[fenced(2, false)]);
    make_busy(&pair.two);
    pair.delays = |request| request.max_bytes < 1 << 20;
    pair.pass(20);
    let sent = produce(&mut pair.one, 0);
    pair.pass(100);
    assert_eq!((code(&mut pair.one, sent), log(&pair.two).len()), (Some(0), log(&pair.one).len()));
}

#[test]
fn catch_up_survives_a_lost_connection_and_a_new_leader_epoch() {
    for is_elected in [false, true] {
        let mut pair = catching_up();
        if is_elected {
            pair.elect(1, 6)
        } else {
            pair.disconnect()
        }
        pair.delays = |_| false;
        pair.agree_on("0@5 1@5 2@5 3@5 4@5");
    }
}

#[test]
fn acks_all_does_not_wait_for_the_backlog_of_a_restarted_follower() {
    let fetch_in = |replica_epoch| FetchRequest {
        replica_state: ReplicaState { replica_id: 2, replica_epoch },
        ..fetch(0)
    };
    let mut rig = broker_of(1, Shape::with(&[]), &[1, 2], 1);
    row(&mut rig, &fetch_in(2));
    rig.apply(&[isr(&[1])]);
    write(&mut rig, "a b c");
    let Record::RegisterBroker(mut restarted) = broker(2, false) else { panic!("another record") };
    Arc::make_mut(&mut restarted).epoch = BrokerEpoch(9);
    rig.apply(&[Record::RegisterBroker(restarted)]);
    assert_eq!(row(&mut rig, &fetch_in(9)).error_code, 0);
    let sent = produce(&mut rig, 0);
    assert_eq!(code(&mut rig, sent), Some(0));
}
