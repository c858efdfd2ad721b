//! The expected state at each crash point: the requests sent and the time of their acknowledgements.
//!
//! Crash points are numbered by disk operation. An acknowledgement before a point must hold after a crash
//! there.

use std::collections::{BTreeMap, BTreeSet};

use protocol::Uuid;
use sim::disk::{Crash, Moment};
use sim::limits::Limits;
use sim::logfile::log_of;
use sim::model;

/// The records that a topic may delete.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Goes {
    Nothing,
    /// The oldest segments, as long as this many bytes remain.
    BySize(usize),
    /// Records removed by DeleteRecords.
    Deleted,
    /// Records superseded by a newer record of the same key.
    Older,
}

/// The timing of a request.
#[derive(Clone, Copy, Debug)]
pub struct Timing {
    /// The disk operation count when the request was sent.
    pub at: u64,
    /// The disk operation count when the response arrived.
    pub completed: u64,
}

impl Timing {
    /// Whether the response arrived before `moment`.
    pub fn holds_at(self, moment: &Moment) -> bool {
        self.completed < moment.operation
    }

    /// Whether the request may have been applied before `moment`.
    pub fn is_known_at(self, moment: &Moment) -> bool {
        self.at < moment.operation
    }
}

/// A batch that was acknowledged.
pub struct Batch {
    pub base: i64,
    pub next: i64,
    pub bytes: Vec<u8>,
    pub timing: Timing,
}

/// A record of an acknowledged batch.
#[derive(Clone, Copy, Debug)]
pub struct Record {
    /// 0 for a tombstone.
    pub id: u64,
    pub key: u64,
    pub timestamp: i64,
    /// The index of the record's batch.
    pub batch: usize,
}

/// A topic with one partition and one idempotent producer.
pub struct Topic {
    pub name: &'static str,
    pub id: Uuid,
    pub goes: Goes,
    /// Records are durable when they are acknowledged.
    pub is_synced: bool,
    /// The topic's records are written in transactions.
    pub is_transactional: bool,
    pub batches: Vec<Batch>,
    pub records: BTreeMap<i64, Record>,
    /// The log start offsets that clients requested.
    pub starts: Vec<(i64, Timing)>,
}

/// A transaction's record offsets and requested outcome.
pub struct Transaction {
    pub offsets: Vec<i64>,
    pub commits: bool,
    pub ended: Option<Timing>,
}

impl Topic {
    /// The offsets that must survive a crash, unless the topic's policy deletes them.
    pub fn required(&self, moment: &Moment, crash: Crash) -> BTreeSet<i64> {
        let acked =
            self.records.iter().filter(|(_, record)| self.batches[record.batch].timing.holds_at(moment));
        let acked = acked.map(|(offset, _)| *offset);
        if crash == Crash::Process || self.is_synced {
            return acked.collect();
        }
        // With retention, the log starts at its first segment.
        let retention_bytes = (self.goes != Goes::Nothing).then_some(0);
        let limits = Limits { retention_bytes, ..Limits::default() };
        let topic = model::Topic {
            name: self.name.to_owned(),
            id: self.id,
            state: model::TopicState::Live,
            configs: Vec::new(),
            limits,
            is_coordinated: false,
            has_namesake: false,
            parts: Vec::new(),
        };
        let durable = log_of(&moment.disk.durable_files(), &topic, 0).records;
        acked.filter(|offset| durable.contains_key(offset)).collect()
    }

    /// The possible log start offsets after a crash.
    pub fn starts_at(&self, moment: &Moment) -> BTreeSet<i64> {
        let held =
            self.starts.iter().rfind(|(_, timing)| timing.holds_at(moment)).map_or(0, |(start, _)| *start);
        let in_flight = self.starts.iter().filter(|(_, timing)| timing.is_known_at(moment));
        in_flight.map(|(start, _)| *start).filter(|start| *start >= held).chain([held]).collect()
    }

    /// The size of the batches from offset `start` that were sent before `moment`.
    pub fn bytes_from(&self, start: i64, moment: &Moment) -> usize {
        let there =
            self.batches.iter().filter(|batch| batch.base >= start && batch.timing.is_known_at(moment));
        there.map(|batch| batch.bytes.len()).sum()
    }
}
