//! Which moves keep a partition's racks within one replica of each other, as Kafka's placer does.
//!
//! The brokers without a rack count as one rack. A replica on a broker that is not registered is in none.
//!
//! Invariant: a move that [`Model::keeps_racks`] allows never raises the sum of the squared replica counts
//! per rack, and never lowers the number of racks. Rack repair lowers that sum, so it ends.

use crate::model::{Model, NO_RACK};

impl Model<'_> {
    /// The partition's replicas in the rack of `node`.
    #[inline]
    pub fn in_rack(&self, partition: usize, node: usize) -> usize {
        let rack = self.nodes[node].rack;
        let slots = self.placements[partition].slots.iter();
        slots.filter(|slot| rack.is_some() && self.nodes[slot.node].rack == rack).count()
    }

    /// Like `in_rack`, without the replica of `from` and those that are lost or have to leave.
    pub fn staying_in_rack(&self, partition: usize, from: usize, node: usize) -> usize {
        let others = self.placements[partition].slots.iter().filter(|slot| slot.node != from);
        let in_rack = others.filter(|slot| self.nodes[slot.node].rack == self.nodes[node].rack);
        in_rack.filter(|slot| self.evacuation(slot).is_none() && !self.is_lost(slot)).count()
    }

    /// Whether the replica of `from` may go to the rack of `to`, which is registered.
    pub fn keeps_racks(&self, partition: usize, from: usize, to: usize) -> bool {
        let source = self.nodes[from].rack;
        let target = self.nodes[to].rack;
        if source == target || source.is_none() {
            return true;
        }
        // One pass, since evening out spends most of its time here.
        let mut surplus = 0;
        for slot in &self.placements[partition].slots {
            let rack = self.nodes[slot.node].rack;
            surplus += i32::from(rack == source) - i32::from(rack == target);
        }
        surplus > 0
    }

    /// Whether that move makes the racks more even.
    pub fn improves_racks(&self, partition: usize, from: usize, to: usize) -> bool {
        self.in_rack(partition, to) + 2 <= self.in_rack(partition, from)
    }

    /// Whether that move lowers the number of racks with a live replica. Brokers without a rack give no
    /// protection to lose, and neither does a single named rack.
    pub fn loses_rack(&self, partition: usize, from: usize, to: usize) -> bool {
        let others =
            self.placements[partition].slots.iter().filter(|slot| slot.node != from && !self.is_lost(slot));
        let racks = others.map(|slot| self.nodes[slot.node].rack);
        let has = |node: usize| racks.clone().any(|rack| rack == self.nodes[node].rack);
        let is_named = |rack: Option<usize>| rack.is_some_and(|rack| rack != NO_RACK);
        is_named(self.nodes[from].rack) && !has(from) && has(to) && racks.clone().any(is_named)
    }
}
