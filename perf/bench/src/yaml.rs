//! The YAML of a workload file: one mapping whose values are scalars, mappings or lists, each with its line.
//!
//! The parser does not interpret keys. YAML aliases are rejected, so a file never expands beyond its size.

use saphyr_parser::{Event, Parser, ScalarStyle};

#[derive(Clone, Debug, PartialEq)]
pub struct Entry {
    /// The location for error messages: `FILE, line N`, or an option.
    pub location: String,
    pub key: String,
    pub value: Value,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    Null,
    Scalar(String),
    Mapping(Vec<Entry>),
    /// Each item has the list's key.
    List(Vec<Entry>),
}

type Events<'a> = std::vec::IntoIter<(Event<'a>, String)>;

/// Of one mapping or list.
const ENTRIES_MAX: usize = 1000;
const DEPTH_MAX: usize = 4;

/// The top-level entries of `text`, in order.
pub fn entries(file: &str, text: &str) -> Result<Vec<Entry>, String> {
    // Text that was pasted from a web page has no-break spaces.
    let text = &text.replace('\u{a0}', " ");
    let mut events = Vec::new();
    // The parser takes a NUL for the end of the text.
    if let Some(at) = text.find('\0') {
        return Err(format!(
            "{file}, line {}: a NUL byte; this is not text",
            1 + text[..at].matches('\n').count()
        ));
    }
    for item in Parser::new_from_str(text) {
        let (event, span) = item.map_err(|error| {
            let line = error.marker().line().min(text.lines().count());
            // The parser blames a tab on the value before it.
            let near = (1..).zip(text.lines()).skip(line.saturating_sub(1));
            let mut near = near.filter(|(_, text)| !text.trim().is_empty()).take(2);
            match near.find(|(_, text)| text.trim_start_matches(' ').starts_with('\t')) {
                Some((line, _)) => format!("{file}, line {line}: invalid YAML: indent with spaces, not tabs"),
                None => format!("{file}, line {line}: invalid YAML: {}", error.info()),
            }
        })?;
        if matches!(event, Event::Scalar(..) | Event::Alias(_) | Event::SequenceStart(..))
            || matches!(event, Event::SequenceEnd | Event::MappingStart(..) | Event::MappingEnd)
        {
            events.push((event, format!("{file}, line {}", span.start.line())));
        }
    }
    let mut events = events.into_iter();
    let entries = match events.next() {
        Some((Event::MappingStart(..), _)) => mapping(&mut events, 0)?,
        Some((_, location)) => {
            return Err(format!("{location}: expected `key: value`, with a space after the colon"));
        }
        None => return Err(format!("{file}: the file is empty")),
    };
    match events.find(|(event, _)| !matches!(event, Event::Scalar(text, ..) if is_null(text))) {
        Some((_, location)) => Err(format!("{location}: a second YAML document; a file holds one workload")),
        None => Ok(entries),
    }
}

fn mapping(events: &mut Events<'_>, depth: usize) -> Result<Vec<Entry>, String> {
    let mut entries: Vec<Entry> = Vec::new();
    while let Some((event, location)) = events.next() {
        let key = match event {
            Event::MappingEnd => break,
            Event::Scalar(key, ..) => key.into_owned(),
            _ => return Err(format!("{location}: expected a key")),
        };
        let first = events.next().map(|(event, _)| event);
        let value = value(first, events, depth, &format!("{location}: {key}"), &key)?;
        if let Some(first) = entries.iter().find(|entry| entry.key == key) {
            return Err(format!("{location}: {key} is already set ({})", first.location));
        }
        if entries.len() == ENTRIES_MAX {
            return Err(format!("{location}: more than {ENTRIES_MAX} keys"));
        }
        entries.push(Entry { location, key, value });
    }
    Ok(entries)
}

fn list(events: &mut Events<'_>, depth: usize, key: &str) -> Result<Vec<Entry>, String> {
    let mut items = Vec::new();
    while let Some((event, location)) = events.next().filter(|(event, _)| *event != Event::SequenceEnd) {
        if items.len() == ENTRIES_MAX {
            return Err(format!("{location}: {key} has more than {ENTRIES_MAX} items"));
        }
        let value = value(Some(event), events, depth, &format!("{location}: {key}"), key)?;
        items.push(Entry { location, key: key.to_owned(), value });
    }
    Ok(items)
}

/// The value that starts with the event `first`. An error starts with `subject`.
fn value(
    first: Option<Event<'_>>,
    events: &mut Events<'_>,
    depth: usize,
    subject: &str,
    key: &str,
) -> Result<Value, String> {
    match first {
        Some(Event::Scalar(text, ScalarStyle::Plain, ..)) if is_null(&text) => Ok(Value::Null),
        Some(Event::Scalar(text, ..)) => Ok(Value::Scalar(text.into_owned())),
        Some(Event::Alias(_)) => Err(format!("{subject}: aliases are not supported")),
        Some(Event::MappingStart(..)) if depth < DEPTH_MAX => mapping(events, depth + 1).map(Value::Mapping),
        Some(Event::SequenceStart(..)) if depth < DEPTH_MAX => list(events, depth + 1, key).map(Value::List),
        _ => Err(format!("{subject} is nested too deeply")),
    }
}

fn is_null(text: &str) -> bool {
    matches!(text, "" | "~" | "null" | "Null" | "NULL")
}
