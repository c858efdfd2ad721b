//! Estimates the work of a request, so that the host can run a large one in a job.
//!
//! An *entry* is about a microsecond of work. Heartbeats, joins and markers count as none: they concern one
//! member, and leave large assignments to jobs of their own.

use crate::groups::{Group, Groups};
use crate::messages::Request;

/// What it costs to describe a member without its topics.
const MEMBER_ENTRIES_COUNT: usize = 3;
const READ_OFFSETS_PER_ENTRY: usize = 4;

impl Groups {
    /// The entries that the request reads or writes.
    #[must_use]
    pub fn entries_count(&self, request: &Request) -> usize {
        let held = || request.group().and_then(|name| self.held.get(name));
        let offsets_count = || held().map_or(0, |held| held.offsets.len());
        match request {
            Request::Commit(commit) => commit.topics.iter().map(|topic| topic.partitions.len()).sum(),
            Request::CommitInTransaction(commit) => {
                commit.topics.iter().map(|topic| topic.partitions.len()).sum()
            }
            Request::DeleteOffsets(delete) => delete.topics.iter().map(|topic| topic.partitions.len()).sum(),
            Request::Fetch { group, .. } => {
                let named = group
                    .topics
                    .as_ref()
                    .map(|topics| topics.iter().map(|it| it.partition_indexes.len()).sum());
                named.unwrap_or_else(offsets_count) / READ_OFFSETS_PER_ENTRY
            }
            Request::Delete(_) => offsets_count(),
            Request::Describe(_)
            | Request::ConsumerDescribe(_)
            | Request::ShareDescribe(_)
            | Request::StreamsDescribe { .. } => {
                held().and_then(|held| held.group.as_ref()).map_or(0, described_entries_count)
            }
            Request::Join(_)
            | Request::Sync(_)
            | Request::Heartbeat(_)
            | Request::Leave(_)
            | Request::List(_)
            | Request::ConsumerHeartbeat(_)
            | Request::ShareHeartbeat(_)
            | Request::StreamsHeartbeat(_)
            | Request::SharePartitions(_)
            | Request::AlterShareOffsets(_)
            | Request::DeleteShareOffsets(_)
            | Request::WriteMarker(_) => 0,
        }
    }
}

/// Assumes that every member subscribes to all topics of its group, as is usual.
fn described_entries_count(group: &Group) -> usize {
    let (members_count, topics_count) = match group {
        Group::Classic(group) => (group.members.len(), 0),
        Group::Consumer(group) => (group.infos.len(), group.topics.0.len()),
        Group::Share(group) => (group.infos.len(), group.topics.0.len()),
        Group::Streams(group) => (group.infos.len(), group.readers.len()),
    };
    members_count * (MEMBER_ENTRIES_COUNT + topics_count)
}
