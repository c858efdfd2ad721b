//! The cluster as one step reads it, and its description for the planner.

use super::admin::{Admin, Registration, is_transient};
use super::decommission::CORDON;
use super::record::{Record, RecordedMove};
use crate::admin::offsets::PartitionName;
use crate::admin::topics::Reassignment;
use crate::cluster::{Partition, Topic};
use crate::failure::Exception;
use planner::{BrokerState, FutureReplica, LogDir};
use protocol::ErrorCode;
use protocol::client::describe_log_dirs::DescribeLogDirsResponse;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug)]
pub struct Snapshot {
    pub record: Record,
    pub brokers: BTreeMap<i32, Registration>,
    /// Sorted by name.
    pub topics: Vec<Topic>,
    /// The topics that the user may not describe.
    pub hidden_topics: BTreeSet<String>,
    pub reassignments: BTreeMap<PartitionName, Reassignment>,
    /// Of the brokers that are unfenced and have responded with an online log dir.
    disks: BTreeMap<i32, Disks>,
}

#[derive(Debug, Default)]
struct Disks {
    dirs: Vec<LogDir>,
    failed_dirs: Vec<String>,
    /// By topic, then by partition and whether it is a future replica.
    logs: BTreeMap<String, BTreeMap<(i32, bool), Log>>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Log {
    /// An index into the broker's dirs.
    pub dir: usize,
    pub size_bytes: u64,
    pub has_hole: bool,
}

/// Those of `names` that ACLs hide from the user, as opposed to those that are visible or deleted.
pub fn hidden_topics(admin: &mut dyn Admin, names: &[&str]) -> Result<BTreeSet<String>, Exception> {
    let mut topics = if names.is_empty() { Vec::new() } else { admin.metadata(Some(names))? };
    topics.retain(|topic| topic.error_code == ErrorCode::TopicAuthorizationFailed.code());
    Ok(topics.into_iter().map(|topic| topic.name).collect())
}

impl Snapshot {
    /// For a plan that is only shown. Without DescribeConfigs on the cluster, the record is empty.
    pub fn read(admin: &mut dyn Admin) -> Result<Self, Exception> {
        let record = if_available(Record::read(admin))?;
        Self::read_after(admin, record)
    }

    /// The metadata is at least as new as `record`.
    pub(super) fn read_after(admin: &mut dyn Admin, record: Record) -> Result<Self, Exception> {
        let brokers: BTreeMap<_, _> =
            admin.brokers()?.into_iter().map(|broker| (broker.id, broker)).collect();
        let mut disks: BTreeMap<i32, Disks> = BTreeMap::new();
        for broker in brokers.values().filter(|broker| !broker.is_fenced) {
            match admin.log_dirs(broker.id) {
                Ok(response) => disks.extend([(broker.id, Disks::of(&response))]),
                Err(error) if is_transient(&error) => {}
                Err(error) => return Err(error),
            }
        }
        // An idle broker can outlive its last disk. Without log dirs, the planner would set it no limit.
        disks.retain(|_, disks| !disks.dirs.is_empty());
        let listed = if_available(admin.topic_names())?;
        let reassignments = admin.list_reassignments()?;
        let topics = admin.metadata(None)?;
        let mut snapshot =
            Self { record, brokers, topics, hidden_topics: BTreeSet::new(), reassignments, disks };
        let stored = snapshot.disks.values().flat_map(|disks| disks.logs.keys());
        let names = listed.iter().chain(stored).map(String::as_str);
        let missing: BTreeSet<&str> = names.filter(|name| snapshot.topic(name).is_none()).collect();
        snapshot.hidden_topics = hidden_topics(admin, &Vec::from_iter(missing))?;
        Ok(snapshot)
    }

    /// The planner's input. `down_ms` says for how long a broker has been down, or has had a failed log
    /// dir.
    #[must_use]
    pub fn describe(&self, down_ms: impl Fn(i32) -> u64) -> planner::Cluster {
        let ids: BTreeSet<i32> = self.brokers.keys().copied().chain(self.down_brokers()).collect();
        let topics = self.topics.iter().map(|topic| planner::Topic {
            name: topic.name.clone(),
            internal: topic.is_internal,
            forbidden: false,
            partitions: topic
                .partitions
                .iter()
                .map(|now| self.describe_partition(&topic.name, now))
                .collect(),
        });
        let brokers = ids.into_iter().map(|id| self.describe_broker(id, down_ms(id)));
        planner::Cluster { brokers: brokers.collect(), topics: topics.collect() }
    }

    /// As `describe`, without the cordons that a driver lifts before it moves anything.
    pub(super) fn describe_for_driver(&self, down_ms: impl Fn(i32) -> u64) -> planner::Cluster {
        let mut cluster = self.describe(down_ms);
        for broker in cluster.brokers.iter_mut().filter(|broker| self.has_stale_cordon(broker.id)) {
            broker.dirs.iter_mut().for_each(|dir| dir.cordoned = false);
            // Only a running broker can be uncordoned.
            broker.cordoned &= !self.is_up(broker.id);
        }
        cluster
    }

    /// Fails, with the remedy, if a running broker must get no replica.
    pub fn check_target(&self, id: i32) -> Result<(), Exception> {
        let dirs = self.dirs(id);
        let why = if self.record.leaving.contains(&id) {
            format!(
                "is being decommissioned. To keep it, run `corelog cluster decommission --cancel --broker {id}`"
            )
        } else if dirs.is_empty() || dirs.iter().any(|dir| !dir.cordoned) {
            return Ok(());
        } else if self.has_stale_cordon(id) {
            format!(
                "has the cordon of an earlier decommission. Lift it with `corelog cluster decommission --cancel --broker {id}`"
            )
        } else {
            format!("has only cordoned log dirs. Change its {CORDON} first")
        };
        Err(Exception::terse(format!("Broker {id} {why}.")))
    }

    /// Whether the id is certain to have no registration, no replica and no decommission, begun or finished.
    #[must_use]
    pub fn is_unknown(&self, id: i32) -> bool {
        let is_recorded = self.record.leaving.contains(&id) || self.record.removed.contains(&id);
        !is_recorded
            && !self.brokers.contains_key(&id)
            && self.hidden_topics.is_empty()
            && self.replica_count(id) == 0
    }

    /// Whether a decommission that has ended has left its cordon on this id.
    #[must_use]
    pub fn has_stale_cordon(&self, id: i32) -> bool {
        self.record.cordoned.contains(&id) && !self.record.leaving.contains(&id)
    }

    /// Of the visible topics.
    #[must_use]
    pub fn replica_count(&self, broker: i32) -> usize {
        self.replicas().filter(|id| *id == broker).count()
    }

    #[must_use]
    pub fn hidden_topics_problem(&self) -> Option<String> {
        let count = self.hidden_topics.len();
        (count > 0).then(|| {
            format!("you are not authorized to describe {count} of the topics, so their replicas cannot move")
        })
    }

    /// As a plan shows it.
    #[must_use]
    pub fn broker_state(&self, id: i32) -> &'static str {
        match (self.is_up(id), self.record.leaving.contains(&id)) {
            _ if !self.brokers.contains_key(&id) => "unregistered",
            (false, false) => "down",
            (false, true) => "down and leaving",
            (true, true) => "leaving",
            (true, false) if self.is_active(id) => "up",
            (true, false) => "drained",
        }
    }

    /// Whether it is unfenced, and has responded with an online log dir.
    #[must_use]
    pub fn is_up(&self, broker: i32) -> bool {
        self.disks.contains_key(&broker)
    }

    /// The online log dirs of a broker that is up.
    #[must_use]
    pub fn dirs(&self, broker: i32) -> &[LogDir] {
        self.disks.get(&broker).map_or(&[], |disks| &disks.dirs)
    }

    #[must_use]
    pub fn failed_dirs(&self, broker: i32) -> &[String] {
        self.disks.get(&broker).map_or(&[], |disks| &disks.failed_dirs)
    }

    pub(super) fn topic(&self, name: &str) -> Option<&Topic> {
        self.topics.binary_search_by(|topic| topic.name.as_str().cmp(name)).ok().map(|at| &self.topics[at])
    }

    pub(super) fn partition(&self, (topic, index): &PartitionName) -> Option<&Partition> {
        let partitions = &self.topic(topic)?.partitions;
        partitions.binary_search_by_key(index, |partition| partition.index).ok().map(|at| &partitions[at])
    }

    /// The others stay in the record for a user who may describe their topics.
    pub(super) fn visible_moves(&self) -> impl Iterator<Item = &RecordedMove> {
        self.record.moves.iter().filter(|recorded| !self.hidden_topics.contains(&recorded.planned.topic))
    }

    pub(super) fn is_active(&self, broker: i32) -> bool {
        self.is_up(broker) && !self.record.drains.contains_key(&broker)
    }

    /// Also true if it is not registered.
    pub(super) fn is_fenced(&self, broker: i32) -> bool {
        self.brokers.get(&broker).is_none_or(|broker| broker.is_fenced)
    }

    pub(super) fn down_brokers(&self) -> BTreeSet<i32> {
        self.brokers.keys().copied().chain(self.replicas()).filter(|id| !self.is_up(*id)).collect()
    }

    /// Whether it runs with some of its log dirs.
    pub(super) fn has_failed_dir(&self, broker: i32) -> bool {
        !self.failed_dirs(broker).is_empty()
    }

    /// For each of `dirs`, the size of its logs, also of future replicas and hidden topics.
    pub(super) fn log_bytes(&self, broker: i32) -> Vec<u64> {
        let mut sums = vec![0_u64; self.dirs(broker).len()];
        let topics = self.disks.get(&broker).into_iter().flat_map(|disks| disks.logs.values());
        for log in topics.flat_map(BTreeMap::values) {
            sums[log.dir] = sums[log.dir].saturating_add(log.size_bytes);
        }
        sums
    }

    pub(super) fn has_future_logs(&self) -> bool {
        let topics = self.disks.values().flat_map(|disks| disks.logs.values());
        topics.flat_map(BTreeMap::keys).any(|(_, is_future)| *is_future)
    }

    pub(super) fn log(&self, broker: i32, name: &PartitionName) -> Option<Log> {
        self.disks.get(&broker)?.logs.get(&name.0)?.get(&(name.1, false)).copied()
    }

    pub(super) fn future_log(&self, broker: i32, name: &PartitionName) -> Option<Log> {
        self.disks.get(&broker)?.logs.get(&name.0)?.get(&(name.1, true)).copied()
    }

    fn replicas(&self) -> impl Iterator<Item = i32> {
        self.topics.iter().flat_map(|topic| &topic.partitions).flat_map(|now| now.replicas.iter().copied())
    }

    fn describe_broker(&self, id: i32, down_ms: u64) -> planner::Broker {
        let state = if !self.is_up(id) {
            // A broker that only this client cannot reach is never replaced as dead.
            BrokerState::Fenced { for_ms: if self.is_fenced(id) { down_ms } else { 0 } }
        } else if self.record.drains.contains_key(&id) {
            BrokerState::Drained
        } else {
            BrokerState::Active
        };
        let dirs = self.dirs(id).to_vec();
        let cordoned = match self.is_up(id) {
            true => dirs.iter().all(|dir| dir.cordoned),
            false => self.brokers.contains_key(&id) && self.record.cordoned.contains(&id),
        };
        planner::Broker {
            id,
            rack: self.brokers.get(&id).and_then(|broker| broker.rack.clone()),
            state,
            dirs,
            failed_dir_for_ms: self.has_failed_dir(id).then_some(down_ms),
            cordoned,
            unregistered: !self.brokers.contains_key(&id),
        }
    }

    fn describe_partition(&self, topic: &str, now: &Partition) -> planner::Partition {
        let name = (topic.to_owned(), now.index);
        let at_rest = || Reassignment { replicas: now.replicas.clone(), ..Reassignment::default() };
        let Reassignment { replicas, adding, removing } =
            self.reassignments.get(&name).cloned().unwrap_or_else(at_rest);
        let replicas = replicas.into_iter().map(|broker| {
            let log = self.log(broker, &name);
            let future = self.future_log(broker, &name);
            planner::Replica {
                broker,
                in_sync: now.isr.contains(&broker),
                // Metadata also lists a replica as offline that the watchdog has only suspended.
                offline: self.has_failed_dir(broker)
                    && log.is_none()
                    && (now.leader < 0 || !now.isr.contains(&broker)),
                size_bytes: log.map_or(0, |log| log.size_bytes),
                dir: log.map(|log| log.dir),
                future: future.map(|Log { dir, size_bytes, .. }| FutureReplica { dir, size_bytes }),
            }
        });
        let leader = (now.leader >= 0).then_some(now.leader);
        let replicas = replicas.collect();
        planner::Partition { index: now.index, leader, replicas, adding, removing, ..Default::default() }
    }
}

impl Disks {
    fn of(response: &DescribeLogDirsResponse<'_>) -> Self {
        let bytes = |value: i64| u64::try_from(value).unwrap_or(0);
        let failed = response.results.iter().filter(|result| result.error_code != 0);
        let mut disks = Self {
            failed_dirs: failed.map(|result| result.log_dir.to_string()).collect(),
            ..Self::default()
        };
        for (dir, result) in response.results.iter().filter(|result| result.error_code == 0).enumerate() {
            disks.dirs.push(LogDir {
                path: result.log_dir.to_string(),
                total_bytes: bytes(result.total_bytes),
                usable_bytes: bytes(result.usable_bytes),
                cordoned: result.is_cordoned,
                ..LogDir::default()
            });
            for topic in &result.topics {
                let logs = topic.partitions.iter().map(|log| {
                    let size_bytes = bytes(log.partition_size);
                    let has_hole = log.first_hole_offset >= 0;
                    ((log.partition_index, log.is_future_key), Log { dir, size_bytes, has_hole })
                });
                disks.logs.entry(topic.name.to_string()).or_default().extend(logs);
            }
        }
        disks
    }
}

fn if_available<T: Default>(result: Result<T, Exception>) -> Result<T, Exception> {
    match result {
        Err(error)
            if error.is(ErrorCode::ClusterAuthorizationFailed) || error.is(ErrorCode::UnsupportedVersion) =>
        {
            Ok(T::default())
        }
        result => result,
    }
}
