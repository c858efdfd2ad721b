//! Writes the figures of `docs/performance.md` and of the README from the saved results.
//!
//! Invariant: only the text between a pair of markers is replaced, and a `--quick` result reaches no page.

use std::collections::BTreeMap;
use std::path::Path;
use std::{fs, io};

use serde_json::Value;

use super::cluster::controllers::BROKER_CRASH;
use super::cluster::trouble::results::duration;
use super::cluster::trouble::{self, Event};
use super::headline::{Row, pages};
use crate::rig::results::{Results, number};
use crate::rig::servers::KAFKA_VERSION;
use crate::rig::table::{Table, cells};
use crate::rig::{machine, pauses};

/// A line of a table: its label, its command, and the row, quantity and unit of each of its figures. A
/// quantity that names a side is shown under Corelog.
type Line = (&'static str, &'static str, &'static [(&'static str, &'static str, &'static str)]);

/// The rows of `headline` and `keyed` that a user decides by.
const README: [(Row, &str); 7] = [
    (Row::Keyed, "cpu_percent"),
    (Row::Steady, "p99_ms"),
    (Row::Requests, "p50_ms"),
    (Row::Saturated, "mb_per_s"),
    (Row::Saturated, "p999_ms"),
    (Row::SaturatedXfs, "p999_ms"),
    (Row::Cold, "read_mb_per_s"),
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
const SCALE: [Line; 11] = [
    (
        "Empty node: start; memory",
        "side-by-side",
        &[("start", "first_response_ms", " ms"), ("start", "resident_mib", " MiB")],
    ),
    (
        "One small Produce in flight: p50; p99",
        "side-by-side",
        &[("single", "p50_ms", " ms"), ("single", "p99_ms", " ms")],
    ),
    (
        "Recovery per GiB: cached; from disk",
        "recovery",
        &[("warm", "s_per_gib", " s"), ("cold", "s_per_gib", " s")],
    ),
    ("Start to first record", "many", &[("node", "start_s", " s"), ("node", "partitions", " partitions")]),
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
    let readme = format!(
        "\n\n{}\nBelow 1, Kafka is ahead. Measured against Kafka {KAFKA_VERSION} on {}, shared with the clients.\n\n",
        pages::comparison(&headline, |row, quantity| README.contains(&(row, quantity))),
        machines(README.iter().filter_map(|(row, _)| of_row(*row)))
    );
    let all_machines = pages::compared_rows().filter_map(of_row).chain(trouble.machines()).chain(
        reports
            .iter()
            .filter_map(|(name, json)| Some((name.to_string(), machine::cpus(&json["environment"])?))),
    );
    let against =
        |times: [Option<String>; 2]| times.map(|it| it.unwrap_or_else(|| show(None, ""))).join(" against ");
    let saturated = pages::figures_of(&headline, Row::Saturated, "p999_ms");
    let block = |text: String| format!("\n\n{text}\n");
    let manual = [
        ("saturated", against(saturated)),
        ("reassign", against(["p99_ms", "quiet_p99_ms"].map(|name| trouble.time(Event::Reassign, name)))),
        ("machine", machines(all_machines)),
        ("headline", block(pages::comparison(&headline, |_, _| true))),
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
    Ok([page("README.md", &[("headline", readme)])?, page("docs/performance.md", &manual)?])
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

/// A time gets the unit that suits its size.
fn show(figure: Option<f64>, unit: &str) -> String {
    match (figure, unit) {
        (None, _) => "not measured".to_owned(),
        (Some(us), " µs") => duration(us / 1e3),
        (Some(ms), " ms") => duration(ms),
        (Some(seconds), " s") => duration(seconds * 1e3),
        (Some(figure), _) => number(figure) + unit,
    }
}

fn with_probe(figure: Option<f64>, probe: Option<f64>, unit: &str) -> String {
    let suffix = figure.map(|tail| pauses::suffix(tail, probe, |probe| show(Some(probe), unit)));
    show(figure, unit) + &suffix.unwrap_or_default()
}

fn table(lines: &[Line], reports: &BTreeMap<&str, Value>) -> String {
    let mut out = String::new();
    let mut table = Table::begin(&mut out, cells!["", "Corelog", "Kafka"]);
    let mut above = "";
    for (label, command, figures) in lines {
        let (json, results) = (&reports[command], Results(reports[command]["result"].clone()));
        let [corelog, mut kafka] = ["corelog", "kafka"].map(|side| {
            let median = |(row, quantity, _): &(&str, &str, &str)| {
                let own_side = || results.median(row, quantity).filter(|_| side == "corelog");
                results.median(row, &format!("{side}.{quantity}")).or_else(own_side)
            };
            let shown = |figure @ (row, quantity, unit): &(&str, &str, &str)| {
                with_probe(median(figure), results.probe(row, &format!("{side}.{quantity}")), unit)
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
