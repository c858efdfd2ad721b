//! Estimates the work of a classic group's events, in the entries of `crate::size`.

use protocol::Mono;

use super::{Due, Group, State};
use crate::size::{MEMBER_ENTRIES_COUNT, sum_upto};

/// About five topic names, which the end of a join phase parses.
const METADATA_SIZE_PER_ENTRY: usize = 128;

/// What a member with this protocol metadata costs in an event that visits all members.
pub(crate) fn member_entries_count(metadata: &[u8]) -> usize {
    MEMBER_ENTRIES_COUNT + metadata.len() / METADATA_SIZE_PER_ENTRY
}

impl Group {
    /// What it costs to store the group, or to respond to all members. Assumes that they are alike.
    pub(crate) fn entries_count(&self) -> usize {
        let first = self.members.values().next().and_then(|member| member.protocols.first());
        first.map_or(0, |protocol| self.members.len() * member_entries_count(&protocol.metadata))
    }

    /// What it costs if this many members join or leave. That is little while the join phase goes on.
    pub(crate) fn change_entries_count(&self, count: usize) -> usize {
        let awaits_others = self.initial.is_some() || self.waiting_joins + count < self.members.len();
        if self.state == State::PreparingRebalance && awaits_others { count } else { self.entries_count() }
    }

    /// What the timers that are due cost.
    pub(crate) fn tick_entries_count(&self, now: Mono, count_max: usize) -> usize {
        let is_extended = |id| self.members.get(id).is_some_and(|member| member.expires > now);
        let counts = self.timers.due(now).map(|due| match due {
            Due::Session(id) if is_extended(id) => 1,
            Due::Session(_) | Due::Join | Due::Sync => MEMBER_ENTRIES_COUNT + self.entries_count(),
        });
        sum_upto(count_max, counts)
    }
}
