//! How a member gets from its current tasks to its target, one heartbeat at a time.
//!
//! ```text
//! Stable --- newer target ---> UnrevokedTasks --- revoked them --+
//!    ^                                                           v
//!    +---- all are free ---- UnreleasedTasks <--- others hold part of the target
//! ```
//!
//! A task that changes its role on one member is revoked first, like any other.

use super::records::{Current, State};
use super::tasks::{Assigned, Role, TaskId, Tasks};

/// The member's assignment after one reconciliation step; `None` if the member has to wait. `owned` holds the
/// tasks that the member reports. Without a report it may own any task.
pub fn next(
    current: &Current,
    (epoch, target): (i32, &Tasks),
    owned: Option<&Tasks>,
    is_blocked: impl Fn(&(Role, TaskId)) -> bool,
) -> Option<Current> {
    let owns_any = |tasks: &Assigned| tasks.keys().any(|task| owned.is_none_or(|owned| owned.contains(task)));
    if current.is_reconciled_to(epoch)
        || current.state == State::UnrevokedTasks && owns_any(&current.revoking)
    {
        return None;
    }
    let (mut assigned, revoking): (Assigned, Assigned) =
        current.assigned.clone().into_iter().partition(|(task, _)| target.contains(task));
    let previous_epoch = current.epoch;
    if owns_any(&revoking) {
        let state = State::UnrevokedTasks;
        return Some(Current { epoch: current.epoch, previous_epoch, state, assigned, revoking });
    }
    let mut state = State::Stable;
    for task in target.iter().filter(|task| !current.assigned.contains_key(task)) {
        if is_blocked(task) {
            state = State::UnreleasedTasks;
        } else {
            assigned.insert(task.clone(), if task.0 == Role::Active { epoch } else { 0 });
        }
    }
    let has_moved = (epoch, state) != (current.epoch, current.state) || assigned != current.assigned;
    has_moved.then(|| Current { epoch, previous_epoch, state, assigned, revoking: Assigned::new() })
}
