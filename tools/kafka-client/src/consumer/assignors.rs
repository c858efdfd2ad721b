//! The client-side assignors of classic groups, and the encoding of subscriptions and assignments.

use crate::failure::{ErrorKind, Exception};
use protocol::Reader;
use protocol::client::consumer_protocol_assignment as assignment;
use protocol::client::consumer_protocol_subscription as subscription;
use std::collections::{BTreeMap, BTreeSet};

pub type TopicPartition = (String, i32);

/// The built-in values of `partition.assignment.strategy`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Assignor {
    Range,
    RoundRobin,
    Sticky,
    CooperativeSticky,
}

/// A member as the leader sees it.
#[derive(Clone, Debug)]
pub struct Member {
    pub id: String,
    pub instance_id: Option<String>,
    pub topics: Vec<String>,
    /// The partitions that the member owned in `generation`.
    pub owned: Vec<TopicPartition>,
    pub generation: i32,
}

impl Assignor {
    /// Looks up an assignor by its Java class name.
    #[must_use]
    pub fn of_class(class: &str) -> Option<Self> {
        match class.trim().strip_prefix("org.apache.kafka.clients.consumer.")? {
            "RangeAssignor" => Some(Self::Range),
            "RoundRobinAssignor" => Some(Self::RoundRobin),
            "StickyAssignor" => Some(Self::Sticky),
            "CooperativeStickyAssignor" => Some(Self::CooperativeSticky),
            _ => None,
        }
    }

    /// The protocol name in JoinGroup.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Range => "range",
            Self::RoundRobin => "roundrobin",
            Self::Sticky => "sticky",
            Self::CooperativeSticky => "cooperative-sticky",
        }
    }

    /// Returns the partitions by member id. `counts` has the partition count of each topic.
    #[must_use]
    pub fn assign(
        self,
        mut members: Vec<Member>,
        counts: &BTreeMap<String, i32>,
    ) -> BTreeMap<String, Vec<TopicPartition>> {
        // Static members are sorted by instance id, so that they keep their partitions when they rejoin.
        members.sort_by(|a, b| match (&a.instance_id, &b.instance_id) {
            (Some(a), Some(b)) => a.cmp(b),
            (Some(_), None) => std::cmp::Ordering::Less,
            (None, Some(_)) => std::cmp::Ordering::Greater,
            (None, None) => a.id.cmp(&b.id),
        });
        if matches!(self, Self::Sticky | Self::CooperativeSticky) {
            return super::sticky::assign(&members, counts, self == Self::CooperativeSticky);
        }
        let mut assigned: BTreeMap<String, Vec<TopicPartition>> =
            members.iter().map(|member| (member.id.clone(), Vec::new())).collect();
        let topics: BTreeSet<&String> = members.iter().flat_map(|member| &member.topics).collect();
        let mut turn = 0;
        for topic in topics {
            let count = counts.get(topic).copied().unwrap_or_default();
            let subscribers: Vec<usize> =
                (0..members.len()).filter(|&at| members[at].topics.contains(topic)).collect();
            for partition in 0..count {
                let owner = match self {
                    Self::Range => {
                        let share = count / subscribers.len() as i32;
                        let extra = count % subscribers.len() as i32;
                        // The first `extra` members have one more than the others.
                        let of_larger = extra * (share + 1);
                        subscribers[if partition < of_larger {
                            partition / (share + 1)
                        } else {
                            extra + (partition - of_larger) / share
                        } as usize]
                    }
                    _ => {
                        while !subscribers.contains(&(turn % members.len())) {
                            turn += 1;
                        }
                        turn += 1;
                        (turn - 1) % members.len()
                    }
                };
                let of_owner = assigned.get_mut(&members[owner].id).expect("every member has an entry");
                of_owner.push((topic.clone(), partition));
            }
        }
        assigned
    }
}

/// Encodes the subscription for JoinGroup.
#[must_use]
pub fn put_subscription(topics: &[String]) -> Vec<u8> {
    /// Version 1 has the owned partitions, which only cooperative assignors read.
    const VERSION: i16 = 1;
    let message = subscription::ConsumerProtocolSubscription {
        topics: topics.iter().map(|topic| topic.as_str().into()).collect(),
        ..subscription::ConsumerProtocolSubscription::default()
    };
    let mut bytes = VERSION.to_be_bytes().to_vec();
    message.encode(&mut bytes, VERSION).expect("names of topics fit");
    bytes
}

/// Decodes a member's subscription.
pub fn read_member(
    id: &str,
    instance_id: Option<String>,
    assignor: Assignor,
    bytes: &[u8],
) -> Result<Member, Exception> {
    let mut reader = Reader::new(bytes);
    let read = reader.i16().and_then(|version| {
        subscription::ConsumerProtocolSubscription::decode(&mut reader, version.clamp(0, 3))
    });
    let message = read.map_err(|why| unreadable("subscription", &why.to_string()))?;
    let topics = message.topics.iter().map(ToString::to_string).collect();
    let rows = message.owned_partitions.iter();
    let owned = rows.flat_map(|row| row.partitions.iter().map(|&index| (row.topic.to_string(), index)));
    let (owned, generation) = match (assignor, &message.user_data) {
        (Assignor::Sticky, Some(data)) => read_sticky_data(data).unwrap_or_default(),
        _ => (owned.collect(), message.generation_id),
    };
    Ok(Member { id: id.to_owned(), instance_id, topics, owned, generation })
}

/// The user data of the eager sticky assignor: the previous assignment and, from its version 1, the
/// generation.
fn read_sticky_data(bytes: &[u8]) -> Option<(Vec<TopicPartition>, i32)> {
    // The partition list is encoded as in a consumer protocol assignment. So it is decoded as an assignment,
    // with a version prepended and the generation replaced by null user data.
    let padded = [bytes, &[0xff; 4]].concat();
    [(bytes.len().checked_sub(4)?), bytes.len()].into_iter().find_map(|end| {
        let owned = read_assignment(&[&[0, 0], &bytes[..end], &[0xff; 4]].concat()).ok()?;
        Some((owned, Reader::new(&padded[end..]).i32().ok()?))
    })
}

/// Encodes a member's assignment for SyncGroup.
#[must_use]
pub fn put_assignment(partitions: &[TopicPartition]) -> Vec<u8> {
    let mut by_topic: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
    for (topic, partition) in partitions {
        by_topic.entry(topic).or_default().push(*partition);
    }
    let rows = by_topic
        .into_iter()
        .map(|(topic, partitions)| assignment::TopicPartition { topic: topic.into(), partitions });
    let message =
        assignment::ConsumerProtocolAssignment { assigned_partitions: rows.collect(), user_data: None };
    let mut bytes = 0i16.to_be_bytes().to_vec();
    message.encode(&mut bytes, 0).expect("names of topics fit");
    bytes
}

/// Decodes the assignment from SyncGroup. Empty bytes mean no partitions.
pub fn read_assignment(bytes: &[u8]) -> Result<Vec<TopicPartition>, Exception> {
    if bytes.is_empty() {
        return Ok(Vec::new());
    }
    let mut reader = Reader::new(bytes);
    let read = reader
        .i16()
        .and_then(|version| assignment::ConsumerProtocolAssignment::decode(&mut reader, version.clamp(0, 3)));
    let message = read.map_err(|why| unreadable("assignment", &why.to_string()))?;
    let rows = message.assigned_partitions.iter();
    Ok(rows.flat_map(|row| row.partitions.iter().map(|&index| (row.topic.to_string(), index))).collect())
}

fn unreadable(what: &str, why: &str) -> Exception {
    let text = format!("Error reading a member's {what}: {why}");
    Exception::new(ErrorKind::Schema, text)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn assign(assignor: Assignor, members: &[(&str, &[&str])], counts: &[(&str, i32)]) -> Vec<String> {
        let members = members.iter().map(|(id, topics)| Member {
            id: (*id).to_owned(),
            instance_id: None,
            topics: topics.iter().map(|&topic| topic.to_owned()).collect(),
            owned: Vec::new(),
            generation: -1,
        });
        let counts = counts.iter().map(|&(topic, count)| (topic.to_owned(), count)).collect();
        let shown = |rows: &[TopicPartition]| {
            rows.iter().map(|(topic, index)| format!("{topic}{index}")).collect::<Vec<_>>().join(" ")
        };
        let assigned = assignor.assign(members.collect(), &counts);
        assigned.iter().map(|(member, rows)| format!("{member}: {}", shown(rows))).collect()
    }

    #[test]
    fn range_assignor_gives_the_remainder_to_the_first_members() {
        let members: &[(&str, &[&str])] = &[("m1", &["a", "b"]), ("m2", &["a", "b"])];
        let assigned = assign(Assignor::Range, members, &[("a", 3), ("b", 3)]);
        assert_eq!(assigned, ["m1: a0 a1 b0 b1", "m2: a2 b2"]);
        assert_eq!(assign(Assignor::Range, members, &[("a", 1)]), ["m1: a0", "m2: "]);
    }

    #[test]
    fn round_robin_assignor_continues_across_topics() {
        let members: &[(&str, &[&str])] = &[("m1", &["a", "b"]), ("m2", &["a", "b"]), ("m3", &["b"])];
        let assigned = assign(Assignor::RoundRobin, members, &[("a", 3), ("b", 3)]);
        assert_eq!(assigned, ["m1: a0 a2 b2", "m2: a1 b0", "m3: b1"]);
    }

    #[test]
    fn subscriptions_and_assignments_round_trip() {
        let rows = vec![("a".to_owned(), 1), ("a".to_owned(), 2), ("b".to_owned(), 0)];
        assert_eq!(read_assignment(&put_assignment(&rows)).unwrap(), rows);
        assert_eq!(read_assignment(&[]).unwrap(), []);
        let topics = vec!["a".to_owned(), "b".to_owned()];
        let read = |bytes: &[u8]| read_member("m", None, Assignor::Range, bytes);
        assert_eq!(read(&put_subscription(&topics)).unwrap().topics, topics);
        assert!(read(&[0]).is_err());
        let previous = b"\0\0\0\x01\0\x01a\0\0\0\x01\0\0\0\x02\0\0\0\x07";
        assert_eq!(read_sticky_data(previous), Some((vec![("a".to_owned(), 2)], 7)));
        assert_eq!(read_sticky_data(&previous[..15]), Some((vec![("a".to_owned(), 2)], -1)));
    }
}
