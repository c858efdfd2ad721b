//! Clusters of the tested binary and of Apache Kafka under real clients, while nodes are killed, stopped and
//! replaced by the other kind.
//!
//! A scenario is a list of steps. Through all of them kafka-clients and librdkafka record histories of
//! transactions, and a group consumes, transforms and produces the records of an idempotent producer. In the
//! end nothing may be lost, duplicated or out of order, and all replicas have the same bytes.
//!
//! The long parts `cluster:`, some of which other modules run, cover:
//! - kills, and a rolling upgrade;
//! - three brokers grown to four and back, and to six under skewed keys, on Corelog and on Kafka;
//! - fast failover turned on and off beside Kafka, which succeeds a frozen leader and repairs a compacted
//!   topic;
//! - clusters mixed with Kafka's brokers and controllers, and the causes of their slow requests;
//! - causes planted on a leader and on its follower, 0 and 20 ms apart;
//! - share and streams groups with each party on either broker;
//! - a tiered topic with leaders and new followers of either kind;
//! - tiered topics and share groups under the balancer;
//! - live clusters of Kafka 4.4, 4.0 and 3.9 taken over and given back;
//! - the same with mutual TLS, SCRAM and ACLs, while denied clients keep trying and certificates are rotated.

mod denied;
mod deployment;
pub mod duplicates;
pub mod evidence;
pub mod failover;
mod keyed;
pub mod on_off;
mod repair;
mod resize;
pub mod routine;
mod security;
pub mod skew;
pub mod slow_requests;
pub mod soak;

use crate::host::Broker::{self, Corelog, Earlier, Kafka};
use crate::report::Report;
use deployment::{Deployment, End};
use it::cluster::{BOTH, BROKER, CONTROLLER, Voters, wait_until};
use protocol::Rng;

const KAFKA: Broker = Broker::KAFKA;

struct Scenario {
    name: &'static str,
    title: &'static str,
    nodes: &'static [(&'static str, Broker)],
    voters: Voters,
    /// With the TLS, SCRAM and ACLs of `security.rs`.
    is_secured: bool,
    steps: fn(&mut Deployment, is_full: bool),
}

/// The default run uses only the first scenario.
const SCENARIOS: [Scenario; 13] = [
    Scenario {
        name: "kills",
        title: "three nodes: one, the controller, or all of them killed",
        nodes: &[(BOTH, Corelog); 3],
        voters: Voters::Static,
        is_secured: false,
        steps: kills,
    },
    Scenario {
        name: "roll",
        title: "a clean roll of three nodes from an earlier binary and back, without a client's error",
        nodes: &[(BOTH, Earlier); 3],
        voters: Voters::Static,
        is_secured: false,
        steps: takeover,
    },
    // No part runs it. When a takeover fails, it shows whether Kafka alone fails under the same load.
    Scenario {
        name: "roll-kafka",
        title: "two clean rolls of three nodes of Kafka 4.4",
        nodes: &[(BOTH, KAFKA); 3],
        voters: Voters::Static,
        is_secured: false,
        steps: |deployment, _| (1..=3).chain(1..=3).for_each(|id| deployment.restart(id, End::Stop)),
    },
    Scenario {
        name: "broker",
        title: "a Corelog broker beside two of Kafka's, under Kafka's controller",
        nodes: &[(BOTH, KAFKA), (BROKER, KAFKA), (BROKER, Corelog)],
        voters: Voters::Static,
        is_secured: false,
        steps: |deployment, _| {
            for (id, end) in [(3, End::Stop), (2, End::Stop), (3, End::Kill), (2, End::Kill)] {
                deployment.restart(id, end);
            }
        },
    },
    Scenario {
        name: "controllers",
        title: "three Corelog controllers serve Kafka's brokers",
        nodes: &[
            (CONTROLLER, Corelog),
            (CONTROLLER, Corelog),
            (CONTROLLER, Corelog),
            (BROKER, KAFKA),
            (BROKER, KAFKA),
            (BROKER, KAFKA),
        ],
        voters: Voters::Static,
        is_secured: false,
        steps: |deployment, _| {
            for (broker, end) in [(4, End::Stop), (5, End::Kill)] {
                deployment.restart(deployment.controller(), end);
                deployment.restart(broker, end);
            }
        },
    },
    Scenario {
        name: "voter",
        title: "a Corelog controller votes beside two of Kafka's, and leads them",
        nodes: &[
            (CONTROLLER, KAFKA),
            (CONTROLLER, KAFKA),
            (BOTH, Corelog),
            (BROKER, Corelog),
            (BROKER, Corelog),
        ],
        voters: Voters::Dynamic,
        is_secured: false,
        steps: |deployment, _| {
            (0..2).for_each(|_| deployment.restart(deployment.controller(), End::Kill));
            if let leader @ (1 | 2) = deployment.controller() {
                // Kafka's follower misses a record, so only node 3 can succeed the leader.
                let follower = 3 - leader;
                deployment.end(follower, End::Kill);
                deployment.cluster().create("missed", 1, 3);
                deployment.end(leader, End::Kill);
                deployment.start(follower);
                wait_until("it is elected", || deployment.controller() == 3);
                deployment.start(leader);
                deployment.settle();
            }
            deployment.restart(4, End::Stop);
            deployment.restart(3, End::Stop);
        },
    },
    Scenario {
        name: "takeover",
        title: "three live nodes of Kafka 4.4 are taken over one by one, and given back",
        nodes: &[(BOTH, KAFKA); 3],
        voters: Voters::Static,
        is_secured: false,
        steps: takeover,
    },
    Scenario {
        name: "takeover-4.0",
        title: "the same with Kafka 4.0",
        nodes: &[(BOTH, Kafka("4.0.0")); 3],
        voters: Voters::Static,
        is_secured: false,
        steps: takeover,
    },
    Scenario {
        name: "takeover-3.9",
        title: "the same with Kafka 3.9",
        nodes: &[(BOTH, Kafka("3.9.1")); 3],
        voters: Voters::Static,
        is_secured: false,
        steps: takeover,
    },
    Scenario {
        name: "takeover-secured",
        title: "Kafka 4.4 with mutual TLS, SCRAM and ACLs is taken over, gets new certificates, and is given back",
        nodes: &[(BOTH, KAFKA); 3],
        voters: Voters::Static,
        is_secured: true,
        steps: |deployment, _| {
            (1..=3).for_each(|id| deployment.replace(id, End::Stop, Corelog));
            deployment.rotate_certificates();
            (1..=3).for_each(|id| deployment.replace(id, End::Stop, KAFKA));
        },
    },
    Scenario {
        name: "resize",
        title: "three brokers grow to four and shrink to three",
        nodes: &[(BOTH, Corelog), (BROKER, Corelog), (BROKER, Corelog), (BROKER, Corelog)],
        voters: Voters::Static,
        is_secured: false,
        steps: resize::steps,
    },
    Scenario {
        name: "resize-kafka",
        title: "three brokers of Kafka 4.4 grow to four and shrink to three",
        nodes: &[(BOTH, KAFKA), (BROKER, KAFKA), (BROKER, KAFKA), (BROKER, KAFKA)],
        voters: Voters::Static,
        is_secured: false,
        steps: resize::steps,
    },
    Scenario {
        name: "resize-mixed",
        title: "a broker of Kafka 4.4 joins three of Corelog, and leaves",
        nodes: &[(BOTH, Corelog), (BROKER, Corelog), (BROKER, Corelog), (BROKER, KAFKA)],
        voters: Voters::Static,
        is_secured: false,
        steps: resize::steps,
    },
];

/// Runs the named scenarios. The default is the first, or all with `is_full`. Returns how many failed.
pub fn run(only: &[&str], is_full: bool) -> u32 {
    let mut report = Report::new("cluster");
    let known = if only.is_empty() && !is_full { &SCENARIOS[..1] } else { &SCENARIOS };
    for scenario in known.iter().filter(|scenario| only.is_empty() || only.contains(&scenario.name)) {
        // A wait that times out panics and prints the node logs.
        let run_program = || {
            let mut deployment =
                Deployment::up(scenario.name, scenario.nodes, scenario.voters, scenario.is_secured)?;
            (scenario.steps)(&mut deployment, is_full);
            deployment.finish()
        };
        report.check(scenario.title, || {
            std::panic::catch_unwind(run_program).unwrap_or(Err("see above".into()))
        });
    }
    report.close()
}

/// Every node leads some partitions and follows others. `CLUSTER_KILLS` sets the number of kills.
fn kills(deployment: &mut Deployment, is_full: bool) {
    let wanted = std::env::var("CLUSTER_KILLS").ok().map(|count| count.parse().expect("a number"));
    let wanted = wanted.unwrap_or(if is_full { 1000 } else { 10 });
    let mut rng = Rng::new(u64::from(wanted));
    for round in 0.. {
        match round % 4 {
            _ if deployment.kills_count >= wanted => break,
            1 => deployment.restart(deployment.controller(), End::Kill),
            3 => deployment.kill_all(),
            _ => deployment.restart(1 + rng.below(3) as i32, End::Kill),
        }
    }
}

fn takeover(deployment: &mut Deployment, _: bool) {
    for program in [Corelog, deployment.program(1)] {
        (1..=3).for_each(|id| deployment.replace(id, End::Stop, program));
    }
}
