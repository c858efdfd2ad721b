//! How long a stopping broker stays in the metadata, and when its port takes connections.

use protocol::BrokerId;
use sim::disk::Crash;
use sim::node::RunningNode;
use sim::queue::MS;

use crate::outages::plan;
use crate::plan::FaultKind;
use crate::simulation::Simulation;

type Props<'a> = &'a [(&'static str, &'a str)];

const INTERVAL: &str = "broker.heartbeat.interval.ms";
const FAST: (&str, &str) = ("corelog.failover", "fast");
const STEP_MS: u64 = 10;
/// The time for the heartbeats around a grace period.
const SLACK_MS: u64 = 300;

/// Three controllers with Kafka's default timing. `props` gives a node's own settings.
fn cluster<'a>(nodes_count: usize, props: impl Fn(usize) -> Props<'a>) -> Simulation {
    let mut plan = plan(3, nodes_count, false);
    plan.distance_us = 0;
    for (number, shape) in plan.nodes.iter_mut().enumerate() {
        shape.props.retain(|(key, _)| ![INTERVAL, "broker.session.timeout.ms"].contains(key));
        shape.props.extend(props(number).iter().map(|(key, value)| (*key, (*value).to_owned())));
    }
    let mut simulation = Simulation::with_topics(&plan);
    simulation.on(|cluster| cluster.net.latency_max = MS / 5);
    simulation.pass(5_000);
    simulation
}

impl Simulation {
    fn ms_until(&mut self, holds: impl Fn(&Self) -> bool) -> u64 {
        let mut waited_ms = 0;
        while !holds(self) {
            assert!(waited_ms < 30_000, "the condition never holds");
            self.pass(STEP_MS);
            waited_ms += STEP_MS;
        }
        waited_ms
    }

    fn is(&self, number: usize, holds: impl Fn(&RunningNode) -> bool) -> bool {
        self.on(|cluster| cluster.hosts[number].node.as_ref().is_some_and(holds))
    }

    fn hand_over(&mut self, number: usize) {
        self.inflict(number, FaultKind::Stop, 20_000);
        let id = BrokerId(number as i32);
        self.ms_until(|it| {
            it.on(|cluster| cluster.audit.image.brokers.get(&id).is_some_and(|it| !it.is_active()))
        });
    }

    /// The time from the handover to the fencing, during which the port must be open.
    fn listed_ms(&mut self, number: usize) -> u64 {
        self.hand_over(number);
        self.ms_until(|it| {
            assert!(it.is_fenced(number) || it.is(number, |node| node.is_listening));
            it.is_fenced(number)
        })
    }
}

fn assert_near(ms: u64, expected_ms: u64, case: Props<'_>) {
    assert!((expected_ms - 50..expected_ms + SLACK_MS).contains(&ms), "{ms} ms with {case:?}");
}

#[test]
fn a_broker_stays_listed_after_its_handover() {
    let cases: [(Props<'_>, u64); 6] = [
        (&[], 2_000),
        (&[FAST], 2_000),
        (&[FAST, ("broker.session.timeout.ms", "1000")], 2_000),
        (&[(INTERVAL, "500")], 500),
        (&[(INTERVAL, "4000")], 2_000),
        (&[("corelog.controlled.shutdown.timeout.ms", "1500")], 1_000),
    ];
    for (props, expected_ms) in cases {
        let mut simulation = cluster(3, |_| props);
        let leader = simulation.some_leader();
        assert_near(simulation.listed_ms(leader), expected_ms, props);
    }
}

/// A node with a short interval stands in for Kafka's, which neither waits nor withholds its offset.
#[test]
fn the_stopping_broker_alone_and_the_others_alone_keep_the_grace_period() {
    const HURRIED: Props<'_> = &[(INTERVAL, "50")];
    for (own, others) in [(&[FAST][..], HURRIED), (HURRIED, &[FAST][..])] {
        let mut simulation = cluster(6, |number| if number == 3 { own } else { others });
        assert_ne!(simulation.led_count(3), 0);
        assert_near(simulation.listed_ms(3), 2_000, own);
    }
}

#[test]
fn a_broker_without_a_successor_has_no_grace_period() {
    let mut simulation = cluster(6, |_| &[]);
    for number in [3, 4] {
        simulation.listed_ms(number);
    }
    assert_ne!(simulation.led_count(5), 0);
    assert!(simulation.listed_ms(5) < SLACK_MS);
}

#[test]
fn grace_periods_end_when_the_last_broker_stops() {
    for (nodes_count, gap_ms) in [(3, 0), (3, 20), (3, 300), (6, 0), (6, 300)] {
        let mut simulation = cluster(nodes_count, |_| &[]);
        let brokers = nodes_count - 3..nodes_count;
        for number in brokers.clone() {
            simulation.pass(gap_ms);
            simulation.inflict(number, FaultKind::Stop, 20_000);
        }
        // The last voter may then wait for a successor in the quorum, as after any stop without a majority.
        let ms = simulation.ms_until(|it| brokers.clone().all(|number| !it.is(number, |it| it.is_listening)));
        assert!(ms < 1_500, "{ms} ms with {nodes_count} nodes, {gap_ms} ms apart");
    }
}

#[test]
fn a_broker_that_is_killed_in_its_grace_period_is_fenced_at_once() {
    let mut simulation = cluster(6, |_| &[]);
    let leader = simulation.some_leader();
    simulation.hand_over(leader);
    simulation.pass(300);
    simulation.on(|cluster| cluster.crash(leader));
    assert!(simulation.ms_until(|it| it.is_fenced(leader)) < SLACK_MS);
}

#[test]
fn the_port_opens_with_the_logs_and_closes_again_if_the_broker_stays_fenced() {
    let mut simulation = cluster(6, |_| &[]);
    simulation.inflict(3, FaultKind::Crash(Crash::Process, 0), 1_000);
    simulation.ms_until(|it| !it.is(3, |_| true));
    simulation.ms_until(|it| it.is(3, |_| true));
    while simulation.is(3, |node| !node.is_listening) {
        simulation.pass(1);
    }
    assert!(simulation.is(3, |node| node.logs_open && !node.ready));
    (0..3).for_each(|number| simulation.inflict(number, FaultKind::Freeze(None), 4_000));
    assert!(simulation.ms_until(|it| it.is(3, |node| !node.is_listening)) <= 1_000);
    simulation.ms_until(|it| it.is(3, |node| node.is_listening && node.ready));
}
