//! A partition's producer state: the last five batches of each producer, and open transactions. It detects
//! duplicates, sequence gaps and fenced epochs, and tracks the first unstable offset.
//!
//! The rules are Kafka's. Expiration compares record timestamps with a time that the caller supplies. Markers
//! are trusted without consulting the transaction coordinator.
//!
//! Invariants:
//! - The state covers all offsets below `end`, planned ones too; `roll_back` returns it to any offset at or
//!   above the one last confirmed.
//! - `ongoing` and `unreplicated` are in the order of first offsets.

pub mod corrections;
mod displaced;
mod eviction;
pub mod table;

use std::collections::VecDeque;

use protocol::{Offset, ProducerEpoch, ProducerId, Timestamp};

use crate::batch::{BatchInfo, Marker, NO_SEQUENCE, add_sequence, sub_sequence};
use crate::txn_index::AbortedTxn;
use displaced::Displaced;
use eviction::Eviction;
use table::ProducerTable;

/// The last epoch of a producer id.
const EPOCH_MAX: ProducerEpoch = ProducerEpoch(i16::MAX);

/// Batches remembered per producer, as many as a producer may have in flight.
pub const BATCHES_MAX: usize = 5;

/// The source of an append, which decides how it is validated.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Origin {
    /// A client: sequences and duplicates are checked.
    Client,
    /// A coordinator of this broker: epochs are checked, sequences are not.
    Coordinator,
    /// A transaction marker, with the transaction's `transaction.version`.
    Marker(i8),
    /// A leader has checked already, or the batch comes from disk.
    Replication,
}

/// One batch of a producer.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct BatchMetadata {
    /// Sequence of its last record.
    pub last_sequence: i32,
    /// Offset of its last record.
    pub last_offset: Offset,
    /// Last offset minus first.
    pub offset_delta: i32,
    /// Its largest timestamp.
    pub timestamp: Timestamp,
}

impl BatchMetadata {
    /// A data batch that ends at `last`.
    #[must_use]
    pub fn new(info: &BatchInfo, last: Offset) -> Self {
        Self {
            last_sequence: info.last_sequence(),
            last_offset: last,
            offset_delta: info.last_offset_delta,
            timestamp: info.max_timestamp,
        }
    }

    /// Sequence of its first record.
    #[must_use]
    pub fn first_sequence(&self) -> i32 {
        sub_sequence(self.last_sequence, self.offset_delta)
    }

    /// Offset of its first record.
    #[must_use]
    pub fn first_offset(&self) -> Offset {
        Offset(self.last_offset.0 - i64::from(self.offset_delta))
    }
}

/// The state of one producer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ProducerEntry {
    /// Its newest epoch.
    pub epoch: ProducerEpoch,
    /// Epoch of the coordinator that wrote its last marker, -1 if none did.
    pub coordinator_epoch: i32,
    /// Timestamp of its last batch or marker.
    pub last_timestamp: Timestamp,
    /// First offset of its open transaction.
    pub txn_first: Option<Offset>,
    batches: [BatchMetadata; BATCHES_MAX],
    batches_count: u8,
}

impl ProducerEntry {
    const EMPTY: Self = Self {
        epoch: ProducerEpoch::NONE,
        coordinator_epoch: -1,
        last_timestamp: Timestamp::NONE,
        txn_first: None,
        batches: [BatchMetadata {
            last_sequence: 0,
            last_offset: Offset(0),
            offset_delta: 0,
            timestamp: Timestamp(0),
        }; BATCHES_MAX],
        batches_count: 0,
    };

    /// An entry as a snapshot holds it: one batch at most.
    #[must_use]
    pub fn restored(
        epoch: ProducerEpoch,
        coordinator_epoch: i32,
        last_timestamp: Timestamp,
        txn_first: Option<Offset>,
        last_batch: Option<BatchMetadata>,
    ) -> Self {
        let mut entry = Self { epoch, coordinator_epoch, last_timestamp, txn_first, ..Self::EMPTY };
        if let Some(batch) = last_batch {
            entry.push(batch);
        }
        entry
    }

    /// The remembered batches, oldest first.
    #[must_use]
    pub fn batches(&self) -> &[BatchMetadata] {
        &self.batches[..usize::from(self.batches_count)]
    }

    /// Sequence of the last record, -1 if none is remembered.
    #[must_use]
    pub fn last_sequence(&self) -> i32 {
        self.batches().last().map_or(-1, |batch| batch.last_sequence)
    }

    fn push(&mut self, batch: BatchMetadata) {
        if usize::from(self.batches_count) == BATCHES_MAX {
            self.batches.copy_within(1.., 0);
            self.batches_count -= 1;
        }
        self.batches[usize::from(self.batches_count)] = batch;
        self.batches_count += 1;
    }

    /// Prepends a batch if its sequence precedes the oldest one and a slot is free.
    fn recall(&mut self, batch: BatchMetadata) -> bool {
        let count = usize::from(self.batches_count);
        let leads = self.batches().first().is_some_and(|oldest| {
            batch.last_sequence != NO_SEQUENCE
                && batch.last_offset < oldest.first_offset()
                && follows(batch.last_sequence, oldest.first_sequence())
        });
        if !leads || count == BATCHES_MAX {
            return false;
        }
        self.batches.copy_within(..count, 1);
        self.batches[0] = batch;
        self.batches_count += 1;
        true
    }

    fn set_epoch(&mut self, epoch: ProducerEpoch) {
        if self.epoch != epoch {
            self.batches_count = 0;
            self.epoch = epoch;
        }
    }

    fn expired(&self, now: Timestamp, after_ms: i64) -> bool {
        self.txn_first.is_none() && now.0.saturating_sub(self.last_timestamp.0) >= after_ms
    }
}

/// Why a producer's batch is not appended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ProducerError {
    /// The batch is already in the log at these offsets.
    Duplicate(BatchMetadata),
    /// The batch's sequence does not follow the last one.
    OutOfOrderSequence,
    /// A newer epoch of the producer has been seen.
    OldEpoch,
    /// The marker has an old coordinator epoch.
    CoordinatorFenced,
    /// The batch is not transactional, but the producer has an open transaction.
    TransactionOpen,
}

/// Consecutive records of one producer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Sequences {
    /// -1 without idempotence.
    pub producer_id: ProducerId,
    /// Sequences restart with each epoch.
    pub epoch: ProducerEpoch,
    /// The sequence of the first record.
    pub first: i32,
    /// Inclusive.
    pub last: i32,
}

impl From<&BatchInfo> for Sequences {
    fn from(info: &BatchInfo) -> Self {
        let first = info.base_sequence;
        let last = info.last_sequence();
        Self { producer_id: info.producer_id, epoch: info.producer_epoch, first, last }
    }
}

/// An open transaction.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct OngoingTxn {
    /// Its first offset.
    pub first: Offset,
    pub producer_id: ProducerId,
    /// The segment base offset and position of the first batch; `None` if loaded from a snapshot.
    pub place: Option<(Offset, u32)>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct CompletedTxn {
    first: Offset,
    last: Offset,
}

#[derive(Clone, Copy, Debug)]
struct Undo {
    base: Offset,
    producer_id: ProducerId,
    before: Option<ProducerEntry>,
    started: bool,
    completed: Option<OngoingTxn>,
}

/// The producers of one partition.
#[derive(Debug)]
pub struct Producers {
    entries: ProducerTable,
    ongoing: VecDeque<OngoingTxn>,
    unreplicated: VecDeque<CompletedTxn>,
    end: Offset,
    undo: VecDeque<Undo>,
    entries_max: usize,
    eviction: Option<Eviction>,
    dropped_count: u64,
    pub(crate) displaced: Displaced,
}

impl Producers {
    /// Empty producer state that covers the offsets below `end`.
    #[must_use]
    pub fn new(end: Offset, entries_max: usize) -> Self {
        Self {
            entries: ProducerTable::default(),
            ongoing: VecDeque::new(),
            unreplicated: VecDeque::new(),
            end,
            undo: VecDeque::new(),
            entries_max,
            eviction: None,
            dropped_count: 0,
            displaced: Displaced::default(),
        }
    }

    pub fn iter(&self) -> impl Iterator<Item = (ProducerId, &ProducerEntry)> {
        self.entries.iter()
    }

    /// The entries. A job takes a copy, which shares their memory.
    #[must_use]
    pub fn table(&self) -> &ProducerTable {
        &self.entries
    }

    #[must_use]
    pub fn get(&self, id: ProducerId) -> Option<&ProducerEntry> {
        self.entries.get(id)
    }

    #[must_use]
    pub fn count(&self) -> usize {
        self.entries.count()
    }

    /// The number of producers evicted at the limit.
    #[must_use]
    pub fn dropped_count(&self) -> u64 {
        self.dropped_count
    }

    /// The state covers everything below this.
    #[must_use]
    pub fn end(&self) -> Offset {
        self.end
    }

    /// Advances `end` over offsets that do not affect the producer state.
    pub fn set_end(&mut self, end: Offset) {
        self.end = end;
    }

    /// Loads a snapshot entry.
    pub fn load(&mut self, id: ProducerId, entry: ProducerEntry) {
        if let Some(first) = entry.txn_first {
            self.insert_ongoing(OngoingTxn { first, producer_id: id, place: None });
        }
        self.entries.insert(id, entry);
    }

    /// Prepends a batch of the producer's epoch that its snapshot omitted. Returns whether the batch was
    /// accepted.
    pub fn recall(&mut self, id: ProducerId, batch: BatchMetadata) -> bool {
        self.entries.get_mut(id).is_some_and(|entry| entry.recall(batch))
    }

    /// Open transactions in the order of their first offsets.
    pub fn ongoing(&self) -> impl Iterator<Item = &OngoingTxn> {
        self.ongoing.iter()
    }

    /// Whether this producer has a transaction of this epoch open here.
    #[must_use]
    pub fn has_ongoing(&self, id: ProducerId, epoch: ProducerEpoch) -> bool {
        self.entries.get(id).is_some_and(|entry| entry.txn_first.is_some() && entry.epoch == epoch)
    }

    /// The first offset that may still be aborted, or whose marker may still be lost.
    #[must_use]
    pub fn first_unstable(&self) -> Option<Offset> {
        let ongoing = self.ongoing.front().map(|txn| txn.first);
        let unreplicated = self.unreplicated.front().map(|txn| txn.first);
        match (ongoing, unreplicated) {
            (Some(a), Some(b)) => Some(a.min(b)),
            (a, b) => a.or(b),
        }
    }

    /// The segment and position of the open transaction that starts at `first`, if known.
    #[must_use]
    pub fn position_of_first(&self, first: Offset) -> Option<(Offset, u32)> {
        let at = self.ongoing.binary_search_by_key(&first, |txn| txn.first).ok()?;
        self.ongoing[at].place
    }

    /// Timestamp of the producer whose transaction has been open the longest, -1 if none is.
    #[must_use]
    pub fn oldest_txn_last_timestamp(&self) -> Timestamp {
        let oldest = self.ongoing.front().and_then(|txn| self.entries.get(txn.producer_id));
        oldest.map_or(Timestamp::NONE, |entry| entry.last_timestamp)
    }

    /// The remembered batch that has exactly the epoch and sequences of `info`.
    #[must_use]
    pub fn duplicate(&self, info: &BatchInfo) -> Option<BatchMetadata> {
        let entry = self.entries.get(info.producer_id)?;
        duplicate_in(entry, info)
    }

    /// Validates a batch's epoch, sequence and transaction state.
    pub fn check(&self, info: &BatchInfo, origin: Origin) -> Result<(), ProducerError> {
        if info.producer_id.0 < 0 || origin == Origin::Replication {
            return Ok(());
        }
        let Some(entry) = self.entries.get(info.producer_id) else {
            // An unknown producer has epoch -1.
            return if info.producer_epoch < ProducerEpoch::NONE {
                Err(ProducerError::OldEpoch)
            } else {
                Ok(())
            };
        };
        if origin == Origin::Client
            && let Some(seen) = duplicate_in(entry, info)
        {
            return Err(ProducerError::Duplicate(seen));
        }
        if info.producer_epoch < entry.epoch || is_below_markers(entry, info, origin) {
            return Err(ProducerError::OldEpoch);
        }
        if info.control {
            return match info.marker {
                Some(marker) if entry.coordinator_epoch > marker.coordinator_epoch => {
                    Err(ProducerError::CoordinatorFenced)
                }
                _ => Ok(()),
            };
        }
        if origin == Origin::Client {
            let in_order = if info.producer_epoch != entry.epoch {
                info.base_sequence == 0 || entry.epoch == ProducerEpoch::NONE
            } else {
                follows(entry.last_sequence(), info.base_sequence)
            };
            if !in_order {
                let seen = self.displaced.find(info);
                return Err(seen.map_or(ProducerError::OutOfOrderSequence, ProducerError::Duplicate));
            }
        }
        if entry.txn_first.is_some() && !info.transactional {
            return Err(ProducerError::TransactionOpen);
        }
        Ok(())
    }

    /// Applies a batch at offsets `base` to `base + last_offset_delta` that is stored at `place` (segment,
    /// position). Returns the aborted transaction that a marker ends. With `undoable` it can be rolled back
    /// until confirmed.
    pub fn apply(
        &mut self,
        info: &BatchInfo,
        base: Offset,
        place: Option<(Offset, u32)>,
        undoable: bool,
    ) -> Option<AbortedTxn> {
        let last = Offset(base.0 + i64::from(info.last_offset_delta));
        self.end = Offset(last.0 + 1);
        // A control batch without a marker means that compaction has removed the whole transaction.
        if info.producer_id.0 < 0 || (info.control && info.marker.is_none()) {
            return None;
        }
        let id = info.producer_id;
        if self.entries.count() >= self.entries_max && self.entries.get(id).is_none() {
            self.evict_idle_producers();
        }
        let (entry, is_new) = self.entries.get_or_add(id);
        // An unknown producer may start at any sequence. So if its first batch is rolled back, an empty entry
        // is kept; otherwise its later batches would be accepted ahead of the retried first batch.
        let is_first = info.marker.is_none() && info.base_sequence == 0;
        let before = if is_new {
            is_first.then_some(ProducerEntry {
                epoch: info.producer_epoch,
                last_timestamp: info.max_timestamp,
                ..ProducerEntry::EMPTY
            })
        } else {
            Some(*entry)
        };
        let mut undo = Undo { base, producer_id: id, before, started: false, completed: None };
        let mut aborted = None;
        match info.marker {
            Some(Marker { commit, coordinator_epoch }) => {
                entry.set_epoch(info.producer_epoch);
                entry.coordinator_epoch = coordinator_epoch;
                entry.last_timestamp = info.max_timestamp;
                if let Some(first) = entry.txn_first.take() {
                    undo.completed = self.complete(first, last);
                    if !commit {
                        aborted = Some(AbortedTxn {
                            producer_id: id,
                            first,
                            last,
                            last_stable: self.stable_end_after(id, last),
                        });
                    }
                }
            }
            None => {
                entry.set_epoch(info.producer_epoch);
                self.displaced.before_push(id, entry);
                entry.push(BatchMetadata::new(info, last));
                entry.last_timestamp = info.max_timestamp;
                if info.transactional && entry.txn_first.is_none() {
                    entry.txn_first = Some(base);
                    undo.started = true;
                    self.insert_ongoing(OngoingTxn { first: base, producer_id: id, place });
                }
            }
        }
        if undoable {
            self.undo.push_back(undo);
        }
        aborted
    }

    /// Ends a transaction whose abort marker cannot be read.
    pub(crate) fn apply_lost_abort(&mut self, txn: &AbortedTxn) {
        let entry = self.entries.get_mut(txn.producer_id);
        if let Some(first) = entry.and_then(|entry| entry.txn_first.take_if(|first| *first < txn.last)) {
            self.complete(first, txn.last);
        }
    }

    /// Everything below `end` is written and is never rolled back.
    pub fn confirm(&mut self, end: Offset) {
        while self.undo.front().is_some_and(|undo| undo.base < end) {
            self.undo.pop_front();
        }
    }

    /// The records that [`Self::roll_back`] would discard. The ranges of a producer may overlap.
    pub fn sequences_from(&self, end: Offset) -> impl Iterator<Item = Sequences> {
        self.undo.iter().filter(move |undo| undo.base >= end).filter_map(move |undo| {
            let entry = self.entries.get(undo.producer_id)?;
            let oldest = entry.batches().iter().find(|batch| batch.last_offset >= end)?;
            let before = undo.before.filter(|before| before.epoch == entry.epoch);
            let first = before.map_or(oldest.first_sequence(), |it| add_sequence(it.last_sequence(), 1));
            Some(Sequences {
                producer_id: undo.producer_id,
                epoch: entry.epoch,
                first,
                last: entry.last_sequence(),
            })
        })
    }

    /// Rolls back the batches at or above `end`.
    pub fn roll_back(&mut self, end: Offset) {
        while let Some(undo) = self.undo.pop_back_if(|undo| undo.base >= end) {
            if undo.started {
                self.remove_ongoing(undo.base);
            }
            if let Some(txn) = undo.completed {
                self.unreplicated.retain(|done| done.first != txn.first);
                self.insert_ongoing(txn);
            }
            match undo.before {
                Some(before) => *self.entries.get_or_add(undo.producer_id).0 = before,
                None => self.entries.remove(undo.producer_id),
            }
        }
        self.displaced.roll_back(end);
        self.end = end;
    }

    /// Completed transactions whose marker is below the high watermark are stable from now on.
    pub fn on_high_watermark(&mut self, hw: Offset) {
        if !self.unreplicated.is_empty() {
            self.unreplicated.retain(|txn| txn.last >= hw);
        }
    }

    /// The log begins at `start` from now on.
    pub fn on_log_start(&mut self, start: Offset) {
        self.on_high_watermark(start);
        if self.end < start {
            self.end = start;
        }
    }

    /// Expires producers that have been idle for `after_ms` and have no transaction open, in one chunk of the
    /// table. The first call is for [`ProducerTable::START`], and each returns where to continue. A rollback
    /// may bring a producer back, which is harmless.
    #[must_use]
    pub fn expire(&mut self, now: Timestamp, after_ms: i64, from: ProducerId) -> Option<ProducerId> {
        let next = self.entries.sweep_chunk(from, |_, entry| entry.expired(now, after_ms));
        self.displaced.expire(from, next, now);
        self.displaced.forget_unknown(from, next, &self.entries);
        next
    }

    fn complete(&mut self, first: Offset, last: Offset) -> Option<OngoingTxn> {
        let txn = self.remove_ongoing(first)?;
        self.hold_back(first, last);
        Some(txn)
    }

    /// A transaction is not stable before the high watermark has passed its marker at `last`.
    pub(crate) fn hold_back(&mut self, first: Offset, last: Offset) {
        let at = self.unreplicated.partition_point(|done| done.first < first);
        self.unreplicated.insert(at, CompletedTxn { first, last });
    }

    /// The last stable offset once a transaction of `id` that ends at `last` is over.
    fn stable_end_after(&self, id: ProducerId, last: Offset) -> Offset {
        let next = self.ongoing.iter().find(|txn| txn.producer_id != id);
        next.map_or(Offset(last.0 + 1), |txn| txn.first)
    }

    fn insert_ongoing(&mut self, txn: OngoingTxn) {
        let at = self.ongoing.partition_point(|known| known.first < txn.first);
        self.ongoing.insert(at, txn);
    }

    fn remove_ongoing(&mut self, first: Offset) -> Option<OngoingTxn> {
        let at = self.ongoing.binary_search_by_key(&first, |txn| txn.first).ok()?;
        self.ongoing.remove(at)
    }
}

fn duplicate_in(entry: &ProducerEntry, info: &BatchInfo) -> Option<BatchMetadata> {
    if entry.epoch != info.producer_epoch || info.control {
        return None;
    }
    let last = info.last_sequence();
    let seen = entry.batches().iter().rev();
    seen.copied().find(|batch| batch.last_sequence == last && batch.first_sequence() == info.base_sequence)
}

/// From transaction version 2 on, a marker's epoch is above that of its transaction's batches, so a delayed
/// marker cannot end the next transaction (KIP-1228). An equal epoch is accepted if no transaction is open,
/// which is a harmless retry, or if the epoch is exhausted.
fn is_below_markers(entry: &ProducerEntry, info: &BatchInfo, origin: Origin) -> bool {
    matches!(origin, Origin::Marker(2..))
        && info.producer_epoch == entry.epoch
        && entry.txn_first.is_some()
        && entry.epoch != EPOCH_MAX
}

fn follows(last: i32, next: i32) -> bool {
    i64::from(next) == i64::from(last) + 1 || (next == 0 && last == i32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn data(id: i64, epoch: i16, sequence: i32, count: i32, transactional: bool) -> BatchInfo {
        BatchInfo {
            last_offset_delta: count - 1,
            max_timestamp: Timestamp(1000),
            producer_id: ProducerId(id),
            producer_epoch: ProducerEpoch(epoch),
            base_sequence: sequence,
            transactional,
            control: false,
            marker: None,
            append_time: false,
        }
    }

    fn marker(id: i64, epoch: i16, commit: bool, coordinator_epoch: i32) -> BatchInfo {
        BatchInfo {
            control: true,
            transactional: true,
            base_sequence: -1,
            marker: Some(Marker { commit, coordinator_epoch }),
            ..data(id, epoch, -1, 1, true)
        }
    }

    fn append(state: &mut Producers, info: &BatchInfo) -> Result<Option<AbortedTxn>, ProducerError> {
        state.check(info, Origin::Client)?;
        let base = state.end();
        Ok(state.apply(info, base, None, true))
    }

    #[test]
    fn the_last_five_batches_are_duplicates_and_the_sixth_is_out_of_order() {
        let mut state = Producers::new(Offset(0), 100);
        for batch in 0..6 {
            append(&mut state, &data(1, 0, batch * 10, 10, false)).unwrap();
        }
        for batch in 1..6 {
            let error = append(&mut state, &data(1, 0, batch * 10, 10, false)).unwrap_err();
            let ProducerError::Duplicate(seen) = error else { panic!("{error:?}") };
            assert_eq!(seen.first_offset(), Offset(i64::from(batch) * 10));
        }
        assert_eq!(append(&mut state, &data(1, 0, 0, 10, false)), Err(ProducerError::OutOfOrderSequence));
        assert_eq!(append(&mut state, &data(1, 0, 50, 5, false)), Err(ProducerError::OutOfOrderSequence));
        assert_eq!(append(&mut state, &data(1, 0, 61, 1, false)), Err(ProducerError::OutOfOrderSequence));
        assert!(append(&mut state, &data(1, 0, 60, 1, false)).is_ok());
    }

    #[test]
    fn an_unknown_producer_may_start_at_any_sequence_but_a_new_epoch_only_at_zero() {
        let mut state = Producers::new(Offset(0), 100);
        assert!(append(&mut state, &data(1, 3, 77, 1, false)).is_ok());
        assert_eq!(append(&mut state, &data(1, 2, 78, 1, false)), Err(ProducerError::OldEpoch));
        assert_eq!(append(&mut state, &data(1, 4, 78, 1, false)), Err(ProducerError::OutOfOrderSequence));
        assert!(append(&mut state, &data(1, 4, 0, 1, false)).is_ok());
        assert_eq!(state.get(ProducerId(1)).unwrap().batches().len(), 1);
    }

    #[test]
    fn sequences_wrap_to_zero() {
        let mut state = Producers::new(Offset(0), 100);
        append(&mut state, &data(1, 0, i32::MAX - 1, 3, false)).unwrap();
        assert_eq!(state.get(ProducerId(1)).unwrap().last_sequence(), 0);
        assert!(matches!(
            append(&mut state, &data(1, 0, i32::MAX - 1, 3, false)),
            Err(ProducerError::Duplicate(_))
        ));
        append(&mut state, &data(1, 0, 1, 1, false)).unwrap();
        append(&mut state, &data(2, 0, i32::MAX, 1, false)).unwrap();
        append(&mut state, &data(2, 0, 0, 1, false)).unwrap();
    }

    #[test]
    fn an_aborted_transaction_is_indexed_with_the_last_stable_offset_after_its_marker() {
        let mut state = Producers::new(Offset(0), 100);
        append(&mut state, &data(1, 0, 0, 5, true)).unwrap();
        append(&mut state, &data(2, 0, 0, 5, true)).unwrap();
        assert_eq!(state.first_unstable(), Some(Offset(0)));
        assert_eq!(append(&mut state, &data(1, 0, 5, 1, false)), Err(ProducerError::TransactionOpen));
        let aborted = append(&mut state, &marker(1, 0, false, 7)).unwrap().unwrap();
        assert_eq!((aborted.first, aborted.last, aborted.last_stable), (Offset(0), Offset(10), Offset(5)));
        assert_eq!(state.first_unstable(), Some(Offset(0)), "the marker is not replicated yet");
        state.on_high_watermark(Offset(11));
        assert_eq!(state.first_unstable(), Some(Offset(5)));
        assert_eq!(append(&mut state, &marker(1, 0, false, 6)), Err(ProducerError::CoordinatorFenced));
        assert_eq!(append(&mut state, &marker(2, 1, true, 7)).unwrap(), None);
        state.on_high_watermark(Offset(100));
        assert_eq!(state.first_unstable(), None);
        assert_eq!(append(&mut state, &data(2, 0, 5, 1, true)), Err(ProducerError::OldEpoch));
    }

    #[test]
    fn a_late_marker_does_not_end_the_next_transaction() {
        let mut state = Producers::new(Offset(0), 100);
        let mark = |state: &mut Producers, epoch, version| {
            let info = marker(1, epoch, true, 0);
            state.check(&info, Origin::Marker(version))?;
            Ok(state.apply(&info, state.end(), None, true))
        };
        append(&mut state, &data(1, 4, 0, 1, true)).unwrap();
        assert_eq!(
            mark(&mut state, 4, 2),
            Err(ProducerError::OldEpoch),
            "a marker of this version has a newer epoch"
        );
        assert_eq!(mark(&mut state, 5, 2), Ok(None));
        assert_eq!(mark(&mut state, 5, 2), Ok(None), "a retried marker");
        append(&mut state, &data(1, 5, 0, 1, true)).unwrap();
        assert_eq!(mark(&mut state, 5, 2), Err(ProducerError::OldEpoch));
        assert!(state.has_ongoing(ProducerId(1), ProducerEpoch(5)));
        assert!(!state.has_ongoing(ProducerId(1), ProducerEpoch(6)));
        assert_eq!(
            mark(&mut state, 5, 1),
            Ok(None),
            "older versions end transactions in the epoch of their batches"
        );
        append(&mut state, &data(1, i16::MAX, 0, 1, true)).unwrap();
        assert_eq!(mark(&mut state, i16::MAX, 2), Ok(None), "the epoch is exhausted");
    }

    #[test]
    fn rollback_drops_unwritten_producer_state() {
        let mut state = Producers::new(Offset(0), 100);
        append(&mut state, &data(1, 0, 0, 5, true)).unwrap();
        append(&mut state, &data(2, 0, 0, 5, false)).unwrap();
        state.confirm(Offset(10));
        let before = format!("{:?} {:?}", state.get(ProducerId(1)), state.ongoing);
        append(&mut state, &data(1, 0, 5, 5, true)).unwrap();
        append(&mut state, &marker(1, 1, false, 0)).unwrap();
        append(&mut state, &data(1, 1, 0, 5, true)).unwrap();
        append(&mut state, &data(3, 0, 0, 5, true)).unwrap();
        state.roll_back(Offset(10));
        assert_eq!(before, format!("{:?} {:?}", state.get(ProducerId(1)), state.ongoing));
        assert_eq!(state.end(), Offset(10));
        assert_eq!(state.first_unstable(), Some(Offset(0)));
    }

    #[test]
    fn a_rolled_back_first_batch_must_be_retried_before_later_ones() {
        let mut state = Producers::new(Offset(0), 100);
        append(&mut state, &data(1, 3, 0, 5, false)).unwrap();
        state.roll_back(Offset(0));
        assert_eq!(append(&mut state, &data(1, 3, 5, 1, false)), Err(ProducerError::OutOfOrderSequence));
        assert!(append(&mut state, &data(1, 3, 0, 5, false)).is_ok());
        assert!(append(&mut state, &data(1, 3, 5, 1, false)).is_ok());
    }

    #[test]
    fn producer_limit_evicts_the_longest_idle_without_a_transaction() {
        let mut state = Producers::new(Offset(0), 100);
        for id in 0..100 {
            let mut info = data(id, 0, 0, 1, id == 3);
            info.max_timestamp = Timestamp(id);
            append(&mut state, &info).unwrap();
        }
        state.confirm(state.end());
        append(&mut state, &data(1000, 0, 0, 1, false)).unwrap();
        assert!(state.count() < 80);
        assert!(state.get(ProducerId(3)).is_some());
        assert!(state.get(ProducerId(4)).is_none());
        assert!(state.get(ProducerId(99)).is_some());
        assert!(state.dropped_count() > 20);
    }

    /// Producer `id` has last written at `time_of(id)`.
    fn many(count: i64, count_max: usize, time_of: impl Fn(i64) -> i64) -> Producers {
        let mut state = Producers::new(Offset(0), count_max);
        for id in 0..count {
            let info = BatchInfo { max_timestamp: Timestamp(time_of(id)), ..data(id, 0, 0, 1, id == 3) };
            let before = state.dropped_count();
            state.apply(&info, state.end(), None, false);
            assert!(state.dropped_count() - before <= 1_024, "one append has swept the whole table");
            assert!(state.count() <= count_max + count_max / 500);
        }
        state
    }

    #[test]
    fn large_table_at_its_limit_evicts_the_longest_idle_in_small_parts() {
        // The idle producers have the highest ids, which a sweep reaches last.
        let time_of = |id| if id < 20_000 { 20_000 - id } else { id };
        let state = many(24_000, 20_000, time_of);
        assert!(state.dropped_count() >= 3_960);
        assert!((0..14_000).chain(20_000..24_000).all(|id| state.get(ProducerId(id)).is_some()));
    }

    #[test]
    fn producers_expire_in_parts_while_others_arrive() {
        let mut state = many(5_000, 10_000, |id| id % 2 * 1_000);
        let mut cursor = Some(ProducerTable::START);
        let mut added_count = 0;
        while let Some(from) = cursor {
            let before = state.count();
            cursor = state.expire(Timestamp(1_000), 500, from);
            assert!(before - state.count() <= 128);
            append(&mut state, &data(10_000 + added_count, 0, 0, 1, false)).unwrap();
            added_count += 1;
        }
        assert!(state.iter().all(|(_, entry)| entry.last_timestamp.0 == 1_000));
        assert_eq!(state.count(), 2_500 + added_count as usize);
    }
}
