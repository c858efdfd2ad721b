//! Initializes and deletes a share group's state in the share coordinator: for heartbeats,
//! AlterShareGroupOffsets, DeleteShareGroupOffsets and DeleteGroups.
//!
//! Each is an *operation*: a record notes the intent, one request per partition is sent once that record is
//! committed, and a second record notes the result.
//!
//! Invariants:
//! - a group has at most one operation in flight. Administrative requests queue behind it, and joins behind
//!   an administrator's;
//! - a partition that may have state is initializing, initialized or deleting, so that deleting the group
//!   finds it;
//! - a partition is initialized again only in a higher state epoch, which fences the earlier attempt and the
//!   partition's leader.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use protocol::client::alter_share_group_offsets::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse, AlterShareGroupOffsetsResponsePartition,
    AlterShareGroupOffsetsResponseTopic,
};
use protocol::client::delete_groups::DeletableGroupResult;
use protocol::client::delete_share_group_offsets::{
    DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsResponse, DeleteShareGroupOffsetsResponseTopic,
};
use protocol::{ErrorCode, Uuid};

use super::group::{self, Group, NamedPartitions, StatePartitions};
use super::heartbeat;
use crate::events::{self, Cause, SHARE};
use crate::groups::{Groups, World};
use crate::messages::{Client, Output, Request, RequestId, Response, WriteId};
use crate::modern::{EPOCH_FIRST, JOIN, Rejection, owned};
use crate::share_state::{self, SharePartitionKey};
use crate::size::sum_upto;
use crate::topics::Topic;

/// Requests that may queue behind one operation; more are rejected with a retriable error.
const QUEUED_COUNT_MAX: usize = 1_000;
/// The maximum number of share coordinator requests, one per partition, that one operation has in flight.
const IN_FLIGHT_COUNT_MAX: usize = 1_000;
/// The back-off after a failed initialization.
const RETRY_MS: i64 = 1_000;
/// The start offset that lets the partition's leader apply `share.auto.offset.reset`.
const START_UNSET: i64 = -1;
/// What a topic to be initialized costs besides one entry for each partition, mostly for its metadata hash.
const TOPIC_ENTRIES_COUNT: usize = 16;

type Partition = (Uuid, i32);
type Failure = (ErrorCode, Option<Cow<'static, str>>);

/// The operations in flight.
#[derive(Default)]
pub struct Operations {
    /// Keyed by the number of the operation's first share coordinator request. Its other requests are
    /// numbered consecutively.
    by_number: BTreeMap<u64, Operation>,
    by_group: BTreeMap<Arc<str>, u64>,
    next_number: u64,
}

struct Operation {
    group: Arc<str>,
    purpose: Purpose,
    requests: Vec<(Partition, share_state::Operation)>,
    sent_count: usize,
    answered_count: usize,
    failures: BTreeMap<Partition, Failure>,
    /// The newest write when requests to the share coordinator were last emitted. Those requests are dropped
    /// if that write is rolled back.
    depends_on: WriteId,
    queued: Vec<(RequestId, Client, Request)>,
}

enum Purpose {
    Subscribe,
    Alter(RequestId, AlterShareGroupOffsetsResponse<'static>),
    DeleteOffsets(RequestId, DeleteShareGroupOffsetsResponse<'static>),
    DeleteGroup(RequestId),
}

impl Operations {
    /// Queues a request that must wait for its group's operation in flight. Returns the request in `Ok` if it
    /// can be handled now, and in `Err` if the queue is full.
    pub fn admit(
        &mut self,
        name: &str,
        request_id: RequestId,
        client: &Client,
        request: Request,
    ) -> Result<Option<Request>, Box<Request>> {
        let Some(operation) = self.by_group.get(name).and_then(|number| self.by_number.get_mut(number))
        else {
            return Ok(Some(request));
        };
        let waits = match &request {
            Request::AlterShareOffsets(_) | Request::DeleteShareOffsets(_) | Request::Delete(_) => true,
            Request::ShareHeartbeat(heartbeat) => {
                heartbeat.member_epoch == JOIN && !matches!(operation.purpose, Purpose::Subscribe)
            }
            _ => false,
        };
        if !waits {
            return Ok(Some(request));
        }
        if operation.queued.len() >= QUEUED_COUNT_MAX {
            return Err(Box::new(request));
        }
        operation.queued.push((request_id, client.clone(), request));
        Ok(None)
    }

    /// Drops the operations that depend on this write or on a later one. Returns the requests that waited for
    /// them.
    pub fn roll_back(&mut self, from: WriteId) -> Vec<RequestId> {
        let mut rejected = Vec::new();
        for (_, operation) in self.by_number.extract_if(.., |_, operation| operation.depends_on >= from) {
            self.by_group.remove(&operation.group);
            rejected.extend(match operation.purpose {
                Purpose::Subscribe => None,
                Purpose::Alter(request_id, _)
                | Purpose::DeleteOffsets(request_id, _)
                | Purpose::DeleteGroup(request_id) => Some(request_id),
            });
            rejected.extend(operation.queued.into_iter().map(|(request_id, ..)| request_id));
        }
        rejected
    }
}

/// Starts to initialize the subscribed partitions that have no state.
pub fn maybe_initialize(groups: &mut Groups, world: &World<'_>, name: &str, out: &mut Vec<Output>) {
    let group = groups.known::<Group>(name);
    let version = Some(world.topics.version());
    if !group.has_changed_topic(world.topics, group.initialized_at) {
        groups.known_mut::<Group>(name).initialized_at = version;
        return;
    }
    if group.retry_at > world.now.mono || groups.share_operations.by_group.contains_key(name) {
        return;
    }
    let mut partitions = group.partitions().clone();
    let mut starts = Vec::new();
    let mut is_retry = false;
    for topic in group.subscribed_topics().filter_map(|topic| world.topics.named(topic)) {
        // A partition added to an already initialized topic starts at offset 0, since all its records were
        // produced after the group subscribed.
        let start = if partitions.initialized.contains_key(&topic.id) { 0 } else { START_UNSET };
        let is_deleting = partitions.deleting.contains_key(&topic.id);
        for index in 0..topic.partitions {
            if !contains(&partitions.initialized, (topic.id, index)) {
                is_retry |= is_deleting || contains(&partitions.initializing, (topic.id, index));
                mark_initializing(&mut partitions, &topic, index);
                starts.push(((topic.id, index), start));
            }
        }
    }
    if starts.is_empty() {
        groups.known_mut::<Group>(name).initialized_at = version;
        return;
    }
    let state_epoch = match is_retry {
        true => heartbeat::bump(groups, world, name, &Cause::new("retrying to initialize share partitions")),
        false => group.epoch(),
    };
    put_partitions(groups, name, &partitions);
    start(groups, world, name, Purpose::Subscribe, initializations(starts, state_epoch), out);
}

/// AlterShareGroupOffsets. It creates the group if there is none.
pub fn alter_offsets(
    groups: &mut Groups,
    world: &World<'_>,
    request_id: RequestId,
    request: &AlterShareGroupOffsetsRequest<'static>,
    out: &mut Vec<Output>,
) {
    let name = &*request.group_id;
    let mut response = AlterShareGroupOffsetsResponse::default();
    let (epoch, mut partitions) = match empty_group(groups, name) {
        Ok(group) => (group.epoch(), group.partitions().clone()),
        Err(_) if !groups.held.contains_key(name) => (EPOCH_FIRST, StatePartitions::default()),
        Err(Rejection { error, message }) => {
            response.error_code = error.code();
            response.error_message = message.map(Cow::Owned);
            return out.push(Output::Response(request_id, Response::AlterShareOffsets(response)));
        }
    };
    let mut starts = BTreeMap::new();
    for wanted in &request.topics {
        let topic = world.topics.named(&wanted.topic_name);
        let mut rows = Vec::new();
        for row in &wanted.partitions {
            let index = row.partition_index;
            let error = match topic.as_ref().filter(|topic| (0..topic.partitions).contains(&index)) {
                Some(topic) => {
                    if !contains(&partitions.initialized, (topic.id, index)) {
                        mark_initializing(&mut partitions, topic, index);
                    }
                    starts.insert((topic.id, index), row.start_offset);
                    ErrorCode::None
                }
                None => ErrorCode::UnknownTopicOrPartition,
            };
            rows.push(AlterShareGroupOffsetsResponsePartition {
                partition_index: index,
                error_code: error.code(),
                error_message: message_of(error),
            });
        }
        response.responses.push(AlterShareGroupOffsetsResponseTopic {
            topic_name: wanted.topic_name.clone(),
            topic_id: topic.map_or(Uuid::ZERO, |topic| topic.id),
            partitions: rows,
        });
    }
    if starts.is_empty() {
        return out.push(Output::Response(request_id, Response::AlterShareOffsets(response)));
    }
    let epoch = epoch.saturating_add(1);
    groups.put(group::epoch_record(name, Some((epoch, 0))));
    groups.put(group::assignment_record(name, Some((epoch, 0))));
    put_partitions(groups, name, &partitions);
    start(groups, world, name, Purpose::Alter(request_id, response), initializations(starts, epoch), out);
}

/// DeleteShareGroupOffsets.
pub fn delete_offsets(
    groups: &mut Groups,
    world: &World<'_>,
    request_id: RequestId,
    request: &DeleteShareGroupOffsetsRequest<'static>,
    out: &mut Vec<Output>,
) {
    let name = &*request.group_id;
    let mut response = DeleteShareGroupOffsetsResponse::default();
    let mut partitions = match empty_group(groups, name) {
        Ok(group) => group.partitions().clone(),
        Err(Rejection { error, message }) => {
            response.error_code = error.code();
            response.error_message = message.map(Cow::Owned);
            return out.push(Output::Response(request_id, Response::DeleteShareOffsets(response)));
        }
    };
    let mut topics = BTreeSet::new();
    for wanted in &request.topics {
        let id = world.topics.named(&wanted.topic_name).map(|topic| topic.id);
        let unknown = ErrorCode::UnknownTopicOrPartition;
        let (error, error_message) = match id {
            Some(id) if mark_deleting(&mut partitions, id) => {
                topics.insert(id);
                (ErrorCode::None, None)
            }
            Some(_) => (unknown, Some("There is no offset information to delete.".into())),
            None => (unknown, message_of(unknown)),
        };
        response.responses.push(DeleteShareGroupOffsetsResponseTopic {
            topic_name: wanted.topic_name.clone(),
            topic_id: id.filter(|_| error == ErrorCode::None).unwrap_or(Uuid::ZERO),
            error_code: error.code(),
            error_message,
        });
    }
    put_partitions(groups, name, &partitions);
    start(groups, world, name, Purpose::DeleteOffsets(request_id, response), deletions(world, topics), out);
}

/// DeleteGroups of an empty share group: its state is deleted first.
pub fn delete_group(
    groups: &mut Groups,
    world: &World<'_>,
    request_id: RequestId,
    name: &str,
    out: &mut Vec<Output>,
) {
    let mut partitions = groups.known::<Group>(name).partitions().clone();
    let topics: Vec<Uuid> =
        partitions.initializing.keys().chain(partitions.initialized.keys()).copied().collect();
    for topic in topics {
        mark_deleting(&mut partitions, topic);
    }
    put_partitions(groups, name, &partitions);
    let requests = deletions(world, partitions.deleting.into_keys());
    start(groups, world, name, Purpose::DeleteGroup(request_id), requests, out);
}

/// Forgets deleted topics. The share coordinator deletes their state by itself.
pub fn forget_topics(
    groups: &mut Groups,
    name: &str,
    is_deleted: impl Fn(Uuid, &str) -> bool,
    out: &mut Vec<Output>,
) {
    let Some(group) = groups.find::<Group>(name) else { return };
    let mut partitions = group.partitions().clone();
    partitions.initializing.retain(|id, (topic, _)| !is_deleted(*id, topic));
    partitions.initialized.retain(|id, (topic, _)| !is_deleted(*id, topic));
    partitions.deleting.retain(|id, topic| !is_deleted(*id, topic));
    put_partitions(groups, name, &partitions);
    groups.write(Vec::new(), out);
}

impl Groups {
    /// The entries that [`maybe_initialize`] adds to a heartbeat which subscribes to these topics.
    pub(crate) fn initialization_entries_count(
        &self,
        world: &World<'_>,
        name: &str,
        topics: &[Cow<'_, str>],
    ) -> usize {
        let group = self.find::<Group>(name);
        let unchecked = group.filter(|group| group.initialized_at != Some(world.topics.version()));
        if (topics.is_empty() && unchecked.is_none()) || self.share_operations.by_group.contains_key(name) {
            return 0;
        }
        let subscribed = group.into_iter().flat_map(Group::subscribed_topics);
        let counts = topics.iter().map(|name| &**name).chain(subscribed).map(|name| {
            let Some(topic) = world.topics.named(name) else { return 0 };
            let initialized = group.and_then(|group| group.partitions().initialized.get(&topic.id));
            match (topic.partitions as usize).saturating_sub(initialized.map_or(0, |(_, all)| all.len())) {
                0 => 0,
                count => TOPIC_ENTRIES_COUNT + count,
            }
        });
        // A heartbeat with more topics is large in any case.
        let count_max = world.settings.slices.inline_entries_count;
        sum_upto(count_max, counts.take(2 * count_max))
    }

    /// The entries that [`Self::on_share_state`] handles. The last response in flight continues or finishes
    /// its operation.
    #[must_use]
    pub fn share_state_entries_count(&self, world: &World<'_>, number: u64) -> usize {
        let operation = self.share_operations.by_number.range(..=number).next_back().map(|(_, it)| it);
        let Some(operation) = operation.filter(|it| it.answered_count + 1 == it.sent_count) else { return 0 };
        let state_count = self.group(&operation.group).map_or(0, |group| group.state_entries_count(world));
        operation.requests.len() + (1 + operation.queued.len()) * state_count
    }

    /// The share coordinator has responded to the [`Output::ShareState`] of that number.
    pub fn on_share_state(
        &mut self,
        world: &World<'_>,
        number: u64,
        response: share_state::Response,
        out: &mut Vec<Output>,
    ) {
        let Some((&first, operation)) = self.share_operations.by_number.range_mut(..=number).next_back()
        else {
            return;
        };
        // The response may belong to a later operation that was rolled back. Its number is then out of this
        // operation's range.
        let Some((partition, request)) = operation.requests.get((number - first) as usize) else { return };
        let is_gone = response.error == ErrorCode::UnknownTopicOrPartition
            && *request == share_state::Operation::Delete
            && world.topics.with_id(partition.0).is_none();
        if response.error != ErrorCode::None && !is_gone {
            operation.failures.insert(*partition, (response.error, response.message));
        }
        operation.answered_count += 1;
        if operation.answered_count == operation.sent_count {
            proceed(self, world, first, out);
        }
    }
}

fn empty_group<'a>(groups: &'a Groups, name: &str) -> Result<&'a Group, Rejection> {
    match groups.find::<Group>(name) {
        Some(group) if group.is_empty() => Ok(group),
        Some(_) => Err(Rejection::new(ErrorCode::NonEmptyGroup, "The group is not empty.".to_owned())),
        None => Err(Rejection::no_group(SHARE, name, groups.held.contains_key(name))),
    }
}

fn message_of(error: ErrorCode) -> Option<Cow<'static, str>> {
    match error {
        ErrorCode::None => None,
        // Kafka's command-line tools print this error message.
        ErrorCode::UnknownTopicOrPartition => Some("This server does not host this topic-partition.".into()),
        _ => share_state::Response::error(error).message,
    }
}

fn contains(partitions: &NamedPartitions, (topic, index): Partition) -> bool {
    partitions.get(&topic).is_some_and(|(_, indexes)| indexes.contains(&index))
}

fn mark_initializing(partitions: &mut StatePartitions, topic: &Topic, index: i32) {
    // A deletion that was cut short may have left state in any partition of the topic.
    let left = partitions.deleting.remove(&topic.id).map_or(0..0, |_| 0..topic.partitions);
    let entry =
        partitions.initializing.entry(topic.id).or_insert_with(|| (topic.name.clone(), BTreeSet::new()));
    entry.1.extend(left.chain([index]));
}

/// Moves a partition from initializing to initialized. A partition whose topic was deleted meanwhile is no
/// longer initializing, and is not added back.
fn mark_initialized(partitions: &mut StatePartitions, (topic, index): Partition) {
    let Some((name, indexes)) = partitions.initializing.get_mut(&topic) else { return };
    if indexes.remove(&index) {
        partitions
            .initialized
            .entry(topic)
            .or_insert_with(|| (name.clone(), BTreeSet::new()))
            .1
            .insert(index);
    }
    if indexes.is_empty() {
        partitions.initializing.remove(&topic);
    }
}

/// Marks the topic as deleting. Returns whether the share coordinator may have state for it.
fn mark_deleting(partitions: &mut StatePartitions, topic: Uuid) -> bool {
    let known = [partitions.initializing.remove(&topic), partitions.initialized.remove(&topic)];
    partitions.deleting.extend(known.into_iter().flatten().map(|(name, _)| (topic, name)));
    partitions.deleting.contains_key(&topic)
}

fn put_partitions(groups: &mut Groups, name: &str, partitions: &StatePartitions) {
    if groups.known::<Group>(name).partitions() != partitions {
        groups.put(group::partitions_record(name, Some(partitions)));
    }
}

fn initializations(
    starts: impl IntoIterator<Item = (Partition, i64)>,
    state_epoch: i32,
) -> Vec<(Partition, share_state::Operation)> {
    let request = |start_offset| share_state::Operation::Initialize { state_epoch, start_offset };
    starts.into_iter().map(|(partition, start)| (partition, request(start))).collect()
}

/// The record does not list the partitions of a topic marked as deleting, so the state of all its partitions
/// is deleted.
fn deletions(
    world: &World<'_>,
    topics: impl IntoIterator<Item = Uuid>,
) -> Vec<(Partition, share_state::Operation)> {
    let topics = topics.into_iter().filter_map(|id| world.topics.with_id(id));
    let partitions = topics.flat_map(|topic| (0..topic.partitions).map(move |index| (topic.id, index)));
    partitions.map(|partition| (partition, share_state::Operation::Delete)).collect()
}

/// Starts an operation: writes the applied records, and then emits its first share coordinator requests.
fn start(
    groups: &mut Groups,
    world: &World<'_>,
    name: &str,
    purpose: Purpose,
    requests: Vec<(Partition, share_state::Operation)>,
    out: &mut Vec<Output>,
) {
    groups.write(Vec::new(), out);
    let depends_on = groups.newest_write();
    let operations = &mut groups.share_operations;
    let first = operations.next_number;
    let group = Arc::<str>::from(name);
    operations.next_number += requests.len() as u64 + 1;
    operations.by_group.insert(Arc::clone(&group), first);
    let operation = Operation {
        group,
        purpose,
        requests,
        sent_count: 0,
        answered_count: 0,
        failures: BTreeMap::new(),
        depends_on,
        queued: Vec::new(),
    };
    operations.by_number.insert(first, operation);
    proceed(groups, world, first, out);
}

/// Sends the next requests of an operation that has none in flight, or finishes it.
fn proceed(groups: &mut Groups, world: &World<'_>, first: u64, out: &mut Vec<Output>) {
    let Some(mut operation) = groups.share_operations.by_number.remove(&first) else { return };
    if operation.sent_count < operation.requests.len() {
        let unsent = (first..).zip(&operation.requests).skip(operation.sent_count);
        for (number, ((topic, partition), request)) in unsent.take(IN_FLIGHT_COUNT_MAX) {
            let group = Arc::clone(&operation.group);
            let key = SharePartitionKey { group, topic: *topic, partition: *partition };
            out.push(Output::ShareState(number, share_state::Request { key, operation: request.clone() }));
            operation.sent_count += 1;
        }
        operation.depends_on = groups.newest_write();
        groups.share_operations.by_number.insert(first, operation);
        return;
    }
    groups.share_operations.by_group.remove(&operation.group);
    let queued = std::mem::take(&mut operation.queued);
    finish(groups, world, operation, out);
    for (request_id, client, request) in queued {
        groups.request(world, request_id, &client, request, out);
    }
}

fn finish(groups: &mut Groups, world: &World<'_>, operation: Operation, out: &mut Vec<Output>) {
    let Operation { group: name, purpose, requests, failures, .. } = operation;
    if let Some((_, (error, _))) = failures.first_key_value() {
        groups.log(events::share_state_failed(&name, failures.len(), *error));
    }
    let failure_of = |topic: Uuid| failures.range((topic, 0)..=(topic, i32::MAX)).next().map(|(_, it)| it);
    let mut partitions = groups.find::<Group>(&name).map_or_default(|it| it.partitions().clone());
    let response = match purpose {
        Purpose::Subscribe => {
            // A topic is marked as initialized only if all its partitions succeeded. A partition that was
            // retried alone would be mistaken for a newly added partition, and would start at offset 0.
            for (partition, _) in requests.iter().filter(|((topic, _), _)| failure_of(*topic).is_none()) {
                mark_initialized(&mut partitions, *partition);
            }
            if let Some(group) = groups.find_mut::<Group>(&name).filter(|_| !failures.is_empty()) {
                group.retry_at = world.now.mono.after_ms(RETRY_MS);
            }
            None
        }
        Purpose::Alter(request_id, mut response) => {
            for topic in &mut response.responses {
                for row in topic.partitions.iter_mut().filter(|row| row.error_code == ErrorCode::None.code())
                {
                    let partition = (topic.topic_id, row.partition_index);
                    match failures.get(&partition) {
                        Some((error, text)) => {
                            (row.error_code, row.error_message) = (error.code(), text.clone())
                        }
                        None => mark_initialized(&mut partitions, partition),
                    }
                }
            }
            groups.log(events::share_offsets_altered(&name, requests.len() - failures.len()));
            Some((request_id, Response::AlterShareOffsets(response)))
        }
        Purpose::DeleteOffsets(request_id, mut response) => {
            let mut deleted = BTreeSet::new();
            for topic in response.responses.iter_mut().filter(|it| it.error_code == ErrorCode::None.code()) {
                match failure_of(topic.topic_id) {
                    Some((error, text)) => {
                        (topic.error_code, topic.error_message) = (error.code(), text.clone())
                    }
                    None => deleted.extend(partitions.deleting.remove(&topic.topic_id)),
                }
            }
            if !deleted.is_empty() {
                groups.log(events::share_offsets_deleted(&name, &deleted));
            }
            Some((request_id, Response::DeleteShareOffsets(response)))
        }
        Purpose::DeleteGroup(request_id) => {
            let Some((_, (error, error_message))) = failures.into_iter().next() else {
                return groups.delete(request_id, &name, out);
            };
            let result =
                DeletableGroupResult { group_id: owned(&name), error_code: error.code(), error_message };
            Some((request_id, Response::Delete(result)))
        }
    };
    if groups.find::<Group>(&name).is_some() {
        put_partitions(groups, &name, &partitions);
    }
    groups.write(Vec::new(), out);
    out.extend(response.map(|(request_id, response)| Output::Response(request_id, response)));
}
