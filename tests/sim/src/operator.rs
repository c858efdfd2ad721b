//! The operator of a simulated node, which starts, stops and kills it and sends admin requests.
//!
//! Each kind of simulation adds its clients and invariants by implementing [`Simulation`].

use std::path::PathBuf;

use broker::metrics::DeferredCounts;
use protocol::client::create_topics::{
    CreatableTopic, CreatableTopicConfig, CreateTopicsRequest, CreateTopicsResponse,
};
use protocol::{Message, Reader, Request, Rng};

use crate::assemble::Shape;
use crate::client::{Cx, Destination, Link, Up};
use crate::dice::Dice;
use crate::disk::{Crash, SimDisk};
use crate::faults::{Kind, Reason};
use crate::model::Model;
use crate::net::Net;
use crate::node::{Cast, RunningNode};
use crate::queue::{MS, SimEvent};
use crate::stage::Stage;

/// The timeout for startup and for responses.
const SETTLE_TIMEOUT_MS: u64 = 60_000;
/// The operator's client index. Other clients count from 0.
const OPERATOR: usize = usize::MAX;

/// The name, partition count and configs of a new topic.
pub type New<'a> = (&'static str, i32, &'a [(&'static str, &'static str)]);

/// An event for a client.
pub enum ClientEvent {
    /// The client's timer has fired.
    Timer,
    /// Bytes have arrived on a connection.
    Bytes(usize, Vec<u8>),
    /// A connection has closed.
    Gone(usize),
}

pub struct Operator {
    /// The source of all randomness.
    pub rng: Rng,
    /// The configuration for the next start.
    pub shape: Shape,
    /// The node and its simulated machine.
    pub stage: Stage,
    /// The kind of crash that applies when the disk stops within an operation.
    pub crash_at: Crash,
    /// How often a log was compacted.
    pub compactions: u64,
    /// Summed over finished incarnations.
    pub deferred: DeferredCounts,
    link: Link<()>,
    /// Unused here. Only the clients of `world` need it.
    model: Model,
    is_stopping: bool,
    verbose: bool,
}

impl Operator {
    /// Creates a disk and schedules the node's start.
    #[must_use]
    pub fn new(mut rng: Rng, mut shape: Shape) -> Self {
        // Uses a clone of the generator, so that this choice does not change a seed's faults.
        shape.has_small_slices = rng.clone().one_in(2);
        let disk = SimDisk::new(rng.next_u64());
        let net = Net::new(Dice::new(Rng::new(rng.next_u64())));
        let mut stage = Stage::new(disk, net);
        stage.queue.push(0, SimEvent::Boot);
        Self {
            rng,
            shape,
            stage,
            crash_at: Crash::Process,
            compactions: 0,
            deferred: DeferredCounts::default(),
            link: Link::default(),
            model: Model::default(),
            is_stopping: false,
            verbose: std::env::var_os("SIM_LOG").is_some(),
        }
    }

    /// Prints a message if simulator logging is enabled.
    pub fn log(&self, what: std::fmt::Arguments<'_>) {
        if self.verbose {
            eprintln!("{:.3} {what}", self.stage.queue.now() as f64 / MS as f64);
        }
    }

    /// The context for client `me`.
    pub fn cx(&mut self, me: usize) -> Cx<'_> {
        let up = self.stage.node.as_ref().map(|node| Up {
            run: node.run,
            shards: node.shards(),
            ready: node.ready && !self.is_stopping,
        });
        let Self { stage, model, rng, .. } = self;
        Cx { queue: &mut stage.queue, net: &mut stage.net, model, rng, up, draining: false, me }
    }

    fn is_ready(&self) -> bool {
        self.stage.node.as_ref().is_some_and(|node| node.ready) && !self.is_stopping
    }

    /// Runs until the next client event or until `limit`.
    pub fn next(&mut self, limit: u64) -> Option<(usize, ClientEvent)> {
        loop {
            self.look_after();
            let Some(thing) = self.stage.queue.pop_until(self.stage.run, limit) else {
                self.stage.queue.pass_until(limit);
                return None;
            };
            match thing {
                SimEvent::Boot => self.boot(),
                SimEvent::Timer(client) => return Some((client, ClientEvent::Timer)),
                SimEvent::Bytes(conn, bytes) if self.stage.net.takes_bytes(conn) => {
                    match self.stage.net.get(conn).client {
                        OPERATOR => self.link.feed(conn, &bytes),
                        client => return Some((client, ClientEvent::Bytes(conn, bytes))),
                    }
                }
                SimEvent::Bytes(..) => {}
                SimEvent::Gone(conn) => {
                    let client = self.stage.net.get(conn).client;
                    if self.stage.net.gone(conn) && client != OPERATOR {
                        return Some((client, ClientEvent::Gone(conn)));
                    }
                }
                thing => self.stage.happens(thing),
            }
        }
    }

    fn look_after(&mut self) {
        if self.stage.disk.is_stopped() {
            return self.kill(self.crash_at);
        }
        let Some(node) = &mut self.stage.node else { return };
        if let Some(why) = node.fatal.take() {
            assert!(self.stage.disk.faults_met() > 0, "the node gives up though its disk is whole: {why}");
            return self.kill(Crash::Process);
        }
        if self.is_stopping && self.stage.node.as_ref().is_some_and(RunningNode::is_stopped) {
            let _ = self.shape.release(&self.stage.disk, self.stage.system_run);
            self.kill(Crash::Process);
        }
    }

    fn boot(&mut self) {
        if self.stage.node.is_some() {
            return;
        }
        self.stage.run += 1;
        let now = self.stage.queue.clocks();
        self.stage.disk.set_now(now.wall);
        let formatted = self.shape.format(&self.stage.disk, &mut self.rng, now);
        let seed = self.rng.next_u64();
        let found = self.shape.identity(&self.stage.disk, seed, self.stage.system_run);
        let (Ok(()), Ok((identity, _))) = (formatted, found) else {
            assert!(self.stage.disk.is_stopped(), "a start is refused");
            return self.kill(self.crash_at);
        };
        let dice = Dice::new(Rng::new(self.rng.next_u64()));
        let node = self.stage.start(identity, Cast::Whole, dice);
        node.detour_one_in = 10;
        node.pause_one_in = 10;
    }

    /// Kills the node if it runs, and schedules a restart.
    pub fn kill(&mut self, crash: Crash) {
        self.log(format_args!("run {} is over: {crash:?}", self.stage.run));
        self.is_stopping = false;
        self.compactions += self.stage.node.as_ref().map_or(0, |node| node.compactions);
        if let Some(node) = &self.stage.node {
            for shard in (0..node.shards()).filter_map(|core| node.shard(core)) {
                self.deferred += shard.deferred_counts();
            }
        }
        self.stage.end(crash);
        let at = self.stage.queue.now() + (10 + self.rng.below(300)) * MS;
        self.stage.queue.push(at, SimEvent::Boot);
    }

    /// Starts a clean shutdown if the node runs.
    pub fn stop(&mut self) {
        let Stage { node, queue, .. } = &mut self.stage;
        if let Some(node) = node {
            self.is_stopping = true;
            node.stop(queue);
        }
    }

    /// Breaks a connection.
    pub fn disconnect(&mut self) {
        let open = self.stage.net.open_ones();
        if !open.is_empty() {
            let conn = open[self.rng.below(open.len() as u64) as usize];
            self.stage.net.disconnect(&mut self.stage.queue, conn);
        }
    }

    /// Stalls a core for a while.
    pub fn freeze(&mut self) {
        let core = self.rng.below(4) as u16;
        let ms = self.rng.below(700);
        let until = self.stage.queue.now() + ms * MS;
        if let Some(node) = &mut self.stage.node {
            node.freeze(core, until);
        }
    }

    /// Makes one of the next writes to a partition fail with ENOSPC.
    pub fn fail_write(&mut self, topic: &str, partitions: u64) {
        let count = 1 + self.rng.below(6);
        let dir = PathBuf::from(format!("/d0/{topic}-{}", self.rng.below(partitions)));
        self.log(format_args!("write {count} in {} finds no room", dir.display()));
        self.stage.disk.fail(Kind::Write, dir, count, Reason::NoRoom);
    }
}

/// A single-node simulation with its own clients and invariants.
pub trait Simulation {
    fn operator(&mut self) -> &mut Operator;

    /// Delivers an event to a client.
    fn on_event(&mut self, client: usize, event: ClientEvent);

    /// Advances simulated time.
    fn pass(&mut self, ms: u64) {
        let limit = self.operator().stage.queue.now() + ms * MS;
        while let Some((client, event)) = self.operator().next(limit) {
            self.on_event(client, event);
        }
    }

    /// Advances time until the node is ready for clients.
    fn until_ready(&mut self) {
        for _ in 0..SETTLE_TIMEOUT_MS {
            if self.operator().is_ready() {
                return;
            }
            self.pass(1);
        }
        panic!("the node does not become ready");
    }

    /// Sends an admin request and waits for the response.
    fn request<'m, Q: Request<'m>, T>(
        &mut self,
        endpoint: Destination,
        version: i16,
        request: &Q,
        read: impl for<'a> Fn(Q::Response<'a>) -> T,
    ) -> T
    where
        for<'a> Q::Response<'a>: Message<'a>,
    {
        self.with_link(|link, cx| {
            assert!(link.connect_to(cx, endpoint), "the node is ready");
            link.send(cx, version, request, 0, Some(()));
        });
        for _ in 0..SETTLE_TIMEOUT_MS {
            self.pass(1);
            if let Some((version, body, ())) = self.operator().link.next_response() {
                self.with_link(|link, cx| drop(link.hang_up(cx)));
                return read(Message::decode(&mut Reader::new(&body), version).expect("a sound answer"));
            }
        }
        panic!("{:?} is not answered", Q::KEY)
    }

    /// Runs `act` on the operator's connection.
    fn with_link(&mut self, act: impl FnOnce(&mut Link<()>, &mut Cx<'_>)) {
        let operator = self.operator();
        let mut link = std::mem::take(&mut operator.link);
        act(&mut link, &mut operator.cx(OPERATOR));
        operator.link = link;
    }

    fn make_topics<T>(&mut self, topics: &[New<'_>], read: impl Fn(&CreateTopicsResponse<'_>) -> T) -> T {
        let config = |(name, value): &(&'static str, &'static str)| CreatableTopicConfig {
            name: (*name).into(),
            value: Some((*value).into()),
        };
        let topics = topics.iter().map(|(name, num_partitions, configs)| CreatableTopic {
            name: (*name).into(),
            num_partitions: *num_partitions,
            replication_factor: 1,
            configs: configs.iter().map(config).collect(),
            ..Default::default()
        });
        let request =
            CreateTopicsRequest { topics: topics.collect(), timeout_ms: 10_000, ..Default::default() };
        self.request(Destination::Quorum, 7, &request, |response| {
            assert!(response.topics.iter().all(|topic| topic.error_code == 0), "{response:?}");
            read(&response)
        })
    }
}
