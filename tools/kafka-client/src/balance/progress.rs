//! Measures the moves in flight: the bytes left, the time left, and why one is stalled.

use super::driver::Settings;
use super::moves::{added, name, targets};
use super::record::RecordedMove;
use super::snapshot::{Log, Snapshot};
use super::status::{Event, MoveStatus, Stall, State, Status};
use crate::admin::offsets::PartitionName;
use planner::{Move, Reason};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Default)]
pub(super) struct Progress {
    in_flight: BTreeMap<PartitionName, Tracked>,
    completed_count: usize,
    completed_bytes: u64,
    /// What an earlier driver had copied of the moves that this one took over.
    inherited_bytes: u64,
    started_ms: Option<u64>,
}

#[derive(Debug)]
struct Tracked {
    status: MoveStatus,
    /// The least that was ever left to copy, and when.
    remaining_bytes_min: u64,
    advanced_ms: u64,
    /// When the size of the copies last changed.
    grown_ms: u64,
}

impl Progress {
    pub(super) fn is_idle(&self) -> bool {
        self.in_flight.is_empty()
    }

    pub(super) fn is_at_start(&self) -> bool {
        self.started_ms.is_none()
    }

    pub(super) fn retain_recorded(&mut self, snapshot: &Snapshot) {
        let recorded: BTreeSet<PartitionName> = snapshot.visible_moves().map(RecordedMove::name).collect();
        self.in_flight.retain(|name, _| recorded.contains(name));
    }

    /// The moves in flight are another driver's now.
    pub(super) fn hand_over(&mut self) {
        self.in_flight.clear();
    }

    /// The record has only some of the reasons.
    pub(super) fn reason(&self, name: &PartitionName) -> Option<Reason> {
        self.in_flight.get(name).map(|tracked| tracked.status.planned.reason)
    }

    pub(super) fn stall(&self, name: &PartitionName) -> Option<Stall> {
        self.in_flight.get(name)?.status.stall
    }

    pub(super) fn on_started(&mut self, planned: &Move, now_ms: u64) {
        self.started_ms.get_or_insert(now_ms);
        self.in_flight.insert(name(planned), Tracked::new(planned, now_ms));
    }

    pub(super) fn on_ended(&mut self, name: &PartitionName, is_completed: bool) {
        self.completed_count += usize::from(is_completed);
        if let Some(Tracked { status, .. }) = self.in_flight.remove(name).filter(|_| is_completed) {
            self.completed_bytes = sum([self.completed_bytes, status.copied_bytes, status.remaining_bytes]);
        }
    }

    /// Returns why the move is stalled, and adds an event if that is new.
    pub(super) fn measure(
        &mut self,
        RecordedMove { planned, .. }: &RecordedMove,
        snapshot: &Snapshot,
        settings: &Settings,
        now_ms: u64,
        events: &mut Vec<Event>,
    ) -> Option<Stall> {
        let (copied_bytes, remaining_bytes) = sizes(planned, snapshot);
        self.started_ms.get_or_insert(now_ms);
        let tracked = self.in_flight.entry(name(planned)).or_insert_with(|| {
            self.inherited_bytes = self.inherited_bytes.saturating_add(copied_bytes);
            Tracked::new(planned, now_ms)
        });
        let obstacle = obstacle(planned, snapshot, settings.goals.disk_percent_max);
        if remaining_bytes < tracked.remaining_bytes_min || obstacle.is_some() {
            tracked.remaining_bytes_min = remaining_bytes;
            tracked.advanced_ms = now_ms;
        }
        if copied_bytes != tracked.status.copied_bytes {
            tracked.grown_ms = now_ms;
        }
        let is_long_ago = |ms| now_ms.saturating_sub(ms) >= settings.stall_after_ms;
        let pace = if is_long_ago(tracked.grown_ms) { Stall::NothingCopied } else { Stall::TooSlow };
        // A hole that is lost already stops no copy.
        let is_idle = now_ms.saturating_sub(tracked.grown_ms) >= settings.stall_after_ms / 10;
        let failed = failed_target(planned, snapshot);
        let hole = awaited_replica(planned, snapshot).filter(|_| is_idle && failed.is_none());
        let cause = || failed.or_else(|| lagging_replica(planned, snapshot)).unwrap_or(pace);
        let stall = obstacle.or(hole).or_else(|| is_long_ago(tracked.advanced_ms).then(cause));
        let planned = Move { reason: tracked.status.planned.reason, ..planned.clone() };
        if stall != tracked.status.stall {
            events.extend(stall.map(|cause| Event::Stalled(planned.clone(), cause)));
        }
        tracked.status = MoveStatus { planned, copied_bytes, remaining_bytes, stall };
        stall
    }

    pub(super) fn state(&self) -> State {
        let is_stalled =
            !self.is_idle() && self.in_flight.values().all(|tracked| tracked.status.stall.is_some());
        if is_stalled { State::Stalled } else { State::Moving }
    }

    /// A status with only the figures.
    pub(super) fn status(&self, pending: &[Move], now_ms: u64) -> Status {
        let in_flight: Vec<MoveStatus> =
            self.in_flight.values().map(|tracked| tracked.status.clone()).collect();
        let copied_bytes = sum(in_flight.iter().map(|one| one.copied_bytes).chain([self.completed_bytes]));
        let remaining_bytes =
            sum(in_flight.iter().map(|one| one.remaining_bytes).chain(pending.iter().map(|one| one.bytes)));
        let elapsed_ms = self.started_ms.map_or(0, |ms| now_ms.saturating_sub(ms));
        let remaining_ms = (u128::from(remaining_bytes) * u128::from(elapsed_ms))
            .checked_div(copied_bytes.saturating_sub(self.inherited_bytes).into())
            .and_then(|ms| u64::try_from(ms).ok())
            .filter(|_| self.state() == State::Moving);
        Status {
            in_flight,
            completed_count: self.completed_count,
            pending_count: pending.len(),
            copied_bytes,
            remaining_bytes,
            remaining_ms,
            ..Status::default()
        }
    }
}

impl Tracked {
    fn new(planned: &Move, now_ms: u64) -> Self {
        let status = MoveStatus {
            planned: planned.clone(),
            copied_bytes: 0,
            remaining_bytes: planned.bytes,
            stall: None,
        };
        Self { status, remaining_bytes_min: u64::MAX, advanced_ms: now_ms, grown_ms: now_ms }
    }
}

fn sum(bytes: impl IntoIterator<Item = u64>) -> u64 {
    bytes.into_iter().fold(0, u64::saturating_add)
}

/// The log that a target is writing.
fn copy_on(broker: i32, name: &PartitionName, snapshot: &Snapshot) -> Option<Log> {
    snapshot.future_log(broker, name).or_else(|| snapshot.log(broker, name))
}

/// The bytes copied and the bytes left, over all targets.
fn sizes(planned: &Move, snapshot: &Snapshot) -> (u64, u64) {
    let name = name(planned);
    let targets = targets(planned);
    let source = snapshot.partition(&name).and_then(|now| snapshot.log(now.leader, &name));
    let total = source.map_or(planned.bytes, |log| log.size_bytes.saturating_mul(targets.len() as u64));
    let copied = sum(targets.iter().filter_map(|id| copy_on(*id, &name, snapshot)).map(|log| log.size_bytes));
    (copied, total.saturating_sub(copied))
}

/// A cause that is certain without waiting.
fn obstacle(planned: &Move, snapshot: &Snapshot, disk_percent_max: u8) -> Option<Stall> {
    let name = name(planned);
    let targets = targets(planned);
    let is_full = |id: &i32| {
        copy_on(*id, &name, snapshot).and_then(|log| snapshot.dirs(*id).get(log.dir)).is_some_and(|dir| {
            let used_bytes = dir.total_bytes.saturating_sub(dir.usable_bytes);
            u128::from(used_bytes) * 100 > u128::from(dir.total_bytes) * u128::from(disk_percent_max)
        })
    };
    let is_offline = snapshot.partition(&name).is_some_and(|now| now.leader < 0);
    (targets.iter().copied().find(|id| !snapshot.is_up(*id)).map(Stall::TargetDown))
        .or_else(|| targets.iter().copied().find(is_full).map(Stall::TargetFull))
        .or(is_offline.then_some(Stall::NoLeader))
}

/// A copy that has only just begun is missing too, so this is no obstacle at once.
fn failed_target(planned: &Move, snapshot: &Snapshot) -> Option<Stall> {
    let is_lost = |id: &i32| snapshot.has_failed_dir(*id) && copy_on(*id, &name(planned), snapshot).is_none();
    added(planned).find(is_lost).map(Stall::TargetDirFailed)
}

fn lagging_replica(planned: &Move, snapshot: &Snapshot) -> Option<Stall> {
    let isr = &snapshot.partition(&name(planned))?.isr;
    let lagging = planned.to.iter().find(|id| !isr.contains(id))?;
    added(planned).all(|id| isr.contains(&id)).then_some(Stall::OutOfSync(*lagging))
}

fn awaited_replica(planned: &Move, snapshot: &Snapshot) -> Option<Stall> {
    let name = name(planned);
    snapshot.log(snapshot.partition(&name)?.leader, &name).filter(|log| log.has_hole)?;
    planned.from.iter().copied().find(|id| snapshot.log(*id, &name).is_none()).map(Stall::Hole)
}
