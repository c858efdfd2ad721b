//! `corelog.failover=fast` under frozen, stuttering and cut-off nodes, with the times of
//! docs/failures/failover.md. The usual audit checks that no acknowledged record is lost.

use std::cell::RefCell;
use std::rc::Rc;

use metadata::topics::Partition;
use protocol::{BrokerId, PartitionIndex};
use sim::node::delays::DiskDelay;
use sim::node::files::Hold;
use sim::queue::MS;
use sim::seeds;

use crate::clients::KEPT;
use crate::plan::{Fault, FaultKind, FaultProfile, Plan, Reach, Target};
use crate::simulation::{self, Simulation};

type Layout = (i32, i32, i32);

const COMBINED: Layout = (3, 0, 3);
const DEDICATED: Layout = (3, 3, 6);
const ONE_CONTROLLER: Layout = (1, 1, 4);
const FREEZE: FaultKind = FaultKind::Freeze(None);
const TOLERATED_PAUSE_MS: u64 = 500;

/// A cluster with a steady producer on some partitions of [`KEPT`].
struct Scene {
    simulation: Simulation,
    /// The times of each partition's acknowledgements.
    acknowledged: Rc<RefCell<[Vec<u64>; 3]>>,
}

impl Scene {
    fn new(
        seed: u64,
        layout: (i32, i32, i32),
        partitions_count: usize,
        props: &[(&'static str, &str)],
    ) -> Self {
        let mut plan = Plan::with_layouts(seed, FaultProfile::Rough, &[layout]);
        for node in &mut plan.nodes {
            let is_tuning = |key: &str| {
                ["broker.", "replica.", "leader.", "controller.quorum.fetch.", "metadata.", "log.flush."]
                    .iter()
                    .any(|it| key.starts_with(it))
            };
            node.props.retain(|(key, _)| !is_tuning(key));
            node.own_metadata_dir = true;
            node.props.push(("corelog.failover", "fast".to_owned()));
            node.props.push(("leader.imbalance.check.interval.seconds", "2".to_owned()));
            node.props.extend(props.iter().map(|(key, value)| (*key, (*value).to_owned())));
        }
        let mut scene = Self { simulation: Simulation::with_topics(&plan), acknowledged: Rc::default() };
        scene.simulation.on(|cluster| cluster.net.latency_max = MS);
        for index in 0..partitions_count {
            let times = Rc::clone(&scene.acknowledged);
            let note = move |at| times.borrow_mut()[index].push(at);
            scene.simulation.add(|client| client.produce_steadily(index as i32, note));
        }
        scene.simulation.pass(2_000);
        scene
    }

    fn now(&self) -> u64 {
        self.simulation.on(|cluster| cluster.queue.now())
    }

    fn partition(&self, index: usize) -> Partition {
        self.simulation.on(|cluster| {
            let topic = cluster.audit.image.topic_named(KEPT).expect("it was created");
            Partition::clone(topic.partitions.get(&PartitionIndex(index as i32)).expect("it has three"))
        })
    }

    fn epochs(&self) -> [i32; 3] {
        [0, 1, 2].map(|index| self.partition(index).partition_epoch)
    }

    fn inflict(&self, target: Target, kind: FaultKind, for_ms: u64) {
        self.simulation.on(|cluster| cluster.fault(Fault { at_ms: 0, for_ms, target, kind }));
    }

    /// Lets the target run for 50 ms in every 500.
    fn stutter(&mut self, target: Target, for_ms: u64) {
        for _ in 0..for_ms / 500 {
            self.inflict(target, FREEZE, 450);
            self.simulation.pass(500);
        }
    }

    /// Asserts that the partition has never gone `limit_ms` without an acknowledgement since then.
    #[track_caller]
    fn assert_writable(&self, index: usize, since: u64, limit_ms: u64) {
        let mut times = vec![since];
        times.extend(self.acknowledged.borrow()[index].iter().filter(|at| **at > since));
        times.push(self.now());
        let gap_ms = times.windows(2).map(|pair| (pair[1] - pair[0]) / MS).max().unwrap_or(0);
        assert!(gap_ms < limit_ms, "partition {index} took no write for {gap_ms} ms, limit {limit_ms}");
    }

    /// Waits for full ISRs, and reads all records back.
    fn finish(mut self) {
        self.simulation.world.borrow_mut().ends_at = 0;
        self.simulation.settle();
        self.simulation.add(async |mut client| client.drain().await);
        self.simulation.settle();
        self.simulation.end();
    }
}

fn node(id: BrokerId) -> Target {
    Target::Node(id.0 as usize)
}

fn one_way(is_inbound: bool) -> FaultKind {
    FaultKind::Partition(Reach {
        others: 0x7f,
        blocks_inbound: is_inbound,
        blocks_outbound: !is_inbound,
        port: None,
    })
}

fn check(count: u64, run: impl Fn(u64) + Sync) {
    let failed = seeds::run("FAILOVER", count, run).failed;
    assert!(failed.is_empty(), "seeds that fail: {failed:?}");
}

/// Runs every scenario with one seed, so that the default tier misses none.
fn check_each<T: Copy + Sync>(scenarios: &[T], run: impl Fn(u64, T) + Sync) {
    check(1, |seed| scenarios.iter().for_each(|scenario| run(seed, *scenario)));
}

#[test]
fn seeded_frozen_or_cut_off_nodes_are_replaced_in_time() {
    let scenarios = [FREEZE, one_way(true), one_way(false)].map(|fault| [(fault, true), (fault, false)]);
    check_each(scenarios.as_flattened(), check_replacement);
}

#[test]
fn a_controller_that_is_cut_off_just_before_an_update_raft_voter_is_replaced_in_time() {
    check_replacement(250_462_827_569_214, (one_way(true), true));
}

fn check_replacement(seed: u64, (fault, is_controller): (FaultKind, bool)) {
    let mut scene = Scene::new(seed, COMBINED, 3, &[]);
    let controller = scene.simulation.on(|cluster| cluster.audit.controller()).expect("one is elected");
    let victim = BrokerId((controller as i32 + i32::from(!is_controller)) % 3);
    let since = scene.now();
    let leaders = [0, 1, 2].map(|index| scene.partition(index).leader);
    let is_frozen = matches!(fault, FaultKind::Freeze(_));
    scene.inflict(node(victim), fault, 3_200);
    scene.simulation.pass(3_100);
    for (index, leader) in leaders.into_iter().enumerate() {
        let limit_ms = match (leader == victim, is_controller) {
            (false, false) => 1_000,
            (false, true) if is_frozen => 1_000,
            (true, false) | (false, true) => 1_500,
            (true, true) => 3_000,
        };
        scene.assert_writable(index, since, limit_ms);
    }
    scene.finish();
}

#[test]
fn seeded_brokers_leave_a_frozen_controller_without_being_fenced() {
    check(1, |seed| {
        let mut scene = Scene::new(seed, DEDICATED, 1, &[]);
        let before = scene.epochs();
        scene.inflict(Target::Controller, FREEZE, 5_000);
        scene.simulation.pass(2_800);
        assert_eq!(scene.epochs(), before);
        let since = scene.now();
        scene.inflict(node(scene.partition(0).leader), FREEZE, 2_000);
        scene.simulation.pass(1_900);
        scene.assert_writable(0, since, 1_500);
        scene.finish();
    });
}

/// The replica at `position` stutters: the preferred leader, or a follower.
fn check_stuttering_broker(seed: u64, (layout, position): (Layout, usize)) {
    let mut scene = Scene::new(seed, layout, 1, &[]);
    let victim = scene.partition(0).replicas[position];
    scene.stutter(node(victim), 5_000);
    let since = scene.now();
    scene.stutter(node(victim), 2_000);
    let before = scene.partition(0);
    assert!(!before.isr.contains(&victim), "{before:?}");
    scene.stutter(node(victim), 11_000);
    scene.assert_writable(0, since, 300);
    assert_eq!(scene.partition(0), before);
    scene.finish();
}

#[test]
fn seeded_stuttering_brokers_stay_out_of_the_isr_until_they_are_well() {
    check_each(
        &[(ONE_CONTROLLER, 0), (ONE_CONTROLLER, 1), (COMBINED, 0), (COMBINED, 1)],
        check_stuttering_broker,
    );
}

#[test]
fn a_stuttering_follower_that_catches_up_only_after_some_pauses_stays_on_probation() {
    check_stuttering_broker(78_115_280_673_055, (COMBINED, 1));
}

#[test]
fn seeded_leaders_with_a_slow_disk_hand_over_unless_all_disks_are_slow() {
    check(1, |seed| {
        let mut scene = Scene::new(seed, ONE_CONTROLLER, 1, &[]);
        let before = scene.partition(0);
        for slow in [&before.replicas[..], &[before.leader]] {
            assert_eq!(scene.partition(0), before);
            for _ in 0..14 {
                scene.simulation.on(|cluster| {
                    for id in slow {
                        let node = cluster.hosts[id.0 as usize].node.as_mut().expect("it runs");
                        node.hold = Hold { appends: true, ..Hold::default() };
                    }
                });
                scene.simulation.pass(400);
                scene.simulation.on(|cluster| slow.iter().for_each(|id| cluster.repair_disk(id.0 as usize)));
            }
        }
        assert!(!scene.partition(0).isr.contains(&before.leader));
        scene.finish();
    });
}

#[test]
fn seeded_isrs_keep_their_minimum_size_despite_slow_brokers() {
    check(1, |seed| {
        let mut scene = Scene::new(seed, ONE_CONTROLLER, 1, &[]);
        let replicas = scene.partition(0).replicas;
        scene.stutter(node(replicas[1]), 5_000);
        scene.stutter(node(replicas[2]), 4_000);
        assert_eq!(scene.partition(0).isr, [replicas[0], replicas[2]]);
        // The probation gives way when the ISR needs the broker.
        let since = scene.now();
        scene.inflict(node(replicas[2]), FREEZE, 2_000);
        scene.simulation.pass(1_900);
        scene.assert_writable(0, since, 1_500);
        scene.finish();
    });
}

#[test]
fn seeded_short_pauses_and_faults_of_all_nodes_change_no_partition() {
    check_each(&[COMBINED, ONE_CONTROLLER], |seed, layout| {
        let mut scene = Scene::new(seed, layout, 1, &[]);
        let before = scene.epochs();
        let single = (0..3).map(|number| (Target::Node(number), TOLERATED_PAUSE_MS));
        for (target, ms) in single.chain([700, 2_000, 20_000].map(|ms| (Target::All, ms))) {
            scene.inflict(target, FREEZE, ms);
            scene.simulation.pass(ms + 2_000);
            assert_eq!(scene.epochs(), before, "{target:?} paused for {ms} ms");
        }
        scene.stutter(Target::All, 8_000);
        assert_eq!(scene.epochs(), before, "all stutter");
        scene.inflict(Target::All, one_way(true), 2_500);
        scene.simulation.pass(2_500);
        assert_eq!(scene.epochs(), before, "all are cut off");
        // Connections resume one by one, as TCP retransmits.
        let since = scene.now();
        scene.simulation.pass(6_000);
        scene.assert_writable(0, since, 6_000);
        scene.finish();
    });
}

#[test]
fn seeded_slow_syncs_of_the_metadata_log_change_no_partition() {
    check_each(&[900, 1_600, 2_600], |seed, latency_ms| {
        let mut scene = Scene::new(seed, COMBINED, 0, &[]);
        let before = scene.epochs();
        for numbers in [0..1, 1..2, 2..3, 0..3] {
            scene.simulation.on(|cluster| {
                let latency = latency_ms * MS;
                let until = cluster.queue.now() + 2 * latency_ms * MS;
                for number in numbers.clone() {
                    let node = cluster.hosts[number].node.as_mut().expect("it runs");
                    let dirs = vec![node.identity.metadata_dir.clone()];
                    node.delays.disk = Some(DiskDelay { dirs, is_of_syncs_only: true, latency, until });
                }
            });
            scene.simulation.pass(2 * latency_ms + 1_000);
            assert_eq!(scene.epochs(), before, "syncs of {latency_ms} ms on nodes {numbers:?}");
        }
    });
}

#[test]
fn explicit_kafka_timeouts_override_fast_failover() {
    let props = [
        ("broker.session.timeout.ms", "9000"),
        ("replica.lag.time.max.ms", "30000"),
        ("controller.quorum.fetch.timeout.ms", "4000"),
    ];
    let mut scene = Scene::new(0, COMBINED, 1, &props);
    let state = |scene: &Scene| (scene.epochs(), scene.simulation.on(|cluster| cluster.audit.controller()));
    let before = state(&scene);
    for number in 0..3 {
        scene.inflict(Target::Node(number), FREEZE, 1_300);
        scene.simulation.pass(1_800);
        assert_eq!(state(&scene), before);
    }
}

#[test]
fn seeded_clusters_with_fast_failover_on_some_nodes_keep_their_invariants() {
    check(1, |seed| {
        let mut plan = Plan::new(seed, FaultProfile::Rough);
        // A duplicate is expected to meet the session of a broker that is away.
        plan.faults.retain(|fault| !matches!(fault.kind, FaultKind::Duplicate));
        for node in plan.nodes.iter_mut().skip(seed as usize % 3) {
            node.props.retain(|(key, _)| !key.starts_with("broker.") && *key != "replica.lag.time.max.ms");
            node.props.push(("corelog.failover", "fast".to_owned()));
        }
        simulation::run(&plan);
    });
}
