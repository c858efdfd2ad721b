//! Converts Protobuf messages to JSON, with their schema or by field number.

mod descriptor;
mod message;
mod numbered;
mod text;
mod well_known;
mod wire;

pub use descriptor::{link, size_bytes};
pub use numbered::by_number;

use crate::input::Input;
use crate::output::{Outcome, Output};
use crate::{Error, Style};
use prost_reflect::FileDescriptor;

/// The limit of `protoc` on nested definitions.
const NESTING_MAX: usize = 32;
const NO_SUCH_MESSAGE: Error = Error::Malformed("the message index is not in the schema");

pub fn write(file: &FileDescriptor, payload: &[u8], style: Style, out: &mut Output) -> Outcome {
    let mut input = Input(payload);
    let indexes = message_indexes(&mut input)?;
    let mut message = file.messages().nth(indexes[0]).ok_or(NO_SUCH_MESSAGE)?;
    for index in &indexes[1..] {
        let nested = message.child_messages().nth(*index);
        message = nested.ok_or(NO_SUCH_MESSAGE)?;
    }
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
