//! Checks every node after each turn against the other nodes and the history.
//!
//! A violation's message starts with the name of its invariant; docs/internals/testing.md lists them. The
//! audit changes no node or disk.

mod files;
mod ledger;
mod quorum;
mod replicas;
mod tiers;
mod transactions;
mod windows;

use std::sync::Arc;

use broker::messages::ids::PartitionKey;
use metadata::image::Image;
use protocol::{BrokerId, Map, Set, Uuid};
use sim::queue::MS;
use sim::store::SimStore;

use crate::cluster::{Host, Marks};
use crate::plan::{Cue, Plan};
pub use files::Files;
pub use ledger::Entry;
pub use replicas::replica_on;

pub struct Audit {
    /// The time of the simulation.
    pub now: u64,
    /// The newest metadata that any node has published.
    pub image: Arc<Image>,
    pub marks: Marks,
    /// The fault triggers that nodes have just reached.
    pub cues: Vec<(Cue, usize)>,
    pub transactions: transactions::Transactions,
    /// The remote store of all nodes.
    pub store: SimStore,
    /// The remote segments that any broker has seen in state COPY_SEGMENT_FINISHED.
    finished: Set<Uuid>,
    stored_at_deletion: Set<Uuid>,
    /// The replicas of each deleted partition that had a directory at the deletion.
    hosts_at_deletion: Map<PartitionKey, Vec<usize>>,
    /// Tiered partitions, each with a node that has lost its directory.
    wiped: Set<(PartitionKey, usize)>,
    loses_remote_metadata: bool,
    quorum: quorum::Known,
    /// By connection.
    links: Map<usize, windows::Link>,
    min_isr: usize,
    partitions: Map<PartitionKey, replicas::Known>,
    /// Partitions whose leader committed records in this turn and was then removed.
    bequeathed: Vec<PartitionKey>,
    /// `SIM_LOG`. Level 2 adds replica progress and requests between nodes.
    verbosity: u8,
}

impl Audit {
    pub fn new(plan: &Plan) -> Self {
        let store = SimStore::default();
        store.bucket().faults = plan.tiers.map_or_default(|tiers| tiers.faults);
        Self {
            now: 0,
            image: Arc::new(Image::empty()),
            marks: Marks::new(),
            cues: Vec::new(),
            transactions: transactions::Transactions::default(),
            store,
            finished: Set::default(),
            stored_at_deletion: Set::default(),
            hosts_at_deletion: Map::default(),
            wiped: Set::default(),
            loses_remote_metadata: plan.loses_remote_metadata(),
            quorum: quorum::Known::new(plan),
            links: Map::default(),
            min_isr: plan.min_isr(),
            partitions: Map::default(),
            bequeathed: Vec::new(),
            verbosity: std::env::var("SIM_LOG").map_or(0, |level| level.parse().unwrap_or(1)),
        }
    }

    /// Prints a message if `SIM_LOG` is set.
    pub fn log(&self, what: std::fmt::Arguments<'_>) {
        if self.verbosity > 0 {
            eprintln!("{:.3} {what}", self.now as f64 / MS as f64);
        }
    }

    /// Prints a frequent message at `SIM_LOG=2`.
    pub fn log_verbose(&self, what: std::fmt::Arguments<'_>) {
        if self.verbosity > 1 {
            self.log(what);
        }
    }

    /// Counts a coverage event.
    pub fn mark(&mut self, what: &'static str) {
        *self.marks.entry(what).or_default() += 1;
    }

    /// Checks a core after its turn.
    pub fn turn(&mut self, hosts: &[Host], number: usize, core: u16) {
        let node = hosts[number].node.as_ref().expect("it has had a turn");
        if let Some(shard) = node.shard(core) {
            self.shard_turn(hosts, number, core, shard);
            if shard.heavy_partitions_count() > 0 {
                self.mark("a heavy partition is fetched separately");
            }
            if shard.deferred_counts().alter_partition_steps > 0 {
                self.mark("an AlterPartition response is applied in steps");
            }
        } else if core == node.shards() {
            self.quorum_turn(hosts, number);
        }
    }

    /// Drops the observed state of a node that has exited.
    pub fn ends(&mut self, number: usize) {
        self.quorum.forget(number);
        self.partitions.values_mut().for_each(|known| known.forget(number));
    }

    /// The leader of the partition with this index among all partitions.
    pub fn leader(&self, place: usize) -> Option<usize> {
        let (_, _, partition) = self.image.partitions().nth(place % self.image.partition_count().max(1))?;
        usize::try_from(partition.leader.0).ok()
    }

    /// The leader of a topic's first partition.
    pub fn leader_of(&self, name: &str) -> Option<usize> {
        self.leader(self.image.partitions().position(|(topic, ..)| &*topic.name == name)?)
    }

    /// Whether the running incarnation is the registered one.
    fn is_registered(&self, host: &Host) -> bool {
        host.node.as_ref().is_some_and(|node| {
            let broker = self.image.brokers.get(&node.identity.id);
            broker.is_some_and(|broker| broker.incarnation == node.identity.incarnation)
        })
    }

    /// Whether a broker is registered and shares the ISR of each of its partitions with another broker.
    pub fn is_in_sync(&self, number: usize, host: &Host) -> bool {
        let id = BrokerId(number as i32);
        let mut own = self.image.partitions().filter(|(.., partition)| partition.replicas.contains(&id));
        self.is_registered(host)
            && own.all(|(.., partition)| partition.isr.contains(&id) && partition.isr.len() > 1)
    }

    /// The reason why the cluster has not converged yet, if any.
    pub fn why_unconverged(&self, hosts: &[Host]) -> Option<String> {
        let is_up = |host: &Host| host.doom.is_none() && host.node.as_ref().is_some_and(|node| node.ready);
        if let Some(number) = hosts.iter().position(|host| !is_up(host)) {
            return Some(format!(
                "L1 a node is not ready: {number}, stopping: {}",
                hosts[number].is_stopping
            ));
        }
        self.quorum.why_unconverged().or_else(|| self.why_partitions_unconverged()).or_else(|| {
            let requester = hosts.iter().find_map(|host| host.node.as_ref()?.pending_requests.first())?;
            Some(format!("X4 a core waits for another: {requester:?}"))
        })
    }
}
