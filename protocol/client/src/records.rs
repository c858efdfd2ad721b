//! Produce and Fetch for one partition, with decoded records.

use protocol::client::fetch::{FetchPartition, FetchRequest, FetchTopic};
use protocol::client::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use protocol::compress::{Codec, Scratch, decompress};
use protocol::records::{BatchError, BatchView, ControlType, LegacyError, MixedBatch, Records};
use protocol::{ApiKey, Offset, ProducerId, Timestamp};

use crate::connection::Connection;
use crate::error::Error;

/// The last versions that name topics instead of giving their ids.
const PRODUCE_BY_NAME_MAX: i16 = 12;
const FETCH_BY_NAME_MAX: i16 = 12;

/// The maximum decompressed size of a fetched batch.
const DECOMPRESSED_SIZE_MAX: u64 = 1 << 30;

#[derive(Clone, Copy, Debug)]
pub struct ProduceOptions<'a> {
    /// -1, 0 or 1. With 0 there is no response.
    pub acks: i16,
    /// How long the broker may wait for replicas.
    pub timeout_ms: i32,
    /// The transaction the batch belongs to.
    pub transactional_id: Option<&'a str>,
    /// The highest version of the request. From 12 on the broker adds the partition to the transaction.
    pub version_max: i16,
}

impl Default for ProduceOptions<'_> {
    fn default() -> Self {
        Self { acks: -1, timeout_ms: 30_000, transactional_id: None, version_max: PRODUCE_BY_NAME_MAX }
    }
}

/// The result of a Produce.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Produced {
    /// -1 with `acks=0`.
    pub base_offset: Offset,
    /// The broker's timestamp, where the topic has LogAppendTime; otherwise -1.
    pub log_append_time: Timestamp,
    pub log_start_offset: Offset,
}

#[derive(Clone, Copy, Debug)]
pub struct FetchOptions {
    /// How long the broker may wait for `min_bytes`.
    pub max_wait_ms: i32,
    /// As the consumer's `fetch.min.bytes`.
    pub min_bytes: i32,
    /// The size limit of both the response and the partition.
    pub max_bytes: i32,
    /// Whether to leave out the records of open and aborted transactions.
    pub read_committed: bool,
}

impl Default for FetchOptions {
    fn default() -> Self {
        Self { max_wait_ms: 500, min_bytes: 1, max_bytes: 50 << 20, read_committed: false }
    }
}

/// The result of a Fetch of one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fetched {
    /// The offset after the last record that all in-sync replicas have.
    pub high_watermark: Offset,
    /// The first offset of the oldest open transaction, or the high watermark.
    pub last_stable_offset: Offset,
    pub log_start_offset: Offset,
    /// The next fetch offset: after the last complete batch.
    pub next_offset: Offset,
    /// The records from the fetch offset on, without control records.
    pub records: Vec<FetchedRecord>,
}

/// One record, owned.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FetchedRecord {
    pub offset: Offset,
    /// The create time or, with LogAppendTime, the broker's append time.
    pub timestamp: Timestamp,
    /// Null and empty differ.
    pub key: Option<Vec<u8>>,
    /// Null and empty differ.
    pub value: Option<Vec<u8>>,
    /// Names and values in order.
    pub headers: Vec<(Vec<u8>, Option<Vec<u8>>)>,
}

impl Connection {
    /// Produces one batch (`protocol::records::BatchBuilder` makes them) to one partition.
    pub fn produce(
        &mut self,
        topic: &str,
        partition: i32,
        batch: &[u8],
        options: &ProduceOptions<'_>,
    ) -> Result<Produced, Error> {
        let version = self.version(ApiKey::Produce, options.version_max.min(PRODUCE_BY_NAME_MAX))?;
        let partition_data = vec![PartitionProduceData { index: partition, records: Some(batch.into()) }];
        let topic_data =
            vec![TopicProduceData { name: topic.into(), partition_data, ..TopicProduceData::default() }];
        let request = ProduceRequest {
            transactional_id: options.transactional_id.map(Into::into),
            acks: options.acks,
            timeout_ms: options.timeout_ms,
            topic_data,
        };
        if options.acks == 0 {
            self.send_without_response(&request, version)?;
            let base_offset = Offset::NONE;
            let log_start_offset = Offset::NONE;
            return Ok(Produced { base_offset, log_append_time: Timestamp::NONE, log_start_offset });
        }
        let response = self.call(&request, version)?;
        let entries = response.responses.iter().flat_map(|topic| &topic.partition_responses);
        let entry = entries.into_iter().next().ok_or(Error::Missing("partition"))?;
        Error::of_code(entry.error_code, entry.error_message.as_deref())?;
        Ok(Produced {
            base_offset: Offset(entry.base_offset),
            log_append_time: Timestamp(entry.log_append_time_ms),
            log_start_offset: Offset(entry.log_start_offset),
        })
    }

    /// Fetches one partition from `offset` on, without a session.
    pub fn fetch(
        &mut self,
        topic: &str,
        partition: i32,
        offset: Offset,
        options: &FetchOptions,
    ) -> Result<Fetched, Error> {
        let version = self.version(ApiKey::Fetch, FETCH_BY_NAME_MAX)?;
        let partitions = vec![FetchPartition {
            partition,
            fetch_offset: offset.0,
            partition_max_bytes: options.max_bytes,
            ..FetchPartition::default()
        }];
        let request = FetchRequest {
            max_wait_ms: options.max_wait_ms,
            min_bytes: options.min_bytes,
            max_bytes: options.max_bytes,
            isolation_level: i8::from(options.read_committed),
            topics: vec![FetchTopic { topic: topic.into(), partitions, ..FetchTopic::default() }],
            ..FetchRequest::default()
        };
        let response = self.call(&request, version)?;
        Error::of_code(response.error_code, None)?;
        let entry = response.responses.iter().flat_map(|topic| &topic.partitions).next();
        let entry = entry.ok_or(Error::Missing("partition"))?;
        Error::of_code(entry.error_code, None)?;
        let aborted = entry.aborted_transactions.iter().flatten();
        let aborted = aborted.map(|entry| (Offset(entry.first_offset), ProducerId(entry.producer_id)));
        let bytes = entry.records.as_deref().unwrap_or_default();
        let (records, next_offset) = decode_committed(bytes, offset, aborted.collect())?;
        Ok(Fetched {
            high_watermark: Offset(entry.high_watermark),
            last_stable_offset: Offset(entry.last_stable_offset),
            log_start_offset: Offset(entry.log_start_offset),
            next_offset,
            records,
        })
    }
}

/// Decodes the fetched records from offset `from` on. Also returns the offset after the last complete batch,
/// or `from` if there is none. Reads all message formats, verifies CRCs, and skips control batches and a
/// partial batch at the end.
pub fn decode_records(bytes: &[u8], from: Offset) -> Result<(Vec<FetchedRecord>, Offset), Error> {
    decode_committed(bytes, from, Vec::new())
}

/// Like `decode_records`, but skips aborted transactions. `aborted` has the first offset and producer id of
/// each, from the Fetch response.
pub fn decode_committed(
    mut bytes: &[u8],
    from: Offset,
    aborted: Vec<(Offset, ProducerId)>,
) -> Result<(Vec<FetchedRecord>, Offset), Error> {
    let mut scratch = Scratch::new();
    let mut aborted = Aborted::new(aborted);
    let mut records = Vec::new();
    let mut next = from;
    let mut plain = Vec::new();
    while !bytes.is_empty() {
        let batch = match MixedBatch::parse(bytes) {
            Err(LegacyError::Batch(BatchError::Torn { .. })) => break,
            parsed => parsed.map_err(old_error)?,
        };
        batch.check_crc().map_err(Error::Batch)?;
        bytes = &bytes[batch.total_len()..];
        next = next.max(batch.last_offset().plus(1));
        plain.clear();
        match batch {
            MixedBatch::Old(message) => {
                let inside =
                    message.records(DECOMPRESSED_SIZE_MAX, &mut scratch, &mut plain).map_err(old_error)?;
                records.extend(inside.filter(|record| record.offset >= from).map(|record| FetchedRecord {
                    offset: record.offset,
                    timestamp: record.timestamp,
                    key: record.key.map(<[u8]>::to_vec),
                    value: record.value.map(<[u8]>::to_vec),
                    headers: Vec::new(),
                }));
            }
            MixedBatch::V2(batch)
                if aborted.has(&batch) || batch.is_control() || batch.record_count() == 0 => {}
            MixedBatch::V2(batch) => {
                let codec = batch.codec().map_err(|_| Error::Decompress)?;
                let payload = if codec == Codec::None {
                    batch.payload()
                } else {
                    decompress(codec, 2, batch.payload(), DECOMPRESSED_SIZE_MAX, &mut scratch, &mut plain)
                        .map_err(|_| Error::Decompress)?;
                    &plain
                };
                for record in Records::new(payload, batch.record_count()) {
                    let record = record.map_err(Error::Record)?;
                    let offset = batch.base_offset().plus(i64::from(record.offset_delta));
                    if offset >= from {
                        records.push(FetchedRecord {
                            offset,
                            timestamp: batch.record_timestamp(record.timestamp_delta),
                            key: record.key.map(<[u8]>::to_vec),
                            value: record.value.map(<[u8]>::to_vec),
                            headers: record
                                .headers()
                                .map(|header| (header.key.to_vec(), header.value.map(<[u8]>::to_vec)))
                                .collect(),
                        });
                    }
                }
            }
        }
    }
    Ok((records, next))
}

/// The aborted transactions of a Fetch response. Each runs from its first offset to its producer's next abort
/// marker.
#[derive(Clone, Debug, Default)]
pub struct Aborted {
    /// The transactions not reached yet, by descending first offset.
    ahead: Vec<(Offset, ProducerId)>,
    open: Vec<ProducerId>,
}

impl Aborted {
    /// Takes each transaction's first offset and producer id from the Fetch response.
    #[must_use]
    pub fn new(mut ahead: Vec<(Offset, ProducerId)>) -> Self {
        ahead.sort_unstable_by_key(|(first, _)| std::cmp::Reverse(*first));
        Self { ahead, open: Vec::new() }
    }

    /// Whether a batch belongs to an aborted transaction. Must be called for every batch, in offset order.
    pub fn has(&mut self, batch: &BatchView<'_>) -> bool {
        while let Some((_, producer)) = self.ahead.pop_if(|(first, _)| *first <= batch.last_offset()) {
            self.open.push(producer);
        }
        if batch.is_control() {
            let marker = batch.records().and_then(|mut records| records.next()?.ok());
            if marker.and_then(|marker| ControlType::of_key(marker.key)) == Some(ControlType::Abort) {
                self.open.retain(|producer| *producer != batch.producer_id());
            }
        }
        batch.is_transactional() && self.open.contains(&batch.producer_id())
    }
}

fn old_error(error: LegacyError) -> Error {
    match error {
        LegacyError::Batch(error) => Error::Batch(error),
        _ => Error::Decompress,
    }
}
