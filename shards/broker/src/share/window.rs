//! The state machine of a share-partition: the offsets from its start offset on, with their states, locks and
//! delivery counts.
//!
//! It knows no log, request or coordinator. State is kept per range of offsets with the same state, never per
//! record. A transition that has to be stored is first queued, then written, and takes effect when the write
//! commits.
//!
//! Invariants:
//! - the ranges cover `start..end` without holes, and the first one is not *done* (acknowledged or archived);
//! - an offset with a pending transition is neither acquired nor acknowledged (KAFKA-18084);
//! - no offset is delivered more often than the delivery count limit;
//! - an offset is delivered for the first time only if it, or its batch, begins within the window's size from
//!   the end of the backlog, and never more than `OVERSHOOT_COUNT_MAX` offsets beyond it. The *backlog* is
//!   the leading offsets that are done or wait for their dead letters.

use coordinator::share_state::{BATCHES_COUNT_MAX, StateBatch};
use protocol::{ErrorCode, Mono, Offset};

use crate::messages::share::{AcknowledgeType, Acknowledgement, BatchPosition, Delivery, Demand, Failure};
use crate::messages::share_session::Holder;

/// The upper bound of `share.partition.max.record.locks`.
const SIZE_MAX: i64 = 10_000;
/// How far a large batch is acquired beyond the window's size. Each offset can become a state batch of its
/// own, and a write that the share coordinator rejects would cause the same records to be redelivered
/// forever.
const OVERSHOOT_COUNT_MAX: i64 = 20_000;
/// The bounds of the backlog. Each of its ranges is one state batch.
const BACKLOG_RANGES_COUNT_MAX: usize = 2_500;
const BACKLOG_LETTERS_COUNT_MAX: i64 = 100_000;
const _: () =
    assert!(SIZE_MAX + OVERSHOOT_COUNT_MAX + BACKLOG_RANGES_COUNT_MAX as i64 <= BATCHES_COUNT_MAX as i64);

/// The group's configs that the state machine follows.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Limits {
    pub size: i64,
    pub delivery_count: i16,
    pub lock_duration_ms: i32,
    pub may_renew: bool,
    pub has_dead_letters: bool,
}

pub struct Window {
    start: Offset,
    ranges: Vec<Range>,
    /// A transition is queued, or the log start offset has moved `start`.
    has_unwritten: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Range {
    first: Offset,
    /// Exclusive.
    end: Offset,
    state: State,
    pending: Pending,
    delivery_count: i16,
    /// How many offsets were first delivered together with these. Records that keep failing are delivered in
    /// fractions of it.
    span: u16,
    /// A client rejected them; otherwise dead letters are due to the delivery count.
    is_rejected: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum State {
    Available,
    Acquired {
        holder: Holder,
        until: Mono,
    },
    /// Waits for its dead letters.
    Archiving,
    /// Acknowledged or archived.
    Done(Stored),
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Pending {
    None,
    Queued(Stored),
    Writing(Stored),
}

/// The delivery states of `__share_group_state`. Acquired (1) is never stored.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Stored {
    Available = 0,
    Acknowledged = 2,
    Archiving = 3,
    Archived = 4,
}

/// The offsets that a fetch has acquired, and the bytes of the batches from the first to the last of them.
#[derive(PartialEq, Eq, Debug)]
pub struct Acquired {
    pub deliveries: Vec<Delivery>,
    pub position: u32,
    pub len: u32,
}

/// One WriteShareGroupState.
#[derive(PartialEq, Eq, Debug)]
pub struct Update {
    /// The start offset before these transitions, as Kafka writes it.
    pub start: Offset,
    /// The offsets from `start` on that are done, these transitions included.
    pub complete_count: i32,
    pub batches: Vec<StateBatch>,
}

/// An offset that is due for the dead-letter topic.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct DeadLetter {
    pub offset: Offset,
    pub delivery_count: i16,
    pub is_rejected: bool,
}

impl Range {
    fn new(first: Offset, end: Offset, state: State, delivery_count: i16) -> Self {
        Self { first, end, state, pending: Pending::None, delivery_count, span: 0, is_rejected: false }
    }

    fn len(&self) -> i64 {
        self.end.0 - self.first.0
    }

    fn is_available(&self) -> bool {
        self.state == State::Available && self.pending == Pending::None
    }

    fn is_done(&self) -> bool {
        matches!(self.state, State::Done(_))
    }

    /// The holder and the end of its lock, unless a transition is pending.
    fn lock(&self) -> Option<(Holder, Mono)> {
        match (self.state, self.pending) {
            (State::Acquired { holder, until }, Pending::None) => Some((holder, until)),
            _ => None,
        }
    }

    fn release(&mut self, limits: &Limits) {
        if self.delivery_count < limits.delivery_count {
            self.pending = Pending::Queued(Stored::Available);
        } else {
            self.archive(limits, false);
        }
    }

    fn archive(&mut self, limits: &Limits, is_rejected: bool) {
        self.pending =
            Pending::Queued(if limits.has_dead_letters { Stored::Archiving } else { Stored::Archived });
        self.is_rejected = is_rejected;
    }

    /// Extends this range by the next one if they are alike.
    fn absorb(&mut self, next: &Self) -> bool {
        let is_like = *self == Self { first: self.first, end: self.end, ..*next };
        if is_like {
            self.end = next.end;
        }
        is_like
    }
}

impl Window {
    /// The stored state. Offsets between the stored ranges were never acknowledged, and are available
    /// (KAFKA-18494).
    #[must_use]
    pub fn load(start: Offset, stored: &[StateBatch], limits: &Limits) -> Self {
        let mut window = Self { start, ranges: Vec::new(), has_unwritten: false };
        let mut stored = stored.to_vec();
        stored.sort_by_key(|batch| batch.first_offset);
        for batch in stored {
            let first = Offset(batch.first_offset).max(window.end());
            let end = Offset(batch.last_offset.saturating_add(1));
            if first >= end {
                continue;
            }
            window.extend_to(first);
            let count = batch.delivery_count.max(0);
            let is = |state: Stored| batch.delivery_state == state as i8;
            window.ranges.push(if is(Stored::Acknowledged) {
                Range::new(first, end, State::Done(Stored::Acknowledged), count)
            } else if is(Stored::Archived) {
                Range::new(first, end, State::Done(Stored::Archived), count)
            } else if is(Stored::Archiving) {
                let is_rejected = count < limits.delivery_count;
                Range { is_rejected, ..Range::new(first, end, State::Archiving, count) }
            } else {
                Range { span: span_of(first, end), ..Range::new(first, end, State::Available, count) }
            });
        }
        window.normalize();
        window
    }

    #[must_use]
    pub fn start(&self) -> Offset {
        self.start
    }

    /// Offsets from here on have no state yet.
    #[must_use]
    pub fn end(&self) -> Offset {
        self.ranges.last().map_or(self.start, |range| range.end)
    }

    /// The first offset that a fetch may acquire; `None` while the window is full.
    #[must_use]
    pub fn next_offset(&self, limits: &Limits) -> Option<Offset> {
        let bound = self.bound(limits);
        let may_deliver = |range: &&Range| range.delivery_count > 0 || range.first < bound;
        let free = self.ranges.iter().filter(|range| range.is_available()).find(may_deliver);
        free.map(|range| range.first).or(Some(self.end()).filter(|end| *end < bound))
    }

    /// Acquires from `batches`, which are all batches of the log from offset `from` on, as far as they go.
    /// Offsets that are in no batch or in an aborted one are archived.
    pub fn acquire(
        &mut self,
        now: Mono,
        from: Offset,
        batches: impl Iterator<Item = BatchPosition>,
        demand: &Demand,
        limits: &Limits,
    ) -> Option<Acquired> {
        let mut selection = Selection::new(demand, limits, self.bound(limits));
        let mut cursor = from;
        for batch in batches.filter(|batch| batch.end > from) {
            let first = if batch.is_aborted { batch.end } else { batch.first.max(cursor) };
            selection.archived.extend(self.available(cursor, first).map(|it| (it.first, it.end, false)));
            if !selection.add_batch(&batch, self.available(first, batch.end)) {
                break;
            }
            cursor = batch.end;
        }
        let Selection { deliveries, archived, bytes, .. } = selection;
        let ends = [archived.last().map(|it| it.1), deliveries.last().map(|it| it.end)];
        self.extend_to(ends.into_iter().flatten().max()?);
        self.has_unwritten |= !archived.is_empty();
        self.edit(archived.into_iter(), |range, is_exhausted| match is_exhausted {
            true => range.archive(limits, false),
            false => range.pending = Pending::Queued(Stored::Archived),
        });
        let until = now.after_ms(limits.lock_duration_ms.into());
        self.edit(
            deliveries.iter().map(|it| (it.first, it.end, span_of(it.first, it.end))),
            |range, span| {
                range.state = State::Acquired { holder: demand.holder, until };
                range.span = if range.delivery_count == 0 { span } else { range.span };
                range.delivery_count += 1;
            },
        );
        bytes.map(|(position, len)| Acquired { deliveries, position, len })
    }

    /// Applies all acknowledgements or none. Returns whether the response has to wait for a write.
    pub fn acknowledge(
        &mut self,
        now: Mono,
        holder: Holder,
        acknowledgements: &[Acknowledgement],
        limits: &Limits,
    ) -> Result<bool, Failure> {
        let invalid_state = |message| Err((ErrorCode::InvalidRecordState, Some(message)));
        let start = self.start;
        let current = acknowledgements.iter().filter(|it| it.end > start);
        let mut previous_end = start;
        let mut must_write = false;
        for &Acknowledgement { first, end, kind } in current.clone() {
            let first = first.max(start);
            if kind == AcknowledgeType::Renew && !limits.may_renew {
                return invalid_state("Renewing acquisition locks is not enabled for the group.");
            }
            if end > self.end() && !self.ranges.is_empty() {
                return Err((ErrorCode::InvalidRequest, Some("The offsets are past the acquired records.")));
            }
            let is_held = |range: &Range| range.lock().is_some_and(|(other, _)| other == holder);
            if first < previous_end || end > self.end() || !self.overlapping(first, end).all(is_held) {
                return invalid_state("The records are not acquired by this member.");
            }
            previous_end = end;
            must_write |= kind != AcknowledgeType::Renew;
        }
        let until = now.after_ms(limits.lock_duration_ms.into());
        self.edit(current.map(|it| (it.first, it.end, it.kind)), |range, kind| match kind {
            AcknowledgeType::Gap => range.pending = Pending::Queued(Stored::Archived),
            AcknowledgeType::Accept => range.pending = Pending::Queued(Stored::Acknowledged),
            AcknowledgeType::Release => range.release(limits),
            AcknowledgeType::Reject => range.archive(limits, true),
            AcknowledgeType::Renew => range.state = State::Acquired { holder, until },
        });
        self.has_unwritten |= must_write;
        Ok(must_write)
    }

    /// Releases the records of a closed session. Its locks end now, so that they expire if a write is rolled
    /// back. Returns whether it had any.
    pub fn release_all(&mut self, now: Mono, holder: Holder, limits: &Limits) -> bool {
        let mut has_any = false;
        for range in &mut self.ranges {
            if matches!(range.state, State::Acquired { holder: other, .. } if other == holder) {
                has_any = true;
                range.state = State::Acquired { holder, until: now };
                if range.pending == Pending::None {
                    range.release(limits);
                    self.has_unwritten = true;
                }
            }
        }
        has_any
    }

    /// Releases the records whose locks have ended, and returns their count.
    pub fn expire(&mut self, now: Mono, limits: &Limits) -> u64 {
        let mut count = 0;
        for range in self.ranges.iter_mut().filter(|range| range.lock().is_some_and(|lock| lock.1 <= now)) {
            range.release(limits);
            count += range.len() as u64;
        }
        self.has_unwritten |= count > 0;
        count
    }

    /// When the first lock ends.
    #[must_use]
    pub fn deadline(&self) -> Mono {
        self.ranges.iter().filter_map(Range::lock).map(|(_, until)| until).min().unwrap_or(Mono::NEVER)
    }

    /// Drops the offsets below the log start offset, up to the first one that may still get a dead letter.
    pub fn truncate(&mut self, log_start: Offset, limits: &Limits) {
        if log_start <= self.start {
            return;
        }
        let archiving = self.ranges.iter().find(|range| {
            range.state == State::Archiving
                || (limits.has_dead_letters && matches!(range.state, State::Acquired { .. }))
                || matches!(range.pending, Pending::Queued(next) | Pending::Writing(next) if next == Stored::Archiving)
        });
        let start = archiving.map_or(log_start, |range| range.first.min(log_start));
        self.has_unwritten |= start > self.start;
        self.start = start;
        self.ranges.retain(|range| range.end > start);
        if let Some(range) = self.ranges.first_mut() {
            range.first = start;
        }
        self.normalize();
        self.skip(self.start, log_start);
    }

    /// Archives the available offsets of `first..end`, whose records are gone. Returns their count.
    pub fn skip(&mut self, first: Offset, end: Offset) -> u64 {
        let gone: Vec<_> = self.available(first, end).map(|range| (range.first, range.end, ())).collect();
        self.extend_to(end);
        self.edit(gone.iter().copied(), |range, ()| range.pending = Pending::Queued(Stored::Archived));
        self.has_unwritten |= !gone.is_empty();
        gone.iter().map(|(first, end, ())| end.0.abs_diff(first.0)).sum()
    }

    /// Whether pending dead letters hold up the delivery of other records.
    #[must_use]
    pub fn is_backlog_full(&self) -> bool {
        self.backlog().1
    }

    #[must_use]
    pub fn has_unwritten(&self) -> bool {
        self.has_unwritten
    }

    /// Takes the queued transitions for a write. The next write begins after [`Self::commit`] or
    /// [`Self::roll_back`].
    pub fn begin_write(&mut self) -> Update {
        self.has_unwritten = false;
        let mut batches = Vec::<StateBatch>::new();
        let mut complete_count = 0;
        for range in &mut self.ranges {
            let is_complete = range.is_done()
                || matches!(range.pending, Pending::Queued(Stored::Acknowledged | Stored::Archived));
            complete_count += if is_complete { range.len() } else { 0 };
            let Pending::Queued(stored) = range.pending else { continue };
            range.pending = Pending::Writing(stored);
            let batch = StateBatch {
                first_offset: range.first.0,
                last_offset: range.end.0 - 1,
                delivery_state: stored as i8,
                delivery_count: range.delivery_count,
            };
            match batches.last_mut() {
                Some(last)
                    if last.last_offset + 1 == batch.first_offset
                        && last.delivery_state == batch.delivery_state
                        && last.delivery_count == batch.delivery_count =>
                {
                    last.last_offset = batch.last_offset;
                }
                _ => batches.push(batch),
            }
        }
        Update { start: self.start, complete_count: complete_count.try_into().unwrap_or(i32::MAX), batches }
    }

    /// The write is stored.
    pub fn commit(&mut self) {
        for range in &mut self.ranges {
            let Pending::Writing(stored) = range.pending else { continue };
            range.pending = Pending::None;
            match stored {
                Stored::Available => range.state = State::Available,
                Stored::Archiving => range.state = State::Archiving,
                Stored::Acknowledged | Stored::Archived => {
                    *range = Range::new(range.first, range.end, State::Done(stored), range.delivery_count);
                }
            }
        }
        self.normalize();
    }

    /// The write has failed: its records are acquired or available as before. Transitions of records whose
    /// dead letters were already produced stay queued.
    pub fn roll_back(&mut self) {
        for range in &mut self.ranges {
            let Pending::Writing(stored) = range.pending else { continue };
            if range.state == State::Archiving {
                range.pending = Pending::Queued(stored);
                self.has_unwritten = true;
            } else {
                range.pending = Pending::None;
                range.is_rejected = false;
            }
        }
        self.normalize();
    }

    /// The offsets that wait for their dead letters, in order.
    pub fn dead_letters(&self) -> impl Iterator<Item = DeadLetter> {
        let ranges =
            self.ranges.iter().filter(|it| it.state == State::Archiving && it.pending == Pending::None);
        ranges.flat_map(|&Range { first, end, delivery_count, is_rejected, .. }| {
            (first.0..end.0).map(move |offset| DeadLetter {
                offset: Offset(offset),
                delivery_count,
                is_rejected,
            })
        })
    }

    /// Archives the offsets whose dead letters were written or dropped.
    pub fn archive(&mut self, letters: &[DeadLetter]) {
        self.edit(letters.iter().map(|it| (it.offset, it.offset.plus(1), ())), |range, ()| {
            range.pending = Pending::Queued(Stored::Archived);
        });
        self.has_unwritten |= !letters.is_empty();
    }

    /// Whether the window can be rebuilt from the stored state: no transition is unwritten, and every offset
    /// is available or done.
    #[must_use]
    pub fn is_stored(&self) -> bool {
        !self.has_unwritten && self.ranges.iter().all(|it| it.is_available() || it.is_done())
    }

    pub fn shrink(&mut self) {
        self.ranges.shrink_to_fit();
    }

    /// Panics if an invariant does not hold.
    pub fn check(&self) {
        let mut end = self.start;
        for range in &self.ranges {
            assert!(range.first == end && range.first < range.end, "{range:?} does not follow {end}");
            assert!(self.has_unwritten || !matches!(range.pending, Pending::Queued(_)), "{range:?}");
            end = range.end;
        }
        assert!(self.ranges.first().is_none_or(|range| !range.is_done()));
    }

    fn bound(&self, limits: &Limits) -> Offset {
        Offset(self.backlog().0.0.saturating_add(limits.size))
    }

    /// The end offset of the backlog, and whether the backlog has reached one of its limits.
    fn backlog(&self) -> (Offset, bool) {
        let mut letters_left = BACKLOG_LETTERS_COUNT_MAX;
        for (index, range) in self.ranges.iter().enumerate() {
            match range.state {
                State::Available | State::Acquired { .. } => return (range.first, false),
                _ if index == BACKLOG_RANGES_COUNT_MAX => return (range.first, true),
                State::Archiving if range.len() > letters_left => {
                    return (range.first.plus(letters_left), true);
                }
                State::Archiving => letters_left -= range.len(),
                State::Done(_) => {}
            }
        }
        (self.end(), false)
    }

    fn overlapping(&self, first: Offset, end: Offset) -> impl Iterator<Item = &Range> {
        let from = self.ranges.partition_point(|range| range.end <= first);
        self.ranges[from..].iter().take_while(move |range| range.first < end)
    }

    /// The available parts of `first..end`, including what lies beyond the ranges.
    fn available(&self, first: Offset, end: Offset) -> impl Iterator<Item = Range> {
        let beyond = Range::new(self.end(), end, State::Available, 0);
        let ranges = self.overlapping(first, end).copied().filter(Range::is_available).chain([beyond]);
        ranges
            .map(move |range| Range { first: range.first.max(first), end: range.end.min(end), ..range })
            .filter(|range| range.first < range.end)
    }

    fn extend_to(&mut self, end: Offset) {
        if end > self.end() {
            self.ranges.push(Range::new(self.end(), end, State::Available, 0));
        }
    }

    /// Applies a change to each of some ascending, disjoint intervals. Only the ranges around them are
    /// rebuilt.
    fn edit<T: Copy>(
        &mut self,
        edits: impl DoubleEndedIterator<Item = (Offset, Offset, T)> + Clone,
        mut apply: impl FnMut(&mut Range, T),
    ) {
        let (Some(first), Some(last)) = (edits.clone().next(), edits.clone().next_back()) else { return };
        let from = self.ranges.partition_point(|range| range.end < first.0);
        let to = self.ranges.partition_point(|range| range.first <= last.1);
        let mut edits = edits.peekable();
        let mut rebuilt = Vec::<Range>::with_capacity(to - from + 2);
        for mut rest in self.ranges[from..to].iter().copied() {
            while rest.first < rest.end {
                while edits.next_if(|edit| edit.1 <= rest.first).is_some() {}
                let mut piece = rest;
                match edits.peek() {
                    Some(&(first, end, change)) if first <= rest.first => {
                        piece.end = rest.end.min(end);
                        apply(&mut piece, change);
                    }
                    Some(&(first, ..)) => piece.end = rest.end.min(first),
                    None => {}
                }
                rest.first = piece.end;
                if !rebuilt.last_mut().is_some_and(|last| last.absorb(&piece)) {
                    rebuilt.push(piece);
                }
            }
        }
        self.ranges.splice(from..to, rebuilt);
    }

    /// Merges adjacent ranges with the same state, and advances the start offset past acknowledged and
    /// archived offsets.
    fn normalize(&mut self) {
        self.ranges.dedup_by(|next, previous| previous.absorb(next));
        let done_count = self.ranges.iter().take_while(|range| range.is_done()).count();
        if let Some(last) = self.ranges.drain(..done_count).next_back() {
            self.start = last.end;
        }
        if self.ranges.is_empty() {
            self.shrink();
        }
    }
}

fn span_of(first: Offset, end: Offset) -> u16 {
    (end.0 - first.0).try_into().unwrap_or(u16::MAX)
}

/// What one fetch takes from a window, gathered batch by batch.
struct Selection<'a> {
    demand: &'a Demand,
    limits: &'a Limits,
    bound: Offset,
    records_left: i64,
    /// Set if this fetch acquires only repeatedly failing records: their delivery count.
    singled_count: Option<i16>,
    deliveries: Vec<Delivery>,
    /// The offset ranges to archive. The flag is true if the range has reached the delivery count limit, and
    /// false if it has no records.
    archived: Vec<(Offset, Offset, bool)>,
    /// Position and length.
    bytes: Option<(u32, u32)>,
}

impl<'a> Selection<'a> {
    fn new(demand: &'a Demand, limits: &'a Limits, bound: Offset) -> Self {
        let deliveries = Vec::new();
        let archived = Vec::new();
        let records_left = demand.records_max;
        Self { demand, limits, bound, records_left, singled_count: None, deliveries, archived, bytes: None }
    }

    /// Takes from the available ranges of a batch. Returns whether the next batch is wanted.
    fn add_batch(&mut self, batch: &BatchPosition, available: impl Iterator<Item = Range>) -> bool {
        let position = self.bytes.map_or(batch.position, |(position, _)| position);
        let len = batch.position + batch.size - position;
        if len > self.demand.bytes_max && (self.bytes.is_some() || !self.demand.is_first) {
            return false;
        }
        for range in available {
            if range.delivery_count >= self.limits.delivery_count {
                self.archived.push((range.first, range.end, true));
                continue;
            }
            let count = self.take_count(&range);
            if count <= 0 {
                return false;
            }
            self.records_left -= count;
            self.bytes = Some((position, len));
            let delivery = Delivery {
                first: range.first,
                end: range.first.plus(count),
                count: range.delivery_count + 1,
            };
            let may_cut = !self.demand.is_exact && range.first == batch.first;
            match self.deliveries.last_mut() {
                Some(last)
                    if (last.end, last.count) == (delivery.first, delivery.count)
                        && !(may_cut && last.end.0 - last.first.0 >= self.demand.batch_size) =>
                {
                    last.end = delivery.end;
                }
                _ => self.deliveries.push(delivery),
            }
        }
        self.records_left > 0
    }

    /// How many offsets of an available range are taken.
    ///
    /// From half the delivery count limit on, records are delivered apart from others and in groups that
    /// halve each time, and the last attempt is made alone. So one bad record does not cause its whole batch
    /// to be archived.
    fn take_count(&mut self, range: &Range) -> i64 {
        let count = range.delivery_count;
        let limit = self.limits.delivery_count;
        let threshold = ((limit + 1) / 2).max(2);
        if count >= threshold && self.deliveries.is_empty() {
            let most = if count == limit - 1 { 1 } else { i64::from(range.span) >> (count - threshold + 1) };
            self.records_left = self.records_left.min(most.max(1));
            self.singled_count = Some(count);
        }
        match self.singled_count {
            Some(singled) if singled == count => range.len().min(self.records_left),
            Some(_) => 0,
            None if count >= threshold || (count == 0 && range.first >= self.bound) => 0,
            None if !self.demand.is_exact && count == 0 => {
                range.len().min(self.bound.0 - range.first.0 + OVERSHOOT_COUNT_MAX)
            }
            None if !self.demand.is_exact => range.len(),
            None if count == 0 => range.len().min(self.records_left).min(self.bound.0 - range.first.0),
            None => range.len().min(self.records_left),
        }
    }
}
