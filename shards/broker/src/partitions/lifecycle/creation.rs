//! Creates new partitions: chooses a log dir and creates the directory.

use protocol::Now;
use storage::jobs::create::{NewPartition, create_partitions, is_already_exists};
use storage::names::DirName;
use storage::{Loaded, LogConfig};

use super::bundle::Bundle;
use super::unavailable::occupant;
use crate::messages::effect::Effects;
use crate::messages::ids::PartitionKey;
use crate::messages::io::io_result;
use crate::messages::job::{JobResult, OpenedLog};
use crate::node::log_dirs::Condition;
use crate::node::{Node, TopicEntry};
use crate::partitions::{Operation, Partitions, log_config};

/// Partitions to create, in one bundle per log dir, so that they share its sync.
#[derive(Default)]
pub(super) struct Creations {
    bundles: Vec<Bundle<(NewPartition, LogConfig)>>,
}

impl Partitions {
    /// Adds a partition without a directory to the bundle of its log dir.
    pub(super) fn create_log(
        &mut self,
        now: Now,
        node: &mut Node,
        key: PartitionKey,
        topic: &TopicEntry,
        new: &mut Creations,
        effects: &mut Effects,
    ) {
        let dir_index = self.choose_dir(node, key, topic);
        let leads = node.image.partition(key.topic, key.partition).filter(|it| it.leader == self.identity.id);
        let log_dir = &self.identity.dirs[usize::from(dir_index)].path;
        let partition = NewPartition {
            path: log_dir.join(DirName::current(&topic.name, key.partition)),
            topic_id: key.topic,
            epoch: leads.map(|partition| partition.leader_epoch),
        };
        let token = self.begin(node, key, Operation::Open(dir_index));
        new.bundles.resize_with(self.identity.dirs.len(), Bundle::default);
        let bundle = &mut new.bundles[usize::from(dir_index)];
        bundle.push(token, (partition, log_config(topic, node)));
        if bundle.is_full() {
            self.submit_creations(now, dir_index, new, effects);
        }
    }

    /// Submits the bundles that are not full.
    pub(super) fn submit_remaining(&mut self, now: Now, mut new: Creations, effects: &mut Effects) {
        for dir_index in 0..new.bundles.len() as u16 {
            self.submit_creations(now, dir_index, &mut new, effects);
        }
    }

    fn submit_creations(&mut self, now: Now, dir_index: u16, new: &mut Creations, effects: &mut Effects) {
        let root = self.identity.dirs[usize::from(dir_index)].path.clone();
        let make = move |disk: &dyn storage::Disk, new: Vec<(NewPartition, LogConfig)>| {
            let (partitions, configs): (Vec<NewPartition>, Vec<LogConfig>) = new.into_iter().unzip();
            let made = create_partitions(disk, &root, &partitions).into_iter();
            let opened = made.zip(partitions).zip(configs).map(|((made, partition), config)| match made {
                Err(error) if is_already_exists(&error) => {
                    Ok(OpenedLog::Busy(occupant(disk, &partition.path)))
                }
                made => io_result(made).map(|()| {
                    let NewPartition { path, epoch, .. } = partition;
                    OpenedLog::Log(Loaded::made(path, epoch, &config, now.wall), None, None)
                }),
            });
            opened.collect()
        };
        new.bundles[usize::from(dir_index)].submit(
            &mut self.lifecycle.queue,
            Some(dir_index),
            effects,
            make,
            JobResult::LogsOpened,
        );
    }

    /// Chooses the log dir that AlterReplicaLogDirs has requested, or that the metadata assigns, unless it
    /// has failed. Otherwise chooses the one with the fewest of this broker's replicas. A cordoned, full or
    /// hung dir is the last resort.
    fn choose_dir(&mut self, node: &Node, key: PartitionKey, topic: &TopicEntry) -> u16 {
        let is_online = |dir_index: &u16| !node.dirs.is_failed(*dir_index);
        let wanted = self.moves.take_preferred(&topic.name, key);
        let wanted = wanted.filter(|dir_index| is_online(dir_index) && !node.is_cordoned(*dir_index));
        let named = self.named_dir(node, key);
        let named = (0..).zip(&self.identity.dirs).find(|(_, dir)| Some(dir.id) == named);
        let chosen = wanted.or(named.map(|(dir_index, _)| dir_index).filter(is_online));
        self.count_in(key, chosen);
        chosen.unwrap_or_else(|| {
            let dir_index = self.identity.shared.replica_counts.add_to_emptiest(|dir_index| {
                let is_full = node.dirs.condition(dir_index) == Condition::Full;
                let may_hang = self.identity.dirs[usize::from(dir_index)].activity.is_suspect();
                (node.dirs.is_failed(dir_index), node.is_cordoned(dir_index), is_full || may_hang)
            });
            self.entries.entry(key).and_modify(|entry| entry.counted_dir = Some(dir_index));
            dir_index
        })
    }

    /// Moves a replica to another log dir, or to none, in the broker's `ReplicaCounts`.
    pub(in crate::partitions) fn count_in(&mut self, key: PartitionKey, dir: Option<u16>) {
        let Some(entry) = self.entries.get_mut(&key).filter(|entry| entry.counted_dir != dir) else { return };
        if let Some(before) = std::mem::replace(&mut entry.counted_dir, dir) {
            self.identity.shared.replica_counts.remove(before);
        }
        if let Some(dir) = dir {
            self.identity.shared.replica_counts.add(dir);
        }
    }
}
