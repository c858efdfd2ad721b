//! Corrects a producer state that was built without some batches, once a repair has refilled them.

use std::ops::Range;

use protocol::{Offset, ProducerEpoch, ProducerId, Timestamp};

use super::{OngoingTxn, ProducerEntry, Producers};

/// A producer's entry at some offset, as it is and as it should be.
#[derive(Clone, Copy, Debug)]
pub struct Correction {
    id: ProducerId,
    wrong: Option<ProducerEntry>,
    right: ProducerEntry,
}

impl Correction {
    /// The first offset of the open transaction that it ends or moves.
    #[must_use]
    pub fn ended_first(&self) -> Option<Offset> {
        self.wrong?.txn_first.filter(|first| Some(*first) != self.right.txn_first)
    }

    /// Whether it holds although the replay has passed the `unread` offsets: it ends a transaction that the
    /// replay has seen from its first batch on.
    #[must_use]
    pub fn is_certain(&self, unread: &[Range<Offset>]) -> bool {
        self.wrong.and_then(|it| it.txn_first).is_some_and(|first| {
            self.right.txn_first.is_none_or(|later| later > first)
                && !unread.iter().any(|it| it.contains(&first))
        })
    }
}

impl ProducerEntry {
    /// Orders the entries of one producer by age.
    fn progress(&self) -> (ProducerEpoch, Option<Offset>) {
        (self.epoch, self.batches().last().map(|batch| batch.last_offset))
    }

    /// The fields that a snapshot has, and that any batch or marker changes.
    fn fingerprint(&self) -> impl PartialEq + use<> {
        (self.progress(), self.last_timestamp, self.txn_first, self.coordinator_epoch)
    }
}

impl Producers {
    /// What this state lacks of `replayed`, which is of the same offset and includes the batches from
    /// `refilled` on. The log may lack the marker of a transaction that began before `trusted`.
    /// Producers that have expired at `now` stay absent.
    #[must_use]
    pub fn corrections(
        &self,
        replayed: &Self,
        refilled: Offset,
        trusted: Offset,
        (now, expiration_ms): (Timestamp, i64),
    ) -> Vec<Correction> {
        let mut corrections = Vec::new();
        for (id, entry) in replayed.iter() {
            let wrong = self.get(id).copied();
            let known_first = wrong.and_then(|it| it.txn_first);
            let txn_first = match entry.txn_first {
                Some(first) if first < trusted => known_first,
                first => first,
            };
            let is_newer = match wrong {
                Some(wrong) => entry.progress() > wrong.progress(),
                None => entry.progress().1 >= Some(refilled) && !entry.expired(now, expiration_ms),
            };
            if is_newer || txn_first != known_first {
                let right = ProducerEntry { txn_first, ..wrong.filter(|_| !is_newer).unwrap_or(*entry) };
                corrections.push(Correction { id, wrong, right });
            }
        }
        corrections
    }

    /// Whether the producer's later batches leave no doubt about how to apply the correction.
    #[must_use]
    pub fn may_correct(&self, correction: &Correction) -> bool {
        let Correction { id, wrong, right } = correction;
        let wrong_first = wrong.and_then(|it| it.txn_first);
        let first = self.get(*id).and_then(|it| it.txn_first);
        self.is_untouched(correction)
            || wrong_first == right.txn_first
            || (first.is_some() && first == wrong_first && right.txn_first.is_some())
    }

    /// `is_current` says that no batch has followed the correction's offset.
    pub fn correct(&mut self, correction: &Correction, is_current: bool) {
        let Correction { id, wrong, right } = *correction;
        let entry = match self.get(id) {
            Some(entry) if !is_current && !self.is_untouched(correction) => {
                if wrong.and_then(|it| it.txn_first) == right.txn_first {
                    return;
                }
                ProducerEntry { txn_first: right.txn_first, ..*entry }
            }
            _ => right,
        };
        if let Some(first) = self.entries.insert(id, entry).and_then(|before| before.txn_first) {
            self.remove_ongoing(first);
            let earlier =
                self.undo.iter_mut().filter(|it| it.producer_id == id).flat_map(|it| &mut it.before);
            earlier.filter(|it| it.txn_first == Some(first)).for_each(|it| it.txn_first = entry.txn_first);
        }
        if let Some(first) = entry.txn_first {
            self.insert_ongoing(OngoingTxn { first, producer_id: id, place: None });
        }
    }

    /// The batches at these offsets have moved within their files.
    pub fn forget_positions(&mut self, offsets: Range<Offset>) {
        let completed = self.undo.iter_mut().flat_map(|undo| &mut undo.completed);
        let moved = self.ongoing.iter_mut().chain(completed).filter(|txn| offsets.contains(&txn.first));
        moved.for_each(|txn| txn.place = None);
    }

    fn is_untouched(&self, correction: &Correction) -> bool {
        self.get(correction.id).map(ProducerEntry::fingerprint)
            == correction.wrong.as_ref().map(ProducerEntry::fingerprint)
    }
}
