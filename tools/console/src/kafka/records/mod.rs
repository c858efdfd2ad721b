//! Reads records of a topic: a page at a time, forwards or backwards, merged over its partitions by
//! timestamp.
//!
//! `scan.rs` fetches and merges, `partition_scan.rs` tracks one partition, and `decode.rs` turns a batch into
//! entries. A search is a scan with a filter. The browser continues it page by page, so it ends with its tab.

mod cursor;
mod decimal;
mod decode;
mod entry;
mod field;
mod filter;
mod json;
mod needle;
mod pace;
mod partition_scan;
mod scan;
pub mod whole;

use super::brokers::Brokers;
use super::context::Context;
use super::incarnation::{self, RECREATED};
use super::offsets::{self, ByPartition};
use super::page::choice;
use super::warnings::Warnings;
use crate::api::records::{Records, Stop};
use crate::call::{Call, Failure};
use ::decode::Decoded;
pub use cursor::Cursors;
use cursor::Positions;
use filter::Filter;
use kafka_client::admin::offsets::{EARLIEST, LATEST};
use kafka_client::cluster::{Partition, Topic};
use partition_scan::PartitionScan;
use protocol::enums::IsolationLevel::{ReadCommitted, ReadUncommitted};
use scan::Scan;
use std::collections::BTreeSet;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Start {
    Newest,
    Offset(i64),
    Time(i64),
    Live,
}

#[derive(Debug)]
struct Query {
    start: Start,
    limit: usize,
    filter: Filter,
    with_uncommitted: bool,
    payload_bytes_max: usize,
}

pub fn get(call: &Call, context: &mut Context<'_>) -> Result<Records, Failure> {
    let query = Query::of(call)?;
    let topic = incarnation::topic(context, call.required("topic")?, call.param("topicId"))?;
    let brokers = context.brokers()?;
    let index: Option<i32> = call.parsed("partition")?;
    let partitions: Vec<&Partition> = topic
        .partitions
        .iter()
        .filter(|partition| index.is_none_or(|index| index == partition.index))
        .collect();
    if partitions.is_empty() {
        return Err(Failure::not_found(format!(
            "The topic {} has no partition {}.",
            topic.name,
            index.unwrap_or(0)
        )));
    }
    // A cursor ends with its topic's id, because its offsets mean nothing in another topic of the same name.
    let previous = call.param("cursor").map(|cursor| cursor.split_once('~').unwrap_or((cursor, "")));
    let is_recreated = previous.is_some_and(|(_, id)| !id.is_empty() && id != topic.id.to_string());
    let mut positions: Positions = match previous {
        None => vec![None; partitions.len()],
        Some(_) if is_recreated && query.start == Start::Live => Vec::new(),
        Some(_) if is_recreated => return Err(Failure::conflict(RECREATED)),
        Some((cursor, _)) => context.state.cursors.read(cursor)?,
    };
    // A partition that was added meanwhile has only new records.
    positions.resize(partitions.len(), Some(0));
    let mut warnings = Warnings::default();
    let (mut scans, unstable) = scans(&brokers, &topic, &partitions, &positions, &query, &mut warnings);
    let skipped = if query.start == Start::Live { catch_up(&mut scans, &query) } else { 0 };
    let left =
        |scans: &[PartitionScan]| scans.iter().map(PartitionScan::beyond_cursor).fold(0, i64::saturating_add);
    let left_before = left(&scans);
    let detector = context.access.detector(&topic.name);
    let page = Scan::new(&brokers, &topic, &query, detector, &mut warnings).run(&mut scans)?;
    let mut unread = BTreeSet::from_iter(partitions.iter().map(|partition| partition.index));
    for scan in &scans {
        if !scan.has_failed {
            unread.remove(&scan.partition);
        }
        positions[scan.slot] = Some(scan.cursor());
    }
    let is_complete =
        page.stop == Stop::End && scans.len() == partitions.len() && scans.iter().all(PartitionScan::is_done);
    let is_whole_search = is_complete && query.start != Start::Live && call.param("cursor").is_none();
    if let Some(doubt) = query.filter.doubt().filter(|_| is_whole_search && page.entries.is_empty()) {
        return Err(Failure::invalid(doubt));
    }
    let cursor = (query.start == Start::Live || !is_complete)
        .then(|| context.state.cursors.write(positions, previous.map(|(cursor, _)| cursor)));
    let passed = left_before - left(&scans);
    Ok(Records {
        topic_id: topic.id.to_string(),
        entries: page.entries.iter().map(entry::Entry::row).collect(),
        is_order_final: page.is_order_final && unread.is_empty(),
        cursor: cursor.map(|cursor| format!("{cursor}~{}", topic.id)),
        stopped: page.stop,
        // The next page scans again what this one has scanned beyond its cursor.
        scanned_records: passed.min(page.scanned.records as i64),
        scanned_bytes: page.scanned.bytes as u64,
        passed_offsets: passed,
        remaining_offsets: left(&scans),
        unread_partitions: unread.into_iter().collect(),
        is_recreated,
        decode_error: page.decode_error,
        filter_doubt: query.filter.doubt(),
        skipped_records: skipped,
        unstable_records: unstable,
        warnings: warnings.list(),
    })
}

/// How the keys and values of the newest records decode, by `Part`. `None` stands for null.
pub fn newest_decoded(
    context: &mut Context<'_>,
    topic: &str,
    limit: usize,
) -> Result<Vec<[Option<Decoded>; 2]>, Failure> {
    let query = Query {
        start: Start::Newest,
        limit,
        filter: Filter::default(),
        with_uncommitted: true,
        payload_bytes_max: 0,
    };
    let topic = context.topic(topic)?;
    let brokers = context.brokers()?;
    let mut warnings = Warnings::default();
    let partitions = Vec::from_iter(&topic.partitions);
    let positions = vec![None; topic.partitions.len()];
    let (mut scans, _) = scans(&brokers, &topic, &partitions, &positions, &query, &mut warnings);
    let detector = context.access.detector(&topic.name);
    let page = Scan::new(&brokers, &topic, &query, detector, &mut warnings).run(&mut scans)?;
    let records =
        page.entries.into_iter().filter_map(|entry| entry.content.ok().filter(|it| !it.origin.is_marker()));
    Ok(records
        .map(|it| [it.key, it.value].map(|payload| payload.map(entry::Payload::into_decoded)))
        .collect())
}

impl Query {
    fn of(call: &Call) -> Result<Self, Failure> {
        let number = |name: &str| {
            call.required(name)?;
            let number = call.parsed::<i64>(name)?.filter(|number| *number >= 0);
            number.ok_or_else(|| Failure::invalid(format!("The {name} must not be negative.")))
        };
        let start = match choice(call, "from", &["newest", "oldest", "offset", "time", "live"])? {
            "newest" => Start::Newest,
            "oldest" => Start::Offset(0),
            "offset" => Start::Offset(number("offset")?),
            "time" => Start::Time(number("time")?),
            _ => Start::Live,
        };
        Ok(Self {
            start,
            limit: call.parsed("limit")?.unwrap_or(50).clamp(1, 500),
            filter: Filter::of(call)?,
            with_uncommitted: call.parsed("uncommitted")?.unwrap_or(false),
            payload_bytes_max: call.parsed("maxBytes")?.unwrap_or(16 << 10).min(1 << 20),
        })
    }

    fn is_search(&self) -> bool {
        !self.filter.is_empty()
    }

    fn is_backward(&self) -> bool {
        self.start == Start::Newest
    }
}

/// A scan for each partition whose offsets are known, and the number of offsets beyond the last stable
/// offsets.
fn scans(
    brokers: &Brokers,
    topic: &Topic,
    partitions: &[&Partition],
    positions: &Positions,
    query: &Query,
    warnings: &mut Warnings,
) -> (Vec<PartitionScan>, i64) {
    let name = topic.name.as_str();
    let mut list = |timestamp, isolation| {
        offsets::list(
            brokers,
            partitions.iter().map(|partition| (name, *partition)),
            timestamp,
            isolation,
            warnings,
        )
    };
    // The last stable offset is read last, so that records written meanwhile do not look like an open
    // transaction.
    let starts = list(EARLIEST, ReadUncommitted);
    let ends = list(LATEST, ReadUncommitted);
    let stables = list(LATEST, ReadCommitted);
    let times = match query.start {
        Start::Time(time) if positions.contains(&None) => list(time, ReadUncommitted),
        _ => ByPartition::default(),
    };
    let mut unstable: i64 = 0;
    let scans = partitions.iter().zip(positions).enumerate().filter_map(|(slot, (partition, position))| {
        let of = |offsets: &ByPartition<i64>| offsets.get(name, partition.index);
        let start = of(&starts)?.max(0);
        let stable = of(&stables)?;
        let high_watermark = of(&ends)?;
        unstable = unstable.saturating_add(high_watermark.saturating_sub(stable).max(0));
        let end = if query.with_uncommitted { high_watermark.max(stable) } else { stable }.max(start);
        let position = match (*position, query.start) {
            (Some(position), _) | (None, Start::Offset(position)) => position,
            (None, Start::Newest | Start::Live) => end,
            (None, Start::Time(_)) => Some(of(&times)?).filter(|offset| *offset >= 0).unwrap_or(end),
        };
        Some(PartitionScan::new(slot, partition, start..end, stable, position, query, partitions.len()))
    });
    (scans.collect(), unstable)
}

/// Jumps to the newest records when a live view falls behind. Returns how many offsets it skipped.
fn catch_up(scans: &mut [PartitionScan], query: &Query) -> i64 {
    const FILTERED_BACKLOG_MAX: i64 = 100_000;
    let limit = query.limit as i64;
    let backlog_max = if query.filter.is_empty() { 4 * limit } else { FILTERED_BACKLOG_MAX };
    if scans.iter().map(PartitionScan::remaining).fold(0, i64::saturating_add) <= backlog_max {
        return 0;
    }
    let busy = scans.iter().filter(|scan| scan.remaining() > 0).count() as i64;
    let kept = (backlog_max / 4 / busy).max(1);
    scans.iter_mut().map(|scan| scan.skip_all_but(kept)).fold(0, i64::saturating_add)
}
