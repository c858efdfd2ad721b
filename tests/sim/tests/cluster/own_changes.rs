//! What a broker has acknowledged, its next response shows. `clients/changes.rs` has the rules.

use protocol::{ApiKey, Rng};
use sim::disk::Crash;
use sim::faults::Kind;
use sim::queue::MS;
use sim::seeds;

use crate::clients::Client;
use crate::hung_disks::Hang;
use crate::plan::{Fault, FaultKind, FaultProfile, Plan, Target, below_any, pick};
use crate::simulation::{Report, Simulation};

const LENGTH_MS: u64 = 6_000;

/// One to four shards a node, an authorizer, and no faults.
fn plan(seed: u64, layouts: &[(i32, i32, i32)]) -> Plan {
    let mut plan = Plan::with_layouts(seed, FaultProfile::Rough, layouts);
    let rng = &mut Rng::new(!seed);
    plan.faults = Vec::new();
    plan.length_ms = LENGTH_MS;
    for shape in &mut plan.nodes {
        shape.shards = 1 + rng.below(4) as u16;
        shape.props.push(("authorizer.class.name", metadata::authorizer::CLASS.to_owned()));
        shape.props.push(("super.users", "User:ANONYMOUS".to_owned()));
    }
    plan
}

/// An election, a stuck shard, or a slow or failing disk.
fn fault(rng: &mut Rng, nodes_count: usize) -> Fault {
    let node = Target::Node(rng.below(nodes_count as u64) as usize);
    let (target, kind) = match rng.below(8) {
        0 | 1 => (
            Target::Controller,
            pick(rng, &[FaultKind::Stop, FaultKind::Crash(Crash::Process, 0), FaultKind::Freeze(None)]),
        ),
        2 => (node, FaultKind::Freeze(Some(rng.below(5) as u16))),
        3 => (node, FaultKind::SlowDisk),
        4 | 5 => (node, FaultKind::HungDisk(Hang::random(rng))),
        6 => (node, FaultKind::FullDisk),
        _ => (
            node,
            FaultKind::BrokenDisk(pick(rng, &[Kind::Write, Kind::Sync, Kind::Change]), 1 + rng.below(10)),
        ),
    };
    Fault { at_ms: rng.below(LENGTH_MS), for_ms: below_any(rng, &[300, 3_000, 6_000]), target, kind }
}

fn run(seed: u64) -> Report {
    let mut plan = plan(seed, &[(3, 0, 3), (3, 0, 4), (1, 1, 4), (1, 0, 1), (3, 3, 5)]);
    let rng = &mut Rng::new(seed);
    plan.faults = (0..seed % 4).map(|_| fault(rng, plan.nodes.len())).collect();
    let mut simulation = Simulation::new(&plan);
    simulation.settle();
    simulation.schedule(&plan);
    (0..2).for_each(|_| simulation.add(Client::use_own_changes));
    simulation.pass(LENGTH_MS);
    simulation.settle();
    if plan.faults.is_empty() {
        let client = simulation.attach();
        for broker in &plan.brokers {
            assert_eq!(
                client.expired_waits(*broker),
                (0, 0),
                "V3 a wait expires on the healthy broker {broker}"
            );
        }
    }
    simulation.end()
}

#[test]
fn seeded_brokers_show_the_changes_that_they_have_acknowledged() {
    let outcome = seeds::run("CHANGES", 4, run);
    let count = outcome.reports.len();
    let marks = crate::sum_up(outcome);
    for what in ["a topic", "a new partition", "a config", "an ACL", "a quota", "a user"] {
        assert!(count < 4 || marks.contains_key(&*format!("{what} is used at once")), "not once: {what}");
    }
}

#[test]
fn broker_that_gets_no_metadata_holds_only_a_real_change_and_for_a_second() {
    let mut simulation = Simulation::new(&plan(1, &[(1, 1, 2)]));
    simulation.settle();
    simulation.inflict(1, FaultKind::Late(ApiKey::Fetch), 5_000);
    simulation.pass(1_000);
    let world = std::rc::Rc::clone(&simulation.world);
    simulation.add(async move |mut client| {
        let now = || world.borrow().cluster.queue.now() / MS;
        // A validation, a creation, and TOPIC_ALREADY_EXISTS.
        for (validate_only, succeeds, held_ms, expired_count) in
            [(true, true, 0, 0), (false, true, 1_000, 1), (false, false, 0, 1)]
        {
            let began = now();
            assert_eq!(client.create_through(1, "t", validate_only).await, succeeds);
            assert!((held_ms..held_ms + 500).contains(&(now() - began)), "{} ms", now() - began);
            assert_eq!(client.expired_waits(1), (expired_count, 0));
        }
    });
    simulation.settle();
}
