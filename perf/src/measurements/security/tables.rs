//! The result of a security run, with each figure judged against its goal.

use std::fmt::{self, Write};

use serde_json::{Value, json};

use super::storm::{self, CASES, Case, PROBE_CONNECTIONS, PROBE_RATE};
use super::{CIPHER_SUITE, IDLE_PRODUCE_SIZE, IDLE_WARMING_COUNT, PROTOCOL, Report, WORKLOADS};
use crate::clock::SECOND;
use crate::measurements::side_by_side::Sample;
use crate::rig::report::{self, RunInfo, median, met, range, sorted};
use crate::rig::servers::{KAFKA_HEAP, KAFKA_OPTIONS, KAFKA_VERSION, Server};
use crate::rig::table::{Table, cells};
use crate::rig::workload::Workload;

const THROUGHPUT_RATIO_MIN: f64 = 3.0;
const P99_RATIO_MAX: f64 = 2.0;
const IDLE_KIB_MAX: f64 = 16.0;
/// From this percentage on, a CPU limits the throughput.
const FULL_PERCENT: f64 = 90.0;

fn megabytes_per_cpu_second(sample: &Sample) -> f64 {
    sample.outcome.bytes as f64 / 1e6 / sample.cpu.server.max(0.01)
}

fn broker_percent(sample: &Sample) -> f64 {
    100.0 * sample.cpu.server * SECOND as f64 / sample.outcome.elapsed.max(1) as f64
}

impl Report {
    fn values(&self, server: Server, workload: Workload, value: impl Fn(&Sample) -> f64) -> Vec<f64> {
        sorted(
            self.samples
                .iter()
                .filter(|it| it.server == server && it.workload == workload)
                .map(value)
                .collect(),
        )
    }

    fn put_throughput(&self, out: &mut String) -> fmt::Result {
        writeln!(
            out,
            "## Throughput\n\n\
             Per core is MB per second of the broker's CPU time, which also holds where the generator is the limit.\n"
        )?;
        let mut table = Table::begin(
            out,
            cells![
                "workload",
                "broker",
                "MB/s",
                "MB/s per core",
                "broker busy",
                "generator busy",
                "steal",
                "limit"
            ],
        );
        let raw = |sample: &Sample| sample.outcome.megabytes_per_second();
        for workload in WORKLOADS {
            for server in [Server::Corelog, Server::Kafka] {
                let percents = [
                    self.values(server, workload, broker_percent),
                    self.values(server, workload, |sample| 100.0 * sample.generator_share()),
                    self.values(server, workload, |sample| 100.0 * sample.cpu.steal_share()),
                ];
                let [Some(broker), Some(generator), Some(steal)] = percents.map(|it| median(&it)) else {
                    continue;
                };
                let limit = match (broker >= FULL_PERCENT, generator >= FULL_PERCENT) {
                    (true, true) => "**broker and generator**",
                    (true, false) => "broker",
                    (false, true) => "**generator**",
                    (false, false) => "neither CPU was full",
                };
                table.push(cells![
                    workload.title(),
                    server.name(),
                    range(&self.values(server, workload, raw)),
                    range(&self.values(server, workload, megabytes_per_cpu_second)),
                    format!("{broker:.0} %"),
                    format!("{generator:.0} %"),
                    format!("{steal:.1} %"),
                    limit
                ]);
            }
        }
        let ratio = |workload, value: fn(&Sample) -> f64| {
            let [corelog, kafka] =
                [Server::Corelog, Server::Kafka].map(|it| self.values(it, workload, value));
            Some(median(&corelog)? / median(&kafka)?)
        };
        let (Some(warm_up), Some(_)) = (self.warm_up, ratio(WORKLOADS[0], raw)) else { return Ok(()) };
        writeln!(out)?;
        let mut table = Table::begin(
            out,
            cells![
                "workload",
                "times Kafka's MB/s",
                format!("times Kafka's per core, at least {THROUGHPUT_RATIO_MIN}"),
                "met?"
            ],
        );
        for workload in WORKLOADS {
            if let (Some(raw), Some(per_core)) =
                (ratio(workload, raw), ratio(workload, megabytes_per_cpu_second))
            {
                let is_met = per_core >= THROUGHPUT_RATIO_MIN;
                let verdict =
                    if is_met && !warm_up.is_complete() { "Kafka was not fully warmed" } else { met(is_met) };
                table.push(cells![workload.title(), format!("{raw:.2}"), format!("{per_core:.2}"), verdict]);
            }
        }
        Ok(())
    }

    fn put_storm(&self, out: &mut String) -> fmt::Result {
        writeln!(
            out,
            "\n## Latency during a handshake storm\n\n\
             Corelog alone. {PROBE_RATE} produces of one 100 B record a second over {PROBE_CONNECTIONS} established connections, \
             timed from when they were due, all counted. Meanwhile {} clients a second make a full handshake, send ApiVersions \
             and close. The other CPU is the generator's.\n",
            self.run.handshake_rate
        )?;
        let mut table = Table::begin(
            out,
            cells![
                "case",
                "handshakes/s",
                "their p99, us",
                "p50, us",
                "p99, us",
                "steal, %",
                format!("p99 to quiet, at most {P99_RATIO_MAX}"),
                "met?"
            ],
        );
        let samples = |case| self.storms.iter().filter(move |sample| sample.case == case);
        let values = |case, value: fn(&storm::Sample) -> f64| sorted(samples(case).map(value).collect());
        let p99 = |case| values(case, |sample| sample.probe.quantile(0.99) as f64);
        let is_held = |case| samples(case).all(|it| it.probe.held_rate() && it.handshakes.held_rate());
        for case in CASES {
            let (Some(own), Some(quiet)) = (median(&p99(case)), median(&p99(Case::Quiet))) else { continue };
            let is_valid = is_held(case) && is_held(Case::Quiet);
            let verdict = if is_valid { met(own <= P99_RATIO_MAX * quiet) } else { "a rate was not held" };
            let series = [
                values(case, |sample| sample.handshakes.requests_per_second()),
                values(case, |sample| sample.handshakes.quantile(0.99) as f64),
                values(case, |sample| sample.probe.quantile(0.5) as f64),
                p99(case),
                values(case, |sample| 100.0 * sample.cpu.steal_share()),
            ];
            let mut row = cells![case.name()];
            row.extend(series.map(|it| range(&it)));
            if case != Case::Quiet {
                row.extend(cells![format!("{:.2}", own / quiet), verdict]);
            }
            table.push(row);
        }
        if self.storms.iter().any(|sample| !sample.has_priority) {
            writeln!(
                out,
                "\n**The probe was denied real-time priority, so it also waited for the connecting clients.**"
            )?;
        }
        Ok(())
    }
}

impl report::Report for Report {
    const TITLE: &'static str = "TLS";
    const FILE_STEM: &'static str = "security";

    fn info(&self) -> &RunInfo {
        &self.info
    }

    fn put_tables(&self, out: &mut String) -> fmt::Result {
        writeln!(
            out,
            "{PROTOCOL} with `{CIPHER_SUITE}` and an RSA key of 2,048 bits, no client certificates. Broker on CPU 0, generator \
             on CPU 1, loopback. {} rounds of {} s in alternating order, median and range.",
            self.run.rounds, self.run.seconds
        )?;
        if self.warm_up.is_some() {
            writeln!(out, "Apache Kafka {KAFKA_VERSION} has a heap of {KAFKA_HEAP} and `{KAFKA_OPTIONS}`.")?;
        }
        writeln!(out)?;
        self.put_throughput(out)?;
        if let Some(idle) = self.idle {
            self.put_storm(out)?;
            writeln!(
                out,
                "\n## Memory of an idle connection\n\n\
                 The growth of a new Corelog node's resident memory with {} connections beyond its first {IDLE_WARMING_COUNT}. The kernel's sockets are not in it.\n",
                self.run.idle_count
            )?;
            let mut table = Table::begin(
                out,
                cells!["idle after", format!("KiB a connection, at most {IDLE_KIB_MAX}"), "met?"],
            );
            let produce = format!("a produce of {} KiB", IDLE_PRODUCE_SIZE >> 10);
            for (after, kib) in [("the handshake", idle.after_handshake), (&produce, idle.after_produce)] {
                table.push(cells![after, format!("{kib:.1}"), met(kib <= IDLE_KIB_MAX)]);
            }
        }
        self.run.baseline.put_section(out, self.warm_up.as_slice())
    }

    fn figures(&self) -> Option<Value> {
        let storms = self.storms.iter().map(|sample| {
            let mut figures = report::figures(&sample.probe, &sample.cpu);
            figures["case"] = json!(sample.case.name());
            figures["handshakes_per_second"] = json!(sample.handshakes.requests_per_second());
            figures["probe_has_priority"] = json!(sample.has_priority);
            figures
        });
        let idle = |idle: super::IdleMemory| json!({ "after_handshake": idle.after_handshake, "after_produce": idle.after_produce });
        Some(json!({
            "seconds": self.run.seconds,
            "baseline": self.run.baseline.figures(self.warm_up.as_slice()),
            "samples": self.samples.iter().map(Sample::figures).collect::<Vec<_>>(),
            "storms": storms.collect::<Vec<_>>(),
            "idle_connection_kib": self.idle.map(idle),
        }))
    }
}

#[cfg(test)]
mod tests {
    use std::path::{Path, PathBuf};

    use super::super::{IdleMemory, Run};
    use super::*;
    use crate::generator::outcome::Outcome;
    use crate::rig::Setup;
    use crate::rig::baseline::{Baseline, WarmUp};
    use crate::rig::machine::CpuTime;
    use crate::rig::report::Report as _;

    fn throughput(server: Server, megabytes: u64, broker: f64, generator: f64) -> Sample {
        let outcome = Outcome { elapsed: SECOND, bytes: megabytes * 1_000_000, ..Outcome::default() };
        let cpu = CpuTime { server: broker, generator, ..CpuTime::default() };
        Sample { server, workload: Workload::Large, round: 0, outcome, cpu }
    }

    fn storm(case: Case, p99_us: u64, handshakes: u64) -> storm::Sample {
        let mut probe = Outcome::default();
        probe.count(1, 100, p99_us * 1000);
        let target_rate = (case != Case::Quiet).then_some(500.0);
        let handshakes = Outcome { requests: handshakes, elapsed: SECOND, target_rate, ..Outcome::default() };
        storm::Sample { case, probe, cpu: CpuTime::default(), handshakes, has_priority: true }
    }

    #[test]
    fn goals_are_met_only_against_a_warm_kafka_and_at_the_full_handshake_rate() {
        let setup = Setup {
            servers: Vec::new(),
            dir: PathBuf::new(),
            corelog: PathBuf::new(),
            kafka: PathBuf::new(),
            preheat: false,
            note: String::new(),
        };
        let baseline = Baseline { warm_seconds_max: 60.0, tuning: crate::rig::baseline::ONE_CORE };
        let warm_up =
            WarmUp { seconds: 60.0, passes: 6, compiler_percent: 3.0, measured_compiler_percent: 1.0 };
        let mut report = Report {
            info: RunInfo::new(Path::new("."), ""),
            run: Run { setup, baseline, rounds: 1, seconds: 1.0, handshake_rate: 500.0, idle_count: 10 },
            idle: Some(IdleMemory { after_handshake: 9.0, after_produce: 17.0 }),
            storms: vec![
                storm(Case::Quiet, 100, 0),
                storm(Case::OtherCpu, 200, 500),
                storm(Case::SameCpu, 150, 400),
            ],
            warm_up: Some(warm_up),
            samples: vec![
                throughput(Server::Corelog, 400, 0.5, 0.95),
                throughput(Server::Kafka, 200, 1.0, 0.4),
            ],
        };
        let text = report.markdown();
        for expected in [
            "| corelog | 400 | 800 | 50 % | 95 % | 0.0 % | **generator** |",
            "| kafka | 200 | 200 | 100 % | 40 % | 0.0 % | broker |",
            "| 2.00 | 4.00 | yes |",
            "| 2.00 | yes |",
            "| 1.50 | a rate was not held |",
            "| the handshake | 9.0 | yes |",
            "| a produce of 64 KiB | 17.0 | no |",
        ] {
            assert!(text.contains(expected), "{expected}\n{text}");
        }
        report.warm_up = Some(WarmUp { compiler_percent: 20.0, ..warm_up });
        assert!(report.markdown().contains("| 2.00 | 4.00 | Kafka was not fully warmed |"));
    }
}
