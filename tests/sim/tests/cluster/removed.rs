//! The oldest `.log` files of some replicas are removed or emptied, while their brokers run or are down.
//!
//! S9 bounds how far the log start offset may move. S10: in the end every replica is in sync, without a hole.

use broker::messages::ids::PartitionKey;
use protocol::{Offset, PartitionIndex, Rng};
use sim::disk::Crash;
use sim::seeds;
use storage::{Disk, names};

use crate::audit::replica_on;
use crate::clients::TRIMMED;
use crate::plan::{FaultKind, Plan, pick};
use crate::simulation::{Report, Simulation};
use crate::tiered::THREE_NODES;
use crate::{outages, sum_up};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Topic {
    Plain,
    Compacted,
    /// All closed segments have been copied.
    Tiered,
}

fn produce(simulation: &mut Simulation, count: usize) {
    simulation.add(async move |mut client| {
        for _ in 0..count {
            client.produce_once(TRIMMED, 0).await;
        }
    });
    simulation.await_clients();
    simulation.pass(6_000);
}

fn run(seed: u64) -> Report {
    let rng = &mut Rng::new(seed);
    let topic = [Topic::Plain, Topic::Compacted, Topic::Tiered][seed as usize % 3];
    let plan = match topic {
        Topic::Tiered => Plan::offloading(seed, THREE_NODES),
        _ => Plan { seed, ..outages::plan(1, 4, false) },
    };
    let mut simulation = Simulation::with_topics(&plan.clone().with_scrubbing());
    let policy = if topic == Topic::Compacted { "compact" } else { "delete" };
    for (name, value) in [
        ("internal.segment.bytes", "1000"),
        ("local.retention.ms", "-2"),
        ("local.retention.bytes", "-2"),
        ("retention.bytes", "-1"),
        // The audit allows no gaps in this topic.
        ("min.compaction.lag.ms", "1000000000"),
        ("cleanup.policy", policy),
    ] {
        simulation.add(move |client| client.set_config(TRIMMED, name, value));
        simulation.settle();
    }
    produce(&mut simulation, 25);
    simulation.settle();

    let id = simulation.on(|cluster| cluster.audit.image.topic_named(TRIMMED).expect("it was created").id);
    let key = PartitionKey { topic: id, partition: PartitionIndex(0) };
    let outage = pick(rng, &[None, Some(FaultKind::Stop), Some(FaultKind::Crash(Crash::Process, 0))]);
    let leader = simulation.on(|cluster| cluster.audit.leader_of(TRIMMED)).expect("it has a leader");
    // The directory of each replica, the base offsets of the files that it loses, and the next base offset.
    let losses = Vec::from_iter(plan.brokers.iter().map(|id| {
        let number = *id as usize;
        simulation.on(|cluster| {
            let log = &replica_on(&cluster.hosts[number], key).expect("it is open").log;
            let mut bases = Vec::from_iter(log.segments().map(|(base, ..)| base));
            bases.truncate(if rng.one_in(4) { 1 } else { 2 + rng.below(3) as usize });
            let end = bases.pop().expect("a log has a segment");
            (number, log.dir().to_owned(), bases, end)
        })
    }));
    let ends = || losses.iter().map(|(.., end)| *end);
    let is_only_leader = losses.iter().all(|(number, _, bases, _)| *number == leader || bases.is_empty());
    let start_max = match topic {
        Topic::Plain if outage.is_some() || !is_only_leader => ends().max(),
        Topic::Plain | Topic::Compacted => ends().min(),
        Topic::Tiered => Some(Offset::ZERO),
    };
    simulation.on(|cluster| cluster.audit.deletes(key, start_max.expect("there are brokers").0));

    for (number, dir, bases, end) in losses.iter().filter(|(_, _, bases, _)| !bases.is_empty()) {
        if let Some(kind) = outage {
            simulation.inflict(*number, kind, 1_000 + rng.below(6_000));
            let is_down = (0..2_000).any(|_| {
                simulation.pass(50);
                simulation.on(|cluster| cluster.hosts[*number].node.is_none())
            });
            assert!(is_down, "L1 a stop does not end");
        }
        let is_emptied = rng.one_in(3);
        simulation.on(|cluster| {
            cluster.audit.allow_rot(key, *number, *end);
            let disk = &cluster.hosts[*number].disk;
            for path in bases.iter().map(|base| names::segment_path(dir, *base, names::LOG)) {
                match is_emptied {
                    true => disk.rot(&path, Vec::clear),
                    false => disk.remove_file(&path).expect("it is there"),
                }
            }
        });
    }
    // The scrubber finds the files that no fetch reads.
    simulation.pass(20_000);
    for round in 0.. {
        simulation.settle();
        produce(&mut simulation, 2);
        let has_holes = simulation.on(|cluster| {
            cluster
                .hosts
                .iter()
                .any(|host| replica_on(host, key).is_some_and(|it| !it.log.holes().is_empty()))
        });
        if !has_holes {
            break;
        }
        assert!(round < 25, "S10 a hole stays: {topic:?}, {outage:?}, {losses:?}");
    }
    simulation.settle();
    simulation.end()
}

#[test]
fn seeded_removals_of_old_segments_leave_no_hole_and_delete_no_more_than_allowed() {
    sum_up(seeds::run("REMOVED", 3, run));
}
