//! Kafka's server-side assignors, `range` and `uniform`.
//!
//! An assignor maps a [`Spec`] to a target assignment for each member. It knows neither epochs nor current
//! owners. Where Kafka's result depends on the order of a Java hash map, ours uses member and topic id order.
//!
//! Guarantees:
//! - every partition of a subscribed topic is assigned to exactly one of its subscribers;
//! - the same spec gives the same targets.

mod mixed;
mod range;
mod uniform;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use protocol::Uuid;

/// Partitions by topic. No set is empty.
pub type Partitions = BTreeMap<Uuid, BTreeSet<i32>>;

/// Kafka's two assignors.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub enum Assignor {
    #[default]
    Uniform,
    Range,
}

/// The input of an assignor.
#[derive(Clone, PartialEq, Default, Debug)]
pub struct Spec {
    /// Sorted by member id.
    pub members: Vec<Subscriber>,
    /// The partition count of every subscribed topic.
    pub topics: BTreeMap<Uuid, i32>,
    /// Whether all members have the same subscription. As in Kafka, topics that do not exist count too.
    pub is_homogeneous: bool,
}

/// A member as assignors see it.
#[derive(Clone, PartialEq, Default, Debug)]
pub struct Subscriber {
    pub id: String,
    pub instance_id: Option<String>,
    pub topics: Arc<BTreeSet<Uuid>>,
    /// The previous target assignment, which is kept where possible.
    pub target: Arc<Partitions>,
}

impl Assignor {
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        match name {
            "uniform" => Some(Self::Uniform),
            "range" => Some(Self::Range),
            _ => None,
        }
    }

    /// The target of each member, in the order of `spec.members`.
    #[must_use]
    pub fn assign(self, spec: &Spec) -> Vec<Arc<Partitions>> {
        match self {
            Self::Range => range::assign(spec),
            Self::Uniform if spec.is_homogeneous => uniform::assign(spec),
            Self::Uniform => mixed::assign(spec),
        }
    }
}

/// The owner of each partition of each subscribed topic, as an index into `Spec::members`.
type Owners = BTreeMap<Uuid, Vec<Option<usize>>>;

/// The previous targets without unsubscribed topics. A stored target may be older or newer than the topic
/// metadata, so partitions that do not exist or that another member keeps are dropped too.
fn kept(spec: &Spec) -> (Vec<Arc<Partitions>>, Owners) {
    let mut owners: Owners = BTreeMap::new();
    for topic in spec.members.iter().flat_map(|member| &*member.topics) {
        owners.entry(*topic).or_insert_with(|| vec![None; spec.topics[topic] as usize]);
    }
    let mut targets = Vec::with_capacity(spec.members.len());
    for (index, member) in spec.members.iter().enumerate() {
        let mut lost = Vec::new();
        for (topic, partitions) in &*member.target {
            let mut owners = member.topics.contains(topic).then(|| owners.get_mut(topic)).flatten();
            for &partition in partitions {
                match owners.as_mut().and_then(|owners| owners.get_mut(partition as usize)) {
                    Some(owner) if owner.is_none() => *owner = Some(index),
                    _ => lost.push((*topic, partition)),
                }
            }
        }
        let mut target = member.target.clone();
        for (topic, partition) in lost {
            take(Arc::make_mut(&mut target), topic, partition);
        }
        targets.push(target);
    }
    (targets, owners)
}

/// Removes a partition, and its topic if that was the last one.
fn take(target: &mut Partitions, topic: Uuid, partition: i32) {
    if let Some(partitions) = target.get_mut(&topic) {
        partitions.remove(&partition);
        if partitions.is_empty() {
            target.remove(&topic);
        }
    }
}

#[cfg(test)]
mod tests;
