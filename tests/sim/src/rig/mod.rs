//! A node for scripted tests, which send requests, inject faults, hold operations and check the results.
//!
//! Operations complete immediately unless they are held, so the node is idle after each step. Only the test
//! advances time. The cores are the same as in the simulator.
//!
//! - [`Rig::node`] runs all cores, and topics are created by request.
//! - [`Rig::shards`] has no quorum: the test acts as the controller (`controller`).
//! - [`Rig::quorum`] runs only the quorum: the test acts for the shards.
//! - [`Rig::on`] runs a whole node on an existing disk.
//!
//! The modules have the steps that several test files share.

pub mod acls;
pub mod callgrind;
pub mod clients;
pub mod compaction;
pub mod controller;
pub mod delete_records;
pub mod disk_budget;
pub mod files;
pub mod groups;
pub mod numbered;
pub mod pairs;
pub mod peers;
pub mod quotas;
pub mod records;
pub mod reports;
pub mod spread;
pub mod tiering;
pub mod topic;
pub mod transactions;

use broker::messages::event::Event;
use broker::node::identity::LogDirError;
use protocol::{Now, Rng, Timestamp};
use storage::jobs::dir::remove_clean_shutdown;

use crate::assemble::Shape;
use crate::dice::Dice;
use crate::disk::{Crash, SimDisk};
use crate::faults::Kind;
use crate::net::Net;
use crate::node::delays::DiskDelay;
use crate::node::files::Hold;
use crate::node::{Cast, RunningNode, Seen};
use crate::queue::{MS, Queue, SimEvent};
use crate::rig::clients::{Client, Seam};
use crate::rig::controller::Controller;
use crate::stage::Stage;

/// How long [`Rig::until`] waits.
const SETTLE_TIMEOUT_MS: u64 = 60_000;

pub struct Rig {
    /// The configuration for the next start.
    pub shape: Shape,
    /// The machine has rebooted since the last run.
    pub is_rebooted: bool,
    cast: Cast,
    hold: Hold,
    stage: Stage,
    clients: Vec<Client>,
    controller: Controller,
    seam: Seam,
}

impl Rig {
    /// A whole node, ready for clients.
    #[must_use]
    pub fn node(shape: Shape) -> Self {
        let mut rig = Self::new(Cast::Whole, shape);
        rig.until_ready();
        rig
    }

    /// One shard of broker 1, which is unfenced and the only broker. There are no topics.
    #[must_use]
    pub fn shards(settings: &[(&'static str, &str)]) -> Self {
        Self::shards_of(Shape::with(settings))
    }

    /// Like [`Rig::shards`], with the shard count of `shape`.
    #[must_use]
    pub fn shards_of(shape: Shape) -> Self {
        let mut rig = Self::new(Cast::Shards, shape);
        // Without a quorum no metadata log is written, and the next start would reject partitions without
        // one.
        rig.write("__cluster_metadata-0/00000000000000000000.log", b"played");
        rig.apply(&[records::feature("metadata.version", 32), records::broker(1, false)]);
        rig
    }

    /// A quorum core that is the active controller.
    #[must_use]
    pub fn quorum(shape: Shape) -> Self {
        Self::new(Cast::Quorum, shape)
    }

    /// A ready node on existing directories, started at the time `wall`.
    #[must_use]
    pub fn on(disk: SimDisk, shape: Shape, wall: Timestamp) -> Self {
        let stage = Stage { queue: Queue::at(wall), ..Stage::new(disk, Net::new(Dice::for_script())) };
        let mut rig = Self::begun(Cast::Whole, shape, stage);
        rig.until_ready();
        rig
    }

    /// Like [`Rig::on`], after a given number of starts and reboots. Returns the error if startup fails.
    pub fn try_on(
        disk: SimDisk,
        shape: Shape,
        wall: Timestamp,
        (run, system_run): (u32, u32),
    ) -> Result<Self, String> {
        let stage = Stage::new(disk, Net::new(Dice::for_script()));
        let stage = Stage { queue: Queue::at(wall), run, system_run, ..stage };
        let mut rig = Self::idle(Cast::Whole, shape, stage);
        rig.try_start().map_err(|error| error.to_string())?;
        for _ in 0..SETTLE_TIMEOUT_MS {
            let node = rig.running();
            if let Some(why) = &node.fatal {
                return Err(why.clone());
            }
            if node.ready && node.logs_open {
                return Ok(rig);
            }
            rig.pass(1);
        }
        panic!("a minute is over, and it neither serves nor says why");
    }

    fn new(cast: Cast, shape: Shape) -> Self {
        Self::begun(cast, shape, Stage::new(SimDisk::new(7), Net::new(Dice::for_script())))
    }

    fn begun(cast: Cast, shape: Shape, stage: Stage) -> Self {
        let mut rig = Self::idle(cast, shape, stage);
        rig.start();
        rig
    }

    fn idle(cast: Cast, shape: Shape, stage: Stage) -> Self {
        Self {
            shape,
            is_rebooted: false,
            cast,
            hold: Hold::default(),
            stage,
            clients: Vec::new(),
            controller: Controller::default(),
            seam: Seam::default(),
        }
    }

    fn start(&mut self) {
        self.try_start().expect("a sound disk");
    }

    fn try_start(&mut self) -> Result<(), LogDirError> {
        self.stage.run += 1;
        let now = self.now();
        self.stage.disk.set_now(now.wall);
        let mut rng = Rng::new(u64::from(self.stage.run));
        self.shape.format(&self.stage.disk, &mut rng, now).expect("a sound disk");
        self.stage.system_run += u32::from(std::mem::take(&mut self.is_rebooted));
        let Stage { disk, run, system_run, .. } = &self.stage;
        let (identity, _) = self.shape.identity(disk, u64::from(*run), *system_run)?;
        if self.cast == Cast::Shards {
            // Removes the clean shutdown markers. In a complete node, the quorum's core does so before it
            // publishes the first metadata image.
            for dir in identity.dirs.iter().filter(|dir| dir.clean && !dir.is_lost()) {
                remove_clean_shutdown(disk, &dir.path).expect("a sound disk");
            }
        }
        self.stage.start(identity, self.cast, Dice::for_script()).hold = self.hold;
        self.seam = Seam::default();
        self.publish_again();
        self.settle();
        Ok(())
    }

    /// Kills the process and restarts it with the current `shape`.
    pub fn restart(&mut self) {
        self.restart_after(Crash::Process);
    }

    /// Restarts with another shard count.
    pub fn restart_with(&mut self, shards: u16) {
        self.shape.shards = shards;
        self.restart();
    }

    /// Restarts the node after a process crash or a power loss.
    pub fn restart_after(&mut self, crash: Crash) {
        self.hold = self.running().hold;
        self.stage.end(crash);
        self.start();
        if self.cast == Cast::Whole {
            self.until_ready();
        }
    }

    /// Like [`Rig::restart`], without waiting until the node is ready.
    pub fn restart_unready(&mut self) {
        self.hold = self.running().hold;
        self.stage.end(Crash::Process);
        self.start();
    }

    /// Like [`Rig::restart_unready`], with a fault as of [`Rig::fail_always`]. A restart clears earlier ones.
    pub fn restart_failing(&mut self, kind: Kind, name: &str) {
        self.hold = self.running().hold;
        self.stage.end(Crash::Process);
        self.fail_always(kind, name);
        self.start();
        self.until("a failed operation", |rig| rig.stage.disk.faults_met() > 0);
    }

    /// Starts a clean shutdown.
    pub fn begin_stop(&mut self) {
        let Stage { node, queue, .. } = &mut self.stage;
        node.as_mut().expect("it runs").stop(queue);
        self.settle();
    }

    /// Shuts down cleanly. [`Rig::restart`] starts the node again.
    pub fn stop(&mut self) {
        let Stage { node, queue, .. } = &mut self.stage;
        node.as_mut().expect("it runs").stop(queue);
        self.until("it has stopped", |rig| rig.running().is_stopped());
        self.shape.release(&self.stage.disk, self.stage.system_run).expect("a sound disk");
    }

    #[must_use]
    pub fn running(&self) -> &RunningNode {
        self.stage.node.as_ref().expect("it runs between the steps of a script")
    }

    fn running_mut(&mut self) -> &mut RunningNode {
        self.stage.node.as_mut().expect("it runs between the steps of a script")
    }

    /// The remote store, which survives restarts.
    pub fn bucket(&self) -> std::sync::MutexGuard<'_, crate::store::Bucket> {
        self.stage.store.bucket()
    }

    /// Internal activity that clients cannot see.
    pub fn seen(&mut self) -> &mut Seen {
        &mut self.running_mut().seen
    }

    /// Counts this run's log messages with the given prefix. Each has ` name=value` appended for its fields.
    #[must_use]
    pub fn lines(&self, begin: &str) -> usize {
        self.running().seen.lines.iter().filter(|line| line.starts_with(begin)).count()
    }

    /// The kinds of operations to hold. They persist across restarts.
    pub fn hold(&mut self) -> &mut Hold {
        &mut self.running_mut().hold
    }

    /// Performs held appends, syncs and sends, and stops holding them.
    pub fn release(&mut self) {
        let Stage { node, queue, .. } = &mut self.stage;
        let node = node.as_mut().expect("it runs");
        node.hold =
            Hold { appends: false, syncs: false, reads: false, drains: false, moves: false, ..node.hold };
        node.release(queue);
        self.settle();
    }

    /// Performs the appends and syncs held so far, and keeps holding new ones.
    pub fn let_pass(&mut self) {
        let Stage { node, queue, .. } = &mut self.stage;
        node.as_mut().expect("it runs").release(queue);
        self.settle();
    }

    /// Like [`Self::let_pass`] for only the oldest one.
    pub fn let_one_pass(&mut self) {
        let Stage { node, queue, .. } = &mut self.stage;
        node.as_mut().expect("it runs").release_one(queue);
        self.settle();
    }

    /// From now on each sync and each job on a log dir takes this long.
    pub fn slow_down_syncs(&mut self, ms: u64) {
        let node = self.running_mut();
        let dirs = node.identity.dirs.iter().map(|dir| dir.path.clone()).collect();
        let delay = DiskDelay { dirs, is_of_syncs_only: true, latency: ms * MS, until: u64::MAX };
        node.delays.disk = Some(delay);
    }

    /// Runs one of the jobs that are held back.
    pub fn run_job(&mut self, place: usize) {
        let Stage { node, queue, .. } = &mut self.stage;
        node.as_mut().expect("it runs").run_held_job(queue, place);
        self.settle();
    }

    /// Runs all held jobs, and stops holding jobs.
    pub fn run_jobs(&mut self) {
        self.hold().jobs = false;
        while self.running().held_jobs() > 0 {
            self.run_job(0);
        }
    }

    #[must_use]
    pub fn now(&self) -> Now {
        self.stage.queue.clocks()
    }

    /// Advances simulated time.
    pub fn pass(&mut self, ms: u64) {
        self.run_until(self.stage.queue.now() + ms * MS);
    }

    /// Advances time until `holds` is true. Panics after a simulated minute.
    pub fn until(&mut self, what: &str, holds: impl Fn(&Self) -> bool) {
        for _ in 0..SETTLE_TIMEOUT_MS {
            if holds(self) {
                return;
            }
            self.pass(1);
        }
        panic!("a minute is over, and still not: {what}");
    }

    pub fn until_ready(&mut self) {
        self.until("it is ready", |rig| rig.running().ready);
    }

    /// Runs all events that are due now.
    fn settle(&mut self) {
        self.run_until(self.stage.queue.now());
    }

    fn run_until(&mut self, limit: u64) {
        while let Some(thing) = self.stage.queue.pop_until(self.stage.run, limit) {
            match thing {
                SimEvent::Bytes(conn, bytes) => self.clients[conn].takes(&bytes),
                SimEvent::Gone(conn) => {
                    self.stage.net.gone(conn);
                    self.clients[conn].is_gone = true;
                }
                thing => self.stage.happens(thing),
            }
        }
        self.stage.queue.pass_until(limit);
        self.listen();
    }

    /// Collects the messages for the cores that the test acts for.
    fn listen(&mut self) {
        let shards = self.running().shards();
        let played = match self.cast {
            Cast::Whole => return,
            Cast::Shards => shards..shards + 1,
            Cast::Quorum => 0..shards,
        };
        for core in played {
            for event in self.running_mut().take_events(core) {
                match event {
                    Event::PeerRequest { from, token, request } => {
                        self.controller.on_request(from, token, *request)
                    }
                    Event::PeerResponse { token, result } => self.seam.on_response(token, result),
                    Event::Mesh { message, .. } => self.seam.on_message(message),
                    _ => {}
                }
            }
        }
    }

    /// Stalls a core for this long.
    pub fn freeze(&mut self, core: u16, ms: u64) {
        let Stage { node, queue, .. } = &mut self.stage;
        node.as_mut().expect("it runs").freeze(core, queue.now() + ms * MS);
    }

    /// Holds the messages from one core to another for this long.
    pub fn delay_messages(&mut self, from: u16, to: u16, ms: u64) {
        let until = self.stage.queue.now() + ms * MS;
        self.running_mut().delay_messages(from, to, until);
    }

    /// Delivers an event to a core.
    pub fn deliver(&mut self, core: u16, event: Event) {
        let Stage { node, queue, .. } = &mut self.stage;
        node.as_mut().expect("it runs").deliver(queue, core, event);
        self.settle();
    }
}
