//! On against off: a seed's cluster meets the same fault three times, with the mechanisms that Kafka lacks
//! off, on, and in fast mode. `history::on_off` has the rule by which the patient clients' histories are
//! judged.

use std::collections::BTreeMap;
use std::ops::Range;

use broker::messages::ids::PartitionKey;
use history::on_off::{self, Mode, Waiter};
use protocol::{PartitionIndex, Rng};
use sim::node::delays::DiskDelay;
use sim::notes::Protocol;
use sim::queue::MS;
use sim::seeds;

use crate::clients::patient::REQUEST_TIMEOUT_MS;
use crate::clients::{KEPT, partitions_of};
use crate::cluster::{Cluster, Step};
use crate::plan::{FaultProfile, Plan};
use crate::simulation::{Report, Simulation};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Kind {
    HungLogDir,
    HungLogDirs,
    /// With the metadata log.
    HungDisks,
    /// The page cache still takes writes.
    HungSyncs,
    StuckShard,
    FullLogDir,
    FrozenNode,
}

#[derive(Clone, Debug)]
struct Fault {
    kind: Kind,
    nodes: Range<usize>,
    /// Chooses the log dir or the shard.
    index: usize,
    length_ms: u64,
}

/// The seeds take these in turn: the kind, the number of nodes, and the length in seconds. The first two are
/// just long enough for the watchdog to act, and to outlast the failover time.
const FAULTS: [(Kind, usize, Range<u64>); 16] = [
    (Kind::HungLogDirs, 3, 7..8),
    (Kind::FullLogDir, 1, 16..17),
    (Kind::FullLogDir, 1, 1..20),
    (Kind::StuckShard, 1, 1..20),
    (Kind::StuckShard, 3, 1..20),
    (Kind::HungLogDir, 1, 1..20),
    (Kind::HungLogDir, 3, 1..20),
    (Kind::HungLogDirs, 1, 1..20),
    (Kind::HungLogDirs, 2, 1..20),
    (Kind::HungLogDirs, 3, 1..20),
    (Kind::HungDisks, 1, 1..20),
    (Kind::HungDisks, 3, 1..20),
    (Kind::HungSyncs, 1, 1..20),
    (Kind::HungSyncs, 3, 1..20),
    (Kind::FrozenNode, 1, 1..20),
    (Kind::FrozenNode, 3, 1..20),
];
/// No client of a healthy cluster waits this long.
const USUAL_WAIT_MS: u64 = 1_500;
/// The resolution of the history's times.
const STEP_MS: u64 = 50;

impl Fault {
    fn new(seed: u64) -> Self {
        let rng = &mut Rng::new(seed);
        let (kind, count, seconds) = FAULTS[seed as usize % FAULTS.len()].clone();
        let first = rng.below(4 - count as u64) as usize;
        let length_ms = 1_000 * seconds.start + rng.below(1_000 * (seconds.end - seconds.start));
        Self { kind, nodes: first..first + count, index: rng.below(6) as usize, length_ms }
    }

    fn inflict(&self, cluster: &mut Cluster) {
        cluster.audit.log(format_args!("FAULT {self:?}"));
        cluster.faults_count += 1;
        let until = cluster.queue.now() + self.length_ms * MS;
        for number in self.nodes.clone() {
            let host = &mut cluster.hosts[number];
            let node = host.node.as_mut().expect("no node ends");
            let mut dirs = host.shape.log_dirs();
            let dir = dirs[self.index % dirs.len()].clone();
            let is_of_syncs_only = self.kind == Kind::HungSyncs;
            let hang = |dirs| Some(DiskDelay { dirs, is_of_syncs_only, latency: u64::MAX, until });
            match self.kind {
                Kind::HungLogDir => node.delays.disk = hang(vec![dir]),
                Kind::HungLogDirs | Kind::HungSyncs => node.delays.disk = hang(dirs),
                Kind::HungDisks => {
                    dirs.push(host.shape.metadata_dir());
                    node.delays.disk = hang(dirs);
                }
                Kind::StuckShard => node.freeze(self.index as u16 % node.shards(), until),
                Kind::FrozenNode => (0..=node.shards()).for_each(|core| node.freeze(core, until)),
                Kind::FullLogDir => {
                    host.disk.set_full(Some(dir));
                    cluster.after(self.length_ms * MS, Step::RepairDisk(number));
                }
            }
        }
    }
}

/// Three combined nodes with Kafka's timing, each in its own rack.
fn plan(seed: u64, mode: Mode) -> Plan {
    let mut plan = Plan::with_layouts(seed, FaultProfile::Rough, &[(3, 0, 3)]);
    for (number, shape) in plan.nodes.iter_mut().enumerate() {
        let tuned = ["broker.", "replica.", "leader.", "controller.quorum.fetch.", "metadata.", "corelog."];
        shape.props.retain(|(key, _)| !tuned.iter().any(|prefix| key.starts_with(prefix)));
        let selector = ("replica.selector.class", "org.apache.kafka.common.replica.RackAwareReplicaSelector");
        shape.props.extend(
            mode.settings().iter().chain([&selector]).map(|(key, value)| (*key, (*value).to_owned())),
        );
        shape.props.push(("broker.rack", format!("rack-{number}")));
        shape.own_metadata_dir = true;
    }
    plan
}

/// Asserts the rule on records, and returns the longest waits.
fn run(seed: u64, mode: Mode, fault: &Fault) -> (BTreeMap<Waiter, u64>, Report) {
    let mut simulation = Simulation::with_topics(&plan(seed, mode));
    simulation.on(|cluster| {
        cluster.net.latency_max = MS;
        cluster.audit.log(format_args!("MODE {mode:?}"));
    });
    let mut producer = 0;
    simulation.add(|client| {
        producer = client.number();
        client.produce_without_idempotence()
    });
    for protocol in [Protocol::First, Protocol::Second] {
        simulation.add(|client| client.transact_patiently(protocol));
    }
    for partition in 0..partitions_of(KEPT) {
        simulation.add(|client| client.read_in_rack(partition, format!("rack-{}", fault.nodes.start)));
    }

    let mut times_ms = Vec::new();
    let mut now_ms = 0;
    // Returns the time and the waits so far.
    let mut pass = |simulation: &mut Simulation, ms: u64| {
        for _ in 0..ms.div_ceil(STEP_MS) {
            simulation.pass(STEP_MS);
            now_ms += STEP_MS;
            times_ms.resize(simulation.world.borrow().notes.events.len(), now_ms);
        }
        (now_ms, on_off::waits(&simulation.world.borrow().notes.events, &times_ms))
    };
    let (began_ms, _) = pass(&mut simulation, USUAL_WAIT_MS);
    simulation.on(|cluster| fault.inflict(cluster));
    pass(&mut simulation, fault.length_ms);
    let longest = loop {
        let (now_ms, waits) = pass(&mut simulation, USUAL_WAIT_MS);
        let pending_ms = on_off::longest_waits_ms(&waits, &(now_ms - 1..now_ms)).into_values().max();
        if pending_ms < Some(USUAL_WAIT_MS) || pending_ms > Some(REQUEST_TIMEOUT_MS) {
            break on_off::longest_waits_ms(&waits, &(began_ms..now_ms));
        }
    };

    simulation.world.borrow_mut().ends_at = 0;
    simulation.settle();
    simulation.add(async |mut client| {
        client.drain().await;
        client.check_transactional_offsets().await;
    });
    simulation.settle();
    {
        let world = &mut *simulation.world.borrow_mut();
        // The usual check of the history allows no duplicate at all.
        let events = std::mem::take(&mut world.notes.events);
        let audit = &mut world.cluster.audit;
        let verdict = on_off::judge(&events, producer, |partition, offset| {
            let key =
                PartitionKey { topic: world.expected.ids[0], partition: PartitionIndex(partition as i32) };
            audit.committed(key, offset).expect("it was read").epoch
        });
        let count = verdict.violations.len();
        let first = verdict.violations.first();
        assert!(count == 0, "M1 {count} violations with {mode:?} in {fault:?}, the first is {first:?}");
        verdict.excused.iter().for_each(|_| audit.mark("a change of leader duplicates or reorders a record"));
    }
    (longest, simulation.end())
}

fn compare(seed: u64) -> Report {
    let fault = Fault::new(seed);
    // No setting turns off the handling of a full disk.
    let off = (fault.kind != Kind::FullLogDir).then(|| run(seed, Mode::Off, &fault).0);
    let [report, _] = [Mode::On, Mode::Fast].map(|mode| {
        let (longest, report) = run(seed, mode, &fault);
        assert_eq!(longest.len(), 4, "each kind of client has worked: {longest:?}");
        for (waiter, wait_ms) in longest {
            // A frozen node closes no connection, so in any mode a client may have to wait for it.
            let frozen_ms = if fault.kind == Kind::FrozenNode { fault.length_ms } else { 0 };
            let limit_ms = mode.wait_ms_max(off.as_ref().map(|off| off[&waiter].max(frozen_ms)));
            assert!(
                wait_ms <= limit_ms,
                "M2 {waiter:?} waits {wait_ms} ms with {mode:?} in {fault:?}, limit {limit_ms}"
            );
        }
        report
    });
    report
}

#[test]
fn seeded_mechanisms_do_no_more_harm_than_a_change_of_leader() {
    let marks = crate::sum_up(seeds::run("MODES", 2, compare));
    assert!(marks.contains_key("a batch is read from a follower"));
}

/// Both left the ISR, which failed the pending produces of a leader that was well.
#[test]
fn followers_whose_shards_stall_together_do_not_rely_on_each_other() {
    let seed = 232_189_885_601_732;
    run(seed, Mode::Fast, &Fault::new(seed));
}
