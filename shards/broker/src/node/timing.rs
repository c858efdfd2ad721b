//! The node's side of `timing/`: what a cause needs to know of it, and the stalls that partitions record.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use protocol::{BrokerId, Mono};

use super::activity::DirActivity;
use super::log_dirs::log_dir_name;
use super::{Identity, Node};
use crate::messages::ids::{CoreId, PartitionKey};
use crate::timing::stalls::{Cores, InlineWrite, Stall, StallKind, StallRings};
use crate::timing::trace::{STALL_NS_MIN, Span, Trace};

impl InlineWrite {
    #[inline]
    pub fn set(&self, dir: Option<&Arc<DirActivity>>) {
        self.0.store(dir.map_or(0, |dir| Arc::as_ptr(dir).addr()), Relaxed);
    }
}

impl Cores for Arc<Identity> {
    fn stalls(&self) -> &StallRings {
        &self.shared.stalls
    }

    fn owner_of(&self, trace: &Trace) -> Option<CoreId> {
        self.shared.owners.assigned(trace.partition?)
    }

    fn dir_names(&self) -> Vec<Arc<str>> {
        let metadata_dir = self.metadata_dir.parent().unwrap_or(Path::new(""));
        let dirs = self.dirs.iter().map(|dir| &*dir.path);
        dirs.chain([metadata_dir]).map(|dir| log_dir_name(dir).into()).collect()
    }

    fn unfinished_turn(&self, core: CoreId, now: Mono) -> Option<Stall> {
        let loads = Some(&self.shared.loads).filter(|it| core.0 < self.shards && it.is_stalled(core, now))?;
        let address = self.shared.stalls.inline_write(core).0.load(Relaxed);
        let dir = self.dirs.iter().position(|dir| Arc::as_ptr(&dir.activity).addr() == address);
        let kind = dir.map_or(StallKind::Unfinished, |dir| StallKind::Blocked(dir as u16));
        Some(Stall::new(core, kind, Span::new(loads.turn_began(core)?, now))).filter(|it| it.span.ns() > 0)
    }
}

impl Node {
    /// Remembers a wait that took long, for the requests that it may have delayed.
    pub fn maybe_record_stall(&self, kind: &StallKind, from: Mono, to: Mono) {
        if Span::new(from, to).ns() >= STALL_NS_MIN {
            self.identity.shared.stalls.record(self.core, kind, Span::new(from, to));
        }
    }

    /// Like [`Self::maybe_record_stall`], for a wait for a follower. Most take a round trip, and would fill
    /// the ring.
    pub fn maybe_record_replication(&self, key: PartitionKey, follower: BrokerId, span: Span) {
        if span.ns() >= self.slow_request_ns / 4 {
            self.maybe_record_stall(&StallKind::Replication(key, follower), span.from, span.to);
        }
    }
}
