//! ShareGroupHeartbeat v1 (KIP-932): a member joins, subscribes, learns its partitions, and leaves.
//!
//! Every check comes before the first record. A heartbeat waits neither for the share coordinator nor for an
//! assignor's job: a later heartbeat brings the result.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;

use protocol::Uuid;
use protocol::client::share_group_heartbeat::{
    Assignment, ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse, TopicPartitions,
};

use super::assignor::{self, Spec};
use super::group::{self, Current, Group, MemberInfo};
use super::state;
use crate::consumer::assignor::{Partitions, Subscriber};
use crate::events::{self, Cause, SHARE};
use crate::groups::{Groups, World};
use crate::messages::{Client, Output, Response};
use crate::modern::{self, Due, JOIN, LEAVE, Rejection, owned};
use crate::work::{Task, Work};

type Request = ShareGroupHeartbeatRequest<'static>;
type WireResponse = ShareGroupHeartbeatResponse<'static>;

/// The maximum number of topics in one member's subscription. About this many fit in a record under the
/// default `max.message.bytes`.
const TOPICS_COUNT_MAX: usize = 50_000;

/// The error response for a request that is invalid regardless of the group's state.
pub fn validation_error(request: &Request) -> Option<WireResponse> {
    let rack = request.rack_id.as_deref();
    let topics = request.subscribed_topic_names.as_ref();
    let wrong = if let Some(wrong) = modern::blank_id(Some(&request.member_id), &request.group_id, None, rack)
    {
        wrong
    } else if request.member_epoch == JOIN && topics.is_none_or(Vec::is_empty) {
        "SubscribedTopicNames must be set in first request."
    } else if request.member_epoch < LEAVE {
        "MemberEpoch is invalid."
    } else if topics.is_some_and(|topics| topics.len() > TOPICS_COUNT_MAX) {
        "SubscribedTopicNames has too many topics."
    } else {
        return None;
    };
    Some(error_response(Rejection::invalid(wrong)))
}

/// The request has passed [`validation_error`].
pub fn heartbeat(
    groups: &mut Groups,
    world: &World<'_>,
    client: &Client,
    request: &Request,
    out: &mut Vec<Output>,
) -> Response {
    let reply = match request.member_epoch {
        LEAVE => leave(groups, world, request),
        _ => join_or_update(groups, world, client, request, out),
    };
    if let Some(reason) = reply.as_ref().err().and_then(Rejection::fencing) {
        let member = groups.known::<Group>(&request.group_id).member_fields(&request.member_id);
        groups.log(events::member_fenced(&request.group_id, &member, reason));
    }
    groups.write(Vec::new(), out);
    Response::ShareHeartbeat(reply.unwrap_or_else(error_response))
}

/// Applies the records that remove a member, and adds them to the next write.
pub fn remove(groups: &mut Groups, world: &World<'_>, name: &str, id: &str, cause: &Cause) {
    let group = groups.known_mut::<Group>(name);
    group.cancel_timers(id);
    let epoch = group.epoch().saturating_add(1);
    for record in group::member_tombstones(name, id) {
        groups.put(record);
    }
    let hash = metadata_hash(groups, world, name);
    groups.put(group::epoch_record(name, Some((epoch, hash))));
    groups.log(events::rebalance_started(name, SHARE, epoch, cause));
    let group = groups.known_mut::<Group>(name);
    group.rebalance_began.get_or_insert(world.now.mono);
    if group.is_empty() {
        // Timestamp 0 lets the next member get a target assignment without waiting for the assignment
        // interval.
        put_targets(groups, world, name, (epoch, 0), Vec::new());
    }
}

/// Starts the next group epoch, and returns it.
pub fn bump(groups: &mut Groups, world: &World<'_>, name: &str, cause: &Cause) -> i32 {
    let epoch = groups.known::<Group>(name).epoch().saturating_add(1);
    let hash = metadata_hash(groups, world, name);
    groups.put(group::epoch_record(name, Some((epoch, hash))));
    groups.log(events::rebalance_started(name, SHARE, epoch, cause));
    groups.known_mut::<Group>(name).rebalance_began.get_or_insert(world.now.mono);
    epoch
}

/// Applies the targets that a job has computed. The next epoch covers members that joined or left meanwhile.
pub fn assigned(
    groups: &mut Groups,
    world: &World<'_>,
    name: &str,
    (job, epoch): (u64, i32),
    mut targets: Vec<(String, Partitions)>,
) {
    let Some(group) = groups.find_mut::<Group>(name) else { return };
    if group.finish_job(job, epoch) {
        targets.retain(|(id, _)| group.member(id).is_some());
        put_targets(groups, world, name, (epoch, world.now.wall.0), targets);
    }
}

fn error_response(rejection: Rejection) -> WireResponse {
    let error_message = rejection.message.map(Cow::Owned);
    WireResponse { error_code: rejection.error.code(), error_message, ..WireResponse::default() }
}

fn leave(groups: &mut Groups, world: &World<'_>, request: &Request) -> Result<WireResponse, Rejection> {
    let name = &*request.group_id;
    let id = &*request.member_id;
    let missing = || Rejection::no_group(SHARE, name, groups.held.contains_key(name));
    let group = groups.find::<Group>(name).ok_or_else(missing)?;
    group.member(id).ok_or_else(|| Rejection::unknown_member(name, id))?;
    let cause = Cause::by(events::LEFT, group.member_fields(id));
    groups.log(events::member_left(name, &cause));
    remove(groups, world, name, id, &cause);
    Ok(WireResponse { member_id: Some(owned(id)), member_epoch: LEAVE, ..WireResponse::default() })
}

fn join_or_update(
    groups: &mut Groups,
    world: &World<'_>,
    client: &Client,
    request: &Request,
    out: &mut Vec<Output>,
) -> Result<WireResponse, Rejection> {
    let name = &*request.group_id;
    let id = &*request.member_id;
    let is_joining = request.member_epoch == JOIN;
    let before = match groups.find::<Group>(name) {
        Some(group) => {
            check_member(group, world, request)?;
            group.member(id).cloned()
        }
        None if is_joining && !groups.held.contains_key(name) => None,
        None => return Err(Rejection::group_lost(SHARE, name, groups.held.contains_key(name))),
    };
    let info = info(before.as_deref(), client, request);
    let has_new_topics =
        before.as_ref().is_none_or(|before| before.subscribed_topic_names != info.subscribed_topic_names);
    if before.as_deref() != Some(&info) {
        groups.put(group::info_record(name, id, Some(info)));
    }
    let cause = if has_new_topics {
        let reason = if is_joining { events::JOINED } else { events::SUBSCRIPTION_CHANGED };
        Some(Cause::by(reason, groups.known::<Group>(name).member_fields(id)))
    } else {
        find_change(groups, world, name).map(Cause::new)
    };
    if let Some(cause) = &cause {
        bump(groups, world, name, cause);
        groups.rebalances.share += 1;
    }

    let settings = (world.group_settings)(name).share;
    maybe_assign(groups, world, name, settings.assignment_interval_ms, out);
    let has_new_partitions = reconcile(groups, world, name, id, cause.is_some());
    state::maybe_initialize(groups, world, name, out);

    let group = groups.known_mut::<Group>(name);
    let session_end = world.now.mono.after_ms(i64::from(settings.session_timeout_ms));
    group.timers.set(Due::Session(id.to_owned()), session_end);
    let current = group.current(id);
    // A member repeats its subscription after an error, when it may have missed a response.
    let assignment = (has_new_partitions || request.subscribed_topic_names.is_some()).then(|| Assignment {
        topic_partitions: (current.assigned.iter())
            .map(|(id, all)| TopicPartitions { topic_id: *id, partitions: all.iter().copied().collect() })
            .collect(),
    });
    Ok(WireResponse {
        member_id: Some(owned(id)),
        member_epoch: current.epoch,
        heartbeat_interval_ms: settings.heartbeat_interval_ms,
        assignment,
        ..WireResponse::default()
    })
}

fn check_member(group: &Group, world: &World<'_>, request: &Request) -> Result<(), Rejection> {
    let id = &*request.member_id;
    let epoch = request.member_epoch;
    let is_known = group.member(id).is_some();
    modern::check_capacity(SHARE, group.members().len(), is_known, world.settings.share_members_count_max)?;
    let Current { epoch: known, previous_epoch, .. } = *group.current(id);
    if epoch == JOIN {
        Ok(())
    } else if !is_known {
        Err(Rejection::unknown_member(&request.group_id, id))
    } else if epoch > known {
        Err(Rejection::fenced_epoch(SHARE, epoch, known, ""))
    } else if epoch < known && epoch != previous_epoch {
        let detail = format!(", and it does not match the previous member epoch ({previous_epoch})");
        Err(Rejection::fenced_epoch(SHARE, epoch, known, &detail))
    } else {
        Ok(())
    }
}

/// The member's metadata. Fields that the request omits keep their previous values.
fn info(before: Option<&MemberInfo>, client: &Client, request: &Request) -> MemberInfo {
    let subscribed_topic_names = match &request.subscribed_topic_names {
        Some(names) => BTreeSet::from_iter(names).into_iter().cloned().collect(),
        None => before.map_or_default(|before| before.subscribed_topic_names.clone()),
    };
    MemberInfo {
        rack_id: request.rack_id.clone().or_else(|| before?.rack_id.clone()),
        client_id: owned(&client.id),
        client_host: owned(&client.host),
        subscribed_topic_names,
    }
}

fn metadata_hash(groups: &mut Groups, world: &World<'_>, name: &str) -> i64 {
    let mut hashes = std::mem::take(&mut groups.topic_hashes);
    let names = groups.find::<Group>(name).into_iter().flat_map(Group::subscribed_topics);
    let hash = hashes.of(names, world.topics);
    groups.topic_hashes = hashes;
    hash
}

/// Why the group needs a new epoch although no member has changed.
fn find_change(groups: &mut Groups, world: &World<'_>, name: &str) -> Option<&'static str> {
    let seen = groups.known_mut::<Group>(name).seen_topics.replace(world.topics.version());
    if groups.known::<Group>(name).has_changed_topic(world.topics, seen)
        && metadata_hash(groups, world, name) != groups.known::<Group>(name).metadata_hash()
    {
        return Some(events::TOPICS_CHANGED);
    }
    let group = groups.known_mut::<Group>(name);
    if group.epoch() > group.assignment_epoch() || std::mem::replace(&mut group.is_target_checked, true) {
        return None;
    }
    let mut unassigned = assignable(group, world);
    for (topic, partitions) in group.targets.values().flat_map(|target| &**target) {
        if let Some(unassigned) = unassigned.get_mut(topic) {
            partitions.iter().for_each(|partition| _ = unassigned.remove(partition));
        }
    }
    unassigned
        .values()
        .any(|partitions| !partitions.is_empty())
        .then_some("share partitions were initialized")
}

/// The initialized partitions of the subscribed topics.
fn assignable(group: &Group, world: &World<'_>) -> Partitions {
    let topics = group.subscribed_topics().filter_map(|name| world.topics.named(name));
    let initialized = topics.filter_map(|topic| {
        let (_, partitions) = group.partitions().initialized.get(&topic.id)?;
        Some((topic.id, partitions.range(0..topic.partitions).copied().collect()))
    });
    initialized.collect()
}

fn subscribed_ids(info: &MemberInfo, world: &World<'_>) -> BTreeSet<Uuid> {
    info.subscribed_topic_names.iter().filter_map(|name| Some(world.topics.named(name)?.id)).collect()
}

/// Computes a target assignment if the group epoch has none, at most once per `share.assignment.interval.ms`.
/// A large assignment is computed on a worker thread.
fn maybe_assign(groups: &mut Groups, world: &World<'_>, name: &str, interval_ms: i32, out: &mut Vec<Output>) {
    let group = groups.known::<Group>(name);
    let epoch = group.epoch();
    if group.assignment_epoch() >= epoch
        || group.assigning.is_some()
        || !group.may_assign(interval_ms, world.now.wall)
    {
        return;
    }
    let mut spec = Spec { members: Vec::new(), partitions: assignable(group, world) };
    let mut last: Option<(&MemberInfo, Arc<BTreeSet<Uuid>>)> = None;
    for (id, info) in group.members() {
        // Most members have the same subscription as the previous member, so its topic lookup is reused.
        let same = last.filter(|(last, _)| last.subscribed_topic_names == info.subscribed_topic_names);
        let topics = same.map_or_else(|| Arc::new(subscribed_ids(info, world)), |(_, topics)| topics);
        last = Some((info, Arc::clone(&topics)));
        let target = group.target(id).cloned().unwrap_or_default();
        spec.members.push(Subscriber { id: id.clone(), instance_id: None, topics, target });
    }
    let partitions_count: usize = spec.partitions.values().map(BTreeSet::len).sum();
    let subscriptions_count: usize = spec.members.iter().map(|member| 1 + member.topics.len()).sum();
    if world.settings.slices.is_large_assignment(partitions_count + subscriptions_count) {
        let assigning = groups.next_assigning();
        groups.known_mut::<Group>(name).assigning = Some(assigning);
        let task = Task::AssignShare { spec, epoch, job: assigning.job };
        out.push(Output::Compute(Box::new(Work { group: name.to_owned(), task, waiting: None })));
        return;
    }
    let targets = assignor::assign(&spec);
    let targets = spec.members.into_iter().map(|member| member.id).zip(targets).collect();
    put_targets(groups, world, name, (epoch, world.now.wall.0), targets);
}

/// Applies the records of a target assignment, with its epoch and timestamp. This completes the rebalance,
/// since share group members revoke no partitions.
fn put_targets(
    groups: &mut Groups,
    world: &World<'_>,
    name: &str,
    (epoch, timestamp): (i32, i64),
    targets: Vec<(String, Partitions)>,
) {
    for (id, target) in targets {
        if groups.known::<Group>(name).target(&id).map(|before| &**before) != Some(&target) {
            groups.put(group::target_record(name, &id, Some(&target)));
        }
    }
    groups.put(group::assignment_record(name, Some((epoch, timestamp))));
    let group = groups.known_mut::<Group>(name);
    if group.epoch() == epoch
        && let Some(began) = group.rebalance_began.take()
    {
        let count = group.members().len();
        groups.log(events::rebalance_completed(name, SHARE, epoch, count, (began, world.now.mono)));
    }
}

/// Moves the member to its target. Returns whether its partitions have changed.
fn reconcile(groups: &mut Groups, world: &World<'_>, name: &str, id: &str, has_new_epoch: bool) -> bool {
    let group = groups.known::<Group>(name);
    let current = group.current(id);
    let epoch = group.assignment_epoch();
    let Some(info) = group.member(id).filter(|_| has_new_epoch || current.epoch != epoch) else {
        return false;
    };
    // The target may be older than the subscription, or than the deletion of a topic.
    let topics = subscribed_ids(info, world);
    let mut assigned = group.target(id).map_or_default(|target| (**target).clone());
    assigned.retain(|topic, _| topics.contains(topic));
    let has_changed = assigned != current.assigned;
    if has_changed || current.epoch != epoch {
        let previous_epoch = if current.epoch == epoch { current.previous_epoch } else { current.epoch };
        groups.put(group::current_record(name, id, Some(&Current { epoch, previous_epoch, assigned })));
    }
    has_changed
}
