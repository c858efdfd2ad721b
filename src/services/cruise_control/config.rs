//! The reporter's keys, with the names and defaults that they have in Cruise Control.

use crate::services::root_cause;
use client::Security;
use kafka_client::address::{self, Address};
use kafka_client::client_config::{self, Client};
use kafka_client::failure::Exception;
use kafka_client::producer::{ProducerConfig, ms, number};
use metadata::config::Props;
use metadata::config::static_config::StaticConfig;
use std::time::Duration;

pub const CLASS: &str = "com.linkedin.kafka.cruisecontrol.metricsreporter.CruiseControlMetricsReporter";
pub const PRODUCER_PREFIX: &str = "cruise.control.metrics.reporter.";

const TOPIC: &str = "cruise.control.metrics.topic";
const CREATE: &str = "cruise.control.metrics.topic.auto.create";
const CREATE_TIMEOUT: &str = "cruise.control.metrics.topic.auto.create.timeout.ms";
const PARTITIONS: &str = "cruise.control.metrics.topic.num.partitions";
const REPLICATION_FACTOR: &str = "cruise.control.metrics.topic.replication.factor";
const RETENTION: &str = "cruise.control.metrics.topic.retention.ms";
const MIN_ISR: &str = "cruise.control.metrics.topic.min.insync.replicas";
const INTERVAL: &str = "cruise.control.metrics.reporter.metrics.reporting.interval.ms";
const KUBERNETES_MODE: &str = "cruise.control.metrics.reporter.kubernetes.mode";
const KEYS: [&str; 11] = [
    TOPIC,
    CREATE,
    CREATE_TIMEOUT,
    PARTITIONS,
    REPLICATION_FACTOR,
    RETENTION,
    MIN_ISR,
    INTERVAL,
    KUBERNETES_MODE,
    // These two have no effect, because the host retries without a limit.
    "cruise.control.metrics.topic.auto.create.retries",
    "cruise.control.metrics.reporter.create.retries",
];

const BOOTSTRAP_SERVERS: &str = "bootstrap.servers";
const PRODUCER_DEFAULTS: [(&str, &str); 6] = [
    ("client.id", "CruiseControlMetricsReporter"),
    ("acks", "all"),
    ("compression.type", "gzip"),
    ("batch.size", "800000"),
    ("linger.ms", "1000"),
    ("retries", "5"),
];
const INTERVAL_MIN: Duration = Duration::from_millis(100);

pub struct Config {
    pub topic: String,
    /// `None` if the reporter neither creates nor updates the topic.
    pub creation: Option<Creation>,
    pub interval: Duration,
    pub producer: Props,
}

pub struct Creation {
    pub partitions_count: i32,
    pub replication_factor: i16,
    /// The cluster's default applies unless this is positive.
    pub min_isr: i16,
    pub retention_ms: i64,
    pub timeout: Duration,
}

/// Whether `metric.reporters` has the class.
fn is_listed(config: &StaticConfig) -> bool {
    let classes = config.originals().get("metric.reporters");
    classes.is_some_and(|classes| classes.split(',').any(|class| class.trim() == CLASS))
}

pub fn is_enabled(config: &StaticConfig) -> bool {
    config.node.is_broker && is_listed(config)
}

pub fn is_key(key: &str) -> bool {
    KEYS.contains(&key) || producer_key(key).is_some()
}

/// Why one of the reporter's keys has no effect.
pub fn warning(config: &StaticConfig, key: &str) -> Option<&'static str> {
    if !config.node.is_broker {
        None
    } else if !is_listed(config) {
        Some("no effect unless metric.reporters names Cruise Control's reporter")
    } else if key == CREATE && !Creation::read(config.originals()).ok()??.is_possible() {
        Some(
            "no effect unless the topic's num.partitions and replication.factor are set, and its \
             min.insync.replicas is at most the replication factor",
        )
    } else {
        None
    }
}

impl Config {
    pub fn read(config: &StaticConfig) -> Result<Self, String> {
        Self::parse(config).map_err(|exception| root_cause(&exception))
    }

    pub fn bootstrap_servers(&self) -> &str {
        &self.producer[BOOTSTRAP_SERVERS]
    }

    /// Resolves and validates the producer's configs. It reads their stores, but looks up no host name.
    pub fn check_producer(&mut self) -> Result<(), String> {
        let location = format!("{PRODUCER_PREFIX}*");
        let located = |why: String| format!("{location}: {why}");
        client_config::resolve(&mut self.producer).map_err(|it| located(root_cause(&it)))?;
        for (key, value) in &self.producer {
            client_config::check(&location, key, value, &[Client::Producer]).map_err(|it| root_cause(&it))?;
        }
        let mut servers = address::list(self.bootstrap_servers()).peekable();
        if servers.peek().is_none() || servers.any(|server| Address::parse(server).is_none()) {
            return Err(format!("{PRODUCER_PREFIX}{BOOTSTRAP_SERVERS} must be a list of HOST:PORT"));
        }
        ProducerConfig::new(&self.producer).map_err(|it| located(root_cause(&it)))?;
        Security::from_properties(&self.producer).map(drop).map_err(located)
    }

    fn parse(config: &StaticConfig) -> Result<Self, Exception> {
        let props = config.originals();
        let topic = props.get(TOPIC).map_or("__CruiseControlMetrics", |name| name.trim());
        if let Some(why) = metadata::topics::name_error(topic) {
            return Err(Exception::argument(format!("{TOPIC}: {why}")));
        }
        if metadata::topics::is_internal(topic) || topic == "__remote_log_metadata" {
            return Err(Exception::argument(format!("{TOPIC}: {topic} is an internal topic")));
        }
        // The CPU limit applies with either value.
        flag(props, KUBERNETES_MODE)?;
        let listener = first_listener(config).unwrap_or_default();
        let given = props.iter().filter_map(|(key, value)| Some((producer_key(key)?, value.as_str())));
        let mut producer = Props::new();
        for (key, value) in
            PRODUCER_DEFAULTS.into_iter().chain([(BOOTSTRAP_SERVERS, &*listener)]).chain(given)
        {
            producer.insert(key.to_owned(), value.to_owned());
        }
        Ok(Self {
            topic: topic.to_owned(),
            creation: Creation::read(props)?.filter(Creation::is_possible),
            interval: ms(props, INTERVAL, 60_000)?.max(INTERVAL_MIN),
            producer,
        })
    }
}

impl Creation {
    fn read(props: &Props) -> Result<Option<Self>, Exception> {
        let creation = Self {
            partitions_count: number(props, PARTITIONS, -1, -1..=i32::MAX)?,
            replication_factor: number(props, REPLICATION_FACTOR, -1, -1..=i16::MAX)?,
            min_isr: number(props, MIN_ISR, -1, -1..=i16::MAX)?,
            retention_ms: number(props, RETENTION, 5 * 3_600_000, -1..=i64::MAX)?,
            timeout: ms(props, CREATE_TIMEOUT, 10_000)?,
        };
        Ok(flag(props, CREATE)?.then_some(creation))
    }

    fn is_possible(&self) -> bool {
        self.partitions_count > 0 && self.replication_factor >= self.min_isr.max(1)
    }
}

fn producer_key(key: &str) -> Option<&str> {
    key.strip_prefix(PRODUCER_PREFIX).filter(|base| !KEYS.contains(&key) && client_config::is_key(base))
}

fn flag(props: &Props, key: &str) -> Result<bool, Exception> {
    props.get(key).map_or(Ok(false), |value| kafka_client::producer::flag(key, value.trim()))
}

/// The address of the first listener that is not a controller's.
fn first_listener(config: &StaticConfig) -> Option<String> {
    let node = &config.node;
    let first =
        node.listeners.iter().find(|it| node.advertised_broker.iter().any(|own| own.name == it.name))?;
    Some(match first.host.as_deref() {
        None | Some("0.0.0.0" | "::") => format!("localhost:{}", first.port),
        Some(host) if host.contains(':') => format!("[{host}]:{}", first.port),
        Some(host) => format!("{host}:{}", first.port),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::services::cruise_control::config_error;
    use crate::settings::tests::with;
    use crate::settings::{Settings, config_warnings};

    fn settings(lines: &str) -> Settings {
        let lines: Vec<_> = lines.split(' ').map(|line| format!("cruise.control.metrics.{line}")).collect();
        with(&format!("metric.reporters={CLASS}\n{}", lines.join("\n")), &[])
    }

    #[test]
    fn an_unusable_value_disables_the_reporter_and_is_named() {
        for (line, named) in [
            ("topic=a/b", TOPIC),
            ("topic=__consumer_offsets", "internal topic"),
            ("topic.auto.create=yes", CREATE),
            ("topic.replication.factor=70000", REPLICATION_FACTOR),
            ("reporter.metrics.reporting.interval.ms=1m", INTERVAL),
            ("reporter.kubernetes.mode=", KUBERNETES_MODE),
            ("reporter.bootstrap.servers=", BOOTSTRAP_SERVERS),
            ("reporter.bootstrap.servers=localhost", BOOTSTRAP_SERVERS),
            ("reporter.acks=2", "acks"),
            ("reporter.interceptor.classes=org.example.Audit", "interceptor.classes"),
            ("reporter.security.protocol=TLS", "security.protocol"),
            ("reporter.security.protocol=SSL reporter.ssl.truststore.location=/absent", "/absent"),
        ] {
            let error = config_error(&settings(line).config);
            assert!(error.as_ref().is_some_and(|error| error.contains(named)), "{line}: {error:?}");
        }
    }

    #[test]
    fn auto_create_without_a_possible_topic_is_ignored_with_a_warning() {
        let sized = "topic.num.partitions=1 topic.replication.factor=1";
        for (lines, creates) in [
            ("topic.num.partitions=1", false),
            (&format!("{sized} topic.min.insync.replicas=2"), false),
            (sized, true),
        ] {
            let settings = settings(&format!("topic.auto.create=true {lines}"));
            assert_eq!(Config::read(&settings.config).unwrap().creation.is_some(), creates, "{lines}");
            assert_eq!(config_warnings::find(&settings).is_empty(), creates, "{lines}");
        }
    }

    #[test]
    fn only_misspelled_reporter_keys_are_unknown() {
        let settings = settings("reporter.linger.ms=5 reporter.create.retries=3 reporter.lingr.ms=5");
        let unknown: Vec<_> = settings.unknown_keys().map(|it| it.key).collect();
        assert_eq!(unknown, ["cruise.control.metrics.reporter.lingr.ms"]);
        assert_eq!(config_error(&settings.config), None);
    }

    #[test]
    fn a_wrapped_secret_of_the_producer_is_not_printed_as_a_key() {
        let settings = settings("reporter.ssl.keystore.key=MIIE\nvQIBADANBgkq");
        assert!(settings.unknown_keys().next().unwrap().printable.starts_with("[hidden"));
    }
}
