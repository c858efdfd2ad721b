//! The framework of the commands: option parsing, help, output and exit codes.

pub(crate) mod given;
pub mod help;
pub mod numbers;
pub mod options;
pub(crate) mod progress;
pub(crate) mod table;

use kafka_client::calendar;
use kafka_client::failure::Exception;
use options::{Command, Opt, Options};
use std::io::{BufRead, Write};

/// The definition of a command-line tool.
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
    pub uncaught: Uncaught,
    /// Whether the tool runs without arguments, instead of printing its usage.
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

/// The option parser of Kafka's script: joptsimple (flat) or argparse4j (nested).
#[derive(Clone, Copy, Debug)]
pub enum Grammar {
    Flat,
    /// The subcommands, each with its own options. Empty for an argparse4j tool that has none.
    Nested(&'static [Command]),
}

/// How a script prints an uncaught exception.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Uncaught {
    /// The exception and its causes.
    Trace,
    /// Like `Trace`, without the prefix `Exception in thread "main"`.
    Caught,
    /// The message, then the exception and its causes, then an empty line.
    MessageAndTrace,
    /// Only the message.
    Message,
    /// Only the message, and no usage even for a command-line error.
    Plain,
    /// `Error: ` and the message.
    Error,
    /// An option error is printed above the usage, and any other exception as in `MessageAndTrace`.
    Usage,
    /// `Error occurred: ` and the message. The trace follows unless the exception is terse or an option
    /// error.
    Occurred,
}

/// A tool's standard input, output and error.
pub struct Streams<'a> {
    pub input: &'a mut dyn BufRead,
    pub out: &'a mut dyn Write,
    pub err: &'a mut dyn Write,
}

impl Streams<'_> {
    /// Writes to standard error. Flushes standard output first, to keep the order when both go to one file.
    pub fn note(&mut self, text: &str) {
        // Either stream may be closed. The next write to standard output reports that.
        let _ = self.out.flush();
        let _ = self.err.write_all(text.as_bytes());
    }

    /// Logs a message in the format of Kafka's scripts.
    pub fn log(&mut self, level: &str, class: &str, text: &str) {
        let time = calendar::log_time(calendar::now());
        self.note(&format!("[{time}] {level} {text} ({class})\n"));
    }
}

/// The reason why a tool ends early.
#[derive(Debug)]
pub enum EarlyExit {
    /// Prints the help or the version on standard output, with exit code 0.
    Printed(String),
    /// Like `Printed`, with exit code 1.
    PrintedAsFailure(String),
    /// A line on standard error and the tool's usage below it, exit code 1.
    Usage(String),
    /// An error of the nested parser: the reason, the full text with the usage, and the similar names with
    /// which that ends. Exit code 1.
    ParseError { why: String, text: String, suggestion: String },
    /// Prints the text verbatim on standard error, with exit code 1.
    Stopped(String),
    /// An uncaught exception, printed according to `Tool::uncaught`, with exit code 1.
    Thrown(Exception),
    /// Standard output cannot be written: its reader is gone, or its device is full.
    OutputFailed(std::io::Error),
}

/// The exit code of a tool that ran to its end.
pub type Outcome = Result<u8, EarlyExit>;

impl From<Exception> for EarlyExit {
    fn from(exception: Exception) -> Self {
        Self::Thrown(exception)
    }
}

/// Only for writes to standard output. Errors of other files are reported where they are opened.
impl From<std::io::Error> for EarlyExit {
    fn from(error: std::io::Error) -> Self {
        Self::OutputFailed(error)
    }
}
