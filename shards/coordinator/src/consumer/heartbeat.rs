//! ConsumerGroupHeartbeat v0-1 (KIP-848): a member joins, stays, says what it wants and owns, hears what it is to own, and leaves.
//!
//! - v0: the coordinator may make the member's id.
//! - v1: the member brings its own id (KIP-1082), and may subscribe to a regular expression.
//!
//! Every check comes before the first record, in Kafka's order; those that need no group come first, from `checks::refusal`.

use std::borrow::Cow;
use std::collections::BTreeSet;

use protocol::client::consumer_group_heartbeat::{
    Assignment, ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, TopicPartitions,
};
use protocol::{ErrorCode, Uuid};

use super::deferred::Waiting;
use super::expression::Expression;
use super::group::Group;
use super::member::{self, AWAY, About, Assigned, Current, State};
use super::{Refusal, membership, migration};
use crate::ask::{Asker, Client, Output, Response};
use crate::events::{self, CONSUMER, Cause, MemberFields};
use crate::groups::{self, Groups, World};
use crate::modern::{self, Due, JOIN, LEAVE};
use crate::settings::Settings;
use crate::work::Work;

type Request = ConsumerGroupHeartbeatRequest<'static>;
type Answer = ConsumerGroupHeartbeatResponse<'static>;

/// See the module's comment. The request has passed [`refusal`].
pub fn heartbeat(
    groups: &mut Groups,
    world: &World<'_>,
    asker: Asker,
    client: &Client,
    request: Request,
    out: &mut Vec<Output>,
) {
    let answer = match request.member_epoch {
        LEAVE | AWAY => leave(groups, world, &request, out).map(Some),
        _ => stay(groups, world, asker, client, &request, out),
    };
    if let Some(reason) = answer.as_ref().err().and_then(Refusal::fencing) {
        let member = sender(client, &request, &request.member_id);
        groups.log(events::member_fenced(&request.group_id, &member, reason));
    }
    groups.write(Vec::new(), out);
    if let Some(answer) = answer.unwrap_or_else(|refusal| Some(refused(refusal))) {
        out.push(Output::Answer(asker, Response::ConsumerHeartbeat(answer)));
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

fn refused(refusal: Refusal) -> Answer {
    Answer {
        error_code: refusal.error.code(),
        error_message: refusal.message.map(Cow::Owned),
        ..Answer::default()
    }
}

/// Answers a member whose target was computed beside the core, or could not be.
pub(crate) fn proceed(
    groups: &mut Groups,
    world: &World<'_>,
    name: &str,
    waiting: Waiting,
    out: &mut Vec<Output>,
) {
    let (asker, id) = (waiting.asker, &waiting.member_id);
    let group = membership::maybe_group(groups, name)
        .filter(|group| group.member(id).is_some_and(|about| about.classic_member_metadata.is_none()));
    let answer = match group.map(|group| group.current(id)) {
        None => refused(Refusal::unknown_member(name, id)),
        Some(current) if current.epoch == AWAY => refused(Refusal::new(
            ErrorCode::FencedMemberEpoch,
            format!("Member {id} has left group {name} since it sent this heartbeat."),
        )),
        Some(current) if waiting.is_superseded => response(world, name, waiting.member_id, current, true),
        Some(_) => conclude(groups, world, name, waiting),
    };
    groups.write(Vec::new(), out);
    out.push(Output::Answer(asker, Response::ConsumerHeartbeat(answer)));
}

/// The answer where the request is wrong whatever its group is.
#[must_use]
pub fn refusal(settings: &Settings, version: i16, request: &Request) -> Option<Answer> {
    check(settings, version, request).err().map(refused)
}

fn check(settings: &Settings, version: i16, request: &Request) -> Result<(), Refusal> {
    if !settings.is_consumer_protocol_on {
        return Err(Refusal { error: ErrorCode::UnsupportedVersion, message: None });
    }
    let epoch = request.member_epoch;
    let is_first = epoch == JOIN;
    let id = (version >= 1 || epoch > 0 || epoch == LEAVE).then_some(&*request.member_id);
    let (instance, rack) = (request.instance_id.as_deref(), request.rack_id.as_deref());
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
            Some(name) if !assignors.iter().any(|assignor| assignor == name) => Err(Refusal::new(
                ErrorCode::UnsupportedAssignor,
                format!(
                    "ServerAssignor {name} is not supported. Supported assignors: {}.",
                    assignors.join(", ")
                ),
            )),
            _ => Ok(()),
        };
    };
    Err(Refusal::new(ErrorCode::InvalidRequest, wrong.to_owned()))
}

fn leave(
    groups: &mut Groups,
    world: &World<'_>,
    request: &Request,
    out: &mut Vec<Output>,
) -> Result<Answer, Refusal> {
    let name = &*request.group_id;
    let group = existing(groups, name)?;
    let id = &*request.member_id;
    if let Some(instance) = request.instance_id.as_deref() {
        group.check_instance(instance, id)?;
    } else if group.member(id).is_none() {
        return Err(Refusal::unknown_member(name, id));
    }
    let is_away = request.member_epoch == AWAY;
    let reason = if is_away { events::AWAY } else { events::LEFT };
    let cause = Cause::by(reason, group.member_fields(id));
    let event = events::member_left(name, &cause);
    if is_away {
        let mut current = Current { epoch: AWAY, revoking: Assigned::new(), ..group.current(id).clone() };
        // So that what it commits in its next life is not taken for something old.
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
    Ok(Answer {
        member_id: Some(Cow::Owned(id.to_owned())),
        member_epoch: request.member_epoch,
        ..Answer::default()
    })
}

fn stay(
    groups: &mut Groups,
    world: &World<'_>,
    asker: Asker,
    client: &Client,
    request: &Request,
    out: &mut Vec<Output>,
) -> Result<Option<Answer>, Refusal> {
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
            check_room(
                group.members().len(),
                group.has_either(&request.member_id, request.instance_id.as_deref()),
                world.settings,
            )?;
            let replaced = find_place(group, &id, request)?;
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
            )?;
            check_expression(&Group::default(), &id, request)?;
            was_rebalancing = upgrade.is_rebalancing;
            upgrade.carry_out(groups, world, name, out);
            // Its static members all speak the classic protocol, and anybody may take the place of one.
            membership::maybe_group(groups, name)
                .and_then(|group| find_place(group, &id, request).ok().flatten())
        }
        _ => return Err(Refusal::group_lost(CONSUMER, name, groups.held.contains_key(name))),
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
    let about = about(before.and_then(|group| group.member(&id)).map(|about| &**about), client, request);

    let last_match = membership::last_match(groups, name);
    let change = membership::describe(groups, name, &id, about);
    let assignor = membership::group(groups, name).assignor(assignors);
    let has_new_assignor = assignor != assignor_before;
    membership::maybe_match(groups, world, client, name, last_match, change, out);
    // Who takes the place of a static member may want nothing new, but others still wait for what the classic group was about to assign.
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

    // A member that says everything wants to hear everything: it may have missed an answer.
    let has_topics = request.subscribed_topic_names.is_some() || request.subscribed_topic_regex.is_some();
    let is_full = request.rebalance_timeout_ms != -1 && has_topics && request.topic_partitions.is_some();
    let waiting = Waiting {
        asker,
        member_id: id,
        has_new_topics: change.names || change.expression,
        owned: request.topic_partitions.clone(),
        before: (!is_joining && !is_full).then_some(current),
        depends_on: groups.newest_write(),
        is_superseded: false,
    };
    if let Some(task) = membership::maybe_assign(groups, world, name) {
        groups.deferred.insert(name, waiting);
        out.push(Output::Compute(Box::new(Work { group: name.to_owned(), task, waiting: Some(asker) })));
        return Ok(None);
    }
    Ok(Some(conclude(groups, world, name, waiting)))
}

/// Takes the member's next step, and tells it where it stands then.
fn conclude(groups: &mut Groups, world: &World<'_>, name: &str, waiting: Waiting) -> Answer {
    let Waiting { member_id: id, has_new_topics, owned, before, .. } = waiting;
    let current = membership::reconcile(groups, world, name, &id, has_new_topics, owned.as_deref());
    let is_told = before.is_none_or(|before| before.assigned != current.assigned);
    response(world, name, id, &current, is_told)
}

fn response(world: &World<'_>, name: &str, id: String, current: &Current, has_assignment: bool) -> Answer {
    Answer {
        member_id: Some(Cow::Owned(id)),
        member_epoch: current.epoch,
        heartbeat_interval_ms: (world.group_settings)(name).consumer.heartbeat_interval_ms,
        assignment: has_assignment
            .then(|| Assignment { topic_partitions: member::as_owned(&current.assigned) }),
        ..Answer::default()
    }
}

/// What the member says of itself, with what it has said before and does not repeat.
fn about(before: Option<&About>, client: &Client, request: &Request) -> About {
    let mut about = before.cloned().unwrap_or_else(member::nobody);
    let update = |field: &mut Option<Cow<'static, str>>, new: &Option<Cow<'static, str>>| {
        if new.is_some() {
            field.clone_from(new);
        }
    };
    update(&mut about.instance_id, &request.instance_id);
    update(&mut about.rack_id, &request.rack_id);
    update(&mut about.server_assignor, &request.server_assignor);
    update(&mut about.subscribed_topic_regex, &request.subscribed_topic_regex);
    if request.rebalance_timeout_ms != -1 {
        about.rebalance_timeout_ms = request.rebalance_timeout_ms;
    }
    if let Some(names) = &request.subscribed_topic_names {
        about.subscribed_topic_names = member::in_order(names.clone());
    }
    about.client_id = Cow::Owned(client.id.clone());
    about.client_host = Cow::Owned(client.host.clone());
    about.classic_member_metadata = None;
    about
}

/// The KIP-848 group of that name.
fn existing<'a>(groups: &'a Groups, name: &str) -> Result<&'a Group, Refusal> {
    membership::maybe_group(groups, name)
        .ok_or_else(|| Refusal::no_group(CONSUMER, name, groups.held.contains_key(name)))
}

/// Whether the member is one, or may become one. Returns the static member whose place it takes: one that has left for a while, or one of
/// the classic protocol.
fn find_place(group: &Group, id: &str, request: &Request) -> Result<Option<String>, Refusal> {
    let epoch = request.member_epoch;
    match request.instance_id.as_deref() {
        Some(instance) if epoch == JOIN => {
            let Some(old) = group.static_member(instance) else { return Ok(None) };
            let is_classic = group.member(old).is_some_and(|about| about.classic_member_metadata.is_some());
            if is_classic || group.current(old).epoch == AWAY {
                return Ok(Some(old.to_owned()));
            }
            return Err(Refusal::unreleased_instance(instance, id, old));
        }
        None if epoch == JOIN => return Ok(None),
        Some(instance) => group.check_instance(instance, id)?,
        None if group.member(id).is_none() => return Err(Refusal::unknown_member(&request.group_id, id)),
        None => {}
    }
    check_epoch(group.current(id), epoch, request.topic_partitions.as_deref())?;
    Ok(None)
}

/// Whether one more member has room.
pub fn check_room(members_count: usize, is_known: bool, settings: &Settings) -> Result<(), Refusal> {
    modern::check_room(CONSUMER, members_count, is_known, settings.consumer_members_count_max)
}

/// Whether the member is where the group thinks it is. One that has missed the last answer is still in the epoch before, and owns nothing
/// that it should not.
fn check_epoch(current: &Current, epoch: i32, owned: Option<&[TopicPartitions]>) -> Result<(), Refusal> {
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
        return Err(Refusal::fenced_epoch(CONSUMER, epoch, known, ""));
    }
    if current.state == State::Unknown && owned.is_none_or(|owned| !owned.is_empty()) {
        return Err(Refusal::new(
            ErrorCode::FencedMemberEpoch,
            "The consumer group member is in a unknown state. The member must abandon all its partitions and rejoin."
                .to_owned(),
        ));
    }
    Ok(())
}

/// Whether an expression that is new to the group is one at all.
fn check_expression(group: &Group, id: &str, request: &Request) -> Result<(), Refusal> {
    let Some(text) = request.subscribed_topic_regex.as_deref().filter(|text| !text.is_empty()) else {
        return Ok(());
    };
    let before = group.member(id).and_then(|about| member::expression(about));
    if before == Some(text) || group.subscribers(text) > 0 {
        return Ok(());
    }
    match Expression::new(text) {
        Ok(_) => Ok(()),
        Err(wrong) => Err(Refusal::new(
            ErrorCode::InvalidRegularExpression,
            format!("SubscribedTopicRegex `{text}` is not a valid regular expression: {wrong}."),
        )),
    }
}
