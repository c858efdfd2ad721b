//! The partitions of each member's endpoint, for interactive queries.
//!
//! During a rebalance nearly every response lists all endpoints. So a member's entry is encoded once after
//! its tasks have changed, and responses only copy its bytes.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use protocol::client::streams_group_heartbeat::{Endpoint, EndpointToPartitions, TopicPartition};

use super::group::Group;
use super::tasks;
use super::topology::Configured;
use crate::modern::owned;

/// An encoded `EndpointToPartitions`, which is the same in every version.
pub type Entry = Arc<[u8]>;

/// For each member with an endpoint, the partitions of source and repartition topics that its tasks read.
pub(super) fn list(group: &mut Group, configured: &Configured) -> Vec<Entry> {
    let mut entries = std::mem::take(&mut group.endpoints);
    for (id, entry) in entries.iter_mut().filter(|(_, entry)| entry.is_none()) {
        *entry = build(group, id, configured);
    }
    group.endpoints = entries;
    group.endpoints.values().flatten().cloned().collect()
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
    let entry = EndpointToPartitions {
        user_endpoint: Endpoint { host: endpoint.host.clone(), port: endpoint.port },
        active_partitions: partitions(active),
        standby_partitions: partitions(standby),
    };
    let mut bytes = Vec::new();
    entry.encode(&mut bytes, 0).ok()?;
    Some(bytes.into())
}
