//! The state of a streams group: the newest record under each key, derived indexes, and the members' reports.
//!
//! Invariants:
//! - `holders`, `readers` and `changelogs` are derived from the records alone;
//! - records may come in any order that compaction can leave.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Deref, DerefMut};
use std::sync::Arc;

use protocol::ErrorCode;

use super::endpoints;
use super::records::{self, Current, MemberInfo, Metadata, State};
use super::tasks::{Role, TaskId, Tasks};
use super::topology::{self, Configured, Topology};
use crate::events::MemberFields;
use crate::groups;
use crate::modern::{EPOCH_FIRST, Recorded, Roster, replace};
use crate::offsets::Access;
use crate::record::Record;
use crate::topics::Topics;

/// The changelog offsets of a member's local state, as it reported them last.
#[derive(Clone, Default, Debug)]
pub struct TaskOffsets {
    pub offsets: BTreeMap<TaskId, i64>,
    pub end_offsets: BTreeMap<TaskId, i64>,
}

#[derive(Clone, Default, Debug)]
pub struct Group {
    roster: Roster<MemberInfo, Current, Tasks>,
    metadata: Option<Metadata>,
    topology: Option<Arc<Topology>>,
    /// The members that may be running each task, and in which role.
    holders: BTreeMap<TaskId, Vec<(Role, Arc<str>)>>,
    /// The subtopology that reads each source or repartition topic. Kafka Streams allows only one subtopology
    /// per topic, and Kafka's coordinator also keeps only one.
    pub(crate) readers: BTreeMap<String, Arc<str>>,
    changelogs: BTreeSet<String>,

    /// The topology, resolved against the topic metadata of version `seen_topics`.
    pub(super) configured: Option<Arc<Configured>>,
    pub(super) task_offsets: BTreeMap<String, Arc<TaskOffsets>>,
    /// Members whose reported tasks differ from their assignment, and to which the assignment has not been
    /// resent yet.
    pub(super) out_of_date: BTreeSet<String>,
    /// The first member that asked for the application to shut down, until the group is empty.
    pub(super) shutdown_by: Option<String>,
    /// The endpoint information epoch. It changes when an endpoint, its member's tasks or those tasks'
    /// partitions change. It is 0 until a member has an endpoint, and is not stored in the log.
    pub(super) endpoints_epoch: i32,
    /// The members that have an endpoint, each with its cached response entry; `None` if the entry must be
    /// rebuilt.
    pub(super) endpoints: BTreeMap<String, Option<endpoints::Entry>>,
}

impl Deref for Group {
    type Target = Roster<MemberInfo, Current, Tasks>;

    fn deref(&self) -> &Self::Target {
        &self.roster
    }
}

impl DerefMut for Group {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.roster
    }
}

impl Group {
    #[must_use]
    pub fn epoch(&self) -> i32 {
        self.metadata.as_ref().map_or(EPOCH_FIRST, |metadata| metadata.epoch)
    }

    /// Kafka's name for the state.
    #[must_use]
    pub fn state(&self) -> &'static str {
        let validated = self.metadata.as_ref().map(|metadata| metadata.validated_topology_epoch);
        if self.is_empty() {
            "Empty"
        } else if self.topology.as_ref().is_none_or(|topology| Some(topology.epoch) != validated) {
            "NotReady"
        } else if self.epoch() > self.assignment_epoch() {
            "Assigning"
        } else if self.is_rebalancing() {
            "Reconciling"
        } else {
            "Stable"
        }
    }

    /// Whether the target assignment has yet to be computed, or a member has yet to reconcile to it.
    pub(super) fn is_rebalancing(&self) -> bool {
        self.members().keys().any(|id| !self.current(id).is_reconciled_to(self.epoch()))
    }

    pub(super) fn metadata(&self) -> Option<&Metadata> {
        self.metadata.as_ref()
    }

    pub(super) fn topology(&self) -> Option<&Arc<Topology>> {
        self.topology.as_ref()
    }

    pub(super) fn current(&self, id: &str) -> &Current {
        static JOINING: Current = Current {
            epoch: 0,
            previous_epoch: -1,
            state: State::Stable,
            assigned: BTreeMap::new(),
            revoking: BTreeMap::new(),
        };
        self.currents.get(id).map_or(&JOINING, |current| current)
    }

    /// Whether another member prevents this member from running the task in that role. A task is active on at
    /// most one member, and a process holds at most one copy of a task's state.
    pub(super) fn is_blocked(&self, id: &str, (role, task): &(Role, TaskId)) -> bool {
        let process = |id: &str| self.member(id).map(|info| &info.process_id);
        let mut others = self.holders.get(task).into_iter().flatten().filter(|(_, holder)| **holder != *id);
        others.any(|(held, holder)| {
            (*role, *held) == (Role::Active, Role::Active) || process(holder) == process(id)
        })
    }

    pub(super) fn member_fields(&self, id: &str) -> MemberFields {
        let info = self.member(id);
        MemberFields {
            id: id.to_owned(),
            instance_id: info.and_then(|info| info.instance_id.as_deref()).map(str::to_owned),
            client_id: info.map_or_default(|info| info.client_id.to_string()),
            client_host: info.map_or_default(|info| info.client_host.to_string()),
        }
    }

    /// Validates an operation on the group's offsets. A commit is checked for each partition too.
    pub(crate) fn check_offsets(&self, access: &Access<'_>) -> Result<(), ErrorCode> {
        let epoch_of = |id| self.member(id).map(|_| self.current(id).epoch).ok_or(ErrorCode::UnknownMemberId);
        match *access {
            Access::Commit { .. } if access.needs_no_member(self.is_empty()) => Ok(()),
            Access::Commit { member, epoch, is_transactional, version, .. } => match epoch_of(member)? {
                _ if !is_transactional && version < 9 => Err(ErrorCode::UnsupportedVersion),
                known if epoch > known => Err(ErrorCode::StaleMemberEpoch),
                _ => Ok(()),
            },
            Access::Fetch { member: None, epoch } if epoch < 0 => Ok(()),
            Access::Fetch { member, epoch } => match epoch_of(member.unwrap_or_default())? {
                known if epoch == known => Ok(()),
                _ => Err(ErrorCode::StaleMemberEpoch),
            },
            Access::DeleteGroup if !self.is_empty() => Err(ErrorCode::NonEmptyGroup),
            Access::Delete | Access::DeleteGroup => Ok(()),
        }
    }

    /// A commit in an older member epoch is valid only for a partition whose task the member has held since
    /// then (KIP-1251).
    pub(crate) fn check_commit(
        &self,
        access: &Access<'_>,
        topic: &str,
        partition: i32,
    ) -> Result<(), ErrorCode> {
        let Access::Commit { member, epoch, .. } = *access else { return Ok(()) };
        let current = self.current(member);
        let is_held_since = |subtopology: &Arc<str>| {
            let task = (Role::Active, TaskId { subtopology: Arc::clone(subtopology), partition });
            current.assigned.get(&task).or(current.revoking.get(&task)).is_some_and(|since| epoch >= *since)
        };
        let is_valid = self.member(member).is_none()
            || epoch == current.epoch
            || self.readers.get(topic).is_some_and(is_held_since);
        if is_valid { Ok(()) } else { Err(ErrorCode::StaleMemberEpoch) }
    }

    /// Whether members read that topic, so that its offsets have to stay.
    pub(crate) fn subscribes_to(&self, topic: &str) -> bool {
        !self.is_empty() && self.readers.contains_key(topic)
    }

    /// The records that delete everything but the offsets. The metadata is last, since Kafka ignores the
    /// tombstones after it.
    pub(crate) fn tombstones(&self, name: &str) -> Vec<Record> {
        let mut all: Vec<_> = self.ids().iter().flat_map(|id| records::member_tombstones(name, id)).collect();
        all.extend([
            records::assignment(name, None),
            records::topology(name, None),
            records::metadata(name, None),
        ]);
        all
    }

    /// `configured`, unless a topic of the topology may have changed since.
    pub(super) fn configured_for(&self, topics: &dyn Topics) -> Option<&Arc<Configured>> {
        let is_used = |name: &str| self.readers.contains_key(name) || self.changelogs.contains(name);
        self.configured.as_ref().filter(|_| !topics.changes().may_have_changed(self.seen_topics, is_used))
    }

    pub(super) fn set_configured(&mut self, configured: &Arc<Configured>) {
        let before = self.configured.replace(Arc::clone(configured));
        let has_changed =
            before.is_some_and(|it| !Arc::ptr_eq(&it, configured) && it.partitions != configured.partitions);
        if has_changed && self.endpoints_epoch != 0 {
            self.endpoints.values_mut().for_each(|entry| *entry = None);
            self.change_endpoints();
        }
    }

    fn set_about(&mut self, id: &str, info: Option<MemberInfo>) -> Option<Arc<MemberInfo>> {
        let before = replace(&mut self.roster.infos, id, info);
        let after = self.member(id).cloned();
        let [old, new] = [&before, &after].map(Option::as_deref);
        let [old_instance, new_instance] = [old, new].map(|info| info?.instance_id.as_deref());
        self.roster.index_instance(id, old_instance, new_instance);
        let [old_endpoint, new_endpoint] = [old, new].map(|info| info?.user_endpoint.as_ref());
        if old_endpoint != new_endpoint {
            match new_endpoint {
                Some(_) => self.endpoints.insert(id.to_owned(), None),
                None => self.endpoints.remove(id),
            };
            self.change_endpoints();
        }
        if after.is_none() {
            self.task_offsets.remove(id);
            self.out_of_date.remove(id);
        }
        if self.is_empty() {
            self.shutdown_by = None;
        }
        before
    }

    fn set_current(&mut self, id: &str, current: Option<Current>) -> Option<Arc<Current>> {
        let before = replace(&mut self.roster.currents, id, current);
        let after = self.currents.get(id).cloned();
        for (_, task) in before.iter().flat_map(|current| current.held()) {
            if let Some(holders) = self.holders.get_mut(task) {
                holders.retain(|(_, holder)| **holder != *id);
                if holders.is_empty() {
                    self.holders.remove(task);
                }
            }
        }
        let holder = Arc::<str>::from(id);
        for (role, task) in after.iter().flat_map(|current| current.held()) {
            self.holders.entry(task.clone()).or_default().push((*role, Arc::clone(&holder)));
        }
        let [old, new] = [&before, &after].map(|current| current.iter().flat_map(|it| it.assigned.keys()));
        if !old.eq(new)
            && let Some(entry) = self.endpoints.get_mut(id)
        {
            *entry = None;
            self.change_endpoints();
        }
        before
    }

    fn change_endpoints(&mut self) {
        self.endpoints_epoch = self.endpoints_epoch.checked_add(1).unwrap_or(1);
    }
}

impl Recorded for Group {
    fn of(group: &groups::Group) -> Option<&Self> {
        if let groups::Group::Streams(group) = group { Some(group) } else { None }
    }

    fn of_mut(group: &mut groups::Group) -> Option<&mut Self> {
        if let groups::Group::Streams(group) = group { Some(group) } else { None }
    }

    fn into_group(self) -> groups::Group {
        groups::Group::Streams(Box::new(self))
    }

    fn apply(&mut self, record: Record) -> Record {
        match record {
            Record::StreamsGroupMetadata(key, value) => {
                Record::StreamsGroupMetadata(key, std::mem::replace(&mut self.metadata, value))
            }
            Record::StreamsGroupTopology(key, value) => {
                self.configured = None;
                self.readers = BTreeMap::new();
                self.changelogs = BTreeSet::new();
                self.endpoints.values_mut().for_each(|entry| *entry = None);
                for subtopology in value.iter().flat_map(|topology| &topology.subtopologies) {
                    let id = Arc::<str>::from(&*subtopology.subtopology_id);
                    self.changelogs
                        .extend(subtopology.state_changelog_topics.iter().map(|it| it.name.to_string()));
                    for topic in topology::inputs(subtopology) {
                        self.readers.insert(topic.to_owned(), Arc::clone(&id));
                    }
                }
                let before = std::mem::replace(&mut self.topology, value.map(Arc::new));
                Record::StreamsGroupTopology(key, before.map(Arc::unwrap_or_clone))
            }
            Record::StreamsGroupTargetAssignmentMetadata(key, value) => {
                let value = value.map(|value| (value.assignment_epoch, value.assignment_timestamp));
                records::assignment(&key.group_id, std::mem::replace(&mut self.roster.assignment, value))
            }
            Record::StreamsGroupMemberMetadata(key, value) => {
                let before = self.set_about(&key.member_id, value);
                Record::StreamsGroupMemberMetadata(key, before.map(Arc::unwrap_or_clone))
            }
            Record::StreamsGroupTargetAssignmentMember(key, value) => {
                let target = value.as_ref().map(records::read_target);
                let before = replace(&mut self.roster.targets, &key.member_id, target);
                records::target(&key.group_id, &key.member_id, before.as_deref())
            }
            Record::StreamsGroupCurrentMemberAssignment(key, value) => {
                let before = self.set_current(&key.member_id, value.as_ref().map(Current::from_value));
                records::current(&key.group_id, &key.member_id, before.as_deref())
            }
            // The record belongs to another group type.
            record => record,
        }
    }

    fn is_gone(&self) -> bool {
        self.metadata.is_none() && self.topology.is_none() && !self.has_records()
    }
}
