//! ConsumerGroupHeartbeat v0-1 (KIP-848): a member joins, reports its subscription and owned partitions,
//! receives its assignment, and leaves.
//!
//! - v0: the coordinator may generate the member id.
//! - v1: the member brings its own id (KIP-1082), and may subscribe to a regular expression.
//!
//! Every check comes before the first record, in Kafka's order; those that need no group come first, from
//! `checks::validation_error`.

use std::borrow::Cow;
use std::collections::BTreeSet;

use protocol::client::consumer_group_heartbeat::{
    Assignment, ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, TopicPartitions,
};
use protocol::{ErrorCode, Uuid};

use super::deferred::Waiting;
use super::expression::Expression;
use super::group::Group;
use super::member::{self, AWAY, Assigned, Current, MemberInfo, State};
use super::{Rejection, membership, migration};
use crate::events::{self, CONSUMER, Cause, MemberFields};
use crate::groups::{self, Groups, World};
use crate::messages::{Client, Output, RequestId, Response};
use crate::modern::{self, Due, JOIN, LEAVE};
use crate::settings::Settings;
use crate::work::Work;

type Request = ConsumerGroupHeartbeatRequest<'static>;
type WireResponse = ConsumerGroupHeartbeatResponse<'static>;

/// The request has passed [`validation_error`].
pub fn heartbeat(
    groups: &mut Groups,
    world: &World<'_>,
    request_id: RequestId,
    client: &Client,
    request: Request,
    out: &mut Vec<Output>,
) {
    let result = match request.member_epoch {
        LEAVE | AWAY => leave(groups, world, &request, out).map(Some),
        _ => join_or_update(groups, world, request_id, client, &request, out),
    };
    if let Some(reason) = result.as_ref().err().and_then(Rejection::fencing) {
        let member = sender(client, &request, &request.member_id);
        groups.log(events::member_fenced(&request.group_id, &member, reason));
    }
    groups.write(Vec::new(), out);
    if let Some(result) = result.unwrap_or_else(|rejection| Some(error_response(rejection))) {
        out.push(Output::Response(request_id, Response::ConsumerHeartbeat(result)));
    }
}

fn sender(client: &Client, request: &Request, id: &str) -> MemberFields {
    MemberFields {
        id: id.to_owned(),
        instance_id: request.instance_id.as_deref().map(str::to_owned),
        client_id: client.id.clone(),
        client_host: client.host.clone(),
    }
}

fn error_response(rejection: Rejection) -> WireResponse {
    WireResponse {
        error_code: rejection.error.code(),
        error_message: rejection.message.map(Cow::Owned),
        ..WireResponse::default()
    }
}

/// Responds to a heartbeat that waited for an assignment job, whether or not the result was usable.
pub(crate) fn proceed(
    groups: &mut Groups,
    world: &World<'_>,
    name: &str,
    waiting: Waiting,
    out: &mut Vec<Output>,
) {
    let request_id = waiting.request_id;
    let id = &waiting.member_id;
    let group = membership::maybe_group(groups, name)
        .filter(|group| group.member(id).is_some_and(|info| info.classic_member_metadata.is_none()));
    let result = match group.map(|group| group.current(id)) {
        None => error_response(Rejection::unknown_member(name, id)),
        Some(current) if current.epoch == AWAY => error_response(Rejection::new(
            ErrorCode::FencedMemberEpoch,
            format!("Member {id} has left group {name} since it sent this heartbeat."),
        )),
        Some(current) if waiting.is_superseded => response(world, name, waiting.member_id, current, true),
        Some(_) => conclude(groups, world, name, waiting),
    };
    groups.write(Vec::new(), out);
    out.push(Output::Response(request_id, Response::ConsumerHeartbeat(result)));
}

/// The error response for a request that is invalid regardless of the group's state.
#[must_use]
pub fn validation_error(settings: &Settings, version: i16, request: &Request) -> Option<WireResponse> {
    check(settings, version, request).err().map(error_response)
}

fn check(settings: &Settings, version: i16, request: &Request) -> Result<(), Rejection> {
    if !settings.is_consumer_protocol_on {
        return Err(Rejection { error: ErrorCode::UnsupportedVersion, message: None });
    }
    let epoch = request.member_epoch;
    let is_first = epoch == JOIN;
    let id = (version >= 1 || epoch > 0 || epoch == LEAVE).then_some(&*request.member_id);
    let instance = request.instance_id.as_deref();
    let rack = request.rack_id.as_deref();
    let wrong = if let Some(wrong) = modern::blank_id(id, &request.group_id, instance, rack) {
        wrong
    } else if is_first && request.rebalance_timeout_ms == -1 {
        "RebalanceTimeoutMs must be provided in first request."
    } else if is_first && request.topic_partitions.as_ref().is_none_or(|topics| !topics.is_empty()) {
        "TopicPartitions must be empty when (re-)joining."
    } else if is_first && request.subscribed_topic_names.is_none() && request.subscribed_topic_regex.is_none()
    {
        "Either SubscribedTopicNames or SubscribedTopicRegex must be non-null when (re-)joining."
    } else if epoch == AWAY && request.instance_id.is_none() {
        "InstanceId can't be null."
    } else if epoch < AWAY {
        "MemberEpoch is invalid."
    } else {
        let assignors = &settings.consumer_assignors;
        return match request.server_assignor.as_deref() {
            Some(name) if !assignors.iter().any(|assignor| assignor == name) => Err(Rejection::new(
                ErrorCode::UnsupportedAssignor,
                format!(
                    "ServerAssignor {name} is not supported. Supported assignors: {}.",
                    assignors.join(", ")
                ),
            )),
            _ => Ok(()),
        };
    };
    Err(Rejection::new(ErrorCode::InvalidRequest, wrong.to_owned()))
}

fn leave(
    groups: &mut Groups,
    world: &World<'_>,
    request: &Request,
    out: &mut Vec<Output>,
) -> Result<WireResponse, Rejection> {
    let name = &*request.group_id;
    let group = existing(groups, name)?;
    let id = &*request.member_id;
    if let Some(instance) = request.instance_id.as_deref() {
        group.check_instance(instance, id)?;
    } else if group.member(id).is_none() {
        return Err(Rejection::unknown_member(name, id));
    }
    let is_away = request.member_epoch == AWAY;
    let reason = if is_away { events::AWAY } else { events::LEFT };
    let cause = Cause::by(reason, group.member_fields(id));
    let event = events::member_left(name, &cause);
    if is_away {
        let mut current = Current { epoch: AWAY, revoking: Assigned::new(), ..group.current(id).clone() };
        // Reset the assignment epochs, so that commits after the member rejoins are not rejected as stale.
        current
            .assigned
            .values_mut()
            .flat_map(|partitions| partitions.values_mut())
            .for_each(|epoch| *epoch = 0);
        groups.put(member::current_record(name, id, Some(&current)));
        groups.log(event);
    } else {
        groups.log(event);
        super::fence(groups, world, name, &BTreeSet::from([id.to_owned()]), &cause, out);
    }
    groups.deferred.supersede(name, id);
    Ok(WireResponse {
        member_id: Some(Cow::Owned(id.to_owned())),
        member_epoch: request.member_epoch,
        ..WireResponse::default()
    })
}

fn join_or_update(
    groups: &mut Groups,
    world: &World<'_>,
    request_id: RequestId,
    client: &Client,
    request: &Request,
    out: &mut Vec<Output>,
) -> Result<Option<WireResponse>, Rejection> {
    let name = &*request.group_id;
    let is_joining = request.member_epoch == JOIN;
    let id = if request.member_id.is_empty() {
        Uuid::random(&mut groups.rng).to_string()
    } else {
        request.member_id.to_string()
    };
    let mut was_rebalancing = false;
    let replaced = match groups.group(name) {
        Some(groups::Group::Consumer(group)) => {
            check_capacity(
                group.members().len(),
                group.has_either(&request.member_id, request.instance_id.as_deref()),
                world.settings,
            )?;
            let replaced = check_membership(group, &id, request)?;
            check_expression(group, replaced.as_ref().unwrap_or(&id), request)?;
            replaced
        }
        Some(groups::Group::Classic(_)) | None if is_joining => {
            let upgrade = migration::plan_upgrade(
                groups,
                world,
                name,
                request.instance_id.as_deref(),
                &request.member_id,
            )
            .inspect_err(|why| groups.log(events::upgrade_rejected(name, why.message.as_ref())))?;
            check_expression(&Group::default(), &id, request)?;
            was_rebalancing = upgrade.is_rebalancing;
            upgrade.carry_out(groups, world, name, out);
            // All static members of the upgraded group are classic members, which can always be replaced.
            membership::maybe_group(groups, name)
                .and_then(|group| check_membership(group, &id, request).ok().flatten())
        }
        _ => return Err(Rejection::group_lost(CONSUMER, name, groups.held.contains_key(name))),
    };
    groups.deferred.supersede(name, &id);
    if let Some(old) = replaced {
        let cause = Cause::by(events::REJOINED, sender(client, request, &id));
        groups.log(events::member_replaced(name, &old, &cause));
        membership::replace(groups, name, &old, &id);
    }
    let before = membership::maybe_group(groups, name);
    let current = before.unwrap_or(&Group::default()).shared_current(&id);
    let assignors = &world.settings.consumer_assignors;
    let assignor_before = before.unwrap_or(&Group::default()).assignor(assignors).to_owned();
    let info = info(before.and_then(|group| group.member(&id)).map(|info| &**info), client, request);

    let last_match = membership::last_match(groups, name);
    let change = membership::describe(groups, name, &id, info);
    let assignor = membership::group(groups, name).assignor(assignors);
    let has_new_assignor = assignor != assignor_before;
    membership::maybe_match(groups, world, client, name, last_match, change, out);
    // A static member may rejoin unchanged, but the classic group's unfinished rebalance still needs a new
    // epoch.
    let is_wanted =
        change.names || change.expression && change.is_resolved || has_new_assignor || was_rebalancing;
    let reason = if is_joining {
        events::JOINED
    } else if change.names || change.expression {
        events::SUBSCRIPTION_CHANGED
    } else {
        "member changed the group's assignor"
    };
    let cause = is_wanted.then(|| Cause::by(reason, membership::group(groups, name).member_fields(&id)));
    membership::maybe_bump(groups, world, name, cause);

    let session_timeout_ms = i64::from((world.group_settings)(name).consumer.session_timeout_ms);
    let session_end = world.now.mono.after_ms(session_timeout_ms);
    membership::group_mut(groups, name).timers.set(Due::Session(id.clone()), session_end);

    // A heartbeat with all fields set gets the full assignment, since the member may have missed a response.
    let has_topics = request.subscribed_topic_names.is_some() || request.subscribed_topic_regex.is_some();
    let is_full = request.rebalance_timeout_ms != -1 && has_topics && request.topic_partitions.is_some();
    let waiting = Waiting {
        request_id,
        member_id: id,
        has_new_topics: change.names || change.expression,
        owned: request.topic_partitions.clone(),
        before: (!is_joining && !is_full).then_some(current),
        depends_on: groups.newest_write(),
        is_superseded: false,
    };
    if let Some(task) = membership::maybe_assign(groups, world, name) {
        groups.deferred.insert(name, waiting);
        out.push(Output::Compute(Box::new(Work { group: name.to_owned(), task, waiting: Some(request_id) })));
        return Ok(None);
    }
    Ok(Some(conclude(groups, world, name, waiting)))
}

/// Runs one reconciliation step and builds the response.
fn conclude(groups: &mut Groups, world: &World<'_>, name: &str, waiting: Waiting) -> WireResponse {
    let Waiting { member_id: id, has_new_topics, owned, before, .. } = waiting;
    let current = membership::reconcile(groups, world, name, &id, has_new_topics, owned.as_deref());
    let has_assignment = before.is_none_or(|before| before.assigned != current.assigned);
    response(world, name, id, &current, has_assignment)
}

fn response(
    world: &World<'_>,
    name: &str,
    id: String,
    current: &Current,
    has_assignment: bool,
) -> WireResponse {
    WireResponse {
        member_id: Some(Cow::Owned(id)),
        member_epoch: current.epoch,
        heartbeat_interval_ms: (world.group_settings)(name).consumer.heartbeat_interval_ms,
        assignment: has_assignment
            .then(|| Assignment { topic_partitions: member::as_owned(&current.assigned) }),
        ..WireResponse::default()
    }
}

/// The member's metadata. Fields that the request omits keep their previous values, but a join without a
/// rack drops it.
fn info(before: Option<&MemberInfo>, client: &Client, request: &Request) -> MemberInfo {
    let mut info = before.cloned().unwrap_or_else(member::empty_info);
    let update = |field: &mut Option<Cow<'static, str>>, new: &Option<Cow<'static, str>>| {
        if new.is_some() {
            field.clone_from(new);
        }
    };
    update(&mut info.instance_id, &request.instance_id);
    update(&mut info.server_assignor, &request.server_assignor);
    update(&mut info.subscribed_topic_regex, &request.subscribed_topic_regex);
    if request.member_epoch == JOIN || request.rack_id.is_some() {
        info.rack_id.clone_from(&request.rack_id);
    }
    if request.rebalance_timeout_ms != -1 {
        info.rebalance_timeout_ms = request.rebalance_timeout_ms;
    }
    if let Some(names) = &request.subscribed_topic_names {
        info.subscribed_topic_names = member::in_order(names.clone());
    }
    info.client_id = Cow::Owned(client.id.clone());
    info.client_host = Cow::Owned(client.host.clone());
    info.classic_member_metadata = None;
    info
}

/// The KIP-848 group of that name.
fn existing<'a>(groups: &'a Groups, name: &str) -> Result<&'a Group, Rejection> {
    membership::maybe_group(groups, name)
        .ok_or_else(|| Rejection::no_group(CONSUMER, name, groups.held.contains_key(name)))
}

/// Checks that the sender is a member or may join. Returns the static member that it replaces, which has left
/// temporarily or uses the classic protocol.
fn check_membership(group: &Group, id: &str, request: &Request) -> Result<Option<String>, Rejection> {
    let epoch = request.member_epoch;
    match request.instance_id.as_deref() {
        Some(instance) if epoch == JOIN => {
            let Some(old) = group.predecessor(instance, id)? else { return Ok(None) };
            let is_classic = group.member(old).is_some_and(|info| info.classic_member_metadata.is_some());
            if is_classic || group.current(old).epoch == AWAY {
                return Ok(Some(old.to_owned()));
            }
            // A fenced member rejoins under its id, and so does one whose first response was lost.
            return if old == id { Ok(None) } else { Err(Rejection::unreleased_instance(instance, id, old)) };
        }
        None if epoch == JOIN => return Ok(None),
        Some(instance) => group.check_instance(instance, id)?,
        None if group.member(id).is_none() => return Err(Rejection::unknown_member(&request.group_id, id)),
        None => {}
    }
    check_epoch(group.current(id), epoch, request.topic_partitions.as_deref())?;
    Ok(None)
}

/// Enforces `group.consumer.max.size`.
pub fn check_capacity(members_count: usize, is_known: bool, settings: &Settings) -> Result<(), Rejection> {
    modern::check_capacity(CONSUMER, members_count, is_known, settings.consumer_members_count_max)
}

/// Validates the member epoch. A member that missed the last response may send its previous epoch, if it owns
/// only assigned partitions.
fn check_epoch(current: &Current, epoch: i32, owned: Option<&[TopicPartitions]>) -> Result<(), Rejection> {
    let owns_only_assigned = || {
        owned.is_some_and(|owned| {
            owned.iter().all(|topic| {
                let assigned = current.assigned.get(&topic.topic_id);
                assigned
                    .is_some_and(|assigned| topic.partitions.iter().all(|index| assigned.contains_key(index)))
            })
        })
    };
    let known = current.epoch;
    if epoch > known || epoch < known && (epoch != current.previous_epoch || !owns_only_assigned()) {
        return Err(Rejection::fenced_epoch(CONSUMER, epoch, known, ""));
    }
    if current.state == State::Unknown && owned.is_none_or(|owned| !owned.is_empty()) {
        return Err(Rejection::new(
            ErrorCode::FencedMemberEpoch,
            "The consumer group member is in a unknown state. The member must abandon all its partitions and rejoin."
                .to_owned(),
        ));
    }
    Ok(())
}

/// Validates a regular expression that is new to the group.
fn check_expression(group: &Group, id: &str, request: &Request) -> Result<(), Rejection> {
    let Some(text) = request.subscribed_topic_regex.as_deref().filter(|text| !text.is_empty()) else {
        return Ok(());
    };
    let before = group.member(id).and_then(|info| member::expression(info));
    if before == Some(text) || group.subscribers(text) > 0 {
        return Ok(());
    }
    match Expression::new(text) {
        Ok(_) => Ok(()),
        Err(wrong) => Err(Rejection::new(
            ErrorCode::InvalidRegularExpression,
            format!("SubscribedTopicRegex `{text}` is not a valid regular expression: {wrong}."),
        )),
    }
}
