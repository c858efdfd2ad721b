//! DescribeGroups, DeleteGroups and ListGroups, for all group types.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use protocol::ErrorCode;
use protocol::client::delete_groups::DeletableGroupResult;
use protocol::client::describe_groups::DescribedGroup;
use protocol::client::list_groups::{ListGroupsResponse, ListedGroup};

use crate::classic;
use crate::events::{self, CLASSIC, CONSUMER, SHARE, STREAMS};
use crate::groups::Groups;
use crate::messages::{Client, Output, RequestId, Response};
use crate::offsets::Access;
use crate::order::slot;
use crate::uncommitted::Committed;

/// The budget of one [`Groups::count`] slice, in offsets. Each group adds a fixed cost.
pub const GROUPS_SLICE: usize = 4_000;
const GROUP_AS_OFFSETS_COUNT: usize = 20;

/// The types and states that `GroupEntry::state` can return.
const TYPES: [&str; 4] = [CLASSIC, CONSUMER, SHARE, STREAMS];
const STATES: [&str; 7] =
    ["Empty", "PreparingRebalance", "CompletingRebalance", "NotReady", "Assigning", "Reconciling", "Stable"];

/// The state and type filters of a ListGroups. An empty filter matches all groups.
///
/// A request can hold millions of names and is sent to every partition, so only known names are kept.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct GroupFilter {
    states: Option<Vec<&'static str>>,
    types: Option<Vec<&'static str>>,
}

impl GroupFilter {
    /// States are compared without regard to case and blanks around them, types without regard to case.
    #[must_use]
    pub fn new<S: AsRef<str>>(states: &[S], types: &[S]) -> Self {
        Self {
            states: named(&STATES, states.iter().map(|state| state_name(state.as_ref().trim()))),
            types: named(&TYPES, types.iter().map(AsRef::as_ref)),
        }
    }

    fn wants(&self, (kind, state): (&'static str, &'static str)) -> bool {
        debug_assert!(TYPES.contains(&kind) && STATES.contains(&state), "{kind} {state}");
        self.states.as_ref().is_none_or(|states| states.contains(&state))
            && self.types.as_ref().is_none_or(|types| types.contains(&kind))
    }
}

/// Kafka's filter knows the state NotReady as `not_ready`.
fn state_name(name: &str) -> &str {
    if name.eq_ignore_ascii_case("not_ready") { "NotReady" } else { name }
}

/// The entries of `all` that occur in `names`, without duplicates; `None` if `names` is empty.
fn named<'a>(
    all: &[&'static str],
    names: impl ExactSizeIterator<Item = &'a str>,
) -> Option<Vec<&'static str>> {
    if names.len() == 0 {
        return None;
    }
    let mut found = Vec::new();
    for name in names {
        let known = all.iter().find(|known| known.eq_ignore_ascii_case(name));
        found.extend(known.filter(|known| !found.contains(*known)));
    }
    Some(found)
}

impl Groups {
    /// Visits the groups after `after` in id order, passing each group's type, state and offset count.
    /// Returns the last id visited if `capacity` runs out.
    pub fn count(
        &self,
        after: Option<Arc<str>>,
        capacity: &mut usize,
        mut see: impl FnMut(&'static str, &'static str, usize),
    ) -> Option<Arc<str>> {
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        for (name, held) in self.held.range::<Arc<str>, _>((from, Bound::Unbounded)) {
            let offsets = held.offsets.len();
            let (kind, state) = held.state();
            see(kind, state, offsets);
            *capacity = capacity.saturating_sub(offsets + GROUP_AS_OFFSETS_COUNT);
            if *capacity == 0 {
                return Some(Arc::clone(name));
            }
        }
        None
    }

    /// DescribeGroups for one group. The API covers only classic groups; from v6 on, any other group id gets
    /// an error (KIP-1043).
    pub(crate) fn describe(&self, request_id: RequestId, client: &Client, name: &str, out: &mut Vec<Output>) {
        let held = self.committed_group(name);
        let mut group = match &held {
            Some(Committed::Classic(group)) => group.describe(),
            Some(Committed::Simple) => classic::Group::default().describe(),
            _ => {
                let mut group = DescribedGroup { group_state: "Dead".into(), ..DescribedGroup::default() };
                if client.version >= 6 {
                    let why = if held.is_some() { "is not a classic group" } else { "not found" };
                    group.error_code = ErrorCode::GroupIdNotFound.code();
                    group.error_message = Some(format!("Group {name} {why}.").into());
                }
                group
            }
        };
        group.group_id = name.to_owned().into();
        out.push(Output::Response(request_id, Response::Describe(group)));
    }

    /// DeleteGroups, of one group.
    pub(crate) fn delete(&mut self, request_id: RequestId, name: &str, out: &mut Vec<Output>) {
        let held = self.held.get(name).ok_or(ErrorCode::GroupIdNotFound);
        let checked = held.and_then(|held| held.check_offsets(&Access::DeleteGroup).map(|()| held));
        let error = checked.err().unwrap_or(ErrorCode::None);
        if let Ok(held) = checked {
            let mut records = held.offsets.tombstones(name, |_, _, _| true);
            let event = events::group_deleted(name, records.len());
            records.extend(held.tombstones(name));
            self.write_in_chunks(records, out);
            out.push(event.into());
        }
        let result = DeletableGroupResult {
            group_id: name.to_owned().into(),
            error_code: error.code(),
            error_message: None,
        };
        out.push(Output::Response(request_id, Response::Delete(result)));
    }

    /// Handles ListGroups in a single step, without spreading the scan over several turns.
    pub(crate) fn list(&self, request_id: RequestId, filter: &GroupFilter, out: &mut Vec<Output>) {
        let mut listing = Listing::default();
        self.list_slice(filter, &mut listing, usize::MAX);
        out.push(Output::Response(request_id, Response::List(listing.into_response())));
    }

    /// Adds the next groups to a ListGroups response, as of the high watermark. Returns how many it has
    /// looked at: fewer than `count_max` once the listing is complete.
    pub fn list_slice(&self, filter: &GroupFilter, listing: &mut Listing, count_max: usize) -> usize {
        let table_count = *listing.table_count.get_or_insert(self.held.len());
        let after = listing.after.clone();
        let mut count = 0;
        for name in self.names_after(after.as_deref()).take(count_max) {
            count += 1;
            listing.after = Some(Arc::clone(name));
            let Some(group) = self.committed_group(name) else {
                continue;
            };
            let (kind, state, protocol_type) = match &group {
                Committed::Simple => (CLASSIC, "Empty", ""),
                Committed::Classic(group) => {
                    (CLASSIC, group.state_name(), group.protocol_type.as_deref().unwrap_or_default())
                }
                Committed::Consumer(group) => (CONSUMER, group.state(), "consumer"),
                Committed::Share(group) => (SHARE, group.state(), SHARE),
                Committed::Streams(group) => (STREAMS, group.state(), STREAMS),
            };
            if filter.wants((kind, state)) {
                let listed = ListedGroup {
                    group_id: name.to_string().into(),
                    protocol_type: protocol_type.to_owned().into(),
                    group_state: state.into(),
                    group_type: kind.into(),
                };
                listing.groups.insert((slot(name, table_count), Reverse(listing.groups.len())), listed);
            }
        }
        count
    }
}

/// A ListGroups response that is built over several turns. A group that exists during the whole scan is
/// listed exactly once.
#[derive(Default)]
pub struct Listing {
    /// The last group id scanned.
    after: Option<Arc<str>>,
    /// The number of groups when the scan started. Kafka's listing order depends on the size of its hash
    /// table.
    table_count: Option<usize>,
    /// In the order of the response.
    groups: BTreeMap<(u64, Reverse<usize>), ListedGroup<'static>>,
}

impl Listing {
    #[must_use]
    pub fn into_response(self) -> ListGroupsResponse<'static> {
        ListGroupsResponse { groups: self.groups.into_values().collect(), ..ListGroupsResponse::default() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The filter is copied to every partition.
    #[test]
    fn list_groups_filter_keeps_only_known_states_and_types() {
        let states = ["", " stable ", "STABLE", "no such"].repeat(250_000);
        let filter = GroupFilter::new(&states, &["Consumer"]);
        assert_eq!(filter, GroupFilter { states: Some(vec!["Stable"]), types: Some(vec!["consumer"]) });
        assert!(!GroupFilter::new(&["no such"], &[]).wants(("classic", "Stable")));
        assert!(GroupFilter::new::<&str>(&[], &[]).wants(("classic", "Stable")));
    }
}
