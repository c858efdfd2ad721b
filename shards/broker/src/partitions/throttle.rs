//! How fast replicas may catch up (KIP-73): `leader.replication.throttled.rate` and the follower's, for the replicas that their topics name.
//!
//! All bytes of such replicas count, and only those that are not in sync wait. The rates are the broker's: every core counts all
//! bytes, and hears of the others' once a pass. What is not used is kept for one of Kafka's windows, and a debt for all of them.
//!
//! Moves between log dirs have a rate of their own. Their debt is never forgiven: one step may be more than all windows allow.

use metadata::config::broker_config::BrokerConfig;
use protocol::Mono;

use crate::messages::effect::{Effect, Effects};
use crate::messages::ids::CoreId;
use crate::messages::mesh::Mesh;
use crate::node::Node;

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
#[derive(Default)]
pub struct Throttles {
    /// By side; none where there is no limit.
    buckets: [Option<Bucket>; 3],
    /// Bytes that the other cores have not heard of.
    untold: [u64; 3],
    /// By side: all that this core has sent or received under a limit.
    pub total_bytes: [u64; 3],
}

struct Bucket {
    /// Bytes a second.
    rate: f64,
    credit_seconds_max: f64,
    debt_seconds_max: f64,
    /// Bytes beyond the rate as of `at`; below 0 a credit.
    debt: f64,
    at: Mono,
}

impl Throttles {
    /// The broker's configs may be others.
    pub(super) fn configure(&mut self, now: Mono, node: &Node) {
        let config = BrokerConfig::read(&node.layers);
        let read = |name| f64::from(node.layers.settings.read::<i32>(name));
        let credit_seconds_max = read("replication.quota.window.size.seconds");
        let window_seconds = credit_seconds_max * read("replication.quota.window.num");
        let rates = [
            (config.leader_replication_throttled_rate, window_seconds),
            (config.follower_replication_throttled_rate, window_seconds),
            (config.replica_alter_log_dirs_rate_max, f64::INFINITY),
        ];
        for (bucket, (rate, debt_seconds_max)) in self.buckets.iter_mut().zip(rates) {
            let debt = bucket.as_ref().map_or(0.0, |bucket| bucket.debt_at(now));
            let new =
                Bucket { rate: rate.max(1) as f64, credit_seconds_max, debt_seconds_max, debt, at: now };
            *bucket = (rate < i64::MAX).then_some(new);
        }
    }

    /// How long it takes until the rate is kept again.
    pub(super) fn wait_ms(&self, now: Mono, side: Side) -> i64 {
        let bucket = self.buckets[side as usize].as_ref();
        bucket.map_or(0, |bucket| (bucket.debt_at(now).max(0.0) * 1000.0 / bucket.rate).ceil() as i64)
    }

    /// This core has sent or received so much.
    pub fn record(&mut self, now: Mono, side: Side, bytes: u64) {
        if let Some(bucket) = &mut self.buckets[side as usize] {
            bucket.add(now, bytes);
            self.untold[side as usize] += bytes;
            self.total_bytes[side as usize] += bytes;
        }
    }

    /// Another core has.
    pub fn heard(&mut self, now: Mono, bytes: [u64; 3]) {
        for (bucket, bytes) in self.buckets.iter_mut().zip(bytes) {
            bucket.iter_mut().for_each(|bucket| bucket.add(now, bytes));
        }
    }

    /// Ends a pass.
    pub(super) fn tell(&mut self, node: &Node, effects: &mut Effects) {
        if self.untold == [0; 3] {
            return;
        }
        let bytes = std::mem::take(&mut self.untold);
        for to in (0..node.identity.shards).map(CoreId).filter(|core| *core != node.core) {
            effects.push(Effect::Mesh { to, message: Mesh::ThrottledBytes(bytes) });
        }
    }
}

impl Bucket {
    fn debt_at(&self, now: Mono) -> f64 {
        let paid = self.rate * now.since(self.at).as_secs_f64();
        (self.debt.min(self.rate * self.debt_seconds_max) - paid).max(-self.rate * self.credit_seconds_max)
    }

    fn add(&mut self, now: Mono, bytes: u64) {
        (self.debt, self.at) = (self.debt_at(now) + bytes as f64, now);
    }
}
