//! Produces one record, with `acks=all`.
//!
//! Invariant: the record is sent once and never retried, so it is never written twice.

use super::{integer, name, optional, required};
use crate::call::{Call, Failure};
use crate::kafka::context::Context;
use crate::kafka::page::int64;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use client::{Error, ProduceOptions};
use kafka_client::admin::offsets::LATEST;
use kafka_client::admin::reset::list_offsets;
use kafka_client::calendar;
use kafka_client::cluster::{Partition, Route, Topic, exception_of};
use kafka_client::producer::partition_of_key;
use protocol::records::{BatchBuilder, Header};
use protocol::{ErrorCode, Offset, Timestamp};
use serde_json::{Value, json};

/// Less than the connection's timeout, so that the broker's own error arrives.
const ACKS_TIMEOUT_MS: i32 = 2_500;

pub fn post(call: &Call, context: &mut Context<'_>) -> Result<Value, Failure> {
    let body = &call.body;
    let (name, index) = (name(body, "topic")?, integer(body, "partition", 0, i32::MAX)?);
    let (key, value) = (payload(body, "key")?, payload(body, "value")?);
    let mut headers = Vec::new();
    for header in optional(body, "headers", "an array", Value::as_array)?.into_iter().flatten() {
        headers.push((super::name(header, "name")?, payload(header, "value")?));
    }
    let headers =
        headers.iter().map(|(name, value)| Header { key: name.as_bytes(), value: value.as_deref() });
    let mut batch = BatchBuilder::new(Offset(0));
    batch.append(Timestamp(calendar::now()), key.as_deref(), value.as_deref(), headers);
    let batch = batch.finish();
    let options = ProduceOptions { timeout_ms: ACKS_TIMEOUT_MS, ..ProduceOptions::default() };
    let topic = context.topic(name)?;
    if topic.is_internal {
        return Err(Failure::invalid(format!("{name} is an internal topic, which only the brokers write.")));
    }
    let partition = choose(&topic, index, key.as_deref())?;
    // ListOffsets is retried until the leader serves the partition, which takes a moment for a new topic.
    list_offsets(context.cluster(), vec![((name.to_owned(), partition.index), LATEST)])?;
    let mut connection = context.cluster().fork(&[]).connect(Route::Broker(partition.leader))?;
    let produced = connection.produce(name, partition.index, &batch, &options).map_err(|error| {
        let in_doubt = [
            ErrorCode::RequestTimedOut,
            ErrorCode::NotEnoughReplicasAfterAppend,
            ErrorCode::NotLeaderOrFollower,
        ];
        let mut failure = Failure::from(exception_of(&error));
        if matches!(error, Error::Timeout | Error::Closed | Error::Io(_))
            || in_doubt.iter().any(|code| error.code() == Some(code.code()))
        {
            failure.message += " The record may have been written.";
        }
        failure
    })?;
    Ok(json!({"partition": partition.index, "offset": int64(produced.base_offset.0)}))
}

fn choose<'a>(topic: &'a Topic, index: Option<i32>, key: Option<&[u8]>) -> Result<&'a Partition, Failure> {
    let (name, partitions) = (&topic.name, &topic.partitions);
    let partition = match (index, key) {
        (Some(index), _) => partitions.iter().find(|partition| partition.index == index),
        (None, Some(key)) => partitions.get(partition_of_key(key, partitions.len().max(1))),
        (None, None) => {
            let led: Vec<&Partition> = partitions.iter().filter(|partition| partition.leader >= 0).collect();
            led.get(calendar::now() as usize % led.len().max(1)).copied().or(partitions.first())
        }
    };
    match partition {
        None => Err(Failure::not_found(format!("The topic {name} has no partition {}.", index.unwrap_or(0)))),
        Some(Partition { leader: ..0, index, .. }) => {
            Err(Failure::unavailable(format!("{name}-{index} has no leader.")))
        }
        Some(partition) => Ok(partition),
    }
}

fn payload(parent: &Value, field: &str) -> Result<Option<Vec<u8>>, Failure> {
    let Some(payload) = optional(parent, field, "an object", |value| value.is_object().then_some(value))?
    else {
        return Ok(None);
    };
    let data = required("data", optional(payload, "data", "a string", Value::as_str)?)?;
    match name(payload, "encoding")? {
        "utf8" => Ok(Some(data.as_bytes().to_vec())),
        "base64" => STANDARD
            .decode(data)
            .map(Some)
            .map_err(|_| Failure::invalid(format!("The {field} is not valid base64."))),
        _ => Err(Failure::invalid("encoding must be utf8 or base64.")),
    }
}
