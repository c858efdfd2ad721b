//! The consumer configs, with the names and defaults of Kafka's consumer.

use super::assignors::Assignor;
use crate::calendar;
use crate::failure::Exception;
use crate::producer::{ms, number};
use crate::warning::warn;
use metadata::config::Props;
use std::time::Duration;

#[derive(Clone, Debug)]
pub struct ConsumerConfig {
    pub client_id: String,
    pub group: Option<String>,
    pub instance_id: Option<String>,
    pub reset: Reset,
    pub is_auto_commit: bool,
    pub commit_interval: Duration,
    pub is_read_committed: bool,
    pub fetch_size_min: i32,
    pub fetch_size_max: i32,
    pub fetch_time_max: Duration,
    pub partition_size_max: i32,
    pub session_timeout_ms: i32,
    pub poll_interval_max_ms: i32,
    pub heartbeat_interval: Duration,
    /// Whether `group.protocol` is `consumer` (KIP-848).
    pub is_consumer_protocol: bool,
    pub remote_assignor: Option<String>,
    pub assignors: Vec<Assignor>,
    pub metadata_age_max: Duration,
    pub may_create_topics: bool,
    pub excludes_internal: bool,
    pub request_timeout: Duration,
    pub receive_buffer_size: i32,
}

/// `auto.offset.reset`: the start position if there is no committed offset, or it is out of range.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reset {
    Earliest,
    Latest,
    /// `by_duration`, in milliseconds.
    Ago(i64),
    /// Fails with `NoOffsetForPartitionException`.
    None,
}

impl ConsumerConfig {
    pub fn new(props: &Props) -> Result<Self, Exception> {
        let text = |key: &str| props.get(key).map(|value| value.trim()).filter(|value| !value.is_empty());
        let owned = |key: &str| text(key).map(str::to_owned);
        let invalid = Exception::invalid_value;
        let flag = |key: &str, default: bool| match text(key).map(str::to_ascii_lowercase).as_deref() {
            None => Ok(default),
            Some("true") => Ok(true),
            Some("false") => Ok(false),
            Some(other) => Err(invalid(key, other, "Expected value to be either true or false")),
        };
        let reset = match text("auto.offset.reset").unwrap_or("latest") {
            "earliest" => Reset::Earliest,
            "latest" => Reset::Latest,
            "none" => Reset::None,
            other => match other.strip_prefix("by_duration:").map(calendar::duration) {
                Some(Ok(ms)) if ms >= 0 => Reset::Ago(ms),
                _ => {
                    let why = "Invalid value for auto.offset.reset. The value must be either 'earliest', 'latest', 'none' or of \
                               the format 'by_duration:<PnDTnHnMn.nS.>'.";
                    return Err(invalid("auto.offset.reset", other, why));
                }
            },
        };
        let is_read_committed = match text("isolation.level").unwrap_or("read_uncommitted") {
            "read_committed" => true,
            "read_uncommitted" => false,
            other => {
                let why = "String must be one of: read_committed, read_uncommitted";
                return Err(invalid("isolation.level", other, why));
            }
        };
        let is_consumer_protocol =
            match text("group.protocol").unwrap_or("classic").to_ascii_lowercase().as_str() {
                "classic" => false,
                "consumer" => true,
                other => {
                    let why = "String must be one of (case insensitive): CONSUMER, CLASSIC";
                    return Err(invalid("group.protocol", other, why));
                }
            };
        let mut assignors = Vec::new();
        for class in text("partition.assignment.strategy").unwrap_or_default().split(',').map(str::trim) {
            if class.is_empty() {
                continue;
            }
            assignors.push(Assignor::of_class(class).ok_or_else(|| {
                let why = "only the four assignors of org.apache.kafka.clients.consumer are built in";
                invalid("partition.assignment.strategy", class, why)
            })?);
        }
        if assignors.is_empty() {
            assignors = vec![Assignor::Range, Assignor::CooperativeSticky];
        }
        Ok(Self {
            client_id: text("client.id").unwrap_or("consumer-1").to_owned(),
            group: owned("group.id"),
            instance_id: owned("group.instance.id"),
            reset,
            is_auto_commit: flag("enable.auto.commit", true)?,
            commit_interval: ms(props, "auto.commit.interval.ms", 5000)?,
            is_read_committed,
            fetch_size_min: number(props, "fetch.min.bytes", 1, 0..=i32::MAX)?,
            fetch_size_max: number(props, "fetch.max.bytes", 52_428_800, 0..=i32::MAX)?,
            fetch_time_max: ms(props, "fetch.max.wait.ms", 500)?,
            partition_size_max: number(props, "max.partition.fetch.bytes", 1_048_576, 0..=i32::MAX)?,
            session_timeout_ms: number(props, "session.timeout.ms", 45_000, 0..=i32::MAX)?,
            poll_interval_max_ms: number(props, "max.poll.interval.ms", 300_000, 1..=i32::MAX)?,
            heartbeat_interval: ms(props, "heartbeat.interval.ms", 3000)?,
            is_consumer_protocol,
            remote_assignor: owned("group.remote.assignor"),
            assignors,
            metadata_age_max: ms(props, "metadata.max.age.ms", 300_000)?,
            may_create_topics: flag("allow.auto.create.topics", true)?,
            excludes_internal: flag("exclude.internal.topics", true)?,
            request_timeout: ms(props, "request.timeout.ms", 30_000)?,
            receive_buffer_size: number(props, "receive.buffer.bytes", 65_536, -1..=i32::MAX)?,
        })
    }

    /// Warns of configs that only the other group protocol reads. Kafka's consumer rejects them.
    pub fn warn_of_unused(&self, props: &Props) {
        let (protocol, keys): (_, &[&str]) = if self.is_consumer_protocol {
            ("consumer", &["heartbeat.interval.ms", "partition.assignment.strategy", "session.timeout.ms"])
        } else {
            ("classic", &["group.remote.assignor"])
        };
        for key in keys.iter().filter(|key| props.get(**key).is_some_and(|value| !value.trim().is_empty())) {
            warn(&format!("ignoring {key:?}: it has no effect with group.protocol={protocol}."));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_config_of_the_other_group_protocol_gets_a_warning() {
        for (protocol, ignored) in [("consumer", "session.timeout.ms"), ("classic", "group.remote.assignor")]
        {
            let pairs = [
                ("group.protocol", protocol),
                ("session.timeout.ms", "9000"),
                ("group.remote.assignor", "range"),
            ];
            let props = Props::from(pairs.map(|(key, value)| (key.to_owned(), value.to_owned())));
            ConsumerConfig::new(&props).unwrap().warn_of_unused(&props);
            assert_eq!(
                crate::warning::take(),
                format!("ignoring {ignored:?}: it has no effect with group.protocol={protocol}.\n")
            );
        }
    }
}
