//! The members by rack and free space, so that a search skips those that cannot take a replica.

use std::cmp::Reverse;

use crate::model::Model;

pub(super) struct Targets {
    /// For each rack, its nodes with the size of the largest replica that fits, the most space first.
    racks: Vec<Vec<(Reverse<i128>, usize)>>,
}

impl Targets {
    pub fn new(model: &Model, nodes: impl Iterator<Item = usize>) -> Self {
        let mut racks = Vec::new();
        for node in nodes {
            let Some(rack) = model.nodes[node].rack else { continue };
            racks.resize(racks.len().max(rack + 1), Vec::new());
            racks[rack].push((Reverse(model.nodes[node].free_bytes()), node));
        }
        racks.iter_mut().for_each(|nodes| nodes.sort_unstable());
        Self { racks }
    }

    pub fn on_space_changed(&mut self, model: &Model, node: usize) {
        let Some(nodes) = model.nodes[node].rack.and_then(|rack| self.racks.get_mut(rack)) else { return };
        if let Some(index) = nodes.iter().position(|&(_, other)| other == node) {
            let entry = (Reverse(model.nodes[node].free_bytes()), node);
            nodes.remove(index);
            nodes.insert(nodes.partition_point(|other| *other < entry), entry);
        }
    }

    /// The size of the largest replica that fits anywhere, or 0.
    pub fn free_bytes_max(&self) -> u64 {
        let most = self.racks.iter().filter_map(|nodes| Some(nodes.first()?.0.0)).max();
        u64::try_from(most.unwrap_or(0).max(0)).unwrap_or(u64::MAX)
    }

    /// The nodes with the space for a new replica, in the racks to which the replica of `from` may go.
    pub fn with_space(&self, model: &Model, partition: usize, from: usize) -> impl Iterator<Item = usize> {
        let size_bytes = i128::from(model.placements[partition].size_bytes);
        let fits = move |(Reverse(free_bytes), _): &&(Reverse<i128>, usize)| *free_bytes >= size_bytes;
        let racks = self.racks.iter().filter(move |nodes| {
            nodes.first().filter(fits).is_some_and(|&(_, to)| model.keeps_racks(partition, from, to))
        });
        racks.flat_map(move |nodes| nodes.iter().take_while(fits)).map(|&(_, node)| node)
    }

    /// The nodes without the space for a new replica of this size.
    pub fn without_space(&self, size_bytes: u64) -> impl Iterator<Item = usize> {
        let is_full =
            move |(Reverse(free_bytes), _): &&(Reverse<i128>, usize)| *free_bytes < size_bytes.into();
        self.racks.iter().flat_map(move |nodes| nodes.iter().rev().take_while(is_full)).map(|&(_, node)| node)
    }
}
