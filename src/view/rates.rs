//! The rates of one event loop's counters, since the previous view or since the start.

use protocol::BrokerId;
use shards::Traffic;
use shards::report::{CoreReport, ShardReport};
use std::time::Duration;

/// A loop's counters at one time.
#[derive(Clone, Copy)]
pub struct Reading<'a> {
    pub report: &'a CoreReport,
    /// By listener index.
    pub traffic: &'a [Traffic],
}

/// Per second, unless the name says otherwise.
#[derive(Default)]
pub struct Rates {
    pub throttled_bytes_sent: f64,
    pub throttled_bytes_received: f64,
    pub allowed_per_minute: f64,
    pub denied_per_minute: f64,
    pub consumer_rebalances: f64,
    pub share_rebalances: f64,
    pub streams_rebalances: f64,
    /// Writes of share-partition state.
    pub share_writes: f64,
    /// By listener index.
    pub listeners: Vec<ListenerRates>,
    /// Replica fetches, by leader.
    pub fetches: Vec<(BrokerId, f64)>,
}

/// Per second.
pub struct ListenerRates {
    pub connections_opened: f64,
    pub connections_closed: f64,
    pub bytes_received: f64,
    pub bytes_sent: f64,
    pub authentications: f64,
    pub failed_authentications: f64,
}

impl Rates {
    pub fn between(before: Option<Reading<'_>>, after: Reading<'_>, time: Duration) -> Self {
        let per_second =
            |count: u64, had: u64| count.saturating_sub(had) as f64 / time.as_secs_f64().max(1e-3);
        let rate = |count: &dyn Fn(Reading<'_>) -> Option<u64>| {
            per_second(count(after).unwrap_or(0), before.and_then(count).unwrap_or(0))
        };
        let of_shard = |count: fn(&ShardReport) -> u64| rate(&|it| it.report.shard.as_ref().map(count));
        let of_listener = |index: usize| ListenerRates {
            connections_opened: rate(&|it| Some(it.traffic.get(index)?.opened)),
            connections_closed: rate(&|it| Some(it.traffic.get(index)?.closed)),
            bytes_received: rate(&|it| Some(it.traffic.get(index)?.received)),
            bytes_sent: rate(&|it| Some(it.traffic.get(index)?.sent)),
            authentications: rate(&|it| Some(it.report.authentications.get(index)?.authenticated)),
            failed_authentications: rate(&|it| Some(it.report.authentications.get(index)?.failed)),
        };
        let fetches = after.report.fetches_by_leader.iter().map(|(leader, count)| {
            // The count starts again when a leader has had no partition to follow.
            let mut had = before.iter().flat_map(|it| &it.report.fetches_by_leader);
            let had = had.find(|(other, had)| other == leader && had <= count);
            (*leader, per_second(*count, had.map_or(0, |(_, count)| *count)))
        });
        Self {
            throttled_bytes_sent: of_shard(|shard| shard.throttled_bytes.sent),
            throttled_bytes_received: of_shard(|shard| shard.throttled_bytes.received),
            allowed_per_minute: 60.0 * rate(&|it| Some(it.report.authorizer?.allowed)),
            denied_per_minute: 60.0 * rate(&|it| Some(it.report.authorizer?.denied)),
            consumer_rebalances: of_shard(|shard| shard.rebalances.consumer),
            share_rebalances: of_shard(|shard| shard.rebalances.share),
            streams_rebalances: of_shard(|shard| shard.rebalances.streams),
            share_writes: of_shard(|shard| shard.share_writes.count),
            listeners: (0..after.traffic.len()).map(of_listener).collect(),
            fetches: fetches.collect(),
        }
    }
}
