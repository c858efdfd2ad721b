//! How fast replicas may catch up (KIP-73): `leader.replication.throttled.rate` and the follower's, for the replicas that their topics name.
//!
//! All bytes of such replicas count, and only those that are not in sync wait. The rates are the broker's: all shards count in
//! the same [`Bucket`]s, without a message. What is not used is kept for one of Kafka's windows, and a debt for all of them.
//!
//! Moves between log dirs have a rate of their own. Their debt is never forgiven: one step may be more than all windows allow.

use std::sync::Arc;

use metadata::config::broker_config::BrokerConfig;
use protocol::Mono;

use crate::node::bucket::Bucket;
use crate::node::{Identity, Node};

/// Which of the rates.
#[derive(Clone, Copy)]
pub enum Side {
    /// What is sent.
    Leader,
    /// What is received.
    Follower,
    /// What is copied between log dirs.
    Move,
}

/// See the module's comment.
pub struct Throttles {
    identity: Arc<Identity>,
    /// By side; none where there is no limit.
    bounds: [Option<Bounds>; 3],
    /// By side: all that this core has sent or received under a limit.
    pub total_bytes: [u64; 3],
}

#[derive(Clone, Copy)]
struct Bounds {
    credit_seconds_max: f64,
    debt_seconds_max: f64,
}

impl Throttles {
    pub(in crate::partitions) fn new(identity: Arc<Identity>) -> Self {
        Self { identity, bounds: [None; 3], total_bytes: [0; 3] }
    }

    /// The broker's configs may be others.
    pub(in crate::partitions) fn configure(&mut self, now: Mono, node: &Node) {
        let config = BrokerConfig::read(&node.layers);
        let read = |name| f64::from(node.layers.settings.read::<i32>(name));
        let credit_seconds_max = read("replication.quota.window.size.seconds");
        let window_seconds = credit_seconds_max * read("replication.quota.window.num");
        let rates = [
            (config.leader_replication_throttled_rate, window_seconds),
            (config.follower_replication_throttled_rate, window_seconds),
            (config.replica_alter_log_dirs_rate_max, f64::INFINITY),
        ];
        for (side, (rate, debt_seconds_max)) in rates.into_iter().enumerate() {
            let rate = (rate < i64::MAX).then_some(rate.max(1) as u64);
            self.identity.throttles[side].set_rate(now, rate, credit_seconds_max, debt_seconds_max);
            self.bounds[side] = rate.map(|_| Bounds { credit_seconds_max, debt_seconds_max });
        }
    }

    /// How long it takes until the rate is kept again.
    pub(in crate::partitions) fn wait_ms(&self, now: Mono, side: Side) -> i64 {
        self.bounds[side as usize].map_or(0, |_| self.bucket(side).wait_ms(now))
    }

    /// This core has sent or received so much.
    pub fn record(&mut self, now: Mono, side: Side, bytes: u64) {
        if let Some(bounds) = self.bounds[side as usize].filter(|_| bytes > 0) {
            self.bucket(side).add(now, bytes, bounds.credit_seconds_max, bounds.debt_seconds_max);
            self.total_bytes[side as usize] += bytes;
        }
    }

    fn bucket(&self, side: Side) -> &Bucket {
        &self.identity.throttles[side as usize]
    }
}
