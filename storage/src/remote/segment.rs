//! One remote segment as `__remote_log_metadata` describes it, and whether it belongs to a given log.

use std::sync::Arc;

use bytes::Bytes;
use protocol::{LeaderEpoch, Offset, PartitionIndex, Timestamp, Uuid};

use crate::epochs::{EpochStart, Epochs};
use crate::store::StoredSegment;

/// Kafka's `RemoteLogSegmentState`. A segment only moves forward, and may skip `CopyFinished`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum SegmentState {
    CopyStarted = 0,
    /// The only state in which a segment is read.
    CopyFinished = 1,
    DeleteStarted = 2,
    /// The index drops such a segment.
    DeleteFinished = 3,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RemoteSegment {
    /// Each attempt to copy a segment has a new id.
    pub id: Uuid,
    pub base: Offset,
    /// Inclusive, as Kafka's `EndOffset`.
    pub last: Offset,
    /// The size of the local `.log` file.
    pub size_bytes: u32,
    pub max_timestamp: Timestamp,
    pub is_txn_index_empty: bool,
    pub state: SegmentState,
    epochs: SegmentEpochs,
    custom_metadata: Box<[u8]>,
}

/// Nearly every segment has one epoch, which then costs no allocation.
#[derive(Clone, PartialEq, Eq, Debug)]
enum SegmentEpochs {
    One(EpochStart),
    Several(Box<[EpochStart]>),
}

/// The records of one epoch in a segment. Never empty.
#[derive(Clone, Copy, Debug)]
pub(super) struct Run {
    pub epoch: LeaderEpoch,
    pub first: Offset,
    pub last: Offset,
}

impl RemoteSegment {
    /// A segment whose copy has started. `epochs` may come in any order.
    #[must_use]
    pub fn new(
        id: Uuid,
        base: Offset,
        last: Offset,
        size_bytes: u32,
        max_timestamp: Timestamp,
        is_txn_index_empty: bool,
        mut epochs: Vec<EpochStart>,
    ) -> Self {
        epochs.sort_unstable_by_key(|entry| entry.epoch);
        let epochs = match epochs[..] {
            [only] => SegmentEpochs::One(only),
            _ => SegmentEpochs::Several(epochs.into()),
        };
        let state = SegmentState::CopyStarted;
        let custom_metadata = Box::default();
        Self { id, base, last, size_bytes, max_timestamp, is_txn_index_empty, state, epochs, custom_metadata }
    }

    /// The segment's leader epochs, ascending.
    pub fn epochs(&self) -> impl Iterator<Item = EpochStart> + '_ {
        self.epoch_entries().iter().copied()
    }

    #[must_use]
    pub fn is_finished(&self) -> bool {
        self.state == SegmentState::CopyFinished
    }

    /// The metadata that the storage manager returned for the copy; empty for none.
    #[must_use]
    pub fn custom_metadata(&self) -> &[u8] {
        &self.custom_metadata
    }

    pub fn set_custom_metadata(&mut self, custom_metadata: &[u8]) {
        self.custom_metadata = custom_metadata.into();
    }

    #[must_use]
    pub fn stored(&self, topic: &Arc<str>, topic_id: Uuid, partition: PartitionIndex) -> StoredSegment {
        StoredSegment {
            topic: Arc::clone(topic),
            topic_id,
            partition,
            id: self.id,
            base: self.base,
            last: self.last,
            size_bytes: self.size_bytes,
            custom_metadata: Bytes::copy_from_slice(&self.custom_metadata),
        }
    }

    /// The last offset of `epoch` in this segment, if its records of that epoch include `offset`.
    #[must_use]
    pub fn last_of_epoch(&self, epoch: LeaderEpoch, offset: Offset) -> Option<Offset> {
        let run = self.runs().find(|run| run.epoch == epoch)?;
        (run.first..=run.last).contains(&offset).then_some(run.last)
    }

    /// Whether every offset of the segment has the same leader epoch in `epochs`. Offsets before the log's
    /// first epoch are not compared, but at least one offset must be. After an unclean leader election some
    /// segments do not match.
    #[must_use]
    pub fn belongs_to(&self, epochs: &Epochs) -> bool {
        let Some(known_from) = epochs.entries().first().map(|entry| entry.start) else { return false };
        let mut runs = self.runs().filter(|run| run.last >= known_from).peekable();
        runs.peek().is_some()
            && runs.all(|run| {
                epochs.epoch_for(run.first.max(known_from)) == Some(run.epoch)
                    && epochs.epoch_for(run.last) == Some(run.epoch)
            })
    }

    fn epoch_entries(&self) -> &[EpochStart] {
        match &self.epochs {
            SegmentEpochs::One(only) => std::slice::from_ref(only),
            SegmentEpochs::Several(all) => all,
        }
    }

    pub(super) fn runs(&self) -> impl Iterator<Item = Run> + '_ {
        let entries = self.epoch_entries();
        entries.iter().enumerate().filter_map(move |(index, entry)| {
            let last = entries.get(index + 1).map_or(self.last, |next| next.start.plus(-1).min(self.last));
            let first = entry.start.max(self.base);
            (first <= last).then_some(Run { epoch: entry.epoch, first, last })
        })
    }
}
