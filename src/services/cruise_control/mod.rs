//! Cruise Control's metrics reporter: writes this broker's load to the topic that Cruise Control samples.
//!
//! Invariants:
//! - a round queries the shards for one view, with fewer parts than a scrape;
//! - at most one round is buffered: a failed round is dropped with its producer, and the rates of the next
//!   one cover its time too;
//! - the next producer keeps the OAuth token, unless the round was denied.

mod config;
mod cpu;
mod metrics;
mod record;
mod topic;

pub use config::{CLASS, PRODUCER_PREFIX, is_enabled, is_key, warning};

use crate::os::wall_clock;
use crate::services::{Context, Failure, Service};
use crate::view::{Parts, State, View};
use client::Security;
use config::Config;
use kafka_client::failure::Exception;
use kafka_client::producer::{Producer, ProducerRecord};
use metadata::config::static_config::StaticConfig;
use record::Metric;
use std::time::Duration;

pub struct Reporter {
    config: Result<Config, String>,
    /// Whether the producer's configs have proved usable. Stores that fail to load later are retried.
    is_checked: bool,
    cpus_count: usize,
    producer: Option<Producer<()>>,
    /// That of the last producer, for its token.
    security: Security,
    /// The view of the last successful round, without partitions.
    baseline: Option<View>,
}

/// Why the settings would disable the reporter.
pub fn config_error(config: &StaticConfig) -> Option<String> {
    let config = is_enabled(config).then(|| Config::read(config))?;
    config.and_then(|mut config| config.check_producer()).err()
}

impl Reporter {
    pub fn new(config: &StaticConfig, cpus: Option<&[usize]>) -> Self {
        Self {
            config: Config::read(config),
            is_checked: false,
            cpus_count: cpus.map_or_else(cpu::allowed_count, <[usize]>::len),
            producer: None,
            security: Security::default(),
            baseline: None,
        }
    }

    fn report(&mut self, context: &Context) -> Result<Duration, Failure> {
        let config = self.config.as_mut().map_err(|why| Failure::Unusable(why.clone()))?;
        if !std::mem::replace(&mut self.is_checked, true) {
            config.check_producer().map_err(Failure::Unusable)?;
        }
        let mut producer = self.producer.take().map_or_else(|| connect(config, &mut self.security), Ok)?;
        let mut view = take_view(context, self.baseline.as_ref())?;
        if let Some(baseline) = &self.baseline {
            let time_ms = wall_clock().0 - view.at.elapsed().as_millis() as i64;
            let cpus = cpu::capacity(self.cpus_count);
            let metrics = metrics::between(baseline, &view, cpus);
            send(&mut producer, &config.topic, &metrics, context.facts.node_id, time_ms)?;
        }
        let delay = config.interval.saturating_sub(view.at.elapsed());
        view.partitions = Vec::new();
        self.producer = Some(producer);
        self.baseline = Some(view);
        Ok(delay)
    }
}

impl Service for Reporter {
    fn name(&self) -> &'static str {
        "cruise-control"
    }

    fn run_round(&mut self, context: &Context) -> Result<Duration, Failure> {
        let result = self.report(context);
        if matches!(result, Err(Failure::Denied(_))) {
            self.security = Security::default();
        }
        result
    }
}

/// `security` is the previous producer's, and becomes the new one's.
fn connect(config: &Config, security: &mut Security) -> Result<Producer<()>, Exception> {
    let mut producer = Producer::without_transactions(config.producer.clone())?;
    let cluster = producer.cluster_mut();
    *security = cluster.security().with_tokens_of(security);
    cluster.set_security(security.clone());
    topic::prepare(config, security.clone(), producer.config().block_time_max)?;
    if config.creation.is_some() {
        // Otherwise a deleted topic would return with the broker's defaults.
        producer.forbid_topic_creation();
    }
    Ok(producer)
}

fn take_view(context: &Context, baseline: Option<&View>) -> Result<View, Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build();
    let runtime = runtime.map_err(|error| Failure::Unavailable(error.to_string()))?;
    let parts = Parts { topics: true, partitions: true, ..Parts::default() };
    let view = runtime.block_on(View::take(&context.observer, &context.facts, State::Ready, parts, baseline));
    view.map_err(|core| Failure::Unavailable(format!("event loop {} does not respond", core.0)))
}

fn send(
    producer: &mut Producer<()>,
    topic: &str,
    metrics: &[Metric<'_>],
    broker: i32,
    time_ms: i64,
) -> Result<(), Exception> {
    for metric in metrics {
        let key = metric.key(broker);
        let value = metric.encode(broker, time_ms);
        let key = Some(key.as_bytes());
        let value = Some(&value[..]);
        let timestamp = Some(time_ms);
        producer.send(&ProducerRecord { topic, timestamp, key, value, ..ProducerRecord::default() }, ())?;
    }
    producer.flush();
    std::iter::from_fn(|| producer.delivered()).find_map(|batch| batch.failure).map_or(Ok(()), Err)
}
