//! Encodes the responses to ShareFetch and ShareAcknowledge, and counts them. Local records stay in their
//! files.

use protocol::client::share_acknowledge::{
    self, PartitionData, ShareAcknowledgeResponse, ShareAcknowledgeTopicResponse,
};
use protocol::client::share_fetch::{self, AcquiredRecords, ShareFetchResponse};
use protocol::wire::{
    EncodeError, put_array, put_i16, put_i32, put_length, put_null, put_string_opt, put_uuid,
};
use protocol::{ApiKey, ErrorCode};

use super::Row;
use crate::api::leaders::Leaders;
use crate::api::{Cx, Outcome};
use crate::connections::close::CloseReason;
use crate::connections::reply::{self, FileRange};
use crate::messages::quota::QuotaKind;
use crate::messages::share::{BatchSource, Failure, Records};

/// Responds with a top-level error.
pub fn reject(cx: &mut Cx<'_>, error: ErrorCode) -> Outcome {
    let error_code = error.code();
    match cx.head.key {
        ApiKey::ShareFetch => cx.respond(ShareFetchResponse { error_code, ..Default::default() }),
        _ => cx.respond(ShareAcknowledgeResponse { error_code, ..Default::default() }),
    }
}

pub fn respond(cx: &mut Cx<'_>, mut rows: Vec<Row>, lock_duration_ms: i32) -> Outcome {
    rows.sort_by_key(|row| row.key);
    rows.dedup_by(|next, row| {
        if next.key == row.key {
            if !matches!(row.acknowledged, Some(Err(_))) {
                row.acknowledged = next.acknowledged.or(row.acknowledged);
            }
            row.fetched = row.fetched.take().or(next.fetched.take());
        }
        next.key == row.key
    });
    count(cx, &rows);
    if cx.head.key == ApiKey::ShareAcknowledge {
        return acknowledged(cx, &rows, lock_duration_ms);
    }
    // The records are acquired already, so a throttled client still gets them, and is muted afterwards.
    let size: usize = rows.iter().filter_map(Row::records).map(|records| records.len as usize).sum();
    cx.client.charge(cx.node, QuotaKind::Fetch, cx.now.mono, size as f64);
    cx.scratch.pieces.clear();
    let from = reply::begin(&mut cx.effects.bytes, cx.head);
    if put_fetched(cx, &rows, lock_duration_ms)
        .and_then(|()| {
            let in_files = cx.scratch.pieces.iter().map(|(_, range)| range.len as usize).sum();
            reply::end(&mut cx.effects.bytes, from, in_files)
        })
        .is_err()
    {
        cx.effects.bytes.truncate(from);
        cx.scratch.pieces.clear();
        return Outcome::Close(CloseReason::ResponseTooLarge);
    }
    Outcome::Responded(from)
}

impl Row {
    fn records(&self) -> Option<&Records> {
        self.fetched.as_ref()?.as_ref().ok()
    }

    fn fetch_error(&self) -> ErrorCode {
        self.fetched.as_ref().and_then(|result| result.as_ref().err()).copied().unwrap_or(ErrorCode::None)
    }

    fn acknowledge_error(&self) -> Failure {
        self.acknowledged.and_then(Result::err).unwrap_or((ErrorCode::None, None))
    }

    /// The leader's id and epoch if the client has asked the wrong broker (KIP-951), and otherwise zeros.
    fn leader(&self, leaders: &mut Leaders<'_>) -> (i32, i32) {
        let is_stale = |error| matches!(error, ErrorCode::NotLeaderOrFollower | ErrorCode::FencedLeaderEpoch);
        match is_stale(self.fetch_error()) || is_stale(self.acknowledge_error().0) {
            true => leaders.name("", self.key.topic, self.key.partition.0),
            false => (0, 0),
        }
    }
}

fn by_topic(rows: &[Row]) -> impl Iterator<Item = &[Row]> {
    rows.chunk_by(|a, b| a.key.topic == b.key.topic)
}

fn count(cx: &mut Cx<'_>, rows: &[Row]) {
    for rows in by_topic(rows) {
        let place = cx.node.topic(rows[0].key.topic).map_or_default(|topic| topic.metrics_slot);
        let counts = cx.node.metrics.topics.of(place);
        counts.bytes_out += rows.iter().filter_map(Row::records).map(|it| u64::from(it.len)).sum::<u64>();
        let any = |test: fn(&Row) -> bool| u64::from(rows.iter().any(test));
        counts.share_fetches += any(|row| row.fetched.is_some());
        counts.failed_share_fetches += any(|row| row.fetch_error() != ErrorCode::None);
        counts.share_acknowledgements += any(|row| row.acknowledged.is_some());
        counts.failed_share_acknowledgements += any(|row| row.acknowledge_error().0 != ErrorCode::None);
    }
}

fn acknowledged(cx: &mut Cx<'_>, rows: &[Row], acquisition_lock_timeout_ms: i32) -> Outcome {
    let mut leaders = Leaders::new(&cx.node.image);
    let mut partition = |row: &Row| {
        let (error, message) = row.acknowledge_error();
        let (leader_id, leader_epoch) = row.leader(&mut leaders);
        PartitionData {
            partition_index: row.key.partition.0,
            error_code: error.code(),
            error_message: message.map(Into::into),
            current_leader: share_acknowledge::LeaderIdAndEpoch { leader_id, leader_epoch },
        }
    };
    let topic = |rows: &[Row]| ShareAcknowledgeTopicResponse {
        topic_id: rows[0].key.topic,
        partitions: rows.iter().map(&mut partition).collect(),
    };
    let responses = by_topic(rows).map(topic).collect();
    let node_endpoints =
        leaders.endpoints(&cx.node.listener(cx.client.listener).name, |node_id, host, port, rack| {
            let host = host.to_owned().into();
            let rack = rack.map(|rack| rack.to_owned().into());
            share_acknowledge::NodeEndpoint { node_id, host, port, rack }
        });
    cx.respond(ShareAcknowledgeResponse {
        acquisition_lock_timeout_ms,
        responses,
        node_endpoints,
        ..Default::default()
    })
}

/// Writes the body of a ShareFetch response without its records, and notes where they belong.
fn put_fetched(cx: &mut Cx<'_>, rows: &[Row], lock_duration_ms: i32) -> Result<(), EncodeError> {
    let out = &mut cx.effects.bytes;
    let version = cx.head.version;
    let mut leaders = Leaders::new(&cx.node.image);
    let counts = cx.node.metrics.api(ApiKey::ShareFetch);
    counts.record_error_code(ErrorCode::None.code());
    put_i32(out, cx.client.throttle_ms());
    put_i16(out, ErrorCode::None.code());
    put_null(out, true);
    put_i32(out, lock_duration_ms);
    put_length(out, by_topic(rows).count(), true)?;
    for rows in by_topic(rows) {
        put_uuid(out, rows[0].key.topic);
        put_array(out, rows, true, |out, row| {
            let (error, message) = row.acknowledge_error();
            let (leader_id, leader_epoch) = row.leader(&mut leaders);
            counts.record_error_code(row.fetch_error().code());
            put_i32(out, row.key.partition.0);
            put_i16(out, row.fetch_error().code());
            put_null(out, true);
            put_i16(out, error.code());
            put_string_opt(out, message, true)?;
            share_fetch::LeaderIdAndEpoch { leader_id, leader_epoch }.encode(out, version)?;
            put_length(out, row.records().map_or(0, |records| records.len as usize), true)?;
            match row.records() {
                Some(Records { source: BatchSource::File(file), position, len, .. }) => {
                    let range = FileRange {
                        file: file.clone(),
                        position: u64::from(*position),
                        len: *len,
                        copy: None,
                    };
                    cx.scratch.pieces.push((out.len(), range));
                }
                Some(Records { source: BatchSource::Tail(file, copy), position, len, .. }) => {
                    let file = file.clone();
                    let position = u64::from(*position);
                    let copy = Some(copy.clone());
                    cx.scratch.pieces.push((out.len(), FileRange { file, position, len: *len, copy }));
                }
                Some(Records { source: BatchSource::Memory(bytes), position, len, .. }) => {
                    out.extend_from_slice(&bytes[*position as usize..][..*len as usize]);
                }
                None => {}
            }
            put_array(out, row.records().map_or(&[][..], |records| &records.deliveries), true, |out, it| {
                let first_offset = it.first.0;
                let last_offset = it.end.0 - 1;
                AcquiredRecords { first_offset, last_offset, delivery_count: it.count }.encode(out, version)
            })?;
            put_no_tags(out);
            Ok(())
        })?;
        put_no_tags(out);
    }
    let endpoints =
        leaders.endpoints(&cx.node.listener(cx.client.listener).name, |node_id, host, port, rack| {
            share_fetch::NodeEndpoint { node_id, host: host.into(), port, rack: rack.map(Into::into) }
        });
    put_array(out, &endpoints, true, |out, endpoint| endpoint.encode(out, version))?;
    put_no_tags(out);
    Ok(())
}

fn put_no_tags(out: &mut Vec<u8>) {
    out.push(0);
}
