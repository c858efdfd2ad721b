//! When a leader with a hole resigns. Only a follower can repair a hole (`holes`), and another replica can
//! probably serve its records.
//!
//! If replicas are corrupt at different offsets, each repairs what the current leader allows, and the
//! leadership moves until all are repaired. If no replica has the records, the back-off makes those moves
//! rare. `unwritable` performs the resignation, never for the last in-sync replica.
//!
//! At `min.insync.replicas` a resignation would stop `acks=all` writes, perhaps for the whole repair. The
//! leader then stays, unless its hole is what keeps a follower out of the ISR.

use protocol::{Map, Mono, Now, Offset};

use super::isr::Follower;
use super::unwritable::Cause;
use crate::health::replica::is_online;
use crate::messages::effect::Effects;
use crate::messages::ids::PartitionKey;
use crate::node::Node;
use crate::partitions::Partitions;
use crate::partitions::lifecycle::Entry;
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
    /// Called when a hole is found, and in every round of the scrubber.
    pub(in crate::partitions) fn maybe_resign_for_holes(
        &mut self,
        now: Now,
        node: &mut Node,
        key: PartitionKey,
        effects: &mut Effects,
    ) {
        let is_enabled = node.identity.shared.scrub.is_enabled() && !self.are_closing();
        let Some(partition) = self.entries.get_mut(&key).and_then(Entry::open) else { return };
        let leaders = &mut self.replication.corrupt_leaders;
        let Some(first) = partition.log.holes().first() else {
            partition.has_resigned_for_hole = false;
            return leaders.forget(key);
        };
        let (Role::Leader(_), Some(image)) = (partition.role, node.image.partition(key.topic, key.partition))
        else {
            return;
        };
        // Such a follower may have truncated its log because this leader has the records, which the next
        // leader may lack. A follower that a hole blocks needs another leader instead.
        let is_catching_up = |it: &Follower| {
            let is_unblocked = it.end >= first.end && partition.skip_holes(it.end) == it.end;
            !image.isr.contains(&it.id)
                && is_online(node, image, it.id)
                && (it.end == Offset::NONE || is_unblocked)
        };
        let is_blocked = |it: &Follower| {
            !image.isr.contains(&it.id)
                && is_online(node, image, it.id)
                && partition.skip_holes(it.end) > it.end
        };
        let is_needed =
            image.isr.len() <= partition.min_isr() && !partition.isr.followers.iter().any(is_blocked);
        let new = Backoff { until: now.mono, next_ms: BACKOFF_MS_MIN, waiting_since: None };
        let backoff = leaders.0.entry(key).or_insert(new);
        backoff.waiting_since = partition
            .isr
            .followers
            .iter()
            .any(is_catching_up)
            .then(|| backoff.waiting_since.unwrap_or(now.mono));
        let is_waiting =
            backoff.waiting_since.is_some_and(|since| now.mono < since.after_ms(CATCH_UP_MS_MAX));
        let next = Backoff {
            until: now.mono.after_ms(backoff.next_ms),
            next_ms: (2 * backoff.next_ms).min(BACKOFF_MS_MAX),
            waiting_since: None,
        };
        if !is_waiting
            && is_enabled
            && !is_needed
            && backoff.until <= now.mono
            && self.resign_for(now, node, key, Cause::Hole, effects)
            && let Some(partition) = self.get(key)
        {
            partition.has_resigned_for_hole = true;
            self.replication.corrupt_leaders.0.insert(key, next);
        }
    }
}
