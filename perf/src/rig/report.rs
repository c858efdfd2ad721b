//! The report of a command that measures in one go: its rounds, its goals, and its files.
//!
//! A command adds the figures of each round and names its goals. The tables follow from those.
//!
//! Invariants:
//! - The goals are on the terminal and in the JSON, and on no page.
//! - The terminal and the JSON have every figure. A page has those of Kafka that [`pairing`] allows.

use std::collections::BTreeSet;
use std::fmt::{self, Display, Write};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use crate::clock;
use crate::generator::outcome::Outcome;
use crate::rig::baseline::{Baseline, COMPILER_PERCENT_MAX, WarmUp};
use crate::rig::machine::{self, CpuTime};
use crate::rig::pairing::{self, Shown, Side};
use crate::rig::pauses::{HOSTS_MARK, HOSTS_NOTE};
use crate::rig::results::{self, Results, median, number, sorted};
use crate::rig::servers::{KAFKA_HEAP, KAFKA_OPTIONS, KAFKA_VERSION};
use crate::rig::table::{Table, cells, text};

/// Below this part of its rate, a load has built up a backlog.
pub(crate) const HELD_PERCENT_MIN: f64 = 99.0;
/// The JSON's names for the cells of a goal.
const GOAL_FIELDS: [&str; 5] = ["row", "figure", "measured", "goal", "met"];

#[derive(Default)]
pub struct Report {
    /// The name of the report's files, without the extension.
    stem: &'static str,
    /// The title and the method.
    head: String,
    /// The part of the method that matters only beside Kafka's figures.
    pub kafka_method: String,
    results: Results,
    /// Each row with each of its quantities, and the sides, in the order of their first figures.
    lines: Vec<(String, String)>,
    sides: Vec<String>,
    goals: Vec<Goal>,
    notes: Vec<String>,
    /// The JSON's fields beside `result`.
    pub fields: Value,
    pub baseline: Option<Baseline>,
    /// One for each start of Kafka.
    pub warm_ups: Vec<WarmUp>,
    /// An SVG to save beside the tables.
    pub plot: Option<String>,
}

/// Where a result is shown. Users read the pages, and the project's goals tell them nothing.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Medium {
    Terminal,
    Page,
}

/// A bound on Corelog's median, divided by the median that it is held against.
struct Goal {
    row: String,
    quantity: &'static str,
    against: Against,
    bound: Bound,
}

#[derive(Clone, Copy)]
pub enum Against {
    /// The bound is on the figure itself.
    Nothing,
    Kafka,
    /// The same quantity of another side.
    Side(&'static str),
    /// Corelog's same quantity in another row.
    Row(&'static str),
    /// Another quantity of Corelog in the same row.
    Own(&'static str),
}

#[derive(Clone, Copy)]
pub enum Bound {
    AtLeast(f64),
    AtMost(f64),
}

impl Bound {
    #[must_use]
    pub fn holds(self, value: f64) -> bool {
        match self {
            Self::AtLeast(limit) => value >= limit,
            Self::AtMost(limit) => value <= limit,
        }
    }
}

impl Report {
    /// Describes a run that begins now, with its data in `dir`.
    pub(crate) fn new(stem: &'static str, title: &str, method: &str, dir: &Path, note: &str) -> Self {
        let fields = json!({
            "began_ms": clock::wall_ms(),
            "note": note,
            "environment": machine::environment(dir),
            "kafka": { "version": KAFKA_VERSION, "heap": KAFKA_HEAP, "options": KAFKA_OPTIONS },
        });
        let head = format!("# {title}\n\n{note}{}{method}", if note.is_empty() { "" } else { "\n\n" });
        Self { stem, head, fields, ..Self::default() }
    }

    /// Adds the figures of one round.
    pub fn add(&mut self, row: impl Display, side: impl Display, figures: &[(&str, f64)]) {
        self.results.add_round(&row, &side, figures);
        insert(&mut self.sides, side.to_string());
        for (quantity, _) in figures {
            insert(&mut self.lines, (row.to_string(), (*quantity).to_owned()));
        }
    }

    /// Records the length of a row's rounds.
    pub fn set_seconds(&mut self, row: impl Display, seconds: f64) {
        self.results.row_mut(row)["seconds"] = json!(seconds);
    }

    /// A goal whose figures were not measured is left out of the report.
    pub fn goal(&mut self, row: impl Display, quantity: &'static str, against: Against, bound: Bound) {
        self.goals.push(Goal { row: row.to_string(), quantity, against, bound });
    }

    /// Adds a paragraph below the tables, unless it is there already.
    pub fn note(&mut self, text: impl Display) {
        insert(&mut self.notes, text.to_string());
    }

    /// Appends to a list among the JSON's fields.
    pub fn push(&mut self, field: &str, value: Value) {
        results::push(&mut self.fields[field], value);
    }

    /// Returns the values of a series, sorted.
    pub fn values(&self, row: impl Display, side: impl Display, quantity: &str) -> Vec<f64> {
        sorted(self.results.values(row, &format!("{side}.{quantity}")))
    }

    pub fn median(&self, row: impl Display, side: impl Display, quantity: &str) -> Option<f64> {
        median(&self.values(row, side, quantity))
    }

    /// The rows in whose rounds Kafka's compiler was idle.
    fn idle_rows(&self) -> Vec<&str> {
        let is_idle = |(row, quantity): &&(String, String)| {
            quantity == "compiler_percent"
                && self.median(row, "kafka", quantity).is_some_and(|it| it < COMPILER_PERCENT_MAX)
        };
        self.lines.iter().filter(is_idle).map(|(row, _)| row.as_str()).collect()
    }

    fn is_hosts(&self, row: &str, side: &str, quantity: &str) -> bool {
        self.results.is_hosts(row, &format!("{side}.{quantity}"))
    }

    /// The tables with the goals, for the terminal.
    #[must_use]
    pub fn markdown(&self) -> String {
        self.render(Medium::Terminal)
    }

    fn render(&self, medium: Medium) -> String {
        text(|out| {
            writeln!(out, "{}\n", self.head)?;
            let shown = self.shown_of_kafka(medium, &self.json());
            self.put_figures(out, &shown)?;
            let has_kafka = self.shows_kafka(&shown);
            if has_kafka {
                let space = if self.kafka_method.is_empty() { "" } else { " " };
                writeln!(
                    out,
                    "\nKafka {KAFKA_VERSION} has a heap of {KAFKA_HEAP}, and `{KAFKA_OPTIONS}` if it has one CPU.{space}{}",
                    self.kafka_method
                )?;
            }
            if medium == Medium::Terminal {
                self.put_goals(out)?;
            }
            self.notes.iter().try_for_each(|note| writeln!(out, "\n{note}"))?;
            if let Some(baseline) = self.baseline.filter(|_| has_kafka || medium == Medium::Terminal) {
                baseline.put_section(out, &self.warm_ups, &self.idle_rows())?;
            }
            writeln!(out, "\n## The machine\n\n```json\n{:#}\n```", self.fields["environment"])
        })
    }

    /// Replaces the files of the previous run. Returns the path of the tables.
    pub fn save(&self, folder: &Path) -> io::Result<PathBuf> {
        fs::create_dir_all(folder)?;
        let path = folder.join(format!("{}.md", self.stem));
        fs::write(path.with_extension("json"), format!("{}\n", self.json()))?;
        self.plot.iter().try_for_each(|plot| fs::write(path.with_extension("svg"), plot))?;
        fs::write(&path, self.render(Medium::Page)).map(|()| path)
    }

    fn json(&self) -> Value {
        let mut json = self.fields.clone();
        json["result"] = self.results.0.clone();
        let goals = self.goals.iter().filter_map(|goal| self.judge(goal));
        json["goals"] = goals.map(|cells| GOAL_FIELDS.into_iter().zip(cells).collect::<Value>()).collect();
        if let Some(baseline) = self.baseline {
            json["baseline"] = baseline.figures(&self.warm_ups);
        }
        json
    }

    /// One for each of `lines`. A run without Corelog has no pairs, and shows all.
    fn shown_of_kafka(&self, medium: Medium, json: &Value) -> Vec<Shown> {
        let mut shown = vec![Shown::FigureAndRatio; self.lines.len()];
        if medium == Medium::Terminal || !self.sides.iter().any(|side| side == "corelog") {
            return shown;
        }
        for row in self.lines.iter().map(|(row, _)| row).collect::<BTreeSet<_>>() {
            let lines = self.lines.iter().enumerate().filter(|(_, line)| line.0 == *row);
            let (indexes, quantities): (Vec<_>, Vec<_>) =
                lines.map(|(at, line)| (at, line.1.as_str())).unzip();
            let sides = ["corelog", "kafka"].map(|name| Side { row, name });
            let is_fair = |quantity: &str| pairing::check_report(self.stem, json, row, quantity).is_ok();
            for (at, it) in
                indexes.into_iter().zip(pairing::shown(&self.results, &quantities, sides, is_fair))
            {
                shown[at] = it;
            }
        }
        shown
    }

    fn shows_kafka(&self, shown: &[Shown]) -> bool {
        self.sides.iter().any(|side| side == "kafka") && shown.iter().any(|it| *it != Shown::Nothing)
    }

    /// With several sides, the table also has Corelog's median, or the first side's, divided by each other.
    fn put_figures(&self, out: &mut String, shown: &[Shown]) -> fmt::Result {
        let sides = self.sides.iter().filter(|side| *side != "kafka" || self.shows_kafka(shown));
        let sides: Vec<_> = sides.cloned().collect();
        let Some(first) = sides.iter().find(|side| *side == "corelog").or(sides.first()) else {
            return Ok(());
        };
        let others = sides.iter().filter(|side| *side != first);
        let ratios = others.clone().map(|side| format!("{first} / {side}")).collect();
        let mut table = Table::begin(out, [cells!["", "median (range)"], sides.clone(), ratios].concat());
        let mut lines: Vec<_> = self.lines.iter().zip(shown).collect();
        lines.sort_by_key(|((row, _), _)| self.lines.iter().position(|line| line.0 == *row));
        let mut above = "";
        let mut has_mark = false;
        for ((row, quantity), of_kafka) in lines {
            let shown = |side: &str| if side == "kafka" { *of_kafka } else { Shown::FigureAndRatio };
            let figures = sides.iter().map(|side| {
                if shown(side) == Shown::Nothing {
                    return String::new();
                }
                let is_hosts = self.is_hosts(row, side, quantity);
                has_mark |= is_hosts;
                range(&self.values(row, side, quantity)) + if is_hosts { HOSTS_MARK } else { "" }
            });
            let figures: Vec<_> = figures.collect();
            if figures.iter().all(String::is_empty) {
                continue;
            }
            let ratios = others.clone().map(|side| {
                let ratio = self.median(row, first, quantity)? / self.median(row, side, quantity)?;
                (ratio.is_finite() && shown(side) == Shown::FigureAndRatio).then(|| number(ratio))
            });
            let is_repeated = std::mem::replace(&mut above, row) == row;
            let names = cells![if is_repeated { "" } else { row }, format!("`{quantity}`")];
            table.push([names, figures, ratios.map(Option::unwrap_or_default).collect()].concat());
        }
        if has_mark { writeln!(out, "\n{HOSTS_NOTE}") } else { Ok(()) }
    }

    fn put_goals(&self, out: &mut String) -> fmt::Result {
        let rows: Vec<_> = self.goals.iter().filter_map(|goal| self.judge(goal)).collect();
        if !rows.is_empty() {
            writeln!(out, "\n## Goals\n")?;
            let mut table = Table::begin(out, cells!["", "figure", "measured", "goal", "met?"]);
            rows.into_iter().for_each(|row| table.push(row));
        }
        Ok(())
    }

    fn has_disturbed_reference(&self, goal: &Goal) -> bool {
        let (row, p50, tail) = match (goal.against, goal.quantity) {
            (Against::Row(row), "p90_ms" | "p99_ms") => (row, "p50_ms", goal.quantity),
            (Against::Nothing, "p99_times_quiet") => (goal.row.as_str(), "quiet_p50_ms", "quiet_p99_ms"),
            _ => return false,
        };
        let [p50, tail] = [p50, tail].map(|quantity| median(&self.values(row, "corelog", quantity)));
        p50.zip(tail).is_some_and(|(p50, tail)| crate::rig::pauses::is_disturbed(p50, tail))
    }

    fn judge(&self, goal: &Goal) -> Option<Vec<String>> {
        let own = (goal.row.as_str(), "corelog", goal.quantity);
        let (other, name) = match goal.against {
            Against::Nothing => (None, String::new()),
            Against::Kafka => (Some((own.0, "kafka", own.2)), " / Kafka's".to_owned()),
            Against::Side(side) => (Some((own.0, side, own.2)), format!(" / that of {side}")),
            Against::Row(row) => (Some((row, own.1, own.2)), format!(" / that of {row}")),
            Against::Own(quantity) => (Some((own.0, own.1, quantity)), format!(" / `{quantity}`")),
        };
        let values = |(row, side, quantity)| self.values(row, side, quantity);
        let ours = values(own);
        let theirs = other.map_or(vec![1.0], values);
        let measured = median(&ours)? / median(&theirs)?;
        let held =
            other.into_iter().chain([own]).flat_map(|(row, side, _)| values((row, side, "held_percent")));
        let is_of_kafka = matches!(goal.against, Against::Kafka);
        let verdict = match goal.bound.holds(measured) {
            _ if held.fold(100.0, f64::min) < HELD_PERCENT_MIN => "a rate was not held",
            _ if is_of_kafka && ours.last() >= theirs.first() && theirs.last() >= ours.first() => {
                "ranges overlap"
            }
            false if self.is_hosts(own.0, own.1, own.2) => "no, but the figure is the host's",
            false => "no",
            true if self.has_disturbed_reference(goal) => "the reference had a stall",
            true if is_of_kafka && !self.warm_ups.iter().all(WarmUp::is_complete) => {
                "Kafka was not fully warmed"
            }
            true => "yes",
        };
        let exact = |limit: f64| if limit.fract() == 0.0 { limit.to_string() } else { number(limit) };
        let bound = match goal.bound {
            Bound::AtLeast(limit) => format!("at least {}", exact(limit)),
            Bound::AtMost(limit) => format!("at most {}", exact(limit)),
        };
        Some(cells![goal.row, format!("`{}`{name}", goal.quantity), number(measured), bound, verdict])
    }
}

fn insert<T: PartialEq>(list: &mut Vec<T>, item: T) {
    if !list.contains(&item) {
        list.push(item);
    }
}

/// Formats sorted values as `median (min..max)`.
fn range(values: &[f64]) -> String {
    match (median(values), values) {
        (Some(middle), [low, .., high]) => {
            format!("{} ({}..{})", number(middle), number(*low), number(*high))
        }
        (middle, _) => middle.map_or_default(number),
    }
}

/// Converts a load's outcome and CPU time to JSON.
#[must_use]
pub fn sample(outcome: &Outcome, cpu: &CpuTime) -> Value {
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

#[cfg(test)]
mod tests {
    use super::Bound::{AtLeast, AtMost};
    use super::*;

    #[track_caller]
    fn check(report: &Report, expected: &str) {
        assert!(report.markdown().contains(expected), "{expected}\n{}", report.markdown());
    }

    #[test]
    fn capped_warm_up_favours_corelog_only_in_rows_with_a_busy_compiler() {
        let mut report = Report {
            baseline: Some(Baseline { warm_seconds_max: 300.0, tuning: &[] }),
            warm_ups: vec![WarmUp {
                seconds: 310.0,
                passes: 6,
                compiler_percent: 8.0,
                measured_compiler_percent: 4.0,
            }],
            ..Report::default()
        };
        report.add("early", "kafka", &[("compiler_percent", 7.0)]);
        check(&report, "the cap of 300 s was hit, so the ratios favour Corelog");
        report.add("late", "kafka", &[("compiler_percent", 2.0)]);
        check(&report, "the cap of 300 s was hit. In `late` the median `compiler_percent` was under 5,");
    }

    fn large_produces() -> Report {
        let mut report = Report::default();
        for (side, rate) in [("corelog", 500.0), ("corelog", 700.0), ("kafka", 200.0), ("kafka", 220.0)] {
            report.add("large", side, &[("mb_per_s", rate)]);
        }
        report.goal("large", "mb_per_s", Against::Kafka, AtLeast(2.4));
        report
    }

    #[test]
    fn goal_is_met_only_if_the_ranges_do_not_overlap() {
        let mut report = large_produces();
        check(&report, "| large | `mb_per_s` | 600 (500..700) | 210 (200..220) | 2.86 |");
        check(&report, "| large | `mb_per_s` / Kafka's | 2.86 | at least 2.4 | yes |");
        report.add("large", "kafka", &[("mb_per_s", 600.0)]);
        check(&report, "| ranges overlap |");
    }

    #[test]
    fn tail_is_not_judged_against_a_quiet_interval_with_a_stall() {
        let mut report = Report::default();
        report.add("quiet", "corelog", &[("p50_ms", 0.2), ("p99_ms", 50.0)]);
        report.add("loud", "corelog", &[("p99_ms", 100.0)]);
        report.goal("loud", "p99_ms", Against::Row("quiet"), AtMost(3.0));
        check(&report, "| 2 | at most 3 | the reference had a stall |");
    }

    #[test]
    fn goals_are_met_only_against_a_warm_kafka_and_at_the_full_rate() {
        let mut report = large_produces();
        report.warm_ups.push(WarmUp {
            seconds: 60.0,
            passes: 6,
            compiler_percent: 20.0,
            measured_compiler_percent: 1.0,
        });
        check(&report, "| 2.86 | at least 2.4 | Kafka was not fully warmed |");
        for (row, p99, held) in [("quiet", 0.1, 100.0), ("held", 0.2, 100.0), ("behind", 0.15, 80.0)] {
            report.add(row, "corelog", &[("p99_ms", p99), ("held_percent", held)]);
            report.goal(row, "p99_ms", Against::Row("quiet"), AtMost(2.0));
        }
        check(&report, "| 2 | at most 2 | yes |");
        check(&report, "| 1.5 | at most 2 | a rate was not held |");
        report.add("idle", "corelog", &[("bytes", 1100.0)]);
        report.goal("idle", "bytes", Against::Nothing, AtMost(1024.0));
        check(&report, "| idle | `bytes` | 1,100 | at most 1024 | no |");
    }

    #[test]
    fn tail_is_marked_as_the_hosts_if_the_probe_explains_over_a_third_of_it() {
        let mut report = Report::default();
        for (row, probe) in [("ours", 3.0), ("paused", 3.1)] {
            report.add(row, "corelog", &[("p99_ms", 9.0), ("probe_p99_ms", probe), ("p99_times_quiet", 4.0)]);
            report.goal(row, "p99_ms", Against::Nothing, AtMost(1.0));
            assert_eq!(report.markdown().contains(HOSTS_NOTE), row == "paused");
        }
        check(&report, "| ours | `p99_ms` | 9 |\n");
        check(
            &report,
            "| paused | `p99_ms` | 9§ |\n|  | `probe_p99_ms` | 3.1 |\n|  | `p99_times_quiet` | 4§ |",
        );
        check(&report, "| ours | `p99_ms` | 9 | at most 1 | no |");
        check(&report, "| at most 1 | no, but the figure is the host's |");
    }

    /// `rounds` equal rounds after a warm-up, in which Kafka's compiler used `compiler_percent`.
    fn catch_up(rounds: usize, compiler_percent: f64, kafka: &[(&str, f64)]) -> Report {
        let warm_up = WarmUp {
            seconds: 60.0,
            passes: 6,
            compiler_percent: 1.0,
            measured_compiler_percent: compiler_percent,
        };
        let baseline = Some(Baseline { warm_seconds_max: 300.0, tuning: &[] });
        let mut report = Report { baseline, warm_ups: vec![warm_up], ..Report::default() };
        for _ in 0..rounds {
            report.add("row", "corelog", &[("mb_per_s", 600.0), ("p99_ms", 2.0), ("steal_percent", 1.0)]);
            report.add("row", "kafka", kafka);
        }
        report
    }

    #[test]
    fn page_has_kafkas_figure_and_a_ratio_only_for_a_fair_pair() {
        let kafka = [("mb_per_s", 200.0), ("p99_ms", 8.0), ("steal_percent", 4.0)];
        let with = |figure| [&kafka[..], &[figure]].concat();
        let page = catch_up(3, 1.0, &kafka).render(Medium::Page);
        for expected in ["| 200 (200..200) | 3 |", "| 8 (8..8) | 0.25 |", "| 4 (4..4) |  |"] {
            assert!(page.contains(expected), "{expected}\n{page}");
        }
        let page = catch_up(3, 1.0, &with(("server_percent", 95.0))).render(Medium::Page);
        assert!(page.contains("| 200 (200..200) | 3 |") && page.contains("| 2 (2..2) |  |  |"), "{page}");
        for unfair in [
            catch_up(2, 1.0, &kafka),
            catch_up(3, 8.8, &kafka),
            catch_up(3, 1.0, &with(("held_percent", 49.0))),
        ] {
            let page = unfair.render(Medium::Page);
            assert!(
                page.contains("| 600 (600..600) |\n") && !page.to_lowercase().contains("kafka"),
                "{page}"
            );
            check(&unfair, "| 200 (200..200) | 3 |");
        }
    }

    #[test]
    fn page_keeps_an_unfair_figure_in_which_kafka_is_ahead() {
        for (kafka, expected) in [(("mb_per_s", 900.0), "| 900 |  |"), (("p99_ms", 1.5), "| 1.5 |  |")] {
            let page = catch_up(1, 8.8, &[kafka]).render(Medium::Page);
            assert!(page.contains(expected), "{expected}\n{page}");
        }
    }

    /// The JSON lacks the method, so only the table can be rendered again. The page gives its order.
    #[test]
    fn tables_of_the_saved_pages_match_their_results() {
        for entry in fs::read_dir(crate::rig::repository().join("perf/results")).unwrap() {
            let path = entry.unwrap().path();
            let page = fs::read_to_string(&path).unwrap();
            let Some(start) = page.find("| | median (range) |") else { continue };
            let json: Value =
                serde_json::from_slice(&fs::read(path.with_extension("json")).unwrap()).unwrap();
            let stem = path.file_stem().unwrap().to_str().unwrap().to_owned().leak();
            let mut report = Report { stem, results: Results(json["result"].clone()), ..Report::default() };
            let table = page[start..].split_inclusive('\n').take_while(|line| line.starts_with('|'));
            let table: String = table.collect();
            let mut row = "";
            let mut lines = table.lines().map(|line| line.split('|').map(str::trim).collect::<Vec<_>>());
            let sides = lines.next().unwrap().into_iter().skip(3);
            report.sides =
                sides.filter(|it| !it.is_empty() && !it.contains(" / ")).map(str::to_owned).collect();
            for cells in lines.skip(1) {
                row = if cells[1].is_empty() { row } else { cells[1] };
                report.lines.push((row.to_owned(), cells[2].trim_matches('`').to_owned()));
            }
            let figures = text(|out| report.put_figures(out, &report.shown_of_kafka(Medium::Page, &json)));
            let expected: String =
                figures.split_inclusive('\n').take_while(|it| it.starts_with('|')).collect();
            if std::env::var_os("UPDATE_EXPECT").is_some() {
                fs::write(&path, page.replace(&table, &expected)).unwrap();
            } else {
                assert!(table == expected, "{stem}.md is outdated: run `UPDATE_EXPECT=1 cargo test -p perf`");
            }
        }
    }

    #[test]
    fn saved_json_has_every_round_and_goal_and_the_page_has_no_goal() {
        let mut report = Report { stem: "report", ..large_produces() };
        report.push("samples", json!(1));
        let dir = std::env::temp_dir().join(format!("perf-report-{}", std::process::id()));
        let file = report.save(&dir).unwrap().with_extension("json");
        let saved: Value = serde_json::from_slice(&fs::read(&file).unwrap()).unwrap();
        let page = fs::read_to_string(file.with_extension("md")).unwrap();
        fs::remove_dir_all(dir).unwrap();
        assert!(page.contains("| 600 (500..700) |") && !page.contains("at least"), "{page}");
        assert_eq!([&saved["goals"][0]["goal"], &saved["goals"][0]["met"]], ["at least 2.4", "yes"]);
        assert_eq!(saved["samples"], json!([1]));
        assert_eq!(Results(saved["result"].clone()).values("large", "kafka.mb_per_s"), [200.0, 220.0]);
    }
}
