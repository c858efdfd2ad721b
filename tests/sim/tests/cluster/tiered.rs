//! Clusters with tiered topics: rough runs with a faulty remote store, and scripts for followers and past
//! Kafka bugs.

use broker::messages::ids::PartitionKey;
use broker::partitions::partition::{Partition, Role};
use protocol::{PartitionIndex, Rng};
use sim::disk::Crash;
use sim::seeds;
use sim::store::StoreFaults;
use storage::store::StoreError;
use storage::{Disk, names};

use crate::audit::replica_on;
use crate::clients::{KEPT, LOOSE, TRIMMED};
use crate::plan::{Fault, FaultKind, FaultProfile, Plan, Target, Work, pick};
use crate::simulation::{Report, Simulation};
use crate::{outages, run_plan, sum_up};

/// The tiered storage settings of the three client topics.
#[derive(Clone, Copy, Debug)]
pub struct Tiers {
    pub faults: StoreFaults,
    pub local_retention_ms: &'static str,
    pub local_retention_bytes: &'static str,
}

impl Tiers {
    pub fn topic_configs(self, topic: &str) -> Vec<(&'static str, &'static str)> {
        let mut configs = vec![
            ("remote.storage.enable", "true"),
            ("internal.segment.bytes", "1000"),
            ("local.retention.ms", self.local_retention_ms),
            ("local.retention.bytes", self.local_retention_bytes),
        ];
        configs.extend((topic == TRIMMED).then_some(("retention.bytes", "6000")));
        configs
    }
}

impl Plan {
    /// Whether all nodes may lose power at once while `__remote_log_metadata` keeps its default configs. All
    /// other topics are then synced.
    pub fn loses_remote_metadata(&self) -> bool {
        self.is_synced && self.tiers.is_some()
    }

    /// A plan with minimal local retention, a healthy remote store and no faults.
    pub fn offloading(seed: u64, layout: (i32, i32, i32)) -> Self {
        let tiers =
            Tiers { faults: StoreFaults::default(), local_retention_ms: "1500", local_retention_bytes: "-2" };
        Self { faults: Vec::new(), ..Self::with_layouts(seed, FaultProfile::Rough, &[layout]) }
            .with_tiers(tiers, false)
    }

    fn with_tiers(mut self, tiers: Tiers, starts_at_last_tiered: bool) -> Self {
        let class = "org.apache.kafka.server.log.remote.storage.LocalTieredStorage";
        let settings = [
            ("remote.log.storage.system.enable", "true".to_owned()),
            ("remote.log.storage.manager.class.name", class.to_owned()),
            ("rsm.config.dir", "/remote".to_owned()),
            ("remote.log.metadata.manager.listener.name", "PLAIN".to_owned()),
            ("remote.log.manager.task.interval.ms", "1000".to_owned()),
            ("log.retention.check.interval.ms", "700".to_owned()),
            ("follower.fetch.last.tiered.offset.enable", starts_at_last_tiered.to_string()),
            ("rlmm.config.remote.log.metadata.topic.num.partitions", "2".to_owned()),
            (
                "rlmm.config.remote.log.metadata.topic.replication.factor",
                self.replication_factor().to_string(),
            ),
            ("rlmm.config.remote.log.metadata.topic.min.isr", self.min_isr().to_string()),
        ];
        for node in &mut self.nodes {
            node.props.retain(|(key, _)| *key != "log.flush.interval.messages");
            node.props.extend(settings.clone());
        }
        self.tiers = Some(tiers);
        self.has_lasting_full_disks = false;
        self
    }
}

impl Simulation {
    /// Heals the remote store, and waits until all segments are copied, deleted locally and cleaned up.
    pub fn settle_tiers(&mut self) {
        self.on(|cluster| cluster.audit.store.bucket().faults = StoreFaults::default());
        for waited_s in 0.. {
            let Some(why_unconverged) =
                self.on(|cluster| cluster.audit.why_tiers_unconverged(&cluster.hosts))
            else {
                break;
            };
            assert!(waited_s < 300, "{why_unconverged}");
            self.pass(1_000);
        }
        // Local retention may still roll the active segment of the topic with unclean elections.
        let has_drained = (0..100).any(|_| {
            let before = self.on(|cluster| cluster.audit.finished_copies_count());
            self.pass(3_000);
            before == self.on(|cluster| cluster.audit.finished_copies_count())
        });
        assert!(has_drained, "O5 copying never ends");
        self.settle();
    }

    /// Three brokers with tiered topics and a healthy store.
    fn tiered(local_retention_bytes: &'static str, starts_at_last_tiered: bool) -> Self {
        let tiers = Tiers { faults: StoreFaults::default(), local_retention_ms: "-2", local_retention_bytes };
        let mut plan = outages::plan(1, 4, false).with_tiers(tiers, starts_at_last_tiered);
        for node in &mut plan.nodes {
            node.dirs = vec![0, 1];
            node.props.push(("replica.lag.time.max.ms", "3000".to_owned()));
        }
        Self::with_topics(&plan)
    }

    /// Appends `count` batches to partition 0 of [`KEPT`], and waits for remote copying and local retention.
    pub fn produce(&mut self, count: usize) {
        self.add(async move |mut client| {
            for _ in 0..count {
                client.produce_once(KEPT, 0).await;
            }
        });
        self.await_clients();
        self.pass(4_000);
    }

    /// Unlike [`Simulation::settle`], needs no healthy cluster.
    pub fn await_clients(&mut self) {
        for _ in 0..3_000 {
            if self.is_done() {
                return;
            }
            self.pass(100);
        }
        panic!("L3 a client is not done");
    }

    /// Waits until all segments are offloaded, and checks that a consumer gets every record.
    pub fn drain_tiers(mut self) -> Report {
        self.settle();
        self.settle_tiers();
        self.add(async |mut client| client.drain().await);
        self.settle();
        self.end()
    }

    fn replica<T>(&self, number: usize, look: impl FnOnce(&Partition) -> T) -> T {
        self.on(|cluster| {
            let topic = cluster.audit.image.topic_named(KEPT).expect("it was created").id;
            let key = PartitionKey { topic, partition: PartitionIndex(0) };
            look(replica_on(&cluster.hosts[number], key).expect("it is open"))
        })
    }

    /// The leader and a follower of partition 0 of [`KEPT`].
    fn roles(&self) -> (usize, usize) {
        let leader = self.on(|cluster| cluster.audit.leader_of(KEPT)).expect("it has one");
        (leader, 1 + leader % 3)
    }

    /// Checks that a consumer gets every record, and that no replica has more than one segment beyond its
    /// local retention.
    fn check_all_served_and_offloaded(mut self, local_bytes_max: u64) {
        self.settle();
        self.add(async |mut client| client.drain().await);
        self.settle();
        for number in 1..=3 {
            let (start, size) = self.replica(number, |it| (it.log.log_start().0, it.log.size_bytes()));
            assert!(start == 0 && size <= local_bytes_max, "node {number}: start {start}, {size} bytes");
        }
        self.end();
    }
}

fn rough_plan(seed: u64) -> Plan {
    let rng = &mut Rng::new(seed ^ 0x7157);
    let faults = StoreFaults {
        jitter_ms_max: pick(rng, &[50, 1_000, 5_000]),
        fail_one_in: pick(rng, &[0, 20, 4]),
        ..StoreFaults::default()
    };
    let (local_retention_ms, local_retention_bytes) =
        pick(rng, &[("1500", "-2"), ("8000", "1"), ("8000", "2000")]);
    let tiers = Tiers { faults, local_retention_ms, local_retention_bytes };
    let mut plan = Plan::new(seed, FaultProfile::Rough).with_tiers(tiers, rng.one_in(2));
    plan.clients.retain(|work| !matches!(work, Work::Member | Work::Zombie));
    plan.clients.extend([Work::Produce(TRIMMED), Work::Produce(TRIMMED), Work::Read(KEPT)]);
    plan.clients.extend(rng.one_in(2).then_some(Work::Produce(LOOSE)));
    plan.clients.extend(rng.one_in(2).then_some(Work::ChangeDefaults));
    if plan.loses_remote_metadata() {
        let at_ms = rng.below(plan.length_ms);
        // No other fault may come before a duplicate broker has exited.
        let overlaps = |it: &Fault| matches!(it.kind, FaultKind::Duplicate) && at_ms <= it.at_ms + it.for_ms;
        if !plan.faults.iter().any(overlaps) {
            plan.faults.push(Fault { at_ms, ..POWER_LOSS });
        }
        plan.faults.sort_by_key(|fault| fault.at_ms);
    }
    plan
}

const POWER_LOSS: Fault =
    Fault { at_ms: 0, for_ms: 100, target: Target::All, kind: FaultKind::Crash(Crash::Machine, 0) };
pub const ONE_NODE: (i32, i32, i32) = (1, 0, 1);
pub const THREE_NODES: (i32, i32, i32) = (3, 0, 3);

#[test]
fn seeded_power_loss_after_local_retention_leaves_every_offset_readable() {
    sum_up(seeds::run("POWER", 2, |seed| {
        let plan = Plan::offloading(seed, [ONE_NODE, THREE_NODES][seed as usize % 2]);
        let mut simulation = Simulation::with_topics(&Plan { is_synced: true, ..plan });
        for _ in 0..3 {
            simulation.produce(8);
            simulation.on(|cluster| cluster.fault(POWER_LOSS));
            simulation.settle();
            simulation.on(|cluster| cluster.audit.check_readable(&cluster.hosts));
        }
        simulation.drain_tiers()
    }));
}

#[test]
fn changed_broker_defaults_leave_every_offset_readable() {
    let mut simulation = Simulation::with_topics(&Plan::offloading(0, ONE_NODE));
    for broker in [None, Some(0)] {
        simulation.produce(8);
        simulation.add(|client| client.change_each_default(broker));
        simulation.settle();
    }
    assert!(simulation.drain_tiers().marks.contains_key("a broker default changes"));
}

#[test]
fn seeded_tiered_topics_lose_no_record_and_leak_no_object() {
    let marks = sum_up(seeds::run("TIERED", 2, |seed| run_plan(rough_plan(seed))));
    assert!(marks.contains_key("local segments are deleted"));
}

/// All nodes lose power while the only in-sync follower's replica is reported as lost.
#[test]
fn the_last_known_leader_returns_after_a_power_loss() {
    assert!(run_plan(rough_plan(70_654_085_222_237)).marks.contains_key("an election from neither"));
}

/// A held Produce outlasts two leaders, a segment is recovered twice, and a reassignment is cancelled while
/// no replica is online.
#[test]
fn rare_changes_of_leader_and_repeated_crashes_keep_the_invariants() {
    for seed in [248_680_356_226_152, 248_680_356_226_271, 248_680_356_226_350] {
        assert!(run_plan(rough_plan(seed)).marks.contains_key("local segments are deleted"));
    }
}

/// The store heals during a slow request in one seed, and during a long retry backoff in the other.
#[test]
fn a_backlog_is_copied_after_the_store_heals() {
    for seed in [218_840_778_222_307, 218_840_778_222_621] {
        assert!(run_plan(rough_plan(seed)).marks.contains_key("local segments are deleted"));
    }
}

#[test]
fn a_new_replica_is_in_sync_after_copying_only_the_local_tail() {
    for starts_at_last_tiered in [false, true] {
        let mut simulation = Simulation::tiered("3000", starts_at_last_tiered);
        simulation.produce(50);
        let (leader, follower) = simulation.roles();
        simulation.inflict(follower, FaultKind::Wipe, 100);
        simulation.pass(1_000);
        simulation.settle();
        let (local_start, active_base) =
            simulation.replica(leader, |it| (it.log.local_start(), it.log.active_base()));
        assert!(0 < local_start.0 && local_start < active_base);
        let expected = if starts_at_last_tiered { active_base } else { local_start };
        assert_eq!(
            simulation.replica(follower, |it| (it.log.log_start().0, it.log.local_start())),
            (0, expected)
        );
        let state = |it: &Partition| (it.log.epochs().entries()[0], it.log.producers().count(), it.log.end());
        assert_eq!(simulation.replica(follower, state), simulation.replica(leader, state));
        simulation.check_all_served_and_offloaded(4_000);
    }
}

/// KAFKA-15168 and KAFKA-17020: overlapping segments hid one another, and a follower kept its local segments
/// for ever.
#[test]
fn replicas_that_roll_at_different_offsets_serve_and_offload_everything() {
    // Batch sizes are random, so two replicas may happen to roll at the same offset.
    assert!((20..28).any(serves_after_uneven_rolls), "no remote segments overlap");
}

/// Returns whether the replicas rolled at different offsets, and remote segments overlap.
fn serves_after_uneven_rolls(batches_count: usize) -> bool {
    let mut simulation = Simulation::tiered("1", false);
    // A follower that is down while `segment.bytes` changes rolls the same batches at the new size.
    simulation.produce(4);
    let (leader, follower) = simulation.roles();
    simulation.inflict(follower, FaultKind::Stop, 18_000);
    simulation.pass(1_000);
    simulation.on(|cluster| cluster.audit.store.bucket().faults.outage = Some(StoreError::Unavailable));
    simulation.produce(batches_count);
    simulation.add(|client| client.set_config(KEPT, "internal.segment.bytes", "650"));
    simulation.settle();
    simulation.on(|cluster| cluster.audit.store.bucket().faults.outage = None);
    simulation.pass(30_000);
    let bases =
        |number| simulation.replica(number, |it| Vec::from_iter(it.log.segments().map(|(base, ..)| base)));
    let are_uneven = bases(leader) != bases(follower);
    // Each broker leads once.
    for _ in 0..3 {
        simulation.inflict(simulation.roles().0, FaultKind::Crash(Crash::Process, 0), 3_000);
        simulation.pass(500);
        simulation.produce(8);
        simulation.settle();
    }
    let has_overlap = simulation.on(|cluster| {
        let bucket = cluster.audit.store.bucket();
        let ranges = Vec::from_iter(bucket.objects.values().map(|it| it.segment.base..=it.segment.last));
        ranges.iter().any(|one| ranges.iter().any(|other| one != other && one.contains(other.start())))
    });
    simulation.check_all_served_and_offloaded(1_000);
    are_uneven && has_overlap
}

/// KAFKA-16711: the copier's state was stale after the move, and nothing more was deleted.
#[test]
fn remote_copy_and_local_retention_continue_after_a_log_dir_move() {
    let mut simulation = Simulation::tiered("1", false);
    simulation.produce(20);
    for number in 1..=3 {
        let to = 1 - simulation.replica(number, |it| it.dir);
        simulation.add(move |client| client.move_to(number as i32, KEPT, to));
        simulation.pass(3_000);
        assert_eq!(simulation.replica(number, |it| it.dir), to);
    }
    simulation.produce(20);
    let (leader, _) = simulation.roles();
    simulation.inflict(leader, FaultKind::Crash(Crash::Process, 0), 100);
    simulation.pass(1_000);
    simulation.check_all_served_and_offloaded(1_000);
}

/// The remote copy is the first to read the corrupt batch.
#[test]
fn a_leader_repairs_a_corrupt_segment_before_it_copies_it() {
    let mut simulation = Simulation::tiered("1", false);
    simulation.on(|cluster| cluster.audit.store.bucket().faults.outage = Some(StoreError::Unavailable));
    simulation.produce(20);
    let (leader, _) = simulation.roles();
    let second = |it: &Partition| it.log.segments().nth(1).expect("it has rolled").0;
    let path = simulation.replica(leader, |it| names::segment_path(it.log.dir(), second(it), names::LOG));
    simulation.on(|cluster| cluster.hosts[leader].disk.rot(&path, |bytes| bytes[65] ^= 1));
    simulation.on(|cluster| cluster.audit.store.bucket().faults.outage = None);
    simulation.pass(20_000);
    assert_eq!(simulation.roles().0, leader);
    simulation.check_all_served_and_offloaded(1_000);
}

#[test]
fn a_leader_copies_no_empty_segment_for_removed_records_that_another_replica_has() {
    let mut simulation = Simulation::tiered("1", false);
    simulation.produce(20);
    simulation.on(|cluster| cluster.audit.store.bucket().faults.outage = Some(StoreError::Unavailable));
    simulation.produce(20);
    let (leader, _) = simulation.roles();
    let oldest = |it: &Partition| names::segment_path(it.log.dir(), it.log.local_start(), names::LOG);
    let path = simulation.replica(leader, oldest);
    let (key, end) = simulation.replica(leader, |it| (it.key, it.log.segments().nth(1).unwrap().0));
    simulation.on(|cluster| cluster.audit.allow_rot(key, leader, end));
    for follower in (1..4).filter(|it| *it != leader) {
        simulation.inflict(follower, FaultKind::Stop, 40_000);
    }
    simulation.pass(10_000);
    simulation.inflict(leader, FaultKind::Stop, 10_000);
    simulation.pass(8_000);
    simulation.on(|cluster| cluster.hosts[leader].disk.remove_file(&path).unwrap());
    simulation.on(|cluster| cluster.audit.store.bucket().faults.outage = None);
    simulation.pass(15_000);
    assert!(
        simulation.replica(leader, |it| matches!(it.role, Role::Leader(_)) && it.log.removed_end().is_some())
    );
    simulation.pass(60_000);
    simulation.check_all_served_and_offloaded(1_000);
}

/// The corrupt batch could be a transaction marker, without which the last stable offset never advances.
#[test]
fn a_follower_whose_corrupt_batch_is_only_remote_restores_its_producer_state() {
    let mut simulation = Simulation::tiered("3000", false);
    simulation.produce(5);
    let (leader, follower) = simulation.roles();
    let path = simulation
        .replica(follower, |it| names::segment_path(it.log.dir(), it.log.active_base(), names::LOG));
    simulation.inflict(follower, FaultKind::Crash(Crash::Process, 0), 25_000);
    simulation.pass(1_000);
    simulation.on(|cluster| cluster.hosts[follower].disk.rot(&path, |bytes| bytes[65] ^= 1));
    simulation.add(|client| client.set_config(KEPT, "local.retention.ms", "1"));
    simulation.pass(20_000);
    assert!(simulation.replica(leader, |it| it.log.local_start() == it.log.end()));
    simulation.settle();
    let state = |it: &Partition| (it.log.producers().count(), it.log.last_stable_offset());
    assert_eq!(simulation.replica(follower, state), simulation.replica(leader, state));
    let marks = simulation.drain_tiers().marks;
    assert!(marks.contains_key("found corrupt batches; fetches of these offsets fail"));
    assert!(!marks.contains_key("records are lost: no replica has them intact"));
}

/// With both replicas down, the broker without a replica deletes them.
#[test]
fn objects_of_a_deleted_topic_are_removed_whichever_replicas_are_down() {
    for stopped in [&[1][..], &[2], &[1, 2]] {
        assert_eq!(objects_left_by_deletion(stopped), 0, "{stopped:?}");
    }
}

/// Deletes a tiered topic with replicas on brokers 1 and 2 while the `stopped` brokers are down.
fn objects_left_by_deletion(stopped: &[usize]) -> usize {
    let objects_count = |it: &Simulation| it.on(|cluster| cluster.audit.store.bucket().objects.len());
    let mut simulation = Simulation::with_topics(&Plan::offloading(0, (1, 1, 4)));
    simulation.add(async |mut client| client.reassign_to(LOOSE, 0, Some(vec![1, 2])).await);
    simulation.settle();
    simulation.add(|client| client.produce_loosely(8));
    simulation.settle();
    simulation.settle_tiers();
    assert_ne!(objects_count(&simulation), 0);
    // The removed replica would delete the objects too, for as long as it has a `-delete` directory.
    simulation.pass(70_000);
    for &number in stopped {
        simulation.inflict(number, FaultKind::Stop, 15_000);
    }
    simulation.pass(3_000);
    while simulation.on(|cluster| cluster.audit.image.topic_named(LOOSE).is_some()) {
        simulation.add(async |mut client| client.delete_loose_topic().await);
        simulation.await_clients();
        let is_down = |&number: &usize| simulation.on(|cluster| cluster.hosts[number].node.is_none());
        assert!(stopped.iter().all(is_down), "a broker is back before the deletion");
    }
    simulation.settle();
    // The deletion backs off while `__remote_log_metadata` is below `min.insync.replicas`.
    simulation.pass(30_000);
    simulation.settle_tiers();
    let count = objects_count(&simulation);
    simulation.end();
    count
}
