//! The keys of Strimzi's Prometheus metrics reporter, and its allow list. The admin server does the
//! reporting.

use regex::bytes::{RegexSet, RegexSetBuilder};

use super::Props;
use super::error::ConfigError;

/// The reporter's class for each of Kafka's two metrics registries, with the key that lists it.
pub const CLASSES: [(&str, &str); 2] = [
    ("metric.reporters", "io.strimzi.kafka.metrics.prometheus.ServerKafkaMetricsReporter"),
    ("kafka.metrics.reporters", "io.strimzi.kafka.metrics.prometheus.ServerYammerMetricsReporter"),
];
pub const LISTENER: &str = "prometheus.metrics.reporter.listener";
pub const LISTENER_ENABLE: &str = "prometheus.metrics.reporter.listener.enable";
/// The only dynamic key.
pub const ALLOWLIST: &str = "prometheus.metrics.reporter.allowlist";
pub const KEYS: [&str; 3] = [LISTENER, LISTENER_ENABLE, ALLOWLIST];

/// These two bound the time for which a shard validates a dynamic allow list.
const TEXT_SIZE_MAX: usize = i16::MAX as usize;
const COMPILED_SIZE_MAX: usize = 2 << 20;

/// Regular expressions, of which one must match a metric's whole name.
#[derive(Debug)]
pub struct Allowlist(RegexSet);

impl Allowlist {
    pub fn parse(text: &str) -> Result<Self, ConfigError> {
        let invalid = |reason| ConfigError::invalid_value(ALLOWLIST, &format!("{text:.1000}"), reason);
        if text.len() > TEXT_SIZE_MAX {
            return Err(invalid("The list is too long"));
        }
        let patterns = text.split(',').map(|pattern| format!("^(?:{})$", pattern.trim()));
        let set = RegexSetBuilder::new(patterns).unicode(false).size_limit(COMPILED_SIZE_MAX).build();
        set.map(Self).map_err(|error| match error {
            regex::Error::CompiledTooBig(_) => invalid("The regular expressions are too large"),
            _ => invalid("Must be a list of regular expressions without look-around or back references"),
        })
    }

    #[must_use]
    pub fn allows(&self, name: &str) -> bool {
        self.0.is_match(name.as_bytes())
    }
}

/// Whether the config lists one of the reporter's classes.
#[must_use]
pub fn is_enabled(props: &Props) -> bool {
    CLASSES.iter().any(|(key, class)| lists_class(props, key, class))
}

pub(super) fn lists_class(props: &Props, key: &str, class: &str) -> bool {
    props.get(key).is_some_and(|list| list.split(',').any(|listed| listed.trim() == class))
}
