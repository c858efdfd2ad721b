//! Finishes a copy whose COPY_SEGMENT_FINISHED was lost, for example in an unclean election of the metadata
//! topic. The local segment may be deleted by then, so the objects are the only copy of its records.
//!
//! Invariant: the record is written again only after the store has returned every index and the last batch.

use storage::remote::SegmentState;
use storage::remote::records::Change;
use storage::store::{IndexKind, SegmentRead, StoreError, StoreRequest, StoreResult, StoredSegment};

use super::copy::first_uncopied;
use super::task::{Context, Step};
use crate::messages::log::Level;
use crate::partitions::partition::Role;

pub struct Recovery {
    segment: StoredSegment,
    /// The store requests that verify the copy's objects. They are sent in reverse order.
    requests: Vec<StoreRequest>,
}

impl Recovery {
    /// On a leader, the latest unfinished copy whose offsets are below the copier's position and are not
    /// covered by any finished copy.
    pub fn plan(cx: &mut Context<'_, '_>) -> Option<Self> {
        let turn = &mut *cx.turn;
        let (partition, remote) = turn.partitions.tiered(turn.now, turn.node, cx.key, turn.effects).ok()?;
        let Role::Leader(_) = partition.role else { return None };
        partition.incomplete_copies.retain(|id| remote.get(*id).is_some());
        let log = &partition.log;
        let found = remote
            .sole_copies(log.log_start()..first_uncopied(log, remote).max(log.local_start()))
            .filter(|it| it.last < log.end() && !partition.incomplete_copies.contains(&it.id))
            .filter(|it| it.belongs_to(log.epochs()) || log.epochs().epoch_for(it.last).is_none())
            .filter(|it| cx.abandoned.iter().all(|abandoned| abandoned.id != it.id))
            .max_by_key(|it| remote.copy_number(it))?;
        let segment = found.stored(cx.topic, cx.key.topic, cx.key.partition);
        let offset = segment.last;
        let end = segment.last.plus(1);
        let read = SegmentRead { segment: segment.clone(), offset, end, bytes_max: 0, following: Vec::new() };
        let kinds =
            [IndexKind::Offset, IndexKind::Time, IndexKind::ProducerSnapshot, IndexKind::LeaderEpochs];
        let mut requests = vec![StoreRequest::Read(read), StoreRequest::Aborted(segment.clone())];
        requests.extend(kinds.map(|kind| StoreRequest::Index(segment.clone(), kind)));
        Some(Self { segment, requests })
    }

    /// `result` is that of the previous step's request.
    pub fn step(&mut self, cx: &mut Context<'_, '_>, result: Option<StoreResult>) -> Step {
        let StoredSegment { id, base, .. } = self.segment;
        match (result, self.requests.pop()) {
            (Some(Err(StoreError::NotFound | StoreError::Corrupt | StoreError::CorruptBatch)), _) => {
                let turn = &mut *cx.turn;
                let Ok((partition, _)) = turn.partitions.tiered(turn.now, turn.node, cx.key, turn.effects)
                else {
                    return Step::Idle;
                };
                partition.incomplete_copies.push(id);
                Step::Again
            }
            (Some(Err(error)), _) => Step::store_failed(error),
            (_, Some(request)) => Step::Store(vec![request]),
            (_, None) => {
                let fields = [("base", base.to_string()), ("id", id.to_string())];
                cx.log(Level::Warn, "finishing a copy whose COPY_SEGMENT_FINISHED record was lost", &fields);
                let state = SegmentState::CopyFinished;
                Step::Write(vec![Change::Update { id, state, custom_metadata: Vec::new() }])
            }
        }
    }
}
