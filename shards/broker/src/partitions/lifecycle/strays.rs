//! Stray directories: found at the start, and not assigned to this broker by the metadata. They are renamed,
//! and deleted only on request (`api/alter_replica_log_dirs.rs`). The future replica of a removed partition
//! is renamed in the same way, but for deletion.

use std::path::PathBuf;
use std::sync::Arc;

use metadata::topics::Topic;
use protocol::{Now, PartitionIndex, Uuid};
use storage::jobs::dir;
use storage::names::{self, DirKind, DirName};

use super::Lifecycle;
use super::deleted::delay_ms;
use crate::messages::checkpoint::CheckpointEntries;
use crate::messages::effect::Effects;
use crate::messages::ids::PartitionKey;
use crate::messages::job::{JobQueue, JobResult};
use crate::messages::log::Level;
use crate::node::Node;
use crate::node::found::FoundDir;
use crate::partitions::cx::Cx;
use crate::partitions::table::Table;
use crate::partitions::table::notice::Removal;
use crate::partitions::tasks::Tasks;

impl Lifecycle {
    /// Renames as stray the directories of partitions that are not assigned to this broker.
    pub(super) fn clear_strays(&mut self, cx: &mut Cx<'_>, table: &mut Table) {
        let identity = Arc::clone(&table.identity);
        let mut found: Vec<_> = identity.found.iter().collect();
        found.sort_unstable_by_key(|(topic, index, copy)| (*topic, *index, copy.dir));
        for (topic, index, copy) in found {
            let placed = cx.node.image.topic_named(topic).filter(|topic| {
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
            self.clear_stray(cx, table, topic, index, copy);
        }
        for (topic, index, (dir_index, name)) in identity.found.futures() {
            let is_placed = cx.node.image.partition(topic, index);
            if is_placed.is_some_and(|partition| partition.replicas.contains(&identity.id)) {
                continue;
            }
            if let Some(kept) = DirName::parse(name) {
                let stray = DirName::marked(&kept.topic, index, table.random(), DirKind::Stray);
                self.set_aside(table, *dir_index, name, stray, None, cx.effects);
            }
        }
    }

    /// Renames as stray a directory that was found at startup.
    pub(super) fn clear_stray(
        &mut self,
        cx: &mut Cx<'_>,
        table: &mut Table,
        topic: &str,
        index: PartitionIndex,
        copy: FoundDir,
    ) {
        let name = DirName::current(topic, index);
        let what = "partition is not assigned to this broker; renaming its directory as stray";
        cx.effects.log(Level::Warn, what, vec![("partition", name.clone())]);
        let stray = DirName::marked(topic, index, table.random(), DirKind::Stray);
        self.set_aside(table, copy.dir, &name, stray, copy.topic, cx.effects);
        let mut entries = CheckpointEntries::of(copy.dir);
        entries.remove(&Arc::from(topic), index);
        entries.send(cx.node);
    }

    /// Deletes the future replica of a partition that is removed before its move is resumed. One that may be
    /// the only copy stays, since the topic can be restored.
    pub(super) fn delete_found_future(&mut self, cx: &mut Cx<'_>, table: &mut Table, key: PartitionKey) {
        let topic = Arc::clone(&table.entries[&key].topic);
        let future = cx.node.identity.found.spare_future_of(&topic, key);
        if let Some((dir, name)) = future.filter(|it| !cx.node.dirs.is_failed(it.0)) {
            let to = DirName::marked(&topic, key.partition, table.random(), DirKind::Delete);
            self.set_aside(table, *dir, name, to, None, cx.effects);
        }
    }

    /// Renames a directory, unless it no longer has the topic id `id`: then a newer topic has the name.
    fn set_aside(
        &mut self,
        table: &mut Table,
        dir: u16,
        name: &str,
        to: String,
        id: Option<Uuid>,
        effects: &mut Effects,
    ) {
        let path = table.identity.dirs[usize::from(dir)].path.join(name);
        self.strays_in_flight += 1;
        effects.dir_job(JobQueue::File, Some(dir), move |disk| {
            let is_renamed = id.is_some() && dir::topic_of(disk, &path).is_ok_and(|stored| stored != id);
            let renamed = (!is_renamed).then(|| dir::rename_partition(disk, &path, &to).ok()).flatten();
            JobResult::SetAside(
                renamed.filter(|_| DirName::parse(&to).is_some_and(|it| it.kind == DirKind::Delete)),
            )
        });
    }

    /// If the rename has failed, the next startup finds the directory again.
    pub fn on_set_aside(
        &mut self,
        table: &mut Table,
        tasks: &mut Tasks,
        now: Now,
        node: &mut Node,
        deleted: Option<PathBuf>,
    ) {
        if let Some(path) = deleted {
            tasks.remover.remove_later(now, node, delay_ms(node), Removal::Dir(path));
        }
        self.strays_in_flight -= 1;
        self.maybe_closed(table, node);
    }
}
