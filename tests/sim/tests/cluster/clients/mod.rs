//! The clients of a cluster, and the library that they share: metadata, a connection to each broker,
//! timeouts.
//!
//! A client is a future that is polled whenever an event reaches it. It discovers brokers only from
//! responses, and uses the audit only to verify them.

mod admin;
mod changes;
mod defaults;
mod member;
pub mod patient;
mod producer;
mod reader;
mod share_admin;
mod share_member;
pub mod tool;
mod transactions;
mod zombie;

use std::cell::{RefCell, RefMut};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::future::poll_fn;
use std::rc::Rc;
use std::task::Poll;

use broker::messages::ids::PartitionKey;
use protocol::client::find_coordinator::FindCoordinatorRequest;
use protocol::client::metadata::MetadataRequest;
use protocol::{ErrorCode, Message, PartitionIndex, Reader, Request, Rng};
use sim::client::{Cx, Destination, Link, Up};
use sim::groups::TOPICS;
use sim::groups::expected::ExpectedState;
use sim::groups::member::Member;
use sim::model::Model;
use sim::notes::{self, Notes, Verdict};
use sim::operator::ClientEvent;
use sim::queue::{MS, SimEvent};

use crate::cluster::Cluster;
use crate::plan::{FaultProfile, Work, pick};
use crate::share::ShareHistory;

/// The topic that keeps all its records. The history covers only this topic.
pub const KEPT: &str = TOPICS[0].0;
/// The topic whose records are deleted.
pub const TRIMMED: &str = TOPICS[1].0;
/// The topic without guarantees: it has `acks=1` and unclean elections, and is deleted and recreated. The
/// audit keeps no ledger of any topic with this prefix.
pub const LOOSE: &str = "loose";
/// The share group's dead-letter topic.
pub const DEAD_LETTERS: &str = "dlq.t";
/// `min.insync.replicas` of every topic except [`LOOSE`], in clusters of more than one broker.
pub const MIN_ISR: usize = 2;
/// The broker-side wait and the client's request timeout.
const WAIT_MS: i32 = 2_000;
const TIMEOUT_MS: u64 = 3_000;

/// The cluster and the state that its clients share.
pub struct World {
    pub cluster: Cluster,
    pub notes: Notes,
    pub expected: ExpectedState,
    pub members: Vec<Member>,
    pub share: ShareHistory,
    /// Each client's pending events.
    pub inboxes: Vec<VecDeque<ClientEvent>>,
    /// The start times of the faults, in ascending order.
    pub faults_at: Vec<u64>,
    /// Clients start no new work after this time.
    pub ends_at: u64,
    /// The ids allocated to non-transactional producers.
    producer_ids: BTreeSet<i64>,
    /// Unused here. Only single-node clients need it.
    model: Model,
}

/// A client's cached metadata of a partition.
#[derive(Clone, Debug)]
struct Route {
    key: PartitionKey,
    leader: i32,
    epoch: i32,
    replicas: Vec<i32>,
}

pub struct Client {
    world: Rc<RefCell<World>>,
    me: usize,
    rng: Rng,
    /// By broker.
    links: Vec<Link<()>>,
    routes: BTreeMap<(&'static str, i32), Route>,
    /// An error occurred since the last metadata refresh.
    is_stale: bool,
    /// The cached coordinators, indexed by FindCoordinator key type.
    coordinators: [Option<i32>; 2],
    timer_at: u64,
    timeout_ms: u64,
}

pub fn partitions_of(topic: &str) -> i32 {
    TOPICS.iter().find(|(name, _)| *name == topic).map_or(1, |(_, count)| *count)
}

/// Classifies an error code, including those that only occur in a cluster.
fn judge(code: i16) -> Verdict {
    match notes::code(code) {
        ErrorCode::NotEnoughReplicasAfterAppend
        | ErrorCode::FencedLeaderEpoch
        | ErrorCode::UnknownLeaderEpoch
        | ErrorCode::UnknownTopicId
        | ErrorCode::OffsetNotAvailable
        | ErrorCode::ReplicaNotAvailable
        | ErrorCode::UnstableOffsetCommit => Verdict::Again,
        code => notes::judge(code),
    }
}

impl World {
    pub fn new(cluster: Cluster) -> Self {
        let mut expected = ExpectedState::default();
        expected.held_ms_max = 120_000;
        Self {
            cluster,
            notes: Notes::default(),
            expected,
            members: Vec::new(),
            share: ShareHistory::default(),
            inboxes: Vec::new(),
            faults_at: Vec::new(),
            ends_at: u64::MAX,
            producer_ids: BTreeSet::new(),
            model: Model::default(),
        }
    }

    /// A client's context for a broker, and the group's shared state.
    fn cx(&mut self, me: usize, broker: i32) -> (Cx<'_>, &mut ExpectedState, &mut [Member]) {
        let Cluster { queue, net, rng, hosts, .. } = &mut self.cluster;
        let node = hosts.get(broker as usize).and_then(|host| host.node.as_ref());
        let up = node.map(|node| Up { run: node.run, shards: node.shards(), ready: true });
        (
            Cx { queue, net, model: &mut self.model, rng, up, draining: false, me },
            &mut self.expected,
            &mut self.members,
        )
    }
}

impl Client {
    pub fn new(shared: &Rc<RefCell<World>>) -> Self {
        let mut world = shared.borrow_mut();
        world.inboxes.push(VecDeque::new());
        Self {
            world: Rc::clone(shared),
            me: world.inboxes.len() - 1,
            rng: Rng::new(world.cluster.rng.next_u64()),
            links: world.cluster.hosts.iter().map(|_| Link::default()).collect(),
            routes: BTreeMap::new(),
            is_stale: true,
            coordinators: [None; 2],
            timer_at: 0,
            timeout_ms: TIMEOUT_MS,
        }
    }

    /// Works until the run ends and no request is pending.
    pub async fn work(mut self, work: Work) {
        match work {
            Work::Produce(topic) => self.produce(topic).await,
            Work::Read(topic) => self.read(topic).await,
            Work::Transact(id) => self.transact(id).await,
            Work::Member => self.take_part().await,
            Work::Zombie => self.haunt().await,
            Work::Administer(kinds) => self.administer(kinds).await,
            Work::ChangeDefaults => self.change_defaults().await,
            Work::ShareMember => self.consume_shared().await,
            Work::ShareMonitor => self.monitor_share_group().await,
        }
    }

    fn world(&self) -> RefMut<'_, World> {
        self.world.borrow_mut()
    }

    fn now(&self) -> u64 {
        self.world().cluster.queue.now()
    }

    fn goes_on(&self) -> bool {
        self.now() < self.world().ends_at
    }

    fn log(&self, what: std::fmt::Arguments<'_>) {
        self.world().cluster.audit.log_verbose(format_args!("client {} {what}", self.me));
    }

    fn mark(&self, what: &'static str) {
        self.world().cluster.audit.mark(what);
    }

    /// Waits for the next event, which is a timer at `until` at the latest.
    async fn next_event(&mut self, until: u64) -> ClientEvent {
        if self.timer_at <= self.now() || until < self.timer_at {
            self.timer_at = until;
            self.world().cluster.queue.push(until, SimEvent::Timer(self.me));
        }
        let event =
            poll_fn(|_| self.world().inboxes[self.me].pop_front().map_or(Poll::Pending, Poll::Ready)).await;
        for link in &mut self.links {
            match &event {
                ClientEvent::Timer => {}
                ClientEvent::Bytes(conn, bytes) => link.feed(*conn, bytes),
                ClientEvent::Gone(conn) => drop(link.gone(*conn)),
            }
        }
        event
    }

    async fn sleep(&mut self, ms_max: u64) {
        let until = self.now() + self.rng.below(ms_max * MS);
        self.sleep_until(until).await;
    }

    async fn sleep_until(&mut self, until: u64) {
        while self.now() < until {
            self.next_event(until).await;
        }
    }

    /// Pauses for up to `ms_max` near a fault, and longer between faults.
    async fn pause(&mut self, ms_max: u64) {
        let now = self.now();
        let (busy_at, factor) = {
            let world = self.world();
            let next = world.faults_at.iter().find(|at| **at + 200 * MS > now);
            let factor = if world.cluster.plan.profile == FaultProfile::Rough { 15 } else { 500 };
            (next.map_or(world.ends_at, |at| at - 150 * MS), factor)
        };
        let until = busy_at.min(now + self.rng.below(factor * ms_max * MS));
        self.sleep_until(until).await;
        self.sleep(ms_max).await;
    }

    /// Waits after an error, and invalidates cached metadata.
    async fn back_off(&mut self) {
        self.is_stale = true;
        self.coordinators = [None; 2];
        let is_rough = self.world().cluster.plan.profile == FaultProfile::Rough;
        self.sleep(if is_rough { 400 } else { 2_000 }).await;
    }

    fn send<'m, Q: Request<'m>>(&mut self, broker: i32, version: i16, request: &Q) {
        let mut world = self.world.borrow_mut();
        let link = &mut self.links[broker as usize];
        let (cx, ..) = &mut world.cx(self.me, broker);
        if link.connect_to(cx, Destination::Broker) {
            link.send(cx, version, request, 0, Some(()));
        }
    }

    /// The body of a broker's next response, or `None` after a disconnect or timeout.
    async fn receive(&mut self, broker: i32) -> Option<Vec<u8>> {
        let until = self.now() + self.timeout_ms * MS;
        while self.links[broker as usize].in_flight() > 0 && self.now() < until {
            if let Some((_, body, ())) = self.links[broker as usize].next_response() {
                return Some(body);
            }
            self.next_event(until).await;
        }
        self.log(format_args!("hears nothing from {broker}"));
        self.links[broker as usize].hang_up(&mut self.world.borrow_mut().cx(self.me, broker).0);
        None
    }

    async fn request<'m, Q: Request<'m>, T>(
        &mut self,
        broker: i32,
        version: i16,
        request: &Q,
        read: impl for<'a> FnOnce(&mut Self, Q::Response<'a>) -> T,
    ) -> Option<T> {
        self.send(broker, version, request);
        let body = self.receive(broker).await?;
        Some(read(self, Message::decode(&mut Reader::new(&body), version).expect("a sound answer")))
    }

    fn any_broker(&mut self) -> i32 {
        pick(&mut self.rng, &self.world.borrow().cluster.plan.brokers)
    }

    /// The route to a partition, if it has a leader. Metadata with an older epoch is ignored (KIP-320).
    async fn route(&mut self, topic: &'static str, partition: i32) -> Option<Route> {
        if std::mem::take(&mut self.is_stale) {
            let broker = self.any_broker();
            let request = MetadataRequest { topics: None, ..Default::default() };
            self.request(broker, 12, &request, |client, response| {
                for name in [KEPT, TRIMMED, LOOSE, DEAD_LETTERS] {
                    let Some(result) =
                        response.topics.iter().find(|result| result.name.as_deref() == Some(name))
                    else {
                        continue;
                    };
                    for row in &result.partitions {
                        let key = PartitionKey {
                            topic: result.topic_id,
                            partition: PartitionIndex(row.partition_index),
                        };
                        let leader = row.leader_id;
                        let epoch = row.leader_epoch;
                        let replicas = row.replica_nodes.clone();
                        let place = (name, row.partition_index);
                        if client.routes.get(&place).is_none_or(|old| old.key != key || old.epoch <= epoch) {
                            client.routes.insert(place, Route { key, leader, epoch, replicas });
                        }
                    }
                }
            })
            .await;
        }
        self.routes.get(&(topic, partition)).filter(|route| route.leader >= 0).cloned()
    }

    /// Finds the group coordinator (key type 0) or the transaction coordinator (key type 1).
    async fn coordinator(&mut self, key_type: i8, key: &str) -> i32 {
        let request =
            FindCoordinatorRequest { key_type, coordinator_keys: vec![key.into()], ..Default::default() };
        loop {
            if let Some(known) = self.coordinators[key_type as usize] {
                return known;
            }
            let broker = self.any_broker();
            let result = self.request(broker, 4, &request, |_, response| {
                (judge(response.coordinators[0].error_code), response.coordinators[0].node_id)
            });
            match result.await {
                Some((Verdict::Good, id)) => self.coordinators[key_type as usize] = Some(id),
                _ => self.back_off().await,
            }
        }
    }

    /// Retries a coordinator request until it succeeds or fails permanently. `read` extracts the error and
    /// the result.
    async fn insist<'m, Q: Request<'m>, T>(
        &mut self,
        (key_type, key): (i8, &str),
        version: i16,
        request: &Q,
        may_repeat: bool,
        read: impl for<'a> Fn(Q::Response<'a>) -> (i16, T),
    ) -> Option<T> {
        loop {
            let broker = self.coordinator(key_type, key).await;
            let result = self.request(broker, version, request, |_, response| read(response)).await;
            let code = result.as_ref().map(|(code, _)| notes::code(*code));
            self.log(format_args!("{:?} v{version} of {key} at {broker}: {code:?}", Q::KEY));
            match result.map(|(code, result)| (judge(code), result)) {
                Some((Verdict::Good, result)) => return Some(result),
                Some((Verdict::Over, _)) => return None,
                None if !may_repeat => return None,
                Some((Verdict::Again, _)) | None => self.back_off().await,
            }
        }
    }
}
