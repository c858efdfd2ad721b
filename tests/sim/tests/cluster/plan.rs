//! The plan that a seed generates: the nodes and their configs, the clients, and the fault schedule.
//!
//! Each run has only some kinds of faults and clients, so that they interact often.

use protocol::{ApiKey, BrokerId, Rng, Uuid};
use raft::{Endpoint, Endpoints, ReplicaKey, Voter};
use sim::assemble::Shape;
use sim::disk::Crash;
use sim::faults::Kind;
use sim::groups::{HEARTBEAT_MS, SESSION_MS};

use crate::clients::MIN_ISR;
use crate::share::ShareGroup;
use crate::tiered::Tiers;

pub const BROKER_PORT: u16 = 9092;
pub const CONTROLLER_PORT: u16 = 9093;

/// The fault profile.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum FaultProfile {
    /// About a minute, with a fault every few seconds, short timeouts and busy clients.
    Rough,
    /// A quarter of an hour, with two or three faults a minute and Kafka's timeouts; clients are busy around
    /// each fault.
    Calm,
}

/// The node that a fault hits.
#[derive(Clone, Copy, Debug)]
pub enum Target {
    Node(usize),
    /// The leader of the quorum.
    Controller,
    /// The leader of the partition with this index among all partitions.
    Leader(usize),
    /// The leader of a topic's first partition.
    LeaderOf(&'static str),
    All,
    /// The next node that reaches the trigger, at that moment or just after.
    Next(Cue),
}

/// A fault trigger: a moment at which a fault is likely to expose a bug.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Cue {
    Starts,
    Votes,
    Controls,
    Leads,
    /// The node sends AlterPartition.
    Proposes,
    /// The node is proposed for an ISR.
    Joins,
    Truncates,
    /// The leader commits some batches while others are in flight.
    Commits,
    /// The leader becomes the only ISR member.
    StandsAlone,
}

const CUES: [Cue; 8] = [
    Cue::Starts,
    Cue::Votes,
    Cue::Controls,
    Cue::Leads,
    Cue::Proposes,
    Cue::Joins,
    Cue::Truncates,
    Cue::StandsAlone,
];

/// The part of a node's traffic that is blocked.
#[derive(Clone, Copy, Debug)]
pub struct Reach {
    /// The affected peers, with one bit per node. The highest bit stands for all clients.
    pub others: u8,
    pub blocks_inbound: bool,
    pub blocks_outbound: bool,
    /// Only connections to this port.
    pub port: Option<u16>,
}

/// The kind of a fault.
#[derive(Clone, Copy, Debug)]
pub enum FaultKind {
    /// The node crashes within this many disk operations, or immediately for 0.
    Crash(Crash, u64),
    Stop,
    /// A broker-only node restarts with empty disks.
    Wipe,
    /// Stalls one core, or all.
    Freeze(Option<u16>),
    Partition(Reach),
    /// Packets are lost and retransmitted.
    Loss,
    /// Some existing connections stall, while new connections work.
    Stall,
    /// The responses to the node's requests of this API are delayed.
    Late(ApiKey),
    /// Some connections break.
    Reset,
    /// The wall clock is stepped by this many milliseconds.
    Jump(i64),
    /// Syncs hang, and sometimes appends too.
    SlowDisk,
    /// Operations hang or take long, in a way that the watchdog sees.
    HungDisk(crate::hung_disks::Hang),
    FullDisk,
    /// The `n`th operation of a kind fails; the node is started again later.
    BrokenDisk(Kind, u64),
    /// A second process starts with the same `node.id` (`duplicate`).
    Duplicate,
    /// The node advertises another host name from its next start (`addresses`).
    NewAddress {
        is_hidden: bool,
    },
}

#[derive(Clone, Copy, Debug)]
pub struct Fault {
    pub at_ms: u64,
    pub for_ms: u64,
    pub target: Target,
    pub kind: FaultKind,
}

/// A client's workload.
#[derive(Clone, Copy, Debug)]
pub enum Work {
    Produce(&'static str),
    Read(&'static str),
    /// Runs transactions with the transactional id of this number.
    Transact(u64),
    Member,
    Zombie,
    /// Sends admin requests. Each bit enables one kind of request.
    Administer(u64),
    /// Sets and deletes broker defaults that tiered topics inherit.
    ChangeDefaults,
    ShareMember,
    /// Monitors the share group's start offsets.
    ShareMonitor,
}

#[derive(Clone, Debug)]
pub struct Plan {
    /// Seeds the remaining choices: latencies, client behaviour and data loss.
    pub seed: u64,
    pub profile: FaultProfile,
    /// Indexed by node id.
    pub nodes: Vec<Shape>,
    pub brokers: Vec<i32>,
    /// The controllers.
    pub voters: Vec<Voter>,
    /// Every replica syncs each write, so all nodes may lose power at once.
    pub is_synced: bool,
    pub clients: Vec<Work>,
    pub faults: Vec<Fault>,
    pub length_ms: u64,
    /// After the other faults, some log dirs stay full (`full_disks`).
    pub has_lasting_full_disks: bool,
    /// The number of slices in which a shard writes an append.
    pub slices_count: usize,
    /// The least time that a packet takes between two brokers.
    pub distance_us: u64,
    pub share_group: Option<ShareGroup>,
    pub tiers: Option<Tiers>,
}

/// A random element.
pub fn pick<T: Copy>(rng: &mut Rng, of: &[T]) -> T {
    of[rng.below(of.len() as u64) as usize]
}

/// A random number below a randomly chosen bound.
pub fn below_any(rng: &mut Rng, bounds: &[u64]) -> u64 {
    let bound = pick(rng, bounds);
    rng.below(bound)
}

/// The name of a node's machine.
pub fn host_of(id: i32) -> String {
    format!("node{id}")
}

impl Plan {
    pub fn new(seed: u64, profile: FaultProfile) -> Self {
        let layouts =
            [(3, 0, 3), (3, 0, 3), (3, 0, 3), (3, 0, 4), (1, 1, 4), (1, 0, 3), (3, 3, 6), (5, 1, 5)];
        Self::with_layouts(seed, profile, &layouts)
    }

    /// Each layout has the number of controllers, the index of the first broker, and the number of nodes.
    /// Controllers have the lowest indexes.
    pub fn with_layouts(seed: u64, profile: FaultProfile, layouts: &[(i32, i32, i32)]) -> Self {
        let rng = &mut Rng::new(seed);
        let (controllers, first_broker, count) = pick(rng, layouts);
        let voters: Vec<Voter> = (0..controllers).map(|id| voter(rng, id)).collect();
        let is_synced = rng.one_in(3);
        let dynamic = rng.one_in(2);
        let mut props = settings(rng, profile);
        props.extend(is_synced.then(|| ("log.flush.interval.messages", "1".to_owned())));
        let all = |each: fn(i32) -> String| (0..controllers).map(each).collect::<Vec<_>>().join(",");
        props.push(match dynamic {
            true => (
                "controller.quorum.bootstrap.servers",
                all(|id| format!("{}:{CONTROLLER_PORT}", host_of(id))),
            ),
            false => {
                ("controller.quorum.voters", all(|id| format!("{id}@{}:{CONTROLLER_PORT}", host_of(id))))
            }
        });
        let node = |id| Shape {
            shards: pick(rng, &[1, 1, 2, 3]),
            dirs: (0..pick(rng, &[1, 1, 2])).collect(),
            own_metadata_dir: rng.one_in(2),
            dynamic,
            voters: Some(voters.clone()),
            props: [props.clone(), roles(id, id >= first_broker, id < controllers), pipelining(seed, id)]
                .concat(),
            memory_bytes: pick(rng, &[1 << 16, 64 << 20, 64 << 20]),
            metadata_segment_bytes: Some(8_000),
            ..Shape::default()
        };
        let nodes: Vec<Shape> = (0..count).map(node).collect();
        let (length_ms, apart_ms) = match profile {
            FaultProfile::Rough => (10_000 + rng.below(35_000), pick(rng, &[2_000, 4_000, 8_000])),
            FaultProfile::Calm => (900_000, 80_000),
        };
        let clients = clients(rng);
        let faults = faults(rng, nodes.len(), length_ms, apart_ms);
        let brokers = (first_broker..count).collect();
        let mut plan = Self {
            seed,
            profile,
            nodes,
            brokers,
            voters,
            is_synced,
            clients,
            faults,
            length_ms,
            has_lasting_full_disks: false,
            slices_count: 1,
            distance_us: [500, 0, 3_000, 500, 12_000][(seed % 5) as usize],
            share_group: None,
            tiers: None,
        };
        if profile == FaultProfile::Rough && count > 1 {
            plan.maybe_add_opening(rng);
            plan.has_lasting_full_disks = rng.one_in(3);
        }
        plan
    }

    pub fn replication_factor(&self) -> usize {
        self.brokers.len().min(3)
    }

    pub fn min_isr(&self) -> usize {
        self.brokers.len().min(MIN_ISR)
    }

    /// How many clients and faults there are.
    pub fn parts_count(&self) -> usize {
        self.clients.len() + self.faults.len()
    }

    /// The plan without the given clients and faults; clients are numbered first. A nonzero `timing` picks a
    /// new seed for latencies and other run-time choices, and ends the run soon after its last fault.
    pub fn without(&self, parts: &[usize], timing: u64) -> Self {
        let mut plan = self.clone();
        let mut numbers = 0..;
        let mut stays = || numbers.next().is_some_and(|number| !parts.contains(&number));
        plan.clients.retain(|_| stays());
        plan.faults.retain(|_| stays());
        if timing > 0 {
            let over_ms = plan.faults.iter().map(|fault| fault.at_ms + fault.for_ms).max().unwrap_or(0);
            plan.seed = self.seed ^ timing << 48;
            plan.length_ms = self.length_ms.min(over_ms + 10_000);
        }
        plan
    }
}

fn voter(rng: &mut Rng, id: i32) -> Voter {
    let endpoint = Endpoint { name: "CONTROLLER".to_owned(), host: host_of(id), port: CONTROLLER_PORT };
    Voter {
        key: ReplicaKey { id: BrokerId(id), directory: Uuid::random(rng) },
        endpoints: Endpoints::new(vec![endpoint]),
        kraft_version_min: 0,
        kraft_version_max: 1,
    }
}

pub fn roles(id: i32, is_broker: bool, is_controller: bool) -> Vec<(&'static str, String)> {
    let broker = is_broker.then(|| ("broker", format!("PLAIN://{}:{BROKER_PORT}", host_of(id))));
    let controller =
        is_controller.then(|| ("controller", format!("CONTROLLER://{}:{CONTROLLER_PORT}", host_of(id))));
    let (roles, listeners): (Vec<_>, Vec<_>) = broker.into_iter().chain(controller).unzip();
    vec![("node.id", id.to_string()), ("process.roles", roles.join(",")), ("listeners", listeners.join(","))]
}

/// The `server.properties` entries common to all nodes.
fn settings(rng: &mut Rng, profile: FaultProfile) -> Vec<(&'static str, String)> {
    let always: &[(&str, &[u64])] = &[
        ("group.initial.rebalance.delay.ms", &[0]),
        ("group.consumer.min.session.timeout.ms", &[SESSION_MS]),
        ("group.consumer.session.timeout.ms", &[SESSION_MS]),
        ("group.consumer.min.heartbeat.interval.ms", &[HEARTBEAT_MS]),
        ("group.consumer.heartbeat.interval.ms", &[HEARTBEAT_MS]),
        ("metadata.log.max.record.bytes.between.snapshots", &[2_000, 20_000]),
        ("metadata.max.retention.bytes", &[1, 100_000]),
        ("controller.quorum.fetch.snapshot.max.bytes", &[500, 1 << 20]),
        ("controller.quorum.fetch.max.bytes", &[200, 1 << 20]),
        ("replica.fetch.max.bytes", &[1, 1_000, 1 << 20]),
        ("replica.fetch.response.max.bytes", &[500, 1 << 20, 1 << 20]),
    ];
    let rough: &[(&str, &[u64])] = &[
        ("broker.heartbeat.interval.ms", &[500]),
        ("broker.session.timeout.ms", &[1_500, 3_000, 9_000]),
        ("replica.lag.time.max.ms", &[1_000, 3_000, 30_000]),
        ("replica.socket.timeout.ms", &[3_000, 30_000]),
        ("replica.fetch.backoff.ms", &[100, 1_000]),
        ("replica.high.watermark.checkpoint.interval.ms", &[1_000, 5_000]),
        ("leader.imbalance.check.interval.seconds", &[3, 300]),
        ("transaction.abort.timed.out.transaction.cleanup.interval.ms", &[1_000]),
        ("offsets.retention.check.interval.ms", &[2_000]),
        ("log.initial.task.delay.ms", &[100]),
        ("log.retention.check.interval.ms", &[2_000]),
        ("log.cleaner.backoff.ms", &[2_000, 15_000]),
        ("log.segment.delete.delay.ms", &[100, 5_000]),
    ];
    // A calm run would mostly be empty fetches and no-op records. Long waits also expose lost wake-ups.
    let quiet: &[(&str, &[u64])] = &[
        ("metadata.max.idle.interval.ms", &[5_000, 20_000]),
        ("replica.fetch.wait.max.ms", &[5_000, 10_000]),
    ];
    let all = always.iter().chain(match profile {
        FaultProfile::Rough => rough,
        FaultProfile::Calm if rng.one_in(10) => &[],
        FaultProfile::Calm => quiet,
    });
    all.map(|(key, values)| (*key, pick(rng, values).to_string())).collect()
}

/// One node in eleven neither offers nor accepts pipelined fetches, like Kafka.
fn pipelining(seed: u64, id: i32) -> Vec<(&'static str, String)> {
    let is_off = seed.wrapping_add(3 * id as u64) % 11 == 10;
    Vec::from_iter(is_off.then(|| ("corelog.replica.pipelining", "false".to_owned())))
}

fn clients(rng: &mut Rng) -> Vec<Work> {
    use crate::clients::{KEPT, LOOSE, TRIMMED};
    let kinds: [&[Work]; 8] = [
        &[Work::Produce(KEPT), Work::Read(KEPT)],
        &[Work::Produce(TRIMMED), Work::Read(TRIMMED)],
        &[Work::Produce(LOOSE)],
        &[Work::Transact(0), Work::Transact(rng.below(2)), Work::Read(KEPT)],
        &[Work::Member, Work::Member],
        &[Work::Zombie],
        &[Work::Administer(rng.next_u64())],
        &[Work::Administer(rng.next_u64())],
    ];
    let mut clients = vec![Work::Produce(KEPT)];
    clients.extend(kinds.into_iter().filter(|_| rng.one_in(2)).flatten());
    clients
}

const FAULT_KINDS_COUNT: u64 = 18;

/// Faults come in bursts, so that each hits the recovery from the previous fault.
fn faults(rng: &mut Rng, nodes: usize, length_ms: u64, apart_ms: u64) -> Vec<Fault> {
    let kinds: Vec<u64> = (0..2 + rng.below(8)).map(|_| rng.below(FAULT_KINDS_COUNT)).collect();
    let leader = Target::Leader(rng.below(64) as usize);
    let cues = [Cue::Commits, Cue::Commits, Cue::Leads, Cue::StandsAlone, pick(rng, &CUES), pick(rng, &CUES)];
    let mut faults = Vec::new();
    let mut at_ms = rng.below(3_000);
    while at_ms < length_ms {
        let target = match rng.below(18) {
            0 => Target::All,
            1..4 => Target::Controller,
            4..7 => leader,
            7..15 => Target::Next(pick(rng, &cues)),
            _ => Target::Node(rng.below(nodes as u64) as usize),
        };
        let kind = pick(rng, &kinds);
        let for_ms = below_any(rng, &[300, 3_000, 6_000, apart_ms.clamp(16_000, 60_000)]);
        faults.push(Fault { at_ms, for_ms, target, kind: random_fault_kind(rng, kind) });
        at_ms += below_any(rng, &[100, 2_500, apart_ms, apart_ms]);
    }
    faults
}

fn random_fault_kind(rng: &mut Rng, kind: u64) -> FaultKind {
    match kind {
        0 | 1 => FaultKind::Crash(Crash::Process, below_any(rng, &[1, 40])),
        2 | 3 => FaultKind::Crash(Crash::Machine, below_any(rng, &[1, 40])),
        4 | 5 => FaultKind::Stop,
        6 => FaultKind::Wipe,
        7 => FaultKind::Freeze(rng.one_in(2).then(|| rng.below(4) as u16)),
        8..11 => {
            let (blocks_inbound, blocks_outbound) = pick(rng, &[(true, true), (true, false), (false, true)]);
            let some = rng.next_u64() as u8;
            let port = pick(rng, &[None, None, Some(BROKER_PORT), Some(CONTROLLER_PORT)]);
            FaultKind::Partition(Reach {
                others: pick(rng, &[0xff, 0x7f, 0x7f, some]),
                blocks_inbound,
                blocks_outbound,
                port,
            })
        }
        11 => FaultKind::Loss,
        12 => FaultKind::Stall,
        13 => FaultKind::Reset,
        14 => FaultKind::Jump(below_any(rng, &[100, 10_000, 600_000]) as i64 * pick(rng, &[-1, 1])),
        15 => FaultKind::SlowDisk,
        16 => FaultKind::FullDisk,
        _ => FaultKind::BrokenDisk(
            pick(rng, &[Kind::Write, Kind::Sync, Kind::Read, Kind::Change]),
            1 + rng.below(10),
        ),
    }
}
