//! Writes the figures of the README, of `docs/start/performance.md` and of the summary of all results. The
//! first two have one build, and `front` chooses their figures. The summary has the latest take of each line.
//!
//! Invariants:
//! - only the text between a pair of markers is replaced;
//! - a `--quick` result reaches no page;
//! - the summary has no failed row and no row without a fair Kafka, and names each machine and build.

mod front;

use std::collections::BTreeMap;
use std::path::Path;
use std::{fs, io};

use serde_json::Value;

use super::cluster::network::{ONE_MS, TEN_MS};
use super::cluster::trouble::results::duration;
use super::cluster::{fleet, trouble};
use super::headline::{Row, keyed, pages};
use super::{capacity, lagging};
use crate::rig::pairing::{self, Pair};
use crate::rig::results::{Results, median, number, sorted};
use crate::rig::servers::KAFKA_VERSION;
use crate::rig::table::{Table, cells};
use crate::rig::{binary, machine};
use front::Front;

/// A line of a table.
#[derive(Clone, Copy)]
struct Line {
    /// `{rate}` stands for the result's requests a second.
    label: &'static str,
    /// How a sentence on machines and builds refers to the line.
    subject: &'static str,
    source: Source,
    quantity: &'static str,
    unit: &'static str,
}

#[derive(Clone, Copy)]
enum Source {
    /// A row of `headline` or `keyed`.
    Headline(Row),
    /// Another command, and its row.
    Report(&'static str, &'static str),
}

/// The saved results that the lines refer to.
#[derive(Default)]
struct Saved {
    headline: Results,
    capacity: capacity::saved::Saved,
    /// By command; `Null` if it has no result.
    reports: BTreeMap<&'static str, Value>,
}

const fn line(
    label: &'static str,
    subject: &'static str,
    source: Source,
    (quantity, unit): (&'static str, &'static str),
) -> Line {
    Line { label, subject, source, quantity, unit }
}

use Source::{Headline, Report};

const README: &str = "README.md";
const MANUAL: &str = "docs/start/performance.md";
const SUMMARY: &str = "perf/results/README.md";

const NETWORK: &str = "network";
const ON_XFS: &str = "throughput";
const CPU: (&str, &str) = ("cpu_percent", " cores");
const CPU_PER_GB: (&str, &str) = ("cpu_s_per_gb", " s/GB");
const BYTES: (&str, &str) = ("mb_per_s", " MB/s");
const READ: (&str, &str) = ("read_mb_per_s", " MB/s");
const P50: (&str, &str) = ("p50_ms", " ms");
const P99: (&str, &str) = ("p99_ms", " ms");

const LARGE: Line = line("One core: produces of 60 KiB", "large produces", Headline(Row::Large), BYTES);
const SINGLE: Line = line(
    "One core: small produces, one at a time",
    "single produces",
    Report("side-by-side", "single"),
    ("requests_per_s", "/s"),
);
const SMALL_READ_AHEAD: Line = line(
    "One consumer catches up from a simulated volume of 300 MB/s and 2 ms, with a read-ahead of 128 KiB",
    "the volume",
    Report("lagging", lagging::ROWS[0].0),
    READ,
);
const COLD: Line =
    line("Four consumers catch up from a local disk", "the local disk", Headline(Row::Cold), READ);
const MEMORY: Line =
    line("Memory of an empty broker", "memory", Report("side-by-side", "start"), ("resident_mib", " MiB"));
const START: Line = line(
    "Time to start an empty broker on one CPU",
    "the start",
    Report("side-by-side", "start"),
    ("first_response_ms", " ms"),
);

const UNDER_LOAD: [Line; 6] = [
    line(
        "CPU of three brokers, while Java clients write and read 2,000 records a second on 100 partitions",
        "CPU",
        Headline(Row::Keyed),
        CPU,
    ),
    line(
        "Highest throughput on XFS, with three replicas and `acks=all`",
        ON_XFS,
        Headline(Row::SaturatedXfs),
        BYTES,
    ),
    line(
        "Median latency of {rate} `acks=all` writes a second to one partition, with a simulated round trip of 1 ms between brokers",
        "write latency",
        Report(NETWORK, ONE_MS.name),
        P50,
    ),
    line("p99 latency of those writes", "write latency", Report(NETWORK, ONE_MS.name), P99),
    SMALL_READ_AHEAD,
    line("The same with a read-ahead of 8 MiB", "the volume", Report("lagging", lagging::ROWS[1].0), READ),
];
const AT_REST: [Line; 4] = [
    MEMORY,
    START,
    line(
        "Time for a test to delete a topic on one broker, create it again, and write and read a record",
        "the test",
        Report("reset", "one node"),
        P50,
    ),
    line(
        "Time until writes resume after a broker's process crashes, in an idle cluster whose client retries every 5 ms",
        "the crash",
        Report("failover", "kill -9 of a broker"),
        ("ms", " ms"),
    ),
];
/// The summary leaves these out if they have no pair.
const OPTIONAL: [Line; 9] = [
    line(
        "Median write latency with a round trip of 10 ms",
        "write latency",
        Report(NETWORK, TEN_MS.name),
        P50,
    ),
    line("CPU of three brokers that replicate 16 MB/s", "16 MB/s", Headline(Row::Steady), CPU),
    LARGE,
    SINGLE,
    line(
        "One core: produces of one small record",
        "small produces",
        Headline(Row::Small),
        ("requests_per_s", "/s"),
    ),
    line("CPU time of lz4 produces", "lz4", Headline(Row::Lz4), CPU_PER_GB),
    line("CPU time of 1 MiB fetches from the page cache", "fetches", Headline(Row::Fetches), CPU_PER_GB),
    line(
        "p99 latency of a small producer beside 100 MB/s of batches",
        "the small producer",
        Headline(Row::Paced),
        P99,
    ),
    COLD,
];

/// Replaces the figures in the pages of a repository, and prints why the README lacks a row.
pub fn publish(repository: &Path) -> io::Result<()> {
    let saved = Saved::read(&repository.join("perf/results"))?;
    let write = |(page, text): (&str, String)| fs::write(repository.join(page), text);
    // The summary is also written between two results of a new build, while the README must wait.
    write(render_summary(repository, &saved)?)?;
    let front = Front::new(&saved)?;
    front.gaps.iter().for_each(|gap| eprintln!("perf: the README lacks a row. {gap}"));
    render_front(repository, &front)?.into_iter().try_for_each(write)
}

/// Fails with the reason if the saved result of `perf network` leaves the summary without a latency.
pub fn check_network(repository: &Path) -> io::Result<()> {
    let saved = Saved::read(&repository.join("perf/results"))?;
    let mut lines = UNDER_LOAD.iter().filter(|line| line.is_of_network());
    lines.try_for_each(|line| {
        let lacks = |why| io::Error::other(format!("the summary lacks `{}` at 1 ms: {why}", line.quantity));
        saved.pair(line).map(drop).map_err(lacks)
    })
}

/// Returns each page with its new text.
fn render_front(repository: &Path, front: &Front) -> io::Result<[(&'static str, String); 2]> {
    Ok([
        render(repository, README, &[("headline", front.readme())])?,
        render(repository, MANUAL, &[("headline", front.manual())])?,
    ])
}

fn render_summary(repository: &Path, saved: &Saved) -> io::Result<(&'static str, String)> {
    let trouble = trouble::results::Results::read(&repository.join("perf/results"))?;
    let events = format!("{}\n{}\n", trouble.manual(), conditions(&Vec::from_iter(trouble.own_sides())));
    render(repository, SUMMARY, &[("headline", saved.summary()), ("trouble", events)])
}

fn render(
    repository: &Path,
    page: &'static str,
    parts: &[(&str, String)],
) -> io::Result<(&'static str, String)> {
    let replace = |text: String, (name, figures): &(&str, String)| {
        replace(&text, name, &format!("\n\n{figures}\n"))
            .ok_or_else(|| io::Error::other(format!("{page} lacks the markers of '{name}'")))
    };
    Ok((page, parts.iter().try_fold(fs::read_to_string(repository.join(page))?, replace)?))
}

impl Saved {
    fn read(folder: &Path) -> io::Result<Self> {
        let keyed = Results::read_or_default(&folder.join("keyed.json"))?;
        let headline = Results::read(&folder.join("headline.json"))?.with_keyed(&keyed);
        let mut reports = BTreeMap::new();
        let commands = lines().filter_map(|line| match line.source {
            Report(command, _) => Some(command),
            Headline(_) => None,
        });
        for command in commands.chain([fleet::COMMAND]) {
            let file = folder.join(format!("{command}.json"));
            let json = if file.exists() { serde_json::from_slice(&fs::read(file)?)? } else { Value::Null };
            reports.insert(command, json);
        }
        let capacity = capacity::saved::Saved::read(folder)?;
        let results = reports.iter().chain([(&"headline", &headline.0)]);
        let quick = results.filter(|(_, json)| json["quick"] == true).map(|(command, _)| *command).min();
        if let Some(command) = quick.or(capacity.is_quick.then_some("capacity")) {
            return Err(io::Error::other(format!(
                "the figures of a --quick run are not published: {command}"
            )));
        }
        Ok(Self { headline, capacity, reports })
    }

    /// `Null` if the command has no result.
    fn report(&self, command: &str) -> &Value {
        self.reports.get(command).unwrap_or(&Value::Null)
    }

    /// A line that has no pair reads "not measured", unless it is optional or across a network.
    fn summary(&self) -> String {
        let required = UNDER_LOAD.iter().chain(&AT_REST).map(|line| (line, self.pair(line).ok()));
        let required = required.filter(|(line, pair)| pair.is_some() || !line.is_of_network());
        let optional = OPTIONAL.iter().filter_map(|line| Some((line, Some(self.pair(line).ok()?))));
        let lines: Vec<_> = required.chain(optional).collect();
        format!("{}\n{}\n", table(&lines), conditions(&origins(&lines)))
    }

    /// The line's figures, or why no page may show them.
    fn pair(&self, line: &Line) -> Result<Pair, String> {
        let (command, row) = match line.source {
            Headline(row) => {
                return pages::fair_pair(&self.headline, row, line.quantity).ok_or("no fair pair".to_owned());
            }
            Report(command, row) => (command, row),
        };
        let json = self.report(command);
        pairing::check_report(command, json, row, line.quantity)?;
        Ok(report_pair(json, row, line.quantity).expect("a fair pair has rounds"))
    }
}

impl Line {
    fn is_of_network(&self) -> bool {
        matches!(self.source, Report(NETWORK, _))
    }

    /// Its page among the results.
    fn page(&self) -> String {
        match self.source {
            Headline(row) if keyed::ROWS.contains(&row) => "keyed.md".to_owned(),
            Headline(row) => format!("headline.md#{row}"),
            Report(command, _) => format!("{command}.md"),
        }
    }
}

fn lines() -> impl Iterator<Item = &'static Line> {
    UNDER_LOAD.iter().chain(&AT_REST).chain(&OPTIONAL)
}

/// The medians of both brokers in a saved report, whether they are fair or not.
fn report_pair(json: &Value, row: &str, quantity: &str) -> Option<Pair> {
    let results = Results(json["result"].clone());
    let [corelog, kafka] =
        ["corelog", "kafka"].map(|side| sorted(results.values(row, &format!("{side}.{quantity}"))));
    Some(Pair {
        figures: [median(&corelog)?, median(&kafka)?],
        is_of_zgc: false,
        rounds: corelog.len().min(kafka.len()),
        seconds: results.row(row)["seconds"].as_f64(),
        origin: json.clone(),
    })
}

fn table(lines: &[(&Line, Option<Pair>)]) -> String {
    let mut out = String::new();
    let mut table = Table::begin(&mut out, cells!["", "Corelog", format!("Kafka {KAFKA_VERSION}"), "Rounds"]);
    for (line, pair) in lines {
        let Some(pair) = pair else {
            table.push(cells![line.label, "not measured", "not measured"]);
            continue;
        };
        let label = line.label.replace("{rate}", &pair.origin["rate"].as_f64().map_or_default(number));
        let [corelog, kafka] = pair.figures.map(|figure| show(figure, line.unit));
        let collector = if pair.is_of_zgc { " (ZGC)" } else { "" };
        let length = pair.seconds.map_or_default(|seconds| format!(" × {} s", number(seconds)));
        let rounds = format!("[{}{length}]({})", pair.rounds, line.page());
        table.push(cells![label, corelog, kafka + collector, rounds]);
    }
    out
}

/// The subject of each line that has figures, with the description of its machine and its binary.
fn origins<'a>(lines: &'a [(&Line, Option<Pair>)]) -> Vec<(&'static str, &'a Value)> {
    lines.iter().filter_map(|(line, pair)| Some((line.subject, &pair.as_ref()?.origin))).collect()
}

/// A sentence on the machines, and one on the builds.
fn conditions(origins: &[(&str, &Value)]) -> String {
    let name_each = |describe: fn(&Value) -> Option<String>| {
        name_once(
            origins.iter().filter_map(|(subject, origin)| Some(((*subject).to_owned(), describe(origin)?))),
        )
    };
    let has_xfs = origins.iter().any(|(subject, _)| *subject == ON_XFS);
    let xfs = if has_xfs { "; the XFS was on a loop device" } else { "" };
    format!(
        "Brokers and clients shared a virtual machine with {}{xfs}.\nThe figures are of {}.",
        name_each(|origin| system(&origin["environment"])),
        name_each(|origin| Some(binary::name(origin)))
    )
}

/// The processors, the kernel's series and the file system of a result.
fn system(environment: &Value) -> Option<String> {
    let series: Vec<&str> = environment["kernel"].as_str()?.split(['.', '-']).take(2).collect();
    let filesystem = environment["filesystem"].as_str()?;
    Some(format!("{}, Linux {} and {filesystem}", machine::cpus(environment)?, series.join(".")))
}

fn replace(page: &str, name: &str, figures: &str) -> Option<String> {
    let [begin, end] = ["begin", "end"].map(|side| format!("<!-- {name}: {side} -->"));
    let (before, rest) = page.split_once(&begin)?;
    Some(format!("{before}{begin}{figures}{end}{}", rest.split_once(&end)?.1))
}

/// Names each description once: the one of most subjects, and then the others with their subjects.
fn name_once(described: impl Iterator<Item = (String, String)>) -> String {
    let mut groups = pages::group(described);
    groups.sort_by_key(|(subjects, _)| std::cmp::Reverse(subjects.len()));
    let mut groups = groups.into_iter();
    let first = groups.next().map_or_default(|(_, description)| description);
    let list = |subjects: &[String]| match subjects {
        [first @ .., last] if !first.is_empty() => format!("{} and {last}", first.join(", ")),
        _ => subjects.concat(),
    };
    groups.fold(first, |text, (subjects, other)| format!("{text}; for {}, {other}", list(&subjects)))
}

/// A time gets the unit that suits its size. Cores are given in percent.
fn show(figure: f64, unit: &str) -> String {
    match unit {
        " ms" => duration(figure),
        " cores" => number(figure / 100.0) + unit,
        _ => number(figure) + unit,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::measurements::headline::ROWS;
    use crate::rig::pauses::HOSTS_MARK;
    use crate::rig::repository;

    /// A report of a development build, in which both brokers have three rounds of `row`.
    fn report(row: &str, corelog: &[(&str, f64)], kafka: &[(&str, f64)]) -> Value {
        let mut results = Results::default();
        results.add_rounds(row, "corelog", corelog);
        results.add_rounds(row, "kafka", kafka);
        json!({
            "corelog": "corelog 1.2.3 (Apache Kafka 4.4.0) commit 0123456789ab",
            "is_development": true,
            "environment": { "cpu": "X", "cpus": 4, "kernel": "6.1.0-9-amd64", "filesystem": "xfs" },
            "result": results.0,
        })
    }

    /// The saved results, with one of `perf network` in which Kafka has these further figures.
    fn with_network(kafka: &[(&str, f64)]) -> Saved {
        let kafka = [&[("p50_ms", 2.5), ("p99_ms", 6.0)], kafka].concat();
        let mut network = report(ONE_MS.name, &[("p50_ms", 1.25), ("p99_ms", 1.5)], &kafka);
        network["rate"] = json!(1000.0);
        network["baseline"] = json!({ "warm_ups": [{ "measured_compiler_percent": 1.0 }] });
        network["result"]["rows"][ONE_MS.name]["seconds"] = json!(30.0);
        let mut saved = Saved::read(&repository().join("perf/results")).unwrap();
        saved.reports.insert(NETWORK, network);
        saved
    }

    #[test]
    fn pages_match_the_saved_results() {
        let saved = Saved::read(&repository().join("perf/results")).unwrap();
        let front = render_front(repository(), &Front::new(&saved).unwrap()).unwrap();
        for (page, text) in front.into_iter().chain([render_summary(repository(), &saved).unwrap()]) {
            if std::env::var_os("UPDATE_EXPECT").is_some() {
                fs::write(repository().join(page), &text).unwrap();
            }
            let saved = fs::read_to_string(repository().join(page)).unwrap();
            assert!(saved == text, "{page} is outdated: run `cargo run -p perf -- headline --render`");
            let has_gap = |line: &str| line.starts_with('|') && line.split('|').nth(2) == Some("  ");
            assert!(!text.contains("not measured") && !text.lines().any(has_gap), "{page} lacks a figure");
        }
    }

    #[test]
    fn readme_has_no_footnote_commit_or_word_of_the_rig() {
        let readme = fs::read_to_string(repository().join(README)).unwrap();
        for word in ["†", "‡", HOSTS_MARK, "probe", "flood", "Keyed", "Times better"] {
            assert!(!readme.contains(word), "{word}");
        }
        let is_commit = |word: &&str| word.len() >= 8 && word.chars().all(|c| c.is_ascii_hexdigit());
        assert_eq!(readme.split(|c: char| !c.is_alphanumeric()).find(is_commit), None);
    }

    #[test]
    fn summary_names_the_build_of_each_line() {
        let mut start = report("start", &[("resident_mib", 10.0)], &[("resident_mib", 300.0)]);
        start["is_development"] = json!(false);
        let mut crash = report("kill -9 of a broker", &[("ms", 20.0)], &[("ms", 9000.0)]);
        let mut summary = |change: fn(&mut Value)| {
            change(&mut crash);
            let reports = [("side-by-side", start.clone()), ("failover", crash.clone())].into();
            Saved { reports, ..Saved::default() }.summary()
        };
        let text = summary(|_| {});
        for expected in [
            "with 4 CPUs (X), Linux 6.1 and xfs.",
            "of the packaged Corelog 1.2.3; for the crash, an unreleased development build, which still prints version 1.2.3.",
        ] {
            assert!(text.contains(expected), "{expected}\n\n{text}");
        }
        let text = summary(|crash| {
            *crash =
                json!({ "note": "Binary: `corelog 1.1.0 (Apache Kafka 4.4.0)`.", "result": crash["result"] });
        });
        assert!(text.contains("Corelog 1.2.3; for the crash, the packaged Corelog 1.1.0."), "{text}");
    }

    #[test]
    fn report_with_a_failed_round_reaches_no_page() {
        for (failures, expected) in
            [(json!([]), "| 10 MiB | 300 MiB |"), (json!(["kafka"]), "| not measured |")]
        {
            let mut start = report("start", &[("resident_mib", 10.0)], &[("resident_mib", 300.0)]);
            start["failures"] = failures;
            let text = Saved { reports: [("side-by-side", start)].into(), ..Saved::default() }.summary();
            assert!(text.contains(&format!("Memory of an empty broker {expected}")), "{text}");
        }
    }

    #[test]
    fn latency_is_shown_only_against_a_warmed_kafka_with_cpu_to_spare() {
        let page =
            with_network(&[("compiler_percent", 1.0), ("used_percent", 60.0), ("held_percent", 100.0)])
                .summary();
        for expected in [
            "of 1,000 `acks=all` writes a second to one partition",
            "| 1.25 ms | 2.5 ms | [3 × 30 s](",
            "| 1.5 ms | 6 ms |",
        ] {
            assert!(page.contains(expected), "{expected}\n\n{page}");
        }
        for unfair in [
            ("compiler_percent", 9.0),
            ("used_percent", 95.0),
            ("held_percent", 90.0),
            ("foreign_percent", 11.0),
        ] {
            let page = with_network(&[unfair]).summary();
            assert!(!page.contains("network.md") && !page.contains("write latency"), "{page}");
        }
    }

    #[test]
    fn latency_is_left_out_if_other_load_met_corelog() {
        for (foreign, is_shown) in [(9.0, true), (11.0, false)] {
            let mut saved = with_network(&[]);
            let row = &mut saved.reports.get_mut(NETWORK).unwrap()["result"]["rows"][ONE_MS.name];
            row["series"]["corelog.foreign_percent"] = json!([foreign]);
            assert_eq!(saved.summary().contains("network.md"), is_shown);
        }
    }

    #[test]
    fn release_figures_retakes_every_line_on_both_brokers() {
        let script = fs::read_to_string(repository().join("perf/release-figures")).unwrap();
        assert!(script.contains("\nmeasure capacity --fresh\nmeasure fleet\n"));
        for Line { label, source, .. } in lines() {
            let command = match source {
                Headline(row) if ROWS.contains(row) => "run headline".to_owned(),
                Headline(_) => "run keyed".to_owned(),
                Report(command, _) => format!("measure {command}"),
            };
            let line = script.lines().find(|line| line.starts_with(&command));
            assert!(line.is_some_and(|it| !it.contains("--servers") && !it.contains("--only")), "{label}");
        }
    }

    #[test]
    fn only_the_text_between_the_markers_is_replaced() {
        let page = "a <!-- x: begin -->1<!-- x: end --> b <!-- y: begin -->2<!-- y: end -->";
        assert_eq!(replace(page, "x", "3"), Some(page.replace('1', "3")));
        assert_eq!(replace("<!-- x: begin -->", "x", ""), None);
    }

    #[test]
    fn each_machine_is_named_once() {
        let results = [("a", "Old"), ("b", "New"), ("c", "Old"), ("d", "New"), ("d", "New")];
        assert_eq!(
            name_once(results.into_iter().map(|(a, b)| (a.into(), b.into()))),
            "Old; for b and d, New"
        );
    }

    #[test]
    fn quick_figures_are_not_published() {
        const COMMANDS: [&str; 4] = ["headline", "network", "capacity", "fleet"];
        let dir = std::env::temp_dir().join(format!("perf-manual-{}", std::process::id()));
        fs::create_dir_all(dir.join("perf/results")).unwrap();
        let error = |quick: &str| {
            for name in COMMANDS {
                let json = json!({ "quick": name == quick, "rows": {}, "searches": [] });
                fs::write(dir.join(format!("perf/results/{name}.json")), json.to_string()).unwrap();
            }
            publish(&dir).unwrap_err().to_string()
        };
        for name in COMMANDS {
            assert_eq!(error(name), format!("the figures of a --quick run are not published: {name}"));
        }
        fs::remove_dir_all(dir).unwrap();
    }
}
