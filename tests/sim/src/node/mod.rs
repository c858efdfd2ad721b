//! The cores of a node: state machines, channels, file effects and job threads, as the I/O layer runs them.
//!
//! A turn matches the I/O layer's: events, passes while work remains, then effects in order. Delays are
//! random. Messages and completions stay in order where the I/O layer guarantees it, some appends take the
//! slow path, and jobs run serially per queue and may yield before each file operation. A scripted test has
//! no delays except for held operations, and may act for some cores itself.

pub mod delays;
pub mod files;
mod lifecycle;
pub mod watched;

use std::sync::Arc;

use broker::budget::Budget;
use broker::machine::Machine;
use broker::messages::effect::Effect;
use broker::messages::event::Event;
use broker::messages::ids::{ConnId, PartitionKey, Requester, RequesterKind, Token};
use broker::messages::job::Job;
use broker::messages::log::{Level, LogLine};
use broker::messages::mesh::Mesh;
use broker::messages::partition::{PartitionRequest, ShardResponse};
use broker::messages::peer::{Peer, PeerError};
use broker::messages::share::ShareMessage;
use broker::node::Slices;
use broker::report::{Report, ReportRequest};
use broker::{CoreId, Effects, Identity, Quorum, Shard, turn};
use protocol::{Map, Mono, Now, PartitionIndex, Rng, Uuid};

use crate::clock::Clock;
use crate::coordinator_host::CoordinatorHost;
use crate::dice::Dice;
use crate::disk::SimDisk;
use crate::net::{Net, Piece, SLOTS_COUNT};
use crate::node::files::{Append, FileOp, Files, Hold};
use crate::node::lifecycle::LifecycleHost;
use crate::node::watched::{BeforeImage, Watched};
use crate::queue::{MS, Queue, SimEvent};
use crate::store::StoreClient;
use crate::trace::Trace;

/// The most passes per turn, as in the I/O layer.
const PASSES_MAX: usize = 8;
/// The delay before rerunning a state machine that is always due.
const STEP: u64 = MS / 10;
/// A shard gets a random load figure in one of this many turns.
const LOAD_ONE_IN: u64 = 100;

/// The cores that run real state machines. The test acts for the others.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Cast {
    /// All shards and the quorum's core.
    Whole,
    /// The shards.
    Shards,
    /// The quorum's core.
    Quorum,
}

enum Seat {
    Shard(Box<Shard>),
    Quorum(Box<Quorum>),
    Lifecycle(Box<LifecycleHost>),
    CoordinatorHost(Box<CoordinatorHost>),
    /// The test acts for this core. Events queue until the test takes them.
    Test,
}

struct Core {
    seat: Seat,
    events: Vec<Event>,
    turn_at: Option<u64>,
    /// The scheduled deadline after the last turn. Most turns do not change it.
    timer_at: u64,
    frozen_until: u64,
    /// The watchdog has found it stuck.
    is_stuck: bool,
    /// It is stuck, and other brokers have taken over.
    is_rejecting: bool,
    stopped: bool,
    files: Files,
}

/// A running node.
pub struct RunningNode {
    /// The incarnation, counted from 1.
    pub run: u32,
    pub identity: Arc<Identity>,
    shards: u16,
    cores: Vec<Core>,
    lanes: Map<(u16, u16), u64>,
    /// The partition queries in flight between cores.
    pub pending_requests: Vec<Requester>,
    /// Empty between turns. The field only preserves the allocation.
    effects: Effects,
    disk: SimDisk,
    dice: Dice,
    /// Uses a private empty store unless another is set.
    pub remote: StoreClient,
    pub clock: Clock,
    /// Effects on connections to other nodes, for the cluster to perform. `None` on a standalone node.
    pub outgoing: Option<Vec<(u16, Effect)>>,
    /// The node has reported readiness.
    pub ready: bool,
    /// Whether the broker's port takes connections.
    pub is_listening: bool,
    /// All logs of the first metadata image are loaded.
    pub logs_open: bool,
    /// The fatal error, if any.
    pub fatal: Option<String>,
    /// The log messages about repaired logs.
    pub repaired: Vec<String>,
    /// How often a log was compacted.
    pub compactions: u64,
    /// The digest of all events.
    pub trace: Trace,
    /// One in this many appends takes the slow path; 0 for none.
    pub detour_one_in: u64,
    /// The number of slices in which a shard writes its other appends.
    pub slices_count: usize,
    /// One in this many jobs is interruptible; 0 for none.
    pub pause_one_in: u64,
    /// Turns so far.
    pub turns: u64,
    pub seen: Seen,
    pub hold: Hold,
    pub delays: delays::Delays,
    /// The held file operations, with their cores.
    held: Vec<(u16, FileOp)>,
    held_jobs: Vec<(u16, Job)>,
    held_drains: Vec<(u16, ConnId)>,
    held_moves: Vec<SimEvent>,
    verbose: bool,
}

/// Internal activity that tests can inspect.
#[derive(Default)]
pub struct Seen {
    /// Log messages as `message name=value ...`, kept only in scripted tests.
    pub lines: Vec<String>,
    /// The messages logged as errors.
    pub errors: Vec<&'static str>,
    /// The size of each file read.
    pub reads: Vec<u32>,
    /// Those that may wait at a gate.
    pub bulk_reads_count: usize,
    /// The position and length of each preallocation.
    pub allocated: Vec<(u64, u64)>,
    /// How many messages cores have sent to one another.
    pub messages_count: u64,
    /// The most effects that one pass has had.
    pub pass_effects_count_max: usize,
    /// The cores that have had a turn.
    pub active_cores: std::collections::BTreeSet<u16>,
    /// The number of connection moves between shards.
    pub moves_count: u64,
    /// How often a connection was named as that of another node.
    pub links_count: u64,
    /// The number of byte ranges that were served from the in-memory log tail.
    pub tail_ranges_count: u64,
    /// The watchdog has found a shard stuck in this run.
    pub has_had_stuck_shard: bool,
}

impl Core {
    fn deadline(&self) -> Mono {
        match &self.seat {
            Seat::Shard(shard) => shard.deadline(),
            Seat::Quorum(quorum) => quorum.deadline(),
            Seat::CoordinatorHost(coordinator_host) => coordinator_host.deadline(),
            Seat::Lifecycle(host) => host.deadline(),
            Seat::Test => Mono::NEVER,
        }
    }

    fn run(&mut self, now: Now, events: &mut Vec<Event>, effects: &mut Effects, look: BeforeImage<'_>) {
        // For request quotas, every job takes a millisecond, and a pass takes no time.
        if matches!(&self.seat, Seat::Shard(shard) if shard.is_timed()) {
            let timed = events.drain(..).map(|event| match event {
                Event::Job(done) => Event::TimedJob(Box::new(done), std::time::Duration::from_millis(1)),
                other => other,
            });
            *events = timed.collect();
        }
        let budget = match &self.seat {
            Seat::Shard(shard) if shard.slices() == Slices::SMALL => Budget::tiny(now.mono),
            _ => Budget::new(now.mono),
        };
        match &mut self.seat {
            Seat::Shard(shard) => turn::run(&mut Watched { shard, look }, now, events, effects, budget),
            Seat::Quorum(quorum) => turn::run(&mut **quorum, now, events, effects, budget),
            Seat::CoordinatorHost(coordinator_host) => {
                turn::run(&mut **coordinator_host, now, events, effects, budget)
            }
            Seat::Lifecycle(host) => turn::run(&mut **host, now, events, effects, budget),
            Seat::Test => {}
        }
    }

    fn is_test(&self) -> bool {
        matches!(self.seat, Seat::Test)
    }
}

impl RunningNode {
    /// Starts the state machines of a node.
    #[must_use]
    pub fn new(
        run: u32,
        identity: Identity,
        cast: Cast,
        disk: SimDisk,
        mut dice: Dice,
        queue: &mut Queue,
    ) -> Self {
        let identity = Arc::new(identity);
        let shards = identity.shards;
        // An extra core after the quorum's hosts the test coordinators.
        let cores = (0..shards + 2).map(|core| {
            let seed = Rng::new(dice.seed());
            let is_quorum = core == shards;
            let seat = match cast {
                _ if core > shards => {
                    Seat::CoordinatorHost(Box::new(CoordinatorHost::new(CoreId(core), Arc::clone(&identity))))
                }
                Cast::Shards if is_quorum => Seat::Lifecycle(Box::new(LifecycleHost::new(&identity, seed))),
                Cast::Quorum if !is_quorum => Seat::Test,
                Cast::Quorum => {
                    Seat::Quorum(Box::new(Quorum::new(Arc::clone(&identity), seed).without_lifecycle()))
                }
                _ if is_quorum => Seat::Quorum(Box::new(Quorum::new(Arc::clone(&identity), seed))),
                _ => Seat::Shard(Box::new(Shard::new(CoreId(core), Arc::clone(&identity), seed))),
            };
            Core {
                stopped: matches!(seat, Seat::Test),
                seat,
                events: Vec::new(),
                turn_at: None,
                timer_at: 0,
                frozen_until: 0,
                is_stuck: false,
                is_rejecting: false,
                files: Files::default(),
            }
        });
        let cores = cores.collect();
        let mut node = Self {
            run,
            identity: Arc::clone(&identity),
            shards,
            cores,
            lanes: Map::default(),
            pending_requests: Vec::new(),
            effects: Effects::default(),
            disk,
            dice,
            remote: StoreClient::default(),
            clock: Clock::default(),
            outgoing: None,
            ready: false,
            is_listening: false,
            logs_open: false,
            fatal: None,
            repaired: Vec::new(),
            compactions: 0,
            trace: Trace::default(),
            detour_one_in: 0,
            slices_count: 1,
            pause_one_in: 0,
            turns: 0,
            seen: Seen::default(),
            hold: Hold::default(),
            delays: Default::default(),
            held: Vec::new(),
            held_jobs: Vec::new(),
            held_drains: Vec::new(),
            held_moves: Vec::new(),
            verbose: std::env::var_os("SIM_LOG").is_some(),
        };
        for core in 0..node.cores.len() as u16 {
            let at = queue.now() + node.dice.below(MS);
            node.wake(queue, core, at);
        }
        node
    }

    /// The number of shards.
    #[must_use]
    pub fn shards(&self) -> u16 {
        self.shards
    }

    /// Loads a partition's test coordinator without a client request.
    pub fn coordinate(&mut self, queue: &mut Queue, topic: Uuid, partition: i32) {
        let core = CoreId(self.shards + 1);
        let key = PartitionKey { topic, partition: PartitionIndex(partition) };
        let requester = Requester { kind: RequesterKind::Internal(Token::NONE), row: 0, core };
        self.deliver(
            queue,
            core.0,
            Event::Mesh {
                from: core,
                message: Mesh::PartitionRequest { requester, key, request: PartitionRequest::Subscribe },
            },
        );
    }

    /// A core's result for a monitoring query.
    #[must_use]
    pub fn look(&self, core: u16, pending: &ReportRequest) -> Option<Report> {
        match &self.cores[usize::from(core)].seat {
            Seat::Shard(shard) => shard.report(pending),
            Seat::Quorum(quorum) => quorum.report(pending),
            Seat::Lifecycle(_) | Seat::CoordinatorHost(_) | Seat::Test => None,
        }
    }

    /// The state machine of a core, if the core is a shard.
    #[must_use]
    pub fn shard(&self, core: u16) -> Option<&Shard> {
        match &self.cores[usize::from(core)].seat {
            Seat::Shard(shard) => Some(shard),
            _ => None,
        }
    }

    /// The state machine of the quorum's core.
    #[must_use]
    pub fn quorum(&self) -> Option<&Quorum> {
        match &self.cores[usize::from(self.shards)].seat {
            Seat::Quorum(quorum) => Some(quorum),
            _ => None,
        }
    }

    /// The host of the test coordinators.
    #[must_use]
    pub fn coordinator_host(&self) -> &CoordinatorHost {
        match &self.cores[usize::from(self.shards) + 1].seat {
            Seat::CoordinatorHost(coordinator_host) => coordinator_host,
            _ => unreachable!("they have the last core"),
        }
    }

    /// Whether every core has stopped, ignoring the test coordinators.
    #[must_use]
    pub fn is_stopped(&self) -> bool {
        self.cores[..=usize::from(self.shards)]
            .iter()
            .all(|core| core.stopped || matches!(core.seat, Seat::Lifecycle(_)))
    }

    /// Starts the shutdown of every core, as the I/O layer does.
    pub fn stop(&mut self, queue: &mut Queue) {
        for core in 0..self.cores.len() as u16 {
            self.deliver(queue, core, Event::Stop);
        }
    }

    /// Stalls a core. The node may have fewer cores than when the fault was planned.
    pub fn freeze(&mut self, core: u16, until: u64) {
        let count = self.cores.len();
        self.cores[usize::from(core) % count].frozen_until = until;
    }

    /// No further message from one core reaches the other before this time.
    pub fn delay_messages(&mut self, from: u16, to: u16, until: u64) {
        let last = self.lanes.entry((from, to)).or_default();
        *last = (*last).max(until);
    }

    /// Publishes when a shard's turn began. A turn takes no time here unless the shard is frozen.
    fn show_turn(&self, core: u16, began: Mono) {
        if core < self.shards {
            self.identity.shared.loads.set_turn(CoreId(core), began);
        }
    }

    /// After a crash, runs the remaining jobs on a disk that rejects their operations.
    pub fn abandon(self) {
        for core in self.cores {
            core.files.abandon();
        }
    }

    fn wake(&mut self, queue: &mut Queue, core: u16, at: u64) {
        let is_frozen = at.max(queue.now()) < self.cores[usize::from(core)].frozen_until;
        if is_frozen && core < self.shards && self.identity.shared.loads.turn_began(CoreId(core)).is_none() {
            self.show_turn(core, self.clock.shows(queue).mono);
        }
        let entry = &mut self.cores[usize::from(core)];
        let at = at.max(entry.frozen_until).max(queue.now());
        if entry.turn_at.is_none_or(|other| other > at) {
            entry.turn_at = Some(at);
            if at != entry.timer_at || at == queue.now() {
                queue.push_of(self.run, at, SimEvent::Turn(core));
            }
        }
    }

    /// Queues an event for a core and schedules its turn.
    pub fn deliver(&mut self, queue: &mut Queue, core: u16, event: Event) {
        self.cores[usize::from(core)].events.push(event);
        let at = queue.now() + self.dice.below(MS / 5);
        self.wake(queue, core, at);
    }

    /// Schedules the event that a client has read its responses.
    fn drained(&mut self, queue: &mut Queue, core: u16, conn: ConnId) {
        let most = if self.dice.one_in(10) { 30 * MS } else { MS / 10 };
        let at = queue.now() + self.dice.below(most);
        queue.push_of(self.run, at, SimEvent::Deliver(core, Event::Drained { conn }));
    }

    /// The events queued for a core that the test acts for.
    pub fn take_events(&mut self, core: u16) -> Vec<Event> {
        if let Seat::Lifecycle(host) = &mut self.cores[usize::from(core)].seat {
            return std::mem::take(&mut host.unhandled);
        }
        assert!(self.cores[usize::from(core)].is_test(), "core {core} has a machine");
        std::mem::take(&mut self.cores[usize::from(core)].events)
    }

    /// Handles an event of the node or of one of its connections.
    pub fn happens(&mut self, queue: &mut Queue, net: &mut Net, thing: SimEvent) {
        let event = match thing {
            SimEvent::Turn(core) => return self.turn(queue, net, core, &mut |_, _| {}),
            SimEvent::JobStep(core, lane) => return self.job_step(queue, core, lane),
            SimEvent::File(core, op) => return self.file(queue, core, op),
            SimEvent::Store(core, token, request) => {
                return self.remote.perform(
                    queue,
                    &mut self.dice,
                    (self.run, core),
                    token,
                    *request,
                    &self.disk,
                );
            }
            SimEvent::Deliver(core, event) => Some((core, event)),
            SimEvent::Opened(conn, event) => {
                let cores = [net.get(conn).core].into_iter().chain(0..self.shards);
                let willing = cores.filter(|core| !self.cores[usize::from(*core)].is_rejecting);
                match willing.min_by_key(|core| self.cores[usize::from(*core)].is_stuck) {
                    Some(core) => net.assign(conn, core),
                    None => net.disconnect(queue, conn),
                }
                Some((net.get(conn).core, event))
            }
            SimEvent::Moved(conn, moved) => {
                let core = net.get(conn).core;
                net.arrive(conn, moved).into_iter().for_each(|event| self.deliver(queue, core, event));
                None
            }
            SimEvent::Frame(conn, frame) => net.arrived(conn, frame),
            SimEvent::Hangup(conn) => {
                let core = &self.cores[usize::from(net.get(conn).core)];
                net.hung_up(conn, queue.now() < core.frozen_until)
            }
            SimEvent::Flush(conn) => net.flush(queue, conn, &self.disk),
            _ => None,
        };
        if let Some((core, event)) = event {
            self.deliver(queue, core, event);
        }
    }

    /// Runs one turn of a core.
    pub fn turn(&mut self, queue: &mut Queue, net: &mut Net, number: u16, look: BeforeImage<'_>) {
        let place = usize::from(number);
        if self.cores[place].turn_at != Some(queue.now()) {
            return;
        }
        self.cores[place].turn_at = None;
        if self.cores[place].frozen_until > queue.now() {
            let until = self.cores[place].frozen_until;
            self.wake(queue, number, until);
            return;
        }
        if self.cores[place].stopped {
            return;
        }
        self.turns += 1;
        if std::mem::take(&mut self.cores[place].frozen_until) > 0 {
            self.show_turn(number, Mono::NEVER);
        }
        self.delays.in_flight.retain(|(at, _)| queue.now() < *at);
        self.seen.active_cores.insert(number);
        let now = self.clock.shows(queue);
        self.disk.set_now(now.wall);
        self.trace.add(u64::from(number) << 48 | now.mono.0);
        let mut events = std::mem::take(&mut self.cores[place].events);
        if number < self.shards && self.dice.one_in(LOAD_ONE_IN) {
            events.push(Event::Load { busy_percent: [0, 60, 100][self.dice.below(3) as usize] });
        }
        let mut effects = std::mem::take(&mut self.effects);
        for _ in 0..PASSES_MAX {
            if events.is_empty() && self.cores[place].deadline() > now.mono {
                break;
            }
            self.trace.add(events.len() as u64);
            self.cores[place].run(now, &mut events, &mut effects, look);
            self.seen.pass_effects_count_max = self.seen.pass_effects_count_max.max(effects.list.len());
            self.perform(queue, net, number, &mut effects, &mut events);
            if self.disk.is_stopped() || self.cores[place].stopped {
                return;
            }
        }
        self.effects = effects;
        if let Seat::Shard(shard) = &self.cores[place].seat {
            shard.check();
        }
        let deadline = self.cores[place].deadline();
        let has_more = !events.is_empty();
        events.append(&mut self.cores[place].events);
        self.cores[place].events = events;
        if has_more {
            self.wake(queue, number, queue.now() + 1);
        } else if deadline != Mono::NEVER {
            self.wake(queue, number, self.clock.when(deadline).max(queue.now() + STEP));
            self.cores[place].timer_at = self.cores[place].turn_at.unwrap_or(0);
        }
    }

    fn perform(
        &mut self,
        queue: &mut Queue,
        net: &mut Net,
        core: u16,
        effects: &mut Effects,
        events: &mut Vec<Event>,
    ) {
        let mut appends = Vec::new();
        for effect in effects.list.drain(..) {
            if self.disk.is_stopped() {
                break;
            }
            match &mut self.outgoing {
                Some(outgoing) if is_outgoing(&effect) => {
                    outgoing.push((core, owned(effect, &effects.bytes)))
                }
                _ => self.perform_one(queue, net, core, effect, &effects.bytes, events, &mut appends),
            }
        }
        self.write_out(queue, core, &mut appends, events);
        effects.clear();
    }

    fn perform_one(
        &mut self,
        queue: &mut Queue,
        net: &mut Net,
        core: u16,
        effect: Effect,
        bytes: &[u8],
        events: &mut Vec<Event>,
        appends: &mut Vec<Append>,
    ) {
        let conn_of = |net: &Net, id| net.number(self.run, core, id).expect("a core knows its connections");
        match effect {
            Effect::Send { conn, from, len } => {
                let sent = bytes[from as usize..(from + len) as usize].to_vec();
                self.trace.add_bytes(&sent);
                net.queue(queue, conn_of(net, conn), Piece::Memory(sent));
            }
            Effect::SendBytes { conn, bytes } | Effect::SendBody { conn, bytes } => {
                net.queue(queue, conn_of(net, conn), Piece::Shared(bytes))
            }
            Effect::SendFile { conn, file, position, len, copy: Some(copy) } => {
                assert_eq!(copy.len(), len as usize);
                self.check_tail(&file, position, &copy);
                self.seen.tail_ranges_count += 1;
                net.queue(queue, conn_of(net, conn), Piece::Shared(copy));
            }
            Effect::SendFile { conn, file, position, len, copy: None } => {
                let number = conn_of(net, conn);
                match file.get(&self.disk).is_ok() {
                    true => net.queue(queue, number, Piece::File(file, position, len)),
                    false => net.close_when_flushed(queue, number),
                }
            }
            Effect::Close { conn } => net.close_when_flushed(queue, conn_of(net, conn)),
            Effect::Move { conn, to, moved } => {
                let number = conn_of(net, conn);
                // The real event loop has no pending input for a connection when it performs effects.
                let has_input = self.cores[usize::from(core)].events.iter().any(|event| {
                    matches!(event, Event::Frame { conn: of, .. } | Event::InputClosed { conn: of } if *of == conn)
                });
                if has_input || self.dice.one_in(8) || !net.depart(number, to.0) {
                    return events.push(Event::Moved { conn, moved });
                }
                self.seen.moves_count += 1;
                match self.hold.moves {
                    true => self.held_moves.push(SimEvent::Moved(number, moved)),
                    false => self.send_in_order(queue, core, to, SimEvent::Moved(number, moved)),
                }
            }
            Effect::Drain { conn } | Effect::Flush { conn } if self.hold.drains => {
                self.held_drains.push((core, conn));
            }
            Effect::Drain { conn } | Effect::Flush { conn } => self.drained(queue, core, conn),
            Effect::SetLink { .. } => self.seen.links_count += 1,
            // Simulated connections carry whole frames.
            Effect::LimitFrames { .. } | Effect::SetFollower { .. } => {}
            Effect::SetReading { conn, .. } | Effect::DeferReading { conn } => {
                let on = matches!(effect, Effect::SetReading { on: true, .. });
                let number = conn_of(net, conn);
                for event in net.set_reading(number, on) {
                    self.deliver(queue, core, event);
                }
            }
            Effect::Append { token, file, position, buffers, .. } => {
                appends.push(Append { token, file, position, buffers });
            }
            Effect::Allocate { file, from, len } => {
                self.seen.allocated.push((from, len));
                if self.disk.has_capacity() {
                    let _ = file.get(&self.disk).and_then(|file| file.allocate(from, len));
                }
            }
            Effect::Sync { token, file } => {
                self.write_out(queue, core, appends, events);
                self.file_soon(queue, core, FileOp::Sync(token, file));
            }
            Effect::Read { token, file, position, len, is_bulk } => {
                self.write_out(queue, core, appends, events);
                self.seen.reads.push(len);
                self.seen.bulk_reads_count += usize::from(is_bulk);
                self.file_soon(queue, core, FileOp::Read(token, file, position, len));
            }
            Effect::CheckCache { token, ranges } => {
                events.push(Event::CacheChecked { token, cached: vec![self.hold.evictions; ranges.len()] });
            }
            Effect::Job { queue: lane, dir, job } => self.job(queue, core, (lane, dir), job),
            Effect::Store { token, request } | Effect::StoreRead { token, request, .. } => {
                self.remote.send(queue, &mut self.dice, (self.run, core), token, request)
            }
            Effect::Mesh { to, message } => {
                self.track_request(&message);
                self.seen.messages_count += 1;
                self.lane(queue, core, to, events, Event::Mesh { from: CoreId(core), message });
            }
            Effect::PeerRequest { token, peer: Peer::Controller, request } => {
                let to = CoreId(self.shards());
                self.lane(queue, core, to, events, Event::PeerRequest { from: CoreId(core), token, request });
            }
            Effect::PeerRequest { token, .. } => {
                events.push(Event::PeerResponse { token, result: Err(PeerError::Unreachable) });
            }
            Effect::Dial { token, .. } => {
                events.push(Event::Dialed { token, result: Err(broker::messages::peer::DialError::Refused) });
            }
            Effect::PeerResponse { to, token, result } => {
                self.lane(queue, core, to, events, Event::PeerResponse { token, result });
            }
            Effect::Log(line) => self.log(queue, core, &line),
            // Connections are not limited here.
            Effect::Reconfigure(..) | Effect::SetLogLevel(_) => {}
            // A host has one address here.
            Effect::DemoteAddress(_) => {}
            Effect::ShareUsage { conn, usage } => net.share_usage(conn_of(net, conn), usage),
            Effect::ShardStuck { shard, is_stuck, handover, .. } => {
                self.seen.has_had_stuck_shard |= is_stuck;
                let stuck = &mut self.cores[usize::from(shard.0)];
                stuck.is_stuck = is_stuck;
                stuck.is_rejecting = handover.is_some();
                if let Some(handover) = handover {
                    net.disconnect_core(queue, self.run, shard.0, &handover);
                }
            }
            Effect::SetListening(on) => self.is_listening = on,
            Effect::Ready => self.ready = true,
            Effect::Stopped => self.cores[usize::from(core)].stopped = true,
            Effect::Fatal(why) => self.fatal = Some(why.into()),
        }
    }

    fn log(&mut self, queue: &Queue, core: u16, line: &LogLine) {
        self.trace.add_bytes(line.message.as_bytes());
        if self.verbose {
            let at = queue.now() as f64 / MS as f64;
            let id = self.identity.id;
            eprintln!("{at:.3} node {id} core {core} {:?} {} {:?}", line.level, line.message, line.fields);
        }
        self.seen.errors.extend((line.level == Level::Error).then_some(line.message));
        self.logs_open |= line.message == "loaded logs";
        self.compactions += u64::from(line.message == "compacted log");
        if matches!(line.message, "repaired log" | "recovered log") {
            self.repaired.push(format!("{:?}", line.fields));
        }
        if self.dice.is_script() {
            let fields = line.fields.iter().map(|(name, value)| format!(" {name}={value}"));
            self.seen.lines.push(format!("{}{}", line.message, fields.collect::<String>()));
        }
    }

    /// Checks that a query to another core gets one result before it is repeated.
    fn track_request(&mut self, message: &Mesh) {
        let (requester, is_request) = match message {
            // DeleteRecords is not tracked. The core that owns the log start offset checkpoint responds to
            // it, so either the query or its result may stay within one core.
            Mesh::PartitionRequest { request: PartitionRequest::DeleteRecords { .. }, .. }
            | Mesh::Response { response: ShardResponse::DeleteRecords { .. }, .. } => return,
            Mesh::PartitionRequest { requester, request, .. }
                if !matches!(request, PartitionRequest::Subscribe) =>
            {
                (requester, true)
            }
            Mesh::CoordinatorRequest { requester, .. } | Mesh::LogSizesRequest { requester, .. } => {
                (requester, true)
            }
            Mesh::Share(message) => match &**message {
                ShareMessage::Session(requester, _)
                | ShareMessage::Fetch(requester, _)
                | ShareMessage::Acknowledge { requester, .. } => (requester, true),
                _ => return,
            },
            Mesh::Response { requester, response } if !matches!(response, ShardResponse::Notification(_)) => {
                (requester, false)
            }
            _ => return,
        };
        let at = self.pending_requests.iter().position(|other| other == requester);
        assert_eq!(
            at.is_none(),
            is_request,
            "{requester:?}: an answer without a question, or a question twice"
        );
        match at {
            Some(at) => drop(self.pending_requests.swap_remove(at)),
            None => self.pending_requests.push(*requester),
        }
    }

    /// Delivers events to another core, delayed but in order.
    fn lane(&mut self, queue: &mut Queue, from: u16, to: CoreId, events: &mut Vec<Event>, event: Event) {
        if to.0 == from {
            events.push(event);
            return;
        }
        self.send_in_order(queue, from, to, SimEvent::Deliver(to.0, event));
    }

    fn send_in_order(&mut self, queue: &mut Queue, from: u16, to: CoreId, thing: SimEvent) {
        let most = if self.dice.one_in(30) { 5 * MS } else { MS / 20 };
        let at = queue.now() + self.dice.below(most);
        let last = self.lanes.entry((from, to.0)).or_default();
        *last = (*last).max(at);
        queue.push_of(self.run, *last, thing);
    }
}

/// Whether an effect opens or uses a connection to another node.
fn is_outgoing(effect: &Effect) -> bool {
    match effect {
        Effect::Dial { .. } => true,
        Effect::Send { conn, .. } | Effect::SendBytes { conn, .. } | Effect::Close { conn } => {
            u64::from(conn.0 as u32) >= SLOTS_COUNT
        }
        _ => false,
    }
}

/// Copies the bytes of an effect so that it outlives its pass.
fn owned(effect: Effect, bytes: &[u8]) -> Effect {
    let Effect::Send { conn, from, len } = effect else { return effect };
    Effect::SendBytes { conn, bytes: bytes[from as usize..(from + len) as usize].to_vec().into() }
}
