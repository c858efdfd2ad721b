//! The producer configs, with the names and defaults of Kafka's producer.
//!
//! `client_config.rs` lists the keys that are read here, and deals with all others.

use crate::failure::{ErrorKind, Exception};
use metadata::config::Props;
use protocol::compress::{Codec, Compression};
use std::str::FromStr;
use std::time::Duration;

#[derive(Clone, Debug)]
pub struct ProducerConfig {
    pub client_id: String,
    /// -1, 0 or 1.
    pub acks: i16,
    pub compression: Compression,
    pub batch_size: usize,
    pub linger: Duration,
    pub request_size_max: usize,
    pub request_timeout: Duration,
    /// Measured from the creation of a batch.
    pub delivery_timeout: Duration,
    pub retries: u32,
    pub retry_backoff: Duration,
    /// `buffer.memory`: the limit on bytes of unacknowledged records.
    pub buffer_size_max: usize,
    /// `max.block.ms`: how long `send` may wait for metadata or buffer memory.
    pub block_time_max: Duration,
    pub in_flight_max: usize,
    pub is_idempotent: bool,
    pub transactional_id: Option<String>,
    pub transaction_timeout: Duration,
    pub metadata_age_max: Duration,
    pub send_buffer_size: i32,
    pub partitioner: Partitioner,
}

/// How a record's partition is chosen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Partitioner {
    /// By the hash of the key. Records without one are placed as by `Sticky`.
    Keyed,
    /// One partition for a batch's worth of records, then another (`partitioner.ignore.keys`).
    Sticky,
    RoundRobin,
}

impl ProducerConfig {
    pub fn new(props: &Props) -> Result<Self, Exception> {
        let acks = match text(props, "acks").unwrap_or("all") {
            "all" | "-1" => -1,
            "0" => 0,
            "1" => 1,
            other => {
                let why = "String must be one of: all, -1, 0, 1";
                return Err(Exception::invalid_value("acks", other, why));
            }
        };
        let retries = number(props, "retries", i32::MAX, 0..=i32::MAX)?;
        let in_flight_max = number(props, "max.in.flight.requests.per.connection", 5, 1..=i32::MAX)?;
        let transactional_id = text(props, "transactional.id").filter(|id| !id.is_empty()).map(str::to_owned);
        let wants_idempotence = match text(props, "enable.idempotence") {
            None => None,
            Some(value) => Some(flag("enable.idempotence", value)?),
        };
        // Unless `enable.idempotence` is set explicitly, a conflicting config disables idempotence.
        let clash = if acks != -1 {
            Some(
                "Must set acks to all in order to use the idempotent producer. Otherwise we cannot guarantee idempotence.",
            )
        } else if retries == 0 {
            Some("Must set retries to non-zero when using the idempotent producer.")
        } else if in_flight_max > 5 {
            Some(
                "Must set max.in.flight.requests.per.connection to at most 5 to use the idempotent producer.",
            )
        } else {
            None
        };
        let is_idempotent = wants_idempotence.unwrap_or(clash.is_none());
        match clash {
            Some(why) if wants_idempotence == Some(true) || transactional_id.is_some() => {
                return Err(Exception::new(ErrorKind::Config, why));
            }
            None if !is_idempotent && transactional_id.is_some() => {
                let why = "Cannot set a transactional.id without also enabling idempotence.";
                return Err(Exception::new(ErrorKind::Config, why));
            }
            _ => {}
        }
        let linger = ms(props, "linger.ms", 5)?;
        let request = ms(props, "request.timeout.ms", 30_000)?;
        let delivery = ms(props, "delivery.timeout.ms", 120_000)?;
        if delivery < linger + request && text(props, "delivery.timeout.ms").is_some() {
            let why = "delivery.timeout.ms should be equal to or larger than linger.ms + request.timeout.ms";
            return Err(Exception::new(ErrorKind::Config, why));
        }
        Ok(Self {
            client_id: text(props, "client.id").unwrap_or("producer-1").to_owned(),
            acks,
            compression: compression(props)?,
            batch_size: number(props, "batch.size", 16_384, 0..=i32::MAX)? as usize,
            linger,
            request_size_max: number(props, "max.request.size", 1_048_576, 0..=i32::MAX)? as usize,
            request_timeout: request,
            delivery_timeout: delivery.max(linger + request),
            retries: retries as u32,
            retry_backoff: ms(props, "retry.backoff.ms", 100)?,
            buffer_size_max: number(props, "buffer.memory", 33_554_432i64, 0..=i64::MAX)? as usize,
            block_time_max: ms(props, "max.block.ms", 60_000)?,
            in_flight_max: in_flight_max as usize,
            is_idempotent,
            transactional_id,
            transaction_timeout: ms(props, "transaction.timeout.ms", 60_000)?,
            metadata_age_max: ms(props, "metadata.max.age.ms", 300_000)?,
            send_buffer_size: number(props, "send.buffer.bytes", 131_072, -1..=i32::MAX)?,
            partitioner: partitioner(props)?,
        })
    }
}

fn text<'p>(props: &'p Props, key: &str) -> Option<&'p str> {
    props.get(key).map(|value| value.trim())
}

/// Parses the value of a boolean config.
pub fn flag(key: &str, value: &str) -> Result<bool, Exception> {
    match value.to_ascii_lowercase().as_str() {
        "true" => Ok(true),
        "false" => Ok(false),
        _ => Err(Exception::invalid_value(key, value, "Expected value to be either true or false")),
    }
}

/// Parses a numeric config and checks its bounds.
pub fn number<T>(
    props: &Props,
    key: &str,
    default: T,
    bounds: std::ops::RangeInclusive<T>,
) -> Result<T, Exception>
where
    T: FromStr + PartialOrd + std::fmt::Display,
{
    let Some(value) = text(props, key) else { return Ok(default) };
    let kind = if size_of::<T>() == 8 { "LONG" } else { "INT" };
    let number = value
        .parse()
        .map_err(|_| Exception::invalid_value(key, value, &format!("Not a number of type {kind}")))?;
    if number < *bounds.start() {
        return Err(Exception::invalid_value(
            key,
            value,
            &format!("Value must be at least {}", bounds.start()),
        ));
    }
    if number > *bounds.end() {
        return Err(Exception::invalid_value(
            key,
            value,
            &format!("Value must be no more than {}", bounds.end()),
        ));
    }
    Ok(number)
}

/// Parses a config in milliseconds.
pub fn ms(props: &Props, key: &str, default: i64) -> Result<Duration, Exception> {
    /// One year is longer than any run, and cannot overflow a deadline.
    const LONGEST_MS: i64 = 365 * 86_400_000;
    let ms = number(props, key, default, 0..=i64::MAX)?;
    Ok(Duration::from_millis(ms.min(LONGEST_MS) as u64))
}

fn partitioner(props: &Props) -> Result<Partitioner, Exception> {
    const IGNORE_KEYS: &str = "partitioner.ignore.keys";
    let ignores_keys = text(props, IGNORE_KEYS).map_or(Ok(false), |value| flag(IGNORE_KEYS, value))?;
    match text(props, "partitioner.class") {
        None | Some("") if ignores_keys => Ok(Partitioner::Sticky),
        None | Some("") => Ok(Partitioner::Keyed),
        Some("org.apache.kafka.clients.producer.RoundRobinPartitioner") => Ok(Partitioner::RoundRobin),
        Some(class) => {
            let why =
                format!("Class {class} could not be found. Only Kafka's RoundRobinPartitioner is built in.");
            Err(Exception::invalid_value("partitioner.class", class, &why))
        }
    }
}

fn compression(props: &Props) -> Result<Compression, Exception> {
    let name = text(props, "compression.type").unwrap_or("none");
    let codec = match name {
        "none" => Codec::None,
        "gzip" => Codec::Gzip,
        "snappy" => Codec::Snappy,
        "lz4" => Codec::Lz4,
        "zstd" => Codec::Zstd,
        other => {
            let why = "String must be one of: none, gzip, snappy, lz4, zstd";
            return Err(Exception::invalid_value("compression.type", other, why));
        }
    };
    let Some(levels) = codec.levels() else { return Ok(Compression::new(codec)) };
    let key = format!("compression.{name}.level");
    let level = number(props, &key, codec.default_level(), i32::MIN..=i32::MAX)?;
    if level != codec.default_level() && !levels.contains(&level) {
        let bound = if level < *levels.start() {
            format!("Value must be at least {}", levels.start())
        } else {
            format!("Value must be no more than {}", levels.end())
        };
        return Err(Exception::invalid_value(&key, &level.to_string(), &bound));
    }
    Ok(Compression::with_level(codec, level))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(settings: &[(&str, &str)]) -> Result<ProducerConfig, String> {
        let props = settings.iter().map(|&(key, value)| (key.to_owned(), value.to_owned())).collect();
        ProducerConfig::new(&props).map_err(|why| why.message().to_owned())
    }

    #[test]
    fn conflicting_config_disables_idempotence_unless_it_is_explicit() {
        assert!(config(&[]).unwrap().is_idempotent);
        assert!(!config(&[("acks", "1")]).unwrap().is_idempotent);
        assert!(!config(&[("retries", "0")]).unwrap().is_idempotent);
        assert!(config(&[("acks", "1"), ("enable.idempotence", "true")]).is_err());
        assert!(config(&[("acks", "1"), ("transactional.id", "t")]).is_err());
    }

    #[test]
    fn invalid_producer_config_is_rejected_with_kafkas_message() {
        let error = config(&[("batch.size", "many")]).unwrap_err();
        assert_eq!(error, "Invalid value many for configuration batch.size: Not a number of type INT");
        assert!(config(&[("acks", "2")]).is_err());
        assert!(config(&[("compression.type", "lz4"), ("compression.lz4.level", "99")]).is_err());
    }
}
