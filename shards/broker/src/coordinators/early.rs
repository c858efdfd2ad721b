//! Holds the requests of clients that arrive while the log of a new coordinator is being created, so that a
//! new cluster's first group or transaction needs no retry.
//!
//! They share the deadline of the partition's other requests without a timeout. So nothing waits for a
//! recovery or for a log with records to load, and a disk that hangs delays a coordinator's clients only
//! once.
//!
//! Invariant: a host with early requests is unloaded, and its timer is set.

use super::{Coordinators, State};
use crate::messages::coordinator::CoordinatorRequest;
use crate::messages::ids::{PartitionKey, Requester, RequesterKind};
use crate::turn::Turn;

/// How often early requests check whether they may still wait. A log that opens resumes them at once.
const CHECK_INTERVAL_MS: i64 = 20;

impl Coordinators {
    /// Handles a request, or holds it until the coordinator's log has been created.
    pub fn handle_request(
        &mut self,
        turn: &mut Turn<'_>,
        requester: Requester,
        key: PartitionKey,
        incoming: CoordinatorRequest,
    ) {
        // Internal callers retry by themselves.
        if matches!(requester.kind, RequesterKind::Client { .. })
            && self.awaits_log(turn, key)
            && let Some(host) = self.hosts.get_mut(&key)
        {
            host.early.push((requester, incoming));
            let at = host.timer.min(turn.now.mono.after_ms(CHECK_INTERVAL_MS));
            return self.arm(turn, key, at);
        }
        self.route(turn, requester, key, incoming);
    }

    /// Handles the early requests in arrival order, unless they may wait on.
    pub(super) fn resume_early(&mut self, turn: &mut Turn<'_>, key: PartitionKey) {
        if self.hosts.get(&key).is_none_or(|host| host.early.is_empty()) {
            return;
        }
        if self.awaits_log(turn, key) {
            return self.arm(turn, key, turn.now.mono.after_ms(CHECK_INTERVAL_MS));
        }
        let early = self.hosts.get_mut(&key).map_or_default(|host| std::mem::take(&mut host.early));
        for (requester, incoming) in early {
            self.route(turn, requester, key, incoming);
        }
    }

    fn awaits_log(&self, turn: &mut Turn<'_>, key: PartitionKey) -> bool {
        self.hosts.get(&key).is_some_and(|host| matches!(host.state, State::Unloaded))
            && turn.partitions.is_awaited_empty(turn.now.mono, turn.node, key)
    }
}
