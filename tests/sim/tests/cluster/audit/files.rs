//! Reads the files of a machine's replicas.

use std::borrow::Cow;
use std::path::Path;

use broker::partitions::partition::Partition;
use sim::assemble::Shape;
use sim::disk::SimDisk;
use storage::log::Hole;
use storage::names::{self, DirKind, DirName};

use super::ledger::{self, Entry};

/// The files of one machine, readable during its node's turn.
#[derive(Clone, Copy)]
pub struct Files<'a> {
    pub disk: &'a SimDisk,
    pub shape: &'a Shape,
}

impl Files<'_> {
    /// A replica's directory. A move may have renamed it before the owning core is notified.
    pub fn dir_of(self, partition: &Partition) -> Cow<'_, Path> {
        let known = partition.log.dir();
        if self.disk.peek_names(known).is_some() {
            return known.into();
        }
        let is_copy = |name: &String| {
            DirName::parse(name).is_some_and(|it| {
                (&*it.topic, it.partition) == (&*partition.topic, partition.key.partition)
                    && matches!(it.kind, DirKind::Current | DirKind::Future)
            })
        };
        let mut log_dirs = self.shape.log_dirs().into_iter();
        let moved =
            log_dirs.find_map(|dir| Some(dir.join(self.disk.peek_names(&dir)?.into_iter().find(is_copy)?)));
        moved.map_or(known.into(), Cow::Owned)
    }

    /// The batches of a replica between two offsets, and before `hole`.
    pub fn read(self, partition: &Partition, from: i64, end: i64, hole: Option<&Hole>) -> Vec<Entry> {
        let end = hole.map_or(end, |hole| hole.from.0.min(end));
        let mut entries = Vec::new();
        if from >= end {
            return entries;
        }
        let dir = self.dir_of(partition);
        let mut bases = partition.log.segments().map(|(base, ..)| base.0).peekable();
        while let Some(base) = bases.next() {
            // Compaction leaves gaps at the end of a segment, and a truncation may not have reached its file
            // yet.
            let end = bases.peek().map_or(end, |next| end.min(*next));
            let from = from.max(base);
            let Some(hole) = hole.filter(|hole| hole.segment.0 == base && from < end) else {
                entries.extend(ledger::read(self.disk, &dir, from, end, false));
                continue;
            };
            // A torn batch may have a valid CRC and any base offset, so only its position excludes it.
            self.disk.peek(&dir, &names::segment_file(hole.segment, names::LOG), false, |bytes| {
                let intact = &bytes[..bytes.len().min(hole.position as usize)];
                entries.extend(ledger::batches_between(intact, from, end).map(|batch| Entry::of(&batch)));
            });
        }
        entries
    }
}
