//! Hung and slow disks and stuck shards, on one node and on all at once, with the usual audit.

use std::cell::Cell;
use std::rc::Rc;

use broker::node::activity::Operation;
use protocol::{BrokerId, Rng};
use sim::assemble::Shape;
use sim::node::delays::DiskDelay;
use sim::queue::MS;
use sim::seeds;

use crate::clients::{KEPT, LOOSE, partitions_of};
use crate::plan::{FaultKind, FaultProfile, Plan, pick};
use crate::simulation::Simulation;

/// The simulated producer backs off and refreshes its metadata after each error.
const RETRIES_MS: u64 = 2_000;
const DATA: Hang = Hang { dirs: Dirs::Data, is_of_syncs_only: false, latency_ms: u64::MAX };
pub const FAST: (&str, &str) = ("corelog.failover", "fast");

#[derive(Clone, Copy, Debug)]
pub struct Hang {
    dirs: Dirs,
    is_of_syncs_only: bool,
    latency_ms: u64,
}

#[derive(Clone, Copy, Debug)]
enum Dirs {
    First,
    Data,
    Metadata,
    All,
}

impl Hang {
    pub fn random(rng: &mut Rng) -> Self {
        Self {
            dirs: pick(rng, &[Dirs::First, Dirs::Data, Dirs::Metadata, Dirs::All]),
            is_of_syncs_only: rng.one_in(4),
            latency_ms: pick(rng, &[200, 2_000, u64::MAX, u64::MAX]),
        }
    }

    pub fn of(self, shape: &Shape, until: u64) -> DiskDelay {
        let dirs = match self.dirs {
            Dirs::First => shape.log_dirs()[..1].to_vec(),
            Dirs::Data => shape.log_dirs(),
            Dirs::Metadata => vec![shape.metadata_dir()],
            Dirs::All => [shape.log_dirs(), vec![shape.metadata_dir()]].concat(),
        };
        DiskDelay {
            dirs,
            is_of_syncs_only: self.is_of_syncs_only,
            latency: self.latency_ms.saturating_mul(MS),
            until,
        }
    }
}

/// Three combined nodes with Kafka's timing, and an `acks=all` producer for each partition of [`KEPT`].
pub struct Scenario {
    pub simulation: Simulation,
    longest_write_ms: Rc<Cell<u64>>,
}

impl Scenario {
    pub fn new(seed: u64, settings: &[(&'static str, &str)]) -> Self {
        let mut plan = Plan::with_layouts(seed, FaultProfile::Rough, &[(3, 0, 3)]);
        plan.faults.clear();
        for shape in &mut plan.nodes {
            let tuned =
                ["broker.", "replica.", "leader.", "controller.quorum.fetch.", "metadata.", "corelog."];
            shape.props.retain(|(key, _)| !tuned.iter().any(|prefix| key.starts_with(prefix)));
            shape.props.extend(settings.iter().map(|(key, value)| (*key, (*value).to_owned())));
            shape.own_metadata_dir = true;
        }
        let mut simulation = Simulation::with_topics(&plan);
        let longest_write_ms = Rc::new(Cell::new(0));
        simulation.on(|cluster| cluster.net.latency_max = MS);
        simulation.world.borrow_mut().ends_at = u64::MAX;
        for partition in 0..partitions_of(KEPT) {
            let longest = Rc::clone(&longest_write_ms);
            simulation.add(async move |mut client| {
                longest.set(client.time_writes(partition).await.max(longest.get()))
            });
        }
        simulation.pass(1_500);
        Self { simulation, longest_write_ms }
    }

    /// A node that is not the active controller, and if possible a leader.
    fn victim(&self) -> usize {
        self.simulation.on(|cluster| {
            let mut candidates = cluster.audit.leader_of(KEPT).into_iter().chain(0..3);
            candidates.find(|it| Some(*it) != cluster.audit.controller()).expect("there are three")
        })
    }

    fn hang(&self, nodes: impl IntoIterator<Item = usize>, hang: Hang, ms: u64) {
        nodes.into_iter().for_each(|node| self.simulation.inflict(node, FaultKind::HungDisk(hang), ms));
    }

    /// In how many ISRs of [`KEPT`] a node is.
    pub fn in_sync_count(&self, node: usize) -> i32 {
        self.simulation.on(|cluster| {
            let kept = cluster.audit.image.partitions().filter(|(topic, ..)| &*topic.name == KEPT);
            kept.filter(|(.., it)| it.isr.contains(&BrokerId(node as i32))).count() as i32
        })
    }

    /// Grows with every change of a leader or an ISR.
    fn epochs(&self) -> i32 {
        self.simulation
            .on(|cluster| cluster.audit.image.partitions().map(|(.., it)| it.partition_epoch).sum())
    }

    /// Waits for full ISRs and reads all records back. Returns the longest write in milliseconds.
    pub fn finish(mut self) -> u64 {
        self.simulation.world.borrow_mut().ends_at = 0;
        self.simulation.settle();
        self.simulation.add(async |mut client| client.drain().await);
        self.simulation.settle();
        self.simulation.end();
        self.longest_write_ms.get()
    }
}

fn for_seeds(check: fn(u64)) {
    let failed = seeds::run("STUCK", 1, check).failed;
    assert!(failed.is_empty(), "seeds that fail: {failed:?}");
}

#[test]
fn seeded_node_with_a_hung_disk_leaves_the_isr_in_time() {
    for_seeds(|seed| {
        let syncs = Hang { is_of_syncs_only: true, ..DATA };
        let cases: [(&[_], _, _); 4] = [
            (&[], DATA, 8_000),
            (&[("log.flush.interval.messages", "1")], syncs, 8_000),
            (&[FAST], DATA, 2_000),
            (&[FAST], Hang { dirs: Dirs::All, ..DATA }, 2_000),
        ];
        for (settings, hang, limit_ms) in cases {
            let mut scenario = Scenario::new(seed, settings);
            let victim = scenario.victim();
            scenario.hang([victim], hang, limit_ms + 2 * RETRIES_MS);
            scenario.simulation.pass(limit_ms);
            assert_eq!(scenario.in_sync_count(victim), 0, "{settings:?} {hang:?}");
            scenario.simulation.pass(RETRIES_MS);
            let longest_ms = scenario.finish();
            assert!(longest_ms < limit_ms + RETRIES_MS, "{longest_ms} ms, {settings:?} {hang:?}");
        }
    });
}

#[test]
fn seeded_active_controller_whose_only_disk_hangs_is_replaced_in_time() {
    for_seeds(|seed| {
        let mut scenario = Scenario::new(seed, &[]);
        let victim = scenario.simulation.on(|cluster| cluster.audit.controller());
        scenario.hang(victim, Hang { dirs: Dirs::All, ..DATA }, 16_000);
        scenario.simulation.pass(12_000);
        let longest_ms = scenario.finish();
        assert!(longest_ms < 12_000, "{longest_ms} ms");
    });
}

#[test]
fn seeded_disks_that_all_hang_or_are_only_slow_change_no_leader_and_no_isr() {
    for_seeds(|seed| {
        const FAULT_MS: u64 = 13_000;
        let slow = Hang { latency_ms: 1_500, ..DATA };
        let cases: [(&[_], _, _, _); 6] = [
            (&[], 0..3, DATA, FAULT_MS + RETRIES_MS),
            (&[], 0..3, Hang { dirs: Dirs::Metadata, ..DATA }, 1_000),
            (&[], 0..3, Hang { dirs: Dirs::All, ..DATA }, FAULT_MS + RETRIES_MS),
            (&[], 0..3, slow, FAULT_MS + RETRIES_MS),
            (&[], 0..1, slow, FAULT_MS + RETRIES_MS),
            (&[("corelog.watchdog", "false")], 0..1, DATA, FAULT_MS + RETRIES_MS),
        ];
        for (settings, nodes, hang, limit_ms) in cases {
            let mut scenario = Scenario::new(seed, settings);
            let before = scenario.epochs();
            let case = format!("{settings:?} {nodes:?} {hang:?}");
            scenario.hang(nodes, hang, FAULT_MS);
            scenario.simulation.pass(FAULT_MS + 4_000);
            assert_eq!(scenario.epochs(), before, "{case}");
            let longest_ms = scenario.finish();
            assert!(longest_ms < limit_ms, "{longest_ms} ms, {case}");
        }
    });
}

/// A follower that is caught in a write which its peer has completed leaves the ISR as a slow one.
#[test]
fn seeded_disks_that_all_hang_under_fast_failover_change_no_leader_and_keep_the_minimum_isr() {
    for_seeds(|seed| {
        const FAULT_MS: u64 = 13_000;
        let mut scenario = Scenario::new(seed, &[FAST]);
        let states = |scenario: &Scenario| -> Vec<_> {
            scenario.simulation.on(|cluster| {
                let partitions = cluster.audit.image.partitions();
                partitions.map(|(.., it)| (it.leader_epoch, it.isr.len().min(2))).collect()
            })
        };
        let before = states(&scenario);
        scenario.hang(0..3, DATA, FAULT_MS);
        for _ in 0..(FAULT_MS + 4_000) / 100 {
            scenario.simulation.pass(100);
            assert_eq!(states(&scenario), before);
        }
        let longest_ms = scenario.finish();
        assert!(longest_ms < FAULT_MS + RETRIES_MS, "{longest_ms} ms");
    });
}

#[test]
fn seeded_replicas_whose_syncs_stall_stay_if_leaving_would_stop_writes() {
    for_seeds(|seed| {
        let syncs = Hang { is_of_syncs_only: true, ..DATA };
        // Too few replicas would remain; or no controller could elect another leader.
        for second in [syncs, Hang { dirs: Dirs::Metadata, ..syncs }] {
            let mut scenario = Scenario::new(seed, &[]);
            let has_quorum = matches!(second.dirs, Dirs::Data);
            scenario.hang([0], if has_quorum { syncs } else { Hang { dirs: Dirs::All, ..syncs } }, 14_000);
            scenario.hang([1], second, if has_quorum { 14_000 } else { 14_500 });
            for _ in 0..18 {
                scenario.simulation.pass(1_000);
                assert_eq!(
                    [0, 1].map(|node| scenario.in_sync_count(node)),
                    [partitions_of(KEPT); 2],
                    "{second:?}"
                );
            }
            scenario.finish();
        }
    });
}

#[test]
fn pause_of_the_whole_process_does_not_count_as_stuck() {
    let mut scenario = Scenario::new(1, &[("broker.session.timeout.ms", "20000")]);
    let victim = scenario.victim();
    // The watchdog sees the same operations in flight before and after the pause.
    scenario.hang([victim], DATA, 9_000);
    scenario.simulation.pass(1_500);
    scenario.simulation.inflict(victim, FaultKind::Freeze(None), 7_000);
    scenario.simulation.pass(9_000);
    let errors = scenario
        .simulation
        .on(|cluster| cluster.hosts[victim].node.as_ref().map(|it| it.seen.errors.clone()));
    assert_eq!(errors, Some(Vec::new()));
}

#[test]
fn operation_that_a_hung_disk_completes_from_its_cache_does_not_end_the_stall() {
    let mut scenario = Scenario::new(1, &[FAST]);
    let victim = scenario.victim();
    scenario.hang([victim], DATA, 8_000);
    let mut stuck_counts = Vec::new();
    for _ in 0..2 {
        scenario.simulation.pass(3_000);
        stuck_counts.push(scenario.simulation.on(|cluster| {
            let node = cluster.hosts[victim].node.as_ref().expect("it runs");
            node.identity.dirs.iter().for_each(|dir| drop(dir.activity.begin(Operation::Write)));
            node.seen.errors.iter().filter(|it| it.starts_with("log dir is stuck")).count()
        }));
    }
    assert!(stuck_counts[0] > 0 && stuck_counts[1] == stuck_counts[0], "{stuck_counts:?}");
}

#[test]
fn no_probation_keeps_a_partition_at_one_copy() {
    let mut scenario = Scenario::new(1, &[]);
    let victim = scenario.victim();
    let smallest_isr = |scenario: &Scenario| {
        scenario.simulation.on(|cluster| {
            let loose = cluster.audit.image.partitions().filter(|(topic, ..)| &*topic.name == LOOSE);
            loose.map(|(.., it)| it.isr.len()).min()
        })
    };
    scenario.simulation.inflict((victim + 1) % 3, FaultKind::Stop, 30_000);
    scenario.simulation.pass(10_000);
    scenario.hang([victim], DATA, 12_000);
    scenario.simulation.pass(11_900);
    assert_eq!(smallest_isr(&scenario), Some(1));
    scenario.simulation.pass(3_000);
    assert_eq!(smallest_isr(&scenario), Some(2));
    scenario.finish();
}

#[test]
fn probation_grows_with_a_relapse_and_ends_when_the_partition_needs_the_replica() {
    let mut scenario = Scenario::new(1, &[]);
    let victim = scenario.victim();
    let all = partitions_of(KEPT);
    // Each shard and log dir has its own probation. With a hung disk, chance decides which of them relapses.
    let stall_shards = |scenario: &Scenario| {
        scenario.simulation.on(|cluster| {
            let until = cluster.queue.now() + 8_000 * MS;
            let node = cluster.hosts[victim].node.as_mut().expect("it runs");
            (0..node.shards()).for_each(|shard| node.freeze(shard, until));
        });
    };
    for probation_ms in [5_000, 10_000] {
        stall_shards(&scenario);
        scenario.simulation.pass(8_000 + probation_ms - 500);
        assert_eq!(scenario.in_sync_count(victim), 0);
        scenario.simulation.pass(3_500);
        assert_eq!(scenario.in_sync_count(victim), all);
    }
    stall_shards(&scenario);
    scenario.simulation.pass(9_000);
    scenario.simulation.inflict((victim + 1) % 3, FaultKind::Stop, 10_000);
    scenario.simulation.pass(6_000);
    assert_eq!(scenario.in_sync_count(victim), all);
    scenario.finish();
}

#[test]
fn seeded_clusters_with_hung_disks_among_other_faults_keep_their_invariants() {
    crate::sum_up(seeds::run("HUNG", 2, |seed| {
        let mut plan = Plan::new(seed, FaultProfile::Rough);
        let rng = &mut Rng::new(seed);
        if rng.one_in(2) {
            plan.nodes.iter_mut().for_each(|shape| shape.props.push((FAST.0, FAST.1.to_owned())));
        }
        // The faults around a duplicate broker or a new address depend on each other.
        let is_scripted = plan
            .faults
            .iter()
            .any(|it| matches!(it.kind, FaultKind::Duplicate | FaultKind::NewAddress { .. }));
        for fault in plan.faults.iter_mut().step_by(2).filter(|_| !is_scripted) {
            let hang = FaultKind::HungDisk(Hang::random(rng));
            let freeze = FaultKind::Freeze(Some(rng.below(3) as u16));
            fault.kind = pick(rng, &[hang, hang, freeze]);
            fault.for_ms = rng.below(14_000);
        }
        crate::run_plan(plan)
    }));
}

#[test]
fn broker_with_a_full_metadata_disk_keeps_leading_while_the_controllers_are_down() {
    let mut scenario = Scenario::new(1, &[]);
    let victim = scenario.victim();
    scenario.simulation.on(|cluster| {
        let host = &cluster.hosts[victim];
        host.disk.set_full(Some(host.shape.metadata_dir()));
    });
    scenario.simulation.pass(3_000);
    for other in [1, 2] {
        scenario.simulation.inflict((victim + other) % 3, FaultKind::Stop, 60_000);
    }
    scenario.simulation.pass(25_000);
    let errors = scenario
        .simulation
        .on(|cluster| format!("{:?}", cluster.hosts[victim].node.as_ref().map(|it| &it.seen.errors)));
    assert!(errors.contains("metadata log dir is full") && !errors.contains("cannot follow"), "{errors}");
}
