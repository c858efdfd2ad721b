//! Serves each read of a folder's sequential reader with one *run*: exactly the batches that it gets.
//!
//! Blocks cost a pass over cold memory for the CRCs, and a copy wherever a read crosses into the next block.
//! A folder charges nothing for a request, so a run starts at the reader's position, and each slice is
//! checked while it is in the CPU's cache. Read-ahead is left to the kernel. A run is loaded through the
//! cache, so it counts against the capacity and outlives a fetch that times out.
//!
//! Invariant: only whole batches whose CRCs match are returned. Gaps in the offsets, corruption and batches
//! larger than a read are left to `read`.

use std::ops::RangeInclusive;
use std::sync::Arc;

use bytes::Bytes;
use storage::batch::BatchBounds;
use storage::checker::Checker;
use storage::names;
use storage::store::{SegmentRead, StoreError, StoredSegment};

use crate::cache::{Entry, Part};
use crate::failure::Outcome;
use crate::load::Loader;
use crate::read::{Batches, Mark};

/// The read sizes that use runs. Smaller reads share a block, and larger ones load their blocks in parallel.
pub const RUN_BYTES: RangeInclusive<u32> = 256 << 10..=4 << 20;

struct Run {
    bytes: Bytes,
    /// The length of the whole, valid batches at the start of `bytes`.
    checked_len: u32,
}

/// Reads the batches from `start` on, and returns whether it had to wait. `None` if the read needs blocks.
pub async fn read(loader: &Arc<Loader>, read: &SegmentRead, start: Mark) -> Outcome<Option<(Batches, bool)>> {
    let SegmentRead { segment, bytes_max, .. } = read;
    let entry = load(loader, segment, start, *bytes_max);
    let has_waited = !entry.is_ready();
    let run = match entry.value().await {
        // The object is too short, but may still have some of these batches.
        Err(failure) if failure.error == StoreError::Corrupt => return Ok(None),
        run => run?,
    };
    loader.cache.remove((segment.into(), Part::Run(start.position)));
    let mut len = 0;
    let mut next = start.floor;
    while let Ok(batch) = BatchBounds::parse(&run.bytes[len as usize..])
        && batch.base == next
        && batch.last < read.end
        && batch.size <= run.checked_len.min(*bytes_max) - len
    {
        len += batch.size;
        next = batch.last.plus(1);
    }
    // A response keeps the whole buffer in memory, but counts only its own bytes.
    if len as usize <= run.bytes.len() / 2 {
        return Ok(None);
    }
    let end = Mark { position: start.position + len, floor: next };
    Ok(Some((Batches { bytes: run.bytes.slice(..len as usize), start, end, next }, has_waited)))
}

fn load(loader: &Arc<Loader>, segment: &StoredSegment, start: Mark, bytes_max: u32) -> Entry<Run> {
    let position = u64::from(start.position);
    let len = bytes_max.min(segment.size_bytes - start.position);
    loader.cached(segment, Part::Run(start.position), len as usize, move |loader, segment| async move {
        let key = loader.layout.key(&segment, names::LOG)?;
        let checker = Checker::new(position, start.floor, segment.last.plus(1));
        let (buffer, end) = loader.backend.get_checked(&key, checker, len).await?;
        Ok((Run { bytes: buffer.freeze(), checked_len: (end - position) as u32 }, len as usize))
    })
}
