//! Which moves keep a partition's racks within one replica of each other, as Kafka's placer does.
//!
//! The brokers without a rack count as one rack. A replica on a broker that is not registered is in none.
//!
//! Invariant: a move that [`Model::keeps_racks`] allows never raises the sum of the squared replica counts
//! per rack, and never lowers the number of racks. Rack repair lowers that sum, so it ends.

use crate::model::Model;

impl Model<'_> {
    /// The partition's replicas in the rack of `node`.
    #[inline]
    pub fn in_rack(&self, partition: usize, node: usize) -> usize {
        let rack = self.nodes[node].rack;
        let slots = self.placements[partition].slots.iter();
        slots.filter(|slot| rack.is_some() && self.nodes[slot.node].rack == rack).count()
    }

    /// Like `in_rack`, without the replica of `from` and those on brokers that are emptied.
    pub fn staying_in_rack(&self, partition: usize, from: usize, node: usize) -> usize {
        let others = self.placements[partition].slots.iter().filter(|slot| slot.node != from);
        let nodes = others.map(|slot| &self.nodes[slot.node]);
        nodes.filter(|other| other.rack == self.nodes[node].rack && other.evacuation.is_none()).count()
    }

    /// Whether the replica of `from` may go to the rack of `to`, which is registered.
    pub fn keeps_racks(&self, partition: usize, from: usize, to: usize) -> bool {
        let (source, target) = (self.nodes[from].rack, self.nodes[to].rack);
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

    /// Whether that move lowers the partition's number of racks.
    pub fn loses_rack(&self, partition: usize, from: usize, to: usize) -> bool {
        self.in_rack(partition, from) == 1 && !self.keeps_racks(partition, from, to)
    }
}
