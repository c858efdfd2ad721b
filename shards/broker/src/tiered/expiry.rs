//! Deleting remote segments, a batch at a time: DELETE_SEGMENT_STARTED, the objects, DELETE_SEGMENT_FINISHED.
//!
//! The leader deletes the segments that exceed retention, and all segments once `remote.storage.enable` is
//! false. A deleted topic's segments are deleted by the broker that `members` has chosen. Any broker deletes
//! the copies that it has abandoned itself.
//!
//! Invariants:
//! - It runs only on a loaded index.
//! - A finished segment of the log is deleted only after a log start offset beyond it is durable.
//! - A broker deletes all segments only while its cluster metadata is current. One that is cut off from the
//!   controller might have missed that the topic was undeleted, or tiered again.

use metadata::config::failover::{HEARTBEAT_GAP_MS_MAX, SHORT_SESSION_MS};
use protocol::{ErrorCode, Mono, Offset, Timestamp};
use storage::Log;
use storage::remote::records::Change;
use storage::remote::retention::{LOOKAHEAD_COUNT, Lineage, SizeWalk, Walked};
use storage::remote::{RemoteLog, RemoteSegment, SegmentState};
use storage::store::{StoreError, StoreRequest, StoreResult, StoredSegment};

use super::task::{Context, Outcome, Step};
use crate::messages::log::Level;
use crate::report::Backlog;

/// Segments of one partition whose deletion is in flight.
const BATCH_COUNT_MAX: usize = 32;
/// How often a deletion checks whether the cluster metadata is current.
const METADATA_CHECK_MS: i64 = 250;

#[derive(Default)]
pub struct Expirer {
    state: State,
    /// A log start that this leader has made durable.
    durable_start: Offset,
    /// How many of the abandoned copies are in the batch. The copier only appends to them.
    abandoned_count: usize,
    /// The segments that are due for deletion, among the first [`LOOKAHEAD_COUNT`].
    pub lag: Backlog,
}

#[derive(Default)]
enum State {
    #[default]
    Idle,
    /// The task stays in this state between two steps.
    Sizing(SizeWalk),
    RaisingLogStart(Offset),
    Starting(Vec<StoredSegment>),
    Deleting(Vec<StoredSegment>),
    /// DELETE_SEGMENT_FINISHED is being written. Holds the store's error if some segments could not be
    /// deleted.
    Finishing(Option<StoreError>),
}

impl Expirer {
    /// `deleted_from` is set for a deleted topic: when this broker is to delete its segments.
    pub fn start(&mut self, cx: &mut Context<'_, '_>, deleted_from: Option<Mono>) -> Step {
        let walk = match std::mem::take(&mut self.state) {
            State::Sizing(walk) => Some(walk),
            _ => None,
        };
        self.lag = Backlog::default();
        let now = cx.turn.now.mono;
        let current_at = cx.turn.node.metadata_current_at;
        if let Some(from) = deleted_from {
            return if current_at >= Some(from) {
                self.delete_all(cx)
            } else {
                self.await_metadata(cx, from)
            };
        }
        let is_disabled = cx.turn.node.topic_config(cx.key.topic).is_some_and(|it| !it.remote_storage_enable);
        let Ok((partition, _)) = cx.turn.partitions.table.leader(cx.turn.node, cx.key) else {
            self.durable_start = Offset::ZERO;
            return self.delete(cx, Vec::new());
        };
        if !is_disabled {
            return self.apply_retention(cx, walk);
        }
        let start = partition.log.log_start().max(partition.log.local_start());
        if start > self.durable_start && !cx.index().is_empty() {
            return self.raise_log_start(start);
        }
        // The metadata counts as current for one broker session timeout, within which no other leader is
        // elected. A broker that heartbeats fast may have a short session.
        let fixed = &cx.turn.node.identity.config.fixed;
        let mut session_ms = i64::from(fixed.broker_session_timeout_ms);
        if i64::from(fixed.broker_heartbeat_interval_ms) <= HEARTBEAT_GAP_MS_MAX {
            session_ms = session_ms.min(SHORT_SESSION_MS);
        }
        let is_current = current_at.is_some_and(|at| now < at.after_ms(session_ms));
        if is_current { self.delete_all(cx) } else { self.await_metadata(cx, now) }
    }

    pub fn on_outcome(&mut self, cx: &mut Context<'_, '_>, outcome: Outcome) -> Step {
        match (std::mem::take(&mut self.state), outcome) {
            (State::RaisingLogStart(start), Outcome::LogStartRaised(error)) => match error {
                // These errors are harmless: a follower is slow, or the topic has left tiered storage and is
                // now compacted.
                ErrorCode::None | ErrorCode::RequestTimedOut | ErrorCode::PolicyViolation => {
                    self.durable_start = start;
                    Step::Again
                }
                ErrorCode::NotLeaderOrFollower | ErrorCode::UnknownTopicOrPartition => Step::Idle,
                error => Step::Failed(format!("cannot raise the log start offset: {}", error.name())),
            },
            (State::Starting(batch), Outcome::Written(Ok(()))) => self.delete_objects(cx, batch),
            (State::Deleting(batch), Outcome::Stored(results)) => self.on_deleted(cx, batch, results),
            (State::Finishing(error), Outcome::Written(Ok(()))) => {
                error.map_or(Step::Again, Step::store_failed)
            }
            (_, Outcome::Written(Err(error))) => Step::write_failed(error),
            _ => unreachable!("each state has one kind of step in flight"),
        }
    }

    fn apply_retention(&mut self, cx: &mut Context<'_, '_>, walk: Option<SizeWalk>) -> Step {
        let turn = &mut *cx.turn;
        let step_count = turn.node.identity.slices.step_count;
        let held = turn.node.identity.shared.retention_hold.apply(turn.now).wall;
        let Ok((partition, remote)) = turn.partitions.tiered(turn.now, turn.node, cx.key, turn.effects)
        else {
            return Step::Idle;
        };
        let log = &partition.log;
        let config = &partition.config;
        let lineage = lineage_of(log);
        let limit = |retention: i64| u64::try_from(retention).ok().filter(|_| config.is_deleted());
        let oldest =
            limit(config.retention_ms).map(|_| Timestamp(held.0.saturating_sub(config.retention_ms)));
        let walked = limit(config.retention_bytes).map(|bytes| {
            let local = log.segments().map(|(base, size_bytes, _)| (base, size_bytes));
            let walk = walk.filter(|walk| walk.retention_bytes == bytes);
            let walk = walk.unwrap_or_else(|| lineage.begin_size_walk(remote, local, bytes));
            lineage.walk(remote, walk, step_count)
        });
        let by_size = match walked {
            Some(Walked::Paused(walk)) => {
                self.state = State::Sizing(walk);
                return Step::Again;
            }
            Some(Walked::Done(by_size)) => by_size,
            None => lineage.log_start,
        };
        let by_time = oldest.map_or(lineage.log_start, |oldest| lineage.start_by_time(remote, oldest));
        let start = by_time.max(by_size);
        if start > lineage.log_start {
            let reason = if start == by_time { "retention.ms" } else { "retention.bytes" };
            let fields =
                [partition.epoch_field(), ("offset", start.to_string()), ("reason", reason.to_owned())];
            cx.log(Level::Info, "remote retention raises the log start offset", &fields);
            return self.raise_log_start(start);
        }
        if start > self.durable_start && lineage.expired(remote, oldest).next().is_some() {
            return self.raise_log_start(start);
        }
        let due: Vec<&RemoteSegment> =
            lineage.unfinished(remote).chain(lineage.expired(remote, oldest)).collect();
        self.lag = due.iter().map(|segment| segment.size_bytes).collect();
        let batch =
            due.iter().take(BATCH_COUNT_MAX).map(|it| it.stored(cx.topic, cx.key.topic, cx.key.partition));
        let batch = batch.collect();
        self.delete(cx, batch)
    }

    fn raise_log_start(&mut self, start: Offset) -> Step {
        self.state = State::RaisingLogStart(start);
        Step::RaiseLogStart(start)
    }

    /// Only abandoned copies are deleted meanwhile.
    fn await_metadata(&mut self, cx: &mut Context<'_, '_>, not_before: Mono) -> Step {
        if cx.abandoned.is_empty() && !cx.index().is_empty() {
            return Step::NotBefore(not_before.max(cx.turn.now.mono.after_ms(METADATA_CHECK_MS)));
        }
        self.delete(cx, Vec::new())
    }

    /// Newest first: if the topic is tiered again meanwhile, the copier continues after the remaining
    /// segments and leaves no gap.
    fn delete_all(&mut self, cx: &mut Context<'_, '_>) -> Step {
        let all = || cx.index().segments().rev();
        self.lag = all().take(LOOKAHEAD_COUNT).map(|segment| segment.size_bytes).collect();
        let batch = all().take(BATCH_COUNT_MAX).map(|it| it.stored(cx.topic, cx.key.topic, cx.key.partition));
        let batch = batch.collect();
        self.delete(cx, batch)
    }

    /// Starts to delete `batch` and the abandoned copies.
    fn delete(&mut self, cx: &mut Context<'_, '_>, mut batch: Vec<StoredSegment>) -> Step {
        // A leader may have found the objects complete, and finished the copy.
        let index = &cx.turn.partitions.table.remote_logs[&cx.key];
        cx.abandoned.retain(|segment| !index.get(segment.id).is_some_and(RemoteSegment::is_finished));
        self.abandoned_count = cx.abandoned.len().min(BATCH_COUNT_MAX);
        for segment in &cx.abandoned[..self.abandoned_count] {
            batch.retain(|other| other.id != segment.id);
            batch.push(segment.clone());
        }
        if batch.is_empty() {
            return Step::Idle;
        }
        let changes = changes(cx.index(), &batch, SegmentState::DeleteStarted);
        if changes.is_empty() {
            return self.delete_objects(cx, batch);
        }
        self.state = State::Starting(batch);
        Step::Write(changes)
    }

    fn delete_objects(&mut self, cx: &mut Context<'_, '_>, batch: Vec<StoredSegment>) -> Step {
        cx.counts().remote_deletes += batch.len() as u64;
        let requests = batch.iter().cloned().map(StoreRequest::Delete).collect();
        self.state = State::Deleting(batch);
        Step::Store(requests)
    }

    fn on_deleted(
        &mut self,
        cx: &mut Context<'_, '_>,
        batch: Vec<StoredSegment>,
        results: Vec<StoreResult>,
    ) -> Step {
        let error = results.iter().find_map(|result| result.as_ref().err().copied());
        let deleted: Vec<_> =
            batch.into_iter().zip(&results).filter(|(_, it)| it.is_ok()).map(|(it, _)| it).collect();
        cx.counts().failed_remote_deletes += (results.len() - deleted.len()) as u64;
        // A copy that was abandoned since may have written its objects after this deletion, and is deleted
        // once more.
        let later = cx.abandoned.split_off(self.abandoned_count);
        cx.abandoned.retain(|segment| !deleted.contains(segment));
        cx.abandoned.extend(later);
        if !deleted.is_empty() {
            let bytes: u64 = deleted.iter().map(|segment| u64::from(segment.size_bytes)).sum();
            let fields = [("count", deleted.len().to_string()), ("bytes", bytes.to_string())];
            cx.log(Level::Info, "deleted remote segments", &fields);
        }
        let changes = changes(cx.index(), &deleted, SegmentState::DeleteFinished);
        if changes.is_empty() {
            return error.map_or(Step::Again, Step::store_failed);
        }
        self.state = State::Finishing(error);
        Step::Write(changes)
    }
}

fn lineage_of(log: &Log) -> Lineage<'_> {
    Lineage {
        epochs: log.epochs(),
        log_start: log.log_start(),
        high_watermark: log.high_watermark(),
        end: log.end(),
    }
}

/// The records that take these segments to `state`. Kafka replaces a segment's custom metadata with each
/// record's.
fn changes(index: &RemoteLog, segments: &[StoredSegment], state: SegmentState) -> Vec<Change> {
    let pending =
        segments.iter().filter(|segment| index.get(segment.id).is_some_and(|known| known.state < state));
    pending
        .map(|it| Change::Update { id: it.id, state, custom_metadata: it.custom_metadata.to_vec() })
        .collect()
}
