//! Counts of groups and coordinators, and the offsets of groups, for the metrics.
//!
//! A slice ends before a coordinator that a job has borrowed, so the next one asks for it again.

use std::ops::Bound;

use coordinator::positions::{Cursor, Positions};

use super::kind::CoordinatorKind;
use super::{Coordinators, State};
use crate::messages::coordinator::AnyCoordinator;
use crate::messages::ids::PartitionKey;
use crate::report::{CoordinatorCounts, GroupCount, GroupsFrom, PositionsFrom, Report};

impl Coordinators {
    #[must_use]
    pub fn count_share_coordinators(&self) -> CoordinatorCounts {
        let mut counts = CoordinatorCounts::default();
        for host in self.hosts.values().filter(|host| host.kind == CoordinatorKind::Share) {
            match host.state {
                State::Unloaded => {}
                State::Loading(_) => counts.loading += 1,
                State::Serving(_) => counts.active += 1,
            }
        }
        counts
    }

    /// One slice of the committed offsets and subscriptions of the groups that are served here.
    #[must_use]
    pub fn report_positions(&self, from: &PositionsFrom) -> Report {
        let is_pending = |key: &PartitionKey| from.as_ref().is_none_or(|(first, _)| key >= first);
        let mut keys: Vec<PartitionKey> = self.hosts.keys().copied().filter(is_pending).collect();
        keys.sort_unstable();
        let mut slice = Positions::default();
        let mut budget = coordinator::GROUPS_SLICE;
        let start = Cursor::default();
        for key in keys {
            let State::Serving(served) = &self.hosts[&key].state else { continue };
            let cursor =
                from.as_ref().filter(|(first, _)| *first == key).map_or(&start, |(_, cursor)| cursor);
            let Some(coordinator) = served.coordinator() else {
                return Report::Positions { slice, next: Some((key, cursor.clone())) };
            };
            let AnyCoordinator::Groups(groups) = coordinator else { continue };
            if let Some(next) = groups.positions(cursor, &mut budget, &mut slice) {
                return Report::Positions { slice, next: Some((key, next)) };
            }
        }
        Report::Positions { slice, next: None }
    }

    /// Counts one slice of groups, starting after `from`.
    #[must_use]
    pub fn count_groups(&self, from: &GroupsFrom) -> Report {
        let (first, mut after) = match from {
            Some((key, after)) => (Bound::Included(*key), after.clone()),
            None => (Bound::Unbounded, None),
        };
        let mut keys: Vec<PartitionKey> = self.hosts.keys().copied().collect();
        keys.sort_unstable();
        let is_remaining = |key: &PartitionKey| match first {
            Bound::Included(first) => *key >= first,
            _ => true,
        };
        let mut rows = Vec::<GroupCount>::new();
        let mut offsets = 0;
        let mut budget = coordinator::GROUPS_SLICE;
        for key in keys.into_iter().filter(is_remaining) {
            let State::Serving(served) = &self.hosts[&key].state else { continue };
            let Some(coordinator) = served.coordinator() else {
                return Report::Groups { rows, offsets, next: Some((key, after)) };
            };
            let AnyCoordinator::Groups(groups) = coordinator else { continue };
            let counted = groups.count(after.take(), &mut budget, |kind, state, committed| {
                offsets += committed as u64;
                match rows.iter_mut().find(|row| (row.kind, row.state) == (kind, state)) {
                    Some(row) => row.count += 1,
                    None => rows.push(GroupCount { kind, state, count: 1 }),
                }
            });
            if let Some(last) = counted {
                return Report::Groups { rows, offsets, next: Some((key, Some(last))) };
            }
        }
        Report::Groups { rows, offsets, next: None }
    }
}
