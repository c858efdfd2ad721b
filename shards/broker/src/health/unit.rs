//! One shard or log dir under the watchdog: for how long it has made no progress, and its health.

use protocol::Mono;
use storage::jobs::dir::probe_sync;

use super::{Finding, Health, Probation, State};
use crate::messages::effect::Effects;
use crate::messages::ids::CoreId;
use crate::messages::io::io_result;
use crate::messages::job::{JobQueue, JobResult};
use crate::messages::log::Level;
use crate::node::Node;
use crate::node::activity::Operation;

const PROBATION: Probation =
    Probation { first_ms: 5_000, ms_max: 80_000, stable_ms: 300_000, includes_fault: false };
/// A sync on a healthy, busy disk can take longer than the timeout of `corelog.failover=fast`.
const SYNC_TIMEOUT_MS_MIN: i64 = 5_000;

#[derive(Clone, Copy)]
pub(super) enum Subject {
    Shard(CoreId),
    Dir(u16),
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Pace {
    Moving,
    /// No progress since the previous sample.
    Waiting,
    /// No progress for half the timeout.
    Suspect,
    Stuck,
}

pub(super) struct Unit {
    pub subject: Subject,
    pub pace: Pace,
    /// False while at most the syncs of a log dir stall.
    pub blocks_writes: bool,
    pub health: Health,
    /// A shard's turn; or a log dir's writes, syncs and jobs.
    stalls: [StallTimer; 3],
    /// The earliest time of the next probe; `NEVER` while one is in flight.
    pub probe_at: Mono,
}

#[derive(Default)]
struct StallTimer {
    progress: Option<u64>,
    ms: i64,
}

impl Unit {
    pub fn new(subject: Subject) -> Self {
        Self {
            subject,
            pace: Pace::Moving,
            blocks_writes: true,
            health: Health::default(),
            stalls: Default::default(),
            probe_at: Mono(0),
        }
    }

    /// Returns whether the unit has become stuck, or has ceased to be.
    pub fn sample(&mut self, node: &Node, elapsed_ms: i64, timeout_ms: i64, effects: &mut Effects) -> bool {
        let was_stuck = self.is_stuck();
        let [work, syncs, jobs] = &mut self.stalls;
        self.pace = match self.subject {
            Subject::Shard(shard) => work.sample(
                node.identity.shared.loads.turn_began(shard).map(|began| began.0),
                elapsed_ms,
                timeout_ms,
            ),
            Subject::Dir(dir) => {
                let activity = &node.identity.dirs[usize::from(dir)].activity;
                let progress = |operation| activity.progress(operation).filter(|_| !node.dirs.is_failed(dir));
                let of_writes = work.sample(progress(Operation::Write), elapsed_ms, timeout_ms);
                let sync_timeout_ms = timeout_ms.max(SYNC_TIMEOUT_MS_MIN);
                let of_syncs = syncs.sample(progress(Operation::Sync), elapsed_ms, sync_timeout_ms);
                let of_jobs = jobs.sample(progress(Operation::Job), elapsed_ms, sync_timeout_ms);
                // A hung disk still completes what the caches can serve, so only a probe ends the stall.
                let awaits_probe = was_stuck && self.probe_at == Mono::NEVER && !node.dirs.is_failed(dir);
                let pace = if awaits_probe { Pace::Stuck } else { of_writes.max(of_syncs).max(of_jobs) };
                self.blocks_writes = of_writes >= Pace::Suspect;
                activity.set_suspect(pace >= Pace::Suspect);
                pace
            }
        };
        if was_stuck == self.is_stuck() {
            return false;
        }
        let (level, message) = match (self.subject, was_stuck) {
            (Subject::Shard(_), false) => (
                Level::Error,
                "shard is stuck; its requests wait until it runs again or their partitions move",
            ),
            (Subject::Dir(_), false) => (Level::Error, "log dir is stuck; its disk does not respond"),
            (Subject::Shard(_), true) => (Level::Info, "shard is running again"),
            (Subject::Dir(_), true) => (Level::Info, "log dir responds again"),
        };
        effects.log(level, message, vec![self.field(node)]);
        true
    }

    pub fn is_stuck(&self) -> bool {
        self.pace == Pace::Stuck
    }

    /// `leaving_count` of the unit's replicas have a successor and leave the ISR. Returns whether the unit
    /// has just resigned.
    pub fn step(&mut self, now: Mono, node: &Node, leaving_count: usize, effects: &mut Effects) -> bool {
        let was_out = self.health.is_out();
        let finding = match self.pace {
            Pace::Stuck if leaving_count > 0 || was_out => Finding::Unfit,
            Pace::Stuck | Pace::Suspect => Finding::Failing,
            Pace::Waiting | Pace::Moving => Finding::Working,
        };
        let state = self.health.step(now, finding, &PROBATION);
        match state {
            Some(State::Resigned) => {
                let fields = vec![self.field(node), ("partitions", leaving_count.to_string())];
                effects.log(Level::Warn, "giving up leaderships and leaving the ISR while stuck", fields);
            }
            Some(State::Probation { until }) => {
                let fields = vec![self.field(node), ("ms", until.since(now).as_millis().to_string())];
                effects.log(Level::Info, "staying out of the ISR for a probation", fields);
            }
            Some(State::Healthy) if was_out => {
                effects.log(Level::Info, "probation is over; rejoining the ISR", vec![self.field(node)]);
            }
            _ => {}
        }
        state == Some(State::Resigned)
    }

    /// Writes and syncs a small file. A busy disk shows progress that way, and an idle one that it hangs.
    pub fn maybe_probe(&mut self, now: Mono, node: &Node, effects: &mut Effects) {
        let Subject::Dir(dir) = self.subject else { return };
        if self.probe_at <= now && !node.dirs.is_failed(dir) {
            self.probe_at = Mono::NEVER;
            let path = node.identity.dirs[usize::from(dir)].path.clone();
            let core = node.core.0;
            effects.job(JobQueue::Probe(Some(dir)), move |disk| {
                JobResult::Probed(dir, io_result(probe_sync(disk, &path, core)))
            });
        }
    }

    pub fn field(&self, node: &Node) -> (&'static str, String) {
        match self.subject {
            Subject::Shard(shard) => ("shard", shard.0.to_string()),
            Subject::Dir(dir) => ("dir", node.identity.dirs[usize::from(dir)].path.display().to_string()),
        }
    }
}

impl StallTimer {
    /// `progress` is `None` while there is no work, and otherwise changes whenever work completes.
    fn sample(&mut self, progress: Option<u64>, elapsed_ms: i64, timeout_ms: i64) -> Pace {
        self.ms = if progress.is_some() && progress == self.progress { self.ms + elapsed_ms } else { 0 };
        self.progress = progress;
        match self.ms {
            0 => Pace::Moving,
            ms if ms >= timeout_ms => Pace::Stuck,
            ms if ms >= timeout_ms / 2 => Pace::Suspect,
            _ => Pace::Waiting,
        }
    }
}
