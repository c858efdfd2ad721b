//! A group's subscribed topics, by name or regular expression, and their metadata hash.

use std::collections::BTreeSet;

use protocol::{Map, Uuid};
use twox_hash::XxHash3_64;

use super::group::Group;
use super::member::{self, MemberInfo};
use crate::topics::{Topic, Topics};

/// The ids of a member's topics, without unknown topics and unresolved expressions.
#[must_use]
pub fn wanted(group: &Group, info: &MemberInfo, find: impl Fn(&str) -> Option<Uuid>) -> BTreeSet<Uuid> {
    let matched = member::expression(info).and_then(|expression| group.resolved().get(expression));
    let names = info.subscribed_topic_names.iter().chain(matched.iter().flat_map(|value| &value.topics));
    names.filter_map(|name| find(name)).collect()
}

/// A cache of topic hashes, as of one version of the topic metadata.
#[derive(Default)]
pub struct Hashes {
    version: u64,
    topics: Map<String, i64>,
}

impl Hashes {
    /// Kafka's metadata hash of the subscribed topics. It is stored in the group's record, so that topic
    /// changes are detected across a restart.
    pub fn of<'a>(&mut self, sorted_names: impl IntoIterator<Item = &'a str>, topics: &dyn Topics) -> i64 {
        match topics.changes().since(std::mem::replace(&mut self.version, topics.version())) {
            Some(changed) => changed.for_each(|name| _ = self.topics.remove(name)),
            None => self.topics.clear(),
        }
        let mut bytes = Vec::new();
        for name in sorted_names {
            let hash = self.topics.get(name).copied().or_else(|| {
                let hash = topic_hash(&topics.named(name)?, topics);
                self.topics.insert(name.to_owned(), hash);
                Some(hash)
            });
            bytes.extend(hash.into_iter().flat_map(i64::to_le_bytes));
        }
        if bytes.is_empty() { 0 } else { XxHash3_64::oneshot(&bytes) as i64 }
    }
}

fn topic_hash(topic: &Topic, topics: &dyn Topics) -> i64 {
    // The first byte is the version of the hash format.
    let mut bytes = vec![0];
    for half in topic.id.0.chunks(8) {
        bytes.extend(half.iter().rev());
    }
    put_text(&mut bytes, &topic.name);
    bytes.extend(topic.partitions.to_le_bytes());
    for partition in 0..topic.partitions {
        bytes.extend(partition.to_le_bytes());
        let mut racks = topics.racks(topic.id, partition);
        racks.sort();
        for rack in racks {
            bytes.extend((rack.encode_utf16().count() as i32).to_le_bytes());
            put_text(&mut bytes, &rack);
        }
    }
    XxHash3_64::oneshot(&bytes) as i64
}

/// Appends the text in UTF-16, as Java stores it, followed by its length.
fn put_text(bytes: &mut Vec<u8>, text: &str) {
    let before = bytes.len();
    bytes.extend(text.encode_utf16().flat_map(u16::to_le_bytes));
    let count = (bytes.len() - before) / 2;
    bytes.extend((count as i32).to_le_bytes());
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::topics::{Names, TopicChanges};

    struct Racks(Vec<Vec<&'static str>>, TopicChanges);

    impl Topics for Racks {
        fn named(&self, _: &str) -> Option<Topic> {
            None
        }

        fn with_id(&self, _: Uuid) -> Option<Topic> {
            None
        }

        fn names(&self) -> Names {
            Names::new(Vec::new)
        }

        fn racks(&self, _: Uuid, partition: i32) -> Vec<String> {
            self.0[partition as usize].iter().map(|rack| (*rack).to_owned()).collect()
        }

        fn version(&self) -> u64 {
            0
        }

        fn changes(&self) -> &TopicChanges {
            &self.1
        }
    }

    /// The expected hashes are those that Kafka computes.
    #[test]
    fn topic_metadata_hash_matches_kafka() {
        let hash = |id: (i64, i64), name: &str, racks: Vec<Vec<&'static str>>| {
            let mut bytes = [0; 16];
            bytes[..8].copy_from_slice(&id.0.to_be_bytes());
            bytes[8..].copy_from_slice(&id.1.to_be_bytes());
            let topic = Topic { id: Uuid(bytes), name: name.to_owned(), partitions: racks.len() as i32 };
            topic_hash(&topic, &Racks(racks, TopicChanges::default()))
        };
        assert_eq!(hash((1, 2), "foo", vec![vec![], vec![]]), -5_159_372_484_819_424_185);
        let both = ["rack0", "rack1"];
        let racks: Vec<&[&str]> =
            vec![&both, &["rack2", "rack1"], &["rack0", "rack2"], &[], &["a"], &both, &both, &both];
        let racks = racks.into_iter().map(<[_]>::to_vec).collect();
        assert_eq!(hash((-3, 4), "topic-with-a-longer-name", racks), 7_930_999_013_113_240_920);
    }
}
