//! Produces one record, with `acks=all`.
//!
//! Invariant: the record is sent again only after a broker has rejected it, so it is never written twice.

use super::{integer, name, optional, required};
use crate::call::{Call, Failure};
use crate::kafka::context::Context;
use crate::kafka::page::int64;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use client::{Error, ProduceOptions};
use protocol::records::{BatchBuilder, Header};
use protocol::{ErrorCode, Offset, Timestamp};
use serde_json::{Value, json};
use std::time::{Duration, Instant};
use tools::calendar;
use tools::cluster::{At, Partition, Topic, exception_of};
use tools::producer::partition_of_key;

/// Less than the connection's timeout, so that the broker's own error arrives.
const ACKS_TIMEOUT_MS: i32 = 2_500;
const RETRY_TIME_MAX: Duration = Duration::from_secs(2);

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
    let deadline = Instant::now() + RETRY_TIME_MAX;
    loop {
        let topic = context.topic(name)?;
        let partition = choose(&topic, index, key.as_deref())?;
        let mut connection = context.cluster().beside(&[]).connect(At::Broker(partition.leader))?;
        let error = match connection.produce(name, partition.index, &batch, &options) {
            Ok(produced) => {
                return Ok(json!({"partition": partition.index, "offset": int64(produced.base_offset.0)}));
            }
            Err(error) => error,
        };
        let is = |code: ErrorCode| error.code() == Some(code.code());
        // The leader of a new topic may not have opened its log yet. NOT_LEADER_OR_FOLLOWER can also follow an append, but
        // then the leader epoch has changed.
        let is_rejected = (is(ErrorCode::UnknownTopicOrPartition) || is(ErrorCode::NotLeaderOrFollower))
            && choose(&context.topic(name)?, Some(partition.index), None)?.leader_epoch
                == partition.leader_epoch;
        if is_rejected && Instant::now() < deadline {
            std::thread::sleep(Duration::from_millis(50));
            continue;
        }
        let mut failure = Failure::from(exception_of(&error));
        let in_doubt = [
            ErrorCode::RequestTimedOut,
            ErrorCode::NotEnoughReplicasAfterAppend,
            ErrorCode::NotLeaderOrFollower,
        ];
        if matches!(error, Error::Timeout | Error::Closed | Error::Io(_))
            || (!is_rejected && in_doubt.into_iter().any(is))
        {
            failure.message += " The record may have been written.";
        }
        return Err(failure);
    }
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
