//! Finds the partitions that lack a leader or in-sync replicas.

use super::broker_configs::MIN_ISR;
use crate::admin::configs::Resource;
use crate::admin::offsets::PartitionName;
use crate::admin::topics::Reassignment;
use crate::cluster::{Cluster, Partition, Route, Topic};
use crate::failure::Exception;
use metadata::config::Props;
use metadata::config::topic::ThrottledReplicas;
use protocol::client::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
use std::cell::OnceCell;
use std::collections::BTreeMap;

const REQUEST_TOPICS_MAX: usize = 100;
pub const THROTTLED_LEADERS: &str = "leader.replication.throttled.replicas";
pub const THROTTLED_FOLLOWERS: &str = "follower.replication.throttled.replicas";

pub type Partitions<'a> = Vec<(&'a str, &'a Partition)>;

#[derive(Debug)]
pub struct Degraded<'a> {
    pub offline: Partitions<'a>,
    /// Empty until `load_under_min_isr`.
    pub under_min_isr: Partitions<'a>,
    pub under_replicated: Partitions<'a>,
    /// Some configs of each under-replicated topic. Empty until `load_under_min_isr`.
    pub(super) configs: BTreeMap<String, Props>,
    /// The lists of throttled replicas in `configs`, by topic and key. They are parsed at the first use.
    throttled: OnceCell<BTreeMap<String, BTreeMap<String, ThrottledReplicas>>>,
}

impl<'a> Degraded<'a> {
    #[must_use]
    pub fn find(topics: &'a [Topic]) -> Self {
        let all =
            || topics.iter().flat_map(|topic| topic.partitions.iter().map(|it| (topic.name.as_str(), it)));
        Self {
            offline: all().filter(|(_, partition)| is_offline(partition)).collect(),
            under_min_isr: Vec::new(),
            under_replicated: all().filter(|(_, partition)| is_under_replicated(partition)).collect(),
            configs: BTreeMap::new(),
            throttled: OnceCell::new(),
        }
    }

    /// Finds the partitions that reject `acks=all`, and returns the errors that left topics out. A partition
    /// with a full ISR never rejects it, because brokers cap the minimum at the replica count.
    pub fn load_under_min_isr(&mut self, cluster: &mut Cluster) -> Vec<Exception> {
        let mut names: Vec<&str> = self.under_replicated.iter().map(|(topic, _)| *topic).collect();
        names.dedup();
        let mut errors = Vec::new();
        for names in names.chunks(REQUEST_TOPICS_MAX) {
            let resources = names.iter().map(|&name| DescribeConfigsResource {
                resource_type: Resource::Topic as i8,
                resource_name: name.into(),
                configuration_keys: Some(
                    [MIN_ISR, THROTTLED_LEADERS, THROTTLED_FOLLOWERS].map(Into::into).into(),
                ),
            });
            let request = DescribeConfigsRequest { resources: resources.collect(), ..Default::default() };
            let response = cluster.call("describeConfigs", Route::Any, |connection| {
                Ok(connection.call_highest(&request)?.into_owned())
            });
            let Ok(response) = response.map_err(|exception| errors.push(exception)) else { break };
            for result in response.results {
                errors.extend((result.error_code != 0).then(|| Exception::of_code(result.error_code, None)));
                let configs = result.configs.into_iter();
                let configs = configs.filter_map(|it| Some((it.name.into_owned(), it.value?.into_owned())));
                self.configs.insert(result.resource_name.into_owned(), configs.collect());
            }
        }
        self.under_min_isr.clone_from(&self.under_replicated);
        self.under_min_isr.retain(|(topic, partition)| {
            let minimum = self.configs.get(*topic).and_then(|it| it.get(MIN_ISR)?.parse::<usize>().ok());
            minimum.is_some_and(|minimum| partition.isr.len() < minimum)
        });
        errors
    }

    /// Whether the topic's config `key`, a list of throttled replicas, has the replica on this broker.
    #[must_use]
    pub fn is_throttled(&self, key: &str, topic: &str, index: i32, broker: i32) -> bool {
        let parse =
            |(key, list): (&String, &String)| (key.clone(), ThrottledReplicas::parse(list.split(',')));
        let topics =
            self.configs.iter().map(|(name, configs)| (name.clone(), configs.iter().map(parse).collect()));
        let lists = self.throttled.get_or_init(|| topics.collect()).get(topic);
        lists.and_then(|lists| lists.get(key)).is_some_and(|list| list.contains(index, broker))
    }

    /// A replica that a reassignment is still copying does not make its partition under-replicated (KIP-352).
    pub fn ignore_adding_replicas(&mut self, moves: &BTreeMap<PartitionName, Reassignment>) {
        self.under_replicated.retain(|(topic, partition)| {
            let Some(moving) = moves.get(&((*topic).to_owned(), partition.index)) else { return true };
            partition.replicas.iter().any(|id| !partition.isr.contains(id) && !moving.adding.contains(id))
        });
    }
}

#[must_use]
pub fn is_offline(partition: &Partition) -> bool {
    partition.leader < 0
}

/// An offline partition does not count as under-replicated too.
#[must_use]
pub fn is_under_replicated(partition: &Partition) -> bool {
    !is_offline(partition) && partition.isr.len() < partition.replicas.len()
}
