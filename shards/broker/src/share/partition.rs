//! One share-partition on its leader: loads its state, acquires from the log, and writes transitions to the
//! share coordinator.
//!
//! Invariants:
//! - it lives in one leader epoch;
//! - its start offset is stored before its first record is delivered;
//! - one read or write is in flight at a time, and what is queued meanwhile goes together in the next write;
//! - an acknowledgement succeeds only after its state write has succeeded.

use std::collections::VecDeque;
use std::sync::Arc;

use coordinator::share_state::{self, Operation, PartitionState, SharePartitionKey};
use metadata::config::keys::NO_OP_PERSISTERS;
use protocol::{ErrorCode, Mono, Offset, Timestamp};

use super::dead_letters::{DeadLetters, Outage};
use super::settings::{OffsetReset, Settings};
use super::source::{self, Located, Origin, Source};
use super::stored::StoredState;
use super::watches::Watchers;
use super::window::Window;
use super::{Purpose, respond};
use crate::coordinators::persister;
use crate::messages::ids::Requester;
use crate::messages::log::Level;
use crate::messages::partition::{OffsetQuery, PartitionRequest, ReadEnd, ShardResponse};
use crate::messages::share::{Acknowledgement, Demand, FetchId, Records, ShareResponse};
use crate::messages::share_session::Holder;
use crate::messages::timer::Timer;
use crate::partitions::partition::search::special;
use crate::turn::Turn;

/// The pause after a load or a write has failed.
const RETRY_BACKOFF_MS: i64 = 200;
/// A share-partition without requests for this long is unloaded.
const IDLE_MS: i64 = 600_000;
/// Spreads those timers over the slots of the timer wheel, since removing a timer searches its slot.
const IDLE_JITTER_MS: u64 = 256;
/// After this long without requests, the next fetch loads the state again. The group may have become empty
/// meanwhile although a session stayed open, and its offsets may have been altered or deleted. It is well
/// below a member's session timeout.
const STALE_MS: i64 = 10_000;

pub struct SharePartition {
    pub origin: Origin,
    pub group: Arc<str>,
    pub settings: Arc<Settings>,
    /// The group's configs have changed. A step applies them, or an earlier request.
    pub next_settings: Option<Arc<Settings>>,
    pub window: Window,
    pub source: Source,
    pub dead_letters: Option<Box<DeadLetters>>,
    pub dead_letter_outage: Option<Outage>,
    /// Pending fetches, oldest first.
    pub fetches: VecDeque<FetchId>,
    pub watchers: Watchers,
    /// The group's last session on this broker has closed. Its offsets may be altered now, so the state is
    /// unloaded once stored.
    pub is_abandoned: bool,
    /// It is listed for a write at the end of the pass.
    pub is_listed: bool,
    /// It is listed to be served in a step.
    pub is_unserved: bool,
    /// When a request last arrived, was served or completed.
    pub used_at: Mono,
    stage: Stage,
    stored: StoredState,
    /// The acknowledgements that wait for the next write, and for the write in flight.
    queued: Vec<Requester>,
    writing: Option<Vec<Requester>>,
    /// No load or write starts earlier.
    retry_at: Mono,
    /// When the load, or the last read of the log, began.
    busy_since: Mono,
    timer_at: Mono,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    Unloaded,
    ReadingState,
    /// Looks up the initial start offset according to `share.auto.offset.reset`.
    FindingStart,
    WritingStart,
    Active,
    /// Active, with a read of the stored state in flight.
    Verifying,
}

/// The result of a fetch on one share-partition.
pub enum Attempt {
    /// No records are available, for this fetch or for those queued after it.
    Nothing,
    /// Less than this fetch's `MinBytes`, or its session waits for a verification.
    TooFew,
    /// Records are available. Returned only to a probe, which acquires none.
    Ready,
    Records(Records),
}

impl SharePartition {
    pub fn new(now: Mono, origin: Origin, group: Arc<str>, settings: Arc<Settings>) -> Box<Self> {
        Box::new(Self {
            origin,
            group,
            window: Window::load(Offset::NONE, &[], &settings.limits),
            settings,
            next_settings: None,
            source: Source::default(),
            dead_letters: None,
            dead_letter_outage: None,
            fetches: VecDeque::new(),
            watchers: Watchers::default(),
            is_abandoned: false,
            is_listed: false,
            is_unserved: false,
            stage: Stage::Unloaded,
            stored: StoredState::new(),
            queued: Vec::new(),
            writing: None,
            retry_at: Mono(0),
            busy_since: now,
            used_at: now,
            timer_at: Mono::NEVER,
        })
    }

    pub fn refresh_settings(&mut self, turn: &mut Turn<'_>) {
        if let Some(settings) = self.next_settings.take() {
            self.source.reset(turn, self.origin);
            self.settings = settings;
        }
    }

    /// Acquires records, or starts what has to come first.
    pub fn fetch(
        &mut self,
        turn: &mut Turn<'_>,
        demand: &Demand,
        generation: u64,
        is_probe: bool,
    ) -> Result<Attempt, ErrorCode> {
        let now = turn.now.mono;
        let limits = self.settings.limits;
        self.used_at = now;
        if self.busy_since().is_none() {
            self.busy_since = now;
        }
        let is_admitted = self.stored.admit(now, generation);
        if !self.is_active() {
            self.maybe_load(turn);
            return Ok(Attempt::Nothing);
        }
        if !is_admitted {
            return Ok(Attempt::TooFew);
        }
        let log_start = turn.partitions.table.leader(turn.node, self.origin.key)?.0.log.log_start();
        self.window.truncate(log_start, &limits);
        // The loop terminates: an iteration that acquires nothing either archives offsets or is the last.
        let mut previous = None;
        while let Some(offset) = self.window.next_offset(&limits) {
            if previous.replace(offset) == Some(offset) {
                return Ok(Attempt::TooFew);
            }
            if !self.source.is_reading() {
                self.busy_since = now;
            }
            let committed = self.settings.reads_committed;
            let (source, acquired) =
                match self.source.locate(turn, self.origin, offset, demand.bytes_min, committed)? {
                    Located::Nothing => break,
                    Located::Repairing => {
                        self.wake_at(turn, self.source.deadline());
                        break;
                    }
                    Located::Lost(end) => {
                        // A share consumer cannot seek.
                        let end = end.min(turn.partitions.table.leader(turn.node, self.origin.key)?.0.hw());
                        turn.node.metrics.share.corrupt_skipped += self.window.skip(offset, end);
                        let fields = [("from", offset.to_string()), ("end", end.to_string())];
                        self.log(
                            turn,
                            Level::Error,
                            "skipping corrupt records that have no intact copy",
                            &fields,
                        );
                        continue;
                    }
                    Located::TooFew => return Ok(Attempt::TooFew),
                    Located::Recent(_) | Located::Scanned if is_probe => return Ok(Attempt::Ready),
                    Located::Recent(range) => {
                        let (partition, _) = turn.partitions.table.leader(turn.node, self.origin.key)?;
                        let batches = source::recent_batches(&partition.log, &range);
                        let acquired = self.window.acquire(now, offset, batches, demand, &limits);
                        let Some(acquired) = acquired else { continue };
                        (self.origin.source_of(turn, range, acquired.position, acquired.len), Some(acquired))
                    }
                    Located::Scanned => {
                        let Some((source, batches)) = self.source.scanned(offset) else { break };
                        let batches = batches.iter().copied();
                        (source, self.window.acquire(now, offset, batches, demand, &limits))
                    }
                };
            if let Some(acquired) = acquired {
                self.is_abandoned = false;
                self.wake_at(turn, now.after_ms(limits.lock_duration_ms.into()));
                let position = acquired.position;
                let len = acquired.len;
                let deliveries = acquired.deliveries;
                return Ok(Attempt::Records(Records { source, position, len, deliveries }));
            }
        }
        Ok(Attempt::Nothing)
    }

    /// Returns the next offset to deliver if the share-partition is idle: that offset is not readable yet,
    /// and a watch on the partition fires when it is.
    pub fn watch_log_end(&mut self, turn: &mut Turn<'_>) -> Option<Offset> {
        if !self.is_active() {
            return None;
        }
        let limits = self.settings.limits;
        let committed = self.settings.reads_committed;
        let (partition, epoch) = turn.partitions.table.leader(turn.node, self.origin.key).ok()?;
        self.window.truncate(partition.log.log_start(), &limits);
        let end = partition.end_for(if committed { ReadEnd::LastStable } else { ReadEnd::HighWatermark });
        let offset =
            self.window.next_offset(&limits).filter(|it| *it >= end && epoch == self.origin.epoch)?;
        let located = self.source.locate(turn, self.origin, offset, 1, committed).ok()?;
        (matches!(located, Located::Nothing) && self.source.is_watching).then_some(offset)
    }

    pub fn next_verification(&self, now: Mono) -> Mono {
        self.stored.next_verification(now)
    }

    pub fn timer_at(&self) -> Mono {
        self.timer_at
    }

    pub fn acknowledge(
        &mut self,
        turn: &mut Turn<'_>,
        requester: Requester,
        holder: Holder,
        acknowledgements: &[Acknowledgement],
    ) {
        let now = turn.now.mono;
        let limits = self.settings.limits;
        self.used_at = now;
        let result = match self.stage {
            Stage::Active | Stage::Verifying => {
                self.window.acknowledge(now, holder, acknowledgements, &limits)
            }
            _ => Err((ErrorCode::InvalidRecordState, None)),
        };
        if result.is_ok() {
            for it in acknowledgements {
                let count = &mut turn.node.metrics.share.acknowledged[it.kind as usize];
                *count += (it.end.0 - it.first.max(self.window.start()).0).max(0) as u64;
            }
            // A renewed lock ends earlier than before if the lock duration was lowered.
            self.wake_at(turn, now.after_ms(limits.lock_duration_ms.into()));
        }
        match result {
            Ok(true) => self.queued.push(requester),
            result => respond(turn, requester, ShareResponse::Acknowledged(result.map(|_| ()))),
        }
    }

    /// Whether a write or a verification is due.
    pub fn may_send(&self, now: Mono) -> bool {
        (self.window.has_unwritten() || self.stored.must_verify(now, false))
            && self.stage == Stage::Active
            && self.writing.is_none()
            && self.retry_at <= now
    }

    pub fn send_due(&mut self, turn: &mut Turn<'_>) {
        if self.stored.must_verify(turn.now.mono, self.window.has_unwritten()) {
            self.stage = Stage::Verifying;
            self.read(turn);
        } else {
            self.write(turn);
        }
    }

    /// Whether a response of the share coordinator shows that the window belongs to an earlier state.
    pub fn is_replaced(&self, response: &share_state::Response) -> bool {
        match response.error {
            ErrorCode::None => self.stage == Stage::Verifying && !self.stored.matches(&response.state),
            error => error == ErrorCode::FencedStateEpoch && self.is_active(),
        }
    }

    fn write(&mut self, turn: &mut Turn<'_>) {
        let update = self.window.begin_write();
        self.writing = Some(std::mem::take(&mut self.queued));
        let state = PartitionState {
            state_epoch: self.stored.epoch,
            leader_epoch: self.origin.epoch.0,
            start_offset: update.start.0,
            delivery_complete_count: update.complete_count,
            batches: update.batches,
        };
        self.stored.begin_write(&state);
        self.send(turn, Operation::Write(state));
    }

    /// The share coordinator has responded. After an error the share-partition has to be unloaded.
    pub fn on_state(
        &mut self,
        turn: &mut Turn<'_>,
        response: share_state::Response,
    ) -> Result<(), ErrorCode> {
        if self.stage == Stage::Verifying && response.error != ErrorCode::None {
            // The write that has waited for this read fails with it.
            self.stored.on_read_failed();
            self.window.begin_write();
            self.writing = Some(std::mem::take(&mut self.queued));
        }
        let waiting = self.writing.take().unwrap_or_default();
        if response.error != ErrorCode::None {
            return self.on_state_error(turn, response.error, waiting);
        }
        match self.stage {
            Stage::ReadingState => {
                let state = response.state;
                self.stored.on_read(turn.now.mono, &state);
                if NO_OP_PERSISTERS
                    .contains(&&*turn.node.identity.config.fixed.group_share_persister_class_name)
                {
                    self.stored.set_memory_only();
                }
                if state.start_offset < 0 {
                    return self.find_start(turn, self.settings.reset);
                }
                self.window = Window::load(Offset(state.start_offset), &state.batches, &self.settings.limits);
                self.activate(turn);
            }
            Stage::WritingStart => {
                self.stored.on_written();
                self.activate(turn);
            }
            Stage::Active => {
                self.stored.on_written();
                self.window.commit();
            }
            Stage::Verifying => {
                self.stored.on_read(turn.now.mono, &response.state);
                self.stage = Stage::Active;
            }
            Stage::Unloaded | Stage::FindingStart => {}
        }
        for requester in waiting {
            respond(turn, requester, ShareResponse::Acknowledged(Ok(())));
        }
        Ok(())
    }

    /// The partition has found the offset at which a new group starts.
    pub fn on_start(
        &mut self,
        turn: &mut Turn<'_>,
        error: ErrorCode,
        offset: Offset,
    ) -> Result<(), ErrorCode> {
        match error {
            // No record is as recent as `by_duration` asks for.
            ErrorCode::None if offset < Offset::ZERO => return self.find_start(turn, OffsetReset::Latest),
            ErrorCode::None => {
                self.window = Window::load(offset, &[], &self.settings.limits);
                self.stage = Stage::WritingStart;
                self.write(turn);
            }
            // A new leader's high watermark is still catching up, or the remote tier cannot be searched yet.
            ErrorCode::OffsetNotAvailable | ErrorCode::ReplicaNotAvailable | ErrorCode::RequestTimedOut => {
                self.back_off(turn)
            }
            error => return Err(error),
        }
        Ok(())
    }

    /// Its timer has fired.
    pub fn on_due(&mut self, turn: &mut Turn<'_>) {
        let now = turn.now.mono;
        if self.timer_at <= now {
            self.timer_at = Mono::NEVER;
        }
        turn.node.metrics.share.locks_expired += self.window.expire(now, &self.settings.limits);
        if self.source.deadline() <= now {
            self.source.drop_scan();
        }
        self.window.shrink();
        let letters_at = self.dead_letters.as_ref().map_or(Mono::NEVER, |letters| letters.retry_at);
        let deadlines = [self.window.deadline(), self.source.deadline(), self.retry_at, letters_at];
        let next = deadlines.into_iter().filter(|at| *at > now).fold(idle_check_at(turn), Mono::min);
        self.wake_at(turn, next);
    }

    /// Makes its timer fire no later than `at`.
    pub fn wake_at(&mut self, turn: &mut Turn<'_>, at: Mono) {
        if at < self.timer_at {
            self.cancel_timer(turn);
            self.timer_at = at;
            turn.node.timers.insert(at, Timer::SharePartition(self.origin.token));
        }
    }

    /// The start time of the state load or log read in flight, if any.
    pub fn busy_since(&self) -> Option<Mono> {
        let is_loading =
            if self.is_active() { self.stored.is_awaited() } else { self.stage != Stage::Unloaded };
        (is_loading || self.source.is_reading()).then_some(self.busy_since)
    }

    /// Whether it is unused, and unloading it loses nothing.
    pub fn may_unload(&self, now: Mono) -> bool {
        (self.is_abandoned || self.has_expired(now, IDLE_MS)) && self.is_at_rest()
    }

    /// Whether the next fetch has to load the state again.
    pub fn is_stale(&self, now: Mono) -> bool {
        self.has_expired(now, STALE_MS) && self.is_at_rest()
    }

    /// Fails the acknowledgements that wait, and leaves no timer or watch behind.
    pub fn close(&mut self, turn: &mut Turn<'_>, error: ErrorCode) {
        for requester in self.writing.take().into_iter().flatten().chain(self.queued.drain(..)) {
            respond(turn, requester, ShareResponse::Acknowledged(Err((error, None))));
        }
        self.cancel_timer(turn);
        self.source.reset(turn, self.origin);
    }

    /// Logs an event with the group and the partition.
    #[track_caller]
    pub fn log(
        &self,
        turn: &mut Turn<'_>,
        level: Level,
        message: &'static str,
        more: &[(&'static str, String)],
    ) {
        let key = self.origin.key;
        let topic =
            turn.node.topic(key.topic).map_or_else(|| key.topic.to_string(), |it| it.name.to_string());
        turn.node.log_limiter.log(turn.now.mono, turn.effects, level, message, || {
            // The client chooses the group id, which may have 32,767 bytes.
            let mut fields = vec![
                ("group", self.group.chars().take(512).collect()),
                ("partition", storage::names::DirName::current(&topic, key.partition)),
                ("epoch", self.origin.epoch.to_string()),
            ];
            fields.extend_from_slice(more);
            fields
        });
    }

    /// Whether it has been unused for `idle_ms`. A state that cannot be loaded again never expires.
    fn has_expired(&self, now: Mono, idle_ms: i64) -> bool {
        !self.stored.is_memory_only && self.used_at.after_ms(idle_ms) <= now
    }

    /// No request is pending, and the stored state is complete.
    fn is_at_rest(&self) -> bool {
        self.fetches.is_empty()
            && self.writing.is_none()
            && matches!(self.stage, Stage::Unloaded | Stage::Active)
            && self.window.is_stored()
    }

    fn maybe_load(&mut self, turn: &mut Turn<'_>) {
        if self.stage == Stage::Unloaded && self.retry_at <= turn.now.mono {
            self.stage = Stage::ReadingState;
            self.busy_since = turn.now.mono;
            let at = idle_check_at(turn);
            self.wake_at(turn, at);
            self.read(turn);
        }
    }

    fn read(&mut self, turn: &mut Turn<'_>) {
        self.stored.begin_read();
        self.send(turn, Operation::Read { leader_epoch: self.origin.epoch.0 });
    }

    pub fn is_active(&self) -> bool {
        matches!(self.stage, Stage::Active | Stage::Verifying)
    }

    fn find_start(&mut self, turn: &mut Turn<'_>, reset: OffsetReset) -> Result<(), ErrorCode> {
        self.stage = Stage::FindingStart;
        let timestamp = Timestamp(match reset {
            OffsetReset::Latest => special::LATEST,
            OffsetReset::Earliest => special::EARLIEST,
            OffsetReset::ByDuration { ms } => turn.now.wall.0.saturating_sub(ms).max(0),
        });
        let request = PartitionRequest::ListOffset(OffsetQuery::of_consumer(timestamp, self.origin.epoch));
        match self.origin.ask(turn, Purpose::Start, request) {
            Some(ShardResponse::ListOffset { error, offset, .. }) => self.on_start(turn, error, offset),
            _ => Ok(()),
        }
    }

    fn activate(&mut self, turn: &mut Turn<'_>) {
        let message = match std::mem::replace(&mut self.stage, Stage::Active) {
            Stage::WritingStart => "set the start offset of a new share-partition",
            _ => "loaded share-partition",
        };
        turn.node.metrics.share_loads.record(turn.now.mono.since(self.busy_since).as_millis() as u64);
        let fields =
            [("start", self.window.start().to_string()), ("state.epoch", self.stored.epoch.to_string())];
        self.log(turn, Level::Info, message, &fields);
    }

    fn on_state_error(
        &mut self,
        turn: &mut Turn<'_>,
        error: ErrorCode,
        waiting: Vec<Requester>,
    ) -> Result<(), ErrorCode> {
        let (code, is_final) = crate::error::of_share_state(error);
        let is_write = self.stage == Stage::Active || !waiting.is_empty();
        for requester in waiting {
            respond(turn, requester, ShareResponse::Acknowledged(Err((code, None))));
        }
        let message =
            if is_write { "failed to write share-partition state" } else { "failed to load share-partition" };
        turn.node.metrics.share.failed_writes += u64::from(is_write);
        self.log(
            turn,
            if is_final { Level::Info } else { Level::Warn },
            message,
            &[("error", error.name().to_owned())],
        );
        if is_final {
            return Err(code);
        }
        self.window.roll_back();
        self.back_off(turn);
        Ok(())
    }

    /// Pending fetches keep waiting: the Java client treats a coordinator's error in a ShareFetch response as
    /// fatal.
    fn back_off(&mut self, turn: &mut Turn<'_>) {
        self.stage = if self.is_active() { Stage::Active } else { Stage::Unloaded };
        self.retry_at = turn.now.mono.after_ms(RETRY_BACKOFF_MS);
        self.wake_at(turn, self.retry_at);
    }

    fn send(&self, turn: &mut Turn<'_>, operation: Operation) {
        let group = Arc::clone(&self.group);
        let key = self.origin.key;
        let key = SharePartitionKey { group, topic: key.topic, partition: key.partition.0 };
        let requester = Purpose::State.requester(turn.node, self.origin.token);
        persister::send(turn.node, requester, share_state::Request { key, operation });
    }

    fn cancel_timer(&self, turn: &mut Turn<'_>) {
        if self.timer_at != Mono::NEVER {
            turn.node.timers.remove(self.timer_at, &Timer::SharePartition(self.origin.token));
        }
    }
}

fn idle_check_at(turn: &mut Turn<'_>) -> Mono {
    turn.now.mono.after_ms(IDLE_MS + turn.node.rng.below(IDLE_JITTER_MS) as i64)
}
