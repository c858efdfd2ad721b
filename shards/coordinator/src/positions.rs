//! The committed offsets and subscriptions of all groups, in slices, for the lag metrics.
//!
//! Invariant: the work of a slice is bounded, however many topics and partitions one group has.

use std::ops::Bound;
use std::sync::Arc;

use protocol::Uuid;

use crate::groups::{Group, GroupEntry, Groups};

/// The fixed cost of visiting a group or a topic, as an equivalent number of committed offsets.
const NAME_COST: usize = 10;

/// Where a slice starts, inclusive. The default is before all groups.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub struct Cursor {
    group: Arc<str>,
    topic: String,
    partition: i32,
}

#[derive(Default, Debug)]
pub struct Positions {
    /// A topic that spans slices has an entry in each.
    pub topics: Vec<TopicPosition>,
    /// Share groups are listed by id only, since share coordinators store their offsets.
    pub share_groups: Vec<Arc<str>>,
    /// The groups of this slice that have members.
    pub running: Vec<Arc<str>>,
}

#[derive(Debug)]
pub struct TopicPosition {
    pub group: Arc<str>,
    pub topic: String,
    pub is_subscribed: bool,
    pub commits: Vec<Commit>,
}

#[derive(Clone, Copy, Debug)]
pub struct Commit {
    /// Zero if the commit did not record it.
    pub topic_id: Uuid,
    pub partition: i32,
    pub offset: i64,
}

impl Groups {
    /// Adds positions until `budget`, in offsets, is used up. Returns the start of the next slice, if any.
    pub fn positions(&self, from: &Cursor, budget: &mut usize, out: &mut Positions) -> Option<Cursor> {
        for (group, held) in self.held.range(Arc::clone(&from.group)..) {
            let (first_topic, first_partition) =
                if *group == from.group { (from.topic.as_str(), from.partition) } else { ("", 0) };
            let cursor = |topic: &str, partition| Cursor {
                group: Arc::clone(group),
                topic: topic.to_owned(),
                partition,
            };
            if *budget == 0 {
                return Some(cursor(first_topic, first_partition));
            }
            if matches!(held.group, Some(Group::Share(_))) {
                out.share_groups.push(Arc::clone(group));
            }
            out.running.extend((!held.is_idle()).then(|| Arc::clone(group)));
            let mut bound = Bound::Included(first_topic);
            while let Some((topic, is_subscribed)) = next_topic(held, bound) {
                let first = if topic == first_topic { first_partition } else { 0 };
                if *budget == 0 {
                    return Some(cursor(topic, first));
                }
                let offsets = held.offsets.topics.get(topic).into_iter().flat_map(|it| it.range(first..));
                let mut rest = offsets.map(|(&partition, value)| Commit {
                    topic_id: value.topic_id,
                    partition,
                    offset: value.offset,
                });
                let commits: Vec<Commit> = rest.by_ref().take(*budget).collect();
                *budget =
                    budget.saturating_sub(commits.len() + NAME_COST + topic.len() / size_of::<Commit>());
                out.topics.push(TopicPosition {
                    group: Arc::clone(group),
                    topic: topic.to_owned(),
                    is_subscribed,
                    commits,
                });
                if let Some(next) = rest.next() {
                    return Some(cursor(topic, next.partition));
                }
                bound = Bound::Excluded(topic);
            }
            *budget = budget.saturating_sub(NAME_COST);
        }
        None
    }
}

/// The first topic from `bound` on with a commit or a subscriber, and whether it has a subscriber.
fn next_topic<'a>(held: &'a GroupEntry, bound: Bound<&str>) -> Option<(&'a str, bool)> {
    let range = (bound, Bound::Unbounded);
    let committed = held.offsets.topics.range::<str, _>(range).next().map(|(topic, _)| topic);
    let subscribed = match &held.group {
        Some(Group::Classic(group)) => {
            group.subscribed_topics.as_ref().and_then(|topics| topics.range::<str, _>(range).next())
        }
        Some(Group::Consumer(group)) => group.topics.0.range::<str, _>(range).next().map(|(topic, _)| topic),
        Some(Group::Streams(group)) if !group.is_empty() => {
            group.readers.range::<str, _>(range).next().map(|(topic, _)| topic)
        }
        _ => None,
    };
    let topic = committed.into_iter().chain(subscribed).min()?;
    Some((topic, subscribed == Some(topic)))
}

#[cfg(test)]
mod tests {
    use protocol::Rng;
    use protocol::group::offset_commit::OffsetCommitValue;

    use super::*;

    #[test]
    fn committed_offsets_listed_in_slices_of_any_size_appear_exactly_once() {
        let mut groups = Groups::new(Rng::new(1));
        let mut expected = Vec::new();
        for (group, topic) in [("", "t"), ("a", "t"), ("a", "u"), ("b", "s")] {
            let offsets = (0..7).map(|partition| (partition, OffsetCommitValue::default()));
            groups
                .held
                .entry(group.into())
                .or_default()
                .offsets
                .topics
                .insert(topic.into(), offsets.collect());
            expected.extend((0..7).map(|partition| format!("{group} {topic} {partition}")));
        }
        for size in 1..60 {
            let mut next = Some(Cursor::default());
            let mut found = Vec::new();
            while let Some(from) = next {
                let mut slice = Positions::default();
                let mut budget = size;
                let before = found.len();
                next = groups.positions(&from, &mut budget, &mut slice);
                for TopicPosition { group, topic, commits, .. } in slice.topics {
                    found.extend(commits.iter().map(|it| format!("{group} {topic} {}", it.partition)));
                }
                assert!(found.len() - before <= size);
            }
            assert_eq!(found, expected, "{size}");
        }
    }
}
