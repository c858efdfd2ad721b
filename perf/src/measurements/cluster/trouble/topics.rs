//! Topics with chosen replicas, and the admin requests that move them.

use std::fs::{self, File};
use std::io;

use protocol::client::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};
use protocol::client::create_topics::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig, CreateTopicsRequest,
};
use protocol::client::elect_leaders::ElectLeadersRequest;
use protocol::{ErrorCode, Timestamp};

use crate::generator::produce::{self, ProduceLoad, Until};
use crate::generator::template::{Batch, Topic};
use crate::measurements::cluster::replicated::PARTITIONS;
use crate::measurements::cluster::{Cluster, NODES_COUNT, steady, until};
use crate::rig::servers::RunningServer;
use crate::rig::workload::connect;
use crate::{clock, sys};

pub struct Placed {
    pub topic: Topic,
    /// By partition, with the preferred leader first.
    pub replicas: Vec<Vec<i32>>,
}

pub const SEGMENT_SIZE: u64 = 128 << 20;
const BATCH_SIZE: usize = 64 << 10;
const TIMEOUT_MS: i32 = 30_000;

impl Placed {
    /// The topic of the load. All nodes but `follower` lead equal shares.
    pub fn steady(cluster: &Cluster, follower: Option<usize>) -> io::Result<Self> {
        Self::create(cluster, striped(follower), ("retention.bytes", &SEGMENT_SIZE.to_string()))
    }

    /// A topic for the load that keeps its records, and starts with `size` bytes in each partition.
    pub fn filled(cluster: &Cluster, size: u64) -> io::Result<Self> {
        let filled = Self::create(cluster, striped(None), ("retention.bytes", "-1"))?;
        filled.append(cluster, size).map(|()| filled)
    }

    /// One partition on the first `replicas_count` nodes, written to the disk.
    pub fn large(cluster: &Cluster, replicas_count: usize, size: u64, is_cached: bool) -> io::Result<Self> {
        let large =
            Self::create(cluster, vec![(0..).take(replicas_count).collect()], ("min.insync.replicas", "1"))?;
        large.append(cluster, size)?;
        for node in cluster.running().take(replicas_count) {
            let paths = fs::read_dir(node.data().join(format!("{}-0", large.topic.name)))?
                .flatten()
                .map(|it| it.path());
            for path in paths.filter(|path| path.extension().is_some_and(|extension| extension == "log")) {
                let file = File::open(path)?;
                file.sync_all()?;
                if !is_cached {
                    sys::evict(&file)?;
                }
            }
        }
        Ok(large)
    }

    /// Writes `size` bytes to each partition.
    pub fn append(&self, cluster: &Cluster, size: u64) -> io::Result<()> {
        let leaders: Vec<_> =
            self.replicas.iter().map(|ids| cluster.plans[ids[0] as usize].address()).collect();
        let load =
            steady::load(leaders[0], self.topic.clone(), Until::Count(size.div_ceil(BATCH_SIZE as u64)));
        let load =
            ProduceLoad { batch: Batch::of_size(BATCH_SIZE), connections: leaders.len(), rate: None, ..load };
        produce::run_on(&load, &leaders, &mut |_| {}).map(drop)
    }

    /// The size of the topic's segments on a node.
    pub fn size_on(&self, node: &RunningServer) -> u64 {
        let dirs =
            (0..self.topic.partitions).map(|index| node.data().join(format!("{}-{index}", self.topic.name)));
        let files = dirs.flat_map(fs::read_dir).flatten().flatten();
        let segments =
            files.filter(|file| file.path().extension().is_some_and(|extension| extension == "log"));
        segments.flat_map(|file| file.metadata()).map(|metadata| metadata.len()).sum()
    }

    /// Whether the node's metadata has exactly these replicas, all in sync.
    pub fn is_in_sync(&self, node: &RunningServer) -> bool {
        self.matches(node, false)
    }

    pub fn reassign(&mut self, cluster: &Cluster, replicas: Vec<Vec<i32>>) -> io::Result<()> {
        let partitions = (0..).zip(&replicas).map(|(partition_index, replicas)| ReassignablePartition {
            partition_index,
            replicas: Some(replicas.clone()),
        });
        let name = self.topic.name.clone().into();
        let request = AlterPartitionReassignmentsRequest {
            timeout_ms: TIMEOUT_MS,
            allow_replication_factor_change: true,
            topics: vec![ReassignableTopic { name, partitions: partitions.collect() }],
        };
        let mut connection = connect(cluster.node(0)?.at)?;
        let response = connection.call_highest(&request).map_err(io::Error::other)?;
        let entries = response.responses.iter().flat_map(|topic| &topic.partitions);
        self.replicas = replicas;
        check("AlterPartitionReassignments", entries.map(|it| it.error_code).chain([response.error_code]))
    }

    /// Starts a preferred election unless the preferred leaders lead. Returns whether they do.
    pub fn elect(&self, node: &RunningServer) -> bool {
        let request =
            ElectLeadersRequest { election_type: 0, topic_partitions: None, timeout_ms: TIMEOUT_MS };
        let is_done = self.matches(node, true);
        if !is_done && let Ok(mut connection) = connect(node.at) {
            let _ = connection.call_highest(&request);
        }
        is_done
    }

    pub fn create(cluster: &Cluster, replicas: Vec<Vec<i32>>, config: (&str, &str)) -> io::Result<Self> {
        cluster.wait_for_brokers()?;
        let name = format!("trouble-{}", clock::now());
        let assignments = (0..)
            .zip(replicas.clone())
            .map(|(partition_index, broker_ids)| CreatableReplicaAssignment { partition_index, broker_ids });
        let segment_size = SEGMENT_SIZE.to_string();
        let configs = [config, ("segment.bytes", &segment_size)]
            .map(|(name, value)| CreatableTopicConfig { name: name.into(), value: Some(value.into()) });
        let topic = CreatableTopic {
            name: name.clone().into(),
            num_partitions: -1,
            replication_factor: -1,
            assignments: assignments.collect(),
            configs: configs.into(),
        };
        let request =
            CreateTopicsRequest { topics: vec![topic], timeout_ms: TIMEOUT_MS, validate_only: false };
        let mut connection = connect(cluster.node(0)?.at)?;
        let response = connection.call_highest(&request).map_err(io::Error::other)?;
        let entry =
            response.topics.first().ok_or_else(|| io::Error::other("CreateTopics returned no topic"))?;
        check("CreateTopics", [entry.error_code])?;
        let topic = Topic { id: entry.topic_id, name, partitions: replicas.len() as i32 };
        let placed = Self { topic, replicas };
        until("the preferred leaders lead", || {
            cluster.running().all(|node| placed.elect(node)).then_some(())
        })?;
        // Kafka's metadata names a leader before that broker has opened the log.
        for (index, ids) in (0..).zip(&placed.replicas) {
            let mut leader = connect(cluster.plans[ids[0] as usize].address())?;
            until("the leader serves", || leader.list_offset(&placed.topic.name, index, Timestamp(-1)).ok())?;
        }
        Ok(placed)
    }

    fn matches(&self, node: &RunningServer, needs_preferred: bool) -> bool {
        let Ok(mut connection) = connect(node.at) else { return false };
        let Ok(metadata) = connection.metadata(Some(&[&self.topic.name])) else { return false };
        let matching = metadata.topics.iter().flat_map(|topic| &topic.partitions).filter(|entry| {
            self.replicas.get(entry.partition_index as usize) == Some(&entry.replica_nodes)
                && entry.isr_nodes.len() == entry.replica_nodes.len()
                && (!needs_preferred || entry.leader_id == entry.replica_nodes[0])
        });
        matching.count() == self.replicas.len()
    }
}

fn striped(follower: Option<usize>) -> Vec<Vec<i32>> {
    let leaders = (0..NODES_COUNT).filter(|id| Some(*id) != follower).cycle().take(PARTITIONS as usize);
    let from = |leader| (leader..leader + NODES_COUNT).map(|id| (id % NODES_COUNT) as i32).collect();
    leaders.map(from).collect()
}

fn check(api: &str, codes: impl IntoIterator<Item = i16>) -> io::Result<()> {
    let Some(code) = codes.into_iter().find(|code| *code != 0) else { return Ok(()) };
    let error = ErrorCode::try_from(code).unwrap_or(ErrorCode::UnknownServerError);
    Err(io::Error::other(format!("{api} failed with {}", error.name())))
}
