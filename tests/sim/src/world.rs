//! One simulation: a node, its disk, its network, its clients and its faults, from the format to the last
//! check.
//!
//! First the workload runs with faults. Then the faults end, the node is started if it is down, pending
//! requests complete, all logs are read in full, and the node is restarted cleanly.

use broker::Identity;
use broker::metrics::DeferredCounts;
use broker::node::identity::LogDirError;
use protocol::Rng;
use std::path::PathBuf;
use storage::names::{self, DirKind, DirName};

use crate::admin::Admin;
use crate::assemble::Shape;
use crate::client::{Client, Cx, Up};
use crate::consumer::{self, Consumer};
use crate::dice::Dice;
use crate::disk::{Crash, Files, SimDisk};
use crate::model::{Least, Model, Topic};
use crate::net::Net;
use crate::node::{Cast, RunningNode};
use crate::offset_checker::OffsetChecker;
use crate::plan::{Fault, Plan};
use crate::producer::Producer;
use crate::queue::{MS, Queue, SimEvent};
use crate::stage::Stage;
use crate::trace::Trace;

/// The timeout for the node to become ready and for clients to finish.
const SETTLE_TIMEOUT: u64 = 120_000 * MS;
/// The last consumer has this many times the workload's length on top: its small fetches of cold records
/// take over ten times as long as the fastest producers took to write them.
const READING_FACTOR: u64 = 20;

/// The statistics of a run.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Report {
    /// The digest of all events.
    pub digest: u64,
    /// Starts of the node.
    pub starts: u32,
    /// Acknowledged records.
    pub acked: u64,
    /// Records read by consumers.
    pub read: u64,
    /// Turns of all cores.
    pub turns: u64,
    /// Nanoseconds simulated.
    pub length: u64,
    pub deferred: DeferredCounts,
}

struct World {
    plan: Plan,
    rng: Rng,
    stage: Stage,
    model: Model,
    clients: Vec<Option<Box<dyn Client>>>,
    trace: Trace,
    turns: u64,
    deferred: DeferredCounts,
    draining: bool,
    /// The kind of crash that applies when the disk stops within an operation.
    crash_at: Crash,
    /// A clean shutdown was requested.
    stopping: bool,
    /// The records that had to survive, if the last crash was a power loss.
    durable: Option<Least>,
    /// The last shutdown was clean, so the next start must not repair any log.
    was_clean: bool,
    audited_run: u32,
    verbose: bool,
}

/// Runs one seed. Panics if an invariant is violated.
#[must_use]
pub fn run(seed: u64) -> Report {
    let mut rng = Rng::new(seed);
    let mut plan = Plan::new(&mut rng);
    plan.shape.has_small_slices = seed % 2 == 1;
    let mut world = World::new(plan, rng);
    world.work();
    world.settle();
    world.report()
}

impl World {
    fn new(plan: Plan, mut rng: Rng) -> Self {
        let verbose = std::env::var_os("SIM_LOG").is_some();
        if verbose {
            eprintln!("{plan:#?}");
        }
        let disk = SimDisk::new(rng.next_u64());
        let now = Queue::default().clocks();
        plan.shape.format(&disk, &mut rng, now).expect("a healthy disk can be formatted");
        let net = Net::new(Dice::new(Rng::new(rng.next_u64())));
        let mut model = Model::default();
        model.names_come_again = plan.delete_one_in > 0;
        Self {
            plan,
            rng,
            stage: Stage::new(disk, net),
            model,
            clients: Vec::new(),
            trace: Trace::default(),
            turns: 0,
            deferred: DeferredCounts::default(),
            draining: false,
            crash_at: Crash::Process,
            stopping: false,
            durable: None,
            was_clean: false,
            audited_run: 0,
            verbose,
        }
    }

    fn report(&self) -> Report {
        let mut trace = self.trace;
        trace.add(self.stage.disk.digest());
        Report {
            digest: trace.digest(),
            starts: self.stage.run,
            acked: self.model.acked_count,
            read: self.model.read_count,
            turns: self.turns,
            deferred: self.deferred,
            length: self.stage.queue.now(),
        }
    }

    fn log(&self, what: std::fmt::Arguments<'_>) {
        if self.verbose {
            eprintln!("{:.3} {what}", self.stage.queue.now() as f64 / MS as f64);
        }
    }

    fn add_client(&mut self, client: Box<dyn Client>) {
        let at = self.stage.queue.now() + self.rng.below(20 * MS);
        self.stage.queue.push(at, SimEvent::Timer(self.clients.len()));
        self.clients.push(Some(client));
    }

    /// The workload with its faults.
    fn work(&mut self) {
        let begin = self.stage.queue.now();
        self.stage.queue.push(begin, SimEvent::Boot);
        self.stage.queue.push(begin + self.plan.length, SimEvent::Drain);
        for (number, (at, _)) in self.plan.faults.iter().enumerate() {
            self.stage.queue.push(begin + at, SimEvent::Fault(number));
        }
        self.add_client(Box::new(Admin::new(
            self.plan.topics_max,
            self.plan.delete_one_in,
            self.plan.alter_one_in,
            self.plan.move_one_in,
            self.plan.producers.iter().any(|producer| producer.coordinated),
        )));
        for settings in self.plan.producers.clone() {
            self.add_client(Box::new(Producer::new(settings)));
        }
        for settings in self.plan.consumers.clone() {
            self.add_client(Box::new(Consumer::new(settings)));
        }
        if self.plan.offset_query_pause > 0 {
            self.add_client(Box::new(OffsetChecker::new(self.plan.offset_query_pause)));
        }
        while !self.draining {
            self.step();
        }
    }

    /// After the faults, completes pending requests and reads all logs.
    fn settle(&mut self) {
        self.stage.disk.heal();
        if self.stage.node.as_ref().is_none_or(|node| node.fatal.is_some()) || self.has_failed_dir() {
            self.crash(Crash::Process);
        }
        self.until("clients are done", |world| world.is_ready() && world.are_idle());
        let all = consumer::Settings {
            partitions_max: usize::MAX,
            sessions: self.rng.one_in(2),
            to_the_end: true,
            wait_ms_max: 10,
            min_bytes_max: 1,
            partition_bytes_max: 1 << 20,
        };
        self.add_client(Box::new(Consumer::new(all)));
        self.until_within(
            SETTLE_TIMEOUT + READING_FACTOR * self.plan.length,
            "everything is read",
            |world| world.is_ready() && world.are_idle() && !is_between_names(&world.stage.disk.files()),
        );
        self.audit();
        self.stop();
        self.until("the node has stopped", |world| world.stage.node.is_none());
        assert!(self.was_clean, "the stop was asked for and nothing failed");
        self.until("the node is ready again", |world| {
            world.is_ready() && world.audited_run == world.stage.run
        });
        self.load_coordinators();
        self.stage.end(Crash::Process);
    }

    /// Loads every test coordinator and checks it against its log.
    fn load_coordinators(&mut self) {
        let topics = self.model.topics_written(true).into_iter();
        let parts: Vec<_> = topics
            .flat_map(|topic| (0..self.model.topics[topic].parts.len() as i32).map(move |part| (topic, part)))
            .map(|(topic, part)| (topic, self.model.topics[topic].id, part))
            .collect();
        if let Some(node) = &mut self.stage.node {
            parts.iter().for_each(|(_, id, part)| node.coordinate(&mut self.stage.queue, *id, *part));
        }
        for (topic, id, part) in parts {
            let numbers =
                |world: &Self| world.stage.node.as_ref()?.coordinator_host().numbers(id, part).cloned();
            self.until("loaded coordinator", |world| numbers(world).is_some());
            let numbers = numbers(self).expect("it is loaded");
            assert_eq!(self.model.coordinates(topic, part, &numbers), numbers.len(), "nothing is left out");
        }
    }

    fn until(&mut self, what: &str, done: impl Fn(&Self) -> bool) {
        self.until_within(SETTLE_TIMEOUT, what, done);
    }

    fn until_within(&mut self, timeout: u64, what: &str, done: impl Fn(&Self) -> bool) {
        let limit = self.stage.queue.now() + timeout;
        while !done(self) {
            self.step();
            if self.stage.queue.now() > limit {
                let clients: Vec<String> =
                    self.clients.iter().flatten().map(|client| client.describe()).collect();
                panic!("it takes too long until {what}: {clients:#?}");
            }
        }
    }

    fn is_ready(&self) -> bool {
        self.stage.node.as_ref().is_some_and(|node| node.ready)
    }

    fn are_idle(&self) -> bool {
        self.clients.iter().flatten().all(|client| client.is_idle())
    }

    fn has_failed_dir(&self) -> bool {
        self.stage.disk.faults_met() > 0
    }

    fn step(&mut self) {
        let thing = self.stage.queue.pop(self.stage.run).expect("something is always to happen");
        match thing {
            SimEvent::Boot => self.boot(),
            SimEvent::Fault(number) => self.fault(number),
            SimEvent::Over(_) => self.stage.disk.set_full(None),
            SimEvent::Drain => self.draining = true,
            SimEvent::Timer(client) => self.with_client(client, |client, cx| client.wakes(cx)),
            SimEvent::Bytes(conn, bytes) if self.stage.net.takes_bytes(conn) => {
                self.trace.add_bytes(&bytes);
                let client = self.stage.net.get(conn).client;
                self.with_client(client, |client, cx| client.bytes(cx, conn, &bytes));
            }
            SimEvent::Bytes(..) => {}
            SimEvent::Gone(conn) => {
                if self.stage.net.gone(conn) {
                    let client = self.stage.net.get(conn).client;
                    self.with_client(client, |client, cx| client.gone(cx, conn));
                }
            }
            thing => self.stage.happens(thing),
        }
        self.look_after();
    }

    fn with_client(&mut self, number: usize, act: impl FnOnce(&mut dyn Client, &mut Cx<'_>)) {
        let Some(mut client) = self.clients[number].take() else { return };
        let up = self.stage.node.as_ref().map(|node| Up {
            run: node.run,
            shards: node.shards(),
            ready: node.ready && !self.stopping,
        });
        let mut cx = Cx {
            queue: &mut self.stage.queue,
            net: &mut self.stage.net,
            model: &mut self.model,
            rng: &mut self.rng,
            up,
            draining: self.draining,
            me: number,
        };
        act(&mut *client, &mut cx);
        self.clients[number] = Some(client);
    }

    /// Reacts to state changes after an event.
    fn look_after(&mut self) {
        if self.stage.disk.is_stopped() {
            self.crash(self.crash_at);
            return;
        }
        let Some(node) = &mut self.stage.node else { return };
        if let Some(why) = node.fatal.take() {
            assert!(self.stage.disk.faults_met() > 0, "the node gives up though its disk is whole: {why}");
            self.log(format_args!("the node gives up: {why}"));
            self.crash(Crash::Process);
            return;
        }
        if node.ready && self.audited_run != self.stage.run && !is_between_names(&self.stage.disk.files()) {
            self.audited_run = self.stage.run;
            self.audit();
        }
        if self.stopping && self.stage.node.as_ref().is_some_and(RunningNode::is_stopped) {
            self.stopped();
        }
    }

    fn boot(&mut self) {
        if self.stage.node.is_some() {
            return;
        }
        self.stage.run += 1;
        self.stopping = false;
        self.stage.disk.set_now(self.stage.queue.clocks().wall);
        let dirs = self.plan.shape.dirs.len();
        if self.plan.change_one_in > 0 && self.rng.one_in(self.plan.change_one_in) {
            self.plan.shape.change(&mut self.rng);
        }
        let Ok((identity, clean)) = self.identify() else {
            self.crash(self.crash_at);
            return;
        };
        let Shape { shards, dirs: now, .. } = &self.plan.shape;
        self.log(format_args!("start {} with {shards} shards on {now:?}, clean {clean}", self.stage.run));
        assert!(clean || !self.was_clean || now.len() > dirs, "a clean stop left no marker");
        let dice = Dice::new(Rng::new(self.rng.next_u64()));
        let node = self.stage.start(identity, Cast::Whole, dice);
        node.detour_one_in = self.plan.detour_one_in;
        node.pause_one_in = self.plan.pause_one_in;
    }

    /// Reads the formatted log dirs. Sometimes it first tries a configuration that misses the metadata log,
    /// which must be rejected without changes.
    fn identify(&mut self) -> Result<(Identity, bool), LogDirError> {
        let seed = self.rng.next_u64();
        let now = self.stage.queue.clocks();
        let Stage { disk, system_run, .. } = &self.stage;
        let unreadable = |error| LogDirError::Unreadable(PathBuf::new(), error);
        self.plan.shape.format(disk, &mut self.rng, now).map_err(unreadable)?;
        let files = disk.files();
        // Deleted and stray directories belong to no partition.
        let is_partition = |path: &PathBuf| {
            let dir = path.parent().and_then(|dir| dir.file_name()?.to_str()).and_then(DirName::parse);
            path.ends_with(names::PARTITION_METADATA)
                && dir.is_some_and(|dir| dir.kind == DirKind::Current && dir.topic != names::METADATA_TOPIC)
        };
        let has_partitions = files.keys().any(is_partition);
        let misled = self.plan.shape.misled().filter(|_| has_partitions && self.rng.one_in(4));
        if let Some(misled) = misled {
            match misled.identity(disk, seed, *system_run) {
                Ok(_) => panic!("a node starts without its metadata: {misled:?}"),
                Err(unreadable_dir @ LogDirError::Unreadable(..)) => return Err(unreadable_dir),
                Err(_) => assert!(disk.files() == files, "a start that was refused has changed something"),
            }
        }
        self.plan.shape.identity(disk, seed, *system_run)
    }

    fn crash(&mut self, crash: Crash) {
        self.log(format_args!("crash of the {crash:?} in run {}", self.stage.run));
        self.stage.disk.stop();
        self.take_trace();
        if crash == Crash::Machine {
            let durable = self.model.durable(&self.stage.disk.durable_files());
            // After two power losses without an audit in between, the records that were durable at the first
            // must survive. No records were added since.
            self.durable.get_or_insert(durable);
        }
        self.was_clean = false;
        self.end_run(crash);
    }

    fn stopped(&mut self) {
        self.log(format_args!("run {} has stopped", self.stage.run));
        self.take_trace();
        // A shutdown before all logs are loaded writes no clean shutdown marker.
        let all_open = self.stage.node.as_ref().is_some_and(|node| node.logs_open);
        self.was_clean = self.stage.disk.faults_met() == 0 && all_open;
        // The next start handles any failure.
        let _ = self.plan.shape.release(&self.stage.disk, self.stage.system_run);
        self.end_run(Crash::Process);
    }

    fn take_trace(&mut self) {
        if let Some(node) = &self.stage.node {
            self.trace.add(node.trace.digest());
            self.turns += node.turns;
            for shard in (0..node.shards()).filter_map(|core| node.shard(core)) {
                self.deferred += shard.deferred_counts();
            }
        }
    }

    fn end_run(&mut self, crash: Crash) {
        self.stopping = false;
        self.stage.end(crash);
        let at = self.stage.queue.now() + (10 + self.rng.below(300)) * MS;
        self.stage.queue.push(at, SimEvent::Boot);
    }

    fn stop(&mut self) {
        if let Some(node) = &mut self.stage.node {
            self.stopping = true;
            node.stop(&mut self.stage.queue);
        }
    }

    fn fault(&mut self, number: usize) {
        let fault = self.plan.faults[number].1;
        self.log(format_args!("{fault:?}"));
        let dirs = self.plan.shape.log_dirs();
        match fault {
            Fault::Crash(crash) if self.stage.node.is_some() => self.crash(crash),
            Fault::CrashAt(crash, count) => {
                self.crash_at = crash;
                self.stage.disk.stop_after(count);
            }
            Fault::CleanStop => self.stop(),
            Fault::Full { dir, ms } => {
                self.stage.disk.set_full(Some(dirs[usize::from(dir)].clone()));
                let at = self.stage.queue.now() + ms * MS;
                self.stage.queue.push(at, SimEvent::Over(number));
            }
            Fault::Fail { kind, dir, count, reason } => {
                self.stage.disk.fail(kind, dirs[usize::from(dir)].clone(), count, reason)
            }
            Fault::Disconnect => {
                let open = self.stage.net.open_ones();
                if !open.is_empty() {
                    let conn = open[self.rng.below(open.len() as u64) as usize];
                    self.stage.net.disconnect(&mut self.stage.queue, conn);
                }
            }
            Fault::Freeze { core, ms } => {
                let until = self.stage.queue.now() + ms * MS;
                if let Some(node) = &mut self.stage.node {
                    node.freeze(core, until);
                }
            }
            Fault::Crash(_) => {}
        }
    }

    /// Checks the disk against the model.
    fn audit(&mut self) {
        let files = self.stage.disk.files();
        let durable = self.durable.take();
        let wall = self.stage.queue.clocks().wall.0;
        self.model.audit(&files, durable.as_ref(), wall);
        if let Some(node) = &self.stage.node {
            let may_repair = durable.is_some();
            for topic in self.model.topics_written(true) {
                let Topic { id, parts, .. } = &self.model.topics[topic];
                for part in 0..parts.len() as i32 {
                    if let Some(numbers) = node.coordinator_host().numbers(*id, part) {
                        self.model.coordinates(topic, part, numbers);
                    }
                }
            }
            assert!(
                !self.was_clean || node.repaired.is_empty() || may_repair,
                "logs were repaired after a clean stop: {:?}",
                node.repaired
            );
        }
        self.was_clean = false;
    }
}

/// Whether a log dir move is between its two renames, so that no directory has the partition's name.
fn is_between_names(files: &Files) -> bool {
    let dirs = || files.keys().filter_map(|path| path.parent()?.file_name()?.to_str());
    let moving = dirs().filter_map(|name| name.strip_suffix("-future")?.rsplit_once('.'));
    moving.into_iter().any(|(partition, _)| !dirs().any(|name| name == partition))
}
