//! A replica repairs its own holes, in any role, from any replica that has the records.
//!
//! This file keeps what is known of each hole, decides whether it is lost, and when a repair runs.
//! `run` performs one, `search` judges the other replicas' responses, and `start` handles holes at the start
//! of a log. `partition/holes.rs` says what a fetch gets at a hole.
//!
//! Invariants:
//! - No truncation, ISR change or election follows from a hole, unless a leader lacks the space to repair it,
//!   or its repair keeps failing.
//! - Readers wait at a hole until every assigned replica has shown that it cannot supply the records.
//! - A shard runs one repair at a time in each log dir. A repair writes about one segment, so partitions take
//!   turns.

mod run;
mod search;
mod start;

use std::collections::{BTreeMap, VecDeque};

use protocol::{BrokerId, Mono};
use storage::jobs::hole_marks;
use storage::log::Hole;

use crate::health::replica::is_online;
use crate::messages::ids::PartitionKey;
use crate::messages::job::{JobQueue, JobResult};
use crate::messages::log::Level;
use crate::messages::timer::{Timer, Wheel};
use crate::node::Node;
use crate::partitions::cx::Cx;
use crate::partitions::partition::Role;
use crate::partitions::partition::events::hole_fields;
use crate::partitions::table::Table;
use crate::partitions::table::state::Entry;
use run::{Outcome, Run};

/// The pause after a repair that has gained nothing doubles from this on.
const BACKOFF_MS_MIN: i64 = 20;
/// Its bounds: while a replica does not respond, while space is short, and after an attempt that may have
/// copied a segment or a compacted log in vain.
const UNKNOWN_MS_MAX: i64 = 2_000;
const SPACE_MS_MAX: i64 = 30_000;
const COSTLY_MS_MAX: i64 = 3_600_000;
/// How long a hole at the start of a tiered log waits for the remote log metadata.
const REMOTE_INDEX_MS_MAX: i64 = 20_000;
/// How often a hole at the start of a log is looked at while it waits for something else.
const START_CHECK_MS: i64 = 500;
const LOST: &str = "records are lost: no replica has them intact";
const WAITS: &str = "no replica that is online can repair the log; readers wait for these brokers, which are \
                     stopped or have only a part of a compacted log. Start them, or give the records up: \
                     reassign the partition to its other in-sync replicas alone, and then add replicas";
const ELECT: &str = "no replica that is online can repair the log; these brokers are stopped or have only a \
                     part of a compacted log, but may have the only copy of these records. Keep their replicas, \
                     start them, and elect an in-sync one as the leader. If it has a hole too, restore a backup";

#[derive(Default)]
pub struct Repairs {
    /// Has every partition of `runs` that waits for a timer.
    damaged: BTreeMap<PartitionKey, Damaged>,
    runs: BTreeMap<PartitionKey, Run>,
    /// The partitions that wait for the repair in their log dir to end.
    queue: VecDeque<(u16, PartitionKey)>,
}

#[derive(Default)]
struct Damaged {
    /// One for each hole, in order.
    cases: Vec<Case>,
    /// The attempts in a row that have failed on this replica's own files, or have left their segment to be
    /// copied again for another hole.
    failures_count: u32,
    /// Those since the last swap that the disk has failed.
    io_errors_count: u32,
    /// A leader resigns for its repair no earlier than this.
    may_resign_at: Mono,
    is_leader: bool,
    seen: Seen,
    /// The one timer that counts. Whatever waits for a later time arms it again when it fires.
    check_at: Option<Mono>,
}

/// A partition's metadata.
#[derive(Clone, Default, PartialEq)]
struct Seen {
    partition_epoch: i32,
    replicas: Vec<BrokerId>,
    /// The other replicas that can be asked, the in-sync ones first.
    online: Vec<BrokerId>,
}

/// What the repairs of one hole have found out.
#[derive(Default)]
struct Case {
    hole: Hole,
    since: Mono,
    /// The replicas that cannot supply the records.
    lacking: Vec<BrokerId>,
    /// The replicas that may supply them with the rest of a compacted log. Each gets one attempt.
    compacted: Vec<BrokerId>,
    /// Those whose attempt has failed since `Damaged::seen` last changed. They may have the only copy.
    incomplete: Vec<BrokerId>,
    /// The replicas that were last logged as the only ones left to wait for.
    logged: Vec<BrokerId>,
    /// All replicas that are online have responded since `Damaged::seen` last changed.
    is_settled: bool,
    /// A coordinator may have loaded the log without these records.
    was_lost: bool,
    retry_at: Mono,
    backoff_ms: i64,
}

impl Repairs {
    /// Whether a truncation has to wait. [`Self::recheck_holes`] ends the repair.
    pub fn is_running(&self, key: PartitionKey) -> bool {
        self.runs.contains_key(&key)
    }

    /// Whether the log is being replaced, which the deletion of a segment would cancel.
    pub fn holds_retention(&self, now: Mono, key: PartitionKey) -> bool {
        self.runs.get(&key).is_some_and(|run| now < run.holds_retention_until)
    }

    /// Called when a log's holes or its replicas may have changed.
    #[inline]
    pub fn check_holes(&mut self, cx: &mut Cx<'_>, table: &mut Table, key: PartitionKey) {
        let is_known = self.damaged.contains_key(&key);
        if is_known || table.get(key).is_some_and(|it| !it.log.holes().is_empty()) {
            self.on_repair_due(cx, table, key);
        }
    }

    /// Like [`Self::check_holes`] for a log that is known to have some, in the next turn.
    pub fn recheck_holes(&mut self, node: &mut Node, key: PartitionKey) {
        if let Some(damaged) = self.damaged.get_mut(&key) {
            damaged.arm(&mut node.timers, key, Mono(0));
        }
    }

    /// Brokers have been fenced or unfenced.
    pub fn recheck_all_holes(&mut self, node: &mut Node) {
        let all = self.damaged.iter_mut();
        all.for_each(|(key, damaged)| damaged.arm(&mut node.timers, *key, Mono(0)));
    }

    pub fn on_timer(&mut self, cx: &mut Cx<'_>, table: &mut Table, key: PartitionKey) {
        let damaged = self.damaged.get_mut(&key);
        if damaged.and_then(|it| it.check_at.take_if(|at| *at <= cx.now.mono)).is_some() {
            self.on_repair_due(cx, table, key);
        }
    }

    fn on_repair_due(&mut self, cx: &mut Cx<'_>, table: &mut Table, key: PartitionKey) {
        self.advance(cx, table, key);
        let is_running = !table.are_closing();
        let is_open = table.get(key).is_some_and(|it| is_running && it.role != Role::Offline);
        if !is_open || cx.node.image.partition(key.topic, key.partition).is_none() {
            if !self.is_running(key) {
                self.damaged.remove(&key);
            }
            return;
        }
        self.update_cases(cx, table, key);
        let start = start::check_start(cx, table, key);
        if start.has_moved {
            self.update_cases(cx, table, key);
        }
        let is_stale = table.stale.contains(cx.node, key);
        let Some(partition) = table.entries.get_mut(&key).and_then(Entry::open) else { return };
        let Repairs { damaged: all, runs, queue } = self;
        let Some(damaged) = all.get_mut(&key) else { return };
        if start.is_undecided {
            damaged.arm(&mut cx.node.timers, key, cx.now.mono.after_ms(START_CHECK_MS));
        }
        if runs.contains_key(&key) || partition.following.truncation.is_some() {
            return;
        }
        if damaged.cases.is_empty() {
            all.remove(&key);
            return;
        }
        let has_gaps = partition.log.config().has_gaps;
        let is_due = |case: &&mut Case| {
            let may_be_remote = Some(case.hole.end) <= start.copied_end
                && cx.now.mono < case.since.after_ms(REMOTE_INDEX_MS_MAX);
            !(case.is_settled || damaged.seen.online.is_empty() || may_be_remote)
        };
        // Whether a compacted log can take a refill depends on what it has after the hole.
        let order =
            |case: &&mut Case| (case.retry_at.max(cx.now.mono), if has_gaps { -case.hole.end.0 } else { 0 });
        let Some(case) = damaged.cases.iter_mut().filter(is_due).min_by_key(order) else { return };
        let retry_at = case.retry_at;
        // A repair may move the log start, so it needs the current config. Its timer refreshes the replica.
        if cx.now.mono < retry_at || is_stale {
            damaged.arm(&mut cx.node.timers, key, retry_at);
        } else if runs.values().all(|run| run.dir != partition.dir) {
            let whole = case.compacted.pop();
            let has_moved = whole.is_some_and(|id| partition.maybe_start_with_followers(id, cx.effects));
            let running = runs.insert(key, Run::new(partition, case.hole, &damaged.seen, whole));
            assert!(running.is_none(), "a log has one repair at a time");
            if has_moved {
                partition.fire(&mut table.fired);
                table.mark_changed(key);
            }
            self.advance(cx, table, key);
        } else if !queue.contains(&(partition.dir, key)) {
            queue.push_back((partition.dir, key));
        }
    }

    /// Brings the cases in line with the log's holes and the metadata, and decides which holes are lost.
    fn update_cases(&mut self, cx: &mut Cx<'_>, table: &mut Table, key: PartitionKey) {
        let partition =
            table.entries.get_mut(&key).and_then(Entry::open).filter(|it| it.role != Role::Offline);
        let (Some(partition), Some(image)) = (partition, cx.node.image.partition(key.topic, key.partition))
        else {
            return;
        };
        let damaged = self.damaged.entry(key).or_default();
        let own = cx.node.identity.id;
        let mut online = Vec::from_iter(
            image.replicas.iter().copied().filter(|id| *id != own && is_online(cx.node, image, *id)),
        );
        online.sort_by_key(|id| !image.isr.contains(id));
        let seen = Seen { partition_epoch: image.partition_epoch, replicas: image.replicas.to_vec(), online };
        let was_leader = std::mem::replace(&mut damaged.is_leader, image.leader == own);
        let has_changed = damaged.seen != seen;
        let is_reassigned = damaged.seen.replicas != seen.replicas;
        damaged.seen = seen;
        let mut ended = std::mem::take(&mut damaged.cases);
        let mut lost = Vec::new();
        // A repair that has failed at unknown corruption gets further once that is a hole. An election
        // resets the backoff after a failure only if it outdates a search. A new leader retries once.
        let is_due =
            ended.len() != partition.log.holes().len() || (has_changed && damaged.failures_count == 0);
        for hole in partition.log.holes() {
            let known = ended.iter().position(|case| case.hole.is_same(hole));
            let new = || Case { hole: *hole, since: cx.now.mono, ..Case::default() };
            let mut case = known.map_or_else(new, |index| ended.remove(index));
            case.is_settled &= !has_changed;
            // After a search that has ended at a compacted log, the others may have a part of the hole. And
            // they may have copied it from a replica that leaves.
            let is_outdated = (has_changed && !(case.incomplete.is_empty() && case.compacted.is_empty()))
                || (is_reassigned && !partition.log.is_lost(hole));
            if is_outdated {
                (case.incomplete, case.lacking) = Default::default();
            }
            if is_due || is_outdated {
                case.retry_at = cx.now.mono;
                case.backoff_ms = 0;
            } else if damaged.is_leader && !was_leader {
                case.retry_at = cx.now.mono;
            }
            let is_awaited = |id: &BrokerId| *id != own && !case.lacking.contains(id);
            let awaited = Vec::from_iter(image.replicas.iter().copied().filter(is_awaited));
            case.was_lost |= awaited.is_empty();
            lost.extend(awaited.is_empty().then_some(*hole));
            if awaited.is_empty() && !partition.log.is_lost(hole) {
                cx.node
                    .log_limiter
                    .log(cx.now.mono, cx.effects, Level::Error, LOST, || hole_fields(partition, hole));
            }
            let may_supply =
                |id: &BrokerId| damaged.seen.online.contains(id) && !case.incomplete.contains(id);
            let named = if awaited.iter().any(may_supply) { Vec::new() } else { awaited };
            if !named.is_empty() && named != case.logged {
                let brokers = Vec::from_iter(named.iter().map(BrokerId::to_string)).join(",");
                let fields = || [hole_fields(partition, hole), vec![("brokers", brokers)]].concat();
                let may_lead = |id: &BrokerId| image.isr.contains(id) && damaged.seen.online.contains(id);
                let message = if named.iter().any(may_lead) { ELECT } else { WAITS };
                cx.node.log_limiter.log(cx.now.mono, cx.effects, Level::Error, message, fields);
            }
            case.logged = named;
            damaged.cases.push(case);
        }
        if !damaged.cases.is_empty() || !ended.is_empty() {
            partition.cleaner.on_holes_changed();
        }
        partition.log.set_lost(lost);
        if !ended.is_empty() {
            let ended = Vec::from_iter(ended.iter().map(|case| case.hole));
            let dir = partition.log.dir().to_owned();
            let left = partition.log.holes().to_vec();
            cx.effects.dir_job(JobQueue::File, Some(partition.dir), move |disk| {
                // The next startup removes a mark that stays.
                let _ = hole_marks::remove(disk, &dir, &ended, &left);
                JobResult::Untracked
            });
        }
    }

    /// Records the outcome of a repair, and lets the next partition of its log dir have its turn.
    fn on_repair_ended(
        &mut self,
        cx: &mut Cx<'_>,
        table: &mut Table,
        key: PartitionKey,
        run: &Run,
        outcome: Outcome,
    ) {
        let Repairs { damaged, queue, .. } = self;
        if let Some(Damaged { cases, seen, .. }) = damaged.get_mut(&key)
            && let Some(case) = cases.iter_mut().find(|case| case.hole.is_same(&run.hole))
        {
            let is_outdated =
                seen.replicas != run.seen.replicas && matches!(outcome, Outcome::Searched { .. });
            case.on_outcome(cx.now.mono, if is_outdated { Outcome::Cancelled } else { outcome });
            // A replica may have returned meanwhile.
            case.is_settled &= *seen == run.seen;
        }
        if !queue.contains(&(run.dir, key)) {
            queue.push_back((run.dir, key));
        }
        self.update_cases(cx, table, key);
        // A partition in the queue may need no repair any more.
        while let Repairs { runs, queue, .. } = self
            && runs.values().all(|other| other.dir != run.dir)
            && let Some((_, next)) =
                queue.iter().position(|it| it.0 == run.dir).and_then(|at| queue.remove(at))
        {
            self.on_repair_due(cx, table, next);
        }
    }
}

impl Damaged {
    fn arm(&mut self, timers: &mut Wheel<Timer>, key: PartitionKey, at: Mono) {
        if self.check_at.is_none_or(|armed| at < armed) {
            self.check_at = Some(at);
            timers.insert(at, Timer::Repair(key));
        }
    }
}

impl Case {
    fn on_outcome(&mut self, now: Mono, outcome: Outcome) {
        let ms_max = match outcome {
            Outcome::Repaired | Outcome::Cancelled => UNKNOWN_MS_MAX,
            Outcome::NoSpace => SPACE_MS_MAX,
            Outcome::Failed => COSTLY_MS_MAX,
            Outcome::Searched { lacking, compacted, has_unknown } => {
                self.lacking.retain(|id| !lacking.contains(id) && !compacted.contains(id));
                self.lacking.extend(lacking);
                self.is_settled = !has_unknown && compacted.is_empty();
                self.compacted = compacted;
                UNKNOWN_MS_MAX
            }
            Outcome::Incomplete(id) => {
                self.incomplete.extend((!self.incomplete.contains(&id)).then_some(id));
                COSTLY_MS_MAX
            }
        };
        if self.compacted.is_empty() {
            self.backoff_ms = (2 * self.backoff_ms).clamp(BACKOFF_MS_MIN, ms_max);
            self.retry_at = now.after_ms(self.backoff_ms);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replica_that_turns_out_to_have_records_of_the_hole_is_awaited_from_then_on() {
        let mut case = Case::default();
        let [two, three] = [2, 3].map(BrokerId);
        for (lacking, compacted) in [(vec![two], vec![]), (vec![three], vec![two])] {
            case.on_outcome(Mono(0), Outcome::Searched { lacking, compacted, has_unknown: false });
        }
        assert_eq!(case.lacking, [three]);
        (0..100).for_each(|_| case.on_outcome(Mono(0), Outcome::Incomplete(two)));
        assert_eq!((case.lacking, case.incomplete), (vec![three], vec![two]));
    }

    #[test]
    fn the_pause_after_a_lasting_failure_grows_to_an_hour() {
        let mut case = Case::default();
        let pauses = Vec::from_iter((0..100).map(|_| {
            case.on_outcome(Mono(0), Outcome::Failed);
            case.retry_at.since(Mono(0)).as_millis()
        }));
        assert_eq!([pauses[0], pauses[1], pauses[18], pauses[99]], [20, 40, 3_600_000, 3_600_000]);
    }
}
