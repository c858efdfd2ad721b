//! Converts Protobuf messages to JSON, with their schema or by field number.

mod descriptor;
mod implicit;
mod message;
mod numbered;
mod text;
mod well_known;
mod wire;

pub use descriptor::size_bytes;
pub use numbered::by_number;

use crate::input::Input;
use crate::output::{Outcome, Output};
use crate::{Error, Source, Style};
use prost_reflect::{FileDescriptor, MessageDescriptor};

/// The limit of `protoc` on nested definitions.
const NESTING_MAX: usize = 32;
const NO_SUCH_MESSAGE: Error = Error::Malformed("the message index is not in the schema");

#[derive(Debug)]
pub struct File {
    pub descriptor: FileDescriptor,
    /// The text has `map<K, V>` fields, so the descriptor has entry messages that the text does not.
    has_implicit_entries: bool,
}

impl File {
    pub fn parse(text: &str, references: &[Source]) -> Result<Self, String> {
        let has_implicit_entries = text.split("map").any(|rest| rest.trim_start().starts_with('<'));
        Ok(Self { descriptor: descriptor::link(text, references)?, has_implicit_entries })
    }

    fn message(&self, indexes: &[usize], counts_entries: bool) -> Option<MessageDescriptor> {
        let outer = self.descriptor.messages().nth(indexes[0])?;
        indexes[1..].iter().try_fold(outer, |parent, index| {
            let mut children = parent.child_messages().filter(|it| counts_entries || !it.is_map_entry());
            children.nth(*index).filter(|it| !it.is_map_entry())
        })
    }
}

pub fn write(file: &File, payload: &[u8], style: Style, out: &mut Output) -> Outcome {
    let mut input = Input(payload);
    let indexes = message_indexes(&mut input)?;
    // Some serializers count the entry messages of maps and some do not, and a record does not say which.
    // Confluent's deserializer counts the messages of the text, so that type wins unless only the other fits.
    let by_text = file.message(&indexes, !file.has_implicit_entries);
    let other = (indexes.len() > 1).then(|| file.message(&indexes, file.has_implicit_entries)).flatten();
    let message = match (by_text, other) {
        (Some(by_text), Some(other)) if by_text != other => {
            let fields = wire::Fields::split(input.0, out)?;
            if !message::fits(&by_text, &fields) && message::fits(&other, &fields) { other } else { by_text }
        }
        (by_text, other) => by_text.or(other).ok_or(NO_SUCH_MESSAGE)?,
    };
    message::Printer { style }.message(&message, input.0, out)
}

/// Like [`by_number`], for the bytes after a schema id.
pub fn framed_by_number(payload: &[u8]) -> Result<String, Error> {
    let mut input = Input(payload);
    message_indexes(&mut input)?;
    by_number(input.0)
}

/// The path from the file to the message's type. It is never empty: a count of 0 means the first message.
fn message_indexes(input: &mut Input<'_>) -> Result<Vec<usize>, Error> {
    let mut next = || usize::try_from(input.zigzag()?).map_err(|_| NO_SUCH_MESSAGE);
    match next()? {
        0 => Ok(vec![0]),
        count @ 1..=NESTING_MAX => (0..count).map(|_| next()).collect(),
        _ => Err(NO_SUCH_MESSAGE),
    }
}
