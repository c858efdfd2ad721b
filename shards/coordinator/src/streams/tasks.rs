//! Tasks and their roles, and the lists by subtopology in which messages and records carry them.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::modern::owned;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct TaskId {
    pub subtopology: Arc<str>,
    pub partition: i32,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Role {
    Active,
    Standby,
    Warmup,
}

/// The order of the active, standby and warm-up task lists in every message.
pub const ROLES: [Role; 3] = [Role::Active, Role::Standby, Role::Warmup];

pub type Tasks = BTreeSet<(Role, TaskId)>;

/// Tasks with the member epoch in which each was assigned. The epoch is stored only for active tasks, and is
/// 0 for standby and warm-up tasks.
pub type Assigned = BTreeMap<(Role, TaskId), i32>;

/// The tasks in one subtopology's entry of a task list.
pub(super) fn of_entry<'a>(
    role: Role,
    subtopology: &str,
    partitions: &'a [i32],
) -> impl Iterator<Item = (Role, TaskId)> + use<'a> {
    let subtopology = Arc::<str>::from(subtopology);
    partitions
        .iter()
        .map(move |&partition| (role, TaskId { subtopology: Arc::clone(&subtopology), partition }))
}

/// Builds the sorted active, standby and warm-up task lists, each with one entry per subtopology.
pub(super) fn lists<'a, T>(
    tasks: impl IntoIterator<Item = &'a (Role, TaskId)>,
    entry: impl Fn(Cow<'static, str>, Vec<i32>) -> T,
) -> [Vec<T>; 3] {
    let tasks: Vec<_> = tasks.into_iter().collect();
    let mut lists = [Vec::new(), Vec::new(), Vec::new()];
    for run in tasks.chunk_by(|one, next| one.0 == next.0 && one.1.subtopology == next.1.subtopology) {
        let (role, first) = run[0];
        let partitions = run.iter().map(|(_, task)| task.partition).collect();
        lists[*role as usize].push(entry(owned(&first.subtopology), partitions));
    }
    lists
}
