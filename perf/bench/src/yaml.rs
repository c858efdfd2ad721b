//! The YAML of a workload file: one mapping whose values are scalars or flat mappings, each with its line.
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
}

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
            format!("{file}, line {line}: invalid YAML: {}", error.info())
        })?;
        if matches!(event, Event::Scalar(..) | Event::Alias(_) | Event::SequenceStart(..))
            || matches!(event, Event::MappingStart(..) | Event::MappingEnd)
        {
            events.push((event, format!("{file}, line {}", span.start.line())));
        }
    }
    let mut events = events.into_iter();
    let entries = match events.next() {
        Some((Event::MappingStart(..), _)) => mapping(&mut events, true)?,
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

fn mapping(events: &mut std::vec::IntoIter<(Event<'_>, String)>, is_top: bool) -> Result<Vec<Entry>, String> {
    const ENTRIES_MAX: usize = 1000;
    let mut entries: Vec<Entry> = Vec::new();
    while let Some((event, location)) = events.next() {
        let key = match event {
            Event::MappingEnd => break,
            Event::Scalar(key, ..) => key.into_owned(),
            _ => return Err(format!("{location}: expected a key")),
        };
        let value = match events.next().map(|(event, _)| event) {
            Some(Event::Scalar(text, ScalarStyle::Plain, ..)) if is_null(&text) => Value::Null,
            Some(Event::Scalar(text, ..)) => Value::Scalar(text.into_owned()),
            Some(Event::MappingStart(..)) if is_top => Value::Mapping(mapping(events, false)?),
            Some(Event::Alias(_)) => return Err(format!("{location}: {key}: aliases are not supported")),
            _ => return Err(format!("{location}: {key} must be a single value")),
        };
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

fn is_null(text: &str) -> bool {
    matches!(text, "" | "~" | "null" | "Null" | "NULL")
}
