//! The embedded consumer protocol: subscriptions and assignments, each prefixed with its version.

use std::borrow::Cow;

use protocol::Reader;
use protocol::client::consumer_protocol_assignment::{ConsumerProtocolAssignment, TopicPartition};
use protocol::client::consumer_protocol_subscription::ConsumerProtocolSubscription;

use super::assignor::Partitions;
use crate::topics::Topics;

/// The newest known version of both messages. Later versions begin with the same fields.
const VERSION_MAX: i16 = 3;

/// Reads the version prefix; `None` if it is missing or negative.
#[must_use]
pub fn version(bytes: &[u8]) -> Option<i16> {
    Reader::new(bytes).i16().ok().filter(|version| *version >= 0).map(|version| version.min(VERSION_MAX))
}

#[must_use]
pub fn subscription(bytes: &[u8]) -> Option<ConsumerProtocolSubscription<'static>> {
    let version = version(bytes)?;
    let value = ConsumerProtocolSubscription::decode(&mut body(bytes), version).ok()?;
    Some(value.into_owned())
}

#[must_use]
pub fn assignment(bytes: &[u8]) -> Option<ConsumerProtocolAssignment<'static>> {
    let version = version(bytes)?;
    let value = ConsumerProtocolAssignment::decode(&mut body(bytes), version).ok()?;
    Some(value.into_owned())
}

/// What follows the version. A client has chosen these bytes, so a request's limit of array elements applies.
fn body(bytes: &[u8]) -> Reader<'_> {
    let mut reader = Reader::new(&bytes[2..]);
    reader.begin_request();
    reader
}

/// Encodes an assignment in the member's version, without deleted topics.
#[must_use]
pub fn write_assignment(version: i16, partitions: &Partitions, topics: &dyn Topics) -> Vec<u8> {
    let topic = |(id, partitions): (&protocol::Uuid, &std::collections::BTreeSet<i32>)| {
        let topic = topics.with_id(*id)?;
        Some(TopicPartition {
            topic: Cow::Owned(topic.name),
            partitions: partitions.iter().copied().collect(),
        })
    };
    let assignment = ConsumerProtocolAssignment {
        assigned_partitions: partitions.iter().filter_map(topic).collect(),
        user_data: None,
    };
    let mut bytes = version.to_be_bytes().to_vec();
    assignment
        .encode(&mut bytes, version)
        .expect("names of topics and numbers of partitions fit into an assignment");
    bytes
}
