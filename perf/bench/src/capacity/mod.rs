//! `corelog bench capacity`: runs the steps that `search` chooses, and collects them in a [`Curve`].
//!
//! Invariant: each step is a whole run, with its own topics, its check for lost records and its clean-up. So
//! no step inherits the backlog of another.

mod budget;
pub(crate) mod curve;
mod disk;
pub(crate) mod options;
mod search;

pub use crate::overlay::{Section, html, sheet};
pub use budget::{Budget, Kind};
pub use curve::{Capacity, Curve, Limit, Step};

use crate::args::{self, Command, RunArgs};
use crate::latency::Latency;
use crate::produce::RECORD_OVERHEAD;
use crate::result::Run;
use crate::run::{self, Clients};
use crate::schedule::Schedule;
use crate::shared::Tally;
use crate::summary::{count, millis};
use crate::target::Target;
use crate::verdict::SATURATED;
use crate::workload::{RATE_MAX, Workload};
use crate::{explain, note};
use disk::Disk;
use kafka_client::{calendar, signals};
use options::Options;
use search::{Culprit, Ladder, Next};
use std::cmp::Ordering;
use std::time::{Duration, Instant};

const SHORT_SECONDS: u64 = 5;
const LONG_SECONDS: u64 = 60;
/// Linux writes a file back 30 to 35 s after its first change.
const FLUSHER_SECONDS: u64 = 35;
/// The first rate of a workload that has none.
const START_RATE: u64 = 1000;
const PROGRESS_SECONDS: u64 = 10;
/// More than any disk holds, and far from an overflow.
const RECORDS_MAX: f64 = 1e15;

/// A search on one cluster.
pub struct Search {
    args: RunArgs,
    workload: Workload,
    lengths: Lengths,
    ladder: Ladder,
    /// What sets the highest rate of the ladder.
    top: Limit,
    /// Why the first step does not have the workload's rate.
    start_note: Option<String>,
    disk: Disk,
    /// The workload's warm-up, until a step has run.
    warmup_s: u64,
    /// The result without any step.
    blank: Curve,
    id: String,
}

#[derive(Clone, Copy, Debug)]
struct Lengths {
    short_s: u64,
    long_s: u64,
    /// Each step measures at least this many records.
    records_min: u64,
    /// The longest period of the workload's bursts; 0 without any.
    period_ms: u64,
}

/// Watches the measured seconds of a step, to end it once it cannot keep the budget any more.
struct Watch {
    budget: Budget,
    planned_s: u64,
    planned_samples: u64,
    seconds: u64,
    late: u64,
    /// How late the generator sent the records that the cluster did not hold back.
    generator_delay: Latency,
    /// The seconds with a saturated producer thread, and those with a saturated consumer thread.
    saturated_s: [u64; 2],
}

impl Search {
    /// Takes the arguments after `corelog bench capacity`. Connects to the cluster, and creates nothing.
    pub fn from_args(args: &[String]) -> Result<Self, String> {
        match args::parse(&[&["capacity".to_owned()], args].concat())? {
            Command::Capacity(args, options) => Self::connect(args, &options),
            _ => Err("not the arguments of a capacity search".into()),
        }
    }

    pub(crate) fn connect(mut args: RunArgs, options: &Options) -> Result<Self, String> {
        let budget = options.budget()?;
        args.is_quiet = true;
        args.overrides.insert(0, minutes("testDurationMinutes", LONG_SECONDS));
        let workload = Workload::load(&args.workload, &args.overrides)?;
        check(&workload, budget, options)?;
        let lengths = Lengths::new(&workload, budget, options);
        let target = Target::connect(&args, &workload).map_err(|error| explain(&error))?;
        let disk = Disk::new(
            options
                .disk_bytes_max
                .unwrap_or_else(|| disk::default_bytes_max(target.brokers, target.free_bytes())),
            (workload.size_with_key_mean() + RECORD_OVERHEAD as u64) * target.replication_factor as u64,
            target.delete_delay(disk::DELETE_DELAY),
        );
        let (ladder, top) = plan_rates(workload.rate, options, lengths, &disk)?;
        let start_note = explain_start(workload.rate, ladder.start_rate(), options, top);
        let described = run::describe(&args, &workload, &target);
        let mut blank = Curve {
            format: curve::FORMAT.into(),
            label: described.label,
            budget,
            capacity: Capacity::default(),
            workload_rate: Some(workload.rate).filter(|rate| *rate > 0),
            warnings: Vec::from_iter(linger_warning(budget, described.settings.get("linger.ms"))),
            settings: described.settings,
            started_ms: calendar::now() as u64,
            records: described.check,
            is_checked: described.is_checked,
            is_interrupted: false,
            error: None,
            steps: Vec::new(),
        };
        blank.warnings.extend(workload.caveats(&target.producer_props(0)));
        Ok(Self {
            warmup_s: workload.warmup_s,
            args,
            workload,
            lengths,
            ladder,
            top,
            start_note,
            disk,
            blank,
            id: target.id,
        })
    }

    /// Replaces the brokers' `log.segment.delete.delay.ms` as the time until a deleted topic's space is free.
    pub fn set_delete_delay(&mut self, delay: Duration) {
        self.disk.delete_delay = delay;
    }

    /// Loads the cluster without judging it.
    pub fn warm(&mut self, rate: u64, seconds: u64) -> Result<(), String> {
        let run = self.load(&self.workload_at(rate, 0, seconds)?, &mut |_| false)?;
        if run.exit_code() == 0 { Ok(()) } else { Err(crate::summary::verdict(&run)) }
    }

    /// Searches until the capacity is known, a step fails, a signal arrives, or `goes_on`, which gets the
    /// result after each step, returns false. The steps of `earlier` count, whatever its budget was.
    pub fn run(&mut self, earlier: Option<&Curve>, goes_on: &mut dyn FnMut(&Curve) -> bool) -> Curve {
        let mut curve = self.blank.clone();
        if let Some(earlier) = earlier {
            curve.records = earlier.records;
            curve.steps.clone_from(&earlier.steps);
            curve.steps.iter_mut().for_each(|step| step.judge(self.blank.budget));
        }
        note(&format!(
            "Searching for the highest rate of \"{}\" with {}, storing at most {:.1} GB",
            self.workload.name,
            curve.budget,
            self.disk.bytes_max as f64 / 1e9
        ));
        let mut may_go_on = true;
        let limit = loop {
            let (rate, is_long) = match self.ladder.next(&curve.outcomes()) {
                Next::Step { rate, is_long } => (rate, is_long),
                Next::Limit { by: Culprit::Cluster, .. } => break Limit::Cluster,
                Next::Limit { by: Culprit::Generator, .. } => break Limit::Generator,
                Next::Top => break self.top,
            };
            if !may_go_on {
                break Limit::Unfinished;
            }
            let (lead_in_s, seconds) = self.plan(rate, is_long);
            let records = self.lengths.records_max(rate, lead_in_s + seconds);
            if self.disk.wait_for(Instant::now(), records).is_none()
                && search::confirmed(&curve.outcomes()).is_some()
            {
                break Limit::MaxDisk;
            }
            let result = self.step(rate, lead_in_s, seconds, &mut curve);
            curve.is_interrupted = signals::is_stopped();
            curve.error = curve.error.or(result.err().filter(|_| !curve.is_interrupted));
            self.conclude(&mut curve, Limit::Unfinished);
            if curve.exit_code() != 0 {
                return curve;
            }
            may_go_on = goes_on(&curve);
        };
        self.conclude(&mut curve, limit);
        curve
    }

    pub(crate) fn output(&self) -> String {
        self.args.output.clone().unwrap_or_else(|| format!("capacity-{}", self.id))
    }

    fn conclude(&self, curve: &mut Curve, limit: Limit) {
        curve.conclude(limit, self.workload.size_mean());
        curve.warnings.clone_from(&self.blank.warnings);
        curve.warnings.extend(flusher_warning(curve, self.lengths));
    }

    /// The seconds of a step's warm-up, and its measured seconds.
    fn plan(&self, rate: u64, is_long: bool) -> (u64, u64) {
        let seconds = self.lengths.measured_s(rate, is_long);
        let fitting_s = (self.disk.records_max() / rate).saturating_sub(seconds + self.lengths.period_s());
        (self.lengths.lead_in_s(seconds).max(self.warmup_s.min(fitting_s)), seconds)
    }

    /// Runs one step. A step that is interrupted or fails its check adds only its record counts to `curve`.
    fn step(&mut self, rate: u64, lead_in_s: u64, seconds: u64, curve: &mut Curve) -> Result<(), String> {
        let budget = curve.budget;
        note(&format!(
            "Step {}: {} records/s for {seconds} s, after {lead_in_s} s of warm-up",
            curve.steps.len() + 1,
            count(rate)
        ));
        if let Some(reason) = self.start_note.as_ref().filter(|_| curve.steps.is_empty()) {
            note(&format!("  {reason}"));
        }
        let workload = self.workload_at(rate, lead_in_s, seconds)?;
        let mut watch = Watch::new(budget, seconds, samples_due(&workload, budget)?);
        let mut run = self.load(&workload, &mut |tally| watch.on_second(tally))?;
        for ((_, sum), (_, count)) in curve.records.fields().into_iter().zip(run.check.fields()) {
            *sum += *count;
        }
        if run.exit_code() != 0 {
            run.warnings.iter().for_each(|warning| note(&format!("  {warning}")));
            return run.error.map_or(Ok(()), Err);
        }
        let step = watch.conclude(&run, seconds >= self.lengths.long_s);
        note(&format!("  p{} {} ms: {}", budget.percentile, millis(step.latency_ms), step.describe()));
        curve.steps.push(step);
        Ok(())
    }

    fn workload_at(&self, rate: u64, warmup_s: u64, seconds: u64) -> Result<Workload, String> {
        let own = [
            ("producerRate".to_owned(), rate.to_string()),
            minutes("warmupDurationMinutes", warmup_s),
            minutes("testDurationMinutes", seconds),
        ];
        Workload::load(&self.args.workload, &[&self.args.overrides[..], &own].concat())
    }

    /// One whole run, from the creation of its topics to their deletion.
    fn load(
        &mut self,
        workload: &Workload,
        is_decided: &mut dyn FnMut(&Tally) -> bool,
    ) -> Result<Run, String> {
        self.wait_for_disk(self.lengths.records_max(workload.rate, workload.warmup_s + workload.duration_s))?;
        let args = &self.args;
        let mut target = Target::connect(args, workload).map_err(|error| explain(&error))?;
        let run = target
            .create_topics(args, workload)
            .map_err(|error| format!("cannot create a topic: {}", explain(&error)))
            .and_then(|()| not_interrupted())
            // ListOffsets waits until the leaders serve. Producers would log a warning for each retry.
            .map(|()| drop(target.end_offsets(workload)))
            .and_then(|()| Clients::start(args, workload, &target))
            .map(|clients| clients.measure(args, &target, is_decided));
        let is_deleted = target.clean_up(args, workload);
        let run = run?;
        self.disk.on_step_end(Instant::now(), run.check.acknowledged, is_deleted);
        self.warmup_s = 0;
        Ok(run)
    }

    fn wait_for_disk(&self, records: u64) -> Result<(), String> {
        let now = Instant::now();
        let wait = self.disk.wait_for(now, records).ok_or("the next step does not fit within --max-disk")?;
        if !wait.is_zero() {
            note(&format!("  waiting {} s for the brokers to remove deleted topics", wait.as_secs() + 1));
        }
        while now.elapsed() < wait && !signals::is_stopped() {
            std::thread::sleep(Duration::from_millis(50));
        }
        not_interrupted()
    }
}

impl Lengths {
    fn new(workload: &Workload, budget: Budget, options: &Options) -> Self {
        let period_ms = workload.burst_period_ms_max();
        // Some records are in flight at each end of the measurement.
        let samples_min = (budget.samples_min() * 101).div_ceil(100);
        let sampled_share = budget.latency.choose(1.0, workload.subscriptions_mean().min(1.0));
        Self {
            short_s: whole_periods(
                options.short_s.unwrap_or(SHORT_SECONDS).min(workload.duration_s),
                period_ms,
            ),
            long_s: whole_periods(workload.duration_s, period_ms),
            records_min: (samples_min as f64 / sampled_share).ceil().min(RECORDS_MAX) as u64,
            period_ms,
        }
    }

    fn measured_s(self, rate: u64, is_long: bool) -> u64 {
        let sampled_s = whole_periods(self.records_min.div_ceil(rate), self.period_ms);
        sampled_s.max(if is_long { self.long_s } else { self.short_s })
    }

    fn period_s(self) -> u64 {
        self.period_ms.div_ceil(1000)
    }

    /// The most records that are due in a run of this length. A burst is up to a period ahead of the rate.
    fn records_max(self, rate: u64, seconds: u64) -> u64 {
        rate.saturating_mul(seconds + self.period_s())
    }

    /// The start of a step is not measured: its topics are new, and a quota still counts the step before.
    fn lead_in_s(self, measured_s: u64) -> u64 {
        (measured_s.min(self.long_s) / 6).max(1)
    }
}

impl Watch {
    fn new(budget: Budget, planned_s: u64, planned_samples: u64) -> Self {
        let generator_delay = Latency::default();
        Self { budget, planned_s, planned_samples, seconds: 0, late: 0, generator_delay, saturated_s: [0; 2] }
    }

    /// Returns whether the step has missed.
    fn on_second(&mut self, tally: &Tally) -> bool {
        self.seconds += 1;
        self.late += self.budget.count_late(self.budget.latency.choose(&tally.publish, &tally.end_to_end));
        self.generator_delay.add(&tally.generator_delay);
        self.saturated_s[0] += u64::from(tally.producer_load >= SATURATED);
        self.saturated_s[1] += u64::from(tally.consumer_load >= SATURATED);
        if self.seconds.is_multiple_of(PROGRESS_SECONDS) && self.seconds < self.planned_s {
            let allowed = count(self.budget.late_max(self.planned_samples));
            note(&format!("  {} s: {} late of {allowed} allowed", self.seconds, count(self.late)));
        }
        self.has_missed()
    }

    fn has_missed(&self) -> bool {
        self.late > self.budget.late_max(self.planned_samples)
    }

    fn conclude(&self, run: &Run, is_long: bool) -> Step {
        let coarse = |latency: &Latency| {
            let mut coarse = Latency::coarse();
            coarse.add(latency);
            coarse
        };
        let backlog = run.intervals.last().map_or(0, |interval| interval.backlog);
        let consumed_per_second = run.rates[2].max(run.target_rate as f64);
        let has_ended_early = self.has_missed() && self.seconds < self.planned_s;
        let mut step = Step {
            rate: run.target_rate,
            is_long,
            seconds: run.seconds,
            planned_samples: has_ended_early.then_some(self.planned_samples),
            is_kept: None,
            latency_ms: None,
            unsent: run.check.unsent,
            is_generator_limit: false,
            are_consumers_behind: backlog as f64 > consumed_per_second * (1.0 + self.budget.ms / 1000.0),
            publish: coarse(&run.publish),
            end_to_end: coarse(&run.end_to_end),
        };
        step.judge(self.budget);
        step.is_generator_limit = step.is_kept == Some(false) && self.blames_generator(&step);
        step
    }

    /// A busy generator alone is no cause of a miss: it must account for the lateness.
    fn blames_generator(&self, step: &Step) -> bool {
        let at = self.budget.percentile;
        let [is_producer_saturated, is_consumer_saturated] = self.saturated_s.map(|s| 2 * s > self.seconds);
        if step.unsent == 0 && step.publish.percentile_ms(at).is_some_and(|ms| ms <= self.budget.ms) {
            return is_consumer_saturated;
        }
        // The delay is not measured for transactional producers.
        let delay_ms = self.generator_delay.percentile_ms(at);
        delay_ms.map_or(is_producer_saturated, |ms| Some(4.0 * ms) > step.latency_ms)
    }
}

/// Extends `seconds` to the first second in which a period ends. Each step restarts the period, so a part
/// of one would always lack the burst, or always have it.
fn whole_periods(seconds: u64, period_ms: u64) -> u64 {
    let ended = (seconds.saturating_sub(1) * 1000).checked_div(period_ms);
    ended.map_or(seconds, |ended| ((ended + 1) * period_ms).div_ceil(1000))
}

/// The samples that a step's measured seconds give. Without any, it could be neither kept nor missed.
fn samples_due(step: &Workload, budget: Budget) -> Result<u64, String> {
    let seconds = step.duration_s as f64;
    let (rate, subscriptions) = Schedule { start_us: 0, rate: step.rate }.measured_means(step, seconds);
    match (rate * seconds * budget.latency.choose(1.0, subscriptions)).round() as u64 {
        0 => Err(format!(
            "no record to measure is due in {seconds} s at {} records/s; raise --min-rate or --step-duration",
            count(step.rate)
        )),
        samples => Ok(samples),
    }
}

fn check(workload: &Workload, budget: Budget, options: &Options) -> Result<(), String> {
    let mistakes = [
        (workload.duration_s == 0, "a capacity search needs a --duration above 0"),
        (
            workload.backlog_bytes > 0,
            "a capacity search builds no backlog; add --set consumerBacklogSizeGB=0",
        ),
        (
            budget.latency == Kind::EndToEnd && workload.subscriptions_mean() == 0.0,
            "a budget for end-to-end latency needs a workload with consumers",
        ),
        (options.rate_min > options.rate_max.or(Some(RATE_MAX)), "--min-rate is above --max-rate"),
    ];
    mistakes.iter().find(|(applies, _)| *applies).map_or(Ok(()), |(_, mistake)| Err((*mistake).into()))
}

/// Returns the rates to try, and what sets the highest. Every step on the ladder fits on the disk.
fn plan_rates(own: u64, options: &Options, lengths: Lengths, disk: &Disk) -> Result<(Ladder, Limit), String> {
    let own = if own == 0 { START_RATE } else { own };
    let allowed = options.rate_max.unwrap_or(RATE_MAX);
    let lead_in_s = lengths.lead_in_s(lengths.long_s);
    let fitting = disk.records_max() / lengths.records_max(1, lead_in_s + lengths.long_s);
    // Below this rate even a long step must be extended for its samples.
    let sampled = lengths.records_min.div_ceil(lengths.long_s);
    let min = options.rate_min.unwrap_or(sampled.min(own).min(allowed));
    // An extended step ends with the second and the period in which it has enough samples.
    let extended =
        lengths.records_min + lengths.records_max(sampled.min(fitting), lead_in_s + 1 + lengths.period_s());
    if fitting < min || (min < sampled && disk.records_max() < extended) {
        return Err(format!(
            "a step with enough samples does not fit within {} bytes; raise --max-disk",
            count(disk.bytes_max)
        ));
    }
    let top = if fitting < allowed { Limit::MaxDisk } else { Limit::MaxRate };
    Ok((Ladder::new(min, own.max(sampled), fitting.min(allowed)), top))
}

/// Says why the search starts at `start` and not at the workload's `own` rate, if that has one.
fn explain_start(own: u64, start: u64, options: &Options, top: Limit) -> Option<String> {
    let reason = match start.cmp(&own) {
        _ if own == 0 => return None,
        Ordering::Equal => return None,
        Ordering::Greater if options.rate_min == Some(start) => "that is below --min-rate",
        Ordering::Greater => "a long step would have too few samples for the percentile",
        Ordering::Less if top == Limit::MaxDisk => "a long step would need more than --max-disk",
        Ordering::Less => "that is above --max-rate",
    };
    Some(format!("not starting at {} records/s: {reason}", count(own)))
}

/// A step that is extended for its samples may meet the flusher although `--duration` would not.
fn flusher_warning(curve: &Curve, lengths: Lengths) -> Option<String> {
    let seconds = curve.confirming_step()?.seconds.round() as u64;
    (seconds + lengths.lead_in_s(seconds) < FLUSHER_SECONDS).then(|| {
        format!(
            "A long step of {seconds} s ends before Linux writes its records to the disk, so the capacity may be too high."
        )
    })
}

fn linger_warning(budget: Budget, linger_ms: Option<&String>) -> Option<String> {
    let linger_ms = linger_ms.filter(|ms| ms.parse().is_ok_and(|ms: f64| 2.0 * ms >= budget.ms))?;
    Some(format!(
        "Producers wait up to {linger_ms} ms (linger.ms), which counts against the budget of {} ms.",
        budget.ms
    ))
}

fn minutes(key: &str, seconds: u64) -> (String, String) {
    (key.to_owned(), (seconds as f64 / 60.0).to_string())
}

fn not_interrupted() -> Result<(), String> {
    if signals::is_stopped() { Err("interrupted before the start".into()) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::result::tests::sample;
    use search::{Outcome, Verdict};

    const LENGTHS: Lengths = Lengths { short_s: 5, long_s: 60, records_min: 10_100, period_ms: 0 };

    /// `kinds` are the items of `topicKinds`.
    fn workload(kinds: &[&str]) -> Workload {
        let top = "testDurationMinutes: 1\nwarmupDurationMinutes: 0\npartitionsPerTopic: 1\nmessageSize: 10";
        Workload::parse("w", &format!("{top}\ntopicKinds: [{}]", kinds.join(", ")), &[]).unwrap()
    }

    fn end_to_end() -> Budget {
        Budget { latency: Kind::EndToEnd, ..watch().budget }
    }

    fn watch() -> Watch {
        Watch::new(Budget::parse("p99.9=10ms").unwrap(), 10, 10_000)
    }

    #[test]
    fn every_step_has_enough_samples_and_fits_on_the_disk() {
        for (records_max, own) in [(13_000, 50), (13_000, 5000), (1_000_000, 0), (1_000_000, 1)] {
            for verdict in [Verdict::Kept, Verdict::Missed { by: Culprit::Cluster, is_near: true }] {
                let disk = Disk::new(records_max, 1, Duration::ZERO);
                let (ladder, top) = plan_rates(own, &Options::default(), LENGTHS, &disk).unwrap();
                assert_eq!(top, Limit::MaxDisk);
                let mut outcomes = Vec::new();
                while let Next::Step { rate, is_long } = ladder.next(&outcomes) {
                    let seconds = LENGTHS.measured_s(rate, is_long);
                    assert!(
                        rate * seconds > 10_000
                            && rate * (seconds + LENGTHS.lead_in_s(seconds)) <= records_max
                    );
                    outcomes.push(Outcome { rate, is_long, verdict });
                }
            }
        }
        let error =
            plan_rates(50, &Options::default(), LENGTHS, &Disk::new(9000, 1, Duration::ZERO)).unwrap_err();
        assert!(error.contains("raise --max-disk"));
    }

    #[test]
    fn a_step_ends_with_the_first_late_record_that_its_whole_length_would_not_allow() {
        let mut watch = watch();
        let mut tally = Tally::default();
        tally.publish.record(20_000, 5);
        assert_eq!([(); 3].map(|()| watch.on_second(&tally)), [false, false, true]);
        let mut run = sample("a", 1000, 100);
        run.publish.record(20_000, 15);
        assert_eq!(watch.conclude(&run, false).describe(), "missed, ended early");
    }

    #[test]
    fn a_miss_is_the_generators_only_if_it_accounts_for_the_lateness() {
        let is_generator = |publish_us, delay_us: Option<u64>, load, backlog| {
            let mut tally = Tally { producer_load: load, consumer_load: load, ..Tally::default() };
            delay_us.into_iter().for_each(|us| tally.generator_delay.record(us, 1000));
            let mut watch = watch();
            watch.on_second(&tally);
            let mut run = sample("a", 1000, publish_us);
            run.intervals[9].backlog = backlog;
            watch.conclude(&run, false).is_generator_limit
        };
        assert!(is_generator(80_000, Some(30_000), 0.1, 0) && !is_generator(80_000, Some(5000), 1.0, 0));
        assert!(is_generator(80_000, None, 1.0, 0) && !is_generator(80_000, None, 0.1, 0));
        assert!(is_generator(900, Some(10), 1.0, 5000) && !is_generator(900, Some(10), 0.1, 5000));
        assert!(!is_generator(900, Some(800), 1.0, 0));
    }

    #[test]
    fn a_step_measures_whole_periods_of_the_longest_burst() {
        let workload = workload(&[
            "{producerRate: 5, burst: {everySeconds: 2, seconds: 1}}",
            "{producerRate: 45, burst: {everySeconds: 25, seconds: 0.5, afterSeconds: 15}}",
            "{producerRate: 0, burst: {everySeconds: 900, seconds: 1}}",
        ]);
        let lengths = Lengths::new(&workload, watch().budget, &Options::default());
        let steps = [(5000, false), (5000, true), (100, false)];
        assert_eq!(steps.map(|(rate, is_long)| lengths.measured_s(rate, is_long)), [25, 75, 125]);
        assert_eq!([0, 100, 7500].map(|period_ms| whole_periods(5, period_ms)), [5, 5, 8]);
        assert_eq!([8, 9].map(|seconds| whole_periods(seconds, 7500)), [8, 15]);
    }

    #[test]
    fn every_step_with_bursts_fits_on_the_disk() {
        let mut step = workload(&["{producerRate: 20, burst: {everySeconds: 300, seconds: 1}}"]);
        let lengths = Lengths::new(&step, watch().budget, &Options::default());
        for verdict in [Verdict::Kept, Verdict::Missed { by: Culprit::Cluster, is_near: true }] {
            let disk = Disk::new(100_000, 1, Duration::ZERO);
            let (ladder, _) = plan_rates(20, &Options::default(), lengths, &disk).unwrap();
            let mut outcomes = Vec::new();
            while let Next::Step { rate, is_long } = ladder.next(&outcomes) {
                step.rate = rate;
                let seconds = lengths.measured_s(rate, is_long);
                let whole_s = lengths.lead_in_s(seconds) + seconds;
                let due = Schedule { start_us: 0, rate }.count_before(&step, whole_s * 1_000_000);
                assert!(
                    due <= lengths.records_max(rate, whole_s)
                        && lengths.records_max(rate, whole_s) <= 100_000
                );
                outcomes.push(Outcome { rate, is_long, verdict });
            }
        }
    }

    #[test]
    fn a_start_at_another_rate_than_the_workloads_has_its_reason() {
        let explain = |own, rate_min, rate_max| {
            let mut options = Options::default();
            options.rate_min = rate_min;
            options.rate_max = rate_max;
            let disk = Disk::new(700_000, 1, Duration::ZERO);
            let (ladder, top) = plan_rates(own, &options, LENGTHS, &disk).unwrap();
            explain_start(own, ladder.start_rate(), &options, top)
        };
        assert_eq!([0, 500].map(|own| explain(own, None, None)), [None, None]);
        for (note, expected) in [
            (explain(50, Some(100), None), "too few samples"),
            (explain(50, Some(500), None), "--min-rate"),
            (explain(500, None, Some(400)), "--max-rate"),
            (explain(50_000, None, None), "--max-disk"),
        ] {
            assert!(note.as_ref().is_some_and(|note| note.contains(expected)), "{note:?}");
        }
    }

    #[test]
    fn the_warning_about_the_flusher_goes_by_the_step_that_confirmed_the_capacity() {
        let lengths = Lengths { long_s: 6, ..LENGTHS };
        let mut curve = curve::tests::sample("a", Limit::Cluster, &[(100, true, 900), (110, true, 50_000)]);
        assert!(flusher_warning(&curve, lengths).unwrap().starts_with("A long step of 10 s"));
        curve.steps[0].seconds = 101.0;
        assert_eq!(flusher_warning(&curve, lengths), None);
    }

    #[test]
    fn large_keys_count_against_the_disk() {
        let kinds = [
            "{producerRate: 1, keyDistributor: RANDOM_NANO, keySize: 1010}",
            "{producerRate: 1, keySize: 500}",
        ];
        assert_eq!(workload(&kinds).size_with_key_mean(), 510);
    }

    #[test]
    fn a_step_without_a_due_record_is_an_error() {
        let late =
            workload(&["{producerRate: 5, burst: {everySeconds: 300, seconds: 1, afterSeconds: 100}}"]);
        assert!(samples_due(&late, watch().budget).unwrap_err().contains("no record to measure is due"));
    }

    #[test]
    fn only_consumed_records_are_samples_of_end_to_end_latency() {
        let unread = "{producerRate: 75, subscriptionsPerTopic: 0}";
        let options = Options::default();
        let some = workload(&[unread, "{producerRate: 25}"]);
        let records_min = |budget| Lengths::new(&some, budget, &options).records_min;
        assert_eq!(records_min(end_to_end()), 4 * records_min(watch().budget));
        assert_eq!([watch().budget, end_to_end()].map(|it| samples_due(&some, it)), [Ok(6000), Ok(1500)]);
        let none = workload(&[unread, "{producerRate: 0}"]);
        assert!(
            check(&none, end_to_end(), &options).unwrap_err().contains("needs a workload with consumers")
        );
    }
}
