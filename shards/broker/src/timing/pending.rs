//! Explains a request that is slow already and has not ended.
//!
//! A connection's core does not know what a partition of another shard waits for, and either may be blocked.
//! So the admin server collects the requests, then the operations in flight of their partitions, and calls
//! [`PendingRequest::explain`] on its own thread. Nothing is counted or kept.

use protocol::Mono;

use super::slow::{DiskOperation, SlowRequest};
use super::stalls::{Cores, Stall, StallKind};
use super::trace::{Awaited, Dependency, Span, Trace};
use super::{Finished, cause};
use crate::messages::ids::{ConnId, CoreId, PartitionKey};

pub struct PendingRequest {
    pub(crate) request: SlowRequest,
    pub(crate) trace: Trace,
    /// When its response was complete, or the time of the report.
    pub(crate) completed: Mono,
    pub(crate) sending: Span,
    /// The send buffer was full for most of the send time.
    pub(crate) is_blocked: bool,
    pub(crate) is_replica_fetch: bool,
    pub(crate) dependency: Dependency,
}

/// An operation in flight, with its partition if it has one.
pub type OngoingStall = (Option<PartitionKey>, Stall);

impl PendingRequest {
    #[must_use]
    pub fn partition(&self) -> Option<PartitionKey> {
        self.trace.partition
    }

    /// The request with the cause of its time so far. `ongoing` is what the shards have reported for the
    /// partitions of all pending requests.
    #[must_use]
    pub fn explain(self, cores: &impl Cores, ongoing: &[OngoingStall]) -> SlowRequest {
        let Self { request, mut trace, completed, sending, is_blocked, is_replica_fetch, dependency } = self;
        let own = ongoing.iter().filter(|(key, _)| key.is_none() || *key == trace.partition);
        let mut stalls: Vec<Stall> = own.map(|(_, stall)| stall.clone()).collect();
        let core = CoreId(request.shard);
        match dependency {
            Dependency::None => {}
            Dependency::Replication => {
                for stall in &stalls {
                    if let StallKind::Replication(_, follower) = stall.kind {
                        trace.on_waited(Awaited::Follower(follower), stall.span.from, Mono::NEVER, completed);
                    }
                }
            }
            Dependency::Read(dir, from) => {
                let kind = StallKind::Disk(dir, DiskOperation::Read);
                stalls.push(Stall::new(core, kind, Span::new(from, completed)));
            }
        }
        let so_far = so_far(trace, completed, is_replica_fetch);
        let cause = cause::of_pending(cores, core, &so_far, (sending, is_blocked), stalls);
        SlowRequest { times: so_far.times(sending), cause, ..request }
    }
}

/// The request as if it had ended. A throttle time delays only later requests.
pub fn so_far(trace: Trace, completed: Mono, is_replica_fetch: bool) -> Finished {
    Finished { conn: ConnId(0), trace, completed, throttle_ms: 0, quota: None, is_replica_fetch }
}
