//! Streams groups: which partitions their tasks read.

use super::offsets::PartitionName;
use protocol::client::streams_group_describe::{DescribedGroup, Member, Subtopology};
use std::collections::BTreeSet;

pub fn subtopologies<'a, 'b>(group: &'a DescribedGroup<'b>) -> impl Iterator<Item = &'a Subtopology<'b>> {
    group.topology.iter().flat_map(|topology| topology.subtopologies.iter().flatten())
}

/// The partitions of a member's active tasks. A subtopology has as many tasks as its widest source has
/// partitions, so some of these may not exist.
#[must_use]
pub fn active_partitions(group: &DescribedGroup<'_>, member: &Member<'_>) -> BTreeSet<PartitionName> {
    let mut partitions = BTreeSet::new();
    for task in &member.assignment.active_tasks {
        for subtopology in subtopologies(group).filter(|it| it.subtopology_id == task.subtopology_id) {
            let repartitioned = subtopology.repartition_source_topics.iter().map(|topic| &topic.name);
            for topic in subtopology.source_topics.iter().chain(repartitioned) {
                partitions.extend(task.partitions.iter().map(|index| (topic.to_string(), *index)));
            }
        }
    }
    partitions
}
