//! Locates the file range for a fetch, from memory where possible.
//!
//! The log caches the positions of the last appended batches (`recent`) and the results of look-ups
//! (`cached_locations`), which is where sequential readers stopped. Any other offset needs a [`Lookup`].

use protocol::{Offset, Timestamp};

use super::append::segment_origin_end;
use super::{Hole, Log, Resident};
use crate::file::FileRef;
use crate::lookup::{BatchLocation, Lookup, Outcome, SegmentView};
use crate::segment::SegmentId;
use crate::txn_index::AbortedTxn;
use crate::work::CorruptionScan;

/// The most cached look-up results per log.
const CACHED_LOCATIONS_MAX: usize = 32;
/// Up to this range size, the batch in which a range ends is found by scanning from the range's start, which
/// takes no more reads than an index search.
const WALK_BYTES_MAX: u32 = 16 << 10;

/// A file range to send. It starts at a batch boundary, and the last batch may be partial.
#[derive(Clone, Debug)]
pub struct ReadRange {
    pub file: FileRef,
    pub segment: SegmentId,
    pub position: u64,
    /// Never 0.
    pub len: u32,
    /// The bytes of the range that belong to the first batch; `len` if unknown.
    pub first_len: u32,
    /// The next segment's base offset minus this segment's; `u32::MAX` if there is no next segment.
    pub segment_span: u32,
    /// Whether the whole range was appended recently enough to be in the page cache.
    pub resident: bool,
    /// The range is not `resident`, but its CRCs were checked since startup. If it is still in the page
    /// cache, it can be sent without reading it first.
    pub is_checked: bool,
    /// Whether the fetch limit is in a later segment. This segment will not grow, so the fetch need not wait.
    pub on_older_segment: bool,
}

/// The result of locating an offset.
#[derive(Clone, Debug)]
pub enum Located {
    /// No records are below the limit yet, or zero bytes were requested.
    Empty,
    Range(ReadRange),
    /// The position is unknown: run the look-up, pass its result to `Log::learn`, and retry.
    Lookup(Box<Lookup>),
}

/// An exclusive upper bound for the offsets of the complete batches in a [`ReadRange`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum UpperBound {
    /// At most one batch too high.
    Tight(Offset),
    /// It may be as high as the end of the segment; see [`Log::look_up_end`].
    Loose(Offset),
}

/// The result of a search by timestamp.
#[derive(Clone, Debug)]
pub enum TimestampSearch {
    /// No record has a timestamp at or after the target.
    None,
    /// The look-up finds the batch with the first matching record. If its matching records are all below the
    /// log start offset, or its max timestamp is wrong, continue with `Lookup::behind`.
    Lookup(Box<Lookup>),
}

/// Why nothing can be read at an offset.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ReadError {
    /// Below the local log start or above the log end.
    OutOfRange,
    /// Inside a hole.
    Corrupt,
}

enum Position {
    Known { at: u32, size: Option<u32> },
    NextSegment,
    Corrupt,
    Unknown,
}

/// Sentinel positions for failed look-ups. No batch can have them, since file sizes have 31 bits.
const PAST: u32 = u32::MAX;
const DAMAGED: u32 = u32::MAX - 1;

impl Log {
    /// Locates up to `max_bytes` of batches from `offset` to `limit` (the high watermark, the last stable
    /// offset or the log end offset). With `at_least_one`, the first batch is included in full whatever its
    /// size.
    pub fn locate(
        &mut self,
        offset: Offset,
        max_bytes: u32,
        limit: Offset,
        at_least_one: bool,
    ) -> Result<Located, ReadError> {
        if offset < self.log_start || offset > self.end {
            return Err(ReadError::OutOfRange);
        }
        let limit = limit.min(self.end);
        if offset >= limit || (max_bytes == 0 && !at_least_one) {
            return Ok(Located::Empty);
        }
        if self.hole_at(offset).is_some() {
            return Err(ReadError::Corrupt);
        }
        let Some(mut at) = self.segment_index(offset) else { return Err(ReadError::OutOfRange) };
        loop {
            if self.segments[at].written.size == 0 {
                // Skips an empty segment, unless its records were lost.
                if self.widen_hole(at, offset) {
                    return Err(ReadError::Corrupt);
                }
                at += 1;
                if at == self.segments.len() {
                    return Ok(Located::Empty);
                }
                continue;
            }
            match self.position_of(at, offset) {
                Position::Known { at: start, size } => {
                    return Ok(self.range(at, start, size, offset, max_bytes, limit, at_least_one));
                }
                Position::NextSegment if at + 1 < self.segments.len() => at += 1,
                Position::NextSegment => return Ok(Located::Empty),
                Position::Corrupt => return Err(ReadError::Corrupt),
                Position::Unknown if self.widen_hole(at, offset) => return Err(ReadError::Corrupt),
                Position::Unknown => {
                    return Ok(self.look_up(at, offset));
                }
            }
        }
    }

    fn range(
        &mut self,
        at: usize,
        start: u32,
        size: Option<u32>,
        offset: Offset,
        max_bytes: u32,
        limit: Offset,
        at_least_one: bool,
    ) -> Located {
        let written = self.segments[at].written.size;
        let segment_end = self.segments.get(at + 1).map_or(self.end, |next| next.base);
        let mut upto = written;
        let base = self.segments[at].base;
        if let Some(hole) = self.holes.iter().find(|hole| hole.segment == base && hole.position >= start) {
            upto = upto.min(hole.position);
        }
        let enough = size.filter(|_| at_least_one).map_or(max_bytes, |size| size.max(max_bytes));
        // The position of the limit matters only if it could shorten the range.
        if limit < segment_end && upto - start > 0 {
            match self.position_of(at, limit) {
                Position::Known { at: end, .. } => upto = upto.min(end),
                Position::NextSegment => {}
                Position::Corrupt => {}
                Position::Unknown => {
                    return self.look_up(at, limit);
                }
            }
        }
        if start >= upto {
            return Located::Empty;
        }
        let available = upto - start;
        if at_least_one && size.is_none() && max_bytes < available {
            // The first batch may be larger than `max_bytes`.
            let segment_view = self.segment_view(at, offset);
            return Located::Lookup(Box::new(Lookup::from_position(segment_view, offset, start)));
        }
        let segment = &self.segments[at];
        // A closed file may have been removed since, which only a cold read can report.
        let resident =
            segment.origin + i64::from(start) >= self.resident_floor() && segment.log.get_if_open().is_some();
        Located::Range(ReadRange {
            file: segment.log.clone(),
            segment: segment.id(),
            position: u64::from(start),
            len: available.min(enough),
            first_len: size.unwrap_or(u32::MAX).min(available.min(enough)),
            segment_span: self.span_of(at),
            resident,
            is_checked: !resident && segment.is_checked(start..start + available.min(enough)),
            on_older_segment: limit >= segment_end && at + 1 < self.segments.len(),
        })
    }

    /// The complete batches of a range that was just located, if it starts at a batch in `recent`. Otherwise
    /// the result is empty.
    pub fn recent_batches(&self, range: &ReadRange) -> impl Iterator<Item = BatchLocation> {
        let segment = range.segment;
        let end = range.position + u64::from(range.len);
        let segment_end = Offset(segment.base.0.saturating_add(range.segment_span.into()));
        let size = self.index_of(segment).map_or(0, |at| self.segments[at].tip.size);
        let first = self.recent_before(segment.base..segment_end, range.position);
        let is_known =
            self.recent.get(first).is_some_and(|batch| u64::from(batch.position) == range.position);
        (first..if is_known { self.recent.len() } else { first }).map_while(move |index| {
            let at = |index| self.recent.get(index).filter(|batch| batch.base < segment_end);
            let batch = at(index)?;
            let next = at(index + 1).map_or(size, |next| next.position);
            let from = batch.base;
            let last = batch.base.plus(batch.last_delta.into());
            let size = next.checked_sub(batch.position).filter(|_| u64::from(next) <= end)?;
            Some(BatchLocation { segment, from, last, position: batch.position, size })
        })
    }

    /// Drops a partial last batch from a range that was just located, and returns the offset at which the
    /// next range starts. `None`, with the range unchanged, if only a read from the file could tell.
    pub fn end_at_batch(&self, range: &mut ReadRange) -> Option<Offset> {
        let at = self.index_of(range.segment)?;
        let end = range.position + u64::from(range.len);
        let segment_end = self.segments.get(at + 1).map_or(self.end, |segment| segment.base);
        if end >= u64::from(self.segments[at].written.size) {
            // The next segment exists as soon as a roll is planned, while writes to this one may be in
            // flight.
            return Some(segment_end.min(self.end));
        }
        let base = range.segment.base;
        let count = self.recent_before(base..segment_end, end + 1);
        let next = self.recent.get(count.checked_sub(1)?).filter(|batch| batch.base >= base)?;
        range.len = u64::from(next.position).checked_sub(range.position).filter(|len| *len > 0)? as u32;
        range.first_len = range.first_len.min(range.len);
        Some(next.base)
    }

    /// Caches the result of a look-up or a cold read.
    pub fn learn(&mut self, outcome: &Outcome) {
        let location = match *outcome {
            Outcome::Found(location) => location,
            Outcome::Past { segment, target, upto } => {
                BatchLocation { segment, from: target, last: Offset(i64::MAX), position: PAST, size: upto }
            }
            Outcome::Corrupt { segment, from, target, .. } => {
                BatchLocation { segment, from, last: target, position: DAMAGED, size: 0 }
            }
        };
        // A location inside a hole is not cached: a read that stopped there has parsed a corrupt header.
        let is_at = |hole: &Hole| {
            hole.segment == location.segment.base
                && (hole.position..hole.position_end).contains(&location.position)
        };
        if self.holes.iter().any(is_at)
            || !self.has_file(location.segment)
            || self.cached_locations.contains(&location)
        {
            return;
        }
        if self.cached_locations.len() >= CACHED_LOCATIONS_MAX {
            self.cached_locations.pop_front();
        }
        self.cached_locations.push_back(location);
    }

    /// A cold read has found the batches at these positions valid. A segment remembers one range: the longest
    /// without a gap.
    pub fn mark_checked(&mut self, segment: SegmentId, range: std::ops::Range<u32>) {
        let Some(at) = self.index_of(segment) else { return };
        let known = &mut self.segments[at].checked;
        if range.start <= known.end && known.start <= range.end {
            *known = known.start.min(range.start)..known.end.max(range.end);
        } else if range.len() > known.len() {
            *known = range;
        }
    }

    /// A cold read has found a corrupt batch, and may have left it in the page cache. Earlier checks of the
    /// segment no longer count.
    pub fn mark_unchecked(&mut self, segment: SegmentId) {
        if let Some(at) = self.index_of(segment) {
            self.segments[at].forget_checks();
        }
    }

    /// Plans a scan of the corruption that `Outcome::Corrupt` or a CRC mismatch has reported. Run it with
    /// `jobs::perform::scan_corruption`, pass the result to [`Log::mark_hole`], and retry the read.
    #[must_use]
    pub fn scan_corruption(&self, segment: SegmentId, position: u32, from: Offset) -> Option<CorruptionScan> {
        let at = self.index_of(segment)?;
        let end = self.segments.get(at + 1).map_or(self.end, |next| next.base);
        let segment = &self.segments[at];
        let upto = segment.written.size;
        let previous = self.holes_of(at).into_iter().rfind(|it| it.position_end <= position);
        (position < upto).then(|| CorruptionScan {
            segment: segment.id(),
            file: segment.log.clone(),
            start: previous.map_or((0, segment.base), |it| (it.position_end, it.end)),
            position,
            from: from.max(previous.map_or(segment.base, |it| it.end)),
            upto,
            end,
        })
    }

    /// Call this before an append or a read. `age` is a generation counter that increases as data passes
    /// through the page cache. Up to `resident_bytes` appended in the current and the previous age count as
    /// resident.
    pub fn enter_age(&mut self, age: u64) {
        let resident = &mut self.resident;
        if age != resident.age {
            // Nothing was appended since this age began.
            let end = segment_origin_end(self.segments.back().expect("a log always has a segment"));
            let floor = if age == resident.age + 1 { resident.begin } else { end };
            *resident = Resident { age, begin: end, floor };
        }
    }

    /// The start of the resident range, in bytes appended since the log was opened.
    fn resident_floor(&self) -> i64 {
        let end = segment_origin_end(self.active());
        (end - self.config.resident_bytes as i64).max(self.resident.floor)
    }

    /// A search for the first record at or after the log start whose timestamp is not below `target`.
    pub fn offset_for_timestamp(&mut self, target: Timestamp) -> TimestampSearch {
        self.offset_for_timestamp_from(0, target)
    }

    /// Continues the search after a segment without a match: its record with the largest timestamp may be
    /// below the log start, in a hole, or refilled into the next segment. An intact segment without
    /// timestamps ends the search as in Kafka, or it would read all such segments.
    pub fn offset_for_timestamp_after(&mut self, segment: SegmentId, target: Timestamp) -> TimestampSearch {
        match self.index_of(segment) {
            Some(at)
                if self.segments[at].written.max_timestamp.0 >= 0
                    || self.holes.iter().any(|hole| hole.segment == segment.base) =>
            {
                self.offset_for_timestamp_from(at + 1, target)
            }
            Some(_) => TimestampSearch::None,
            // The file was replaced or deleted during the search.
            None => self.offset_for_timestamp(target),
        }
    }

    fn offset_for_timestamp_from(&mut self, first: usize, target: Timestamp) -> TimestampSearch {
        let mut segments = self.segments.iter().enumerate().skip(first);
        let Some((at, _)) = segments.find(|(_, s)| s.written.size > 0 && s.largest_timestamp() >= target)
        else {
            return TimestampSearch::None;
        };
        let from = self.log_start;
        let segment_view = self.segment_view(at, from);
        let segment = &self.segments[at];
        TimestampSearch::Lookup(Box::new(Lookup::by_time(
            segment_view,
            &segment.timeindex,
            &segment.index,
            target,
            from,
        )))
    }

    /// The largest timestamp in the log and the last offset of the batch that has it; find that batch with
    /// [`Log::locate_batch`] and the record in it. The record may be below the log start, in its segment.
    #[must_use]
    pub fn max_timestamp(&self) -> Option<(Timestamp, Offset)> {
        self.max_timestamp_from(self.segment_index(self.log_start).unwrap_or(0))
    }

    /// Like [`Log::max_timestamp`], for the batches that begin at or after the log start. It reads the batch
    /// headers of the log start's segment. `None` if that segment is empty.
    pub fn scan_max_timestamp(&mut self) -> Option<Box<Lookup>> {
        let from = self.log_start;
        let at = self.segment_index(from).filter(|at| self.segments[*at].written.size > 0)?;
        let segment_view = self.segment_view(at, from);
        let later = self.max_timestamp_from(at + 1);
        Some(Box::new(Lookup::for_largest(segment_view, &self.segments[at].index, from, later)))
    }

    fn max_timestamp_from(&self, first: usize) -> Option<(Timestamp, Offset)> {
        let mut best: Option<(Timestamp, Offset)> = None;
        for segment in self.segments.range(first..).filter(|segment| segment.written.size > 0) {
            let tip = &segment.written;
            if tip.max_timestamp.0 >= 0 && best.is_none_or(|(timestamp, _)| tip.max_timestamp > timestamp) {
                best = Some((tip.max_timestamp, tip.max_offset));
            }
        }
        best
    }

    /// Locates the whole batch that contains `offset`, or the next batch.
    pub fn locate_batch(&mut self, offset: Offset) -> Result<Located, ReadError> {
        self.locate(offset.max(self.log_start), 1, self.end, true)
    }

    /// The bytes of a batch a look-up has found.
    #[must_use]
    pub fn range_of(&self, location: &BatchLocation) -> Option<ReadRange> {
        let at = self.index_of(location.segment)?;
        let segment = &self.segments[at];
        if location.size == 0
            || u64::from(location.position) + u64::from(location.size) > u64::from(segment.written.size)
        {
            return None;
        }
        let floor = self.resident_floor();
        Some(ReadRange {
            file: segment.log.clone(),
            segment: segment.id(),
            position: u64::from(location.position),
            len: location.size,
            first_len: location.size,
            segment_span: self.span_of(at),
            resident: segment.origin + i64::from(location.position) >= floor,
            is_checked: false,
            on_older_segment: at + 1 < self.segments.len(),
        })
    }

    /// Aborted transactions that overlap `from..upto`, in the order of their markers, for a read_committed
    /// fetch.
    pub fn aborted(&self, from: Offset, upto: Offset) -> impl Iterator<Item = &AbortedTxn> {
        let at = self.segment_index(from).unwrap_or(0);
        let mut over = false;
        self.segments
            .range(at..)
            .flat_map(move |segment| {
                // The entries are sorted by marker offset.
                let ended_before = segment.aborted.partition_point(|txn| txn.last < from);
                &segment.aborted[ended_before..]
            })
            .take_while(move |txn| {
                let go_on = !over;
                over |= txn.last_stable >= upto;
                go_on
            })
            .filter(move |txn| txn.first < upto && txn.last < self.end)
    }

    /// For [`Log::aborted`]: an offset not below the end of the whole batches in `range`.
    #[must_use]
    pub fn upper_bound_of(&self, range: &ReadRange) -> UpperBound {
        let end = range.position + u64::from(range.len);
        let Some(at) = self.index_of(range.segment) else { return UpperBound::Loose(self.end) };
        let segment_end = self.segments.get(at + 1).map_or(self.end, |segment| segment.base);
        if end >= u64::from(self.segments[at].written.size) {
            return UpperBound::Tight(segment_end);
        }
        let following = self.recent_before(range.segment.base..segment_end, end);
        let bound = self.recent.get(following).map_or(segment_end, |batch| batch.base.min(segment_end));
        if following > 0 {
            return UpperBound::Tight(bound);
        }
        let cached_locations = self
            .cached_locations
            .iter()
            .filter(|location| location.segment == range.segment && location.position < DAMAGED);
        let later =
            cached_locations.filter(|location| u64::from(location.position) + u64::from(location.size) > end);
        match later.min_by_key(|location| location.position) {
            Some(location) if u64::from(location.position) <= end => {
                UpperBound::Tight(bound.min(location.last.plus(1)))
            }
            Some(location) => UpperBound::Loose(bound.min(location.last.plus(1))),
            None => UpperBound::Loose(bound),
        }
    }

    /// Finds the batch in which `range` ends. Once [`Log::learn`] has it, the range's upper bound is tight,
    /// and a sequential reader's next fetch needs no look-up for its start.
    pub fn look_up_end(&mut self, range: &ReadRange) -> Option<Box<Lookup>> {
        let at = self.index_of(range.segment)?;
        let end = u32::try_from(range.position + u64::from(range.len)).ok()?;
        let segment_view = self.segment_view(at, range.segment.base);
        Some(Box::new(match range.len <= WALK_BYTES_MAX {
            true => Lookup::up_to_position(segment_view, range.position as u32, end),
            false => Lookup::by_position(segment_view, &self.segments[at].index, end),
        }))
    }

    /// A read has crossed a compaction gap into this segment. If the segment starts with a hole, extends the
    /// hole over the gap so that no reader skips it silently, and returns true.
    #[cold]
    fn widen_hole(&mut self, at: usize, offset: Offset) -> bool {
        let base = self.segments[at].base;
        let is_next = |hole: &&mut Hole| hole.segment == base && hole.position == 0 && offset < hole.from;
        self.holes.iter_mut().find(is_next).map(|hole| hole.from = offset).is_some()
    }

    /// The number of batches in `recent` that begin before a position in the segment with these offsets.
    #[inline(always)]
    fn recent_before(&self, segment: std::ops::Range<Offset>, position: u64) -> usize {
        self.recent.partition_point(|batch| {
            batch.base < segment.start || batch.base < segment.end && u64::from(batch.position) < position
        })
    }

    fn span_of(&self, at: usize) -> u32 {
        let span = self.segments.get(at + 1).map(|next| next.base.0 - self.segments[at].base.0);
        span.and_then(|span| u32::try_from(span).ok()).unwrap_or(u32::MAX)
    }

    /// The position of the segment's first batch that ends at or after `offset`.
    fn position_of(&self, at: usize, offset: Offset) -> Position {
        let segment = &self.segments[at];
        if offset >= self.end {
            return Position::NextSegment;
        }
        let end = self.segments.get(at + 1).map_or(self.end, |next| next.base);
        if let Some(known) = self.recent_position(offset, segment.base, end) {
            return known;
        }
        for location in self.cached_locations.iter().rev() {
            if location.segment == segment.id() && location.from <= offset && offset <= location.last {
                return match location.position {
                    // The segment has grown since the look-up, so the cached result is stale.
                    PAST if location.size != segment.written.size => continue,
                    PAST => Position::NextSegment,
                    DAMAGED => Position::Corrupt,
                    at => Position::Known { at, size: Some(location.size) },
                };
            }
        }
        if let Some((base, at)) = self.producers.position_of_first(offset)
            && base == segment.base
        {
            return Position::Known { at, size: None };
        }
        if offset <= segment.base && !self.holes.iter().any(|h| h.segment == segment.base && h.position == 0)
        {
            return Position::Known { at: 0, size: None };
        }
        Position::Unknown
    }

    fn recent_position(&self, offset: Offset, base: Offset, end: Offset) -> Option<Position> {
        if self.recent.front().is_none_or(|first| first.base > offset) {
            return None;
        }
        let mut at = self.recent.partition_point(|batch| batch.base <= offset) - 1;
        let mut batch = self.recent[at];
        if offset.0 > batch.base.0 + i64::from(batch.last_delta) {
            // The offset is in a gap left by the leader's compaction, so the read starts at the next batch.
            at += 1;
            batch = *self.recent.get(at)?;
        }
        if batch.base >= end {
            return Some(Position::NextSegment);
        }
        if batch.base < base {
            return None;
        }
        let following = self.recent.get(at + 1).filter(|next| next.base < end);
        let segment_size = || {
            let at = self.segment_index(batch.base)?;
            Some(self.segments[at].tip.size)
        };
        let next = match following {
            Some(next) => next.position,
            None => segment_size()?,
        };
        Some(Position::Known { at: batch.position, size: Some(next.saturating_sub(batch.position)) })
    }

    fn look_up(&mut self, at: usize, target: Offset) -> Located {
        let segment_view = self.segment_view(at, target);
        Located::Lookup(Box::new(Lookup::by_offset(segment_view, &self.segments[at].index, target)))
    }

    fn segment_view(&mut self, at: usize, target: Offset) -> SegmentView {
        let here = self.holes_of(at);
        let floor = here.iter().filter(|hole| hole.end <= target).map(|hole| hole.position_end).max();
        let holes = here.iter().map(|hole| (hole.position, hole.position_end)).collect();
        let segment = &mut self.segments[at];
        SegmentView {
            segment: segment.id(),
            log: segment.log.clone(),
            index_file: segment.index_file(),
            timeindex_file: segment.timeindex_file(),
            upto: segment.written.size,
            floor: floor.unwrap_or(0),
            holes,
        }
    }
}
