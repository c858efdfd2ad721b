//! Silent corruption of closed segments on leaders and followers, which only scrubbing finds.

use broker::messages::ids::PartitionKey;
use protocol::records::Batches;
use protocol::{PartitionIndex, Rng};
use sim::disk::Crash;
use sim::seeds;
use storage::names;

use crate::audit::replica_on;
use crate::clients::KEPT;
use crate::cluster::Cluster;
use crate::plan::{FaultKind, Plan, pick};
use crate::simulation::{Report, Simulation};
use crate::tiered::THREE_NODES;
use crate::{outages, sum_up};

impl Plan {
    pub fn with_scrubbing(mut self) -> Self {
        self.nodes
            .iter_mut()
            .for_each(|node| node.props.push(("corelog.scrub.interval.ms", "3000".to_owned())));
        self
    }
}

impl Cluster {
    fn first_partition(&self) -> PartitionKey {
        let topic = self.audit.image.topic_named(KEPT).expect("it was created").id;
        PartitionKey { topic, partition: PartitionIndex(0) }
    }

    /// Flips a bit in a batch of a closed segment, unless that batch is in `rotten` already.
    fn rot(&mut self, number: usize, rng: &mut Rng, rotten: &mut Vec<i64>) {
        let host = &self.hosts[number];
        let log = &replica_on(host, self.first_partition()).expect("it is open").log;
        let index = rng.below(log.segments_count() as u64 - 1) as usize;
        let (base, ..) = log.segments().nth(index).expect("it has rolled");
        let (end, ..) = log.segments().nth(index + 1).expect("it is closed");
        self.audit.allow_rot(self.first_partition(), number, end);
        host.disk.rot(&names::segment_path(log.dir(), base, names::LOG), |bytes| {
            let batches = Batches::new(bytes).map_while(Result::ok);
            let batches = Vec::from_iter(batches.map(|it| (it.base_offset().0, it.total_len())));
            let (before, rest) = batches.split_at(rng.below(batches.len() as u64) as usize);
            let start = before.iter().map(|(_, size)| size).sum::<usize>();
            let (offset, size) = rest[0];
            if !rotten.contains(&offset) {
                rotten.push(offset);
                // No checksum covers the leader epoch.
                let byte = Some(rng.below(size as u64) as usize).filter(|it| !(12..16).contains(it));
                bytes[start + byte.unwrap_or(size - 1)] ^= 1 << rng.below(8);
            }
        });
    }

    fn has_holes(&self) -> bool {
        let mut replicas = self.hosts.iter().filter_map(|host| replica_on(host, self.first_partition()));
        replicas.any(|replica| !replica.log.holes().is_empty())
    }
}

/// The final audit compares the files of every replica with all committed batches.
fn run(seed: u64, restarts_count: u64) -> Report {
    let rng = &mut Rng::new(seed);
    let mut rotten = Vec::new();
    let is_tiered = seed % 2 == 1;
    let plan = match is_tiered {
        true => Plan::offloading(seed, THREE_NODES),
        false => Plan { seed, ..outages::plan(1, 4, false) },
    };
    let mut simulation = Simulation::with_topics(&plan.clone().with_scrubbing());
    simulation.add(|client| client.set_config(KEPT, "internal.segment.bytes", "1000"));
    simulation.add(|client| client.set_config(KEPT, "local.retention.ms", "-2"));
    simulation.settle();
    simulation.produce(25);
    for id in &plan.brokers {
        if rotten.is_empty() || !rng.one_in(4) {
            simulation.on(|cluster| cluster.rot(*id as usize, rng, &mut rotten));
        }
    }
    simulation.pass(rng.below(6_000));
    for _ in 0..restarts_count {
        let crash = FaultKind::Crash(pick(rng, &[Crash::Process, Crash::Machine]), rng.below(8));
        let kind = pick(rng, &[crash, crash, FaultKind::Stop]);
        simulation.inflict(pick(rng, &plan.brokers) as usize, kind, rng.below(3_000));
        simulation.pass(rng.below(4_000));
    }
    if restarts_count > 0 {
        simulation.settle();
    }
    for round in 0.. {
        simulation.produce(2);
        if round > 0 && !simulation.on(|cluster| cluster.has_holes()) {
            break;
        }
        assert!(round < 25, "the batches at {rotten:?} are not repaired");
    }
    simulation.add(async |mut client| client.drain().await);
    simulation.settle();
    let report = simulation.end();
    // The marks lack the log messages of a node that crashed in a disk operation.
    let is_logged = report.marks.contains_key("found corrupt batches; fetches of these offsets fail");
    assert!(is_logged || restarts_count > 0);
    report
}

#[test]
fn seeded_bit_rot_at_different_offsets_is_repaired_on_every_replica() {
    sum_up(seeds::run("ROT", 3, |seed| run(seed, 0)));
}

#[test]
fn seeded_bit_rot_is_repaired_despite_crashes() {
    sum_up(seeds::run("ROT", 1, |seed| run(seed, 1 + seed % 3)));
}

/// The leader has not found its corrupt base offset yet, when a follower compares the logs to repair a hole.
#[test]
fn a_follower_keeps_its_copy_of_a_batch_whose_base_offset_is_corrupt_on_the_leader() {
    const SEED: u64 = 77_000_109;
    run(SEED, 1 + SEED % 3);
}

/// The controller prefers the first two replicas, which both lack the batch.
#[test]
fn replicas_with_the_same_corrupt_batch_return_to_the_isr_and_are_repaired_if_one_is_intact() {
    for count in [2, 3] {
        let mut simulation = Simulation::with_topics(&outages::plan(1, 4, false).with_scrubbing());
        simulation.add(|client| client.set_config(KEPT, "internal.segment.bytes", "1000"));
        simulation.settle();
        simulation.produce(12);
        simulation.on(|cluster| {
            let key = cluster.first_partition();
            let state = cluster.audit.image.partition(key.topic, key.partition).expect("it exists");
            for id in state.replicas.clone().iter().take(count) {
                cluster.rot(id.0 as usize, &mut Rng::new(1), &mut Vec::new());
            }
        });
        simulation.pass(20_000);
        simulation.settle();
        assert_eq!(simulation.on(|cluster| cluster.has_holes()), count == 3);
    }
}
