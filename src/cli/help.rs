//! The list of the binary's own commands, and the help that spans them. Each command has its own text, and
//! Kafka's tools have theirs in `tools::help`.
//!
//! `docs/reference/cli.md`, the man pages and the completions are generated from these texts. The first line
//! of each is its summary in the overview.

use super::{generate, stop};
use crate::args::{self, suggestion};
use crate::commands::{
    appliance, cluster, config_check, doctor, inspect, link_tools, migrate, storage_tool, traffic,
};
use crate::start::{self, strimzi};
use std::fmt::Write as _;

const TEXTS: &[&[&str]] = &[
    &[start::HELP, stop::HELP, config_check::HELP, migrate::HELP, inspect::HELP],
    storage_tool::HELPS,
    cluster::HELPS,
    appliance::HELPS,
    &[bench::HELP, bench::HELP_CAPACITY, bench::HELP_COMPARE, bench::HELP_MERGE],
    &[link_tools::HELP, strimzi::HELP, doctor::HELP],
    &[traffic::SLOW_REQUESTS_HELP, traffic::CLIENTS_HELP, generate::HELP],
];

/// The commands that the overview lists above the tools.
const LISTED: [&str; 15] = [
    "start",
    "stop",
    "storage",
    "config check",
    "migrate check",
    "inspect",
    "doctor",
    "slow-requests",
    "clients",
    "cluster",
    "appliance",
    "strimzi",
    "bench",
    "link-tools",
    "generate",
];

/// Every command of the binary itself, with its help.
pub fn commands() -> impl Iterator<Item = (&'static str, &'static str)> {
    TEXTS.iter().copied().flatten().map(|text| (args::command_of(text), *text))
}

fn of(command: &str) -> Option<&'static str> {
    commands().find(|(name, _)| *name == command).map(|(_, text)| text)
}

/// The output of `corelog help WORDS`: the help of the longest command that the words start with.
pub fn of_words(words: &[String]) -> Result<String, String> {
    let Some(first) = words.first().filter(|word| *word != "help" && !args::is_help(word)) else {
        return Ok(overview());
    };
    let own = |name: &str| of(name).or_else(|| of(&format!("{name} check"))).map(str::to_owned);
    let find = |name: &str| own(name).or_else(|| tools::find(name).map(tools::help::text));
    let of_two = words.get(1).and_then(|second| {
        let name = format!("{first} {second}");
        // The other commands of `cluster` are those of Kafka's tool.
        find(&name).or_else(|| tools::find(first).map(tools::help::text))
    });
    of_two.or_else(|| find(first)).ok_or_else(|| unknown_command(first))
}

/// The output of `corelog --help`.
pub fn overview() -> String {
    let mut text = "\
Corelog, a drop-in replacement for the Apache Kafka 4.4 broker

Usage: corelog [OPTIONS]          Start in development mode: 127.0.0.1:9092, data in ./data
       corelog COMMAND [ARGS]...

Commands:
"
    .to_owned();
    for name in LISTED {
        let summary = of(name).and_then(|text| text.lines().next()).unwrap_or_default();
        let _ = writeln!(text, "  {name:26} {summary}");
    }
    text += "\nTools, with the options of Kafka's scripts:\n";
    for tool in tools::help::all().filter(|tool| !tool.name.starts_with("cluster")) {
        let _ = writeln!(text, "  {:26} {}", tool.name, tools::help::summary(tool).trim_end_matches('.'));
    }
    text + "
Options:
  --override, --log-level, --log-format   As for `corelog start`
  -h, --help                              Print this help
  -V, --version                           Print the version

Run `corelog help COMMAND` for a command's options and examples.
"
}

pub fn unknown_command(word: &str) -> String {
    let names = commands().map(|(name, _)| name).chain(tools::help::all().map(|tool| tool.name));
    let names: Vec<&str> = names.chain(["help", "version"]).collect();
    let bare = word.trim_start_matches("kafka-").trim_end_matches(".sh");
    let hint = match names.iter().find(|name| name.split_once(' ').is_some_and(|(_, last)| last == bare)) {
        _ if word.ends_with(".properties") => {
            format!(". Did you mean 'start {}'?", crate::output::shell_word(word))
        }
        Some(name) => format!(". Did you mean '{name}'?"),
        None => suggestion(bare, names),
    };
    format!("corelog: unknown command '{word}'{hint}\nRun `corelog --help` for the list of commands.")
}
