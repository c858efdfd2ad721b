//! Batches of earlier leader epochs that later ones have pushed out of their producer's last five.
//!
//! A producer has five requests in flight to each broker. While those to a frozen leader get no response, the
//! Java producer sends further batches to the new one, and retries the first five long afterwards. Kafka has
//! written only the first of the five, so the further batches meet a gap. Corelog has written them all, and
//! must still recognise their retries.
//!
//! Nothing here is stored: after a restart such a retry gets OUT_OF_ORDER_SEQUENCE_NUMBER.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Included, Unbounded};

use protocol::{Offset, ProducerEpoch, ProducerId, Timestamp};

use super::table::ProducerTable;
use super::{BATCHES_MAX, BatchMetadata, ProducerEntry};
use crate::batch::BatchInfo;

/// Enough for four changes of leader.
const BATCHES_COUNT_MAX: usize = 4 * BATCHES_MAX;
/// Twice the longest default delivery timeout among clients.
const KEPT_MS_MIN: i64 = 10 * 60 * 1000;

#[derive(Default, Debug)]
pub(crate) struct Displaced {
    /// Where the newest leader epoch begins.
    pub epoch_start: Offset,
    producers: BTreeMap<ProducerId, Batches>,
}

#[derive(Default, Debug)]
struct Batches {
    /// Oldest first.
    batches: Vec<(ProducerEpoch, BatchMetadata)>,
    /// The first expiration check after the last addition.
    checked_at: Option<Timestamp>,
}

impl Displaced {
    /// Keeps the batch that the producer's next one pushes out, if an earlier leader has written it.
    #[inline]
    pub(super) fn before_push(&mut self, id: ProducerId, entry: &ProducerEntry) {
        if entry.batches[0].last_offset < self.epoch_start && entry.batches().len() == BATCHES_MAX {
            self.keep(id, (entry.epoch, entry.batches[0]));
        }
    }

    #[cold]
    fn keep(&mut self, id: ProducerId, batch: (ProducerEpoch, BatchMetadata)) {
        let Batches { batches, checked_at } = self.producers.entry(id).or_default();
        // After a rollback the same batch is pushed out again.
        batches.retain(|other| *other != batch);
        if batches.len() == BATCHES_COUNT_MAX {
            batches.remove(0);
        }
        batches.push(batch);
        *checked_at = None;
    }

    /// The batch that has exactly the epoch and sequences of `info`.
    #[cold]
    pub(super) fn find(&self, info: &BatchInfo) -> Option<BatchMetadata> {
        let wanted = (info.producer_epoch, info.base_sequence, info.last_sequence());
        let mut batches = self.producers.get(&info.producer_id)?.batches.iter();
        batches.rfind(|(epoch, it)| (*epoch, it.first_sequence(), it.last_sequence) == wanted).map(|it| it.1)
    }

    pub(super) fn roll_back(&mut self, end: Offset) {
        self.producers.values_mut().for_each(|it| it.batches.retain(|(_, batch)| batch.last_offset < end));
    }

    /// Expires the batches of the producers from `from` on, and before `end` if there is one.
    pub(super) fn expire(&mut self, from: ProducerId, end: Option<ProducerId>, now: Timestamp) {
        self.remove_if(from, end, |_, it| {
            now.0.saturating_sub(it.checked_at.get_or_insert(now).0) >= KEPT_MS_MIN
        });
    }

    /// Drops the batches of those producers in the same range that `known` no longer has.
    pub(super) fn forget_unknown(
        &mut self,
        from: ProducerId,
        end: Option<ProducerId>,
        known: &ProducerTable,
    ) {
        self.remove_if(from, end, |id, _| known.get(*id).is_none());
    }

    fn remove_if(
        &mut self,
        from: ProducerId,
        end: Option<ProducerId>,
        is_due: impl FnMut(&ProducerId, &mut Batches) -> bool,
    ) {
        self.producers.extract_if((Included(from), end.map_or(Unbounded, Excluded)), is_due).for_each(drop);
    }
}
