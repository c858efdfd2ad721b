//! Measures three nodes that each hold a replica of very many partitions: they are created and written to,
//! and one node is killed and restarted. A tenth of the partitions is the reference.
//!
//! Invariant: a result counts only if the restarted node has every acknowledged record.

use std::fs::{self, File};
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use client::Connection;
use kafka_client::signals;
use protocol::client::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use protocol::client::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};

use super::{Cluster, NODES_COUNT};
use crate::clock::{self, SECOND, seconds_since};
use crate::generator::template::{Batch, Topic};
use crate::rig::report::Bound::AtMost;
use crate::rig::report::{Against, Report};
use crate::rig::results::Figures;
use crate::rig::servers::Server;
use crate::rig::{Setup, machine};
use crate::sys;

const TENTH: &str = "three nodes, a tenth";
const ALL: &str = "three nodes";
const TOPIC_PARTITIONS_MAX: usize = 1000;
/// A replica's directory and its small files.
const REPLICA_SIZE: u64 = 24 << 10;
/// A node's descriptors for connections and for the files that it is creating.
const SPARE_FILES_COUNT: usize = 2000;
const TIMEOUT: u64 = 900 * SECOND;
/// Kafka's replica id for reading from any replica.
const DEBUGGING_REPLICA: i32 = -2;
const VICTIM: usize = 1;

/// Adds the rows for `count` partitions and for a tenth of them.
pub fn measure(setup: &Setup, count: usize, report: &mut Report) -> io::Result<()> {
    let needed_size = (NODES_COUNT * count) as u64 * REPLICA_SIZE;
    if sys::available_size(&File::open(&setup.dir)?)? < needed_size {
        let dir = setup.dir.display();
        let mib = needed_size >> 20;
        return Err(io::Error::other(format!("{count} partitions need {mib} MiB in {dir}; see --dir")));
    }
    report.note(format!(
        "*{ALL}*: every node has a replica of every partition, and all share the CPUs and one disk. `create` lasts until every \
         replica is open, `write` until a record for each partition is acknowledged with `acks=all`, `failover` from `kill -9` \
         until the node leads nothing, and `restart` until it is in every ISR. Memory is the highest peak of a node, above that \
         of an empty one."
    ));
    // A log keeps its segment open for a minute or two after a write.
    let files_max = open_files_max();
    let stride = count.div_ceil(files_max.saturating_sub(SPARE_FILES_COUNT).max(1));
    if stride > 1 {
        report.note(format!(
            "**Only one partition in {stride} was written to, because `ulimit -Hn` is {files_max}.** All need {}.",
            count + SPARE_FILES_COUNT
        ));
    }
    for (row, count) in [(TENTH, count.div_ceil(10)), (ALL, count)] {
        let mut cluster = Cluster::start(setup, Server::Corelog, true)?;
        report.add(row, Server::Corelog, &figures(&mut cluster, count, stride)?);
        let dirs: Vec<_> = cluster.plans.iter().map(|plan| plan.dir.clone()).collect();
        drop(cluster);
        dirs.iter().try_for_each(fs::remove_dir_all)?;
    }
    for quantity in ["partition_create_us", "partition_write_us", "partition_restart_us", "partition_bytes"] {
        report.goal(ALL, quantity, Against::Row(TENTH), AtMost(1.5));
    }
    Ok(())
}

/// Writes to every `stride`th partition.
fn figures(cluster: &mut Cluster, count: usize, stride: usize) -> io::Result<Figures> {
    cluster.wait_for_brokers()?;
    let addresses: Vec<SocketAddr> = cluster.plans.iter().map(|plan| plan.address()).collect();
    let peak_kib =
        |cluster: &Cluster| cluster.running().map(|node| machine::peak_kib(node.pid)).fold(0, u64::max);
    let empty_kib = peak_kib(cluster);
    let mut nodes = addresses.iter().map(|at| connect(*at)).collect::<io::Result<Vec<_>>>()?;

    let begin = clock::now();
    let mut topics = Vec::new();
    for first in (0..count).step_by(TOPIC_PARTITIONS_MAX) {
        let name = format!("many-{}", topics.len());
        let partitions = (count - first).min(TOPIC_PARTITIONS_MAX) as i32;
        let id =
            nodes[0].create_topic(&name, partitions, NODES_COUNT as i16, &[]).map_err(io::Error::other)?;
        topics.push(Topic { id, name, partitions });
    }
    for node in &mut nodes {
        for_each(&topics, "all replicas are open", |topic| Ok(log_ends(node, topic)?.is_some()))?;
    }
    let create = seconds_since(begin);

    let begin = clock::now();
    let mut written_count = 0;
    for topic in &topics {
        let mut left: Vec<i32> = (0..topic.partitions).step_by(stride).collect();
        written_count += left.len();
        for_each(std::slice::from_ref(topic), "all records are acknowledged", |topic| {
            write(&mut nodes, topic, &mut left).map(|()| left.is_empty())
        })?;
    }
    let write = seconds_since(begin);

    let is_in_sync = |node: &mut Connection, topic: &Topic| {
        Ok(states(node, topic)?.is_some_and(|all| all.iter().all(|(_, isr_count)| *isr_count == NODES_COUNT)))
    };
    for_each(&topics, "all replicas are in sync", |topic| is_in_sync(&mut nodes[0], topic))?;
    let peak_before_kib = peak_kib(cluster);
    let open_files_count = fs::read_dir(format!("/proc/{}/fd", cluster.node(0)?.pid))?.count();
    let begin = clock::now();
    cluster.kill(VICTIM)?;
    for_each(&topics, "the killed node has left every ISR", |topic| {
        let has_failed_over = |(leader, isr_count): &(i32, usize)| *leader >= 0 && *isr_count < NODES_COUNT;
        Ok(states(&mut nodes[0], topic)?.is_some_and(|all| all.iter().all(has_failed_over)))
    })?;
    let failover = seconds_since(begin);

    let begin = clock::now();
    cluster.start_stopped(|_| Ok(()))?;
    // The old connection may have been idle for too long.
    nodes[0] = connect(addresses[0])?;
    for_each(&topics, "the restarted node is in every ISR", |topic| is_in_sync(&mut nodes[0], topic))?;
    let restart = seconds_since(begin);

    let mut restarted = connect(addresses[VICTIM])?;
    for_each(&topics, "the restarted node serves", |topic| match log_ends(&mut restarted, topic)? {
        Some(ends)
            if ends.iter().any(|(index, end)| (*index as usize).is_multiple_of(stride) && *end < 1) =>
        {
            Err(io::Error::other(format!("the restarted node lacks records of {}", topic.name)))
        }
        ends => Ok(ends.is_some()),
    })?;
    let peak_kib = peak_before_kib.max(peak_kib(cluster));
    let count = count as f64;
    Ok(vec![
        ("partitions", count),
        ("written_partitions", written_count as f64),
        ("create_s", create),
        ("write_s", write),
        ("failover_s", failover),
        ("restart_s", restart),
        ("peak_mib", peak_kib as f64 / 1024.0),
        ("open_files", open_files_count as f64),
        ("partition_create_us", 1e6 * create / count),
        ("partition_write_us", 1e6 * write / written_count as f64),
        ("partition_restart_us", 1e6 * restart / count),
        ("partition_bytes", 1024.0 * peak_kib.saturating_sub(empty_kib) as f64 / count),
    ])
}

/// The limit that the nodes inherit.
fn open_files_max() -> usize {
    bench::raise_open_files_limit();
    let limits = fs::read_to_string("/proc/self/limits").unwrap_or_default();
    let limit =
        limits.lines().find_map(|line| line.strip_prefix("Max open files")?.split_whitespace().next());
    limit.and_then(|limit| limit.parse().ok()).unwrap_or(usize::MAX)
}

fn connect(at: SocketAddr) -> io::Result<Connection> {
    Connection::connect(at, "perf", Duration::from_nanos(TIMEOUT)).map_err(io::Error::other)
}

/// Retries `is_done` for each topic in turn.
fn for_each(
    topics: &[Topic],
    what: &str,
    mut is_done: impl FnMut(&Topic) -> io::Result<bool>,
) -> io::Result<()> {
    for topic in topics {
        let deadline = clock::now() + TIMEOUT;
        while !is_done(topic)? {
            if clock::now() > deadline || signals::is_stopped() {
                return Err(io::Error::other(format!("{}: waited in vain until {what}", topic.name)));
            }
            std::thread::sleep(Duration::from_millis(20));
        }
    }
    Ok(())
}

/// Each partition's leader and ISR size, by index; `None` while the node does not know the topic.
fn states(node: &mut Connection, topic: &Topic) -> io::Result<Option<Vec<(i32, usize)>>> {
    let metadata = node.metadata(Some(&[&topic.name])).map_err(io::Error::other)?;
    let mut entries: Vec<_> = metadata.topics.iter().flat_map(|topic| &topic.partitions).collect();
    entries.sort_by_key(|entry| entry.partition_index);
    let states = entries.iter().map(|entry| (entry.leader_id, entry.isr_nodes.len())).collect();
    Ok((entries.len() == topic.partitions as usize).then_some(states))
}

/// The index and the log end offset of each of the node's replicas; `None` unless all are open.
fn log_ends(node: &mut Connection, topic: &Topic) -> io::Result<Option<Vec<(i32, i64)>>> {
    let latest =
        |partition_index| ListOffsetsPartition { partition_index, timestamp: -1, ..Default::default() };
    let partitions = (0..topic.partitions).map(latest).collect();
    let topics = vec![ListOffsetsTopic { name: topic.name.as_str().into(), partitions }];
    let request = ListOffsetsRequest { replica_id: DEBUGGING_REPLICA, topics, ..Default::default() };
    let response = node.call_highest(&request).map_err(io::Error::other)?;
    let entries = response.topics.iter().flat_map(|topic| &topic.partitions);
    Ok(entries
        .map(|entry| (entry.error_code == 0).then_some((entry.partition_index, entry.offset)))
        .collect())
}

/// Sends a record to the leader of each partition in `left`, and removes those that are acknowledged.
fn write(nodes: &mut [Connection], topic: &Topic, left: &mut Vec<i32>) -> io::Result<()> {
    const VERSION: i16 = 9;
    let Some(states) = states(&mut nodes[0], topic)? else { return Ok(()) };
    let batch = Batch::new(1, 100);
    for (id, node) in (0..).zip(nodes.iter_mut()) {
        let led = left.iter().filter(|index| states[**index as usize].0 == id);
        let entries = led.map(|&index| PartitionProduceData { index, records: Some(batch.bytes().into()) });
        let topic_data = vec![TopicProduceData {
            name: topic.name.as_str().into(),
            partition_data: entries.collect(),
            ..TopicProduceData::default()
        }];
        let request = ProduceRequest { acks: -1, timeout_ms: 30_000, topic_data, ..Default::default() };
        node.send(&request, VERSION).map_err(io::Error::other)?;
    }
    for node in nodes {
        let response = node.recv::<ProduceRequest<'_>>().map_err(io::Error::other)?;
        let entries = response.responses.iter().flat_map(|topic| &topic.partition_responses);
        let done: Vec<i32> = entries.filter(|entry| entry.error_code == 0).map(|entry| entry.index).collect();
        left.retain(|index| !done.contains(index));
    }
    Ok(())
}
