//! The log directories of all brokers, and the sizes of partitions in them.

use super::brokers::Brokers;
use super::offsets::ByPartition;
use super::page::sum;
use super::warnings::Warnings;
use crate::call::{Failure, Kind};
use kafka_client::cluster::{self, Topic};
use kafka_client::health::brokers::LogDir;
use protocol::client::describe_log_dirs::{DescribableLogDirTopic, DescribeLogDirsRequest};
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub struct LogDirs {
    /// The log directories of each unfenced broker.
    pub brokers: BTreeMap<i32, Result<Vec<LogDir>, Failure>>,
    pub sizes: ByPartition<Size>,
}

/// The size of a partition, in bytes.
#[derive(Clone, Copy, Debug, Default)]
pub struct Size {
    pub largest_replica: i64,
    pub all_replicas: i64,
}

impl LogDirs {
    /// Describes the log directories with the replicas of one topic, or of all.
    pub fn load(brokers: &Brokers, topic: Option<&Topic>) -> Self {
        let topics = topic.map(|topic| {
            let partitions = topic.partitions.iter().map(|partition| partition.index).collect();
            vec![DescribableLogDirTopic { topic: topic.name.as_str().into(), partitions }]
        });
        let request = DescribeLogDirsRequest { topics };
        let responses = brokers.all(|connection| {
            let response = connection.call_highest(&request)?;
            cluster::checked(response.error_code, None)?;
            Ok(response.into_owned().results)
        });
        let mut sizes = ByPartition::<Size>::default();
        let mut dirs = BTreeMap::new();
        for (id, results) in responses {
            let described = results.map(|results| {
                let dirs = results.into_iter().map(|result| {
                    let dir = LogDir::new(&result);
                    for topic in result.topics {
                        let sizes = sizes.topic_mut(topic.name.into_owned());
                        for replica in topic.partitions.iter().filter(|replica| !replica.is_future_key) {
                            let size = sizes.entry(replica.partition_index).or_default();
                            size.largest_replica = size.largest_replica.max(replica.partition_size);
                            size.all_replicas = size.all_replicas.saturating_add(replica.partition_size);
                        }
                    }
                    dir
                });
                dirs.collect()
            });
            dirs.insert(id, described);
        }
        Self { brokers: dirs, sizes }
    }

    /// The sum of `part` over the topic's partitions, if the size of each is known.
    pub fn topic_size(&self, topic: &Topic, part: fn(Size) -> i64) -> Option<i64> {
        sum(topic.partitions.iter().map(|partition| self.sizes.get(&topic.name, partition.index).map(part)))
    }

    /// `what` is a plural, such as `Sizes`.
    pub fn warn(&self, what: &str, warnings: &mut Warnings) {
        for failure in self.brokers.values().filter_map(|dirs| dirs.as_ref().err()) {
            let missing = match failure.kind {
                Kind::Denied => format!("{what} need the Describe operation on the cluster"),
                _ => format!("{what} are incomplete"),
            };
            warnings.add(&missing, failure);
        }
    }
}
