//! Consumes a partition from start to end.
//!
//! Every complete batch served must have a valid CRC, regardless of the disk's content.

use std::collections::BTreeMap;

use protocol::Reader;
use protocol::client::fetch::{FetchPartition, FetchRequest, FetchResponse, FetchTopic, PartitionData};
use protocol::client::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use protocol::records::{BatchView, Batches, EndTxnMarker};
use sim::payload::{Found, records_of};
use sim::rig::Rig;

const UNKNOWN_TOPIC: i16 = 3;
const NO_LEADER: i16 = 5;
const NOT_LEADER: i16 = 6;
const CORRUPT_MESSAGE: i16 = 2;
const STORAGE_ERROR: i16 = 56;
const FETCH_VERSION: i16 = 11;
/// The response timeout, which allows for disk reads.
const SETTLE_TIMEOUT_MS: usize = 10_000;

/// The consumed content of a partition.
#[derive(Default)]
pub struct Seen {
    pub start: i64,
    /// The exclusive end of the range read.
    pub end: i64,
    /// By offset.
    pub records: BTreeMap<i64, Found>,
    /// The offsets that the node reported as corrupt.
    pub rejected: Vec<i64>,
}

impl Seen {
    /// The content without fields that depend on the time of startup.
    pub fn shown(&self) -> (i64, i64, Vec<(i64, u64)>) {
        (self.start, self.end, self.records.values().map(|found| (found.offset, found.id)).collect())
    }
}

/// The result of a fetch.
enum Piece {
    /// Records, and the next offset.
    Read(Vec<Found>, i64),
    Refused,
    /// The connection closed in mid-response.
    Cut,
}

/// Reads partition 0, up to the last stable offset if `is_committed`.
pub fn read(rig: &mut Rig, topic: &str, is_committed: bool) -> Seen {
    let start = offset_at(rig, topic, -2, false).0;
    let end = offset_at(rig, topic, -1, is_committed).0;
    let mut seen = Seen { start, end, ..Seen::default() };
    let mut at = start;
    let mut waits = 0;
    while at < end {
        let before = at;
        match fetch(rig, topic, at, is_committed) {
            Piece::Read(found, next) => {
                at = next;
                seen.records.extend(found.into_iter().map(|found| (found.offset, found)));
            }
            Piece::Refused => {
                seen.rejected.push(at);
                at += 1;
            }
            Piece::Cut => {}
        }
        waits = if at == before { waits + 1 } else { 0 };
        assert!(waits < 20, "{topic}: nothing comes for offset {at} of {start}..{end}");
    }
    seen
}

/// Whether the topic exists.
pub fn is_there(rig: &mut Rig, topic: &str) -> bool {
    list_offset(rig, topic, -1, false) != Err(UNKNOWN_TOPIC)
}

/// The offset and timestamp that ListOffsets returns for `timestamp`.
pub fn offset_at(rig: &mut Rig, topic: &str, timestamp: i64, is_committed: bool) -> (i64, i64) {
    let response = list_offset(rig, topic, timestamp, is_committed);
    response.unwrap_or_else(|code| panic!("{topic} at {timestamp}: code {code}"))
}

fn list_offset(rig: &mut Rig, topic: &str, timestamp: i64, is_committed: bool) -> Result<(i64, i64), i16> {
    let partition = ListOffsetsPartition { partition_index: 0, current_leader_epoch: -1, timestamp };
    let request = ListOffsetsRequest {
        replica_id: -1,
        isolation_level: i8::from(is_committed),
        topics: vec![ListOffsetsTopic { name: topic.to_owned().into(), partitions: vec![partition] }],
        ..ListOffsetsRequest::default()
    };
    for _ in 0..SETTLE_TIMEOUT_MS {
        let response = rig.request_and_wait(8, &request);
        let row = &response.topics[0].partitions[0];
        match row.error_code {
            0 => return Ok((row.offset, row.timestamp)),
            // After a loss of metadata, the broker must register again.
            NO_LEADER | NOT_LEADER => rig.pass(1),
            code => return Err(code),
        }
    }
    panic!("{topic} has no leader");
}

fn fetch(rig: &mut Rig, topic: &str, from: i64, is_committed: bool) -> Piece {
    let partition = FetchPartition {
        current_leader_epoch: -1,
        fetch_offset: from,
        log_start_offset: -1,
        partition_max_bytes: 1 << 20,
        ..FetchPartition::default()
    };
    let request = FetchRequest {
        replica_id: -1,
        max_bytes: 1 << 20,
        isolation_level: i8::from(is_committed),
        session_epoch: -1,
        topics: vec![FetchTopic {
            topic: topic.to_owned().into(),
            partitions: vec![partition],
            ..FetchTopic::default()
        }],
        ..FetchRequest::default()
    };
    let sent = rig.send(FETCH_VERSION, &request);
    for _ in 0..SETTLE_TIMEOUT_MS {
        if let Some(body) = rig.body(sent) {
            let response =
                FetchResponse::decode(&mut Reader::new(&body), FETCH_VERSION).expect("a sound answer");
            return piece(topic, from, &response.responses[0].partitions[0]);
        }
        if rig.is_closed(sent) {
            return Piece::Cut;
        }
        rig.pass(1);
    }
    panic!("{topic}: a fetch of offset {from} is not answered");
}

fn piece(topic: &str, from: i64, row: &PartitionData<'_>) -> Piece {
    match row.error_code {
        0 => {}
        CORRUPT_MESSAGE | STORAGE_ERROR => return Piece::Refused,
        code => panic!("{topic}: code {code} for offset {from}"),
    }
    let mut aborted: Vec<(i64, i64)> =
        row.aborted_transactions.iter().flatten().map(|of| (of.producer_id, of.first_offset)).collect();
    let mut found = Vec::new();
    let mut next = from;
    for batch in Batches::new(row.records.as_deref().unwrap_or_default()).map_while(Result::ok) {
        assert!(batch.check_crc().is_ok(), "{topic}: a broken batch at {} was sent", batch.base_offset());
        if batch.is_control() {
            ends(&batch, &mut aborted);
        } else if !is_aborted(&batch, &aborted) {
            found.extend(records_of(&batch).into_iter().filter(|found| found.offset >= from));
        }
        next = next.max(batch.next_offset().0);
    }
    Piece::Read(found, next)
}

fn is_aborted(batch: &BatchView<'_>, aborted: &[(i64, i64)]) -> bool {
    let id = batch.producer_id().0;
    let base = batch.base_offset().0;
    batch.is_transactional() && aborted.iter().any(|(of, first)| *of == id && *first <= base)
}

/// Removes the aborted transaction that a marker ends.
fn ends(batch: &BatchView<'_>, aborted: &mut Vec<(i64, i64)>) {
    let record = batch.records().and_then(|mut records| records.next()).and_then(Result::ok);
    let marker = record.and_then(|record| EndTxnMarker::parse(record.key, record.value));
    if marker.is_some_and(|marker| !marker.commit)
        && let Some(at) = aborted.iter().position(|(of, _)| *of == batch.producer_id().0)
    {
        aborted.remove(at);
    }
}
