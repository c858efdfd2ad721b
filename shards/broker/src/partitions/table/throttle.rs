//! How fast replicas may catch up (KIP-73): `leader.replication.throttled.rate` and
//! `follower.replication.throttled.rate`, for the replicas that topic configs list as throttled.
//!
//! All bytes of such replicas count, but a replica waits only if the high watermark does not wait for it. The
//! rates are per broker: all shards count in the same [`Bucket`]s, without messages. Unused quota is kept for
//! one quota window, and excess usage for all windows.
//!
//! Moves between log dirs have their own rate. Their excess never expires, since one step may exceed all
//! windows.

use std::sync::Arc;

use metadata::config::broker_config::BrokerConfig;
use protocol::Mono;

use crate::node::bucket::Bucket;
use crate::node::{Identity, Node};

#[derive(Clone, Copy)]
pub enum Side {
    /// Bytes sent to followers.
    Leader,
    /// Bytes fetched from leaders.
    Follower,
    /// Bytes copied between log dirs.
    Move,
}

pub struct Throttles {
    identity: Arc<Identity>,
    /// By side; none where there is no limit.
    bounds: [Option<Bounds>; 3],
    /// The throttled bytes of this shard, by side.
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

    /// Applies the current broker configs.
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
            self.identity.shared.throttles[side].set_rate(now, rate, credit_seconds_max, debt_seconds_max);
            self.bounds[side] = rate.map(|_| Bounds { credit_seconds_max, debt_seconds_max });
        }
    }

    /// The time until usage is within the rate again.
    pub(in crate::partitions) fn wait_ms(&self, now: Mono, side: Side) -> i64 {
        self.bounds[side as usize].map_or(0, |_| self.bucket(side).wait_ms(now))
    }

    pub fn record(&mut self, now: Mono, side: Side, bytes: u64) {
        if let Some(bounds) = self.bounds[side as usize].filter(|_| bytes > 0) {
            self.bucket(side).add(now, bytes, bounds.credit_seconds_max, bounds.debt_seconds_max);
            self.total_bytes[side as usize] += bytes;
        }
    }

    fn bucket(&self, side: Side) -> &Bucket {
        &self.identity.shared.throttles[side as usize]
    }
}
