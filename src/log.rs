//! Logging to standard error: one line per event, with a message and fields.
//!
//! The format is human-readable on a terminal, otherwise logfmt or JSON. The level and the format come from
//! flags or from `CORELOG_LOG` and `CORELOG_LOG_FORMAT`. An error is logged once, where it is handled.
//!
//! Invariants: messages of several threads never interleave. A slow reader blocks no caller (`writer`),
//! except briefly at exit.

mod writer;

use crate::os;
use kafka_client::calendar::{self, Parts};
use std::backtrace::{Backtrace, BacktraceStatus};
use std::fmt::{Display, Write as _};
use std::io::IsTerminal;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::Duration;
use writer::Writer;

pub use protocol::logging::Level;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    Human,
    Logfmt,
    Json,
    /// The layout of Kafka's log4j config: `[%d] %p %m (%c)`.
    Kafka,
}

impl Format {
    /// The valid values, for error messages.
    pub const CHOICES: &str = "human, logfmt, json, kafka";

    pub fn parse(text: &str) -> Option<Format> {
        match text.to_ascii_lowercase().as_str() {
            "human" => Some(Format::Human),
            "logfmt" => Some(Format::Logfmt),
            "json" => Some(Format::Json),
            "kafka" => Some(Format::Kafka),
            _ => None,
        }
    }
}

/// A named value of an event.
pub type Field<'a> = (&'a str, &'a dyn Display);

struct Log {
    level: Level,
    format: Format,
    writer: Writer,
}

static LOG: OnceLock<Log> = OnceLock::new();
/// A second destination, always in Kafka's layout.
static COPY: OnceLock<Writer> = OnceLock::new();
/// The [`Level`] set at run time. It applies if it is more verbose than the startup level.
static RAISED: AtomicU8 = AtomicU8::new(0);

/// How long an exiting process waits for queued messages to be written.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

/// Starts the writer thread. Level and format come from flags, then the environment, then whether standard
/// error is a terminal. Only the first call has an effect. Fails if a variable is invalid.
pub fn init(level: Option<Level>, format: Option<Format>) -> Result<(), String> {
    let env_level = of_env("CORELOG_LOG", Level::parse, Level::CHOICES)?;
    let env_format = of_env("CORELOG_LOG_FORMAT", Format::parse, Format::CHOICES)?;
    let fallback = if std::io::stderr().is_terminal() { Format::Human } else { Format::Logfmt };
    let level = level.or(env_level).unwrap_or(Level::Info);
    let format = format.or(env_format).unwrap_or(fallback);
    let missing = move |count: u64| {
        line(format, os::wall_clock().0, Level::Warn, "dropped log messages", &[("count", &count)])
    };
    let writer = Writer::start(std::io::stderr(), missing)
        .map_err(|e| format!("corelog: failed to start the log writer thread: {e}"))?;
    let _ = LOG.set(Log { level, format, writer });
    std::panic::set_hook(Box::new(|panic| {
        let at = panic.location().map_or_default(ToString::to_string);
        let current = std::thread::current();
        let thread = current.name().unwrap_or_default();
        let why = panic.payload_as_str().unwrap_or_default();
        let trace = Backtrace::capture();
        let mut fields: Vec<Field> = vec![("thread", &thread), ("at", &at), ("why", &why)];
        if trace.status() == BacktraceStatus::Captured {
            fields.push(("trace", &trace));
        }
        error("panicked: this is a bug in corelog", &fields);
        flush();
    }));
    Ok(())
}

/// Also writes every further line to `file`.
pub fn copy_to(file: impl std::io::Write + Send + 'static) -> std::io::Result<()> {
    let missing = |count: u64| {
        line(Format::Kafka, os::wall_clock().0, Level::Warn, "dropped log messages", &[("count", &count)])
    };
    let _ = COPY.set(Writer::start(file, missing)?);
    Ok(())
}

/// Log messages dropped because the queue was full.
pub fn dropped_count() -> u64 {
    LOG.get().map_or(0, |log| log.writer.dropped_count())
}

/// Waits briefly for queued messages to be written. Called before the process exits.
pub fn flush() {
    for writer in LOG.get().map(|log| &log.writer).into_iter().chain(COPY.get()) {
        writer.flush(FLUSH_TIMEOUT);
    }
}

fn of_env<T>(name: &str, parse: impl Fn(&str) -> Option<T>, choices: &str) -> Result<Option<T>, String> {
    let Some(text) = std::env::var_os(name).filter(|text| !text.is_empty()) else { return Ok(None) };
    let known = text.to_str().and_then(parse);
    known.map(Some).ok_or_else(|| format!("corelog: {name}={}: must be one of {choices}", text.display()))
}

pub fn error(message: &str, fields: &[Field]) {
    write(Level::Error, message, fields);
}

pub fn warn(message: &str, fields: &[Field]) {
    write(Level::Warn, message, fields);
}

pub fn info(message: &str, fields: &[Field]) {
    write(Level::Info, message, fields);
}

/// Writes at INFO whatever the log level is, since the operator has asked for it.
pub fn requested(message: &str, fields: &[Field]) {
    if let Some(log) = LOG.get() {
        log.put(Level::Info, message, fields);
    }
}

pub fn debug(message: &str, fields: &[Field]) {
    write(Level::Debug, message, fields);
}

/// Sets the log level. It never becomes less verbose than the level given at startup.
pub fn raise(level: Level) {
    RAISED.store(level as u8, Ordering::Relaxed);
}

/// Logs a message from an event loop.
pub fn from_core(line: &shards::LogLine) {
    let fields: Vec<Field<'_>> =
        line.fields.iter().map(|(name, value)| (*name, value as &dyn Display)).collect();
    write(line.level, line.message, &fields);
}

fn write(level: Level, message: &str, fields: &[Field]) {
    let Some(log) = LOG.get() else { return };
    if level > log.level && level as u8 > RAISED.load(Ordering::Relaxed) {
        return;
    }
    log.put(level, message, fields);
}

impl Log {
    fn put(&self, level: Level, message: &str, fields: &[Field]) {
        self.writer.put(line(self.format, os::wall_clock().0, level, message, fields));
        if let Some(copy) = COPY.get() {
            copy.put(line(Format::Kafka, os::wall_clock().0, level, message, fields));
        }
    }
}

fn line(format: Format, ms: i64, level: Level, message: &str, fields: &[Field]) -> String {
    let time = utc(ms);
    let mut out = String::with_capacity(128);
    match format {
        Format::Human => {
            let _ = write!(out, "{} {:5} {}", &time[11..23], level.name(), one_line(message));
            for (name, value) in fields {
                let _ = write!(out, "  {name}={}", quoted(&value.to_string()));
            }
        }
        Format::Logfmt => {
            let _ = write!(
                out,
                "time={time} level={} msg={}",
                level.name().to_ascii_lowercase(),
                quoted(message)
            );
            for (name, value) in fields {
                let _ = write!(out, " {name}={}", quoted(&value.to_string()));
            }
        }
        Format::Json => {
            let level = level.name().to_ascii_lowercase();
            let _ = write!(out, "{{\"time\":\"{time}\",\"level\":\"{level}\",\"msg\":{}", json(message));
            for (name, value) in fields {
                let _ = write!(out, ",{}:{}", json(name), json(&value.to_string()));
            }
            out.push('}');
        }
        Format::Kafka => {
            // log4j uses the local time zone.
            let time = utc(ms + 1000 * os::seconds_east(ms.div_euclid(1000)));
            let date = &time[..10];
            let clock = time[11..23].replace('.', ",");
            let _ = write!(out, "[{date} {clock}] {} {}", level.name(), one_line(message));
            for (name, value) in fields {
                let _ = write!(out, " {name}={}", quoted(&value.to_string()));
            }
            out.push_str(" (corelog)");
        }
    }
    out.push('\n');
    out
}

/// Quotes the text as a JSON string, unless it is one plain word.
fn quoted(text: &str) -> String {
    let is_plain =
        !text.is_empty() && text.chars().all(|c| c.is_ascii_graphic() && c != '"' && c != '=' && c != '\\');
    if is_plain { text.to_string() } else { json(text) }
}

fn json(text: &str) -> String {
    let mut out = String::with_capacity(text.len() + 2);
    out.push('"');
    for c in text.chars() {
        match c {
            '"' => out.push_str("\\\""),
            '\\' => out.push_str("\\\\"),
            c => push_printable(&mut out, c),
        }
    }
    out.push('"');
    out
}

/// Escapes a message for the formats that do not quote it. A fatal message can contain a user's text.
fn one_line(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    text.chars().for_each(|c| push_printable(&mut out, c));
    out
}

/// Escapes characters that end a line, control a terminal or reorder the text around them.
fn push_printable(out: &mut String, c: char) {
    if c == '\n' {
        out.push_str("\\n");
    } else if c.is_control() || matches!(c, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}') {
        let _ = write!(out, "\\u{:04x}", c as u32);
    } else {
        out.push(c);
    }
}

/// Milliseconds since 1970 as `2026-01-31T23:59:59.123Z`.
pub fn utc(ms: i64) -> String {
    let Parts { year, month, day, hour, minute, second, millisecond, .. } = calendar::parts(ms);
    format!("{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}.{millisecond:03}Z")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timestamps_are_formatted_as_utc() {
        assert_eq!(utc(-1), "1969-12-31T23:59:59.999Z");
        assert_eq!(utc(951_782_400_000), "2000-02-29T00:00:00.000Z");
        assert_eq!(utc(1_795_976_634_243), "2026-11-29T18:23:54.243Z");
    }

    #[test]
    fn an_event_is_one_line_without_control_characters_in_every_format() {
        let text = "1\nINFO forged\r\u{1b}[2J\u{85}\u{2028}\u{202e}\0";
        for format in [Format::Human, Format::Logfmt, Format::Json, Format::Kafka] {
            let line = line(format, 0, Level::Error, text, &[("value", &text)]);
            let body = line.strip_suffix('\n').expect("the line ends with a newline");
            assert!(body.chars().all(|c| c.is_ascii_graphic() || c == ' '), "{line:?}");
            assert_eq!(body.matches(r"1\nINFO forged\u000d\u001b[2J").count(), 2, "{line:?}");
        }
    }

    #[test]
    fn each_log_format_quotes_spaces_and_quotation_marks() {
        let fields: &[Field] = &[("dir", &"a b"), ("n", &7)];
        let of = |format| line(format, 0, Level::Warn, "odd \"name\"", fields);
        assert_eq!(of(Format::Human), "00:00:00.000 WARN  odd \"name\"  dir=\"a b\"  n=7\n");
        assert_eq!(
            of(Format::Logfmt),
            "time=1970-01-01T00:00:00.000Z level=warn msg=\"odd \\\"name\\\"\" dir=\"a b\" n=7\n"
        );
        assert_eq!(
            of(Format::Json),
            "{\"time\":\"1970-01-01T00:00:00.000Z\",\"level\":\"warn\",\"msg\":\"odd \\\"name\\\"\",\"dir\":\"a b\",\"n\":\"7\"}\n"
        );
        let (time, rest) = of(Format::Kafka)
            .split_once("] ")
            .map(|(a, b)| (a.len(), b.to_owned()))
            .expect("a timestamp and a message");
        assert_eq!((time, &*rest), (24, "WARN odd \"name\" dir=\"a b\" n=7 (corelog)\n"));
    }
}
