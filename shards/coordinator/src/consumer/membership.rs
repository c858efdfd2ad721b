//! The steps shared by members of both protocols: subscription, target assignment, reconciliation and
//! removal.
//!
//! Each step applies its records at once ([`Groups::put`]), so the next step sees them. A request's records
//! are written as one batch. All validation happens before the first step.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use protocol::Map;
use protocol::client::consumer_group_heartbeat::TopicPartitions;

use super::assignor::{Assignor, Partitions, Spec, Subscriber};
use super::group::Group;
use super::member::{self, Current, MemberInfo, State};
use super::reconcile::Reconciler;
use super::subscription;
use crate::events::{self, CONSUMER, Cause};
use crate::groups::{self, Groups, World};
use crate::messages::Output;
use crate::modern::Due;
use crate::work::{Matched, Task, Work};

/// Which parts of a member's subscription have changed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Change {
    pub names: bool,
    pub expression: bool,
    /// Whether the new expression is already resolved.
    pub is_resolved: bool,
}

/// The KIP-848 group of that name.
pub fn maybe_group<'a>(groups: &'a Groups, name: &str) -> Option<&'a Group> {
    match groups.group(name) {
        Some(groups::Group::Consumer(group)) => Some(group),
        _ => None,
    }
}

/// A group that an earlier step has found or created.
pub fn group<'a>(groups: &'a Groups, name: &str) -> &'a Group {
    maybe_group(groups, name).expect("a member's record has made it a group of KIP-848")
}

/// Mutable access to a group, only for state that is not stored in records.
pub fn group_mut<'a>(groups: &'a mut Groups, name: &str) -> &'a mut Group {
    match groups.group_mut(name) {
        Some(groups::Group::Consumer(group)) => group,
        _ => panic!("a member's record has just made it a group of KIP-848"),
    }
}

/// Transfers a static member's metadata and assignments to its new member id.
pub fn replace(groups: &mut Groups, name: &str, old: &str, new: &str) {
    let group = group(groups, name);
    let info = group.member(old).map(|info| (**info).clone());
    let target = group.target(old).cloned().unwrap_or_default();
    let current = Current { epoch: 0, previous_epoch: 0, ..group.current(old).clone() };
    for record in member::member_tombstones(name, old) {
        groups.put(record);
    }
    groups.put(member::info_record(name, new, info));
    groups.put(member::target_record(name, new, Some(&target)));
    groups.put(member::current_record(name, new, Some(&current)));
}

/// Updates a member's metadata.
pub fn describe(groups: &mut Groups, name: &str, id: &str, info: MemberInfo) -> Change {
    let before = maybe_group(groups, name).and_then(|group| group.member(id).cloned());
    let is_new = before.is_none();
    let before = before.unwrap_or_else(|| Arc::new(member::empty_info()));
    if !is_new && *before == info {
        return Change { names: false, expression: false, is_resolved: false };
    }
    let names = before.subscribed_topic_names != info.subscribed_topic_names;
    let expression = member::expression(&info).map(str::to_owned);
    groups.put(member::info_record(name, id, Some(info)));
    if member::expression(&before) == expression.as_deref() {
        return Change { names, expression: false, is_resolved: false };
    }
    if let Some(old) = member::expression(&before)
        && group(groups, name).subscribers(old) == 0
    {
        groups.put(member::expression_record(name, old, None));
    }
    let is_resolved = expression.is_none_or(|new| group(groups, name).resolved().contains_key(&new));
    Change { names, expression: true, is_resolved }
}

fn metadata_hash(groups: &mut Groups, world: &World<'_>, name: &str) -> i64 {
    let mut hashes = std::mem::take(&mut groups.topic_hashes);
    let hash = hashes.of(group(groups, name).subscribed_topics(), world.topics);
    groups.topic_hashes = hashes;
    hash
}

/// Bumps the group epoch if there is a cause or the metadata hash has changed.
pub fn maybe_bump(groups: &mut Groups, world: &World<'_>, name: &str, cause: Option<Cause>) {
    let seen = group_mut(groups, name).seen_topics.replace(world.topics.version());
    let group = group(groups, name);
    if cause.is_none() && !world.topics.changes().may_have_changed(seen, |topic| group.has_topic(topic)) {
        return;
    }
    let epoch = group.epoch();
    let has_partition_metadata = group.has_partition_metadata();
    let hash_before = group.metadata_hash();
    let hash = metadata_hash(groups, world, name);
    if cause.is_some() || hash != hash_before {
        let cause = cause.unwrap_or(Cause::new(events::TOPICS_CHANGED));
        bump(groups, world, name, (epoch + 1, hash), &cause);
        groups.rebalances.consumer += 1;
    }
    if has_partition_metadata {
        groups.put(member::partition_metadata_tombstone(name));
    }
}

fn bump(groups: &mut Groups, world: &World<'_>, name: &str, (epoch, hash): (i32, i64), cause: &Cause) {
    groups.put(member::epoch_record(name, Some((epoch, hash))));
    groups.log(events::rebalance_started(name, CONSUMER, epoch, cause));
    group_mut(groups, name).rebalance_began.get_or_insert(world.now.mono);
}

/// Logs the end of a rebalance, once every member has reached its target.
fn maybe_complete(groups: &mut Groups, world: &World<'_>, name: &str) {
    let group = group_mut(groups, name);
    let Some(began) = group.rebalance_began.filter(|_| !group.is_rebalancing()) else { return };
    group.rebalance_began = None;
    let time = (began, world.now.mono);
    let event = events::rebalance_completed(name, CONSUMER, group.epoch(), group.members().len(), time);
    let assignor = (!group.is_empty()).then(|| group.assignor(&world.settings.consumer_assignors));
    groups.log(event.maybe_with("assignor", assignor));
}

/// Computes a target if the group epoch has none, at most once per `consumer.assignment.interval.ms`. For a
/// large group it returns a job, whose result goes to [`assigned`].
#[must_use]
pub fn maybe_assign(groups: &mut Groups, world: &World<'_>, name: &str) -> Option<Task> {
    let group = group_mut(groups, name);
    let epoch = group.epoch();
    let may_assign =
        || group.may_assign((world.group_settings)(name).consumer.assignment_interval_ms, world.now.wall);
    if group.assignment_epoch() >= epoch || group.assigning.is_some() || !may_assign() {
        return None;
    }
    let spec = spec(group, world);
    let assignor = Assignor::named(group.assignor(&world.settings.consumer_assignors)).unwrap_or_default();
    let partitions_count: i32 = spec.topics.values().sum();
    let subscriptions_count: usize = spec.members.iter().map(|member| 1 + member.topics.len()).sum();
    if world.settings.slices.is_large_assignment(subscriptions_count + partitions_count as usize) {
        let assigning = groups.next_assigning();
        group_mut(groups, name).assigning = Some(assigning);
        return Some(Task::Assign { assignor, spec, epoch, job: assigning.job });
    }
    let targets = assignor.assign(&spec);
    let targets = spec.members.into_iter().zip(targets).map(|(member, target)| (member.id, target));
    put_targets(groups, world, name, epoch, targets);
    None
}

/// Applies the targets that a job has computed. The next epoch covers members that joined or left meanwhile.
pub fn assigned(
    groups: &mut Groups,
    world: &World<'_>,
    name: &str,
    (job, epoch): (u64, i32),
    targets: Vec<(Subscriber, Arc<Partitions>)>,
) {
    let Some(groups::Group::Consumer(group)) = groups.group_mut(name) else { return };
    if !group.finish_job(job, epoch) {
        return;
    }
    let find = |(member, target): (Subscriber, _)| {
        Some((group.successor(member.id, member.instance_id.as_deref())?, target))
    };
    let targets: Vec<_> = targets.into_iter().filter_map(find).collect();
    put_targets(groups, world, name, epoch, targets);
}

fn put_targets(
    groups: &mut Groups,
    world: &World<'_>,
    name: &str,
    epoch: i32,
    targets: impl IntoIterator<Item = (String, Arc<Partitions>)>,
) {
    for (id, target) in targets {
        if group(groups, name).target(&id) != Some(&target) {
            groups.put(member::target_record(name, &id, Some(&target)));
        }
    }
    groups.put(member::assignment_record(name, Some((epoch, world.now.wall.0))));
}

/// The group as assignors see it.
fn spec(group: &Group, world: &World<'_>) -> Spec {
    let mut spec = Spec { is_homogeneous: true, ..Spec::default() };
    let mut ids = Map::default();
    for (name, topic) in group.subscribed_topics().filter_map(|name| Some((name, world.topics.named(name)?)))
    {
        ids.insert(name, topic.id);
        spec.topics.insert(topic.id, topic.partitions);
    }
    let mut last: Option<(&MemberInfo, Arc<BTreeSet<_>>)> = None;
    for (id, info) in group.members() {
        let info: &MemberInfo = info;
        // Most members have the same subscription as the previous one, so its lookup is reused.
        let topics = match &last {
            Some((same, topics)) if has_same_subscription(same, info) => topics.clone(),
            _ => {
                spec.is_homogeneous &= last.is_none();
                Arc::new(subscription::wanted(group, info, |name| ids.get(name).copied()))
            }
        };
        spec.is_homogeneous &= member::expression(info).is_none() || info.subscribed_topic_names.is_empty();
        last = Some((info, topics.clone()));
        spec.members.push(Subscriber {
            id: id.clone(),
            instance_id: info.instance_id.as_deref().map(str::to_owned),
            topics,
            target: group.target(id).cloned().unwrap_or_default(),
        });
    }
    spec
}

fn has_same_subscription(a: &MemberInfo, b: &MemberInfo) -> bool {
    a.subscribed_topic_names == b.subscribed_topic_names && member::expression(a) == member::expression(b)
}

/// Runs one reconciliation step and returns the member's current assignment.
pub fn reconcile(
    groups: &mut Groups,
    world: &World<'_>,
    name: &str,
    id: &str,
    has_new_topics: bool,
    owned: Option<&[TopicPartitions]>,
) -> Arc<Current> {
    let group = group(groups, name);
    let current = group.current(id);
    let epoch = group.assignment_epoch();
    let Some(info) = group.member(id).filter(|_| has_new_topics || !current.is_reconciled_to(epoch)) else {
        return group.shared_current(id);
    };
    let target = group.target(id).cloned().unwrap_or_default();
    let reconciler = Reconciler {
        epoch,
        target: &target,
        topics: &subscription::wanted(group, info, |name| Some(world.topics.named(name)?.id)),
        has_new_topics,
        owned,
        is_taken: &|topic, partition| group.is_taken(topic, partition),
    };
    let next = reconciler.next(current);
    if next == *current {
        return group.shared_current(id);
    }
    let is_classic = info.classic_member_metadata.is_some();
    let rebalance_timeout_ms = i64::from(info.rebalance_timeout_ms);
    groups.put(member::current_record(name, id, Some(&next)));
    let group = group_mut(groups, name);
    let timers = &mut group.timers;
    if !is_classic && next.state == State::UnrevokedPartitions {
        timers.set(Due::Revocation(id.to_owned()), world.now.mono.after_ms(rebalance_timeout_ms));
    } else if !is_classic {
        timers.cancel(&Due::Revocation(id.to_owned()));
    }
    let current = group.shared_current(id);
    maybe_complete(groups, world, name);
    current
}

/// Removes members and bumps the group epoch.
pub fn remove(groups: &mut Groups, world: &World<'_>, name: &str, ids: &BTreeSet<String>, cause: &Cause) {
    let mut expressions = BTreeSet::new();
    for id in ids {
        let info = group(groups, name).member(id).cloned();
        expressions.extend(info.as_deref().and_then(member::expression).map(str::to_owned));
        for record in member::member_tombstones(name, id) {
            groups.put(record);
        }
        group_mut(groups, name).cancel_timers(id);
    }
    for expression in expressions {
        if group(groups, name).subscribers(&expression) == 0 {
            groups.put(member::expression_record(name, &expression, None));
        }
    }
    let group = group(groups, name);
    let epoch = group.epoch() + 1;
    let is_empty = group.is_empty();
    let hash = metadata_hash(groups, world, name);
    bump(groups, world, name, (epoch, hash), cause);
    if is_empty {
        // Timestamp 0 lets the next member get a target assignment without waiting for the assignment
        // interval.
        groups.put(member::assignment_record(name, Some((epoch, 0))));
        maybe_complete(groups, world, name);
    }
}

/// The minimum interval between two resolutions of a group's expressions.
const MATCH_INTERVAL_MS: i64 = 10_000;

/// The last resolution of a group's expressions. Read it before a member update, which may remove an
/// expression.
#[derive(Clone, Copy, Debug)]
pub struct LastMatch {
    timestamp: i64,
    version: i64,
    expressions_count: usize,
}

pub fn last_match(groups: &Groups, name: &str) -> LastMatch {
    let resolved = maybe_group(groups, name).map(Group::resolved);
    let one = resolved.and_then(|resolved| resolved.values().next());
    LastMatch {
        timestamp: one.map_or(i64::MIN, |value| value.timestamp),
        version: one.map_or(0, |value| value.version),
        expressions_count: resolved.map_or(0, BTreeMap::len),
    }
}

/// Starts a job to resolve the group's expressions if one is new, a topic was created or deleted, or the
/// refresh interval has passed. A changed result bumps the epoch ([`matched`]). As in Kafka, the result
/// applies to the whole group, with the ACLs of the member that triggered it.
pub fn maybe_match(
    groups: &mut Groups,
    world: &World<'_>,
    client: &crate::messages::Client,
    name: &str,
    last: LastMatch,
    change: Change,
    out: &mut Vec<Output>,
) {
    let group = group(groups, name);
    let now = world.now.wall.0;
    // A timestamp in the future means that the clock was set back.
    let is_early = [Some(last.timestamp), group.rolled_back_at]
        .into_iter()
        .flatten()
        .any(|at| (at..=at.saturating_add(MATCH_INTERVAL_MS)).contains(&now));
    if group.expressions().len() == 0 || group.is_matching || is_early {
        return;
    }
    let version = world.topics.version() as i64;
    let is_due = change.expression && !change.is_resolved
        || group.expressions().len() != last.expressions_count
        || last.version < world.topics.changes().names_version as i64
        || now > last.timestamp.saturating_add(world.settings.consumer_regex_refresh_interval_ms);
    if !is_due {
        return;
    }
    let expressions = group.expressions().map(str::to_owned).collect();
    let topics = client.describable.iter().fold(world.topics.names(), |names, filter| filter.apply(names));
    let task = Task::Match { expressions, topics, version, timestamp: now };
    out.push(Output::Compute(Box::new(Work { group: name.to_owned(), task, waiting: None })));
    group_mut(groups, name).is_matching = true;
}

/// Applies the result of a regex job.
pub fn matched(groups: &mut Groups, world: &World<'_>, name: &str, found: Vec<(String, Matched)>) {
    // The group may have been deleted meanwhile.
    let Some(groups::Group::Consumer(group)) = groups.group_mut(name) else { return };
    group.is_matching = false;
    let mut has_changed = false;
    for (expression, value) in found {
        let group = self::group(groups, name);
        // The expression's last subscriber may have left meanwhile.
        if group.subscribers(&expression) > 0 {
            has_changed |= match group.resolved().get(&expression) {
                Some(before) => before.topics != value.topics,
                // Even a regex without matches needs an epoch bump while an assignment job runs, since the
                // job may use the member's previous subscription.
                None => {
                    !value.topics.is_empty()
                        || group.assigning.is_some()
                        || has_unwanted_target(group, world, &expression)
                }
            };
            groups.put(member::expression_record(name, &expression, Some(value)));
        }
    }
    let cause = has_changed.then(|| Cause::new("the topics that match a subscribed pattern changed"));
    maybe_bump(groups, world, name, cause);
}

/// Whether a subscriber of an expression that matches nothing still has the target of its earlier
/// subscription. No other member would get those partitions.
fn has_unwanted_target(group: &Group, world: &World<'_>, expression: &str) -> bool {
    let mut subscribers =
        group.members().iter().filter(|(_, info)| member::expression(info) == Some(expression));
    subscribers.any(|(id, info)| {
        let wanted = subscription::wanted(group, info, |name| Some(world.topics.named(name)?.id));
        group.target(id).is_some_and(|target| target.keys().any(|topic| !wanted.contains(topic)))
    })
}
