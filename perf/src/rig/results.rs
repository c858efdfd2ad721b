//! The one format of all results: for each row, a list of values, one a round, for each side and quantity.
//!
//! A *row* is a workload. A *side* is what runs it, usually a server. A series is named `side.quantity`,
//! and a quantity ends with its unit.

use std::fmt::Display;

use serde_json::{Value, json};

use crate::generator::outcome::Outcome;
use crate::rig::machine::CpuTime;
use crate::rig::pauses;

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Results(pub(crate) Value);

/// The named figures of one round.
pub type Figures = Vec<(&'static str, f64)>;

impl Results {
    /// Adds the figures of one round, and prints them.
    pub(crate) fn add_round(&mut self, row: impl Display, side: impl Display, figures: &[(&str, f64)]) {
        let mut line = format!("{:<8} {:<12}", side.to_string(), row.to_string());
        for (quantity, value) in figures {
            self.add(&row, &format!("{side}.{quantity}"), *value);
            line += &format!(" {quantity} {}", number(*value));
        }
        println!("{line}");
    }

    /// Adds as many equal rounds as a fair pair needs.
    #[cfg(test)]
    pub(crate) fn add_rounds(&mut self, row: impl Display, side: impl Display, figures: &[(&str, f64)]) {
        (0..super::pairing::ROUNDS_MIN).for_each(|_| self.add_round(&row, &side, figures));
    }

    pub(crate) fn add(&mut self, row: impl Display, series: &str, value: f64) {
        push(&mut self.row_mut(row)["series"][series], json!(value));
    }

    pub(crate) fn row(&self, row: impl Display) -> &Value {
        &self.0["rows"][row.to_string()]
    }

    pub(crate) fn row_mut(&mut self, row: impl Display) -> &mut Value {
        &mut self.0["rows"][row.to_string()]
    }

    /// Returns the values of a series in the order of the rounds.
    pub(crate) fn values(&self, row: impl Display, series: &str) -> Vec<f64> {
        self.row(row)["series"][series].as_array().into_iter().flatten().filter_map(Value::as_f64).collect()
    }

    pub(crate) fn median(&self, row: impl Display, series: &str) -> Option<f64> {
        median(&sorted(self.values(row, series)))
    }

    /// The median of the probe's series beside a tail.
    pub(crate) fn probe(&self, row: impl Display, series: &str) -> Option<f64> {
        let (side, quantity) = series.rsplit_once('.')?;
        self.median(row, &format!("{side}.probe_{quantity}"))
    }

    /// Whether the series is a tail with the probe beside it, and the host's. A ratio such as
    /// `p99_times_quiet` is judged by its `p99_ms`.
    pub(crate) fn is_hosts(&self, row: impl Display, series: &str) -> bool {
        let series = series.replace("_times_quiet", "_ms").replace("_ratio", "_ms");
        let figures = self.median(&row, &series).zip(self.probe(&row, &series));
        figures.is_some_and(|(tail, probe)| pauses::is_hosts(tail, probe))
    }
}

pub(crate) fn push(list: &mut Value, value: Value) {
    match list.as_array_mut() {
        Some(list) => list.push(value),
        None => *list = json!([value]),
    }
}

/// The latencies and the rate of a load. An open loop also has `held_percent`, the part of its rate that it
/// reached.
#[must_use]
pub fn latencies(outcome: &Outcome) -> Figures {
    let quantiles =
        [("p50_ms", 0.5), ("p99_ms", 0.99), ("p999_ms", 0.999), ("p9999_ms", 0.9999), ("max_ms", 1.0)];
    let mut figures = quantiles.map(|(name, quantile)| (name, outcome.quantile_ms(quantile))).to_vec();
    figures.extend(pauses::beside(&outcome.probe, &figures));
    let rate = outcome.requests_per_second();
    figures.push(("requests_per_s", rate));
    figures.extend(outcome.target_rate.map(|target| ("held_percent", 100.0 * rate / target)));
    figures
}

/// A quantile of the latencies, and the same of the probe. `name` ends with `_ms` or `_us`.
#[must_use]
pub fn tail(name: &'static str, outcome: &Outcome, quantile: f64) -> Figures {
    let in_unit = |us: u64| us as f64 / if name.ends_with("_us") { 1.0 } else { 1e3 };
    let probe = outcome.probe.quantile(quantile).map(|us| (pauses::name_beside(name), in_unit(us)));
    [(name, in_unit(outcome.quantile(quantile)))].into_iter().chain(probe).collect()
}

/// Who used the CPUs during a load. The server's and the generator's shares are of one CPU, the
/// others of all.
#[must_use]
pub fn cpu_shares(outcome: &Outcome, cpu: &CpuTime) -> Figures {
    let percent = |seconds: f64| 1e11 * seconds / outcome.elapsed.max(1) as f64;
    vec![
        ("server_percent", percent(cpu.server)),
        ("generator_percent", percent(cpu.generator)),
        ("steal_percent", 100.0 * cpu.steal_share()),
        ("foreign_percent", 100.0 * cpu.foreign_share()),
    ]
}

/// [`latencies`] and [`cpu_shares`], with the throughput and its cost to the server.
#[must_use]
pub fn load_figures(outcome: &Outcome, cpu: &CpuTime) -> Figures {
    let costs = vec![
        ("mb_per_s", outcome.megabytes_per_second()),
        ("mb_per_cpu_s", outcome.bytes as f64 / 1e6 / cpu.server.max(0.01)),
        ("cpu_s_per_gb", cpu.server * 1e9 / outcome.bytes.max(1) as f64),
        ("cpu_us_per_request", cpu.server * 1e6 / outcome.requests.max(1) as f64),
    ];
    [costs, latencies(outcome), cpu_shares(outcome, cpu)].concat()
}

#[must_use]
pub fn sorted(mut values: Vec<f64>) -> Vec<f64> {
    values.sort_by(f64::total_cmp);
    values
}

/// `values` must be sorted.
#[must_use]
pub fn median(values: &[f64]) -> Option<f64> {
    let upper = *values.get(values.len() / 2)?;
    let lower = *values.get((values.len() - 1) / 2)?;
    Some((lower + upper) / 2.0)
}

/// Three significant digits, without trailing zeros.
pub(crate) fn number(value: f64) -> String {
    if !value.is_normal() {
        return value.to_string();
    }
    let magnitude = value.abs().log10().floor() as i32;
    if magnitude < 2 {
        let text = format!("{value:.*}", (2 - magnitude) as usize);
        return text.trim_end_matches('0').trim_end_matches('.').to_owned();
    }
    let step = 10_f64.powi(magnitude - 2);
    let mut text = format!("{:.0}", (value / step).round() * step);
    for at in (1 + usize::from(value < 0.0)..text.len().saturating_sub(2)).rev().step_by(3) {
        text.insert(at, ',');
    }
    text
}
