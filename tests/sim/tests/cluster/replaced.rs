//! A leader is replaced while a frozen follower keeps Produces pending, with and without idempotence.

use std::collections::{BTreeMap, BTreeSet};

use broker::messages::ids::PartitionKey;
use history::{Event, Violation, on_off};
use protocol::{PartitionIndex, Rng};
use sim::queue::MS;
use sim::seeds;

use crate::clients::KEPT;
use crate::plan::{FaultProfile, Plan, pick};
use crate::simulation::{Report, Simulation};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Cause {
    Election,
    Removal,
    Stop,
}

/// A controller and three brokers, with Kafka's timing.
fn plan(seed: u64) -> Plan {
    let mut plan = Plan::with_layouts(seed, FaultProfile::Rough, &[(1, 1, 4)]);
    let tuned = ["broker.", "replica.", "leader.", "controller.quorum.fetch.", "metadata.", "corelog."];
    for shape in &mut plan.nodes {
        shape.props.retain(|(key, _)| !tuned.iter().any(|prefix| key.starts_with(prefix)));
    }
    plan
}

/// The event loop sends its last responses before the process exits. `FaultKind::Stop` would drop them.
fn stop(simulation: &mut Simulation, number: usize) {
    simulation.on(|cluster| cluster.hosts[number].node.as_mut().expect("it runs").stop(&mut cluster.queue));
    let has_stopped = (0..300).any(|_| {
        simulation.pass(100);
        simulation.on(|cluster| cluster.hosts[number].node.as_ref().is_some_and(|node| node.is_stopped()))
    });
    assert!(has_stopped, "L1 a clean stop does not end");
    simulation.pass(100);
    simulation.on(|cluster| cluster.end(number));
}

fn run(seed: u64) -> Report {
    let rng = &mut Rng::new(seed);
    let cause = [Cause::Election, Cause::Removal, Cause::Stop][seed as usize % 3];
    let mut simulation = Simulation::with_topics(&plan(seed));
    simulation.on(|cluster| cluster.net.latency_max = pick(rng, &[MS, 5 * MS]));
    let mut producer = 0;
    simulation.add(|client| {
        producer = client.number();
        client.produce_without_idempotence()
    });
    // The replaced leader holds this one's Produce.
    simulation.add(async |mut client| _ = client.time_writes(0).await);
    simulation.pass(1_000 + rng.below(1_000));

    let old = simulation.on(|cluster| cluster.audit.leader_of(KEPT)).expect("it has a leader") as i32;
    let one = old % 3 + 1;
    let other = (old + 1) % 3 + 1;
    let (successor, frozen) = pick(rng, &[(one, other), (other, one)]);
    let frozen_ms = 3_000 + rng.below(3_000);
    simulation.on(|cluster| {
        let until = cluster.queue.now() + frozen_ms * MS;
        let node = cluster.hosts[frozen as usize].node.as_mut().expect("it runs");
        (0..=node.shards()).for_each(|core| node.freeze(core, until));
    });
    simulation.pass(1_000 + rng.below(1_500));
    // The successor may be the frozen broker, which lacks the batches.
    let mut replicas = pick(rng, &[[successor, frozen], [successor, frozen], [frozen, successor]]).to_vec();
    replicas.extend((cause != Cause::Removal).then_some(old));
    if cause == Cause::Stop {
        stop(&mut simulation, old as usize);
    } else {
        simulation.add(|client| client.replace_leader(old, KEPT, replicas));
    }
    simulation.pass(frozen_ms + 2_000);

    simulation.world.borrow_mut().ends_at = 0;
    simulation.settle();
    simulation.add(async |mut client| client.drain().await);
    simulation.settle();
    {
        let world = &mut *simulation.world.borrow_mut();
        // The usual check of the history allows no retry to be overtaken, which Kafka allows.
        let events = std::mem::take(&mut world.notes.events);
        let epoch_at = |partition: u32, offset| {
            let key =
                PartitionKey { topic: world.expected.ids[0], partition: PartitionIndex(partition as i32) };
            world.cluster.audit.committed(key, offset).expect("it was read").epoch
        };
        assert_eq!(on_off::judge(&events, producer, epoch_at).violations, [], "M1 in {cause:?}");
        let duplicates = history::check(&events).into_iter().filter_map(|violation| match violation {
            Violation::Duplicate { value, .. } => Some(value),
            _ => None,
        });
        let duplicates = BTreeSet::from_iter(duplicates);
        let mut by_partition = BTreeMap::new();
        for event in &events {
            if let Event::Write { value, partition, .. } = event
                && duplicates.contains(value)
            {
                let earlier = by_partition.insert(partition, value);
                assert_eq!(earlier, None, "M3 {value} is a second duplicate of its partition in {cause:?}");
            }
        }
        let leader = world.cluster.audit.image.partition(world.expected.ids[0], PartitionIndex(0));
        assert!(leader.is_some_and(|it| it.leader.0 != old), "the leader is replaced in {cause:?}");
    }
    simulation.end()
}

#[test]
fn seeded_replaced_leaders_duplicate_one_produce_at_most() {
    crate::sum_up(seeds::run("REPLACED", 3, run));
}
