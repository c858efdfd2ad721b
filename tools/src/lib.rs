//! Kafka's command-line tools in the one binary: `corelog topics` is `kafka-topics.sh`.
//!
//! Each takes the options of Kafka's script and prints the same lines to the same stream, with the same exit code. A tool is a row
//! of `TOOLS` and a file that is named after it. It speaks to the cluster as any client does; nothing here knows a
//! broker from within.

pub mod acls;
pub mod admin;
pub mod broker_api_versions;
pub mod calendar;
pub mod client_config;
pub mod client_metrics;
pub mod cluster;
pub mod cluster_tool;
pub mod configs;
pub mod consumer;
pub mod consumer_groups;
pub mod delegation_tokens;
pub mod delete_records;
pub mod failure;
pub mod features;
pub mod files;
pub mod get_offsets;
pub mod groups;
pub mod hashed;
pub mod help;
pub mod json;
pub mod leader_election;
pub mod log_dirs;
pub mod maintenance;
pub mod metadata_quorum;
pub mod options;
pub mod pattern;
pub mod producer;
pub mod providers;
pub mod reassign_partitions;
pub mod signals;
pub mod streams_application_reset;
pub mod table;
pub mod topics;
pub mod transactions;
mod undelete;
pub mod warning;

mod address;
mod console_consumer;
mod console_producer;
mod dial;
mod dump_log;
mod given;
mod group_tools;
mod leaders;
mod line;
mod numbers;
mod perf;
mod progress;
mod records;
mod replica_verification;
mod share_consumer;
mod share_groups;
mod sockets;
mod streams_groups;
#[cfg(test)]
mod stub;
#[cfg(test)]
mod tests;
mod verifiable;

use failure::{Exception, Outcome, Refusal};
use options::{Command, Opt, Options};
use std::io::{self, BufRead, Write};

/// The release whose scripts these are.
pub const KAFKA_VERSION: &str = "4.4.0";

/// One tool.
#[derive(Debug)]
pub struct Tool {
    /// As in `corelog NAME`.
    pub name: &'static str,
    /// Kafka's script: `kafka-topics.sh`.
    pub script: &'static str,
    /// The class that the script runs, as its log lines name it.
    pub class: &'static str,
    /// A one-line summary, and optionally further paragraphs, one per line.
    pub description: &'static str,
    /// Command lines without the leading `corelog NAME`.
    pub examples: &'static [&'static str],
    pub grammar: Grammar,
    pub options: &'static [Opt],
    /// How an exception is printed that the tool itself does not catch.
    pub uncaught: Uncaught,
    /// It has something to do when called without any option.
    pub runs_without_options: bool,
    pub run: fn(&Options, &mut Streams<'_>) -> Outcome,
}

impl Tool {
    /// Whether Kafka has no such script.
    #[must_use]
    pub fn is_own(&self) -> bool {
        !self.script.starts_with("kafka-")
    }
}

/// How options are read.
#[derive(Clone, Copy, Debug)]
pub enum Grammar {
    Flat,
    /// With commands, each with options of its own; or with none, where a tool is merely written that way.
    Nested(&'static [Command]),
}

/// What the main function of a script prints last.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Uncaught {
    /// The exception and its causes.
    Trace,
    /// The same, as a tool prints it that catches whatever is thrown.
    Caught,
    /// What it says, then the exception and its causes, then an empty line.
    MessageAndTrace,
    /// What it says.
    Message,
    /// What it says, also where the command line is wrong: no usage.
    Plain,
    /// `Error: ` and what it says.
    Error,
    /// What is wrong with the options above the usage, everything else as `MessageAndTrace`.
    Usage,
    /// `Error occurred: ` and what it says; then the causes, unless it is terse or about the options.
    Occurred,
}

/// Where a tool reads and writes.
pub struct Streams<'a> {
    pub input: &'a mut dyn BufRead,
    pub out: &'a mut dyn Write,
    pub err: &'a mut dyn Write,
}

impl Streams<'_> {
    /// A text beside the output: what was printed before it comes first where both go to one place.
    pub fn note(&mut self, text: &str) {
        // Nobody may be there to read either; the output's next line finds that out.
        let _ = self.out.flush();
        let _ = self.err.write_all(text.as_bytes());
    }

    /// A line of the tool's log, in the form that Kafka's scripts log in.
    pub fn log(&mut self, level: &str, class: &str, text: &str) {
        let time = calendar::log_time(calendar::now());
        self.note(&format!("[{time}] {level} {text} ({class})\n"));
    }
}

/// All tools, in the order of the help.
pub static TOOLS: &[&Tool] = &[
    &topics::TOOL,
    &configs::TOOL,
    &acls::TOOL,
    &delegation_tokens::TOOL,
    &consumer_groups::TOOL,
    &share_groups::TOOL,
    &streams_groups::TOOL,
    &groups::TOOL,
    &get_offsets::TOOL,
    &delete_records::TOOL,
    &log_dirs::TOOL,
    &broker_api_versions::TOOL,
    &cluster_tool::TOOL,
    &features::TOOL,
    &metadata_quorum::TOOL,
    &leader_election::TOOL,
    &reassign_partitions::TOOL,
    &transactions::TOOL,
    &client_metrics::TOOL,
    &streams_application_reset::TOOL,
    &console_consumer::TOOL,
    &console_producer::TOOL,
    &console_consumer::share::TOOL,
    &perf::consumer::TOOL,
    &dump_log::TOOL,
    &perf::latency::TOOL,
    &perf::producer::TOOL,
    &replica_verification::TOOL,
    &perf::share_consumer::TOOL,
    &verifiable::consumer::TOOL,
    &verifiable::producer::TOOL,
    &verifiable::share_consumer::TOOL,
];

/// The tool of this name, or of this script with or without `.sh`.
#[must_use]
pub fn find(name: &str) -> Option<&'static Tool> {
    let script = name.strip_suffix(".sh").unwrap_or(name);
    help::all().find(|tool| tool.name == name || tool.script.trim_end_matches(".sh") == script)
}

/// Runs a tool and gives the exit code.
pub fn run(tool: &'static Tool, args: &[String], streams: &mut Streams<'_>) -> u8 {
    let (tool, args) = match args {
        [word, rest @ ..] if tool.name == "topics" && word == "undelete" => (&undelete::TOOL, rest),
        _ => (tool, args),
    };
    let done = Options::parse(tool, args).and_then(|options| {
        options.warn_of_ignored_words();
        (tool.run)(&options, streams)
    });
    let flushed = streams.out.flush();
    let (code, written) = match done {
        Ok(code) => (code, Ok(())),
        Err(refusal) => conclude(tool, refusal, streams),
    };
    match written.and(flushed).and_then(|()| streams.out.flush()) {
        Ok(()) => code,
        // As under `| head`: the reader has what it wanted.
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => 1,
        Err(error) => {
            let _ = writeln!(streams.err, "corelog {}: cannot write to standard output: {error}", tool.name);
            1
        }
    }
}

/// Prints why the tool ended. Returns the exit code, and whether standard output could be written.
fn conclude(tool: &'static Tool, refusal: Refusal, streams: &mut Streams<'_>) -> (u8, io::Result<()>) {
    let text = match refusal {
        Refusal::Shown(text) => return (0, streams.out.write_all(text.as_bytes())),
        Refusal::Helped(text) => return (1, streams.out.write_all(text.as_bytes())),
        Refusal::Closed(error) => return (1, Err(error)),
        Refusal::Usage(message) => format!("{message}\n{}", options::usage(tool)),
        Refusal::Misused { why, text } if tool.uncaught == Uncaught::Plain => {
            let suggestion = text.find("\nDid you mean").map_or("", |at| &text[at..]);
            format!("Command line error: {why}. Type --help for help.\n{suggestion}")
        }
        Refusal::Misused { text, .. } | Refusal::Stopped(text) => text,
        Refusal::Thrown(exception)
            if exception.is_of_options() && (tool.uncaught == Uncaught::Usage || tool.is_own()) =>
        {
            format!("{}\n{}", exception.message(), options::usage(tool))
        }
        Refusal::Thrown(exception) => uncaught(tool.uncaught, &exception),
    };
    // What cannot be said on standard error can be said nowhere.
    let _ = streams.err.write_all(text.as_bytes());
    (1, Ok(()))
}

fn uncaught(how: Uncaught, exception: &Exception) -> String {
    match how {
        Uncaught::Trace => format!("Exception in thread \"main\" {}", exception.trace()),
        Uncaught::Caught => exception.trace(),
        // Of what was said in a terse way there is no trace.
        Uncaught::MessageAndTrace if exception.is_terse() => format!("{}\n", exception.message()),
        Uncaught::MessageAndTrace | Uncaught::Usage => {
            format!("{}\n{}\n", exception.message(), exception.trace())
        }
        Uncaught::Message | Uncaught::Plain => format!("{}\n", exception.message()),
        Uncaught::Error => format!("Error: {}\n", exception.message()),
        Uncaught::Occurred => {
            let is_terse = exception.is_terse() || exception.is_of_options();
            let trace = if is_terse { String::new() } else { format!("{}\n", exception.trace()) };
            format!("Error occurred: {}\n{trace}", exception.message())
        }
    }
}
