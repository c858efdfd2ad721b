//! Whether a replica may leave the ISR, and how long it stays out after a failed write.
//!
//! Invariant: the last in-sync replica has no successor while its log is open.

use metadata::topics::{self, directory};
use protocol::BrokerId;

use super::Probation;
use crate::node::Node;

/// Short, since a probe shows reliably whether space is free again.
pub const PROBATION: Probation =
    Probation { first_ms: 250, ms_max: 16_000, stable_ms: 60_000, includes_fault: true };

/// Whether the controller may elect a replica, as far as its broker and log dir go.
#[must_use]
pub fn is_online(node: &Node, image: &topics::Partition, id: BrokerId) -> bool {
    let is_online =
        |dir| node.image.brokers.get(&id).is_some_and(|it| it.is_active() && it.has_online_dir(dir));
    is_online(image.directory_of(id).unwrap_or(directory::MIGRATING))
}

/// The replicas that can take this broker's place, if it is in the ISR. A log that is not open serves no
/// reads and no followers, so it also gives way to an eligible leader replica (KIP-966).
pub fn successors(node: &Node, image: &topics::Partition, is_open: bool) -> impl Iterator<Item = BrokerId> {
    let own = node.identity.id;
    let others = image.isr.iter().chain(image.elr.iter().filter(move |_| !is_open)).copied();
    others.filter(move |id| *id != own && image.isr.contains(&own) && is_online(node, image, *id))
}

#[must_use]
pub fn has_successor(node: &Node, image: &topics::Partition, is_open: bool) -> bool {
    successors(node, image, is_open).next().is_some()
}
