//! Each protocol holds in every execution. Where the order of two steps matters, the test also swaps them
//! and expects a violation, which shows that the model reaches the race.

mod model;
mod wake_ups;

use std::sync::Arc;
use std::sync::atomic::Ordering::{Acquire, Release};

use loom::sync::atomic::AtomicBool;
use protocol::{BrokerId, LeaderEpoch, Mono, Offset, PartitionIndex, Uuid};
use races::idle::{EndState, IdleSnapshot, StaleCounts};
use races::ids::{CoreId, PartitionKey};
use races::seqlock::SeqLock;
use races::share_session::{Holder, ShardStatus, SharedSession};
use races::slow_broker::{PROBATION_FETCH_WAIT_MS, SlowBroker};

use model::{Step, always, assert_guards, race};

/// The capacity of a shard's list of stale partitions.
const LISTED_COUNT: i32 = 30;
/// The first partition index of the notifications that are in flight before a race.
const EARLIER: i32 = 100;
const SHARD: CoreId = CoreId(0);
const NOW: Mono = Mono(1_000_000_000);

fn key(index: i32) -> PartitionKey {
    PartitionKey { topic: Uuid::ZERO, partition: PartitionIndex(index) }
}

fn snapshot(index: i32) -> IdleSnapshot {
    let leader_epoch = LeaderEpoch(0);
    let at = Offset::ZERO;
    IdleSnapshot::new(key(index), EndState { leader_epoch, is_leader: true, log_start: at, lso: at, hw: at })
}

/// Notifications for `count` partitions from `EARLIER` on.
fn with_in_flight(count: i32) -> StaleCounts {
    let counts = StaleCounts::new(1);
    (EARLIER..EARLIER + count).for_each(|index| counts.on_sent(SHARD, key(index)));
    counts
}

/// Handles the notifications of these partitions. Returns whether nothing is left.
fn returns_to_zero(counts: &StaleCounts, indexes: impl Iterator<Item = i32>) -> bool {
    indexes.for_each(|index| counts.on_handled(SHARD, key(index)));
    !counts.has_in_flight(SHARD) && counts.partition_indexes(SHARD).is_some_and(|mut it| it.next().is_none())
}

/// Whether a fetch on the notified shard checks this partition: it is listed, or the session is scanned.
fn is_checked(counts: &StaleCounts, index: i32) -> bool {
    counts.has_in_flight(SHARD)
        && counts.partition_indexes(SHARD).is_none_or(|mut listed| listed.any(|it| it == index))
}

#[test]
fn a_shard_that_sees_a_notification_in_flight_finds_the_snapshot_stale() {
    let holds = |invalidate: fn(&IdleSnapshot, &StaleCounts)| {
        always(move || {
            let (_, holds) = race(
                &Arc::new((snapshot(7), StaleCounts::new(1))),
                move |(snapshot, counts)| invalidate(snapshot, counts),
                |(snapshot, counts)| !counts.has_in_flight(SHARD) || snapshot.is_stale(),
            );
            holds
        })
    };
    assert!(holds(|snapshot, counts| snapshot.invalidate(counts, &[SHARD])));
    assert!(!holds(|snapshot, counts| {
        counts.on_sent(SHARD, snapshot.key);
        snapshot.mark_stale();
    }));
}

/// A client that has seen the owner's Produce response fetches from the notified shard. That shard meanwhile
/// handles an earlier notification, in a list that is nearly empty or full.
#[test]
fn a_stale_partition_is_listed_or_scanned_for_before_its_produce_response() {
    let holds = |earlier_count: i32, is_swapped: bool| {
        always(move || {
            let counts = with_in_flight(earlier_count);
            let (_, is_found) = race(
                &Arc::new((snapshot(7), counts.clone(), AtomicBool::new(false))),
                move |(snapshot, counts, has_responded)| {
                    has_responded.store(is_swapped, Release);
                    snapshot.invalidate(counts, &[SHARD]);
                    has_responded.store(true, Release);
                },
                |(snapshot, counts, has_responded)| {
                    counts.on_handled(SHARD, key(EARLIER));
                    !has_responded.load(Acquire) || (is_checked(counts, 7) && snapshot.is_stale())
                },
            );
            is_found && returns_to_zero(&counts, (EARLIER + 1..EARLIER + earlier_count).chain([7]))
        })
    };
    assert_eq!([holds(1, false), holds(LISTED_COUNT, false), holds(1, true)], [true, true, false]);
}

/// Two topics may have the same partition index.
#[test]
fn stale_partitions_that_race_for_the_last_entry_of_the_list_are_both_found() {
    for other in [7, 8] {
        assert!(always(move || {
            let counts = Arc::new(with_in_flight(LISTED_COUNT - 1));
            let invalidate = |index| move |counts: &StaleCounts| snapshot(index).invalidate(counts, &[SHARD]);
            race(&counts, invalidate(7), invalidate(other));
            let has_overflowed = counts.partition_indexes(SHARD).is_none();
            counts.on_handled(SHARD, key(other));
            has_overflowed
                && is_checked(&counts, 7)
                && returns_to_zero(&counts, (EARLIER..EARLIER + LISTED_COUNT - 1).chain([7]))
        }));
    }
}

#[test]
fn a_waiting_share_fetch_sees_new_records_or_is_woken() {
    let holds = |wait: fn(&ShardStatus) -> Mono, wake: fn(&ShardStatus) -> Option<CoreId>| {
        always(move || {
            let status = Arc::new(ShardStatus::default());
            status.set_idle_until(Mono::NEVER);
            let (idle_until, woken) = race(&status, wait, wake);
            idle_until == Mono(0) || woken == Some(SHARD)
        })
    };
    let wait = |status: &ShardStatus| status.wait(SHARD);
    let wake = |status: &ShardStatus| {
        status.set_idle_until(Mono(0));
        status.take_waiter()
    };
    let wait_swapped = |status: &ShardStatus| (status.idle_until(), status.wait(SHARD)).0;
    let wake_swapped = |status: &ShardStatus| (status.take_waiter(), status.set_idle_until(Mono(0))).0;
    assert_eq!(
        [holds(wait, wake), holds(wait_swapped, wake), holds(wait, wake_swapped)],
        [true, false, false]
    );
}

#[test]
fn one_request_wins_a_share_session_epoch() {
    let others: [fn(&SharedSession) -> bool; 2] =
        [|session| session.advance(1), |session| session.retire_at(1)];
    for other in others {
        assert!(always(move || {
            let session = Arc::new(SharedSession {
                group: "g".into(),
                member: "m".into(),
                holder: Holder(1),
                generation: 1,
                partitions: Arc::default(),
                epoch: 1.into(),
                fetch_count: Default::default(),
                requests_count: Arc::default(),
                used_at: Default::default(),
                has_waiter: Default::default(),
                shards: Box::default(),
            });
            let (has_won, has_other_won) = race(&session, |session| session.advance(1), other);
            has_won != has_other_won
        }));
    }
}

#[test]
fn of_two_slow_brokers_one_gets_the_probation() {
    assert!(always(|| {
        let slot = Arc::new(SlowBroker::default());
        let claim = |id| move |slot: &SlowBroker| slot.claim(NOW, BrokerId(id), 10_000).is_some();
        let (has_one, has_two) = race(&slot, claim(1), claim(2));
        has_one != has_two && slot.broker(NOW) == Some(BrokerId(if has_one { 1 } else { 2 }))
    }));
}

/// Broker 3 gives up its own probation for a follower with a lower id, on two shards at once.
#[test]
fn of_two_followers_that_report_their_probation_one_gets_it() {
    assert!(always(|| {
        let slot = Arc::new(SlowBroker::default());
        slot.claim(NOW, BrokerId(3), 10_000);
        let report = |id| {
            move |slot: &SlowBroker| {
                slot.on_fetch(NOW, BrokerId(3), BrokerId(id), PROBATION_FETCH_WAIT_MS);
                slot.broker(NOW) == Some(BrokerId(id))
            }
        };
        let (has_one, has_two) = race(&slot, report(1), report(2));
        has_one != has_two
    }));
}

/// A core overwrites an entry of its ring of stalls while another core reads it.
#[test]
fn a_seqlock_returns_the_words_of_one_write_and_needs_both_fences() {
    let fences = ["write", "read"].map(|name| Step("shards/broker/src/timing/seqlock.rs", name, "fence("));
    assert_guards(&fences, None, || {
        let lock = Arc::new(SeqLock::new([1, 2]));
        let (read, ()) = race(&lock, SeqLock::read, |lock| lock.write([3, 4]));
        matches!(read, None | Some([1, 2] | [3, 4])) && lock.read() == Some([3, 4])
    });
}
