//! A replica that cannot write its log (full disk, no file descriptors) leaves the ISR, and rejoins once its
//! log dir takes writes again.
//!
//! AlterPartition cannot remove a leader, and fencing would take the broker's other log dirs and last
//! replicas with it. So the replica is assigned to the `LOST` directory (AssignReplicasToDirs, KIP-858), for
//! which any controller removes it from the ISR and elects another leader. As soon as the metadata shows
//! that, an open log is assigned back, so that it stays electable as a last resort.
//!
//! ```text
//! write fails -> leader waits for followers -> LOST -> assigned back -> probe succeeds -> replica rejoins
//! ```
//!
//! Each partition acts on its own failure: one that still has space or an open file keeps its role.
//! A leader that is slow, or cannot repair its log, resigns in the same way.
//!
//! `health/replica.rs` decides whether a replica may leave, and for how long. The watchdog sends the
//! assignments of stuck replicas itself, and only suspends them here.
//!
//! Invariants:
//! - The last in-sync replica stays. It retries every write, and serves reads and deletes.
//! - From the moment a leader decides to resign it rejects `acks=1`, so the new leader lacks nothing that was
//!   acknowledged.
//! - A leader that can serve fetches resigns only when the whole ISR has its records. Followers that are
//!   behind are removed first, provided that another one can take over.
//! - An unwritable follower fetches no records (`following`), so it cannot rejoin the ISR and drop out again
//!   with the next batch.

use metadata::topics::directory;
use protocol::{BrokerId, Map, Mono, Now, Offset, Set};
use storage::jobs::dir;
use storage::names::DirName;

use crate::health::replica::{PROBATION, has_successor, is_online};
use crate::health::{Finding, Health};
use crate::messages::effect::Effect;
use crate::messages::ids::PartitionKey;
use crate::messages::io::{IoFailure, IoResult, io_result};
use crate::messages::job::{JobQueue, JobResult};
use crate::messages::log::Level;
use crate::messages::timer::Timer;
use crate::node::Node;
use crate::partitions::cx::Cx;
use crate::partitions::data_path::failures;
use crate::partitions::partition::Role;
use crate::partitions::table::Table;
use crate::partitions::table::notice::Cause;
use crate::partitions::table::placement::{named_dir, report_dir, report_dir_again, report_lost};
use crate::partitions::table::state::Entry;

/// How long a leader waits for its followers to catch up before it shrinks the ISR, and how often it checks.
const DRAIN_MS_MAX: i64 = 1_000;
const DRAIN_CHECK_MS: i64 = 10;
/// A resignation that the metadata does not show is repeated after this time.
const RESEND_MS: i64 = 1_000;
const PROBE_INTERVAL_MS: i64 = 250;
/// A probe writes twice the size of the failed write, within these bounds.
const PROBE_BYTES_MIN: u64 = 64 << 10;
const PROBE_BYTES_MAX: u64 = 8 << 20;

/// The replicas of this shard that cannot be written. A partition without other replicas is never among them.
#[derive(Default)]
pub struct Unwritable {
    replicas: Map<PartitionKey, Replica>,
    /// Log dirs for which a probe is scheduled or in flight, with its size.
    probe_bytes: Map<u16, u64>,
    /// Kept after a recovery, so that a relapse is recognized.
    health: Map<PartitionKey, Health>,
    /// The replicas that the watchdog keeps out of the ISR.
    suspended: Set<PartitionKey>,
}

struct Replica {
    /// The log dir whose probe ends this state. `None` for a log that is not open: retrying to open or
    /// truncate it is its probe.
    dir: Option<u16>,
    since: Mono,
    state: State,
    /// When its timer fires.
    check_at: Mono,
    cause: Cause,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    /// It is out of the ISR, or no other replica can take over.
    Staying,
    /// A leader waits until its followers have reached `end`.
    Draining { end: Offset, since: Mono },
    /// The controller was asked to remove it.
    Resigning { sent_at: Mono },
}

impl Unwritable {
    /// A write of `size_bytes`, or file work that writes wait for, has failed in a log dir that stays online.
    pub fn on_write_failed(
        &mut self,
        cx: &mut Cx<'_>,
        table: &mut Table,
        key: PartitionKey,
        size_bytes: u64,
        failure: IoFailure,
    ) {
        let image = cx.node.image.partition(key.topic, key.partition);
        if matches!(failure, IoFailure::Broken(_)) || image.is_none_or(|image| image.replicas.len() < 2) {
            return;
        }
        self.set_unwritable(cx, table, key, size_bytes, Cause::FailedWrite);
    }

    /// Moves the leadership of a replica that still takes writes. It rejoins the ISR at once.
    pub fn resign_writable(&mut self, cx: &mut Cx<'_>, table: &mut Table, key: PartitionKey, cause: Cause) {
        if cx.node.image.metadata_version().has_directory_assignment() && !self.replicas.contains_key(&key) {
            self.set_unwritable(cx, table, key, 0, cause);
        }
    }

    fn set_unwritable(
        &mut self,
        cx: &mut Cx<'_>,
        table: &mut Table,
        key: PartitionKey,
        size_bytes: u64,
        cause: Cause,
    ) {
        let dir = table.get(key).map(|partition| partition.dir);
        let Unwritable { replicas, probe_bytes, health, .. } = self;
        let replica = replicas.entry(key).or_insert_with(|| {
            health.entry(key).or_default().step(cx.now.mono, Finding::Unfit, &PROBATION);
            Replica { dir, since: cx.now.mono, state: State::Staying, check_at: Mono::NEVER, cause }
        });
        replica.dir = dir;
        replica.cause = cause;
        if let Some(dir) = dir {
            let bytes = probe_bytes.entry(dir).or_insert_with(|| {
                cx.node.timers.insert(cx.now.mono.after_ms(PROBE_INTERVAL_MS), Timer::Probe(dir));
                PROBE_BYTES_MIN
            });
            *bytes = (2 * size_bytes).clamp(*bytes, PROBE_BYTES_MAX);
        }
        self.check_writable(cx, table, key);
    }

    /// The watchdog takes a replica out of the ISR, or lets it rejoin.
    pub fn set_suspended(&mut self, table: &mut Table, node: &Node, key: PartitionKey, is_suspended: bool) {
        let suspended = &mut self.suspended;
        _ = if is_suspended { suspended.insert(key) } else { suspended.remove(&key) };
        self.apply_restrictions(table, node, key);
    }

    /// Tells a partition whether it may fetch records, and accept `acks=1`.
    fn apply_restrictions(&mut self, table: &mut Table, node: &Node, key: PartitionKey) {
        let Some(partition) = table.entries.get_mut(&key).and_then(Entry::partition) else { return };
        let Unwritable { replicas, suspended, .. } = self;
        let state = replicas.get(&key).map(|replica| replica.state);
        let is_suspended = suspended.contains(&key);
        let image = node.image.partition(key.topic, key.partition);
        let is_leaving = is_suspended && image.is_some_and(|image| has_successor(node, image, true));
        partition.is_unwritable = is_suspended || state.is_some();
        partition.isr.set_resigning(state.is_some_and(|state| state != State::Staying));
        if std::mem::replace(&mut partition.isr.is_suspended, is_leaving) && !is_leaving {
            partition.complete_produces(&mut table.responses);
        }
        partition.fire(&mut table.fired);
        table.replication.dirty.push(key);
    }

    /// The timer of an unwritable replica has fired.
    pub fn on_timer(&mut self, cx: &mut Cx<'_>, table: &mut Table, key: PartitionKey) {
        if let Some(replica) = self.replicas.get_mut(&key).filter(|it| it.check_at <= cx.now.mono) {
            replica.check_at = Mono::NEVER;
            self.check_writable(cx, table, key);
        }
    }

    /// Takes a replica's next step after a failure, a timer or a change of its metadata.
    pub fn check_writable(&mut self, cx: &mut Cx<'_>, table: &mut Table, key: PartitionKey) {
        if self.suspended.contains(&key) {
            self.apply_restrictions(table, cx.node, key);
        }
        let is_lost = named_dir(cx.node, key) == Some(directory::LOST);
        if is_lost
            && let Some(dir) = table.get(key).map(|partition| partition.dir)
            && !table.is_move_reported(key)
        {
            report_dir(table, cx.node, key, dir);
        }
        let Some(replica) = self.replicas.get(&key) else { return };
        let state = replica.state;
        let dir = replica.dir;
        let cause = replica.cause;
        if cause != Cause::FailedWrite
            && table.get(key).is_some_and(|it| {
                !matches!(it.role, Role::Leader(_))
                    || (cause == Cause::Slow && !it.isr.can_spare(cx.node.identity.id, it.min_isr()))
            })
        {
            // The leadership has moved, or the ISR needs this replica after all.
            return self.clear_unwritable(table, cx.now, cx.node, key);
        }
        let open = table.get(key).map(|partition| (partition.dir, partition.role));
        if open.is_some_and(|(open_in, role)| dir != Some(open_in) || role == Role::Offline) {
            // The log was opened, was moved to another log dir, or has failed with its log dir.
            return self.clear_unwritable(table, cx.now, cx.node, key);
        }
        let image = cx.node.image.partition(key.topic, key.partition);
        let state = if is_lost {
            State::Staying
        } else if image.is_some_and(|image| has_successor(cx.node, image, open.is_some())) {
            self.resign(cx, table, key, state)
        } else {
            withdraw(table, cx.node, key, state);
            State::Staying
        };
        let Some(replica) = self.replicas.get_mut(&key) else { return };
        replica.state = state;
        let check_at = match state {
            State::Staying => Mono::NEVER,
            State::Draining { since, .. } if cx.now.mono < since.after_ms(DRAIN_MS_MAX) => {
                cx.now.mono.after_ms(DRAIN_CHECK_MS)
            }
            State::Draining { .. } | State::Resigning { .. } => cx.now.mono.after_ms(RESEND_MS),
        };
        if check_at < replica.check_at {
            replica.check_at = check_at;
            cx.node.timers.insert(check_at, Timer::Unwritable(key));
        }
        self.apply_restrictions(table, cx.node, key);
    }

    /// Returns the next state of an unwritable replica when another replica can take over.
    fn resign(&mut self, cx: &mut Cx<'_>, table: &mut Table, key: PartitionKey, state: State) -> State {
        let has_dirs = cx.node.image.metadata_version().has_directory_assignment();
        let is_moving = table.is_move_reported(key);
        let partition = table.entries.get_mut(&key).and_then(Entry::open);
        let leader = partition.filter(|partition| matches!(partition.role, Role::Leader(_)));
        let (end, since) = match state {
            State::Resigning { sent_at } if cx.now.mono < sent_at.after_ms(RESEND_MS) => return state,
            State::Resigning { .. } => (Offset::NONE, cx.now.mono),
            State::Draining { end, since } => (end, since),
            State::Staying => (leader.as_ref().map_or(Offset::NONE, |it| it.log.planned_end()), cx.now.mono),
        };
        if is_moving || !self.drain(table, cx.now, cx.node, key, end, since) {
            return State::Draining { end, since };
        }
        if !has_dirs {
            // This `metadata.version` has no `LOST` directory. A follower is removed from the ISR by its
            // leader. A leader exits after `log.dir.failure.timeout.ms`, as in Kafka.
            let timeout_ms = table.identity.config.fixed.log_dir_failure_timeout_ms;
            let image = cx.node.image.partition(key.topic, key.partition);
            if cx.now.mono >= since.after_ms(timeout_ms)
                && image.is_some_and(|it| it.leader == table.identity.id)
            {
                let details =
                    "a leader cannot write its log, and cannot resign below metadata.version 3.7-IV2";
                cx.effects.push(Effect::Fatal(details.into()));
            }
            return State::Draining { end, since };
        }
        if !matches!(state, State::Resigning { .. })
            && let Some(entry) = table.entries.get(&key)
        {
            let fields = vec![("partition", DirName::current(&entry.topic, key.partition))];
            let message = match self.replicas.get(&key).map(|replica| replica.cause) {
                Some(Cause::Slow) => "the leader is slow; moving the leadership to another replica",
                Some(Cause::NoSpaceToRepair) => {
                    "the leader has no space to repair its log; moving the leadership to another replica"
                }
                Some(Cause::FailedRepair) => {
                    "the leader's repair keeps failing; moving the leadership to another replica"
                }
                _ => "the replica cannot write its log; leaving the ISR until it can",
            };
            cx.effects.log(Level::Warn, message, fields);
        }
        report_lost(cx.node, key);
        State::Resigning { sent_at: cx.now.mono }
    }

    /// Returns whether the leadership can move without losing a record before `end`. Shrinks the ISR if
    /// followers take too long to catch up.
    fn drain(
        &mut self,
        table: &mut Table,
        now: Now,
        node: &Node,
        key: PartitionKey,
        end: Offset,
        since: Mono,
    ) -> bool {
        let Some(leader) = table.entries.get_mut(&key).and_then(Entry::open) else { return true };
        let (Some(context), Some(image)) =
            (leader.isr_context(now, node), node.image.partition(key.topic, key.partition))
        else {
            return true;
        };
        // A later write that failed has lowered the planned end.
        let isr = &mut leader.isr;
        let end = end.min(context.planned_end);
        if isr.have_all_reached(end, context.hw) {
            return true;
        }
        // A leader that still takes writes is better than an ISR below `min.insync.replicas`.
        let works = self.replicas.get(&key).is_some_and(|it| it.cause != Cause::FailedWrite);
        if works || now.mono < since.after_ms(DRAIN_MS_MAX) {
            return false;
        }
        let can_lead = |id: &BrokerId| {
            *id != node.identity.id && isr.has_reached(*id, end, context.hw) && is_online(node, image, *id)
        };
        if isr.members.iter().any(can_lead) && isr.maybe_shrink_to(end, &context) {
            table.replication.proposed.push(key);
        }
        false
    }

    /// Tests a log dir that has unwritable replicas.
    pub fn probe(&mut self, cx: &mut Cx<'_>, table: &mut Table, dir: u16) {
        let is_needed = self.replicas.values().any(|replica| replica.dir == Some(dir));
        let size_bytes = self.probe_bytes.get(&dir).copied();
        let Some(size_bytes) = size_bytes.filter(|_| is_needed && !cx.node.dirs.is_failed(dir)) else {
            self.probe_bytes.remove(&dir);
            return;
        };
        let path = table.identity.dirs[usize::from(dir)].path.clone();
        let core = table.core.0;
        cx.effects.dir_job(JobQueue::BackgroundFile(None), Some(dir), move |disk| {
            JobResult::Probed(dir, io_result(dir::probe(disk, &path, core, size_bytes)))
        });
    }

    /// A probe has ended. If it succeeded, the replicas whose probation is over write again.
    pub fn on_probed(&mut self, cx: &mut Cx<'_>, table: &mut Table, dir: u16, result: IoResult<()>) {
        cx.node.timers.insert(cx.now.mono.after_ms(PROBE_INTERVAL_MS), Timer::Probe(dir));
        match result {
            Ok(()) => failures::record_space(cx, table, dir),
            Err(IoFailure::Full(_)) => return,
            Err(failure) => return failures::on_io_failure(cx, table, dir, failure),
        }
        // A resigning replica waits at least `RESEND_MS`, so that its resignation takes effect. Its own
        // writes may still fail although the log dir's probe has succeeded.
        let is_over = |replica: &Replica| {
            let least_ms = if replica.state == State::Staying { 0 } else { RESEND_MS };
            replica.dir == Some(dir) && replica.since.after_ms(least_ms) <= cx.now.mono
        };
        let over = self.replicas.iter().filter(|(_, replica)| is_over(replica));
        let mut keys: Vec<PartitionKey> = over.map(|(key, _)| *key).collect();
        keys.sort_unstable();
        for key in keys {
            let health = self.health.entry(key).or_default();
            health.step(cx.now.mono, Finding::Working, &PROBATION);
            if !health.is_out() {
                self.clear_unwritable(table, cx.now, cx.node, key);
            }
        }
    }

    fn clear_unwritable(&mut self, table: &mut Table, now: Now, node: &mut Node, key: PartitionKey) {
        let Some(replica) = self.replicas.remove(&key) else { return };
        self.health.entry(key).or_default().reinstate(now.mono, &PROBATION);
        withdraw(table, node, key, replica.state);
        self.apply_restrictions(table, node, key);
    }

    /// The partition is no longer assigned to this broker.
    pub fn forget(&mut self, key: PartitionKey) {
        self.replicas.remove(&key);
        self.health.remove(&key);
    }
}

/// Cancels a resignation that may still be in flight, by reporting the replica's real log dir again.
fn withdraw(table: &mut Table, node: &mut Node, key: PartitionKey, state: State) {
    if matches!(state, State::Resigning { .. }) {
        report_dir_again(table, node, key);
    }
}
