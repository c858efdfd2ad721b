//! When a leader with a hole resigns. Only a follower can repair a hole (`holes`), and another replica can
//! probably serve its records.
//!
//! If replicas are corrupt at different offsets, each repairs what the current leader allows, and the
//! leadership moves until all are repaired. If no replica has the records, the back-off makes those moves
//! rare. `unwritable` performs the resignation, never for the last in-sync replica.
//!
//! At `min.insync.replicas` a resignation would stop `acks=all` writes, perhaps for the whole repair. The
//! leader then stays, unless its hole is what keeps a follower out of the ISR, or is a removed start
//! (`removed_start`).
//!
//! The controller elects any ISR member. So followers with the same hole leave the ISR first, if another one
//! may have the records.

use protocol::{Map, Mono, Now, Offset};
use storage::log::Hole;

use super::isr::Follower;
use super::unwritable::Cause;
use crate::health::replica::is_online;
use crate::messages::effect::Effects;
use crate::messages::ids::PartitionKey;
use crate::node::Node;
use crate::partitions::Partitions;
use crate::partitions::lifecycle::Entry;
use crate::partitions::maintenance::Schedule;
use crate::partitions::partition::Role;

/// The time between two resignations doubles within these bounds, until the log has no hole.
const BACKOFF_MS_MIN: i64 = 10_000;
const BACKOFF_MS_MAX: i64 = 24 * 3_600_000;
/// How long a leader waits for a follower that is catching up.
const CATCH_UP_MS_MAX: i64 = 30 * 60_000;

/// The replicas that have led with a hole, and still have one.
#[derive(Default)]
pub(in crate::partitions) struct CorruptLeaders(Map<PartitionKey, Backoff>);

struct Backoff {
    until: Mono,
    next_ms: i64,
    /// Since when the leader has been waiting for a follower.
    waiting_since: Option<Mono>,
}

impl CorruptLeaders {
    pub fn forget(&mut self, key: PartitionKey) {
        self.0.remove(&key);
    }
}

impl Partitions {
    /// Called when a hole is found, in every round of the scrubber, and by [`Self::check_start`].
    pub(in crate::partitions) fn maybe_resign_for_holes(
        &mut self,
        now: Now,
        node: &mut Node,
        key: PartitionKey,
        effects: &mut Effects,
    ) {
        let is_running = !self.are_closing();
        let Some(partition) = self.entries.get_mut(&key).and_then(Entry::open) else { return };
        let leaders = &mut self.replication.corrupt_leaders;
        if partition.isr.is_resigning {
            return;
        }
        let were_passed_over = std::mem::take(&mut partition.isr.passed_over);
        let removed_end = partition.log.removed_end();
        partition.refetches_start &= removed_end.is_some();
        let Some(first) = partition.log.holes().first() else {
            partition.has_resigned_for_hole = false;
            return leaders.forget(key);
        };
        let (Role::Leader(_), Some(image)) = (partition.role, node.image.partition(key.topic, key.partition))
        else {
            return;
        };
        let isr = &partition.isr;
        let is_removed = |hole: &Hole| Some(hole.end) <= removed_end;
        let lacks = |it: &Follower, hole: &Hole| match is_removed(hole) {
            true => !(Offset::ZERO..=partition.log.local_start()).contains(&it.first_kept()),
            false => isr.lacks(it.id, partition.skip_holes(hole.from)),
        };
        let is_served_elsewhere = |hole: &&Hole| {
            let is_successor = |it: &&Follower| isr.members.contains(&it.id) && is_online(node, image, it.id);
            isr.followers.iter().filter(is_successor).any(|it| !lacks(it, hole))
        };
        let wanted = partition.log.holes().iter().find(is_served_elsewhere);
        let is_urgent = wanted.is_some_and(is_removed);
        if partition.log.holes().iter().all(is_removed) && !is_urgent {
            return;
        }
        let lacking = isr.followers.iter().filter(|it| wanted.is_some_and(|hole| lacks(it, hole)));
        let passed_over = Vec::from_iter(lacking.map(|it| it.id));
        // Such a follower may have truncated its log because this leader has the records, which the next
        // leader may lack. A follower that a hole blocks needs another leader instead.
        let is_catching_up = |it: &Follower| {
            let is_unblocked = it.end >= first.end && partition.skip_holes(it.end) == it.end;
            !image.isr.contains(&it.id)
                && !were_passed_over.contains(&it.id)
                && is_online(node, image, it.id)
                && (it.end == Offset::NONE || is_unblocked)
        };
        let is_blocked = |it: &Follower| {
            !image.isr.contains(&it.id)
                && is_online(node, image, it.id)
                && (partition.skip_holes(it.end) > it.end || were_passed_over.contains(&it.id))
        };
        let is_needed = image.isr.len() <= partition.min_isr() && !isr.followers.iter().any(is_blocked);
        let new = Backoff { until: now.mono, next_ms: BACKOFF_MS_MIN, waiting_since: None };
        let backoff = leaders.0.entry(key).or_insert(new);
        backoff.waiting_since =
            isr.followers.iter().any(is_catching_up).then(|| backoff.waiting_since.unwrap_or(now.mono));
        let is_waiting =
            backoff.waiting_since.is_some_and(|since| now.mono < since.after_ms(CATCH_UP_MS_MAX));
        let next = Backoff {
            until: now.mono.after_ms(backoff.next_ms),
            next_ms: (2 * backoff.next_ms).min(BACKOFF_MS_MAX),
            waiting_since: None,
        };
        let is_due = match is_urgent {
            true => isr.first_kept(now.mono, false) != Offset::NONE,
            false => !is_waiting && !is_needed && node.identity.shared.scrub.is_enabled(),
        };
        let can_resign = is_running && node.image.metadata_version().has_directory_assignment();
        if !is_due || !can_resign || now.mono < backoff.until {
            return;
        }
        let is_proposed = isr.pending().is_some() && !passed_over.is_empty();
        let must_shrink = is_proposed || passed_over.iter().any(|id| isr.members.contains(id));
        partition.isr.passed_over = passed_over;
        if must_shrink {
            if partition.isr_context(now, node).is_some_and(|it| partition.isr.maybe_pass_over(&it)) {
                self.replication.proposed.push(key);
            }
        } else if self.resign_for(now, node, key, Cause::Hole, effects)
            && let Some(partition) = self.get(key)
        {
            partition.has_resigned_for_hole = true;
            partition.refetches_start |= is_urgent && partition.log.config().tiering.is_none();
            self.replication.corrupt_leaders.0.insert(key, next);
        }
        Schedule::mark_changed(self, key);
    }
}
