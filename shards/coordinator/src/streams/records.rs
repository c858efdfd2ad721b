//! The records of a streams group (types 17 and 19 to 23), and the values that are read from them.

use protocol::group::streams_group_current_member_assignment::{
    self as current, StreamsGroupCurrentMemberAssignmentKey, StreamsGroupCurrentMemberAssignmentValue,
};
use protocol::group::streams_group_member_metadata::{
    StreamsGroupMemberMetadataKey, StreamsGroupMemberMetadataValue,
};
use protocol::group::streams_group_metadata::{StreamsGroupMetadataKey, StreamsGroupMetadataValue};
use protocol::group::streams_group_target_assignment_member::{
    self as target, StreamsGroupTargetAssignmentMemberKey, StreamsGroupTargetAssignmentMemberValue,
};
use protocol::group::streams_group_target_assignment_metadata::{
    StreamsGroupTargetAssignmentMetadataKey, StreamsGroupTargetAssignmentMetadataValue,
};
use protocol::group::streams_group_topology::StreamsGroupTopologyKey;

use super::tasks::{self, Assigned, ROLES, Role, Tasks};
use super::topology::Topology;
use crate::modern::owned;
use crate::record::Record;

/// A member's metadata, with its tags sorted.
pub type MemberInfo = StreamsGroupMemberMetadataValue<'static>;
/// The group epoch, and what it was computed from.
pub type Metadata = StreamsGroupMetadataValue<'static>;

/// A member's reconciliation state, with Kafka's numeric values.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(i8)]
pub enum State {
    Stable = 1,
    /// The member must revoke tasks before it gets the next epoch.
    UnrevokedTasks = 2,
    /// Other members still own tasks of this member's target assignment.
    UnreleasedTasks = 3,
    /// An unknown state value, written by a newer broker version.
    Unknown = 127,
}

/// A member's current assignment.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Current {
    pub epoch: i32,
    /// A member whose heartbeat response was lost still sends this epoch.
    pub previous_epoch: i32,
    pub state: State,
    pub assigned: Assigned,
    pub revoking: Assigned,
}

impl Current {
    pub fn is_reconciled_to(&self, epoch: i32) -> bool {
        self.state == State::Stable && self.epoch == epoch
    }

    /// The tasks that the member may be running: its assigned tasks and those pending revocation.
    pub fn held(&self) -> impl Iterator<Item = &(Role, tasks::TaskId)> {
        self.assigned.keys().chain(self.revoking.keys())
    }

    pub fn from_value(value: &StreamsGroupCurrentMemberAssignmentValue<'_>) -> Self {
        let read = |lists: [&Vec<current::TaskIds<'_>>; 3]| {
            let mut assigned = Assigned::new();
            for (role, list) in ROLES.into_iter().zip(lists) {
                for entry in list {
                    // Kafka before 4.2 did not store an assignment epoch per task.
                    let epochs =
                        entry.assignment_epochs.as_ref().filter(|all| all.len() == entry.partitions.len());
                    let otherwise = if role == Role::Active { value.member_epoch.max(0) } else { 0 };
                    let epochs = (0..).map(|index| epochs.map_or(otherwise, |epochs| epochs[index]));
                    assigned
                        .extend(tasks::of_entry(role, &entry.subtopology_id, &entry.partitions).zip(epochs));
                }
            }
            assigned
        };
        let states = [State::Stable, State::UnrevokedTasks, State::UnreleasedTasks];
        Self {
            epoch: value.member_epoch,
            previous_epoch: value.previous_member_epoch,
            state: states.into_iter().find(|state| *state as i8 == value.state).unwrap_or(State::Unknown),
            assigned: read([&value.active_tasks, &value.standby_tasks, &value.warmup_tasks]),
            revoking: read([
                &value.active_tasks_pending_revocation,
                &value.standby_tasks_pending_revocation,
                &value.warmup_tasks_pending_revocation,
            ]),
        }
    }

    fn to_value(&self) -> StreamsGroupCurrentMemberAssignmentValue<'static> {
        let write =
            |assigned: &Assigned| {
                let mut lists = tasks::lists(assigned.keys(), |subtopology_id, partitions| {
                    current::TaskIds { subtopology_id, partitions, assignment_epochs: Some(Vec::new()) }
                });
                // Active tasks sort first.
                let mut epochs = assigned.values().copied();
                for entry in &mut lists[Role::Active as usize] {
                    entry.assignment_epochs = Some(epochs.by_ref().take(entry.partitions.len()).collect());
                }
                lists
            };
        let [active_tasks, standby_tasks, warmup_tasks] = write(&self.assigned);
        let [active, standby, warmup] = write(&self.revoking);
        StreamsGroupCurrentMemberAssignmentValue {
            member_epoch: self.epoch,
            previous_member_epoch: self.previous_epoch,
            state: self.state as i8,
            active_tasks,
            standby_tasks,
            warmup_tasks,
            active_tasks_pending_revocation: active,
            standby_tasks_pending_revocation: standby,
            warmup_tasks_pending_revocation: warmup,
        }
    }
}

pub fn read_target(value: &StreamsGroupTargetAssignmentMemberValue<'_>) -> Tasks {
    let mut target = Tasks::new();
    for (role, list) in
        ROLES.into_iter().zip([&value.active_tasks, &value.standby_tasks, &value.warmup_tasks])
    {
        target.extend(list.iter().flat_map(|it| tasks::of_entry(role, &it.subtopology_id, &it.partitions)));
    }
    target
}

pub fn info(group: &str, member: &str, info: Option<MemberInfo>) -> Record {
    let key = StreamsGroupMemberMetadataKey { group_id: owned(group), member_id: owned(member) };
    Record::StreamsGroupMemberMetadata(key, info)
}

pub fn current(group: &str, member: &str, current: Option<&Current>) -> Record {
    let key = StreamsGroupCurrentMemberAssignmentKey { group_id: owned(group), member_id: owned(member) };
    Record::StreamsGroupCurrentMemberAssignment(key, current.map(Current::to_value))
}

pub fn target(group: &str, member: &str, target: Option<&Tasks>) -> Record {
    let value = target.map(|target| {
        let [active_tasks, standby_tasks, warmup_tasks] =
            tasks::lists(target, |subtopology_id, partitions| target::TaskIds { subtopology_id, partitions });
        StreamsGroupTargetAssignmentMemberValue { active_tasks, standby_tasks, warmup_tasks }
    });
    let key = StreamsGroupTargetAssignmentMemberKey { group_id: owned(group), member_id: owned(member) };
    Record::StreamsGroupTargetAssignmentMember(key, value)
}

pub fn metadata(group: &str, metadata: Option<Metadata>) -> Record {
    Record::StreamsGroupMetadata(StreamsGroupMetadataKey { group_id: owned(group) }, metadata)
}

pub fn topology(group: &str, topology: Option<Topology>) -> Record {
    Record::StreamsGroupTopology(StreamsGroupTopologyKey { group_id: owned(group) }, topology)
}

/// The epoch of the target assignment, and when it was computed.
pub fn assignment(group: &str, assignment: Option<(i32, i64)>) -> Record {
    Record::StreamsGroupTargetAssignmentMetadata(
        StreamsGroupTargetAssignmentMetadataKey { group_id: owned(group) },
        assignment.map(|(assignment_epoch, assignment_timestamp)| {
            StreamsGroupTargetAssignmentMetadataValue { assignment_epoch, assignment_timestamp }
        }),
    )
}

pub fn member_tombstones(group: &str, member: &str) -> [Record; 3] {
    [current(group, member, None), target(group, member, None), info(group, member, None)]
}
