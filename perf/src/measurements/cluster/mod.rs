//! Measurements on a local cluster of three Corelog or Kafka nodes. The nodes and the generator share all
//! CPUs.

pub mod controllers;
mod elections;
pub mod failover;
mod fake_broker;
pub mod fleet;
pub mod network;
pub(crate) mod partitions;
pub mod replicated;
pub mod reset;
pub(crate) mod steady;
pub mod trouble;

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use kafka_client::signals;
use protocol::Timestamp;
use protocol::client::describe_quorum::{DescribeQuorumRequest, RequestPartitionData, RequestTopicData};

use crate::clock::{self, SECOND};
use crate::generator::produce::ProduceLoad;
use crate::generator::template::Topic;
use crate::rig::Setup;
use crate::rig::servers::{Plan, RunningServer, Server};
use crate::rig::workload::{self, connect};

/// The voters of a static quorum. A node's id is its index.
pub(crate) struct Cluster {
    server: Server,
    plans: Vec<Plan>,
    /// `None` for a node that was killed.
    nodes: Vec<Option<RunningServer>>,
}

const NODES_COUNT: usize = 3;
const TIMEOUT: u64 = 60 * SECOND;
const RETRY: Duration = Duration::from_millis(5);

impl Cluster {
    /// Formats and starts three controllers, which also have the broker role if `is_broker`.
    fn start(setup: &Setup, server: Server, is_broker: bool) -> io::Result<Self> {
        Self::start_with(setup, server, |plan| plan.is_broker = is_broker)
    }

    /// Formats and starts the nodes, after applying `change` to each node's plan.
    pub(crate) fn start_with(setup: &Setup, server: Server, change: impl Fn(&mut Plan)) -> io::Result<Self> {
        Self::start_nodes(setup, server, NODES_COUNT, change)
    }

    fn start_nodes(
        setup: &Setup,
        server: Server,
        count: usize,
        change: impl Fn(&mut Plan),
    ) -> io::Result<Self> {
        let plans = (0..count).map(|id| setup.plan(&format!("{}-{id}", server.name()), None));
        let mut plans = plans.collect::<io::Result<Vec<_>>>()?;
        let voters: Vec<u16> = plans.iter().map(|plan| plan.port + 1).collect();
        for plan in &mut plans {
            plan.voters = voters.clone();
            change(plan);
            plan.settings.push(("min.insync.replicas", "2".to_owned()));
        }
        let mut cluster = Self { server, plans, nodes: (0..count).map(|_| None).collect() };
        cluster.start_stopped(|_| Ok(()))?;
        Ok(cluster)
    }

    /// Starts all stopped nodes concurrently, because no node serves without a quorum.
    fn start_stopped(&mut self, first_use: impl Fn(SocketAddr) -> io::Result<()> + Sync) -> io::Result<()> {
        let server = self.server;
        let first_use = &first_use;
        std::thread::scope(|scope| {
            let down = self.nodes.iter_mut().zip(&self.plans).filter(|(node, _)| node.is_none());
            let starts: Vec<_> = down
                .map(|(node, plan)| (node, scope.spawn(move || server.start_until(plan, first_use))))
                .collect();
            for (node, start) in starts {
                *node = Some(start.join().expect("a start does not panic")?);
            }
            Ok(())
        })
    }

    fn kill(&mut self, id: usize) -> io::Result<()> {
        self.nodes[id].take().map_or(Ok(()), RunningServer::kill)
    }

    pub(crate) fn running(&self) -> impl Iterator<Item = &RunningServer> {
        self.nodes.iter().flatten()
    }

    fn node(&self, id: usize) -> io::Result<&RunningServer> {
        self.nodes[id].as_ref().ok_or_else(|| io::Error::other(format!("node {id} is down")))
    }

    pub(crate) fn wait_for_brokers(&self) -> io::Result<()> {
        until("all brokers serve", || {
            self.running().try_for_each(|node| {
                (connect(node.at).ok()?.metadata(Some(&[])).ok()?.brokers.len() == self.nodes.len())
                    .then_some(())
            })
        })
    }

    fn controllers(&self) -> Vec<SocketAddr> {
        self.plans.iter().map(|plan| SocketAddr::from(([127, 0, 0, 1], plan.port + 1))).collect()
    }

    /// The active controller, and the high watermark of the metadata log.
    fn quorum(&self) -> io::Result<(usize, i64)> {
        let partitions = vec![RequestPartitionData { partition_index: 0 }];
        let request = DescribeQuorumRequest {
            topics: vec![RequestTopicData { topic_name: "__cluster_metadata".into(), partitions }],
        };
        let describe = |at| {
            let mut connection = connect(at).ok()?;
            let response = connection.call_highest(&request).ok()?;
            let entry = response.topics.first()?.partitions.first()?;
            (entry.error_code == 0).then_some((entry.leader_id as usize, entry.high_watermark))
        };
        until("the quorum has a leader", || self.controllers().into_iter().find_map(describe))
    }

    /// Creates a topic and waits until all replicas are in sync. Also returns the leader of each partition.
    pub(crate) fn topic(&self, partitions: i32) -> io::Result<(Topic, Vec<usize>)> {
        self.topic_with(partitions, &[])
    }

    fn topic_with(&self, partitions: i32, configs: &[(&str, &str)]) -> io::Result<(Topic, Vec<usize>)> {
        let at = self.plans[0].address();
        self.wait_for_brokers()?;
        let name = format!("replicated-{}", clock::now());
        let id = connect(at)?
            .create_topic(&name, partitions, NODES_COUNT as i16, configs)
            .map_err(io::Error::other)?;
        let topic = Topic { id, name, partitions };
        let leaders = until("all replicas are in sync", || leaders(at, &topic, NODES_COUNT))?;
        for (partition, &leader) in (0..).zip(&leaders) {
            let mut connection = connect(self.plans[leader].address())?;
            until("a leader serves", || connection.list_offset(&topic.name, partition, Timestamp(-1)).ok())?;
        }
        Ok((topic, leaders))
    }

    /// Gives each connection of `load` a new producer id. Only idempotent Produces are pipelined here.
    pub(crate) fn with_idempotence(&self, load: ProduceLoad) -> io::Result<ProduceLoad> {
        let mut connection = connect(self.node(0)?.at)?;
        let id = |_| until("a producer id is given", || workload::producer_id(&mut connection).ok());
        let producers = (0..load.connections).map(id).collect::<io::Result<_>>()?;
        Ok(ProduceLoad { producers, ..load })
    }

    /// Deletes all topics, and waits until their files are gone.
    pub(crate) fn clear(&self) -> io::Result<()> {
        let Some(first) = self.running().next() else { return Ok(()) };
        for topic in workload::delete_topics(first)? {
            self.running().try_for_each(|node| workload::wait_until_removed(node, &topic))?;
        }
        Ok(())
    }

    fn delete(&self, topic: &Topic) -> io::Result<()> {
        connect(self.plans[0].address())?.delete_topic(&topic.name).map_err(io::Error::other)
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        // In a clean stop the last node would wait for a quorum that is gone.
        for id in 0..self.nodes.len() {
            let _ = self.kill(id);
        }
    }
}

/// Returns each partition's leader from the broker's Metadata. `None` unless every partition has a leader and
/// an ISR of at least `isr_min`.
pub(crate) fn leaders(at: SocketAddr, topic: &Topic, isr_min: usize) -> Option<Vec<usize>> {
    let mut connection = connect(at).ok()?;
    let metadata = connection.metadata(Some(&[&topic.name])).ok()?;
    let entries = &metadata.topics.first()?.partitions;
    let leader = |partition| {
        let entry = entries
            .iter()
            .find(|entry| entry.partition_index == partition && entry.isr_nodes.len() >= isr_min)?;
        usize::try_from(entry.leader_id).ok()
    };
    (0..topic.partitions).map(leader).collect()
}

/// Retries `attempt` until it returns a value, `TIMEOUT` has passed or the run is interrupted.
pub(crate) fn until<T>(what: &str, mut attempt: impl FnMut() -> Option<T>) -> io::Result<T> {
    let deadline = clock::now() + TIMEOUT;
    while clock::now() < deadline && !signals::is_stopped() {
        if let Some(found) = attempt() {
            return Ok(found);
        }
        std::thread::sleep(RETRY);
    }
    Err(io::Error::other(format!("waited in vain until {what}")))
}
