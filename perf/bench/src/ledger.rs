//! Which records of one partition were acknowledged, which each subscription has consumed, and which the log
//! still has at the end.
//!
//! Sequence numbers are kept as ranges, so memory grows with the gaps and not with the records. A record is
//! known by its stamp, not by its offset: an offset that is reused after a truncation cannot hide a loss.

use crate::payload::Stamp;
use std::collections::BTreeMap;

#[derive(Debug)]
pub struct Ledger {
    /// The acknowledged sequence numbers, by producer.
    acknowledged: BTreeMap<u16, Ranges>,
    /// The highest offset that a Produce response has reported, exclusive.
    pub acknowledged_end: i64,
    pub subscriptions: Vec<Subscription>,
    pub stored: Stored,
}

/// The records that the final check has read from the log.
#[derive(Debug, Default)]
pub struct Stored {
    pub read: Subscription,
    /// The high watermark, taken after [`Ledger::begin_reread`].
    pub end: Option<i64>,
    /// The log was read up to `end`, and the log start offset was fetched afterwards.
    pub is_complete: bool,
    log_start: i64,
    /// The offset of the last record in each run of consecutive sequences, by producer and sequence.
    run_ends: BTreeMap<(u16, u64), i64>,
}

#[derive(Clone, Debug, Default)]
pub struct Subscription {
    consumed: BTreeMap<u16, Ranges>,
    /// The sequence numbers, by producer, that were acknowledged and consumed before the final check began.
    /// They are below the high watermark up to which that check reads, so it must find them.
    expected: BTreeMap<u16, Ranges>,
    /// The highest offset that a member has reached, exclusive.
    pub position: i64,
    /// Records that the log holds at a second offset.
    pub duplicates: u64,
    /// Records read again at the same offset, as after a rebalance.
    pub redelivered: u64,
}

impl Ledger {
    pub fn new(subscriptions: usize) -> Self {
        Self {
            acknowledged: BTreeMap::new(),
            acknowledged_end: 0,
            subscriptions: vec![Subscription::default(); subscriptions],
            stored: Stored::default(),
        }
    }

    pub fn acknowledge(&mut self, producer: u16, sequences: impl Iterator<Item = u64>) {
        let ranges = self.acknowledged.entry(producer).or_default();
        for sequence in sequences {
            ranges.insert(sequence);
        }
    }

    /// How many acknowledged records this subscription has not consumed.
    pub fn missing(&self, subscription: &Subscription) -> u64 {
        let none = Ranges::default();
        let missing = |(producer, ranges): (&u16, &Ranges)| {
            ranges.count_outside(subscription.consumed.get(producer).unwrap_or(&none))
        };
        self.acknowledged.iter().map(missing).sum()
    }

    pub fn begin_reread(&mut self) {
        for subscription in &mut self.subscriptions {
            let both = self.acknowledged.iter().filter_map(|(producer, acknowledged)| {
                let unread = acknowledged.without(subscription.consumed.get(producer)?);
                Some((*producer, acknowledged.without(&unread)))
            });
            subscription.expected = both.collect();
        }
    }
}

impl Stored {
    pub fn insert(&mut self, offset: i64, stamp: Stamp) {
        if self.read.consume(offset, stamp) {
            self.run_ends.remove(&(stamp.producer, stamp.sequence.wrapping_sub(1)));
            self.run_ends.insert((stamp.producer, stamp.sequence), offset);
        }
    }

    pub fn advance(&mut self, position: i64) {
        self.read.position = self.read.position.max(position);
    }

    pub fn on_log_start(&mut self, offset: i64) {
        self.log_start = offset;
        self.advance(offset);
        self.is_complete = self.is_at_end();
    }

    pub fn is_at_end(&self) -> bool {
        self.end.is_some_and(|end| self.read.position >= end)
    }

    /// How many records this subscription has consumed that were not read again and have not expired.
    ///
    /// Missing records count as deleted by retention, up to the number of offsets between their producer's
    /// preceding record and the log start offset.
    pub fn vanished(&self, subscription: &Subscription) -> u64 {
        let none = Ranges::default();
        let mut missing = 0;
        let mut expired = 0;
        for (&producer, expected) in &subscription.expected {
            for (first, last) in expected.without(self.read.consumed.get(&producer).unwrap_or(&none)).0 {
                let preceding = self.run_ends.range((producer, 0)..(producer, first)).next_back();
                let space = self.log_start - preceding.map_or(0, |(_, offset)| offset + 1);
                missing += last - first + 1;
                expired += (last - first + 1).min(space.max(0) as u64);
            }
        }
        missing - expired.min(self.log_start.max(0) as u64)
    }
}

impl Subscription {
    /// The count of sequence numbers that the subscription has passed, whether consumed or missing from the
    /// log.
    pub fn passed(&self) -> u64 {
        self.consumed.values().filter_map(|ranges| ranges.0.last()).map(|(_, last)| last + 1).sum()
    }

    /// Returns whether the record is new to the subscription.
    pub fn consume(&mut self, offset: i64, stamp: Stamp) -> bool {
        let is_new = self.consumed.entry(stamp.producer).or_default().insert(stamp.sequence);
        match (is_new, offset < self.position) {
            (true, _) => {}
            (false, true) => self.redelivered += 1,
            (false, false) => self.duplicates += 1,
        }
        self.position = self.position.max(offset + 1);
        is_new
    }
}

/// Sorted `(first, last)` pairs that neither overlap nor touch.
#[derive(Clone, Debug, Default)]
struct Ranges(Vec<(u64, u64)>);

impl Ranges {
    /// Returns whether the number is new.
    fn insert(&mut self, number: u64) -> bool {
        let ranges = &mut self.0;
        let next = ranges.partition_point(|&(_, last)| last < number);
        if ranges.get(next).is_some_and(|&(first, _)| first <= number) {
            return false;
        }
        let joins_previous = next > 0 && ranges[next - 1].1 + 1 == number;
        let joins_next = ranges.get(next).is_some_and(|&(first, _)| first - 1 == number);
        match (joins_previous, joins_next) {
            (true, true) => ranges[next - 1].1 = ranges.remove(next).1,
            (true, false) => ranges[next - 1].1 = number,
            (false, true) => ranges[next].0 = number,
            (false, false) => ranges.insert(next, (number, number)),
        }
        true
    }

    fn count_outside(&self, other: &Self) -> u64 {
        self.without(other).0.iter().map(|(first, last)| last - first + 1).sum()
    }

    fn without(&self, other: &Self) -> Self {
        let mut rest = Vec::new();
        for &(first, last) in &self.0 {
            let from = other.0.partition_point(|range| range.1 < first);
            let mut next = first;
            for range in other.0[from..].iter().take_while(|range| range.0 <= last) {
                rest.extend((next < range.0).then(|| (next, range.0 - 1)));
                next = range.1 + 1;
            }
            rest.extend((next <= last).then_some((next, last)));
        }
        Self(rest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn sequence_ranges_behave_like_a_btree_set() {
        let mut rng = protocol::Rng::new(3);
        let (mut ranges, mut sets): ([Ranges; 2], [BTreeSet<u64>; 2]) = Default::default();
        for step in 0..4000 {
            let number = rng.below(200);
            assert_eq!(ranges[step % 2].insert(number), sets[step % 2].insert(number));
            assert_eq!(ranges[0].count_outside(&ranges[1]), sets[0].difference(&sets[1]).count() as u64);
        }
        assert_eq!(ranges[0].0, [(0, 199)]);
    }

    #[test]
    fn loss_duplicates_and_redelivery_are_told_apart() {
        let mut ledger = Ledger::new(2);
        ledger.acknowledge(1, 0..5);
        // Sequence 2 is truncated and its offset reused, offset 1 is read twice, and 3 is stored twice.
        for (offset, sequence) in [(0, 0), (1, 1), (2, 3), (1, 1), (3, 3), (4, 4), (5, 9)] {
            ledger.subscriptions[0].consume(offset, Stamp { intended_us: 0, producer: 1, sequence });
        }
        let first = &ledger.subscriptions[0];
        assert_eq!((ledger.missing(first), first.duplicates, first.redelivered), (1, 1, 1));
        assert_eq!((first.passed(), ledger.missing(&ledger.subscriptions[1])), (10, 5));
    }

    #[test]
    fn consumed_records_that_are_gone_are_lost_unless_they_expired() {
        // Sequences 0 to 5 were consumed at the same offsets. `log` has the offsets and sequences at the end.
        let vanished = |log_start, log: &[(i64, u64)]| {
            let mut ledger = Ledger::new(1);
            let stamp = |sequence| Stamp { intended_us: 0, producer: 1, sequence };
            ledger.acknowledge(1, 0..7);
            (0..6).for_each(|n| _ = ledger.subscriptions[0].consume(n as i64, stamp(n)));
            ledger.begin_reread();
            log.iter().for_each(|&(offset, sequence)| ledger.stored.insert(offset, stamp(sequence)));
            ledger.stored.on_log_start(log_start);
            ledger.stored.vanished(&ledger.subscriptions[0])
        };
        assert_eq!(vanished(0, &[]), 6);
        assert_eq!(vanished(0, &[(0, 0), (1, 1), (2, 5)]), 3, "truncated, with an offset reused");
        assert_eq!(vanished(6, &[]), 0);
        assert_eq!(vanished(4, &[(1, 1), (4, 4), (5, 5)]), 0, "expired during the read");
        assert_eq!(vanished(2, &[(2, 2), (3, 3)]), 2, "expired and truncated");
    }
}
