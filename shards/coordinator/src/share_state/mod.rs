//! The share coordinator (KIP-932): the stored state of the share-partitions of one partition of
//! `__share_group_state`.
//!
//! A key's state is its last snapshot merged with the later updates. As in the other coordinators, a record
//! takes effect when it is emitted, and the previous value is kept until it is committed. `maintenance.rs`
//! keeps the log short.
//!
//! Invariants:
//! - the batches of a state are ascending, free of overlaps, and not below its start offset;
//! - the start offset moves back only by an `Initialize`;
//! - replaying the log from any offset that was pruned to gives the same state, here and in Kafka.

mod maintenance;
mod merge;
mod record;
mod request;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use protocol::types::READ_ONLY_EPOCH;
use protocol::{ErrorCode, Mono, Now, Offset, Uuid};

use crate::log::LogEvent;
use crate::messages::{Kind, RequestId, Write, WriteId};
use maintenance::Maintenance;
use merge::{merge, normalize};
pub use record::{Record, Snapshot};
pub use request::{Operation, PartitionState, Request, Response, SharePartitionKey, StateBatch};

pub type Output = crate::messages::Output<Record, Response>;

/// The maximum number of state batches in one write, and in one share-partition's state. A snapshot with this
/// many fits in the default `max.message.bytes`, and a partition leader has fewer offsets in flight.
pub const BATCHES_COUNT_MAX: usize = 32_768;

/// The `share.coordinator.*` settings.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Settings {
    pub updates_per_snapshot: u32,
    pub prune_interval_ms: i64,
    pub cold_snapshot_interval_ms: i64,
    /// How many share-partitions maintenance visits in one turn.
    pub slice_count: usize,
}

/// The broker state that a coordinator borrows while it handles an event.
pub struct World<'a> {
    pub now: Now,
    pub settings: &'a Settings,
    /// The number of partitions of a topic; `None` if the metadata has no such topic.
    pub partitions_count: &'a dyn Fn(Uuid) -> Option<i32>,
}

#[derive(Default, Debug)]
pub struct ShareStates {
    /// Sorted, so that maintenance can resume after a key.
    entries: BTreeMap<SharePartitionKey, Entry>,
    /// The id of the newest write.
    written: WriteId,
    /// The state before each uncommitted write, oldest first.
    undo: VecDeque<(WriteId, SharePartitionKey, Option<Entry>)>,
    /// A lower bound on the offset of any future record.
    high_watermark: Offset,
    maintenance: Maintenance,
    deleted: Deleted,
}

/// The share-partitions whose state was deleted and has not been read by a partition leader since. A write to
/// such a key comes from the deleted group, whose state epoch may be higher than that of a recreated group.
/// Evicting keys is safe, because a leader verifies its state after a few seconds.
#[derive(Default, Debug)]
struct Deleted {
    keys: BTreeSet<SharePartitionKey>,
    inserted_bytes: usize,
}

impl Deleted {
    const BYTES_MAX: usize = 1 << 20;

    fn insert(&mut self, key: &SharePartitionKey) {
        if self.inserted_bytes > Self::BYTES_MAX {
            *self = Self::default();
        }
        self.inserted_bytes += size_of::<SharePartitionKey>() + key.group.len();
        self.keys.insert(key.clone());
    }
}

#[derive(Clone, Default, Debug)]
struct Entry {
    /// The last snapshot, with the updates since merged into its state.
    current: Snapshot,
    updates_count: u32,
    /// Fences older leaders. Unlike the state's leader epoch, it survives an `Initialize`.
    leader_epoch_max: i32,
    /// A lower bound on the offset of the last snapshot.
    snapshot_offset: Offset,
}

impl ShareStates {
    /// The state of a share-partition, including uncommitted writes.
    #[must_use]
    pub fn get(&self, key: &SharePartitionKey) -> Option<&PartitionState> {
        self.entries.get(key).map(|entry| &entry.current.state)
    }

    /// Applies a log record during loading. The record is at or after `offset`.
    pub fn replay(&mut self, offset: Offset, mut record: Record) {
        match &mut record {
            Record::Snapshot(_, Snapshot { state, .. }) | Record::Update { change: state, .. } => {
                state.batches = normalize(&state.batches, state.start_offset);
            }
            Record::Tombstone(_) => {}
        }
        let entry = applied(self.entries.get(record.key()), &record, offset);
        self.set(record.key(), entry);
    }

    /// The log is replayed up to `end`, and committed.
    pub fn loaded(&mut self, world: &World<'_>, end: Offset) {
        self.high_watermark = end;
        self.maintenance.start(world);
    }

    pub fn request(
        &mut self,
        world: &World<'_>,
        request_id: RequestId,
        request: Request,
        out: &mut Vec<Output>,
    ) {
        let response = self.handle(world, request, out).map_or_else(|error| error, Response::ok);
        out.push(Output::Response(request_id, response));
    }

    /// All writes up to this one are committed.
    pub fn committed(&mut self, upto: WriteId, high_watermark: Offset) {
        while self.undo.pop_front_if(|(id, ..)| *id <= upto).is_some() {}
        self.high_watermark = high_watermark;
    }

    /// Rolls back this write and all later ones.
    pub fn roll_back(&mut self, from: WriteId) {
        while let Some((_, key, before)) = self.undo.pop_back_if(|(id, ..)| *id >= from) {
            self.set(&key, before);
        }
        self.maintenance.on_rollback();
    }

    /// When [`Self::tick`] is due.
    #[must_use]
    pub fn deadline(&self) -> Mono {
        self.maintenance.deadline()
    }

    /// Validates in Kafka's order.
    fn handle(
        &mut self,
        world: &World<'_>,
        request: Request,
        out: &mut Vec<Output>,
    ) -> Result<PartitionState, Response> {
        let Request { key, operation } = request;
        let (leader_epoch, state_epoch) = match &operation {
            Operation::Initialize { state_epoch, .. } => (None, Some(*state_epoch)),
            Operation::Read { leader_epoch: READ_ONLY_EPOCH } => {
                return Ok(self.get(&key).cloned().unwrap_or_default());
            }
            Operation::Read { leader_epoch } => (Some(*leader_epoch), None),
            Operation::Write(change) => (Some(change.leader_epoch), Some(change.state_epoch)),
            Operation::Delete | Operation::ReadSummary => (None, None),
        };
        if key.partition < 0 {
            return Err(Response::invalid("The partition index is negative."));
        }
        if leader_epoch.is_some_and(i32::is_negative) {
            return Err(Response::invalid("The leader epoch is negative."));
        }
        if state_epoch.is_some_and(i32::is_negative) {
            return Err(Response::invalid("The state epoch is negative."));
        }
        if matches!(&operation, Operation::Write(change) if !change.batches.iter().all(StateBatch::is_valid))
        {
            return Err(Response::invalid("A state batch has invalid offsets, delivery count or state."));
        }
        let entry = self.entries.get(&key);
        if let Some(entry) = entry {
            if leader_epoch.is_some_and(|epoch| epoch < entry.leader_epoch_max) {
                return Err(fenced(&key, ErrorCode::FencedLeaderEpoch, out));
            }
            let is_of_deleted = matches!(operation, Operation::Write(_)) && self.deleted.keys.contains(&key);
            if is_of_deleted || state_epoch.is_some_and(|epoch| epoch < entry.current.state.state_epoch) {
                return Err(fenced(&key, ErrorCode::FencedStateEpoch, out));
            }
        }
        let is_known = (world.partitions_count)(key.topic).is_some_and(|count| key.partition < count);
        let (record, result) = match (operation, entry) {
            (Operation::Read { .. } | Operation::Write(_), None) => {
                return Err(Response::invalid("The share-partition is not initialized."));
            }
            _ if !is_known => return Err(Response::error(ErrorCode::UnknownTopicOrPartition)),
            (Operation::Delete | Operation::ReadSummary, None) => return Ok(PartitionState::default()),
            (Operation::ReadSummary, Some(entry)) => return Ok(entry.summary()),
            (Operation::Delete, Some(_)) => {
                self.deleted.insert(&key);
                (Record::Tombstone(key), PartitionState::default())
            }
            // A late copy would erase the progress (KAFKA-21516). With a start offset it may be a reset, for
            // which Kafka 4.4's group coordinator keeps the epoch.
            (Operation::Initialize { state_epoch, start_offset: -1 }, Some(entry))
                if state_epoch == entry.current.state.state_epoch =>
            {
                return Ok(PartitionState::default());
            }
            (Operation::Initialize { state_epoch, start_offset }, entry) => {
                let delivery_complete_count = if start_offset == -1 { -1 } else { 0 };
                let state = PartitionState {
                    state_epoch,
                    start_offset,
                    delivery_complete_count,
                    ..Default::default()
                };
                (Record::Snapshot(key, next_snapshot(world, entry, state)), PartitionState::default())
            }
            (Operation::Read { leader_epoch }, Some(entry)) => {
                self.deleted.keys.remove(&key);
                let state = PartitionState { leader_epoch, ..entry.current.state.clone() };
                if leader_epoch == entry.current.state.leader_epoch {
                    return Ok(state);
                }
                (entry.record(world, key, PartitionState { leader_epoch, ..entry.summary() }), state)
            }
            (Operation::Write(write), Some(entry)) => {
                if write.batches.len() > BATCHES_COUNT_MAX {
                    return Err(Response::invalid(TOO_MANY_BATCHES));
                }
                (entry.record(world, key, entry.change(&write)), PartitionState::default())
            }
        };
        let entry = applied(entry, &record, self.high_watermark);
        if entry.as_ref().is_some_and(|entry| entry.current.state.batches.len() > BATCHES_COUNT_MAX) {
            return Err(Response::invalid(TOO_MANY_BATCHES));
        }
        self.maintenance.on_write();
        self.write(record, entry, out);
        Ok(result)
    }

    /// `entry` is the key's state after the record.
    fn write(&mut self, record: Record, entry: Option<Entry>, out: &mut Vec<Output>) {
        self.written.0 += 1;
        let before = self.set(record.key(), entry);
        self.undo.push_back((self.written, record.key().clone(), before));
        out.push(Output::Write(Write { id: self.written, kind: Kind::Plain, records: vec![record] }));
    }

    fn set(&mut self, key: &SharePartitionKey, entry: Option<Entry>) -> Option<Entry> {
        match entry {
            Some(entry) => self.entries.insert(key.clone(), entry),
            None => self.entries.remove(key),
        }
    }
}

const TOO_MANY_BATCHES: &str = "The share-partition has too many state batches.";

impl Entry {
    fn summary(&self) -> PartitionState {
        PartitionState { batches: Vec::new(), ..self.current.state }
    }

    /// The update to store for a WriteShareGroupState. Writes may arrive out of order, so the delivery
    /// complete count is taken from the write with the highest start offset.
    fn change(&self, write: &PartitionState) -> PartitionState {
        let state = &self.current.state;
        let (start_offset, delivery_complete_count) = (state.start_offset, state.delivery_complete_count)
            .max((write.start_offset, write.delivery_complete_count));
        let batches = normalize(&write.batches, start_offset);
        PartitionState { start_offset, delivery_complete_count, batches, ..*state }
    }

    /// Builds a ShareUpdate record, or a ShareSnapshot record if enough updates were written since the last
    /// snapshot.
    fn record(&self, world: &World<'_>, key: SharePartitionKey, change: PartitionState) -> Record {
        if self.updates_count < world.settings.updates_per_snapshot {
            let change = PartitionState { state_epoch: 0, ..change };
            return Record::Update { key, snapshot_epoch: self.current.epoch, change };
        }
        Record::Snapshot(key, next_snapshot(world, Some(self), updated(&self.current.state, &change)))
    }
}

/// The key's entry after applying a record at `offset`.
fn applied(before: Option<&Entry>, record: &Record, offset: Offset) -> Option<Entry> {
    let (current, updates_count, snapshot_offset) = match (record, before) {
        (Record::Tombstone(_), _) => return None,
        (Record::Snapshot(_, snapshot), _) => (snapshot.clone(), 0, offset),
        (Record::Update { change, .. }, Some(before)) => {
            let current = Snapshot { state: updated(&before.current.state, change), ..before.current };
            (current, before.updates_count.saturating_add(1), before.snapshot_offset)
        }
        // The snapshot before this update was pruned, so a newer snapshot or a tombstone follows in the log.
        (Record::Update { snapshot_epoch, change, .. }, None) => {
            (Snapshot { epoch: *snapshot_epoch, state: change.clone(), ..Snapshot::default() }, 0, offset)
        }
    };
    let leader_epoch_max = current.state.leader_epoch.max(before.map_or(0, |before| before.leader_epoch_max));
    Some(Entry { current, updates_count, leader_epoch_max, snapshot_offset })
}

/// A state after an update, in which -1 leaves the start offset or the leader epoch as it is.
fn updated(state: &PartitionState, change: &PartitionState) -> PartitionState {
    let start_offset = if change.start_offset == -1 { state.start_offset } else { change.start_offset };
    PartitionState {
        state_epoch: state.state_epoch,
        leader_epoch: if change.leader_epoch == -1 { state.leader_epoch } else { change.leader_epoch },
        start_offset,
        delivery_complete_count: change.delivery_complete_count,
        batches: merge(&state.batches, &change.batches, start_offset),
    }
}

fn next_snapshot(world: &World<'_>, before: Option<&Entry>, state: PartitionState) -> Snapshot {
    let epoch = before.map_or(0, |before| before.current.epoch.wrapping_add(1));
    Snapshot { epoch, state, create_timestamp: world.now.wall.0, write_timestamp: world.now.wall.0 }
}

fn fenced(key: &SharePartitionKey, code: ErrorCode, out: &mut Vec<Output>) -> Response {
    let event = LogEvent::info("rejected a share state request with an old epoch")
        .with("group", &key.group)
        .with("topic.id", key.topic)
        .with("partition", key.partition)
        .with("error", code.name());
    out.push(event.into());
    Response::error(code)
}
