//! The controller of the cluster: requests and timers in, records to propose and responses out.
//!
//! The entry point, [`Controller::handle`], does no I/O and accepts any input. While this node leads the
//! quorum, the controller keeps the image up to the last record it proposed, so that requests build on each
//! other; a response is sent when everything it depends on is committed. When the node stops leading,
//! proposed records may be lost: the state is dropped, and every pending request fails with NOT_CONTROLLER.
//!
//! It deliberately knows nothing of raft's messages, of the committed image that is published to shards (see
//! [`crate::replay`]), of connections, or of the authorizer beyond one callback.
//!
//! Invariants:
//! - Records of one [`Effect::Propose`] are appended as one batch, all or none, the first at its `base`.
//!   Oversized changes are rejected beforehand.
//! - A broker's epoch is the offset of the first record of the batch that registered it.
//! - A response is never sent before its records, and all records its request could see, are committed.
//! - The uncommitted backlog is bounded. Beyond the bound, all requests but this node's own are rejected.
//!
//! - `brokers`: registration, heartbeats, sessions, controlled shutdown, fencing.
//! - `short_sessions`: early fencing with `corelog.failover=fast`.
//! - `topics`, `partitions`, `reassignment`: create, delete, grow, ISR changes, elections, log dirs, moves.
//! - `configs`, `features`: dynamic configs; levels.
//! - `principals`, `security`: producer ids, quotas; access control entries, SCRAM credentials.
//! - `acl_deletion`, `tokens`: DeleteAcls; delegation tokens.
//! - `election`, `placement`: leader election; replica placement.
//! - `batches`: records to the batches of the log.
//! - `event_log`: records to log messages.

mod acl_deletion;
mod activation;
mod api;
mod batches;
mod brokers;
mod configs;
mod election;
mod event_log;
mod features;
mod mutations;
mod partitions;
pub mod placement;
mod principals;
mod reassignment;
mod security;
mod short_sessions;
mod space;
pub mod tokens;
mod topics;
pub mod undelete;

pub use api::{Caller, ErrorMessageBudget, Request, Response};
pub use event_log::LogEvent;
pub use space::LogSpace;

use crate::cluster::Broker;
use crate::config::dynamic::Layers;
use crate::config::static_config::StaticConfig;
use crate::features::MetadataVersion;
use crate::image::Image;
use crate::records::Record;
use brokers::Session;
use bytes::Bytes;
use event_log::{Cause, Describer, EventLog};
use mutations::Buckets;
use protocol::{BrokerEpoch, BrokerId, ErrorCode, LeaderEpoch, Mono, Now, Offset, Rng};
use short_sessions::ShortSessions;
use std::borrow::Cow;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

/// Identifies a pending request. The caller assigns it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Token(pub u64);

/// The controller's configuration.
#[derive(Clone)]
pub struct Settings {
    /// `node.id`.
    pub node: BrokerId,
    /// `cluster.id` of `meta.properties`.
    pub cluster_id: String,
    /// The voters of the quorum; updates of features wait until all have registered.
    pub voters: Vec<BrokerId>,
    /// Whether every voter has reported the data that an upgrade to `kraft.version` 1 needs.
    pub may_raise_quorum: bool,
    /// The bootstrap records for an empty log; they pass [`crate::bootstrap::check`].
    pub bootstrap: Vec<Record>,
    /// `server.properties`.
    pub file: Arc<StaticConfig>,
    /// `broker.session.timeout.ms`.
    pub session_timeout_ms: i64,
    /// The session timeout of brokers that heartbeat fast.
    pub short_session_ms: Option<i64>,
    /// `metadata.max.idle.interval.ms`; 0 writes no NoOp records.
    pub idle_interval_ms: i64,
    /// `leader.imbalance.check.interval.seconds` in ms, `None` without `auto.leader.rebalance.enable`.
    pub imbalance_check_ms: Option<i64>,
    /// `unclean.leader.election.interval.ms`.
    pub unclean_check_ms: i64,
    /// `num.partitions`.
    pub default_partitions: i32,
    /// `default.replication.factor`.
    pub default_replication: i16,
    /// `delete.topic.enable`.
    pub delete_topic_enable: bool,
    /// The window of the controller mutation quota: `controller.quota.window.num` samples of
    /// `controller.quota.window.size.seconds`.
    pub mutation_window_seconds: f64,
    /// Whether `authorizer.class.name` is set. Without an authorizer, ACL requests are rejected.
    pub authorizer: bool,
    /// Client requests are rejected when more than this many bytes are uncommitted. That happens only if the
    /// log stalls, as on a full disk, while clients time out and retry.
    pub uncommitted_size_max: usize,
}

impl Settings {
    /// Reads the settings from the node's static config.
    #[must_use]
    pub fn new(
        file: Arc<StaticConfig>,
        node: BrokerId,
        cluster_id: String,
        voters: Vec<BrokerId>,
        bootstrap: Vec<Record>,
    ) -> Self {
        let settings = file.settings();
        let rebalance: bool = settings.read("auto.leader.rebalance.enable");
        let imbalance_seconds: i64 = settings.read("leader.imbalance.check.interval.seconds");
        Self {
            node,
            may_raise_quorum: voters.len() <= 1,
            cluster_id,
            voters,
            bootstrap,
            session_timeout_ms: settings.read::<i32>("broker.session.timeout.ms").into(),
            short_session_ms: file.failover.short_session_ms(file.originals()),
            idle_interval_ms: settings.read::<i32>("metadata.max.idle.interval.ms").into(),
            imbalance_check_ms: rebalance.then(|| imbalance_seconds.saturating_mul(1000)),
            unclean_check_ms: settings.read("unclean.leader.election.interval.ms"),
            default_partitions: settings.read("num.partitions"),
            default_replication: i16::try_from(settings.read::<i32>("default.replication.factor"))
                .unwrap_or(i16::MAX),
            delete_topic_enable: settings.read("delete.topic.enable"),
            uncommitted_size_max: 16 << 20,
            mutation_window_seconds: f64::from(settings.read::<i32>("controller.quota.window.num"))
                * f64::from(settings.read::<i32>("controller.quota.window.size.seconds")),
            authorizer: !settings.text("authorizer.class.name").unwrap_or_default().is_empty(),
            file,
        }
    }
}

/// An input to the controller.
pub enum Event<'a> {
    /// This node leads the quorum, and its log is replayed to the end. `state` is the image with everything
    /// in the log; `in_transaction` says that the log ends inside a transaction (which `state` leaves out).
    Elected {
        /// The quorum's epoch.
        epoch: LeaderEpoch,
        /// The log end offset.
        end: Offset,
        state: Image,
        in_transaction: bool,
    },
    /// This node does not lead any more.
    Resigned,
    Request {
        /// Returned with the response.
        token: Token,
        caller: Caller<'a>,
        request: Request<'a>,
    },
    /// Raft has appended control records.
    LogEnds {
        /// The new log end offset.
        end: Offset,
    },
    /// Everything below `end` is committed.
    Committed {
        /// The quorum's high watermark, exclusive.
        end: Offset,
    },
    /// The broker process with this epoch has exited, so it can be fenced before its session expires.
    BrokerGone { id: BrokerId, epoch: BrokerEpoch },
    /// Reports the last contact with the previous quorum leader. The session of that node's broker counts
    /// from then, but keeps at least a quarter of its timeout.
    PreviousLeaderContact { id: BrokerId, at: Mono },
    /// The deadline from [`Controller::next_timer`] has passed.
    Tick,
}

/// An action that the caller must perform, in the order emitted.
#[derive(Debug, PartialEq)]
pub enum Effect {
    /// Append these records to the quorum's log as one batch. Responses wait until [`Event::Committed`]
    /// covers them. If the log's end is not `base`, the node must resign.
    Propose {
        /// The epoch to append in.
        epoch: LeaderEpoch,
        /// The offset of the first record.
        base: Offset,
        /// The records, encoded; they fit a batch.
        values: Vec<Bytes>,
    },
    /// Upgrade `kraft.version` to 1 by appending two control records at `base`.
    UpgradeKraftVersion {
        /// The epoch to append in.
        epoch: LeaderEpoch,
        /// The offset of the first record.
        base: Offset,
    },
    /// Send a response.
    Respond { token: Token, response: Response },
    /// Log a change of the metadata.
    Log(LogEvent),
}

/// The controller state machine, active or standby.
pub struct Controller {
    settings: Settings,
    rng: Rng,
    active: Option<Active>,
    backlog_rejections: u64,
    early_fencings: u64,
    log_space: LogSpace,
}

/// The state of the active controller.
struct Active {
    epoch: LeaderEpoch,
    /// The image up to the last proposed record.
    state: Image,
    /// This node's config, resolved with the dynamic configs in `state`.
    layers: Arc<Layers>,
    /// The offset of the next record.
    next: Offset,
    /// The exclusive end offset of the committed records.
    committed: Offset,
    sessions: BTreeMap<BrokerId, Session>,
    short_sessions: Option<ShortSessions>,
    /// The offset of each broker's last `RegisterBrokerRecord`, which it must have read before it is
    /// unfenced.
    registered_at: BTreeMap<BrokerId, Offset>,
    /// Pending responses in order, each with the end offset that must be committed first.
    waiting: VecDeque<(Offset, Token, Response)>,
    /// The end offset and size of each uncommitted batch.
    uncommitted: VecDeque<(Offset, usize)>,
    uncommitted_size: usize,
    /// The token buckets of the controller mutation quota.
    buckets: Buckets,
    deleted: undelete::Deleted,
    tokens: tokens::Tokens,
    /// Oldest first.
    acl_deletions: VecDeque<(Token, acl_deletion::AclDeletion)>,
    event_log: EventLog,
    /// When the committed offset last advanced, or the first pending response began to wait.
    progressed_at: Mono,
    /// Sessions have been extended for a log stall up to this time.
    extended_at: Mono,
    idle_at: Mono,
    balance_at: Mono,
    unclean_at: Mono,
}

/// The error for a request or for one of its entries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ApiError {
    pub code: ErrorCode,
    /// The error message, matching Kafka's where tools show it. `None` where Kafka uses the code's default.
    pub message: Option<Cow<'static, str>>,
}

impl ApiError {
    pub fn new(code: ErrorCode, message: impl Into<Cow<'static, str>>) -> Self {
        Self { code, message: Some(message.into()) }
    }

    /// Builds an error without a message.
    #[must_use]
    pub fn bare(code: ErrorCode) -> Self {
        Self { code, message: None }
    }
}

/// The result of a request: the records to write and the response to send once they commit.
struct Outcome {
    records: Vec<Record>,
    response: Response,
}

impl Outcome {
    fn read(response: Response) -> Self {
        Self { records: Vec::new(), response }
    }
}

/// The log counts as stalled after this long without a commit. Brokers then cannot send further heartbeats.
const STALL_MS: i64 = 1_000;
/// The maximum number of responses that wait for a commit during a stall.
const WAITING_COUNT_MAX: usize = 10_000;
/// The maximum number of records per request. Kafka rejects the whole request beyond it.
const RECORDS_PER_REQUEST_MAX: usize = 10_000;
/// The maximum total of new replicas per request, which is as many as one batch holds.
const REPLICAS_PER_REQUEST_MAX: i64 = 400_000;
/// The maximum number of elections per timer tick. The rest continue in a later tick.
const ELECTIONS_PER_TIMER_MAX: usize = 1_000;

impl Controller {
    /// Creates a standby controller.
    #[must_use]
    pub fn new(settings: Settings, rng: Rng) -> Self {
        Self {
            settings,
            rng,
            active: None,
            backlog_rejections: 0,
            early_fencings: 0,
            log_space: LogSpace::Enough,
        }
    }

    /// Updates the disk space status of the voters.
    pub fn set_log_space(&mut self, space: LogSpace) {
        self.log_space = space;
    }

    /// Updates the voters in [`Settings`].
    pub fn set_voters(&mut self, voters: impl Iterator<Item = BrokerId>, may_raise_quorum: bool) {
        self.settings.voters.clear();
        self.settings.voters.extend(voters);
        self.settings.may_raise_quorum = may_raise_quorum;
    }

    /// Whether this node is the active controller.
    #[must_use]
    pub fn is_active(&self) -> bool {
        self.active.is_some()
    }

    /// The number of short sessions that have timed out.
    #[must_use]
    pub fn early_fencings(&self) -> u64 {
        self.early_fencings
    }

    /// The number of requests rejected because of the uncommitted backlog.
    #[must_use]
    pub fn backlog_rejections(&self) -> u64 {
        self.backlog_rejections
    }

    /// Returns the active controller's image. Use it only where uncommitted records may be visible.
    #[must_use]
    pub fn state(&self) -> Option<&Image> {
        self.active.as_ref().map(|a| &a.state)
    }

    /// When to send [`Event::Tick`]; [`Mono::NEVER`] while this node does not lead.
    #[must_use]
    pub fn next_timer(&self) -> Mono {
        let Some(active) = &self.active else { return Mono::NEVER };
        if !active.acl_deletions.is_empty() {
            return Mono(0);
        }
        let session = active.next_session_end(self.settings.session_timeout_ms);
        active
            .idle_at
            .min(active.balance_at)
            .min(active.unclean_at)
            .min(session)
            .min(active.short_sessions.as_ref().map_or(Mono::NEVER, ShortSessions::deadline))
            .min(active.tokens.sweep_at)
            .min(active.event_log.deadline())
    }

    /// Handles one event and appends the resulting effects.
    pub fn handle(&mut self, now: Now, event: Event<'_>, effects: &mut Vec<Effect>) {
        if let Some(active) = &mut self.active
            && let Some(since) = active.short_sessions.as_mut().and_then(|short| short.detect_pause(now.mono))
            && since.after_ms(self.settings.session_timeout_ms / 4) <= now.mono
        {
            // The heartbeats that were sent meanwhile may not have been read yet. Short pauses do not count,
            // or a stuttering controller would fence a dead broker later than Kafka does.
            active.sessions.values_mut().for_each(|session| session.extend(since, now.mono));
        }
        match event {
            Event::Elected { epoch, end, state, in_transaction } => {
                self.activate(now, epoch, end, state, in_transaction, effects);
            }
            Event::Resigned => self.resign(effects),
            Event::Request { token, caller, request } => {
                let Some(active) = &mut self.active else {
                    let response = request.error_response(&ApiError::bare(ErrorCode::NotController));
                    effects.push(Effect::Respond { token, response });
                    return;
                };
                if active.is_backed_up(&self.settings) && !caller.is_own {
                    if let Request::BrokerHeartbeat(beat) = request
                        && active
                            .broker(BrokerId(beat.broker_id))
                            .is_some_and(|b| b.epoch.0 == beat.broker_epoch)
                        && let Some(session) = active.sessions.get_mut(&BrokerId(beat.broker_id))
                    {
                        session.extend(Mono(0), now.mono);
                    }
                    if let Some(short) = &mut active.short_sessions {
                        short.restart(now.mono);
                    }
                    self.backlog_rejections += 1;
                    let why = "The metadata log takes no changes at the moment.";
                    let response = request.error_response(&ApiError::new(ErrorCode::RequestTimedOut, why));
                    effects.push(Effect::Respond { token, response });
                    return;
                }
                let mut turn = Turn::new(&self.settings, &mut self.rng, active, now);
                let outcome = turn.request(&caller, request);
                let raises_quorum = turn.raises_quorum;
                // A rejected request may come from any client, and must not keep a broker's session alive.
                let is_broker = match &outcome.response {
                    Response::BrokerHeartbeat(response) => response.error_code == 0,
                    Response::AssignReplicasToDirs(response) => response.error_code == 0,
                    _ => false,
                };
                if let Some(mut deletion) = turn.acl_deletion {
                    deletion.throttle_ms = caller.throttle_ms;
                    return active.acl_deletions.push_back((token, deletion));
                }
                let cause = Some((now.mono, Cause::of_request(request, &caller, &active.state)));
                let proposed = self
                    .log_space
                    .check(&outcome.records)
                    .and_then(|()| active.propose(&self.settings, outcome.records, cause, effects));
                let response = match proposed {
                    Ok(()) => {
                        if raises_quorum {
                            active.raise_quorum(effects);
                        }
                        outcome.response
                    }
                    Err(error) => request.error_response(&error),
                };
                if let Some(short) = &mut active.short_sessions
                    && is_broker
                {
                    let pending_end = (active.next > active.committed).then_some(active.next);
                    short.on_request(now.mono, request, &active.state, pending_end);
                }
                active.respond_when_committed(now.mono, token, response, effects);
            }
            Event::LogEnds { end } => {
                if let Some(active) = &mut self.active {
                    active.next = active.next.max(end);
                }
            }
            Event::Committed { end } => {
                if let Some(active) = &mut self.active {
                    active.maybe_extend_sessions(now.mono);
                    if end > active.committed {
                        active.committed = end;
                        active.progressed_at = now.mono;
                    }
                    while let Some((_, size)) = active.uncommitted.pop_front_if(|(upto, _)| *upto <= end) {
                        active.uncommitted_size -= size;
                    }
                    if let Some(short) = &mut active.short_sessions {
                        short.on_committed(now.mono, end);
                    }
                    active.event_log.on_committed(end, effects);
                    while active.waiting.front().is_some_and(|(wait, ..)| *wait <= active.committed) {
                        let (_, token, response) =
                            active.waiting.pop_front().expect("the front was just seen");
                        effects.push(Effect::Respond { token, response });
                    }
                }
            }
            Event::BrokerGone { id, epoch } => {
                if let Some(active) = &mut self.active
                    && active.broker(id).is_some_and(|broker| broker.epoch == epoch)
                {
                    Turn::new(&self.settings, &mut self.rng, active, now).end_session(
                        id,
                        "broker process has exited",
                        effects,
                    );
                }
            }
            Event::PreviousLeaderContact { id, at } => {
                if let Some(active) = &mut self.active
                    && let Some(session) = active.sessions.get_mut(&id)
                {
                    if let Some(short) = &mut active.short_sessions {
                        short.on_previous_leader(now.mono, id, at, &active.state);
                    }
                    let spent_max = Mono(0).after_ms(self.settings.session_timeout_ms / 4 * 3);
                    session.set_last_contact(at.max(Mono(now.mono.0.saturating_sub(spent_max.0))));
                }
            }
            Event::Tick => self.tick(now, effects),
        }
    }

    fn resign(&mut self, effects: &mut Vec<Effect>) {
        let Some(active) = self.active.take() else { return };
        active.abort_acl_deletions(effects);
        active.event_log.on_resigned(effects);
        for (_, token, mut response) in active.waiting {
            response.fail(&ApiError::bare(ErrorCode::NotController));
            effects.push(Effect::Respond { token, response });
        }
    }

    fn tick(&mut self, now: Now, effects: &mut Vec<Effect>) {
        let Some(active) = &mut self.active else { return };
        let timeout = self.settings.session_timeout_ms;
        active.maybe_extend_sessions(now.mono);
        active.event_log.tick(now.mono, effects);
        // Fence one broker at a time, so that each sees the partition changes of the previous one.
        while let Some(broker) = active.expired_session(now.mono, timeout) {
            Turn::new(&self.settings, &mut self.rng, active, now).end_session(
                broker,
                "broker session timed out",
                effects,
            );
        }
        let expired = active.short_sessions.as_mut().map(|short| short.expire(now.mono, &active.state));
        for broker in expired.into_iter().flatten() {
            self.early_fencings += 1;
            let reason = "broker session timed out (corelog.failover=fast)";
            Turn::new(&self.settings, &mut self.rng, active, now).end_session(broker, reason, effects);
        }
        active.maybe_sweep_tokens(&self.settings, now, effects);
        active.advance_acl_deletion(&self.settings, now.mono, effects);
        if active.idle_at <= now.mono {
            active.idle_at = now.mono.after_ms(self.settings.idle_interval_ms);
            if self.log_space == LogSpace::Enough {
                active.propose_own(&self.settings, vec![Record::NoOp], None, effects);
            }
        }
        if active.balance_at <= now.mono {
            let turn = Turn::new(&self.settings, &mut self.rng, active, now);
            let records = turn.elect_preferred();
            let again = records.len() >= ELECTIONS_PER_TIMER_MAX;
            let cause = Some((now.mono, Cause::new("auto.leader.rebalance.enable")));
            active.propose_own(&self.settings, records, cause, effects);
            let interval = self.settings.imbalance_check_ms.unwrap_or(i64::MAX);
            active.balance_at = if again { now.mono } else { now.mono.after_ms(interval) };
        }
        if active.unclean_at <= now.mono {
            let turn = Turn::new(&self.settings, &mut self.rng, active, now);
            let records = turn.elect_unclean();
            let again = records.len() >= ELECTIONS_PER_TIMER_MAX;
            let cause = Some((now.mono, Cause::new("unclean.leader.election.enable")));
            active.propose_own(&self.settings, records, cause, effects);
            active.unclean_at =
                if again { now.mono } else { now.mono.after_ms(self.settings.unclean_check_ms) };
        }
    }
}

impl Active {
    /// Applies records to the state and hands them to the quorum; rejects records that its log cannot hold.
    /// Records without a cause are not logged.
    fn propose(
        &mut self,
        settings: &Settings,
        records: Vec<Record>,
        cause: Option<(Mono, Cause<'_>)>,
        effects: &mut Vec<Effect>,
    ) -> Result<(), ApiError> {
        if records.is_empty() {
            return Ok(());
        }
        // Encode with the current metadata.version. Records that raise a level have version 0 at every level.
        let batches = batches::encode(&records, self.state.metadata_version())?;
        let mut base = self.next;
        let mut describer = cause.map(|(now, cause)| {
            self.event_log.tick(now, effects);
            Describer { log: &mut self.event_log, now, cause, records: &records, base }
        });
        for (at, record) in records.iter().enumerate() {
            if let Some(describer) = &mut describer {
                describer.describe(at, &self.state);
            }
            match record {
                // Transaction markers are skipped, because the controller's own image includes every proposed
                // record, even within an open metadata transaction.
                Record::BeginTransaction { .. }
                | Record::EndTransaction
                | Record::AbortTransaction { .. } => {}
                _ => self.state.apply(record).expect("the record was made from this state"),
            }
            match record {
                Record::RegisterBroker(broker) => {
                    self.registered_at.insert(broker.id, self.next);
                }
                Record::UnregisterBroker { id, .. } => {
                    self.registered_at.remove(id);
                }
                Record::DelegationToken(token) => self.tokens.insert(settings, &token.id),
                Record::RemoveDelegationToken { id } => self.tokens.remove(settings, id),
                _ => {}
            }
            if let Some(short) = &mut self.short_sessions {
                short.on_record(record, self.next, &self.state);
            }
            self.next = self.next.plus(1);
        }
        self.state.provenance.last = Offset(self.next.0 - 1);
        if records.iter().any(|r| configs::changes_layers(settings, r)) {
            self.layers = Arc::new(configs::layers(settings, &self.state));
        }
        for values in batches {
            let next = base.plus(values.len() as i64);
            let size = values.iter().map(Bytes::len).sum();
            self.uncommitted.push_back((next, size));
            self.uncommitted_size += size;
            effects.push(Effect::Propose { epoch: self.epoch, base, values });
            base = next;
        }
        Ok(())
    }

    /// Upgrades to `kraft.version` 1, which stores the voter set in the log.
    fn raise_quorum(&mut self, effects: &mut Vec<Effect>) {
        effects.push(Effect::UpgradeKraftVersion { epoch: self.epoch, base: self.next });
        self.next = self.next.plus(2);
        self.state.kraft_version = 1;
    }

    /// Proposes records that the controller generates itself. They only update data that the log already
    /// holds, so they always fit.
    fn propose_own(
        &mut self,
        settings: &Settings,
        records: Vec<Record>,
        cause: Option<(Mono, Cause<'_>)>,
        effects: &mut Vec<Effect>,
    ) {
        let proposed = self.propose(settings, records, cause, effects);
        debug_assert!(proposed.is_ok(), "{proposed:?}");
    }

    fn respond_when_committed(
        &mut self,
        now: Mono,
        token: Token,
        response: Response,
        effects: &mut Vec<Effect>,
    ) {
        // Even a read-only response may depend on uncommitted records.
        if self.next <= self.committed {
            effects.push(Effect::Respond { token, response });
            return;
        }
        if self.waiting.is_empty() {
            self.progressed_at = now;
        }
        self.waiting.push_back((self.next, token, response));
    }

    fn is_backed_up(&self, settings: &Settings) -> bool {
        self.uncommitted_size > settings.uncommitted_size_max || self.waiting.len() >= WAITING_COUNT_MAX
    }

    /// Extends sessions while the log is stalled, as on a full or busy disk. A broker cannot send its next
    /// heartbeat until the pending one completes, so it must not be fenced for that delay.
    fn maybe_extend_sessions(&mut self, now: Mono) {
        if !self.waiting.is_empty() && now >= self.progressed_at.after_ms(STALL_MS) {
            let since = std::mem::replace(&mut self.extended_at, now).max(self.progressed_at);
            self.sessions.values_mut().for_each(|session| session.extend(since, now));
        }
    }

    fn broker(&self, id: BrokerId) -> Option<&Arc<Broker>> {
        self.state.brokers.get(&id)
    }

    fn is_active(&self, id: BrokerId) -> bool {
        self.broker(id).is_some_and(|b| b.is_active())
    }

    fn is_shutting_down(&self, id: BrokerId) -> bool {
        self.sessions.get(&id).is_some_and(Session::is_shutting_down)
    }
}

/// The context for handling one request or timer. Handlers read the state and return changes as records.
struct Turn<'a> {
    settings: &'a Settings,
    rng: &'a mut Rng,
    active: &'a mut Active,
    now: Now,
    /// The throttle time from the controller mutation quota.
    throttle_ms: i32,
    /// `kraft.version` is to be raised.
    raises_quorum: bool,
    /// The request continues in later turns.
    acl_deletion: Option<acl_deletion::AclDeletion>,
}

impl<'a> Turn<'a> {
    fn new(settings: &'a Settings, rng: &'a mut Rng, active: &'a mut Active, now: Now) -> Self {
        Self { settings, rng, active, now, throttle_ms: 0, raises_quorum: false, acl_deletion: None }
    }
}

impl Turn<'_> {
    /// Ends a broker's session and fences the broker.
    fn end_session(&mut self, id: BrokerId, reason: &'static str, effects: &mut Vec<Effect>) {
        self.active.sessions.remove(&id);
        if self.active.broker(id).is_some_and(|broker| !broker.fenced) {
            let records = self.fence(id);
            let cause = Some((self.now.mono, Cause::of_broker(reason, id)));
            self.active.propose_own(self.settings, records, cause, effects);
        }
    }

    fn state(&self) -> &Image {
        &self.active.state
    }

    fn level(&self) -> MetadataVersion {
        self.active.state.metadata_version()
    }
}

#[cfg(test)]
mod tests;
