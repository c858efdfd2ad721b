//! Chooses the log dir of a new replica, and counts each log dir's replicas for that choice.

use crate::messages::ids::PartitionKey;
use crate::node::log_dirs::Condition;
use crate::node::{Node, TopicEntry};
use crate::partitions::table::Table;
use crate::partitions::table::placement::named_dir;
use crate::partitions::tasks::Tasks;

/// Chooses the log dir that AlterReplicaLogDirs has requested, or that the metadata assigns, unless it
/// has failed. Otherwise chooses the one with the fewest of this broker's replicas. A cordoned, full or
/// hung dir is the last resort, and only such a choice is made again.
pub(super) fn choose_dir(
    table: &mut Table,
    tasks: &mut Tasks,
    node: &Node,
    key: PartitionKey,
    topic: &TopicEntry,
) -> u16 {
    let drawbacks = |dir_index: u16| {
        let is_full = node.dirs.condition(dir_index) == Condition::Full;
        let may_hang = node.identity.dirs[usize::from(dir_index)].activity.is_suspect();
        (node.dirs.is_failed(dir_index), node.is_cordoned(dir_index), is_full || may_hang)
    };
    let kept = table.entries[&key].creation_dir();
    if let Some(dir_index) = kept.filter(|it| drawbacks(*it) == (false, false, false)) {
        return dir_index;
    }
    let is_online = |dir_index: &u16| !node.dirs.is_failed(*dir_index);
    let wanted = tasks.moves.take_preferred(&topic.name, key);
    let wanted = wanted.filter(|dir_index| is_online(dir_index) && !node.is_cordoned(*dir_index));
    let named = named_dir(node, key);
    let named = (0..).zip(&table.identity.dirs).find(|(_, dir)| Some(dir.id) == named);
    let chosen = wanted.or(named.map(|(dir_index, _)| dir_index).filter(is_online));
    table.count_in(key, chosen);
    chosen.unwrap_or_else(|| {
        let dir_index = table.identity.shared.replica_counts.add_to_emptiest(drawbacks);
        table.entries.entry(key).and_modify(|entry| entry.counted_dir = Some(dir_index));
        dir_index
    })
}
