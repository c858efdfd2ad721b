//! The command line of `corelog bench`, and its help. Nothing is read or written here.

use crate::Props;
use crate::capacity::options::{self, Options};
use crate::workload::{RATE_MAX, SECONDS_MAX};
use kafka_client::warning::did_you_mean;
use std::ops::RangeInclusive;

pub const HELP: &str = "\
Measure the throughput and latency of any Kafka-compatible cluster

Usage: corelog bench WORKLOAD --bootstrap-server HOST:PORT [OPTIONS]
       corelog bench capacity WORKLOAD --budget pN=TIME --bootstrap-server HOST:PORT [OPTIONS]
       corelog bench workloads [WORKLOAD]
       corelog bench compare|merge RESULT.json...

WORKLOAD is an OpenMessaging Benchmark workload file, or a name that `corelog bench workloads` lists. The run
creates its own topics, checks that every acknowledged record is consumed, deletes the topics, and writes
NAME.json and NAME.html. Ctrl-C ends it early, with a result. A TIME is written as 90s, 5m or 2h.
`workloads WORKLOAD` prints a built-in workload, or checks a file. `capacity` finds the highest rate that keeps
a latency budget: see `corelog help bench capacity`.

Options:
  --bootstrap-server LIST       The cluster to load
  --command-config FILE         Client properties: TLS, SASL, acks, compression.type, linger.ms, ...
  --command-property KEY=VALUE  One client property, which wins over the file; repeatable
  --rate N                      Records a second, in place of producerRate; 0 finds the maximum
  --duration TIME               In place of testDurationMinutes
  --warmup TIME                 In place of warmupDurationMinutes
  --set KEY=VALUE               In place of any other key of the workload; repeatable
  --transaction-ms N            Send in transactions of this length, and consume with read_committed
  --replication-factor N        Default: 3, or the number of brokers if that is less
  --topic-config KEY=VALUE      A config of the topics; repeatable
  --prefix TEXT                 Starts the names of topics, groups and transactional ids. Default: corelog-bench
  --keep-topics                 Do not delete the topics and groups
  --start-at SECONDS            Connect, then wait for this Unix time, so that several machines start together
  --timeout TIME                How long to wait for a cluster that makes no progress. Default: 60s
  --label TEXT                  The run's name in tables and plots
  --output NAME                 Default: bench-ID, in the current folder

Exit code: 0 on success, also if the rate was not held; 1 if the run could not start or its result could not be
written; 2 if records were lost or duplicated; 3 if sends failed or the check could not finish; 130 after Ctrl-C.

Examples:
  corelog bench smoke --bootstrap-server localhost:9092
  corelog bench steady --bootstrap-server localhost:9092 --rate 5000 --duration 2m --output before
";

pub const HELP_COMPARE: &str = "\
Show the results of several runs or capacity searches side by side

Usage: corelog bench compare RESULT.json... [--output NAME]

Prints a table with ratios to the first run, and writes NAME.html. Default: compare

Capacity searches, and runs at several rates, are shown as latency against load instead. Runs with the same
--label form one line. If all labels differ, the runs of each cluster do.
";

pub const HELP_MERGE: &str = "\
Join the results of machines that loaded one cluster together

Usage: corelog bench merge RESULT.json... [--label TEXT] [--output NAME]

Adds the rates and histograms, and writes NAME.json and NAME.html. Default: merged

Exit code: that of `corelog bench` for the joined run.
";

const RUN_OPTIONS: [&str; 16] = [
    "--bootstrap-server",
    "--command-config",
    "--command-property",
    "--rate",
    "--duration",
    "--warmup",
    "--set",
    "--transaction-ms",
    "--replication-factor",
    "--topic-config",
    "--prefix",
    "--keep-topics",
    "--start-at",
    "--timeout",
    "--label",
    "--output",
];
const FILES_MAX: usize = 1000;
/// It does not quote the extra argument, which may be the rest of an unquoted secret.
const TWO_WORKLOADS: &str = "more than one WORKLOAD; quote values that contain spaces";

#[derive(Debug, PartialEq)]
pub enum Command {
    Workloads(Option<String>),
    Run(RunArgs),
    Capacity(RunArgs, Options),
    Compare { files: Vec<String>, output: String },
    Merge { files: Vec<String>, output: String, label: Option<String> },
}

#[derive(Debug, Default, PartialEq)]
pub struct RunArgs {
    pub workload: String,
    /// Overrides of workload keys, in order.
    pub overrides: Vec<(String, String)>,
    pub bootstrap_server: String,
    pub command_config: Option<String>,
    pub properties: Props,
    pub transaction_ms: Option<u64>,
    pub replication_factor: Option<i16>,
    pub topic_configs: Props,
    pub prefix: String,
    pub keeps_topics: bool,
    pub start_at_s: Option<u64>,
    pub timeout_s: u64,
    pub label: Option<String>,
    pub output: Option<String>,
    /// The run is a step of a search, which shows its own progress.
    pub is_quiet: bool,
}

/// The help text, if the arguments contain `--help` or `-h`.
#[must_use]
pub fn help(args: &[String]) -> Option<&'static str> {
    let text = match args.first()?.as_str() {
        "capacity" => options::HELP,
        "compare" => HELP_COMPARE,
        "merge" => HELP_MERGE,
        _ => HELP,
    };
    args.iter().any(|arg| arg == "--help" || arg == "-h").then_some(text)
}

pub fn parse(args: &[String]) -> Result<Command, String> {
    let is_capacity = args.first().is_some_and(|word| word == "capacity");
    let known: &[&str] = match args.first().map(String::as_str) {
        Some("capacity") => &[&RUN_OPTIONS[..], &options::NAMES].concat(),
        Some("compare") => &["--output"],
        Some("merge") => &["--output", "--label"],
        Some("workloads") => &[],
        _ => &RUN_OPTIONS,
    };
    let mut run = RunArgs { prefix: "corelog-bench".into(), timeout_s: 60, ..RunArgs::default() };
    let mut words = Vec::new();
    let mut search = Options::default();
    let mut args = args.iter().skip(is_capacity.into());
    while let Some(arg) = args.next() {
        let (option, attached) =
            arg.split_once('=').map_or((arg.as_str(), None), |(option, value)| (option, Some(value)));
        if !arg.starts_with('-') {
            words.push(arg.clone());
        } else if options::NAMES.contains(&option) && known == RUN_OPTIONS {
            return Err(format!("{option} is an option of `corelog bench capacity WORKLOAD`"));
        } else if !known.contains(&option) {
            return Err(format!("unknown option '{option}'.{}", did_you_mean(option, known.iter().copied())));
        } else if arg == "--keep-topics" {
            run.keeps_topics = true;
        } else {
            let value =
                attached.or_else(|| args.next().map(String::as_str).filter(|next| !next.starts_with("--")));
            let value =
                value.filter(|value| !value.is_empty()).ok_or_else(|| format!("{option} needs a value"))?;
            let is_of_search = options::NAMES.contains(&option);
            let result = if is_of_search { search.set(option, value) } else { run.set(option, value) };
            result.map_err(|expected| format!("{option} takes {expected}"))?;
        }
    }
    let output = |default: &str| run.output.clone().unwrap_or_else(|| default.to_owned());
    match words.split_first().map(|(first, rest)| (first.as_str(), rest)) {
        None => Err("WORKLOAD is missing; `corelog bench workloads` lists those that are built in".into()),
        Some((workload, [])) if is_capacity && !run.bootstrap_server.is_empty() => {
            search.budget()?;
            Ok(Command::Capacity(RunArgs { workload: workload.to_owned(), ..run }, search))
        }
        Some((_, [])) if is_capacity => Err("--bootstrap-server is missing".into()),
        Some(_) if is_capacity => Err(TWO_WORKLOADS.into()),
        Some(("compare" | "merge", files)) if !(1..=FILES_MAX).contains(&files.len()) => {
            Err(format!("name 1 to {FILES_MAX} result files"))
        }
        Some(("compare", files)) => Ok(Command::Compare { files: files.to_vec(), output: output("compare") }),
        Some(("merge", files)) => {
            Ok(Command::Merge { files: files.to_vec(), output: output("merged"), label: run.label })
        }
        Some(("workloads", name @ ([] | [_]))) => Ok(Command::Workloads(name.first().cloned())),
        Some((_, [_, ..])) => Err(TWO_WORKLOADS.into()),
        Some(_) if run.bootstrap_server.is_empty() => Err("--bootstrap-server is missing".into()),
        Some((workload, [])) => Ok(Command::Run(RunArgs { workload: workload.to_owned(), ..run })),
    }
}

impl RunArgs {
    /// Shows the progress of a run.
    pub fn note(&self, text: &str) {
        if !self.is_quiet {
            crate::note(text);
        }
    }

    /// Sets one option. On an invalid value, the error describes the values that the option accepts.
    fn set(&mut self, option: &str, value: &str) -> Result<(), String> {
        let pair = || {
            let (key, value) =
                value.split_once('=').filter(|(key, _)| !key.trim().is_empty()).ok_or("KEY=VALUE")?;
            Ok::<_, String>((key.trim().to_owned(), value.trim().to_owned()))
        };
        let whole = |range: RangeInclusive<u64>| {
            let number = value.parse().ok().filter(|number| range.contains(number));
            number.ok_or_else(|| {
                format!("a whole number from {} to {}, not '{value}'", range.start(), range.end())
            })
        };
        let seconds =
            || parse_seconds(value).ok_or_else(|| format!("a time such as 90s, 5m or 2h, not '{value}'"));
        let minutes = || seconds().map(|seconds| (seconds as f64 / 60.0).to_string());
        match option {
            "--bootstrap-server" => self.bootstrap_server = value.into(),
            "--command-config" => self.command_config = Some(value.into()),
            "--command-property" => self.properties.extend([pair()?]),
            "--rate" => self.overrides.push(("producerRate".into(), whole(0..=RATE_MAX)?.to_string())),
            "--duration" => self.overrides.push(("testDurationMinutes".into(), minutes()?)),
            "--warmup" => self.overrides.push(("warmupDurationMinutes".into(), minutes()?)),
            "--set" => self.overrides.push(pair()?),
            "--transaction-ms" => self.transaction_ms = Some(whole(1..=900_000)?),
            "--replication-factor" => self.replication_factor = Some(whole(1..=32_767)? as i16),
            "--topic-config" => self.topic_configs.extend([pair()?]),
            "--prefix"
                if value.len() <= 200
                    && value.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c)) =>
            {
                self.prefix = value.into();
            }
            "--prefix" => return Err("up to 200 letters, digits, '.', '_' and '-'".into()),
            "--start-at" => self.start_at_s = Some(whole(0..=99_999_999_999)?),
            "--timeout" => self.timeout_s = seconds()?.max(1),
            "--label" => self.label = Some(value.into()),
            "--output" => {
                let name = value.strip_suffix(".json").or(value.strip_suffix(".html")).unwrap_or(value);
                if name.is_empty() || name.ends_with('/') {
                    return Err("a file name without its extension, such as results/first".into());
                }
                self.output = Some(name.into());
            }
            _ => return Err("no value".into()),
        }
        Ok(())
    }
}

/// Only zero may go without a unit: the workload's keys are in minutes, so a bare number is ambiguous.
pub fn parse_seconds(text: &str) -> Option<u64> {
    if text == "0" {
        return Some(0);
    }
    let (digits, unit) = [('s', 1), ('m', 60), ('h', 3600)]
        .iter()
        .find_map(|(name, unit)| Some((text.strip_suffix(*name)?, *unit)))?;
    digits.parse::<u64>().ok()?.checked_mul(unit).filter(|seconds| *seconds <= SECONDS_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::workload::Workload;

    fn read(line: &str) -> Result<Command, String> {
        parse(&line.split_whitespace().map(str::to_owned).collect::<Vec<_>>())
    }

    #[test]
    fn options_override_the_workload() {
        let line =
            "smoke --bootstrap-server=h:1 --rate 7 --duration 31s --warmup 0 --set=topics=2 --output a.json";
        let Ok(Command::Run(args)) = read(line) else { panic!() };
        let workload = Workload::load(&args.workload, &args.overrides).unwrap();
        assert_eq!((workload.rate, workload.duration_s, workload.warmup_s, workload.topics()), (7, 31, 0, 2));
        assert_eq!(args.output.as_deref(), Some("a"));
    }

    #[test]
    fn a_wrong_command_line_names_the_mistake() {
        for (line, expected) in [
            ("", "WORKLOAD is missing"),
            ("smoke", "--bootstrap-server is missing"),
            ("smoke --rat 1", "unknown option '--rat'. Did you mean --rate?"),
            ("smoke --duration 5", "--duration takes a time such as 90s"),
            ("smoke --label --rate 1", "--label needs a value"),
            ("smoke --keep-topics=no", "--keep-topics takes no value"),
            ("smoke --prefix a/b", "--prefix takes up to 200"),
            ("smoke --budget p99=1ms", "--budget is an option of `corelog bench capacity"),
            ("capacity", "WORKLOAD is missing"),
            ("capacity smoke --budget p99=1ms", "--bootstrap-server is missing"),
            ("capacity smoke --bootstrap-server h:1", "--budget is missing"),
            ("capacity smoke --budget 10ms", "--budget takes a percentile"),
            ("capacity smoke --budget p99=1ms --budget p50=1ms", "--budget takes one budget only"),
            ("capacity smoke --latency e2e", "--latency takes publish or end-to-end"),
            ("capacity smoke --max-rate 0", "--max-rate takes a whole number from 1"),
            ("capacity smoke --step-duration 0", "--step-duration takes a time"),
            ("capacity smoke --max-disk 5", "--max-disk takes a size"),
            ("capacity compare a", "more than one WORKLOAD"),
            ("merge", "name 1 to 1000"),
            ("compare a --rate 1", "unknown option"),
        ] {
            assert!(read(line).unwrap_err().starts_with(expected), "{line}: {:?}", read(line));
        }
    }

    #[test]
    fn the_help_lists_every_option() {
        let listed: Vec<&str> = HELP
            .lines()
            .filter(|line| line.starts_with("  --"))
            .filter_map(|line| line.split_whitespace().next())
            .collect();
        assert_eq!(listed, RUN_OPTIONS);
        assert!(options::NAMES.iter().all(|name| options::HELP.contains(&format!("\n  {name} "))));
    }
}
