//! Checks the history of a share group against Kafka's guarantees (KIP-932).
//!
//! As in the crate's other history, a request is recorded before it is sent and a response after it has
//! arrived. A member has one ShareFetch in flight at most, and acknowledges a record only in the share
//! session that acquired it. Times are of one clock, which runs no slower than the brokers'.
//!
//! Not a violation, by Kafka's rules:
//! - acquisitions are not stored, so a new leader delivers held records again, with the same delivery count;
//! - a replaced leader can deliver a finished record, but cannot finish or release it;
//! - an acknowledgement without a response, or with an error other than `INVALID_RECORD_STATE`, may have
//!   taken effect;
//! - acknowledging a record below the start offset succeeds for any member;
//! - a dead letter may be written twice, or not at all.

use std::collections::BTreeMap;
use std::ops::Range;

/// A record by partition and offset.
pub type Record = (u32, i64);

/// The configs of the group.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    pub delivery_count_max: i16,
    pub lock_ms: i64,
}

/// The acknowledgements that end a lock. A renewal is not recorded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Acknowledgement {
    Accept,
    Release,
    Reject,
}

/// One thing a client did or saw.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// A Produce succeeded, at or after the group's start offset.
    Written { record: Record },
    /// A ShareFetch is about to be sent.
    Fetch { member: u32, at_ms: i64 },
    /// The response to a ShareFetch was lost while its broker may have lived on. It may have counted a
    /// delivery of any record.
    FetchLost,
    /// Like `FetchLost`, but the ShareFetch can have acquired only these offsets.
    MaybeAcquired { partition: u32, offsets: Range<i64> },
    /// The member's last ShareFetch returned a record. `leader_epoch` is that of the metadata by which it was
    /// routed, and negative if unknown.
    Acquired { member: u32, record: Record, delivery_count: i16, leader_epoch: i32, at_ms: i64 },
    /// An acknowledgement is about to be sent.
    Acknowledge { member: u32, record: Record, kind: Acknowledgement },
    /// The acknowledgement succeeded.
    Acknowledged { member: u32, record: Record, at_ms: i64 },
    /// The acknowledgement failed with `INVALID_RECORD_STATE`.
    NotHeld { member: u32, record: Record },
    /// The record was written to the dead-letter topic.
    DeadLettered { record: Record },
    /// The group's lag in the partition is zero, and no more is written or delivered.
    Drained { partition: u32 },
}

/// A broken guarantee.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Violation {
    /// The share group's start offset has moved past a record that was not accepted or rejected, and had not
    /// reached the delivery count limit.
    Lost { record: Record },
    /// One leader delivered a record to a member while another member's acquisition lock and share session
    /// were still valid.
    HeldTwice { record: Record, members: [u32; 2] },
    /// A record was delivered after it had been accepted or rejected with success.
    DeliveredAgain { record: Record, member: u32 },
    /// A delivery count is below 1 or above the limit.
    DeliveryCount { record: Record, delivery_count: i16 },
    /// A record was redelivered after a successful release without an increase of its delivery count.
    DeliveryUncounted { record: Record, delivery_count: i16 },
    /// A record is in the dead-letter topic although it was not rejected and did not reach the delivery count
    /// limit.
    WronglyDeadLettered { record: Record },
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Outcome {
    Unknown,
    Succeeded { index: usize, at_ms: i64 },
    NotHeld,
}

/// One acquisition. Each `index` is a position in the history.
struct Delivery {
    member: u32,
    count: i16,
    leader_epoch: i32,
    fetch_index: usize,
    index: usize,
    at_ms: i64,
    /// The earliest time at which the acquisition lock can expire, counted from when the ShareFetch was sent.
    locked_until_ms: i64,
    acknowledgement: Option<(usize, Acknowledgement)>,
    outcome: Outcome,
}

#[derive(Default)]
struct RecordHistory {
    is_written: bool,
    is_dead_lettered: bool,
    deliveries: Vec<Delivery>,
}

/// All violations in a history.
#[must_use]
pub fn check(limits: Limits, events: &[Event]) -> Vec<Violation> {
    let lost_fetches = events.iter().filter(|event| **event == Event::FetchLost).count();
    let maybe_acquired = Vec::from_iter(events.iter().filter_map(|event| match event {
        Event::MaybeAcquired { partition, offsets } => Some((*partition, offsets)),
        _ => None,
    }));
    let drained: Vec<&Event> = events.iter().filter(|event| matches!(event, Event::Drained { .. })).collect();
    let mut found = Vec::new();
    for (record, history) in by_record(limits, events) {
        let deliveries = &history.deliveries;
        for delivery in deliveries {
            let member = delivery.member;
            let delivery_count = delivery.count;
            if !(1..=limits.delivery_count_max).contains(&delivery_count) {
                found.push(Violation::DeliveryCount { record, delivery_count });
            }
            if let Some(first) = deliveries.iter().find(|first| first.overlaps(delivery)) {
                found.push(Violation::HeldTwice { record, members: [first.member, member] });
            }
            if deliveries.iter().any(|first| first.may_have_finished() && first.ended_before(delivery)) {
                found.push(Violation::DeliveredAgain { record, member });
            } else if deliveries
                .iter()
                .any(|first| first.count >= delivery_count && first.ended_before(delivery))
            {
                found.push(Violation::DeliveryUncounted { record, delivery_count });
            }
        }
        let count_max = deliveries.iter().map(|delivery| delivery.count).max().unwrap_or(0);
        let unseen = maybe_acquired.iter().filter(|it| it.0 == record.0 && it.1.contains(&record.1)).count();
        let is_exhausted =
            i64::from(count_max) + (lost_fetches + unseen) as i64 >= i64::from(limits.delivery_count_max);
        let is_finished = is_exhausted || deliveries.iter().any(Delivery::may_have_finished);
        if history.is_written && !is_finished && drained.contains(&&Event::Drained { partition: record.0 }) {
            found.push(Violation::Lost { record });
        }
        let is_rejected = deliveries.iter().any(|delivery| delivery.may_have(Acknowledgement::Reject));
        if history.is_dead_lettered && !is_rejected && !is_exhausted {
            found.push(Violation::WronglyDeadLettered { record });
        }
    }
    found
}

fn by_record(limits: Limits, events: &[Event]) -> BTreeMap<Record, RecordHistory> {
    let mut records: BTreeMap<Record, RecordHistory> = BTreeMap::new();
    let mut fetches = BTreeMap::new();
    for (index, event) in events.iter().enumerate() {
        match *event {
            Event::Written { record } => records.entry(record).or_default().is_written = true,
            Event::DeadLettered { record } => records.entry(record).or_default().is_dead_lettered = true,
            Event::Fetch { member, at_ms } => drop(fetches.insert(member, (index, at_ms))),
            Event::Acquired { member, record, delivery_count, leader_epoch, at_ms } => {
                let &(fetch_index, sent_ms) = fetches.get(&member).expect("a Fetch precedes its records");
                records.entry(record).or_default().deliveries.push(Delivery {
                    member,
                    count: delivery_count,
                    leader_epoch,
                    fetch_index,
                    index,
                    at_ms,
                    locked_until_ms: sent_ms + limits.lock_ms,
                    acknowledgement: None,
                    outcome: Outcome::Unknown,
                });
            }
            Event::Acknowledge { member, record, kind } => {
                last_delivery(&mut records, record, member).acknowledgement = Some((index, kind));
            }
            Event::Acknowledged { member, record, at_ms } => {
                last_delivery(&mut records, record, member).outcome = Outcome::Succeeded { index, at_ms };
            }
            Event::NotHeld { member, record } => {
                last_delivery(&mut records, record, member).outcome = Outcome::NotHeld;
            }
            Event::FetchLost | Event::MaybeAcquired { .. } | Event::Drained { .. } => {}
        }
    }
    records
}

fn last_delivery(
    records: &mut BTreeMap<Record, RecordHistory>,
    record: Record,
    member: u32,
) -> &mut Delivery {
    let deliveries = &mut records.entry(record).or_default().deliveries;
    deliveries
        .iter_mut()
        .rfind(|delivery| delivery.member == member)
        .expect("a member acknowledges what it acquired")
}

impl Delivery {
    fn may_have(&self, kind: Acknowledgement) -> bool {
        self.outcome != Outcome::NotHeld && self.acknowledgement.is_some_and(|(_, sent)| sent == kind)
    }

    fn may_have_finished(&self) -> bool {
        self.may_have(Acknowledgement::Accept) || self.may_have(Acknowledgement::Reject)
    }

    /// Whether both deliveries held their acquisition locks when `later` arrived. A delivery's share session
    /// is known to have been open then if a later acknowledgement in it got a response.
    fn overlaps(&self, later: &Self) -> bool {
        let is_in_force = |delivery: &Self| {
            later.at_ms < delivery.locked_until_ms
                && delivery.outcome != Outcome::Unknown
                && delivery.acknowledgement.is_some_and(|(index, _)| index > later.index)
        };
        self.index < later.index
            && self.leader_epoch == later.leader_epoch
            && is_in_force(self)
            && is_in_force(later)
    }

    /// Whether this delivery's acknowledgement succeeded before the leader acquired the record for `other`.
    fn ended_before(&self, other: &Self) -> bool {
        let Outcome::Succeeded { index, at_ms } = self.outcome else { return false };
        // An acquisition is not written, so a replaced leader is fenced only at the acknowledgement.
        let is_replaced = (0..self.leader_epoch).contains(&other.leader_epoch);
        if is_replaced && !matches!(other.outcome, Outcome::Succeeded { .. }) {
            return false;
        }
        // The other ShareFetch may have been waiting at the broker already. Within one leader epoch and
        // before this lock expires, a higher delivery count proves that it acquired the record after the
        // acknowledgement.
        let is_next = at_ms < self.locked_until_ms
            && self.leader_epoch == other.leader_epoch
            && self.count < other.count
            && other.index > index;
        index < other.fetch_index || is_next
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RECORD: Record = (0, 7);

    /// The violations of one record under a limit of 3 and locks of 100 ms. A step is `MEMBER VERB [NUMBER]`.
    fn violations(script: &str) -> Vec<Violation> {
        let record = RECORD;
        let mut at_ms = 0;
        let mut leader_epoch = 0;
        let mut events = vec![Event::Written { record }];
        for step in script.split(", ") {
            let words: Vec<&str> = step.split(' ').collect();
            let member = words[0].parse().unwrap_or(0);
            let acknowledge = |kind| Event::Acknowledge { member, record, kind };
            match words[..] {
                ["later"] => at_ms += 100,
                ["election"] => leader_epoch += 1,
                ["old", "leader"] => leader_epoch -= 1,
                ["unknown", "epoch"] => leader_epoch = -1,
                ["lost"] => events.push(Event::FetchLost),
                ["letter"] => events.push(Event::DeadLettered { record }),
                ["drained"] => events.push(Event::Drained { partition: 0 }),
                [_, "fetches"] => events.push(Event::Fetch { member, at_ms }),
                [_, verb @ ("gets" | "takes"), count] => {
                    events.extend((verb == "takes").then_some(Event::Fetch { member, at_ms }));
                    let delivery_count = count.parse().unwrap();
                    events.push(Event::Acquired { member, record, delivery_count, leader_epoch, at_ms });
                }
                [_, "accepts"] => events.push(acknowledge(Acknowledgement::Accept)),
                [_, "releases"] => events.push(acknowledge(Acknowledgement::Release)),
                [_, "rejects"] => events.push(acknowledge(Acknowledgement::Reject)),
                [_, "ok"] => events.push(Event::Acknowledged { member, record, at_ms }),
                [_, "fails"] => events.push(Event::NotHeld { member, record }),
                _ => panic!("{step}"),
            }
        }
        check(Limits { delivery_count_max: 3, lock_ms: 100 }, &events)
    }

    #[test]
    fn share_group_histories_that_kafka_allows_have_no_violation() {
        for script in [
            "1 takes 1, 1 accepts, 1 ok, drained",
            "1 takes 1, 1 accepts, drained",
            "1 takes 1, 1 accepts, election, 2 takes 1, 2 rejects, 2 ok, letter, letter, drained",
            "1 takes 1, 1 releases, 2 takes 2, 1 ok, 2 releases, 2 ok, 1 takes 3, letter, drained",
            "1 takes 1, later, 2 takes 2, 1 accepts, 1 fails, 2 accepts, 2 ok, drained",
            "1 takes 1, election, 2 takes 1, 1 accepts, 1 fails, 2 accepts, 2 ok, drained",
            "1 takes 1, 2 takes 2, 1 accepts, 2 accepts, 2 ok, drained",
            "1 fetches, later, 2 takes 2, 2 accepts, 2 ok, 1 gets 1, 1 accepts, 1 ok, drained",
            "1 takes 1, lost, lost, drained",
            "election, 1 takes 1, 1 releases, 1 ok, old leader, 2 takes 1, 2 releases",
            "election, 1 takes 1, 1 accepts, 1 ok, old leader, 2 takes 1, 2 accepts, drained",
        ] {
            assert_eq!(violations(script), [], "{script}");
        }
    }

    #[test]
    fn the_checker_detects_each_share_group_delivery_violation() {
        let record = RECORD;
        let again = Violation::DeliveredAgain { record, member: 2 };
        for (script, violation) in [
            ("drained", Violation::Lost { record }),
            ("1 takes 1, later, 1 accepts, 1 fails, drained", Violation::Lost { record }),
            ("1 takes 2, 1 releases, 1 ok, drained", Violation::Lost { record }),
            (
                "1 takes 1, 2 takes 2, 1 accepts, 1 fails, 2 accepts, 2 ok",
                Violation::HeldTwice { record, members: [1, 2] },
            ),
            ("1 takes 1, 1 accepts, 1 ok, election, 2 takes 1", again.clone()),
            ("election, 1 takes 1, 1 accepts, 1 ok, old leader, 2 takes 1, 2 accepts, 2 ok", again.clone()),
            ("1 takes 1, 1 accepts, 1 ok, unknown epoch, 2 takes 1", again.clone()),
            (
                "election, 1 takes 1, 1 releases, 1 ok, old leader, 2 takes 1, 2 releases, 2 ok",
                Violation::DeliveryUncounted { record, delivery_count: 1 },
            ),
            ("1 takes 1, 2 fetches, 1 rejects, 1 ok, 2 gets 2", again),
            ("1 takes 4", Violation::DeliveryCount { record, delivery_count: 4 }),
            (
                "1 takes 1, 1 releases, 1 ok, election, 2 takes 1",
                Violation::DeliveryUncounted { record, delivery_count: 1 },
            ),
            ("1 takes 1, 1 accepts, 1 ok, letter", Violation::WronglyDeadLettered { record }),
        ] {
            assert_eq!(violations(script), [violation], "{script}");
        }
    }
}
