//! Writes the new segments of a repair (`log::repair`), in steps that each move a few megabytes: the log's
//! own batches before the hole, those of other replicas as they arrive, and its own after the hole.
//!
//! Invariants:
//! - The log does not change before [`Repair::swap`], so a repair can be cancelled at any time until then.
//! - Offsets that are not refilled stay a hole, with the corrupt bytes if there were any. Its mark is durable
//!   before the swap.

mod transactions;

use std::io::{self, ErrorKind};
use std::ops::Range;
use std::path::Path;

use bytes::Bytes;
use protocol::Offset;

use super::clean::copy::Copy;
use super::clean::{CleanError, SPARE_BYTES, STEP_BYTES, open_source};
use super::recover::{Crc, walk_headers};
use super::walk::{Step, Walk};
use super::{hole_marks, replace};
use crate::batch::Header;
use crate::epochs::EpochStart;
use crate::file::{Disk, read_full};
use crate::log::Hole;
use crate::log::clean::Source;
use crate::log::repair::{LaterSegment, Refill, Refilled, RepairPlan};
use crate::names;
use crate::segment::end_max;
use crate::work::Replace;
use transactions::Replay;

/// A repair in progress.
pub struct Repair {
    pub plan: RepairPlan,
    pub refilled: Refilled,
    phase: Phase,
    output: Option<Output>,
    /// The base offsets of the segments that were begun.
    bases: Vec<Offset>,
    /// The read position in the segment whose batches are kept.
    position: u32,
    /// The offset after the last batch or hole of the output.
    next: Offset,
    /// Valid batches of other replicas that have yet to be written.
    batches: Bytes,
    /// The offsets below this stay a hole, although the whole log is replaced.
    lost_end: Offset,
    /// No further batches will come.
    is_ending: bool,
    /// Bytes read and written since the last `take_moved`.
    moved: u64,
}

/// Where the output is, relative to the hole.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    Before,
    Inside,
    After,
}

struct Output {
    copy: Copy,
    replay: Replay,
}

/// The result of a step.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Progress {
    More,
    /// All batches are written, and the repair takes further ones.
    Waiting,
    /// The new segments are complete and durable.
    Done,
}

impl Repair {
    #[must_use]
    pub fn new(plan: RepairPlan) -> Self {
        Self {
            refilled: Refilled::default(),
            phase: Phase::Before,
            output: None,
            bases: Vec::new(),
            position: 0,
            next: plan.segments.start,
            batches: Bytes::new(),
            lost_end: Offset::NONE,
            is_ending: false,
            moved: 0,
            plan,
        }
    }

    /// Takes the next batches, which the caller has checked. `is_last` says that no more follow.
    pub fn put(&mut self, batches: Bytes, is_last: bool) {
        assert!(self.batches.is_empty(), "the previous batches are written first");
        self.batches = batches;
        self.is_ending = is_last;
    }

    /// The replica that supplies the whole log has lost its offsets below `end` too.
    pub fn keep_start_lost(&mut self, end: Offset) {
        self.lost_end = end;
    }

    /// Bytes read and written since the last call.
    pub fn take_moved(&mut self) -> u64 {
        std::mem::take(&mut self.moved)
    }

    /// Performs one bounded step.
    pub fn step(&mut self, disk: &dyn Disk) -> Result<Progress, CleanError> {
        // The other replica's log is taken to be as large as this one.
        let is_due = self.plan.kept.is_some() || self.output.is_none();
        let old_bytes = if is_due { self.plan.old_bytes.saturating_sub(self.position.into()) } else { 0 };
        let needed_bytes = old_bytes + self.batches.len() as u64;
        // The repair must not fill the disk for the other logs.
        if let Ok(space) = disk.space(&self.plan.dir) {
            let spare_bytes = if self.plan.kept.is_some() { needed_bytes } else { space.total_bytes / 16 };
            // All must fit before a copy begins. It could be discarded halfway, again and again, and a
            // restart would take the rest for a hole in the middle.
            let fifth = space.total_bytes / 5;
            let is_first = self.output.is_none();
            let expected = |bytes: u64| bytes.max(fifth.min(self.plan.config.segment_bytes.into()));
            let freed = self.plan.freed_bytes.map(|it| if is_first { expected(it) } else { 0 });
            let freed_bytes = freed.map_or(0, |bytes| fifth + bytes.min(space.total_bytes / 2));
            if space.free_bytes < needed_bytes + spare_bytes.min(SPARE_BYTES).max(freed_bytes) {
                return Err(CleanError::NoSpace { needed_bytes, free_bytes: space.free_bytes });
            }
        }
        let mut output = match self.output.take() {
            Some(output) => output,
            None => Output {
                replay: Replay::begin(disk, &self.plan)?,
                copy: self.begin_segment(disk, self.plan.segments.start)?,
            },
        };
        let progress = self.write(disk, &mut output);
        self.output = Some(output);
        progress
    }

    /// Performs [`Correcting::Replay`](crate::log::repair::Correcting::Replay).
    pub fn replay(&mut self, disk: &dyn Disk, later: &LaterSegment) -> io::Result<()> {
        self.moved += u64::from(later.source.size);
        let output = self.output.as_mut().expect("the new segments are written first");
        output.replay.correct(disk, &self.plan, later, &mut self.refilled)
    }

    /// Performs the result of `Log::begin_swap`. A failed swap can be retried.
    pub fn swap(&self, disk: &dyn Disk, work: &Replace) -> io::Result<()> {
        assert!(self.phase == Phase::After, "the log changes only once the new segments are written");
        self.refilled.holes.iter().try_for_each(|hole| hole_marks::create(disk, &self.plan.dir, hole))?;
        transactions::prepare_snapshots(disk, &self.plan, &self.refilled)?;
        replace::replace(disk, work)?;
        transactions::rename_snapshots(disk, &self.plan, &self.refilled, names::SWAP, "")
    }

    /// Cancels the repair and deletes its files. The first segment's go last: they keep a startup from
    /// swapping in any others.
    pub fn discard(self, disk: &dyn Disk) -> io::Result<()> {
        transactions::discard_snapshots(disk, &self.plan, &self.refilled)?;
        self.bases.iter().rev().try_for_each(|base| replace::remove_copy(disk, &self.plan.dir, *base))
    }

    fn write(&mut self, disk: &dyn Disk, output: &mut Output) -> Result<Progress, CleanError> {
        let hole = self.plan.hole;
        let upto = self.moved + STEP_BYTES;
        if self.phase == Phase::Before {
            if !self.copy_own(disk, output, hole.position, upto)? {
                return Ok(Progress::More);
            }
            self.phase = Phase::Inside;
            self.next = self.next.max(self.plan.offsets.start);
        }
        if self.phase == Phase::Inside {
            if self.next < self.lost_end {
                self.keep_hole(disk, output, self.next..self.lost_end, 0..0)?;
                self.finish_segment(disk, output, self.lost_end)?;
                output.copy = self.begin_segment(disk, self.lost_end)?;
            }
            let is_full = self.put_batches(disk, output)?;
            if !self.is_ending {
                return Ok(Progress::Waiting);
            }
            // The next repair of a full segment inserts another one.
            let position_end = if is_full { hole.position } else { hole.position_end };
            self.leave_gap(disk, output, self.plan.offsets.end, position_end)?;
            self.phase = Phase::After;
            self.position = hole.position_end;
        }
        if !self.copy_own(disk, output, u32::MAX, upto)? {
            return Ok(Progress::More);
        }
        let end = self.plan.segments.end;
        self.finish_segment(disk, output, end)?;
        let last = self.refilled.holes.last().filter(|hole| hole.end == end).map(|hole| hole.from);
        for at in last.into_iter().chain([end]) {
            output.replay.compare(disk, &self.plan, at, &mut self.refilled)?;
        }
        Ok(Progress::Done)
    }

    /// Copies the log's own batches and other holes up to a position. Returns false if another step is
    /// needed.
    fn copy_own(
        &mut self,
        disk: &dyn Disk,
        output: &mut Output,
        end: u32,
        upto: u64,
    ) -> Result<bool, CleanError> {
        let Some(source) = self.plan.kept.clone() else { return Ok(true) };
        let Some(file) = open_source(disk, &self.plan.dir, &source)? else { return Ok(true) };
        let mut walk = Walk::new(&*file, 0, source.size.into());
        while self.moved < upto {
            let is_next = |it: &&Hole| {
                it.position == self.position && it.end > self.next && !it.is_same(&self.plan.hole)
            };
            if let Some(&other) = source.holes.iter().find(is_next) {
                self.keep_hole(disk, output, other.from..other.end, other.position..other.position_end)?;
                self.position = other.position_end;
                continue;
            }
            if self.position >= end.min(source.size) {
                return Ok(true);
            }
            walk.seek(self.position.into());
            let is_valid = |it: &Header| it.last >= self.next && it.last < self.plan.segments.end;
            match walk.next_whole_from(self.next)? {
                Step::Batch { header, bytes, .. } if is_valid(&header) && header.crc_matches(bytes) => {
                    self.put_batch(output, &header, bytes)?;
                    self.position += header.size;
                }
                _ => return Err(CleanError::Unreadable(source.id, self.position)),
            }
        }
        Ok(false)
    }

    /// Writes the other replicas' batches. A segment ends the repair at an offset gap, unless the log's own
    /// batches follow, and when it is full. Returns whether it is.
    fn put_batches(&mut self, disk: &dyn Disk, output: &mut Output) -> Result<bool, CleanError> {
        let hole = self.plan.hole;
        let batches = std::mem::take(&mut self.batches);
        let is_last = self.plan.kept.as_ref().is_none_or(|kept| hole.position_end >= kept.size);
        let mut rest = &batches[..];
        while let Ok(header) = Header::parse(rest) {
            let batch = rest.split_off(..header.size as usize).expect("the caller has checked the batches");
            let first = if header.magic == 2 { header.base } else { self.next };
            let is_first = self.next <= self.plan.offsets.start.max(self.lost_end);
            let size = output.copy.size() + u64::from(header.size);
            let is_full = (!is_first && size > u64::from(self.plan.config.segment_bytes))
                || header.last >= end_max(output.copy.base());
            match self.plan.refill {
                Refill::Whole if is_full => {
                    self.finish_segment(disk, output, first)?;
                    output.copy = self.begin_segment(disk, first)?;
                }
                Refill::Partial if is_last && !is_first && (is_full || first > self.next) => {
                    self.is_ending = true;
                    return Ok(first <= self.next);
                }
                _ => self.leave_gap(disk, output, first, hole.position_end)?,
            }
            if header.magic == 2 && self.refilled.epochs.last().is_none_or(|it| it.epoch != header.epoch) {
                self.refilled.epochs.push(EpochStart { epoch: header.epoch, start: header.base });
            }
            self.put_batch(output, &header, batch)?;
        }
        Ok(false)
    }

    fn put_batch(&mut self, output: &mut Output, header: &Header, batch: &[u8]) -> io::Result<()> {
        if header.last >= end_max(output.copy.base()) || !output.copy.put(header, batch)? {
            return Err(ErrorKind::FileTooLarge.into());
        }
        output.replay.apply(header, batch);
        self.next = header.last.plus(1);
        self.moved += 2 * batch.len() as u64;
        Ok(())
    }

    /// Moves on to `end`. The offsets on the way stay a hole, unless the refill is known to be complete.
    fn leave_gap(
        &mut self,
        disk: &dyn Disk,
        output: &mut Output,
        end: Offset,
        position_end: u32,
    ) -> io::Result<()> {
        if self.plan.refill == Refill::Partial && self.next < end && self.plan.log_start < end {
            let positions = self.plan.hole.position..position_end;
            self.keep_hole(disk, output, self.next..end, positions)?;
        }
        self.next = self.next.max(end);
        Ok(())
    }

    /// Puts a hole into the output, with the bytes that the old segment has at these positions.
    fn keep_hole(
        &mut self,
        disk: &dyn Disk,
        output: &mut Output,
        offsets: Range<Offset>,
        positions: Range<u32>,
    ) -> io::Result<()> {
        const PIECE_BYTES: usize = 128 << 10;
        output.replay.skip(offsets.clone(), &self.plan.aborted);
        self.next = offsets.end;
        if offsets.end <= self.plan.log_start {
            return Ok(());
        }
        let position = output.copy.size() as u32;
        let kept = self.plan.kept.as_ref().map(|kept| open_source(disk, &self.plan.dir, kept));
        if let Some(file) = kept.transpose()?.flatten() {
            // A startup deletes the segments that the offsets in a `.swap` file cover, and no CRC covers a
            // base offset. A batch that reaches beyond the segment gets a negative one, which ends the scan.
            // It also gets a wrong CRC, or Kafka would fail to start at that offset.
            let mut walk = Walk::new(&*file, positions.start.into(), positions.end.into());
            let flips = loop {
                let Step::Batch { position, header, .. } = walk.next_header()? else { break None };
                if header.last >= self.plan.segments.end {
                    let position = position as usize;
                    break Some([(position, 0x80), (position + header.checked_from() - 1, 0xff)]);
                }
            };
            for at in positions.clone().step_by(PIECE_BYTES) {
                let mut bytes = vec![0; PIECE_BYTES.min((positions.end - at) as usize)];
                let read = read_full(&*file, &mut bytes, at.into())?;
                for (position, bits) in flips.into_iter().flatten() {
                    if let Some(byte) = position.checked_sub(at as usize).and_then(|it| bytes.get_mut(it)) {
                        *byte ^= bits;
                    }
                }
                output.copy.put_corrupt(&bytes[..read])?;
                self.moved += 2 * read as u64;
            }
        }
        let segment = output.copy.base();
        let position_end = output.copy.size() as u32;
        let Range { start: from, end } = offsets;
        self.refilled.holes.push(Hole { from, end, segment, position, position_end });
        Ok(())
    }

    fn begin_segment(&mut self, disk: &dyn Disk, base: Offset) -> io::Result<Copy> {
        self.bases.push(base);
        Copy::begin(disk, &self.plan.dir, base, self.plan.config.index_interval_bytes)
    }

    fn finish_segment(&mut self, disk: &dyn Disk, output: &mut Output, end: Offset) -> io::Result<()> {
        let base = output.copy.base();
        let mut copy = std::mem::replace(&mut output.copy, Copy::dry_run(&self.plan.dir, end, 0));
        output
            .replay
            .take_aborted(&self.plan, base..end, &self.plan.aborted)
            .into_iter()
            .for_each(|it| copy.put_aborted(it));
        self.refilled.segments.push(copy.finish(disk, self.plan.modified)?);
        Ok(())
    }
}

/// The offset after the last trace of compaction in a segment that ends at `end`: an offset gap that is no
/// hole, or a batch without some of its records.
pub fn compacted_end(
    disk: &dyn Disk,
    dir: &Path,
    source: &Source,
    end: Offset,
) -> io::Result<Option<Offset>> {
    let pass =
        |from| source.holes.iter().fold(from, |from, it| if it.contains(from) { it.end } else { from });
    let mut next = source.id.base;
    let mut found = None;
    let Source { size, holes, .. } = source;
    let corrupt = walk_headers(disk, dir, next..end, *size, holes, Crc::Never, |_, header, _| {
        if header.is_compacted() {
            found = Some(header.last.plus(1));
        } else if header.base > pass(next) {
            found = Some(header.base);
        }
        next = header.last.plus(1);
    })?;
    Ok(if !corrupt.is_empty() || pass(next) < end { Some(end) } else { found.map(|found| found.min(end)) })
}
