//! Which groups exist, and batches of requests about them to their coordinators.

use crate::api::groups::GroupType;
use crate::call::Failure;
use crate::kafka::brokers::Brokers;
use crate::kafka::context::Topics;
use crate::kafka::warnings::Warnings;
use client::{Connection, Error};
use kafka_client::admin::groups;
use kafka_client::health::partitions::is_offline;
use std::collections::BTreeMap;

/// Groups in one request, so that no request occupies a coordinator for long.
const SLICE_COUNT_MAX: usize = 25;
pub const MISSING: &str = "Some groups may be missing";

#[derive(Clone, Debug)]
pub struct Group {
    pub id: String,
    pub kind: GroupType,
    pub protocol: String,
    pub state: String,
    pub coordinator: i32,
}

impl GroupType {
    pub fn name(self) -> &'static str {
        match self {
            Self::Classic => "classic",
            Self::Consumer => "consumer",
            Self::Share => "share",
            Self::Streams => "streams",
        }
    }
}

impl Group {
    pub fn is_empty(&self) -> bool {
        matches!(self.state.as_str(), "Empty" | "Dead")
    }
}

/// A result for each group, by id.
pub type ByGroup<T> = BTreeMap<String, Result<T, Failure>>;

/// Lists the groups that the user may describe, sorted by id.
pub fn list(brokers: &Brokers, topics: &Topics, warnings: &mut Warnings) -> Vec<Group> {
    if topics.get("__consumer_offsets").is_some_and(|topic| topic.partitions.iter().any(is_offline)) {
        warnings.add(MISSING, &Failure::unavailable("A partition of __consumer_offsets has no leader."));
    }
    let mut all = Vec::new();
    for (coordinator, result) in brokers.all(groups::list) {
        all.extend(warnings.ok(MISSING, result).into_iter().flatten().map(|group| {
            let kind = match group.kind.as_str() {
                "Consumer" => GroupType::Consumer,
                "Share" => GroupType::Share,
                "Streams" => GroupType::Streams,
                _ => GroupType::Classic,
            };
            Group { id: group.id, kind, protocol: group.protocol, state: group.state, coordinator }
        }));
    }
    all.sort_by(|a, b| a.id.cmp(&b.id));
    // Two brokers list a group while its coordinator moves.
    all.dedup_by(|a, b| a.id == b.id);
    all
}

/// Uses ListGroups, because FindCoordinator would not return the group's type, and would create
/// `__consumer_offsets`.
pub fn find(brokers: &Brokers, topics: &Topics, id: &str) -> Result<Group, Failure> {
    let mut warnings = Warnings::default();
    let found = list(brokers, topics, &mut warnings).into_iter().find(|group| group.id == id);
    found.ok_or_else(|| match warnings.first() {
        Some(failure) => Failure::unavailable(format!("The group was not found. {}", failure.message)),
        None => Failure::not_found(format!(
            "The group {id:.300} does not exist, or you are not authorized to describe it."
        )),
    })
}

/// Calls `request` with slices of groups that have the same coordinator and type.
pub fn in_batches<'a, T: Send>(
    brokers: &Brokers,
    groups: impl IntoIterator<Item = &'a Group>,
    request: impl Fn(&mut Connection, GroupType, &[&str]) -> Result<ByGroup<T>, Error> + Sync,
) -> ByGroup<T> {
    let mut work: BTreeMap<i32, BTreeMap<GroupType, Vec<&str>>> = BTreeMap::new();
    for group in groups {
        work.entry(group.coordinator).or_default().entry(group.kind).or_default().push(&group.id);
    }
    let results = brokers.each(&work, |connection, kinds| {
        let mut rows = ByGroup::new();
        for (kind, ids) in kinds {
            for ids in ids.chunks(SLICE_COUNT_MAX) {
                rows.extend(request(connection, *kind, ids)?);
            }
        }
        Ok(rows)
    });
    let mut all = ByGroup::new();
    for (kinds, mut result) in work.values().zip(results.into_values()) {
        for &id in kinds.values().flatten() {
            let row = match &mut result {
                Ok(rows) => rows.remove(id).unwrap_or_else(|| Err(left_out())),
                Err(failure) => Err(failure.clone()),
            };
            all.insert(id.to_owned(), row);
        }
    }
    all
}

/// The result of a batch of one group.
pub fn only<T>(mut results: ByGroup<T>) -> Result<T, Failure> {
    results.pop_first().map_or_else(|| Err(left_out()), |(_, result)| result)
}

fn left_out() -> Failure {
    Failure::unavailable("The coordinator's response does not contain the group.")
}
