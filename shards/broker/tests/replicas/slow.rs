//! Which brokers `corelog.failover=fast` takes for slow, and what a probation may cost a partition.

use std::sync::Arc;

use metadata::records::Record;
use metadata::topics::directory;
use protocol::BrokerId;
use protocol::client::fetch::{FetchRequest, ReplicaState};
use sim::assemble::Shape;
use sim::rig::Rig;
use sim::rig::records::partition;

use crate::script::{Pair, broker_of, code, fetch, isr, produce, proposed, row, set, write};

const FAST: (&str, &str) = ("corelog.failover", "fast");

fn leader() -> Rig {
    let mut rig = broker_of(1, Shape::with(&[FAST]), &[1, 2, 3], 2);
    for (follower, index) in [(2, 0), (2, 1), (3, 0), (3, 1)] {
        reach(&mut rig, follower, index, 0);
    }
    rig
}

fn fetch_of(replica_id: i32, offset: i64) -> FetchRequest<'static> {
    let replica_state = ReplicaState { replica_id, replica_epoch: replica_id.into() };
    FetchRequest { replica_state, ..fetch(offset) }
}

fn reach(rig: &mut Rig, follower: i32, index: i32, offset: i64) {
    let mut request = fetch_of(follower, offset);
    request.topics[0].partitions[0].partition = index;
    assert_eq!(row(rig, &request).error_code, 0);
}

/// Writes the record before `end` to each partition. Its follower in `late` takes `ms`, the other no time.
fn replicate(rig: &mut Rig, end: i64, late: [i32; 2], ms: u64) {
    for (index, follower) in (0..).zip(late) {
        produce(rig, index);
        reach(rig, 5 - follower, index, end);
    }
    rig.pass(ms);
    (0..).zip(late).for_each(|(index, follower)| reach(rig, follower, index, end));
}

fn on_probation(rig: &Rig) -> Option<i32> {
    rig.running().identity.shared.slow_broker.broker(rig.now().mono).map(|id| id.0)
}

fn impose(rig: &Rig, id: i32) {
    broker::health::slow_broker::impose(
        &rig.running().identity.shared.slow_broker,
        rig.now().mono,
        BrokerId(id),
    );
}

#[test]
fn saturated_followers_that_serve_partitions_in_another_order_are_not_slow() {
    for (late, expected) in [([2, 3], None), ([3, 3], Some(3))] {
        let mut rig = leader();
        (1..=10).for_each(|end| replicate(&mut rig, end, late, 400));
        assert_eq!(on_probation(&rig), expected);
    }
}

#[test]
fn one_late_write_counts_only_if_the_peer_has_long_been_quick() {
    for (quick_ms, expected) in [(10_000, None), (31_000, Some(3))] {
        let mut rig = leader();
        replicate(&mut rig, 1, [2, 2], 300);
        rig.pass(quick_ms);
        replicate(&mut rig, 2, [3, 3], 1_200);
        assert_eq!(on_probation(&rig), expected);
    }
}

/// Broker 3 is on probation, and out of the ISR of partition 0. Records are written for 15 s, and broker 3
/// fetches each after `delay_ms`, or never. Returns whether it is still on probation.
fn stays_on_probation(records: &[Record], delay_ms: Option<u64>) -> bool {
    let mut rig = leader();
    impose(&rig, 3);
    for record in [isr(&[1, 2])].iter().chain(records) {
        rig.apply(std::slice::from_ref(record));
    }
    reach(&mut rig, 3, 0, 0);
    for end in 1..=30 {
        write(&mut rig, "a");
        reach(&mut rig, 2, 0, end);
        rig.pass(delay_ms.unwrap_or(500));
        if delay_ms.is_some() {
            reach(&mut rig, 3, 0, end);
        }
    }
    on_probation(&rig).is_some()
}

#[test]
fn probation_ends_although_the_follower_has_stopped_fetching_one_partition() {
    assert!(stays_on_probation(&[], Some(500)), "it is still slow");
    assert!(!stays_on_probation(&[], None));
}

#[test]
fn probation_ends_although_a_replica_is_throttled_or_offline() {
    let mut offline = partition(1, 0, &[1, 2, 3], &[1, 2], 1);
    if let Record::Partition { partition, .. } = &mut offline {
        Arc::make_mut(partition).directories[2] = directory::LOST;
    }
    for record in [
        set("leader.replication.throttled.replicas", "0:1"),
        set("follower.replication.throttled.replicas", "0:3"),
        offline,
    ] {
        assert!(!stays_on_probation(std::slice::from_ref(&record), Some(500)), "{record:?}");
    }
}

#[test]
fn a_slow_leader_keeps_serving_and_keeps_its_isr_while_a_follower_lags() {
    let mut rig = leader();
    impose(&rig, 1);
    for end in 1..=3 {
        write(&mut rig, "a");
        reach(&mut rig, 2, 0, end);
        rig.pass(1_100);
        assert!(proposed(&mut rig).is_none());
    }
}

#[test]
fn of_two_brokers_that_find_themselves_slow_only_one_hands_over() {
    for (other, expected) in [(1, 1), (3, 2)] {
        let mut rig = broker_of(2, Shape::with(&[FAST]), &[1, 2, 3], 1);
        impose(&rig, 2);
        rig.send(18, &FetchRequest { max_wait_ms: 43, ..fetch_of(other, 0) });
        assert_eq!(on_probation(&rig), Some(expected));
    }
}

#[test]
fn a_follower_with_a_short_fetch_wait_still_reports_its_probation() {
    let mut pair = Pair::new(&[FAST, ("replica.fetch.wait.max.ms", "10")]);
    pair.pass(100);
    assert_eq!(on_probation(&pair.one), None);
    impose(&pair.two, 2);
    pair.pass(100);
    assert_eq!(on_probation(&pair.one), Some(2));
}

#[test]
fn acks_all_does_not_wait_for_the_backlog_of_a_thawed_follower() {
    let mut rig = broker_of(1, Shape::with(&[]), &[1, 2], 1);
    reach(&mut rig, 2, 0, 0);
    rig.apply(&[isr(&[1])]);
    write(&mut rig, "a b c");
    reach(&mut rig, 2, 0, 1);
    let sent = produce(&mut rig, 0);
    assert_eq!(code(&mut rig, sent), Some(0));
}
