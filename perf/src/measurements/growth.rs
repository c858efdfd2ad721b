//! How the cost of a load grows with its size: partitions in a transaction, producers with open offsets in a
//! group, aborted transactions in a segment, members of a classic group.
//!
//! Each load runs at two sizes, a factor of ten apart, each on a new node. Linear work costs ten times as
//! much, quadratic work up to a hundred times. The node's CPU time and its bytes are counted, never the time
//! on the clock. The two nodes take turns round by round, so that a change in the machine's speed affects
//! both.

use std::io;
use std::path::Path;

use client::{Connection, Error};
use protocol::client::end_txn::EndTxnRequest;
use protocol::client::fetch::{FetchPartition, FetchRequest, FetchTopic};
use protocol::client::find_coordinator::FindCoordinatorRequest;
use protocol::client::heartbeat::HeartbeatRequest;
use protocol::client::init_producer_id::InitProducerIdRequest;
use protocol::client::join_group::{JoinGroupRequest, JoinGroupRequestProtocol};
use protocol::client::leave_group::LeaveGroupRequest;
use protocol::client::offset_fetch::OffsetFetchRequest;
use protocol::client::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use protocol::client::sync_group::{SyncGroupRequest, SyncGroupRequestAssignment};
use protocol::client::txn_offset_commit::{
    TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use protocol::records::BatchBuilder;
use protocol::{Offset, ProducerEpoch, ProducerId, Timestamp};

use crate::clock;
use crate::generator::template::Topic;
use crate::measurements::transactions::{check_code, retry};
use crate::rig::Setup;
use crate::rig::machine::CpuUsage;
use crate::rig::report::Bound::AtMost;
use crate::rig::report::{Against, Report};
use crate::rig::servers::{Plan, RunningServer, Server};
use crate::rig::workload::{connect, create_topic, wait_for_end};

const FACTOR: usize = 10;
/// The goal, for CPU time and for bytes.
const RATIO_MAX: f64 = 12.0;

struct Load {
    title: &'static str,
    /// The description of one round, for the report.
    round: &'static str,
    /// The smaller size.
    size: usize,
    /// A load with only a few partitions gets one shard. A partition's shard follows from its random topic
    /// id, so with two shards a request would cross shards on one node and not on the other.
    shards: &'static str,
    start: fn(&Plan, usize) -> io::Result<(RunningServer, Round)>,
}

/// Runs one round. Returns the bytes to count in addition to the growth of the logs.
type Round = Box<dyn FnMut() -> io::Result<usize>>;

const LOADS: [Load; 4] = [
    Load {
        title: "partitions in a transaction",
        round: "one Produce to all partitions, then a commit",
        size: 200,
        shards: "2",
        start: wide_transaction,
    },
    Load {
        title: "producers with open offsets in a group",
        round: "each producer writes the offsets of a shared partition and of one other, then all commit",
        size: 300,
        shards: "1",
        start: open_offsets,
    },
    Load {
        title: "aborted transactions in a segment",
        round: "after a restart, read_committed fetches of 16 KiB read the partition; the bytes are those of the responses",
        size: 1_000,
        shards: "1",
        start: aborted_transactions,
    },
    Load {
        title: "members of a classic group",
        round: "all members join, sync, send one heartbeat and leave",
        size: 100,
        shards: "1",
        start: classic_group,
    },
];

/// Runs all loads at both sizes.
pub fn measure(setup: &Setup, rounds: usize) -> io::Result<Report> {
    let rounds = rounds.max(1);
    let legend = LOADS.map(|load| format!("- {} (shards: {}): {}.", load.title, load.shards, load.round));
    let method = format!(
        "One node for each size; they take turns for {rounds} rounds. The figures are the CPU time of all of the node's threads, \
         and the bytes that it appends to its logs. One round:\n\n{}",
        legend.join("\n")
    );
    let mut report = setup.begin("growth", "Growth at ten times the size", &method)?;
    for load in &LOADS {
        let mut nodes = [start(setup, load, load.size)?, start(setup, load, load.size * FACTOR)?];
        let row = &format!("{} and {} {}", load.size, load.size * FACTOR, load.title);
        let small = ["small_cpu_ms", "small_bytes"];
        let large = ["cpu_ms", "bytes"];
        for _ in 0..rounds {
            for ((node, round), [cpu_name, bytes_name]) in nodes.iter_mut().zip([small, large]) {
                let size = logs_size(&node.data())?;
                let usage = CpuUsage::of(node.pid, "");
                let other_bytes = round()?;
                let cpu_ms = CpuUsage::of(node.pid, "").since(usage).nanos as f64 / 1e6;
                let bytes = (logs_size(&node.data())? - size) as f64 + other_bytes as f64;
                report.add(row, Server::Corelog, &[(cpu_name, cpu_ms), (bytes_name, bytes)]);
            }
        }
        for (large, small) in large.into_iter().zip(small) {
            report.goal(row, large, Against::Own(small), AtMost(RATIO_MAX));
        }
        nodes.into_iter().try_for_each(|(node, _)| node.discard())?;
    }
    Ok(report)
}

/// Starts the node of one load at one size, and runs a first round that does not count.
fn start(setup: &Setup, load: &Load, size: usize) -> io::Result<(RunningServer, Round)> {
    let mut plan = setup.plan(&format!("corelog-{size}"), None)?;
    plan.set([
        ("corelog.shards", load.shards),
        ("offsets.topic.num.partitions", "1"),
        ("transaction.state.log.num.partitions", "1"),
        // All members join one generation.
        ("group.initial.rebalance.delay.ms", "300"),
    ]);
    let (node, mut round) = (load.start)(&plan, size)?;
    round()?;
    Ok((node, round))
}

/// The size of all segments but those of the metadata log, which grows with time.
fn logs_size(data: &Path) -> io::Result<u64> {
    let mut size = 0;
    for partition in data.read_dir()? {
        let path = partition?.path();
        if !path.is_dir() || path.ends_with("__cluster_metadata-0") {
            continue;
        }
        for file in path.read_dir()? {
            let file = file?;
            if file.path().extension().is_some_and(|extension| extension == "log") {
                size += file.metadata()?.len();
            }
        }
    }
    Ok(size)
}

fn wide_transaction(plan: &Plan, size: usize) -> io::Result<(RunningServer, Round)> {
    let node = Server::Corelog.start(plan)?;
    let mut connection = connect(node.at)?;
    let topic = create_topic(&mut connection, "wide", size as i32)?;
    let mut producer = Producer::init(&mut connection, 0)?;
    let round = move || {
        let connection = &mut connection;
        producer.produce(connection, &topic, &[b'v'; 10])?;
        producer.end(connection, true)?;
        // EndTxn returns before all transaction markers are written. InitProducerId succeeds only after that,
        // so the round includes their cost.
        producer = Producer::init(connection, 0)?;
        Ok(0)
    };
    Ok((node, Box::new(round)))
}

fn open_offsets(plan: &Plan, size: usize) -> io::Result<(RunningServer, Round)> {
    let node = Server::Corelog.start(plan)?;
    let mut connection = connect(node.at)?;
    let topic = create_topic(&mut connection, "input", 100)?;
    wait_for_groups(&mut connection)?;
    let producers = (0..size).map(|number| Producer::init(&mut connection, number));
    let mut producers = producers.collect::<io::Result<Vec<_>>>()?;
    let round = move || {
        let connection = &mut connection;
        for (producer, partition) in producers.iter().zip((1..topic.partitions).cycle()) {
            producer.commit_offsets(connection, &topic, [0, partition])?;
        }
        producers.iter_mut().try_for_each(|producer| producer.end(connection, true)).map(|()| 0)
    };
    Ok((node, Box::new(round)))
}

fn aborted_transactions(plan: &Plan, size: usize) -> io::Result<(RunningServer, Round)> {
    let node = Server::Corelog.start(plan)?;
    let connection = &mut connect(node.at)?;
    let topic = create_topic(connection, "aborted", 1)?;
    let mut producer = Producer::init(connection, 0)?;
    for _ in 0..size {
        producer.produce(connection, &topic, &[b'v'; 900])?;
        producer.end(connection, false)?;
    }
    // Each transaction has a record and a marker.
    let end = 2 * size as i64;
    wait_for_end(connection, &topic, end)?;
    node.stop()?;
    let node = Server::Corelog.start(plan)?;
    let mut connection = connect(node.at)?;
    wait_for_end(&mut connection, &topic, end)?;
    let round = move || {
        let connection = &mut connection;
        let mut offset = Offset(0);
        let mut response_bytes = Vec::new();
        while offset.0 < end {
            offset =
                fetch_committed(connection, &topic, offset, &mut response_bytes).map_err(io::Error::other)?;
        }
        Ok(response_bytes.len())
    };
    Ok((node, Box::new(round)))
}

/// Appends the response to `bytes`, and returns the next offset.
fn fetch_committed(
    connection: &mut Connection,
    topic: &Topic,
    offset: Offset,
    bytes: &mut Vec<u8>,
) -> Result<Offset, Error> {
    const VERSION: i16 = 12;
    let partitions =
        vec![FetchPartition { fetch_offset: offset.0, partition_max_bytes: 16 << 10, ..Default::default() }];
    let topics = vec![FetchTopic { topic: topic.name.as_str().into(), partitions, ..Default::default() }];
    let response =
        connection.call(&FetchRequest { isolation_level: 1, topics, ..Default::default() }, VERSION)?;
    response.encode(bytes, VERSION).expect("it was decoded in this version");
    let partition = response.responses.iter().flat_map(|topic| &topic.partitions).next();
    let partition = partition.ok_or(Error::Missing("partition"))?;
    check_code(partition.error_code)?;
    let (_, next) = client::decode_records(partition.records.as_deref().unwrap_or_default(), offset)?;
    if next > offset { Ok(next) } else { Err(Error::Missing("batch")) }
}

fn classic_group(plan: &Plan, size: usize) -> io::Result<(RunningServer, Round)> {
    let node = Server::Corelog.start(plan)?;
    wait_for_groups(&mut connect(node.at)?)?;
    let mut members = (0..size).map(|_| connect(node.at)).collect::<io::Result<Vec<_>>>()?;
    Ok((node, Box::new(move || rebalance(&mut members).map(|()| 0).map_err(io::Error::other))))
}

/// Uses JoinGroup v3, which needs no extra round trip for MEMBER_ID_REQUIRED.
fn rebalance(members: &mut [Connection]) -> Result<(), Error> {
    let join = JoinGroupRequest {
        group_id: GROUP.into(),
        session_timeout_ms: 45_000,
        rebalance_timeout_ms: 60_000,
        protocol_type: "growth".into(),
        protocols: vec![JoinGroupRequestProtocol { name: "range".into(), metadata: vec![0; 20].into() }],
        ..Default::default()
    };
    for member in members.iter_mut() {
        member.send(&join, 3)?;
    }
    let mut syncs = Vec::new();
    for member in members.iter_mut() {
        let joined = member.recv::<JoinGroupRequest<'_>>()?;
        check_code(joined.error_code)?;
        let assignments = joined.members.iter().map(|member| SyncGroupRequestAssignment {
            member_id: member.member_id.to_string().into(),
            assignment: vec![0; 20].into(),
        });
        syncs.push(SyncGroupRequest {
            group_id: GROUP.into(),
            generation_id: joined.generation_id,
            member_id: joined.member_id.to_string().into(),
            assignments: assignments.collect(),
            ..Default::default()
        });
    }
    for (member, sync) in members.iter_mut().zip(&syncs) {
        member.send(sync, 2)?;
    }
    for member in members.iter_mut() {
        check_code(member.recv::<SyncGroupRequest<'_>>()?.error_code)?;
    }
    for (member, SyncGroupRequest { generation_id, member_id, .. }) in members.iter_mut().zip(syncs.clone()) {
        let heartbeat =
            HeartbeatRequest { group_id: GROUP.into(), generation_id, member_id, ..Default::default() };
        check_code(member.call(&heartbeat, 2)?.error_code)?;
    }
    for (member, SyncGroupRequest { member_id, .. }) in members.iter_mut().zip(syncs) {
        let leave = LeaveGroupRequest { group_id: GROUP.into(), member_id, ..Default::default() };
        check_code(member.call(&leave, 2)?.error_code)?;
    }
    Ok(())
}

const GROUP: &str = "growth";

fn find_coordinator(connection: &mut Connection, key_type: i8) -> io::Result<()> {
    let request = FindCoordinatorRequest { key_type, key: GROUP.into(), ..Default::default() };
    retry(|| check_code(connection.call(&request, 3)?.error_code))
}

fn wait_for_groups(connection: &mut Connection) -> io::Result<()> {
    find_coordinator(connection, 0)?;
    let request = OffsetFetchRequest { group_id: GROUP.into(), ..Default::default() };
    retry(|| check_code(connection.call(&request, 7)?.error_code))
}

/// A producer with transactions of version 2 (KIP-890). Each transaction writes at most one batch to a
/// partition.
struct Producer {
    transactional_id: String,
    id: i64,
    epoch: i16,
}

impl Producer {
    fn init(connection: &mut Connection, number: usize) -> io::Result<Self> {
        find_coordinator(connection, 1)?;
        let transactional_id = format!("growth-{number:05}");
        let request = InitProducerIdRequest {
            transactional_id: Some(transactional_id.as_str().into()),
            transaction_timeout_ms: 600_000,
            ..Default::default()
        };
        let (id, epoch) = retry(|| {
            let response = connection.call(&request, 5)?;
            check_code(response.error_code).map(|()| (response.producer_id, response.producer_epoch))
        })?;
        Ok(Self { transactional_id, id, epoch })
    }

    /// Writes one record to every partition, in one request.
    fn produce(&self, connection: &mut Connection, topic: &Topic, value: &[u8]) -> io::Result<()> {
        let batch = BatchBuilder::new(Offset(0)).producer(ProducerId(self.id), ProducerEpoch(self.epoch), 0);
        let mut batch = batch.transactional(true);
        batch.append(Timestamp(clock::wall_ms()), None, Some(value), []);
        let batch = batch.finish();
        let partition = |index| PartitionProduceData { index, records: Some(batch.as_slice().into()) };
        let request = ProduceRequest {
            transactional_id: Some(self.transactional_id.as_str().into()),
            acks: -1,
            timeout_ms: 30_000,
            topic_data: vec![TopicProduceData {
                name: topic.name.as_str().into(),
                partition_data: (0..topic.partitions).map(partition).collect(),
                ..Default::default()
            }],
        };
        retry(|| {
            let response = connection.call(&request, 12)?;
            let mut partitions = response.responses.iter().flat_map(|topic| &topic.partition_responses);
            partitions.try_for_each(|partition| check_code(partition.error_code))
        })
    }

    fn commit_offsets(
        &self,
        connection: &mut Connection,
        topic: &Topic,
        indexes: [i32; 2],
    ) -> io::Result<()> {
        let partition =
            |partition_index| TxnOffsetCommitRequestPartition { partition_index, ..Default::default() };
        let request = TxnOffsetCommitRequest {
            transactional_id: self.transactional_id.as_str().into(),
            group_id: GROUP.into(),
            producer_id: self.id,
            producer_epoch: self.epoch,
            topics: vec![TxnOffsetCommitRequestTopic {
                name: topic.name.as_str().into(),
                partitions: indexes.map(partition).to_vec(),
                ..Default::default()
            }],
            ..Default::default()
        };
        retry(|| {
            let response = connection.call(&request, 5)?;
            let mut partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
            partitions.try_for_each(|partition| check_code(partition.error_code))
        })
    }

    fn end(&mut self, connection: &mut Connection, committed: bool) -> io::Result<()> {
        let request = EndTxnRequest {
            transactional_id: self.transactional_id.as_str().into(),
            producer_id: self.id,
            producer_epoch: self.epoch,
            committed,
        };
        (self.id, self.epoch) = retry(|| {
            let response = connection.call(&request, 5)?;
            check_code(response.error_code).map(|()| (response.producer_id, response.producer_epoch))
        })?;
        Ok(())
    }
}
