//! A cluster in memory. Its brokers see the controller's changes only after the next tick.

use crate::admin::configs::{Op, Resource};
use crate::admin::offsets::{LATEST, PartitionName};
use crate::admin::topics::Reassignment;
use crate::balance::admin::{Admin, Change, Configs, Denials, Registration};
use crate::balance::decommission::CORDON;
use crate::balance::throttle::{LISTS, RATES};
use crate::cluster::{Partition, Topic};
use crate::failure::Exception;
use protocol::client::describe_log_dirs::{
    DescribeLogDirsPartition, DescribeLogDirsResponse, DescribeLogDirsResult, DescribeLogDirsTopic,
};
use protocol::{ErrorCode, Uuid};
use std::collections::{BTreeMap, BTreeSet};

pub const MIB: i64 = 1 << 20;

#[derive(Clone, Default)]
pub struct Image {
    pub brokers: BTreeMap<i32, Registration>,
    pub topics: BTreeMap<String, Topic>,
    pub configs: BTreeMap<(Resource, String, String), String>,
}

#[derive(Default)]
pub struct Fake {
    pub image: Image,
    pub applied: Image,
    /// With the bytes copied.
    pub moving: BTreeMap<PartitionName, (Reassignment, i64)>,
    pub now_ms: u64,
    pub partition_bytes: i64,
    /// By index, in place of `partition_bytes`.
    pub sizes: BTreeMap<i32, i64>,
    /// By broker, the other data and the deleted logs of a disk whose free space follows its replicas.
    pub own_disks: BTreeMap<i32, (i64, i64)>,
    /// By index, how many of the 1000 records are past `retention.ms`.
    pub expired_counts: BTreeMap<i32, i64>,
    /// The indexes of the partitions whose lookup at the time of `retention.ms` has an error.
    pub failing_lookups: BTreeSet<i32>,
    /// A request with such a lookup times out.
    pub is_store_hung: bool,
    pub copied_per_tick: i64,
    pub has_holes: bool,
    pub full_brokers: BTreeSet<i32>,
    /// By broker and path.
    pub offline_dirs: BTreeSet<(i32, &'static str)>,
    /// These also have the empty log dir `/spare`.
    pub spare_brokers: BTreeSet<i32>,
    /// The free space of further empty log dirs of 500 MiB, which every broker has.
    pub more_dirs: Vec<i64>,
    /// The replicas in `/spare`, and whether each is a future replica.
    pub spare: BTreeMap<(i32, PartitionName), bool>,
    pub hidden: BTreeSet<String>,
    pub denials: Denials,
    /// The records that each partition of `a.b` gets per tick, and has got. Retention keeps the last 1000.
    pub records_per_tick: Vec<i64>,
    ends: BTreeMap<i32, i64>,
    pub lacks_cordons: bool,
    /// The request with this number takes effect and times out.
    pub fail_at: Option<usize>,
    pub is_failure_final: bool,
    pub request_count: usize,
    pub write_count: usize,
    pub copy_count: usize,
    topic_count: u8,
}

impl Fake {
    /// Four brokers, and a topic `a.b` with two replicas of four partitions on the first `used` of them.
    pub fn new(used: i32) -> Self {
        let mut fake = Self { partition_bytes: 3 * MIB, copied_per_tick: MIB, ..Self::default() };
        (1..=4).for_each(|id| fake.set_running(id, true));
        fake.create("a.b", (0..4).map(|n| vec![n % used + 1, (n + 1) % used + 1]));
        fake.tick();
        fake
    }

    pub fn create(&mut self, name: &str, replicas: impl IntoIterator<Item = Vec<i32>>) {
        let partitions = (0..).zip(replicas).map(|(index, replicas)| Partition {
            index,
            error_code: 0,
            leader: replicas[0],
            leader_epoch: 0,
            isr: replicas.clone(),
            replicas,
        });
        self.topic_count += 1;
        let id = Uuid([self.topic_count; 16]);
        let topic = Topic {
            name: name.into(),
            id,
            is_internal: false,
            error_code: 0,
            partitions: partitions.collect(),
        };
        self.image.topics.insert(name.into(), topic);
    }

    pub fn delete(&mut self, topic: &str) {
        self.image.topics.remove(topic);
        self.image.configs.retain(|(_, name, _), _| name != topic);
        self.moving.retain(|(name, _), _| name != topic);
    }

    pub fn set_running(&mut self, id: i32, is_running: bool) {
        self.image.brokers.insert(id, Registration { id, rack: None, is_fenced: !is_running });
    }

    pub fn set(&mut self, resource: Resource, name: &str, key: &str, value: &str) {
        self.image.configs.insert((resource, name.into(), key.into()), value.into());
    }

    pub fn get(&self, resource: Resource, name: &str, key: &str) -> &str {
        self.image.configs.get(&(resource, name.into(), key.into())).map_or("", String::as_str)
    }

    pub fn partitions(&self) -> impl Iterator<Item = &Partition> {
        self.image.topics.values().flat_map(|topic| &topic.partitions)
    }

    /// The replicas and the leaders of a broker.
    pub fn load(&self, id: i32) -> (usize, usize) {
        let replicas = self.partitions().filter(|now| now.replicas.contains(&id)).count();
        (replicas, self.partitions().filter(|now| now.leader == id).count())
    }

    pub fn tick(&mut self) {
        self.now_ms += 1000;
        for (index, count) in (0..).zip(&self.records_per_tick) {
            *self.ends.entry(index).or_default() += count;
        }
        let is_up = |id: &i32| self.image.brokers.get(id).is_some_and(|broker| !broker.is_fenced);
        for topic in self.image.topics.values_mut() {
            for now in &mut topic.partitions {
                let name = (topic.name.clone(), now.index);
                if let Some((moved, copied)) = self
                    .moving
                    .get_mut(&name)
                    .filter(|(moved, _)| now.leader >= 0 && moved.adding.iter().all(is_up))
                {
                    *copied += self.copied_per_tick;
                    if *copied >= self.partition_bytes {
                        now.replicas.retain(|id| !moved.removing.contains(id));
                        self.moving.remove(&name);
                    }
                }
                let is_added =
                    |id: &i32| self.moving.get(&name).is_some_and(|(moved, _)| moved.adding.contains(id));
                let is_lost = |id: &i32| {
                    self.offline_dirs.contains(&(*id, "/spare"))
                        && self.spare.contains_key(&(*id, name.clone()))
                };
                now.isr = now
                    .replicas
                    .iter()
                    .copied()
                    .filter(|id| is_up(id) && !is_added(id) && !is_lost(id))
                    .collect();
                if !now.isr.contains(&now.leader) {
                    now.leader = now.isr.first().copied().unwrap_or(-1);
                }
            }
        }
        self.spare.values_mut().for_each(|is_future| *is_future &= self.copied_per_tick == 0);
        self.applied = self.image.clone();
    }

    /// Starts a reassignment as any tool would.
    pub fn start(&mut self, name: &PartitionName, to: &[i32]) -> Vec<i32> {
        self.cancel(name);
        let now = self.partition(name);
        assert_eq!(now.replicas.len(), to.len(), "the replication factor of {name:?}");
        let without =
            |all: &[i32], some: &[i32]| Vec::from_iter(all.iter().copied().filter(|id| !some.contains(id)));
        let adding = without(to, &now.replicas);
        let removing = without(&now.replicas, to);
        now.replicas = [to, &removing].concat();
        let moved = Reassignment { replicas: now.replicas.clone(), adding: adding.clone(), removing };
        self.moving.extend((!adding.is_empty()).then(|| (name.clone(), (moved, 0))));
        adding
    }

    fn cancel(&mut self, name: &PartitionName) {
        if let Some((moved, _)) = self.moving.remove(name) {
            self.partition(name).replicas.retain(|id| !moved.adding.contains(id));
        }
    }

    fn partition(&mut self, (topic, index): &PartitionName) -> &mut Partition {
        &mut self.image.topics.get_mut(topic).unwrap().partitions[*index as usize]
    }

    fn is_cordoned(&self, id: i32) -> bool {
        self.get(Resource::Broker, &id.to_string(), CORDON) == "*"
    }

    fn respond<T>(&mut self, effect: impl FnOnce(&mut Self) -> T) -> Result<T, Exception> {
        self.request_count += 1;
        let is_cut_off = self.is_failure_final && self.fail_at.is_some_and(|at| self.request_count > at);
        let response = (!is_cut_off).then(|| effect(self));
        response
            .filter(|_| self.fail_at != Some(self.request_count))
            .ok_or(Exception::kafka(ErrorCode::RequestTimedOut, "lost"))
    }

    fn log_dir(&self, broker: i32, path: &'static str) -> DescribeLogDirsResult<'static> {
        if self.offline_dirs.contains(&(broker, path)) {
            let error_code = ErrorCode::KafkaStorageError.code();
            return DescribeLogDirsResult { error_code, log_dir: path.into(), ..Default::default() };
        }
        let log = |name: PartitionName| {
            let is_future_key = match (path, self.spare.get(&(broker, name.clone()))) {
                ("/spare", is_future) => *is_future?,
                (_, Some(false)) => return None,
                _ => false,
            };
            let copy = self.moving.get(&name).filter(|(moved, _)| moved.adding.contains(&broker));
            let size_bytes = self.sizes.get(&name.1).copied().unwrap_or(self.partition_bytes);
            let partition_size = copy.map_or(size_bytes, |(_, copied)| *copied);
            Some(DescribeLogDirsPartition {
                partition_index: name.1,
                partition_size,
                is_future_key,
                first_hole_offset: if self.has_holes { 0 } else { -1 },
                ..Default::default()
            })
        };
        let topics = self.applied.topics.values().map(|topic| {
            let held = topic.partitions.iter().filter(|now| now.replicas.contains(&broker));
            let partitions = held.filter_map(|now| log((topic.name.clone(), now.index))).collect();
            DescribeLogDirsTopic { name: topic.name.clone().into(), partitions }
        });
        let is_full = path != "/spare" && self.full_brokers.contains(&broker);
        // All brokers have the same space.
        let total_bytes = if self.spare_brokers.contains(&broker) { 500 * MIB } else { 1000 * MIB };
        let topics: Vec<_> = topics.filter(|topic| !topic.partitions.is_empty()).collect();
        let log_bytes: i64 = topics.iter().flat_map(|it| &it.partitions).map(|it| it.partition_size).sum();
        let usable_bytes = match self.own_disks.get(&broker) {
            Some((other_bytes, deleted_bytes)) => total_bytes - log_bytes - other_bytes - deleted_bytes,
            None => total_bytes / 10 * if is_full { 1 } else { 9 },
        };
        DescribeLogDirsResult {
            error_code: 0,
            log_dir: path.into(),
            topics,
            total_bytes,
            usable_bytes,
            is_cordoned: self.is_cordoned(broker),
            ..Default::default()
        }
    }
}

impl Admin for Fake {
    fn brokers(&mut self) -> Result<Vec<Registration>, Exception> {
        self.respond(|fake| fake.applied.brokers.values().cloned().collect())
    }

    fn voters(&mut self) -> Result<Vec<i32>, Exception> {
        self.respond(|_| vec![1])
    }

    fn metadata(&mut self, names: Option<&[&str]>) -> Result<Vec<Topic>, Exception> {
        self.respond(|fake| {
            let topics = fake.applied.topics.values().cloned();
            let (hidden, visible): (Vec<_>, _) = topics.partition(|topic| fake.hidden.contains(&topic.name));
            let Some(names) = names else { return visible };
            let error_code = ErrorCode::TopicAuthorizationFailed.code();
            let named = hidden.into_iter().filter(|topic| names.contains(&topic.name.as_str()));
            named.map(|topic| Topic { error_code, partitions: Vec::new(), ..topic }).collect()
        })
    }

    fn topic_names(&mut self) -> Result<Vec<String>, Exception> {
        self.respond(|fake| fake.applied.topics.keys().cloned().collect())
    }

    fn list_reassignments(&mut self) -> Result<BTreeMap<PartitionName, Reassignment>, Exception> {
        self.respond(|fake| {
            fake.moving.iter().map(|(name, (moved, _))| (name.clone(), moved.clone())).collect()
        })
    }

    fn log_dirs(&mut self, broker: i32) -> Result<DescribeLogDirsResponse<'static>, Exception> {
        self.respond(|fake| {
            let paths = ["/data"].into_iter().chain(fake.spare_brokers.contains(&broker).then_some("/spare"));
            let more =
                fake.more_dirs.iter().enumerate().map(|(number, &usable_bytes)| DescribeLogDirsResult {
                    log_dir: format!("/more{number}").into(),
                    total_bytes: 500 * MIB,
                    usable_bytes,
                    ..Default::default()
                });
            DescribeLogDirsResponse {
                results: paths.map(|path| fake.log_dir(broker, path)).chain(more).collect(),
                ..Default::default()
            }
        })
    }

    fn deleted_bytes(&mut self, broker: i32) -> Result<BTreeMap<String, u64>, Exception> {
        Ok(self.own_disks.get(&broker).map(|it| ("/data".to_owned(), it.1 as u64)).into_iter().collect())
    }

    fn list_offsets(
        &mut self,
        _: i32,
        partitions: &[(PartitionName, i64)],
    ) -> Result<BTreeMap<PartitionName, i64>, Exception> {
        if self.is_store_hung && partitions.iter().any(|(_, timestamp)| *timestamp > 0) {
            return Err(Exception::kafka(ErrorCode::RequestTimedOut, "hung"));
        }
        self.respond(|fake| {
            let offset = |(name, timestamp): &(PartitionName, i64)| {
                let start = fake.ends.get(&name.1).filter(|_| name.0 == "a.b").copied().unwrap_or(0);
                let skipped_count = match *timestamp {
                    LATEST => 1000,
                    1.. if fake.failing_lookups.contains(&name.1) => return None,
                    1.. => match fake.expired_counts.get(&name.1).copied().unwrap_or(0) {
                        1000 => return Some((name.clone(), -1)),
                        count => count,
                    },
                    _ => 0,
                };
                Some((name.clone(), start + skipped_count))
            };
            partitions.iter().filter_map(offset).collect()
        })
    }

    fn denials(&mut self) -> Result<Denials, Exception> {
        self.respond(|fake| fake.denials.clone())
    }

    fn configs(&mut self, resource: Resource, name: &str) -> Result<Configs, Exception> {
        self.respond(|fake| {
            let set = fake.applied.configs.iter().filter(|(key, _)| key.0 == resource && key.1 == name);
            let set = set.map(|((.., key), value)| {
                (key.clone(), (!key.starts_with("corelog.")).then(|| value.clone()))
            });
            let mut configs = Configs::from([(CORDON.to_owned(), None)]);
            configs.extend(set);
            configs
        })
    }

    fn alter(&mut self, resource: Resource, name: &str, changes: &[Change]) -> Result<(), Exception> {
        assert_eq!(BTreeSet::from_iter(changes.iter().map(|change| &change.0)).len(), changes.len());
        if self.lacks_cordons && changes[0].0 == CORDON {
            return Err(Exception::kafka(ErrorCode::InvalidConfig, "requires metadata.version >= 4.3-IV0"));
        }
        self.respond(|fake| {
            fake.write_count += 1;
            for (key, op, value) in changes {
                let key = (resource, name.to_owned(), key.clone());
                let old = fake.image.configs.remove(&key).unwrap_or_default();
                let given = Vec::from_iter(value.iter().flat_map(|value| value.split(',')));
                let others = Vec::from_iter(old.split_terminator(',').filter(|entry| !given.contains(entry)));
                let list = match op {
                    Op::Delete => continue,
                    Op::Set => given,
                    Op::Append => [others, given].concat(),
                    Op::Subtract => others,
                };
                assert!(list.len() == 1 || !list.contains(&"*"), "{list:?}");
                fake.image.configs.insert(key, list.join(","));
            }
        })
    }

    fn reassign(
        &mut self,
        targets: &BTreeMap<PartitionName, Option<Vec<i32>>>,
    ) -> Result<BTreeMap<PartitionName, Exception>, Exception> {
        self.respond(|fake| {
            let mut rejected = BTreeMap::new();
            for (name, to) in targets {
                let Some(to) = to else {
                    fake.cancel(name);
                    continue;
                };
                assert!(!fake.moving.contains_key(name), "{name:?} is being reassigned");
                if to.iter().any(|id| fake.is_cordoned(*id)) {
                    rejected.insert(
                        name.clone(),
                        Exception::kafka(ErrorCode::InvalidReplicaAssignment, "cordoned"),
                    );
                    continue;
                }
                for id in fake.start(name, to) {
                    fake.copy_count += 1;
                    let list = fake.get(Resource::Topic, &name.0, LISTS[1]);
                    assert!(list == "*" || list.contains(&format!("{}:{id}", name.1)), "not throttled");
                    assert_ne!(fake.get(Resource::Broker, "", RATES[1]), "");
                }
            }
            rejected
        })
    }

    fn move_to_dir(&mut self, broker: i32, name: &PartitionName, path: &str) -> Result<(), Exception> {
        self.respond(|fake| {
            fake.spare.remove(&(broker, name.clone()));
            fake.spare.extend((path == "/spare").then(|| ((broker, name.clone()), true)));
        })
    }

    fn elect(&mut self, names: &[PartitionName]) -> Result<(), Exception> {
        self.respond(|fake| {
            for name in names {
                let now = fake.partition(name);
                now.leader = now.replicas[0];
            }
        })
    }

    fn unregister(&mut self, broker: i32) -> Result<(), Exception> {
        self.respond(|fake| {
            assert_eq!(fake.load(broker), (0, 0));
            assert!(fake.image.brokers.remove(&broker).is_none_or(|broker| broker.is_fenced));
        })
    }
}
