//! Sets and removes the replication throttles of moves (KIP-73).
//!
//! The rates are cluster-wide defaults. So a broker's own rate takes precedence, a rate changes atomically
//! with its entry in the record, and it can be removed while brokers are down.
//!
//! Invariants:
//! - a rate or a throttled replica that the driver did not set, or a rate changed since, is kept;
//! - one that a move in flight needs is set again if another tool removes it.

use super::admin::{Admin, Change, is_transient};
use super::driver::Settings;
use super::moves::added;
use super::record::{self, Entry, RecordedMove};
use super::snapshot::Snapshot;
use super::status::Event;
use crate::admin::configs::{Op, Resource};
use crate::failure::Exception;
use planner::Move;
use std::collections::{BTreeMap, BTreeSet};

/// The record refers to these by index.
pub(crate) const RATES: [&str; 3] = [
    "leader.replication.throttled.rate",
    "follower.replication.throttled.rate",
    "replica.alter.log.dirs.io.max.bytes.per.second",
];
const LOG_DIRS_RATE: usize = 2;
pub(super) const LISTS: [&str; 2] =
    ["leader.replication.throttled.replicas", "follower.replication.throttled.replicas"];

/// A topic's throttled replicas, for each of `LISTS`.
pub(super) struct Lists([BTreeSet<String>; 2]);

impl Lists {
    pub(super) fn read(admin: &mut dyn Admin, topic: &str) -> Result<Self, Exception> {
        let mut configs = admin.configs(Resource::Topic, topic)?;
        Ok(Self(LISTS.map(|key| {
            let list = configs.remove(key).flatten().unwrap_or_default();
            list.split(',').map(str::trim).filter(|entry| !entry.is_empty()).map(str::to_owned).collect()
        })))
    }

    /// The brokers that each list lacks for this move. Any old replica may become the leader.
    pub(super) fn missing(&self, planned: &Move) -> [Vec<i32>; 2] {
        let followers: Vec<i32> = added(planned).collect();
        let mut brokers = [if followers.is_empty() { Vec::new() } else { planned.from.clone() }, followers];
        for (brokers, list) in brokers.iter_mut().zip(&self.0) {
            brokers
                .retain(|id| !list.contains("*") && !list.contains(&format!("{}:{id}", planned.partition)));
        }
        brokers
    }
}

/// Throttles the replicas of one topic's moves.
pub(super) fn add(admin: &mut dyn Admin, topic: &str, moves: &[&RecordedMove]) -> Result<(), Exception> {
    alter_lists(admin, topic, moves, |_, own| (!own.is_empty()).then_some(Op::Append))
}

pub(super) fn remove(admin: &mut dyn Admin, topic: &str, moves: &[&RecordedMove]) -> Result<(), Exception> {
    let Lists(lists) = Lists::read(admin, topic)?;
    alter_lists(admin, topic, moves, |side, own| {
        // Subtracting the last entries would leave an empty override.
        let op = if lists[side].is_subset(own) { Op::Delete } else { Op::Subtract };
        (!lists[side].is_disjoint(own)).then_some(op)
    })
}

/// The moves that lack a throttled replica, each as it is recorded and as it has to be. The two differ if the
/// move has relied on entries that were not the driver's.
pub(super) fn find_unthrottled(
    admin: &mut dyn Admin,
    in_flight: &[&RecordedMove],
) -> Result<Vec<[RecordedMove; 2]>, Exception> {
    let mut lists = BTreeMap::new();
    let mut found = Vec::new();
    for &recorded in in_flight.iter().filter(|recorded| added(&recorded.planned).next().is_some()) {
        let topic = &recorded.planned.topic;
        if !lists.contains_key(topic) {
            match Lists::read(admin, topic) {
                Err(error) if is_transient(&error) => return Err(error),
                result => lists.insert(topic, result.ok()),
            };
        }
        let Some(missing) = lists[topic].as_ref().map(|it| it.missing(&recorded.planned)) else { continue };
        if missing.iter().any(|brokers| !brokers.is_empty()) {
            let mut wanted = recorded.clone();
            for (own, mut brokers) in wanted.throttled.iter_mut().zip(missing) {
                brokers.retain(|id| !own.contains(id));
                own.extend(brokers);
            }
            found.push([recorded.clone(), wanted]);
        }
    }
    Ok(found)
}

pub(super) fn restore(
    admin: &mut dyn Admin,
    [recorded, wanted]: [RecordedMove; 2],
) -> Result<Event, Exception> {
    if wanted != recorded {
        record::write(admin, [Entry::Move(recorded).delete(), Entry::Move(wanted.clone()).set()])?;
    }
    let Move { topic, partition, .. } = &wanted.planned;
    // One of the lists may have become `*`, which takes no further entry.
    let throttled = Lists::read(admin, topic)?.missing(&wanted.planned);
    add(admin, topic, &[&RecordedMove { throttled, ..wanted.clone() }])?;
    Ok(Event::Notice(format!(
        "Another tool has removed the throttle of {topic}-{partition}; setting it again"
    )))
}

/// A notice if a rate of the driver is gone.
pub(super) fn removed_rate(Snapshot { record, .. }: &Snapshot) -> Option<Event> {
    let is_removed = |index: &usize| record.own_rates[*index].is_some() && record.rates[*index].is_none();
    let index = (0..RATES.len()).find(is_removed).filter(|_| !record.moves.is_empty())?;
    Some(Event::Notice(format!("Another tool has removed {}; setting it again", RATES[index])))
}

pub(super) fn is_rate_outdated(snapshot: &Snapshot, settings: &Settings) -> bool {
    !rate_changes(snapshot, &[], settings).is_empty()
}

/// Sets the rates that the recorded moves and those `starting` need, and removes the others.
pub(super) fn update_rates(
    admin: &mut dyn Admin,
    snapshot: &Snapshot,
    starting: &[Move],
    settings: &Settings,
) -> Result<(), Exception> {
    record::write(admin, rate_changes(snapshot, starting, settings))
}

/// A notice if a cluster-wide rate takes the place of the driver's.
pub(super) fn kept_rate(Snapshot { record, .. }: &Snapshot) -> Option<Event> {
    (0..LOG_DIRS_RATE).find_map(|index| {
        let rate = record.rates[index]?.filter(|rate| record.own_rates[index] != Some(*rate))?;
        Some(Event::Notice(format!("Keeping {}={rate}, which is already set", RATES[index])))
    })
}

fn rate_changes(Snapshot { record, .. }: &Snapshot, starting: &[Move], settings: &Settings) -> Vec<Change> {
    let mut changes = Vec::new();
    for (index, key) in RATES.into_iter().enumerate() {
        let mut moves = record.moves.iter().map(|recorded| &recorded.planned).chain(starting);
        let is_needed = moves.any(|planned| match index {
            LOG_DIRS_RATE => planned.dirs.iter().any(|(id, _)| planned.from.contains(id)),
            _ => added(planned).next().is_some(),
        });
        let own = record.own_rates[index];
        let now = record.rates[index];
        // A value that the broker hides counts as unchanged.
        let is_foreign = now.is_some_and(|now| own.is_none() || now.is_some_and(|now| Some(now) != own));
        let wanted = (is_needed && !is_foreign).then_some(settings.throttle_bytes_per_second);
        if wanted == own {
            let removed = wanted.filter(|_| now.is_none());
            changes.extend(removed.map(|rate| (key.to_owned(), Op::Set, Some(rate.to_string()))));
            continue;
        }
        changes.extend(own.map(|rate| Entry::Rate(index, rate).delete()));
        if let Some(rate) = wanted {
            changes
                .extend([Entry::Rate(index, rate).set(), (key.to_owned(), Op::Set, Some(rate.to_string()))]);
        } else if !is_foreign {
            changes.push((key.to_owned(), Op::Delete, None));
        }
    }
    changes
}

/// `op` gets the index of a list and the moves' entries for it.
fn alter_lists(
    admin: &mut dyn Admin,
    topic: &str,
    moves: &[&RecordedMove],
    op: impl Fn(usize, &BTreeSet<String>) -> Option<Op>,
) -> Result<(), Exception> {
    let mut changes = Vec::new();
    for (side, key) in LISTS.into_iter().enumerate() {
        let entries = moves.iter().flat_map(|recorded| {
            recorded.throttled[side].iter().map(|id| format!("{}:{id}", recorded.planned.partition))
        });
        let own = entries.collect();
        if let Some(op) = op(side, &own) {
            changes.push((key.to_owned(), op, (op != Op::Delete).then(|| Vec::from_iter(own).join(","))));
        }
    }
    if changes.is_empty() { Ok(()) } else { admin.alter(Resource::Topic, topic, &changes) }
}
