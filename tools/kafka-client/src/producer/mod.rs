//! A producer modelled on Kafka's: it batches records and pipelines the batches to the partition leaders.
//!
//! It runs in the caller's thread. Only connecting and metadata refreshes run in the background. Responses
//! are handled when the caller sends or waits, so an idle caller must call `wait`. Each record carries a mark
//! from the caller, which `delivered` returns once the record is acknowledged or has failed.
//!
//! Invariants:
//! - the records of a partition are appended in send order, and exactly once with idempotence;
//! - at most `buffer.memory` bytes are buffered, plus one open batch per partition;
//! - each mark is returned exactly once.

mod config;
mod identity;
mod links;
mod metadata;
mod partition;
mod partitioner;
#[cfg(test)]
mod tests;

pub use config::{ProducerConfig, flag, ms, number};
pub use partitioner::of_key as partition_of_key;

use crate::calendar;
use crate::cluster::Cluster;
use crate::failure::{ErrorKind, Exception};
use ::metadata::config::Props;
use config::Partitioner;
use identity::Transaction;
use links::Link;
use metadata::{Metadata, Topic};
use partition::{Identity, OpenBatch, Partition};
use protocol::records::Header;
use protocol::{ErrorCode, Rng, Timestamp};
use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

#[derive(Clone, Copy, Debug, Default)]
pub struct ProducerRecord<'a> {
    pub topic: &'a str,
    /// `None` lets the partitioner choose.
    pub partition: Option<i32>,
    /// `None` means the current time.
    pub timestamp: Option<i64>,
    pub key: Option<&'a [u8]>,
    pub value: Option<&'a [u8]>,
    pub headers: &'a [Header<'a>],
}

/// The result of a batch, with the marks of its records in order.
#[derive(Debug)]
pub struct BatchResult<M> {
    pub topic: String,
    pub partition: i32,
    /// -1 with acks=0.
    pub base_offset: i64,
    pub marks: Vec<M>,
    pub failure: Option<Exception>,
}

/// `M` is the caller's mark, which is returned with each record's result.
pub struct Producer<M> {
    config: ProducerConfig,
    cluster: Cluster,
    metadata: Metadata,
    topics: Vec<Topic<M>>,
    links: BTreeMap<i32, Link<M>>,
    identity: Option<Identity>,
    transaction: Option<Transaction>,
    /// Bytes of closed batches that are not acknowledged yet.
    buffered: usize,
    /// The number of records in all batches closed so far.
    closed: u64,
    /// When `linger.ms` ends for the oldest open batch.
    due: Option<Instant>,
    /// A batch is past `linger.ms` and still open, because it could not be sent yet.
    has_overdue: bool,
    is_flushing: bool,
    may_create_topics: bool,
    rng: Rng,
    delivered: VecDeque<BatchResult<M>>,
    counts: Counts,
}

/// Totals since the producer was created.
#[derive(Clone, Copy, Debug, Default)]
pub struct Counts {
    pub records: u64,
    pub bytes: u64,
    pub batches: u64,
    pub requests: u64,
    pub retries: u64,
    pub errors: u64,
}

impl<M> Producer<M> {
    /// For a tool that never begins a transaction. Kafka's producer fails there if it has a
    /// `transactional.id`.
    pub fn without_transactions(props: Props) -> Result<Self, Exception> {
        let producer = Self::new(props)?;
        if producer.config.transactional_id.is_some() {
            crate::warning::warn("ignoring \"transactional.id\": this tool does not send in transactions.");
        }
        Ok(producer)
    }

    /// `props` are Kafka's producer configs, including `bootstrap.servers`.
    pub fn new(mut props: Props) -> Result<Self, Exception> {
        crate::client_config::resolve(&mut props)?;
        let config = ProducerConfig::new(&props)?;
        props.insert("client.id".to_owned(), config.client_id.clone());
        let servers = props.get("bootstrap.servers").cloned().unwrap_or_default();
        if servers.trim().is_empty() {
            let why = "No resolvable bootstrap urls given in bootstrap.servers";
            return Err(Exception::new(ErrorKind::Config, why));
        }
        let mut cluster = Cluster::new(&servers, false, props).map_err(|why| why.constructing("producer"))?;
        cluster.set_timeout(config.block_time_max);
        Ok(Self {
            cluster,
            metadata: Metadata::new(),
            topics: Vec::new(),
            links: BTreeMap::new(),
            identity: None,
            transaction: None,
            buffered: 0,
            closed: 0,
            due: None,
            has_overdue: false,
            is_flushing: false,
            may_create_topics: true,
            rng: Rng::new(calendar::now() as u64),
            delivered: VecDeque::new(),
            counts: Counts::default(),
            config,
        })
    }

    #[must_use]
    pub fn config(&self) -> &ProducerConfig {
        &self.config
    }

    #[must_use]
    pub fn counts(&self) -> Counts {
        self.counts
    }

    /// The client whose security settings the producer's connections use.
    pub fn cluster_mut(&mut self) -> &mut Cluster {
        &mut self.cluster
    }

    /// Keeps Metadata requests from auto-creating a topic.
    pub fn forbid_topic_creation(&mut self) {
        self.may_create_topics = false;
    }

    /// Whether `send` takes a record of this size, overhead included, without waiting for `buffer.memory`.
    #[must_use]
    pub fn has_capacity(&self, size: usize) -> bool {
        self.buffered + size <= self.config.buffer_size_max
    }

    /// Appends a record to a batch, and sends the batches that are due. An error concerns only this record:
    /// its mark is dropped, and the current transaction can no longer commit.
    pub fn send(&mut self, record: &ProducerRecord<'_>, mark: M) -> Result<(), Exception> {
        self.check_transaction()?;
        let done = self.put(record, mark);
        done.inspect_err(|exception| self.mark_abortable(exception))
    }

    fn put(&mut self, record: &ProducerRecord<'_>, mark: M) -> Result<(), Exception> {
        let size = record.key.map_or(0, <[u8]>::len) + record.value.map_or(0, <[u8]>::len);
        let size =
            size + record.headers.iter().map(|h| h.key.len() + h.value.map_or(0, <[u8]>::len)).sum::<usize>();
        // An upper bound that includes the record and batch overhead.
        let whole = size + 80 + 10 * record.headers.len();
        if whole > self.config.request_size_max || whole > self.config.buffer_size_max {
            let (key, limit) = if whole > self.config.request_size_max {
                ("max.request.size", self.config.request_size_max)
            } else {
                ("buffer.memory", self.config.buffer_size_max)
            };
            let why = format!(
                "The message is {whole} bytes when serialized which is larger than {limit}, which is the value of the \
                 {key} configuration."
            );
            return Err(Exception::kafka(ErrorCode::MessageTooLarge, why));
        }
        let topic = self.topic(record.topic)?;
        let index = self.choose_partition(topic, record, size)?;
        self.wait_for_memory(whole)?;

        let now = Instant::now();
        let is_transactional = self.transaction.is_some();
        let compression = self.config.compression;
        let partition = &mut self.topics[topic].partitions[index];
        let is_full = partition
            .open
            .as_ref()
            .is_some_and(|one| one.builder.size() + size + 21 > self.config.batch_size);
        if is_full {
            self.buffered += partition.close(&mut self.closed);
        }
        let open = partition.open.get_or_insert_with(|| OpenBatch {
            builder: partition::builder(compression, is_transactional),
            marks: Vec::new(),
            begun: now,
        });
        let timestamp = record.timestamp.unwrap_or_else(calendar::now);
        open.builder.append(Timestamp(timestamp), record.key, record.value, record.headers.iter().copied());
        open.marks.push(mark);
        self.counts.records += 1;
        self.counts.bytes += size as u64;
        if open.marks.len() == 1 {
            let due = now + self.config.linger;
            self.due = Some(self.due.map_or(due, |earlier| earlier.min(due)));
        }
        if is_full || self.due.is_some_and(|due| now >= due) {
            self.turn(Duration::ZERO);
        }
        Ok(())
    }

    /// Takes the result of the next completed batch.
    pub fn delivered(&mut self) -> Option<BatchResult<M>> {
        self.delivered.pop_front()
    }

    /// Whether no batch is open, queued or in flight.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        let idle = |partition: &Partition<M>| {
            partition.open.is_none() && partition.full.is_empty() && partition.in_flight == 0
        };
        self.topics.iter().flat_map(|topic| &topic.partitions).all(idle)
    }

    /// Sends batches and handles responses until `until`, or until a batch completes.
    pub fn wait(&mut self, until: Instant) {
        loop {
            let left = until.saturating_duration_since(Instant::now());
            self.turn(left);
            if left.is_zero() || !self.delivered.is_empty() {
                return;
            }
        }
    }

    /// Sends all batches regardless of `linger.ms`, and waits until each is acknowledged or has failed.
    pub fn flush(&mut self) {
        self.is_flushing = true;
        while !self.is_idle() {
            self.turn(Duration::from_secs(1));
        }
        self.is_flushing = false;
    }

    /// Handles the responses that arrive within `at_most`, then sends the batches that are due.
    fn turn(&mut self, at_most: Duration) {
        self.turn_from(Instant::now(), at_most);
    }

    /// The same `now` decides which batches are due and which timer to wait for. With two clock readings, a
    /// deadline between them would be missed.
    fn turn_from(&mut self, now: Instant, at_most: Duration) {
        let before = self.delivered.len();
        self.advance(now);
        // A batch that has just completed is reported without waiting.
        let until = if at_most.is_zero() || self.delivered.len() > before {
            now
        } else {
            self.next_due(now).map_or(now + at_most, |next| next.min(now + at_most))
        };
        self.poll_responses(now, until);
        self.advance(Instant::now());
    }

    fn advance(&mut self, now: Instant) {
        self.close_due(now);
        self.refresh(now);
        self.expire(now);
        self.send_full(now);
    }

    /// The next timer. Timers in the past are ignored, because their work is done or is blocked by something
    /// else.
    fn next_due(&self, now: Instant) -> Option<Instant> {
        let partitions = self.topics.iter().flat_map(|topic| &topic.partitions);
        let of_partitions = partitions.flat_map(|partition| {
            let oldest = partition.full.front();
            let expiry = oldest.map(|batch| batch.begun + self.config.delivery_timeout);
            [oldest.and(partition.backoff_until), expiry]
        });
        let due = of_partitions.chain([self.due]).flatten().filter(|due| *due > now);
        // A metadata refresh is never blocked, so it counts even when overdue.
        due.chain(self.refresh_due()).min()
    }

    /// As in Kafka's producer, a batch that cannot be sent yet keeps filling past `linger.ms`. Otherwise each
    /// request would hold only `linger.ms` worth of records, and `max.in.flight.requests.per.connection`
    /// would cap the throughput.
    fn close_due(&mut self, now: Instant) {
        const OVERDUE_INTERVAL: Duration = Duration::from_millis(1);
        if !self.is_flushing && !self.has_overdue && self.due.is_none_or(|due| now < due) {
            return;
        }
        let mut next = None::<Instant>;
        self.has_overdue = false;
        for partition in self.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
            let Some(open) = &partition.open else { continue };
            let due = open.begun + self.config.linger;
            let is_busy = |link: &Link<M>| link.in_flight() >= self.config.in_flight_max;
            let is_blocked =
                || !partition.full.is_empty() || self.links.get(&partition.leader).is_some_and(is_busy);
            if self.is_flushing || (due <= now && !is_blocked()) {
                self.buffered += partition.close(&mut self.closed);
                continue;
            }
            self.has_overdue |= due <= now;
            let due = if due <= now { now + OVERDUE_INTERVAL } else { due };
            next = Some(next.map_or(due, |next| next.min(due)));
        }
        self.due = next;
    }

    /// Blocks until `buffer.memory` has `size` bytes free.
    fn wait_for_memory(&mut self, size: usize) -> Result<(), Exception> {
        if self.buffered + size <= self.config.buffer_size_max {
            return Ok(());
        }
        let deadline = Instant::now() + self.config.block_time_max;
        while self.buffered + size > self.config.buffer_size_max {
            if Instant::now() > deadline {
                let why = format!(
                    "Failed to allocate {size} bytes within the configured max blocking time {} ms.",
                    self.config.block_time_max.as_millis()
                );
                return Err(Exception::new(ErrorKind::BufferExhausted, why));
            }
            self.turn(Duration::from_millis(100));
        }
        Ok(())
    }

    fn choose_partition(
        &mut self,
        topic: usize,
        record: &ProducerRecord<'_>,
        size: usize,
    ) -> Result<usize, Exception> {
        let topic = &mut self.topics[topic];
        let count = topic.partitions.len();
        if let Some(wanted) = record.partition {
            return usize::try_from(wanted).ok().filter(|&index| index < count).ok_or_else(|| {
                let name = &topic.name;
                let ms = self.config.block_time_max.as_millis();
                let why = format!(
                    "Partition {wanted} of topic {name} with partition count {count} is not present in metadata after \
                     {ms} ms."
                );
                Exception::kafka(ErrorCode::RequestTimedOut, why)
            });
        }
        match (self.config.partitioner, record.key) {
            (Partitioner::Keyed, Some(key)) => return Ok(partitioner::of_key(key, count)),
            (Partitioner::RoundRobin, _) => {
                topic.placed_count += 1;
                return Ok(partitioner::round_robin(&topic.partitions, topic.placed_count - 1));
            }
            _ => {}
        }
        if topic.sticky_size >= self.config.batch_size.max(1) {
            topic.sticky = partitioner::next_sticky(&topic.partitions, &mut self.rng);
            topic.sticky_size = 0;
        }
        topic.sticky_size += size;
        Ok(topic.sticky)
    }

    fn log(&self, level: &str, text: &str, class: &str) {
        crate::warning::log(level, &format!("[Producer clientId={}] {text}", self.config.client_id), class);
    }
}
