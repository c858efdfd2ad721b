//! The cluster as the rules change it, with the counts and disk space that follow from each change.
//!
//! A rule may move a replica many times. Only the difference between a stage's start and end becomes a move.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::ops::Range;

use crate::cluster::{Broker, BrokerId, BrokerState, Cluster, Goals, Partition, Replica, Topic};
use crate::disks::{Disk, Limit};
use crate::placement::{Placement, Slot};
use crate::plan::{Move, Obstacle, Reason};

pub(crate) struct Model<'a> {
    /// Sorted by id.
    pub nodes: Vec<Node<'a>>,
    /// Each topic with its range of `placements`, which is sorted by size.
    pub topics: Vec<(&'a Topic, Range<usize>)>,
    pub placements: Vec<Placement>,
    /// Where disks differ, the counts of the nodes that take replicas are raised by `quotas`.
    pub replicas: Tally,
    pub leaders: Tally,
    /// The steps that have been considered. It stands in for a clock.
    work: Cell<u64>,
}

pub(crate) struct Node<'a> {
    pub id: BrokerId,
    /// `None` for a broker that is not registered.
    pub rack: Option<usize>,
    pub state: BrokerState,
    pub disks: Vec<Disk<'a>>,
    /// Why it is to be emptied.
    pub evacuation: Option<Reason>,
    /// Why controllers reject a replica list that names it.
    pub rejection: Option<Obstacle>,
    pub has_failed_dir: bool,
    /// Its offline replicas are to be rebuilt elsewhere.
    pub replaces_offline: bool,
}

/// The rack of the brokers that have none.
pub(crate) const NO_RACK: usize = 0;

/// A count for each node, per topic and in all.
pub(crate) struct Tally {
    cells: Vec<u32>,
    totals: Vec<u32>,
}

impl Tally {
    fn new(topics_count: usize, nodes_count: usize) -> Self {
        Self { cells: vec![0; topics_count * nodes_count], totals: vec![0; nodes_count] }
    }

    /// By node, for one topic or for all.
    #[inline]
    pub fn of(&self, topic: Option<usize>) -> &[u32] {
        let width = self.totals.len();
        topic.map_or(&self.totals, |topic| &self.cells[topic * width..][..width])
    }

    pub fn raise(&mut self, topic: Option<usize>, node: usize, count: u32) {
        match topic {
            Some(topic) => self.cells[topic * self.totals.len() + node] += count,
            None => self.totals[node] += count,
        }
    }

    fn add(&mut self, topic: usize, node: usize) {
        self.cells[topic * self.totals.len() + node] += 1;
        self.totals[node] += 1;
    }

    fn shift(&mut self, topic: usize, from: usize, to: usize) {
        self.cells[topic * self.totals.len() + from] -= 1;
        self.totals[from] -= 1;
        self.add(topic, to);
    }
}

impl Node<'_> {
    pub fn takes_leaders(&self) -> bool {
        self.state == BrokerState::Active && self.evacuation.is_none()
    }

    pub fn takes_repairs(&self) -> bool {
        self.takes_leaders()
            && self.rejection.is_none()
            && (self.disks.is_empty() || self.disks.iter().any(|disk| !disk.dir.cordoned))
    }

    pub fn takes_replicas(&self) -> bool {
        self.takes_repairs() && !self.has_failed_dir
    }

    /// Of all its log dirs, if that is known.
    pub fn capacity_bytes(&self) -> Option<f64> {
        let sizes =
            self.disks.iter().map(|disk| (disk.dir.total_bytes > 0).then_some(disk.dir.total_bytes as f64));
        sizes.sum::<Option<f64>>().filter(|_| !self.disks.is_empty())
    }

    /// The size of the largest replica that evening out may add.
    pub fn free_bytes(&self) -> i128 {
        self.disks.iter().map(|disk| disk.free_bytes(Limit::Target)).max().unwrap_or(i128::MAX)
    }

    /// Counts what a move in flight has yet to copy. If its log dir is unknown, every one keeps the space.
    /// A shared volume is a guess, so the other log dirs on it keep the space but are not relieved for it.
    fn expect_bytes(&mut self, target: Option<usize>, bytes: u64) {
        let Some(disk) = target else {
            return self.disks.iter_mut().for_each(|disk| disk.peak_bytes += i128::from(bytes));
        };
        self.add_bytes(disk, 0, bytes.into());
        self.disks[disk].used_bytes += i128::from(bytes);
    }

    fn add_bytes(&mut self, disk: usize, used_bytes: i128, peak_bytes: i128) {
        let volume = self.disks[disk].volume;
        for disk in self.disks.iter_mut().filter(|disk| disk.volume == volume) {
            disk.used_bytes += used_bytes;
            disk.peak_bytes += peak_bytes;
        }
    }

    fn known_disk(&self, dir: Option<usize>) -> Option<usize> {
        if self.disks.len() == 1 { Some(0) } else { dir.filter(|&dir| dir < self.disks.len()) }
    }
}

impl<'a> Model<'a> {
    pub fn new(cluster: &'a Cluster, goals: &Goals) -> Self {
        let nodes = nodes(cluster, goals);
        let tally = || Tally::new(cluster.topics.len(), nodes.len());
        let replicas = tally();
        let leaders = tally();
        let topics = Vec::new();
        let placements = Vec::new();
        let mut model = Self { nodes, topics, placements, replicas, leaders, work: Cell::new(0) };
        // The order of a Metadata response must not decide between equally good plans.
        let mut topics: Vec<&Topic> = cluster.topics.iter().collect();
        topics.sort_by_key(|topic| &topic.name);
        for topic in topics {
            let start = model.placements.len();
            for partition in &topic.partitions {
                model.add_partition(model.topics.len(), partition, topic.forbidden);
            }
            model.placements[start..].sort_by_key(|placement| (placement.size_bytes, placement.index));
            model.topics.push((topic, start..model.placements.len()));
        }
        model
    }

    /// Why the replica has to leave its broker.
    pub fn evacuation(&self, slot: &Slot) -> Option<Reason> {
        let node = &self.nodes[slot.node];
        node.evacuation.or((slot.offline && node.replaces_offline).then_some(Reason::FailedDisk(node.id)))
    }

    /// Whether the replica protects nothing at the moment.
    pub fn is_lost(&self, slot: &Slot) -> bool {
        slot.offline || matches!(self.nodes[slot.node].state, BrokerState::Fenced { .. })
    }

    /// A replica for which controllers would reject any new list that keeps it, and why.
    pub fn rejection(&self, partition: usize) -> Option<(Slot, Obstacle)> {
        let mut slots = self.placements[partition].slots.iter();
        slots.find_map(|slot| Some((*slot, self.nodes[slot.node].rejection?)))
    }

    /// Whether the replica of `from` may go to `to`, space apart.
    pub fn suits(&self, partition: usize, from: usize, to: usize) -> bool {
        self.add_work(1);
        self.placements[partition].position(to).is_none() && self.keeps_racks(partition, from, to)
    }

    pub fn has_space(&self, partition: usize, node: usize, limit: Limit) -> bool {
        let placement = &self.placements[partition];
        let disks = &self.nodes[node].disks;
        match placement.original(node) {
            Some(original) => original.disk.is_none_or(|disk| !disks[disk].relieved),
            None => disks.is_empty() || disks.iter().any(|disk| disk.accepts(placement.size_bytes, limit)),
        }
    }

    /// A new replica in the emptiest log dir of `node` that has the space, if there is one.
    pub fn new_slot(&self, partition: usize, node: usize, limit: Limit) -> Slot {
        let size_bytes = self.placements[partition].size_bytes;
        let disks = &self.nodes[node].disks;
        let disk = (0..disks.len())
            .filter(|&disk| disks[disk].accepts(size_bytes, limit))
            .min_by_key(|&disk| (disks[disk].percent(), disks[disk].replicas_count));
        Slot { node, disk, size_bytes, in_sync: true, offline: false }
    }

    /// The replica that `node` had at the start of the stage, or else a new one.
    pub fn slot_on(&self, partition: usize, node: usize, limit: Limit) -> Slot {
        self.placements[partition].original(node).unwrap_or_else(|| self.new_slot(partition, node, limit))
    }

    /// Puts `slot` in the place of the replica of `from`, and returns that replica.
    pub fn replace(&mut self, partition: usize, from: usize, slot: Slot) -> Slot {
        let placement = &mut self.placements[partition];
        let leader = placement.slots[placement.leader].node;
        let replaced = placement.replace(from, slot);
        self.replicas.shift(placement.topic, from, slot.node);
        self.leaders.shift(placement.topic, leader, placement.slots[placement.leader].node);
        for (slot, sign) in [(replaced, -1), (slot, 1)] {
            let (node, Some(disk)) = (&mut self.nodes[slot.node], slot.disk) else { continue };
            let bytes = sign as i128 * i128::from(slot.size_bytes);
            node.disks[disk].replicas_count = node.disks[disk].replicas_count.saturating_add_signed(sign);
            node.add_bytes(disk, bytes, if placement.origin.contains(&slot) { 0 } else { bytes });
        }
        replaced
    }

    /// Makes `node` the preferred leader, and returns the previous one.
    pub fn prefer(&mut self, partition: usize, node: usize) -> Slot {
        let placement = &mut self.placements[partition];
        let previous = placement.slots[placement.leader];
        placement.leader = placement.position(node).expect("only a replica becomes the leader");
        self.leaders.shift(placement.topic, previous.node, node);
        previous
    }

    /// Returns the stage's moves, and takes them as finished.
    pub fn finish_stage(&mut self) -> Vec<Move> {
        let mut moves = Vec::new();
        for partition in 0..self.placements.len() {
            let placement = &mut self.placements[partition];
            if !placement.is_changed() {
                continue;
            }
            placement.slots[..=std::mem::take(&mut placement.leader)].rotate_right(1);
            moves.push(self.describe(&self.placements[partition]));
            let placement = &mut self.placements[partition];
            for deleted in placement.origin.iter().filter(|slot| !placement.slots.contains(slot)) {
                if let Some(disk) = deleted.disk {
                    self.nodes[deleted.node].add_bytes(disk, 0, -i128::from(deleted.size_bytes));
                }
            }
            placement.origin.clone_from(&placement.slots);
            placement.reason = None;
        }
        moves.sort_by_key(|planned| planned.reason);
        moves
    }

    /// Without the quotas.
    pub fn count_replicas(&self) -> Tally {
        let mut tally = Tally::new(self.topics.len(), self.nodes.len());
        for placement in &self.placements {
            placement.slots.iter().for_each(|slot| tally.add(placement.topic, slot.node));
        }
        tally
    }

    #[inline]
    pub fn work(&self) -> u64 {
        self.work.get()
    }

    #[inline]
    pub fn add_work(&self, count: usize) {
        self.work.set(self.work.get() + count as u64);
    }

    fn describe(&self, placement: &Placement) -> Move {
        let ids = |slots: &[Slot]| slots.iter().map(|slot| self.nodes[slot.node].id).collect();
        let dir = |slot: &Slot| {
            let node = &self.nodes[slot.node];
            slot.disk
                .filter(|_| node.disks.len() > 1)
                .map(|disk| (node.id, node.disks[disk].dir.path.clone()))
        };
        let copies_count = placement.copies().count() as u64;
        Move {
            topic: self.topics[placement.topic].0.name.clone(),
            partition: placement.index,
            from: ids(&placement.origin),
            to: ids(&placement.slots),
            dirs: placement.copies().filter_map(dir).collect(),
            bytes: placement.size_bytes.saturating_mul(copies_count),
            reason: placement.reason.unwrap_or(if copies_count > 0 {
                Reason::Replicas
            } else {
                Reason::Leaders
            }),
        }
    }

    fn add_partition(&mut self, topic: usize, partition: &Partition, forbidden: bool) {
        let size_bytes = partition.replicas.iter().map(|replica| replica.size_bytes).max().unwrap_or(0);
        let mut slots: Vec<Slot> = Vec::with_capacity(partition.replicas.len());
        for replica in &partition.replicas {
            if slots.iter().all(|slot| self.nodes[slot.node].id != replica.broker) {
                slots.extend(self.add_replica(topic, partition, replica, size_bytes));
            }
        }
        let Some(first) = slots.first() else { return };
        self.leaders.add(topic, first.node);
        let in_flight = slots.len() < partition.replicas.len()
            || !partition.adding.is_empty()
            || partition.replicas.iter().any(|replica| replica.future.is_some());
        self.placements.push(Placement {
            topic,
            index: partition.index,
            size_bytes,
            retained_bytes: partition.retained_bytes.map_or(size_bytes, |bytes| bytes.min(size_bytes)),
            bytes_per_second: partition.bytes_per_second.unwrap_or(0),
            burst_bytes_per_second: partition.burst_bytes_per_second,
            origin: slots.clone(),
            slots,
            leader: 0,
            leading: partition
                .leader
                .and_then(|id| self.nodes.binary_search_by_key(&id, |node| node.id).ok()),
            forbidden,
            pinned: partition.pinned,
            frozen: match partition.leader {
                None => Some(Obstacle::Offline),
                Some(_) => in_flight.then_some(Obstacle::Reassigning),
            },
            reason: None,
        });
    }

    /// Returns the replica as it will be after the moves in flight, unless they remove it.
    fn add_replica(
        &mut self,
        topic: usize,
        of: &Partition,
        replica: &Replica,
        full_bytes: u64,
    ) -> Option<Slot> {
        let index = self.nodes.partition_point(|node| node.id < replica.broker);
        let node = &mut self.nodes[index];
        let adding = of.adding.contains(&node.id);
        let removing = of.removing.contains(&node.id);
        let mut disk = node.known_disk(replica.dir).filter(|_| !replica.offline);
        if let Some(disk) = disk.filter(|_| removing || replica.future.is_some()) {
            node.add_bytes(disk, -i128::from(replica.size_bytes), 0);
        }
        if removing {
            return None;
        }
        if let Some(future) = replica.future {
            disk = node.known_disk(Some(future.dir));
            node.expect_bytes(disk, full_bytes.saturating_sub(future.size_bytes));
        } else if !replica.offline && (adding || !replica.in_sync) {
            node.expect_bytes(disk, full_bytes - replica.size_bytes);
        }
        if let Some(disk) = disk {
            node.disks[disk].replicas_count += 1;
        }
        self.replicas.add(topic, index);
        let size_bytes = if adding || !replica.in_sync { full_bytes } else { replica.size_bytes };
        let in_sync = !replica.offline && (replica.in_sync || adding);
        Some(Slot { node: index, disk, size_bytes, in_sync, offline: replica.offline })
    }
}

/// The registered brokers, and those that only a partition names.
fn nodes<'a>(cluster: &'a Cluster, goals: &Goals) -> Vec<Node<'a>> {
    let mut brokers: BTreeMap<BrokerId, Option<&Broker>> =
        cluster.brokers.iter().map(|broker| (broker.id, Some(broker))).collect();
    let partitions = cluster.topics.iter().flat_map(|topic| &topic.partitions);
    for replica in partitions.flat_map(|partition| &partition.replicas) {
        brokers.entry(replica.broker).or_default();
    }
    let mut racks = BTreeMap::from([(None, NO_RACK)]);
    let node = |(id, broker): (BrokerId, Option<&'a Broker>)| {
        let next_rack = racks.len();
        let registered = broker.filter(|broker| !broker.unregistered);
        let failed_for_ms = broker.and_then(|broker| broker.failed_dir_for_ms);
        let dirs = broker.iter().flat_map(|broker| &broker.dirs);
        Node {
            id,
            rack: registered.map(|broker| *racks.entry(broker.rack.as_deref()).or_insert(next_rack)),
            state: broker.map_or(BrokerState::Fenced { for_ms: 0 }, |broker| broker.state),
            disks: dirs.enumerate().map(|(index, dir)| Disk::new(index, dir, goals)).collect(),
            evacuation: goals.leaving.contains(&id).then_some(Reason::Decommission(id)),
            rejection: match registered {
                None => Some(Obstacle::Unregistered(id)),
                Some(broker) => broker.cordoned.then_some(Obstacle::Cordoned(id)),
            },
            has_failed_dir: failed_for_ms.is_some(),
            replaces_offline: goals
                .replace_offline_after_ms
                .is_some_and(|ms| ms <= failed_for_ms.unwrap_or(0)),
        }
    };
    brokers.into_iter().map(node).collect()
}
