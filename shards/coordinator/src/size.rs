//! Estimates the work of a group coordinator's next event, so that the host can leave it to a step or a job.
//!
//! An *entry* is about a microsecond of work. An estimate decides only where the event runs, and so may be
//! rough. It must be cheap itself: a sum ends once it exceeds `Slices::inline_entries_count`.

use std::borrow::Cow;
use std::sync::Arc;

use protocol::ProducerId;

use crate::classic;
use crate::consumer::assignor::Partitions;
use crate::groups::{Before, Group, Groups, World};
use crate::messages::Request;
use crate::modern::{Due, JOIN, Roster};
use crate::record::Record;
use crate::work::{Computed, Outcome};

/// What it costs to describe, store or respond to a member without its topics.
pub(crate) const MEMBER_ENTRIES_COUNT: usize = 3;
/// What it costs to remove a member of a consumer, share or streams group without its topics.
const REMOVAL_ENTRIES_COUNT: usize = 10;
/// What it costs to write an offset or its tombstone, and to keep the earlier state for a rollback.
pub(crate) const WRITTEN_OFFSET_ENTRIES_COUNT: usize = 2;
/// What it costs to look up, hash and assign a subscribed topic, without its partitions.
const TOPIC_ENTRIES_COUNT: usize = 4;
const READ_OFFSETS_PER_ENTRY: usize = 2;
pub(crate) const PARTITIONS_PER_ENTRY: usize = 4;
/// A heartbeat that changes nothing still copies and compares its member's subscription.
const COPIED_TOPICS_PER_ENTRY: usize = 16;

/// Adds up entries until they exceed `count_max`.
pub(crate) fn sum_upto(count_max: usize, counts: impl Iterator<Item = usize>) -> usize {
    let mut sum = 0;
    for count in counts {
        sum += count;
        if sum > count_max {
            break;
        }
    }
    sum
}

/// The parts of a heartbeat that decide its cost, in any protocol.
struct Heartbeat<'a> {
    member_id: &'a str,
    member_epoch: i32,
    /// It has a subscription, an assignor or a topology.
    has_subscription: bool,
    topics: &'a [Cow<'a, str>],
}

impl Request {
    /// The partitions, members or topics that the request itself names.
    #[must_use]
    pub fn items_count(&self) -> usize {
        match self {
            Self::Commit(commit) => commit.topics.iter().map(|topic| topic.partitions.len()).sum(),
            Self::CommitInTransaction(commit) => {
                commit.topics.iter().map(|topic| topic.partitions.len()).sum()
            }
            Self::DeleteOffsets(delete) => delete.topics.iter().map(|topic| topic.partitions.len()).sum(),
            Self::Fetch { group, .. } => {
                group.topics.iter().flatten().map(|topic| topic.partition_indexes.len()).sum()
            }
            Self::AlterShareOffsets(alter) => alter.topics.iter().map(|topic| topic.partitions.len()).sum(),
            Self::DeleteShareOffsets(delete) => delete.topics.len(),
            Self::Sync(sync) => sync.assignments.len(),
            Self::Leave(leave) => leave.members.len(),
            Self::ConsumerHeartbeat(it) => it.subscribed_topic_names.as_ref().map_or(0, Vec::len),
            Self::ShareHeartbeat(it) => it.subscribed_topic_names.as_ref().map_or(0, Vec::len),
            Self::StreamsHeartbeat(it) => it.topology.as_ref().map_or(0, |it| it.subtopologies.len()),
            Self::Join(_)
            | Self::Heartbeat(_)
            | Self::Describe(_)
            | Self::Delete(_)
            | Self::List(_)
            | Self::ConsumerDescribe(_)
            | Self::ShareDescribe(_)
            | Self::SharePartitions(_)
            | Self::StreamsDescribe { .. }
            | Self::WriteMarker(_) => 0,
        }
    }
}

impl Record {
    /// The entries that replaying or freeing the record costs.
    #[must_use]
    pub fn entries_count(&self) -> usize {
        let with_topics = |count: usize| 1 + count / COPIED_TOPICS_PER_ENTRY;
        match self {
            Self::GroupMetadata(_, Some(value)) => value.members.first().map_or(1, |member| {
                value.members.len() * classic::member_entries_count(&member.subscription)
            }),
            Self::ConsumerGroupMemberMetadata(_, Some(it)) => with_topics(it.subscribed_topic_names.len()),
            Self::ConsumerGroupRegularExpression(_, Some(it)) => with_topics(it.topics.len()),
            Self::ConsumerGroupTargetAssignmentMember(_, Some(it)) => with_topics(it.topic_partitions.len()),
            Self::ConsumerGroupCurrentMemberAssignment(_, Some(it)) => {
                with_topics(it.assigned_partitions.len())
            }
            Self::ShareGroupMemberMetadata(_, Some(it)) => with_topics(it.subscribed_topic_names.len()),
            Self::ShareGroupTargetAssignmentMember(_, Some(it)) => with_topics(it.topic_partitions.len()),
            Self::ShareGroupCurrentMemberAssignment(_, Some(it)) => with_topics(it.assigned_partitions.len()),
            _ => 1,
        }
    }
}

impl Before {
    /// The entries that freeing this state costs.
    pub(crate) fn entries_count(&self) -> usize {
        match self {
            Self::Record(record) => record.entries_count(),
            Self::Classic(_, group) => 1 + group.members.len(),
            Self::Offset(_) | Self::Absent(_) | Self::ClassicWrite(..) => 1,
        }
    }
}

impl Computed {
    /// The entries that [`Groups::computed`] writes.
    #[must_use]
    pub fn entries_count(&self, count_max: usize) -> usize {
        let member = |target: &Partitions| MEMBER_ENTRIES_COUNT + assigned_entries_count(count_max, target);
        match &self.outcome {
            Outcome::Match(found) => {
                found.iter().map(|(_, matched)| matched.topics.len() * TOPIC_ENTRIES_COUNT).sum()
            }
            Outcome::Assign { targets, .. } => sum_upto(count_max, targets.iter().map(|it| member(&it.1))),
            Outcome::AssignShare { targets, .. } => {
                sum_upto(count_max, targets.iter().map(|it| member(&it.1)))
            }
            Outcome::AssignStreams { targets, .. } => {
                sum_upto(count_max, targets.iter().map(|(_, tasks)| MEMBER_ENTRIES_COUNT + tasks.len()))
            }
        }
    }
}

impl Groups {
    /// The entries that the request reads or writes.
    #[must_use]
    pub fn entries_count(&self, world: &World<'_>, request: &Request) -> usize {
        // The first request to a loaded group starts its members' timers.
        let loaded =
            request.group().filter(|_| self.maintenance.is_waking()).and_then(|it| self.held.get(it));
        let resumed = loaded.filter(|held| held.needs_resume).and_then(|held| held.group.as_ref());
        resumed.map_or(0, Group::members_count) + self.own_entries_count(world, request)
    }

    fn own_entries_count(&self, world: &World<'_>, request: &Request) -> usize {
        let held = || request.group().and_then(|name| self.held.get(name));
        let group = || held()?.group.as_ref();
        let offsets_count = || held().map_or(0, |held| held.offsets.len());
        let state_count = || group().map_or(0, |group| group.state_entries_count(world));
        let heartbeat = |heartbeat| heartbeat_entries_count(world, request, group(), &heartbeat);
        match request {
            Request::Commit(_) | Request::CommitInTransaction(_) | Request::DeleteOffsets(_) => {
                match request.items_count() {
                    // An ordinary commit waits for no step.
                    count if count <= world.settings.slices.step_count => count,
                    count => count * WRITTEN_OFFSET_ENTRIES_COUNT,
                }
            }
            Request::Fetch { group, .. } => {
                let count = if group.topics.is_some() { request.items_count() } else { offsets_count() };
                count / READ_OFFSETS_PER_ENTRY
            }
            Request::Delete(_) => offsets_count() * WRITTEN_OFFSET_ENTRIES_COUNT + state_count(),
            Request::Describe(_)
            | Request::ConsumerDescribe(_)
            | Request::ShareDescribe(_)
            | Request::StreamsDescribe { .. } => {
                group().map_or(0, |group| group.described_entries_count() + group.state_entries_count(world))
            }
            Request::SharePartitions(_) | Request::AlterShareOffsets(_) | Request::DeleteShareOffsets(_) => {
                request.items_count() + state_count()
            }
            Request::WriteMarker(marker) => self.marker_entries_count(marker.producer_id),
            Request::Join(join) => match group() {
                Some(Group::Classic(group)) => group.change_entries_count(1),
                Some(Group::Consumer(_)) => heartbeat(Heartbeat {
                    member_id: &join.member_id,
                    member_epoch: JOIN,
                    has_subscription: true,
                    topics: &[],
                }),
                _ => 0,
            },
            Request::Sync(sync) => match group() {
                Some(Group::Classic(group)) if group.leader.as_deref() == Some(&*sync.member_id) => {
                    group.entries_count()
                }
                _ => request.items_count(),
            },
            Request::Leave(leave) => {
                let count = leave.members.len().max(1);
                let removals_count = group().map_or(0, |group| group.removal_entries_count(count));
                count * MEMBER_ENTRIES_COUNT + removals_count
            }
            Request::ConsumerHeartbeat(it) => heartbeat(Heartbeat {
                member_id: &it.member_id,
                member_epoch: it.member_epoch,
                has_subscription: it.subscribed_topic_names.is_some()
                    || it.subscribed_topic_regex.is_some()
                    || it.server_assignor.is_some(),
                topics: it.subscribed_topic_names.as_deref().unwrap_or_default(),
            }),
            Request::ShareHeartbeat(it) => {
                let topics = it.subscribed_topic_names.as_deref().unwrap_or_default();
                let member = Heartbeat {
                    member_id: &it.member_id,
                    member_epoch: it.member_epoch,
                    has_subscription: it.subscribed_topic_names.is_some(),
                    topics,
                };
                heartbeat(member) + self.initialization_entries_count(world, &it.group_id, topics)
            }
            Request::StreamsHeartbeat(it) => {
                let subtopologies = it.topology.iter().flat_map(|topology| &topology.subtopologies);
                let sources = subtopologies.flat_map(|it| &it.source_topics).map(|name| &**name);
                let member = Heartbeat {
                    member_id: &it.member_id,
                    member_epoch: it.member_epoch,
                    has_subscription: it.topology.is_some() || it.process_id.is_some(),
                    topics: &[],
                };
                topics_entries_count(world, sources) + heartbeat(member)
            }
            Request::Heartbeat(_) | Request::List(_) => 0,
        }
    }

    /// The offsets that the end of this producer's transaction applies or discards.
    #[must_use]
    pub fn marker_entries_count(&self, producer: ProducerId) -> usize {
        let groups = self.transactions.get(&producer).into_iter().flatten();
        groups.filter_map(|name| self.held.get(name)).map(|held| held.offsets.open_count(producer)).sum()
    }

    /// The entries of the next [`Groups::tick`].
    #[must_use]
    pub fn tick_entries_count(&self, world: &World<'_>) -> usize {
        let now = world.now.mono;
        let count_max = world.settings.slices.inline_entries_count;
        let Some(name) = self.first_due(now) else { return self.maintenance_entries_count(world) };
        let Some(group) = self.group(name) else { return 0 };
        let timers = match group {
            Group::Classic(group) => return group.tick_entries_count(now, count_max),
            Group::Consumer(group) => &group.timers,
            Group::Share(group) => &group.timers,
            Group::Streams(group) => &group.timers,
        };
        let is_assigned = timers.get(&Due::FirstAssignment).is_some_and(|at| at <= now);
        let assignment_count = if is_assigned { group.assignment_entries_count(world) } else { 0 };
        assignment_count + group.removal_entries_count(timers.due(now).take(count_max + 1).count())
    }
}

fn heartbeat_entries_count(
    world: &World<'_>,
    request: &Request,
    group: Option<&Group>,
    heartbeat: &Heartbeat<'_>,
) -> usize {
    let named_count = || topics_entries_count(world, heartbeat.topics.iter().map(|name| &**name));
    let Some(group) = group else { return named_count() };
    let (is_settled, assignment_epoch) = match group {
        // The heartbeat may upgrade the group.
        Group::Classic(group) => return named_count() + group.entries_count(),
        Group::Consumer(group) => (group.is_settled(world, group.epoch()), group.assignment_epoch()),
        Group::Share(group) => {
            (group.is_settled(world, group.epoch()) && group.is_checked(world), group.assignment_epoch())
        }
        Group::Streams(group) => (group.is_settled(world, group.epoch()), group.assignment_epoch()),
    };
    let is_unchanged = is_settled && heartbeat.member_epoch > JOIN && !heartbeat.has_subscription;
    if is_unchanged && heartbeat.member_epoch == assignment_epoch {
        return group.topics_count() / COPIED_TOPICS_PER_ENTRY;
    }
    let count_max = world.settings.slices.inline_entries_count;
    let target_count = |target: Option<&Arc<Partitions>>| {
        target.map_or(0, |target| assigned_entries_count(count_max, target))
    };
    let member_count = match group {
        Group::Classic(_) => 0,
        Group::Consumer(group) => target_count(group.target(heartbeat.member_id)),
        Group::Share(group) => target_count(group.target(heartbeat.member_id)),
        // Each reconciliation looks at the other members, to see whether the rebalance is complete.
        Group::Streams(group) => {
            group.target(heartbeat.member_id).map_or(0, |tasks| tasks.len()) + group.infos.len() / 4
        }
    };
    let member_count = member_count + group.topics_count().max(heartbeat.topics.len());
    if heartbeat.member_epoch < JOIN {
        return member_count + group.removal_entries_count(1);
    }
    if is_unchanged {
        return member_count;
    }
    let settings = (world.group_settings)(request.group().unwrap_or_default());
    let now = world.now.wall;
    let visits_all = match group {
        Group::Consumer(group) => {
            group.classic_members_count() > 0
                || group.assigning.is_none()
                    && group.may_assign(settings.consumer.assignment_interval_ms, now)
        }
        Group::Streams(group) => {
            group.assigning.is_none() && group.may_assign(settings.streams.timing.assignment_interval_ms, now)
        }
        // A share group also looks for partitions to initialize.
        Group::Share(_) | Group::Classic(_) => true,
    };
    if visits_all {
        member_count + named_count().max(group.assignment_entries_count(world))
    } else {
        member_count
    }
}

/// What it costs to look up these topics, and to visit their partitions.
fn topics_entries_count<'a>(world: &World<'_>, names: impl Iterator<Item = &'a str>) -> usize {
    let partitions_count = |name| world.topics.named(name).map_or(0, |topic| topic.partitions as usize);
    let counts = names.map(|name| TOPIC_ENTRIES_COUNT + partitions_count(name) / PARTITIONS_PER_ENTRY);
    sum_upto(world.settings.slices.inline_entries_count, counts)
}

fn assigned_entries_count(count_max: usize, assigned: &Partitions) -> usize {
    sum_upto(count_max, assigned.values().map(|partitions| 1 + partitions.len() / PARTITIONS_PER_ENTRY))
}

impl<A, C, T> Roster<A, C, T> {
    /// Whether the group epoch has its target assignment, and no topic has changed since the last heartbeat.
    fn is_settled(&self, world: &World<'_>, epoch: i32) -> bool {
        epoch <= self.assignment_epoch() && self.seen_topics == Some(world.topics.version())
    }
}

impl Group {
    pub(crate) fn members_count(&self) -> usize {
        match self {
            Self::Classic(group) => group.members.len(),
            Self::Consumer(group) => group.infos.len(),
            Self::Share(group) => group.infos.len(),
            Self::Streams(group) => group.infos.len(),
        }
    }

    /// The subscribed topics. Those of a classic group are part of its members' metadata.
    fn topics_count(&self) -> usize {
        match self {
            Self::Classic(_) => 0,
            Self::Consumer(group) => group.topics.0.len(),
            Self::Share(group) => group.topics.0.len(),
            Self::Streams(group) => group.readers.len(),
        }
    }

    /// Assumes that every member subscribes to all topics of its group, as is usual.
    fn described_entries_count(&self) -> usize {
        self.members_count() * (MEMBER_ENTRIES_COUNT + self.topics_count())
    }

    /// What it costs to copy a share group's list of the partitions that have state.
    pub(crate) fn state_entries_count(&self, world: &World<'_>) -> usize {
        let Self::Share(group) = self else { return 0 };
        let counts = group.state_partitions_counts().map(|count| 1 + count / PARTITIONS_PER_ENTRY);
        sum_upto(world.settings.slices.inline_entries_count, counts)
    }

    /// What it costs to prepare a target assignment, and to compute a small one.
    fn assignment_entries_count(&self, world: &World<'_>) -> usize {
        let topics_count = match self {
            Self::Classic(_) => 0,
            Self::Consumer(group) => topics_entries_count(world, group.subscribed_topics()),
            Self::Share(group) => topics_entries_count(world, group.topics.0.keys().map(String::as_str)),
            Self::Streams(group) => topics_entries_count(world, group.readers.keys().map(String::as_str)),
        };
        topics_count + self.members_count() * (1 + self.topics_count() / COPIED_TOPICS_PER_ENTRY)
    }

    /// What it costs to remove this many members.
    fn removal_entries_count(&self, count: usize) -> usize {
        let removals_count = count * (REMOVAL_ENTRIES_COUNT + self.topics_count());
        match self {
            Self::Classic(group) => group.change_entries_count(count),
            // The group may be downgraded.
            Self::Consumer(group) if group.infos.len() <= group.classic_members_count() + count => {
                removals_count + self.described_entries_count()
            }
            Self::Consumer(_) | Self::Share(_) | Self::Streams(_) => removals_count,
        }
    }
}
