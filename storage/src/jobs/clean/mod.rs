//! Compaction of one log, in steps that each read a few megabytes.
//!
//! First builds the offset map from as many dirty records as fit in memory. Then copies every segment without
//! its superseded records, merging small segments. Each finished copy is returned to replace its sources
//! (`Log::begin_replacement`, `jobs::replace`). The log does not change before that, so a compaction can be
//! cancelled at any time.
//!
//! Uses the time of its plan throughout. Retains the same records as Kafka (`filter`, `transactions`).

pub(super) mod copy;
mod filter;
mod keys;
mod large;
mod transactions;

use std::collections::VecDeque;
use std::io;
use std::ops::Range;
use std::path::Path;

use protocol::records::BatchView;
use protocol::{Offset, Rng};

use super::perform::is_full;
use super::recover::pass_hole;
use super::replace::remove_copy;
use super::walk::{Step, Walk};
use crate::batch::Header;
use crate::file::{Disk, File, OpenMode, ReserveUse};
use crate::log::LoadedSegment;
use crate::log::clean::{CleanPlan, OPENED_COUNT_MAX, Source};
use crate::names;
use crate::segment::SegmentId;

use copy::Copy;
use filter::{BatchRetention, Fault, Filter, RecordRetention, Retained};
pub use keys::KeyBudget;
use keys::Keys;
use large::LargeBatches;
use transactions::{Transactions, TxnStatus};

/// Approximate bytes read per step.
pub(super) const STEP_BYTES: u64 = 4 << 20;
/// With less free space than this beyond the size of its sources, a copy is measured in a dry run first.
pub(super) const SPARE_BYTES: u64 = 64 << 20;
/// The most segments merged into one, since `jobs::replace` opens all their files at once.
const GROUP_COUNT_MAX: usize = OPENED_COUNT_MAX;

/// A compaction in progress.
pub struct Cleaning {
    plan: CleanPlan,
    keys: Keys,
    /// The last offset that the offset map covers.
    last_read: Offset,
    filter: Filter,
    transactions: Transactions,
    /// Index ranges of the sources that are merged into one segment each; `None` while the offset map is
    /// built.
    groups: Option<VecDeque<Range<usize>>>,
    /// The index of the current source segment, and the read position in it.
    at: usize,
    position: u64,
    copy: Option<Copy>,
    /// During a dry run: `transactions` and `large` as they were at its start.
    dry_run: Option<(Transactions, LargeBatches)>,
    large: LargeBatches,
    /// A finished copy that has not been swapped in.
    unclaimed: Option<Offset>,
    /// The buffer for a filtered batch.
    filtered: Vec<u8>,
    /// Bytes read and written since the last `take_moved`.
    moved: u64,
    totals: Totals,
}

/// The statistics of a compaction.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct Totals {
    /// Bytes of segments that were copied.
    pub before: u64,
    /// Bytes of their copies.
    pub after: u64,
    /// Memory used by the distinct keys.
    pub key_bytes: u64,
}

/// The result of a compaction step.
#[derive(Debug)]
pub enum Progress {
    /// There is more to do.
    More,
    /// A copy of some segments is complete and durable.
    Copied(CleanedCopy),
    /// Compaction has finished, and the log is clean below this offset.
    Done(Offset),
}

/// A cleaned segment and the segments that it replaces.
#[derive(Clone, Debug)]
pub struct CleanedCopy {
    /// Consecutive segments.
    pub old: Vec<SegmentId>,
    /// The new segment, whose files still have the suffix `.cleaned`.
    pub segment: LoadedSegment,
}

/// Why a log cannot be cleaned or repaired.
#[derive(Debug)]
pub enum CleanError {
    /// A file operation failed.
    Io(io::Error),
    /// The compacted copy of a segment does not fit on the disk.
    NoSpace {
        /// The size of the copy, including its indexes.
        needed_bytes: u64,
        free_bytes: u64,
    },
    /// The batch at this position is corrupt.
    Unreadable(SegmentId, u32),
}

impl From<io::Error> for CleanError {
    fn from(error: io::Error) -> Self {
        Self::Io(error)
    }
}

impl Cleaning {
    /// `rng` provides the secret key of the offset map's hash.
    #[must_use]
    pub fn new(plan: CleanPlan, budget: KeyBudget, rng: &mut Rng) -> Self {
        let ends = plan.sources.iter().skip(1).map(|next| next.id.base).chain([plan.end]);
        let at = ends.take_while(|end| *end <= plan.dirty_from).count();
        let from = plan.sources.get(at).map_or(plan.end, |source| source.id.base);
        Self {
            keys: Keys::new(budget, plan.dirty_from..plan.end, rng),
            last_read: Offset(plan.dirty_from.0 - 1),
            filter: Filter::default(),
            transactions: Transactions::new(&plan.aborted, from),
            groups: None,
            at,
            position: 0,
            copy: None,
            dry_run: None,
            large: LargeBatches::default(),
            unclaimed: None,
            filtered: Vec::new(),
            moved: 0,
            totals: Totals::default(),
            plan,
        }
    }

    #[must_use]
    pub fn totals(&self) -> Totals {
        self.totals
    }

    /// Bytes read and written since the last call.
    pub fn take_moved(&mut self) -> u64 {
        std::mem::take(&mut self.moved)
    }

    /// Records that the last copy was swapped in. Otherwise the next step deletes it.
    pub fn claim(&mut self) {
        self.unclaimed = None;
    }

    /// Performs one bounded step.
    pub fn step(&mut self, disk: &dyn Disk) -> Result<Progress, CleanError> {
        self.remove_unclaimed(disk)?;
        let upto = self.moved + STEP_BYTES;
        if self.groups.is_none() {
            self.read_keys(disk, upto)?;
        }
        if self.groups.is_none() || self.moved >= upto { Ok(Progress::More) } else { self.copy(disk, upto) }
    }

    /// Cancels the compaction and deletes its partial files.
    pub fn discard(mut self, disk: &dyn Disk) -> io::Result<()> {
        self.remove_unclaimed(disk)?;
        let begun = self.groups.as_ref().and_then(|groups| groups.front());
        match begun.filter(|_| self.copy.is_some()) {
            Some(group) => remove_copy(disk, &self.plan.dir, self.plan.sources[group.start].id.base),
            None => Ok(()),
        }
    }

    fn remove_unclaimed(&mut self, disk: &dyn Disk) -> io::Result<()> {
        match self.unclaimed.take() {
            Some(base) => remove_copy(disk, &self.plan.dir, base),
            None => Ok(()),
        }
    }

    /// Builds the offset map until the dirty records end, the map is full, or the byte limit is reached.
    fn read_keys(&mut self, disk: &dyn Disk, upto: u64) -> Result<(), CleanError> {
        let Self { plan, keys, filter, transactions, last_read, .. } = self;
        let mut is_full = false;
        while !is_full && let Some(source) = plan.sources.get(self.at) {
            let Some(file) = open_source(disk, &plan.dir, source)? else {
                self.at += 1;
                continue;
            };
            let mut walk = Walk::new(&*file, self.position, u64::from(source.size));
            let begun = self.moved;
            while let Some((position, header, bytes)) = next_batch(&mut walk, plan, self.at)? {
                let txn_status = transactions.take(&header, header.info(bytes).marker);
                if header.last >= plan.dirty_from {
                    if txn_status == TxnStatus::Counts {
                        is_full = match filter.put_keys(bytes, plan.dirty_from, keys, last_read) {
                            Ok(has_capacity) => !has_capacity,
                            Err(Fault::TooLarge) => false,
                            Err(Fault::Unreadable) => return Err(unreadable(source, position)),
                        };
                    }
                    if is_full {
                        break;
                    }
                    *last_read = header.last;
                }
                self.moved = begun + walk.read_bytes();
                if self.moved >= upto {
                    self.position = walk.position();
                    return Ok(());
                }
            }
            self.at += 1;
            self.position = 0;
        }
        if !is_full {
            *last_read = Offset(plan.end.0 - 1);
        }
        self.totals.key_bytes = keys.size_bytes();
        // Segments after the last mapped offset are left for the next compaction.
        let count = plan.sources.partition_point(|source| source.id.base <= *last_read);
        self.groups = Some(groups(plan, count));
        let first = plan.sources.first().map_or(plan.end, |source| source.id.base);
        *transactions = Transactions::new(&plan.aborted, first);
        self.at = 0;
        self.position = 0;
        Ok(())
    }

    /// Copies until a segment is complete or the byte limit is reached.
    fn copy(&mut self, disk: &dyn Disk, upto: u64) -> Result<Progress, CleanError> {
        while let Some(group) = self.groups.as_ref().and_then(|groups| groups.front().cloned()) {
            let sources = &self.plan.sources[group.clone()];
            let base = sources[0].id.base;
            let mut copy = match self.copy.take() {
                Some(copy) => copy,
                None => {
                    let size: u64 = sources.iter().map(|source| u64::from(source.size)).sum();
                    if disk
                        .space(&self.plan.dir)
                        .is_ok_and(|disk_space| disk_space.free_bytes < size + SPARE_BYTES)
                    {
                        self.dry_run = Some((self.transactions.clone(), self.large.clone()));
                        Copy::dry_run(&self.plan.dir, base, self.plan.index_interval_bytes)
                    } else {
                        Copy::begin(disk, &self.plan.dir, base, self.plan.index_interval_bytes)?
                    }
                }
            };
            let is_whole = self.copy_group(disk, &mut copy, group.end, upto);
            if !matches!(is_whole, Ok(true)) {
                self.copy = Some(copy);
                return is_whole.map(|_| Progress::More);
            }
            if let Some(start) = self.dry_run.take().filter(|_| group.len() > 1 || copy.is_changed) {
                (self.transactions, self.large) = start;
                self.end_dry_run(disk, group, &copy)?;
                continue;
            }
            let sources = &self.plan.sources[group.clone()];
            self.totals.before += sources.iter().map(|source| u64::from(source.size)).sum::<u64>();
            self.totals.after += copy.size();
            self.unclaimed = Some(base);
            self.groups.as_mut().expect("a group is being copied").pop_front();
            if group.len() == 1 && !copy.is_changed {
                drop(copy);
                self.remove_unclaimed(disk)?;
                continue;
            }
            let modified = sources.last().expect("a group has a segment").modified;
            let old = sources.iter().map(|source| source.id).collect();
            return Ok(Progress::Copied(CleanedCopy { old, segment: copy.finish(disk, modified)? }));
        }
        // The offset map is large, so it is freed here rather than on the shard.
        self.keys.clear();
        Ok(Progress::Done(self.last_read.plus(1)))
    }

    /// Begins the real copy if it fits, using the reserve if necessary. Otherwise the segments are compacted
    /// one by one.
    fn end_dry_run(
        &mut self,
        disk: &dyn Disk,
        group: Range<usize>,
        measured: &Copy,
    ) -> Result<(), CleanError> {
        self.at = group.start;
        let free_bytes = disk.space(&self.plan.dir)?.free_bytes;
        let sources = &self.plan.sources[group.clone()];
        let needed_bytes = measured.disk_bytes();
        let base = sources[0].id.base;
        let fits = needed_bytes <= free_bytes;
        let frees_space = needed_bytes < sources.iter().map(|source| u64::from(source.size)).sum();
        if fits || frees_space {
            let copy = Copy::begin(disk, &self.plan.dir, base, self.plan.index_interval_bytes)?;
            // Preallocate the copy, so that producers cannot use up the space meanwhile. Not every filesystem
            // supports preallocation.
            let allocate = || copy.allocate(measured.size());
            if (fits && !allocate().is_err_and(|error| is_full(&error)))
                || (frees_space
                    && disk.use_reserve(&self.plan.dir, ReserveUse::Append(needed_bytes), &allocate).is_ok())
            {
                self.copy = Some(copy);
                return Ok(());
            }
            remove_copy(disk, &self.plan.dir, base)?;
        }
        if group.len() == 1 {
            // The segment cannot be skipped: its old records would survive while their tombstones are removed
            // from a later segment.
            return Err(CleanError::NoSpace { needed_bytes, free_bytes });
        }
        let groups = self.groups.as_mut().expect("a group is being copied");
        groups.pop_front();
        group.rev().for_each(|at| groups.push_front(at..at + 1));
        Ok(())
    }

    /// Copies the rest of the sources before `end`. Returns false if another step is needed.
    fn copy_group(
        &mut self,
        disk: &dyn Disk,
        copy: &mut Copy,
        end: usize,
        upto: u64,
    ) -> Result<bool, CleanError> {
        let Self { plan, keys, filter, transactions, filtered, large, .. } = self;
        while self.at < end {
            let source = &plan.sources[self.at];
            copy.is_changed |= !source.holes.is_empty();
            let Some(file) = open_source(disk, &plan.dir, source)? else {
                self.at += 1;
                continue;
            };
            let mut walk = Walk::new(&*file, self.position, u64::from(source.size));
            let begun = self.moved;
            let size = copy.size();
            while let Some((position, header, bytes)) = next_batch(&mut walk, plan, self.at)? {
                let txn_status = transactions.take(&header, header.info(bytes).marker);
                if let TxnStatus::Ends(Some(txn)) = txn_status {
                    copy.put_aborted(txn);
                }
                filtered.clear();
                let retention = RecordRetention {
                    keys,
                    dirty_from: plan.dirty_from,
                    last_read: self.last_read,
                    now: plan.now,
                    delete_retention_ms: plan.delete_retention_ms,
                    large,
                };
                let left = match filter.filter_batch(
                    bytes,
                    batch_retention(plan, &header, bytes, txn_status),
                    &retention,
                    filtered,
                ) {
                    Ok(left) => left,
                    Err(Fault::TooLarge) => {
                        large.add(bytes, keys);
                        Retained::All
                    }
                    Err(Fault::Unreadable) => return Err(unreadable(source, position)),
                };
                copy.is_changed |= left != Retained::All;
                let has_capacity = match left {
                    Retained::All => copy.put(&header, bytes)?,
                    Retained::Some => {
                        let header = Header::parse(filtered).expect("the filter writes valid headers");
                        copy.put(&header, filtered)?
                    }
                    Retained::Nothing => true,
                };
                if !has_capacity {
                    return Err(unreadable(source, position));
                }
                self.moved = begun + walk.read_bytes() + (copy.size() - size);
                if self.moved >= upto {
                    self.position = walk.position();
                    return Ok(false);
                }
            }
            self.at += 1;
            self.position = 0;
        }
        Ok(true)
    }
}

/// Opens a short-lived descriptor, because a log may have more segments than the descriptor limit. `None` for
/// an empty segment, whose file may have been removed.
pub(super) fn open_source(disk: &dyn Disk, dir: &Path, source: &Source) -> io::Result<Option<Box<dyn File>>> {
    let open = || disk.open(&names::segment_path(dir, source.id.base, names::LOG), OpenMode::Read);
    (source.size > 0).then(open).transpose()
}

/// A batch's position, header and bytes.
type Batch<'w> = (u32, Header, &'w [u8]);

/// The next batch of a source outside its holes, with its CRC and offsets validated; `None` at the segment's
/// end.
fn next_batch<'w>(
    walk: &'w mut Walk<'_>,
    plan: &CleanPlan,
    number: usize,
) -> Result<Option<Batch<'w>>, CleanError> {
    let source = &plan.sources[number];
    while pass_hole(walk, source.id.base, &source.holes).is_some() {}
    let at = walk.position() as u32;
    let offsets = source.id.base..plan.sources.get(number + 1).map_or(plan.end, |next| next.id.base);
    // Any overlap is an error, whichever batch is corrupt: a wrong offset could let an old record supersede a
    // newer one.
    match walk.next_whole_from(Offset(i64::MIN))? {
        Step::End => Ok(None),
        Step::Batch { header, bytes, .. } if offsets.contains(&header.last) && header.crc_matches(bytes) => {
            Ok(Some((at, header, bytes)))
        }
        Step::Batch { .. } | Step::Bad => Err(unreadable(source, at)),
    }
}

fn unreadable(source: &Source, position: u32) -> CleanError {
    CleanError::Unreadable(source.id, position)
}

/// Decides a batch's retention from its transaction's outcome and the producer state.
fn batch_retention(plan: &CleanPlan, header: &Header, bytes: &[u8], txn_status: TxnStatus) -> BatchRetention {
    let is_idle_marker = txn_status == TxnStatus::EndsNothing;
    let is_past_horizon = || {
        let horizon = BatchView::parse(bytes).ok().and_then(|batch| batch.delete_horizon());
        horizon.is_some_and(|horizon| horizon <= plan.now)
    };
    // A producer's last batch is retained, because its next batch is validated against it.
    let producer = plan.producers.get(header.producer_id);
    let is_last_of_producer = producer.is_some_and(|entry| match entry.batches().last() {
        Some(batch) => header.last == batch.last_offset,
        None => header.control() && header.producer_epoch == entry.epoch,
    });
    BatchRetention {
        drops_records: txn_status == TxnStatus::Aborted || (is_idle_marker && is_past_horizon()),
        // The last batch of the cleaned range is retained too. It preserves the log end offset if all later
        // batches are lost.
        keeps_batch: is_last_of_producer || header.last.plus(1) == plan.end,
        is_idle_marker,
    }
}

/// Groups the first `count` sources into output segments, so that small segments do not accumulate.
fn groups(plan: &CleanPlan, count: usize) -> VecDeque<Range<usize>> {
    let mut groups: VecDeque<Range<usize>> = VecDeque::new();
    let mut size = 0;
    let mut index_bytes = 0;
    let mut time_bytes = 0;
    for (at, source) in plan.sources[..count].iter().enumerate() {
        let own = (u64::from(source.size), source.index_entries * 8, source.time_entries * 12);
        let end = plan.sources.get(at + 1).map_or(plan.end, |next| next.id.base);
        let fits = groups.back().is_some_and(|group| {
            let first = plan.sources[group.start].id.base;
            group.len() < GROUP_COUNT_MAX
                && size + own.0 <= u64::from(plan.segment_bytes)
                && index_bytes + own.1 <= plan.segment_index_bytes
                && time_bytes + own.2 <= plan.segment_index_bytes
                && (own.0 == 0 || end.0 - 1 - first.0 <= i64::from(i32::MAX))
        });
        match groups.back_mut().filter(|_| fits) {
            Some(group) => {
                group.end = at + 1;
                size += own.0;
                index_bytes += own.1;
                time_bytes += own.2;
            }
            None => {
                groups.push_back(at..at + 1);
                (size, index_bytes, time_bytes) = own;
            }
        }
    }
    groups
}
