//! Members of a KIP-848 group that use the classic protocol (online migration).
//!
//! Their generation is the member epoch, and none is ever the leader. JoinGroup runs one reconciliation step
//! and SyncGroup returns its result. Heartbeat returns REBALANCE_IN_PROGRESS when another step is due.

use std::borrow::Cow;
use std::collections::BTreeSet;

use protocol::client::consumer_group_heartbeat::TopicPartitions;
use protocol::client::heartbeat::{HeartbeatRequest, HeartbeatResponse};
use protocol::client::join_group::{JoinGroupRequest, JoinGroupResponse};
use protocol::client::leave_group::{LeaveGroupRequest, LeaveGroupResponse, MemberResponse};
use protocol::client::sync_group::{SyncGroupRequest, SyncGroupResponse};
use protocol::group::consumer_group_member_metadata::ClassicMemberMetadata;
use protocol::{ErrorCode, Uuid};

use super::group::Group;
use super::heartbeat::check_capacity;
use super::member::{self, MemberInfo, State};
use super::{Rejection, embedded, membership, migration};
use crate::events::{self, Cause, MemberFields};
use crate::groups::{Groups, World};
use crate::messages::{Client, Output, RequestId, Response};
use crate::modern::Due;
use crate::settings::Migration;
use crate::work::Work;
use crate::{checks, classic};

/// Handles a classic JoinGroup for a non-empty KIP-848 group.
pub fn join(
    groups: &mut Groups,
    world: &World<'_>,
    request_id: RequestId,
    client: &Client,
    request: JoinGroupRequest<'static>,
    out: &mut Vec<Output>,
) {
    let response = try_join(groups, world, client, &request, out)
        .unwrap_or_else(|rejection| classic::error_response(client.version, "", rejection.error));
    groups.write(Vec::new(), out);
    out.push(Output::Response(request_id, Response::Join(response)));
}

fn try_join(
    groups: &mut Groups,
    world: &World<'_>,
    client: &Client,
    request: &JoinGroupRequest<'static>,
    out: &mut Vec<Output>,
) -> Result<JoinGroupResponse<'static>, Rejection> {
    let name = &*request.group_id;
    let instance = request.group_instance_id.as_deref();
    // JoinGroup v0 uses the session timeout as the rebalance timeout.
    let rebalance_timeout_ms =
        if client.version == 0 { request.session_timeout_ms } else { request.rebalance_timeout_ms };
    if world.settings.consumer_migration == Migration::Disabled {
        return Err(Rejection { error: ErrorCode::InconsistentGroupProtocol, message: None });
    }
    let is_unknown = request.member_id.is_empty();
    let id =
        if is_unknown { Uuid::random(&mut groups.rng).to_string() } else { request.member_id.to_string() };
    let group = membership::group(groups, name);
    let old = instance.and_then(|instance| group.static_member(instance)).map(str::to_owned);
    check_capacity(group.members().len(), old.is_some() || group.member(&id).is_some(), world.settings)?;
    check_protocols(group, request)?;
    if is_unknown && instance.is_none() && client.version >= 4 {
        return Ok(classic::error_response(client.version, &id, ErrorCode::MemberIdRequired));
    }
    if let Some(instance) = instance.filter(|_| !is_unknown) {
        group.check_instance(instance, &id)?;
    }
    let malformed = Rejection { error: ErrorCode::InconsistentGroupProtocol, message: None };
    let first = request.protocols.first().ok_or_else(|| malformed.clone())?;
    let subscription = embedded::subscription(&first.metadata).ok_or(malformed)?;
    let owned: Vec<TopicPartitions> = subscription
        .owned_partitions
        .iter()
        .filter_map(|topic| {
            let topic_id = world.topics.named(&topic.topic)?.id;
            Some(TopicPartitions { topic_id, partitions: topic.partitions.clone() })
        })
        .collect();
    // Replacing the last KIP-848 member downgrades the group.
    let is_last = |old: &String| {
        let is_classic = group.member(old).is_some_and(|info| info.classic_member_metadata.is_some());
        !is_classic && migration::may_downgrade(group, &BTreeSet::from([old.clone()]), 1, world.settings)
    };
    let downgrades = old.as_ref().is_some_and(is_last);
    let epoch_before = group.epoch();

    let cause = |reason| {
        let member = MemberFields {
            id: id.clone(),
            instance_id: instance.map(str::to_owned),
            client_id: client.id.clone(),
            client_host: client.host.clone(),
        };
        Cause::by(reason, member).with_client_reason(request.reason.as_deref())
    };
    groups.deferred.supersede(name, &id);
    if let Some(old) = old.filter(|_| is_unknown) {
        groups.log(events::member_replaced(name, &old, &cause("static member rejoined")));
        membership::replace(groups, name, &old, &id);
    }
    let before = membership::group(groups, name).member(&id).map(|info| (**info).clone());
    let reason = if before.is_none() { events::JOINED } else { events::SUBSCRIPTION_CHANGED };
    let info = MemberInfo {
        instance_id: request.group_instance_id.clone(),
        rack_id: subscription.rack_id.filter(|rack| !rack.is_empty()),
        rebalance_timeout_ms,
        subscribed_topic_names: member::in_order(subscription.topics),
        client_id: Cow::Owned(client.id.clone()),
        client_host: Cow::Owned(client.host.clone()),
        classic_member_metadata: Some(migration::classic_metadata(
            request.session_timeout_ms,
            &request.protocols,
        )),
        ..member::empty_info()
    };
    let info = match before {
        Some(before) => MemberInfo {
            instance_id: info.instance_id.or(before.instance_id),
            server_assignor: before.server_assignor,
            ..info
        },
        None => info,
    };
    let last_match = membership::last_match(groups, name);
    let change = membership::describe(groups, name, &id, info);
    membership::maybe_match(groups, world, client, name, last_match, change, out);
    let is_new = change.names || change.expression;
    membership::maybe_bump(groups, world, name, is_new.then(|| cause(reason)));
    let group = membership::group(groups, name);
    let lacks_target = downgrades && group.assignment_epoch() < group.epoch();
    if !downgrades && let Some(task) = membership::maybe_assign(groups, world, name) {
        // The JoinGroup does not wait for the assignment job. A later Heartbeat response makes the member
        // rejoin for the result.
        out.push(Output::Compute(Box::new(Work { group: name.to_owned(), task, waiting: None })));
    }
    let generation = if lacks_target {
        membership::group(groups, name).current(&id).epoch
    } else {
        membership::reconcile(groups, world, name, &id, is_new, Some(&owned)).epoch
    };
    if downgrades {
        // A stable classic group never asks members to rejoin, so an unreconciled member would never get its
        // remaining partitions.
        let rebalances = lacks_target || !membership::group(groups, name).is_reconciled();
        let cause = rebalances.then(|| cause("static member rejoined"));
        migration::downgrade(groups, world, name, &BTreeSet::new(), epoch_before, cause.as_ref(), out);
    } else {
        let now = world.now.mono;
        let timers = &mut membership::group_mut(groups, name).timers;
        timers.cancel(&Due::Join(id.clone()));
        timers.set(Due::Session(id.clone()), now.after_ms(i64::from(request.session_timeout_ms)));
        timers.set(Due::Sync(id.clone()), now.after_ms(i64::from(rebalance_timeout_ms)));
    }
    Ok(JoinGroupResponse {
        member_id: Cow::Owned(id),
        generation_id: generation,
        protocol_type: Some(Cow::Borrowed("consumer")),
        protocol_name: Some(first.name.clone()),
        ..JoinGroupResponse::default()
    })
}

/// Checks that the member shares a protocol with all other classic members.
fn check_protocols(group: &Group, request: &JoinGroupRequest<'static>) -> Result<(), Rejection> {
    let is_shared = request.protocols.iter().any(|protocol| group.is_common_protocol(&protocol.name));
    if request.protocol_type == "consumer" && is_shared {
        Ok(())
    } else {
        Err(Rejection { error: ErrorCode::InconsistentGroupProtocol, message: None })
    }
}

/// Looks up a classic member and validates its generation.
fn find<'a>(
    group: &'a Group,
    name: &str,
    id: &str,
    instance: Option<&str>,
    generation: i32,
) -> Result<(&'a MemberInfo, &'a ClassicMemberMetadata<'static>), Rejection> {
    if let Some(instance) = instance {
        group.check_instance(instance, id)?;
    }
    let info = group.member(id).ok_or_else(|| Rejection::unknown_member(name, id))?;
    let Some(classic) = &info.classic_member_metadata else {
        return Err(Rejection::unknown_member(name, id));
    };
    if group.current(id).epoch != generation {
        return Err(Rejection { error: ErrorCode::IllegalGeneration, message: None });
    }
    Ok((info, classic))
}

/// Returns REBALANCE_IN_PROGRESS and starts the member's rebalance timeout.
fn request_rejoin(group: &mut Group, world: &World<'_>, id: &str, rebalance_timeout_ms: i32) -> Rejection {
    let due = Due::Join(id.to_owned());
    if group.timers.get(&due).is_none() {
        group.timers.set(due, world.now.mono.after_ms(i64::from(rebalance_timeout_ms)));
    }
    Rejection { error: ErrorCode::RebalanceInProgress, message: None }
}

pub fn sync(
    groups: &mut Groups,
    world: &World<'_>,
    request_id: RequestId,
    _client: &Client,
    request: SyncGroupRequest<'static>,
    out: &mut Vec<Output>,
) {
    let response = try_sync(groups, world, &request).unwrap_or_else(|rejection| SyncGroupResponse {
        error_code: rejection.error.code(),
        ..SyncGroupResponse::default()
    });
    out.push(Output::Response(request_id, Response::Sync(response)));
}

fn try_sync(
    groups: &mut Groups,
    world: &World<'_>,
    request: &SyncGroupRequest<'static>,
) -> Result<SyncGroupResponse<'static>, Rejection> {
    let id = &*request.member_id;
    let group = membership::group_mut(groups, &request.group_id);
    let instance = request.group_instance_id.as_deref();
    let (info, classic) = find(group, &request.group_id, id, instance, request.generation_id)?;
    let first = classic.supported_protocols.first();
    let is_type = request.protocol_type.as_deref().is_none_or(|name| name == "consumer");
    let is_name =
        request.protocol_name.as_ref().is_none_or(|name| first.is_some_and(|first| first.name == *name));
    if !is_type || !is_name {
        return Err(Rejection { error: ErrorCode::InconsistentGroupProtocol, message: None });
    }
    let current = group.current(id);
    if group.assignment_epoch() > current.epoch && current.state != State::UnrevokedPartitions {
        let timeout_ms = info.rebalance_timeout_ms;
        return Err(request_rejoin(group, world, id, timeout_ms));
    }
    let version = first.and_then(|first| embedded::version(&first.metadata)).unwrap_or(0);
    let assigned =
        current.assigned.iter().map(|(topic, partitions)| (*topic, partitions.keys().copied().collect()));
    let assignment = embedded::write_assignment(version, &assigned.collect(), world.topics);
    let session_end = world.now.mono.after_ms(i64::from(classic.session_timeout_ms));
    group.timers.cancel(&Due::Sync(id.to_owned()));
    group.timers.set(Due::Session(id.to_owned()), session_end);
    Ok(SyncGroupResponse {
        protocol_type: request.protocol_type.clone(),
        protocol_name: request.protocol_name.clone(),
        assignment: Cow::Owned(assignment),
        ..SyncGroupResponse::default()
    })
}

pub fn heartbeat(
    groups: &mut Groups,
    world: &World<'_>,
    request_id: RequestId,
    _client: &Client,
    request: HeartbeatRequest<'static>,
    out: &mut Vec<Output>,
) {
    let name = &*request.group_id;
    let group = membership::group(groups, name);
    if group.classic_members_count() == group.members().len() {
        // The migration policy may prevent the downgrade of a group that has only classic members. No
        // ConsumerGroupHeartbeat arrives then, so this Heartbeat must trigger the next target assignment.
        membership::maybe_bump(groups, world, name, None);
        if let Some(task) = membership::maybe_assign(groups, world, name) {
            out.push(Output::Compute(Box::new(Work { group: name.to_owned(), task, waiting: None })));
        }
        groups.write(Vec::new(), out);
    }
    let error =
        try_heartbeat(groups, world, &request).err().map_or(ErrorCode::None, |rejection| rejection.error);
    let response = HeartbeatResponse { error_code: error.code(), ..HeartbeatResponse::default() };
    out.push(Output::Response(request_id, Response::Heartbeat(response)));
}

fn try_heartbeat(
    groups: &mut Groups,
    world: &World<'_>,
    request: &HeartbeatRequest<'static>,
) -> Result<(), Rejection> {
    let id = &*request.member_id;
    let group = membership::group_mut(groups, &request.group_id);
    let instance = request.group_instance_id.as_deref();
    let (info, classic) = find(group, &request.group_id, id, instance, request.generation_id)?;
    let session_end = world.now.mono.after_ms(i64::from(classic.session_timeout_ms));
    let rebalance_timeout_ms = info.rebalance_timeout_ms;
    let current = group.current(id);
    let has_step = match current.state {
        State::UnrevokedPartitions => true,
        State::UnreleasedPartitions => !waits_for_others(group, id),
        State::Stable | State::Unknown => false,
    };
    let joins = current.epoch < group.assignment_epoch() || has_step;
    group.timers.set(Due::Session(id.to_owned()), session_end);
    if joins { Err(request_rejoin(group, world, id, rebalance_timeout_ms)) } else { Ok(()) }
}

/// Whether other members still own partitions of this member's target.
fn waits_for_others(group: &Group, id: &str) -> bool {
    let assigned = &group.current(id).assigned;
    let has =
        |topic: &Uuid, partition: &i32| assigned.get(topic).is_some_and(|own| own.contains_key(partition));
    group.target(id).is_some_and(|target| {
        target.iter().any(|(topic, partitions)| {
            partitions.iter().any(|partition| !has(topic, partition) && group.is_taken(*topic, *partition))
        })
    })
}

/// Handles LeaveGroup. An admin client may remove members of either protocol with it.
pub fn leave(
    groups: &mut Groups,
    world: &World<'_>,
    request_id: RequestId,
    client: &Client,
    request: LeaveGroupRequest<'static>,
    out: &mut Vec<Output>,
) {
    let name = &*request.group_id;
    let group = membership::group(groups, name);
    let mut gone = BTreeSet::new();
    let mut responses = Vec::new();
    let mut causes = Vec::new();
    for member in request.members {
        let found = match member.group_instance_id.as_deref() {
            Some(instance) if !member.member_id.is_empty() => group
                .check_instance(instance, &member.member_id)
                .map(|()| member.member_id.to_string())
                .map_err(|rejection| rejection.error),
            Some(instance) => {
                group.static_member(instance).map(str::to_owned).ok_or(ErrorCode::UnknownMemberId)
            }
            None if group.member(&member.member_id).is_some() => Ok(member.member_id.to_string()),
            None => Err(ErrorCode::UnknownMemberId),
        };
        let error = found.as_ref().err().copied().unwrap_or(ErrorCode::None);
        if let Ok(id) = found {
            let reason = if member.member_id.is_empty() { events::REMOVED } else { events::LEFT };
            let cause =
                Cause::by(reason, group.member_fields(&id)).with_client_reason(member.reason.as_deref());
            causes.extend(gone.insert(id).then_some(cause));
        }
        responses.push(MemberResponse {
            member_id: member.member_id,
            group_instance_id: member.group_instance_id,
            error_code: error.code(),
        });
    }
    for cause in &causes {
        groups.log(events::member_left(name, cause));
    }
    if let Some(cause) = causes.first() {
        super::fence(groups, world, name, &gone, cause, out);
    }
    groups.write(Vec::new(), out);
    let response = LeaveGroupResponse { members: responses, ..LeaveGroupResponse::default() };
    out.push(Output::Response(request_id, Response::Leave(checks::leave_response(client, response))));
}
