//! Runs every server on the same workloads, and reports medians and ranges against the goals.

use std::fmt::Write;
use std::io;
use std::time::Duration;

use serde_json::{Value, json};

use crate::generator::outcome::Outcome;
use crate::rig::baseline::{Baseline, WarmUp};
use crate::rig::machine::{self, CpuTime, PageCache};
use crate::rig::report::{self, RunInfo, median, range, sorted};
use crate::rig::servers::{ALL, KAFKA_HEAP, KAFKA_OPTIONS, KAFKA_VERSION, Plan, Server};
use crate::rig::table::{Table, cells};
use crate::rig::workload::{Shape, Workload};
use crate::rig::{GENERATOR_CPU, SERVER_CPU, Setup, with_cpu_time};
use crate::sys::Cpus;

/// One workload on one server in one round.
#[derive(Clone, Debug)]
pub struct Sample {
    pub server: Server,
    pub workload: Workload,
    pub round: usize,
    pub outcome: Outcome,
    /// The CPU time in the measurement window.
    pub cpu: CpuTime,
}

/// One start of one server.
#[derive(Clone, Debug)]
pub struct Start {
    pub server: Server,
    pub round: usize,
    /// Nanoseconds from process start to the first ApiVersions response.
    pub first_response: u64,
    /// Nanoseconds from process start to the first Metadata response that lists the broker.
    pub first_metadata: u64,
    /// The resident memory of the idle server.
    pub resident_kib: u64,
}

#[derive(Clone, Debug)]
pub struct Report {
    pub info: RunInfo,
    pub rounds: usize,
    pub seconds: f64,
    pub baseline: Baseline,
    pub warm_ups: Vec<WarmUp>,
    pub samples: Vec<Sample>,
    pub starts: Vec<Start>,
    /// The failed measurements, each with its cause.
    pub failures: Vec<String>,
}

/// A row of the table: a quantity, its direction and its goal.
struct Measure {
    title: String,
    unit: &'static str,
    is_rate: bool,
    /// The goal: Corelog is at least this many times better than Kafka.
    floor: Option<f64>,
    /// The sorted values of each server.
    values: [Vec<f64>; 3],
}

#[derive(Clone, Debug)]
pub struct Comparison {
    pub setup: Setup,
    pub workloads: Vec<Workload>,
    pub rounds: usize,
    /// How long each workload is measured.
    pub seconds: f64,
    pub baseline: Baseline,
}

/// How long a server idles before its memory is measured.
const IDLE: Duration = Duration::from_secs(3);
/// The pause before a workload, in which the previous workload's requests in flight complete.
const PAUSE: Duration = Duration::from_millis(300);

/// Runs every workload on every server, in rounds of alternating order.
pub fn compare(comparison: &Comparison) -> io::Result<Report> {
    let setup = &comparison.setup;
    std::fs::create_dir_all(&setup.dir)?;
    let mut report = Report {
        info: RunInfo::new(&setup.dir, &setup.note),
        rounds: comparison.rounds,
        seconds: comparison.seconds,
        baseline: comparison.baseline,
        warm_ups: Vec::new(),
        samples: Vec::new(),
        starts: Vec::new(),
        failures: Vec::new(),
    };
    let mut cache = setup.preheat.then(|| PageCache::new(&setup.dir)).transpose()?;
    Cpus::one(GENERATOR_CPU).enter()?;
    for round in 0..comparison.rounds {
        let mut servers = setup.servers.clone();
        if round % 2 == 1 {
            servers.reverse();
        }
        for server in servers {
            let mut plan = setup.plan(&format!("{}-{round}", server.name()), Some(SERVER_CPU))?;
            comparison.baseline.tune(&mut plan);
            if let Err(error) = measure_server(comparison, server, &plan, round, cache.as_mut(), &mut report)
            {
                println!("FAILED: {}: {error}", server.name());
                report.failures.push(format!("{}, round {}: {error}", server.name(), round + 1));
            }
            std::fs::remove_dir_all(&plan.dir)?;
        }
    }
    Ok(report)
}

fn measure_server(
    comparison: &Comparison,
    server: Server,
    plan: &Plan,
    round: usize,
    mut cache: Option<&mut PageCache>,
    report: &mut Report,
) -> io::Result<()> {
    if let Some(cache) = cache.as_deref_mut() {
        cache.fill()?;
    }
    let running = server.start(plan)?;
    std::thread::sleep(IDLE);
    let start = Start {
        server,
        round,
        first_response: running.first_response,
        first_metadata: running.first_metadata,
        resident_kib: machine::resident_kib(running.pid),
    };
    println!("{}", start.line());
    report.starts.push(start);
    let mut warmed = comparison.baseline.warm(&running, &running.at.into(), &comparison.workloads)?;
    for &workload in &comparison.workloads {
        if let Some(cache) = cache.as_deref_mut() {
            cache.fill()?;
        }
        std::thread::sleep(PAUSE);
        let load = |on_window: &mut dyn FnMut(bool)| {
            workload.run(running.at, comparison.seconds, &Shape::default(), &mut warmed.wrap(on_window))
        };
        match with_cpu_time(&running, load) {
            Ok((outcome, cpu)) => {
                let sample = Sample { server, workload, round, outcome, cpu };
                println!("{}", sample.line());
                report.samples.push(sample);
            }
            Err(error) => {
                // Continue, because the other workloads and servers still give results.
                let failure = format!("{}, {}, round {}: {error}", server.name(), workload.name(), round + 1);
                println!("FAILED: {failure}");
                let log = std::fs::read_to_string(&running.log).unwrap_or_default();
                let tail: Vec<&str> = log.lines().rev().take(10).collect();
                for line in tail.iter().rev() {
                    println!("    {line}");
                }
                report.failures.push(failure);
            }
        }
    }
    report.warm_ups.extend(warmed.warm_up());
    Ok(())
}

impl Sample {
    /// CPU seconds of the server per GB (10^9 bytes).
    #[must_use]
    pub fn cpu_per_gigabyte(&self) -> f64 {
        self.cpu.server * 1e9 / (self.outcome.bytes as f64).max(1.0)
    }

    /// CPU seconds of the server per million requests.
    #[must_use]
    pub fn cpu_per_million(&self) -> f64 {
        self.cpu.server * 1e6 / (self.outcome.requests as f64).max(1.0)
    }

    /// The share of the measurement window in which the generator was busy.
    #[must_use]
    pub fn generator_share(&self) -> f64 {
        self.cpu.generator * 1e9 / (self.outcome.elapsed as f64).max(1.0)
    }

    #[must_use]
    pub fn figures(&self) -> Value {
        let mut figures = report::figures(&self.outcome, &self.cpu);
        figures["server"] = json!(self.server.name());
        figures["work"] = json!(self.workload.name());
        figures["round"] = json!(self.round);
        figures
    }

    #[must_use]
    pub fn line(&self) -> String {
        format!(
            "{:<8} {:<11} {}  cpu {:.2} s/GB {:.1} s/M  generator {:.0} % steal {:.1} % foreign {:.0} %",
            self.server.name(),
            self.workload.name(),
            self.outcome.line(),
            self.cpu_per_gigabyte(),
            self.cpu_per_million(),
            100.0 * self.generator_share(),
            100.0 * self.cpu.steal_share(),
            100.0 * self.cpu.foreign_share(),
        )
    }
}

impl Start {
    #[must_use]
    pub fn line(&self) -> String {
        format!(
            "{:<8} start       first answer {:.1} ms, first metadata {:.1} ms, resident {:.1} MB",
            self.server.name(),
            self.first_response as f64 / 1e6,
            self.first_metadata as f64 / 1e6,
            self.resident_kib as f64 / 1024.0,
        )
    }
}

impl Report {
    fn of_samples(&self, workload: Workload, value: impl Fn(&Sample) -> f64) -> [Vec<f64>; 3] {
        ALL.map(|server| {
            let samples =
                self.samples.iter().filter(|sample| sample.server == server && sample.workload == workload);
            sorted(samples.map(&value).collect())
        })
    }

    fn of_starts(&self, value: impl Fn(&Start) -> f64) -> [Vec<f64>; 3] {
        ALL.map(|server| {
            sorted(self.starts.iter().filter(|start| start.server == server).map(&value).collect())
        })
    }

    /// The rows with a goal, followed by latencies without a goal.
    fn measures(&self) -> Vec<Measure> {
        let rate = |workload: Workload, unit, floor, value: fn(&Sample) -> f64| Measure {
            title: workload.title().to_owned(),
            unit,
            is_rate: true,
            floor: Some(floor),
            values: self.of_samples(workload, value),
        };
        let time = |workload: Workload, name: &str, floor, value: fn(&Sample) -> f64| Measure {
            title: format!("{}, {name}", workload.title()),
            unit: "us",
            is_rate: false,
            floor,
            values: self.of_samples(workload, value),
        };
        let start = |title: &str, unit, floor, value: fn(&Start) -> f64| Measure {
            title: title.to_owned(),
            unit,
            is_rate: false,
            floor: Some(floor),
            values: self.of_starts(value),
        };
        vec![
            rate(Workload::Large, "MB/s", 2.4, |sample| sample.outcome.megabytes_per_second()),
            rate(Workload::Small, "requests/s", 8.0, |sample| sample.outcome.requests_per_second()),
            rate(Workload::Fetch, "MB/s", 2.6, |sample| sample.outcome.megabytes_per_second()),
            time(Workload::EndToEnd, "p99.9", Some(4.0), |sample| sample.outcome.quantile(0.999) as f64),
            start("start to first answer, empty", "ms", 200.0, |start| start.first_response as f64 / 1e6),
            start("start to first Metadata with a broker", "ms", 200.0, |start| {
                start.first_metadata as f64 / 1e6
            }),
            start("resident memory, idle", "MB", 15.0, |start| start.resident_kib as f64 / 1024.0),
            time(Workload::EndToEnd, "p50", None, |sample| sample.outcome.quantile(0.5) as f64),
            time(Workload::EndToEnd, "p99", None, |sample| sample.outcome.quantile(0.99) as f64),
            time(Workload::Single, "p50", None, |sample| sample.outcome.quantile(0.5) as f64),
            time(Workload::Single, "p99", None, |sample| sample.outcome.quantile(0.99) as f64),
        ]
    }

    fn put_latencies(&self, out: &mut String) -> std::fmt::Result {
        writeln!(out, "## Latencies\n")?;
        writeln!(out, "In microseconds, of every round.\n")?;
        let mut table = Table::begin(
            out,
            cells!["work", "server", "round", "p50", "p99", "p99.9", "p99.99", "max", "requests/s"],
        );
        for sample in &self.samples {
            let outcome = &sample.outcome;
            table.push(cells![
                sample.workload.name(),
                sample.server.name(),
                sample.round + 1,
                outcome.quantile(0.5),
                outcome.quantile(0.99),
                outcome.quantile(0.999),
                outcome.quantile(0.9999),
                outcome.latencies.max(),
                format!(
                    "{:.0}{}",
                    outcome.requests_per_second(),
                    if outcome.held_rate() { "" } else { ", not held" }
                )
            ]);
        }
        Ok(())
    }
}

impl report::Report for Report {
    const TITLE: &'static str = "Side by side";
    const FILE_STEM: &'static str = "side-by-side";

    fn info(&self) -> &RunInfo {
        &self.info
    }

    fn put_tables(&self, out: &mut String) -> std::fmt::Result {
        writeln!(
            out,
            "Corelog and Apache Kafka {KAFKA_VERSION} (heap {KAFKA_HEAP}, `{KAFKA_OPTIONS}`) on the same \
             `server.properties`, the bare server (the roofline: one thread, no broker) in the same minutes. Server on \
             CPU 0, generator on CPU 1, loopback. {} rounds in alternating order, {} s each, median and range.\n",
            self.rounds, self.seconds
        )?;
        let mut table = Table::begin(
            out,
            cells!["work", "bare", "Corelog", "Kafka", "times better than Kafka", "floor", "met?", "of bare"],
        );
        for measure in self.measures() {
            measure.put_row(&mut table);
        }
        for failure in &self.failures {
            writeln!(out, "\nNot measured: {}", failure.lines().next().unwrap_or_default())?;
        }
        self.baseline.put_section(out, &self.warm_ups)?;
        writeln!(out, "\n## What it cost\n")?;
        let mut table = Table::begin(
            out,
            cells![
                "work",
                "server",
                "CPU s per GB",
                "CPU s per million requests",
                "generator busy",
                "steal",
                "foreign"
            ],
        );
        for workload in crate::rig::workload::ALL {
            let costs: [[Vec<f64>; 3]; 5] = [
                self.of_samples(workload, Sample::cpu_per_gigabyte),
                self.of_samples(workload, Sample::cpu_per_million),
                self.of_samples(workload, |sample| 100.0 * sample.generator_share()),
                self.of_samples(workload, |sample| 100.0 * sample.cpu.steal_share()),
                self.of_samples(workload, |sample| 100.0 * sample.cpu.foreign_share()),
            ];
            for (number, server) in ALL.into_iter().enumerate() {
                if let [Some(gigabyte), Some(million), Some(generator), Some(steal), Some(foreign)] =
                    costs.each_ref().map(|cost| median(&cost[number]))
                {
                    table.push(cells![
                        workload.name(),
                        server.name(),
                        format!("{gigabyte:.2}"),
                        format!("{million:.1}"),
                        format!("{generator:.0} %"),
                        format!("{steal:.1} %"),
                        format!("{foreign:.0} %")
                    ]);
                }
            }
        }
        writeln!(
            out,
            "\nForeign is what neither side used of both CPUs, the kernel's write-back included. A rate says something of \
             the server while the generator is below 67 % busy or the server's CPU is full; latencies of a rate that was \
             not held are void.\n"
        )?;
        self.put_latencies(out)
    }

    fn figures(&self) -> Option<Value> {
        let samples = self.samples.iter().map(Sample::figures);
        let starts = self.starts.iter().map(|start| {
            json!({
                "server": start.server.name(),
                "round": start.round,
                "first_answer_ns": start.first_response,
                "first_metadata_ns": start.first_metadata,
                "resident_kib": start.resident_kib,
            })
        });
        Some(json!({
            "seconds": self.seconds,
            "baseline": self.baseline.figures(&self.warm_ups),
            "starts": starts.collect::<Vec<_>>(),
            "samples": samples.collect::<Vec<_>>(),
            "failures": self.failures,
        }))
    }
}

impl Measure {
    fn put_row(&self, table: &mut Table<'_>) {
        let [bare, corelog, kafka] = &self.values;
        let better = |of: &[f64], than: &[f64]| {
            let (of, than) = (median(of)?, median(than)?);
            Some(if self.is_rate { of / than } else { than / of })
        };
        let ratio = better(corelog, kafka);
        let is_clear = match (corelog.first().zip(corelog.last()), kafka.first().zip(kafka.last())) {
            (Some((a, b)), Some((c, d))) => b < c || d < a,
            _ => false,
        };
        let met = match (ratio, self.floor) {
            (Some(_), Some(_)) if !is_clear => "ranges overlap",
            (Some(ratio), Some(floor)) if ratio >= floor => "yes",
            (Some(_), Some(_)) => "no",
            _ => "",
        };
        table.push(cells![
            format!("{} ({})", self.title, self.unit),
            range(bare),
            range(corelog),
            range(kafka),
            ratio.map_or(String::new(), |ratio| format!("{ratio:.1}")),
            self.floor.map_or(String::new(), |floor| format!("{floor}")),
            met,
            better(corelog, bare).map_or(String::new(), |part| format!("{:.0} %", 100.0 * part))
        ]);
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::rig::report::Report as _;

    fn sample(server: Server, round: usize, bytes: u64) -> Sample {
        let mut outcome = Outcome { elapsed: 1_000_000_000, ..Outcome::default() };
        outcome.count(60, bytes, 1000);
        Sample { server, workload: Workload::Large, round, outcome, cpu: CpuTime::default() }
    }

    #[test]
    fn goal_is_met_only_if_the_ranges_do_not_overlap() {
        let mut report = Report {
            info: RunInfo::new(Path::new("."), ""),
            rounds: 2,
            seconds: 1.0,
            baseline: Baseline { warm_seconds_max: 1.0, tuning: &[] },
            warm_ups: Vec::new(),
            samples: vec![
                sample(Server::Corelog, 0, 500_000_000),
                sample(Server::Corelog, 1, 700_000_000),
                sample(Server::Kafka, 0, 200_000_000),
                sample(Server::Kafka, 1, 220_000_000),
            ],
            starts: Vec::new(),
            failures: Vec::new(),
        };
        let row = |report: &Report| {
            report.markdown().lines().find(|line| line.contains("60 records")).map(str::to_owned)
        };
        let met = row(&report).expect("a row");
        assert!(met.contains("| 600 (500..700) | 210 (200..220) | 2.9 | 2.4 | yes |"), "{met}");
        report.samples.push(sample(Server::Kafka, 2, 600_000_000));
        let overlapping = row(&report).expect("a row");
        assert!(overlapping.contains("ranges overlap"), "{overlapping}");
    }
}
