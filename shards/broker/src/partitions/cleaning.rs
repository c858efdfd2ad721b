//! Compaction: which log of this core is cleaned next, and what follows from each step of that. The work itself is a job
//! (`storage::jobs::clean`); this knows no record.
//!
//! One log of the node is cleaned at a time, so that the memory for keys and the bytes a second are those that are set. Cores take
//! turns, of which core 0 keeps the list; each cleans its dirtiest log, and comes again as soon as that is done. A log that cannot
//! be read is set aside until the next start; the others go on.
//!
//! Invariants:
//! - a cleaning belongs to one life of its partition;
//! - a core has its turn for as long as something of a cleaning is under way there, and no longer.

use std::cmp::Reverse;
use std::collections::VecDeque;

use metadata::config::topic::TopicConfig;
use protocol::{Mono, Now, Rng};
use storage::jobs::clean::{CleanError, CleanedCopy, Cleaning, KeyBudget, Progress};
use storage::jobs::replace;
use storage::log::clean::{CleanRules, Dirtiness, Replaceable};
use storage::names::DirName;
use storage::work::Replace;

use super::life::{Entry, Stage};
use super::partition::{Partition, Role};
use super::upkeep::Removal;
use super::{Again, Operation, Partitions};
use crate::messages::effect::Effects;
use crate::messages::ids::{CoreId, PartitionKey, Token};
use crate::messages::io::{IoFailure, IoResult, io_failure, io_result};
use crate::messages::job::{CleanerStep, JobQueue, JobResult};
use crate::messages::log::Level;
use crate::messages::mesh::{CleanerPermit, Mesh};
use crate::messages::timer::{MaintenanceTask, Timer};
use crate::node::Node;
use crate::report::CleanerReport;

/// Who keeps the list of turns.
const KEEPER: CoreId = CoreId(0);

/// What a core knows of cleaning beside the operations under way.
#[derive(Default)]
pub(super) struct Cleaner {
    /// What rounds have found since the last turn: the log that failed least often, and of those the dirtiest.
    dirtiest: Option<(Reverse<u32>, Dirtiness, PartitionKey)>,
    /// This core has its turn, or waits for it.
    has_asked: bool,
    /// Of core 0: who has the turn, and behind them who waits for it.
    turns: VecDeque<CoreId>,
    /// The log that is being cleaned. Retention leaves it alone meanwhile, or they would undo each other's work.
    pub at: Option<PartitionKey>,
    /// When that began.
    began: Mono,
    /// Waits, so as to move no more bytes a second than it may.
    resting: Option<(PartitionKey, Box<Cleaning>)>,
    /// How dirty the dirtiest log is that this round has come to so far.
    ratio: f64,
    /// What whoever looks at the node is told.
    pub seen: CleanerReport,
}

/// A copy takes the place of some segments.
pub(super) struct Replacing {
    cleaning: Box<Cleaning>,
    copy: CleanedCopy,
    work: Replace,
}

impl Partitions {
    /// The round of the cleaner has come to a partition.
    pub(super) fn weigh(&mut self, now: Now, node: &mut Node, key: PartitionKey, effects: &mut Effects) {
        let is_moving = self.is_moving(key);
        let Some(partition) = self.get(key).filter(|_| !is_moving) else { return };
        let serves = matches!(partition.role, Role::Leader(_)) || partition.followed().is_some();
        if !partition.config.is_compacted() || !serves || partition.following.cut.is_some() {
            return;
        }
        let rules = rules(&partition.config);
        let (dirty_bytes, Dirtiness { ratio, .. }) = partition.log.dirt(now.wall, &rules);
        if let Some(bytes) = &mut partition.uncleanable_bytes {
            *bytes = dirty_bytes;
            return;
        }
        let failures = Reverse(partition.clean_failures);
        let has_rolled = partition.log.roll_for_cleaner(now, &rules);
        let dirtiness = partition.log.dirtiness(now.wall, &rules);
        if has_rolled {
            self.note_changed(key);
            self.work(node, key, effects);
        }
        self.cleaner.ratio = ratio.max(self.cleaner.ratio);
        let dirtiest = &mut self.cleaner.dirtiest;
        if let Some(dirtiness) = dirtiness
            && dirtiest.is_none_or(|(others, other, _)| (failures, dirtiness) > (others, other))
        {
            *dirtiest = Some((failures, dirtiness, key));
        }
    }

    /// The round is over: if it has found something, this core wants to clean.
    pub(super) fn want_to_clean(&mut self, node: &mut Node) {
        self.cleaner.seen.dirtiest_ratio = std::mem::take(&mut self.cleaner.ratio);
        if self.cleaner.dirtiest.is_some() && !std::mem::replace(&mut self.cleaner.has_asked, true) {
            node.send(KEEPER, Mesh::Cleaner(CleanerPermit::Request));
        }
    }

    /// A core speaks of turns.
    pub fn on_clean_turn(
        &mut self,
        now: Now,
        node: &mut Node,
        from: CoreId,
        turn: CleanerPermit,
        effects: &mut Effects,
    ) {
        let turns = &mut self.cleaner.turns;
        match turn {
            CleanerPermit::Grant => return self.clean_dirtiest(now, node, effects),
            CleanerPermit::Request => {
                turns.push_back(from);
                if turns.len() > 1 {
                    return;
                }
            }
            CleanerPermit::Release => {
                assert_eq!(turns.pop_front(), Some(from), "whoever has the turn ends it")
            }
        }
        if let Some(next) = turns.front() {
            node.send(*next, Mesh::Cleaner(CleanerPermit::Grant));
        }
    }

    /// It is this core's turn: the dirtiest log is cleaned.
    fn clean_dirtiest(&mut self, now: Now, node: &mut Node, effects: &mut Effects) {
        let settings = &node.layers.settings;
        let budget = KeyBudget {
            bytes: settings.read::<i64>("log.cleaner.dedupe.buffer.size").max(0) as u64,
            load_factor: settings.read("log.cleaner.io.buffer.load.factor"),
        };
        let mut rng = Rng::new(self.rng.next_u64());
        let dirtiest = self.cleaner.dirtiest.take().filter(|_| self.queue.stage < Stage::Closing);
        let plan = dirtiest.filter(|(.., key)| !self.is_moving(*key)).and_then(|(_, _, key)| {
            let partition = self.get(key)?;
            Some((key, partition.log.plan_cleaning(now.wall, &rules(&partition.config))?))
        });
        match plan {
            Some((key, plan)) => {
                (self.cleaner.at, self.cleaner.began) = (Some(key), now.mono);
                let cleaning = Box::new(Cleaning::new(plan, budget, &mut rng));
                self.go_on_cleaning(node, key, cleaning, effects);
            }
            // It was deleted, or is cleaned no more.
            None => self.end_clean_turn(node),
        }
    }

    /// Nothing of a cleaning is under way any more.
    pub(super) fn end_clean_turn(&mut self, node: &mut Node) {
        self.cleaner.at = None;
        self.cleaner.has_asked = false;
        node.send(KEEPER, Mesh::Cleaner(CleanerPermit::Release));
    }

    /// The log of which a cleaning is under way. For the simulator.
    pub(super) fn check_cleaning(&self) {
        let of_operations = self.operations.values().filter_map(|(key, operation)| {
            matches!(operation, Operation::Clean | Operation::Replace(_)).then_some(*key)
        });
        let of_again =
            self.again.iter().filter_map(|(key, what)| matches!(what, Again::Replace(_)).then_some(*key));
        let resting = self.cleaner.resting.iter().map(|(key, _)| *key);
        let under_way: Vec<PartitionKey> = of_operations.chain(of_again).chain(resting).collect();
        assert_eq!(under_way, Vec::from_iter(self.cleaner.at), "a turn lasts as long as its cleaning");
        assert!(self.cleaner.has_asked || self.cleaner.at.is_none(), "nobody cleans without having asked");
    }

    fn go_on_cleaning(
        &mut self,
        node: &mut Node,
        key: PartitionKey,
        mut cleaning: Box<Cleaning>,
        effects: &mut Effects,
    ) {
        let token = self.begin(node, key, Operation::Clean);
        effects.job(JobQueue::Long, move |disk| {
            let came_to = cleaning.step(disk);
            JobResult::Cleaned(token, Box::new(CleanerStep { cleaning, result: came_to }))
        });
    }

    /// A step has ended.
    pub fn cleaned(
        &mut self,
        now: Now,
        node: &mut Node,
        token: Token,
        stepped: CleanerStep,
        effects: &mut Effects,
    ) {
        let Some((key, _)) = self.end(token) else { return };
        let CleanerStep { cleaning, result: came_to } = stepped;
        let is_running = self.queue.stage < Stage::Closing;
        let partition = self.entries.get_mut(&key).and_then(Entry::open);
        let goes_on = |open: &&mut Partition| {
            is_running
                && open.role != Role::Offline
                && open.config.is_compacted()
                && open.following.cut.is_none()
        };
        let Some(partition) = partition.filter(goes_on) else {
            self.drop_cleaning(node, key, cleaning, effects);
            return self.step(node, key, effects);
        };
        match came_to {
            Ok(Progress::More) => self.pace_cleaning(now, node, key, cleaning, effects),
            Ok(Progress::Copied(copy)) => match partition.log.begin_replacement(&copy.old) {
                Replaceable::Yes(work) => {
                    self.replace(node, key, Box::new(Replacing { cleaning, copy, work }), effects);
                }
                Replaceable::Gone => self.pace_cleaning(now, node, key, cleaning, effects),
                Replaceable::Changed => {
                    partition.clean_failures += 1;
                    self.drop_cleaning(node, key, cleaning, effects);
                }
            },
            Ok(Progress::Done(end)) => {
                partition.log.set_cleaned(end);
                partition.clean_failures = 0;
                let totals = cleaning.totals();
                let seen = &mut self.cleaner.seen;
                (seen.last_before, seen.last_after) = (totals.before, totals.after);
                let room: i64 = node.layers.settings.read("log.cleaner.dedupe.buffer.size");
                seen.last_key_percent = 100 * totals.key_bytes / room.max(1) as u64;
                seen.last_ms = now.mono.since(self.cleaner.began).as_millis() as u64;
                let fields = vec![
                    ("partition", DirName::current(&partition.topic, key.partition)),
                    partition.epoch_field(),
                    ("end", end.0.to_string()),
                    ("before", totals.before.to_string()),
                    ("after", totals.after.to_string()),
                ];
                effects.log(Level::Debug, "compacted log", fields);
                self.note_changed(key);
                self.end_clean_turn(node);
                self.retain(now, node, key, effects);
                self.begin_round(now, node, MaintenanceTask::Clean, effects);
            }
            Err(CleanError::Io(error)) => {
                partition.clean_failures += 1;
                let (dir, failure) = (partition.dir, io_failure(&error));
                // Whoever has something to write finds out by himself that there is no room.
                if !matches!(failure, IoFailure::Full(_)) {
                    self.failed(node, dir, failure, effects);
                }
                self.drop_cleaning(node, key, cleaning, effects);
            }
            Err(CleanError::Unreadable(file, position)) => {
                // Retention may have taken the segment away meanwhile.
                if partition.log.has_file(file) {
                    partition.uncleanable_bytes =
                        Some(partition.log.dirt(now.wall, &rules(&partition.config)).0);
                    let fields = vec![
                        ("partition", DirName::current(&partition.topic, key.partition)),
                        partition.epoch_field(),
                        ("segment", file.base.0.to_string()),
                        ("position", position.to_string()),
                    ];
                    let what = "log cleaner found a corrupt batch; partition is uncleanable until restart";
                    effects.log(Level::Error, what, fields);
                }
                self.drop_cleaning(node, key, cleaning, effects);
            }
        }
        self.step(node, key, effects);
    }

    /// Goes on with a cleaning, or lets it rest first for what it has moved.
    fn pace_cleaning(
        &mut self,
        now: Now,
        node: &mut Node,
        key: PartitionKey,
        mut cleaning: Box<Cleaning>,
        effects: &mut Effects,
    ) {
        let moved = cleaning.take_moved();
        self.cleaner.seen.moved_bytes += moved;
        self.page_cache.pass(moved);
        let rate: f64 = node.layers.settings.read("log.cleaner.io.max.bytes.per.second");
        let rest_ms = (moved as f64 * 1000.0 / rate.max(1.0)) as i64;
        if rest_ms > 0 {
            self.cleaner.resting = Some((key, cleaning));
            node.timers.insert(now.mono.after_ms(rest_ms), Timer::Clean);
        } else {
            self.go_on_cleaning(node, key, cleaning, effects);
        }
    }

    /// A cleaning has rested.
    pub(super) fn wake_cleaning(&mut self, node: &mut Node, effects: &mut Effects) {
        let Some((key, cleaning)) = self.cleaner.resting.take() else { return };
        if self.get(key).is_some() {
            self.go_on_cleaning(node, key, cleaning, effects);
        } else {
            self.end_clean_turn(node);
        }
    }

    /// The node stops, or the partition leaves: a cleaning that rests does not go on.
    pub(super) fn forget_cleaning(
        &mut self,
        node: &mut Node,
        only: Option<PartitionKey>,
        effects: &mut Effects,
    ) {
        let resting = self.cleaner.resting.take_if(|(key, _)| only.is_none_or(|only| only == *key));
        if let Some((key, cleaning)) = resting {
            self.drop_cleaning(node, key, cleaning, effects);
        }
    }

    /// Removes what a cleaning has begun to write; that ends the turn. What stays behind is removed when the log is opened next.
    fn drop_cleaning(
        &mut self,
        node: &mut Node,
        key: PartitionKey,
        cleaning: Box<Cleaning>,
        effects: &mut Effects,
    ) {
        let token = self.begin(node, key, Operation::Clean);
        effects.job(JobQueue::File, move |disk| {
            let _ = cleaning.discard(disk);
            JobResult::FileWork(token, Ok(()))
        });
    }

    /// Names of files change in the order in which segments are given up and rolled.
    pub(super) fn replace(
        &mut self,
        node: &mut Node,
        key: PartitionKey,
        replacing: Box<Replacing>,
        effects: &mut Effects,
    ) {
        let work = replacing.work.clone();
        let token = self.begin(node, key, Operation::Replace(replacing));
        effects.job(JobQueue::File, move |disk| {
            JobResult::FileWork(token, io_result(replace::replace(disk, &work)))
        });
    }

    /// A copy has taken the place of some segments, or cannot.
    pub(super) fn on_replaced(
        &mut self,
        now: Now,
        node: &mut Node,
        key: PartitionKey,
        mut replacing: Box<Replacing>,
        result: IoResult<()>,
        effects: &mut Effects,
    ) {
        // Files that have begun to change their names are for the next start, if not for this one.
        replacing.cleaning.claim();
        let is_running = self.queue.stage < Stage::Closing;
        let Some(partition) = self.get(key) else {
            return self.drop_cleaning(node, key, replacing.cleaning, effects);
        };
        let dir = partition.dir;
        match result {
            Ok(()) => {
                let Replacing { cleaning, copy, work } = *replacing;
                partition.log.replaced(copy.segment, &copy.old, now.wall);
                self.remove_later(now, node, work.delay_ms, Removal::Segments(work.leftovers()));
                self.note_changed(key);
                if is_running {
                    self.pace_cleaning(now, node, key, cleaning, effects);
                } else {
                    self.drop_cleaning(node, key, cleaning, effects);
                }
            }
            Err(failure) => {
                self.failed(node, dir, failure, effects);
                if let IoFailure::Broken(_) = failure {
                    self.drop_cleaning(node, key, replacing.cleaning, effects);
                } else {
                    // Until it has its place nothing of the log may be given up.
                    self.later(now, node, key, Again::Replace(replacing));
                }
            }
        }
    }
}

fn rules(config: &TopicConfig) -> CleanRules {
    CleanRules {
        dirty_ratio_min: config.min_cleanable_dirty_ratio,
        lag_ms_min: config.min_compaction_lag_ms,
        lag_ms_max: config.max_compaction_lag_ms,
        delete_retention_ms: config.delete_retention_ms,
    }
}
