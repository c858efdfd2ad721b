//! The framework of the commands: option parsing, help, output and exit codes.

pub(crate) mod given;
pub mod help;
pub(crate) mod numbers;
pub mod options;
pub(crate) mod progress;
pub(crate) mod table;

use kafka_client::calendar;
use kafka_client::failure::Exception;
use options::{Command, Opt, Options};
use std::io::{BufRead, Write};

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

/// Why there is no more to do.
#[derive(Debug)]
pub enum EarlyExit {
    /// What was asked for was a text: this one, on standard output, exit code 0.
    Printed(String),
    /// The same with exit code 1.
    PrintedAsFailure(String),
    /// A line on standard error and the tool's usage below it, exit code 1.
    Usage(String),
    /// A wrong command line of a tool with commands: what is wrong, and the text that says so below the usage, exit code 1.
    ParseError { why: String, text: String },
    /// A text on standard error, ending as it is to end, exit code 1.
    Stopped(String),
    /// What the tool's own code does not catch. Printed as `Tool::uncaught` says, exit code 1.
    Thrown(Exception),
    /// Standard output cannot be written: its reader is gone, or its device is full.
    OutputFailed(std::io::Error),
}

/// What a tool's run comes to: its exit code.
pub type Outcome = Result<u8, EarlyExit>;

impl From<Exception> for EarlyExit {
    fn from(exception: Exception) -> Self {
        Self::Thrown(exception)
    }
}

/// Of writing to standard output alone: other files are reported where they are opened.
impl From<std::io::Error> for EarlyExit {
    fn from(error: std::io::Error) -> Self {
        Self::OutputFailed(error)
    }
}
