//! Client traffic during a shutdown or kill, with a ledger of acknowledged operations: idempotent and
//! transactional produces, offset commits, DeleteRecords, config changes, and topic creation and deletion.
//!
//! One step is in flight at a time. An interrupted step is retried on the next broker, where an open
//! transaction also continues, so no outcome stays in doubt. All names begin with [`PREFIX`].

use super::Client;
use super::seen::Peer;
use super::workload::{self, CODECS, Producer, now};
use client::{Connection, Error, FetchOptions, FetchedRecord, ProduceOptions};
use protocol::client::add_offsets_to_txn::AddOffsetsToTxnRequest;
use protocol::client::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
use protocol::client::end_txn::EndTxnRequest;
use protocol::client::offset_fetch::OffsetFetchRequest;
use protocol::client::txn_offset_commit::{
    TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use protocol::compress::Compression;
use protocol::records::BatchBuilder;
use protocol::{Offset, ProducerEpoch, ProducerId, Rng, Timestamp};
use std::collections::{BTreeMap, BTreeSet};

/// Also the name of the group and the transactional id.
pub const PREFIX: &str = "busy";
pub const COMPACTED: &str = "busy-compacted";
/// The topic that DeleteRecords trims.
const CUT: &str = "busy-cut";
/// The topic that retention trims.
const RETAINED: &str = "busy-retained";
const TOPICS: [&str; 3] = [COMPACTED, CUT, RETAINED];
/// The group whose offsets are committed in transactions.
const TRANSACTIONAL_GROUP: &str = "busy-transactional";
const RETENTION_BYTES: usize = 20_000;
/// The topic config that steps alter. Its values are too large to have an effect.
const CONFIG: &str = "flush.ms";

/// Key and value.
type Record = (Vec<u8>, Option<Vec<u8>>);

#[derive(Clone)]
enum Step {
    Produce { topic: &'static str, batch: Vec<u8>, records: Vec<Record>, is_transactional: bool },
    Commit(i64),
    CommitInTransaction(i64),
    End { commits: bool },
    DeleteRecords(i64),
    Configure(i64),
    Create(String),
    Delete(String),
}

/// The changes that apply when the open transaction commits.
#[derive(Default)]
struct Open {
    records: Vec<(&'static str, i64, Record)>,
    offset: Option<i64>,
}

pub struct Traffic {
    rng: Rng,
    /// The base timestamp. Each step adds 1 ms, so that the number of segment rolls does not depend on the
    /// machine's speed.
    began: Timestamp,
    /// `transaction.version` 2: brokers add partitions themselves, and each transaction has an epoch of its
    /// own.
    is_version_2: bool,
    /// The idempotent and the transactional producer.
    producers: [Producer; 2],
    pending: Option<Step>,
    open: Option<Open>,
    /// Every committed record, by topic and offset.
    records: BTreeMap<&'static str, BTreeMap<i64, Record>>,
    committed: BTreeMap<&'static str, i64>,
    config: Option<i64>,
    topics: BTreeSet<String>,
    /// The lower and upper bound of the log start offset of [`CUT`].
    log_start: (i64, i64),
    /// The number of acknowledged steps.
    pub steps: i64,
    /// Records that compaction had removed at the last check.
    pub compacted: usize,
}

impl Traffic {
    pub fn new(rng: Rng, broker: &mut Client, is_version_2: bool) -> Traffic {
        let retention = RETENTION_BYTES.to_string();
        for topic in TOPICS {
            let mut configs =
                vec![("segment.ms", "15"), ("index.interval.bytes", "500"), ("file.delete.delay.ms", "100")];
            match topic {
                COMPACTED => configs.extend([
                    ("cleanup.policy", "compact"),
                    ("min.cleanable.dirty.ratio", "0.01"),
                    ("delete.retention.ms", "10000"),
                ]),
                RETAINED => configs.push(("retention.bytes", &retention)),
                _ => {}
            }
            broker.0.create_topic(topic, 1, 1, &configs).expect("the topic is created");
        }
        Traffic {
            rng,
            began: now(),
            is_version_2,
            producers: [None, Some(PREFIX)].map(|id| workload::producer(broker, id)),
            pending: None,
            open: None,
            records: TOPICS.map(|topic| (topic, BTreeMap::new())).into(),
            committed: BTreeMap::new(),
            config: None,
            topics: BTreeSet::new(),
            log_start: (0, 0),
            steps: 0,
            compacted: 0,
        }
    }

    /// Retries the failed step, or runs a new step.
    pub fn step(&mut self, broker: &mut Client) -> Result<(), Error> {
        let step = self.pending.take().unwrap_or_else(|| self.choose());
        self.take(&mut broker.0, step.clone()).inspect_err(|_| self.pending = Some(step))?;
        self.steps += 1;
        Ok(())
    }

    /// Retries the step until a running broker acknowledges it.
    pub fn step_with_retries(&mut self, broker: &mut Client) {
        let code = workload::with_retries(|| match self.step(broker) {
            Ok(()) => 0,
            // NOT_LEADER_OR_FOLLOWER: after a start, a partition rejects the producer of an open transaction
            // until the coordinator has loaded and confirmed that transaction. Every client retries this.
            Err(error) if error.code() == Some(6) => 14,
            Err(error) => error.code().unwrap_or_else(|| panic!("{error}")),
        });
        assert_eq!(code, 0, "step {} ({:?})", self.steps, self.pending.as_ref().map(std::mem::discriminant));
    }

    /// Records that the stopped broker has persisted every acknowledged DeleteRecords.
    pub fn log_start_is_durable(&mut self) {
        self.log_start.0 = self.log_start.1;
    }

    fn choose(&mut self) -> Step {
        match self.rng.below(40) {
            0 => match self.topics.first() {
                Some(name) if self.topics.len() > 1 => Step::Delete(name.clone()),
                _ => Step::Create(format!("{PREFIX}-passing{}", self.steps)),
            },
            1 => Step::Configure(1_000_000_000 + self.steps),
            2 => Step::DeleteRecords(self.records[CUT].keys().nth_back(100).copied().unwrap_or(0)),
            3..=5 => Step::Commit(self.steps),
            6..=7 => Step::CommitInTransaction(self.steps),
            8..=12 if self.open.is_some() => Step::End { commits: !self.rng.one_in(3) },
            _ => self.batch(),
        }
    }

    fn batch(&mut self) -> Step {
        let rng = &mut self.rng;
        let topic = TOPICS[rng.below(3) as usize];
        let is_transactional = topic != RETAINED && rng.one_in(2);
        let producer = &mut self.producers[usize::from(is_transactional)];
        let next = producer.next.entry((topic, 0)).or_default();
        let mut batch = BatchBuilder::new(Offset(0))
            .compression(Compression::new(CODECS[rng.below(5) as usize]))
            .producer(producer.id, producer.epoch, *next)
            .transactional(is_transactional);
        let mut records = Vec::new();
        for _ in 0..=rng.below(6) {
            let mut value = vec![0; rng.below(1500) as usize];
            rng.fill(&mut value);
            let key = rng.below(60).to_string().into_bytes();
            let value = (!rng.one_in(8)).then_some(value);
            batch.append(Timestamp(self.began.0 + self.steps), Some(&key[..]), value.as_deref(), []);
            records.push((key, value));
            *next += 1;
        }
        Step::Produce { topic, batch: batch.finish(), records, is_transactional }
    }

    /// Sends the step's requests and records the acknowledged result.
    fn take(&mut self, to: &mut Connection, step: Step) -> Result<(), Error> {
        let producer_id = self.producers[1].id.0;
        let producer_epoch = self.producers[1].epoch.0;
        // The version of both TxnOffsetCommit and EndTxn.
        let version = if self.is_version_2 { 5 } else { 3 };
        let transactional_id = PREFIX.into();
        match step {
            Step::Produce { topic, batch, records, is_transactional } => {
                if is_transactional && !self.is_version_2 {
                    let response =
                        to.call(&workload::add_partition(PREFIX, &self.producers[1], (topic, 0)), 3)?;
                    check_code(
                        response.results_by_topic_v3_and_below[0].results_by_partition[0]
                            .partition_error_code,
                    )?;
                }
                let options = ProduceOptions {
                    transactional_id: is_transactional.then_some(PREFIX),
                    version_max: if self.is_version_2 { 12 } else { 9 },
                    ..ProduceOptions::default()
                };
                let base = to.produce(topic, 0, &batch, &options)?.base_offset.0;
                for (offset, record) in (base..).zip(records) {
                    match is_transactional {
                        true => self.open.get_or_insert_default().records.push((topic, offset, record)),
                        false => self.record_acknowledged(topic, offset, record),
                    }
                }
            }
            Step::Commit(offset) => {
                check_code(
                    to.call(&workload::commit(PREFIX, (CUT, 0), offset), 8)?.topics[0].partitions[0]
                        .error_code,
                )?;
                self.committed.insert(PREFIX, offset);
            }
            Step::CommitInTransaction(committed_offset) => {
                if !self.is_version_2 {
                    let group_id = TRANSACTIONAL_GROUP.into();
                    let request =
                        AddOffsetsToTxnRequest { transactional_id, producer_id, producer_epoch, group_id };
                    check_code(to.call(&request, 3)?.error_code)?;
                }
                let partitions =
                    vec![TxnOffsetCommitRequestPartition { committed_offset, ..Default::default() }];
                let request = TxnOffsetCommitRequest {
                    transactional_id: PREFIX.into(),
                    group_id: TRANSACTIONAL_GROUP.into(),
                    producer_id,
                    producer_epoch,
                    topics: vec![TxnOffsetCommitRequestTopic {
                        name: CUT.into(),
                        partitions,
                        ..Default::default()
                    }],
                    ..TxnOffsetCommitRequest::default()
                };
                check_code(to.call(&request, version)?.topics[0].partitions[0].error_code)?;
                self.open.get_or_insert_default().offset = Some(committed_offset);
            }
            Step::End { commits } => {
                let request =
                    EndTxnRequest { transactional_id, producer_id, producer_epoch, committed: commits };
                let response = to.call(&request, version)?;
                check_code(response.error_code)?;
                if self.is_version_2 {
                    let id = ProducerId(response.producer_id);
                    let epoch = ProducerEpoch(response.producer_epoch);
                    self.producers[1] = Producer { id, epoch, next: BTreeMap::new() };
                }
                let open = self.open.take().filter(|_| commits).unwrap_or_default();
                self.committed.extend(open.offset.map(|offset| (TRANSACTIONAL_GROUP, offset)));
                for (topic, offset, record) in open.records {
                    self.record_acknowledged(topic, offset, record);
                }
            }
            Step::DeleteRecords(offset) => {
                check_code(
                    to.call(&workload::delete_records((CUT, 0), offset), 2)?.topics[0].partitions[0]
                        .error_code,
                )?;
                self.log_start.1 = self.log_start.1.max(offset);
            }
            Step::Configure(value) => {
                check_code(to.call(&workload::configure(2, CUT, CONFIG, value), 1)?.responses[0].error_code)?;
                self.config = Some(value);
            }
            Step::Create(name) => {
                const TOPIC_ALREADY_EXISTS: i16 = 36;
                or_done_before(to.create_topic(&name, 1, 1, &[]).map(drop), TOPIC_ALREADY_EXISTS)?;
                self.topics.insert(name);
            }
            Step::Delete(name) => {
                const UNKNOWN_TOPIC_OR_PARTITION: i16 = 3;
                or_done_before(to.delete_topic(&name), UNKNOWN_TOPIC_OR_PARTITION)?;
                self.topics.remove(&name);
            }
        }
        Ok(())
    }

    fn record_acknowledged(&mut self, topic: &'static str, offset: i64, record: Record) {
        let before = self.records.entry(topic).or_default().insert(offset, record);
        assert!(before.is_none(), "offset {offset} of {topic} was given twice");
    }

    /// Completes the pending step and open transaction, then compares the broker with the ledger.
    pub fn check(&mut self, broker: &mut Client) {
        if self.pending.is_some() {
            self.step_with_retries(broker);
        }
        if self.open.is_some() {
            self.pending = Some(Step::End { commits: self.rng.one_in(2) });
            self.step_with_retries(broker);
        }
        broker.wait_for_markers();
        for topic in TOPICS {
            self.check_records(broker, topic);
        }
        for group in [PREFIX, TRANSACTIONAL_GROUP] {
            let request = OffsetFetchRequest { group_id: group.into(), topics: None, ..Default::default() };
            let response = broker.round_trip(7, &request);
            let seen = response.topics.first().map(|topic| topic.partitions[0].committed_offset);
            assert_eq!(seen, self.committed.get(group).copied(), "the offset of group {group}");
        }
        // Kafka's broker applies a change a moment after its controller has acknowledged it.
        it::cluster::wait_until("the topics and the config are as acknowledged", || {
            let configuration_keys = Some(vec![CONFIG.into()]);
            let resources = vec![DescribeConfigsResource {
                resource_type: 2,
                resource_name: CUT.into(),
                configuration_keys,
            }];
            let response = broker.round_trip(4, &DescribeConfigsRequest { resources, ..Default::default() });
            let topics = broker.partitions().into_iter().map(|(topic, _)| topic);
            response.results[0].configs[0].value.as_deref()
                == Some(&self.config.unwrap_or(i64::MAX).to_string())
                && topics.filter(|topic| topic.contains("-passing")).collect::<BTreeSet<_>>() == self.topics
        });
    }

    fn check_records(&mut self, broker: &mut Client, topic: &str) {
        let (start, read) = read(broker, topic);
        let ledger = &self.records[topic];
        for record in &read {
            let is_booked = ledger.get(&record.offset.0).is_some_and(|(key, value)| {
                record.key.as_deref() == Some(&key[..]) && record.value.as_deref() == value.as_deref()
            });
            assert!(
                is_booked,
                "{topic} has at {} what was not acknowledged there, or aborted",
                record.offset
            );
        }
        assert!(read.is_sorted_by(|a, b| a.offset < b.offset), "{topic} repeats itself");
        let offsets = read.iter().map(|record| record.offset.0);
        if topic == COMPACTED {
            let newest = |offsets: Vec<i64>| -> BTreeSet<i64> {
                let by_key: BTreeMap<_, _> =
                    offsets.into_iter().map(|offset| (&ledger[&offset].0, offset)).collect();
                by_key.into_values().filter(|offset| ledger[offset].1.is_some()).collect()
            };
            assert_eq!(
                newest(offsets.collect()),
                newest(ledger.keys().copied().collect()),
                "newest of each key"
            );
            self.compacted = ledger.len() - read.len();
            return;
        }
        assert!(
            offsets.eq(ledger.range(start..).map(|(offset, _)| *offset)),
            "{topic} lacks records from {start} on"
        );
        if topic == CUT {
            let (least, most) = self.log_start;
            assert!(
                (least..=most).contains(&start),
                "{topic} starts at {start}, not within {least}..={most}"
            );
            self.log_start = (least, start);
        } else {
            // Values are incompressible, and a record's overhead is below 150 bytes even in a batch of its
            // own.
            let kept: usize = read.iter().map(|record| 150 + record.value.as_ref().map_or(0, Vec::len)).sum();
            assert!(start == 0 || kept >= RETENTION_BYTES, "retention has left only {kept} bytes");
        }
    }
}

fn check_code(code: i16) -> Result<(), Error> {
    if code == 0 { Ok(()) } else { Err(Error::Kafka { code, message: None }) }
}

fn or_done_before(result: Result<(), Error>, code: i16) -> Result<(), Error> {
    result.or_else(|error| if error.code() == Some(code) { Ok(()) } else { Err(error) })
}

/// Returns the log start offset and all committed records.
fn read(broker: &mut Client, topic: &str) -> (i64, Vec<FetchedRecord>) {
    const OFFSET_OUT_OF_RANGE: i16 = 1;
    let start = broker.offset(topic, 0, -2).expect("the broker is the leader");
    let options = FetchOptions { max_wait_ms: 0, read_committed: true, ..FetchOptions::default() };
    let mut records = Vec::new();
    let mut at = Offset(start);
    loop {
        match broker.0.fetch(topic, 0, at, &options) {
            Ok(fetched) if fetched.next_offset == at => return (start, records),
            Ok(fetched) => {
                at = fetched.next_offset;
                records.extend(fetched.records);
            }
            // Retention has deleted the fetch offset meanwhile.
            Err(error)
                if error.code() == Some(OFFSET_OUT_OF_RANGE) && broker.offset(topic, 0, -2) > Some(at.0) =>
            {
                return read(broker, topic);
            }
            Err(error) => panic!("{topic} at {at}: {error}"),
        }
    }
}
