//! The state of a KIP-848 group: the newest record under each key, derived indexes, and the members' timers.
//!
//! Invariants:
//! - the counts (`owners`, `topics`, `expressions`, `assignors`) are derived from the records alone;
//! - records may arrive in any order that compaction can leave. Only an id with a metadata record is a
//!   member.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Deref, DerefMut};
use std::sync::Arc;

use protocol::group::consumer_group_partition_metadata::ConsumerGroupPartitionMetadataValue;
use protocol::group::consumer_group_regular_expression::ConsumerGroupRegularExpressionValue;
use protocol::group::consumer_group_target_assignment_member::{
    ConsumerGroupTargetAssignmentMemberValue, TopicPartition,
};
use protocol::{ErrorCode, Map, Uuid};

use super::assignor::Partitions;
use super::member::{self, Current, MemberInfo, State};
use crate::events::MemberFields;
use crate::modern::{Counts, EPOCH_FIRST, Roster};
use crate::offsets::Access;
use crate::record::Record;

#[derive(Clone, Default, Debug)]
pub struct Group {
    /// The group epoch and its metadata hash.
    epoch: Option<(i32, i64)>,
    roster: Roster<MemberInfo, Current, Partitions>,
    resolved: BTreeMap<String, ConsumerGroupRegularExpressionValue<'static>>,
    /// Written by Kafka before 4.0; deleted with the next epoch.
    partition_metadata: Option<ConsumerGroupPartitionMetadataValue<'static>>,

    /// The number of owners of each partition. It exceeds one only while a compacted log is replayed.
    owners: Map<(Uuid, i32), u32>,
    /// How many members and expressions subscribe to each topic.
    pub(crate) topics: Counts,
    /// How many members have subscribed to an expression.
    expressions: Counts,
    /// How many members prefer each assignor.
    assignors: Counts,
    classic_members_count: usize,
    /// How many classic members support a protocol.
    classic_protocols: Counts,
    /// How many members are stable in each epoch.
    stable_counts: BTreeMap<i32, usize>,

    /// Whether a job is resolving the group's regular expressions.
    pub is_matching: bool,
    /// The time of the last rollback, in milliseconds since 1970. A regex result that is too large for a
    /// record may have caused it.
    pub rolled_back_at: Option<i64>,
    /// A downgrade was rolled back, possibly because the members do not fit in one record.
    pub has_failed_downgrade: bool,
}

impl Deref for Group {
    type Target = Roster<MemberInfo, Current, Partitions>;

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
        self.epoch.map_or(EPOCH_FIRST, |(epoch, _)| epoch)
    }

    /// The hash of the subscribed topics as of the group epoch.
    #[must_use]
    pub fn metadata_hash(&self) -> i64 {
        self.epoch.map_or(0, |(_, hash)| hash)
    }

    /// The member's current assignment; empty for a new member.
    #[must_use]
    pub fn current(&self, id: &str) -> &Current {
        const JOINING: &Current = &Current::JOINING;
        self.currents.get(id).map_or(JOINING, |current| current)
    }

    /// A shared handle to the member's current assignment.
    #[must_use]
    pub fn shared_current(&self, id: &str) -> Arc<Current> {
        self.currents.get(id).cloned().unwrap_or_else(|| Arc::new(Current::JOINING))
    }

    /// Whether any member owns the partition.
    #[must_use]
    pub fn is_taken(&self, topic: Uuid, partition: i32) -> bool {
        self.owners.contains_key(&(topic, partition))
    }

    /// The topics subscribed to by name or by regular expression.
    pub fn subscribed_topics(&self) -> impl Iterator<Item = &str> {
        self.topics.0.keys().map(String::as_str)
    }

    /// Whether the topic is one of [`Self::subscribed_topics`].
    pub(super) fn has_topic(&self, name: &str) -> bool {
        self.topics.0.contains_key(name)
    }

    /// The expressions that members have subscribed to.
    pub fn expressions(&self) -> impl ExactSizeIterator<Item = &str> {
        self.expressions.0.keys().map(String::as_str)
    }

    /// How many members have subscribed to that expression.
    #[must_use]
    pub fn subscribers(&self, expression: &str) -> u32 {
        self.expressions.get(expression)
    }

    /// The topics that each expression matched when it was last resolved.
    #[must_use]
    pub fn resolved(&self) -> &BTreeMap<String, ConsumerGroupRegularExpressionValue<'static>> {
        &self.resolved
    }

    #[must_use]
    pub fn has_partition_metadata(&self) -> bool {
        self.partition_metadata.is_some()
    }

    #[must_use]
    pub fn classic_members_count(&self) -> usize {
        self.classic_members_count
    }

    /// Whether every classic member supports that protocol.
    #[must_use]
    pub fn is_common_protocol(&self, name: &str) -> bool {
        self.classic_protocols.get(name) as usize == self.classic_members_count
    }

    pub(crate) fn member_fields(&self, id: &str) -> MemberFields {
        let info = self.member(id);
        MemberFields {
            id: id.to_owned(),
            instance_id: info.and_then(|info| info.instance_id.as_deref()).map(str::to_owned),
            client_id: info.map_or_default(|info| info.client_id.to_string()),
            client_host: info.map_or_default(|info| info.client_host.to_string()),
        }
    }

    /// The assignor that most members prefer. Ties go to the first in `group.consumer.assignors`.
    #[must_use]
    pub fn assignor<'a>(&self, names: &'a [String]) -> &'a str {
        let mut best = names.first().map_or("uniform", String::as_str);
        for name in names {
            if self.assignors.get(name) > self.assignors.get(best) {
                best = name;
            }
        }
        best
    }

    /// Whether every member has reached the newest target assignment.
    #[must_use]
    pub fn is_reconciled(&self) -> bool {
        let epoch = self.assignment_epoch();
        // Comparing the counts first avoids a scan of all members during reconciliation. The count alone is
        // not enough, since it may include records of former members that compaction has left.
        self.stable_counts.get(&epoch).copied().unwrap_or(0) >= self.infos.len()
            && self.infos.keys().all(|id| self.current(id).is_reconciled_to(epoch))
    }

    /// Whether the target assignment has yet to be computed, or a member has yet to reconcile to it.
    #[must_use]
    pub fn is_rebalancing(&self) -> bool {
        !matches!(self.state(), "Empty" | "Stable")
    }

    /// Kafka's name for the state.
    #[must_use]
    pub fn state(&self) -> &'static str {
        if self.is_empty() {
            "Empty"
        } else if self.epoch() > self.assignment_epoch() {
            "Assigning"
        } else if self.is_reconciled() {
            "Stable"
        } else {
            "Reconciling"
        }
    }

    /// Validates an operation on the group's offsets. A commit also needs [`Self::check_commit`] for each
    /// partition.
    pub fn check_offsets(&self, access: &Access<'_>) -> Result<(), ErrorCode> {
        match *access {
            Access::Commit { .. } if access.needs_no_member(self.is_empty()) => Ok(()),
            Access::Commit { member, epoch, is_transactional, version, .. } => {
                let info = self.member(member).ok_or(ErrorCode::UnknownMemberId)?;
                if !is_transactional && info.classic_member_metadata.is_none() && version < 9 {
                    return Err(ErrorCode::UnsupportedVersion);
                }
                if epoch > self.current(member).epoch { Err(stale(info)) } else { Ok(()) }
            }
            Access::Fetch { member, epoch } => {
                let Some(member) = member else {
                    return if epoch < 0 { Ok(()) } else { Err(ErrorCode::UnknownMemberId) };
                };
                let info = self.member(member).ok_or(ErrorCode::UnknownMemberId)?;
                if epoch == self.current(member).epoch { Ok(()) } else { Err(stale(info)) }
            }
            Access::Delete => Ok(()),
            Access::DeleteGroup if self.is_empty() => Ok(()),
            Access::DeleteGroup => Err(ErrorCode::NonEmptyGroup),
        }
    }

    /// A commit with an older member epoch is valid only if the member has owned the partition since that
    /// epoch (KIP-1251). An error fails the whole request.
    pub fn check_commit(&self, access: &Access<'_>, topic: Uuid, partition: i32) -> Result<(), ErrorCode> {
        let Access::Commit { member, epoch, .. } = *access else { return Ok(()) };
        let Some(info) = self.member(member) else { return Ok(()) };
        let current = self.current(member);
        if epoch == current.epoch || current.assigned_in(topic, partition).is_some_and(|since| epoch >= since)
        {
            Ok(())
        } else {
            Err(stale(info))
        }
    }

    /// Whether the group subscribes to the topic, which protects its offsets from deletion.
    #[must_use]
    pub fn subscribes_to(&self, topic: &str) -> bool {
        self.topics.get(topic) > 0
    }

    /// The tombstones for all of the group's records except its offsets, in Kafka's order.
    #[must_use]
    pub fn tombstones(&self, name: &str) -> Vec<Record> {
        let ids = self.ids();
        let members = || ids.iter();
        let mut records: Vec<_> = members().map(|id| member::current_record(name, id, None)).collect();
        records.extend(members().map(|id| member::target_record(name, id, None)));
        records.push(member::assignment_record(name, None));
        records.extend(members().map(|id| member::info_record(name, id, None)));
        records.extend(self.resolved.keys().map(|text| member::expression_record(name, text, None)));
        records.push(member::partition_metadata_tombstone(name));
        records.push(member::epoch_record(name, None));
        records
    }

    /// Applies a record and returns the previous state of its key.
    pub fn apply(&mut self, record: Record) -> Record {
        match record {
            Record::ConsumerGroupMetadata(key, value) => {
                let before =
                    std::mem::replace(&mut self.epoch, value.map(|value| (value.epoch, value.metadata_hash)));
                member::epoch_record(&key.group_id, before)
            }
            Record::ConsumerGroupTargetAssignmentMetadata(key, value) => {
                let value = value.map(|value| (value.assignment_epoch, value.assignment_timestamp));
                let before = std::mem::replace(&mut self.assignment, value);
                member::assignment_record(&key.group_id, before)
            }
            Record::ConsumerGroupPartitionMetadata(key, value) => Record::ConsumerGroupPartitionMetadata(
                key,
                std::mem::replace(&mut self.partition_metadata, value),
            ),
            Record::ConsumerGroupMemberMetadata(key, value) => {
                let before = self.describe(&key.member_id, value);
                Record::ConsumerGroupMemberMetadata(key, before.map(|info| (*info).clone()))
            }
            Record::ConsumerGroupCurrentMemberAssignment(key, value) => {
                let before = self.currents.remove(&*key.member_id);
                for partition in before.iter().flat_map(|current| current.owned()) {
                    match self.owners.get_mut(&partition) {
                        Some(count) if *count > 1 => *count -= 1,
                        _ => _ = self.owners.remove(&partition),
                    }
                }
                if let Some(current) = before.as_ref().filter(|current| current.state == State::Stable) {
                    match self.stable_counts.get_mut(&current.epoch) {
                        Some(count) if *count > 1 => *count -= 1,
                        _ => _ = self.stable_counts.remove(&current.epoch),
                    }
                }
                if let Some(value) = value {
                    let current = Current::from_value(&value);
                    if current.state == State::Stable {
                        *self.stable_counts.entry(current.epoch).or_default() += 1;
                    }
                    for partition in current.owned() {
                        *self.owners.entry(partition).or_default() += 1;
                    }
                    self.currents.insert(key.member_id.clone().into_owned(), Arc::new(current));
                }
                member::current_record(&key.group_id, &key.member_id, before.as_deref())
            }
            Record::ConsumerGroupTargetAssignmentMember(key, value) => {
                let before = match value {
                    Some(value) => {
                        self.targets.insert(key.member_id.clone().into_owned(), Arc::new(target(value)))
                    }
                    None => self.targets.remove(&*key.member_id),
                };
                member::target_record(&key.group_id, &key.member_id, before.as_deref())
            }
            Record::ConsumerGroupRegularExpression(key, value) => {
                let before = self.resolved.remove(&*key.regular_expression);
                for topic in before.iter().flat_map(|value| &value.topics) {
                    self.topics.remove(topic);
                }
                if let Some(value) = value {
                    value.topics.iter().for_each(|topic| self.topics.add(topic));
                    self.resolved.insert(key.regular_expression.clone().into_owned(), value);
                }
                Record::ConsumerGroupRegularExpression(key, before)
            }
            // The record belongs to another group type.
            record => record,
        }
    }

    /// Whether all of the group's records have been deleted.
    #[must_use]
    pub fn is_gone(&self) -> bool {
        self.epoch.is_none()
            && !self.has_records()
            && self.resolved.is_empty()
            && self.partition_metadata.is_none()
    }

    /// Sets or removes a member's metadata, and returns the previous value.
    fn describe(&mut self, id: &str, info: Option<MemberInfo>) -> Option<Arc<MemberInfo>> {
        let before = self.infos.remove(id);
        if let Some(before) = &before {
            self.count(before, Counts::remove);
            self.classic_members_count -= usize::from(before.classic_member_metadata.is_some());
            self.index_instance(id, before.instance_id.as_deref(), None);
        }
        if let Some(info) = info {
            self.count(&info, Counts::add);
            self.classic_members_count += usize::from(info.classic_member_metadata.is_some());
            self.index_instance(id, None, info.instance_id.as_deref());
            self.infos.insert(id.to_owned(), Arc::new(info));
        }
        before
    }

    fn count(&mut self, info: &MemberInfo, count: fn(&mut Counts, &str)) {
        info.subscribed_topic_names.iter().for_each(|topic| count(&mut self.topics, topic));
        if let Some(expression) = member::expression(info) {
            count(&mut self.expressions, expression);
        }
        if let Some(assignor) = info.server_assignor.as_deref() {
            count(&mut self.assignors, assignor);
        }
        let protocols = info.classic_member_metadata.iter().flat_map(|classic| &classic.supported_protocols);
        for name in protocols.map(|protocol| &*protocol.name).collect::<BTreeSet<_>>() {
            count(&mut self.classic_protocols, name);
        }
    }
}

fn target(value: ConsumerGroupTargetAssignmentMemberValue) -> Partitions {
    let topic = |topic: TopicPartition| (topic.topic_id, topic.partitions.into_iter().collect());
    value.topic_partitions.into_iter().map(topic).collect()
}

/// The error for a wrong member epoch, which depends on the member's protocol.
fn stale(info: &MemberInfo) -> ErrorCode {
    if info.classic_member_metadata.is_some() {
        ErrorCode::IllegalGeneration
    } else {
        ErrorCode::StaleMemberEpoch
    }
}
