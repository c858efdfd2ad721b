//! The steps of a streams group's rebalance: the group epoch bump, the target assignment, each member's
//! reconciliation, and the removal of members.
//!
//! Each step applies its records at once ([`Groups::put`]), so that the next one sees them; a request's
//! records are written as one batch.

use std::sync::Arc;

use protocol::client::streams_group_heartbeat::Status;

use super::assignor::{self, Member, Spec};
use super::group::Group;
use super::records::{self, Current, Metadata, State};
use super::tasks::Tasks;
use super::{StatusCode, reconcile};
use crate::events::{self, Cause, STREAMS};
use crate::groups::{Groups, World};
use crate::messages::Output;
use crate::modern::{AWAY, Due};
use crate::settings::StreamsSettings;
use crate::work::{Task, Work};

/// Starts the members' timers after a load or a rollback.
pub fn resume(groups: &mut Groups, world: &World<'_>, name: &str) {
    let timeout_ms = (world.group_settings)(name).streams.timing.session_timeout_ms;
    // Members may have cached outdated endpoints under any endpoint information epoch of the previous
    // coordinator. A random epoch is unlikely to match theirs.
    let endpoints_epoch = 1 + groups.rng.below(1 << 30) as i32;
    let group = groups.known_mut::<Group>(name);
    let session_timeout_ms = |_: Option<&_>| timeout_ms;
    group.resume(world.now.mono, session_timeout_ms, |info, current| {
        (current.state == State::UnrevokedTasks).then_some(info.rebalance_timeout_ms)
    });
    if group.endpoints_epoch != 0 {
        group.endpoints_epoch = endpoints_epoch;
    }
    let began = group.rebalance_began.unwrap_or(world.now.mono);
    group.rebalance_began = group.is_rebalancing().then_some(began);
}

/// Handles the timers that are due.
pub fn tick(groups: &mut Groups, world: &World<'_>, name: &str, out: &mut Vec<Output>) {
    while let Some(group) = groups.find_mut::<Group>(name) {
        let Some(due) = group.timers.pop(world.now.mono) else { return };
        let expired = match due {
            Due::Session(id) => Some((id, events::SESSION_TIMEOUT)),
            Due::Revocation(id) => {
                let current = group.current(&id);
                let is_over = current.state == State::UnrevokedTasks && current.epoch != AWAY;
                is_over.then_some((id, "tasks not revoked within the rebalance timeout"))
            }
            Due::FirstAssignment if !group.is_empty() => {
                maybe_assign(groups, world, name, &(world.group_settings)(name).streams, out);
                None
            }
            Due::FirstAssignment | Due::Join(_) | Due::Sync(_) => None,
        };
        if let Some((id, reason)) = expired.filter(|(id, _)| groups.known::<Group>(name).knows(id)) {
            let cause = Cause::by(reason, groups.known::<Group>(name).member_fields(&id));
            groups.log(events::member_expired(name, &cause));
            remove(groups, world, name, &id, &cause);
        }
        groups.write(Vec::new(), out);
    }
}

/// Starts the next group epoch. `metadata` is the group's record, with whatever else has changed in it.
pub(super) fn bump(groups: &mut Groups, world: &World<'_>, name: &str, metadata: Metadata, cause: &Cause) {
    let epoch = metadata.epoch.saturating_add(1);
    groups.put(records::metadata(name, Some(Metadata { epoch, ..metadata })));
    groups.log(events::rebalance_started(name, STREAMS, epoch, cause));
    groups.known_mut::<Group>(name).rebalance_began.get_or_insert(world.now.mono);
}

/// The group's metadata record, or a default if it has none yet.
pub(super) fn metadata(group: &Group) -> Metadata {
    group.metadata().cloned().unwrap_or_else(|| Metadata { epoch: group.epoch(), ..Metadata::default() })
}

pub(super) fn remove(groups: &mut Groups, world: &World<'_>, name: &str, id: &str, cause: &Cause) {
    let group = groups.known_mut::<Group>(name);
    group.cancel_timers(id);
    let metadata = metadata(group);
    for record in records::member_tombstones(name, id) {
        groups.put(record);
    }
    bump(groups, world, name, metadata, cause);
    let group = groups.known_mut::<Group>(name);
    if group.is_empty() {
        group.timers.cancel(&Due::FirstAssignment);
        let epoch = group.epoch();
        groups.put(records::assignment(name, Some((epoch, 0))));
        maybe_complete(groups, world, name);
    }
}

/// Transfers a static member's metadata and assignments to its new member id.
pub(super) fn replace(groups: &mut Groups, name: &str, old: &str, new: &str) {
    let group = groups.known_mut::<Group>(name);
    group.cancel_timers(old);
    let info = group.member(old).map(|info| (**info).clone());
    let target = group.target(old).cloned().unwrap_or_default();
    let current = Current { epoch: 0, previous_epoch: 0, ..group.current(old).clone() };
    let shutdown_by = group.shutdown_by.clone();
    for record in records::member_tombstones(name, old) {
        groups.put(record);
    }
    groups.put(records::info(name, new, info));
    groups.put(records::target(name, new, Some(&target)));
    groups.put(records::current(name, new, Some(&current)));
    // Restores the shutdown request, which is cleared if the group is briefly empty between the records
    // above.
    groups.known_mut::<Group>(name).shutdown_by = shutdown_by;
}

/// Takes the tasks from a member that has rejoined in another process, if that process has them already
/// (KAFKA-21306). The member runs no task yet, so it has nothing to revoke.
pub(super) fn release_blocked(groups: &mut Groups, name: &str, id: &str) {
    let group = groups.known::<Group>(name);
    let mut current = group.current(id).clone();
    current.assigned.retain(|task, _| !group.is_blocked(id, task));
    if current.assigned.len() < group.current(id).assigned.len() {
        groups.put(records::current(name, id, Some(&Current { state: State::UnreleasedTasks, ..current })));
    }
}

/// Computes a target assignment if the group epoch has none, on a worker thread if it is large. If the
/// assignment is delayed, returns the status to report to members.
pub(super) fn maybe_assign(
    groups: &mut Groups,
    world: &World<'_>,
    name: &str,
    settings: &StreamsSettings,
    out: &mut Vec<Output>,
) -> Option<Status<'static>> {
    let delayed = |by| {
        Some(StatusCode::AssignmentDelayed.with(format!("Assignment delayed due to the configured {by}.")))
    };
    let group = groups.known::<Group>(name);
    let epoch = group.epoch();
    if group.timers.get(&Due::FirstAssignment).is_some() {
        return delayed("initial rebalance delay");
    }
    if group.assignment_epoch() >= epoch || group.assigning.is_some() {
        return None;
    }
    if !group.may_assign(settings.timing.assignment_interval_ms, world.now.wall) {
        return delayed("assignment interval");
    }
    // After a load or a rollback the next heartbeat configures the topology.
    let configured = group.configured.as_ref().filter(|_| group.seen_topics.is_some())?;
    let spec = Spec {
        members: members(group, settings),
        subtopologies: configured.subtopologies.clone(),
        standbys_count: usize::try_from(settings.standbys_count).unwrap_or(0),
    };
    let tasks_count = configured.tasks_count;
    // Placing a standby task costs about as much as placing four active tasks. With rack-aware tags, every
    // member may have to be tried.
    let tries_count = if settings.rack_aware_tags.is_empty() { 4 } else { spec.members.len().max(4) };
    let members_size: usize = spec.members.iter().map(|member| 1 + member.stored.len()).sum();
    let size = tasks_count.saturating_mul(1 + spec.standbys_count * tries_count).saturating_add(members_size);
    if world.settings.slices.is_large_assignment(size) {
        let assigning = groups.next_assigning();
        groups.known_mut::<Group>(name).assigning = Some(assigning);
        let task = Task::AssignStreams { spec, epoch, job: assigning.job };
        out.push(Output::Compute(Box::new(Work { group: name.to_owned(), task, waiting: None })));
    } else {
        let targets = assignor::assign(&spec);
        put_targets(groups, world, name, epoch, spec.members.into_iter().zip(targets).collect());
    }
    None
}

/// Applies the targets that a job has computed. The next epoch covers members that joined or left meanwhile.
pub fn assigned(
    groups: &mut Groups,
    world: &World<'_>,
    name: &str,
    (job, epoch): (u64, i32),
    targets: Vec<(Member, Tasks)>,
) {
    if groups.find_mut::<Group>(name).is_some_and(|group| group.finish_job(job, epoch)) {
        put_targets(groups, world, name, epoch, targets);
    }
}

/// Runs one reconciliation step towards the member's target assignment.
pub(super) fn reconcile(groups: &mut Groups, world: &World<'_>, name: &str, id: &str, owned: Option<&Tasks>) {
    let group = groups.known::<Group>(name);
    let nothing = Tasks::new();
    let target = (group.assignment_epoch(), group.target(id).map_or(&nothing, |target| target));
    let Some(next) = reconcile::next(group.current(id), target, owned, |task| group.is_blocked(id, task))
    else {
        return;
    };
    let timeout_ms = group.member(id).map_or(0, |info| info.rebalance_timeout_ms);
    groups.put(records::current(name, id, Some(&next)));
    let timers = &mut groups.known_mut::<Group>(name).timers;
    let due = Due::Revocation(id.to_owned());
    match next.state {
        State::UnrevokedTasks => timers.set(due, world.now.mono.after_ms(i64::from(timeout_ms))),
        _ => timers.cancel(&due),
    }
    maybe_complete(groups, world, name);
}

fn members(group: &Group, settings: &StreamsSettings) -> Vec<Member> {
    let members = group.members().iter().map(|(id, info)| {
        let tag =
            |key: &String| Some(info.client_tags.iter().find(|tag| tag.key == **key)?.value.to_string());
        let stored = group.task_offsets.get(id).into_iter().flat_map(|reported| &reported.offsets);
        Member {
            id: id.clone(),
            instance_id: info.instance_id.as_deref().map(str::to_owned),
            process_id: info.process_id.to_string(),
            tags: settings.rack_aware_tags.iter().map(tag).collect(),
            target: group.target(id).map_or_default(Arc::clone),
            stored: stored.map(|(task, offset)| (task.clone(), *offset)).collect(),
        }
    });
    members.collect()
}

fn put_targets(
    groups: &mut Groups,
    world: &World<'_>,
    name: &str,
    epoch: i32,
    targets: Vec<(Member, Tasks)>,
) {
    for (member, target) in targets {
        let group = groups.known::<Group>(name);
        if let Some(id) = group.successor(member.id, member.instance_id.as_deref())
            && group.target(&id).map(|before| &**before) != Some(&target)
        {
            groups.put(records::target(name, &id, Some(&target)));
        }
    }
    groups.put(records::assignment(name, Some((epoch, world.now.wall.0))));
}

/// Logs the end of a rebalance, once every member has reached its target.
fn maybe_complete(groups: &mut Groups, world: &World<'_>, name: &str) {
    let group = groups.known_mut::<Group>(name);
    let Some(began) = group.rebalance_began.filter(|_| !group.is_rebalancing()) else { return };
    group.rebalance_began = None;
    let count = group.members().len();
    let time = (began, world.now.mono);
    let event =
        events::rebalance_completed(name, STREAMS, group.epoch(), count, time).with("state", group.state());
    groups.log(event);
}
