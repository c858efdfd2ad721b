//! Judges the mechanisms that Kafka lacks, by the histories of clusters that met the same faults with those
//! mechanisms on and off.
//!
//! - No acknowledged record is lost, and [`check`] finds nothing else either.
//! - A producer that is not idempotent may have a record duplicated or reordered, but only one that was
//!   pending while its partition's leader changed. Kafka does the same.
//! - No client waits longer than with the mechanisms off, or than the documented failover time.
//!
//! The clients must be patient: a request that a client times out and retries is duplicated on Kafka too.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use crate::{Decision, Event, Value, Violation, check};

/// The allowance for a client's retry backoffs and metadata refreshes, which the documented times exclude.
const BACKOFF_MS: u64 = 3_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    Off,
    On,
    Fast,
}

/// Whose wait is measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Waiter {
    /// From sending a record outside a transaction to its acknowledgement.
    Producer,
    /// From sending a record to its delivery to each consumer of its partition, unless it is never committed.
    Consumer,
    /// From the end of this producer's transaction to the end of its next one.
    Transactions(u32),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Wait {
    waiter: Waiter,
    /// It ends at `u64::MAX` if the history ends first.
    during_ms: Range<u64>,
}

#[derive(Debug, PartialEq, Eq)]
pub struct Verdict {
    pub violations: Vec<Violation>,
    /// The records that a change of leader duplicated or reordered.
    pub excused: BTreeSet<Value>,
}

impl Mode {
    /// `Off` comes first, since it sets the limits of the others.
    pub const ALL: [Self; 3] = [Self::Off, Self::On, Self::Fast];

    /// The entries of `server.properties`.
    pub fn settings(self) -> &'static [(&'static str, &'static str)] {
        match self {
            Self::Off => &[("corelog.watchdog", "false"), ("corelog.scrub.bytes.per.second", "0")],
            Self::On => &[],
            Self::Fast => &[("corelog.failover", "fast")],
        }
    }

    /// The longest that a client may wait. `off_ms` is its wait with the mechanisms off, or `None` for a
    /// fault whose handling no setting turns off.
    pub fn wait_ms_max(self, off_ms: Option<u64>) -> u64 {
        // The longest times in docs/failures/sick-nodes.md and docs/failures/failover.md.
        let failover_ms = if self == Self::Fast { 3_000 } else { 12_000 };
        off_ms.unwrap_or(0).max(failover_ms) + BACKOFF_MS
    }
}

/// Checks a history in which `producer` is not idempotent. `leader_epoch` returns the epoch in which the
/// record at a partition and offset was stored.
pub fn judge(events: &[Event], producer: u32, leader_epoch: impl Fn(u32, i64) -> i32) -> Verdict {
    // Each record's partition, and the events between which it was pending.
    let mut pending: BTreeMap<Value, (u32, Range<usize>)> = BTreeMap::new();
    let mut logs: BTreeMap<u32, Vec<(i64, Value)>> = BTreeMap::new();
    for (index, event) in events.iter().enumerate() {
        match event {
            Event::Write { value, partition, producer: writer, .. } if *writer == producer => {
                pending.insert(*value, (*partition, index..events.len()));
            }
            Event::Written { value, .. } => {
                pending.entry(*value).and_modify(|(_, during)| during.end = index);
            }
            Event::Drained { partition, records } => {
                let own = records.iter().filter(|(_, value)| pending.contains_key(value));
                logs.entry(*partition).or_default().extend(own);
            }
            _ => {}
        }
    }
    // Between two neighbours of different epochs, the leader changed after the first was sent and before the
    // second was acknowledged.
    let mut changes = Vec::new();
    for (&partition, log) in &logs {
        for pair in log.windows(2) {
            if leader_epoch(partition, pair[0].0) != leader_epoch(partition, pair[1].0) {
                changes.push((partition, pending[&pair[0].1].1.start..pending[&pair[1].1].1.end));
            }
        }
    }
    let meets_a_change = |value: &Value| {
        pending.get(value).is_some_and(|(partition, during)| {
            changes.iter().any(|(of, change)| of == partition && overlaps(during, change))
        })
    };
    let mut verdict = Verdict { violations: Vec::new(), excused: BTreeSet::new() };
    for violation in check(events) {
        match violation {
            Violation::Duplicate { value, .. } | Violation::Reordered { first: value, .. }
                if meets_a_change(&value) =>
            {
                verdict.excused.insert(value);
            }
            // Each consumer meets a duplicate again.
            _ if verdict.violations.contains(&violation) => {}
            _ => verdict.violations.push(violation),
        }
    }
    verdict
}

/// All waits in a history whose events occurred at `times_ms`.
pub fn waits(events: &[Event], times_ms: &[u64]) -> Vec<Wait> {
    assert_eq!(events.len(), times_ms.len(), "each event has a time");
    let mut readers: BTreeMap<u32, BTreeSet<u32>> = BTreeMap::new();
    let mut committed = BTreeSet::new();
    for event in events {
        match *event {
            Event::Read { reader, partition, .. } => readers.entry(partition).or_default().insert(reader),
            Event::Ended { transaction, decision: Decision::Commit } => committed.insert(transaction),
            _ => continue,
        };
    }
    // When each open wait began, by its waiter, record and reader.
    let mut open: BTreeMap<(Waiter, Value, u32), u64> = BTreeMap::new();
    let mut producers = BTreeMap::new();
    let mut waits = Vec::new();
    for (event, &now) in events.iter().zip(times_ms) {
        let mut end = |key: (Waiter, Value, u32)| {
            waits.extend(open.remove(&key).map(|began| Wait { waiter: key.0, during_ms: began..now }));
        };
        match *event {
            Event::Written { value, .. } => end((Waiter::Producer, value, 0)),
            Event::Read { reader, ref records, .. } => {
                records.iter().for_each(|(_, value)| end((Waiter::Consumer, *value, reader)));
            }
            Event::Ended { transaction, .. } => {
                if let Some(&key) = producers.get(&transaction) {
                    end(key);
                    open.insert(key, now);
                }
            }
            Event::Write { value, partition, producer, transaction } => {
                if let Some(transaction) = transaction {
                    let key = (Waiter::Transactions(producer), 0, 0);
                    producers.insert(transaction, key);
                    open.entry(key).or_insert(now);
                } else {
                    open.insert((Waiter::Producer, value, 0), now);
                }
                if transaction.is_none_or(|it| committed.contains(&it)) {
                    let readers = readers.get(&partition).into_iter().flatten();
                    open.extend(readers.map(|reader| ((Waiter::Consumer, value, *reader), now)));
                }
            }
            Event::End { .. } | Event::Drained { .. } => {}
        }
    }
    waits.extend(open.into_iter().map(|((waiter, ..), began)| Wait { waiter, during_ms: began..u64::MAX }));
    waits
}

/// Each waiter's longest wait that reaches into a period, counted up to the period's end.
pub fn longest_waits_ms(waits: &[Wait], period_ms: &Range<u64>) -> BTreeMap<Waiter, u64> {
    let mut longest = BTreeMap::new();
    for Wait { waiter, during_ms } in waits.iter().filter(|wait| overlaps(&wait.during_ms, period_ms)) {
        let known = longest.entry(*waiter).or_default();
        *known = (during_ms.end.min(period_ms.end) - during_ms.start).max(*known);
    }
    longest
}

fn overlaps<T: Ord>(one: &Range<T>, other: &Range<T>) -> bool {
    one.start < other.end && other.start < one.end
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Decision::Commit;

    fn write(value: Value) -> Event {
        Event::Write { value, partition: 0, producer: 1, transaction: None }
    }

    fn written(value: Value, offset: i64) -> Event {
        Event::Written { value, offset }
    }

    fn drained(values: &[Value]) -> Event {
        Event::Drained { partition: 0, records: (0..).zip(values.iter().copied()).collect() }
    }

    /// Records 2 and 3 are pending together. Each record is acknowledged at its last offset in `log`.
    fn history(log: &[Value]) -> Vec<Event> {
        let ack = |value| written(value, log.iter().rposition(|it| *it == value).map_or(99, |it| it as i64));
        let alone = |value| [write(value), ack(value)];
        [&alone(1)[..], &[write(2), write(3), ack(3), ack(2)], &alone(4), &alone(5), &[drained(log)]].concat()
    }

    /// The leader changes before the record at `offset`.
    fn judged(log: &[Value], producer: u32, offset: i64) -> Verdict {
        judge(&history(log), producer, |_, at| i32::from(at >= offset))
    }

    #[test]
    fn duplicate_is_excused_only_if_the_leader_changed_while_the_record_was_pending() {
        let log = [1, 2, 2, 3, 4, 5];
        assert_eq!(judged(&log, 1, 2), Verdict { violations: Vec::new(), excused: [2].into() });
        for offset in [5, i64::MAX] {
            assert_eq!(
                judged(&log, 1, offset).violations,
                [Violation::Duplicate { value: 2, offsets: [2, 1] }]
            );
        }
    }

    #[test]
    fn reordering_is_excused_only_if_the_leader_changed_while_the_record_was_pending() {
        let log = [1, 3, 2, 4, 5];
        assert_eq!(judged(&log, 1, 1), Verdict { violations: Vec::new(), excused: [2].into() });
        let reordered = Violation::Reordered { partition: 0, first: 2, later: 3 };
        assert_eq!(judged(&log, 1, 4).violations, [reordered]);
    }

    #[test]
    fn leader_change_excuses_no_loss_and_nothing_of_an_idempotent_producer() {
        assert_eq!(judged(&[1, 3, 4, 5], 1, 1).violations, [Violation::Lost { value: 2, partition: 0 }]);
        assert_eq!(judged(&[1, 2, 2, 3, 4, 5], 7, 2).violations.len(), 1);
    }

    #[test]
    fn leader_change_of_another_partition_excuses_nothing() {
        let other = |value| Event::Write { value, partition: 1, producer: 1, transaction: None };
        let end = [other(9), written(9, 1), Event::Drained { partition: 1, records: vec![(0, 8), (1, 9)] }];
        let events = [&[other(8), written(8, 0)], &history(&[1, 2, 2, 3, 4, 5])[..], &end].concat();
        let verdict = judge(&events, 1, |partition, offset| i32::from(partition == 1 && offset == 1));
        assert_eq!(verdict.violations, [Violation::Duplicate { value: 2, offsets: [2, 1] }]);
    }

    #[test]
    fn consumer_that_stops_reading_waits_until_the_period_ends() {
        let read = |reader, value| Event::Read { reader, partition: 0, records: vec![(value as i64, value)] };
        let events = [write(1), written(1, 1), read(1, 1), read(2, 1), write(2), written(2, 2), read(1, 2)];
        let waits = waits(&events, &[0, 10, 20, 30, 100, 500, 510]);
        let longest = |period| Vec::from_iter(longest_waits_ms(&waits, &period));
        assert_eq!(longest(0..100), [(Waiter::Producer, 10), (Waiter::Consumer, 30)]);
        assert_eq!(longest(100..9_000), [(Waiter::Producer, 400), (Waiter::Consumer, 8_900)]);
    }

    #[test]
    fn transactions_wait_from_one_end_to_the_next_across_one_that_fails() {
        let write =
            |n: u32| Event::Write { value: n.into(), partition: 0, producer: 4, transaction: Some(n) };
        let ended = |transaction| Event::Ended { transaction, decision: Commit };
        let waits = waits(&[write(1), ended(1), write(2), write(3), ended(3)], &[0, 50, 60, 700, 750]);
        assert_eq!(longest_waits_ms(&waits, &(100..800)), [(Waiter::Transactions(4), 700)].into());
    }

    #[test]
    fn consumer_waits_only_for_transactions_that_commit() {
        let write =
            |n: u32| Event::Write { value: n.into(), partition: 0, producer: 4, transaction: Some(n) };
        let read = Event::Read { reader: 1, partition: 0, records: vec![(2, 2)] };
        let events = [write(1), write(2), Event::Ended { transaction: 2, decision: Commit }, read];
        assert_eq!(longest_waits_ms(&waits(&events, &[0, 100, 150, 400]), &(0..900))[&Waiter::Consumer], 300);
    }

    #[test]
    fn limit_is_the_longer_of_the_wait_without_mechanisms_and_the_failover_time() {
        let limits = |off_ms| [Mode::On, Mode::Fast].map(|mode| mode.wait_ms_max(off_ms) - BACKOFF_MS);
        assert_eq!(limits(None), [12_000, 3_000]);
        assert_eq!(limits(Some(8_000)), [12_000, 8_000]);
        assert_eq!(limits(Some(20_000)), [20_000, 20_000]);
    }
}
