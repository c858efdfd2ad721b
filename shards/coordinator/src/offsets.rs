//! The committed offsets of all group types.
//!
//! A commit is validated as a whole: against the group and, for a KIP-848 member, against each partition. The
//! accepted offsets are written as one batch. The host checks that their topics exist.
//!
//! OffsetFetch shows no offset with the id of a deleted topic, even if a rollback, a restart or a leader
//! change cut its removal short. Such an offset stays in the log until it expires or is replaced.

use std::collections::BTreeMap;

use protocol::client::offset_commit::{
    OffsetCommitRequest, OffsetCommitResponse, OffsetCommitResponsePartition, OffsetCommitResponseTopic,
};
use protocol::client::offset_delete::{
    OffsetDeleteRequest, OffsetDeleteResponse, OffsetDeleteResponsePartition, OffsetDeleteResponseTopic,
};
use protocol::client::offset_fetch::{
    OffsetFetchRequestGroup, OffsetFetchResponseGroup, OffsetFetchResponsePartitions,
    OffsetFetchResponseTopics,
};
use protocol::group::offset_commit::{OffsetCommitKey, OffsetCommitValue};
use protocol::{ErrorCode, ProducerId, Timestamp, Uuid};

use crate::events;
use crate::groups::{self, Group, Groups, World};
use crate::messages::{Client, Output, RequestId, Response};
use crate::open_offsets::{OpenOffsets, Undo};
use crate::record::Record;

/// The limit on the group and topic names in one request's records: eight times Kafka's default maximum batch
/// size.
const KEYS_SIZE_MAX: usize = 8 << 20;
/// Real applications use shorter group ids. For a longer id, the total key size of the group's offsets is
/// limited too.
const LONG_ID_LEN: usize = 1024;

/// An operation on a group's offsets. Each group type validates it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Access<'a> {
    Commit {
        member: &'a str,
        instance: Option<&'a str>,
        /// The generation or member epoch; negative if the client is not a member.
        epoch: i32,
        /// TxnOffsetCommit.
        is_transactional: bool,
        version: i16,
    },
    Fetch {
        member: Option<&'a str>,
        epoch: i32,
    },
    /// OffsetDelete. `subscribes_to` decides which topics are in use.
    Delete,
    /// DeleteGroups.
    DeleteGroup,
}

impl Access<'_> {
    /// Whether this is an offset commit that a consumer or streams group accepts from a client that is not a
    /// member.
    pub(crate) fn needs_no_member(&self, is_group_empty: bool) -> bool {
        let Self::Commit { member, instance, epoch, is_transactional, .. } = *self else { return false };
        let is_non_member = epoch == -1 && member.is_empty() && instance.is_none();
        epoch < 0 && is_group_empty || is_transactional && is_non_member
    }
}

/// When the retention period of a group's offsets starts.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Retention {
    /// The group is active and its subscriptions are unknown.
    Never,
    SinceCommit,
    /// The group has been empty since this time.
    Since(Timestamp),
}

/// A partition's offsets before a write, for rollback.
#[derive(Debug)]
pub struct Before {
    pub key: OffsetCommitKey<'static>,
    committed: Option<OffsetCommitValue<'static>>,
    open: Undo,
}

/// An offset that is to be written, under its key.
pub type Planned = (OffsetCommitKey<'static>, OffsetCommitValue<'static>);

/// The offsets of one group.
#[derive(Default, Debug)]
pub struct Offsets {
    pub(crate) topics: BTreeMap<String, BTreeMap<i32, OffsetCommitValue<'static>>>,
    open: OpenOffsets,
}

impl Offsets {
    /// Whether there are neither committed nor pending transactional offsets.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.topics.is_empty() && self.open.is_empty()
    }

    /// The number of partitions with a committed offset.
    #[must_use]
    pub fn len(&self) -> usize {
        self.topics.values().map(BTreeMap::len).sum()
    }

    /// The number of partitions with a pending offset of this producer.
    pub(crate) fn open_count(&self, producer: ProducerId) -> usize {
        self.open.count_of(producer)
    }

    /// Applies a record and returns the previous state of its key.
    pub fn apply(
        &mut self,
        key: OffsetCommitKey<'static>,
        value: Option<OffsetCommitValue<'static>>,
    ) -> Before {
        let open = match value {
            Some(_) => self.open.supersede(&key.topic, key.partition),
            None => self.open.remove(&key.topic, key.partition),
        };
        let committed = self.set(&key.topic, key.partition, value);
        Before { key, committed, open }
    }

    fn set(
        &mut self,
        topic: &str,
        partition: i32,
        value: Option<OffsetCommitValue<'static>>,
    ) -> Option<OffsetCommitValue<'static>> {
        match (self.topics.get_mut(topic), value) {
            (Some(partitions), Some(value)) => partitions.insert(partition, value),
            (Some(partitions), None) => {
                let before = partitions.remove(&partition);
                if partitions.is_empty() {
                    self.topics.remove(topic);
                }
                before
            }
            (None, Some(value)) => {
                self.topics.insert(topic.to_owned(), BTreeMap::from([(partition, value)]));
                None
            }
            (None, None) => None,
        }
    }

    /// Rolls back one change. Returns the producers whose pending offsets it restores.
    pub(crate) fn restore(&mut self, before: Before) -> impl Iterator<Item = ProducerId> + use<> {
        let Before { key, committed, open } = before;
        let producers: Vec<ProducerId> = open.producers().collect();
        self.set(&key.topic, key.partition, committed);
        self.open.restore(&key.topic, key.partition, open);
        producers.into_iter()
    }

    fn has(&self, topic: &str, partition: i32) -> bool {
        self.get(topic, partition).is_some() || self.open.has(topic, partition)
    }

    fn get(&self, topic: &str, partition: i32) -> Option<&OffsetCommitValue<'static>> {
        self.topics.get(topic)?.get(&partition)
    }

    /// Adds a pending transactional offset and returns the previous state.
    pub(crate) fn apply_open(
        &mut self,
        producer: ProducerId,
        key: OffsetCommitKey<'static>,
        value: OffsetCommitValue<'static>,
    ) -> Before {
        let committed = self.get(&key.topic, key.partition).cloned();
        let open = self.open.insert(producer, &key.topic, key.partition, value);
        Before { key, committed, open }
    }

    /// Applies or discards a transaction's offsets, and returns the previous state.
    pub(crate) fn end_transaction(
        &mut self,
        group: &str,
        producer: ProducerId,
        is_committed: bool,
    ) -> Vec<Before> {
        let partitions = self.open.of(producer);
        let end = |(topic, partition): (String, i32)| {
            let (effective, open) = self.open.end(producer, &topic, partition, is_committed);
            let committed = match effective {
                Some(value) => self.set(&topic, partition, Some(value)),
                None => self.get(&topic, partition).cloned(),
            };
            Before { key: key(group, &topic, partition), committed, open }
        };
        partitions.into_iter().map(end).collect()
    }

    /// Whether a partition has committed or pending transactional offsets, and all of them satisfy the
    /// predicate.
    pub(crate) fn has_only(
        &self,
        topic: &str,
        partition: i32,
        matches: impl FnMut(&OffsetCommitValue<'static>) -> bool,
    ) -> bool {
        let mut values = self.get(topic, partition).into_iter().chain(self.open.values(topic, partition));
        self.has(topic, partition) && values.all(matches)
    }

    /// One partition's entry in an OffsetFetch response.
    fn fetch(
        &self,
        topic: &FetchedTopic<'_>,
        partition_index: i32,
        require_stable: bool,
    ) -> OffsetFetchResponsePartitions<'static> {
        let is_unstable = require_stable && self.open.has(topic.name, partition_index);
        let value = self.get(topic.name, partition_index).filter(|_| !is_unstable);
        let error = if is_unstable { ErrorCode::UnstableOffsetCommit } else { ErrorCode::None };
        OffsetFetchResponsePartitions { error_code: error.code(), ..fetched(topic, partition_index, value) }
    }

    /// Tombstones for the partitions whose offsets all satisfy `fits`, since a tombstone also removes pending
    /// transactional offsets. The last argument of `fits` is whether the partition has such pending offsets.
    pub(crate) fn tombstones(
        &self,
        group: &str,
        mut fits: impl FnMut(&str, &OffsetCommitValue<'static>, bool) -> bool,
    ) -> Vec<Record> {
        let mut records = Vec::new();
        for (topic, partitions) in &self.topics {
            for (partition, value) in partitions {
                let mut open = self.open.values(topic, *partition).peekable();
                if fits(topic, value, open.peek().is_some()) && open.all(|value| fits(topic, value, true)) {
                    records.push(tombstone(group, topic, *partition));
                }
            }
        }
        for (topic, partition) in self.open.partitions() {
            let is_open_only = self.get(topic, partition).is_none();
            if is_open_only && self.has_only(topic, partition, |value| fits(topic, value, true)) {
                records.push(tombstone(group, topic, partition));
            }
        }
        records
    }
}

fn key(group: &str, topic: &str, partition: i32) -> OffsetCommitKey<'static> {
    OffsetCommitKey { group: group.to_owned().into(), topic: topic.to_owned().into(), partition }
}

fn tombstone(group: &str, topic: &str, partition: i32) -> Record {
    Record::OffsetCommit(key(group, topic, partition), None)
}

/// OffsetCommit.
pub fn commit(
    groups: &mut Groups,
    world: &World<'_>,
    request_id: RequestId,
    client: &Client,
    request: OffsetCommitRequest<'static>,
    out: &mut Vec<Output>,
) {
    let (records, response) = match plan_commit(groups, world, client.version, false, &request) {
        Ok((offsets, topics)) => {
            let record = |(key, value)| Record::OffsetCommit(key, Some(value));
            let response = OffsetCommitResponse { topics, ..OffsetCommitResponse::default() };
            (offsets.into_iter().map(record).collect(), response)
        }
        Err(error) => (Vec::new(), error_response(&request, error)),
    };
    groups.write(records, out);
    out.push(Output::Response(request_id, Response::Commit(response)));
}

/// Validates a commit and returns its offsets and response entries. A stale epoch for one partition rejects
/// the whole request.
pub(crate) fn plan_commit(
    groups: &mut Groups,
    world: &World<'_>,
    version: i16,
    is_transactional: bool,
    request: &OffsetCommitRequest<'static>,
) -> Result<(Vec<Planned>, Vec<OffsetCommitResponseTopic<'static>>), ErrorCode> {
    let epoch = request.generation_id_or_member_epoch;
    let access = Access::Commit {
        member: &request.member_id,
        instance: request.group_instance_id.as_deref(),
        epoch,
        is_transactional,
        version,
    };
    let knows_missing_groups = version >= if is_transactional { 6 } else { 9 };
    let has_topic_ids = version >= if is_transactional { 6 } else { 10 };
    let mut held = groups.held.get_mut(&*request.group_id);
    match &mut held {
        Some(held) => held.check_offsets(&access)?,
        None if epoch < 0 => {}
        None if knows_missing_groups => return Err(ErrorCode::GroupIdNotFound),
        None => return Err(ErrorCode::IllegalGeneration),
    }
    let rows = request.topics.iter().map(|topic| (&*topic.name, topic.partitions.len()));
    check_keys_size(&request.group_id, rows)?;
    // Bound the group's total too, since all its offsets are eventually deleted together.
    if request.group_id.len() > LONG_ID_LEN
        && let Some(held) = &held
    {
        check_keys_size(&request.group_id, [("", held.offsets.len())].into_iter())?;
    }
    let mut group = held.and_then(|held| held.group.as_mut());
    if let Some(Group::Classic(group)) = group.as_mut().filter(|_| !is_transactional) {
        group.committed_by(&request.member_id, world.now);
    }

    let now = world.now.wall.0;
    let expire_timestamp =
        if request.retention_time_ms == -1 { -1 } else { now.wrapping_add(request.retention_time_ms) };
    let mut offsets = Vec::new();
    let mut responses = Vec::new();
    for topic in &request.topics {
        // The topic can be re-created while a commit waits. The late commit must not replace an offset of the
        // new topic.
        let is_replaced = !topic.topic_id.is_zero()
            && world.topics.named(&topic.name).is_some_and(|current| current.id != topic.topic_id);
        let mut partitions = Vec::new();
        for partition in &topic.partitions {
            let metadata = partition.committed_metadata.as_deref().unwrap_or_default();
            let error = if is_replaced && has_topic_ids {
                ErrorCode::UnknownTopicId
            } else if is_replaced {
                ErrorCode::UnknownTopicOrPartition
            } else if is_longer(metadata, world.settings.offset_metadata_size_max) {
                ErrorCode::OffsetMetadataTooLarge
            } else {
                ErrorCode::None
            };
            partitions.push(OffsetCommitResponsePartition {
                partition_index: partition.partition_index,
                error_code: error.code(),
            });
            if error != ErrorCode::None {
                continue;
            }
            match &group {
                Some(Group::Consumer(group)) => {
                    group.check_commit(&access, topic.topic_id, partition.partition_index)?
                }
                Some(Group::Streams(group)) => {
                    group.check_commit(&access, &topic.name, partition.partition_index)?
                }
                Some(Group::Classic(_) | Group::Share(_)) | None => {}
            }
            let key = OffsetCommitKey {
                group: request.group_id.clone(),
                topic: topic.name.clone(),
                partition: partition.partition_index,
            };
            let value = OffsetCommitValue {
                offset: partition.committed_offset,
                leader_epoch: partition.committed_leader_epoch,
                metadata: metadata.to_owned().into(),
                commit_timestamp: now,
                expire_timestamp,
                topic_id: topic.topic_id,
            };
            offsets.push((key, value));
        }
        responses.push(OffsetCommitResponseTopic {
            name: topic.name.clone(),
            topic_id: topic.topic_id,
            partitions,
        });
    }
    Ok((offsets, responses))
}

/// Every record repeats the group and topic names. An oversized write gets the log's error before its records
/// are built.
fn check_keys_size<'a>(group: &str, rows: impl Iterator<Item = (&'a str, usize)>) -> Result<(), ErrorCode> {
    let size: usize = rows.map(|(topic, count)| (group.len() + topic.len()) * count).sum();
    if size > KEYS_SIZE_MAX { Err(ErrorCode::UnknownServerError) } else { Ok(()) }
}

/// Java counts the characters of a string in units of UTF-16.
fn is_longer(text: &str, max: i32) -> bool {
    let max = usize::try_from(max).unwrap_or(0);
    text.len() > max && text.encode_utf16().count() > max
}

/// The response to an OffsetCommit that is rejected as a whole.
#[must_use]
pub fn error_response(
    request: &OffsetCommitRequest<'static>,
    error: ErrorCode,
) -> OffsetCommitResponse<'static> {
    let topics = request.topics.iter().map(|topic| OffsetCommitResponseTopic {
        name: topic.name.clone(),
        topic_id: topic.topic_id,
        partitions: (topic.partitions.iter())
            .map(|partition| OffsetCommitResponsePartition {
                partition_index: partition.partition_index,
                error_code: error.code(),
            })
            .collect(),
    });
    OffsetCommitResponse { topics: topics.collect(), ..OffsetCommitResponse::default() }
}

/// A topic of an OffsetFetch.
struct FetchedTopic<'a> {
    name: &'a str,
    /// None if no topic has that name.
    id: Option<Uuid>,
}

impl<'a> FetchedTopic<'a> {
    /// `id` is the topic id in the request, or zero if the request has none.
    fn new(world: &World<'_>, name: &'a str, id: Uuid) -> Self {
        let id = if id.is_zero() { world.topics.named(name).map(|topic| topic.id) } else { Some(id) };
        Self { name, id }
    }

    /// Whether the offset is of this topic, and not of a deleted one with its name. An old record without a
    /// topic id is shown, as in Kafka.
    fn owns(&self, value: &OffsetCommitValue<'_>) -> bool {
        value.topic_id.is_zero() || self.id == Some(value.topic_id)
    }
}

fn fetched(
    topic: &FetchedTopic<'_>,
    partition_index: i32,
    value: Option<&OffsetCommitValue<'static>>,
) -> OffsetFetchResponsePartitions<'static> {
    let value = value.filter(|value| topic.owns(value));
    OffsetFetchResponsePartitions {
        partition_index,
        committed_offset: value.map_or(-1, |value| value.offset),
        committed_leader_epoch: value.map_or(-1, |value| value.leader_epoch),
        metadata: Some(value.map_or_else(|| "".into(), |value| value.metadata.clone())),
        error_code: ErrorCode::None.code(),
    }
}

/// OffsetFetch of one group, as of the high watermark.
pub fn fetch_committed(
    groups: &Groups,
    world: &World<'_>,
    request_id: RequestId,
    request: &OffsetFetchRequestGroup<'static>,
    out: &mut Vec<Output>,
) {
    // Uncommitted writes are visited newest first. The value that remains for a partition is therefore the
    // one before its oldest uncommitted write, which is the value at the high watermark.
    let mut values = BTreeMap::new();
    for before in groups.uncommitted.of_group(&request.group_id) {
        if let groups::Before::Offset(before) = before {
            values.insert((&*before.key.topic, before.key.partition), before.committed.as_ref());
        }
    }
    if values.is_empty() {
        return fetch(groups, world, request_id, request, false, out);
    }
    let offsets = groups.held.get(&*request.group_id).map(|held| &held.offsets);
    let mut topics = Vec::<OffsetFetchResponseTopics<'static>>::new();
    if let Some(wanted) = &request.topics {
        for topic in wanted {
            let current = FetchedTopic::new(world, &topic.name, topic.topic_id);
            let partition = |index: &i32| {
                let value = values.get(&(&*topic.name, *index)).copied();
                fetched(&current, *index, value.unwrap_or_else(|| offsets?.get(&topic.name, *index)))
            };
            let partitions = topic.partition_indexes.iter().map(partition).collect();
            topics.push(OffsetFetchResponseTopics {
                name: topic.name.clone(),
                topic_id: topic.topic_id,
                partitions,
            });
        }
    } else {
        for (topic, partitions) in offsets.iter().flat_map(|offsets| &offsets.topics) {
            for (index, value) in partitions {
                values.entry((topic, *index)).or_insert(Some(value));
            }
        }
        let values: Vec<_> = values.into_iter().filter_map(|(key, value)| Some((key, value?))).collect();
        for rows in values.chunk_by(|((one, _), _), ((next, _), _)| one == next) {
            let ((name, _), _) = rows[0];
            let partitions = rows.iter().map(|((_, index), value)| (*index, *value));
            topics.extend(whole_topic(world, name, partitions, |topic, index, value| {
                fetched(topic, index, Some(value))
            }));
        }
    }
    let group_id = request.group_id.clone();
    let response = OffsetFetchResponseGroup { group_id, topics, ..OffsetFetchResponseGroup::default() };
    out.push(Output::Response(request_id, Response::Fetch(response)));
}

/// OffsetFetch for one group. An unknown group has no offsets.
pub fn fetch(
    groups: &Groups,
    world: &World<'_>,
    request_id: RequestId,
    request: &OffsetFetchRequestGroup<'static>,
    require_stable: bool,
    out: &mut Vec<Output>,
) {
    let mut response = OffsetFetchResponseGroup {
        group_id: request.group_id.clone(),
        ..OffsetFetchResponseGroup::default()
    };
    let held = groups.held.get(&*request.group_id);
    let access = Access::Fetch { member: request.member_id.as_deref(), epoch: request.member_epoch };
    if let Some(Err(error)) = held.map(|held| held.check_offsets(&access)) {
        response.error_code = error.code();
    } else {
        let nothing = Offsets::default();
        let offsets = held.map_or(&nothing, |held| &held.offsets);
        if let Some(topics) = &request.topics {
            response.topics.extend(topics.iter().map(|topic| {
                let current = FetchedTopic::new(world, &topic.name, topic.topic_id);
                OffsetFetchResponseTopics {
                    name: topic.name.clone(),
                    topic_id: topic.topic_id,
                    partitions: (topic.partition_indexes.iter())
                        .map(|partition| offsets.fetch(&current, *partition, require_stable))
                        .collect(),
                }
            }));
        } else {
            response.topics.extend(offsets.topics.iter().filter_map(|(name, partitions)| {
                let partitions = partitions.iter().map(|(index, value)| (*index, value));
                whole_topic(world, name, partitions, |topic, index, _| {
                    offsets.fetch(topic, index, require_stable)
                })
            }));
        }
    }
    out.push(Output::Response(request_id, Response::Fetch(response)));
}

/// One topic in the response to an OffsetFetch of all topics; none if all of its offsets belong to a deleted
/// topic.
fn whole_topic<'a>(
    world: &World<'_>,
    name: &str,
    offsets: impl Iterator<Item = (i32, &'a OffsetCommitValue<'static>)>,
    row: impl Fn(&FetchedTopic<'_>, i32, &OffsetCommitValue<'static>) -> OffsetFetchResponsePartitions<'static>,
) -> Option<OffsetFetchResponseTopics<'static>> {
    let topic = FetchedTopic::new(world, name, Uuid::ZERO);
    let offsets = offsets.filter(|(_, value)| topic.owns(value));
    let partitions: Vec<_> = offsets.map(|(index, value)| row(&topic, index, value)).collect();
    let name = name.to_owned().into();
    (!partitions.is_empty()).then_some(OffsetFetchResponseTopics { name, topic_id: Uuid::ZERO, partitions })
}

/// OffsetDelete. Offsets of subscribed topics are kept.
pub fn delete(
    groups: &mut Groups,
    request_id: RequestId,
    request: &OffsetDeleteRequest<'static>,
    out: &mut Vec<Output>,
) {
    let mut response = OffsetDeleteResponse::default();
    let mut records = Vec::new();
    let held = groups.held.get(&*request.group_id).ok_or(ErrorCode::GroupIdNotFound);
    let rows = request.topics.iter().map(|topic| (&*topic.name, topic.partitions.len()));
    let fits = check_keys_size(&request.group_id, rows);
    match held.and_then(|held| held.check_offsets(&Access::Delete).and(fits).map(|()| held)) {
        Err(error) => response.error_code = error.code(),
        Ok(held) => {
            for topic in &request.topics {
                let is_wanted = held.subscribes_to(&topic.name);
                let error = if is_wanted { ErrorCode::GroupSubscribedToTopic } else { ErrorCode::None };
                let mut partitions = Vec::new();
                for partition in &topic.partitions {
                    let partition_index = partition.partition_index;
                    partitions
                        .push(OffsetDeleteResponsePartition { partition_index, error_code: error.code() });
                    if !is_wanted && held.offsets.has(&topic.name, partition_index) {
                        records.push(tombstone(&request.group_id, &topic.name, partition_index));
                    }
                }
                response.topics.push(OffsetDeleteResponseTopic { name: topic.name.clone(), partitions });
            }
        }
    }
    let event = events::offsets_deleted(&request.group_id, "OffsetDelete request", &records);
    groups.write(records, out);
    out.extend(event.map(Output::Log));
    out.push(Output::Response(request_id, Response::DeleteOffsets(response)));
}
