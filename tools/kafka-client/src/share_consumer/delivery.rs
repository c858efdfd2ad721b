//! The records that one ShareFetch acquired in one partition, and the caller's acknowledgements of them.
//!
//! Invariants:
//! - only acquired records are shown, though the response holds whole batches;
//! - an acquired offset without a record, such as a transaction marker, is acknowledged as a gap.

use super::Partition;
use crate::consumer::{ConsumerRecord, Fetched};
use crate::failure::Exception;
use protocol::Offset;
use protocol::client::share_fetch::AcquiredRecords;
use std::collections::VecDeque;
use std::ops::RangeInclusive;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(i8)]
pub enum AcknowledgeType {
    Gap = 0,
    Accept = 1,
    Release = 2,
    Reject = 3,
    Renew = 4,
}

/// Ranges of offsets that do not overlap.
pub type Acknowledgements = Vec<(RangeInclusive<i64>, AcknowledgeType)>;

#[derive(Debug)]
pub struct Delivery {
    pub(super) at: Partition,
    pub(super) node: i32,
    pub(super) session: u64,
    pub(super) acknowledgements: Acknowledgements,
    records: Fetched,
    /// The ranges that `for_each` has not passed yet, in ascending order.
    acquired: VecDeque<AcquiredRecords>,
}

impl Delivery {
    pub(super) fn new(
        at: Partition,
        (node, session): (i32, u64),
        bytes: Vec<u8>,
        mut acquired: Vec<AcquiredRecords>,
    ) -> Self {
        acquired.retain(|range| range.first_offset <= range.last_offset);
        acquired.sort_by_key(|range| range.first_offset);
        let first = Offset(acquired.first().map_or(0, |range| range.first_offset));
        let records = Fetched::new(String::new(), at.1, bytes, first, Vec::new());
        Self { at, node, session, acknowledgements: Vec::new(), records, acquired: acquired.into() }
    }

    #[must_use]
    pub fn partition(&self) -> i32 {
        self.at.1
    }

    #[must_use]
    pub fn topic(&self) -> &str {
        &self.records.topic
    }

    /// Passes each record to `handle`, which returns its acknowledgement type. `None` leaves this record and
    /// all later records unacknowledged.
    pub fn for_each<E: From<Exception>>(
        &mut self,
        mut handle: impl FnMut(&ConsumerRecord<'_>) -> Result<Option<AcknowledgeType>, E>,
    ) -> Result<(), E> {
        while !self.acquired.is_empty() {
            let record = self.records.next_record()?;
            let next = record.map_or(i64::MAX, |record| record.offset);
            while let Some(range) = self.acquired.front_mut().filter(|range| range.first_offset < next) {
                let gap = range.first_offset..=range.last_offset.min(next - 1);
                push(&mut self.acknowledgements, gap, AcknowledgeType::Gap);
                range.first_offset = next;
                self.acquired.pop_front_if(|range| range.first_offset > range.last_offset);
            }
            let (Some(record), Some(range)) = (record, self.acquired.front_mut()) else { break };
            if range.first_offset == record.offset {
                let record = ConsumerRecord { delivery_count: Some(range.delivery_count), ..record };
                let Some(kind) = handle(&record)? else { break };
                push(&mut self.acknowledgements, record.offset..=record.offset, kind);
                range.first_offset = record.offset.saturating_add(1);
                self.acquired.pop_front_if(|range| range.first_offset > range.last_offset);
            }
        }
        Ok(())
    }

    /// Acknowledges a record again after its acquisition lock was renewed. Until the acknowledgements are
    /// queued for sending, calls must have ascending offsets.
    pub fn decide(&mut self, offset: i64, kind: AcknowledgeType) {
        push(&mut self.acknowledgements, offset..=offset, kind);
    }
}

fn push(acknowledgements: &mut Acknowledgements, offsets: RangeInclusive<i64>, kind: AcknowledgeType) {
    match acknowledgements.last_mut() {
        Some((last, last_kind))
            if *last_kind == kind && last.end().checked_add(1) == Some(*offsets.start()) =>
        {
            *last = *last.start()..=*offsets.end();
        }
        _ => acknowledgements.push((offsets, kind)),
    }
}
