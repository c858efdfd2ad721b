//! One attempt to repair one hole.
//!
//! ```text
//! Searching -> Starting -> (Scanning) -> Planning
//!           -> Writing <-> Searching
//!              Writing  -> Correcting -> Swapping -> Ending
//! ```
//!
//! Nothing is written until the search has found a batch. The replacement of a compacted log begins at
//! `Starting`, since the scan decides how far it goes.
//!
//! Invariants:
//! - One fetch or one job is in flight at a time. A job is an operation of its partition, and a fetch is not,
//!   so a replica that does not respond delays no truncation and no shutdown.
//! - A swap that has begun is retried until it succeeds, or is left to the next startup.
//! - Before the swap, an I/O error costs nothing but the copy. It fails the log dir only if it lasts.

use std::io::ErrorKind;

use bytes::Bytes;
use protocol::client::fetch::{FetchPartition, FetchRequest, FetchTopic};
use protocol::{BrokerId, Mono, Now, Offset};
use storage::batch::Header;
use storage::jobs::clean::CleanError;
use storage::jobs::repair::{Progress, Repair, compacted_end};
use storage::log::Hole;
use storage::log::repair::{Correcting, Refill};
use storage::work::Replace;
use storage::{Disk, LogConfig};

use super::search::{Finding, Search, Witness};
use super::{Repairs, Seen};
use crate::messages::checkpoint::CheckpointEntries;
use crate::messages::effect::Effects;
use crate::messages::ids::{Issuer, PartitionKey, Token};
use crate::messages::io::{IoFailure, Shortage, io_failure};
use crate::messages::job::{JobQueue, JobResult, RepairStep};
use crate::messages::log::Level;
use crate::messages::partition::PartitionChange;
use crate::messages::peer::Peer;
use crate::node::Node;
use crate::node::disk_budget::{Background, WAIT_MS_MAX};
use crate::partitions::cx::Cx;
use crate::partitions::data_path::failures::{self, report_corruption};
use crate::partitions::data_path::file_work;
use crate::partitions::partition::events::hole_fields;
use crate::partitions::partition::{Partition, Role};
use crate::partitions::table::Table;
use crate::partitions::table::notice::{Cause, Notice, Removal};
use crate::partitions::table::operation::Operation;
use crate::partitions::table::state::Entry;
use crate::peers;

/// How often a repair looks whether other work on the log's files has ended.
const POLL_MS: i64 = 20;
const SWAP_RETRY_MS: i64 = 1_000;
/// The next leader may have a hole and no space either.
const RESIGN_INTERVAL_MS: i64 = 120_000;
/// A leader resigns from this many failures on, each of which may have cost a copy of a segment.
const RESIGN_FAILURES_COUNT: u32 = 5;
/// An I/O error fails the log dir once there were this many since the last swap.
const IO_ERRORS_COUNT_MAX: u32 = 10;
/// A fetch that is throttled this often in a row shows nothing.
const THROTTLED_COUNT_MAX: u32 = 60;
/// How long retention waits for the replacement of a log.
const RETENTION_HOLD_MS_MAX: i64 = 3_600_000;

pub(super) struct Run {
    pub dir: u16,
    pub hole: Hole,
    /// `Damaged::seen` at its start.
    pub seen: Seen,
    pub holds_retention_until: Mono,
    stage: Stage,
    search: Search,
    /// The first batches, until there is a plan for them.
    found: Bytes,
    /// The offset after the last trace of compaction in the log.
    compacted_end: Offset,
    /// `None` before the plan, and while a job has it.
    repair: Option<Box<Repair>>,
    in_flight: Option<InFlight>,
    not_before: Mono,
    throttled_count: u32,
}

enum Stage {
    Searching,
    /// Waits for the cleaner, and for a move to another log dir, to leave the files alone.
    Starting,
    /// The segments below this offset have yet to be searched for traces of compaction.
    Scanning(Offset),
    Planning,
    Writing,
    Correcting,
    Swapping(Replace),
    Ending(Outcome),
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum InFlight {
    Fetch(Token),
    Operation,
}

#[derive(Clone)]
pub(super) enum Outcome {
    Repaired,
    /// The log has changed, or the replica that supplied a compacted log has stopped responding.
    Cancelled,
    NoSpace,
    Failed,
    /// Nothing was found that fits.
    Searched {
        lacking: Vec<BrokerId>,
        compacted: Vec<BrokerId>,
        has_unknown: bool,
    },
    /// This replica cannot supply the whole compacted log.
    Incomplete(BrokerId),
}

impl Run {
    /// Searches the replicas that are online, or replaces the log with that of `whole`.
    pub fn new(partition: &Partition, hole: Hole, seen: &Seen, whole: Option<BrokerId>) -> Self {
        let log = &partition.log;
        let ids = if whole.is_some() { whole.as_slice() } else { &seen.online };
        let mut search = Search::new(&hole, log.log_start(), log.config().has_gaps, ids);
        search.refill = whole.map_or(search.refill, |_| Refill::Whole);
        Self {
            dir: partition.dir,
            hole,
            seen: seen.clone(),
            holds_retention_until: Mono(0),
            stage: if whole.is_some() { Stage::Starting } else { Stage::Searching },
            search,
            found: Bytes::new(),
            compacted_end: hole.end,
            repair: None,
            in_flight: None,
            not_before: Mono(0),
            throttled_count: 0,
        }
    }

    /// The stage after the last fetch.
    fn after_search(&mut self) -> Stage {
        let search = &self.search;
        let has_unknown = self.search.has_unknown();
        let compacted = Vec::from_iter(search.compacted());
        match (search.refill, &mut self.repair) {
            (Refill::Whole, _) if has_unknown => Stage::Ending(Outcome::Cancelled),
            (Refill::Whole, _) => Stage::Ending(Outcome::Incomplete(search.asked())),
            (_, Some(repair)) if compacted.is_empty() => {
                repair.put(Bytes::new(), true);
                Stage::Writing
            }
            _ => Stage::Ending(Outcome::Searched {
                lacking: search.lacking().collect(),
                compacted,
                has_unknown,
            }),
        }
    }
}

impl Repairs {
    /// Takes the steps of a partition's repair until it has to wait.
    pub fn advance(&mut self, cx: &mut Cx<'_>, table: &mut Table, key: PartitionKey) {
        let Some(mut run) = self.runs.remove(&key) else { return };
        if run.in_flight != Some(InFlight::Operation) {
            maybe_cancel(table, key, &mut run);
        }
        while run.in_flight.is_none() && run.not_before <= cx.now.mono {
            if let (Stage::Ending(outcome), None) = (&run.stage, &run.repair) {
                if let Some(partition) = table.get(key) {
                    partition.log.end_repair();
                }
                if cx.now.mono < run.holds_retention_until && !table.are_closing() {
                    // Retention runs before the repair ends, since the next attempt may hold it off again.
                    run.holds_retention_until = Mono(0);
                    self.runs.insert(key, run);
                    return table.notices.push(Notice::RetentionReleased(key));
                }
                self.on_repair_ended(cx, table, key, &run, outcome.clone());
                return table.notices.push(Notice::OperationEnded(key));
            }
            take_repair_step(cx, table, key, &mut run);
        }
        if run.in_flight.is_none() {
            let damaged = self.damaged.entry(key).or_default();
            damaged.arm(&mut cx.node.timers, key, run.not_before);
        }
        self.runs.insert(key, run);
    }

    /// The log whose repair has this fetch in flight.
    pub fn fetcher_of(&self, token: Token) -> Option<PartitionKey> {
        self.runs.iter().find(|(_, run)| run.in_flight == Some(InFlight::Fetch(token))).map(|(key, _)| *key)
    }

    /// Handles another replica's response, or with `None` the failure of the fetch.
    pub fn on_response(&mut self, cx: &mut Cx<'_>, table: &mut Table, token: Token, body: Option<&[u8]>) {
        let Some(key) = self.fetcher_of(token) else { return };
        let run = self.runs.get_mut(&key).expect("it was found there");
        run.in_flight = None;
        let response = body.and_then(|body| peers::read::<FetchRequest<'_>>(body).ok());
        let data = response.as_ref().and_then(|it| it.responses.first()?.partitions.first());
        let partition = table.entries.get_mut(&key).and_then(Entry::open);
        let id = run.search.asked();
        let finding = data.zip(partition).map_or(Finding::Unknown, |(data, partition)| {
            let witness = Witness {
                is_in_sync: partition.isr.members.contains(&id),
                follower: partition.isr.follower(id),
            };
            run.search.examine(data, &witness, partition.log.epochs())
        });
        let throttle_ms = response.as_ref().map_or(0, |it| i64::from(it.throttle_time_ms));
        run.not_before = cx.now.mono.after_ms(throttle_ms.clamp(0, WAIT_MS_MAX));
        // A quota empties a response. Giving up on the replica would discard what it has supplied so far.
        let is_throttled = throttle_ms > 0 && matches!(finding, Finding::Unknown);
        run.throttled_count = if is_throttled { run.throttled_count + 1 } else { 0 };
        let has_begun = run.repair.is_some() || run.search.has_candidate();
        if has_begun && (1..THROTTLED_COUNT_MAX).contains(&run.throttled_count) {
            return self.advance(cx, table, key);
        }
        match (run.search.on_finding(finding), &mut run.repair) {
            (Some(batches), Some(repair)) => {
                repair.keep_start_lost(run.search.whole_from());
                repair.put(batches, run.search.is_complete());
                run.stage = Stage::Writing;
            }
            (Some(batches), None) => (run.found, run.stage) = (batches, Stage::Starting),
            (None, _) => {}
        }
        self.advance(cx, table, key);
    }

    /// The cleaner checkpoint shows that the hole's offsets are dirty, or could not be written.
    pub fn on_checkpointed(
        &mut self,
        cx: &mut Cx<'_>,
        table: &mut Table,
        key: PartitionKey,
        is_durable: bool,
    ) {
        if let Some(run) = self.runs.get_mut(&key) {
            run.in_flight = None;
            if !is_durable {
                run.stage = Stage::Ending(Outcome::Failed);
            }
        }
        self.advance(cx, table, key);
        table.notices.push(Notice::OperationEnded(key));
    }

    /// A job of a repair has ended.
    pub fn on_job(&mut self, cx: &mut Cx<'_>, table: &mut Table, token: Token, step: RepairStep) {
        let Some((key, _)) = table.end(token) else { return };
        let mut run = self.runs.remove(&key).expect("a repair outlives its jobs");
        assert!(run.in_flight == Some(InFlight::Operation), "no fetch overlaps a job");
        run.repair = step.repair;
        run.in_flight = None;
        run.compacted_end = run.compacted_end.max(step.compacted_end.unwrap_or_default());
        run.not_before =
            cx.node.charge_background(cx.now.mono, Some(run.dir), Background::CatchUp, step.moved_bytes);
        table.page_cache.pass(step.moved_bytes);
        match (&run.stage, step.result) {
            (Stage::Writing, Ok(Progress::Waiting)) => run.stage = Stage::Searching,
            (Stage::Writing, Ok(Progress::Done)) => run.stage = Stage::Correcting,
            (Stage::Swapping(_), Ok(_)) => self.on_swapped(cx, table, key, &mut run),
            (_, Ok(_)) => {}
            (_, Err(error)) => self.on_repair_failed(cx, table, key, &mut run, error),
        }
        self.runs.insert(key, run);
        self.advance(cx, table, key);
        table.notices.push(Notice::OperationEnded(key));
    }

    fn on_swapped(&mut self, cx: &mut Cx<'_>, table: &mut Table, key: PartitionKey, run: &mut Run) {
        let stage = std::mem::replace(&mut run.stage, Stage::Ending(Outcome::Repaired));
        let partition = table.entries.get_mut(&key).and_then(Entry::open);
        let (Stage::Swapping(work), Some(mut repair), Some(partition)) =
            (stage, run.repair.take(), partition)
        else {
            return;
        };
        let log = &mut partition.log;
        // A hole that the swap moves is no longer lost, but keeps its end.
        let awaited =
            Vec::from_iter(log.awaited_holes().filter(|it| !it.is_same(&run.hole)).map(|it| it.end));
        log.repaired(&repair.plan, std::mem::take(&mut repair.refilled), cx.now.wall);
        run.not_before = cx.now.mono;
        let message = "repaired corrupt batches with another replica's copy";
        cx.node
            .log_limiter
            .log(cx.now.mono, cx.effects, Level::Info, message, || hole_fields(partition, &run.hole));
        // The last stable offset may have moved.
        partition.fire(&mut table.fired);
        let damaged = self.damaged.entry(key).or_default();
        let is_whole = repair.plan.refill == Refill::Whole;
        if damaged.cases.iter().any(|case| case.was_lost && (is_whole || case.hole.is_same(&run.hole)))
            && matches!(partition.role, Role::Leader(_))
            && partition.log.config().has_live_start
        {
            // Its coordinator loads again.
            partition.notify_subscribers(PartitionChange::Resigned, &mut table.responses);
            partition.notify_subscribers(partition.current_state(), &mut table.responses);
        } else if is_whole {
            partition.notify_subscribers(PartitionChange::Replaced, &mut table.responses);
        }
        let needs_copy =
            |it: &Hole| it.segment == run.hole.segment && it.has_bytes() && awaited.contains(&it.end);
        damaged.io_errors_count = 0;
        if partition.log.holes().iter().any(needs_copy) {
            self.on_repair_setback(table, cx.now, key, Cause::FailedRepair);
        } else {
            damaged.failures_count = 0;
        }
        table
            .notices
            .push(Notice::Renamed { delay_ms: work.delay_ms, removal: Removal::Segments(work.leftovers()) });
        table.mark_changed(key);
        file_work::start_pending(cx, table, key);
    }

    fn on_repair_failed(
        &mut self,
        cx: &mut Cx<'_>,
        table: &mut Table,
        key: PartitionKey,
        run: &mut Run,
        error: CleanError,
    ) {
        let is_swapping = matches!(run.stage, Stage::Swapping(_));
        match is_swapping {
            true => run.not_before = cx.now.mono.after_ms(SWAP_RETRY_MS),
            false => run.stage = Stage::Ending(Outcome::Failed),
        }
        let failure = match error {
            CleanError::Unreadable(segment, position) => {
                report_corruption(cx.node, key, segment, position);
                return self.on_repair_setback(table, cx.now, key, Cause::FailedRepair);
            }
            CleanError::NoSpace { .. } => IoFailure::Full(Shortage::Space),
            // The batches do not fit into one segment, which is no fault of the disk.
            CleanError::Io(error) if error.kind() == ErrorKind::FileTooLarge => IoFailure::Short,
            CleanError::Io(error) => io_failure(&error),
        };
        if let Some(partition) = table.get(key) {
            let fields = || [hole_fields(partition, &run.hole), vec![failure.field()]].concat();
            cx.node.log_limiter.log(
                cx.now.mono,
                cx.effects,
                Level::Warn,
                "failed to repair a log; retrying",
                fields,
            );
        }
        // Appends detect a full or broken disk themselves. Only an errno shows that the disk is at fault.
        let damaged = self.damaged.entry(key).or_default();
        damaged.io_errors_count += u32::from(matches!(failure, IoFailure::Broken(1..)));
        let cause = match failure {
            IoFailure::Full(_) => Cause::NoSpaceToRepair,
            IoFailure::Broken(1..) if damaged.io_errors_count >= IO_ERRORS_COUNT_MAX => {
                return failures::on_log_failure(cx, table, key, failure);
            }
            IoFailure::Broken(_) | IoFailure::Short if !failure.is_denied() && !is_swapping => {
                Cause::FailedRepair
            }
            _ => return failures::on_log_failure(cx, table, key, failure),
        };
        if cause == Cause::NoSpaceToRepair && !is_swapping {
            run.stage = Stage::Ending(Outcome::NoSpace);
        }
        self.on_repair_setback(table, cx.now, key, cause);
    }

    /// A leader resigns if its consumers would wait long, although another replica has the records.
    fn on_repair_setback(&mut self, table: &mut Table, now: Now, key: PartitionKey, cause: Cause) {
        let is_leader = table.get(key).is_some_and(|it| matches!(it.role, Role::Leader(_)));
        let Some(damaged) = self.damaged.get_mut(&key) else { return };
        damaged.failures_count += u32::from(cause == Cause::FailedRepair);
        let is_due = cause == Cause::NoSpaceToRepair || damaged.failures_count >= RESIGN_FAILURES_COUNT;
        if is_leader && is_due && damaged.may_resign_at <= now.mono {
            damaged.may_resign_at = now.mono.after_ms(RESIGN_INTERVAL_MS);
            table.notices.push(Notice::MustResign(key, cause));
        }
    }
}

fn maybe_cancel(table: &mut Table, key: PartitionKey, run: &mut Run) {
    let is_running = !table.are_closing();
    let partition = table.get(key).filter(|it| it.role != Role::Offline);
    let is_swapping = matches!(run.stage, Stage::Swapping(_));
    if partition.is_none() || (is_swapping && !is_running) {
        // The next startup deals with the files.
        run.repair = None;
    }
    let is_wanted = partition.is_some_and(|it| {
        let has_hole = it.log.holes().iter().any(|hole| hole.is_same(&run.hole));
        is_running && (is_swapping || (has_hole && it.following.truncation.is_none()))
    });
    if !is_wanted && !matches!(run.stage, Stage::Ending(_)) {
        run.stage = Stage::Ending(Outcome::Cancelled);
        run.in_flight = None;
        run.not_before = Mono(0);
    }
}

fn take_repair_step(cx: &mut Cx<'_>, table: &mut Table, key: PartitionKey, run: &mut Run) {
    let is_moving =
        || table.operations.values().any(|(other, it)| *other == key && matches!(it, Operation::Move));
    let is_busy = matches!(run.stage, Stage::Starting) && (table.compactions.contains(&key) || is_moving());
    let partition = table.entries.get_mut(&key).and_then(Entry::open).expect("the repair is not cancelled");
    let log = &mut partition.log;
    let later = cx.now.mono.after_ms(POLL_MS);
    let refill = run.search.refill;
    if run.search.has_gaps && !log.config().has_gaps {
        log.set_config(LogConfig { has_gaps: true, ..log.config().clone() });
    }
    let is_scanned = log.config().has_gaps && refill != Refill::Exact;
    match &run.stage {
        Stage::Searching => match run.search.next_fetch() {
            Some((id, offset, max_bytes)) => {
                run.in_flight = Some(InFlight::Fetch(fetch(cx.node, key, id, offset, max_bytes, cx.effects)));
            }
            None => run.stage = run.after_search(),
        },
        Stage::Starting => {
            log.begin_repair();
            if is_busy || !log.may_replace() {
                run.not_before = later;
                return table.notices.push(Notice::RepairWaits(key));
            }
            if refill == Refill::Whole {
                run.holds_retention_until = cx.now.mono.after_ms(RETENTION_HOLD_MS_MAX);
            }
            run.stage = if is_scanned { Stage::Scanning(Offset(i64::MAX)) } else { Stage::Planning };
        }
        Stage::Scanning(before) => {
            let Some((source, end)) = log.source_before(*before, run.compacted_end) else {
                run.stage = Stage::Planning;
                return;
            };
            let dir = log.dir().to_owned();
            run.stage = Stage::Scanning(source.id.base);
            start_repair_job(cx, table, key, run, move |disk, step| {
                step.moved_bytes = source.size.into();
                step.compacted_end = compacted_end(disk, &dir, &source, end)?;
                Ok(Progress::More)
            });
        }
        Stage::Planning if refill != Refill::Whole && run.compacted_end > run.hole.end => {
            run.search.reject_partial();
            run.stage = run.after_search();
        }
        Stage::Planning => {
            // A message of format 0 or 1 has only its last offset.
            let first =
                Header::parse(&run.found).map(|it| if it.magic == 2 { it.base } else { Offset::NONE });
            let first =
                first.map_or(run.compacted_end, |first| first.max(run.hole.from).max(run.hole.segment));
            let Some(plan) = log.plan_repair(cx.now, run.hole, refill, first) else {
                run.not_before = later;
                return file_work::start_pending(cx, table, key);
            };
            let must_checkpoint = is_scanned && log.mark_dirty_from(plan.offsets.start);
            let repair = run.repair.insert(Box::new(Repair::new(plan)));
            run.stage = if refill == Refill::Whole {
                let lost_end = log.pass_holes(log.local_start(), |_| true);
                run.search.take_whole(repair.plan.offsets.clone(), lost_end);
                Stage::Searching
            } else {
                repair.put(std::mem::take(&mut run.found), run.search.is_complete());
                Stage::Writing
            };
            if must_checkpoint {
                // The log may have moved since the run began.
                let dir = partition.dir;
                let mut entries = CheckpointEntries::of(dir);
                entries.open(partition);
                entries
                    .notify_partition_when_durable(table.core, table.begin(cx.node, key, Operation::Repair));
                entries.send(cx.node);
                run.in_flight = Some(InFlight::Operation);
            }
        }
        Stage::Writing => start_repair_job(cx, table, key, run, |disk, step| step.repair().step(disk)),
        Stage::Correcting => {
            let repair = run.repair.as_ref().expect("no job is in flight");
            if !log.may_replace() {
                run.not_before = later;
                return;
            }
            match log.correct_producers(cx.now, &repair.plan, &repair.refilled) {
                Correcting::Wait => run.not_before = later,
                Correcting::Replay(segment) => start_repair_job(cx, table, key, run, move |disk, step| {
                    Ok(step.repair().replay(disk, &segment).map(|()| Progress::Done)?)
                }),
                Correcting::Done => {
                    let work = log.begin_swap(&repair.plan, &repair.refilled);
                    run.stage = work.map_or(Stage::Ending(Outcome::Cancelled), Stage::Swapping);
                }
            }
            file_work::start_pending(cx, table, key);
        }
        Stage::Swapping(work) => {
            let work = work.clone();
            start_repair_job(cx, table, key, run, move |disk, step| {
                Ok(step.repair().swap(disk, &work).map(|()| Progress::Done)?)
            });
        }
        Stage::Ending(_) => start_repair_job(cx, table, key, run, |disk, step| {
            // The next startup deletes what is left.
            let _ = step.repair.take().map(|repair| repair.discard(disk));
            Ok(Progress::Done)
        }),
    }
}

fn start_repair_job(
    cx: &mut Cx<'_>,
    table: &mut Table,
    key: PartitionKey,
    run: &mut Run,
    job: impl FnOnce(&dyn Disk, &mut RepairStep) -> Result<Progress, CleanError> + Send + 'static,
) {
    assert!(run.in_flight.is_none(), "one fetch or one job is in flight at a time");
    let token = table.begin(cx.node, key, Operation::Repair);
    // A swap takes its place among rolls and deletions.
    let is_short = matches!(run.stage, Stage::Swapping(_) | Stage::Ending(_));
    let repair = run.repair.take();
    let result = Ok(Progress::More);
    let mut step = Box::new(RepairStep { repair, result, compacted_end: None, moved_bytes: 0 });
    run.in_flight = Some(InFlight::Operation);
    let queue = if is_short { JobQueue::BackgroundFile(Some(key)) } else { JobQueue::Long };
    cx.effects.dir_job(queue, Some(run.dir), move |disk| {
        step.result = job(disk, &mut step);
        step.moved_bytes += step.repair.as_mut().map_or(0, |repair| repair.take_moved());
        JobResult::Repaired(token, step)
    });
}

/// Fetches as a consumer does, so the other replica may be Kafka's. `IsCatchUp` tells Corelog the difference.
fn fetch(
    node: &mut Node,
    key: PartitionKey,
    id: BrokerId,
    offset: Offset,
    max_bytes: i32,
    effects: &mut Effects,
) -> Token {
    let partition = key.partition.0;
    let fetch_offset = offset.0;
    let partition_max_bytes = max_bytes;
    let entry = FetchPartition { partition, fetch_offset, partition_max_bytes, ..Default::default() };
    let topics = vec![FetchTopic { topic_id: key.topic, partitions: vec![entry], ..Default::default() }];
    let request = FetchRequest { max_bytes, topics, is_catch_up: true, ..Default::default() };
    peers::send(node, Issuer::Partition, Peer::CatchUp(id), &request, None, effects)
        .expect("numbers can be encoded")
}
