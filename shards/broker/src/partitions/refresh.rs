//! Brings a stale replica or topic up to date (`table/stale.rs`, `node/stale_topics.rs`).
//!
//! Invariant: a request, and a timer, result or permit of a background task, refreshes its replica before it
//! is handled. To the floors below, that is a metadata update that has arrived just before the event. So no
//! task deletes or rewrites records under a config or role that was replaced. Only repair checks for
//! staleness itself, since another replica's event can start it.
//!
//! A round has no one replica, and waits until nothing is stale. Replication does not refresh: its epochs
//! fence it, as on a broker whose metadata is late.

use protocol::Uuid;

use super::Partitions;
use super::cx::Cx;
use super::lifecycle::changes;
use crate::messages::ids::{PartitionKey, Token};
use crate::messages::job::JobResult;
use crate::messages::timer::Timer;
use crate::node::Node;

impl Partitions {
    #[inline(always)]
    pub(super) fn has_stale(&self, node: &Node) -> bool {
        !node.stale_topics.is_empty() || !self.table.stale.is_empty()
    }

    /// Applies the current metadata to a replica, if it or its topic is stale.
    #[inline(always)]
    pub fn maybe_refresh(&mut self, cx: &mut Cx<'_>, key: PartitionKey) {
        if self.has_stale(cx.node) {
            self.refresh(cx, key);
        }
    }

    #[cold]
    fn refresh(&mut self, cx: &mut Cx<'_>, key: PartitionKey) {
        self.refresh_config(cx, key.topic);
        self.lifecycle.refresh(cx, &mut self.table, &mut self.tasks, &[key]);
        self.handle_notices(cx);
    }

    /// Resolves a topic's configs if it is stale. If it has many replicas, they become stale in its place.
    #[cold]
    pub fn refresh_config(&mut self, cx: &mut Cx<'_>, topic: Uuid) {
        if let Some(entry) = cx.node.refresh(topic) {
            changes::apply_configs(cx, &mut self.table, &mut self.tasks, &self.path, &[entry]);
            self.handle_notices(cx);
        }
    }

    /// Applies the current assignments and roles to all replicas, before work that concerns them all.
    pub fn refresh_all(&mut self, cx: &mut Cx<'_>) {
        self.lifecycle.refresh_next(cx, &mut self.table, &mut self.tasks, usize::MAX);
        self.handle_notices(cx);
    }

    /// Refreshes the replica whose operation is about to end.
    pub(super) fn refresh_for_operation(&mut self, cx: &mut Cx<'_>, token: Token) {
        if self.has_stale(cx.node)
            && let Some(&(key, _)) = self.table.operations.get(&token)
        {
            self.refresh(cx, key);
        }
    }

    pub(super) fn refresh_for_job(&mut self, cx: &mut Cx<'_>, done: &JobResult) {
        if let JobResult::FileWork(token, _)
        | JobResult::HoleMeasured(token, _)
        | JobResult::FilesChecked(token, _)
        | JobResult::Scrubbed(token, _)
        | JobResult::Repaired(token, _)
        | JobResult::Cleaned(token, _)
        | JobResult::Moved(token, _) = done
        {
            self.refresh_for_operation(cx, *token);
        }
    }

    pub(super) fn refresh_for_timer(&mut self, cx: &mut Cx<'_>, timer: Timer) {
        if let Timer::Clean(key) | Timer::Repair(key) | Timer::Move(key) | Timer::Unwritable(key) = timer {
            self.maybe_refresh(cx, key);
        }
    }
}
