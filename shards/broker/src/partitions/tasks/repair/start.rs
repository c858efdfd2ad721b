//! A hole at the start of a log, whose oldest `.log` files are absent or empty. People free disks that way.
//!
//! A tiered log drops those segments if remote storage has them. Once no replica has the records, the leader
//! starts its log later, as Kafka does, and its followers follow.
//!
//! Invariant: the log start offset passes no record that an in-sync follower or the remote tier can supply.

use protocol::{BrokerId, Offset};
use storage::remote::records::METADATA_TOPIC;

use crate::messages::effect::Effects;
use crate::messages::ids::PartitionKey;
use crate::messages::log::Level;
use crate::partitions::cx::Cx;
use crate::partitions::data_path::file_work;
use crate::partitions::data_path::remote_index::tiered;
use crate::partitions::partition::events::STARTS_LATER;
use crate::partitions::partition::{Partition, Role};
use crate::partitions::table::Table;
use crate::partitions::table::state::Entry;

const STAYS_REMOTE: &str = "the oldest segment files were removed or emptied; remote storage has the records";

#[derive(Default)]
pub(super) struct StartCheck {
    pub has_moved: bool,
    /// The check is to be repeated.
    pub is_undecided: bool,
    /// No hole below this is repaired, since remote storage may turn out to have the records.
    pub copied_end: Option<Offset>,
}

impl Partition {
    /// Called before a leader replaces its log with that of `supplier`. Keeping earlier records than that has
    /// would mix two compactions, so the log starts where the earliest in-sync follower's does, as it would
    /// after an election. Returns whether the log start offset has moved.
    pub(super) fn maybe_start_with_followers(&mut self, supplier: BrokerId, effects: &mut Effects) -> bool {
        let config = self.log.config();
        let from = self.log.log_start();
        let followers = self.isr.members.iter().filter_map(|id| self.isr.follower(*id));
        let earliest = followers.min_by_key(|it| (it.log_start, it.id != supplier));
        let Some(to) = earliest.filter(|it| it.id == supplier).map(|it| it.log_start) else { return false };
        let may_move = config.delete && config.tiering.is_none() && !self.log.is_held();
        if !may_move || !matches!(self.role, Role::Leader(_)) || self.log.delete_records(to) != Ok(true) {
            return false;
        }
        let mut fields = vec![self.name_field(), self.epoch_field()];
        fields.extend([("from", from.to_string()), ("to", to.to_string())]);
        effects.log(Level::Warn, "a repair moves the log start to that of the in-sync followers", fields);
        true
    }
}

pub(super) fn check_start(cx: &mut Cx<'_>, table: &mut Table, key: PartitionKey) -> StartCheck {
    let is_stale = table.stale.contains(cx.node, key);
    let is_cleaning = table.compactions.contains(&key);
    let Some(partition) = table.get(key) else { return StartCheck::default() };
    let Some(end) = partition.log.removed_end() else { return StartCheck::default() };
    let from = partition.log.local_start();
    let is_tiered = partition.log.config().tiering.is_some();
    let undecided = StartCheck { has_moved: false, is_undecided: true, copied_end: is_tiered.then_some(end) };
    if is_stale || is_cleaning || partition.log.is_held() || partition.following.truncation.is_some() {
        return undecided;
    }
    let may_have_remote = is_tiered && cx.node.topic_named(METADATA_TOPIC).is_some();
    let has_remote = match tiered(cx, table, key) {
        Ok((partition, remote)) => {
            partition.log.delete_removed_copies(cx.now, remote);
            remote.finished_from(partition.log.log_start()).next().is_some_and(|it| it.base < end)
        }
        Err(_) if may_have_remote => return undecided,
        Err(_) => false,
    };
    let Some(partition) = table.entries.get_mut(&key).and_then(Entry::open) else { return undecided };
    let lost_end = partition.pass_gaps(from);
    let log = &mut partition.log;
    // Remote log metadata that is restored brings back the offsets before the local log.
    let may_move = matches!(partition.role, Role::Leader(_)) && !has_remote && log.log_start() == from;
    let is_due = may_move && lost_end > from;
    // A tiered log must checkpoint its start before retention deletes the segments.
    if is_due && log.delete_records(lost_end) == Ok(true) && !is_tiered {
        log.delete_below_start(cx.now);
    }
    let to = log.local_start();
    if to > from {
        let message = if log.log_start() < to { STAYS_REMOTE } else { STARTS_LATER };
        let mut fields = vec![partition.name_field(), partition.epoch_field()];
        fields.extend([("from", from.to_string()), ("to", to.to_string())]);
        cx.effects.log(Level::Error, message, fields);
        partition.fire(&mut table.fired);
        table.mark_changed(key);
        file_work::start_pending(cx, table, key);
    }
    // The high watermark may have yet to pass the hole, or the remote index to list its segments.
    StartCheck { has_moved: to > from, is_undecided: (is_due && to == from) || is_tiered, copied_end: None }
}
