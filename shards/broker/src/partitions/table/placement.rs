//! Where the metadata places this broker's replicas, and the reports to the controller that change it.

use metadata::topics::directory::is_reserved;
use protocol::Uuid;

use super::Table;
use super::state::Entry;
use crate::messages::ids::PartitionKey;
use crate::messages::mesh::Mesh;
use crate::node::Node;

/// Sends the log dir of an open log to the controller, whatever the metadata says of it.
pub fn report_dir_again(table: &mut Table, node: &mut Node, key: PartitionKey) {
    if !table.is_move_reported(key)
        && !table.is_unavailable(key)
        && let Some(partition) = table.get(key)
    {
        node.send(node.identity.quorum(), Mesh::ReplicaPlaced(key, Some(partition.dir)));
    }
}

/// Reports the replica's log dir to the controller if the metadata assigns another.
pub fn report_dir(table: &mut Table, node: &mut Node, key: PartitionKey, dir_index: u16) {
    if must_stay_lost(table, node, key) {
        return;
    }
    let id = table.identity.dirs[usize::from(dir_index)].id;
    if node.image.metadata_version().has_directory_assignment() && named_dir(node, key) != Some(id) {
        node.send(node.identity.quorum(), Mesh::ReplicaPlaced(key, Some(dir_index)));
    }
}

/// Whether an emptied replica that is catching up has to stay `LOST`: it was eligible when its broker
/// stopped, and still is. A replica that was taken offline stays `LOST` too.
fn must_stay_lost(table: &mut Table, node: &Node, key: PartitionKey) -> bool {
    let is_open = table.get(key).is_some();
    let Some(it) = table.entries.get_mut(&key).and_then(Entry::availability_mut) else { return false };
    let image = node.image.partition(key.topic, key.partition);
    it.is_emptied &= image.is_some_and(|image| image.elr.contains(&table.identity.id));
    it.is_emptied || (is_open && it.offline.is_some())
}

/// Asks the controller to take this broker's replica out of the ISR, and not to elect it.
pub(in crate::partitions) fn report_lost(node: &mut Node, key: PartitionKey) {
    node.send(node.identity.quorum(), Mesh::ReplicaPlaced(key, None));
}

/// Whether the metadata places the partition on this broker.
pub(in crate::partitions) fn is_wanted(node: &Node, key: PartitionKey) -> bool {
    let partition = node.image.partition(key.topic, key.partition);
    partition.is_some_and(|partition| partition.replicas.contains(&node.identity.id))
}

/// Whether the controller may elect this broker's replica without an unclean election. Any other replica can
/// be fetched from the leader.
pub(in crate::partitions) fn is_electable(node: &Node, key: PartitionKey) -> bool {
    let partition = node.image.partition(key.topic, key.partition);
    partition.is_some_and(|it| {
        [&it.isr, &it.elr, &it.last_known_elr].iter().any(|ids| ids.contains(&node.identity.id))
    })
}

/// The log dir that the metadata names for this broker's replica.
pub(in crate::partitions) fn named_dir(node: &Node, key: PartitionKey) -> Option<Uuid> {
    node.image.partition(key.topic, key.partition)?.directory_of(node.identity.id)
}

/// The assigned log dir, if this node does not have it.
pub(in crate::partitions) fn absent_dir(node: &Node, key: PartitionKey) -> Option<Uuid> {
    named_dir(node, key).filter(|id| !is_reserved(*id) && node.identity.dirs.iter().all(|dir| dir.id != *id))
}
