//! The ledger of a log's committed batches, as first reported by any replica, and a reader for replica files.

use std::path::Path;

use protocol::Offset;
use protocol::records::{BatchView, Batches};
use sim::disk::SimDisk;
use storage::names;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Entry {
    pub base: i64,
    pub end: i64,
    pub epoch: i32,
    /// The batch's CRC, which stands for the rest of its content in comparisons.
    pub crc: u32,
    pub size: u32,
    /// The producer id and epoch.
    pub producer: (i64, i16),
    pub sequence: i32,
    pub is_transactional: bool,
    pub is_control: bool,
}

/// The committed batches, without gaps from offset 0.
#[derive(Default)]
pub struct Ledger {
    entries: Vec<Entry>,
}

impl Entry {
    pub fn of(batch: &BatchView<'_>) -> Self {
        Self {
            base: batch.base_offset().0,
            end: batch.next_offset().0,
            epoch: batch.leader_epoch().0,
            crc: batch.crc(),
            size: batch.total_len() as u32,
            producer: (batch.producer_id().0, batch.producer_epoch().0),
            sequence: batch.base_sequence(),
            is_transactional: batch.is_transactional(),
            is_control: batch.is_control(),
        }
    }
}

impl Ledger {
    pub fn end(&self) -> i64 {
        self.last().map_or(0, |last| last.end)
    }

    pub fn last(&self) -> Option<Entry> {
        self.entries.last().copied()
    }

    /// The batch that holds an offset.
    pub fn at(&self, offset: i64) -> Option<Entry> {
        self.entries.get(self.entries.partition_point(|entry| entry.end <= offset)).copied()
    }

    /// Records that a replica has committed a batch. Returns whether the batch is new, or the conflicting
    /// entry.
    pub fn take(&mut self, entry: Entry, is_compacted: bool) -> Result<bool, Option<Entry>> {
        match self.at(entry.base) {
            Some(known)
                if known == entry
                    || (is_compacted && known == Entry { crc: known.crc, size: known.size, ..entry }) =>
            {
                Ok(false)
            }
            None if entry.base == self.end() && self.last().is_none_or(|last| last.epoch <= entry.epoch) => {
                self.entries.push(entry);
                Ok(true)
            }
            known => Err(known.or(self.last())),
        }
    }
}

/// The complete batches that end after `from` and by `end`, as long as segments are contiguous.
pub fn read(disk: &SimDisk, dir: &Path, from: i64, end: i64, is_durable: bool) -> Vec<Entry> {
    let mut entries = Vec::new();
    visit(disk, dir, from, end, is_durable, |batch| entries.push(Entry::of(batch)));
    entries
}

/// Visits the batches that `read` returns, with the disk locked.
pub fn visit(
    disk: &SimDisk,
    dir: &Path,
    mut from: i64,
    end: i64,
    is_durable: bool,
    mut look: impl FnMut(&BatchView<'_>),
) {
    while from < end {
        let mut next = from;
        disk.peek(dir, &names::segment_file(Offset(from), names::LOG), is_durable, |bytes| {
            for batch in batches_between(bytes, from, end) {
                next = batch.next_offset().0;
                look(&batch);
            }
        });
        if next <= from {
            break;
        }
        from = next;
    }
}

/// The valid batches of one segment that end after `from` and by `end`.
pub fn batches_between(bytes: &[u8], from: i64, end: i64) -> impl Iterator<Item = BatchView<'_>> {
    let begins_at = |at: &usize| {
        let batch = BatchView::parse(&bytes[*at..]);
        batch.is_ok_and(|it| {
            (it.base_offset().0..it.next_offset().0).contains(&from) && it.check_crc().is_ok()
        })
    };
    let before = Batches::new(bytes).map_while(Result::ok).take_while(|batch| batch.next_offset().0 <= from);
    let mut at = before.map(|batch| batch.total_len()).sum();
    // A power loss may have left corruption before the log start, which is never repaired.
    if at < bytes.len() && !begins_at(&at) {
        at = (0..bytes.len()).find(begins_at).unwrap_or(at);
    }
    let batches = Batches::new(&bytes[at..]).map_while(Result::ok);
    batches.take_while(move |batch| batch.next_offset().0 <= end && batch.check_crc().is_ok())
}
