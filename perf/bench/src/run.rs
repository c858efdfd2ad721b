//! The main thread of a run: starts the clients, moves through the phases, collects a tally each second, and
//! checks the ledgers at the end.
//!
//! It never joins a client that has not finished, so every wait ends by a timeout or a signal.

use crate::args::RunArgs;
use crate::produce::CATCH_UP_US;
use crate::result::{Check, Interval, Run};
use crate::schedule::Schedule;
use crate::shared::{Shared, Tally};
use crate::summary::{count, millis};
use crate::target::Target;
use crate::verdict::{self, Observed};
use crate::workload::{Keys, Workload};
use crate::{consume, explain, host, produce, reread};
use kafka_client::failure::Exception;
use kafka_client::{calendar, signals};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

const SECOND_US: u64 = 1_000_000;
const POLL: Duration = Duration::from_millis(20);
/// The delay before the first record is due. It exceeds the 20 ms interval at which producers poll for the
/// schedule.
const LEAD_US: u64 = 100_000;
const SETUP_SECONDS_MIN: u64 = 120;
/// How long clients get to settle after a signal or a fatal error, and to leave their groups.
const GRACE: Duration = Duration::from_secs(3);
const READERS_COUNT_MAX: usize = 16;
const PROGRESS_SECONDS: u64 = 5;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Warmup,
    /// Consumers are paused.
    Filling,
    CatchingUp,
    Steady,
}

/// Gets the tally of each second after the warm-up. If it returns true, the schedule ends there.
type IsDecided<'a> = &'a mut dyn FnMut(&Tally) -> bool;

/// The client threads of a run, which are told to exit when this is dropped.
pub struct Clients {
    shared: Arc<Shared>,
    producers: Vec<JoinHandle<()>>,
    consumers: Vec<JoinHandle<()>>,
}

impl Drop for Clients {
    fn drop(&mut self) {
        self.shared.end_us.store(0, Relaxed);
        self.shared.is_closing.store(true, Relaxed);
        let deadline = Instant::now() + GRACE;
        while !self.consumers.iter().all(JoinHandle::is_finished) && Instant::now() < deadline {
            std::thread::sleep(POLL);
        }
    }
}

impl Clients {
    /// Returns when every producer is connected and every group has assigned all partitions.
    pub fn start(args: &RunArgs, workload: &Workload, target: &Target) -> Result<Self, String> {
        host::prepare();
        let shared = Arc::new(Shared::new(workload.clone(), target.topics.clone()));
        let mut clients = Self { shared: shared.clone(), producers: Vec::new(), consumers: Vec::new() };
        for index in 0..workload.consumers() {
            let (topic, subscription) = workload.subscription_of(index);
            let props = target.consumer_props(topic, subscription);
            let work = move |shared: &Shared| consume::run(shared, index, props);
            clients.consumers.push(spawn(&shared, format!("consumer {index}"), work)?);
        }
        for index in 0..workload.producers() {
            let props = target.producer_props_of(&workload.kinds[workload.producer(index).kind], index);
            let transaction_ms = args.transaction_ms;
            let work = move |shared: &Shared| produce::run(shared, index, props, transaction_ms);
            clients.producers.push(spawn(&shared, format!("producer {index}"), work)?);
        }
        let timeout_s = args.timeout_s.max(SETUP_SECONDS_MIN);
        loop {
            let is_stable = shared.are_groups_stable();
            let is_connected = shared.producers_ready.load(Relaxed) == workload.producers();
            if signals::is_stopped() {
                return Err("interrupted before the start".into());
            } else if let Some(error) = shared.fatal.get() {
                return Err(error.clone());
            } else if is_stable && is_connected {
                if args.start_at_s.is_none_or(|at_s| calendar::now() as u64 >= at_s * 1000) {
                    return Ok(clients);
                }
            } else if shared.now_us() > timeout_s * SECOND_US {
                let what = if is_connected {
                    "the groups had not assigned all partitions"
                } else {
                    "a producer could not write"
                };
                return Err(format!("{what} after {timeout_s} s"));
            }
            std::thread::sleep(POLL);
        }
    }

    /// Runs the workload, and returns a result however it ends.
    pub fn measure(&self, args: &RunArgs, target: &Target, is_decided: IsDecided<'_>) -> Run {
        let shared = &*self.shared;
        let workload = &self.shared.workload;
        let mut run = describe(args, workload, target);
        // A compacted topic rejects records without a key.
        let is_compacted = workload.kinds.iter().all(|kind| kind.keys != Keys::None) && target.is_compacted();
        let schedule = Schedule { start_us: shared.now_us() + LEAD_US, rate: workload.rate };
        run.started_ms = calendar::now() as u64 + LEAD_US / 1000;
        if workload.backlog_bytes == 0 && workload.duration_s > 0 {
            shared
                .end_us
                .store(schedule.start_us + (workload.warmup_s + workload.duration_s) * SECOND_US, Relaxed);
        }
        shared.collect();
        shared.schedule.get_or_init(|| schedule);
        let (mut all, mut observed) = self.load(args, schedule, &mut run, is_decided);

        let ends = self.settle(args, target);
        observed.not_reread = self.reread(args, target, is_compacted).err();
        let mut check = audit(shared, &ends);
        for ledger in shared.ledgers() {
            let stored = &ledger.stored;
            for subscription in &ledger.subscriptions {
                if stored.is_complete {
                    check.lost += stored.vanished(subscription);
                } else if !self.is_aborted() {
                    check.unread += stored.vanished(subscription);
                }
                check.duplicates += stored.read.duplicates.saturating_sub(subscription.duplicates);
            }
        }
        let rest = shared.collect();
        all.add(&rest);
        if run.seconds > 0.0 {
            observed.measured.add(&rest);
        }
        check.acknowledged = all.publish.count();
        check.failed = all.failed;
        check.unexpected = all.unexpected;
        check.pending = all.sent.saturating_sub(check.acknowledged + check.failed);
        check.unsent = schedule.count_before(workload, shared.end_us.load(Relaxed)).saturating_sub(all.sent);
        run.check = check;
        run.is_interrupted = signals::is_stopped();
        run.error = shared.fatal.get().cloned();
        observed.first_failure = shared.first_failure.get().cloned();
        observed.producers = workload.producers() as u64;
        let (due_rate, subscriptions) = schedule.measured_means(workload, run.seconds);
        observed.due_rate = Some(due_rate);
        observed.subscriptions = subscriptions;
        observed.backlog_kept =
            (workload.backlog_bytes / workload.size_mean()) as f64 * (1.0 - workload.backlog_drain_ratio);
        observed.transaction_ms = args.transaction_ms.unwrap_or(workload.transaction_ms_max());
        verdict::judge(&mut run, &observed);
        run.warnings.extend(workload.caveats(&target.producer_props(0)));
        run.publish = observed.measured.publish;
        run.end_to_end = observed.measured.end_to_end;
        run
    }

    /// Follows the schedule to its end, and fills in the rates and the timeline. Returns the sum of all
    /// tallies, and what was observed after the warm-up.
    fn load(
        &self,
        args: &RunArgs,
        schedule: Schedule,
        run: &mut Run,
        is_decided: IsDecided<'_>,
    ) -> (Tally, Observed) {
        let shared = &*self.shared;
        let workload = &self.shared.workload;
        let mut all = Tally::default();
        let mut observed = Observed::default();
        let mut line = Interval::default();
        let mut phase = Phase::Warmup;
        let mut tick_us = schedule.start_us;
        let mut width_s = 1.0;
        let mut is_over = false;
        let mut acknowledged_us = tick_us;
        while !is_over {
            let second = (tick_us - schedule.start_us) / SECOND_US;
            let next = next_phase(phase, workload, second, shared.backlog());
            if next == Phase::Steady && phase == Phase::CatchingUp {
                shared.end_us.fetch_min(
                    schedule.start_us + (second + workload.duration_s.max(1)) * SECOND_US,
                    Relaxed,
                );
            }
            if next != phase && line.seconds > 0.0 {
                args.note(&progress(phase, &std::mem::take(&mut line), second as f64, all.failed));
            }
            phase = next;
            shared.is_paused.store(phase == Phase::Filling, Relaxed);

            let due_us = schedule.start_us + (second + 1) * SECOND_US;
            while !self.is_aborted() && shared.now_us() < due_us {
                std::thread::sleep(
                    POLL.min(shared.instant(due_us).saturating_duration_since(Instant::now())),
                );
            }
            let now_us = shared.now_us().max(tick_us + 1);
            let tally = shared.collect();
            if tally.publish.count() > 0 {
                acknowledged_us = now_us;
            } else if phase == Phase::Filling && now_us - acknowledged_us > args.timeout_s * SECOND_US {
                shared.fatal.get_or_init(|| format!("no record was acknowledged for {} s", args.timeout_s));
            }
            if self.is_aborted() || (phase != Phase::Warmup && is_decided(&tally)) {
                shared.end_us.fetch_min(now_us, Relaxed);
            }
            is_over = now_us >= shared.end_us.load(Relaxed);

            let mut interval = Interval {
                start_s: (tick_us - schedule.start_us) as f64 / 1e6,
                seconds: (now_us - tick_us) as f64 / 1e6,
                is_warmup: phase == Phase::Warmup,
                backlog: shared.backlog(),
                ..Interval::default()
            };
            interval.publish.add(&tally.publish);
            interval.end_to_end.add(&tally.end_to_end);
            tick_us = now_us;
            all.add(&tally);
            if phase != Phase::Warmup {
                run.seconds += interval.seconds;
                observed.add(&tally);
            }
            line.append(&interval);
            if is_over || line.seconds.round() as u64 >= PROGRESS_SECONDS {
                args.note(&progress(
                    phase,
                    &std::mem::take(&mut line),
                    interval.start_s + interval.seconds,
                    all.failed,
                ));
            }
            run.push_interval(interval, &mut width_s);
        }
        shared.is_paused.store(false, Relaxed);
        let measured = &observed.measured;
        let seconds = run.seconds.max(1e-6);
        run.rates = [
            measured.publish.count(),
            measured.published_bytes,
            measured.end_to_end.count(),
            measured.consumed_bytes,
        ]
        .map(|total| total as f64 / seconds);
        (all, observed)
    }

    /// Waits for the last responses, and for the consumers to reach the end of each partition. Returns those
    /// ends.
    fn settle(&self, args: &RunArgs, target: &Target) -> Vec<Option<i64>> {
        let shared = &*self.shared;
        args.note("Waiting for the last records");
        let timeout = Duration::from_secs(args.timeout_s);
        let are_sent = || self.producers.iter().all(JoinHandle::is_finished);
        let are_consumed = || audit(shared, &[]).unread == 0;
        // Lost records never arrive, so the wait for all acknowledged records to be consumed is short. After
        // it, consumers only have to reach the end offsets.
        self.wait(timeout + Duration::from_micros(CATCH_UP_US), are_sent);
        self.wait(timeout.min(GRACE), are_consumed);
        if self.is_aborted() || self.consumers.is_empty() {
            return Vec::new();
        }
        let ends = target.end_offsets(&shared.workload);
        self.wait(timeout, || {
            shared.ledgers().zip(&ends).all(|(ledger, end)| {
                ledger.subscriptions.iter().all(|one| {
                    Some(one.position) >= *end
                        && (one.position >= ledger.acknowledged_end || ledger.missing(one) == 0)
                })
            })
        });
        // With `acks=1` the high watermark can lag behind an acknowledged record, so the end offsets are
        // fetched again before a record counts as lost.
        if are_consumed() || self.is_aborted() { ends } else { target.end_offsets(&shared.workload) }
    }

    /// Reads all partitions again into the ledgers. The error says why that is incomplete.
    fn reread(&self, args: &RunArgs, target: &Target, is_compacted: bool) -> Result<(), String> {
        if self.consumers.is_empty() {
            return Ok(());
        } else if is_compacted {
            return Err("the topics are compacted".into());
        }
        args.note("Reading all records again");
        self.shared.ledgers().for_each(|mut ledger| ledger.begin_reread());
        let count = self.shared.ledgers().count();
        let share = count.div_ceil(self.consumers.len().min(READERS_COUNT_MAX));
        let readers = (0..count).step_by(share).map(|first| {
            let props = target.consumer_props(0, 0);
            let work = move |shared: &Shared| reread::run(shared, first..count.min(first + share), props);
            spawn(&self.shared, format!("reader {}", first / share), work)
        });
        let readers = readers.collect::<Result<Vec<_>, _>>()?;
        self.wait(Duration::from_secs(args.timeout_s), || readers.iter().all(JoinHandle::is_finished));
        match self.shared.ledgers().filter(|ledger| !ledger.stored.is_complete).count() {
            0 => Ok(()),
            _ if self.is_aborted() => Err("the run ended early".into()),
            left => Err(format!("{left} of {count} partitions timed out")),
        }
    }

    /// Waits until `is_done`, or until no record was settled or read for `timeout`.
    fn wait(&self, timeout: Duration, is_done: impl Fn() -> bool) {
        let progress = || {
            self.shared.settled.load(Relaxed)
                + self.shared.passed.load(Relaxed)
                + self.shared.reread.load(Relaxed)
        };
        let mut last = progress();
        let mut deadline = Instant::now() + timeout;
        let mut grace_end = None;
        while !is_done() && Instant::now() < grace_end.map_or(deadline, |end| deadline.min(end)) {
            std::thread::sleep(POLL);
            if self.is_aborted() {
                grace_end.get_or_insert(Instant::now() + GRACE);
            }
            if std::mem::replace(&mut last, progress()) != last {
                deadline = Instant::now() + timeout;
            }
        }
    }

    fn is_aborted(&self) -> bool {
        signals::is_stopped() || self.shared.fatal.get().is_some()
    }
}

fn spawn(
    shared: &Arc<Shared>,
    name: String,
    work: impl FnOnce(&Shared) -> Result<(), Exception> + Send + 'static,
) -> Result<JoinHandle<()>, String> {
    let shared = shared.clone();
    let builder = std::thread::Builder::new().name(name.clone());
    let spawned = builder.spawn(move || {
        // A signal cuts retries short, and the errors that follow from that are not the cluster's.
        if let (Err(error), false) = (work(&shared), signals::is_stopped()) {
            shared.fatal.get_or_init(|| format!("{name}: {}", explain(&error)));
        }
    });
    spawned.map_err(|error| format!("cannot start a client thread: {error}"))
}

fn next_phase(phase: Phase, workload: &Workload, second: u64, backlog: u64) -> Phase {
    let full = workload.backlog_bytes / workload.size_mean();
    // Some records are always in flight at this rate, so a backlog of this size counts as drained.
    let floor = ((workload.rate as f64 * workload.subscriptions_mean() / 10.0) as u64).max(1000);
    let drained = ((full as f64 * (1.0 - workload.backlog_drain_ratio)) as u64).max(floor);
    match phase {
        Phase::Warmup if second < workload.warmup_s => Phase::Warmup,
        Phase::Warmup if workload.backlog_bytes > 0 => Phase::Filling,
        Phase::Filling if backlog < full => Phase::Filling,
        Phase::Filling => Phase::CatchingUp,
        Phase::CatchingUp if backlog > drained => Phase::CatchingUp,
        _ => Phase::Steady,
    }
}

/// A missing record is lost if its subscription has read the partition to its end, and unread otherwise.
fn audit(shared: &Shared, ends: &[Option<i64>]) -> Check {
    let mut check = Check::default();
    for (index, ledger) in shared.ledgers().enumerate() {
        for subscription in &ledger.subscriptions {
            let is_at_end =
                ends.get(index).copied().flatten().is_some_and(|end| subscription.position >= end);
            *(if is_at_end { &mut check.lost } else { &mut check.unread }) += ledger.missing(subscription);
            check.duplicates += subscription.duplicates;
            check.redelivered += subscription.redelivered;
        }
    }
    check
}

pub fn describe(args: &RunArgs, workload: &Workload, target: &Target) -> Run {
    let own = [
        ("transactions", args.transaction_ms.map_or("none".into(), |ms| format!("of {ms} ms"))),
        ("generator", format!("corelog {}", env!("CARGO_PKG_VERSION"))),
        ("generator CPUs", std::thread::available_parallelism().map_or(1, usize::from).to_string()),
    ];
    let mut settings = target.settings.clone();
    settings.extend(workload.settings());
    settings.extend(own.map(|(key, value)| (key.to_owned(), value)));
    Run {
        ids: vec![target.id.clone()],
        label: args
            .label
            .clone()
            .unwrap_or_else(|| format!("{} on {}", workload.name, args.bootstrap_server)),
        settings,
        target_rate: workload.rate,
        is_checked: workload.consumers() > 0,
        ..Run::default()
    }
}

fn progress(phase: Phase, line: &Interval, elapsed_s: f64, failed: u64) -> String {
    let phase = match phase {
        Phase::Warmup => "warm-up",
        Phase::Filling => "backlog",
        Phase::CatchingUp => "catch-up",
        Phase::Steady => "measure",
    };
    let [(published, publish), (consumed, end_to_end)] = [&line.publish, &line.end_to_end].map(|latency| {
        (count((latency.count() as f64 / line.seconds).round() as u64), millis(latency.percentile_ms(99.0)))
    });
    let failed = if failed > 0 { format!("  failed {}", count(failed)) } else { String::new() };
    format!(
        "{elapsed_s:5.0} s  {phase:8}  published {published:>9}/s  p99 {publish:>6} ms  consumed {consumed:>9}/s  \
         p99 {end_to_end:>6} ms  backlog {}{failed}",
        count(line.backlog)
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backlog_is_built_after_the_warm_up_and_drained_to_its_ratio() {
        let base = Workload::load("smoke", &[]).unwrap();
        let workload = Workload {
            warmup_s: 2,
            backlog_bytes: 100_000 * base.size_mean(),
            backlog_drain_ratio: 0.5,
            ..base
        };
        let mut phase = Phase::Warmup;
        let phases = [(1, 0), (2, 0), (3, 99_999), (4, 100_000), (5, 50_001), (6, 50_000), (7, 200_000)].map(
            |(second, backlog)| {
                phase = next_phase(phase, &workload, second, backlog);
                phase
            },
        );
        use Phase::{CatchingUp, Filling, Steady, Warmup};
        assert_eq!(phases, [Warmup, Filling, Filling, CatchingUp, CatchingUp, Steady, Steady]);
    }

    #[test]
    fn a_missing_record_is_lost_only_once_its_partition_is_read_to_the_end() {
        let shared = Shared::new(Workload::load("smoke", &[]).unwrap(), Vec::new());
        for partition in 0..3 {
            let mut ledger = shared.ledger(0, partition);
            ledger.acknowledge(0, 0..10);
            ledger.subscriptions[0].position = 5;
        }
        let check = audit(&shared, &[Some(5), Some(6), None]);
        assert_eq!((check.lost, check.unread), (10, 20));
    }
}
