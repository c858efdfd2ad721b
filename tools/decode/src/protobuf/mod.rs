//! Converts Protobuf messages to JSON, with their schema or by field number, and back.

mod descriptor;
mod encode;
mod implicit;
mod message;
mod numbered;
mod text;
mod well_known;
mod wire;

pub use descriptor::size_bytes;
pub use numbered::by_number;

use crate::encoding::{Effort, Encoded, Fit, TYPE_KEY, is_named, only_fit};
use crate::input::{Input, push_zigzag};
use crate::output::{Outcome, Output};
use crate::tree::Node;
use crate::{Error, Source, Style};
use prost_reflect::{FileDescriptor, MessageDescriptor};
use std::collections::BTreeSet;

/// The limit of `protoc` on nested definitions.
const NESTING_MAX: usize = 32;
const NO_SUCH_MESSAGE: Error = Error::Malformed("the message index is not in the schema");

#[derive(Debug)]
pub struct File {
    pub descriptor: FileDescriptor,
    /// The text has `map<K, V>` fields, so the descriptor has entry messages that the text does not.
    has_implicit_entries: bool,
    /// The types that a record without a label may have: the first message, and those that no other contains.
    roots: Vec<MessageDescriptor>,
}

impl File {
    pub fn parse(text: &str, references: &[Source]) -> Result<Self, String> {
        let has_implicit_entries = text.split("map").any(|rest| rest.trim_start().starts_with('<'));
        let descriptor = descriptor::link(text, references)?;
        let mut contained = BTreeSet::new();
        for message in descriptor.parent_pool().all_messages() {
            let types = message.fields().filter_map(|field| field.kind().as_message().cloned());
            contained.extend(types.filter(|it| *it != message).map(|it| it.full_name().to_owned()));
        }
        let mut messages = descriptor.messages();
        let roots =
            messages.next().into_iter().chain(messages.filter(|it| !contained.contains(it.full_name())));
        Ok(Self { roots: roots.collect(), descriptor, has_implicit_entries })
    }

    pub fn only_root(&self) -> Option<&MessageDescriptor> {
        self.roots.first().filter(|_| self.roots.len() == 1)
    }

    pub fn encode(&self, node: &Node) -> Fit<Encoded> {
        let effort = &mut Effort::default();
        let labelled = node.get(TYPE_KEY).and_then(Node::text).and_then(|label| {
            let all = self.descriptor.parent_pool().all_messages();
            let own =
                Vec::from_iter(all.filter(|it| it.parent_file() == self.descriptor && !it.is_map_entry()));
            let mut similar = own.iter().filter(|it| is_named(it.full_name(), label));
            let exact = own.iter().find(|it| it.full_name() == label);
            exact.or(similar.next().filter(|_| similar.next().is_none())).cloned()
        });
        let fit = match &labelled {
            Some(message) => encode::labelled(message, node, effort).map(|body| (message, body)),
            None => only_fit(self.roots.iter().map(|message| {
                (message.full_name(), encode::message(message, node, effort).map(|body| (message, body)))
            })),
        };
        let (message, body) = effort.spend(0).and(fit)?;
        Ok(Encoded { type_name: Some(message.full_name().to_owned()), indexes: self.indexes(message), body })
    }

    /// The message indexes, as Confluent's deserializer counts them.
    fn indexes(&self, message: &MessageDescriptor) -> Vec<u8> {
        let lineage = std::iter::successors(Some(message.clone()), MessageDescriptor::parent_message);
        let path = Vec::from_iter(lineage.filter_map(|own| match own.parent_message() {
            Some(parent) => {
                let mut counted =
                    parent.child_messages().filter(|it| !self.has_implicit_entries || !it.is_map_entry());
                counted.position(|it| it == own)
            }
            None => self.descriptor.messages().position(|it| it == own),
        }));
        if path == [0] {
            return vec![0];
        }
        let mut out = Vec::new();
        [path.len()].iter().chain(path.iter().rev()).for_each(|it| push_zigzag(&mut out, *it as i64));
        out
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
    out.type_name = Some(message.full_name().to_owned());
    let printer = message::Printer { style };
    if file.only_root() != Some(&message) && out.wants_label() {
        return printer.labelled(message.full_name(), &message, input.0, out);
    }
    printer.message(&message, input.0, out)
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
