//! Kafka's own integration tests against the binary.
//!
//! By default a single node replaces every test's cluster, and the results go to `results/kafka-tests.txt`.
//! With a [`Shape`] name as the first argument, a test gets the nodes that it requests, and the results have
//! a file of their own. A failing test must be listed in `kafka-tests.txt` with its error and the reason,
//! or it fails the run.

pub mod pages;

use std::collections::BTreeSet;
use std::fs;
use std::process::Command;

use it::binary;

use crate::here;
use crate::pages::{count, without_parameters};
use crate::report::Report;
use crate::results::{self, Outcome, Results, Word};

/// The test groups that run by default.
const GROUPS: [&str; 15] = [
    "@produce-fetch",
    "@requests",
    "@quorum",
    "@groups",
    "@groups-848",
    "@share",
    "@streams",
    "@tools-groups",
    "@transactions",
    "@topics-admin",
    "@configs",
    "@quotas",
    "@tools",
    "@acl",
    "@sasl-ssl",
];

/// The harness's exit status if some tests have not run.
const JVM_DIED: i32 = 3;

/// Which implementation runs a test's brokers and controllers.
struct Shape {
    word: &'static str,
    /// Whether Kafka runs the brokers, and the controllers. A node with both roles counts as a broker.
    are_kafkas: [bool; 2],
}

const OWN: Shape = Shape { word: "own", are_kafkas: [false, false] };
const KAFKA_CONTROLLERS: Shape = Shape { word: "kafka-controllers", are_kafkas: [false, true] };
const KAFKA_BROKERS: Shape = Shape { word: "kafka-brokers", are_kafkas: [true, false] };

/// The rows of a file whose lines have a key, a blank and a value.
type Table = Vec<(String, String)>;

/// Runs the named tests. `of FILE` records saved output of the harness for the tested binary instead. Returns
/// how many failed without a known reason.
pub fn run(only: &[&str]) -> u32 {
    let mut report = Report::new("kafka-tests");
    let shapes = [OWN, KAFKA_CONTROLLERS, KAFKA_BROKERS];
    let shape = shapes.iter().find(|shape| only.first() == Some(&shape.word));
    let all: Vec<&str> =
        GROUPS.into_iter().chain(shape.into_iter().flat_map(|_| ["@cluster", "@tiered"])).collect();
    let only = &only[usize::from(shape.is_some())..];
    let wanted = if only.is_empty() { &all[..] } else { only };
    report.check(&wanted.join(" "), || {
        let commit = results::commit()?;
        let printed = match wanted {
            ["of", file] => fs::read_to_string(file).map_err(|e| e.to_string())?,
            _ => harness(shape, wanted, &commit)?,
        };
        let fresh = parse(&printed, &commit);
        let known = known_failures(shape)?;
        let unknown: Vec<_> = fresh
            .iter()
            .filter(|(name, outcome)| outcome.word == Word::Fail && reason(&known, name, outcome).is_none())
            .map(|(name, outcome)| format!("{name} {}", outcome.reason))
            .chain(printed.lines().filter(|line| is_failed_class(line)).map(str::to_owned))
            .collect();
        let remark = format!("{} of {} passed", count(fresh.values(), &[Word::Pass]), fresh.len());
        results::update(&suite(shape), |results| {
            // A method that was skipped as a whole has another name than its parameter sets.
            let methods: BTreeSet<&str> = fresh.keys().map(|name| without_parameters(name)).collect();
            results.retain(|name, _| !methods.contains(without_parameters(name)));
            results.extend(fresh.clone());
        })?;
        if unknown.is_empty() { Ok(remark) } else { Err(format!("{remark}\n{}", unknown.join("\n"))) }
    });
    report.close()
}

/// The name of a shape's result file.
fn suite(shape: Option<&Shape>) -> String {
    shape.map_or("kafka-tests".to_owned(), |shape| format!("kafka-tests-{}", shape.word))
}

/// Runs the harness and returns its output.
fn harness(shape: Option<&Shape>, wanted: &[&str], commit: &str) -> Result<String, String> {
    let are_kafkas = shape.map_or([false; 2], |shape| shape.are_kafkas);
    let [brokers, controllers] = are_kafkas.map(|is_kafka| if is_kafka { "kafka".into() } else { binary() });
    let mut command = Command::new(here().join("peer/kafka-tests/run"));
    command.arg(brokers).args(wanted).env("CONTROLLERS", controllers);
    command.envs([("SHAPE", if shape.is_some() { "own" } else { "one" }), ("LIMIT", "90"), ("BRIEF", "1")]);
    if are_kafkas.contains(&true) {
        command.env("PASSED", results::path(&suite(Some(&OWN))));
    } else if shape.is_some() && commit != "unknown" {
        command.env("ALONE", results::path(&suite(None))).env("COMMIT", commit);
    }
    let output = command.output().map_err(|e| e.to_string())?;
    let printed = String::from_utf8_lossy(&output.stdout).into_owned();
    if printed.contains('#') && output.status.code() != Some(JVM_DIED) {
        Ok(printed)
    } else {
        Err(String::from_utf8_lossy(&output.stderr).into_owned())
    }
}

fn table(file: &str) -> Result<Table, String> {
    let text = fs::read_to_string(here().join(file)).map_err(|e| format!("{file}: {e}"))?;
    let rows = text.lines().filter(|line| !line.starts_with('#')).filter_map(|line| line.split_once(' '));
    Ok(rows.map(|(key, value)| (key.to_owned(), value.trim().to_owned())).collect())
}

fn known_failures(shape: Option<&Shape>) -> Result<Table, String> {
    let mut known = table("kafka-tests.txt")?;
    known.retain(|(_, reason)| shape.is_none() || !reason.ends_with("runs on one node"));
    Ok(known)
}

/// The known reason of a failure. `known` has `ERROR | reason` by prefix of the short name.
fn reason<'a>(known: &'a Table, name: &str, failure: &Outcome) -> Option<&'a str> {
    let excuses = known.iter().filter(|(prefix, _)| short(name).starts_with(prefix.as_str()));
    excuses
        .filter_map(|(_, excuse)| excuse.split_once(" | "))
        .find_map(|(error, reason)| failure.reason.contains(error).then_some(reason))
}

fn class(name: &str) -> &str {
    name.split('#').next().unwrap_or(name)
}

/// A test's name without its package.
fn short(name: &str) -> &str {
    class(name).rfind('.').map_or(name, |dot| &name[dot + 1..])
}

/// Parses the harness's lines: `WORD CLASS#METHOD SECONDS [reason]`.
fn parse(printed: &str, commit: &str) -> Results {
    let result = |line| {
        let [word, name, _, reason] = results::fields(line);
        let word = Word::parse(word).filter(|_| name.contains('#'))?;
        Some((name.to_owned(), Outcome::new(word, commit, &plain(reason))))
    };
    printed.lines().filter_map(result).collect()
}

/// Whether a line reports that a class has failed before or after its tests.
fn is_failed_class(line: &str) -> bool {
    let [word, name, _] = results::fields(line);
    Word::parse(word) == Some(Word::Fail) && !name.contains('#')
}

/// Removes paths and addresses from a reason and truncates it to one line.
fn plain(reason: &str) -> String {
    let is_place =
        |word: &str| ["/tmp/", "127.0.0.1:", "localhost:"].iter().any(|place| word.contains(place));
    let text: String = reason.split_whitespace().filter(|word| !is_place(word)).collect::<Vec<_>>().join(" ");
    text.chars().take(120).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_listed_test_is_excused_for_its_recorded_error_and_no_other() {
        let other = Outcome::new(Word::Fail, "0000000", "NetworkException: Disconnected from node 1");
        for shape in [None, Some(&OWN), Some(&KAFKA_CONTROLLERS), Some(&KAFKA_BROKERS)] {
            let known = known_failures(shape).unwrap();
            let mut failures = results::saved(&suite(shape)).unwrap();
            failures.retain(|_, outcome| outcome.word == Word::Fail);
            assert!(shape.is_some() || !failures.is_empty());
            for (name, outcome) in &failures {
                assert!(reason(&known, name, outcome).is_some(), "{name}: {}", outcome.reason);
                assert_eq!(reason(&known, name, &other), None, "{name}");
            }
        }
    }
}
