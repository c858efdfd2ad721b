//! Decides whether a run held its rate and whether the generator limited it, and words the warnings.

use crate::result::Run;
use crate::shared::Tally;
use crate::summary::{count, millis};

/// A thread with this load has no headroom.
pub const SATURATED: f64 = 0.9;
const RATE_HELD_MIN: f64 = 0.98;
/// Consumers that keep up may still trail by this much when the run ends.
const IN_FLIGHT_S: f64 = 0.5;
const BEHIND_US_MAX: u64 = 1_000_000;

/// The measurements after the warm-up.
#[derive(Debug, Default)]
pub struct Observed {
    pub measured: Tally,
    pub first_failure: Option<String>,
    pub producers: u64,
    pub transaction_ms: u64,
    /// The schedule's rate in the measured time, which bursts can move away from the target.
    pub due_rate: Option<f64>,
    /// How many groups read a record, on average.
    pub subscriptions: f64,
    /// Records that the workload leaves unconsumed on purpose.
    pub backlog_kept: f64,
    /// Why the final check has not read everything again.
    pub not_reread: Option<String>,
    ticks: u64,
    /// The ticks with a saturated producer thread, and those with a saturated consumer thread.
    saturated_ticks: [u64; 2],
}

impl Observed {
    pub fn add(&mut self, tally: &Tally) {
        self.measured.add(tally);
        self.ticks += 1;
        self.saturated_ticks[0] += u64::from(tally.producer_load >= SATURATED);
        self.saturated_ticks[1] += u64::from(tally.consumer_load >= SATURATED);
    }
}

pub fn judge(run: &mut Run, observed: &Observed) {
    let measured = &observed.measured;
    let target = run.target_rate;
    let mut warnings = Vec::new();
    for (ticks, (client, key)) in observed
        .saturated_ticks
        .into_iter()
        .zip([("producer", "producersPerTopic"), ("consumer", "consumerPerSubscription")])
    {
        if ticks * 4 > observed.ticks {
            warnings.push(format!(
                "The generator was the limit: a {client} thread was busy or waiting for a CPU in {ticks} of {} seconds. \
                 Raise {key}, or use more CPUs or machines.",
                observed.ticks
            ));
        }
    }
    if let (Some(delay_ms), Some(publish_ms)) =
        (measured.generator_delay.percentile_ms(99.0), measured.publish.percentile_ms(99.0))
        && delay_ms > (publish_ms / 4.0).max(1.0)
    {
        warnings.push(format!(
            "The generator was the limit: it sent late by {} ms at p99, which the latencies include.",
            millis(Some(delay_ms))
        ));
    }
    run.is_generator_limit = !warnings.is_empty();

    // The last record of each producer, and its open transaction, may be acknowledged just after the end.
    let due = observed.due_rate.unwrap_or(target as f64)
        * (run.seconds - observed.transaction_ms as f64 / 1000.0)
        - observed.producers as f64;
    let is_slow = run.rates[0] * run.seconds < RATE_HELD_MIN * due;
    let is_behind = measured.send_delay_us_max > BEHIND_US_MAX;
    run.is_rate_held = !(is_slow || is_behind || run.check.unsent > 0);
    let omitted = run.check.unsent + run.check.pending + run.check.failed;
    if is_slow && !is_behind && omitted == 0 && !run.is_generator_limit && run.error.is_none() {
        warnings.push(format!(
            "Acknowledgements were late: every record was sent and acknowledged, but only {} of {} a second before \
             the run ended. The slowest took {} ms.",
            count(run.rates[0].round() as u64),
            count(target),
            millis(measured.publish.percentile_ms(100.0))
        ));
    } else if !run.is_rate_held && measured.send_delay_us_max < BEHIND_US_MAX / 10 {
        warnings.push(format!(
            "The rate was not held: {} of {} records a second were acknowledged.",
            count(run.rates[0].round() as u64),
            count(target)
        ));
    } else if !run.is_rate_held {
        warnings.push(format!(
            "The rate was not held: {} of {} records a second, with producers up to {:.1} s behind the schedule.",
            count(run.rates[0].round() as u64),
            count(target),
            measured.send_delay_us_max as f64 / 1e6
        ));
    }
    let offered = run.rates[0] * observed.subscriptions;
    let consumable = offered * (run.seconds - IN_FLIGHT_S - observed.transaction_ms as f64 / 1000.0)
        - observed.backlog_kept;
    if run.rates[2] * run.seconds < (RATE_HELD_MIN * consumable).floor() {
        warnings.push(format!(
            "The consumers fell behind: they read {} of {} records a second, so the backlog grew and the rate is not \
             sustainable.",
            count(run.rates[2].round() as u64),
            count(offered.round() as u64)
        ));
    }
    warnings.extend(observed.not_reread.iter().map(|why| {
        format!("Not all records were read again at the end, because {why}. A loss after the first read may be missed.")
    }));
    if omitted > 0 {
        warnings.push(format!(
            "{} records were due and never acknowledged. They have no latency, so the percentiles are too low.",
            count(omitted)
        ));
    }
    if target == 0 {
        warnings.push("At the maximum rate, latency is mostly time in the producers' buffers. Measure it at a fixed rate.".into());
    }
    if run.seconds == 0.0 {
        warnings.push("The run ended during the warm-up, so only the plots have data.".into());
    }
    warnings
        .extend(observed.first_failure.iter().map(|error| format!("The first send that failed: {error}")));
    run.warnings = warnings;
}

#[cfg(test)]
mod tests {
    use super::*;

    fn judged(rate: f64, change: impl Fn(&mut Tally)) -> (bool, bool, usize) {
        let mut observed = Observed::default();
        let mut tally = Tally::default();
        tally.publish.record(8000, 100);
        change(&mut tally);
        (0..10).for_each(|_| observed.add(&tally));
        let mut run = Run { target_rate: 1000, seconds: 10.0, rates: [rate; 4], ..Run::default() };
        judge(&mut run, &observed);
        (run.is_rate_held, run.is_generator_limit, run.warnings.len())
    }

    #[test]
    fn a_slow_cluster_and_a_slow_generator_are_told_apart() {
        assert_eq!(judged(999.0, |tally| tally.producer_load = 0.5), (true, false, 0));
        assert_eq!(judged(900.0, |_| {}), (false, false, 1));
        assert_eq!(judged(1000.0, |tally| tally.send_delay_us_max = 3_000_000), (false, false, 1));
        assert_eq!(judged(900.0, |tally| tally.producer_load = 0.99), (false, true, 2));
        assert_eq!(judged(1000.0, |tally| tally.consumer_load = 0.95), (true, true, 1));
        assert_eq!(judged(1000.0, |tally| tally.generator_delay.record(5000, 1)), (true, true, 1));
    }

    #[test]
    fn late_acknowledgements_are_not_blamed_on_the_producers() {
        let warning = |send_delay_us_max, failed| {
            let mut observed = Observed::default();
            observed.measured.publish.record(2_000_000, 750);
            observed.measured.send_delay_us_max = send_delay_us_max;
            let mut run = Run { target_rate: 50, seconds: 15.0, rates: [40.0; 4], ..Run::default() };
            run.check.failed = failed;
            judge(&mut run, &observed);
            assert!(!run.is_rate_held);
            run.warnings.remove(0)
        };
        assert!(warning(300, 0).starts_with("Acknowledgements were late"));
        assert!(warning(300, 9).ends_with("40 of 50 records a second were acknowledged."));
        assert!(warning(3_000_000, 0).ends_with("3.0 s behind the schedule."));
    }

    #[test]
    fn consumers_that_fall_behind_are_warned_of() {
        let is_warned = |subscriptions: u8, consumed, backlog_kept| {
            let subscriptions = subscriptions.into();
            let mut run = Run {
                target_rate: 1000,
                seconds: 10.0,
                rates: [1000.0, 0.0, consumed, 0.0],
                ..Run::default()
            };
            judge(&mut run, &Observed { subscriptions, backlog_kept, ..Observed::default() });
            run.warnings.iter().any(|warning| warning.starts_with("The consumers fell behind"))
        };
        assert!(is_warned(1, 800.0, 0.0) && is_warned(3, 2000.0, 0.0));
        assert!(!is_warned(1, 970.0, 0.0) && !is_warned(0, 0.0, 0.0) && !is_warned(1, 800.0, 2000.0));
    }
}
