//! Kafka's command-line tools in the one binary: `corelog topics` is `kafka-topics.sh`.
//!
//! Each tool takes the options of Kafka's script, and prints the same lines to the same stream, with the same
//! exit code. A tool is an entry in `TOOLS` and a module in `commands/`. It reaches the cluster through
//! `kafka_client`, and uses no broker internals.

pub mod cli;
pub mod commands;
#[cfg(test)]
mod tests;

pub use cli::{Grammar, Streams, Tool, Uncaught, help, options};
pub use commands::TOOLS;

use cli::EarlyExit;
use commands::undelete;
use kafka_client::failure::Exception;
use options::Options;
use std::io;

/// The Kafka release whose scripts the tools match.
pub const KAFKA_VERSION: &str = "4.4.0";

/// The tool of this name, or of this script with or without `.sh`.
#[must_use]
pub fn find(name: &str) -> Option<&'static Tool> {
    let script = name.trim_suffix(".sh");
    help::all().find(|tool| tool.name == name || tool.script.trim_end_matches(".sh") == script)
}

/// Runs a tool and returns the exit code.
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
        Err(exit) => conclude(tool, exit, streams),
    };
    match written.and(flushed).and_then(|()| streams.out.flush()) {
        Ok(()) => code,
        // A closed pipe, as with `| head`, needs no message.
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => 1,
        Err(error) => {
            let _ = writeln!(streams.err, "corelog {}: cannot write to standard output: {error}", tool.name);
            1
        }
    }
}

/// Prints why the tool ended. Returns the exit code, and whether standard output could be written.
fn conclude(tool: &'static Tool, exit: EarlyExit, streams: &mut Streams<'_>) -> (u8, io::Result<()>) {
    let text = match exit {
        EarlyExit::Printed(text) => return (0, streams.out.write_all(text.as_bytes())),
        EarlyExit::PrintedAsFailure(text) => return (1, streams.out.write_all(text.as_bytes())),
        EarlyExit::OutputFailed(error) => return (1, Err(error)),
        EarlyExit::Usage(message) => format!("{message}\n{}", options::usage(tool)),
        EarlyExit::ParseError { why, suggestion, .. } if tool.uncaught == Uncaught::Plain => {
            format!("Command line error: {why}. Type --help for help.\n{suggestion}")
        }
        EarlyExit::ParseError { text, .. } | EarlyExit::Stopped(text) => text,
        EarlyExit::Thrown(exception)
            if exception.is_option_error() && (tool.uncaught == Uncaught::Usage || tool.is_own()) =>
        {
            format!("{}\n{}", exception.message(), options::usage(tool))
        }
        EarlyExit::Thrown(exception) => uncaught(tool.uncaught, &exception),
    };
    // A failed write to standard error cannot be reported.
    let _ = streams.err.write_all(text.as_bytes());
    (1, Ok(()))
}

fn uncaught(how: Uncaught, exception: &Exception) -> String {
    match how {
        Uncaught::Trace => format!("Exception in thread \"main\" {}", exception.trace()),
        Uncaught::Caught => exception.trace(),
        Uncaught::MessageAndTrace if exception.is_terse() => format!("{}\n", exception.message()),
        Uncaught::MessageAndTrace | Uncaught::Usage => {
            format!("{}\n{}\n", exception.message(), exception.trace())
        }
        Uncaught::Message | Uncaught::Plain => format!("{}\n", exception.message()),
        Uncaught::Error => format!("Error: {}\n", exception.message()),
        Uncaught::Occurred => {
            let is_terse = exception.is_terse() || exception.is_option_error();
            let trace = if is_terse { String::new() } else { format!("{}\n", exception.trace()) };
            format!("Error occurred: {}\n{trace}", exception.message())
        }
    }
}
