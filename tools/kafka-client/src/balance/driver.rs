//! The driver's step: read the cluster, decide what is due, take the lease, and send it.

use super::admin::{Admin, Denials};
use super::decommission::{self, Action};
use super::history::History;
use super::lease::{Claim, Lease, Priority};
use super::min_isr::MinIsrCheck;
use super::moves::{self, Phase};
use super::progress::Progress;
use super::queue::{self, Queue};
use super::record::{Record, RecordedMove};
use super::saved::SavedPlan;
use super::snapshot::Snapshot;
use super::status::{Event, Stall, State, Status};
use super::throttle;
use crate::admin::offsets::PartitionName;
use crate::failure::Exception;
use planner::{Cluster, Goals, Move, Plan, Reason, Scope};
use protocol::ErrorCode;
use std::mem::take;

const SUPERSEDED: &str = "another run has cancelled this one or taken it over";
const DENIALS_AGE_MS_MAX: u64 = 30_000;
/// How often the throttled replicas are read, with one request for each topic that moves.
const THROTTLES_CHECK_MS: u64 = 2_000;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Task {
    /// Also empties the brokers whose decommission has begun, but does not unregister them.
    Balance,
    Decommission(Vec<i32>),
    /// Takes the lease from any other driver, cancels the recorded moves, and ends the decommission of these
    /// brokers.
    Cancel(Vec<i32>),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    pub goals: Goals,
    /// Per broker and direction. A rate that is already set is kept.
    pub throttle_bytes_per_second: u64,
    /// The copies that one broker sends or receives at a time.
    pub moves_per_broker_max: usize,
    /// A move is stalled when it has come no closer to its end for this long.
    pub stall_after_ms: u64,
    /// A move is cancelled when its target has been down for this long.
    pub cancel_after_ms: u64,
    /// Recorded with each decommission that this driver begins. It has no dot and no slash.
    pub owner: Option<String>,
    /// Steps measure traffic and sizes over this time. Without it, the traffic of [`Driver::measure`] stays
    /// as it is, and a size counts at once.
    pub traffic_window_ms: Option<u64>,
}

#[derive(Debug)]
pub struct Driver {
    /// May change between steps.
    pub settings: Settings,
    task: Task,
    /// Takes the place of the planner.
    saved: Option<SavedPlan>,
    lease: Lease,
    history: History,
    /// Kept when a step fails, for the next status.
    events: Vec<Event>,
    run: Run,
}

/// The state that is reset when a run ends.
#[derive(Debug, Default)]
struct Run {
    queue: Queue,
    progress: Progress,
    brokers: decommission::Brokers,
    min_isr: MinIsrCheck,
    /// When a move was last in flight or something was last sent.
    active_ms: Option<u64>,
    /// Whether a broker was down or had a failed log dir when the run began.
    began_degraded: Option<bool>,
    denials: Denials,
    denials_read_ms: Option<u64>,
    throttles_read_ms: u64,
}

/// What one step sends.
#[derive(Default, PartialEq)]
struct Work {
    brokers: Vec<Action>,
    cancel: Vec<(RecordedMove, String)>,
    ended: Vec<(RecordedMove, Phase)>,
    rethrottle: Vec<[RecordedMove; 2]>,
    start: Vec<Move>,
    elect: Vec<PartitionName>,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            goals: Goals::default(),
            throttle_bytes_per_second: 30 << 20,
            moves_per_broker_max: 2,
            stall_after_ms: 60_000,
            cancel_after_ms: 300_000,
            owner: None,
            traffic_window_ms: None,
        }
    }
}

impl Task {
    /// The brokers to decommission.
    pub(super) fn leaving(&self) -> &[i32] {
        if let Self::Decommission(brokers) = self { brokers } else { &[] }
    }
}

impl Settings {
    /// A full disk is relieved to the default margin below the limit. 100 means no limit.
    pub fn set_disk_limit(&mut self, percent: u8) {
        let default = Goals::default();
        let margin = if percent == 100 { 0 } else { default.disk_percent_max - default.disk_percent_target };
        self.goals.disk_percent_max = percent;
        self.goals.disk_percent_target = percent.saturating_sub(margin);
    }
}

impl Driver {
    /// `name` is shown to other drivers. No two that run at once may share it, and a driver takes over
    /// at once from a crashed one of the same name.
    #[must_use]
    pub fn new(name: &str, task: Task, settings: Settings) -> Self {
        let priority = match task {
            Task::Balance => Priority::Low,
            Task::Decommission(_) => Priority::Urgent,
            Task::Cancel(_) => Priority::Forced,
        };
        let lease = Lease::new(name, priority);
        let history = History::default();
        Self { settings, task, saved: None, lease, history, events: Vec::new(), run: Run::default() }
    }

    /// From now on a balance makes only the moves of this plan. A step fails if the plan is outdated before
    /// its first move.
    pub fn follow(&mut self, saved: SavedPlan) {
        self.saved = Some(saved);
    }

    /// Takes a sample of the traffic. A rate is known after [`super::INTERVALS_COUNT`] intervals between
    /// samples.
    pub fn measure(&mut self, admin: &mut dyn Admin, snapshot: &Snapshot, now_ms: u64) {
        let has_window = self.settings.traffic_window_ms.is_some();
        self.history.traffic.sample(admin, snapshot, !has_window, now_ms);
    }

    /// The partitions whose rate leaves out a burst.
    #[must_use]
    pub fn bursts_count(&self) -> usize {
        self.history.traffic.bursts_count()
    }

    /// Takes a sample of what fills the disks, if one is due and a plan has a use for it.
    pub fn maybe_measure_space(&mut self, admin: &mut dyn Admin, snapshot: &Snapshot, now_ms: u64) {
        let plans = self.saved.is_none() && !matches!(self.task, Task::Cancel(_));
        if plans
            && self.settings.goals.load_margin_percent.is_some()
            && self.history.space.is_due(snapshot, self.settings.traffic_window_ms, now_ms)
        {
            self.history.space.sample(admin, snapshot, now_ms);
        }
    }

    /// The moves that a run would start from this state.
    #[must_use]
    pub fn plan(&self, snapshot: &Snapshot, denials: &Denials) -> Plan {
        self.preview(planner::plan, snapshot, denials)
    }

    /// As `plan`, without the moves that wait for others. This is what can be saved.
    #[must_use]
    pub fn plan_first_stage(&self, snapshot: &Snapshot, denials: &Denials) -> Plan {
        self.preview(planner::plan_first_stage, snapshot, denials)
    }

    /// Call this about once a second until the state is final, also after an error that `is_transient`.
    /// `now_ms` is of any monotonic clock.
    pub fn step(&mut self, admin: &mut dyn Admin, now_ms: u64) -> Result<Status, Exception> {
        let record = Record::read(admin)?;
        let (state, problems) = match self.lease.check(admin, &record, now_ms)? {
            Claim::Free | Claim::Held => self.advance(admin, record, now_ms)?,
            Claim::Pending => (self.run.progress.state(), self.run.queue.problems()),
            Claim::Taken(holder) => self.wait_behind(admin, record, &holder, now_ms)?,
            Claim::Lost => (State::Incomplete, vec![SUPERSEDED.to_owned()]),
        };
        let state = self.run.brokers.delay_stop(state, now_ms);
        let counts = self.run.progress.status(self.run.queue.pending(), now_ms);
        let mut imbalances = self.run.queue.imbalances();
        let has_window = self.task == Task::Balance && self.settings.traffic_window_ms.is_some();
        let is_measuring = has_window && self.history.traffic.samples_count <= super::INTERVALS_COUNT;
        imbalances.extend(is_measuring.then(|| "still measuring the load of the first window".to_owned()));
        if state.is_final() {
            self.run = Run::default();
            self.history.on_run_ended(now_ms);
        }
        Ok(Status { state, problems, imbalances, events: take(&mut self.events), ..counts })
    }

    /// Gives up the lease, so that the next driver need not wait for it to expire. Moves in flight go on.
    pub fn release(&mut self, admin: &mut dyn Admin) -> Result<(), Exception> {
        self.lease.release(admin)
    }

    /// Alike log dirs may prove to be separate disks once the moves have filled them, so a plan is partial.
    fn preview(&self, plan: fn(&Cluster, &Goals) -> Plan, snapshot: &Snapshot, denials: &Denials) -> Plan {
        let mut cluster = self.history.describe(snapshot, denials, false, 0);
        let goals = self.goals(snapshot);
        let shared = plan(&cluster, &goals);
        let dirs = cluster.brokers.iter_mut().flat_map(|broker| &mut broker.dirs);
        let is_guess = dirs.filter_map(|dir| dir.volume.take()).count() > 0 && goals.leaving.is_empty();
        let is_open = is_guess && !shared.moves.is_empty() && !shared.problems.is_empty();
        let may_fit = is_open && plan(&cluster, &goals).problems.is_empty();
        if may_fit { Plan { problems: Vec::new(), is_partial: true, ..shared } } else { shared }
    }

    fn goals(&self, snapshot: &Snapshot) -> Goals {
        let mut goals = self.settings.goals.clone();
        goals.leaving.extend(&snapshot.record.leaving);
        if let Task::Decommission(brokers) = &self.task {
            goals.leaving.extend(brokers);
            goals.scope = Scope::Evacuate;
            goals.replace_offline_after_ms = None;
        }
        goals.leaving.sort_unstable();
        goals.leaving.dedup();
        goals
    }

    fn advance(
        &mut self,
        admin: &mut dyn Admin,
        record: Record,
        now_ms: u64,
    ) -> Result<(State, Vec<String>), Exception> {
        let Some(snapshot) = self.observe(admin, record, now_ms)? else {
            return Ok((State::Incomplete, vec![SUPERSEDED.to_owned()]));
        };
        let mut work = Work::default();
        let hands_back = self.hands_back(&snapshot);
        if hands_back {
            self.run.progress.hand_over();
            work.brokers = self.run.brokers.due(&self.task, &snapshot);
        } else {
            work = self.review_moves(&snapshot, now_ms);
            self.review_throttles(admin, &snapshot, &mut work, now_ms)?;
            self.schedule(&snapshot, &mut work, now_ms);
        }
        let has_work =
            work != Work::default() || !hands_back && throttle::is_rate_outdated(&snapshot, &self.settings);
        if !has_work && self.run.progress.is_idle() && !self.lease.must_evict() {
            self.lease.release(admin)?;
            return Ok(if hands_back {
                self.conclude_emptied(&snapshot)
            } else {
                self.conclude(&snapshot, now_ms)
            });
        }
        if let Some(problem) = self.run.denials.problem().filter(|_| !self.lease.is_held()) {
            self.run.denials_read_ms = None;
            return Err(Exception::kafka(ErrorCode::ClusterAuthorizationFailed, problem));
        }
        self.run.active_ms = Some(now_ms);
        if !self.lease.is_held() {
            self.lease.claim(admin, now_ms)?;
        } else if !has_work {
            self.lease.maybe_renew(admin, now_ms)?;
        } else if self.lease.begin_writes(admin)? {
            self.send(admin, &snapshot, work, now_ms)?;
            self.lease.heartbeat(admin, now_ms)?;
        }
        Ok((self.run.progress.state(), self.run.queue.problems()))
    }

    /// A decommission does not just wait for the lease. It marks its brokers, which every holder then
    /// empties, and asks for the lease. When nothing is left to do, it ends without it.
    fn wait_behind(
        &mut self,
        admin: &mut dyn Admin,
        record: Record,
        holder: &str,
        now_ms: u64,
    ) -> Result<(State, Vec<String>), Exception> {
        self.run.progress.hand_over();
        let waiting =
            (State::Waiting(format!("the run of {holder} to end, or its lease to expire")), Vec::new());
        if self.task.leaving().is_empty() {
            return Ok(waiting);
        }
        let Some(snapshot) = self.observe(admin, record, now_ms)? else {
            return Ok((State::Incomplete, vec![SUPERSEDED.to_owned()]));
        };
        let mut work = Work::default();
        self.schedule(&snapshot, &mut work, now_ms);
        let is_blocked = self.is_blocked(&snapshot);
        let is_emptied = decommission::are_empty(self.task.leaving(), &snapshot)
            && self.run.brokers.due(&self.task, &snapshot).is_empty();
        if is_blocked || is_emptied {
            self.lease.release(admin)?;
            // What a crashed holder has left is cleaned up first.
            return Ok(match self.lease.has_live_rival() {
                false => waiting,
                true if is_blocked => self.conclude(&snapshot, now_ms),
                true => self.conclude_emptied(&snapshot),
            });
        }
        if let Some(problem) = self.run.denials.problem() {
            return Err(Exception::kafka(ErrorCode::ClusterAuthorizationFailed, problem));
        }
        for action in work.brokers.into_iter().filter(|action| matches!(action, Action::Mark(_))) {
            self.run.brokers.apply(admin, action, &snapshot.record, self.settings.owner.as_deref())?;
        }
        self.lease.request(admin, holder, now_ms)?;
        Ok(waiting)
    }

    /// Reads the cluster. `None` if another run has cancelled this one.
    fn observe(
        &mut self,
        admin: &mut dyn Admin,
        record: Record,
        now_ms: u64,
    ) -> Result<Option<Snapshot>, Exception> {
        let snapshot = Snapshot::read_after(admin, record)?;
        if self.run.brokers.detect_cancellation(&self.task, &snapshot) {
            self.lease.release(admin)?;
            return Ok(None);
        }
        // Another run may have moved replicas while this one waited for the lease.
        if let Some(saved) = self.saved.as_ref().filter(|_| self.run.progress.is_at_start()) {
            saved.check(&snapshot, self.settings.goals.disk_percent_max)?;
        }
        self.history.update(&snapshot, now_ms);
        self.run.began_degraded.get_or_insert(self.history.is_degraded());
        self.events.extend(self.run.brokers.maybe_warn_of_voters(admin, &self.task)?);
        if matches!(self.task, Task::Cancel(_)) {
            return Ok(Some(snapshot));
        }
        if self.run.denials_read_ms.is_none_or(|ms| now_ms.saturating_sub(ms) >= DENIALS_AGE_MS_MAX) {
            self.run.denials = admin.denials()?;
            self.run.denials_read_ms = Some(now_ms);
        }
        if self.settings.traffic_window_ms.is_some_and(|ms| self.history.traffic.is_due(ms, now_ms)) {
            self.measure(admin, &snapshot, now_ms);
        }
        self.maybe_measure_space(admin, &snapshot, now_ms);
        Ok(Some(snapshot))
    }

    /// Whether a decommission has emptied its brokers, and the moves in flight are left to the driver that it
    /// has interrupted.
    fn hands_back(&self, snapshot: &Snapshot) -> bool {
        let brokers = self.task.leaving();
        let moves = &snapshot.record.moves;
        let is_own = |it: &RecordedMove| matches!(it.planned.reason, Reason::Decommission(id) if brokers.contains(&id));
        self.lease.has_live_rival()
            && !brokers.is_empty()
            && !moves.is_empty()
            && snapshot.hidden_topics.is_empty()
            && !moves.iter().any(is_own)
            && decommission::are_empty(brokers, snapshot)
    }

    /// Adds the moves in flight whose throttled replicas another tool has removed.
    fn review_throttles(
        &mut self,
        admin: &mut dyn Admin,
        snapshot: &Snapshot,
        work: &mut Work,
        now_ms: u64,
    ) -> Result<(), Exception> {
        if self.lease.is_held() && now_ms.saturating_sub(self.run.throttles_read_ms) >= THROTTLES_CHECK_MS {
            let in_flight = snapshot.visible_moves().filter(|&recorded| {
                moves::phase(recorded, snapshot) == Phase::InFlight
                    && !self.run.denials.topics.contains(&recorded.planned.topic)
                    && work.cancel.iter().all(|(cancelled, _)| cancelled != recorded)
            });
            work.rethrottle = throttle::find_unthrottled(admin, &Vec::from_iter(in_flight))?;
            self.run.throttles_read_ms = now_ms;
        }
        Ok(())
    }

    /// Finds the recorded moves that have ended or must be cancelled, and measures the others.
    fn review_moves(&mut self, snapshot: &Snapshot, now_ms: u64) -> Work {
        let mut work = Work::default();
        self.run.progress.retain_recorded(snapshot);
        let is_cancelling = matches!(self.task, Task::Cancel(_));
        let mut settings = self.settings.clone();
        if is_cancelling {
            // The moves may have been started under any limit.
            settings.set_disk_limit(100);
        }
        for recorded in snapshot.visible_moves() {
            let phase = match moves::phase(recorded, snapshot) {
                Phase::Undone if self.awaits_log_dirs(&recorded.planned, snapshot, now_ms) => Phase::InFlight,
                phase => phase,
            };
            if !matches!(phase, Phase::InFlight | Phase::Ending) {
                work.ended.push((recorded.clone(), phase));
                continue;
            }
            let stall = self.run.progress.measure(recorded, snapshot, &settings, now_ms, &mut self.events);
            let why = match stall {
                Some(_) if phase == Phase::Ending => {
                    work.ended.push((recorded.clone(), Phase::Overtaken));
                    continue;
                }
                _ if phase == Phase::Ending => continue,
                _ if is_cancelling => "on request".to_owned(),
                _ if decommission::is_hindered_by(&recorded.planned, &self.task, snapshot)
                    && !self.is_blocked(snapshot) =>
                {
                    "a decommission takes precedence".to_owned()
                }
                Some(Stall::TargetDown(id))
                    if self.history.down_ms(id, now_ms) < self.settings.cancel_after_ms =>
                {
                    continue;
                }
                Some(cause @ (Stall::TargetDown(_) | Stall::TargetFull(_) | Stall::TargetDirFailed(_))) => {
                    cause.to_string()
                }
                _ => continue,
            };
            if !self.run.queue.is_backing_off(&recorded.name(), now_ms) {
                work.cancel.push((recorded.clone(), why));
            }
        }
        self.events.retain(|event| !(is_cancelling && matches!(event, Event::Stalled(..))));
        work
    }

    /// Only its broker shows a move between log dirs, so the move may be in flight while the broker is down.
    fn awaits_log_dirs(&self, planned: &Move, snapshot: &Snapshot, now_ms: u64) -> bool {
        let is_awaited =
            |id| !snapshot.is_up(id) && self.history.down_ms(id, now_ms) < self.settings.cancel_after_ms;
        !matches!(self.task, Task::Cancel(_))
            && planned.dirs.iter().any(|(id, _)| planned.from.contains(id) && is_awaited(*id))
    }

    /// Adds the changes to brokers, the new moves and the elections that are due.
    fn schedule(&mut self, snapshot: &Snapshot, work: &mut Work, now_ms: u64) {
        work.brokers = self.run.brokers.due(&self.task, snapshot);
        if matches!(self.task, Task::Cancel(_)) {
            return;
        }
        let goals = self.goals(snapshot);
        let (damaged, healthy) = decommission::by_health(&self.task, snapshot);
        let is_hidden = !snapshot.hidden_topics.is_empty();
        let has_window = self.settings.traffic_window_ms.is_some();
        let plan = |goals: &Goals| {
            if let Some(saved) = &self.saved {
                let moves = saved.remaining(snapshot, goals.disk_percent_max).startable;
                return Plan { moves, ..Plan::default() };
            }
            let cluster = self.history.describe(snapshot, &self.run.denials, has_window, now_ms);
            let cluster = self.history.deletions.anticipate(cluster, goals.disk_percent_max, now_ms);
            let whole = planner::plan(&cluster, goals);
            if damaged.is_empty() || !(is_hidden || queue::cannot_empty(&whole.problems, &healthy)) {
                return whole;
            }
            let mut repair = goals.clone();
            repair.leaving.retain(|id| !healthy.contains(id));
            Plan { problems: whole.problems, ..planner::plan(&cluster, &repair) }
        };
        self.run.queue.refresh(snapshot, goals, now_ms, plan);
        if is_hidden || self.run.queue.cannot_empty(&healthy) {
            work.brokers.retain(|action| !healthy.contains(&action.broker()));
        }
        if self.is_blocked(snapshot) || self.unresponsive_broker(snapshot, now_ms).is_some() {
            work.brokers.clear();
        } else if work.brokers.is_empty() {
            let in_flight =
                snapshot.visible_moves().filter(|own| work.ended.iter().all(|(ended, _)| ended != *own));
            let in_flight = in_flight.map(|own| (&own.planned, self.run.progress.stall(&own.name())));
            work.start = self.run.queue.next(snapshot, in_flight, self.settings.moves_per_broker_max, now_ms);
            work.elect = self.run.queue.elections(snapshot);
        }
    }

    /// Whether a decommission cannot succeed and has nothing to repair, so that it starts nothing.
    fn is_blocked(&self, snapshot: &Snapshot) -> bool {
        let brokers = self.task.leaving();
        let queue = &self.run.queue;
        let is_repaired = |id: &i32| {
            snapshot.record.leaving.contains(id)
                || queue.pending().iter().any(|planned| planned.from.contains(id) && !planned.to.contains(id))
        };
        !brokers.is_empty()
            && (!snapshot.hidden_topics.is_empty() || queue.cannot_empty(brokers))
            && !decommission::by_health(&self.task, snapshot).0.iter().any(is_repaired)
    }

    /// A broker that has just stopped responding, and will be either fenced or back soon.
    fn unresponsive_broker(&self, snapshot: &Snapshot, now_ms: u64) -> Option<i32> {
        let mut unfenced = self.history.down_brokers().filter(|id| !snapshot.is_fenced(*id));
        unfenced.find(|id| self.history.down_ms(*id, now_ms) < self.settings.stall_after_ms)
    }

    fn send(
        &mut self,
        admin: &mut dyn Admin,
        snapshot: &Snapshot,
        work: Work,
        now_ms: u64,
    ) -> Result<(), Exception> {
        for action in work.brokers {
            let owner = self.settings.owner.as_deref();
            self.events.extend(self.run.brokers.apply(admin, action, &snapshot.record, owner)?);
        }
        for (recorded, why) in work.cancel {
            let event = moves::cancel(admin, snapshot, &recorded, &why)?;
            self.run.queue.on_failed(recorded.name(), why, now_ms);
            self.events.extend(event);
        }
        moves::clean_up(admin, &work.ended)?;
        work.ended.into_iter().for_each(|(recorded, phase)| self.on_ended(recorded, phase, now_ms));
        throttle::update_rates(admin, snapshot, &work.start, &self.settings)?;
        self.events.extend(throttle::removed_rate(snapshot));
        for unthrottled in work.rethrottle {
            self.events.push(throttle::restore(admin, unthrottled)?);
        }
        if let Some(notice) = throttle::kept_rate(snapshot).filter(|_| !work.start.is_empty())
            && self.run.progress.is_at_start()
        {
            self.events.push(notice);
        }
        self.start(admin, snapshot, work.start, now_ms)?;
        if !work.elect.is_empty() {
            admin.elect(&work.elect)?;
            self.run.queue.on_elected(work.elect);
        }
        Ok(())
    }

    fn start(
        &mut self,
        admin: &mut dyn Admin,
        snapshot: &Snapshot,
        batch: Vec<Move>,
        now_ms: u64,
    ) -> Result<(), Exception> {
        for planned in &batch {
            self.events.extend(self.run.min_isr.warning(admin, planned)?.map(Event::Notice));
        }
        let mut rejected = moves::start(admin, snapshot, &batch)?;
        self.run.queue.on_started(&batch);
        for planned in batch {
            let name = moves::name(&planned);
            if let Some(error) = rejected.remove(&name) {
                self.run.queue.on_failed(name, error.message().to_owned(), now_ms);
                self.events.push(Event::Abandoned(planned, error.message().to_owned()));
                continue;
            }
            self.run.progress.on_started(&planned, now_ms);
            self.events.push(Event::Started(planned.clone()));
            if !moves::copies(&planned) {
                self.run.progress.on_ended(&name, true);
                self.history.on_moved(name, now_ms);
                self.events.push(Event::Completed(planned));
            }
        }
        Ok(())
    }

    fn on_ended(&mut self, mut recorded: RecordedMove, phase: Phase, now_ms: u64) {
        let name = recorded.name();
        recorded.planned.reason = self.run.progress.reason(&name).unwrap_or(recorded.planned.reason);
        self.run.progress.on_ended(&name, phase == Phase::Completed);
        let why = match phase {
            Phase::Completed => {
                self.history.on_moved(name, now_ms);
                return self.events.push(Event::Completed(recorded.planned));
            }
            Phase::TopicDeleted => "its topic was deleted",
            // The cause has been reported.
            _ if self.run.queue.has_failed(&name) => return,
            Phase::Undone => "it never started, or another tool cancelled it",
            _ => "another tool reassigned the partition",
        };
        self.run.queue.on_failed(name, why.to_owned(), now_ms);
        self.events.push(Event::Abandoned(recorded.planned, why.to_owned()));
    }

    /// The state and the problems when nothing is in flight and nothing can be sent.
    fn conclude(&self, snapshot: &Snapshot, now_ms: u64) -> (State, Vec<String>) {
        let mut problems = self.run.queue.problems();
        problems.extend(snapshot.hidden_topics_problem());
        if let Some(saved) = &self.saved {
            problems.extend(saved.remaining(snapshot, self.settings.goals.disk_percent_max).obstacles);
        }
        let state = match (&self.task, self.awaited(snapshot, now_ms)) {
            (Task::Cancel(_), _) if snapshot.record.moves.is_empty() => return (State::Done, Vec::new()),
            (Task::Cancel(_), _) => State::Incomplete,
            (_, Some(what)) => State::Waiting(what),
            (Task::Decommission(brokers), None) => decommission::state(brokers, snapshot, &mut problems),
            (Task::Balance, None) => {
                let down = snapshot
                    .brokers
                    .keys()
                    .filter(|id| !snapshot.is_up(**id) && !snapshot.record.leaving.contains(id));
                problems.extend(down.map(|id| format!("broker {id} is down")));
                if problems.is_empty() { State::Done } else { State::Incomplete }
            }
        };
        (state, problems)
    }

    fn conclude_emptied(&self, snapshot: &Snapshot) -> (State, Vec<String>) {
        let mut problems = Vec::from_iter(snapshot.hidden_topics_problem());
        (decommission::state(self.task.leaving(), snapshot, &mut problems), problems)
    }

    /// An obstacle that is likely to pass.
    fn awaited(&self, snapshot: &Snapshot, now_ms: u64) -> Option<String> {
        let queue = &self.run.queue;
        let was_active =
            self.run.active_ms.is_some_and(|ms| now_ms.saturating_sub(ms) < self.settings.stall_after_ms);
        if let Some(id) = self.unresponsive_broker(snapshot, now_ms) {
            Some(format!("broker {id}, which does not respond"))
        } else if self.is_blocked(snapshot) {
            let down = self
                .history
                .down_brokers()
                .find(|id| was_active && self.history.down_ms(*id, now_ms) < self.settings.cancel_after_ms);
            down.map(|id| format!("broker {id}, which is down"))
        } else if !queue.pending().is_empty() {
            Some("the next attempt at a move".to_owned())
        } else if queue.awaits_reassignment() || decommission::awaits_reassignment(&self.task, snapshot) {
            Some("a reassignment of another tool".to_owned())
        } else {
            let may_recover = self.run.began_degraded == Some(false) || !self.history.is_degraded();
            (self.task == Task::Balance && was_active && may_recover && queue.is_postponed())
                .then(|| "all replicas to be in sync".to_owned())
        }
    }
}
