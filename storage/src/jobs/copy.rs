//! Prepares the copy of a closed segment to the remote store: checks its batches, and gathers its files.
//!
//! The copy includes the producer snapshot at the segment's end. A roll writes it, but a crash, a full disk
//! or an earlier compaction may have left none. It is then rebuilt in memory from the newest earlier snapshot
//! and the batch headers after that.

use std::io::{self, ErrorKind};

use protocol::Offset;

use super::open::Files;
use super::recover::{Crc, ReplayBatch, walk_headers};
use crate::checker::{Checker, CorruptBatch};
use crate::file::{Disk, FileRef, read_full};
use crate::log::{ClosedSegment, Hole};
use crate::producers::Producers;
use crate::store::{IndexSource, SegmentCopy, StoredSegment};
use crate::{names, snapshot};

const READ_BYTES: u32 = 256 << 10;

/// A check of all batches of a closed segment outside of its known holes, which may take several jobs.
pub struct SegmentCheck {
    log: FileRef,
    size_bytes: u32,
    /// The position of the next read.
    position: u32,
    checker: Checker,
    holes: Vec<Hole>,
    end: Offset,
}

pub enum CheckResult {
    Intact,
    Corrupt(CorruptBatch),
    Paused(Box<SegmentCheck>),
}

impl SegmentCheck {
    #[must_use]
    pub fn new(closed: &ClosedSegment) -> Box<Self> {
        let checker = Checker::new(0, closed.base, closed.end);
        Box::new(Self {
            log: closed.log.clone(),
            size_bytes: closed.size_bytes,
            position: 0,
            checker,
            holes: closed.holes.clone(),
            end: closed.end,
        })
    }

    /// Checks up to `bytes_max` further bytes of the segment.
    pub fn run(mut self: Box<Self>, disk: &dyn Disk, bytes_max: u32) -> io::Result<CheckResult> {
        let ahead = self.holes.iter().filter(|hole| hole.position_end > self.position);
        let hole = ahead.min_by_key(|hole| hole.position).copied();
        let limit = hole.map_or(self.size_bytes, |hole| hole.position.clamp(self.position, self.size_bytes));
        let end = limit.min(self.position.saturating_add(bytes_max));
        let mut buffer = vec![0; READ_BYTES.min(end - self.position) as usize];
        while self.position < end {
            let piece = &mut buffer[..READ_BYTES.min(end - self.position) as usize];
            let len = read_full(self.log.get(disk)?, piece, self.position.into())?;
            if let Err(corrupt) = self.checker.take(&piece[..len]) {
                return Ok(CheckResult::Corrupt(corrupt));
            }
            if len < piece.len() {
                return Ok(CheckResult::Corrupt(self.checker.here()));
            }
            self.position += len as u32;
        }
        if let Some(hole) = hole.filter(|_| end == limit) {
            self.holes.retain(|other| *other != hole);
            self.position = hole.position_end.min(self.size_bytes);
            self.checker = Checker::new(self.position.into(), hole.end, self.end);
            return Ok(CheckResult::Paused(self));
        }
        Ok(if end < self.size_bytes {
            CheckResult::Paused(self)
        } else if self.checker.position() < u64::from(end) {
            CheckResult::Corrupt(self.checker.here())
        } else {
            CheckResult::Intact
        })
    }
}

/// Builds the store's copy request without changing any file. After an error the caller plans the copy again.
pub fn prepare(disk: &dyn Disk, closed: ClosedSegment, segment: StoredSegment) -> io::Result<SegmentCopy> {
    let producer_snapshot = IndexSource::Bytes(snapshot_at_end(disk, &closed)?.into());
    // The log may have been truncated, moved or deleted, and the files read may be another log's.
    let is_short = || Ok::<_, io::Error>(closed.log.get(disk)?.len()? < u64::from(closed.size_bytes));
    if closed.log.is_gone() || (closed.size_bytes > 0 && is_short()?) {
        return Err(ErrorKind::NotFound.into());
    }
    let ClosedSegment { log, offset_index, time_index, leader_epochs, txn_index, .. } = closed;
    Ok(SegmentCopy { segment, log, offset_index, time_index, producer_snapshot, leader_epochs, txn_index })
}

fn snapshot_at_end(disk: &dyn Disk, closed: &ClosedSegment) -> io::Result<Vec<u8>> {
    let mut files = Files::list(disk, &closed.dir)?;
    let mut producers = Producers::new(Offset::ZERO, closed.producers_max);
    let mut from = Offset::ZERO;
    for at in Vec::from_iter(files.snapshots.range(..=closed.end).rev().copied()) {
        let bytes = match files.snapshot(disk, at) {
            Err(error) if error.kind() == ErrorKind::InvalidData => continue,
            bytes => bytes?,
        };
        let Some(loaded) = snapshot::load(bytes, at, closed.producers_max) else { continue };
        if at == closed.end {
            return Ok(bytes.to_vec());
        }
        producers = loaded;
        from = at;
        break;
    }
    let first = files.bases.partition_point(|base| *base <= from).saturating_sub(1);
    for &base in files.bases[first..].iter().take_while(|base| **base < closed.end) {
        let size = files.entry(base, names::LOG).map_or(0, |entry| entry.len as u32);
        walk_headers(disk, &closed.dir, base..closed.end, size, &[], Crc::Always, |at, header, bytes| {
            if let Some(batch) = ReplayBatch::of(at, header, bytes).filter(|batch| batch.last >= from) {
                producers.apply(&batch.info, batch.base, None, false);
            }
        })?;
    }
    Ok(snapshot::encode(&producers))
}
