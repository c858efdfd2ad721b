//! Decides where a log starts whose oldest `.log` files are absent or empty. People free disks that way.
//!
//! Until the decision their offsets are a hole, which each checkpoint round looks at again.
//!
//! | Replica | Decision |
//! |---|---|
//! | Not leading, or being opened | Starts later, as in Kafka, unless it fetches the records again |
//! | Leader | Starts at the first offset that a follower has, and resigns if that is in the hole |
//! | Tiered | Moves only its local start past copied segments. The others are the leader's decision |
//!
//! A follower reports its first readable offset as the log start offset of its fetches.
//!
//! Invariant: a leader's log start offset passes no record of an in-sync replica or of the remote tier, if
//! the leadership can move.

use protocol::{Now, Offset};
use storage::remote::records::METADATA_TOPIC;

use crate::messages::effect::Effects;
use crate::messages::ids::PartitionKey;
use crate::messages::log::Level;
use crate::node::Node;
use crate::partitions::Partitions;
use crate::partitions::lifecycle::Entry;
use crate::partitions::maintenance::Schedule;
use crate::partitions::partition::{Partition, Role};

pub(in crate::partitions) const STARTS_LATER: &str =
    "the oldest segment files were removed or emptied; the log starts later";
pub(in crate::partitions) const REMOVED: &str =
    "segment file was removed or truncated; fetches of these offsets fail";
const PARTLY_COPIED: &str =
    "the oldest segment files were removed or emptied; consumers skip the offsets that remote storage lacks";

impl Partitions {
    /// Whether `offset` is in removed segments that another replica may still serve.
    pub fn awaits_start(&mut self, node: &Node, key: PartitionKey, offset: Offset) -> bool {
        self.get(key).is_some_and(|it| Some(offset) < it.log.removed_end())
            && node.image.metadata_version().has_directory_assignment()
    }

    /// Starts the log later, or resigns, if its holes call for that.
    pub(in crate::partitions) fn check_start(
        &mut self,
        now: Now,
        node: &mut Node,
        key: PartitionKey,
        effects: &mut Effects,
    ) {
        let is_busy = self.cleaner.is_cleaning(key) || self.are_closing();
        let Some(partition) = self.get(key).filter(|it| it.role != Role::Offline) else { return };
        if is_busy || partition.log.is_held() || partition.following.truncation.is_some() {
            return;
        }
        if partition.log.removed_end().is_some() {
            let from = partition.log.local_start();
            let mut has_remote =
                partition.log.config().tiering.is_some() && node.topic_named(METADATA_TOPIC).is_some();
            let mut has_empty_copy = false;
            match self.tiered(node, key, effects) {
                Ok((partition, remote)) => {
                    partition.log.delete_removed_copies(now, remote);
                    let spans = partition.log.remote_spans(remote, from);
                    has_empty_copy = spans
                        .take_while(|it| it.segment.base < partition.log.local_start())
                        .any(|it| it.segment.size_bytes == 0);
                    has_remote = partition.log.remote_span(remote, partition.log.log_start()).is_some()
                        || partition.log.log_start() < partition.log.local_start();
                }
                Err(_) if has_remote => return,
                Err(_) => {}
            }
            let Some(partition) = self.entries.get_mut(&key).and_then(Entry::open) else { return };
            if !has_remote {
                partition.maybe_start_later(now, node);
            }
            let to = partition.log.local_start();
            if to > from {
                let mut fields = vec![partition.name_field(), partition.epoch_field()];
                fields.extend([("from", from.to_string()), ("to", to.to_string())]);
                let message = match partition.log.log_start() < to {
                    true if has_empty_copy => PARTLY_COPIED,
                    true => {
                        "the oldest segment files were removed or emptied; remote storage has the records"
                    }
                    false => STARTS_LATER,
                };
                effects.log(Level::Error, message, fields);
                partition.fire(&mut self.fired);
                Schedule::mark_changed(self, key);
                self.work(node, key, effects);
            }
            self.replication.dirty.push(key);
        }
        self.maybe_resign_for_holes(now, node, key, effects);
    }
}

impl Partition {
    /// Whether the next checkpoint round must call [`Partitions::check_start`].
    pub(in crate::partitions) fn has_undecided_hole(&self) -> bool {
        self.log.removed_end().is_some()
            || !self.isr.passed_over.is_empty()
            || self.isr.followers.iter().any(|it| self.skip_holes(it.end) > it.end)
    }

    /// The end of the removed segments that this replica does not fetch again.
    pub(in crate::partitions) fn given_up_end(&self) -> Option<Offset> {
        self.log.removed_end().filter(|_| !self.refetches_start && !self.log.config().has_live_start)
    }

    /// The log start offset for this follower's fetches.
    pub(super) fn first_readable(&self) -> Offset {
        match self.log.holes().first() {
            Some(hole) if hole.from <= self.log.local_start() => self.skip_holes(self.log.local_start()),
            _ => self.log.log_start(),
        }
    }

    fn maybe_start_later(&mut self, now: Now, node: &Node) {
        let (is_live, is_tiered) = (self.log.config().has_live_start, self.log.config().tiering.is_some());
        let image = node.image.partition(self.key.topic, self.key.partition);
        let can_resign = node.image.metadata_version().has_directory_assignment();
        let end = self.log.removed_end();
        let to = match self.role {
            _ if image.is_some_and(|it| it.replicas.len() == 1) => end,
            Role::Leader(_) if can_resign || is_live => end.min(Some(self.isr.first_kept(now.mono, is_live))),
            Role::Leader(_) => end,
            _ => self.given_up_end().filter(|_| !is_tiered),
        };
        // A tiered log must checkpoint its start before retention deletes the segments.
        if to.is_some_and(|to| self.log.delete_records(to.min(self.hw())) == Ok(true)) && !is_tiered {
            self.log.delete_below_start(now);
        }
    }
}
