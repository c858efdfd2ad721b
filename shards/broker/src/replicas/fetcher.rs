//! A replica fetcher for one leader on one shard. It has one request in flight at a time, unless the leader
//! lets it pipeline its fetches (`pipeline`).
//!
//! An ordinary fetch acknowledges the previous records, so it waits until they are written. A blocked
//! partition (an error, a truncation, a throttle, a slow disk) leaves the session meanwhile and delays no
//! other.
//!
//! The cost of a fetch depends on the changed partitions. Only a new session lists them all.

mod out_of_range;
mod pipeline;
mod unapplied;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use bytes::Bytes;
use protocol::client::fetch::{FetchRequest, FetchResponse, PartitionData};
use protocol::{BrokerId, ErrorCode, Map, Mono, Offset, PartitionIndex, Request, Set};
use storage::names::DirName;

use super::pace::Pace;
use super::session::Session;
use super::weight::Weight;
use super::{Backoff, error_of};
use crate::messages::ids::{Issuer, PartitionKey, Token};
use crate::messages::job::{JobQueue, JobResult};
use crate::messages::log::Level;
use crate::messages::peer::Peer;
use crate::messages::timer::Timer;
use crate::node::disk_budget::{Background, WAIT_MS_MAX};
use crate::partitions::partition::following::{Position, Readiness};
use crate::partitions::tasks::restore::TierBoundary;
use crate::peers;
use crate::turn::Turn;

use out_of_range::OffsetSpec;
use pipeline::Pipeline;
use unapplied::Unapplied;

/// How long the next fetch waits for pending appends before it omits their partitions. Also limits its
/// `MaxWaitMs` while any partition is omitted.
const APPEND_WAIT_MS_MAX: i64 = 50;
/// A throttled partition is checked at least this often, since the rate may change.
const THROTTLED_MS_MAX: i64 = 1_000;
/// Limits `MaxWaitMs` while a partition may return from the catch-up fetcher, or waits to leave.
pub(super) const HAND_OVER_WAIT_MS_MAX: i64 = 25;
/// Limits it while a partition waits to come from the sibling. A produce may then wait this long.
pub(super) const BRIEF_WAIT_MS_MAX: i64 = 2;
/// For this long a response shows that the leader accepts the bulk fetcher's connection.
const CONNECTED_MS: i64 = 1_000;
/// A partition's records with their write cost as much as this many entries of `Slices`.
const APPEND_ENTRIES_COUNT: usize = 4;

pub(super) enum Purpose {
    Tail,
    /// For heavy partitions. It is the *sibling* of the tail fetcher.
    Bulk,
    CatchUp(Pace),
}

/// Whether the sibling can take a partition.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Sibling {
    Open,
    /// Its fetch may wait on the leader for long, or it is not connected yet.
    Waiting,
    Absent,
}

pub(super) struct Fetcher {
    leader: BrokerId,
    purpose: Purpose,
    /// Removed partitions that begin or end catching up.
    leaving: Vec<PartitionKey>,
    /// Partitions that belong to the sibling: those that are still fetched here, and removed ones.
    misplaced: BTreeSet<PartitionKey>,
    moving: Vec<(PartitionKey, PartitionState)>,
    partitions: Map<PartitionKey, PartitionState>,
    session: Session,
    /// Partitions to check before the next fetch: those with `is_dirty`, and removed ones.
    dirty: Vec<PartitionKey>,
    /// The step of [`SentRequest::Deferred`] is running.
    has_step: bool,
    /// Partitions that are not fetched until they are marked dirty.
    paused: BTreeSet<PartitionKey>,
    /// Partitions that are not fetched until the given time.
    backing_off: BTreeSet<(Mono, PartitionKey)>,
    /// The next fetch waits for the writes of these partitions, until `append_deadline`.
    writing: Set<PartitionKey>,
    append_deadline: Mono,
    /// For the next ListOffsets.
    out_of_range: BTreeMap<PartitionKey, (Position, OffsetSpec)>,
    /// For the next OffsetForLeaderEpoch. Until then `previous_epoch` is the epoch of the boundary itself.
    boundaries: BTreeMap<PartitionKey, (Position, TierBoundary)>,
    /// Never set together with `pipeline`.
    in_flight: Option<(Token, SentRequest)>,
    pub pipeline: Option<Pipeline>,
    /// Earlier responses to ordinary fetches do not count for the weight of a partition.
    weighs_from: Mono,
    /// Until then only `misplaced` partitions, and those that catch up, move to the sibling.
    moves_from: Mono,
    /// The last request may wait on the leader for more than `BRIEF_WAIT_MS_MAX`.
    may_wait: bool,
    /// The last fetch got no response.
    is_disconnected: bool,
    connected_until: Mono,
    backoff: Backoff,
}

#[derive(Default)]
struct PartitionState {
    is_dirty: bool,
    backoff: Backoff,
    /// The position of the last fetch. A new leader epoch ends the backoff.
    sent: Option<Position>,
    /// The last fetch returned records.
    was_served: bool,
    /// The leader's high watermark, if the last fetch began below it.
    behind_hw: Option<i64>,
    weight: Weight,
}

impl PartitionState {
    fn mark_dirty(&mut self, key: PartitionKey, dirty: &mut Vec<PartitionKey>) {
        if !std::mem::replace(&mut self.is_dirty, true) {
            dirty.push(key);
        }
    }

    /// Notes the size and the high watermark of a response for which the leader has read at `offset`.
    #[inline]
    fn on_entry(&mut self, turn: &Turn<'_>, offset: Offset, entry: &PartitionData<'_>, is_weighed: bool) {
        if is_weighed && let Some(size @ 1..) = entry.records.as_ref().map(|records| records.len()) {
            let size_max = turn.node.identity.config.fixed.replica_fetch_response_max_bytes;
            self.weight.on_records(turn.now.mono, size, size_max.max(0) as usize);
        }
        self.behind_hw = Some(entry.high_watermark).filter(|hw| offset.0 < *hw);
    }
}

enum SentRequest {
    /// None yet: the next fetch waits for a step that checks some of many dirty partitions.
    Deferred,
    Fetch,
    /// A full fetch of so many partitions that its response is applied in steps.
    WideFetch,
    /// That response has arrived.
    Unapplied(Box<Unapplied>),
    Offsets(Vec<(PartitionKey, (Position, OffsetSpec))>),
    Epochs(Vec<(PartitionKey, (Position, TierBoundary))>),
}

fn has_records(entry: &PartitionData<'_>) -> bool {
    entry.records.as_ref().is_some_and(|records| !records.is_empty())
}

fn send<'m>(turn: &mut Turn<'_>, peer: Peer, request: &impl Request<'m>) -> Token {
    let token = peers::send(turn.node, Issuer::Replicas, peer, request, None, turn.effects);
    token.expect("numbers and names of topics can always be written")
}

/// Whether a response without records changes only the high watermark of the position that was `sent`.
fn has_only_newer_hw(entry: &PartitionData<'_>, sent: &Position) -> bool {
    entry.high_watermark > sent.hw.0
        && entry.log_start_offset <= sent.log_start.0
        && entry.diverging_epoch.epoch < 0
        && entry.hole_end <= sent.offset.0
}

impl Fetcher {
    pub fn new(leader: BrokerId, purpose: Purpose) -> Self {
        Self {
            leader,
            purpose,
            leaving: Vec::new(),
            misplaced: BTreeSet::new(),
            moving: Vec::new(),
            partitions: Map::default(),
            session: Session::default(),
            dirty: Vec::new(),
            has_step: false,
            paused: BTreeSet::new(),
            backing_off: BTreeSet::new(),
            writing: Set::default(),
            append_deadline: Mono(0),
            out_of_range: BTreeMap::new(),
            boundaries: BTreeMap::new(),
            in_flight: None,
            pipeline: None,
            weighs_from: Mono(0),
            moves_from: Mono(0),
            may_wait: false,
            is_disconnected: false,
            connected_until: Mono(0),
            backoff: Backoff::default(),
        }
    }

    /// Adds a partition, or notes that its state has changed.
    pub fn mark_dirty(&mut self, key: PartitionKey) {
        if let (Purpose::CatchUp(pace), true) = (&mut self.purpose, self.partitions.is_empty()) {
            *pace = Pace::default();
        }
        let state = self.partitions.entry(key).or_insert_with(|| {
            // A broker that has just become a leader is alive.
            self.backoff = Backoff::default();
            PartitionState::default()
        });
        state.mark_dirty(key, &mut self.dirty);
    }

    pub fn remove(&mut self, key: PartitionKey) {
        self.partitions.remove(&key);
        self.dirty.push(key);
    }

    pub fn has(&self, key: PartitionKey) -> bool {
        self.partitions.contains_key(&key)
    }

    /// Returns whether any partition has moved to `other`.
    pub fn hand_over(&mut self, other: &mut Self) -> bool {
        let has_any = !self.leaving.is_empty();
        self.leaving.drain(..).for_each(|key| other.mark_dirty(key));
        has_any
    }

    /// Returns whether any partition has moved to `sibling`.
    pub fn pass_on(&mut self, sibling: &mut Self) -> bool {
        let has_any = !self.moving.is_empty();
        for (key, state) in self.moving.drain(..) {
            sibling.backoff = Backoff::default();
            sibling.partitions.insert(key, PartitionState { is_dirty: true, ..state });
            sibling.dirty.push(key);
        }
        has_any
    }

    /// Gives up all partitions to the sibling if the last fetch got no response. Then returns whether any
    /// fetch since the previous failure had one.
    pub fn evacuate_if_disconnected(&mut self) -> Option<bool> {
        if !std::mem::take(&mut self.is_disconnected) {
            return None;
        }
        self.dirty.extend(self.partitions.keys());
        self.moving.extend(self.partitions.drain());
        self.misplaced.clear();
        self.backoff = Backoff::default();
        Some(std::mem::take(&mut self.connected_until) > Mono(0))
    }

    /// Sends an empty fetch, unless the fetcher is known to be connected or is in use.
    pub fn maybe_connect(&mut self, turn: &mut Turn<'_>) {
        if self.is_over() && self.connected_until.max(self.backoff.until) <= turn.now.mono {
            let request = self.session.closing_request(turn.node);
            self.send(turn, &request, SentRequest::Fetch);
        }
    }

    pub fn as_sibling(&self, now: Mono) -> Sibling {
        let is_unused = matches!(self.purpose, Purpose::Bulk) && self.partitions.is_empty();
        match self.in_flight {
            _ if is_unused && self.connected_until <= now => Sibling::Waiting,
            _ if self.backoff.failures > 0 && !self.is_over() => Sibling::Absent,
            Some(_) if self.may_wait => Sibling::Waiting,
            _ if self.pipeline.is_some() => Sibling::Waiting,
            _ => Sibling::Open,
        }
    }

    pub fn has_misplaced(&self) -> bool {
        !self.misplaced.is_empty()
    }

    pub fn len(&self) -> usize {
        self.partitions.len()
    }

    pub fn is_over(&self) -> bool {
        self.partitions.is_empty() && self.in_flight.is_none() && self.pipeline.is_none()
    }

    pub fn awaits(&self, token: Token, has_failed: bool) -> bool {
        self.in_flight.as_ref().is_some_and(|(sent, _)| *sent == token)
            || self.pipeline.as_ref().is_some_and(|pipeline| pipeline.awaits(token, has_failed))
    }

    /// Sends the next request if possible. Returns when to call again, or `None` if an event will trigger
    /// that.
    #[inline]
    pub fn maybe_send(&mut self, turn: &mut Turn<'_>, wait_ms_max: i64, sibling: Sibling) -> Option<Mono> {
        if self.pipeline.is_some()
            && let ControlFlow::Break(at) = self.advance_pipeline(turn, wait_ms_max, sibling)
        {
            return at;
        }
        let is_idle = self.in_flight.is_some() || (self.partitions.is_empty() && self.dirty.is_empty());
        if is_idle { None } else { self.send_next(turn, wait_ms_max, sibling) }
    }

    fn send_next(&mut self, turn: &mut Turn<'_>, wait_ms_max: i64, sibling: Sibling) -> Option<Mono> {
        let now = turn.now.mono;
        self.may_wait = false;
        if now < self.backoff.until {
            return Some(self.backoff.until);
        }
        if !self.out_of_range.is_empty() {
            self.send_list_offsets(turn);
            return None;
        }
        if !self.boundaries.is_empty() {
            self.send_offset_for_leader_epoch(turn);
            return None;
        }
        if self.dirty.len() > turn.node.identity.slices.inline_entries_count {
            self.update_positions_in_steps(turn, sibling);
            return None;
        }
        self.has_step = false;
        while self.dirty.len() <= turn.node.identity.slices.inline_entries_count
            && self.backing_off.first().is_some_and(|(until, _)| *until <= now)
        {
            self.dirty.extend(self.backing_off.pop_first().map(|(_, key)| key));
        }
        if sibling != Sibling::Waiting {
            self.dirty.extend(&self.misplaced);
        }
        let mut dirty = std::mem::take(&mut self.dirty);
        dirty.drain(..).for_each(|key| self.update_position(turn, key, sibling));
        self.dirty = dirty;
        if !self.writing.is_empty() && now < self.append_deadline {
            return Some(self.append_deadline);
        }
        // A fetch of the first few of many new partitions would keep the others waiting.
        if self.session.is_new() && !turn.partitions.table.stale.is_empty() {
            return Some(now.after_ms(1));
        }
        let size_max = match &mut self.purpose {
            Purpose::CatchUp(pace) if now < pace.paused_until => return Some(pace.paused_until),
            Purpose::CatchUp(pace) => {
                pace.on_fetch(now, turn.node.identity.dirs.iter().any(|dir| dir.budget.applies(now)))
            }
            Purpose::Tail | Purpose::Bulk => i32::MAX,
        };
        if !self.writing.is_empty() {
            for key in self.writing.drain() {
                self.paused.insert(key);
                self.session.set(key, None);
            }
        }
        // Partitions cannot be added to a fetch that waits on the leader, so its wait is shortened while any
        // are omitted.
        let backoff_end = self.backing_off.first().map(|(until, _)| now.max(*until));
        let mut wait_ms =
            i64::from(turn.node.identity.config.fixed.replica_fetch_wait_max_ms).min(wait_ms_max);
        if let Some(until) = backoff_end {
            wait_ms = wait_ms.min(until.since(now).as_millis() as i64 + 1);
        }
        if !self.paused.is_empty() {
            wait_ms = wait_ms.min(APPEND_WAIT_MS_MAX);
        }
        if self.has_misplaced() || !self.leaving.is_empty() {
            wait_ms = wait_ms.min(HAND_OVER_WAIT_MS_MAX);
        }
        let wait_ms = turn.partitions.fetch_wait_ms(now, wait_ms as i32);
        let inline_count = turn.node.identity.slices.inline_entries_count;
        let is_catch_up = matches!(self.purpose, Purpose::CatchUp(_));
        let is_wide = self.session.is_new() && self.session.len() * APPEND_ENTRIES_COUNT > inline_count;
        let may_pipeline = !is_wide && self.may_pipeline(turn, wait_ms_max);
        let complete = move |request: FetchRequest<'static>| {
            let max_bytes = request.max_bytes.min(size_max);
            FetchRequest { max_bytes, is_catch_up, may_pipeline, ..request }
        };
        let sent = if is_wide { SentRequest::WideFetch } else { SentRequest::Fetch };
        if self.session.changes_count() > inline_count {
            let Some(build) = self.session.request_in_job(turn.node, wait_ms) else { return backoff_end };
            self.send_from_job(turn, move || complete(build()), sent);
        } else {
            let Some(request) = self.session.request(turn.node, wait_ms) else { return backoff_end };
            self.send(turn, &complete(request), sent);
        }
        self.may_wait = i64::from(wait_ms) > BRIEF_WAIT_MS_MAX;
        None
    }

    /// Checks some of the dirty partitions if this is a step, and waits for the next one.
    #[cold]
    fn update_positions_in_steps(&mut self, turn: &mut Turn<'_>, sibling: Sibling) {
        if std::mem::take(&mut self.has_step) {
            for _ in 0..turn.node.identity.slices.step_count {
                let Some(key) = self.dirty.pop() else { break };
                self.update_position(turn, key, sibling);
            }
        }
        let token = turn.node.token(Issuer::Replicas);
        self.in_flight = Some((token, SentRequest::Deferred));
        turn.node.steps.push_back(Timer::FetchResponse(token));
    }

    /// The partitions that back off from a lasting error of their own.
    pub fn failed_count(&self) -> usize {
        let states = self.backing_off.iter().filter_map(|(_, key)| self.partitions.get(key));
        states.filter(|state| state.backoff.failures >= Backoff::LASTING_COUNT).count()
    }

    /// Takes the step for `token`, if this fetcher has it. Returns whether the step is left to
    /// [`Self::maybe_send`].
    pub fn step(&mut self, turn: &mut Turn<'_>, token: Token) -> bool {
        match self.in_flight.as_ref().filter(|(sent, _)| *sent == token) {
            Some((_, SentRequest::Unapplied(unapplied))) => {
                self.on_response(turn, Some(&unapplied.body.clone()))
            }
            Some((_, SentRequest::Deferred)) => {
                self.in_flight = None;
                self.has_step = true;
                return true;
            }
            _ => {}
        }
        false
    }

    /// `body` is `None` if the request failed.
    pub fn on_response(&mut self, turn: &mut Turn<'_>, body: Option<&Bytes>) {
        let mut unapplied = match self.in_flight.take() {
            Some((_, SentRequest::Offsets(sent))) => return self.on_offsets(turn, sent, body),
            Some((_, SentRequest::Epochs(sent))) => return self.on_epochs(turn, sent, body),
            Some((token, SentRequest::WideFetch)) => body.and_then(Unapplied::decode).map(|it| (token, it)),
            Some((token, SentRequest::Unapplied(unapplied))) => Some((token, unapplied)),
            _ => None,
        };
        let result = self.on_fetched(turn, body, unapplied.as_mut().map(|(_, it)| &mut **it));
        if let Some((token, rest)) = unapplied.filter(|(_, it)| result.is_ok() && !it.is_empty()) {
            self.in_flight = Some((token, SentRequest::Unapplied(rest)));
            return turn.node.steps.push_back(Timer::FetchResponse(token));
        }
        self.is_disconnected = body.is_none();
        let Err(error) = result else {
            self.connected_until = turn.now.mono.after_ms(CONNECTED_MS);
            self.backoff = Backoff::default();
            return;
        };
        self.end_pipeline(turn);
        self.session.reset();
        if self.backoff.fail(turn) {
            let fields = vec![("leader", self.leader.0.to_string()), ("error", error.name().to_owned())];
            turn.effects.log(Level::Warn, "fetch from leader failed; retrying", fields);
        }
    }

    /// Gives the session a partition's position for the next fetch, or takes the partition out of it.
    fn update_position(&mut self, turn: &mut Turn<'_>, key: PartitionKey, sibling: Sibling) {
        let now = turn.now.mono;
        let was_paused = self.paused.remove(&key);
        if !self.writing.is_empty() {
            self.writing.remove(&key);
        }
        let was_misplaced = self.misplaced.remove(&key);
        let Some(state) = self.partitions.get_mut(&key) else { return self.session.set(key, None) };
        state.is_dirty = false;
        // Only a response shows that a replica is behind, and the catch-up fetcher may have had none yet.
        let may_be_behind = state.behind_hw.is_some() || matches!(self.purpose, Purpose::CatchUp(_));
        let is_catching_up = may_be_behind && turn.partitions.table.is_catching_up(now, key);
        let must_leave = match self.purpose {
            Purpose::Tail => is_catching_up,
            // It goes by way of the tail fetcher, which then expects it back.
            Purpose::Bulk => false,
            Purpose::CatchUp(_) => !is_catching_up,
        };
        if must_leave {
            self.partitions.remove(&key);
            self.leaving.push(key);
            return self.session.set(key, None);
        }
        match turn.partitions.table.readiness(turn.now, turn.node, key) {
            Readiness::Ready(position) => {
                let sent = state.sent.replace(position);
                let was_served = std::mem::take(&mut state.was_served);
                if let (Purpose::CatchUp(pace), Some(sent), true) = (&mut self.purpose, sent, was_served) {
                    pace.on_appended(position.offset.0 - sent.offset.0);
                }
                if sent
                    .is_none_or(|it| it.leader_epoch != position.leader_epoch || it.offset < position.offset)
                {
                    state.backoff = Backoff::default();
                } else if was_served && sent.is_some_and(|it| it.offset == position.offset) {
                    // The fetched records could not be written, for example on a full disk.
                    state.backoff.fail(turn);
                }
                if state.backoff.until <= now {
                    let is_heavy = state.weight.is_heavy(now) && !is_catching_up;
                    let may_move = was_misplaced || is_catching_up || self.moves_from <= now;
                    let position = (!may_move || self.keeps(key, is_heavy, sibling)).then_some(position);
                    return self.session.set(key, position);
                }
                self.backing_off.insert((state.backoff.until, key))
            }
            Readiness::Writing if !was_paused => {
                self.misplaced.extend(was_misplaced.then_some(key));
                self.writing.insert(key);
                return;
            }
            Readiness::Writing | Readiness::Paused => self.paused.insert(key),
            Readiness::Throttled(wait_ms) => {
                if state.backoff.until <= now {
                    state.backoff.until = now.after_ms(wait_ms.min(THROTTLED_MS_MAX));
                }
                self.backing_off.insert((state.backoff.until, key))
            }
        };
        self.session.set(key, None);
    }

    /// Whether a partition that is ready is fetched here, and not by the sibling.
    fn keeps(&mut self, key: PartitionKey, is_heavy: bool, sibling: Sibling) -> bool {
        match sibling {
            _ if is_heavy == matches!(self.purpose, Purpose::Bulk) => {}
            Sibling::Absent => {}
            Sibling::Waiting => _ = self.misplaced.insert(key),
            Sibling::Open => {
                self.moving.extend(self.partitions.remove_entry(&key));
                return false;
            }
        }
        true
    }

    fn send<'m>(&mut self, turn: &mut Turn<'_>, request: &impl Request<'m>, sent: SentRequest) {
        assert!(self.pipeline.is_none(), "an ordinary request waits for the end of the pipeline");
        self.in_flight = Some((send(turn, self.peer(), request), sent));
    }

    /// The fetch is in flight from now on.  `acks=all` waits for it, so its job avoids the one thread of
    /// `Compute`, where an assignment may take long.
    #[cold]
    fn send_from_job(
        &mut self,
        turn: &mut Turn<'_>,
        build: impl FnOnce() -> FetchRequest<'static> + Send + 'static,
        sent: SentRequest,
    ) {
        assert!(self.pipeline.is_none(), "an ordinary request waits for the end of the pipeline");
        let token = turn.node.token(Issuer::Replicas);
        let peer = self.peer();
        turn.effects.job(JobQueue::Large, move |_| {
            let request = peers::encode(&build(), None).expect("numbers can always be written");
            JobResult::PeerRequest(token, Box::new((peer, request)))
        });
        self.in_flight = Some((token, sent));
    }

    fn peer(&self) -> Peer {
        match self.purpose {
            Purpose::Tail => Peer::Broker(self.leader),
            Purpose::Bulk => Peer::Bulk(self.leader),
            Purpose::CatchUp(_) => Peer::CatchUp(self.leader),
        }
    }

    /// The response to an ordinary fetch has a window of one, unless it starts a pipeline.
    fn on_fetched(
        &mut self,
        turn: &mut Turn<'_>,
        body: Option<&Bytes>,
        mut unapplied: Option<&mut Unapplied>,
    ) -> Result<(), ErrorCode> {
        let body = body.ok_or(ErrorCode::NetworkException)?;
        let response = match &mut unapplied {
            Some(unapplied) => unapplied.next_part(body, turn.node.identity.slices.step_count),
            None => peers::read::<FetchRequest<'_>>(body),
        };
        let response = response.map_err(|_| ErrorCode::CorruptMessage)?;
        let is_last = unapplied.as_ref().is_none_or(|it| it.is_empty());
        if response.error_code != 0 {
            return Err(error_of(response.error_code));
        }
        let now = turn.now.mono;
        let is_pipelined = self.pipeline.is_some();
        if !is_pipelined && is_last {
            self.session.on_response(response.session_id);
            self.append_deadline = now.after_ms(APPEND_WAIT_MS_MAX);
            if response.window > 1 && response.session_id != 0 {
                self.pipeline = Some(Pipeline::default());
            }
        }
        let is_weighed = self.pipeline.as_ref().map_or(self.weighs_from <= now, Pipeline::is_settled);
        let mut allowed_at = now.after_ms(i64::from(response.throttle_time_ms).clamp(0, WAIT_MS_MAX));
        for topic in &response.responses {
            for entry in &topic.partitions {
                let key =
                    PartitionKey { topic: topic.topic_id, partition: PartitionIndex(entry.partition_index) };
                let (Some(sent), Some(state)) = (self.session.position(key), self.partitions.get_mut(&key))
                else {
                    self.pipeline.iter_mut().for_each(Pipeline::end_soon);
                    continue;
                };
                if let (Purpose::CatchUp(pace), Some(hw)) = (&mut self.purpose, state.behind_hw) {
                    pace.on_committed(entry.high_watermark.saturating_sub(hw));
                }
                if let (Purpose::CatchUp(_), Some(records)) = (&self.purpose, &entry.records) {
                    let dir = turn.partitions.table.dir_of_log(key);
                    let size = records.len() as u64;
                    allowed_at =
                        allowed_at.max(turn.node.charge_background(now, dir, Background::CatchUp, size));
                }
                let read_at = if is_pipelined { Offset(entry.start_offset) } else { sent.offset };
                state.on_entry(turn, read_at, entry, is_weighed);
                let (partitions, cx) = &mut turn.partitions_cx();
                let result = if is_pipelined {
                    partitions.replicate_ahead(cx, key, &sent, entry, body)
                } else if entry.error_code == 0 {
                    Some(partitions.replicate(cx, key, &sent, entry, body))
                } else {
                    state.mark_dirty(key, &mut self.dirty);
                    self.on_error(turn, key, sent, entry);
                    continue;
                };
                // The position of a pipelined partition, or of one at the log end, is next needed when its
                // write is done.
                let is_steady = is_pipelined
                    || (state.behind_hw.is_none() && !matches!(self.purpose, Purpose::CatchUp(_)));
                match result {
                    Some(Ok(())) if has_records(entry) || entry.end_offset >= 0 => {
                        state.was_served = true;
                        self.session.last_served = Some(key);
                        if !is_steady || !turn.partitions.table.is_writing(key) {
                            state.mark_dirty(key, &mut self.dirty);
                        } else if self.pipeline.is_none() {
                            self.writing.insert(key);
                        }
                        self.pipeline.iter_mut().for_each(|pipeline| pipeline.add_write(turn, key, entry));
                    }
                    Some(Ok(())) => {
                        state.backoff = Backoff::default();
                        if is_steady && has_only_newer_hw(entry, &sent) {
                            self.session.on_high_watermark(key, Offset(entry.high_watermark));
                        } else {
                            state.mark_dirty(key, &mut self.dirty);
                        }
                    }
                    Some(Err(_)) | None => {
                        state.mark_dirty(key, &mut self.dirty);
                        self.pipeline.iter_mut().for_each(Pipeline::end_soon);
                        if let Some(Err(failure)) = result {
                            self.back_off(turn, key, failure.error());
                        }
                    }
                }
            }
        }
        if let Some(unapplied) = unapplied {
            allowed_at = allowed_at.max(unapplied.allowed_at);
            unapplied.allowed_at = allowed_at;
        }
        if let (Purpose::CatchUp(pace), true) = (&mut self.purpose, is_last) {
            pace.on_response(now, allowed_at);
        }
        if self.pipeline.as_mut().is_some_and(|pipeline| !pipeline.on_response(response.window)) {
            self.end_pipeline(turn);
        } else if self.may_wait || is_pipelined {
            self.maybe_return_silent(now, &response);
        }
        Ok(())
    }

    /// Heavy partitions that have gone silent return to the tail fetcher, so that an idle bulk fetcher holds
    /// no session.
    #[inline]
    fn maybe_return_silent(&mut self, now: Mono, response: &FetchResponse<'_>) {
        if matches!(self.purpose, Purpose::Bulk) && response.responses.is_empty() {
            let light = self.partitions.iter().filter(|(_, state)| !state.weight.is_heavy(now));
            self.dirty.extend(light.map(|(key, _)| key));
        }
    }

    /// Delays a partition's next fetch, and logs a lasting error.
    fn back_off(&mut self, turn: &mut Turn<'_>, key: PartitionKey, error: ErrorCode) {
        let is_lasting = self.partitions.get_mut(&key).is_some_and(|state| state.backoff.fail(turn));
        if let Some(topic) = turn.node.topic(key.topic).filter(|_| is_lasting && error != ErrorCode::None) {
            let fields = vec![
                ("partition", DirName::current(&topic.name, key.partition)),
                ("leader", self.leader.0.to_string()),
                ("error", error.name().to_owned()),
            ];
            turn.effects.log(Level::Warn, "failed to replicate partition; retrying", fields);
        }
    }
}
