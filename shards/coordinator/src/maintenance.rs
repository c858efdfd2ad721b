//! Maintenance of all groups: starts timers after a load, expires offsets, and removes the offsets of deleted
//! topics.
//!
//! Each task walks the groups in id order, one slice per step, so that it does not delay requests. A large
//! group is a slice of its own, which the host can run in a job.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound;
use std::sync::Arc;

use protocol::group::offset_commit::OffsetCommitValue;
use protocol::{Mono, Timestamp, Uuid};

use crate::groups::{Group, GroupEntry, Groups, World};
use crate::messages::Output;
use crate::offsets::Retention;
use crate::size::WRITTEN_OFFSET_ENTRIES_COUNT;
use crate::topics::Topic;
use crate::{events, share};

/// The queued maintenance scans over all groups.
#[derive(Default, Debug)]
pub struct Maintenance {
    walks: VecDeque<Walk>,
    /// The next check for expired offsets; `None` during loading.
    expiry: Option<Mono>,
}

#[derive(Debug)]
struct Walk {
    kind: WalkKind,
    /// The last group visited.
    last: Option<Arc<str>>,
}

#[derive(Debug)]
enum WalkKind {
    /// Starts the timers of loaded groups.
    Wake,
    /// Deletes expired offsets, and empty groups without offsets.
    Expire,
    /// Removes the offsets of deleted topics. Each name maps to its deleted ids and their deletion times.
    Forget(DeletedTopics),
}

type DeletedTopics = BTreeMap<String, Vec<(Uuid, Timestamp)>>;

impl Maintenance {
    /// When maintenance is due: at once while a walk is in progress.
    #[must_use]
    pub fn deadline(&self) -> Mono {
        if self.walks.is_empty() { self.expiry.unwrap_or(Mono::NEVER) } else { Mono(0) }
    }

    /// Whether the timers of some loaded groups may not have been started yet.
    pub fn is_waking(&self) -> bool {
        matches!(self.walks.front(), Some(Walk { kind: WalkKind::Wake, .. }))
    }

    /// Whether an offset belongs to a deleted topic whose offsets are still being removed.
    #[must_use]
    pub fn is_being_deleted(&self, world: &World<'_>, topic: &str, value: &OffsetCommitValue<'_>) -> bool {
        self.walks.iter().any(|walk| match &walk.kind {
            WalkKind::Forget(deleted) => is_of_deleted_topic(world, deleted, topic, value),
            WalkKind::Wake | WalkKind::Expire => false,
        })
    }
}

impl Walk {
    /// What the visit of a group costs at most; never zero.
    fn entries_count(&self, world: &World<'_>, held: &GroupEntry) -> usize {
        let group = held.group.as_ref();
        let timers_count = group.filter(|_| held.needs_resume).map_or(0, Group::members_count);
        let deleted_count = match self.kind {
            WalkKind::Wake => 0,
            WalkKind::Expire | WalkKind::Forget(_) => {
                held.offsets.len() * WRITTEN_OFFSET_ENTRIES_COUNT
                    + group.map_or(0, |group| group.state_entries_count(world))
            }
        };
        1 + timers_count + deleted_count
    }
}

impl Groups {
    /// Schedules maintenance after loading.
    pub(crate) fn start_maintenance(&mut self, world: &World<'_>, out: &mut Vec<Output>) {
        self.maintenance.expiry = Some(world.now.mono.after_ms(world.settings.offsets_check_interval_ms));
        self.maintenance.walks.push_back(Walk { kind: WalkKind::Wake, last: None });
        self.run_maintenance(world, 1, out);
    }

    /// Schedules the removal of these topics' offsets, and runs one slice at once.
    pub(crate) fn forget_topics(&mut self, world: &World<'_>, topics: &[Topic], out: &mut Vec<Output>) {
        // Topic deletions are merged into a queued scan that has not started yet.
        if !matches!(self.maintenance.walks.back(), Some(Walk { kind: WalkKind::Forget(_), last: None })) {
            self.maintenance.walks.push_back(Walk { kind: WalkKind::Forget(BTreeMap::new()), last: None });
        }
        if let Some(Walk { kind: WalkKind::Forget(deleted), .. }) = self.maintenance.walks.back_mut() {
            for topic in topics {
                deleted.entry(topic.name.clone()).or_default().push((topic.id, world.now.wall));
            }
        }
        self.run_maintenance(world, 1, out);
    }

    /// The entries of the first group in the next slice. Any other groups fit in a step.
    pub(crate) fn maintenance_entries_count(&self, world: &World<'_>) -> usize {
        let expiry = Walk { kind: WalkKind::Expire, last: None };
        let walk = self.maintenance.walks.front().unwrap_or(&expiry);
        self.next_of(walk).map_or(0, |(_, held)| walk.entries_count(world, held))
    }

    fn next_of(&self, walk: &Walk) -> Option<(&Arc<str>, &GroupEntry)> {
        let from = walk.last.as_deref().map_or(Bound::Unbounded, Bound::Excluded);
        self.held.range::<str, _>((from, Bound::Unbounded)).next()
    }

    /// Runs one slice, of which `spent_count` entries are spent already. Only a slice that has spent nothing
    /// visits a group that is larger than a step.
    pub(crate) fn run_maintenance(
        &mut self,
        world: &World<'_>,
        mut spent_count: usize,
        out: &mut Vec<Output>,
    ) {
        if self.maintenance.expiry.is_some_and(|at| at <= world.now.mono) {
            self.maintenance.expiry = Some(world.now.mono.after_ms(world.settings.offsets_check_interval_ms));
            if !self.maintenance.walks.iter().any(|walk| matches!(walk.kind, WalkKind::Expire)) {
                self.maintenance.walks.push_back(Walk { kind: WalkKind::Expire, last: None });
            }
        }
        let Some(mut walk) = self.maintenance.walks.pop_front() else { return };
        loop {
            let Some((name, held)) = self.next_of(&walk) else { return };
            let count = walk.entries_count(world, held);
            if spent_count > 0 && spent_count + count > world.settings.slices.step_count {
                break;
            }
            spent_count += count;
            let name = name.clone();
            self.wake(world, &name, out);
            match &walk.kind {
                WalkKind::Wake => {}
                WalkKind::Expire => self.expire(world, &name, out),
                WalkKind::Forget(topics) => self.forget(world, &name, topics, out),
            }
            self.rearm(&name);
            walk.last = Some(name);
        }
        self.maintenance.walks.push_front(walk);
    }

    /// Deletes a group's expired offsets, and the group too if it has no members or offsets left.
    fn expire(&mut self, world: &World<'_>, name: &str, out: &mut Vec<Output>) {
        let Some(held) = self.held.get(name) else { return };
        if let Some(Group::Share(_)) = held.group {
            // A share group never expires. Its topics may have been deleted while no broker led this
            // partition.
            return share::state::forget_topics(self, name, |id, _| world.topics.with_id(id).is_none(), out);
        }
        let now = world.retention_time.0;
        let mut is_all = true;
        let mut records = Vec::new();
        if !held.offsets.is_empty() {
            let retention = held.retention();
            records = held.offsets.tombstones(name, |topic, value, is_open| {
                let since = match retention {
                    Retention::Never => None,
                    Retention::SinceCommit => Some(value.commit_timestamp),
                    Retention::Since(since) => Some(since.0),
                };
                let is_over = |since: i64| match value.expire_timestamp {
                    -1 => now.saturating_sub(since) >= world.settings.offsets_retention_ms,
                    at => now >= at,
                };
                let is_expired = since.is_some_and(is_over) && !is_open && !held.subscribes_to(topic);
                is_all &= is_expired;
                is_expired
            });
        }
        let mut logged = Vec::from_iter(events::offsets_expired(name, &records));
        if is_all && held.is_idle() {
            records.extend(held.tombstones(name));
            logged.push(events::group_expired(name));
        }
        self.write_in_chunks(records, out);
        out.extend(logged.into_iter().map(Output::Log));
    }

    /// Deletes a group's offsets for deleted topics, but not for recreated topics of the same name.
    fn forget(&mut self, world: &World<'_>, name: &str, deleted: &DeletedTopics, out: &mut Vec<Output>) {
        let is_deleted =
            |id, topic: &str| deleted.get(topic).into_iter().flatten().any(|(other, _)| *other == id);
        share::state::forget_topics(self, name, is_deleted, out);
        let Some(held) = self.held.get(name) else { return };
        let records = held
            .offsets
            .tombstones(name, |topic, value, _| is_of_deleted_topic(world, deleted, topic, value));
        let event = events::offsets_deleted(name, "topic deleted", &records);
        self.write_in_chunks(records, out);
        out.extend(event.map(Output::Log));
    }
}

/// Whether a committed offset belongs to a deleted topic. The commit timestamp is used where the topic id is
/// not enough: old records have no topic id, and an undeleted topic keeps its id.
fn is_of_deleted_topic(
    world: &World<'_>,
    deleted: &DeletedTopics,
    topic: &str,
    value: &OffsetCommitValue<'_>,
) -> bool {
    deleted.get(topic).into_iter().flatten().any(|(id, at)| {
        let is_older = value.commit_timestamp <= at.0;
        match value.topic_id.is_zero() {
            true => is_older,
            false => value.topic_id == *id && (is_older || world.topics.with_id(*id).is_none()),
        }
    })
}
