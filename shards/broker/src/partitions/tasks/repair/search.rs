//! Looks for the batches of one hole on the other replicas: which replica to fetch from next, and what its
//! response shows. It sends nothing and writes nothing.
//!
//! Invariants:
//! - A batch counts only if its CRC is right, its offsets lie in the hole, and its leader epoch fits the log.
//! - A replica lacks records only if it says so, or serves past them.
//! - A log that is or was compacted gets all of a hole from one replica, or only batches that no compaction
//!   has touched. A mix of two compactions could revive a deleted key.

use std::ops::Range;

use bytes::Bytes;
use protocol::client::fetch::PartitionData;
use protocol::{BrokerId, ErrorCode, Offset};
use storage::batch::{HEADER_BYTES, Header};
use storage::epochs::Epochs;
use storage::log::Hole;
use storage::log::repair::Refill;

use crate::partitions::partition::isr::Follower;

const FETCH_BYTES_MAX: usize = 1 << 20;
/// An exact copy is collected in memory, so a larger hole is refilled like one without bytes.
const EXACT_BYTES_MAX: usize = 16 << 20;

pub(super) struct Search {
    /// Goes from `Exact` to `Partial`, or stays `Whole`.
    pub refill: Refill,
    offsets: Range<Offset>,
    /// The offset of the next fetch.
    next: Offset,
    /// No batch that begins below this is taken.
    taken_end: Offset,
    /// For `Whole`: what is left of the holes at the start of the log, once the offsets are passed that the
    /// other replica has lost too.
    shared_loss: Range<Offset>,
    /// Whether the log is or was compacted. Another replica's batches may be the first sign of that.
    pub has_gaps: bool,
    /// The size of the hole's corrupt bytes.
    size: usize,
    /// The batches that may turn out to be an exact copy.
    candidate: Vec<u8>,
    replicas: Vec<Replica>,
    /// The index in `replicas` of the last fetch.
    index: usize,
}

struct Replica {
    id: BrokerId,
    /// It lacks the offsets from `Search::next` up to here.
    lacks_end: Offset,
    status: Status,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Status {
    Responsive,
    /// A response has shown nothing.
    Unknown,
    /// Its batches fit only beside its own earlier and later ones.
    Compacted,
}

/// What a response shows of the offset that was fetched.
pub(super) enum Finding {
    /// Valid batches, and whether a later one shows that the hole has no more.
    Batches(Bytes, bool),
    /// The replica lacks the offsets up to this one.
    Lacks(Offset),
    Unknown,
}

/// What the repairing replica knows of the one that has responded.
pub(super) struct Witness<'a> {
    /// Its log does not diverge from the leader's.
    pub is_in_sync: bool,
    /// Only a leader has this.
    pub follower: Option<&'a Follower>,
}

impl Search {
    /// Searches `ids` in this order, from the log start offset on.
    pub fn new(hole: &Hole, log_start: Offset, has_gaps: bool, ids: &[BrokerId]) -> Self {
        let from = hole.from.max(hole.segment);
        let size = (hole.position_end - hole.position) as usize;
        let replica = |&id| Replica { id, lacks_end: Offset::NONE, status: Status::Responsive };
        Self {
            refill: if (1..=EXACT_BYTES_MAX).contains(&size) { Refill::Exact } else { Refill::Partial },
            offsets: from.max(log_start)..hole.end,
            next: from.max(log_start),
            taken_end: from,
            shared_loss: Offset::NONE..Offset::NONE,
            has_gaps,
            size,
            candidate: Vec::new(),
            replicas: ids.iter().map(replica).collect(),
            index: 0,
        }
    }

    /// For `Whole`: takes all batches that the only replica has at these offsets. This log has nothing but
    /// holes below `lost_end`.
    pub fn take_whole(&mut self, offsets: Range<Offset>, lost_end: Offset) {
        assert_eq!(self.replicas.len(), 1, "a compacted log comes from one replica");
        self.next = offsets.start;
        self.taken_end = Offset::ZERO;
        self.shared_loss = offsets.start..lost_end.min(self.offsets.end);
        self.offsets = offsets;
    }

    /// The offset from which the replica that supplies the whole log has it.
    pub fn whole_from(&self) -> Offset {
        self.shared_loss.start
    }

    /// Whether the last batch was found.
    pub fn is_complete(&self) -> bool {
        self.taken_end >= self.offsets.end
    }

    /// Whether a part of an exact copy has been fetched.
    pub fn has_candidate(&self) -> bool {
        !self.candidate.is_empty()
    }

    /// The replica, the offset and the size of the next fetch. `None` when the search is over.
    pub fn next_fetch(&mut self) -> Option<(BrokerId, Offset, i32)> {
        if self.refill == Refill::Exact {
            if let Some(replica) = self.replicas.get(self.index) {
                let size = (self.size - self.candidate.len() + HEADER_BYTES).min(FETCH_BYTES_MAX);
                return Some((replica.id, self.next, size as i32));
            }
            self.refill = Refill::Partial;
        }
        while self.next < self.offsets.end {
            let may_have = |it: &Replica| it.status == Status::Responsive && it.lacks_end <= self.next;
            if let Some(index) = self.replicas.iter().position(may_have) {
                self.index = index;
                return Some((self.replicas[index].id, self.next, FETCH_BYTES_MAX as i32));
            }
            if self.refill == Refill::Whole || self.compacted().next().is_some() {
                break;
            }
            self.next = self.with(Status::Responsive).map(|it| it.lacks_end).min()?;
        }
        None
    }

    /// The replica of the last fetch.
    pub fn asked(&self) -> BrokerId {
        self.replicas[self.index].id
    }

    /// Returns the batches to write, if the finding completes any.
    pub fn on_finding(&mut self, finding: Finding) -> Option<Bytes> {
        let (batches, is_last) = match finding {
            Finding::Batches(batches, is_last) => (batches, is_last),
            Finding::Lacks(end) if self.next == self.shared_loss.start && end < self.shared_loss.end => {
                self.next = end;
                self.shared_loss.start = end;
                return None;
            }
            Finding::Lacks(end) if self.candidate.is_empty() => {
                self.replicas[self.index].lacks_end = end;
                return self.drop_candidate();
            }
            Finding::Lacks(_) => return self.drop_candidate(),
            Finding::Unknown => {
                self.replicas[self.index].status = Status::Unknown;
                return self.drop_candidate();
            }
        };
        let end =
            headers(&batches).last().filter(|_| !is_last).map_or(self.offsets.end, |it| it.last.plus(1));
        match self.refill {
            Refill::Whole => (self.next, self.taken_end) = (end, end),
            Refill::Partial => return self.take_adjacent(batches),
            Refill::Exact => {
                self.candidate.extend_from_slice(&batches);
                self.next = end;
                if end < self.offsets.end && self.candidate.len() <= self.size {
                    return None;
                }
                if self.candidate.len() != self.size {
                    return self.drop_candidate();
                }
                self.taken_end = end;
                return Some(std::mem::take(&mut self.candidate).into());
            }
        }
        Some(batches)
    }

    /// The log has been compacted after the hole, so no replica's batches fit in by themselves.
    pub fn reject_partial(&mut self) {
        for replica in self.replicas.iter_mut().filter(|it| it.lacks_end < self.offsets.end) {
            if replica.status == Status::Responsive {
                replica.status = Status::Compacted;
            }
        }
    }

    /// The replicas that could replace the log up to the hole.
    pub fn compacted(&self) -> impl Iterator<Item = BrokerId> {
        self.with(Status::Compacted).map(|it| it.id)
    }

    /// The replicas that have shown that they lack what was not found.
    pub fn lacking(&self) -> impl Iterator<Item = BrokerId> {
        self.with(Status::Responsive).map(|it| it.id)
    }

    pub fn has_unknown(&self) -> bool {
        self.with(Status::Unknown).next().is_some()
    }

    /// Judges the response to the last fetch. `epochs` are those of the repairing log.
    pub fn examine(&self, data: &PartitionData<'_>, witness: &Witness<'_>, epochs: &Epochs) -> Finding {
        let records = data.records.as_deref().unwrap_or_default();
        let offset = self.next;
        let all = Finding::Lacks(Offset(i64::MAX));
        let is_behind = witness.follower.is_some_and(|it| (Offset::ZERO..=offset).contains(&it.end));
        let start = witness.follower.map(|it| it.log_start).max(Some(Offset(data.hole_end)));
        match (ErrorCode::try_from(data.error_code), start.filter(|start| *start > offset)) {
            (Ok(ErrorCode::None), _) if !records.is_empty() => self.examine_batches(records, witness, epochs),
            (_, Some(start)) => Finding::Lacks(start),
            (Ok(ErrorCode::OffsetOutOfRange), _) => all,
            (Ok(ErrorCode::None | ErrorCode::OffsetNotAvailable), _) if is_behind => all,
            (Ok(ErrorCode::CorruptMessage), _) => Finding::Lacks(offset.plus(1)),
            _ => Finding::Unknown,
        }
    }

    fn examine_batches(&self, records: &[u8], witness: &Witness<'_>, epochs: &Epochs) -> Finding {
        let mut len = 0;
        let mut next = self.next;
        let mut taken_end = self.taken_end;
        let end = self.offsets.end;
        // A log has no leader epochs for the offsets that it has skipped, or that were compacted before it
        // copied them.
        let may_be_skipped = |header: &Header| {
            let epoch = Some(header.epoch);
            epochs.epoch_for(header.last) < epoch && epoch <= epochs.epoch_for(end)
        };
        // A leader counts a follower's fetch only if the follower's log does not diverge.
        let is_trusted = witness.is_in_sync || witness.follower.is_some_and(|it| it.end > self.next);
        let lacks_end = loop {
            let Ok(header) = Header::parse(&records[len..]) else { break next.plus(1) };
            let (batch, rest) = records[len..].split_at_checked(header.size as usize).unwrap_or_default();
            // No CRC covers the base offset.
            let is_raised = Header::parse(rest).is_ok_and(|after| header.is_raised(taken_end, &after));
            if is_raised || header.last < next || header.base < taken_end {
                break next.plus(1);
            }
            if header.base >= end {
                return Finding::Batches(Bytes::copy_from_slice(&records[..len]), true);
            }
            let is_known = header.magic < 2 || epochs.epoch_for(header.last) == Some(header.epoch);
            if !is_known && len == 0 && !is_trusted && may_be_skipped(&header) {
                // The replica may have diverged, which its next fetch from the leader shows.
                return Finding::Unknown;
            }
            let is_own = is_known || (is_trusted && may_be_skipped(&header));
            if batch.is_empty() || header.last >= end || !header.crc_matches(batch) || !is_own {
                // Kafka serves a corrupt batch as it is. The next header confirms where it ends.
                let is_confirmed = Header::parse(rest).is_ok_and(|after| after.base == header.last.plus(1));
                break if is_confirmed { header.last.plus(1) } else { next.plus(1) };
            }
            len += batch.len();
            next = header.last.plus(1);
            taken_end = header.last.plus(1);
        };
        match len {
            0 => Finding::Lacks(lacks_end),
            _ => Finding::Batches(Bytes::copy_from_slice(&records[..len]), false),
        }
    }

    /// Takes the batches up to the first offset gap, for which the other replicas get their turn.
    fn take_adjacent(&mut self, batches: Bytes) -> Option<Bytes> {
        // A replica that has copied a compacted log has no other record of that. A single gap may be a loss.
        let pairs = headers(&batches).zip(headers(&batches).skip(1));
        self.has_gaps |=
            pairs.filter(|(before, it)| it.magic == 2 && it.base > before.last.plus(1)).count() > 1;
        let mut len = 0;
        let mut gap_end = self.offsets.end;
        for header in headers(&batches) {
            // A message of format 0 or 1 has only its last offset.
            if (header.magic == 2 && header.base > self.next) || (self.has_gaps && header.is_compacted()) {
                gap_end = header.base;
                break;
            }
            len += header.size as usize;
            self.next = header.last.plus(1);
            self.taken_end = header.last.plus(1);
        }
        let replica = &mut self.replicas[self.index];
        match len {
            0 if self.has_gaps => replica.status = Status::Compacted,
            0 => replica.lacks_end = gap_end,
            _ => return Some(batches.slice(..len)),
        }
        None
    }

    /// Moves the search for an exact copy on to the next replica.
    fn drop_candidate(&mut self) -> Option<Bytes> {
        if self.refill == Refill::Exact {
            self.candidate.clear();
            self.index += 1;
            self.next = self.offsets.start;
        }
        None
    }

    fn with(&self, status: Status) -> impl Iterator<Item = &Replica> {
        self.replicas.iter().filter(move |replica| replica.status == status)
    }
}

fn headers(mut batches: &[u8]) -> impl Iterator<Item = Header> {
    std::iter::from_fn(move || {
        let header = Header::parse(batches).ok()?;
        batches = batches.get(header.size as usize..)?;
        Some(header)
    })
}
