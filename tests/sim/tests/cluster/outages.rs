//! Scripted outages of single nodes in an otherwise healthy cluster, with the usual audit.

use broker::partitions::partition::Role;
use protocol::{BrokerId, Rng};
use sim::disk::Crash;
use sim::node::files::Hold;
use sim::queue::MS;
use storage::{Disk, OpenMode, names};

use crate::clients::{Client, KEPT};
use crate::cluster::Cluster;
use crate::plan::{Fault, FaultKind, FaultProfile, Plan, Reach, Target, Work};
use crate::simulation::{self, Simulation};
use crate::wires::Obstacle;

const SESSION_MS: u64 = 9_000;

/// The plan of the first seed with these controller and node counts, without faults. The last three or more
/// nodes are brokers.
pub fn plan(controllers_count: usize, nodes_count: usize, is_dynamic: bool) -> Plan {
    let fits = |plan: &Plan| {
        (plan.voters.len(), plan.nodes.len(), plan.nodes[0].dynamic)
            == (controllers_count, nodes_count, is_dynamic)
    };
    let mut plan =
        (0..).map(|seed| Plan::new(seed, FaultProfile::Rough)).find(fits).expect("there is such a layout");
    plan.faults = Vec::new();
    plan.clients = vec![Work::Produce(KEPT)];
    plan.length_ms = 1_000;
    for shape in &mut plan.nodes {
        shape.own_metadata_dir = true;
        shape.props.push(("broker.session.timeout.ms", SESSION_MS.to_string()));
        shape.props.push(("leader.imbalance.check.interval.seconds", "300".to_owned()));
    }
    plan
}

impl Simulation {
    pub fn with_topics(plan: &Plan) -> Self {
        let mut simulation = Self::new(plan);
        simulation.settle();
        simulation.add(Client::make_topics);
        simulation.settle();
        simulation
    }

    pub fn on<T>(&self, act: impl FnOnce(&mut Cluster) -> T) -> T {
        act(&mut self.world.borrow_mut().cluster)
    }

    pub fn inflict(&self, number: usize, kind: FaultKind, for_ms: u64) {
        self.on(|cluster| cluster.fault(Fault { at_ms: 0, for_ms, target: Target::Node(number), kind }));
    }

    pub fn controller(&self) -> usize {
        self.on(|cluster| cluster.audit.controller()).expect("one is elected")
    }

    pub fn is_fenced(&self, number: usize) -> bool {
        self.on(|cluster| {
            cluster.audit.image.brokers.get(&BrokerId(number as i32)).is_some_and(|it| it.fenced)
        })
    }

    /// The number of partitions that a node leads according to its local state.
    pub fn led_count(&self, number: usize) -> usize {
        self.on(|cluster| {
            let node = cluster.hosts[number].node.as_ref().expect("it runs");
            let open = (0..node.shards())
                .filter_map(|core| node.shard(core))
                .flat_map(|it| it.partitions().table.open());
            open.filter(|partition| matches!(partition.role, Role::Leader(_))).count()
        })
    }

    /// A broker that leads partitions and is not the active controller.
    pub fn some_leader(&self) -> usize {
        let brokers = self.on(|cluster| cluster.plan.brokers.clone());
        let mut others = brokers.into_iter().map(|id| id as usize).filter(|id| *id != self.controller());
        others.find(|id| self.led_count(*id) > 0).expect("leaders are spread")
    }

    fn has_markers(&self, number: usize) -> bool {
        self.on(|cluster| {
            let host = &cluster.hosts[number];
            host.shape
                .log_dirs()
                .iter()
                .all(|dir| host.disk.peek(dir, names::CLEAN_SHUTDOWN, true, |_| ()).is_some())
        })
    }
}

#[test]
fn a_voter_with_a_full_metadata_disk_follows_the_metadata_in_memory() {
    for has_election in [false, true] {
        let mut simulation = Simulation::with_topics(&plan(3, 3, has_election));
        let full = simulation.some_leader();
        simulation
            .on(|cluster| cluster.hosts[full].disk.set_full(Some(cluster.hosts[full].shape.metadata_dir())));
        if has_election {
            simulation.inflict(simulation.controller(), FaultKind::Stop, 0);
        }
        simulation.pass(3_000 + 2 * SESSION_MS);
        assert!(!simulation.is_fenced(full), "election: {has_election}");
        // A leader with stale metadata would not take over the partitions of a broker that stops.
        let assigned_count = simulation.on(|cluster| {
            cluster.audit.image.partitions().filter(|(.., state)| state.leader.0 == full as i32).count()
        });
        assert_eq!(simulation.led_count(full), assigned_count, "election: {has_election}");
        assert_ne!(assigned_count, 0, "election: {has_election}");
        simulation.on(|cluster| cluster.repair_disk(full));
        simulation.settle();
    }
}

#[test]
fn a_broker_only_node_whose_disk_hangs_gives_up_leadership_and_rejoins() {
    let mut simulation = Simulation::with_topics(&plan(3, 6, false));
    let hung = simulation.some_leader();
    // The election makes the node write `quorum-state`.
    simulation.on(|cluster| {
        cluster.hosts[hung].node.as_mut().expect("it runs").hold = Hold { jobs: true, ..Hold::default() }
    });
    simulation.inflict(simulation.controller(), FaultKind::Stop, 0);
    simulation.pass(SESSION_MS - 1_000);
    assert_ne!(simulation.led_count(hung), 0, "a slow disk is tolerated for a session");
    simulation.pass(4_000);
    assert_eq!((simulation.led_count(hung), simulation.is_fenced(hung)), (0, true));
    simulation.on(|cluster| {
        cluster.repair_disk(hung);
        let node = cluster.hosts[hung].node.as_mut().expect("it runs");
        while node.held_jobs() > 0 {
            node.run_held_job(&mut cluster.queue, 0);
        }
    });
    simulation.settle();
}

#[test]
fn brokers_keep_leading_while_the_only_voter_has_a_full_metadata_disk() {
    let mut simulation = Simulation::with_topics(&plan(1, 3, false));
    let before = [0, 1, 2].map(|number| simulation.led_count(number));
    simulation.on(|cluster| cluster.hosts[0].disk.set_full(Some(cluster.hosts[0].shape.metadata_dir())));
    simulation.pass(2 * SESSION_MS);
    assert_eq!([0, 1, 2].map(|number| simulation.led_count(number)), before);
}

#[test]
fn connection_refused_fences_a_dead_broker_but_not_a_live_broker_behind_a_proxy() {
    let mut simulation = Simulation::with_topics(&plan(3, 6, false));
    let partitions = |simulation: &Simulation| {
        simulation.on(|cluster| {
            cluster.audit.image.partitions().map(|(.., it)| it.partition_epoch).collect::<Vec<_>>()
        })
    };
    simulation.inflict(3, FaultKind::Crash(Crash::Process, 0), 1_000);
    simulation.pass(500);
    assert!(simulation.is_fenced(3));
    simulation.settle();
    let before = partitions(&simulation);
    simulation.on(|cluster| cluster.wires.are_proxies_down = true);
    // A controller that restarts never reaches the brokers, so the freeze comes first.
    for kind in [FaultKind::Freeze(None), FaultKind::Stop] {
        simulation.inflict(simulation.controller(), kind, 4_000);
        simulation.pass(8_000);
        assert_eq!(partitions(&simulation), before, "after {kind:?}");
    }
}

/// Three combined nodes on a quick network, and the active controller among them.
fn combined_nodes() -> (Simulation, usize) {
    let mut simulation = Simulation::with_topics(&plan(3, 3, false));
    simulation.on(|cluster| cluster.net.latency_max = MS / 5);
    simulation.pass(5_000);
    let active = simulation.controller();
    (simulation, active)
}

const ISOLATED: Reach = Reach { others: 0b111, blocks_inbound: true, blocks_outbound: true, port: None };

impl Simulation {
    /// Breaks the connections of a node that keeps running, while its broker's listener refuses for a time.
    fn interrupt_proxy(&mut self, number: usize, for_ms: u64) {
        self.on(|cluster| cluster.wires.are_proxies_down = true);
        // Each reset breaks only some connections.
        (0..20).for_each(|_| self.inflict(number, FaultKind::Reset, 0));
        self.pass(for_ms);
        self.on(|cluster| cluster.wires.are_proxies_down = false);
    }

    fn assert_stays_unfenced(&mut self, number: usize, for_ms: u64) {
        for _ in 0..for_ms / 20 {
            self.pass(20);
            assert!(!self.is_fenced(number));
        }
    }
}

#[test]
fn a_crashed_active_controller_is_fenced_within_a_second_though_its_address_goes() {
    // Before the standbys reconnect, before their election, and after it.
    for address_lasts_ms in [30, 100, 500] {
        let (mut simulation, active) = combined_nodes();
        simulation.inflict(active, FaultKind::Crash(Crash::Process, 0), 3_000);
        simulation.pass(address_lasts_ms);
        simulation.on(|cluster| {
            let until = cluster.queue.now() + 2_000 * MS;
            cluster.wires.obstacles.push((until, Obstacle::Partition(active, ISOLATED)));
        });
        simulation.pass(1_000 - address_lasts_ms);
        assert!(simulation.is_fenced(active), "the address lasted {address_lasts_ms} ms");
        simulation.settle();
    }
}

#[test]
fn a_refusal_does_not_fence_a_quorum_leader_that_has_responded_since() {
    let (mut simulation, active) = combined_nodes();
    // The listener refuses every dial of the series, so only the leader's responses disprove that.
    simulation.interrupt_proxy(active, 4_500);
    assert_eq!(simulation.controller(), active);
    simulation.inflict(active, FaultKind::Partition(ISOLATED), 7_000);
    simulation.assert_stays_unfenced(active, 6_500);
    assert_ne!(simulation.controller(), active);
    simulation.settle();
}

#[test]
fn a_refusal_does_not_fence_a_silent_quorum_leader_that_accepts_connections_again() {
    let (mut simulation, active) = combined_nodes();
    simulation.inflict(active, FaultKind::Freeze(None), 7_000);
    // Both standbys are refused, and can hold their election only when the proxy is back.
    let apart = Reach { others: 1 << ((active + 2) % 3), ..ISOLATED };
    simulation.inflict((active + 1) % 3, FaultKind::Partition(apart), 1_200);
    simulation.interrupt_proxy(active, 1_100);
    assert_eq!(simulation.controller(), active);
    simulation.assert_stays_unfenced(active, 5_500);
    assert_ne!(simulation.controller(), active);
    simulation.settle();
}

#[test]
fn a_controller_that_has_just_restarted_fences_a_dead_broker_at_once() {
    let mut plan = plan(1, 4, false);
    plan.nodes[0].props.push(("controller.quorum.request.timeout.ms", "4000".to_owned()));
    let mut simulation = Simulation::with_topics(&plan);
    simulation.inflict(0, FaultKind::Crash(Crash::Process, 0), 100);
    simulation.pass(3_000);
    assert!(!simulation.is_fenced(3));
    simulation.inflict(3, FaultKind::Crash(Crash::Process, 0), 1_000);
    simulation.pass(500);
    assert!(simulation.is_fenced(3));
}

#[test]
fn a_start_that_is_killed_before_it_opens_a_log_keeps_the_clean_shutdown_marker() {
    let mut simulation = Simulation::with_topics(&plan(1, 4, false));
    let isolation = FaultKind::Partition(Reach {
        others: 1 << 3,
        blocks_inbound: true,
        blocks_outbound: true,
        port: None,
    });
    simulation.inflict(3, FaultKind::Stop, 3_000);
    simulation.pass(2_000);
    assert!(simulation.has_markers(3));
    simulation.inflict(0, isolation, 5_000);
    simulation.pass(3_000);
    assert!(simulation.on(|cluster| cluster.hosts[3].node.is_some()));
    simulation.on(|cluster| cluster.crash(3));
    assert!(simulation.has_markers(3));
    simulation.settle();
    assert!(!simulation.has_markers(3));
}

#[test]
fn a_broker_only_node_fetches_a_corrupt_metadata_log_again() {
    let mut plan = plan(1, 4, false);
    plan.nodes[3].props.push(("metadata.log.max.record.bytes.between.snapshots", "1000000".to_owned()));
    let mut simulation = Simulation::with_topics(&plan);
    simulation.inflict(3, FaultKind::Stop, 3_000);
    simulation.pass(2_000);
    simulation.on(|cluster| {
        let disk = &cluster.hosts[3].disk;
        let dir = cluster.hosts[3].shape.metadata_dir().join("__cluster_metadata-0");
        let segments =
            disk.list(&dir).expect("it exists").into_iter().filter(|it| it.name.ends_with(names::LOG));
        let largest = segments.max_by_key(|segment| segment.len).expect("it has one");
        let file = disk.open(&dir.join(largest.name), OpenMode::Write).expect("it exists");
        file.write_at(b"corrupt", largest.len / 2).expect("it has room");
    });
    simulation.settle();
}

#[test]
fn a_duplicate_of_any_broker_exits_without_taking_its_id() {
    for number in 0..3 {
        let mut plan = plan(3, 3, true);
        plan.faults = plan.duplicate_a_broker(&mut Rng::new(1));
        plan.faults[0].target = Target::Node(number);
        plan.length_ms = plan.faults[0].for_ms + 1_000;
        assert_eq!(simulation::run(&plan).marks.get("a duplicate broker exits"), Some(&1));
    }
}

#[test]
fn brokers_reach_a_controller_that_moves_or_advertises_an_unreachable_address() {
    for is_dynamic in [false, true] {
        let mut simulation = Simulation::with_topics(&plan(1, 4, is_dynamic));
        for is_hidden in [false, true] {
            simulation.inflict(0, FaultKind::NewAddress { is_hidden }, 0);
            simulation.inflict(0, FaultKind::Stop, 100);
            simulation.settle();
            simulation.pass(2 * SESSION_MS);
            assert_eq!(
                [1, 2, 3].map(|number| simulation.is_fenced(number)),
                [false; 3],
                "dynamic: {is_dynamic}"
            );
        }
    }
}
