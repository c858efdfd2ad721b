//! The oracle for bytes: a textbook minimum-cost flow, by successive shortest paths.

use super::clusters::partitions;
use super::rules::{ids, size};
use crate::{BrokerId, Cluster};

/// From, to, remaining capacity and cost. An edge and its reverse differ in the last bit of their index.
#[derive(Default)]
struct Network {
    edges: Vec<(usize, usize, usize, i64)>,
    vertices_count: usize,
}

const SOURCE: usize = 0;
const SINK: usize = 1;
/// The cost of each unit above the mean, rounded down. It outweighs all bytes, so every lower bound is met.
const SURCHARGE: i64 = 1 << 44;

/// The fewest bytes to copy so that `brokers` have all replicas, within one of even per topic and in all.
pub fn least_bytes(cluster: &Cluster, brokers: &[BrokerId]) -> u64 {
    let mut network = Network { vertices_count: 2, ..Network::default() };
    let replicas_count = partitions(cluster).map(|partition| partition.replicas.len()).sum();
    let totals = network.share_out(replicas_count, &vec![SINK; brokers.len()]);
    for topic in &cluster.topics {
        let cells = network.share_out(topic.partitions.iter().map(|p| p.replicas.len()).sum(), &totals);
        for partition in &topic.partitions {
            let vertex = network.add_vertex();
            network.add_edge(SOURCE, vertex, partition.replicas.len(), 0);
            for (broker, &cell) in brokers.iter().zip(&cells) {
                let bytes = if ids(partition).contains(broker) { 0 } else { size(partition) };
                network.add_edge(vertex, cell, 1, bytes as i64);
            }
        }
    }
    ((0..replicas_count).map(|_| network.augment()).sum::<i64>() % SURCHARGE) as u64
}

impl Network {
    fn add_vertex(&mut self) -> usize {
        self.vertices_count += 1;
        self.vertices_count - 1
    }

    fn add_edge(&mut self, from: usize, to: usize, capacity: usize, cost: i64) {
        self.edges.extend([(from, to, capacity, cost), (to, from, 0, -cost)]);
    }

    /// A new vertex in front of each target, which passes on an even share of `count`.
    fn share_out(&mut self, count: usize, targets: &[usize]) -> Vec<usize> {
        let add = |&target: &usize| {
            let vertex = self.add_vertex();
            self.add_edge(vertex, target, count / targets.len(), 0);
            self.add_edge(vertex, target, 1, SURCHARGE);
            vertex
        };
        targets.iter().map(add).collect()
    }

    /// Sends one unit along the cheapest path, and returns its cost.
    fn augment(&mut self) -> i64 {
        let mut distances = vec![i64::MAX; self.vertices_count];
        let mut parents = vec![0; self.vertices_count];
        distances[SOURCE] = 0;
        let mut changed = true;
        while std::mem::take(&mut changed) {
            for (edge, &(from, to, capacity, cost)) in self.edges.iter().enumerate() {
                if capacity > 0 && distances[from] < i64::MAX && distances[from] + cost < distances[to] {
                    distances[to] = distances[from] + cost;
                    parents[to] = edge;
                    changed = true;
                }
            }
        }
        assert!(distances[SINK] < i64::MAX);
        let mut vertex = SINK;
        while vertex != SOURCE {
            self.edges[parents[vertex]].2 -= 1;
            self.edges[parents[vertex] ^ 1].2 += 1;
            vertex = self.edges[parents[vertex]].0;
        }
        distances[SINK]
    }
}
