//! What an ordinary site's network does between brokers and controllers, and peers that are slow but alive.

use sim::disk::Crash;
use sim::node::delays::DiskDelay;
use sim::queue::MS;

use crate::outages::plan;
use crate::plan::{BROKER_PORT, FaultKind, Plan, Reach, roles};
use crate::simulation::Simulation;
use crate::wires::{Obstacle, Way};

type Props<'a> = &'a [(&'static str, &'a str)];

const FAST: Props<'_> = &[("corelog.failover", "fast")];

/// A cluster on a quick network. Its nodes have Kafka's timing, except for `props`.
fn site(
    (controllers_count, nodes_count): (usize, usize),
    props: impl Fn(usize) -> Props<'static>,
) -> Simulation {
    site_of(plan(controllers_count, nodes_count, false), props)
}

fn site_of(mut plan: Plan, props: impl Fn(usize) -> Props<'static>) -> Simulation {
    for (number, node) in plan.nodes.iter_mut().enumerate() {
        let is_timing = |key: &str| {
            ["broker.", "controller.quorum.fetch.", "controller.quorum.request."]
                .iter()
                .any(|it| key.starts_with(it))
        };
        node.props.retain(|(key, _)| !is_timing(key));
        node.props.extend(props(number).iter().map(|(key, value)| (*key, (*value).to_owned())));
    }
    let mut simulation = Simulation::with_topics(&plan);
    simulation.on(|cluster| cluster.net.latency_max = MS / 5);
    simulation.pass(5_000);
    simulation
}

impl Simulation {
    #[track_caller]
    fn assert_none_is_fenced(&mut self, for_ms: u64) {
        for _ in 0..for_ms / 10 {
            self.pass(10);
            assert!(self.on(|cluster| cluster.audit.image.brokers.values().all(|broker| !broker.fenced)));
        }
    }

    /// Kills a broker for `down_ms`.
    #[track_caller]
    fn assert_kill_fences(&mut self, number: usize, down_ms: u64, within_ms: u64) {
        assert!(!self.is_fenced(number), "broker {number} before the kill");
        self.on(|cluster| cluster.hosts[number].doom = Some((Crash::Process, down_ms)));
        self.on(|cluster| cluster.crash(number));
        self.pass(within_ms);
        assert!(self.is_fenced(number), "broker {number}");
    }

    /// Breaks all connections of a node.
    fn reset(&self, number: usize) {
        self.on(|cluster| {
            for conn in cluster.net.open_ones() {
                if cluster.ends_of(conn).contains(&number) {
                    cluster.net.disconnect(&mut cluster.queue, conn);
                }
            }
        });
    }

    fn is_ready(&self, number: usize) -> bool {
        self.on(|cluster| cluster.hosts[number].node.as_ref().is_some_and(|node| node.ready))
    }
}

/// The broker does not know the controller's session timeout.
#[test]
fn a_hung_connection_for_heartbeats_fences_no_broker() {
    const SHORT: Props<'_> = &[("broker.session.timeout.ms", "4000")];
    const OFTEN: Props<'_> = &[("broker.heartbeat.interval.ms", "1000")];
    for (controller, brokers) in [(SHORT, OFTEN), (FAST, FAST)] {
        let mut simulation = site((1, 4), |number| if number == 0 { controller } else { brokers });
        for way in [Way::Up, Way::Down] {
            simulation.on(|cluster| {
                let until = cluster.queue.now() + 6_000 * MS;
                for conn in cluster.connections_to_controllers(3) {
                    cluster.wires.obstacles.push((until, Obstacle::Stall(conn, way)));
                }
            });
            simulation.assert_none_is_fenced(6_000);
        }
    }
}

#[test]
fn heartbeats_that_time_out_at_a_paused_controller_fence_no_broker() {
    for props in [&[], FAST] {
        let mut simulation = site((1, 4), |_| props);
        for pause_ms in [600, 4_400] {
            simulation.inflict(0, FaultKind::Freeze(None), pause_ms);
            simulation.assert_none_is_fenced(pause_ms + 3_000);
        }
    }
}

/// Each heartbeat takes longer than the shortest timeout.
#[test]
fn heartbeats_to_a_far_controller_keep_their_connection() {
    let mut simulation = site((1, 4), |number| if number == 0 { &[] } else { FAST });
    simulation.on(|cluster| cluster.wires.controller_distance = 300 * MS);
    simulation.inflict(3, FaultKind::Crash(Crash::Process, 0), 100);
    simulation.pass(15_000);
    assert!(simulation.is_ready(3));
    let connections =
        |simulation: &Simulation| simulation.on(|cluster| cluster.connections_to_controllers(3));
    let before = connections(&simulation);
    simulation.assert_none_is_fenced(10_000);
    assert_eq!(connections(&simulation), before);
}

/// A heartbeat that unfences waits for its commit, which takes longer than the heartbeat interval.
#[test]
fn heartbeats_that_wait_for_a_slow_controller_still_unfence_a_broker() {
    for props in [&[], FAST] {
        let mut simulation = site((1, 4), |_| props);
        simulation.on(|cluster| {
            let until = cluster.queue.now() + 60_000 * MS;
            let node = cluster.hosts[0].node.as_mut().expect("it runs");
            let dirs = vec![node.identity.metadata_dir.clone()];
            node.delays.disk = Some(DiskDelay { dirs, is_of_syncs_only: true, latency: 2_200 * MS, until });
        });
        simulation.inflict(3, FaultKind::Crash(Crash::Process, 0), 100);
        simulation.pass(20_000);
        assert!(simulation.is_ready(3) && !simulation.is_fenced(3), "{props:?}");
    }
}

/// The sidecar returns between two dials of a series, or after the last.
#[test]
fn a_controller_whose_sidecar_restarts_fences_no_other_broker() {
    for layout in [(1, 4), (1, 3), (3, 6)] {
        let mut simulation = site(layout, |_| &[]);
        for down_ms in [20, 200, 1_500, 4_500] {
            let active = simulation.controller();
            simulation.on(|cluster| cluster.wires.without_sidecar = Some(active));
            simulation.reset(active);
            simulation.assert_none_is_fenced(down_ms);
            simulation.on(|cluster| cluster.wires.without_sidecar = None);
            simulation.assert_none_is_fenced(5_000);
        }
    }
}

/// The other nodes' next requests may be half a second away.
#[test]
fn a_killed_broker_is_fenced_without_waiting_for_a_request_of_another_node() {
    let mut simulation = site((1, 4), |_| &[]);
    for number in [3, 2, 1] {
        simulation.assert_kill_fences(number, 5_000, 50);
        simulation.pass(620);
    }
}

/// Two combined nodes and a tiebreaker, whose Fetch may be parked for half a second.
#[test]
fn a_killed_broker_is_fenced_at_once_if_the_only_other_node_is_a_controller() {
    let mut plan = plan(3, 3, false);
    plan.brokers.retain(|id| *id != 2);
    plan.nodes[2].props.retain(|(key, _)| !["node.id", "process.roles", "listeners"].contains(key));
    plan.nodes[2].props.extend(roles(2, false, true));
    let mut simulation = site_of(plan, |_| &[]);
    // The slower dial to the tiebreaker outlasts several refusals of the broker.
    for (handshake_ms, pause_ms) in [(0, 0), (0, 130), (0, 260), (60, 0), (60, 130), (60, 260)] {
        while simulation.controller() == 2 {
            simulation.inflict(2, FaultKind::Crash(Crash::Process, 0), 3_000);
            simulation.pass(10_000);
        }
        simulation.pass(pause_ms);
        let number = 1 - simulation.controller();
        simulation.on(|cluster| cluster.wires.controller_handshake = handshake_ms * MS);
        simulation.assert_kill_fences(number, 1_000, handshake_ms + 50);
        simulation.pass(10_000);
    }
}

/// A firewall keeps the active controller from the third node's broker listener.
#[test]
fn a_killed_broker_is_fenced_at_once_if_the_other_voter_was_never_reached_as_a_broker() {
    let mut simulation = site((3, 3), |_| &[]);
    let active = simulation.controller();
    let [witness, killed] = [1, 2].map(|step| (active + step) % 3);
    let reach =
        Reach { others: 1 << witness, blocks_inbound: false, blocks_outbound: true, port: Some(BROKER_PORT) };
    simulation.on(|cluster| cluster.wires.obstacles.push((u64::MAX, Obstacle::Partition(active, reach))));
    simulation.inflict(witness, FaultKind::Crash(Crash::Process, 0), 100);
    for pause_ms in [0, 130, 260] {
        simulation.pass(10_000 + pause_ms);
        assert!(simulation.controller() == active && !simulation.is_fenced(witness));
        simulation.assert_kill_fences(killed, 1_000, 50);
    }
}
