//! The classic protocol's subscriptions and leader-side assignor. Assignments depend only on member names. A
//! cooperative member gets a partition that another still owns only in the next generation.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use protocol::client::consumer_protocol_assignment::{
    ConsumerProtocolAssignment, TopicPartition as Assigned,
};
use protocol::client::consumer_protocol_subscription::{
    ConsumerProtocolSubscription, TopicPartition as Owned,
};
use protocol::client::join_group::JoinGroupResponse;
use protocol::client::sync_group::SyncGroupRequestAssignment;
use protocol::{Map, Reader};

use super::TOPICS;
use super::expected::Part;

const VERSION: i16 = 3;

fn by_topic(parts: &BTreeSet<Part>) -> BTreeMap<usize, Vec<i32>> {
    let mut topics = BTreeMap::<usize, Vec<i32>>::new();
    for (topic, partition) in parts {
        topics.entry(*topic).or_default().push(*partition);
    }
    topics
}

fn part(topic: &str, partition: i32) -> Part {
    (TOPICS.iter().position(|(name, _)| *name == topic).expect("a known topic"), partition)
}

/// Encodes a member's JoinGroup subscription.
pub fn subscription(topics: &[usize], owned: &BTreeSet<Part>, generation: i32) -> Vec<u8> {
    let owned = by_topic(owned).into_iter();
    let subscription = ConsumerProtocolSubscription {
        topics: topics.iter().map(|topic| TOPICS[*topic].0.into()).collect(),
        owned_partitions: owned
            .map(|(topic, partitions)| Owned { topic: TOPICS[topic].0.into(), partitions })
            .collect(),
        generation_id: generation,
        ..Default::default()
    };
    let mut bytes = VERSION.to_be_bytes().to_vec();
    subscription.encode(&mut bytes, VERSION).expect("it is short");
    bytes
}

/// Decodes a member's assignment.
pub fn assignment(bytes: &[u8]) -> BTreeSet<Part> {
    let mut reader = Reader::new(bytes);
    let Ok(version) = reader.i16() else { return BTreeSet::new() };
    let assignment = ConsumerProtocolAssignment::decode(&mut reader, version).expect("it is sound");
    let topics = assignment.assigned_partitions.into_iter();
    topics
        .flat_map(|topic| topic.partitions.into_iter().map(move |partition| part(&topic.topic, partition)))
        .collect()
}

/// Computes the assignments of all members in the leader's JoinGroup response.
pub fn assign(joined: &JoinGroupResponse<'_>) -> Vec<SyncGroupRequestAssignment<'static>> {
    let mut subscribers = [const { Vec::new() }; TOPICS.len()];
    let mut owners = Map::<Part, (i32, usize)>::default();
    for (member, subscription) in joined.members.iter().enumerate() {
        let mut reader = Reader::new(&subscription.metadata);
        let version = reader.i16().expect("a version");
        let subscription =
            ConsumerProtocolSubscription::decode(&mut reader, version).expect("a subscription");
        subscription.topics.iter().for_each(|topic| subscribers[part(topic, 0).0].push(member));
        for owned in &subscription.owned_partitions {
            for partition in &owned.partitions {
                // If several members claim to own a partition, the member with the latest generation keeps
                // it.
                let owner = owners
                    .entry(part(&owned.topic, *partition))
                    .or_insert((subscription.generation_id, member));
                *owner = (*owner).max((subscription.generation_id, member));
            }
        }
    }
    let mut given = vec![BTreeSet::new(); joined.members.len()];
    for (topic, subscribers) in subscribers.iter().enumerate().filter(|(_, all)| !all.is_empty()) {
        for partition in 0..TOPICS[topic].1 {
            let member = subscribers[(topic + partition as usize) % subscribers.len()];
            let is_free = owners.get(&(topic, partition)).is_none_or(|(_, owner)| *owner == member);
            if is_free {
                given[member].insert((topic, partition));
            }
        }
    }
    let given = joined.members.iter().zip(given);
    given
        .map(|(member, parts)| SyncGroupRequestAssignment {
            member_id: Cow::Owned(member.member_id.to_string()),
            assignment: Cow::Owned(write(&parts)),
        })
        .collect()
}

fn write(parts: &BTreeSet<Part>) -> Vec<u8> {
    let topics = by_topic(parts).into_iter();
    let assignment = ConsumerProtocolAssignment {
        assigned_partitions: topics
            .map(|(topic, partitions)| Assigned { topic: TOPICS[topic].0.into(), partitions })
            .collect(),
        user_data: None,
    };
    let mut bytes = VERSION.to_be_bytes().to_vec();
    assignment.encode(&mut bytes, VERSION).expect("it is short");
    bytes
}
