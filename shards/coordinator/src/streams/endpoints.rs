//! The partitions of each member's endpoint, for interactive queries.
//!
//! During a rebalance nearly every response lists all endpoints. So a member's entry is built once after its
//! tasks have changed, and responses share it.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use protocol::client::streams_group_heartbeat::{Endpoint, EndpointToPartitions, TopicPartition};

use super::group::Group;
use super::tasks;
use super::topology::Configured;
use crate::modern::owned;

pub type Entry = Arc<EndpointToPartitions<'static>>;

/// For each member with an endpoint, the partitions of source and repartition topics that its tasks read.
pub(super) fn list(group: &mut Group, configured: &Configured) -> Vec<Entry> {
    let mut entries = std::mem::take(&mut group.endpoints);
    for (id, entry) in entries.iter_mut().filter(|(_, entry)| entry.is_none()) {
        *entry = build(group, id, configured);
    }
    group.endpoints = entries;
    group.endpoints.values().flatten().cloned().collect()
}

/// A copy for a response that borrows the names.
pub(super) fn borrow(entry: &Entry) -> EndpointToPartitions<'_> {
    let [active_partitions, standby_partitions] =
        [&entry.active_partitions, &entry.standby_partitions].map(|topics| {
            let topics = topics.iter();
            topics
                .map(|it| TopicPartition {
                    topic: Cow::Borrowed(&*it.topic),
                    partitions: it.partitions.clone(),
                })
                .collect()
        });
    let user_endpoint =
        Endpoint { host: Cow::Borrowed(&*entry.user_endpoint.host), port: entry.user_endpoint.port };
    EndpointToPartitions { user_endpoint, active_partitions, standby_partitions }
}

fn build(group: &Group, id: &str, configured: &Configured) -> Option<Entry> {
    let partitions = |entries: Vec<(Cow<'static, str>, Vec<i32>)>| {
        let mut topics = BTreeMap::<&str, BTreeSet<i32>>::new();
        for (id, partitions) in entries {
            // Input topics are visited by descending partition count, so that the cost of building an entry
            // is proportional to its size.
            for (count, topic) in configured.inputs.get(&*id).into_iter().flatten().rev() {
                // An input may have fewer partitions than its subtopology has tasks.
                let read = &partitions[..partitions.partition_point(|index| index < count)];
                if read.is_empty() {
                    break;
                }
                topics.entry(topic).or_default().extend(read);
            }
        }
        topics
            .into_iter()
            .map(|(topic, all)| TopicPartition { topic: owned(topic), partitions: Vec::from_iter(all) })
            .collect()
    };
    let endpoint = group.member(id)?.user_endpoint.as_ref()?;
    let [active, standby, _] = tasks::lists(group.current(id).assigned.keys(), |id, all| (id, all));
    Some(Arc::new(EndpointToPartitions {
        user_endpoint: Endpoint { host: endpoint.host.clone(), port: endpoint.port },
        active_partitions: partitions(active),
        standby_partitions: partitions(standby),
    }))
}
