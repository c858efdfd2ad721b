//! Kafka's own integration tests against the binary, and the page that says which of them pass.
//!
//! `results/kafka-tests.txt` has the newest result of every test, one a line. A run puts what it has run in its place there, and
//! writes `docs/compatibility.md` and its line in the README anew from all of them. What fails has to stand in `kafka-tests.txt`
//! with the reason, or it fails the run.
//!
//! There one node stands for every cluster. With the word of a [`Shape`] in front, a test gets the nodes that it wants; those results have
//! files of their own, and are summed up in `docs/compatibility-cluster.md`.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::fs;
use std::path::PathBuf;
use std::process::Command;

use it::binary;

use crate::here;
use crate::programs;
use crate::report::Report;

/// The groups of tests that are run by default: those about what is built.
const GROUPS: [&str; 11] = [
    "@produce-fetch",
    "@requests",
    "@quorum",
    "@groups",
    "@groups-848",
    "@tools-groups",
    "@transactions",
    "@topics-admin",
    "@configs",
    "@quotas",
    "@tools",
];
const PAGE: &str = "../../docs/compatibility.md";
const CLUSTER_PAGE: &str = "../../docs/compatibility-cluster.md";
const README: &str = "../../README.md";
/// How the README's line begins.
const SUMMARY: &str = "Of Kafka's own integration tests";

/// Whose nodes a test gets, each a process.
struct Shape {
    word: &'static str,
    title: &'static str,
    /// Of brokers and of controllers, whether they are Kafka's. A node with both roles counts as a broker.
    are_kafkas: [bool; 2],
}

const SHAPES: [Shape; 3] = [
    Shape { word: "own", title: "Corelog's brokers and controllers", are_kafkas: [false, false] },
    Shape {
        word: "kafka-controllers",
        title: "Corelog's brokers under Kafka's controllers",
        are_kafkas: [false, true],
    },
    Shape {
        word: "kafka-brokers",
        title: "Kafka's brokers under Corelog's controllers",
        are_kafkas: [true, false],
    },
];

/// How one test went.
#[derive(Clone, PartialEq, Eq, Debug)]
struct Outcome {
    /// `PASS`, `FAIL`, `INSIDE` or `SKIP`.
    word: String,
    reason: String,
}

/// The tests of each class.
type Classes<'a> = BTreeMap<&'a str, Vec<(&'a str, &'a Outcome)>>;

/// By group, class and test.
type Results = BTreeMap<(String, String, String), Outcome>;

/// Runs the named tests, as the harness takes them; `of FILE` takes what it has printed before. Returns how many fail without a
/// reason that is known.
pub fn run(only: &[&str]) -> u32 {
    let mut report = Report::new("kafka-tests");
    let shape = SHAPES.iter().find(|shape| only.first() == Some(&shape.word));
    let all: Vec<&str> = GROUPS.into_iter().chain(shape.map(|_| "@cluster")).collect();
    let only = &only[usize::from(shape.is_some())..];
    let wanted = if only.is_empty() { &all[..] } else { only };
    report.check(&wanted.join(" "), || {
        let groups = groups()?;
        let path = results_file(shape);
        let mut results = parse(&fs::read_to_string(&path).unwrap_or_default(), &groups);
        let printed = match wanted {
            ["of", file] => fs::read_to_string(file).map_err(|e| e.to_string())?,
            _ => harness(shape, wanted)?,
        };
        let fresh = parse(&printed, &groups);
        let known = known()?;
        let unknown: Vec<_> = fresh
            .iter()
            .filter(|(place, outcome)| outcome.word == "FAIL" && reason(&known, place).is_none())
            .map(|((_, class, test), outcome)| format!("{class}#{test} {}", outcome.reason))
            .collect();
        let passed = fresh.values().filter(|outcome| outcome.word == "PASS").count();
        let remark = format!("{passed} of {} passed", fresh.len());
        results.extend(fresh);
        let write = |path, text: String| fs::write(path, text).map_err(|e| e.to_string());
        write(path, list(&results))?;
        if shape.is_some() {
            write(here().join(CLUSTER_PAGE), cluster_page(&groups, &known))?;
        } else {
            write(here().join(PAGE), page(&results, &known))?;
            let readme = fs::read_to_string(here().join(README)).map_err(|e| e.to_string())?;
            write(here().join(README), with_summary(&readme, &summary(&results)))?;
        }
        if unknown.is_empty() { Ok(remark) } else { Err(format!("{remark}\n{}", unknown.join("\n"))) }
    });
    report.close()
}

fn results_file(shape: Option<&Shape>) -> PathBuf {
    here().join(format!(
        "results/kafka-tests{}.txt",
        shape.map_or(String::new(), |shape| format!("-{}", shape.word))
    ))
}

/// What the harness prints of the tests.
fn harness(shape: Option<&Shape>, wanted: &[&str]) -> Result<String, String> {
    let are_kafkas = shape.map_or([false; 2], |shape| shape.are_kafkas);
    let [brokers, controllers] = are_kafkas.map(|is_kafka| if is_kafka { "kafka".into() } else { binary() });
    let output = Command::new(here().join("peer/kafka-tests/run"))
        .arg(brokers)
        .env("CONTROLLERS", controllers)
        .env("SHAPE", if shape.is_some() { "own" } else { "one" })
        .envs(are_kafkas.contains(&true).then(|| ("PASSED", results_file(SHAPES.first()))))
        .args(wanted)
        .envs([("LIMIT", "90"), ("BRIEF", "1")])
        .output()
        .map_err(|e| e.to_string())?;
    let printed = String::from_utf8_lossy(&output.stdout).into_owned();
    if printed.contains('#') {
        Ok(printed)
    } else {
        Err(String::from_utf8_lossy(&output.stderr).into_owned())
    }
}

/// The group of each class.
fn groups() -> Result<BTreeMap<String, String>, String> {
    let text = fs::read_to_string(here().join("peer/kafka-tests/classes.txt")).map_err(|e| e.to_string())?;
    let rows = text.lines().filter(|line| !line.starts_with('#')).filter_map(|line| line.split_once(' '));
    Ok(rows.map(|(group, class)| (class.trim().to_owned(), group.to_owned())).collect())
}

/// Why tests fail, by the begin of their names.
fn known() -> Result<Vec<(String, String)>, String> {
    let text = fs::read_to_string(here().join("kafka-tests.txt")).map_err(|e| e.to_string())?;
    let rows = text.lines().filter(|line| !line.starts_with('#')).filter_map(|line| line.split_once(' '));
    Ok(rows.map(|(name, reason)| (name.to_owned(), reason.trim().to_owned())).collect())
}

fn reason<'a>(known: &'a [(String, String)], place: &(String, String, String)) -> Option<&'a str> {
    let (_, class, test) = place;
    let name = format!("{}#{test}", short(class));
    known.iter().find(|(begin, _)| name.starts_with(begin.as_str())).map(|(_, reason)| reason.as_str())
}

/// A class without its package.
fn short(class: &str) -> &str {
    class.rsplit('.').next().unwrap_or(class)
}

/// Lines of the harness, or of an earlier list.
fn parse(text: &str, groups: &BTreeMap<String, String>) -> Results {
    let mut results = Results::new();
    for line in text.lines() {
        let mut words = line.splitn(3, ' ');
        let (Some(word), Some(name)) = (words.next(), words.next()) else { continue };
        let Some((class, test)) = name.split_once('#') else { continue };
        if !matches!(word, "PASS" | "FAIL" | "INSIDE" | "SKIP") {
            continue;
        }
        // Seconds stand in front of the reason where the harness has just written it.
        let rest = words.next().unwrap_or_default();
        let (first, behind) = rest.split_once(' ').unwrap_or((rest, ""));
        let rest = if first.parse::<f64>().is_ok() { behind } else { rest };
        let group = groups.get(class).cloned().unwrap_or_else(|| "others".to_owned());
        let outcome = Outcome { word: word.to_owned(), reason: plain(rest) };
        results.insert((group, class.to_owned(), test.to_owned()), outcome);
    }
    results
}

/// A reason without what differs from run to run, and not longer than a line.
fn plain(reason: &str) -> String {
    let is_place = |word: &str| word.contains("/tmp/") || word.contains("127.0.0.1:");
    let text: String = reason.split_whitespace().filter(|word| !is_place(word)).collect::<Vec<_>>().join(" ");
    text.chars().take(120).collect()
}

fn list(results: &Results) -> String {
    let mut text = String::new();
    for ((_, class, test), Outcome { word, reason }) in results {
        let gap = if reason.is_empty() { "" } else { " " };
        writeln!(text, "{word} {class}#{test}{gap}{reason}").expect("a string takes all");
    }
    text
}

fn count<'a>(outcomes: impl Iterator<Item = &'a Outcome>) -> [usize; 4] {
    let mut counts = [0; 4];
    for outcome in outcomes {
        let place = ["PASS", "FAIL", "INSIDE", "SKIP"].iter().position(|word| *word == outcome.word);
        counts[place.expect("there are four outcomes")] += 1;
    }
    counts
}

fn summary(results: &Results) -> String {
    let [passed, failed, inside, skipped] = count(results.values());
    format!(
        "{SUMMARY} {passed} pass, {failed} do not yet, {} look inside a JVM or want several nodes: \
         [docs/compatibility.md](docs/compatibility.md).",
        inside + skipped
    )
}

/// The README with its line about the tests as it is now.
fn with_summary(readme: &str, summary: &str) -> String {
    let line = |line: &str| if line.starts_with(SUMMARY) { summary.to_owned() } else { line.to_owned() };
    readme.lines().map(|text| line(text) + "\n").collect()
}

fn cluster_page(groups: &BTreeMap<String, String>, known: &[(String, String)]) -> String {
    let mut text = "# Kafka's own tests on clusters\n\nAs in [compatibility.md](compatibility.md), but each test has the nodes that it wants. \
        Written by `compat kafka-tests SHAPE`. Only what was run is counted; every test is named in `tests/compat/results`. \
        *Looks inside* includes what fails on one node of Kafka too: that was not tried on a cluster of Kafka's. \
        The mixed shapes leave out what does not pass in `own`, and tests whose nodes have both roles.\n"
        .to_owned();
    for shape in &SHAPES {
        let results = parse(&fs::read_to_string(results_file(Some(shape))).unwrap_or_default(), groups);
        text += &format!("\n## {} (`{}`)\n\n", shape.title, shape.word);
        text +=
            "| Group | classes run | passes | fails | looks inside | left out |\n|---|---|---|---|---|---|\n";
        let results: Vec<_> = results.iter().collect();
        for tests in results.chunk_by(|(a, _), (b, _)| a.0 == b.0) {
            let group = &tests[0].0.0;
            let run = tests.chunk_by(|(a, _), (b, _)| a.1 == b.1).count();
            let all = groups.values().filter(|of| *of == group).count();
            let [passed, failed, inside, skipped] = count(tests.iter().map(|(_, outcome)| *outcome));
            text += &format!("| {group} | {run} of {all} | {passed} | {failed} | {inside} | {skipped} |\n");
        }
        let mut failures: BTreeMap<(&str, &str), usize> = BTreeMap::new();
        for (place, outcome) in results.iter().filter(|(_, outcome)| outcome.word == "FAIL") {
            *failures
                .entry((short(&place.1), reason(known, place).unwrap_or(&outcome.reason)))
                .or_default() += 1;
        }
        text += "\n";
        text.extend(failures.iter().map(|((class, why), count)| format!("- {count} of `{class}`: {why}\n")));
    }
    text
}

fn page(results: &Results, known: &[(String, String)]) -> String {
    let mut text = format!("# Compatibility\n\n{}", programs::section());
    text.push_str(
        "## Kafka's own tests\n\n\
         Apache Kafka 4.4.0 publishes its integration tests. Here they run, unchanged, against Corelog as a process of its own. This page \
         is written by the run (`compat kafka-tests`, [testing.md](testing.md)).\n\n\
         - **passes**: as on Apache Kafka.\n\
         - **fails**: passes on Apache Kafka and not here, with the reason.\n\
         - **looks inside**: wants an object of Kafka's own JVM, or fails on an Apache Kafka that runs outside the test as well.\n\
         - **left out**: needs several nodes, or leaves itself out.\n\n\
         One node stands for every cluster here. With several: [compatibility-cluster.md](compatibility-cluster.md).\n\n\
         | Group | passes | fails | looks inside | left out |\n|---|---|---|---|---|\n",
    );
    let mut by_group: BTreeMap<&str, Classes<'_>> = BTreeMap::new();
    for ((group, class, test), outcome) in results {
        by_group.entry(group).or_default().entry(class).or_default().push((test, outcome));
    }
    let mut put = |line: String| text.push_str(&(line + "\n"));
    for (group, classes) in &by_group {
        let [passed, failed, inside, skipped] =
            count(classes.values().flatten().map(|(_, outcome)| *outcome));
        put(format!("| {group} | {passed} | {failed} | {inside} | {skipped} |"));
    }
    for (group, classes) in &by_group {
        put(format!("\n## {group}"));
        for (class, tests) in classes {
            put(format!("\n### {}\n", short(class)));
            let passed: Vec<String> = tests
                .iter()
                .filter(|(_, outcome)| outcome.word == "PASS")
                .map(|(test, _)| format!("`{test}`"))
                .collect();
            if !passed.is_empty() {
                put(format!("Passes: {}.\n", passed.join(", ")));
            }
            for (test, outcome) in tests.iter().filter(|(_, outcome)| outcome.word != "PASS") {
                let place = ((*group).to_owned(), (*class).to_owned(), (*test).to_owned());
                let (what, why) = match outcome.word.as_str() {
                    "FAIL" => ("fails", reason(known, &place).unwrap_or(&outcome.reason)),
                    "INSIDE" => ("looks inside", outcome.reason.as_str()),
                    _ => ("left out", outcome.reason.as_str()),
                };
                put(format!("- `{test}` {what}: {why}"));
            }
        }
    }
    text
}
