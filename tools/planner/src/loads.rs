//! Each broker's load as a plan shows it, with the leaders as they are or as the elections leave them.

use crate::disks::Disk;
use crate::model::{Model, Node};
use crate::placement::Placement;
use crate::plan::{DirLoad, Load};

impl Model<'_> {
    pub fn loads(&self, after_elections: bool) -> Vec<Load> {
        let mut partitions = self.topics.iter().flat_map(|(topic, _)| &topic.partitions);
        let rate = partitions.any(|partition| partition.bytes_per_second.is_some()).then_some(0);
        let dir = |disk: &Disk| DirLoad { percent: disk.percent(), ..DirLoad::default() };
        let load = |node: &Node| Load {
            broker: node.id,
            bytes_per_second: rate,
            leader_bytes_per_second: rate,
            disk_percent: node.disks.iter().filter_map(Disk::percent).max(),
            dirs: node.disks.iter().map(dir).collect(),
            ..Load::default()
        };
        let mut loads: Vec<Load> = self.nodes.iter().map(load).collect();
        for placement in &self.placements {
            let written = placement.bytes_per_second.saturating_add(placement.burst_bytes_per_second);
            let add_rate = |sum: &mut Option<u64>| *sum = sum.map(|sum| sum.saturating_add(written));
            for slot in &placement.slots {
                let load = &mut loads[slot.node];
                load.replicas += 1;
                load.bytes = load.bytes.saturating_add(slot.size_bytes);
                add_rate(&mut load.bytes_per_second);
                if let Some(disk) = slot.disk {
                    let dir = &mut load.dirs[disk];
                    dir.replicas += 1;
                    dir.bytes = dir.bytes.saturating_add(slot.size_bytes);
                }
            }
            loads[placement.slots[placement.leader].node].leaders += 1;
            let leader = if after_elections { self.final_leader(placement) } else { placement.leading };
            if let Some(leader) = leader {
                loads[leader].leading += 1;
                add_rate(&mut loads[leader].leader_bytes_per_second);
            }
        }
        loads
    }

    /// A leader that loses its replica is replaced by the controller, without an election of ours.
    pub fn elections_count(&self) -> usize {
        let is_due = |placement: &&Placement| {
            placement.leading.is_some_and(|node| placement.position(node).is_some())
                && self.final_leader(placement) != placement.leading
        };
        self.placements.iter().filter(is_due).count()
    }

    fn final_leader(&self, placement: &Placement) -> Option<usize> {
        let now = placement.leading?;
        let preferred = placement.slots[placement.leader];
        if placement.frozen.is_some() {
            Some(now)
        } else if preferred.in_sync && self.nodes[preferred.node].takes_leaders() {
            Some(preferred.node)
        } else if placement.position(now).is_some() {
            Some(now)
        } else {
            placement.slots.iter().find(|slot| slot.in_sync).map(|slot| slot.node)
        }
    }
}
