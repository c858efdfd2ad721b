//! Filters one batch by Kafka's compaction rules.
//!
//! - A record is retained unless the offset map has a newer offset for its key. Records after the mapped
//!   range are always retained.
//! - A tombstone, or a marker whose transaction has no batches left, is retained until its batch's delete
//!   horizon has passed. The first compaction that leaves no older data for it sets the horizon: attribute
//!   bit 6, with the time in the base timestamp field.
//! - A batch that is too large to decompress is retained unchanged, and so are the tombstones of its keys.
//! - An empty batch is retained, with count 0 and base timestamp -1, if its offsets or its last sequence are
//!   needed.
//!
//! Batches of formats 0 and 1 that lose a record or get a horizon are written in format 2.

use protocol::compress::{Codec, Compression, DecompressError, Scratch, decompress};
use protocol::records::{
    BatchBuilder, BatchView, LegacyError, LegacyMessage, MixedBatch, Records, TimestampType,
};
use protocol::{Offset, Timestamp};

use super::keys::{KeyHash, Keys};
use super::large::{self, LargeBatches};

/// The limit on a batch's decompressed size, since the whole batch is held in memory.
const DECOMPRESSED_BYTES_MAX: u64 = 256 << 20;
/// Keys that are hashed and prefetched together before they are looked up.
const GROUP_COUNT: usize = 64;

/// Why the records of a batch cannot be read.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Fault {
    /// The batch is corrupt.
    Unreadable,
    /// The decompressed batch exceeds the limit.
    TooLarge,
}

impl From<DecompressError> for Fault {
    fn from(error: DecompressError) -> Self {
        match error {
            DecompressError::Corrupt => Self::Unreadable,
            DecompressError::Budget => Self::TooLarge,
        }
    }
}

impl From<LegacyError> for Fault {
    fn from(error: LegacyError) -> Self {
        match error {
            LegacyError::Decompress(error) => error.into(),
            _ => Self::Unreadable,
        }
    }
}

/// Retention decisions for a whole batch, regardless of its records.
#[derive(Clone, Copy, Debug)]
pub(super) struct BatchRetention {
    /// All records of the batch are discarded.
    pub drops_records: bool,
    /// The batch is retained even if it becomes empty.
    pub keeps_batch: bool,
    /// The batch is a marker whose transaction has no batches left, so it needs a delete horizon.
    pub is_idle_marker: bool,
}

/// The result of filtering a batch.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Retained {
    /// The batch is unchanged.
    All,
    /// The filtered batch was appended to the output.
    Some,
    Nothing,
}

/// Reads and rewrites batches, reusing its buffers.
#[derive(Default)]
pub(super) struct Filter {
    scratch: Scratch,
    unpacked: Vec<u8>,
    /// Whether each record is retained.
    stays: Vec<bool>,
}

/// The inputs that decide whether a record is retained.
pub(super) struct RecordRetention<'k> {
    pub keys: &'k Keys,
    /// The first and the last offset that the offset map covers.
    pub dirty_from: Offset,
    pub last_read: Offset,
    pub now: Timestamp,
    pub delete_retention_ms: i64,
    /// Earlier batches that may hold older values, whose tombstones must be retained.
    pub large: &'k LargeBatches,
}

#[derive(Clone, Copy)]
enum Decision {
    Stays(bool),
    IfNewest(KeyHash),
}

impl RecordRetention<'_> {
    /// Decides whether a record is retained, or returns its key's hash if that needs a lookup. `is_mapped`
    /// means that all keys of its batch are in the offset map.
    fn decide(
        &self,
        offset: Offset,
        key: Option<&[u8]>,
        has_value: bool,
        horizon: Option<Timestamp>,
        is_mapped: bool,
    ) -> Decision {
        if offset > self.last_read {
            return Decision::Stays(true);
        }
        let has_expired = !has_value && horizon.is_some_and(|horizon| self.now >= horizon);
        // Records without a key come from before the topic was compacted. Kafka drops them too.
        let Some(key) = key.filter(|key| !has_expired || self.large.may_hold(key, self.keys)) else {
            return Decision::Stays(false);
        };
        match self.keys.is_superseded(offset).filter(|_| is_mapped) {
            Some(is_superseded) => Decision::Stays(!is_superseded),
            None => Decision::IfNewest(self.keys.hash(key)),
        }
    }

    fn stays(&self, offset: Offset, decision: Decision) -> bool {
        match decision {
            Decision::Stays(stays) => stays,
            Decision::IfNewest(hash) => self.keys.get(hash).is_none_or(|newest| offset >= newest),
        }
    }

    fn horizon(&self) -> Timestamp {
        Timestamp(self.now.0.saturating_add(self.delete_retention_ms))
    }
}

impl Filter {
    /// Adds the keys from offset `from` on to the offset map and advances `last_read`. False if the map is
    /// full.
    pub fn put_keys(
        &mut self,
        bytes: &[u8],
        from: Offset,
        keys: &mut Keys,
        last_read: &mut Offset,
    ) -> Result<bool, Fault> {
        let mut put = |keys: &mut Keys, offset: Offset, hash: KeyHash| {
            let has_capacity = offset < from || keys.put(hash, offset);
            if has_capacity {
                *last_read = offset.max(*last_read);
            }
            has_capacity
        };
        match MixedBatch::parse(bytes).map_err(|_| Fault::Unreadable)? {
            MixedBatch::V2(batch) => {
                let mut records = match self.records(&batch) {
                    Err(Fault::TooLarge) => {
                        keys.distrust_offsets();
                        let mut has_capacity = true;
                        large::visit_keys(&batch, |offset, key| {
                            let hash = keys.hash(key);
                            has_capacity = put(keys, offset, hash);
                            has_capacity
                        });
                        return Ok(has_capacity);
                    }
                    records => records?,
                };
                let mut group = [(Offset::ZERO, [0; 2]); GROUP_COUNT];
                loop {
                    let mut count = 0;
                    while count < GROUP_COUNT
                        && let Some(record) = records.next()
                    {
                        let record = record.map_err(|_| Fault::Unreadable)?;
                        if !(0..=batch.last_offset_delta()).contains(&record.offset_delta) {
                            keys.distrust_offsets();
                        }
                        if let Some(key) = record.key {
                            group[count] =
                                (batch.base_offset().plus(i64::from(record.offset_delta)), keys.hash(key));
                            count += 1;
                        }
                    }
                    keys.prefetch(group[..count].iter().map(|(_, hash)| *hash));
                    let has_capacity = group[..count].iter().all(|&(offset, hash)| put(keys, offset, hash));
                    if !has_capacity || count < GROUP_COUNT {
                        return Ok(has_capacity);
                    }
                }
            }
            MixedBatch::Old(message) => {
                let records =
                    message.records(DECOMPRESSED_BYTES_MAX, &mut self.scratch, &mut self.unpacked)?;
                Ok(records.filter_map(|record| Some((record.offset, record.key?))).all(|(offset, key)| {
                    let hash = keys.hash(key);
                    put(keys, offset, hash)
                }))
            }
        }
    }

    /// Appends the filtered batch to `out`, unless the batch is unchanged.
    pub fn filter_batch(
        &mut self,
        bytes: &[u8],
        batch_retention: BatchRetention,
        retention: &RecordRetention<'_>,
        out: &mut Vec<u8>,
    ) -> Result<Retained, Fault> {
        match MixedBatch::parse(bytes).map_err(|_| Fault::Unreadable)? {
            MixedBatch::V2(batch) => self.filter_v2(&batch, batch_retention, retention, out),
            MixedBatch::Old(message) => self.filter_legacy(&message, batch_retention, retention, out),
        }
    }

    /// The records of a batch, decompressed if necessary.
    fn records<'r>(&'r mut self, batch: &BatchView<'r>) -> Result<Records<'r>, Fault> {
        let codec = batch.codec().map_err(|_| Fault::Unreadable)?;
        if codec == Codec::None || batch.record_count() == 0 {
            return Ok(Records::new(batch.payload(), batch.record_count()));
        }
        self.unpacked.clear();
        decompress(codec, 2, batch.payload(), DECOMPRESSED_BYTES_MAX, &mut self.scratch, &mut self.unpacked)?;
        Ok(Records::new(&self.unpacked, batch.record_count()))
    }

    fn filter_v2(
        &mut self,
        batch: &BatchView<'_>,
        batch_retention: BatchRetention,
        retention: &RecordRetention<'_>,
        out: &mut Vec<u8>,
    ) -> Result<Retained, Fault> {
        let horizon = batch.delete_horizon();
        let mut stays = std::mem::take(&mut self.stays);
        stays.clear();
        let mut has_tombstone = false;
        let records = if batch_retention.drops_records { Records::new(&[], 0) } else { self.records(batch)? };
        let is_mapped =
            batch.base_offset() >= retention.dirty_from && batch.last_offset() < retention.last_read;
        let mut walk = records.clone();
        let mut group = [(Offset::ZERO, false, Decision::Stays(false)); GROUP_COUNT];
        loop {
            let mut count = 0;
            for (slot, record) in group.iter_mut().zip(&mut walk) {
                let record = record.map_err(|_| Fault::Unreadable)?;
                let offset = batch.base_offset().plus(i64::from(record.offset_delta));
                let has_value = record.value.is_some();
                let decision = match batch.is_control() {
                    true => Decision::Stays(true),
                    false => retention.decide(offset, record.key, has_value, horizon, is_mapped),
                };
                *slot = (offset, has_value, decision);
                count += 1;
            }
            retention.keys.prefetch(group[..count].iter().filter_map(|(.., decision)| match decision {
                Decision::IfNewest(hash) => Some(*hash),
                Decision::Stays(_) => None,
            }));
            for &(offset, has_value, decision) in &group[..count] {
                let is_kept = retention.stays(offset, decision);
                // The delete horizon is set once no older value is left, which is known only within the
                // mapped range.
                has_tombstone |= is_kept && !has_value && offset <= retention.last_read;
                stays.push(is_kept);
            }
            if count < GROUP_COUNT {
                break;
            }
        }
        let kept_count = stays.iter().filter(|stays| **stays).count();
        let sets_horizon = horizon.is_none() && (has_tombstone || batch_retention.is_idle_marker);
        let left = if kept_count == 0 && !batch_retention.keeps_batch {
            Retained::Nothing
        } else if kept_count == 0 && batch.record_count() > 0 {
            out.extend_from_slice(&emptied(batch));
            Retained::Some
        } else if kept_count == stays.len() && !sets_horizon {
            Retained::All
        } else {
            let codec = batch.codec().map_err(|_| Fault::Unreadable)?;
            let mut builder = copy_of(batch).compression(Compression::new(codec));
            if let Some(horizon) = horizon.or(sets_horizon.then(|| retention.horizon())) {
                builder = builder.delete_horizon(horizon);
            }
            let kept = records.zip(&stays).filter(|(_, stays)| **stays);
            for record in kept.filter_map(|(record, _)| record.ok()) {
                let timestamp = batch.record_timestamp(record.timestamp_delta);
                builder.append_at(record.offset_delta, timestamp, record.key, record.value, record.headers());
            }
            out.extend_from_slice(&builder.finish());
            Retained::Some
        };
        self.stays = stays;
        Ok(left)
    }

    fn filter_legacy(
        &mut self,
        message: &LegacyMessage<'_>,
        batch_retention: BatchRetention,
        retention: &RecordRetention<'_>,
        out: &mut Vec<u8>,
    ) -> Result<Retained, Fault> {
        let last = message.last_offset();
        let records = message.records(DECOMPRESSED_BYTES_MAX, &mut self.scratch, &mut self.unpacked)?;
        let Some(first) = records.clone().next().map(|record| record.offset) else {
            return Err(Fault::Unreadable);
        };
        let delta = |offset: Offset| i32::try_from(offset.0 - first.0).map_err(|_| Fault::Unreadable);
        let mut builder = BatchBuilder::new(first).last_offset_delta(delta(last.max(first))?);
        let mut has_tombstone = false;
        let mut is_whole = true;
        let kept = |offset, key, has_value| {
            retention.stays(offset, retention.decide(offset, key, has_value, None, false))
        };
        for record in records.clone() {
            let stays = kept(record.offset, record.key, record.value.is_some());
            is_whole &= stays;
            has_tombstone |= stays && record.value.is_none();
        }
        if is_whole && !has_tombstone {
            return Ok(Retained::All);
        }
        if message.timestamp_type() == Some(TimestampType::LogAppendTime) {
            builder = builder.log_append_time(message.timestamp());
        }
        if has_tombstone {
            builder = builder.delete_horizon(retention.horizon());
        }
        builder = builder.compression(Compression::new(message.codec().map_err(|_| Fault::Unreadable)?));
        for record in records.filter(|record| kept(record.offset, record.key, record.value.is_some())) {
            builder.append_at(delta(record.offset)?, record.timestamp, record.key, record.value, []);
        }
        if builder.is_empty() && !batch_retention.keeps_batch {
            return Ok(Retained::Nothing);
        }
        if builder.is_empty() {
            builder = builder.compression(Compression::NONE).max_timestamp_at_least(message.timestamp());
        }
        out.extend_from_slice(&builder.finish());
        Ok(Retained::Some)
    }
}

/// An empty builder with the header fields of `batch`.
fn copy_of(batch: &BatchView<'_>) -> BatchBuilder {
    let builder = BatchBuilder::new(batch.base_offset())
        .leader_epoch(batch.leader_epoch())
        .producer(batch.producer_id(), batch.producer_epoch(), batch.base_sequence())
        .transactional(batch.is_transactional())
        .control(batch.is_control())
        .last_offset_delta(batch.last_offset_delta());
    match batch.timestamp_type() {
        TimestampType::LogAppendTime => builder.log_append_time(batch.max_timestamp()),
        TimestampType::CreateTime => builder,
    }
}

/// The empty batch that Kafka retains to preserve offsets or a producer's last sequence.
fn emptied(batch: &BatchView<'_>) -> Vec<u8> {
    copy_of(batch).max_timestamp_at_least(batch.max_timestamp()).finish()
}
