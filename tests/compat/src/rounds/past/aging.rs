//! The seeded past of some topics: writes, transactions, changes of `cleanup.policy`, replicas that are added
//! later, DeleteRecords and moves between log dirs, with kills and unclean elections in between.
//!
//! Invariant: at the end every topic has three in-sync replicas and no open transaction, and is not compacted
//! any further.

use super::nodes::{BROKERS, Nodes, log_dirs};
use crate::rounds::workload::{self, CODECS, now, with_retries};
use client::ProduceOptions;
use it::cluster::{eventually, wait_until};
use protocol::client::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};
use protocol::client::alter_replica_log_dirs::{
    AlterReplicaLogDir, AlterReplicaLogDirTopic, AlterReplicaLogDirsRequest,
};
use protocol::client::end_txn::EndTxnRequest;
use protocol::client::find_coordinator::FindCoordinatorRequest;
use protocol::compress::Compression;
use protocol::records::BatchBuilder;
use protocol::{Offset, Rng, Timestamp};
use std::collections::BTreeMap;
use std::time::Duration;

const PREFIX: &str = "aged-";
const TOPICS_COUNT: usize = 10;
const ROUNDS_COUNT: usize = 12;
const TRANSACTIONAL_ID: &str = "aging";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Step {
    Commit,
    Abort,
    SwitchPolicy,
    /// Adds a replica. A topic that has three loses one first.
    AddReplica,
    DeleteRecords,
    MoveLogDir,
    Kill,
    UncleanElection,
}

/// The steps that a topic draws from in each round.
const TOPIC_STEPS: [Step; 8] = [
    Step::Commit,
    Step::Abort,
    Step::SwitchPolicy,
    Step::SwitchPolicy,
    Step::AddReplica,
    Step::AddReplica,
    Step::DeleteRecords,
    Step::MoveLogDir,
];

struct Topic {
    name: String,
    replicas: Vec<i32>,
    is_compacted: bool,
    /// The replicas that were added since the policy last was `compact`.
    never_compacted: Vec<i32>,
}

pub struct Aging {
    rng: Rng,
    topics: Vec<Topic>,
    /// Rises by 1 ms with each batch, so that segments roll at the same batches on any machine.
    timestamp: Timestamp,
    counts: BTreeMap<Step, u32>,
}

/// Whether a folder in a log dir is a current replica of these topics.
pub fn is_replica(folder: &str) -> bool {
    folder.starts_with(PREFIX) && folder.ends_with("-0")
}

impl Aging {
    pub fn new(rng: Rng, nodes: &Nodes) -> Self {
        let topic = |index: usize| {
            let name = format!("{PREFIX}{index}");
            let is_compacted = !index.is_multiple_of(3);
            let configs = [
                ("cleanup.policy", policy(is_compacted)),
                ("retention.ms", "-1"),
                ("segment.ms", "4"),
                ("index.interval.bytes", "300"),
                // A small index keeps the cleaner from merging all segments into one.
                ("segment.index.bytes", "96"),
                ("min.cleanable.dirty.ratio", "0.01"),
                ("delete.retention.ms", "1000"),
                ("file.delete.delay.ms", "2000"),
            ];
            eventually("the topic is created", || {
                nodes.any().0.create_topic(&name, 1, 1 + index as i16 % 3, &configs).ok()
            });
            let replicas =
                nodes.cluster.wait_for(&name, "it has a leader", |it| it.leader > 0).remove(0).replicas;
            Topic { name, replicas, is_compacted, never_compacted: Vec::new() }
        };
        Self {
            rng,
            topics: (0..TOPICS_COUNT).map(topic).collect(),
            timestamp: now(),
            counts: BTreeMap::new(),
        }
    }

    pub fn topics(&self) -> Vec<String> {
        self.topics.iter().map(|topic| topic.name.clone()).collect()
    }

    /// Returns how often each step was taken.
    pub fn run(&mut self, nodes: &mut Nodes) -> Result<String, String> {
        let third = ROUNDS_COUNT as u64 / 3;
        let mut rounds = [0, 1, 2].map(|index| (index * third + self.rng.below(third)) as usize);
        rounds.rotate_left(self.rng.below(3) as usize);
        let outages =
            BTreeMap::from_iter(rounds.into_iter().zip([Step::Kill, Step::UncleanElection, Step::Kill]));
        for round in 0..ROUNDS_COUNT {
            self.write_all(nodes, -1);
            // The cleaner runs on a timer.
            std::thread::sleep(Duration::from_millis(600));
            for index in 0..TOPICS_COUNT {
                let step = self.one_of(&TOPIC_STEPS);
                self.take(nodes, step, index);
            }
            if let Some(step) = outages.get(&round) {
                self.take(nodes, *step, 0);
            }
        }
        for index in 0..TOPICS_COUNT {
            configure(nodes, &self.topics[index].name, "min.compaction.lag.ms", "86400000");
            while self.topics[index].replicas.len() < BROKERS.len() {
                self.take(nodes, Step::AddReplica, index);
            }
        }
        match TOPIC_STEPS.iter().find(|step| !self.counts.contains_key(step)) {
            Some(step) => Err(format!("this seed shows nothing of {step:?}")),
            None => Ok(format!("{:?}", self.counts)),
        }
    }

    /// Counts the offset gaps in replicas that have no trace of compaction. Without one, the run shows too
    /// little. A transaction marker takes one offset, so only larger gaps count.
    pub fn check_gaps(&self, offsets_of: impl Fn(&str, i32) -> Vec<i64>) -> Result<usize, String> {
        let replicas =
            self.topics.iter().flat_map(|it| it.never_compacted.iter().map(|id| offsets_of(&it.name, *id)));
        let gaps = replicas.map(|offsets| offsets.windows(2).filter(|pair| pair[1] - pair[0] > 2).count());
        Some(gaps.sum()).filter(|count| *count > 0).ok_or_else(|| "this seed leaves no offset gap".to_owned())
    }

    fn one_of<T: Copy>(&mut self, of: &[T]) -> T {
        of[self.rng.below(of.len() as u64) as usize]
    }

    fn take(&mut self, nodes: &mut Nodes, step: Step, index: usize) {
        let name = self.topics[index].name.clone();
        match step {
            Step::Commit | Step::Abort => self.transact(nodes, &name, step == Step::Commit),
            Step::SwitchPolicy => {
                let topic = &mut self.topics[index];
                topic.is_compacted = !topic.is_compacted;
                topic.never_compacted.clear();
                configure(nodes, &name, "cleanup.policy", policy(topic.is_compacted));
            }
            Step::AddReplica => self.add_replica(nodes, index),
            // Kafka rejects it on a compacted topic.
            Step::DeleteRecords if self.topics[index].is_compacted => return,
            Step::DeleteRecords => {
                let (start, end) = eventually("the offsets are listed", || nodes.offsets(&name));
                let offset = start.0 + self.rng.below(1 + (end.0 - start.0) as u64 / 3) as i64;
                wait_until("the records are deleted", || {
                    let Some(mut leader) = nodes.leader(&name) else { return false };
                    let response = leader.0.call(&workload::delete_records((&name, 0), offset), 2);
                    response.is_ok_and(|it| it.topics[0].partitions[0].error_code == 0)
                });
            }
            Step::MoveLogDir => {
                let id = self.one_of(&self.topics[index].replicas.clone());
                move_to_other_log_dir(nodes, id, &name);
            }
            Step::Kill => {
                let id = self.one_of(&BROKERS);
                self.write_all(nodes, 1);
                nodes.cluster[id].kill();
                nodes.start(&[id]);
                self.wait_until_in_sync(nodes);
            }
            Step::UncleanElection => self.elect_uncleanly(nodes),
        }
        *self.counts.entry(step).or_default() += 1;
    }

    /// One broker takes writes alone, is killed, and has to truncate them when it returns.
    fn elect_uncleanly(&mut self, nodes: &mut Nodes) {
        let mut ids = BROKERS;
        ids.rotate_left(self.rng.below(3) as usize);
        let [last, others @ ..] = ids;
        others.into_iter().for_each(|id| nodes.stop(id));
        self.write_all(nodes, 1);
        nodes.cluster[last].kill();
        nodes.start(&others);
        self.write_all(nodes, 1);
        nodes.start(&[last]);
        self.wait_until_in_sync(nodes);
    }

    fn wait_until_in_sync(&self, nodes: &Nodes) {
        self.topics.iter().for_each(|topic| nodes.wait_until_in_sync(&topic.name));
    }

    fn add_replica(&mut self, nodes: &Nodes, index: usize) {
        let position = self.rng.below(3) as usize;
        let topic = &mut self.topics[index];
        if topic.replicas.len() == BROKERS.len() {
            topic.replicas.remove(position);
            reassign(nodes, topic);
        }
        let id = BROKERS.into_iter().find(|id| !topic.replicas.contains(id)).expect("a broker lacks it");
        topic.replicas.push(id);
        reassign(nodes, topic);
        if !topic.is_compacted && !topic.never_compacted.contains(&id) {
            topic.never_compacted.push(id);
        }
    }

    /// Writes to every topic that has a running replica.
    fn write_all(&mut self, nodes: &Nodes, acks: i16) {
        for index in 0..TOPICS_COUNT {
            let Topic { name, replicas, .. } = &self.topics[index];
            if replicas.iter().any(|id| nodes.is_running(*id)) {
                let name = name.clone();
                let count = 4 + self.rng.below(8);
                let batches = (0..count).map(|_| self.fill(BatchBuilder::new(Offset(0))).0).collect();
                produce(nodes, &name, batches, &ProduceOptions { acks, ..Default::default() });
            }
        }
    }

    /// Returns the batch and its number of records. Most keys are overwritten soon, and some never.
    fn fill(&mut self, batch: BatchBuilder) -> (Vec<u8>, i32) {
        let mut batch = batch.compression(Compression::new(self.one_of(&CODECS)));
        self.timestamp.0 += 1;
        let count = 1 + self.rng.below(4) as i32;
        for _ in 0..count {
            let keys_count = if self.rng.one_in(6) { 1_000_000 } else { 8 };
            let key = self.rng.below(keys_count).to_string();
            let mut value = vec![0; self.rng.below(200) as usize];
            self.rng.fill(&mut value);
            let value = (!self.rng.one_in(10)).then_some(&value[..]);
            batch.append(self.timestamp, Some(key.as_bytes()), value, []);
        }
        (batch.finish(), count)
    }

    /// Uses the requests of `transaction.version` 1, which Kafka 3.9 and 4.4 both accept.
    fn transact(&mut self, nodes: &Nodes, topic: &str, committed: bool) {
        let find = FindCoordinatorRequest { key: TRANSACTIONAL_ID.into(), key_type: 1, ..Default::default() };
        let id = eventually("the coordinator is found", || {
            nodes.any().0.call(&find, 3).ok().filter(|it| it.error_code == 0).map(|it| it.node_id)
        });
        let coordinator = &mut nodes.client(id);
        let producer = workload::producer(coordinator, Some(TRANSACTIONAL_ID));
        let add = workload::add_partition(TRANSACTIONAL_ID, &producer, (topic, 0));
        let code = with_retries(|| {
            let response = coordinator.0.call(&add, 3).expect("a response");
            response.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code
        });
        assert_eq!(code, 0, "{topic} is added to the transaction");
        let mut sequence = 0;
        let batches = (0..=self.rng.below(6)).map(|_| {
            let builder = BatchBuilder::new(Offset(0)).producer(producer.id, producer.epoch, sequence);
            let (batch, count) = self.fill(builder.transactional(true));
            sequence += count;
            batch
        });
        let options =
            ProduceOptions { transactional_id: Some(TRANSACTIONAL_ID), version_max: 9, ..Default::default() };
        produce(nodes, topic, batches.collect(), &options);
        let producer_id = producer.id.0;
        let producer_epoch = producer.epoch.0;
        let end = EndTxnRequest {
            transactional_id: TRANSACTIONAL_ID.into(),
            producer_id,
            producer_epoch,
            committed,
        };
        assert_eq!(with_retries(|| coordinator.0.call(&end, 3).expect("a response").error_code), 0);
        coordinator.wait_for_markers();
        // The marker has the broker's time, and later batches must not be older.
        self.timestamp = self.timestamp.max(now());
    }
}

fn policy(is_compacted: bool) -> &'static str {
    if is_compacted { "compact" } else { "delete" }
}

fn produce(nodes: &Nodes, topic: &str, batches: Vec<Vec<u8>>, options: &ProduceOptions<'_>) {
    let mut pending = batches.iter().peekable();
    eventually(&format!("{topic} takes the batches"), || {
        let mut leader = nodes.leader(topic)?;
        while let Some(batch) = pending.peek() {
            leader.0.produce(topic, 0, batch, options).ok()?;
            pending.next();
        }
        Some(())
    });
}

fn configure(nodes: &Nodes, topic: &str, key: &str, value: &str) {
    let mut request = workload::configure(2, topic, key, 0);
    request.resources[0].configs[0].value = Some(value.into());
    assert_eq!(nodes.any().0.call(&request, 1).expect("a response").responses[0].error_code, 0, "{key}");
}

fn reassign(nodes: &Nodes, topic: &Topic) {
    let partitions =
        vec![ReassignablePartition { partition_index: 0, replicas: Some(topic.replicas.clone()) }];
    let topics = vec![ReassignableTopic { name: topic.name.as_str().into(), partitions }];
    let request = AlterPartitionReassignmentsRequest { topics, ..Default::default() };
    assert_eq!(nodes.any().0.call(&request, 0).expect("a response").responses[0].partitions[0].error_code, 0);
    nodes.cluster.wait_for(&topic.name, "the reassignment is complete", |it| {
        it.replicas == topic.replicas && it.isr.len() == it.replicas.len()
    });
}

fn move_to_other_log_dir(nodes: &Nodes, id: i32, topic: &str) {
    let replica = format!("{topic}-0");
    let target = log_dirs(&nodes.cluster[id]).into_iter().find(|dir| !dir.join(&replica).exists());
    let target = target.expect("the replica is in one log dir");
    let topics = vec![AlterReplicaLogDirTopic { name: topic.into(), partitions: vec![0] }];
    let dirs = vec![AlterReplicaLogDir { path: target.display().to_string().into(), topics }];
    let mut broker = nodes.client(id);
    let response =
        broker.0.call(&AlterReplicaLogDirsRequest { dirs, ..Default::default() }, 2).expect("a response");
    assert_eq!(response.results[0].partitions[0].error_code, 0);
    wait_until(&format!("{replica} has moved on broker {id}"), || target.join(&replica).exists());
}
