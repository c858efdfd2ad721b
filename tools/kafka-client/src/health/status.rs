//! Collects everything that `cluster status` shows.
//!
//! Invariant: its duration is a small multiple of the client's timeout, however many nodes are down. Brokers
//! are queried in parallel, and no request is forwarded to a controller once DescribeQuorum has failed.

use super::brokers::{self, Broker, LogDir, Registry, State};
use super::partitions::{Degraded, sample};
use super::problems::{self, Problem};
use super::quorum::{self, Quorum};
use crate::admin::offsets::PartitionName;
use crate::admin::replicas::describe_log_dirs;
use crate::admin::topics::Reassignment;
use crate::cluster::{Cluster, Route};
use crate::failure::Exception;
use protocol::client::describe_log_dirs::DescribeLogDirsResponse;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::thread::JoinHandle;

#[derive(Debug, Default)]
pub struct Status {
    pub cluster_id: String,
    pub brokers: BTreeMap<i32, Broker>,
    pub quorum: Option<Quorum>,
    pub topic_count: usize,
    pub partition_count: usize,
    pub moves: BTreeMap<PartitionName, Move>,
    /// The critical ones first.
    pub problems: Vec<Problem>,
    /// The checks that could not run, each with the reason.
    pub unknown: BTreeSet<String>,
    /// Of the offline, under-min-ISR and under-replicated partitions.
    samples: [Value; 3],
}

/// A reassignment in flight.
#[derive(Debug, Default)]
pub struct Move {
    pub reassignment: Reassignment,
    /// The size of the replicas that are being added.
    pub copied_bytes: i64,
    largest_replica_bytes: i64,
}

type Described = Result<DescribeLogDirsResponse<'static>, Exception>;

impl Status {
    /// Fails if no broker returns the metadata.
    pub fn load(cluster: &mut Cluster) -> Result<Self, Exception> {
        let registry = Registry::load(cluster)?;
        let pending = request_log_dirs(cluster, &registry)?;
        let quorum = quorum::load(cluster);
        let mut status = Self { quorum: quorum.as_ref().ok().cloned(), ..Self::default() };
        // A reassignment that starts or ends meanwhile is in one of the two lists.
        let earlier = status.load_reassignments(cluster);
        let topics = cluster.topics(None)?;
        let current = status.load_reassignments(cluster);
        let mut degraded = Degraded::find(&topics);
        for exception in degraded.load_under_min_isr(cluster) {
            status.add_unknown("min.insync.replicas", &exception);
        }
        degraded.ignore_adding_replicas(&earlier);
        degraded.ignore_adding_replicas(&current);
        let moves =
            current.into_iter().map(|(name, reassignment)| (name, Move { reassignment, ..Move::default() }));
        status.moves = moves.collect();
        status.brokers = brokers::list(&registry, &topics);
        for (id, thread) in pending {
            status.add_log_dirs(id, thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)));
        }
        if let Err(exception) = &quorum
            && !exception.is("Timeout")
        {
            status.add_unknown("The quorum", exception);
        }
        Ok(Self {
            cluster_id: registry.cluster_id,
            topic_count: topics.len(),
            partition_count: topics.iter().map(|topic| topic.partitions.len()).sum(),
            problems: problems::find(&status.brokers, &quorum, &degraded),
            samples: [&degraded.offline, &degraded.under_min_isr, &degraded.under_replicated].map(sample),
            ..status
        })
    }

    #[must_use]
    pub fn to_json(&self) -> Value {
        let [offline, under_min_isr, under_replicated] = &self.samples;
        json!({
            "clusterId": self.cluster_id,
            "problems": self.problems.iter().map(Problem::to_json).collect::<Value>(),
            "unknown": self.unknown,
            "brokers": self.brokers.iter().map(|(id, broker)| broker.to_json(*id)).collect::<Value>(),
            "quorum": self.quorum.as_ref().map(quorum::to_json),
            "topicCount": self.topic_count,
            "partitionCount": self.partition_count,
            "offline": offline,
            "underMinIsr": under_min_isr,
            "underReplicated": under_replicated,
            "moves": self.moves.iter().map(|(name, moving)| moving.to_json(name)).collect::<Value>(),
        })
    }

    fn load_reassignments(&mut self, cluster: &mut Cluster) -> BTreeMap<PartitionName, Reassignment> {
        if self.quorum.is_none() {
            return BTreeMap::new();
        }
        let listed = cluster.reassignments_at(Route::Any, None);
        listed.inspect_err(|exception| self.add_unknown("Reassignments", exception)).unwrap_or_default()
    }

    fn add_log_dirs(&mut self, id: i32, described: Described) {
        let broker = self.brokers.entry(id).or_default();
        let dirs = match described {
            Ok(response) => response.results,
            Err(exception) if exception.is("Timeout") => {
                broker.state = State::Unreachable("It does not respond.".to_owned());
                return;
            }
            Err(exception) => return self.add_unknown("Disks", &exception),
        };
        broker.dirs = Some(dirs.iter().map(LogDir::new).collect());
        for topic in dirs.iter().flat_map(|dir| &dir.topics) {
            for replica in topic.partitions.iter().filter(|replica| !replica.is_future_key) {
                if let Some(moving) = self.moves.get_mut(&(topic.name.to_string(), replica.partition_index)) {
                    moving.add_replica(id, replica.partition_size);
                }
            }
        }
    }

    fn add_unknown(&mut self, check: &str, exception: &Exception) {
        self.unknown.insert(format!("{check}: {}", exception.message()));
    }
}

impl Move {
    #[must_use]
    pub fn total_bytes(&self) -> i64 {
        self.largest_replica_bytes.saturating_mul(self.reassignment.adding.len() as i64)
    }

    fn add_replica(&mut self, broker: i32, size_bytes: i64) {
        self.largest_replica_bytes = self.largest_replica_bytes.max(size_bytes);
        if self.reassignment.adding.contains(&broker) {
            self.copied_bytes = self.copied_bytes.saturating_add(size_bytes);
        }
    }

    fn to_json(&self, (topic, partition): &PartitionName) -> Value {
        json!({
            "topic": topic,
            "partition": partition,
            "replicas": self.reassignment.replicas,
            "adding": self.reassignment.adding,
            "removing": self.reassignment.removing,
            "copiedBytes": self.copied_bytes,
            "totalBytes": self.total_bytes(),
        })
    }
}

fn request_log_dirs(
    cluster: &Cluster,
    registry: &Registry,
) -> Result<Vec<(i32, JoinHandle<Described>)>, Exception> {
    let threads = registry.brokers.iter().filter(|(_, broker)| !broker.is_fenced).map(|(&id, broker)| {
        let mut client = cluster.fork(&[]);
        client.set_address(id, brokers::address(broker));
        let thread = std::thread::Builder::new().spawn(move || describe_log_dirs(&mut client, id));
        Ok((id, thread.map_err(|error| Exception::terse(format!("Cannot start a thread: {error}")))?))
    });
    threads.collect()
}
