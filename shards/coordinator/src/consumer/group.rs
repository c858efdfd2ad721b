//! What is known of a KIP-848 group: the newest record under each of its keys, what follows from them, and the members' timers.
//!
//! Invariants:
//! - the sums (`owners`, `static_members`, `topics`, `expressions`, `assignors`) say nothing that the records do not say;
//! - records may come in any order that compaction can leave. A member is whoever has said something of itself.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use protocol::group::consumer_group_partition_metadata::ConsumerGroupPartitionMetadataValue;
use protocol::group::consumer_group_regular_expression::ConsumerGroupRegularExpressionValue;
use protocol::group::consumer_group_target_assignment_member::{
    ConsumerGroupTargetAssignmentMemberValue, TopicPartition,
};
use protocol::{ErrorCode, Map, Mono, Uuid};

use super::assignor::Partitions;
use super::member::{self, About, Current, State};
use crate::ask::WriteId;
use crate::events::MemberFields;
use crate::offsets::Access;
use crate::record::Record;
use crate::timers::Timers;

/// The epochs of a group of which no record says any.
const EPOCH_FIRST: i32 = 1;

/// What is due in a group.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Due {
    /// A member has not been heard of.
    Session(String),
    /// A member has not given up the partitions that it was told to give up.
    Revocation(String),
    /// A classic member was told to join again.
    Join(String),
    /// A classic member has joined and has to fetch its assignment.
    Sync(String),
}

/// See the module's comment.
#[derive(Clone, Default, Debug)]
pub struct Group {
    /// The group's epoch, and the hash of the topics that it is for.
    epoch: Option<(i32, i64)>,
    /// The epoch of the target, and when it was made in milliseconds since 1970.
    assignment: Option<(i32, i64)>,
    abouts: BTreeMap<String, Arc<About>>,
    currents: BTreeMap<String, Arc<Current>>,
    targets: BTreeMap<String, Arc<Partitions>>,
    resolved: BTreeMap<String, ConsumerGroupRegularExpressionValue<'static>>,
    /// Written by Kafka before 4.0; taken away with the next epoch.
    partition_metadata: Option<ConsumerGroupPartitionMetadataValue<'static>>,

    /// How many members own a partition: one, but for what a thinned out log says while it is read.
    owners: Map<(Uuid, i32), u32>,
    /// From instance ids to member ids.
    static_members: BTreeMap<String, String>,
    /// How many members and expressions want a topic.
    topics: Counts,
    /// How many members have subscribed to an expression.
    expressions: Counts,
    /// How many members would have an assignor.
    assignors: Counts,
    classic_members_count: usize,
    /// How many classic members support a protocol.
    classic_protocols: Counts,
    /// How many members are stable in each epoch.
    stable_counts: BTreeMap<i32, usize>,

    pub timers: Timers<Due>,
    /// Which version of the cluster's topics the epoch's hash was compared with.
    pub seen_topics: Option<u64>,
    /// Whether its expressions are being matched beside the core.
    pub is_matching: bool,
    /// When records of it were taken back last, in milliseconds since 1970: perhaps because what an expression matches finds no room in one.
    pub taken_back_at: Option<i64>,
    /// The job that computes a target.
    pub assigning: Option<Assigning>,
    /// When the group was last empty or stable, while it rebalances.
    pub rebalance_began: Option<Mono>,
    /// It was to become a classic group, and that could not be written: a record may have no room for all members.
    pub is_no_classic: bool,
}

/// A target assignment that is computed in a job.
#[derive(Clone, Copy, Debug)]
pub struct Assigning {
    pub job: u64,
    /// The newest write when the job started; none once that is rolled back, and the result is of no use.
    pub depends_on: Option<WriteId>,
}

/// How often something is there. What is not there has no entry.
#[derive(Clone, Default, Debug)]
struct Counts(BTreeMap<String, u32>);

impl Counts {
    fn add(&mut self, name: &str) {
        match self.0.get_mut(name) {
            Some(count) => *count += 1,
            None => _ = self.0.insert(name.to_owned(), 1),
        }
    }

    fn remove(&mut self, name: &str) {
        match self.0.get_mut(name) {
            Some(1) => _ = self.0.remove(name),
            Some(count) => *count -= 1,
            None => {}
        }
    }

    fn get(&self, name: &str) -> u32 {
        self.0.get(name).copied().unwrap_or(0)
    }
}

impl Group {
    #[must_use]
    pub fn epoch(&self) -> i32 {
        self.epoch.map_or(EPOCH_FIRST, |(epoch, _)| epoch)
    }

    /// Of the topics that the group's epoch is for.
    #[must_use]
    pub fn metadata_hash(&self) -> i64 {
        self.epoch.map_or(0, |(_, hash)| hash)
    }

    #[must_use]
    pub fn assignment_epoch(&self) -> i32 {
        self.assignment.map_or(EPOCH_FIRST, |(epoch, _)| epoch)
    }

    /// When the target was made, in milliseconds since 1970; 0 if the next may be made at once.
    #[must_use]
    pub fn assignment_timestamp(&self) -> i64 {
        self.assignment.map_or(0, |(_, timestamp)| timestamp)
    }

    /// Whoever a record is about: the members, and what a log may have left of others.
    #[must_use]
    pub fn ids(&self) -> BTreeSet<String> {
        self.abouts.keys().chain(self.currents.keys()).chain(self.targets.keys()).cloned().collect()
    }

    /// Whether any record is about it.
    #[must_use]
    pub fn knows(&self, id: &str) -> bool {
        self.abouts.contains_key(id) || self.currents.contains_key(id) || self.targets.contains_key(id)
    }

    /// All members, by id.
    #[must_use]
    pub fn members(&self) -> &BTreeMap<String, Arc<About>> {
        &self.abouts
    }

    #[must_use]
    pub fn member(&self, id: &str) -> Option<&Arc<About>> {
        self.abouts.get(id)
    }

    /// What a member owns: nothing, if it has just come.
    #[must_use]
    pub fn current(&self, id: &str) -> &Current {
        const JOINING: &Current = &Current::JOINING;
        self.currents.get(id).map_or(JOINING, |current| current)
    }

    /// The same, to be kept.
    #[must_use]
    pub fn shared_current(&self, id: &str) -> Arc<Current> {
        self.currents.get(id).cloned().unwrap_or_else(|| Arc::new(Current::JOINING))
    }

    /// What a member is to own, if that was ever said.
    #[must_use]
    pub fn target(&self, id: &str) -> Option<&Arc<Partitions>> {
        self.targets.get(id)
    }

    /// The member with that instance id.
    #[must_use]
    pub fn static_member(&self, instance: &str) -> Option<&str> {
        self.static_members.get(instance).map(String::as_str)
    }

    /// Whether some member owns it.
    #[must_use]
    pub fn is_taken(&self, topic: Uuid, partition: i32) -> bool {
        self.owners.contains_key(&(topic, partition))
    }

    /// Every topic that members want by name, or that an expression has matched.
    pub fn subscribed_topics(&self) -> impl Iterator<Item = &str> {
        self.topics.0.keys().map(String::as_str)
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

    /// What expressions have matched when they were last looked at.
    #[must_use]
    pub fn resolved(&self) -> &BTreeMap<String, ConsumerGroupRegularExpressionValue<'static>> {
        &self.resolved
    }

    #[must_use]
    pub fn has_partition_metadata(&self) -> bool {
        self.partition_metadata.is_some()
    }

    /// How many members speak the classic protocol.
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
        let about = self.member(id);
        MemberFields {
            id: id.to_owned(),
            instance_id: about.and_then(|about| about.instance_id.as_deref()).map(str::to_owned),
            client_id: about.map(|about| about.client_id.to_string()).unwrap_or_default(),
            client_host: about.map(|about| about.client_host.to_string()).unwrap_or_default(),
        }
    }

    /// The assignor that most members would have; of those that as many would have, the one the broker names first.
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

    /// When something is due in it.
    #[must_use]
    pub fn deadline(&self) -> Mono {
        self.timers.deadline()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.abouts.is_empty()
    }

    /// Whether every member owns what the newest target gives it.
    #[must_use]
    pub fn is_reconciled(&self) -> bool {
        let epoch = self.assignment_epoch();
        // The count spares the walk while the group reconciles. It may include records that a compacted log has left of former members.
        self.stable_counts.get(&epoch).copied().unwrap_or(0) >= self.abouts.len()
            && self.abouts.keys().all(|id| self.current(id).is_reconciled_to(epoch))
    }

    /// Whether a target is still to be computed or reached.
    #[must_use]
    pub fn is_rebalancing(&self) -> bool {
        !matches!(self.state(), "Empty" | "Stable")
    }

    /// Its state, as Kafka names it.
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

    /// Whether somebody may do that with the offsets. Who commits has to ask for each partition too.
    pub fn check_offsets(&self, access: &Access<'_>) -> Result<(), ErrorCode> {
        match *access {
            Access::Commit { member, instance, epoch, is_transactional, version } => {
                let is_stranger = epoch == -1 && member.is_empty() && instance.is_none();
                if epoch < 0 && self.is_empty() || is_transactional && is_stranger {
                    return Ok(());
                }
                let about = self.member(member).ok_or(ErrorCode::UnknownMemberId)?;
                if !is_transactional && about.classic_member_metadata.is_none() && version < 9 {
                    return Err(ErrorCode::UnsupportedVersion);
                }
                if epoch > self.current(member).epoch { Err(stale(about)) } else { Ok(()) }
            }
            Access::Fetch { member, epoch } => {
                let Some(member) = member else {
                    return if epoch < 0 { Ok(()) } else { Err(ErrorCode::UnknownMemberId) };
                };
                let about = self.member(member).ok_or(ErrorCode::UnknownMemberId)?;
                if epoch == self.current(member).epoch { Ok(()) } else { Err(stale(about)) }
            }
            Access::Delete => Ok(()),
            Access::DeleteGroup if self.is_empty() => Ok(()),
            Access::DeleteGroup => Err(ErrorCode::NonEmptyGroup),
        }
    }

    /// Whether a commit that may be made at all may be made of that partition (KIP-1251): one of an older epoch only if the member has
    /// had the partition since then. If not, nothing of the request is committed.
    pub fn check_commit(&self, access: &Access<'_>, topic: Uuid, partition: i32) -> Result<(), ErrorCode> {
        let Access::Commit { member, epoch, .. } = *access else { return Ok(()) };
        let Some(about) = self.member(member) else { return Ok(()) };
        let current = self.current(member);
        if epoch == current.epoch || current.assigned_in(topic, partition).is_some_and(|since| epoch >= since)
        {
            Ok(())
        } else {
            Err(stale(about))
        }
    }

    /// Whether members want that topic, so that what is committed of it has to stay.
    #[must_use]
    pub fn subscribes_to(&self, topic: &str) -> bool {
        self.topics.get(topic) > 0
    }

    /// The records that take away everything about it but its offsets, in Kafka's order.
    #[must_use]
    pub fn tombstones(&self, name: &str) -> Vec<Record> {
        let ids = self.ids();
        let members = || ids.iter();
        let mut records: Vec<_> = members().map(|id| member::current_record(name, id, None)).collect();
        records.extend(members().map(|id| member::target_record(name, id, None)));
        records.push(member::assignment_record(name, None));
        records.extend(members().map(|id| member::about_record(name, id, None)));
        records.extend(self.resolved.keys().map(|text| member::expression_record(name, text, None)));
        records.push(member::partition_metadata_tombstone(name));
        records.push(member::epoch_record(name, None));
        records
    }

    /// Lets a record hold; gives back the one that held before.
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
                Record::ConsumerGroupMemberMetadata(key, before.map(|about| (*about).clone()))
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
            // Not of this kind of group.
            record => record,
        }
    }

    /// Whether no record is left.
    #[must_use]
    pub fn is_gone(&self) -> bool {
        self.epoch.is_none()
            && self.assignment.is_none()
            && self.abouts.is_empty()
            && self.currents.is_empty()
            && self.targets.is_empty()
            && self.resolved.is_empty()
            && self.partition_metadata.is_none()
    }

    /// Takes in what a member says of itself.
    fn describe(&mut self, id: &str, about: Option<About>) -> Option<Arc<About>> {
        let before = self.abouts.remove(id);
        if let Some(before) = &before {
            self.count(before, Counts::remove);
            self.classic_members_count -= usize::from(before.classic_member_metadata.is_some());
            if let Some(instance) = before.instance_id.as_deref()
                && self.static_member(instance) == Some(id)
            {
                self.static_members.remove(instance);
            }
        }
        if let Some(about) = about {
            self.count(&about, Counts::add);
            self.classic_members_count += usize::from(about.classic_member_metadata.is_some());
            if let Some(instance) = about.instance_id.as_deref() {
                self.static_members.insert(instance.to_owned(), id.to_owned());
            }
            self.abouts.insert(id.to_owned(), Arc::new(about));
        }
        before
    }

    fn count(&mut self, about: &About, count: fn(&mut Counts, &str)) {
        about.subscribed_topic_names.iter().for_each(|topic| count(&mut self.topics, topic));
        if let Some(expression) = member::expression(about) {
            count(&mut self.expressions, expression);
        }
        if let Some(assignor) = about.server_assignor.as_deref() {
            count(&mut self.assignors, assignor);
        }
        let protocols = about.classic_member_metadata.iter().flat_map(|classic| &classic.supported_protocols);
        for name in protocols.map(|protocol| &*protocol.name).collect::<BTreeSet<_>>() {
            count(&mut self.classic_protocols, name);
        }
    }
}

fn target(value: ConsumerGroupTargetAssignmentMemberValue) -> Partitions {
    let topic = |topic: TopicPartition| (topic.topic_id, topic.partitions.into_iter().collect());
    value.topic_partitions.into_iter().map(topic).collect()
}

/// How a member is told that its epoch is not the group's.
fn stale(about: &About) -> ErrorCode {
    if about.classic_member_metadata.is_some() {
        ErrorCode::IllegalGeneration
    } else {
        ErrorCode::StaleMemberEpoch
    }
}
