//! Stray directories: found at the start, and not assigned to this broker by the metadata. They are renamed,
//! and deleted only on request (`api/alter_replica_log_dirs.rs`).

use std::sync::Arc;

use metadata::topics::Topic;
use protocol::PartitionIndex;
use storage::Disk;
use storage::jobs::dir;
use storage::names::{self, DirKind, DirName};

use crate::messages::checkpoint::CheckpointEntries;
use crate::messages::effect::Effects;
use crate::messages::io::io_result;
use crate::messages::job::{JobQueue, JobResult};
use crate::messages::log::Level;
use crate::messages::mesh::Mesh;
use crate::node::Node;
use crate::node::found::FoundDir;
use crate::partitions::Partitions;

impl Partitions {
    /// Renames as stray the directories of partitions that are not assigned to this broker.
    pub(super) fn clear_strays(&mut self, node: &mut Node, effects: &mut Effects) {
        let identity = Arc::clone(&self.identity);
        let mut found: Vec<_> = identity.found.iter().collect();
        found.sort_unstable_by_key(|(topic, index, copy)| (*topic, *index, copy.dir));
        for (topic, index, copy) in found {
            let placed = node.image.topic_named(topic).filter(|topic| {
                let partition = topic.partitions.get(&index);
                partition.is_some_and(|partition| partition.replicas.contains(&identity.id))
            });
            // Opening the log either uses this directory or renames it.
            let is_opened =
                |placed: &Arc<Topic>| identity.found.dir_of(topic, index, placed.id) == Some(copy);
            if placed.is_some_and(is_opened) || topic == names::METADATA_TOPIC {
                continue;
            }
            identity.shared.replica_counts.remove(copy.dir);
            self.clear_stray(node, topic, index, copy, effects);
        }
        for (topic, index, (dir_index, name)) in identity.found.futures() {
            let is_placed = node.image.partition(topic, index);
            if is_placed.is_some_and(|partition| partition.replicas.contains(&identity.id)) {
                continue;
            }
            if let Some(kept) = DirName::parse(name) {
                let path = identity.dirs[usize::from(*dir_index)].path.join(name);
                let stray = DirName::marked(&kept.topic, index, self.random(), DirKind::Stray);
                self.lifecycle.strays_in_flight += 1;
                let set_aside = move |disk: &dyn Disk| dir::rename_partition(disk, &path, &stray).map(drop);
                effects.dir_job(JobQueue::File, Some(*dir_index), move |disk| {
                    JobResult::SetAside(io_result(set_aside(disk)))
                });
            }
        }
    }

    /// Renames as stray a directory that was found at startup.
    pub(super) fn clear_stray(
        &mut self,
        node: &mut Node,
        topic: &str,
        index: PartitionIndex,
        copy: FoundDir,
        effects: &mut Effects,
    ) {
        let name = DirName::current(topic, index);
        let what = "partition is not assigned to this broker; renaming its directory as stray";
        effects.log(Level::Warn, what, vec![("partition", name.clone())]);
        let path = self.identity.dirs[usize::from(copy.dir)].path.join(name);
        let stray = DirName::marked(topic, index, self.random(), DirKind::Stray);
        self.lifecycle.strays_in_flight += 1;
        let set_aside = move |disk: &dyn Disk| match dir::topic_of(disk, &path) {
            // The directory was already renamed, and a newer topic has the name.
            Ok(stored_id) if copy.topic.is_some() && stored_id != copy.topic => Ok(()),
            _ => dir::rename_partition(disk, &path, &stray).map(drop),
        };
        effects.dir_job(JobQueue::File, Some(copy.dir), move |disk| {
            JobResult::SetAside(io_result(set_aside(disk)))
        });
        let mut entries = CheckpointEntries::of(copy.dir);
        entries.remove(&Arc::from(topic), index);
        node.send(self.identity.dir_owner(copy.dir), Mesh::CheckpointRequest(Box::new(entries)));
    }

    /// Handles the completed rename of a stray directory.
    pub fn on_stray_renamed(&mut self, node: &mut Node) {
        self.lifecycle.strays_in_flight -= 1;
        self.maybe_closed(node);
    }
}
