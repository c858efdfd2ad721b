//! StreamsGroupHeartbeat v0-1 (KIP-1071): a member joins with its topology, reports its tasks, learns its
//! assignment, and leaves.
//!
//! - v1: the acceptable recovery lag as 64 bits; the status for missing client tags.
//!
//! Every check comes before the first record. A heartbeat does not wait for the assignor's job: a later
//! heartbeat returns the result.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use protocol::ErrorCode;
use protocol::client::streams_group_heartbeat::{
    Status, StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse, TaskIds, TaskOffset,
};
use protocol::group::streams_group_member_metadata::{Endpoint, KeyValue};
use protocol::group::streams_group_metadata::LastAssignmentConfig;

use super::group::Group;
use super::records::{self, Current, MemberInfo, Metadata, State};
use super::tasks::{self, Assigned, ROLES, TaskId, Tasks};
use super::topology::{self, Configured, Topology};
use super::{HeartbeatResult, StatusCode, endpoints, membership, validation};
use crate::events::{self, CLASSIC, Cause, MemberFields, STREAMS};
use crate::groups::{self, Groups, World};
use crate::messages::{Client, Output, Response};
use crate::modern::{self, AWAY, Due, JOIN, LEAVE, Rejection, owned};
use crate::settings::StreamsSettings;

type Request = StreamsGroupHeartbeatRequest<'static>;
type WireResponse = StreamsGroupHeartbeatResponse<'static>;

/// A heartbeat is read only up to this many tasks beyond those the member holds, and this many task offsets
/// beyond the group's task count. Its cost is thus bounded by the size of the group, not of the request.
const SURPLUS_TASKS_COUNT_MAX: usize = 1_000;

/// The result of validating a heartbeat.
struct Accepted {
    /// The static member that the sender replaces.
    replaced: Option<String>,
    topology: Arc<Topology>,
    configured: Arc<Configured>,
    /// The tasks that the member reports as owned; `None` without a usable report, in which case it may own
    /// any task.
    owned: Option<Tasks>,
}

/// The error response for a request that is invalid regardless of the group's state.
pub fn validation_error(request: &Request) -> Option<Response> {
    validation::check(request)
        .err()
        .map(|rejection| Response::StreamsHeartbeat(Box::new(error_response(rejection))))
}

/// The request has passed [`validation_error`].
pub fn heartbeat(
    groups: &mut Groups,
    world: &World<'_>,
    client: &Client,
    request: &Request,
    out: &mut Vec<Output>,
) -> Response {
    let result = match request.member_epoch {
        LEAVE | AWAY => leave(groups, world, request),
        _ => check(groups, world, request)
            .map(|accepted| join_or_update(groups, world, client, request, accepted, out)),
    };
    if let Some(reason) = result.as_ref().err().and_then(Rejection::fencing) {
        groups.log(events::member_fenced(&request.group_id, &sender(client, request), reason));
    }
    groups.write(Vec::new(), out);
    Response::StreamsHeartbeat(Box::new(result.unwrap_or_else(error_response)))
}

fn error_response(rejection: Rejection) -> HeartbeatResult {
    let error_message = rejection.message.map(Cow::Owned);
    let response =
        WireResponse { error_code: rejection.error.code(), error_message, ..WireResponse::default() };
    HeartbeatResult { response, ..HeartbeatResult::default() }
}

fn sender(client: &Client, request: &Request) -> MemberFields {
    MemberFields {
        id: request.member_id.to_string(),
        instance_id: request.instance_id.as_deref().map(str::to_owned),
        client_id: client.id.clone(),
        client_host: client.host.clone(),
    }
}

fn leave(groups: &mut Groups, world: &World<'_>, request: &Request) -> Result<HeartbeatResult, Rejection> {
    let name = &*request.group_id;
    let id = &*request.member_id;
    let missing = || Rejection::no_group(STREAMS, name, groups.held.contains_key(name));
    let group = groups.find::<Group>(name).ok_or_else(missing)?;
    check_identity(group, request)?;
    let is_away = request.member_epoch == AWAY;
    let cause = Cause::by(if is_away { events::AWAY } else { events::LEFT }, group.member_fields(id));
    let mut current = Current { epoch: AWAY, revoking: Assigned::new(), ..group.current(id).clone() };
    // Resets the assignment epochs: the static member rejoins with epoch 0, and may commit offsets for these
    // tasks at once.
    current.assigned.values_mut().for_each(|epoch| *epoch = 0);
    note_shutdown(groups, request);
    groups.log(events::member_left(name, &cause));
    if is_away {
        groups.put(records::current(name, id, Some(&current)));
    } else {
        membership::remove(groups, world, name, id, &cause);
    }
    let member_id = owned(id);
    let member_epoch = request.member_epoch;
    let response =
        WireResponse { member_id, member_epoch, status: Some(Vec::new()), ..WireResponse::default() };
    Ok(HeartbeatResult { response, ..HeartbeatResult::default() })
}

fn check(groups: &Groups, world: &World<'_>, request: &Request) -> Result<Accepted, Rejection> {
    let name = &*request.group_id;
    let new = Group::default();
    let held = groups.held.get(name);
    // An empty classic group, or a simple group that only stores offsets, is converted to a streams group.
    let is_free = held
        .is_none_or(|held| held.is_idle() && matches!(held.group, None | Some(groups::Group::Classic(_))));
    let group = match groups.find::<Group>(name) {
        Some(group) => group,
        None if request.member_epoch == JOIN && is_free => &new,
        None => return Err(Rejection::group_lost(STREAMS, name, held.is_some())),
    };
    let lists = [&request.active_tasks, &request.standby_tasks, &request.warmup_tasks];
    let owned = read_owned(lists, group.current(&request.member_id));
    let replaced = check_member(group, world, request, owned.as_ref())?;
    let topology = choose_topology(group, request)?;
    let configured = match group.configured_for(world.topics) {
        Some(configured) => Arc::clone(configured),
        None => Arc::new(topology::configure(&topology, world.topics)?),
    };
    if configured.problem.is_none() {
        lists.into_iter().flatten().flatten().try_for_each(|entry| check_tasks(&configured, entry))?;
    }
    Ok(Accepted { replaced, topology, configured, owned })
}

/// Reads the owned tasks from a heartbeat. A list with far more tasks than the member holds is ignored, and
/// so acknowledges no revocation.
fn read_owned(lists: [&Option<Vec<TaskIds<'static>>>; 3], current: &Current) -> Option<Tasks> {
    let mut capacity = current.assigned.len() + current.revoking.len() + SURPLUS_TASKS_COUNT_MAX;
    let mut owned = Vec::new();
    for (role, list) in ROLES.into_iter().zip(lists) {
        for entry in list.as_ref()?.iter().filter(|entry| !entry.partitions.is_empty()) {
            capacity = capacity.checked_sub(entry.partitions.len())?;
            owned.extend(tasks::of_entry(role, &entry.subtopology_id, &entry.partitions));
        }
    }
    Some(Tasks::from_iter(owned))
}

fn check_identity(group: &Group, request: &Request) -> Result<(), Rejection> {
    let id = &*request.member_id;
    match request.instance_id.as_deref() {
        Some(instance) => group.check_instance(instance, id),
        None => group.member(id).map(drop).ok_or_else(|| Rejection::unknown_member(&request.group_id, id)),
    }
}

/// Returns the static member that the sender replaces.
fn check_member(
    group: &Group,
    world: &World<'_>,
    request: &Request,
    owned: Option<&Tasks>,
) -> Result<Option<String>, Rejection> {
    let id = &*request.member_id;
    let instance = request.instance_id.as_deref();
    let epoch = request.member_epoch;
    if epoch == JOIN {
        let max = world.settings.streams_members_count_max;
        modern::check_capacity(STREAMS, group.members().len(), group.has_either(id, instance), max)?;
        let Some(instance) = instance else { return Ok(None) };
        return match group.predecessor(instance, id)? {
            Some(old) if group.current(old).epoch == AWAY => Ok(Some(old.to_owned())),
            Some(old) if old != id => Err(Rejection::unreleased_instance(instance, id, old)),
            // A fenced member rejoins under its id, and so does one whose first response was lost.
            _ => Ok(None),
        };
    }
    check_identity(group, request)?;
    let current = group.current(id);
    // A member that missed the last response may send its previous epoch, if it owns only tasks that are
    // assigned to it.
    let has_missed_response = || {
        epoch < current.epoch
            && epoch == current.previous_epoch
            && owned.is_some_and(|owned| owned.iter().all(|task| current.assigned.contains_key(task)))
    };
    if epoch != current.epoch && !has_missed_response() {
        return Err(Rejection::fenced_epoch(STREAMS, epoch, current.epoch, ""));
    }
    if current.state == State::Unknown && owned.is_none_or(|owned| !owned.is_empty()) {
        let message = "The streams group member is in a unknown state. The member must abandon all its tasks and rejoin.";
        return Err(Rejection::new(ErrorCode::FencedMemberEpoch, message.to_owned()));
    }
    Ok(None)
}

/// The group's topology, which the first member sets for the lifetime of the group.
fn choose_topology(group: &Group, request: &Request) -> Result<Arc<Topology>, Rejection> {
    match (group.topology(), request.topology.as_ref().map(topology::from_request)) {
        (None, Some(sent)) => Ok(Arc::new(sent)),
        // The topology record is missing from the log. UNKNOWN_MEMBER_ID makes the member rejoin and send the
        // topology again.
        (None, None) => Err(Rejection::unknown_member(&request.group_id, &request.member_id)),
        (Some(own), Some(sent)) if sent.epoch > own.epoch => {
            Err(Rejection::invalid("Topology updates are not supported yet."))
        }
        (Some(own), Some(sent))
            if sent.epoch == own.epoch
                && sent != **own
                && topology::unordered(&sent) != topology::unordered(own) =>
        {
            let message = format!(
                "The group has another topology in epoch {}. All of its members must run the same one.",
                own.epoch
            );
            Err(Rejection::new(ErrorCode::StreamsInvalidTopologyEpoch, message))
        }
        (Some(own), _) => Ok(Arc::clone(own)),
    }
}

fn check_tasks(configured: &Configured, entry: &TaskIds<'_>) -> Result<(), Rejection> {
    let id = &*entry.subtopology_id;
    let unknown = || Rejection::invalid(format!("Subtopology {id} does not exist in the topology."));
    let count = configured.subtopologies.get(id).ok_or_else(unknown)?.tasks_count;
    match entry.partitions.iter().find(|partition| !(0..count).contains(*partition)) {
        Some(partition) => Err(Rejection::invalid(format!(
            "Task {partition} for subtopology {id} is invalid. Number of tasks for this subtopology: {count}"
        ))),
        None => Ok(()),
    }
}

fn join_or_update(
    groups: &mut Groups,
    world: &World<'_>,
    client: &Client,
    request: &Request,
    accepted: Accepted,
    out: &mut Vec<Output>,
) -> HeartbeatResult {
    let name = &*request.group_id;
    let id = &*request.member_id;
    let settings = (world.group_settings)(name).streams;
    let was_empty = groups.find::<Group>(name).is_none_or(|group| group.is_empty());
    let member_change = update_member(groups, client, request, &accepted);
    if groups.known::<Group>(name).topology().is_none() {
        groups.put(records::topology(name, Some((*accepted.topology).clone())));
    }
    update_epoch(groups, world, request, &accepted, &settings, member_change);
    note_task_offsets(groups.known_mut(name), request, &accepted.configured);
    note_shutdown(groups, request);

    let group = groups.known_mut::<Group>(name);
    if was_empty && settings.initial_rebalance_delay_ms > 0 {
        let end = world.now.mono.after_ms(i64::from(settings.initial_rebalance_delay_ms));
        group.timers.set(Due::FirstAssignment, end);
    }
    let session_end = world.now.mono.after_ms(i64::from(settings.timing.session_timeout_ms));
    group.timers.set(Due::Session(id.to_owned()), session_end);
    let before = group.currents.get(id).cloned();
    let delay = membership::maybe_assign(groups, world, name, &settings, out);
    membership::reconcile(groups, world, name, id, accepted.owned.as_ref());

    let needs_tasks =
        needs_tasks(groups.known_mut(name), request, before.as_deref(), accepted.owned.as_ref());
    let group = groups.known::<Group>(name);
    let current = group.current(id);
    let mut response = WireResponse {
        member_id: owned(id),
        member_epoch: current.epoch,
        heartbeat_interval_ms: settings.timing.heartbeat_interval_ms,
        task_offset_interval_ms: settings.task_offset_interval_ms,
        acceptable_recovery_lag: settings.acceptable_recovery_lag,
        status: Some(status(group, id, client.version, &accepted, &settings, delay)),
        endpoint_information_epoch: group.endpoints_epoch,
        ..WireResponse::default()
    };
    if needs_tasks {
        let lists = tasks::lists(current.assigned.keys(), |subtopology_id, partitions| TaskIds {
            subtopology_id,
            partitions,
        });
        [response.active_tasks, response.standby_tasks, response.warmup_tasks] = lists.map(Some);
    }
    let endpoints = (request.endpoint_information_epoch != group.endpoints_epoch)
        .then(|| endpoints::list(groups.known_mut(name), &accepted.configured));
    HeartbeatResult { response, endpoints, missing_topics: Arc::clone(&accepted.configured.missing_topics) }
}

/// Whether the response must include the member's assigned tasks. `before` is its assignment when the
/// heartbeat arrived.
///
/// A member that reports other tasks than it was given may have missed the response that had them. The
/// assignment is not resent while a new target assignment is pending, since the member could mistake it for
/// the new one. The mismatch is remembered, because the member does not report its tasks again.
fn needs_tasks(
    group: &mut Group,
    request: &Request,
    before: Option<&Current>,
    owned: Option<&Tasks>,
) -> bool {
    let id = &*request.member_id;
    let current = group.current(id);
    let is_unchanged = request.member_epoch != JOIN
        && before
            .is_some_and(|it| std::ptr::eq(it, current) || it.assigned.keys().eq(current.assigned.keys()));
    let is_out_of_date = match owned {
        Some(owned) => !owned.iter().eq(current.assigned.keys()),
        None => group.out_of_date.contains(id),
    };
    if is_unchanged && is_out_of_date && group.epoch() > group.assignment_epoch() {
        group.out_of_date.insert(id.to_owned());
        return false;
    }
    group.out_of_date.remove(id);
    !is_unchanged || is_out_of_date
}

/// Applies the member's records, preceded by a tombstone if a classic group has this group id. Returns the
/// reason to bump the group epoch, if any.
fn update_member(
    groups: &mut Groups,
    client: &Client,
    request: &Request,
    accepted: &Accepted,
) -> Option<&'static str> {
    let name = &*request.group_id;
    let id = &*request.member_id;
    let group = groups.find::<Group>(name);
    if let Some(held) = groups.held.get(name).filter(|_| group.is_none()) {
        held.tombstones(name).into_iter().for_each(|record| groups.put(record));
        groups.log(events::group_converted(name, CLASSIC, STREAMS));
    }
    if let Some(old) = &accepted.replaced {
        groups.log(events::member_replaced(name, old, &Cause::by(events::REJOINED, sender(client, request))));
        membership::replace(groups, name, old, id);
    }
    let before = groups.find::<Group>(name).and_then(|group| group.member(id)).cloned();
    let info = info(before.as_deref(), client, request);
    let reason = match before.as_deref() {
        None => Some(events::JOINED),
        Some(before) if *before == info => return None,
        // A restarted static member keeps its tasks, unless metadata that the assignor uses has changed.
        Some(before) => {
            let is_same = before.topology_epoch == info.topology_epoch
                && (&before.rack_id, &before.process_id) == (&info.rack_id, &info.process_id)
                && before.client_tags == info.client_tags;
            (request.instance_id.is_none() || !is_same).then_some("member changed its metadata")
        }
    };
    let has_moved = request.member_epoch == JOIN && before.is_some_and(|it| it.process_id != info.process_id);
    groups.put(records::info(name, id, Some(info)));
    if has_moved {
        membership::release_blocked(groups, name, id);
    }
    reason
}

/// The member's metadata. Fields that the request omits keep their previous values, but a join without a
/// rack or an endpoint drops it.
fn info(before: Option<&MemberInfo>, client: &Client, request: &Request) -> MemberInfo {
    let mut info = before.cloned().unwrap_or_else(|| MemberInfo {
        instance_id: None,
        rack_id: None,
        ..MemberInfo::default()
    });
    info.instance_id = request.instance_id.clone().or(info.instance_id);
    info.process_id = request.process_id.clone().unwrap_or(info.process_id);
    info.client_id = owned(&client.id);
    info.client_host = owned(&client.host);
    if request.rebalance_timeout_ms != -1 {
        info.rebalance_timeout_ms = request.rebalance_timeout_ms;
    }
    if let Some(topology) = &request.topology {
        info.topology_epoch = topology.epoch;
    }
    if request.member_epoch == JOIN || request.rack_id.is_some() {
        info.rack_id.clone_from(&request.rack_id);
    }
    if request.member_epoch == JOIN || request.user_endpoint.is_some() {
        let endpoint = request.user_endpoint.as_ref();
        info.user_endpoint = endpoint.map(|it| Endpoint { host: it.host.clone(), port: it.port });
    }
    if let Some(tags) = &request.client_tags {
        let tags: BTreeMap<_, _> = tags.iter().map(|tag| (tag.key.clone(), tag.value.clone())).collect();
        info.client_tags = tags.into_iter().map(|(key, value)| KeyValue { key, value }).collect();
    }
    info
}

/// Starts a new group epoch if a member, the topics or the assignment configs have changed.
fn update_epoch(
    groups: &mut Groups,
    world: &World<'_>,
    request: &Request,
    Accepted { topology, configured, .. }: &Accepted,
    settings: &StreamsSettings,
    member_change: Option<&'static str>,
) {
    let name = &*request.group_id;
    let version = Some(world.topics.version());
    let group = groups.known_mut::<Group>(name);
    let before = membership::metadata(group);
    group.seen_topics = version;
    let is_reconfigured = group.configured.as_ref().is_none_or(|it| !Arc::ptr_eq(it, configured));
    group.set_configured(configured);
    let member = member_change.map(|reason| Cause::by(reason, group.member_fields(&request.member_id)));

    let config =
        |key: &'static str, value: String| LastAssignmentConfig { key: key.into(), value: value.into() };
    let mut configs = vec![config("num.standby.replicas", settings.standbys_count.to_string())];
    if !settings.rack_aware_tags.is_empty() {
        configs.push(config("rack.aware.assignment.tags", settings.rack_aware_tags.join(",")));
    }
    let after = Metadata {
        metadata_hash: match is_reconfigured {
            true => groups.topic_hashes.of(topology::required_topics(topology), world.topics),
            false => before.metadata_hash,
        },
        validated_topology_epoch: if configured.problem.is_none() { topology.epoch } else { -1 },
        last_assignment_configs: Some(configs),
        ..before
    };
    let cause = match member {
        Some(cause) => cause,
        None if after == before => return,
        None if after.last_assignment_configs == before.last_assignment_configs => {
            Cause::new("topics of the topology changed")
        }
        None => Cause::new("assignment configs changed"),
    };
    membership::bump(groups, world, name, after, &cause);
    groups.rebalances.streams += 1;
    if let Some(problem) = &configured.problem {
        groups.log(events::streams_group_not_ready(name, &problem.status_detail));
    }
}

/// Keeps the offsets that the member reports for tasks of the topology.
fn note_task_offsets(group: &mut Group, request: &Request, configured: &Configured) {
    if request.task_offsets.is_none() && request.task_end_offsets.is_none() {
        return;
    }
    let count_max = configured.tasks_count + SURPLUS_TASKS_COUNT_MAX;
    let read = |offsets: &Vec<TaskOffset<'static>>| -> BTreeMap<TaskId, i64> {
        let offsets = offsets.iter().take(count_max);
        let entry =
            |subtopology, it: &TaskOffset<'_>| (TaskId { subtopology, partition: it.partition }, it.offset);
        if configured.problem.is_some() {
            return offsets.map(|it| entry(Arc::from(&*it.subtopology_id), it)).collect();
        }
        let known = offsets.filter_map(|it| {
            let (id, shape) = configured.subtopologies.get_key_value(&*it.subtopology_id)?;
            (0..shape.tasks_count).contains(&it.partition).then(|| entry(Arc::clone(id), it))
        });
        known.collect()
    };
    let reported = Arc::make_mut(group.task_offsets.entry(request.member_id.to_string()).or_default());
    if let Some(offsets) = &request.task_offsets {
        reported.offsets = read(offsets);
    }
    if let Some(offsets) = &request.task_end_offsets {
        reported.end_offsets = read(offsets);
    }
}

fn note_shutdown(groups: &mut Groups, request: &Request) {
    let group = groups.known_mut::<Group>(&request.group_id);
    if request.shutdown_application && group.shutdown_by.is_none() {
        group.shutdown_by = Some(request.member_id.to_string());
        let member = group.member_fields(&request.member_id);
        groups.log(events::streams_shutdown_requested(&request.group_id, &member));
    }
}

/// The `Status` entries of the heartbeat response, in Kafka's order: the conditions that keep the member from
/// running normally.
fn status(
    group: &Group,
    id: &str,
    version: i16,
    accepted: &Accepted,
    settings: &StreamsSettings,
    delay: Option<Status<'static>>,
) -> Vec<Status<'static>> {
    let mut all = Vec::new();
    let Some(info) = group.member(id) else { return all };
    if info.topology_epoch < accepted.topology.epoch {
        all.push(StatusCode::StaleTopology.with(format!(
            "The member's topology epoch {} is behind the group's topology epoch {}.",
            info.topology_epoch, accepted.topology.epoch
        )));
    }
    all.extend(delay);
    all.extend(accepted.configured.problem.clone());
    all.extend(group.shutdown_by.iter().map(|member| {
        StatusCode::ShutdownApplication.with(format!(
            "Streams group member {member:.255} encountered a fatal error and requested a shutdown for the entire application."
        ))
    }));
    let is_missing = |key: &&str| !info.client_tags.iter().any(|tag| tag.key == **key);
    let missing: Vec<&str> = settings.rack_aware_tags.iter().map(String::as_str).filter(is_missing).collect();
    if version >= 1 && !missing.is_empty() {
        all.push(StatusCode::MissingClientTags.with(format!(
            "Missing required client tags for rack-aware standby assignment: [{}]. Configure them via 'client.tag.<tagKey>' in your \
             Streams config.",
            missing.join(", ")
        )));
    }
    all
}
