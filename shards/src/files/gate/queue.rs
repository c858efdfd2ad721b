//! What waits at a gate, and what passes next: the dirty ranges of files, and cold reads.
//!
//! Each full *chunk* of a file, of 256 KiB to 1 MiB, is due at once, and makes up the *backlog*. The rest
//! becomes due after ten seconds, if nothing else waits, so that the kernel's flusher finds little. Files
//! take turns, and so do writes and reads, each with a run that is long enough for a disk that seeks.
//!
//! A small backlog is *spaced*: one piece passes at a time, at even intervals (`spacing.rs`). Once it grows,
//! or the device falls behind those intervals, it passes at the window's rate. So does a file that a sync
//! waits for.
//!
//! This module reads no clock and performs no I/O. Invariants:
//! - a file is in `ready` exactly while some of it is due, and is kept open only that long;
//! - the last page of a file is never due, so write-back makes no append wait for a stable page;
//! - a file is forgotten once it has been clean for ten seconds.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::{Arc, Weak};

use broker::node::disk_budget::DeviceLoad;
use protocol::{Map, Mono};

use super::spacing::{CHUNK_BYTES_MAX, Spacing};
use super::window::{Direction, Ticket, Window};

/// Write-back ends at a multiple of this, and so of every page size.
pub const GRAIN_BYTES: u64 = 64 << 10;
const FILE_RUN_BYTES: u64 = 16 << 20;
const DIRECTION_RUN_BYTES: u64 = 4 << 20;
/// While a sync waits, write-back has this many runs for each one of reads.
const AWAITED_RUNS_COUNT: u64 = 8;
/// A backlog is small while the ready files have at most this much due on average.
const SMALL_FILE_BYTES_MAX: u64 = 2 * CHUNK_BYTES_MAX;
/// Until the next piece is this late, one chunk passes at a time. A volume with saved capacity looks fast,
/// and a window that has grown meanwhile would be a long queue once that is spent.
const BEHIND_MS: i64 = 30;
const AGE_MS: i64 = 10_000;
/// This much later than [`AGE_MS`], Linux's flusher has taken the file.
const FLUSHER_MS: i64 = 20_000;
/// Background work keeps a backlog of a window and a tenth of a second, up to this, so no device idles.
const SLACK_BYTES_MAX: u64 = 32 << 20;

/// Identifies a file, also when a job opens it again.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct FileKey(pub u64);

/// `F` is an open file, and `R` a reader.
pub struct Queue<F, R> {
    pub window: Window,
    files: Map<FileKey, Dirty<F>>,
    /// The first has its turn. Those that a sync waits for come first, by `awaited_by`.
    ready: VecDeque<FileKey>,
    /// Its time advances only with spaced pieces, so a backlog that is behind stays so until it ends.
    spacing: Spacing,
    /// Every file once, with the time from which all of it may become due.
    aging: VecDeque<(Mono, FileKey)>,
    backlog_bytes: u64,
    /// The backlog, and what is not due yet.
    dirty_bytes: u64,
    file_run_bytes: u64,
    reads: VecDeque<(u64, R)>,
    reads_bytes: u64,
    /// That of the last piece.
    direction: Direction,
    direction_run_bytes: u64,
}

/// Positions in a file: `from <= due_end <= end`.
struct Dirty<F> {
    file: Weak<F>,
    /// Set while `from < due_end`.
    kept: Option<Arc<F>>,
    from: u64,
    due_end: u64,
    end: u64,
    /// A sync waits until `from` is here.
    awaited_end: u64,
    /// When it would pass with a quarter of the device, so that smaller files overtake it only for so long.
    awaited_by: u64,
}

/// A range to write back.
pub struct Piece<F> {
    pub file: Arc<F>,
    pub range: Range<u64>,
    pub ticket: Ticket,
}

impl<F, R> Default for Queue<F, R> {
    fn default() -> Self {
        Self {
            window: Window::default(),
            files: Map::default(),
            ready: VecDeque::new(),
            spacing: Spacing::default(),
            aging: VecDeque::new(),
            backlog_bytes: 0,
            dirty_bytes: 0,
            file_run_bytes: 0,
            reads: VecDeque::new(),
            reads_bytes: 0,
            direction: Direction::default(),
            direction_run_bytes: 0,
        }
    }
}

impl<F, R> Queue<F, R> {
    /// Takes a write that has crossed a multiple of [`GRAIN_BYTES`]. It may follow a truncation.
    pub fn on_written(&mut self, now: Mono, key: FileKey, file: &Arc<F>, range: Range<u64>) {
        let [start, end] = [range.start, range.end].map(|position| position - position % GRAIN_BYTES);
        assert!(start < end);
        let dirty = self.files.entry(key).or_insert_with(|| {
            self.aging.push_back((now.after_ms(AGE_MS), key));
            Dirty {
                file: Weak::new(),
                kept: None,
                from: start,
                due_end: start,
                end: start,
                awaited_end: 0,
                awaited_by: 0,
            }
        });
        self.backlog_bytes -= dirty.due_end - dirty.from;
        self.dirty_bytes -= dirty.end - dirty.from;
        dirty.file = Arc::downgrade(file);
        dirty.kept.iter_mut().for_each(|kept| kept.clone_from(file));
        dirty.from = dirty.from.min(start);
        dirty.due_end = dirty.due_end.min(end);
        dirty.awaited_end = dirty.awaited_end.min(end);
        dirty.end = end;
        self.backlog_bytes += dirty.due_end - dirty.from;
        self.dirty_bytes += dirty.end - dirty.from;
        self.spacing.on_appended(end - start);
        self.make_due(now, key, end - end % self.spacing.chunk_bytes());
    }

    /// Makes all of a file due, or of every file, before any other write-back. Returns the files to wait for.
    pub fn expedite(&mut self, now: Mono, only: Option<FileKey>) -> Vec<FileKey> {
        let mut keys = only.map_or_else(|| Vec::from_iter(self.files.keys().copied()), |key| vec![key]);
        keys.retain(|key| self.files.contains_key(key));
        for key in &keys {
            self.make_due(now, *key, u64::MAX);
            let dirty = self.files.get_mut(key).expect("the file is known");
            let wait_us = 4_000_000 * (dirty.due_end - dirty.from) / self.window.rate().max(1_000);
            let by = only.map_or(u64::MAX - 1, |_| now.0 + 1_000 * wait_us);
            dirty.awaited_by = if dirty.is_awaited() { by.min(dirty.awaited_by) } else { by };
            dirty.awaited_end = dirty.due_end;
        }
        let rank = |dirty: &Dirty<F>| if dirty.is_awaited() { dirty.awaited_by } else { u64::MAX };
        self.ready.make_contiguous().sort_by_key(|key| rank(&self.files[key]));
        keys
    }

    /// Whether a file has yet to pass the point of [`Queue::expedite`].
    pub fn is_awaited(&self, key: FileKey) -> bool {
        self.files.get(&key).is_some_and(Dirty::is_awaited)
    }

    pub fn push_read(&mut self, size: u64, reader: R) {
        self.reads.push_back((size, reader));
        self.reads_bytes += size;
    }

    pub fn next_read(&mut self, now: Mono) -> Option<(R, Ticket)> {
        let size = self.reads.front()?.0;
        let has_write = !self.ready.is_empty() && self.spaced_until(now).is_none();
        let is_contested = has_write && !self.window.is_write_overdue(now);
        self.may_begin(now, Direction::Read, size, is_contested).then(|| {
            self.reads_bytes -= size;
            (self.reads.pop_front().expect("it is the front").1, self.begin(now, Direction::Read, size))
        })
    }

    /// The size of the piece that may be written back now.
    pub fn write_size(&self, now: Mono) -> Option<u64> {
        let dirty = &self.files[self.ready.front()?];
        let size_max = if self.is_behind(now) || dirty.is_awaited() {
            // The device works on two pieces while the third is on its way.
            self.window.write_size_max(now, 3)
        } else if self.window.has_write() || self.spaced_until(now).is_some() {
            return None;
        } else {
            self.window.write_size_max(now, 1).min(CHUNK_BYTES_MAX)
        };
        let size = size_max.min(dirty.due_end - dirty.from);
        self.may_begin(now, Direction::Write, size, !self.reads.is_empty()).then_some(size)
    }

    /// The time of the next piece, if it waits for that.
    pub fn spaced_until(&self, now: Mono) -> Option<Mono> {
        Some(self.spacing.next_at).filter(|at| now < *at && self.is_spaced(now))
    }

    pub fn next_write(&mut self, now: Mono) -> Option<Piece<F>> {
        self.spacing.measure(now);
        self.age(now);
        let size = self.write_size(now)?;
        if self.is_spaced(now) {
            self.spacing.on_piece(size, self.dirty_bytes);
        }
        let dirty = self.files.get_mut(&self.ready[0]).expect("a ready file is known");
        let file = dirty.kept.clone().expect("a ready file is kept open");
        let range = dirty.from..dirty.from + size;
        assert!(!range.is_empty(), "the kernel takes an empty range for the whole file");
        let was_awaited = dirty.is_awaited();
        dirty.from = range.end;
        self.backlog_bytes -= size;
        self.dirty_bytes -= size;
        self.file_run_bytes += size;
        if dirty.from == dirty.due_end {
            dirty.kept = None;
            self.ready.pop_front();
            self.file_run_bytes = 0;
        } else if !dirty.is_awaited() && (was_awaited || self.file_run_bytes >= FILE_RUN_BYTES) {
            self.ready.rotate_left(1);
            self.file_run_bytes = 0;
        }
        Some(Piece { file, range, ticket: self.begin(now, Direction::Write, size) })
    }

    pub fn load(&self, now: Mono) -> DeviceLoad {
        let rate = self.window.rate().max(1);
        let slack_bytes = self.window.bytes() + SLACK_BYTES_MAX.min(rate / 10);
        // A spaced backlog leaves the device idle.
        let excess_bytes =
            if self.is_spaced(now) { 0 } else { self.backlog_bytes.saturating_sub(slack_bytes) };
        DeviceLoad {
            rate: self.window.own_rate.clamp(rate, 6 * rate),
            write_bytes: self.backlog_bytes,
            read_bytes: self.reads_bytes,
            wait_ms: excess_bytes * 1_000 / rate,
        }
    }

    fn is_spaced(&self, now: Mono) -> bool {
        self.ready.front().is_some_and(|key| !self.files[key].is_awaited())
            && self.is_small()
            && !self.is_behind(now)
    }

    fn is_small(&self) -> bool {
        self.backlog_bytes <= self.ready.len() as u64 * SMALL_FILE_BYTES_MAX
    }

    fn is_behind(&self, now: Mono) -> bool {
        self.spacing.next_at.after_ms(BEHIND_MS) <= now || self.window.is_queue_foreign()
    }

    /// A file that has been closed meanwhile is left to its sync, or to the kernel.
    fn make_due(&mut self, now: Mono, key: FileKey, end: u64) {
        let dirty = self.files.get_mut(&key).expect("the file is known");
        let due_end = end.clamp(dirty.due_end, dirty.end);
        if dirty.kept.is_none() && dirty.from < due_end {
            let Some(file) = dirty.file.upgrade() else { return };
            dirty.kept = Some(file);
            if self.ready.is_empty() {
                self.spacing.next_at = self.spacing.next_at.max(now);
            }
            self.ready.push_back(key);
        }
        self.backlog_bytes += due_end - dirty.due_end;
        dirty.due_end = due_end;
        if !self.is_small() {
            self.spacing.next_at = self.spacing.next_at.min(now);
        }
    }

    fn age(&mut self, now: Mono) {
        while let Some(&(at, key)) = self.aging.front() {
            let is_idle = self.ready.is_empty() && self.reads.is_empty();
            if now < at.after_ms(if is_idle { 0 } else { FLUSHER_MS }) {
                return;
            }
            self.aging.pop_front();
            if is_idle {
                self.make_due(now, key, u64::MAX);
            }
            if self.files[&key].kept.is_some() {
                self.aging.push_back((now.after_ms(AGE_MS), key));
            } else if let Some(dirty) = self.files.remove(&key) {
                self.dirty_bytes -= dirty.end - dirty.from;
            }
        }
    }

    /// `is_contested` is whether the other direction waits too.
    fn may_begin(&self, now: Mono, direction: Direction, size: u64, is_contested: bool) -> bool {
        let is_awaited = |key: &FileKey| self.direction == Direction::Write && self.files[key].is_awaited();
        let runs_count = if self.ready.front().is_some_and(is_awaited) { AWAITED_RUNS_COUNT } else { 1 };
        let is_run_over = self.direction_run_bytes >= runs_count * DIRECTION_RUN_BYTES;
        let has_turn = (self.direction == direction) != is_run_over;
        (has_turn || !is_contested) && self.window.has_room(now, direction, size)
    }

    fn begin(&mut self, now: Mono, direction: Direction, size: u64) -> Ticket {
        if std::mem::replace(&mut self.direction, direction) != direction {
            self.direction_run_bytes = 0;
        }
        self.direction_run_bytes += size;
        self.window.begin(now, direction, size)
    }
}

impl<F> Dirty<F> {
    fn is_awaited(&self) -> bool {
        self.from < self.awaited_end
    }
}
