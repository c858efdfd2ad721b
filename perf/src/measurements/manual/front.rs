//! The figures that the README and the manual lead with: those of `perf capacity` and `perf fleet`, or
//! [`FALLBACK`] while neither has a result.
//!
//! Invariants:
//! - the README has at most six figures, and both pages have one build and one machine;
//! - an unfair figure of Kafka is left out, unless Kafka is ahead in it;
//! - the exception is a capacity, whose curve the pages show anyway: they say if Kafka was still compiling.

use std::collections::BTreeSet;
use std::io;

use serde_json::Value;

use super::{COLD, LARGE, Line, MEMORY, SINGLE, SMALL_READ_AHEAD, START, Saved, report_pair, show, system};
use crate::measurements::capacity::Subject;
use crate::measurements::capacity::saved as capacity;
use crate::measurements::cluster::fleet;
use crate::rig::servers::KAFKA_VERSION;
use crate::rig::table::{Table, cells};
use crate::rig::{binary, pairing};

const FALLBACK: [Line; 6] = [LARGE, SINGLE, SMALL_READ_AHEAD, COLD, MEMORY, START];
/// Of `perf fleet`. The README has the last one with a figure of Kafka, but not the median.
const QUANTILES: [(&str, &str); 3] = [("Median", "p50_ms"), ("p99", "p99_ms"), ("p99.9", "p999_ms")];
const COMPILING: &str = " Kafka's JIT compiler was still busy in a search, which favours Corelog.";

#[derive(Default)]
pub(super) struct Front {
    /// The README's rows: a label, Corelog's figure and Kafka's.
    rows: Vec<Vec<String>>,
    /// The manual's tables.
    details: String,
    has_curve: bool,
    was_kafka_compiling: bool,
    /// The results that the figures are of.
    origins: Vec<Value>,
    /// Each row that the README lacks, with the reason.
    pub gaps: Vec<String>,
}

impl Front {
    pub fn new(saved: &Saved) -> io::Result<Self> {
        let mut front = Self::default();
        let fleet = saved.report(fleet::COMMAND);
        if saved.capacity.searches.is_empty() && fleet.is_null() {
            FALLBACK.iter().for_each(|line| front.add_line(saved, line));
        }
        front.add_capacity(&saved.capacity);
        if !fleet.is_null() {
            front.add_fleet(fleet);
        }
        if front.rows.is_empty() {
            return Err(io::Error::other(format!("the README has no figure: {}", front.gaps.join("; "))));
        }
        let origins: BTreeSet<_> = front.origins.iter().map(identify).collect::<io::Result<_>>()?;
        if origins.len() > 1 {
            let origins = Vec::from_iter(origins).join("; ");
            let cause = format!("the README's figures must have one build and one machine: {origins}");
            return Err(io::Error::other(cause));
        }
        Ok(front)
    }

    pub fn readme(&self) -> String {
        let mut out = self.curve("perf/results");
        let mut table = Table::begin(&mut out, cells!["", "Corelog", format!("Kafka {KAFKA_VERSION}")]);
        self.rows.iter().for_each(|row| table.push(row.clone()));
        format!("{out}\n{}\n", self.conditions())
    }

    /// Has what the README leaves out, and none of its rows.
    pub fn manual(&self) -> String {
        format!(
            "{}{}[The README](../../README.md#compared-with-kafka) has the headline figures. {}\n",
            self.curve("../../perf/results"),
            self.details,
            self.conditions()
        )
    }

    fn add_line(&mut self, saved: &Saved, line: &Line) {
        match saved.pair(line) {
            Ok(pair) => {
                let [corelog, kafka] = pair.figures.map(|figure| show(figure, line.unit));
                self.rows.push(cells![line.label, corelog, kafka + collector(pair.is_of_zgc)]);
                self.origins.push(pair.origin);
            }
            Err(why) => self.gaps.push(format!("{}: {why}", line.label)),
        }
    }

    fn add_capacity(&mut self, saved: &capacity::Saved) {
        let mut searches = String::new();
        let mut table =
            Table::begin(&mut searches, cells!["Records a second", "Corelog", "Kafka, ZGC", "Kafka, G1"]);
        let mut methods = BTreeSet::new();
        for (nodes, budget_ms) in saved.cases() {
            let size = capacity::title(nodes);
            let label = format!("{size}: records a second within a p99.9 of {budget_ms} ms");
            let [zgc, g1, corelog] = match saved.comparable(nodes, budget_ms) {
                Ok(entries) => entries,
                Err(why) => {
                    self.gaps.push(format!("{label}: {why}"));
                    continue;
                }
            };
            let best = capacity::better(zgc, g1);
            let is_of_zgc = best.subject == Subject::KafkaZgc && !best.curve.keeps_no_rate();
            self.rows.push(cells![label, corelog.curve.figure(), best.curve.figure() + collector(is_of_zgc)]);
            table.push(cells![
                format!("{size}, p99.9 within {budget_ms} ms"),
                corelog.curve.figure(),
                zgc.curve.figure(),
                g1.curve.figure()
            ]);
            methods.extend([zgc, g1, corelog].map(|entry| entry.method.as_str()));
            self.was_kafka_compiling |= zgc.was_compiling() || g1.was_compiling();
            self.has_curve = true;
        }
        if self.has_curve {
            self.origins.push(saved.origin());
            self.details += &format!(
                "[The highest rate within a latency budget](../../perf/README.md#capacity). {}\n\n{searches}\n",
                Vec::from_iter(methods).join(" ")
            );
        }
    }

    fn add_fleet(&mut self, json: &Value) {
        let collector = collector(json[fleet::HAS_ZGC] == true);
        let mut latencies = String::new();
        let header = [format!("Corelog / Kafka{collector}")].into_iter();
        let mut table = Table::begin(&mut latencies, header.chain(QUANTILES.map(|it| it.0.into())).collect());
        for size in fleet::ROWS {
            for row in [fleet::ALONE, fleet::BESIDE].map(|case| size.title(case)) {
                let figures = QUANTILES.map(|(_, quantity)| match latency(json, &row, quantity) {
                    Ok(both) => both.join(" / "),
                    Err(_) => report_pair(json, &row, quantity)
                        .map_or_default(|pair| show(pair.figures[0], " ms") + " / no fair figure"),
                });
                table.push([capitalize(&row)].into_iter().chain(figures).collect());
            }
            let row = size.title(fleet::BESIDE);
            for (name, quantity) in QUANTILES[1..].iter().rev() {
                let size = capitalize(size.label());
                let label = format!("{size}: a small producer's {name} beside a large cluster's tools");
                match latency(json, &row, quantity) {
                    Ok([corelog, kafka]) => {
                        self.rows.push(cells![label, corelog, kafka + collector]);
                        break;
                    }
                    Err(why) => self.gaps.push(format!("{label}: {why}")),
                }
            }
        }
        self.origins.push(json.clone());
        self.details += &format!(
            "[A small producer's latency](../../perf/results/fleet.md), alone and while tools read the metadata, groups and \
             configs of a large cluster:\n\n{latencies}\n"
        );
    }

    /// `folder` leads from the page to the results.
    fn curve(&self, folder: &str) -> String {
        if self.has_curve {
            format!("![Latency against load]({folder}/capacity.svg)\n\n")
        } else {
            String::new()
        }
    }

    fn conditions(&self) -> String {
        let origin = &self.origins[0];
        format!(
            "All are of {}. Brokers and clients shared a virtual machine with {}.{}",
            binary::name(origin),
            system(&origin["environment"]).unwrap_or_default(),
            if self.was_kafka_compiling { COMPILING } else { "" }
        )
    }
}

/// The build with its commit, and the machine.
fn identify(origin: &Value) -> io::Result<String> {
    let known = origin["corelog"].as_str().zip(system(&origin["environment"]));
    let (version, system) = known.ok_or_else(|| io::Error::other("a result names no build or no machine"))?;
    Ok(format!("{} (`{version}`) on {system}", binary::name(origin)))
}

/// Corelog's and Kafka's figure in a result of `perf fleet`, or why no page may show Kafka's.
fn latency(json: &Value, row: &str, quantity: &str) -> Result<[String; 2], String> {
    let [corelog, kafka] = report_pair(json, row, quantity).ok_or("a broker was not measured")?.figures;
    if corelog < kafka {
        pairing::check_report(fleet::COMMAND, json, row, quantity)?;
    }
    Ok([corelog, kafka].map(|ms| show(ms, " ms")))
}

fn collector(is_of_zgc: bool) -> &'static str {
    if is_of_zgc { " (ZGC)" } else { "" }
}

fn capitalize(text: &str) -> String {
    text[..1].to_uppercase() + &text[1..]
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::{Path, PathBuf};

    use bench::capacity::Limit;
    use serde_json::json;

    use super::super::{MANUAL, README, SUMMARY, publish};
    use super::*;
    use crate::measurements::capacity::{SIZES, SUBJECTS};
    use crate::rig::repository;
    use crate::rig::results::Results;

    const VERSION: &str = "corelog 1.2.3 (Apache Kafka 4.4.0) commit 0123456789ab";
    const README_WORDS_MAX: usize = 850;

    fn environment() -> Value {
        json!({ "cpu": "X", "cpus": 4, "kernel": "6.1.0-9-amd64", "filesystem": "xfs" })
    }

    /// Both sizes have these rates at each budget, in the order of `SUBJECTS`.
    fn searches(budgets: &[(f64, [Option<u64>; 3])]) -> capacity::Saved {
        let mut saved = capacity::Saved {
            environment: environment(),
            version: VERSION.into(),
            is_development: true,
            ..capacity::Saved::default()
        };
        for nodes in SIZES {
            for (budget_ms, rates) in budgets {
                for (subject, rate) in SUBJECTS.into_iter().zip(rates) {
                    let mut entry = capacity::Entry::sample(subject, *rate, Limit::Cluster);
                    entry.nodes = nodes;
                    entry.curve.budget.ms = *budget_ms;
                    saved.put(entry);
                }
            }
        }
        saved
    }

    /// A result of `perf fleet`, in which Kafka's figures are these times Corelog's, and it has `more`.
    fn fleet_report(times: f64, more: &[(&str, f64)]) -> Value {
        let own = [("p50_ms", 0.25), ("p99_ms", 1.0), ("p999_ms", 2.0)];
        let kafka = [&own.map(|(quantity, ms)| (quantity, ms * times))[..], more].concat();
        let mut results = Results::default();
        for row in fleet::ROWS.iter().flat_map(|size| [fleet::ALONE, fleet::BESIDE].map(|it| size.title(it)))
        {
            results.add_rounds(&row, "corelog", &own);
            results.add_rounds(&row, "kafka", &kafka);
        }
        json!({
            "corelog": VERSION,
            "is_development": true,
            "environment": environment(),
            "has_zgc": true,
            "baseline": { "warm_ups": [{ "measured_compiler_percent": 1.0 }] },
            "result": results.0,
        })
    }

    fn front(capacity: capacity::Saved, fleet: Value) -> io::Result<Front> {
        Front::new(&Saved { capacity, reports: [(fleet::COMMAND, fleet)].into(), ..Saved::default() })
    }

    #[track_caller]
    fn check(page: &str, expected: &[&str]) {
        expected.iter().for_each(|text| assert!(page.contains(text), "{text}\n\n{page}"));
    }

    /// Copies the pages and the results, but for those of `capacity` and `fleet`.
    fn copy_of_the_pages() -> PathBuf {
        let copy = std::env::temp_dir().join(format!("perf-front-{}", std::process::id()));
        let results = fs::read_dir(repository().join("perf/results")).unwrap();
        let results = results.map(|entry| format!("perf/results/{}", entry.unwrap().file_name().display()));
        for name in results.chain([README, MANUAL, SUMMARY].map(String::from)) {
            if !["capacity", "fleet"].iter().any(|stem| Path::new(&name).file_stem().unwrap() == *stem) {
                fs::create_dir_all(copy.join(&name).parent().unwrap()).unwrap();
                fs::copy(repository().join(&name), copy.join(&name)).unwrap();
            }
        }
        copy
    }

    #[test]
    fn saved_capacity_and_fleet_replace_all_other_figures_and_fit_the_readme() {
        let copy = copy_of_the_pages();
        let folder = copy.join("perf/results");
        let mut capacity =
            searches(&[(10.0, [None, None, Some(8000)]), (50.0, [Some(3000), Some(2000), Some(16_000)])]);
        capacity.searches[0].compiler_percent = Some(9.0);
        capacity.write(&folder).unwrap();
        fs::write(folder.join("fleet.json"), fleet_report(2.0, &[]).to_string()).unwrap();
        publish(&copy).unwrap();
        let [readme, manual] = [README, MANUAL].map(|page| fs::read_to_string(copy.join(page)).unwrap());
        fs::remove_dir_all(copy).unwrap();

        let rows =
            |page: &str| page.lines().filter(|line| line.starts_with("| ")).map(String::from).collect();
        let [readme_rows, manual_rows]: [Vec<_>; 2] = [rows(&readme), rows(&manual)];
        assert_eq!(
            readme_rows,
            [
                "| | Corelog | Kafka 4.4.0 |",
                "| One node: records a second within a p99.9 of 10 ms | 8,000 | no rate |",
                "| Three nodes: records a second within a p99.9 of 10 ms | 8,000 | no rate |",
                "| One node: records a second within a p99.9 of 50 ms | 16,000 | 3,000 (ZGC) |",
                "| Three nodes: records a second within a p99.9 of 50 ms | 16,000 | 3,000 (ZGC) |",
                "| One node: a small producer's p99.9 beside a large cluster's tools | 2 ms | 4 ms (ZGC) |",
                "| Three replicas: a small producer's p99.9 beside a large cluster's tools | 2 ms | 4 ms (ZGC) |",
            ]
        );
        assert!(manual_rows.iter().all(|row| !readme_rows.contains(row)));
        check(
            &manual,
            &[
                "| One node, p99.9 within 50 ms | 16,000 | 3,000 | 2,000 |",
                "| Three replicas, alone | 0.25 ms / 0.5 ms | 1 ms / 2 ms | 2 ms / 4 ms |",
            ],
        );
        for page in [&readme, &manual] {
            let build = "All are of an unreleased development build, which still prints version 1.2.3.";
            check(page, &["perf/results/capacity.svg)", build, "4 CPUs (X), Linux 6.1 and xfs.", COMPILING]);
        }
        let words_count = readme.split_whitespace().count();
        assert!(words_count <= README_WORDS_MAX, "the README would have {words_count} words");
    }

    #[test]
    fn fallback_stands_only_while_neither_command_has_a_result() {
        let mut saved = Saved::read(&repository().join("perf/results")).unwrap();
        saved.capacity = capacity::Saved::default();
        saved.reports.remove(fleet::COMMAND);
        let start = saved.reports.get_mut("side-by-side").unwrap();
        start["corelog"] = json!(VERSION);
        let error = Front::new(&saved).err().unwrap().to_string();
        check(&error, &["must have one build and one machine", VERSION]);

        saved.reports.insert(fleet::COMMAND, fleet_report(2.0, &[]));
        let front = Front::new(&saved).unwrap();
        assert_eq!(front.rows.len(), 2);
        assert!(!front.readme().contains("capacity.svg"));
    }

    #[test]
    fn results_of_two_builds_or_two_machines_are_rejected() {
        let changes: [fn(&mut Value); 3] = [
            |json| json["corelog"] = json!(VERSION.replace("0123", "4567")),
            |json| json["is_development"] = json!(false),
            |json| json["environment"]["cpu"] = json!("Y"),
        ];
        for change in changes {
            let mut fleet = fleet_report(2.0, &[]);
            change(&mut fleet);
            let error = front(searches(&[(10.0, [Some(1000); 3])]), fleet).err().unwrap();
            check(&error.to_string(), &["must have one build and one machine"]);
        }
    }

    #[test]
    fn capacity_has_the_better_kafka_and_no_unfinished_search() {
        let mut capacity = searches(&[(10.0, [Some(1000), Some(2000), Some(1500)])]);
        capacity.searches.last_mut().unwrap().curve.capacity.limit = Limit::Unfinished;
        let front = front(capacity, Value::Null).unwrap();
        assert_eq!(front.rows, [["One node: records a second within a p99.9 of 10 ms", "1,500", "2,000"]]);
        check(&front.gaps[0], &["Three nodes", "until all three searches have finished"]);
        assert!(!front.readme().contains(COMPILING));
    }

    #[test]
    fn unfair_latency_of_kafka_is_left_out_unless_kafka_is_ahead() {
        let pages =
            |times, more: &[(&str, f64)]| front(capacity::Saved::default(), fleet_report(times, more));
        let compiling = [("compiler_percent", 9.0)];
        check(&pages(2.0, &compiling).err().unwrap().to_string(), &["no figure", "still compiling"]);
        check(&pages(0.5, &compiling).unwrap().readme(), &["| 2 ms | 1 ms (ZGC) |"]);

        let paused = pages(2.0, &[("probe_p999_ms", 3.0)]).unwrap();
        check(&paused.readme(), &["producer's p99 beside a large cluster's tools | 1 ms | 2 ms (ZGC) |"]);
        check(&paused.manual(), &["| 1 ms / 2 ms | 2 ms / no fair figure |"]);
        assert_eq!([paused.rows.len(), paused.gaps.len()], [2, 2]);
    }
}
