//! The machines of a cluster. Starts and stops their nodes, delivers events, and audits every turn.
//!
//! Incarnations are numbered across all machines, so the number identifies the owner of a queued event.

use std::collections::{BTreeMap, VecDeque};

use broker::messages::ids::PartitionKey;
use protocol::{Map, Rng};
use sim::assemble::Shape;
use sim::clock::Clock;
use sim::dice::Dice;
use sim::disk::{Crash, SimDisk};
use sim::net::Net;
use sim::node::{Cast, RunningNode};
use sim::operator::ClientEvent;
use sim::queue::{MS, Queue, SimEvent};
use sim::trace::Trace;
use storage::store::StoreRequest;

use crate::audit::{Audit, Files};
use crate::duplicate::Duplicate;
use crate::plan::{Cue, Fault, Plan, pick};
use crate::wires::{Dial, Way, Wires};

/// The possible data loss from a node's last exit, until it is in sync again.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Health {
    Whole,
    /// The node has lost no records, but the controller cannot know that.
    Killed,
    /// The node may have lost records.
    Lossy,
}

/// A machine.
pub struct Host {
    pub shape: Shape,
    pub disk: SimDisk,
    pub clock: Clock,
    pub node: Option<RunningNode>,
    pub health: Health,
    /// The crash that a fault has scheduled, and the downtime after it.
    pub doom: Option<(Crash, u64)>,
    pub is_stopping: bool,
    /// The machine is powered off, so connection attempts time out.
    pub is_dark: bool,
    system_run: u32,
}

/// A deferred action of the cluster.
pub enum Step {
    Boot(usize),
    Fault(Fault),
    /// Kills the incarnation if it is still running.
    Kill(u32),
    /// A machine's disk is no longer full or slow.
    RepairDisk(usize),
    Dial(Dial),
    /// Retransmits a connection's delayed data.
    Resend(usize, Way),
}

pub struct Cluster {
    pub plan: Plan,
    pub rng: Rng,
    pub queue: Queue,
    pub net: Net,
    pub wires: Wires,
    pub hosts: Vec<Host>,
    pub audit: Audit,
    /// Pending client events.
    pub client_events: VecDeque<(usize, ClientEvent)>,
    /// Faults that wait for their trigger.
    pub armed: Vec<(Cue, Fault)>,
    /// The number of faults that took effect.
    pub faults_count: u64,
    /// The time at which the last fault ends.
    pub faults_end: u64,
    pub turns: u64,
    pub trace: Trace,
    /// The machine of each incarnation, starting with incarnation 1.
    pub runs: Vec<usize>,
    pub duplicate: Option<Duplicate>,
    steps: Map<usize, Step>,
    steps_count: usize,
}

/// Counts of coverage events.
pub type Marks = BTreeMap<&'static str, u64>;

impl Cluster {
    /// Creates the machines and schedules the start of their nodes.
    pub fn new(plan: Plan) -> Self {
        let mut rng = Rng::new(!plan.seed);
        let host = |shape: &Shape| {
            let disk = SimDisk::new(rng.next_u64());
            let clock = Clock { drift_ppm: rng.below(2_001) as i64 - 1_000, ahead_ms: rng.below(200) as i64 };
            Host::new(shape.clone(), disk, clock)
        };
        let hosts = plan.nodes.iter().map(host).collect();
        let mut net = Net::new(Dice::new(Rng::new(rng.next_u64())));
        net.latency_max = pick(&mut rng, &[MS / 5, 2 * MS, 15 * MS]);
        let mut cluster = Self {
            audit: Audit::new(&plan),
            plan,
            rng,
            queue: Queue::default(),
            net,
            wires: Wires::default(),
            hosts,
            client_events: VecDeque::new(),
            armed: Vec::new(),
            faults_count: 0,
            faults_end: 0,
            turns: 0,
            trace: Trace::default(),
            runs: Vec::new(),
            duplicate: None,
            steps: Map::default(),
            steps_count: 0,
        };
        for host in 0..cluster.hosts.len() {
            let ms = cluster.rng.below(500);
            cluster.after(ms * MS, Step::Boot(host));
        }
        cluster
    }

    /// Schedules a step in `time` nanoseconds.
    pub fn after(&mut self, time: u64, step: Step) {
        self.steps_count += 1;
        self.steps.insert(self.steps_count, step);
        self.queue.push(self.queue.now() + time, SimEvent::Fault(self.steps_count));
    }

    pub fn host_of(&self, run: u32) -> usize {
        self.runs[run as usize - 1]
    }

    pub fn is_running(&self, run: u32) -> bool {
        self.hosts[self.host_of(run)].runs(run)
    }

    /// Runs until the next client event or until `limit`.
    pub fn next(&mut self, limit: u64) -> Option<(usize, ClientEvent)> {
        while self.client_events.is_empty() {
            let Self { queue, hosts, runs, .. } = self;
            let Some((run, thing)) = queue.pop_of(|run| hosts[runs[run as usize - 1]].runs(run), limit)
            else {
                queue.pass_until(limit);
                break;
            };
            self.audit.now = self.queue.now();
            match thing {
                SimEvent::Timer(client) => return Some((client, ClientEvent::Timer)),
                SimEvent::Fault(number) => self.step(number),
                SimEvent::Opened(conn, _) | SimEvent::Frame(conn, _) | SimEvent::Hangup(conn) => {
                    self.carry(conn, Way::Up, thing)
                }
                SimEvent::Bytes(conn, _) | SimEvent::Gone(conn) => self.carry(conn, Way::Down, thing),
                thing => self.happens(run, thing),
            }
        }
        self.client_events.pop_front()
    }

    fn step(&mut self, number: usize) {
        match self.steps.remove(&number).expect("each is taken once") {
            Step::Boot(host) => self.boot(host),
            Step::Fault(fault) => self.fault(fault),
            Step::Kill(run) if self.is_running(run) => self.crash(self.host_of(run)),
            Step::Kill(_) => {}
            Step::RepairDisk(host) => self.repair_disk(host),
            Step::Dial(dial) => self.dial(dial),
            Step::Resend(conn, way) => self.resend(conn, way),
        }
    }

    /// Delivers an event to an incarnation, if it is still running.
    pub fn happens(&mut self, run: u32, thing: SimEvent) {
        let number = self.host_of(run);
        let host = &mut self.hosts[number];
        let Some(node) = host.node.as_mut().filter(|node| node.run == run) else { return };
        let core = if let SimEvent::Turn(core) = thing { core } else { 0 };
        let turns = node.turns;
        let moves_count = node.seen.moves_count;
        let tail_ranges_count = node.seen.tail_ranges_count;
        let files = Files { disk: &host.disk, shape: &host.shape };
        match thing {
            SimEvent::Turn(core) => node.turn(&mut self.queue, &mut self.net, core, &mut |shard, image| {
                self.audit.before_image(files, number, shard, image);
            }),
            SimEvent::Store(_, _, ref request) => {
                let deleted = match &**request {
                    StoreRequest::Delete(it) => {
                        Some(PartitionKey { topic: it.topic_id, partition: it.partition })
                    }
                    _ => None,
                };
                node.happens(&mut self.queue, &mut self.net, thing);
                if let Some(key) = deleted {
                    return self.audit.check_deletion(&self.hosts, key);
                }
            }
            thing => node.happens(&mut self.queue, &mut self.net, thing),
        }
        if let Some(duplicate) = self.duplicate.filter(|_| number == self.plan.nodes.len()) {
            return self.check_duplicate(duplicate);
        }
        let has_ended = host.disk.is_stopped() || node.fatal.is_some();
        if let Some(why) = &node.fatal {
            let has_reason = host.disk.is_stopped() || host.disk.faults_met() > 0;
            assert!(has_reason, "a node gives up though its disk is whole: {number}, {why}");
            self.audit.log(format_args!("node {number} gives up: {why}"));
        }
        if node.seen.tail_ranges_count > tail_ranges_count {
            self.audit.mark("a fetch is served from the tail");
        }
        if node.seen.moves_count > moves_count {
            self.audit.mark("a connection moves");
        }
        let has_stopped = host.is_stopping && node.is_stopped();
        if node.turns > turns {
            self.turns += 1;
            let outgoing = node.outgoing.replace(Vec::new());
            self.audit.turn(&self.hosts, number, core);
            for (core, effect) in outgoing.into_iter().flatten() {
                self.perform(run, core, effect);
            }
            self.take_cues();
        }
        if has_ended {
            self.crash(number);
        } else if has_stopped {
            let host = &self.hosts[number];
            // The next start handles any failure.
            let _ = host.shape.release(&host.disk, host.system_run);
            self.audit.mark("a clean stop");
            self.end(number);
        }
    }

    pub fn boot(&mut self, number: usize) {
        let host = &mut self.hosts[number];
        if host.node.is_some() {
            return;
        }
        let now = host.clock.shows(&self.queue);
        host.is_dark = false;
        host.disk.heal();
        host.disk.set_now(now.wall);
        if self.rng.one_in(4) {
            host.shape.shards = 1 + self.rng.below(3) as u16;
        }
        host.shape.format(&host.disk, &mut self.rng, now).expect("a healthy disk can be formatted");
        let found = host.shape.identity(&host.disk, self.rng.next_u64(), host.system_run);
        let (identity, is_clean) = found.unwrap_or_else(|why| panic!("a start is refused: {number}, {why}"));
        self.audit
            .log(format_args!("node {number} starts with {} shards, clean: {is_clean}", identity.shards));
        self.runs.push(number);
        let run = self.runs.len() as u32;
        let dice = Dice::new(Rng::new(self.rng.next_u64()));
        let mut node = RunningNode::new(run, identity, Cast::Whole, host.disk.clone(), dice, &mut self.queue);
        node.clock = host.clock;
        node.outgoing = Some(Vec::new());
        node.remote.store = self.audit.store.clone();
        node.detour_one_in = pick(&mut self.rng, &[0, 30, 3]);
        node.slices_count = self.plan.slices_count;
        node.pause_one_in = pick(&mut self.rng, &[0, 0, 0, 20]);
        host.node = Some(node);
        self.audit.cues.push((Cue::Starts, number));
    }

    /// Ends the incarnation without a clean shutdown.
    pub fn crash(&mut self, number: usize) {
        let host = &mut self.hosts[number];
        host.health = host.health.max(Health::Killed);
        self.end(number);
    }

    /// Ends the incarnation as its fault specifies, and schedules a restart.
    pub fn end(&mut self, number: usize) {
        let host = &mut self.hosts[number];
        let Some(node) = host.node.take() else { return };
        let (crash, away_ms) = host.doom.take().unwrap_or((Crash::Process, 500));
        let run = node.run;
        self.audit.log(format_args!("node {number} is gone for {away_ms} ms: {crash:?}"));
        self.audit.ends(number);
        if host.disk.faults_met() == 0 && !host.disk.is_stopped() {
            node.seen.errors.iter().for_each(|message| self.audit.mark(message));
        }
        self.trace.add(node.trace.digest());
        self.trace.add(host.disk.digest());
        host.disk.stop();
        node.abandon();
        host.disk.crash(crash);
        host.is_stopping = false;
        host.is_dark = crash == Crash::Machine;
        host.system_run += u32::from(crash == Crash::Machine);
        self.hang_up_all(run);
        self.after((10 + away_ms) * MS, Step::Boot(number));
    }
}

impl Host {
    pub fn new(shape: Shape, disk: SimDisk, clock: Clock) -> Self {
        Self {
            shape,
            disk,
            clock,
            node: None,
            health: Health::Whole,
            doom: None,
            is_stopping: false,
            is_dark: false,
            system_run: 1,
        }
    }

    pub fn files(&self) -> Files<'_> {
        Files { disk: &self.disk, shape: &self.shape }
    }

    fn runs(&self, run: u32) -> bool {
        self.node.as_ref().is_some_and(|node| node.run == run)
    }
}
