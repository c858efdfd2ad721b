//! Prepares the copy of a closed segment to the remote store.
//!
//! The copy includes the producer snapshot at the segment's end. A roll writes it, but a crash, a full disk or an earlier compaction may
//! have left none. It is then rebuilt in memory from the newest earlier snapshot and the batch headers after that.

use std::io::{self, ErrorKind};

use protocol::{Offset, Timestamp};

use super::open::Files;
use super::recover::{Noted, walk_headers};
use crate::file::Disk;
use crate::log::{ClosedSegment, LoadedSegment};
use crate::producers::Producers;
use crate::segment::Tip;
use crate::store::{IndexSource, SegmentCopy, StoredSegment};
use crate::{names, snapshot};

/// Changes no file. After an error the copy is planned again.
pub fn prepare(disk: &dyn Disk, closed: ClosedSegment, segment: StoredSegment) -> io::Result<SegmentCopy> {
    let producer_snapshot = IndexSource::Bytes(snapshot_at_end(disk, &closed)?.into());
    // The log may have been truncated, moved or deleted, and the files read may be another log's.
    if closed.log.is_gone() {
        return Err(ErrorKind::NotFound.into());
    }
    let ClosedSegment { log, offset_index, time_index, leader_epochs, txn_index, .. } = closed;
    Ok(SegmentCopy { segment, log, offset_index, time_index, producer_snapshot, leader_epochs, txn_index })
}

fn snapshot_at_end(disk: &dyn Disk, closed: &ClosedSegment) -> io::Result<Vec<u8>> {
    let mut files = Files::list(disk, &closed.dir)?;
    let (mut producers, mut from) = (Producers::new(Offset::ZERO, closed.producers_max), Offset::ZERO);
    for at in Vec::from_iter(files.snapshots.range(..=closed.end).rev().copied()) {
        let bytes = match files.snapshot(disk, at) {
            Err(error) if error.kind() == ErrorKind::InvalidData => continue,
            bytes => bytes?,
        };
        let Some(entries) = snapshot::decode(bytes) else { continue };
        if at == closed.end {
            return Ok(bytes.to_vec());
        }
        entries.into_iter().for_each(|(id, entry)| producers.load(id, entry));
        producers.set_end(at);
        from = at;
        break;
    }
    let first = files.bases.partition_point(|base| *base <= from).saturating_sub(1);
    for &base in files.bases[first..].iter().take_while(|base| **base < closed.end) {
        let size = files.entry(base, names::LOG).map_or(0, |entry| entry.len as u32);
        let segment = LoadedSegment::new(base, Tip { size, ..Tip::empty(base) }, Timestamp::NONE, Vec::new());
        walk_headers(disk, &closed.dir, &segment, &[], |position, header, bytes| {
            if let Some(batch) = Noted::of(position, header, bytes).filter(|batch| batch.last >= from) {
                producers.apply(&batch.info, batch.base, None, false);
            }
        })?;
    }
    Ok(snapshot::encode(&producers))
}
