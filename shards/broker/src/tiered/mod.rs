//! Tiered storage (KIP-405) on one shard: keeps the indexes of its tiered partitions, and runs their copier
//! and expirer.
//!
//! `members` says which partitions those are. `consumer`, `cursor` and `decode` read `__remote_log_metadata`,
//! and `topic` writes it. `copy` and `expiry` decide what happens to segments, as `task`s whose steps this
//! file performs. Reading remote segments and local retention are in `partitions`, which only looks at the
//! indexes. The copier uses `recovery` for a copy whose last record was lost.
//!
//! Invariants:
//! - An index changes only by records that were read from the topic, so all brokers see the same history,
//!   this one's writes included.
//! - A task is either queued or running. At most `remote.log.manager.copier.thread.pool.size` copiers and
//!   `remote.log.manager.expiration.thread.pool.size` expirers run on a shard.
//! - No task starts before its index is loaded.

mod consumer;
mod copy;
mod cursor;
mod decode;
mod expiry;
mod members;
mod recovery;
mod task;
mod topic;

use std::collections::BTreeSet;

use bytes::Bytes;
use metadata::controller::undelete;
use protocol::{ErrorCode, Map, Mono, Offset, PartitionIndex, Request};
use storage::remote::records::METADATA_TOPIC;
use storage::store::{StoreError, StoreResult};

use crate::messages::effect::Effect;
use crate::messages::ids::{Issuer, PartitionKey, Token};
use crate::messages::io::io_result;
use crate::messages::job::{JobQueue, JobResult};
use crate::messages::log::Level;
use crate::messages::partition::{PartitionRequest, ShardResponse};
use crate::messages::peer::{Peer, PeerError};
use crate::messages::tiered::TieredJobResult;
use crate::messages::timer::Timer;
use crate::node::Node;
use crate::partitions::Partitions;
use crate::peers;
use crate::report::{PartitionReport, RemoteReport};
use crate::turn::Turn;
use consumer::Consumer;
use members::{PartitionState, TieredPartition};
use task::{Context, Outcome, Step};

/// The timer is among the node's steps.
const NEXT_STEP: Mono = Mono(0);
/// How often a task checks whether its index is loaded.
const LOADING_INTERVAL_MS: i64 = 1_000;
/// How long to wait for the followers to reach a new log start offset.
const FOLLOWERS_WAIT_MS: i64 = 5_000;
/// How long the deletion records of a leader that has missed a config change may be in flight.
const SETTLE_MS: i64 = 30_000;
/// How much of a segment one job checks.
const CHECK_BYTES_MAX: u32 = 4 << 20;

#[derive(Default)]
pub struct Tiered {
    consumer: Consumer,
    members: Map<PartitionKey, TieredPartition>,
    /// By `Kind`: the tasks that are not running, by when they are due.
    queues: [BTreeSet<(Mono, PartitionKey)>; 2],
    /// The requests and jobs of running tasks, each with its index in its step.
    operations: Map<Token, (PartitionKey, Kind, usize)>,
    /// Writes that are committed and not read yet: their offset, and until when the task waits.
    unread: Vec<(PartitionKey, Kind, Offset, Mono)>,
    /// The earliest timer that is set.
    wake_at: Option<Mono>,
    has_metadata: bool,
    needs_topic: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Copy,
    Expiry,
}

/// A task's scheduling state.
#[derive(Default)]
struct Run {
    /// `None` while it is running.
    due: Option<Mono>,
    /// Consecutive failures.
    failures_count: u32,
    /// The results of its store requests, of which `pending_count` are still in flight.
    results: Vec<StoreResult>,
    pending_count: usize,
    /// Its request in flight to another node queries the undelete window, and is no Produce.
    is_query: bool,
}

impl Kind {
    const ALL: [Self; 2] = [Self::Copy, Self::Expiry];

    fn running_count_max(self, node: &Node) -> usize {
        let count: i32 = match self {
            Self::Copy => node.layers.settings.read("remote.log.manager.copier.thread.pool.size"),
            Self::Expiry => node.layers.settings.read("remote.log.manager.expiration.thread.pool.size"),
        };
        count as usize
    }
}

impl Tiered {
    /// Whether `__remote_log_metadata` is to be created.
    pub fn take_needs_topic(&mut self) -> bool {
        std::mem::take(&mut self.needs_topic)
    }

    /// One step: starts the first task of each kind that is due.
    pub fn on_timer(&mut self, turn: &mut Turn<'_>) {
        if turn.partitions.table.are_closing() {
            return;
        }
        self.wake_at.take_if(|at| *at <= turn.now.mono);
        for kind in Kind::ALL {
            if let Some((_, key)) = self.next_of(turn.node, kind).filter(|(due, _)| *due <= turn.now.mono) {
                self.queues[kind as usize].pop_first();
                self.run(key, kind).due = None;
                self.start(turn, key, kind);
            }
        }
        self.advance(turn);
    }

    pub fn on_watch_fired(&mut self, turn: &mut Turn<'_>, token: Token) {
        self.consumer.on_watch_fired(token);
        self.advance(turn);
    }

    /// A partition of this broker has responded.
    pub fn on_response(&mut self, turn: &mut Turn<'_>, token: Token, response: ShardResponse) {
        match (self.operations.remove(&token), response) {
            (Some((key, kind, _)), ShardResponse::Produce { error, base_offset, .. }) => {
                self.on_produced(turn, key, kind, topic::check(error.code()).map(|()| base_offset));
            }
            (Some((key, kind, _)), ShardResponse::DeleteRecords { error, .. }) => {
                self.resume(turn, key, kind, Some(Outcome::LogStartRaised(error)));
            }
            (_, response) => self.consumer.on_response(turn, token, response),
        }
        self.advance(turn);
    }

    pub fn on_peer_response(&mut self, turn: &mut Turn<'_>, token: Token, result: Result<Bytes, PeerError>) {
        match self.operations.remove(&token) {
            Some((key, kind, _)) => match std::mem::take(&mut self.run(key, kind).is_query) {
                true => self.on_window_response(turn, key, &result),
                false => self.on_produced(turn, key, kind, topic::produced(&result)),
            },
            None => self.consumer.on_peer_response(turn, token, result),
        }
        self.advance(turn);
    }

    pub fn on_job(&mut self, turn: &mut Turn<'_>, token: Token, result: TieredJobResult) {
        match result {
            TieredJobResult::Checked(result) => self.on_task_job(turn, token, Outcome::Checked(result)),
            TieredJobResult::Prepared(result) => self.on_task_job(turn, token, Outcome::Prepared(result)),
            TieredJobResult::Decoded(chunks) => {
                for (_, record) in chunks.iter().flat_map(|chunk| &chunk.records) {
                    let key = PartitionKey { topic: record.topic_id, partition: record.partition };
                    // The name goes into object keys and into this broker's records.
                    if let Some(member) = self.members.get_mut(&key).filter(|member| member.topic.is_empty())
                        && metadata::topics::name_error(&record.topic).is_none()
                    {
                        member.topic = (*record.topic).into();
                    }
                }
                self.consumer.on_decoded(turn, token, chunks);
            }
        }
        self.advance(turn);
    }

    pub fn on_store(&mut self, turn: &mut Turn<'_>, token: Token, result: StoreResult) {
        let Some((key, kind, index)) = self.operations.remove(&token) else { return };
        let run = self.run(key, kind);
        run.results[index] = result;
        run.pending_count -= 1;
        if run.pending_count == 0 {
            let outcome = Outcome::Stored(std::mem::take(&mut run.results));
            self.resume(turn, key, kind, Some(outcome));
            self.advance(turn);
        }
    }

    /// Adds what the remote tier holds of the partitions that this broker leads.
    pub fn report(&self, node: &Node, partitions: &Partitions, rows: &mut [PartitionReport]) {
        for row in rows.iter_mut().filter(|row| row.is_led) {
            let Some(topic) = node.topic_named(&row.topic) else { continue };
            let key = PartitionKey { topic: topic.id, partition: PartitionIndex(row.partition) };
            let (Some(member), Some(index)) =
                (self.members.get(&key), partitions.table.remote_logs.get(&key))
            else {
                continue;
            };
            let Some(log) = partitions.table.reported_log(key) else { continue };
            let (segments, size_bytes) = index.finished_size();
            let copied = index.highest_copied(log.epochs());
            let uncopied = log.segments().filter(|(base, ..)| Some(*base) > copied);
            row.remote = Some(RemoteReport {
                is_loaded: index.is_loaded(),
                segments: segments as u64,
                size_bytes,
                copy_lag: member.copier.lag,
                delete_lag: member.expirer.lag,
                uncopied_bytes: uncopied.map(|(_, size_bytes, _)| u64::from(size_bytes)).sum(),
                local_retention_bytes: log.config().tiering.map_or(-1, |it| it.local_retention_bytes),
            });
        }
    }

    /// Panics if an invariant does not hold between two turns.
    pub fn check(&self, partitions: &Partitions) {
        assert_eq!(partitions.table.remote_logs.len(), self.members.len(), "an index has no member");
        assert_eq!(self.consumer.keys().count(), self.members.len(), "a member is not read exactly once");
        assert!(
            self.consumer
                .keys()
                .chain(&partitions.table.restorable)
                .all(|key| self.members.contains_key(key))
        );
        for (key, member) in &self.members {
            let is_restorable = matches!(member.state, PartitionState::Restorable { .. });
            assert_eq!(partitions.table.restorable.contains(key), is_restorable);
            assert!(member.abandoned.len() <= copy::ABANDONED_COUNT_MAX);
            for (kind, run) in Kind::ALL.into_iter().zip(&member.runs) {
                let requests = self.operations.values().map(|(key, kind, _)| (key, *kind));
                let writes = self.unread.iter().map(|(key, kind, ..)| (key, *kind));
                let in_flight_count = requests.chain(writes).filter(|task| *task == (key, kind)).count();
                if let Some(due) = run.due {
                    assert!(self.queues[kind as usize].contains(&(due, *key)), "a task is lost");
                    assert_eq!(in_flight_count, 0, "a queued task is running");
                } else {
                    assert_eq!(in_flight_count, run.pending_count.max(1), "a running task awaits nothing");
                    let is_query = run.is_query;
                    assert!(
                        is_query || partitions.table.remote_logs[key].is_loaded(),
                        "a task runs before the load"
                    );
                }
            }
        }
        let queued = self.members.values().flat_map(|member| &member.runs).filter(|run| run.due.is_some());
        assert_eq!(self.queues.iter().map(BTreeSet::len).sum::<usize>(), queued.count());
    }

    /// Resumes the tasks whose writes were read, and sets the timer for the next one that is due.
    fn advance(&mut self, turn: &mut Turn<'_>) {
        if turn.partitions.table.are_closing() {
            return;
        }
        let now = turn.now.mono;
        for (key, kind, offset, deadline) in std::mem::take(&mut self.unread) {
            if self.consumer.has_applied(turn.node, key, offset) {
                self.resume(turn, key, kind, Some(Outcome::Written(Ok(()))));
            } else if deadline <= now {
                self.resume(turn, key, kind, Some(Outcome::Written(Err(ErrorCode::RequestTimedOut))));
            } else {
                self.unread.push((key, kind, offset, deadline));
            }
        }
        let wake_at = |(due, _)| if due <= now { NEXT_STEP } else { due };
        let tasks = Kind::ALL.map(|kind| self.next_of(turn.node, kind).map(wake_at));
        let writes = self.unread.iter().map(|(.., deadline)| *deadline).min();
        let next = tasks.into_iter().chain([writes, self.consumer.advance(turn)]).flatten().min();
        if let Some(next) = next.filter(|next| self.wake_at.is_none_or(|at| *next < at)) {
            if let Some(later) = self.wake_at.replace(next) {
                turn.node.timers.remove(later, &Timer::Tiered);
            }
            match next {
                NEXT_STEP => turn.node.steps.push_back(Timer::Tiered),
                _ => turn.node.timers.insert(next, Timer::Tiered),
            }
        }
    }

    /// The first task of a queue, unless its thread pool size is reached.
    fn next_of(&self, node: &Node, kind: Kind) -> Option<(Mono, PartitionKey)> {
        let queue = &self.queues[kind as usize];
        queue.first().copied().filter(|_| self.members.len() - queue.len() < kind.running_count_max(node))
    }

    fn start(&mut self, turn: &mut Turn<'_>, key: PartitionKey, kind: Kind) {
        turn.maybe_refresh(key);
        if kind == Kind::Expiry && self.is_over(turn, key) {
            if let Some(due) =
                self.members.remove(&key).and_then(|member| member.runs[Kind::Copy as usize].due)
            {
                self.queues[Kind::Copy as usize].remove(&(due, key));
            }
            turn.partitions.table.restorable.remove(&key);
            return self.consumer.remove(turn, key);
        }
        let now = turn.now.mono;
        let member = self.members.get_mut(&key).expect("its task was queued");
        if let (Kind::Expiry, PartitionState::Restorable { query_from, .. }) = (kind, member.state) {
            if now < query_from {
                return self.schedule(key, kind, query_from);
            }
            self.run(key, kind).is_query = true;
            let token = send(turn, Peer::Controller, &undelete::window_request(key.topic));
            self.operations.insert(token, (key, kind, 0));
            return;
        }
        if let Some(index) = turn.partitions.table.remote_logs.get_mut(&key).filter(|index| index.is_loaded())
        {
            if now >= member.loaded_at.get_or_insert(now).after_ms(SETTLE_MS) {
                index.on_load_settled();
            }
            return self.resume(turn, key, kind, None);
        }
        let is_enabled = turn.node.topic_config(key.topic).is_some_and(|config| config.remote_storage_enable);
        self.needs_topic |= is_enabled && turn.node.topic_named(METADATA_TOPIC).is_none();
        let interval_ms = turn.node.identity.config.fixed.remote_log_manager_task_interval_ms;
        self.schedule(key, kind, turn.now.mono.after_ms(interval_ms.min(LOADING_INTERVAL_MS)));
    }

    fn on_task_job(&mut self, turn: &mut Turn<'_>, token: Token, outcome: Outcome) {
        if let Some((key, kind, _)) = self.operations.remove(&token) {
            self.resume(turn, key, kind, Some(outcome));
        }
    }

    fn on_produced(
        &mut self,
        turn: &mut Turn<'_>,
        key: PartitionKey,
        kind: Kind,
        result: Result<Offset, ErrorCode>,
    ) {
        let wait_ms =
            turn.node.identity.config.remote_log.as_ref().map_or(0, |config| config.topic.consume_wait_ms);
        match result {
            Ok(offset) => self.unread.push((key, kind, offset, turn.now.mono.after_ms(wait_ms))),
            Err(error) => self.resume(turn, key, kind, Some(Outcome::Written(Err(error)))),
        }
    }

    /// Starts a task, or gives it an outcome, and performs its next step.
    fn resume(&mut self, turn: &mut Turn<'_>, key: PartitionKey, kind: Kind, outcome: Option<Outcome>) {
        turn.maybe_refresh(key);
        let member = self.members.get_mut(&key).expect("a member stays while its tasks run");
        let deleted_from =
            if let PartitionState::Deleted { from } = member.state { Some(from) } else { None };
        let cx = &mut Context { turn, key, topic: &member.topic, abandoned: &mut member.abandoned };
        let step = match (kind, outcome) {
            (Kind::Copy, None) => member.copier.start(cx),
            (Kind::Copy, Some(outcome)) => member.copier.on_outcome(cx, outcome),
            (Kind::Expiry, None) => member.expirer.start(cx, deleted_from),
            (Kind::Expiry, Some(outcome)) => member.expirer.on_outcome(cx, outcome),
        };
        let run = &mut member.runs[kind as usize];
        match &step {
            Step::Failed(reason) => {
                run.failures_count = run.failures_count.saturating_add(1);
                let message = match kind {
                    Kind::Copy => "failed to copy a segment to remote storage; retrying",
                    Kind::Expiry => "failed to delete remote segments; retrying",
                };
                if run.failures_count.is_power_of_two() {
                    cx.log(
                        Level::Warn,
                        message,
                        &[("error", reason.clone()), ("attempts", run.failures_count.to_string())],
                    );
                }
            }
            // A copy that waits for the disk's budget has not succeeded yet.
            Step::NotBefore(_) if matches!(kind, Kind::Copy) => {}
            Step::Again | Step::Idle | Step::NotBefore(_) => run.failures_count = 0,
            _ => {}
        }
        self.perform(turn, key, kind, step);
    }

    fn perform(&mut self, turn: &mut Turn<'_>, key: PartitionKey, kind: Kind, step: Step) {
        let now = turn.now.mono;
        let token = match step {
            Step::Check(check) => {
                let token = turn.node.token(Issuer::Tiered);
                turn.effects.dir_job(JobQueue::Long, turn.partitions.table.dir_of_log(key), move |disk| {
                    let checked = io_result(check.run(disk, CHECK_BYTES_MAX));
                    JobResult::Tiered(token, Box::new(TieredJobResult::Checked(checked)))
                });
                token
            }
            Step::Prepare(closed, segment) => {
                let token = turn.node.token(Issuer::Tiered);
                turn.effects.dir_job(JobQueue::Long, turn.partitions.table.dir_of_log(key), move |disk| {
                    let prepared = io_result(storage::jobs::copy::prepare(disk, closed, segment));
                    JobResult::Tiered(token, Box::new(TieredJobResult::Prepared(prepared)))
                });
                token
            }
            Step::Write(changes) => match topic::produce(turn, &self.members[&key].topic, key, changes) {
                Ok(token) => token,
                Err(error) => return self.on_produced(turn, key, kind, Err(error)),
            },
            Step::RaiseLogStart(before) => {
                let request =
                    PartitionRequest::DeleteRecords { before, deadline: now.after_ms(FOLLOWERS_WAIT_MS) };
                topic::send_to_owner(turn.node, key, request)
            }
            Step::Store(requests) => {
                let run = self.run(key, kind);
                run.results = vec![Err(StoreError::Abandoned); requests.len()];
                run.pending_count = requests.len();
                for (index, request) in requests.into_iter().enumerate() {
                    let token = turn.node.token(Issuer::Tiered);
                    self.operations.insert(token, (key, kind, index));
                    turn.effects.push(Effect::Store { token, request: Box::new(request) });
                }
                return;
            }
            Step::Again => return self.schedule(key, kind, now),
            Step::NotBefore(due) => return self.schedule(key, kind, due),
            Step::Idle => {
                let interval_ms = turn.node.identity.config.fixed.remote_log_manager_task_interval_ms;
                return self.schedule(key, kind, now.after_ms(interval_ms));
            }
            Step::Failed(_) => {
                let backoff_ms = backoff_ms(turn.node, self.run(key, kind).failures_count);
                return self.schedule(key, kind, now.after_ms(backoff_ms));
            }
        };
        self.operations.insert(token, (key, kind, 0));
    }

    fn schedule(&mut self, key: PartitionKey, kind: Kind, due: Mono) {
        if let Some(before) = self.run(key, kind).due.replace(due) {
            self.queues[kind as usize].remove(&(before, key));
        }
        self.queues[kind as usize].insert((due, key));
    }

    fn run(&mut self, key: PartitionKey, kind: Kind) -> &mut Run {
        &mut self.members.get_mut(&key).expect("a member stays while its tasks are queued or run").runs
            [kind as usize]
    }
}

fn send<'m>(turn: &mut Turn<'_>, peer: Peer, request: &impl Request<'m>) -> Token {
    let token = peers::send(turn.node, Issuer::Tiered, peer, request, None, turn.effects);
    token.expect("numbers and short constant strings can always be encoded")
}

fn backoff_ms(node: &mut Node, failures_count: u32) -> i64 {
    let fixed = &node.identity.config.fixed;
    let doubled = fixed
        .remote_log_manager_task_retry_backoff_ms
        .saturating_mul(1 << failures_count.saturating_sub(1).min(32));
    let backoff_ms = doubled.min(fixed.remote_log_manager_task_retry_backoff_max_ms);
    let jitter_ms = (backoff_ms as f64 * fixed.remote_log_manager_task_retry_jitter) as i64;
    (backoff_ms - jitter_ms).saturating_add(node.rng.below(2 * jitter_ms as u64 + 1) as i64)
}
