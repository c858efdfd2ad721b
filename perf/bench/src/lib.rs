//! `corelog bench`: an open-loop load generator for any Kafka-compatible cluster. `docs/run/bench.md` is its
//! manual.
//!
//! Each producer and consumer is a client of `kafka_client` on a thread of its own. `run` drives them;
//! `result` is what they measured; `summary` and `page` show it. `capacity` searches over many runs, and
//! `overlay` shows latency against load. Progress goes to standard error and the summary to standard output.

// The print macros panic if the output cannot be written.
#![deny(clippy::print_stdout, clippy::print_stderr)]

mod args;
pub mod capacity;
mod compare;
mod consume;
mod host;
mod latency;
mod ledger;
mod merge;
mod overlay;
mod page;
mod payload;
pub mod plot;
mod produce;
mod reread;
mod result;
mod run;
mod saved;
mod schedule;
mod shared;
mod summary;
mod target;
mod verdict;
mod workload;
mod yaml;

pub use args::{HELP, HELP_COMPARE, HELP_MERGE, help};
pub use capacity::options::HELP as HELP_CAPACITY;
pub use host::raise_open_files_limit;

use args::{Command, RunArgs};
use capacity::{Curve, Search};
use kafka_client::failure::{ErrorKind, Exception};
use kafka_client::signals;
use overlay::Overlay;
use result::Run;
use std::io::{self, Write as _};
use std::path::Path;
use target::Target;
use workload::{BUILT_IN, Workload};

type Props = std::collections::BTreeMap<String, String>;

/// Runs the command with the arguments after `bench`, and returns the exit code.
#[must_use]
pub fn main(args: &[String]) -> u8 {
    let command = match args::parse(args) {
        Ok(command) => command,
        Err(mistake) => {
            note(&format!("corelog bench: {mistake}"));
            note("Run `corelog help bench` for usage.");
            return 1;
        }
    };
    execute(command).unwrap_or_else(|error| {
        note(&format!("corelog bench: {error}"));
        if signals::is_stopped() { 130 } else { 1 }
    })
}

fn execute(command: Command) -> Result<u8, String> {
    match command {
        Command::Workloads(None) => {
            let summary =
                |text: &'static str| text.lines().next().unwrap_or_default().trim_start_matches("# ");
            print(&BUILT_IN.map(|(name, text)| format!("{name:15}{}\n", summary(text))).concat()).map(|()| 0)
        }
        Command::Workloads(Some(source)) => {
            if let Some((_, text)) = BUILT_IN.iter().find(|(name, _)| *name == source) {
                return print(text).map(|()| 0);
            }
            let workload = Workload::load(&source, &[])?;
            let settings = workload.settings().into_iter().chain(workload.client_config);
            print(&settings.map(|(key, value)| format!("{key:24} {}\n", visible(&value))).collect::<String>())
                .map(|()| 0)
        }
        Command::Run(args) => benchmark(&args),
        Command::Capacity(args, options) => {
            check_output(&args, "capacity-ID")?;
            search(Search::connect(args, &options)?)
        }
        Command::Compare { files, output } => {
            let (curves, mut runs) = read_results(&files)?;
            if !curves.is_empty() || overlay::has_several_rates(&runs) {
                let overlay = Overlay::new(&curves.iter().collect::<Vec<_>>(), &runs);
                write(&format!("{output}.html"), &overlay.html())?;
                return print(&overlay.text()).map(|()| 0);
            }
            let labels: Vec<String> = runs.iter().map(|run| run.label.clone()).collect();
            for (run, file) in runs.iter_mut().zip(&files) {
                if labels.iter().filter(|label| **label == run.label).count() > 1 {
                    run.label.clone_from(file);
                }
            }
            write(&format!("{output}.html"), &page::html(&runs))?;
            print(&summary::text(&runs)).map(|()| 0)
        }
        Command::Merge { files, output, label } => {
            let (curves, runs) = read_results(&files)?;
            if !curves.is_empty() {
                return Err("capacity searches cannot be merged; use `corelog bench compare`".into());
            }
            let run = merge::merge(&runs, label.as_deref())?;
            let written = std::fs::canonicalize(format!("{output}.json")).ok();
            if let Some(file) =
                files.iter().find(|file| written.is_some() && std::fs::canonicalize(file).ok() == written)
            {
                return Err(format!("the output would replace {file}; choose another --output"));
            }
            report(&run, &output)
        }
    }
}

fn benchmark(args: &RunArgs) -> Result<u8, String> {
    let workload = Workload::load(&args.workload, &args.overrides)?;
    check_output(args, "bench-ID")?;
    let mut target = Target::connect(args, &workload).map_err(|error| explain(&error))?;
    signals::watch();
    let outcome = create_and_measure(args, &workload, &mut target);
    target.clean_up(args, &workload);
    outcome
}

/// Tests the output folder, so that an unwritable one is reported before the run.
fn check_output(args: &RunArgs, default: &str) -> Result<(), String> {
    let output = args.output.as_deref().unwrap_or(default);
    let trial = temporary(output);
    std::fs::write(&trial, "")
        .and_then(|()| std::fs::remove_file(&trial))
        .map_err(|error| format!("cannot write the result {output}.json: {error}"))
}

fn search(mut search: Search) -> Result<u8, String> {
    signals::watch();
    let curve = search.run(None, &mut |_| true);
    if let Some(error) = curve.error.as_ref().filter(|_| curve.records == result::Check::default()) {
        // Not even the first step has started.
        return Err(error.clone());
    }
    let output = search.output();
    let overlay = Overlay::new(&[&curve], &[]);
    let json = write(&format!("{output}.json"), &curve.to_json());
    let html = write(&format!("{output}.html"), &overlay.html());
    print(&overlay.text()).and(json).and(html).map(|()| curve.exit_code())
}

fn create_and_measure(args: &RunArgs, workload: &Workload, target: &mut Target) -> Result<u8, String> {
    note(&format!(
        "Run {} of {}: topics {}, partitions {}, producers {}, consumers {}",
        target.id,
        workload.name,
        workload.topics(),
        workload.partitions(),
        workload.producers(),
        workload.consumers()
    ));
    target
        .create_topics(args, workload)
        .map_err(|error| format!("cannot create a topic: {}", explain(&error)))?;
    if signals::is_stopped() {
        return Err("interrupted before the start".into());
    }
    let clients = run::Clients::start(args, workload, target)?;
    note("Started");
    let run = clients.measure(args, target, &mut |_| false);
    // The report is written before the clients close, since a second Ctrl-C ends the process at once.
    report(&run, &args.output.clone().unwrap_or_else(|| format!("bench-{}", target.id)))
}

/// Attempts all three outputs, even if an earlier output fails.
fn report(run: &Run, output: &str) -> Result<u8, String> {
    let runs = std::slice::from_ref(run);
    let json = write(&format!("{output}.json"), &run.to_json());
    let html = write(&format!("{output}.html"), &page::html(runs));
    print(&summary::text(runs)).and(json).and(html).map(|()| run.exit_code())
}

fn read_results(files: &[String]) -> Result<(Vec<Curve>, Vec<Run>), String> {
    let mut curves = Vec::new();
    let mut runs = Vec::new();
    for file in files {
        if !Path::new(file).exists() {
            return Err(format!("{file}: no such file"));
        }
        let text = kafka_client::files::text(file).map_err(|error| error.message().to_owned())?;
        let named = |error: String| format!("{file}: {error}");
        if saved::is_curve(&text) {
            curves.push(Curve::from_json(&text).map_err(named)?);
        } else {
            runs.push(Run::from_json(&text).map_err(named)?);
        }
    }
    Ok((curves, runs))
}

/// Replaces the file in one step, so that a reader never sees half a result.
fn write(path: &str, text: &str) -> Result<(), String> {
    let partial = temporary(path);
    std::fs::write(&partial, text).and_then(|()| std::fs::rename(&partial, path)).map_err(|error| {
        let _ = std::fs::remove_file(&partial);
        format!("cannot write {path}: {error}")
    })?;
    note(&format!("Wrote {path}"));
    Ok(())
}

fn temporary(path: &str) -> String {
    format!("{path}.{}.tmp", std::process::id())
}

fn print(text: &str) -> Result<(), String> {
    let mut out = std::io::stdout().lock();
    match out.write_all(text.as_bytes()).and_then(|()| out.flush()) {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => Err(format!("standard output: {error}")),
        _ => Ok(()),
    }
}

/// One line on standard error.
fn note(text: &str) {
    let _ = std::io::stderr().write_all(format!("{}\n", visible(text)).as_bytes());
}

/// Escapes control characters, which may come from a file or a broker.
fn visible(text: &str) -> String {
    text.chars().map(|c| if c.is_control() { c.escape_debug().to_string() } else { c.to_string() }).collect()
}

/// The messages of an exception and its causes, without Java's class names.
fn explain(error: &Exception) -> String {
    let own = if error.kind == ErrorKind::NoSuchFile {
        format!("{}: no such file", error.message())
    } else {
        error.message().to_owned()
    };
    error.cause.as_deref().map_or(own.clone(), |cause| format!("{own}: {}", explain(cause)))
}
