//! Two of three replicas lose different parts of a log, and brokers crash while they repair it.
//!
//! The final audit compares the files of every replica with all committed batches. A compacted topic has no
//! ledger, so its replicas are compared with the last value of each key.

use std::collections::BTreeMap;

use broker::messages::ids::PartitionKey;
use broker::partitions::partition::Partition;
use protocol::records::Batches;
use protocol::{Offset, PartitionIndex, Rng};
use sim::disk::Crash;
use sim::seeds;
use storage::{Disk, names};

use crate::audit::replica_on;
use crate::clients::{KEPT, LOOSE};
use crate::cluster::Cluster;
use crate::plan::{FaultKind, Plan, Work, pick};
use crate::simulation::{Report, Simulation};
use crate::tiered::THREE_NODES;
use crate::{outages, sum_up};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Topic {
    Plain,
    Compacted,
    Transactional,
    Tiered,
}

/// The last value of each key; `None` after a tombstone.
type Values = BTreeMap<Vec<u8>, Option<Vec<u8>>>;

impl Cluster {
    fn log_of(&self, number: usize, key: PartitionKey) -> &Partition {
        replica_on(&self.hosts[number], key).expect("it is open")
    }

    fn values_on(&self, number: usize, key: PartitionKey) -> Values {
        let log = &self.log_of(number, key).log;
        let mut values = Values::new();
        for (base, ..) in log.segments().filter(|(_, size, _)| *size > 0) {
            self.hosts[number].disk.peek(log.dir(), &names::segment_file(base, names::LOG), false, |bytes| {
                for batch in Batches::new(bytes).map(|batch| batch.expect("it is whole")) {
                    assert!(batch.check_crc().is_ok(), "node {number} keeps a corrupt batch");
                    for record in batch.records().into_iter().flatten().flatten() {
                        values.insert(
                            record.key.unwrap_or_default().to_vec(),
                            record.value.map(<[u8]>::to_vec),
                        );
                    }
                }
            });
        }
        values.retain(|_, value| value.is_some());
        values
    }
}

fn configure(simulation: &mut Simulation, topic: &'static str, configs: &[(&'static str, &'static str)]) {
    for &(name, value) in configs {
        simulation.add(move |client| client.set_config(topic, name, value));
        simulation.settle();
    }
}

/// Writes keys below `keys_count`, or their tombstones.
fn write_keys(
    simulation: &mut Simulation,
    rng: &mut Rng,
    values: &mut Values,
    count: usize,
    keys_count: u64,
) {
    let records = Vec::from_iter((0..count).map(|_| {
        let key = rng.below(keys_count).to_string().into_bytes();
        (key, (keys_count == 1 || !rng.one_in(4)).then(|| rng.next_u64().to_string().into_bytes()))
    }));
    values.extend(records.clone());
    simulation.add(move |client| client.write_keys(records));
    simulation.await_clients();
}

/// Damages up to two closed segments of a replica. The first one is never removed, since its log would start
/// later, and a stopped broker's only with its indexes left as evidence.
fn damage(simulation: &mut Simulation, rng: &mut Rng, key: PartitionKey, number: usize) {
    let (dir, segments) = simulation.on(|cluster| {
        let log = &cluster.log_of(number, key).log;
        (log.dir().to_owned(), Vec::from_iter(log.segments().map(|(base, size, _)| (base, size))))
    });
    let outage = pick(rng, &[None, Some(FaultKind::Stop), Some(FaultKind::Crash(Crash::Process, 0))]);
    if let Some(kind) = outage {
        simulation.inflict(number, kind, 1_000 + rng.below(6_000));
        let is_down = (0..2_000).any(|_| {
            simulation.pass(50);
            simulation.on(|cluster| cluster.hosts[number].node.is_none())
        });
        assert!(is_down, "L1 a stop does not end");
    }
    let closed = &segments[..segments.len().saturating_sub(2)];
    let mut indexes = Vec::from_iter((0..2).map(|_| rng.below(closed.len().max(1) as u64) as usize));
    indexes.dedup();
    simulation.on(|cluster| {
        cluster.audit.allow_rot(key, number, segments.last().expect("a log has a segment").0);
        let disk = &cluster.hosts[number].disk;
        for index in indexes.into_iter().filter(|index| closed.get(*index).is_some_and(|it| it.1 > 0)) {
            let path = names::segment_path(&dir, closed[index].0, names::LOG);
            match rng.below(4) {
                0 if index > 0 => disk.remove_file(&path).expect("it is there"),
                1 if index > 0 => disk.rot(&path, Vec::clear),
                _ => disk.rot(&path, |bytes| {
                    // No checksum covers the leader epoch, and `bit_rot` has the other fields of a header.
                    let mut at = 0;
                    let mut positions = Vec::new();
                    for batch in Batches::new(bytes).map_while(Result::ok) {
                        positions.push(at + 21 + rng.below(batch.total_len() as u64 - 21) as usize);
                        at += batch.total_len();
                    }
                    let first = rng.below(positions.len() as u64) as usize;
                    positions[first..].iter().take(1 + rng.below(3) as usize).for_each(|at| bytes[*at] ^= 1);
                }),
            }
        }
    });
}

fn run(seed: u64) -> Report {
    let rng = &mut Rng::new(seed);
    let mut values = Values::new();
    let topic = [Topic::Plain, Topic::Compacted, Topic::Transactional, Topic::Tiered][seed as usize % 4];
    let plan = match topic {
        Topic::Tiered => Plan::offloading(seed, THREE_NODES),
        _ => Plan { seed, ..outages::plan(1, 4, false) },
    };
    let mut simulation = Simulation::with_topics(&plan.clone().with_scrubbing());
    let name = if topic == Topic::Compacted { LOOSE } else { KEPT };
    configure(&mut simulation, name, &[("internal.segment.bytes", "1000"), ("local.retention.ms", "-2")]);
    match topic {
        Topic::Plain | Topic::Tiered => simulation.produce(30),
        Topic::Transactional => {
            simulation.schedule(&Plan { length_ms: 6_000, faults: Vec::new(), ..plan.clone() });
            (0..2).for_each(|id| simulation.add(move |client| client.work(Work::Transact(id))));
        }
        Topic::Compacted => {
            let lag_ms = pick(rng, &["0", "1000000000"]);
            let configs = [
                ("unclean.leader.election.enable", "false"),
                ("min.insync.replicas", "2"),
                ("min.compaction.lag.ms", lag_ms),
                ("min.cleanable.dirty.ratio", "0.01"),
                ("delete.retention.ms", "1000"),
                ("file.delete.delay.ms", "0"),
                ("cleanup.policy", "compact"),
            ];
            configure(&mut simulation, name, &configs);
            write_keys(&mut simulation, rng, &mut values, 120, 100);
        }
    }
    simulation.settle();
    simulation.pass(20_000);

    let id = simulation.on(|cluster| cluster.audit.image.topic_named(name).expect("it was created").id);
    let key = PartitionKey { topic: id, partition: PartitionIndex(0) };
    let brokers = Vec::from_iter(plan.brokers.iter().map(|id| *id as usize));
    let intact = pick(rng, &plan.brokers);
    for &number in brokers.iter().filter(|number| **number != intact as usize) {
        damage(&mut simulation, rng, key, number);
    }
    if topic == Topic::Compacted {
        // The intact replica compacts further than the others can.
        configure(&mut simulation, name, &[("min.compaction.lag.ms", "0")]);
    }
    for _ in 0..rng.below(4) {
        // The crash comes after some more disk operations.
        let crash = FaultKind::Crash(pick(rng, &[Crash::Process, Crash::Machine]), rng.below(30));
        simulation.inflict(pick(rng, &brokers), crash, rng.below(3_000));
        simulation.pass(rng.below(5_000));
    }
    simulation.on(|cluster| cluster.armed.clear());
    // The scrubber finds what no fetch reads.
    for round in 0.. {
        simulation.settle();
        match topic {
            Topic::Compacted => write_keys(&mut simulation, rng, &mut values, 15, 1),
            _ => simulation.produce(2),
        }
        simulation.pass(8_000);
        let has_holes = simulation
            .on(|cluster| brokers.iter().any(|it| !cluster.log_of(*it, key).log.holes().is_empty()));
        if round > 1 && !has_holes {
            break;
        }
        assert!(round < 25, "a hole stays: {topic:?}");
    }
    simulation.add(async |mut client| client.drain().await);
    simulation.settle();
    values.retain(|_, value| value.is_some());
    simulation.on(|cluster| {
        let transactions = |number| {
            let log = &cluster.log_of(number, key).log;
            let aborted =
                log.aborted(Offset::ZERO, log.end()).map(|txn| (txn.producer_id, txn.first, txn.last));
            (Vec::from_iter(aborted), log.last_stable_offset())
        };
        for &number in &brokers {
            match topic {
                Topic::Compacted => assert_eq!(cluster.values_on(number, key), values, "node {number}"),
                _ => assert_eq!(transactions(number), transactions(intact as usize), "node {number}"),
            }
        }
    });
    simulation.end()
}

#[test]
fn seeded_damage_of_two_replicas_is_repaired_despite_crashes() {
    sum_up(seeds::run("REPAIR", 4, run));
}
