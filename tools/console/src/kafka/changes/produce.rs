//! Produces records one at a time, with `acks=all`.
//!
//! Invariant: a record is sent once and never retried, so it is never written twice.

use super::schemas::TopicSchemas;
use crate::api::field::{self, Field, given, missing};
use crate::api::lists::Int64;
use crate::api::records::{InputEncoding, PayloadInput, Produce, Produced};
use crate::call::{Call, Failure, Kind};
use crate::kafka::context::{Context, leader_of};
use crate::kafka::records::whole::WholeRecord;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use client::{Connection, Error, ProduceOptions};
use decode::Part;
use kafka_client::admin::configs::Resource;
use kafka_client::admin::offsets::LATEST;
use kafka_client::admin::reset::list_offsets;
use kafka_client::calendar;
use kafka_client::cluster::{Partition, Route, Topic, exception_of};
use kafka_client::producer::partition_of_key;
use protocol::compress::{Codec, Compression};
use protocol::records::{BatchBuilder, Header};
use protocol::{ErrorCode, Offset, Timestamp};
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

/// Less than the connection's timeout, so that the broker's own error arrives.
const ACKS_TIMEOUT_MS: i32 = 2_500;
const LACKS_KEY: &str = "The record has no key, which a compacted topic requires.";
const TOO_LARGE: &str =
    "The record is larger than the topic's max.message.bytes, so it will probably be rejected.";

/// What a topic requires of its records, as far as the user may read its configs.
#[derive(Default)]
pub struct Rules {
    is_compacted: bool,
    batch_size_max: Option<usize>,
}

/// A key, a value or a header's value from the user.
struct Input {
    bytes: Vec<u8>,
    /// Text, which is JSON if the topic has a schema.
    is_text: bool,
    schema: Field<String>,
}

/// Writes to one topic during one call.
pub struct Producer {
    topic: Topic,
    /// By leader.
    connections: BTreeMap<i32, Connection>,
    /// The partitions that their leaders are known to serve.
    ready: BTreeSet<i32>,
}

pub fn post(call: &Call, context: &mut Context<'_>) -> Result<Produced, Failure> {
    let request: Produce = field::read(&call.body);
    let name = &request.topic.name("topic")?;
    let index = given(request.partition).within("partition", 0..=i32::MAX)?;
    let inputs = [(Part::Key, input(request.key, "key")?), (Part::Value, input(request.value, "value")?)];
    let mut headers: Vec<(Vec<u8>, _)> = Vec::new();
    for header in given(request.headers).optional("headers", "an array")?.into_iter().flatten() {
        let header = header.valid().ok_or_else(|| missing("name"))?;
        headers.push((header.name.name("name")?.into(), input(header.value, "value")?.map(|it| it.bytes)));
    }
    let mut producer = Producer::new(context, name)?;
    let mut parts = [None, None];
    let mut schemas = None;
    for (part, input) in inputs {
        let Some(Input { bytes, is_text, schema }) = input else { continue };
        let Some(text) = str::from_utf8(&bytes).ok().filter(|_| is_text) else {
            parts[part as usize] = Some(bytes);
            continue;
        };
        let chosen = schema.optional("schema", "a string")?;
        let schemas = schemas.get_or_insert_with(|| TopicSchemas::load(context, name));
        let (header, bytes) = schemas.encode(part, text, chosen.as_deref())?;
        if bytes != text.as_bytes() && headers.iter().any(|(name, _)| name == part.header_name()) {
            let header = String::from_utf8_lossy(part.header_name());
            return Err(Failure::invalid(format!("The header {header} goes only with Raw text or Base64.")));
        }
        headers.extend(header.map(|value| (part.header_name().to_vec(), Some(value))));
        parts[part as usize] = Some(bytes);
    }
    let [key, value] = parts;
    producer.send(context, index, &WholeRecord { timestamp: -1, key, value, headers, codec: Codec::None })
}

impl Rules {
    /// Fails if no record can be produced to the topic. The brokers judge a topic that the user may not
    /// describe.
    pub fn load(context: &mut Context<'_>, name: &str) -> Result<Self, Failure> {
        match Producer::new(context, name) {
            Err(failure) if failure.kind == Kind::Denied => return Ok(Self::default()),
            result => result?,
        };
        let configs = context.cluster().describe_configs(Resource::Topic, name, false).unwrap_or_default();
        let value = |key: &str| configs.iter().find(|entry| entry.name == key)?.value.as_deref();
        Ok(Self {
            is_compacted: value("cleanup.policy").is_some_and(|policy| policy.contains("compact")),
            batch_size_max: value("max.message.bytes").and_then(|size| size.parse().ok()),
        })
    }

    /// Fails if the topic rejects the record, and returns a warning if it may.
    pub fn check(&self, record: &WholeRecord) -> Result<Option<&'static str>, Failure> {
        if self.is_compacted && record.key.is_none() {
            return Err(Failure::invalid(LACKS_KEY));
        }
        Ok(self.batch_size_max.filter(|size_max| batch_of(record).len() > *size_max).map(|_| TOO_LARGE))
    }
}

impl Producer {
    pub fn new(context: &mut Context<'_>, name: &str) -> Result<Self, Failure> {
        let topic = context.topic(name)?;
        if topic.is_internal {
            return Err(Failure::invalid(format!(
                "{name} is an internal topic, which only the brokers write."
            )));
        }
        Ok(Self { topic, connections: BTreeMap::new(), ready: BTreeSet::new() })
    }

    pub fn has_partition(&self, index: i32) -> bool {
        self.topic.partitions.iter().any(|partition| partition.index == index)
    }

    pub fn send(
        &mut self,
        context: &mut Context<'_>,
        index: Option<i32>,
        record: &WholeRecord,
    ) -> Result<Produced, Failure> {
        let index = index.unwrap_or_else(|| choose(&self.topic.partitions, record.key.as_deref()));
        let name = &self.topic.name;
        let leader = leader_of(&self.topic, index)?;
        // ListOffsets is retried until the leader serves the partition, which takes a moment for a new topic.
        if self.ready.insert(index) {
            list_offsets(context.cluster(), vec![((name.clone(), index), LATEST)])?;
        }
        let connection = match self.connections.entry(leader) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => entry.insert(context.cluster().fork(&[]).connect(Route::Broker(leader))?),
        };
        let options = ProduceOptions { timeout_ms: ACKS_TIMEOUT_MS, ..ProduceOptions::default() };
        let produced = connection.produce(name, index, &batch_of(record), &options).map_err(|error| {
            let mut failure = Failure::from(exception_of(&error));
            if record.key.is_none() && error.code() == Some(ErrorCode::InvalidRecord.code()) {
                return failure.noting(LACKS_KEY);
            }
            if may_have_written(&error) {
                failure.kind = Kind::InDoubt;
                failure.message += " The record may have been written. Look for it before you repeat this.";
            }
            failure
        })?;
        Ok(Produced {
            topic_id: self.topic.id.to_string(),
            partition: index,
            offset: Int64(produced.base_offset.0),
        })
    }
}

/// The record gets the current time, or retention might delete it at once. It keeps its compression, without
/// which it might exceed `max.message.bytes`.
fn batch_of(record: &WholeRecord) -> Vec<u8> {
    let headers = record.headers.iter().map(|(key, value)| Header { key, value: value.as_deref() });
    let mut batch = BatchBuilder::new(Offset(0)).compression(Compression::new(record.codec));
    batch.append(Timestamp(calendar::now()), record.key.as_deref(), record.value.as_deref(), headers);
    batch.finish()
}

fn may_have_written(error: &Error) -> bool {
    let in_doubt =
        [ErrorCode::RequestTimedOut, ErrorCode::NotEnoughReplicasAfterAppend, ErrorCode::NotLeaderOrFollower];
    matches!(error, Error::Timeout | Error::Closed | Error::Io(_))
        || in_doubt.iter().any(|code| error.code() == Some(code.code()))
}

fn choose(partitions: &[Partition], key: Option<&[u8]>) -> i32 {
    let partition = match key {
        Some(key) => partitions.get(partition_of_key(key, partitions.len().max(1))),
        None => {
            let led: Vec<&Partition> = partitions.iter().filter(|partition| partition.leader >= 0).collect();
            led.get(calendar::now() as usize % led.len().max(1)).copied()
        }
    };
    partition.map_or(0, |partition| partition.index)
}

fn input(field: Option<Field<PayloadInput>>, name: &str) -> Result<Option<Input>, Failure> {
    let Some(input) = given(field).optional(name, "an object")? else { return Ok(None) };
    let data = input.data.required("data", "a string")?;
    let encoding = input.encoding.required("encoding", "utf8, raw or base64")?;
    let bytes = match encoding {
        InputEncoding::Utf8 | InputEncoding::Raw => data.into_bytes(),
        InputEncoding::Base64 => {
            STANDARD.decode(data).map_err(|_| Failure::invalid(format!("The {name} is not valid base64.")))?
        }
    };
    Ok(Some(Input { bytes, is_text: encoding == InputEncoding::Utf8, schema: given(input.schema) }))
}
