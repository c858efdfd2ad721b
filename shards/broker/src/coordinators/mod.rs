//! The host of coordinators: one for each partition of `__consumer_offsets`, `__transaction_state` and
//! `__share_group_state` that this broker leads, on the core that owns it.
//!
//! A coordinator is loaded when this broker becomes its partition's leader (`load`), then serves requests
//! (`queue`, `served`, `journal`), and is dropped when the broker resigns. Requests come from clients or
//! internal callers on any shard; this module knows no connections. The group and transaction logic is in the
//! `coordinator` crate.
//!
//! Invariants:
//! - every request gets exactly one response;
//! - no coordinator state survives a [`PartitionChange::Resigned`]; a leader epoch bump alone keeps it.

pub mod any;
mod commit_verification;
mod event_log;
pub mod group_errors;
pub mod in_flight;
mod journal;
pub mod kind;
mod listing;
pub mod load;
pub mod markers;
pub mod persister;
mod queue;
pub mod remote;
mod report;
mod served;
pub mod transaction_errors;
mod world;

use std::fmt::{self, Write};
use std::sync::Arc;

use coordinator::messages::{Client, Kind};
use coordinator::share_state::SharePartitionKey;
use coordinator::topics::Topic;
use coordinator::{Request, transactions};
use metadata::config::java;
use metadata::delta::TopicChange;
use protocol::client::add_partitions_to_txn::AddPartitionsToTxnTransaction;
use protocol::{
    ErrorCode, LeaderEpoch, Map, Mono, Offset, PartitionIndex, ProducerEpoch, ProducerId, Rng, Uuid,
};

use crate::messages::coordinator::{
    AnyCoordinator, AnyRequest, ComputedWork, CoordinatorRequest, LoadedChunk,
};
use crate::messages::ids::{CoreId, Issuer, PartitionKey, Requester, RequesterKind, Token};
use crate::messages::io::io_result;
use crate::messages::job::{JobQueue, JobResult};
use crate::messages::log::Level;
use crate::messages::mesh::{Mesh, MetadataUpdate};
use crate::messages::partition::{
    FetchParams, FetchResult, FetchedBy, PartitionChange, PartitionRequest, ShardResponse,
};
use crate::messages::timer::Timer;
use crate::node::Node;
use crate::turn::Turn;
use crate::txn_verification::{TxnVerifier, VerificationTimeout};
use any::{AnyResponse, Event};
use journal::Journal;
use kind::CoordinatorKind;
use listing::Listings;
use load::{CHUNK_BYTES_MAX, Load};
use markers::in_doubt::InDoubt;
use persister::Persister;
use queue::RequestQueue;
use remote::Remote;
use served::Served;
use world::View;
pub use world::{has_consumer_protocol, has_share_groups, has_streams_groups};

/// The group coordinator's topic.
pub const TOPIC: &str = "__consumer_offsets";
pub const TRANSACTION_TOPIC: &str = "__transaction_state";
pub const SHARE_STATE_TOPIC: &str = "__share_group_state";
/// The inter-broker version of AddPartitionsToTxn.
const ADD_PARTITIONS_VERSION: i16 = 5;
/// The back-off after a failed log read.
const RETRY_MS: i64 = 100;
/// The timer of a coordinator that is among the node's steps.
const NEXT_STEP: Mono = Mono(0);

const GROWN: &str = "partitions were added to a coordinator topic; they stay unused until this broker restarts, and then most \
                     groups or transactional ids map to a partition that does not hold their state";

/// Maps a group id or transactional id to one of `count` partitions.
#[must_use]
pub fn partition_of(group: &str, count: i32) -> PartitionIndex {
    partition_of_hash(java::hash_code(group), count)
}

fn partition_of_hash(hash: u32, count: i32) -> PartitionIndex {
    PartitionIndex((hash as i32).checked_abs().unwrap_or(0) % count.max(1))
}

/// The coordinator partition of a transactional id, if the topic exists.
#[must_use]
pub fn transactions_of(node: &Node, id: &str) -> Option<PartitionKey> {
    coordinator_partition(node, TRANSACTION_TOPIC, id)
}

/// The coordinator partition of the request's group, if it has one and the topic exists.
#[must_use]
pub fn of_request(node: &Node, request: &Request) -> Option<PartitionKey> {
    coordinator_partition(node, TOPIC, request.group()?)
}

/// Maps a coordinator key, such as a group id, to its partition of `topic`; `None` if the topic does not
/// exist. As in Kafka, partitions added to the topic are used only after a restart, since the running
/// coordinators hold the state.
#[must_use]
pub fn coordinator_partition(node: &Node, topic: &str, name: &str) -> Option<PartitionKey> {
    let topic = node.topic_named(topic)?;
    Some(PartitionKey { topic: topic.id, partition: partition_of(name, topic.initial_partitions) })
}

/// The partition that holds the state of a share-partition, if the topic is there.
#[must_use]
pub fn share_state_of(node: &Node, key: &SharePartitionKey) -> Option<PartitionKey> {
    share_state_of_hash(node, KeyHash::default().and(key).0)
}

/// Like [`share_state_of`], for a result of [`share_key_hashes`].
#[must_use]
pub fn share_state_of_hash(node: &Node, hash: u32) -> Option<PartitionKey> {
    let topic = node.topic_named(SHARE_STATE_TOPIC)?;
    Some(PartitionKey { topic: topic.id, partition: partition_of_hash(hash, topic.initial_partitions) })
}

/// The hash of the coordinator key of any partition of one topic. Hashes the rest of the key only once.
pub fn share_key_hashes(group: &str, topic: Uuid) -> impl Fn(i32) -> u32 + use<> {
    let prefix = KeyHash::default().and(format_args!("{group}:{topic}:"));
    move |partition: i32| prefix.and(partition).0
}

/// The [`java::hash_code`] of a text that is formatted without an allocation.
#[derive(Clone, Copy, Default)]
struct KeyHash(u32);

impl KeyHash {
    fn and(mut self, text: impl fmt::Display) -> Self {
        write!(self, "{text}").expect("a hash takes any text");
        self
    }
}

impl Write for KeyHash {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        self.0 =
            text.encode_utf16().fold(self.0, |hash, unit| hash.wrapping_mul(31).wrapping_add(unit.into()));
        Ok(())
    }
}

/// The partitions of a coordinators' topic that this broker leads.
#[must_use]
pub fn led_here(node: &Node, topic: &str) -> Vec<PartitionKey> {
    let Some(topic) = node.topic_named(topic) else { return Vec::new() };
    let keys =
        (0..topic.partitions).map(|index| PartitionKey { topic: topic.id, partition: PartitionIndex(index) });
    let leader = |key: &PartitionKey| Some(node.image.partition(key.topic, key.partition)?.leader);
    keys.filter(|key| leader(key) == Some(node.identity.id)).collect()
}

/// Sends AddPartitionsToTxn to a transaction's coordinator to verify or add partitions (KIP-890). The
/// requester gets a [`ShardResponse::Transaction`].
pub fn verify_transaction(
    node: &mut Node,
    requester: Requester,
    transaction: AddPartitionsToTxnTransaction<'static>,
) {
    let coordinator = transactions_of(node, &transaction.transactional_id);
    if let Some(broker) = coordinator.and_then(|key| remote::leader_elsewhere(node, key)) {
        let transaction = Box::new(transaction);
        return node.send(node.core, Mesh::RemoteVerification { requester, broker, transaction });
    }
    let request = transactions::Request::AddPartitions(transaction);
    let Some(key) = coordinator else {
        let response = transaction_errors::to_request(&request, ErrorCode::CoordinatorNotAvailable);
        let response = ShardResponse::Transaction(Box::new(response));
        return node.send(requester.core, Mesh::Response { requester, response });
    };
    send_request(
        node,
        requester,
        key,
        Client { version: ADD_PARTITIONS_VERSION, ..Client::default() },
        request,
    );
}

/// Sends a request to the coordinator of a partition on this broker. The partition must be of the topic of
/// the request's kind.
pub fn send_request(
    node: &mut Node,
    requester: Requester,
    key: PartitionKey,
    client: Client,
    request: impl Into<AnyRequest>,
) {
    let request = Box::new(CoordinatorRequest { client, request: request.into() });
    node.send(node.identity.owner(key), Mesh::CoordinatorRequest { requester, key, request });
}

/// Like [`send_request`], for one of many requests that need no order among each other.
pub fn send_request_paced(
    node: &mut Node,
    requester: Requester,
    key: PartitionKey,
    client: Client,
    request: impl Into<AnyRequest>,
) {
    let request = Box::new(CoordinatorRequest { client, request: request.into() });
    node.send_paced(node.identity.owner(key), Mesh::CoordinatorRequest { requester, key, request });
}

pub struct Coordinators {
    core: CoreId,
    hosts: Map<PartitionKey, Host>,
    subscriptions: Map<Token, PartitionKey>,
    /// The coordinators with batches to append at the end of the pass.
    dirty: Vec<PartitionKey>,
    /// TxnOffsetCommit requests that await verification.
    verifier: TxnVerifier<commit_verification::Commit>,
    /// Transactions that may have lost their coordinators.
    in_doubt: InDoubt,
    /// Requests to other brokers.
    pub remote: Remote,
    pub persister: Persister,
    listings: Listings,
    view: View,
    rng: Rng,
    /// Requests that wait for the next block of producer ids.
    awaiting_ids: Vec<(Requester, PartitionKey, CoordinatorRequest)>,
}

/// The slot for a partition's coordinator, loaded or not.
struct Host {
    kind: CoordinatorKind,
    /// Identifies the subscription to the partition and the reads of its log.
    token: Token,
    /// Incremented on each load, so that results for an earlier coordinator are ignored.
    generation: u32,
    state: State,
    /// The deadline of the coordinator's timer.
    timer: Mono,
    queue: RequestQueue,
}

enum State {
    /// This broker does not lead the partition.
    Unloaded,
    Loading(Box<Load>),
    Serving(Box<Served>),
}

impl Coordinators {
    #[must_use]
    pub fn new(node: &Node, rng: Rng) -> Self {
        Self {
            core: node.core,
            hosts: Map::default(),
            subscriptions: Map::default(),
            dirty: Vec::new(),
            verifier: TxnVerifier::new(VerificationTimeout::of(&node.identity)),
            in_doubt: InDoubt::default(),
            remote: Remote::default(),
            persister: Persister::default(),
            listings: Listings::default(),
            view: View::new(node),
            rng,
            awaiting_ids: Vec::new(),
        }
    }

    /// Asserts the invariants that hold between turns.
    pub fn check(&self) {
        assert!(self.dirty.is_empty(), "a pass ends with its writes");
        self.verifier.check();
        for host in self.hosts.values() {
            let is_lent = matches!(&host.state, State::Serving(served) if served.coordinator().is_none());
            let is_resumed = is_lent || host.timer != Mono::NEVER;
            assert!(is_resumed || host.queue.is_empty(), "queued requests are never resumed");
            if let State::Serving(served) = &host.state {
                served.journal.check();
            }
        }
    }

    /// Applies a metadata update, after the node and the partitions have applied it.
    pub fn publish(&mut self, turn: &mut Turn<'_>, published: &MetadataUpdate) {
        self.view.publish(turn.node, published);
        let mut deleted = Vec::new();
        for topic in &published.delta.topics {
            let is_deleted = topic.kind == TopicChange::Deleted;
            if is_deleted {
                deleted.push(world::of_topic(&topic.topic));
            }
            let Some(kind) = CoordinatorKind::of_topic(&topic.topic.name) else { continue };
            if kind == CoordinatorKind::Transaction && topic.kind == TopicChange::Created {
                self.doubt_all(turn);
            }
            if let Some(grown) = turn.node.topic(topic.topic.id)
                && self.core == CoreId(0)
                && topic
                    .partitions
                    .iter()
                    .any(|change| change.key.0 >= grown.initial_partitions && change.before.is_none())
            {
                let fields = vec![
                    ("topic", grown.name.to_string()),
                    ("from", grown.initial_partitions.to_string()),
                    ("to", grown.partitions.to_string()),
                ];
                turn.effects.log(Level::Warn, GROWN, fields);
            }
            for change in &topic.partitions {
                let key = PartitionKey { topic: topic.topic.id, partition: change.key };
                if is_deleted {
                    self.forget(turn, key);
                } else if turn.node.identity.owner(key) == self.core && !self.hosts.contains_key(&key) {
                    self.subscribe(turn, key, kind);
                }
            }
        }
        if !published.delta.configs.is_empty() {
            for (key, host) in &mut self.hosts {
                if let State::Serving(served) = &mut host.state {
                    served.journal.limits = host.kind.limits(turn.node, key.topic);
                }
            }
        }
        if !deleted.is_empty() {
            self.on_topics_deleted(turn, &deleted.into());
        }
    }

    /// Removes the committed offsets of deleted topics.
    fn on_topics_deleted(&mut self, turn: &mut Turn<'_>, topics: &Arc<[Topic]>) {
        let mut keys: Vec<PartitionKey> = self.hosts.keys().copied().collect();
        keys.sort_unstable();
        for key in keys {
            let Some(host) = self.hosts.get_mut(&key) else { continue };
            match &mut host.state {
                State::Unloaded => {}
                State::Loading(load) => load.deleted.extend_from_slice(topics),
                State::Serving(served) => {
                    served.on_event(turn, &self.view, Event::TopicsDeleted(Arc::clone(topics)));
                    self.settle(turn, key);
                }
            }
        }
    }

    fn subscribe(&mut self, turn: &mut Turn<'_>, key: PartitionKey, kind: CoordinatorKind) {
        let token = turn.node.token(Issuer::Coordinator);
        let host = Host {
            kind,
            token,
            generation: 0,
            state: State::Unloaded,
            timer: Mono::NEVER,
            queue: RequestQueue::default(),
        };
        self.hosts.insert(key, host);
        self.subscriptions.insert(token, key);
        let requester = internal_requester(self.core, token, 0);
        let current = turn.partitions.handle_request(
            turn.now,
            turn.node,
            requester,
            key,
            PartitionRequest::Subscribe,
            turn.effects,
        );
        if let Some(ShardResponse::Notification(change)) = current {
            self.on_partition_change(turn, key, change);
        }
    }

    fn forget(&mut self, turn: &mut Turn<'_>, key: PartitionKey) {
        self.stop(turn, key);
        if let Some(host) = self.hosts.remove(&key) {
            self.subscriptions.remove(&host.token);
            turn.partitions.table.unwatch(internal_requester(self.core, host.token, 0), key);
            host.queue.reject_all(turn);
        }
    }

    /// Passes a request to its coordinator, or rejects it. These checks hold only if the coordinator is not
    /// busy.
    fn route(
        &mut self,
        turn: &mut Turn<'_>,
        requester: Requester,
        key: PartitionKey,
        incoming: CoordinatorRequest,
        entries_count: usize,
    ) {
        match &incoming.request {
            AnyRequest::Group(_) => self.handle_group_request(turn, requester, key, incoming, entries_count),
            // Fail fast: no write can commit, and the sending broker's other verifications would queue behind
            // this one.
            AnyRequest::Transaction(transactions::Request::AddPartitions(_))
                if self.is_serving(key) && turn.partitions.table.is_under_min_isr(key) =>
            {
                Self::reject(turn, requester, &incoming, ErrorCode::CoordinatorNotAvailable);
            }
            // Likewise, the requests of other groups would queue at the sender until this one timed out.
            AnyRequest::ShareState(_)
                if self.has_uncommitted(key) && turn.partitions.table.is_under_min_isr(key) =>
            {
                Self::reject(turn, requester, &incoming, ErrorCode::CoordinatorNotAvailable);
            }
            AnyRequest::Transaction(transactions::Request::ListTransactions(_)) => {
                self.list(turn, requester, key, incoming);
            }
            AnyRequest::Transaction(_) | AnyRequest::ShareState(_) => {
                self.dispatch(turn, requester, key, incoming, entries_count)
            }
        }
    }

    fn handle_group_request(
        &mut self,
        turn: &mut Turn<'_>,
        requester: Requester,
        key: PartitionKey,
        incoming: CoordinatorRequest,
        entries_count: usize,
    ) {
        let AnyRequest::Group(request) = &incoming.request else { return };
        // Validate before writing: a rejected append also rolls back the later writes of other clients.
        let validation_error = match request {
            Request::WriteMarker(marker) => {
                turn.partitions.table.validation_error(key, Kind::Marker(*marker))
            }
            Request::CommitInTransaction(commit) => {
                let producer = (ProducerId(commit.producer_id), ProducerEpoch(commit.producer_epoch));
                turn.partitions.table.validation_error(key, Kind::Transactional(producer.0, producer.1))
            }
            _ => None,
        };
        if let Some(code) = validation_error.filter(|_| self.is_serving(key)) {
            self.log_if_fenced(turn, key, &incoming, code);
            return Self::reject(turn, requester, &incoming, code);
        }
        match request {
            // The client retries until the transaction is resolved.
            Request::CommitInTransaction(commit)
                if turn.partitions.table.is_in_doubt(key, ProducerId(commit.producer_id)) =>
            {
                return Self::reject(turn, requester, &incoming, ErrorCode::CoordinatorLoadInProgress);
            }
            Request::WriteMarker(marker) => self.on_transaction_end(turn, key, marker),
            Request::List(_) => return self.list(turn, requester, key, incoming),
            Request::CommitInTransaction(_)
                if self.is_serving(key) && self.needs_verification(turn, key, &incoming) =>
            {
                return self.start_verification(turn, key, (requester, incoming));
            }
            _ => {}
        }
        self.dispatch(turn, requester, key, incoming, entries_count);
    }

    fn served(&mut self, key: PartitionKey) -> Option<&mut Served> {
        match &mut self.hosts.get_mut(&key)?.state {
            State::Serving(served) => Some(served),
            State::Unloaded | State::Loading(_) => None,
        }
    }

    fn is_serving(&self, key: PartitionKey) -> bool {
        matches!(self.hosts.get(&key), Some(Host { state: State::Serving(_), .. }))
    }

    fn has_uncommitted(&self, key: PartitionKey) -> bool {
        matches!(self.hosts.get(&key), Some(Host { state: State::Serving(served), .. }) if !served.journal.is_committed())
    }

    fn dispatch(
        &mut self,
        turn: &mut Turn<'_>,
        requester: Requester,
        key: PartitionKey,
        incoming: CoordinatorRequest,
        entries_count: usize,
    ) {
        let code = match self.hosts.get_mut(&key).map(|host| &mut host.state) {
            // Routing a marker has let a verified commit start a loan.
            Some(State::Serving(served)) if served.is_busy() => {
                return self.admit(turn, requester, key, incoming, true);
            }
            Some(State::Serving(served)) => {
                if let AnyRequest::Transaction(request) = &incoming.request
                    && served.awaits_id(turn, &self.view, Some(request))
                {
                    return self.awaiting_ids.push((requester, key, incoming));
                }
                served.handle_request(turn, &self.view, requester, incoming, entries_count);
                return self.settle(turn, key);
            }
            Some(State::Loading(_)) => ErrorCode::CoordinatorLoadInProgress,
            Some(State::Unloaded) | None => ErrorCode::NotCoordinator,
        };
        Self::reject(turn, requester, &incoming, code);
    }

    /// Retries the requests that waited for a block of producer ids, whether or not it was allocated.
    pub fn on_producer_ids(&mut self, turn: &mut Turn<'_>) {
        for (requester, key, incoming) in std::mem::take(&mut self.awaiting_ids) {
            self.admit(turn, requester, key, incoming, true);
        }
    }

    pub(crate) fn reject(
        turn: &mut Turn<'_>,
        requester: Requester,
        incoming: &CoordinatorRequest,
        code: ErrorCode,
    ) {
        let response =
            AnyResponse::without_coordinator(turn.node, &incoming.request, incoming.client.version, code);
        turn.node.send_paced(requester.core, Mesh::Response { requester, response: response.into() });
    }

    /// Handles a response or a notification to `Issuer::Coordinator`.
    pub fn on_response(&mut self, turn: &mut Turn<'_>, token: Token, row: u32, response: ShardResponse) {
        let Some(key) = self.subscriptions.get(&token).copied() else { return };
        if let Some(code) = markers::result(&response) {
            return self.on_marker_response(turn, key, row, code);
        }
        match response {
            ShardResponse::Notification(change) => self.on_partition_change(turn, key, change),
            ShardResponse::Fetch(fetched) if self.hosts[&key].generation == row => {
                self.on_fetch_result(turn, key, fetched)
            }
            ShardResponse::ShareState(response) => {
                if let Some(Host { state: State::Serving(served), .. }) = self.hosts.get_mut(&key) {
                    served.on_share_state(turn, &self.view, row, response);
                    self.settle(turn, key);
                }
            }
            _ => {}
        }
    }

    /// Retries the markers that wait for a stuck shard although their partitions have new leaders.
    pub fn resend_abandoned_markers(&mut self, turn: &mut Turn<'_>) {
        for key in Vec::from_iter(self.hosts.keys().copied()) {
            if let Some(Host { state: State::Serving(served), .. }) = self.hosts.get_mut(&key) {
                served.markers.resend_abandoned(turn.node);
                self.settle(turn, key);
            }
        }
    }

    /// Handles a partition's response to a marker.
    fn on_marker_response(&mut self, turn: &mut Turn<'_>, key: PartitionKey, row: u32, code: ErrorCode) {
        let Some(host) = self.hosts.get_mut(&key) else { return };
        if let State::Serving(served) = &mut host.state {
            served.on_marker_response(turn, &self.view, row, code);
            self.settle(turn, key);
        }
    }

    fn on_partition_change(&mut self, turn: &mut Turn<'_>, key: PartitionKey, change: PartitionChange) {
        let Some(host) = self.hosts.get_mut(&key) else { return };
        if let PartitionChange::Committed(_) = change {
            turn.partitions.table.end_commit_wait(turn.now.mono, turn.node, key);
        }
        match (&mut host.state, change) {
            (_, PartitionChange::Resigned) => return self.stop(turn, key),
            (State::Unloaded, PartitionChange::BecameLeader { epoch, end }) => {
                host.generation += 1;
                let coordinator = AnyCoordinator::new(host.kind, Rng::new(self.rng.next_u64()));
                host.state = State::Loading(Box::new(Load::new(turn.now.mono, epoch, end, coordinator)));
            }
            (State::Loading(load), PartitionChange::BecameLeader { epoch, end }) => {
                (load.epoch, load.end) = (epoch, end)
            }
            (State::Loading(load), PartitionChange::Replaced) => {
                host.generation += 1;
                load.restart(AnyCoordinator::new(host.kind, Rng::new(self.rng.next_u64())));
            }
            (State::Loading(load), PartitionChange::RolledBack(from)) => load.end = load.end.min(from),
            // This broker was not a follower in between, so the log has no records that the coordinator
            // lacks.
            (State::Serving(served), PartitionChange::BecameLeader { epoch, .. }) => served.epoch = epoch,
            (State::Serving(served), PartitionChange::Committed(upto)) => served.committed(turn, upto),
            (State::Serving(served), PartitionChange::RolledBack(from)) => {
                served.lost(turn, &self.view, from)
            }
            (State::Unloaded, _)
            | (State::Loading(_), PartitionChange::Committed(_))
            | (State::Serving(_), PartitionChange::Replaced) => {}
        }
        self.load(turn, key);
        self.settle(turn, key);
    }

    /// Unloads the coordinator of a partition that this broker no longer leads.
    fn stop(&mut self, turn: &mut Turn<'_>, key: PartitionKey) {
        let Some(host) = self.hosts.get_mut(&key) else { return };
        host.queue.on_unloaded();
        match std::mem::replace(&mut host.state, State::Unloaded) {
            State::Unloaded => {}
            State::Loading(load) => turn.effects.free(load),
            State::Serving(served) => {
                self.subscriptions.remove(&served.token());
                served.stop(turn);
            }
        }
        self.fail_unverified(turn, key);
        self.arm(turn, key, Mono::NEVER);
        self.arm_for_queue(turn, key);
    }

    /// Continues loading a coordinator, and activates it when done.
    fn load(&mut self, turn: &mut Turn<'_>, key: PartitionKey) {
        let Some(host) = self.hosts.get_mut(&key) else { return };
        let State::Loading(load) = &mut host.state else { return };
        if !load.is_busy {
            // If the log has been closed, a notification follows.
            let Some((next, awaits_repair)) = turn.partitions.table.readable_from(key, load.next) else {
                return;
            };
            if awaits_repair && next < load.end {
                // Without these records, groups would reset offsets that another replica still has.
                return self.arm(turn, key, turn.now.mono.after_ms(100));
            }
            load.next = next;
        }
        if load.wants_more() {
            let request = fetch(load.next, load.epoch);
            self.read(turn, key, PartitionRequest::Fetch(request));
        }
        let Some(host) = self.hosts.get_mut(&key) else { return };
        let State::Loading(load) = &mut host.state else { return };
        if load.replay_slice(turn, key, host.generation) {
            turn.node.metrics.deferred.load_slices += 1;
            self.arm(turn, key, turn.now.mono);
        } else if load.is_done() {
            self.serve(turn, key);
        }
    }

    /// Asks the partition for the file range of the next chunk.
    fn read(&mut self, turn: &mut Turn<'_>, key: PartitionKey, request: PartitionRequest) {
        let Some(host) = self.hosts.get_mut(&key) else { return };
        let State::Loading(load) = &mut host.state else { return };
        load.is_busy = true;
        let requester = internal_requester(self.core, host.token, host.generation);
        let response =
            turn.partitions.handle_request(turn.now, turn.node, requester, key, request, turn.effects);
        if let Some(ShardResponse::Fetch(fetched)) = response {
            self.on_fetch_result(turn, key, fetched);
        }
    }

    fn on_fetch_result(&mut self, turn: &mut Turn<'_>, key: PartitionKey, fetched: FetchResult) {
        let Some(host) = self.hosts.get_mut(&key) else { return };
        let State::Loading(load) = &mut host.state else { return };
        load.is_busy = false;
        match fetched.plan {
            Some(range) => {
                let generation = host.generation;
                let chunk = load.chunk(range);
                turn.effects.dir_job(
                    JobQueue::Failover,
                    turn.partitions.table.dir_of_log(key),
                    move |disk| {
                        JobResult::CoordinatorLoaded(Box::new(LoadedChunk {
                            key,
                            generation,
                            result: io_result(chunk.run(disk)),
                        }))
                    },
                );
            }
            // Compaction has removed all remaining records.
            None if fetched.error.is_none() && fetched.hw >= load.end => {
                load.next = load.end;
                self.load(turn, key);
            }
            // The remaining records are uncommitted. The next notification resumes the load.
            None if fetched.error.is_none() => {}
            // The partition has recorded any corruption by now, so the retry skips it.
            None if load.failures_count == 0 => {
                load.failures_count = 1;
                self.arm(turn, key, turn.now.mono.after_ms(RETRY_MS));
            }
            None => self.retry_load(turn, key, fetched.error.name().to_owned()),
        }
    }

    fn retry_load(&mut self, turn: &mut Turn<'_>, key: PartitionKey, error: String) {
        let Some(host) = self.hosts.get_mut(&key) else { return };
        let State::Loading(load) = &mut host.state else { return };
        load.failures_count += 1;
        if load.may_log_failure(turn.now.mono) {
            let fields = vec![
                ("of", host.kind.label().to_owned()),
                ("partition", key.partition.0.to_string()),
                ("offset", load.next.to_string()),
                ("failures", load.failures_count.to_string()),
                ("error", error),
            ];
            turn.effects.log(Level::Warn, "cannot read the log of a loading coordinator; retrying", fields);
        }
        self.arm(turn, key, turn.now.mono.after_ms(RETRY_MS));
    }

    pub fn on_chunk_loaded(&mut self, turn: &mut Turn<'_>, loaded: LoadedChunk) {
        let LoadedChunk { key, generation, result } = loaded;
        let Some(host) = self.hosts.get_mut(&key).filter(|host| host.generation == generation) else {
            return;
        };
        let State::Loading(load) = &mut host.state else { return };
        load.is_busy = false;
        let read = match result {
            Ok(read) => read,
            Err(failure) => return self.retry_load(turn, key, failure.to_string()),
        };
        let corrupt_at = read.corrupt_at;
        load.read(read);
        match corrupt_at {
            Some((segment, position)) => {
                load.unread += 1;
                let request = fetch(load.next, load.epoch);
                self.read(
                    turn,
                    key,
                    PartitionRequest::FetchAfterCorruption { params: request, segment, position },
                );
            }
            None => self.load(turn, key),
        }
    }

    /// Activates a fully loaded coordinator.
    fn serve(&mut self, turn: &mut Turn<'_>, key: PartitionKey) {
        let Some(host) = self.hosts.get_mut(&key) else { return };
        let State::Loading(load) = std::mem::replace(&mut host.state, State::Unloaded) else { return };
        if load.unread > 0 {
            let fields = vec![("partition", key.partition.0.to_string()), ("count", load.unread.to_string())];
            turn.effects.log(Level::Error, "skipped unreadable records while loading a coordinator", fields);
        }
        let ms = turn.now.mono.since(load.begun).as_millis() as u64;
        turn.node.metrics.loads[host.kind as usize].record(ms);
        let fields = vec![
            ("of", host.kind.label().to_owned()),
            ("partition", key.partition.0.to_string()),
            ("records", load.replayed_count.to_string()),
            ("ms", ms.to_string()),
        ];
        turn.effects.log(Level::Debug, "loaded coordinator", fields);
        let Load { epoch, end, coordinator, deleted, .. } = *load;
        let coordinator = coordinator.expect("a load that is done has its coordinator");
        let timeout_ms = host.kind.write_timeout_ms(turn.node);
        let journal = Journal::new(host.kind.compression(turn.node), host.kind.limits(turn.node, key.topic));
        let token = turn.node.token(Issuer::Coordinator);
        self.subscriptions.insert(token, key);
        let identity = (key, host.generation, token);
        let mut served = Box::new(Served::new(identity, epoch, coordinator, journal, timeout_ms));
        served.on_event(turn, &self.view, Event::Loaded(end));
        if !deleted.is_empty() {
            served.on_event(turn, &self.view, Event::TopicsDeleted(deleted.into()));
        }
        host.state = State::Serving(served);
        self.settle(turn, key);
    }

    /// Handles the result of an assignment or regex job.
    pub fn on_computed(&mut self, turn: &mut Turn<'_>, computed: ComputedWork) {
        let ComputedWork { key, generation, computed } = computed;
        let Some(host) = self.hosts.get_mut(&key).filter(|host| host.generation == generation) else {
            return;
        };
        if let State::Serving(served) = &mut host.state {
            served.on_event(turn, &self.view, Event::Computed(Box::new(computed)));
            self.settle(turn, key);
        }
    }

    pub fn on_timer(&mut self, turn: &mut Turn<'_>, key: PartitionKey) {
        let Some(host) = self.hosts.get_mut(&key).filter(|host| host.timer <= turn.now.mono) else { return };
        host.timer = Mono::NEVER;
        if let State::Serving(served) = &mut host.state {
            served.tick(turn, &self.view, host.queue.waiting_since());
        }
        self.load(turn, key);
        self.resume_queued(turn, key);
        self.settle(turn, key);
    }

    /// Whether [`Self::finish`] has work to do in this pass.
    #[must_use]
    pub fn has_writes(&self) -> bool {
        !self.dirty.is_empty() || self.remote.has_ready() || self.persister.has_ready()
    }

    /// Ends a pass: sends the queued inter-broker requests and appends the coordinators' batches.
    pub fn finish(&mut self, turn: &mut Turn<'_>) {
        self.remote.finish(turn.node, turn.effects);
        self.persister.finish(turn.now.mono, turn.node, turn.effects);
        for key in std::mem::take(&mut self.dirty) {
            let Some(host) = self.hosts.get_mut(&key) else { continue };
            let requester = internal_requester(self.core, host.token, host.generation);
            if let State::Serving(served) = &mut host.state {
                served.is_dirty = false;
                served.append(turn, &self.view, requester);
                self.settle(turn, key);
            }
        }
    }

    /// Runs after each coordinator event: sends pending markers, schedules the append, and sets the timer.
    fn settle(&mut self, turn: &mut Turn<'_>, key: PartitionKey) {
        let Some(Host { state: State::Serving(served), queue, .. }) = self.hosts.get_mut(&key) else {
            return self.arm_for_queue(turn, key);
        };
        served.send_markers(turn, &self.view, &mut self.remote);
        if served.may_append(turn.now.mono) && !std::mem::replace(&mut served.is_dirty, true) {
            self.dirty.push(key);
        }
        let deadline = served.deadline(queue.waiting_since());
        self.arm(turn, key, deadline);
    }

    /// Sets the timer of a coordinator; `NEVER` stops it. Work that is due continues in the next step.
    fn arm(&mut self, turn: &mut Turn<'_>, key: PartitionKey, at: Mono) {
        let at = if at <= turn.now.mono { NEXT_STEP } else { at };
        let Some(host) = self.hosts.get_mut(&key).filter(|host| host.timer != at) else { return };
        if !matches!(host.timer, Mono::NEVER | NEXT_STEP) {
            turn.node.timers.remove(host.timer, &Timer::Coordinator(key));
        }
        match at {
            Mono::NEVER => {}
            NEXT_STEP => turn.node.steps.push_back(Timer::Coordinator(key)),
            at => turn.node.timers.insert(at, Timer::Coordinator(key)),
        }
        host.timer = at;
    }
}

/// `row` distinguishes the requests that share a token.
fn internal_requester(core: CoreId, token: Token, row: u32) -> Requester {
    Requester { kind: RequesterKind::Internal(token), row, core }
}

/// The fetch parameters for loading a coordinator.
fn fetch(offset: Offset, leader_epoch: LeaderEpoch) -> FetchParams {
    FetchParams {
        offset,
        max_bytes: CHUNK_BYTES_MAX,
        leader_epoch,
        last_fetched_epoch: LeaderEpoch::NONE,
        committed: false,
        watch_below: 0,
        by: FetchedBy::LeaderOnly,
    }
}
