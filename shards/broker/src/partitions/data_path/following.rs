//! The follower's side of a partition: its fetch position, and the handling of the leader's response.
//!
//! Sessions and requests are in `replicas`. Invariants:
//! - A fetch offset acknowledges all earlier records, so it is never beyond a write or a `flush.messages`
//!   sync that is in flight.
//! - A response counts only if the leader epoch and offset still match the request. For a pipelined fetch,
//!   that is the offset at which the leader has read, and the writes in flight count.
//! - All other fields of a response with a diverging epoch are ignored (KAFKA-14704).
//! - Batches are written as they came, from the receive buffer, and only if their CRCs match.
//!
//! A follower that cannot write its log (`unwritable`) fetches from beyond any log end, naming the leader's
//! own epoch. That acknowledges nothing and brings no records, but the response has the leader's log start
//! offset, so DeleteRecords frees space on a full follower too.

use std::borrow::Cow;

use bytes::Bytes;
use protocol::client::fetch::PartitionData;
use protocol::{LeaderEpoch, Mono, Offset};
use raft::bugs;
use storage::batch::Header;
use storage::names::DirName;

use super::file_work;
use crate::messages::effect::Effects;
use crate::messages::ids::PartitionKey;
use crate::messages::log::Level;
use crate::partitions::cx::Cx;
use crate::partitions::partition::following::{BEYOND, Position, Readiness, ReplicationFailure, Truncation};
use crate::partitions::table::Table;
use crate::partitions::table::notice::Notice;
use crate::partitions::table::state::Entry;
use crate::partitions::table::throttle::Side;

/// Records smaller than the response's size divided by this are copied out of it: a write that waits for a
/// slow disk would otherwise pin a large receive buffer for a few bytes.
const SHARED_PART_MIN: usize = 16;
/// A response of this size pins no more than one with a single small batch does.
const SMALL_SIZE_MAX: usize = 16 << 10;

/// Applies a partition's response to a pipelined fetch, for which the leader has read at the entry's
/// start offset. Returns `None`, and does nothing, unless the response continues the log.
pub fn replicate_ahead(
    cx: &mut Cx<'_>,
    table: &mut Table,
    key: PartitionKey,
    requested: &Position,
    entry: &PartitionData<'_>,
    body: &Bytes,
) -> Option<Result<(), ReplicationFailure>> {
    let partition = table.get(key)?;
    let is_plain = entry.error_code == 0 && entry.diverging_epoch.epoch < 0 && entry.hole_end < 0;
    let continues = partition.followed()?.1 == requested.leader_epoch
        && partition.log.planned_end().0 == entry.start_offset
        && !partition.is_unwritable
        && partition.readiness() != Readiness::Paused;
    if !is_plain || !continues {
        return None;
    }
    partition.following.leader_hw = Offset(entry.high_watermark);
    partition.following.leader_start = Offset(entry.log_start_offset);
    Some(append_replicated(cx, table, key, records_of(entry, body)))
}

/// Applies a partition's successful response to a fetch from `requested`. `entry` was decoded from
/// `body`.
pub fn replicate(
    cx: &mut Cx<'_>,
    table: &mut Table,
    key: PartitionKey,
    requested: &Position,
    entry: &PartitionData<'_>,
    body: &Bytes,
) -> Result<(), ReplicationFailure> {
    let partition = table.still_at(key, requested)?;
    if partition.is_unwritable {
        partition.following.joining_until = Mono(0);
        follow_log_start(cx, table, key, Offset(entry.log_start_offset));
        return Err(ReplicationFailure::Retry);
    }
    if entry.diverging_epoch.epoch >= 0 {
        let theirs = Offset(entry.diverging_epoch.end_offset);
        let own = partition.log.end_offset_for_epoch(LeaderEpoch(entry.diverging_epoch.epoch));
        let to = own.map_or(theirs, |(_, own)| own.min(theirs));
        if !(Offset::ZERO..requested.offset).contains(&to) {
            return Err(ReplicationFailure::Corrupt);
        }
        let to = if bugs::is_injected("KIP-101") { to.min(partition.hw()) } else { to };
        if bugs::is_injected("KAFKA-14704") {
            partition.following.leader_hw = Offset(entry.high_watermark);
            partition.follow_leader();
        }
        truncate(table, key, Truncation::back_to(to), cx.effects);
        return Ok(());
    }
    let records = entry.records.as_deref().unwrap_or_default();
    let first = Header::parse(records).ok();
    partition.following.leader_hw = Offset(entry.high_watermark);
    partition.following.leader_start = Offset(entry.log_start_offset);
    if let Some(first) = first.filter(|first| first.base < requested.offset && requested.offset <= first.last)
        && partition.log.log_start() == requested.offset
    {
        // The leader's log starts within a batch, whose base offset cannot be fetched.
        truncate(table, key, Truncation::restart_at(first.base, records.to_vec()), cx.effects);
        return Ok(());
    }
    // The next fetch needs the leader epoch of a batch after the hole, or it would seem to diverge.
    if let Some(first) =
        first.filter(|it| entry.hole_end > requested.offset.0 && it.size as usize <= records.len())
    {
        if first.base.0 < entry.hole_end || !first.crc_matches(&records[..first.size as usize]) {
            return Err(ReplicationFailure::Corrupt);
        }
        let truncation = Truncation::past_hole(requested.offset, Offset(entry.hole_end), records.to_vec());
        truncate(table, key, truncation, cx.effects);
        return Ok(());
    }
    if records.is_empty() && entry.hole_end > requested.offset.0 && entry.hole_end >= entry.high_watermark {
        // The hole ends the leader's log. As the next leader, this replica must not reuse its offsets.
        let truncation = Truncation::past_hole(requested.offset, Offset(entry.hole_end), Vec::new());
        truncate(table, key, truncation, cx.effects);
        return Ok(());
    }
    append_replicated(cx, table, key, records_of(entry, body))
}

/// Deletes the records of an unwritable follower that its leader has deleted.
fn follow_log_start(cx: &mut Cx<'_>, table: &mut Table, key: PartitionKey, start: Offset) {
    let Some(partition) = table.entries.get_mut(&key).and_then(Entry::open) else { return };
    if start > partition.log.planned_end() {
        truncate(table, key, Truncation::restart_at(start, Vec::new()), cx.effects);
    } else if start > partition.log.log_start() {
        partition.following.leader_start = start;
        partition.following.leader_hw = partition.following.leader_hw.max(start);
        partition.follow_leader();
        partition.fire(&mut table.fired);
        file_work::start_pending(cx, table, key);
        table.mark_changed(key);
    }
}

/// Handles the leader's log start offset after OFFSET_OUT_OF_RANGE. Returns whether it explains the
/// error.
pub fn on_leader_start(
    table: &mut Table,
    key: PartitionKey,
    requested: &Position,
    start: Offset,
    effects: &mut Effects,
) -> Result<bool, ReplicationFailure> {
    let partition = table.still_at(key, requested)?;
    if start > partition.log.end() {
        truncate(table, key, Truncation::restart_at(start, Vec::new()), effects);
    }
    Ok(start > requested.offset)
}

/// Handles the leader's log end offset after OFFSET_OUT_OF_RANGE, as after an unclean election.
pub fn on_leader_end(
    table: &mut Table,
    key: PartitionKey,
    requested: &Position,
    end: Offset,
    effects: &mut Effects,
) -> Result<(), ReplicationFailure> {
    table.still_at(key, requested)?;
    if requested.offset == BEYOND || end >= requested.offset {
        return Err(ReplicationFailure::Retry);
    }
    truncate(table, key, Truncation::back_to(end), effects);
    Ok(())
}

/// Appends the leader's batches, and follows its high watermark and log start.
pub fn append_replicated(
    cx: &mut Cx<'_>,
    table: &mut Table,
    key: PartitionKey,
    records: Bytes,
) -> Result<(), ReplicationFailure> {
    let partition = table.entries.get_mut(&key).and_then(Entry::open).ok_or(ReplicationFailure::Retry)?;
    let size = records.len() as u64;
    partition.log.enter_age(table.page_cache.age());
    table.page_cache.pass(size);
    cx.node.metrics.replication.bytes_in += size;
    let image = || cx.node.image.partition(key.topic, key.partition);
    if partition.assignment.is_reassigned
        && image().is_some_and(|image| image.adding.contains(&cx.node.identity.id))
    {
        cx.node.metrics.replication.reassignment_bytes_in += size;
    }
    if partition.assignment.is_throttled {
        table.replication.throttles.record(cx.now.mono, Side::Follower, size);
    }
    let planned = if records.is_empty() {
        Ok(())
    } else {
        partition.plan_replicated(cx.now, records, &mut table.spare)
    };
    partition.follow_leader();
    if !partition.isr.is_out_of_sync {
        partition.following.joining_until = Mono(0);
    } else if (Offset(1)..=partition.log.planned_end()).contains(&partition.following.leader_hw) {
        let lag_ms_max = cx.node.identity.config.fixed.replica_lag_time_max_ms;
        partition.following.joining_until = cx.now.mono.after_ms(lag_ms_max);
    }
    if !bugs::is_injected("KAFKA-14334") {
        partition.fire(&mut table.fired);
    }
    if partition.has_queued() && !std::mem::replace(&mut partition.dirty, true) {
        table.dirty.push(key);
    }
    table.worklists.add_changed(partition);
    if partition.log.has_pending_work() {
        file_work::start_pending(cx, table, key);
    }
    planned
}

/// Requests the truncation of a follower's log.
pub fn truncate(table: &mut Table, key: PartitionKey, truncation: Truncation, effects: &mut Effects) {
    let Some(partition) = table.entries.get_mut(&key).and_then(Entry::open) else { return };
    let (level, what) = match truncation.restart_with {
        Some(_) if truncation.remote.is_some() => {
            (Level::Info, "truncated log fully; restarting after a remote segment")
        }
        Some(_) => (Level::Info, "truncated log fully; restarting at the leader's log start offset"),
        None if truncation.hole.is_some() => {
            (Level::Error, "the leader's batches are corrupt; fetches of these offsets fail here too")
        }
        None if truncation.to < partition.hw() => (Level::Warn, "truncating log below its high watermark"),
        None => (Level::Info, "truncating log to where it diverges from the leader"),
    };
    let offsets = match truncation.hole {
        Some((end, _)) => vec![("from", truncation.to), ("end", end)],
        None => vec![("to", truncation.to), ("hw", partition.hw()), ("end", partition.log.end())],
    };
    let mut fields = vec![("partition", DirName::current(&partition.topic, key.partition))];
    fields.extend(offsets.into_iter().map(|(name, offset)| (name, offset.0.to_string())));
    fields.push(partition.epoch_field());
    effects.log(level, what, fields);
    partition.following.truncation = Some(Box::new(truncation));
    partition.fire(&mut table.fired);
    table.notices.push(Notice::TruncationRequested(key));
}

/// The records of an entry that was decoded from `body`.
#[inline]
fn records_of(entry: &PartitionData<'_>, body: &Bytes) -> Bytes {
    match &entry.records {
        Some(Cow::Borrowed(records)) if body.len() <= SMALL_SIZE_MAX.max(records.len() * SHARED_PART_MIN) => {
            body.slice_ref(records)
        }
        records => Bytes::copy_from_slice(records.as_deref().unwrap_or_default()),
    }
}
