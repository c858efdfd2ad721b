//! Where the replicas of one partition are when a stage begins, and where the stage puts them.

use crate::plan::{Obstacle, Reason};

/// One replica. Nodes, topics and disks are indices into the model.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Slot {
    pub node: usize,
    pub disk: Option<usize>,
    pub size_bytes: u64,
    pub in_sync: bool,
    /// It is in a failed log dir.
    pub offline: bool,
}

pub(crate) struct Placement {
    pub topic: usize,
    pub index: i32,
    /// What a new replica copies.
    pub size_bytes: u64,
    /// At most `size_bytes`.
    pub retained_bytes: u64,
    pub bytes_per_second: u64,
    pub burst_bytes_per_second: u64,
    pub origin: Vec<Slot>,
    /// As long as `origin`, and never empty. A node that is in both has the same position in both.
    pub slots: Vec<Slot>,
    /// The position of the preferred leader.
    pub leader: usize,
    /// The node that leads it before the plan.
    pub leading: Option<usize>,
    /// Why it cannot move.
    pub frozen: Option<Obstacle>,
    pub forbidden: bool,
    pub pinned: bool,
    /// The first rule that has changed it in this stage, other than evening out.
    pub reason: Option<Reason>,
}

impl Placement {
    pub fn is_healthy(&self) -> bool {
        self.frozen != Some(Obstacle::Offline) && self.origin.iter().all(|slot| slot.in_sync)
    }

    /// Why no replica can be copied, on whichever brokers they are.
    pub fn copy_obstacle(&self) -> Option<Obstacle> {
        self.frozen.or(self.forbidden.then_some(Obstacle::Forbidden))
    }

    /// What one replica, or the leader, adds to the load that `goal` levels.
    #[inline]
    pub fn amount(&self, goal: Reason) -> u64 {
        if goal == Reason::Bytes { self.retained_bytes } else { self.bytes_per_second }
    }

    pub fn is_changed(&self) -> bool {
        self.leader != 0 || self.slots != self.origin
    }

    #[inline]
    pub fn position(&self, node: usize) -> Option<usize> {
        self.slots.iter().position(|slot| slot.node == node)
    }

    #[inline]
    pub fn original(&self, node: usize) -> Option<Slot> {
        self.origin.iter().find(|slot| slot.node == node).copied()
    }

    /// The replicas that the stage creates, on another broker or in another log dir.
    pub fn copies(&self) -> impl Iterator<Item = &Slot> {
        self.slots.iter().filter(|slot| !self.origin.contains(slot))
    }

    /// Returns the replica that `from` had.
    pub fn replace(&mut self, from: usize, slot: Slot) -> Slot {
        let position = self.position(from).expect("only a node with a replica is a source");
        let replaced = std::mem::replace(&mut self.slots[position], slot);
        if let Some(home) = self.origin.iter().position(|original| original.node == slot.node) {
            self.slots.swap(position, home);
        }
        replaced
    }
}
