//! The parts common to all reports: the run's time and machine, Markdown tables, JSON figures, and saving.

use std::fmt::Write;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use crate::clock;
use crate::generator::outcome::Outcome;
use crate::rig::machine::{self, CpuTime};
use crate::rig::servers::{KAFKA_HEAP, KAFKA_OPTIONS, KAFKA_VERSION};

/// When and on which machine a run was made.
#[derive(Clone, Debug)]
pub struct RunInfo {
    began_ms: i64,
    environment: Value,
    note: String,
}

impl RunInfo {
    /// Describes a run that begins now, with its data in `dir`.
    #[must_use]
    pub fn new(dir: &Path, note: &str) -> Self {
        Self { began_ms: clock::wall_ms(), environment: machine::environment(dir), note: note.to_owned() }
    }
}

pub trait Report {
    const TITLE: &'static str;
    /// The name of the report's files, without the extension.
    const FILE_STEM: &'static str;

    fn info(&self) -> &RunInfo;

    /// Writes the report's body: the method and the tables.
    fn put_tables(&self, out: &mut String) -> std::fmt::Result;

    /// The JSON result; `None` if the tables have all figures.
    fn figures(&self) -> Option<Value> {
        None
    }

    /// An SVG to save beside the tables.
    fn plot(&self) -> Option<String> {
        None
    }

    fn markdown(&self) -> String {
        let mut text = String::new();
        self.put_markdown(&mut text).expect("writing to a string does not fail");
        text
    }

    fn put_markdown(&self, out: &mut String) -> std::fmt::Result {
        let RunInfo { environment, note, .. } = self.info();
        writeln!(out, "# {}\n", Self::TITLE)?;
        if !note.is_empty() {
            writeln!(out, "{note}\n")?;
        }
        self.put_tables(out)?;
        writeln!(out, "\n## The machine\n\n```json\n{environment:#}\n```")
    }

    /// Replaces the files of the previous run. Returns the path of the tables.
    fn save(&self, folder: &Path) -> io::Result<PathBuf> {
        fs::create_dir_all(folder)?;
        let RunInfo { began_ms, environment, note } = self.info();
        let stem = Self::FILE_STEM;
        if let Some(mut figures) = self.figures() {
            figures["began_ms"] = json!(began_ms);
            figures["note"] = json!(note);
            figures["environment"] = environment.clone();
            figures["kafka"] =
                json!({ "version": KAFKA_VERSION, "heap": KAFKA_HEAP, "options": KAFKA_OPTIONS });
            fs::write(folder.join(format!("{stem}.json")), format!("{figures}\n"))?;
        }
        if let Some(plot) = self.plot() {
            fs::write(folder.join(format!("{stem}.svg")), plot)?;
        }
        let path = folder.join(format!("{stem}.md"));
        fs::write(&path, self.markdown())?;
        Ok(path)
    }
}

/// Converts a load's outcome and CPU time to JSON.
#[must_use]
pub fn figures(outcome: &Outcome, cpu: &CpuTime) -> Value {
    let steps = outcome.latencies.iter_quantiles(2);
    let quantiles = steps.map(|step| json!([step.quantile_iterated_to(), step.value_iterated_to()]));
    json!({
        "requests": outcome.requests,
        "records": outcome.records,
        "bytes": outcome.bytes,
        "elapsed_ns": outcome.elapsed,
        "held_rate": outcome.held_rate(),
        "latency_us": quantiles.collect::<Vec<_>>(),
        "server_cpu_s": cpu.server,
        "generator_cpu_s": cpu.generator,
        "busy_s": cpu.busy,
        "steal_s": cpu.steal,
        "total_s": cpu.total,
    })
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

/// Formats sorted values as `median (min..max)`.
#[must_use]
pub fn range(values: &[f64]) -> String {
    let (Some(middle), Some(&low), Some(&high)) = (median(values), values.first(), values.last()) else {
        return String::new();
    };
    let show = |value: f64| if value < 100.0 { format!("{value:.1}") } else { format!("{value:.0}") };
    if values.len() == 1 { show(middle) } else { format!("{} ({}..{})", show(middle), show(low), show(high)) }
}

/// For the column that says whether a target is met.
#[must_use]
pub fn met(is_met: bool) -> &'static str {
    if is_met { "yes" } else { "no" }
}
