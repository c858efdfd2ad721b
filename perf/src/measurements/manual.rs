//! Writes the figures of `docs/performance.md` and of the README from the saved results.
//!
//! Invariant: only the text between a pair of markers is replaced, and a `--quick` result reaches no page.

use std::collections::BTreeMap;
use std::path::Path;
use std::{fs, io};

use serde_json::Value;

use super::cluster::controllers::BROKER_CRASH;
use super::cluster::trouble;
use super::cluster::trouble::results::duration;
use super::headline::{Row, pages};
use super::pairing::{self, Side};
use crate::rig::machine;
use crate::rig::pauses::HOSTS_MARK;
use crate::rig::results::{Results, number};
use crate::rig::servers::KAFKA_VERSION;
use crate::rig::table::{Table, cells};

/// A line of a table: its label, its command, and the row, quantity and unit of each of its figures. A
/// quantity that names a side is shown under Corelog.
type Line = (&'static str, &'static str, &'static [(&'static str, &'static str, &'static str)]);

/// Where a line of the README has its figures.
#[derive(Clone, Copy)]
enum Source {
    /// A row of `headline` or `keyed`.
    Headline(Row),
    /// A command of [`SCALE`], and its row.
    Report(&'static str, &'static str),
}

/// The lines that an operator decides by: label, source, quantity and unit.
const README: [(&str, Source, &str, &str); 6] = [
    (
        "CPU of three brokers, while Java clients write and read 2,000 records a second on 100 partitions",
        Source::Headline(Row::Keyed),
        "cpu_percent",
        " cores",
    ),
    ("End-to-end p99 latency at that rate", Source::Headline(Row::Keyed), "p99_ms", " ms"),
    // Kafka is faster there, with its tuned JVM, than in `saturated` with its default one.
    (
        "Highest throughput on XFS, with three replicas and `acks=all`",
        Source::Headline(Row::SaturatedXfs),
        "mb_per_s",
        " MB/s",
    ),
    ("Memory of an empty broker", Source::Report("side-by-side", "start"), "resident_mib", " MiB"),
    ("Time to start an empty broker", Source::Report("side-by-side", "start"), "first_response_ms", " ms"),
    (
        "Time until writes resume after a broker's process crashes",
        Source::Report("failover", "kill -9 of a broker"),
        "ms",
        " ms",
    ),
];
const FEATURES: [Line; 10] = [
    (
        "TLS per core: produces; fetches",
        "security",
        &[("large", "mb_per_cpu_s", " MB/s"), ("fetch", "mb_per_cpu_s", " MB/s")],
    ),
    (
        "TLS p99: quiet; beside 500 handshakes/s",
        "security",
        &[("quiet", "p99_ms", " ms"), ("handshakes on the shard's CPU", "p99_ms", " ms")],
    ),
    ("Idle TLS connection", "security", &[("idle", "after_produce_kib", " KiB")]),
    (
        "Share groups, records/s: 1 consumer; 100",
        "share",
        &[("1 consumer", "records_per_s", ""), ("100 consumers", "records_per_s", "")],
    ),
    ("Share groups: delivery p99", "share", &[("produce to delivery", "p99_us", " µs")]),
    ("Idle share-partition", "share", &[("idle", "resident_bytes", " B")]),
    ("Tiered catch-up from a folder", "tiered", &[("catch-up", "mb_per_s", " MB/s")]),
    (
        "From a mock S3; with 50 ms latency",
        "tiered",
        &[("s3", "mb_per_s", " MB/s"), ("s3", "delayed_mb_per_s", " MB/s")],
    ),
    ("Produce p99 beside tiering", "tiered", &[("produces", "p99_ms", " ms")]),
    ("Memory per remote segment", "tiered", &[("remote segment", "resident_bytes", " B")]),
];
const SCALE: [Line; 12] = [
    (
        "Empty node: start; memory",
        "side-by-side",
        &[("start", "first_response_ms", " ms"), ("start", "resident_mib", " MiB")],
    ),
    ("One small Produce in flight", "side-by-side", &[("single", "requests_per_s", " requests/s")]),
    (
        "Recovery per GiB: cached; from disk",
        "recovery",
        &[("warm", "s_per_gib", " s"), ("cold", "s_per_gib", " s")],
    ),
    // Kafka gets fewer partitions.
    (
        "Start to first record",
        "many",
        &[("node", "corelog.start_s", " s"), ("node", "corelog.partitions", " partitions")],
    ),
    (
        "Writable after `kill -9`: broker; active controller",
        "failover",
        &[("kill -9 of a broker", "ms", " ms"), ("kill -9 of the active controller", "ms", " ms")],
    ),
    ("Writable after a freeze", "failover", &[("SIGSTOP of a broker", "ms", " ms")]),
    ("100,000 partitions: a broker's failure is committed", "controllers", &[(BROKER_CRASH, "s", " s")]),
    (
        "100 members join: classic; KIP-848",
        "groups",
        &[("classic", "joins_ms", " ms"), ("consumer", "joins_ms", " ms")],
    ),
    ("Offsets committed", "groups", &[("commits", "offsets_per_s", "/s")]),
    ("Scraping 10,000 partitions", "scrape", &[("scrape", "took_us", " µs")]),
    (
        "Small requests/s: `ring`; `epoll`; `glommio`",
        "runtimes",
        &[
            ("small", "ring.requests_per_s", ""),
            ("small", "epoll.requests_per_s", ""),
            ("small", "glommio.requests_per_s", ""),
        ],
    ),
    (
        "The same with one request in flight",
        "runtimes",
        &[
            ("single", "ring.requests_per_s", ""),
            ("single", "epoll.requests_per_s", ""),
            ("single", "glommio.requests_per_s", ""),
        ],
    ),
];

/// Replaces the figures in the pages of a repository.
pub fn publish(repository: &Path) -> io::Result<()> {
    render(repository)?.into_iter().try_for_each(|(page, text)| fs::write(repository.join(page), text))
}

/// Returns each page with its new text.
fn render(repository: &Path) -> io::Result<[(&'static str, String); 2]> {
    let folder = repository.join("perf/results");
    let keyed = Results::read_or_default(&folder.join("keyed.json"))?;
    let headline = Results::read(&folder.join("headline.json"))?.with_keyed(&keyed);
    let trouble = trouble::results::Results::read(&folder)?;
    let mut reports = BTreeMap::new();
    for (_, command, _) in FEATURES.iter().chain(&SCALE) {
        let file = folder.join(format!("{command}.json"));
        let json = if file.exists() { serde_json::from_slice(&fs::read(file)?)? } else { Value::Null };
        reports.insert(*command, json);
    }
    let mut saved = reports.iter().chain([(&"headline", &headline.0)]);
    if let Some((command, _)) = saved.find(|(_, json)| json["quick"] == true) {
        return Err(io::Error::other(format!("the figures of a --quick run are not published: {command}")));
    }

    let of_row = |row: Row| Some((row.name(), headline.cpus(row)?));
    let all_machines = pages::compared_rows().filter_map(of_row).chain(trouble.machines()).chain(
        reports
            .iter()
            .filter_map(|(name, json)| Some((name.to_string(), machine::cpus(&json["environment"])?))),
    );
    let block = |text: String| format!("\n\n{text}\n");
    let manual = [
        ("machine", machines(all_machines)),
        ("headline", block(pages::comparison(&headline))),
        ("file systems", block(pages::file_systems(&headline))),
        ("trouble", block(trouble.manual())),
        ("features", block(table(&FEATURES, &reports))),
        ("scale", block(table(&SCALE, &reports))),
    ];
    let page = |page: &'static str, parts: &[(&str, String)]| {
        let replace = |text: String, (name, figures): &(&str, String)| {
            replace(&text, name, figures)
                .ok_or_else(|| io::Error::other(format!("{page} lacks the markers of '{name}'")))
        };
        io::Result::Ok((page, parts.iter().try_fold(fs::read_to_string(repository.join(page))?, replace)?))
    };
    Ok([
        page("README.md", &[("headline", block(readme(&headline, &reports)))])?,
        page("docs/performance.md", &manual)?,
    ])
}

/// The README's table. It has no footnotes, so a pair that would need a warning is "not measured".
fn readme(headline: &Results, reports: &BTreeMap<&str, Value>) -> String {
    let mut out = String::new();
    let mut table = Table::begin(&mut out, cells!["", "Corelog", format!("Kafka {KAFKA_VERSION}")]);
    let mut measured_on = Vec::new();
    for (label, source, quantity, unit) in README {
        let pair = match source {
            Source::Headline(row) => {
                measured_on.extend(system(&headline.row(row)["environment"]).map(|it| (row.name(), it)));
                pages::plain_pair(headline, row, quantity)
            }
            Source::Report(command, row) => {
                let json = &reports[command];
                measured_on.extend(system(&json["environment"]).map(|it| (command.to_owned(), it)));
                let [corelog, kafka] = medians(&Results(json["result"].clone()), row, quantity);
                corelog.zip(kafka).map(<[f64; 2]>::from)
            }
        };
        let [corelog, kafka] = [0, 1].map(|side| show(pair.map(|pair| pair[side]), unit));
        table.push(cells![label, corelog, kafka]);
    }
    let version = headline.row(Row::Keyed)["corelog"].as_str().and_then(|line| line.split(' ').nth(1));
    let busy_percent = headline.median(Row::Keyed, "kafka.machine_percent");
    let busy = busy_percent.filter(|percent| *percent >= BUSY_PERCENT_MIN).map(|percent| {
        format!(
            "Under load Kafka had next to no CPU to spare, which lengthens its latency: \
             with Kafka, the machine was {percent:.0} % busy even in the first row.\n"
        )
    });
    format!(
        "{out}\nThe packaged build of Corelog {} and Kafka ran in a virtual machine, where brokers and clients shared {}.\n{}",
        version.unwrap_or("(unknown version)"),
        machines(measured_on.into_iter()),
        busy.unwrap_or_default()
    )
}

/// From this load of the machine on, the README warns that Kafka lacked CPU.
const BUSY_PERCENT_MIN: f64 = 80.0;

/// The processors, the kernel's series and the file system of a result.
fn system(environment: &Value) -> Option<String> {
    let series: Vec<&str> = environment["kernel"].as_str()?.split(['.', '-']).take(2).collect();
    let filesystem = environment["filesystem"].as_str()?;
    Some(format!("{}, on Linux {} and {filesystem}", machine::cpus(environment)?, series.join(".")))
}

/// Corelog's figure in a report, and Kafka's if it may be compared.
fn medians(results: &Results, row: &str, quantity: &str) -> [Option<f64>; 2] {
    let [corelog, kafka] = ["corelog", "kafka"].map(|name| Side { row, name });
    [
        corelog.median(results, quantity).or_else(|| results.median(row, quantity)),
        kafka.median(results, quantity).filter(|_| pairing::check(results, quantity, corelog, kafka).is_ok()),
    ]
}

fn replace(page: &str, name: &str, figures: &str) -> Option<String> {
    let [begin, end] = ["begin", "end"].map(|side| format!("<!-- {name}: {side} -->"));
    let (before, rest) = page.split_once(&begin)?;
    Some(format!("{before}{begin}{figures}{end}{}", rest.split_once(&end)?.1))
}

/// Names each machine once: the first, and then the others with the results that were taken on them.
fn machines(results: impl Iterator<Item = (String, String)>) -> String {
    let mut groups = pages::group(results).into_iter();
    let first = groups.next().map(|(_, machine)| machine).unwrap_or_default();
    groups.fold(first, |text, (names, machine)| format!("{text}; for `{}`, {machine}", names.join("` and `")))
}

/// A time gets the unit that suits its size. Cores are given in percent.
fn show(figure: Option<f64>, unit: &str) -> String {
    match (figure, unit) {
        (None, _) => "not measured".to_owned(),
        (Some(us), " µs") => duration(us / 1e3),
        (Some(ms), " ms") => duration(ms),
        (Some(seconds), " s") => duration(seconds * 1e3),
        (Some(percent), " cores") => number(percent / 100.0) + unit,
        (Some(figure), _) => number(figure) + unit,
    }
}

fn table(lines: &[Line], reports: &BTreeMap<&str, Value>) -> String {
    let mut out = String::new();
    let mut table = Table::begin(&mut out, cells!["", "Corelog", "Kafka"]);
    let mut above = "";
    for (label, command, figures) in lines {
        let (json, results) = (&reports[command], Results(reports[command]["result"].clone()));
        let [corelog, mut kafka] = [(0, "corelog"), (1, "kafka")].map(|(index, side)| {
            let median = |(row, quantity, _): &(&str, &str, &str)| medians(&results, row, quantity)[index];
            let shown = |figure @ (row, quantity, unit): &(&str, &str, &str)| {
                let is_hosts = results.is_hosts(row, &format!("{side}.{quantity}"));
                show(median(figure), unit) + if is_hosts { HOSTS_MARK } else { "" }
            };
            let cell = figures.iter().map(shown).collect::<Vec<_>>().join("; ");
            if figures.iter().any(|figure| median(figure).is_some()) { cell } else { String::new() }
        });
        let mut warm_ups = json["baseline"]["warm_ups"].as_array().into_iter().flatten();
        if !kafka.is_empty() && warm_ups.any(|warm_up| warm_up["hit_cap"] == true) {
            kafka += " (not fully warmed)";
        }
        let is_repeated = std::mem::replace(&mut above, command) == *command;
        let link = format!("[{label}](../perf/results/{command}.md)");
        table.push(cells![if is_repeated { *label } else { link.as_str() }, corelog, kafka]);
    }
    out
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::measurements::headline::ROWS;
    use crate::rig::repository;

    #[test]
    fn pages_match_the_saved_results() {
        for (page, text) in render(repository()).unwrap() {
            let saved = fs::read_to_string(repository().join(page)).unwrap();
            assert!(saved == text, "{page} is outdated: run `cargo run -p perf -- headline --render`");
            let has_gap = |line: &str| line.starts_with('|') && line.split('|').nth(2) == Some("  ");
            assert!(!text.contains("not measured") && !text.lines().any(has_gap), "{page} lacks a figure");
        }
    }

    #[test]
    fn readme_has_no_footnote_commit_or_word_of_the_rig() {
        let [(_, readme), _] = render(repository()).unwrap();
        for word in ["†", "‡", HOSTS_MARK, "probe", "flood", "Keyed", "ZGC", "Times better"] {
            assert!(!readme.contains(word), "{word}");
        }
        let is_commit = |word: &&str| word.len() >= 8 && word.chars().all(|c| c.is_ascii_hexdigit());
        assert_eq!(readme.split(|c: char| !c.is_alphanumeric()).find(is_commit), None);
    }

    #[test]
    fn readme_names_the_release_the_kernel_the_file_system_and_a_busy_machine() {
        let text = |busy_percent: f64| {
            let environment =
                json!({ "cpu": "X", "cpus": 4, "kernel": "6.1.0-9-amd64", "filesystem": "xfs" });
            let keyed =
                json!({ "corelog": "corelog 1.2.3 (Apache Kafka 4.4.0)", "environment": environment });
            let mut results = Results(json!({ "rows": { "keyed": keyed } }));
            results.add(Row::Keyed, "kafka.machine_percent", busy_percent);
            readme(&results, &SCALE.iter().map(|line| (line.1, Value::Null)).collect())
        };
        for expected in
            ["Corelog 1.2.3 and", "4 CPUs (X), on Linux 6.1 and xfs.", "no CPU to spare", "97 % busy"]
        {
            assert!(text(97.0).contains(expected), "{expected}\n\n{}", text(97.0));
        }
        assert!(!text(40.0).contains("to spare"));
    }

    #[test]
    fn release_figures_retakes_every_line_of_the_readme_on_both_brokers() {
        let script = fs::read_to_string(repository().join("perf/release-figures")).unwrap();
        for (label, source, ..) in README {
            let command = match source {
                Source::Headline(row) if ROWS.contains(&row) => "run headline ".to_owned(),
                Source::Headline(_) => "run keyed ".to_owned(),
                Source::Report(command, _) => format!("measure {command} "),
            };
            let line = script.lines().find(|line| line.starts_with(&command));
            assert!(line.is_some_and(|it| !it.contains("--servers") && !it.contains("--only")), "{label}");
        }
    }

    #[test]
    fn report_has_no_latency_of_kafka_at_another_rate() {
        let mut results = Results::default();
        for (side, p50, rate) in [("corelog", 0.03, 23_000.0), ("kafka", 0.08, 10_000.0)] {
            results.add_round("single", side, &[("p50_ms", p50), ("requests_per_s", rate)]);
        }
        assert_eq!(medians(&results, "single", "p50_ms"), [Some(0.03), None]);
        assert_eq!(medians(&results, "single", "requests_per_s"), [Some(23_000.0), Some(10_000.0)]);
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
            machines(results.into_iter().map(|(a, b)| (a.into(), b.into()))),
            "Old; for `b` and `d`, New"
        );
    }

    #[test]
    fn quick_figures_are_not_published() {
        let dir = std::env::temp_dir().join(format!("perf-manual-{}", std::process::id()));
        fs::create_dir_all(dir.join("perf/results")).unwrap();
        let error = |quick: &str| {
            for name in ["headline", "share"] {
                let json = json!({ "quick": name == quick, "rows": {} });
                fs::write(dir.join(format!("perf/results/{name}.json")), json.to_string()).unwrap();
            }
            publish(&dir).unwrap_err().to_string()
        };
        for name in ["headline", "share"] {
            assert_eq!(error(name), format!("the figures of a --quick run are not published: {name}"));
        }
        fs::remove_dir_all(dir).unwrap();
    }
}
