//! The configs of one broker that weaken its replication unnoticed: `min.insync.replicas` and the throttles.

use crate::admin::configs::{Entry, Resource, describe};
use crate::balance::RATES;
use crate::cluster::Cluster;
use crate::failure::Exception;
use metadata::config::describe::Source;

pub const MIN_ISR: &str = "min.insync.replicas";

#[derive(Debug, Default)]
pub struct BrokerConfigs {
    /// For topics that have no value of their own.
    pub min_isr: Option<i32>,
    pub min_isr_in_file: Option<i32>,
    /// The broker takes `min_isr` from the cluster's dynamic default.
    pub has_cluster_min_isr: bool,
    pub throttles: Vec<Throttle>,
}

#[derive(Debug)]
pub struct Throttle {
    pub key: &'static str,
    /// In bytes a second. Some releases of Kafka hide it.
    pub rate: Option<u64>,
    /// It is set for this broker, as by `reassign-partitions`, and not for the cluster.
    pub is_own: bool,
}

impl BrokerConfigs {
    /// Needs DescribeConfigs on the cluster.
    pub fn load(cluster: &mut Cluster, id: i32) -> Result<Self, Exception> {
        Ok(Self::new(&cluster.describe_configs(Resource::Broker, &id.to_string(), true)?))
    }

    /// Like `load`, without retries.
    pub fn read(
        connection: &mut client::Connection,
        id: i32,
    ) -> Result<Result<Self, Exception>, client::Error> {
        let keys = [&[MIN_ISR], RATES.as_slice()].concat();
        let described = describe(connection, Resource::Broker, &[&id.to_string()], Some(&keys), true)?.pop();
        let (_, entries) = described.ok_or(client::Error::Missing("resource"))?;
        Ok(entries?.map(|entries| Self::new(&entries)))
    }

    fn new(entries: &[Entry]) -> Self {
        let find = |key: &str| entries.iter().find(|entry| entry.name == key);
        let min_isr = find(MIN_ISR);
        let mut synonyms = min_isr.into_iter().flat_map(|entry| &entry.synonyms);
        let in_file = synonyms.find(|(.., source)| *source == Source::File as i8);
        let throttle = |key: &'static str| {
            let entry = find(key)?;
            let is_own = entry.source == Source::Broker as i8;
            let rate = number(entry.value.as_deref());
            (is_own || entry.source == Source::ClusterDefault as i8).then_some(Throttle { key, rate, is_own })
        };
        Self {
            min_isr: min_isr.and_then(|entry| number(entry.value.as_deref())),
            min_isr_in_file: in_file.and_then(|(_, value, _)| number(value.as_deref())),
            has_cluster_min_isr: min_isr.is_some_and(|entry| entry.source == Source::ClusterDefault as i8),
            throttles: RATES.into_iter().filter_map(throttle).collect(),
        }
    }
}

impl std::fmt::Display for Throttle {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.key)?;
        self.rate.map_or(Ok(()), |rate| write!(f, "={rate}"))
    }
}

/// The command that sets `min.insync.replicas` for all brokers.
#[must_use]
pub fn min_isr_command(value: i32) -> String {
    format!("`corelog configs --alter --entity-type brokers --entity-default --add-config {MIN_ISR}={value}`")
}

fn number<T: std::str::FromStr>(text: Option<&str>) -> Option<T> {
    text?.trim().parse().ok()
}
