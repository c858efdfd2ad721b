//! Log messages of the coordinators, as data: they are returned in [`Output::Log`], and the host writes and
//! rate-limits them.
//!
//! An event is logged when it happens, before its records are committed. Push it after the write that it
//! describes: the host drops it if that write is too large for a batch, and logs a rollback itself.

use std::fmt::Display;

use protocol::logging::Level;

use crate::messages::Output;

/// Longer values are truncated. Clients choose most of them, and an id may have 32,767 bytes.
const VALUE_SIZE_MAX: usize = 512;

/// One log message.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LogEvent {
    /// Never `Error`: a coordinator reports nothing that needs an operator to act.
    pub level: Level,
    /// What happened, without the values.
    pub message: &'static str,
    /// The first field names the group or the transactional id. The host rate-limits each message by it.
    pub fields: Vec<Field>,
    pub kind: EventKind,
}

/// The events that the console tells apart.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum EventKind {
    RebalanceStarted,
    RebalanceCompleted,
    Other,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Field {
    pub name: &'static str,
    pub value: String,
    pub content: Content,
}

/// Decides which users of the console may see a field.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Content {
    Plain,
    /// It may name topics, which the right to describe its group does not cover.
    TopicNames,
}

impl From<Field> for (&'static str, String) {
    fn from(field: Field) -> Self {
        (field.name, field.value)
    }
}

impl LogEvent {
    #[must_use]
    pub fn info(message: &'static str) -> Self {
        Self { level: Level::Info, message, fields: Vec::new(), kind: EventKind::Other }
    }

    #[must_use]
    pub fn warn(message: &'static str) -> Self {
        Self { level: Level::Warn, ..Self::info(message) }
    }

    #[must_use]
    pub fn of_kind(self, kind: EventKind) -> Self {
        Self { kind, ..self }
    }

    /// Adds a field that names no topic.
    #[must_use]
    pub fn with(self, name: &'static str, value: impl Display) -> Self {
        self.with_content(name, value, Content::Plain)
    }

    /// Adds a field that may name topics.
    #[must_use]
    pub fn with_topics(self, name: &'static str, value: impl Display) -> Self {
        self.with_content(name, value, Content::TopicNames)
    }

    fn with_content(mut self, name: &'static str, value: impl Display, content: Content) -> Self {
        let mut value = value.to_string();
        if value.len() > VALUE_SIZE_MAX {
            value.truncate(value.floor_char_boundary(VALUE_SIZE_MAX));
            value.push_str("...");
        }
        self.fields.push(Field { name, value, content });
        self
    }

    /// Adds a field if it has a value.
    #[must_use]
    pub fn maybe_with(self, name: &'static str, value: Option<impl Display>) -> Self {
        match value {
            Some(value) => self.with(name, value),
            None => self,
        }
    }
}

impl<R, A> From<LogEvent> for Output<R, A> {
    fn from(event: LogEvent) -> Self {
        Self::Log(event)
    }
}

/// The message and its fields on one line, for tests.
impl Display for LogEvent {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.message)?;
        self.fields.iter().try_for_each(|Field { name, value, .. }| write!(f, " {name}={value}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_values_are_truncated_between_characters() {
        let event = LogEvent::info("m").with("group", "\u{20ac}".repeat(10_000));
        assert_eq!(event.fields[0].value, "\u{20ac}".repeat(170) + "...");
    }
}
