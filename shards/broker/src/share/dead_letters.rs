//! Dead letters (KIP-1191): records that were rejected, or have reached the delivery count limit, are
//! produced to the group's dead-letter topic between their states *archiving* and *archived*.
//!
//! A share-partition has one batch of letters in flight. A job builds it, and it is produced with `acks=all`
//! to whichever broker leads the letter's partition. A letter may be written twice if a response or the
//! leader is lost. A transaction marker is delivered like a record, and so can reach the limit too; it is
//! archived without a letter.
//!
//! Invariant: deliveries do not wait for the dead-letter topic without end. Records are archived without
//! letters, which is logged and counted, only if the topic is unusable or an outage has filled the window's
//! backlog. The oldest letters are dropped first.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use metadata::config::broker_config::BrokerConfig;
use protocol::client::create_topics::{CreatableTopic, CreatableTopicConfig, CreateTopicsRequest};
use protocol::client::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use protocol::compress::{Scratch, decompress};
use protocol::records::{
    self, BatchBuilder, Header, Headers, MixedBatch, MixedBatches, Records, ValidateRules,
};
use protocol::{BrokerId, ErrorCode, Mono, Offset, PartitionIndex};
use storage::ReadRange;
use storage::batch::BatchInfo;
use storage::checker::Checker;
use storage::jobs::read::valid_batches;

use super::Purpose;
use super::partition::SharePartition;
use super::window::DeadLetter;
use crate::messages::ids::{Issuer, PartitionKey, Token};
use crate::messages::job::{JobQueue, JobResult};
use crate::messages::log::Level;
use crate::messages::mesh::Mesh;
use crate::messages::partition::{Acks, FetchResult, PartitionRequest, ShardResponse};
use crate::messages::peer::{Peer, PeerError};
use crate::messages::share::{LetterBatch, ShareJobResult};
use crate::node::TopicEntry;
use crate::peers;
use crate::turn::Turn;

const LETTERS_COUNT_MAX: usize = 1_000;
const PRODUCE_TIMEOUT_MS: i32 = 10_000;
const RETRY_BACKOFF_MS: i64 = 250;
/// Retries slow down once the dead-letter topic has been unavailable for this long. The outage counts as over
/// after the same time without a failure.
const LONG_OUTAGE_MS: i64 = 120_000;
const LONG_OUTAGE_BACKOFF_MS: i64 = 5_000;
/// How long letters wait for records that cannot be read.
const SOURCE_TIMEOUT_MS: i64 = 120_000;
/// How long an outage may hold up deliveries once the backlog is full. It outlasts a leader election.
const STALL_MS_MAX: i64 = 15_000;
/// The decompressed size limit of a source batch. Records beyond it get dead letters without a copy.
const DECOMPRESSED_BYTES_MAX: u64 = 256 << 20;
/// An upper bound on the bytes of a letter besides the copied record, group id and topic name.
const LETTER_OVERHEAD_BYTES: usize = 320;
/// The same for a copied header, besides its key and value.
const HEADER_OVERHEAD_BYTES: usize = 10;

/// The letters of a share-partition that are in flight, or wait for a retry.
pub struct DeadLetters {
    letters: Vec<DeadLetter>,
    /// Set while an attempt is in flight.
    topic: Option<Arc<TopicEntry>>,
    /// `NEVER` while an attempt is in flight.
    pub retry_at: Mono,
    /// Set while the records cannot be read.
    source_deadline: Option<Mono>,
    corruption: Corruption,
}

/// An attempt reports a corrupt batch to the partition once, and then reads again.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Corruption {
    Unreported,
    Measuring,
    Reported,
}

/// The first and the last failed attempt since letters were last written.
#[derive(Clone, Copy)]
pub struct Outage {
    first_at: Mono,
    last_at: Mono,
}

/// Why letters were not written.
enum Obstacle {
    Transient(&'static str),
    Permanent(&'static str),
}

impl SharePartition {
    /// Starts an attempt if letters are due and none is in flight.
    pub fn send_dead_letters(&mut self, turn: &mut Turn<'_>) {
        let now = turn.now.mono;
        if self.dead_letters.as_ref().is_some_and(|it| now < it.retry_at) {
            return;
        }
        // New dead letters are not added to a retried batch, since part of its `SOURCE_TIMEOUT_MS` may have
        // elapsed.
        let letters: Vec<DeadLetter> = match &self.dead_letters {
            Some(attempt) => attempt.letters.clone(),
            None => self.window.dead_letters().take(LETTERS_COUNT_MAX).collect(),
        };
        let Some(first) = letters.first().map(|letter| letter.offset) else { return };
        // Only the log shows whether an offset that has reached the delivery count limit is a transaction
        // marker.
        let needs_source = self.settings.copies_records || letters.iter().any(|letter| !letter.is_rejected);
        let source_deadline = self.dead_letters.take().and_then(|it| it.source_deadline);
        let topic = self.dead_letter_topic(turn);
        let attempt = DeadLetters {
            letters,
            topic: topic.as_ref().ok().cloned(),
            retry_at: Mono::NEVER,
            source_deadline,
            corruption: Corruption::Unreported,
        };
        self.dead_letters = Some(Box::new(attempt));
        if let Err(obstacle) = topic {
            return self.on_obstacle(turn, obstacle);
        }
        if needs_source { self.plan_dead_letters(turn, first) } else { self.build_dead_letters(turn, None) }
    }

    /// Has the partition locate the records from the first letter on.
    fn plan_dead_letters(&mut self, turn: &mut Turn<'_>, first: Offset) {
        match turn.partitions.table.leader(turn.node, self.origin.key).map(|(it, _)| it.log.log_start()).ok()
        {
            Some(log_start) => {
                let params = self.origin.params(first.max(log_start));
                if let Some(result) = self.origin.plan(turn, Purpose::DeadLetters, params) {
                    self.on_dead_letter_plan(turn, result);
                }
            }
            None => self.build_dead_letters(turn, None),
        }
    }

    /// The partition has located the records of the letters. A new leader's high watermark may still be below
    /// them, and a remote read may have failed. Both are retried until the source timeout; the letters are
    /// then written without keys and values.
    pub fn on_dead_letter_plan(&mut self, turn: &mut Turn<'_>, result: FetchResult) {
        if let Some(attempt) = self.dead_letters.as_mut().filter(|it| it.corruption == Corruption::Measuring)
        {
            attempt.corruption = Corruption::Reported;
            let first = attempt.letters.first().map_or(Offset::ZERO, |letter| letter.offset);
            return self.plan_dead_letters(turn, first);
        }
        if let (Some(end), Some(attempt)) = (result.corrupt_end(), &mut self.dead_letters) {
            // The records after the corrupt ones are left for the next batch.
            attempt.letters.truncate(attempt.letters.partition_point(|letter| letter.offset < end).max(1));
            return self.build_dead_letters(turn, None);
        }
        let now = turn.now.mono;
        let may_retry = self.may_retry(turn.now.mono);
        let Some(attempt) = &mut self.dead_letters else { return };
        let reason = attempt.letters.first().and_then(|&DeadLetter { offset: first, .. }| {
            if result.error == ErrorCode::None && first >= result.hw {
                return Some("the records are above the high watermark");
            }
            let leader = turn.partitions.table.leader(turn.node, self.origin.key);
            let is_remote = leader.is_ok_and(|(it, _)| it.is_served_remotely(first.max(it.log.log_start())));
            let is_missing = result.plan.is_none() && result.remote_records().is_none();
            (is_remote && is_missing && (result.error == ErrorCode::None || result.error.retriable()))
                .then_some("the records cannot be read from remote storage")
        });
        let deadline = attempt.source_deadline.unwrap_or(now.after_ms(SOURCE_TIMEOUT_MS));
        attempt.source_deadline = reason.and(Some(deadline));
        if let Some(reason) = reason.filter(|_| may_retry && now < deadline) {
            return self.on_obstacle(turn, Obstacle::Transient(reason));
        }
        self.build_dead_letters(turn, Some(result));
    }

    /// Has the partition measure the hole, so that only the letters of its records lack keys and values.
    pub fn on_dead_letter_source_corrupt(&mut self, turn: &mut Turn<'_>, range: &ReadRange, from: Offset) {
        let Some(attempt) = &mut self.dead_letters else { return };
        attempt.corruption = Corruption::Measuring;
        let params = self.origin.params(from);
        let segment = range.segment;
        let position = range.position as u32;
        let request = PartitionRequest::FetchAfterCorruption { params, segment, position };
        if let Some(ShardResponse::Fetch(result)) = self.origin.ask(turn, Purpose::DeadLetters, request) {
            self.on_dead_letter_plan(turn, result);
        }
    }

    /// Has a job build the batch, with the keys and values that it finds in `source`.
    fn build_dead_letters(&mut self, turn: &mut Turn<'_>, source: Option<FetchResult>) {
        let Some(attempt @ DeadLetters { letters, topic: Some(topic), .. }) = self.dead_letters.as_deref()
        else {
            return;
        };
        let may_report = attempt.corruption == Corruption::Unreported;
        let log_start =
            turn.partitions.table.leader(turn.node, self.origin.key).map(|(it, _)| it.log.log_start());
        let from = letters.first().map_or(Offset::ZERO, |it| it.offset).max(log_start.unwrap_or_default());
        let token = self.origin.token;
        let key = self.origin.key;
        let writer = LetterWriter {
            builder: BatchBuilder::new(Offset::ZERO),
            letters: letters.clone(),
            done_count: 0,
            markers: Vec::new(),
            copies_records: self.settings.copies_records,
            is_full: false,
            group: Arc::clone(&self.group),
            topic: turn.node.topic(key.topic).map_or_default(|it| Arc::clone(&it.name)),
            partition: key.partition.to_string(),
            rules: ValidateRules { now: turn.now.wall, ..topic.rules },
        };
        let remote = source.as_ref().and_then(FetchResult::remote_records).cloned();
        let source = source.and_then(|result| result.plan);
        let queue = if source.is_some() { JobQueue::BackgroundFile(None) } else { JobQueue::Compute };
        let dir = turn.partitions.table.dir_of_log(key).filter(|_| source.is_some());
        turn.effects.dir_job(queue, dir, move |disk| {
            let valid = source.as_ref().and_then(|range| valid_batches(disk, range, from).ok());
            let result = match (source, valid) {
                // As the first batch of a later read, one with a lowered base offset could pass.
                (Some(range), Some(valid))
                    if may_report && (valid.ends_at_corruption || valid.bytes.is_empty()) =>
                {
                    let last = MixedBatches::new(&valid.bytes).map_while(Result::ok).last();
                    let next = last.map_or(from, |batch| batch.last_offset().plus(1));
                    let position = range.position + valid.bytes.len() as u64;
                    ShareJobResult::DeadLetterSourceCorrupt(ReadRange { position, ..range }, next)
                }
                (_, Some(valid)) => ShareJobResult::DeadLetters(writer.finish(&valid.bytes)),
                (_, None) => ShareJobResult::DeadLetters(
                    writer.finish(valid_prefix(&remote.unwrap_or_default(), from)),
                ),
            };
            JobResult::Share(token, Box::new(result))
        });
    }

    /// Sends the batch. Returns the token of the request if it goes to another broker.
    pub fn produce_dead_letters(&mut self, turn: &mut Turn<'_>, batch: LetterBatch) -> Option<Token> {
        let attempt = self.dead_letters.as_mut()?;
        attempt.letters.retain(|letter| letter.offset < batch.end);
        let is_marker = |letter: &mut DeadLetter| batch.markers.binary_search(&letter.offset).is_ok();
        self.window.archive(&Vec::from_iter(attempt.letters.extract_if(.., is_marker)));
        if attempt.letters.is_empty() {
            self.dead_letters = None;
            return None;
        }
        let topic = attempt.topic.as_ref()?;
        let partition = PartitionIndex(self.origin.key.partition.0 % topic.partitions.max(1));
        let key = PartitionKey { topic: topic.id, partition };
        turn.node.metrics.share.dead_letter_produces += 1;
        batch.records.and_then(|records| self.produce(turn, key, records)).unwrap_or_else(|error| {
            self.on_dead_letters_written(turn, error);
            None
        })
    }

    pub fn on_dead_letters_written(&mut self, turn: &mut Turn<'_>, error: ErrorCode) {
        if error != ErrorCode::None {
            turn.node.metrics.share.dead_letter_failed_produces += 1;
            let is_transient = error.retriable() && error != ErrorCode::CorruptMessage;
            let obstacle = if is_transient { Obstacle::Transient } else { Obstacle::Permanent };
            return self.on_obstacle(turn, obstacle(error.name()));
        }
        if let Some(attempt) = self.dead_letters.take() {
            self.dead_letter_outage = None;
            turn.node.metrics.share.dead_letters += attempt.letters.len() as u64;
            self.window.archive(&attempt.letters);
        }
    }

    fn produce(
        &self,
        turn: &mut Turn<'_>,
        key: PartitionKey,
        records: BytesMut,
    ) -> Result<Option<Token>, ErrorCode> {
        let leader = turn.node.image.partition(key.topic, key.partition).map(|it| it.leader);
        let leader =
            leader.filter(|leader| *leader != BrokerId::NONE).ok_or(ErrorCode::LeaderNotAvailable)?;
        let timeout_ms = PRODUCE_TIMEOUT_MS;
        if leader == turn.node.identity.id {
            let info = BatchInfo::parse(&records).ok_or(ErrorCode::CorruptMessage)?;
            let acks = Acks::All { timeout_ms };
            let request = PartitionRequest::Produce { records, info, acks, timeout_ms, transaction: None };
            let requester = Purpose::DeadLetters.requester(turn.node, self.origin.token);
            turn.node.send(turn.node.identity.owner(key), Mesh::PartitionRequest { requester, key, request });
            return Ok(None);
        }
        let partition_data =
            vec![PartitionProduceData { index: key.partition.0, records: Some(records[..].into()) }];
        let topic_data = vec![TopicProduceData { topic_id: key.topic, partition_data, ..Default::default() }];
        let request = ProduceRequest { transactional_id: None, acks: -1, timeout_ms, topic_data };
        let token = peers::send(turn.node, Issuer::Share, Peer::Broker(leader), &request, None, turn.effects);
        token.map(Some).map_err(|_| ErrorCode::MessageTooLarge)
    }

    /// The group's dead-letter topic. If it is missing and may be created, this sends CreateTopics to the
    /// controller.
    fn dead_letter_topic(&self, turn: &mut Turn<'_>) -> Result<Arc<TopicEntry>, Obstacle> {
        let name = self.settings.dead_letter_topic.as_str();
        let broker = BrokerConfig::read(&turn.node.layers).values;
        if !self.settings.limits.has_dead_letters {
            return Err(Obstacle::Permanent("the group has no dead-letter topic"));
        }
        if name.starts_with("__") || !name.starts_with(&broker.errors_deadletterqueue_topic_name_prefix) {
            return Err(Obstacle::Permanent("its name lacks errors.deadletterqueue.topic.name.prefix"));
        }
        if let Some(id) = turn.node.topic_named(name).map(|topic| topic.id) {
            let (partitions, cx) = &mut turn.partitions_cx();
            partitions.refresh_config(cx, id);
        }
        match turn.node.topic_named(name) {
            Some(topic) if topic.cached_config().errors_deadletterqueue_group_enable => {
                return Ok(Arc::clone(topic));
            }
            Some(_) => {
                return Err(Obstacle::Permanent("errors.deadletterqueue.group.enable is not set on it"));
            }
            None if broker.errors_deadletterqueue_auto_create_topics_enable
                && metadata::topics::name_error(name).is_none() => {}
            None => return Err(Obstacle::Permanent("it does not exist")),
        }
        let enable = CreatableTopicConfig {
            name: "errors.deadletterqueue.group.enable".into(),
            value: Some("true".into()),
        };
        let topic = CreatableTopic {
            name: name.into(),
            num_partitions: -1,
            replication_factor: -1,
            assignments: Vec::new(),
            configs: vec![enable],
        };
        let request =
            CreateTopicsRequest { topics: vec![topic], timeout_ms: PRODUCE_TIMEOUT_MS, validate_only: false };
        // The CreateTopics response is ignored: on success, the topic appears in the metadata.
        match peers::send(turn.node, Issuer::Untracked, Peer::Controller, &request, None, turn.effects) {
            Ok(_) => Err(Obstacle::Transient("it could not be created")),
            Err(_) => Err(Obstacle::Permanent("it could not be created")),
        }
    }

    fn may_retry(&self, now: Mono) -> bool {
        let is_long = self.outage(now).first_at.after_ms(STALL_MS_MAX) <= now;
        !(is_long && self.window.is_backlog_full())
    }

    /// The outage that a failure at this time belongs to.
    fn outage(&self, now: Mono) -> Outage {
        let current = self.dead_letter_outage.filter(|it| now < it.last_at.after_ms(LONG_OUTAGE_MS));
        Outage { first_at: current.map_or(now, |it| it.first_at), last_at: now }
    }

    fn on_obstacle(&mut self, turn: &mut Turn<'_>, obstacle: Obstacle) {
        let now = turn.now.mono;
        let Some(mut attempt) = self.dead_letters.take() else { return };
        self.dead_letter_outage = Some(self.outage(now));
        match obstacle {
            Obstacle::Transient(_) if self.may_retry(now) => {
                let is_long = self.outage(now).first_at.after_ms(LONG_OUTAGE_MS) <= now;
                let backoff_ms = if is_long { LONG_OUTAGE_BACKOFF_MS } else { RETRY_BACKOFF_MS };
                attempt.topic = None;
                attempt.retry_at = now.after_ms(backoff_ms);
                self.wake_at(turn, attempt.retry_at);
                self.dead_letters = Some(attempt);
            }
            Obstacle::Transient(reason) | Obstacle::Permanent(reason) => {
                turn.node.metrics.share.dead_letters_dropped += attempt.letters.len() as u64;
                let fields = [
                    ("topic", self.settings.dead_letter_topic.clone()),
                    ("offset", attempt.letters.first().map_or_default(|it| it.offset.to_string())),
                    ("count", attempt.letters.len().to_string()),
                    ("reason", reason.to_owned()),
                ];
                self.log(
                    turn,
                    Level::Error,
                    "cannot write to the dead-letter topic; archiving the records",
                    &fields,
                );
                self.window.archive(&attempt.letters);
            }
        }
    }
}

/// The batches before the first with a wrong CRC or base offset. The remote read has checked the first
/// batch against its segment.
fn valid_prefix(bytes: &[u8], from: Offset) -> &[u8] {
    let mut checker = Checker::new(0, from, Offset(i64::MAX)).in_segment(Offset::ZERO);
    let end = checker.take(bytes).map_or_else(|corrupt| corrupt.position, |()| checker.position());
    &bytes[..end as usize]
}

/// The outcome of a Produce to another broker.
pub fn error_of(result: &Result<Bytes, PeerError>) -> ErrorCode {
    let response = result.as_deref().ok().and_then(|body| peers::read::<ProduceRequest<'_>>(body).ok());
    let code = response.and_then(|it| Some(it.responses.first()?.partition_responses.first()?.error_code));
    code.and_then(|code| ErrorCode::try_from(code).ok()).unwrap_or(ErrorCode::NetworkException)
}

/// Builds one batch of as many letters as fit.
struct LetterWriter {
    builder: BatchBuilder,
    letters: Vec<DeadLetter>,
    /// The letters that are written, or skipped as markers.
    done_count: usize,
    markers: Vec<Offset>,
    copies_records: bool,
    is_full: bool,
    group: Arc<str>,
    topic: Arc<str>,
    partition: String,
    rules: ValidateRules,
}

impl LetterWriter {
    /// `source` has validated batches, from that of the first letter on. Letters beyond it are left for the
    /// next batch, unless it is empty.
    fn finish(mut self, source: &[u8]) -> LetterBatch {
        let mut scratch = Scratch::default();
        let mut read_end = None;
        for batch in MixedBatches::new(source).map_while(Result::ok) {
            read_end = Some(batch.last_offset().plus(1));
            if self.next().is_some_and(|letter| letter.offset <= batch.last_offset()) {
                self.on_batch(&batch, &mut scratch);
            }
        }
        self.write_bare_below(read_end.unwrap_or(Offset(i64::MAX)));
        let end = self.letters.get(self.done_count).map_or(Offset(i64::MAX), |letter| letter.offset);
        let records = if self.builder.is_empty() {
            Ok(BytesMut::new())
        } else {
            records::rewrite(&self.builder.finish(), &self.rules, &mut scratch)
                .map(|(bytes, _)| BytesMut::from(&bytes[..]))
                .map_err(|reject| crate::error::of_reject(&reject).0)
        };
        LetterBatch { end, markers: self.markers, records }
    }

    fn on_batch(&mut self, batch: &MixedBatch<'_>, scratch: &mut Scratch) {
        let mut unpacked = Vec::new();
        match batch {
            MixedBatch::V2(batch) if batch.is_control() => {
                self.write_bare_below(batch.base_offset());
                while let Some(letter) = self.next().filter(|letter| letter.offset <= batch.last_offset()) {
                    self.markers.push(letter.offset);
                    self.done_count += 1;
                }
            }
            _ if !self.copies_records => {}
            MixedBatch::V2(batch) => {
                if let (None, Ok(codec)) = (batch.records(), batch.codec()) {
                    // The records before an error are still copied.
                    let _ = decompress(
                        codec,
                        batch.magic(),
                        batch.payload(),
                        DECOMPRESSED_BYTES_MAX,
                        scratch,
                        &mut unpacked,
                    );
                }
                let records =
                    batch.records().unwrap_or_else(|| Records::new(&unpacked, batch.record_count()));
                for record in records.map_while(Result::ok) {
                    self.on_record(
                        batch.base_offset().plus(record.offset_delta.into()),
                        record.key,
                        record.value,
                        Some(record.headers()),
                    );
                }
            }
            MixedBatch::Old(message) => {
                for record in
                    message.records(DECOMPRESSED_BYTES_MAX, scratch, &mut unpacked).into_iter().flatten()
                {
                    self.on_record(record.offset, record.key, record.value, None);
                }
            }
        }
    }

    fn on_record(
        &mut self,
        offset: Offset,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        headers: Option<Headers<'_>>,
    ) {
        self.write_bare_below(offset);
        if let Some(letter) = self.next().filter(|letter| letter.offset == offset) {
            self.write(letter, key, value, headers);
        }
    }

    /// Writes letters without a copy: their records are not wanted, or are gone.
    fn write_bare_below(&mut self, end: Offset) {
        while let Some(letter) = self.next().filter(|letter| letter.offset < end) {
            self.write(letter, None, None, None);
        }
    }

    fn next(&self) -> Option<DeadLetter> {
        self.letters.get(self.done_count).copied().filter(|_| !self.is_full)
    }

    fn write(
        &mut self,
        letter: DeadLetter,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        copied: Option<Headers<'_>>,
    ) {
        // A compacted topic rejects a whole batch for one record without a key.
        let own_key = self
            .rules
            .compacted
            .then(|| format!("{}:{}:{}:{}", self.group, self.topic, self.partition, letter.offset));
        let own_key = own_key.as_deref().map(str::as_bytes);
        let content_size: usize = [key.or(own_key), value].into_iter().flatten().map(<[u8]>::len).sum();
        let header_size =
            |it: Header<'_>| it.key.len() + it.value.map_or(0, <[u8]>::len) + HEADER_OVERHEAD_BYTES;
        let headers_size: usize = copied.into_iter().flatten().map(header_size).sum();
        let size = content_size + headers_size + self.group.len() + self.topic.len() + LETTER_OVERHEAD_BYTES;
        let fits = self.builder.size() + size <= self.rules.batch_size_max.min(1 << 30);
        if !fits && !self.builder.is_empty() {
            self.is_full = true;
            return;
        }
        // A record that is too large for the topic still gets a letter that points to it.
        let (key, value, copied) = if fits { (key, value, copied) } else { (None, None, None) };
        // Compaction would remove a letter without a value as a tombstone.
        let value = value.or((key.is_none() && own_key.is_some()).then_some(&[][..]));
        let key = key.or(own_key);
        let offset = letter.offset.to_string();
        let count = letter.delivery_count.to_string();
        let message = match letter.is_rejected {
            true => "Offset rejected by client.",
            false => "Offset delivery count exceeded the threshold.",
        };
        let headers: [(&str, &str); 6] = [
            ("__dlq.errors.topic", &self.topic),
            ("__dlq.errors.partition", &self.partition),
            ("__dlq.errors.offset", &offset),
            ("__dlq.errors.group", &self.group),
            ("__dlq.errors.delivery.count", &count),
            ("__dlq.errors.message", message),
        ];
        let headers =
            headers.map(|(key, value)| Header { key: key.as_bytes(), value: Some(value.as_bytes()) });
        // These replace the record's own headers of the same names, as in Kafka (KAFKA-21197).
        let kept = copied.into_iter().flatten().filter(|it| headers.iter().all(|own| own.key != it.key));
        let headers = Vec::from_iter(kept.chain(headers));
        self.builder.append(self.rules.now, key, value, headers);
        self.done_count += 1;
    }
}
