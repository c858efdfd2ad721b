//! The nodes of a scenario, its one topic of two partitions, and connections to their leaders and
//! coordinators.

use std::time::Duration;

use client::{Connection, ProduceOptions};
use it::cluster::{Cluster, Voters, eventually};
use protocol::client::find_coordinator::FindCoordinatorRequest;
use protocol::records::BatchBuilder;
use protocol::{Offset, Timestamp, Uuid};

use crate::clients::now_ms;
use crate::host::Broker;

pub const TOPIC: &str = "input";
/// The key type of FindCoordinator.
pub const GROUP: i8 = 0;
const SHARE: i8 = 2;

/// No member expires while a broker starts.
const SETTINGS: [(&str, &str); 17] = [
    ("broker.session.timeout.ms", "3000"),
    ("broker.heartbeat.interval.ms", "500"),
    ("log.cleaner.dedupe.buffer.size", "16777216"),
    ("offsets.topic.num.partitions", "2"),
    ("offsets.topic.replication.factor", "1"),
    ("group.share.max.session.timeout.ms", "600000"),
    ("group.share.session.timeout.ms", "600000"),
    ("group.share.record.lock.duration.ms", "60000"),
    ("group.streams.max.session.timeout.ms", "600000"),
    ("group.streams.session.timeout.ms", "600000"),
    ("group.streams.initial.rebalance.delay.ms", "0"),
    ("group.streams.num.standby.replicas", "1"),
    ("share.coordinator.state.topic.replication.factor", "1"),
    ("share.coordinator.state.topic.min.isr", "1"),
    ("share.coordinator.snapshot.update.records.per.snapshot", "2"),
    ("share.coordinator.cold.partition.snapshot.interval.ms", "1000"),
    ("share.coordinator.state.topic.prune.interval.ms", "500"),
];

pub struct Fixture {
    pub cluster: Cluster,
    pub topic_id: Uuid,
    /// The end offset of both partitions.
    pub end: i64,
    /// The log start of the first partition of `__share_group_state`, as last seen.
    pruned: i64,
}

impl Fixture {
    pub fn up(word: &str, nodes: &[(&'static str, Broker)]) -> Self {
        let roles = Vec::from_iter(nodes.iter().map(|(roles, _)| *roles));
        // `__share_group_state` gets an odd partition count. Otherwise key hashing would tie the share
        // coordinator's broker to that of the group coordinator.
        let count = if nodes.len() == 1 { "1" } else { "3" };
        let settings = [&SETTINGS[..], &[("share.coordinator.state.topic.num.partitions", count)]].concat();
        let cluster = Cluster::format(word, &roles, Voters::Static, &settings);
        let mut fixture = Self { cluster, topic_id: Uuid::ZERO, end: 0, pruned: 0 };
        for (id, (_, broker)) in (1..).zip(nodes) {
            fixture.start(id, *broker);
        }
        for id in fixture.cluster.ids() {
            eventually("all brokers know each other", || {
                (fixture.connect(id)?.metadata(None).ok()?.brokers.len() == nodes.len()).then_some(())
            });
        }
        fixture.cluster.create(TOPIC, 2, 1);
        fixture.topic_id = eventually("the topic has an id", || {
            Some(fixture.connect(1)?.metadata(Some(&[TOPIC])).ok()?.topics[0].topic_id)
                .filter(|id| !id.is_zero())
        });
        fixture
    }

    /// Starts a node, and waits until every partition has a leader.
    pub fn start(&mut self, id: i32, broker: Broker) {
        broker.start(&mut self.cluster[id]);
        eventually("the node serves", || {
            let mut connection = self.connect(id)?;
            let metadata = connection.metadata(None).ok()?;
            let mut partitions = metadata.topics.iter().flat_map(|topic| &topic.partitions);
            let is_listed = metadata.brokers.iter().any(|broker| broker.node_id == id);
            (is_listed && partitions.all(|partition| partition.leader_id >= 0)).then_some(())
        });
    }

    pub fn connect(&self, id: i32) -> Option<Connection> {
        Connection::connect(self.cluster[id].address(), "share-streams", Duration::from_secs(30)).ok()
    }

    /// The leader of a partition of the topic, and its epoch.
    pub fn leader_and_epoch(&self, partition: i32) -> (i32, i32) {
        eventually("the partition has a leader", || {
            let mut connection = self.connect(1)?;
            let metadata = connection.metadata(Some(&[TOPIC])).ok()?;
            let row = metadata.topics[0].partitions.iter().find(|row| row.partition_index == partition)?;
            (row.leader_id >= 0).then_some((row.leader_id, row.leader_epoch))
        })
    }

    pub fn leader(&self, partition: i32) -> i32 {
        self.leader_and_epoch(partition).0
    }

    /// All brokers must return the same coordinator.
    pub fn coordinator(&self, key_type: i8, key: &str) -> i32 {
        let request =
            FindCoordinatorRequest { key_type, coordinator_keys: vec![key.into()], ..Default::default() };
        let find = |id| {
            eventually("the coordinator is found", || {
                let mut connection = self.connect(id)?;
                let found = &connection.call(&request, 6).ok()?.coordinators[0];
                (found.error_code == 0).then_some(found.node_id)
            })
        };
        let found = Vec::from_iter(self.cluster.ids().map(find));
        assert!(found.iter().all(|id| *id == found[0]), "the coordinators of {key} differ: {found:?}");
        found[0]
    }

    pub fn share_coordinator(&self, group: &str, partition: i32) -> i32 {
        self.coordinator(SHARE, &format!("{group}:{}:{partition}", self.topic_id))
    }

    /// Repeats `call` on a connection to the group's coordinator until it has a result.
    pub fn at_coordinator<T>(
        &self,
        group: &str,
        what: &str,
        mut call: impl FnMut(&mut Connection) -> Option<T>,
    ) -> T {
        let id = self.coordinator(GROUP, group);
        eventually(&format!("{group}: {what}"), || call(&mut self.connect(id)?))
    }

    /// Appends two batches of ten records to each partition.
    pub fn produce(&mut self) {
        for partition in [0, 0, 1, 1] {
            let mut batch = BatchBuilder::new(Offset::ZERO);
            for _ in 0..10 {
                batch.append(Timestamp(now_ms()), None, Some(&b"value"[..]), []);
            }
            let batch = batch.finish();
            eventually("the batch is appended", || {
                self.connect(self.leader(partition))?
                    .produce(TOPIC, partition, &batch, &ProduceOptions::default())
                    .ok()
            });
        }
        self.end += 20;
    }

    /// Waits until the one node has deleted more records of `__share_group_state`.
    pub fn await_pruning(&mut self) {
        self.pruned = eventually("the share state is pruned", || {
            let start = self.connect(1)?.list_offset("__share_group_state", 0, Timestamp(-2)).ok()?;
            Some(start.0.0).filter(|start| *start > self.pruned)
        });
    }
}

/// Whether a coordinator has handled the request. Panics on a non-retriable error.
pub fn is_handled(error_code: i16) -> bool {
    assert!([0, 14, 15, 16].contains(&error_code), "error {error_code}");
    error_code == 0
}
