//! Creates new partitions: chooses a log dir and creates the directory.

use protocol::Now;
use storage::jobs::create::{NewPartition, create_partitions, is_already_exists};
use storage::names::DirName;
use storage::{Loaded, LogConfig};

use super::ReplicaState;
use super::bundle::Bundle;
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
    /// The partitions in each log dir, counted on first use.
    counts: Vec<usize>,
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
        let wanted = self
            .moves
            .take_preferred(&topic.name, key)
            .filter(|dir_index| !node.dirs.is_failed(*dir_index) && !node.is_cordoned(*dir_index));
        let dir_index = wanted.unwrap_or_else(|| self.choose_dir(node, key, &mut new.counts));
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
                Err(error) if is_already_exists(&error) => Ok(OpenedLog::Busy),
                made => io_result(made).map(|()| {
                    let NewPartition { path, epoch, .. } = partition;
                    OpenedLog::Log(Loaded::made(path, epoch, &config, now.wall), None, None)
                }),
            });
            opened.collect()
        };
        new.bundles[usize::from(dir_index)].submit(
            &mut self.lifecycle.queue,
            effects,
            make,
            JobResult::LogsOpened,
        );
    }

    /// Chooses the log dir that the metadata assigns, unless it has failed, and otherwise the dir with the
    /// fewest of this shard's partitions. A cordoned or full dir is the last resort.
    fn choose_dir(&self, node: &Node, key: PartitionKey, counts: &mut Vec<usize>) -> u16 {
        let dirs = &self.identity.dirs;
        let named = self.named_dir(node, key);
        let named = (0..).zip(dirs).find(|(_, dir)| Some(dir.id) == named).map(|(dir_index, _)| dir_index);
        if let Some(dir_index) = named.filter(|dir_index| !node.dirs.is_failed(*dir_index)) {
            return dir_index;
        }
        if dirs.len() == 1 {
            return 0;
        }
        if counts.is_empty() {
            counts.resize(dirs.len(), 0);
            let open = self.entries.values().filter_map(|entry| match &entry.state {
                ReplicaState::Open(partition) => Some(partition.dir),
                _ => None,
            });
            let opening = self.operations.values().filter_map(|(_, operation)| match operation {
                Operation::Open(dir_index) => Some(*dir_index),
                _ => None,
            });
            open.chain(opening).for_each(|dir_index| counts[usize::from(dir_index)] += 1);
        }
        // Shards start at different dirs, so that their first partitions are spread out.
        let first = usize::from(self.core.0) % dirs.len();
        let best = (0..dirs.len())
            .map(|at| (first + at) % dirs.len())
            .min_by_key(|dir_index| {
                let dir_index = *dir_index as u16;
                let is_full = node.dirs.condition(dir_index) == Condition::Full;
                (
                    node.dirs.is_failed(dir_index),
                    node.is_cordoned(dir_index),
                    is_full,
                    counts[usize::from(dir_index)],
                )
            })
            .expect("a broker has a log dir");
        counts[best] += 1;
        best as u16
    }
}
