//! Plans a patch: overwriting a hole in a closed segment with another replica's copy of its batches.
//!
//! Invariants:
//! - A patch writes exactly the hole's bytes, so a crash during it leaves at worst the same hole.
//! - Its batches have this log's leader epochs at their offsets, so they are the ones that were lost.

use std::path::PathBuf;

use protocol::Offset;

use super::{Hole, Log};
use crate::batch::Header;
use crate::segment::Stage;

impl Log {
    /// Whether a hole was found after the log was opened, and no patch of it has failed. Recovery leaves the
    /// batches of the holes that it finds out of the indexes and the producer state.
    #[must_use]
    pub fn is_new_hole(&self, hole: &Hole) -> bool {
        self.new_holes.contains(hole)
    }

    #[must_use]
    pub fn is_patching(&self) -> bool {
        self.is_patching
    }

    /// The log's directory and the bytes for `jobs::scrub::patch`, if `records` begin with batches that fill
    /// the hole exactly. [`Log::end_patch`] must follow.
    pub fn maybe_begin_patch(&mut self, hole: Hole, records: &[u8]) -> Option<(PathBuf, Vec<u8>)> {
        let segment = &self.segments[self.segment_index(hole.segment)?];
        let is_settled = segment.stage == Stage::Finished && self.is_in_place(segment.id());
        if self.is_patching || !is_settled || !self.is_new_hole(&hole) {
            return None;
        }
        let size = hole.position_end.checked_sub(hole.position).filter(|size| *size > 0)?;
        let (bytes, after) = records.split_at_checked(size as usize)?;
        let (mut rest, mut next) = (bytes, hole.from);
        while !rest.is_empty() {
            let header = Header::parse(rest).ok()?;
            let batch = rest.split_off(..header.size as usize)?;
            let is_lost_batch = header.base >= next
                && header.last < hole.end
                && self.epochs.epoch_for(header.last) == Some(header.epoch);
            if !is_lost_batch || !header.crc_matches(batch) {
                return None;
            }
            next = header.last.plus(1);
        }
        self.is_patching = next == hole.end || Header::parse(after).is_ok_and(|it| it.base >= hole.end);
        self.is_patching.then(|| (self.dir().to_owned(), bytes.to_vec()))
    }

    /// Unless it `is_filled`, only a truncation can remove the hole from now on.
    pub fn end_patch(&mut self, hole: Hole, is_filled: bool) {
        self.is_patching = false;
        self.new_holes.retain(|new| *new != hole);
        if is_filled {
            self.holes.retain(|known| *known != hole);
            self.segment_mut(hole.segment).into_iter().for_each(|it| it.removed_end = Offset::NONE);
            self.cached_locations.clear();
        }
    }
}
