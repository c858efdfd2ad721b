//! Produce, versions 3 to 13.
//!
//! A request is split by partition, in request order. Each batch is validated on the connection's shard or in
//! a job, and sent to the owning shard with its parsed header. The response waits for all partitions.
//! `acks=0` gets no response; if any partition fails, the connection is closed so that the producer notices.
//!
//! A request with a batch that has no producer id is *exclusive*, unless it has `acks=0`: the next request of
//! its connection starts only after its response is in the socket.
//!
//! If a partition is repeated, only its last batch is appended. Repeated partitions and topics get one entry
//! in the response. Null records, for which Kafka never responds, get INVALID_RECORD.
//!
//! Versions: 3 message format 2, transactional id; 5 log start offset; 7 zstd; 8 record errors (KIP-467); 9
//! flexible; 10 leader discovery (KIP-951); 11 and 12 transactions of version 2 (KIP-890); 13 topic ids
//! (KIP-516).
//!
//! From version 12 on, a transactional batch adds its partition to the transaction. Older clients add it
//! beforehand, and the broker verifies that (`transaction.partition.verification.enable`). A request with
//! transactional batches of two producers is rejected as a whole.

pub mod wide;

use std::sync::Arc;

use bytes::{Buf, Bytes, BytesMut};
use protocol::client::produce::{NodeEndpoint, ProduceRequest, ProduceRequestView, TopicProduceData};
use protocol::compress::{Codec, Scratch};
use protocol::enums::{AclOperation, ResourceType};
use protocol::records::{self, BatchSummary, BatchView, Reject, Rewrite, ValidateRules};
use protocol::wire::{EncodeError, Reader, Str};
use protocol::writers::{ProducePartitionEntry, ProduceResponseWriter};
use protocol::{ErrorCode, Map, PartitionIndex, Set, Uuid};
use storage::batch::BatchInfo;

use super::{Cx, Outcome};
use crate::api::gather::{Gather, GatherEntry};
use crate::api::leaders::Leaders;
use crate::messages::ids::PartitionKey;
use crate::messages::job::{JobResult, ValidatedBatch};
use crate::messages::partition::{PartitionRequest, ShardResponse, Transactional};
use crate::messages::usage::Access;
use crate::metrics::TopicSlot;
use crate::node::{Node, TopicEntry};
use crate::partitions;
use crate::partitions::partition::error_response;

/// A batch that has been located in the request but not yet dispatched.
#[derive(Clone)]
pub struct PlannedBatch {
    entry: u32,
    key: PartitionKey,
    /// The position of the records field in the request body.
    at: usize,
    len: usize,
    rules: ValidateRules,
    metrics_slot: TopicSlot,
}

/// What the topics of a request share while they are planned.
struct Planner {
    may_transact: bool,
    is_admin: bool,
    /// A batch is transactional, although the request has no authorized transactional id.
    is_unauthorized: bool,
}

/// Internal topics, to which only the broker and `ADMIN_CLIENT` may write.
const INTERNAL: [&str; 3] = ["__consumer_offsets", "__transaction_state", "__share_group_state"];
/// The client id that may write to internal topics (Kafka's `AdminUtils`).
const ADMIN_CLIENT: &str = "__admin_client";

pub fn start(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    if !cx.node.stale_topics.is_empty() {
        refresh_configs(cx, &body);
    }
    let Ok(request) = ProduceRequestView::decode(&mut Reader::new(&body), cx.head.version) else {
        return Outcome::MALFORMED;
    };
    let mut gather = cx.waiting.gather(cx.head, finish);
    gather.acks = request.acks;
    gather.timeout_ms = request.timeout_ms;
    if wide::is_wide(cx.node, request.topic_data.len()) {
        return wide::start(cx, body, gather);
    }
    let mut planned = std::mem::take(&mut cx.scratch.produce);
    planned.clear();
    let mut planner = Planner::new(cx, request.transactional_id);
    for topic in request.topic_data {
        let partitions = topic.partition_data.iter().map(|partition| (partition.index, partition.records));
        planner.plan_topic(cx, (topic.name, topic.topic_id), partitions, &body, &mut gather, &mut planned);
    }
    planner.end(cx, request.transactional_id, &body, &mut gather, &mut planned);
    cx.is_exclusive |= has_kafka_follower(cx.node, &gather, &planned);
    if wide::is_wide(cx.node, planned.len()) {
        wide::dispatch(cx, body, &mut gather, planned.clone());
    } else {
        dispatch(cx, body, &mut gather, &planned);
    }
    cx.scratch.produce = planned;
    cx.wait_for(gather)
}

/// Applies the pending config changes of the request's topics, before its batches are validated.
#[cold]
fn refresh_configs(cx: &mut Cx<'_>, body: &[u8]) {
    // A second user of the view would keep its decoder from being inlined into every Produce.
    let Ok(request) = ProduceRequest::decode(&mut Reader::new(body), cx.head.version) else { return };
    // The steps of a wide request do so topic by topic.
    if !wide::is_wide(cx.node, request.topic_data.len()) {
        request.topic_data.iter().for_each(|topic| refresh_config(cx, topic));
    }
}

fn refresh_config(cx: &mut Cx<'_>, topic: &TopicProduceData<'_>) {
    let id = cx.node.topic_named(&topic.name).map_or(topic.topic_id, |known| known.id);
    let partitions_cx = &mut partitions::cx::Cx { now: cx.now, node: cx.node, effects: cx.effects };
    cx.partitions.refresh_config(partitions_cx, id);
}

impl Planner {
    /// For a request with this transactional id.
    #[inline(always)]
    fn new(cx: &Cx<'_>, id: Option<Str<'_>>) -> Self {
        let may_transact = id.is_some_and(|id| {
            cx.client.allows(cx.node, AclOperation::Write, ResourceType::TransactionalId, &id.to_lossy())
        });
        Self { may_transact, is_admin: cx.client.id == ADMIN_CLIENT, is_unauthorized: false }
    }

    /// Authorizes a topic. Adds every partition to `gather`, and the accepted batches to `planned`.
    #[inline(always)]
    fn plan_topic<'a>(
        &mut self,
        cx: &mut Cx<'_>,
        (name, id): (Str<'_>, Uuid),
        partitions: impl Iterator<Item = (i32, Option<&'a [u8]>)>,
        body: &[u8],
        gather: &mut Gather,
        planned: &mut Vec<PlannedBatch>,
    ) {
        let node = &*cx.node;
        let version = cx.head.version;
        let known = if version >= 13 {
            node.topic(id)
        } else {
            name.to_str().and_then(|name| node.topic_named(name))
        };
        let name = name.to_lossy();
        gather.topic(&name, id);
        let denied = match known {
            Some(known) => !cx.client.allows_write(node, known),
            None => version < 13 && !cx.client.allows(node, AclOperation::Write, ResourceType::Topic, &name),
        };
        for (index, records) in partitions {
            let entry = gather.add_entry(index);
            self.is_unauthorized |= !self.may_transact && records.is_some_and(is_transactional);
            let partition_error = match denied {
                true => Some(ErrorCode::TopicAuthorizationFailed),
                false => partition_error(known, version, index, gather.acks, self.is_admin),
            };
            let partition = PartitionIndex(index);
            if let Some(code) = partition_error {
                if let ErrorCode::UnknownTopicOrPartition | ErrorCode::UnknownTopicId = code {
                    let records = records.unwrap_or_default();
                    cx.waiting.unknown_partitions.on_rejected(cx.now.mono, &name, id, partition, records);
                }
                gather.fill(entry, error_response(code, None));
                continue;
            }
            let known = known.expect("an unknown topic was rejected above");
            let Some(records) = records else {
                gather.fill(entry, error_response(ErrorCode::InvalidRecord, None));
                continue;
            };
            // If its response is lost, the retry is stored twice.
            cx.is_exclusive |= lacks_producer_id(records) && gather.acks != 0;
            planned.push(PlannedBatch {
                entry,
                key: PartitionKey { topic: known.id, partition },
                at: records.as_ptr() as usize - body.as_ptr() as usize,
                len: records.len(),
                rules: ValidateRules { produce_version: version, now: cx.now.wall, ..known.rules },
                metrics_slot: known.metrics_slot,
            });
        }
    }

    /// Applies the rules for the whole request, after its last topic. `id` is its transactional id.
    #[inline(always)]
    fn end(
        self,
        cx: &mut Cx<'_>,
        id: Option<Str<'_>>,
        body: &[u8],
        gather: &mut Gather,
        planned: &mut Vec<PlannedBatch>,
    ) {
        if let Some(id) = id {
            gather.transaction =
                Some(with_partitions(cx.client.transaction(id, cx.head.version), body, planned));
            if names_two_producers(body, planned) {
                planned.clear();
                gather.refill(|| error_response(ErrorCode::InvalidProducerIdMapping, None));
            }
        }
        if self.is_unauthorized {
            // Kafka fails the whole request if it has a transactional batch and no authorized id for it.
            planned.clear();
            gather.refill(|| error_response(ErrorCode::TransactionalIdAuthorizationFailed, None));
        }
        gather.note_repeats(&mut cx.scratch.seen);
    }
}

/// Lists the partitions of a request that adds several to its transaction, so that the coordinator adds them
/// with one record.
#[inline(never)]
fn with_partitions(
    transaction: Arc<Transactional>,
    body: &[u8],
    planned: &[PlannedBatch],
) -> Arc<Transactional> {
    if planned.len() < 2 || !transaction.adds_partitions() {
        return transaction;
    }
    let transactional = planned.iter().filter(|it| is_transactional(&body[it.at..it.at + it.len]));
    let partitions = transactional.map(|batch| batch.key).collect();
    Arc::new(Transactional { id: transaction.id.clone(), version: transaction.version, partitions })
}

/// Whether Kafka may succeed this leader. It remembers only an idempotent producer's last five batches, and
/// those that the producer sends to it before the retries would displace the pipelined ones.
#[inline(always)]
fn has_kafka_follower(node: &Node, gather: &Gather, planned: &[PlannedBatch]) -> bool {
    !node.identity.shared.kafka_followers.is_unused() && gather.acks == -1 && has_kafka_replica(node, planned)
}

#[inline(never)]
fn has_kafka_replica(node: &Node, planned: &[PlannedBatch]) -> bool {
    let mut partitions = planned.iter().filter_map(|it| node.image.partition(it.key.topic, it.key.partition));
    partitions.any(|partition| node.identity.shared.kafka_followers.contains_any(&partition.replicas))
}

/// Reads only the sign of the producer id, since the batch is validated later.
fn lacks_producer_id(records: &[u8]) -> bool {
    const PRODUCER_ID_AT: usize = 43;
    records.get(PRODUCER_ID_AT).is_some_and(|byte| byte.cast_signed() < 0)
}

/// Whether the first batch is complete and transactional.
fn is_transactional(records: &[u8]) -> bool {
    BatchView::parse(records).is_ok_and(|batch| batch.is_transactional())
}

/// Whether the transactional batches have more than one producer id or epoch.
#[inline(always)]
fn names_two_producers(body: &[u8], planned: &[PlannedBatch]) -> bool {
    let batches = planned.iter().filter_map(|it| BatchView::parse(&body[it.at..it.at + it.len]).ok());
    let mut producers = batches
        .filter(|batch| batch.is_transactional() && batch.producer_id().0 >= 0)
        .map(|batch| (batch.producer_id(), batch.producer_epoch()));
    let first = producers.next();
    producers.any(|other| Some(other) != first)
}

#[inline(always)]
fn partition_error(
    known: Option<&Arc<TopicEntry>>,
    version: i16,
    partition: i32,
    acks: i16,
    admin: bool,
) -> Option<ErrorCode> {
    let Some(known) = known else {
        return Some(if version >= 13 {
            ErrorCode::UnknownTopicId
        } else {
            ErrorCode::UnknownTopicOrPartition
        });
    };
    if partition < 0 || partition >= known.partitions {
        return Some(ErrorCode::UnknownTopicOrPartition);
    }
    if !(-1..=1).contains(&acks) {
        return Some(ErrorCode::InvalidRequiredAcks);
    }
    if !admin && INTERNAL.contains(&&*known.name) {
        return Some(ErrorCode::InvalidTopicException);
    }
    None
}

/// From this size on, a gzip batch or a batch that needs recompression is validated in a job, so that it does
/// not stall the shard.
const HEAVY_BYTES: usize = 32 << 10;
/// The threshold for a Snappy, LZ4 or zstd batch that is only decompressed. A smaller one takes about 0.1 ms,
/// and a job would cost its connection a turn per batch.
const HEAVY_FAST_BYTES: usize = 64 << 10;
/// Limits inline decompression, since a kilobyte can expand to tens of megabytes.
const INLINE_DECOMPRESSED_SIZE_MAX: u64 = 512 << 10;

/// A request is validated inline until its batches have cost as much as this many uncompressed bytes, about
/// 0.2 ms. One job validates the others.
const INLINE_COST_MAX: usize = 2 << 20;
/// How many uncompressed bytes a compressed one counts for.
const COMPRESSED_COST: usize = 16;

/// Splits the body into batches, validates each and sends it to its owning shard.
fn dispatch(cx: &mut Cx<'_>, mut body: BytesMut, gather: &mut Gather, planned: &[PlannedBatch]) {
    let mut consumed = 0;
    let mut inline_cost = 0;
    let mut rest = Vec::new();
    let last_of = gather.repeats.then(|| -> Map<PartitionKey, u32> {
        planned.iter().map(|planned| (planned.key, planned.entry)).collect()
    });
    for (index, &PlannedBatch { entry, key, at, len, rules, metrics_slot }) in planned.iter().enumerate() {
        body.advance(at - consumed);
        let mut records = if index + 1 < planned.len() {
            body.split_to(len)
        } else {
            // The last batch takes the body's reference to the buffer, which spares two atomic operations.
            body.truncate(len);
            std::mem::take(&mut body)
        };
        consumed = at + len;
        if last_of.as_ref().is_some_and(|last_of| last_of.get(&key) != Some(&entry)) {
            gather.fill(entry, ShardResponse::Superseded);
            continue;
        }
        cx.client.record_use(key, Access::Unrepeatable);
        cx.node.metrics.topics.on_batch(&mut cx.trace.topics, metrics_slot);
        let verdict = if is_heavy(&records, &rules) {
            None
        } else {
            inline_cost += cost_of(&records);
            if inline_cost > INLINE_COST_MAX {
                rest.push((entry, key, records, rules));
                continue;
            }
            validate_inline(&mut records, &rules, &mut cx.scratch.codec)
        };
        let Some(verdict) = verdict else {
            validate_in_job(cx, vec![(entry, key, records, rules)]);
            continue;
        };
        if let Some(result) = admit(cx, gather, entry, key, records, verdict) {
            gather.fill(entry, result);
        }
    }
    if !rest.is_empty() {
        validate_in_job(cx, rest);
    }
}

#[inline(never)]
fn validate_in_job(cx: &mut Cx<'_>, batches: Vec<(u32, PartitionKey, BytesMut, ValidateRules)>) {
    let request = cx.request;
    cx.validating += batches.len() as u32;
    cx.effects.codec_job(move |scratch| {
        let validated = batches.into_iter().map(|(entry, key, mut records, rules)| {
            let verdict = validate(&mut records, &rules, scratch);
            ValidatedBatch { request, entry, key, records, verdict }
        });
        JobResult::Validated(validated.collect())
    });
}

/// See [`INLINE_COST_MAX`].
fn cost_of(records: &[u8]) -> usize {
    const CODEC_AT: usize = 22;
    let is_compressed = records.get(CODEC_AT).is_some_and(|attributes| attributes & 7 != Codec::None as u8);
    records.len() * if is_compressed { COMPRESSED_COST } else { 1 }
}

/// Sends a validated batch to its owning shard. Returns `None` if the result arrives later.
fn admit(
    cx: &mut Cx<'_>,
    gather: &Gather,
    entry: u32,
    key: PartitionKey,
    mut records: BytesMut,
    verdict: Result<BatchSummary, Reject>,
) -> Option<ShardResponse> {
    let verdict = match verdict {
        Ok(verdict) => verdict,
        Err(reject) => {
            cx.node.metrics.faults.rejected(&reject);
            let (error, why) = crate::error::of_reject(&reject);
            if !crate::error::names_log_start(&reject, cx.head.version) {
                return Some(error_response(error, why));
            }
            return cx.send_to_owner(entry, key, PartitionRequest::Rejected { error, details: why });
        }
    };
    records.truncate(verdict.batch_size);
    let Some(info) = BatchInfo::parse(&records) else {
        return Some(error_response(ErrorCode::CorruptMessage, None));
    };
    let acks = gather.produce_acks();
    let transaction = gather.transaction.clone();
    cx.send_to_owner(
        entry,
        key,
        PartitionRequest::Produce { records, info, acks, timeout_ms: gather.timeout_ms, transaction },
    )
}

/// Dispatches a batch that a job has validated.
pub fn on_validated(cx: &mut Cx<'_>, mut gather: Box<Gather>, validated: ValidatedBatch) -> Outcome {
    let ValidatedBatch { entry, key, records, verdict, .. } = validated;
    let result = admit(cx, &gather, entry, key, records, verdict);
    if let Some(result) = result {
        gather.fill(entry, result);
    }
    cx.wait_for(gather)
}

fn is_heavy(records: &[u8], rules: &ValidateRules) -> bool {
    if records.len() < HEAVY_BYTES {
        return false;
    }
    let is_slow_to_decompress = BatchView::parse(records).is_ok_and(|batch| match batch.codec() {
        Ok(Codec::None) => false,
        Ok(Codec::Snappy | Codec::Lz4 | Codec::Zstd) => records.len() >= HEAVY_FAST_BYTES,
        Ok(Codec::Gzip) | Err(_) => true,
    });
    is_slow_to_decompress || records::must_recompress(records, rules)
}

/// Validates a small batch inline. Returns `None`, with the batch unchanged, if it exceeds the inline
/// decompression limit.
fn validate_inline(
    records: &mut BytesMut,
    rules: &ValidateRules,
    scratch: &mut Scratch,
) -> Option<Result<BatchSummary, Reject>> {
    if rules.decompressed_size_max <= INLINE_DECOMPRESSED_SIZE_MAX {
        return Some(validate(records, rules, scratch));
    }
    let rules = ValidateRules { decompressed_size_max: INLINE_DECOMPRESSED_SIZE_MAX, ..*rules };
    let verdict = validate(records, &rules, scratch);
    (!matches!(verdict, Err(Reject::DecompressedTooLarge))).then_some(verdict)
}

/// Validates a batch, and recompresses it or fixes its max timestamp if needed.
fn validate(
    records: &mut BytesMut,
    rules: &ValidateRules,
    scratch: &mut Scratch,
) -> Result<BatchSummary, Reject> {
    if records::must_recompress(records, rules) {
        let (bytes, verdict) = records::rewrite(records, rules, scratch)?;
        *records = BytesMut::from(Bytes::from(bytes));
        return Ok(verdict);
    }
    let verdict = records::validate(records, rules, scratch)?;
    if verdict.rewrite == Rewrite::MaxTimestamp {
        let batch = &mut records[..verdict.batch_size];
        records::set_max_timestamp(batch, rules.timestamp_type, verdict.max_timestamp);
    }
    Ok(verdict)
}

/// Encodes the response once every partition has a result.
fn finish(cx: &mut Cx<'_>, gather: &mut Gather) -> Outcome {
    let is_plain = !gather.repeats && gather.all_produced();
    if is_plain {
        cx.node.metrics.produce_entries += gather.entries_count() as u64;
    } else {
        count(cx.node, gather);
    }
    if gather.acks == 0 {
        return if is_plain || gather.all_produced() { Outcome::Nothing } else { gather.close_for_error(cx) };
    }
    let throttle_ms = cx.client.throttle_ms();
    super::encode(&mut cx.effects.bytes, cx.head, |out, version| {
        let mut leaders = Leaders::new(&cx.node.image);
        let writer = if gather.repeats {
            put_merged(out, version, gather, &mut leaders)?
        } else {
            let topics = gather.topics().filter(|(_, _, entries)| !entries.is_empty());
            let mut writer = ProduceResponseWriter::begin(out, version, topics.clone().count())?;
            for (name, id, entries) in topics {
                put_topic(out, version, &mut writer, (name, id), entries.iter(), &mut leaders)?;
            }
            writer
        };
        if is_plain {
            return writer.end(out, throttle_ms, &[]);
        }
        let endpoints =
            leaders.endpoints(&cx.node.listener(cx.client.listener).name, |node_id, host, port, rack| {
                NodeEndpoint { node_id, host: host.into(), port, rack: rack.map(Into::into) }
            });
        writer.end(out, throttle_ms, &endpoints)
    })
}

/// Updates the metrics per partition, for a request with errors or duplicates.
#[cold]
fn count(node: &mut Node, gather: &Gather) {
    for (name, id, entries) in gather.topics() {
        let known = node.topic_named(name).or_else(|| node.topic(id));
        let place = known.map_or_else(TopicSlot::default, |known| known.metrics_slot);
        let metrics = &mut node.metrics;
        for entry in entries {
            match entry.result {
                Some(ShardResponse::Produce { error: ErrorCode::None, .. }) => metrics.produce_entries += 1,
                Some(ShardResponse::Produce { error, .. }) => metrics.produce_failed(place, error),
                _ => {}
            }
        }
    }
}

/// Encodes the response to a request with duplicates. Each topic and partition appears once.
fn put_merged(
    out: &mut Vec<u8>,
    version: i16,
    gather: &Gather,
    leaders: &mut Leaders<'_>,
) -> Result<ProduceResponseWriter, EncodeError> {
    let mut indexes: Map<(&str, Uuid), usize> = Map::default();
    let mut merged: Vec<(&str, Uuid, Vec<&GatherEntry>)> = Vec::new();
    let mut encoded: Set<(usize, i32)> = Set::default();
    for (name, id, entries) in gather.topics() {
        let mut entries =
            entries.iter().filter(|it| !matches!(it.result, Some(ShardResponse::Superseded))).peekable();
        if entries.peek().is_none() {
            continue;
        }
        let place = *indexes.entry((name, id)).or_insert_with(|| {
            merged.push((name, id, Vec::new()));
            merged.len() - 1
        });
        merged[place].2.extend(entries.filter(|entry| encoded.insert((place, entry.partition))));
    }
    let mut writer = ProduceResponseWriter::begin(out, version, merged.len())?;
    for (name, id, entries) in merged {
        put_topic(out, version, &mut writer, (name, id), entries.into_iter(), leaders)?;
    }
    Ok(writer)
}

fn put_topic<'a>(
    out: &mut Vec<u8>,
    version: i16,
    writer: &mut ProduceResponseWriter,
    (name, id): (&str, Uuid),
    entries: impl ExactSizeIterator<Item = &'a GatherEntry>,
    leaders: &mut Leaders<'_>,
) -> Result<(), EncodeError> {
    writer.topic(out, name, id, entries.len())?;
    for GatherEntry { partition, result } in entries {
        let Some(ShardResponse::Produce { error, base_offset, log_append_time, log_start, details, .. }) =
            result
        else {
            continue;
        };
        let mut encoded = ProducePartitionEntry {
            index: *partition,
            error_code: error.code(),
            base_offset: base_offset.0,
            log_append_time_ms: log_append_time.0,
            log_start_offset: log_start.0,
            record_errors: details.as_ref().map_or(&[], |why| &why.records),
            error_message: details.as_ref().and_then(|why| why.message.as_deref()),
            ..ProducePartitionEntry::default()
        };
        if *error == ErrorCode::NotLeaderOrFollower && version >= 10 {
            let leader = &mut encoded.current_leader;
            (leader.leader_id, leader.leader_epoch) = leaders.name(name, id, *partition);
        }
        writer.partition(out, &encoded)?;
    }
    Ok(())
}
