//! One page of a scan: rounds of fetches from the leaders, and the merge of the partitions by timestamp.
//!
//! An entry is returned only when the next entry of every partition is known. When the budget is used up, the
//! entries at hand are returned in order, so a later page may have some that belong before them. The page
//! then says that its order is not final.
//!
//! Invariant: the budget ends a scan only after some partition has advanced, so following the cursor always
//! comes to an end.

use super::Query;
use super::decode::{Decoder, Scanned, split};
use super::entry::Entry;
use super::pace::{Pace, SEARCH_FETCH_BYTES};
use super::partition_scan::PartitionScan;
use crate::api::records::Stop;
use crate::call::{Failure, Kind};
use crate::kafka::brokers::Brokers;
use crate::kafka::warnings::{Warnings, checked};
use client::{Aborted, Connection, Error};
use decode::Detector;
use kafka_client::cluster::{self, Topic};
use protocol::client::fetch::{FetchPartition, FetchRequest, FetchTopic, PartitionData};
use protocol::records::HEAD_SIZE;
use protocol::{ApiKey, ErrorCode, Offset, ProducerId};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

const SCAN_BYTES_MAX: usize = 128 << 20;
const HELD_BYTES_MAX: usize = 32 << 20;
/// No round starts after this time.
const SCAN_TIME_MAX: Duration = Duration::from_millis(500);
/// The time for scanning the responses of a round. It starts when they arrive, or a slow broker would leave
/// none, and each page would fetch the same bytes again.
const ROUND_TIME_MAX: Duration = Duration::from_millis(500);
/// This limit ends even a scan that has made no progress.
const STALL_TIME_MAX: Duration = Duration::from_secs(5);
/// The time for decoding the entries of a page. It exceeds a call's wait for the schema registry.
const DECODE_TIME_MAX: Duration = Duration::from_secs(4);
const PAGE_BYTES_MAX: usize = 4 << 20;
/// The fetch size of one round, over all brokers.
const ROUND_BYTES_MAX: usize = 8 << 20;
/// After this many responses without a batch, a partition gets a Fetch of its own. A broker does not wait for
/// remote storage while another partition in the request has records.
const ALONE_MISS_COUNT: usize = 2;
const MISS_COUNT_MAX: usize = 4;
const MISSING: &str = "Some records could not be read";

pub struct Page {
    pub entries: Vec<Entry>,
    pub stop: Stop,
    /// No partition that is still to be scanned can have an entry that belongs before one of these.
    pub is_order_final: bool,
    pub scanned: Scanned,
    /// See [`Decoder::error`].
    pub decode_error: Option<String>,
}

pub struct Scan<'a> {
    brokers: &'a Brokers,
    topic: &'a Topic,
    query: &'a Query,
    warnings: &'a mut Warnings,
    decoder: Decoder<'a>,
    began: Instant,
    /// The time spent on decoding the entries of the page. It extends the deadline of the scan.
    decode_time: Duration,
    has_moved: bool,
}

impl<'a> Scan<'a> {
    pub fn new(
        brokers: &'a Brokers,
        topic: &'a Topic,
        query: &'a Query,
        detector: Detector,
        warnings: &'a mut Warnings,
    ) -> Self {
        Self {
            brokers,
            topic,
            query,
            warnings,
            decoder: Decoder::new(query, detector, Instant::now()),
            began: Instant::now(),
            decode_time: Duration::ZERO,
            has_moved: false,
        }
    }

    pub fn run(mut self, scans: &mut [PartitionScan]) -> Result<Page, Failure> {
        let mut entries = Vec::<Entry>::new();
        let mut size = 0;
        let mut stop = Stop::End;
        let mut is_order_final = true;
        let mut pace = self.query.is_search().then(Pace::begin);
        // Most partitions of a wide topic may be idle.
        let mut scans: Vec<&mut PartitionScan> = scans.iter_mut().filter(|scan| !scan.is_done()).collect();
        loop {
            if entries.len() >= self.query.limit
                || size >= PAGE_BYTES_MAX
                || self.decode_time >= DECODE_TIME_MAX
            {
                if stop == Stop::End && scans.iter().any(|scan| !scan.is_done()) {
                    stop = Stop::Limit;
                }
                break;
            }
            if stop == Stop::End && scans.iter().any(|scan| scan.needs_fetch()) {
                if self.is_over() {
                    stop = Stop::Budget;
                } else {
                    let began = Instant::now();
                    self.round(&mut scans)?;
                    if let Some(pace) = &mut pace {
                        pace.maybe_pause(began.elapsed());
                    }
                }
                continue;
            }
            let is_any_unknown = stop == Stop::Budget && scans.iter().any(|scan| scan.needs_fetch());
            let Some(mut entry) = self.next(&mut scans) else { break };
            is_order_final &= !is_any_unknown;
            self.decode(&mut entry);
            size += entry.size();
            match entries.last_mut() {
                Some(last) if continues(last, &entry) => {
                    last.offsets =
                        last.offsets.start.min(entry.offsets.start)..last.offsets.end.max(entry.offsets.end);
                }
                _ => entries.push(entry),
            }
        }
        Ok(Page {
            entries,
            stop,
            is_order_final,
            scanned: self.decoder.scanned,
            decode_error: self.decoder.error,
        })
    }

    fn decode(&mut self, entry: &mut Entry) {
        let Ok(record) = &mut entry.content else { return };
        let began = Instant::now();
        record.decode(&mut self.decoder.detector, self.query.payload_bytes_max);
        self.decode_time += began.elapsed();
    }

    /// Takes the next entry by timestamp. An error has no timestamp, and comes first.
    fn next(&self, scans: &mut [&mut PartitionScan]) -> Option<Entry> {
        let sign = if self.query.is_backward() { -1 } else { 1 };
        let key = |scan: &&mut &mut PartitionScan| {
            scan.entries[0].timestamp().map(|timestamp| i128::from(timestamp) * sign)
        };
        scans.iter_mut().filter(|scan| !scan.entries.is_empty()).min_by_key(key)?.entries.pop_front()
    }

    fn is_over(&self) -> bool {
        let is_late = self.began.elapsed() >= SCAN_TIME_MAX + self.decode_time;
        (self.has_moved && (is_late || !has_room(&self.decoder))) || Instant::now() > self.stall_deadline()
    }

    fn stall_deadline(&self) -> Instant {
        self.began + STALL_TIME_MAX + self.decode_time
    }

    /// One fetch from each leader, for partitions that have no entry.
    fn round(&mut self, scans: &mut [&mut PartitionScan]) -> Result<(), Failure> {
        let mut waiting: Vec<&mut PartitionScan> =
            scans.iter_mut().map(|scan| &mut **scan).filter(|scan| scan.needs_fetch()).collect();
        // Only the first partition of a fetch is sure to get a batch, however large. Ties take turns.
        waiting.sort_by_key(|scan| (Reverse(scan.miss_count), scan.fetch_count));
        let mut leaders = BTreeMap::<i32, Vec<&mut PartitionScan>>::new();
        let mut size = 0;
        for scan in waiting {
            let own = leaders.entry(scan.leader).or_default();
            let may_join = |first: &&mut PartitionScan| {
                first.is_stable() == scan.is_stable() && first.miss_count < ALONE_MISS_COUNT
            };
            let is_full = self.query.is_search()
                && own.iter().map(|it| it.fetch_bytes).sum::<usize>() + scan.fetch_bytes > SEARCH_FETCH_BYTES;
            if own.first().is_none_or(|first| !is_full && may_join(first)) {
                size += scan.fetch_bytes;
                own.push(scan);
            }
            if size >= ROUND_BYTES_MAX {
                break;
            }
        }
        let topic = self.topic;
        let responses = self.brokers.each(&leaders, |connection, scans| {
            let parts = scans.iter().map(|scan| (scan.partition, scan.fetch_range().start, scan.fetch_bytes));
            fetch(connection, topic, parts, scans[0].is_stable())
        });
        self.decoder.deadline = Instant::now() + ROUND_TIME_MAX;
        for (scans, response) in leaders.into_values().zip(responses.into_values()) {
            let Some(mut response) = self.warnings.ok(MISSING, response) else {
                scans.into_iter().for_each(|scan| scan.has_failed = true);
                continue;
            };
            for (at, scan) in scans.into_iter().enumerate() {
                if (self.has_moved && !has_budget(&self.decoder)) || Instant::now() > self.stall_deadline() {
                    return Ok(());
                }
                let data = response.remove(&scan.partition).unwrap_or_default();
                match self.accept(scan, &data, at == 0) {
                    Err(failure) if failure.kind == Kind::Denied => {
                        return Err(Failure {
                            message: format!("You are not authorized to read the topic {}.", topic.name),
                            ..failure
                        });
                    }
                    result => scan.has_failed = self.warnings.ok(MISSING, result).is_none(),
                }
            }
        }
        Ok(())
    }

    fn accept(
        &mut self,
        scan: &mut PartitionScan,
        data: &PartitionData<'_>,
        is_first: bool,
    ) -> Result<(), Failure> {
        if is_unreadable(data) {
            return self.pass_hole(scan);
        }
        checked(data.error_code, None)?;
        let aborted = data.aborted_transactions.iter().flatten();
        let aborted = Aborted::new(
            aborted.map(|row| (Offset(row.first_offset), ProducerId(row.producer_id))).collect(),
        );
        let batches = split(data.records.as_deref().unwrap_or_default(), scan.fetch_range().start, aborted);
        self.has_moved |= scan.accept(&batches, &mut self.decoder, has_budget);
        if !is_first {
            scan.miss_count = scan.miss_count.min(1);
        }
        if scan.miss_count >= MISS_COUNT_MAX {
            let topic = &self.topic.name;
            let index = scan.partition;
            let offset = scan.fetch_range().start;
            return Err(Failure::unavailable(format!(
                "The leader of {topic}-{index} returns no records at offset {offset}. A quota may be throttling you."
            )));
        }
        Ok(())
    }

    /// Finds the end of a corrupt range by bisection, because the broker does not report it.
    fn pass_hole(&mut self, scan: &mut PartitionScan) -> Result<(), Failure> {
        let wanted = scan.fetch_range();
        let topic = self.topic;
        let deadline = self.stall_deadline();
        let end = self.brokers.call(scan.leader, |connection| {
            // Offsets below `low` are unreadable. `high` is readable, or the end.
            let mut low = wanted.start;
            let mut high = wanted.end;
            let mut step = 0_i64;
            while low < high && Instant::now() < deadline {
                let offset = low + step.min((high - low) / 2);
                let response =
                    fetch(connection, topic, [(scan.partition, offset, HEAD_SIZE)], scan.is_stable())?;
                if response.values().any(is_unreadable) {
                    low = offset + 1;
                    step = step.saturating_mul(2).max(1);
                } else {
                    high = offset;
                }
            }
            Ok(low)
        })?;
        if end == wanted.start {
            // The first batch is readable, so the corrupt one comes later.
            scan.fetch_bytes = HEAD_SIZE;
            scan.miss_count = 1;
        } else {
            scan.accept_hole(
                end,
                "The broker cannot read these offsets. The data is corrupt, or the disk has failed.",
            );
            self.has_moved |= !scan.entries.is_empty();
        }
        Ok(())
    }
}

fn has_budget(decoder: &Decoder<'_>) -> bool {
    has_room(decoder) && Instant::now() < decoder.deadline
}

fn has_room(decoder: &Decoder<'_>) -> bool {
    decoder.scanned.bytes < SCAN_BYTES_MAX && decoder.scanned.held_bytes < HELD_BYTES_MAX
}

/// Whether two entries are the same error at adjacent offsets.
fn continues(last: &Entry, next: &Entry) -> bool {
    last.partition == next.partition
        && matches!((&last.content, &next.content), (Err(last), Err(next)) if last == next)
        && (last.offsets.end == next.offsets.start || next.offsets.end == last.offsets.start)
}

fn is_unreadable(data: &PartitionData<'_>) -> bool {
    [ErrorCode::KafkaStorageError, ErrorCode::CorruptMessage]
        .iter()
        .any(|code| code.code() == data.error_code)
}

/// Fetches without a session, and by topic id, so that no record is from a later topic of the same name. A
/// part is a partition, an offset and a size.
pub fn fetch(
    connection: &mut Connection,
    topic: &Topic,
    parts: impl IntoIterator<Item = (i32, i64, usize)>,
    is_committed: bool,
) -> Result<BTreeMap<i32, PartitionData<'static>>, Error> {
    const BY_ID_VERSION: i16 = 13;
    let partitions = parts.into_iter().map(|(partition, fetch_offset, size)| FetchPartition {
        partition,
        fetch_offset,
        partition_max_bytes: size as i32,
        ..Default::default()
    });
    let request = FetchRequest {
        // The records exist, so the broker waits only if they are in remote storage.
        max_wait_ms: 1_000,
        min_bytes: 1,
        max_bytes: ROUND_BYTES_MAX as i32,
        isolation_level: is_committed.into(),
        topics: vec![FetchTopic {
            topic: topic.name.as_str().into(),
            topic_id: topic.id,
            partitions: partitions.collect(),
        }],
        ..Default::default()
    };
    let version_max = if topic.id.is_zero() { BY_ID_VERSION - 1 } else { BY_ID_VERSION };
    let version = connection.version(ApiKey::Fetch, version_max)?;
    let response = connection.call(&request, version)?.into_owned();
    cluster::checked(response.error_code, None)?;
    let partitions = response.responses.into_iter().flat_map(|topic| topic.partitions);
    Ok(partitions.map(|data| (data.partition_index, data)).collect())
}
