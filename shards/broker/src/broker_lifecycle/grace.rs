//! The grace period of a controlled shutdown: a broker that has handed partitions over stays in the metadata
//! for a while, so that its clients get NOT_LEADER_OR_FOLLOWER and NOT_COORDINATOR before it goes. Without
//! those errors, librdkafka 2.16 keeps waiting for a coordinator that is no longer listed.
//!
//! A Kafka broker stays because every node heartbeats only once in 2 s. A controller of either kind approves
//! the shutdown in the first heartbeat after all other brokers have reported the handover. So during the
//! period:
//! - the stopping broker sends no heartbeat, which holds it among Kafka's brokers;
//! - the other brokers report the offset from before the handover, which holds a Kafka broker too.
//!
//! All periods end when no active broker is left, since clients then have nowhere to move.

use std::collections::BTreeMap;

use metadata::config::failover::GRACE_PERIOD_MS_MAX;
use metadata::config::static_config::StaticConfig;
use metadata::delta::Delta;
use protocol::{BrokerId, Mono, Offset};

use crate::messages::effect::Effects;
use crate::messages::log::Level;
use crate::node::Node;

/// A period ends so long before a timeout, to leave time for a heartbeat.
const MARGIN_MS_MAX: i64 = 500;

/// By stopping broker: when its period ends, and the last metadata offset before its handover.
#[derive(Default)]
pub struct GracePeriods(BTreeMap<BrokerId, (Mono, Offset)>);

impl GracePeriods {
    /// Returns whether periods have ended early because the last broker stops.
    pub fn on_metadata(&mut self, now: Mono, node: &Node, delta: &Delta, effects: &mut Effects) -> bool {
        let own_end = self.end_of(node.identity.id);
        let config = &node.identity.config;
        let brokers = &node.image.brokers;
        let is_stopping = |id| brokers.get(&id).is_some_and(|it| it.in_controlled_shutdown && !it.fenced);
        for change in delta.topics.iter().flat_map(|topic| &topic.partitions) {
            if let (Some(before), Some(after)) = (&change.before, &change.after)
                && before.leader != after.leader
                && after.has_leader()
                && is_stopping(before.leader)
            {
                let end = now.after_ms(period_ms(config, before.leader == node.identity.id));
                self.0.insert(before.leader, (end, delta.from.last));
            }
        }
        let is_last = !self.0.is_empty() && !brokers.values().any(|broker| broker.is_active());
        self.0.retain(|id, (end, _)| now < *end && is_stopping(*id) && !is_last);
        if own_end <= now && now < self.end_of(node.identity.id) {
            let fields = vec![("grace.ms", period_ms(config, true).to_string())];
            effects.log(Level::Info, "handed over leaderships; waiting for clients to move", fields);
        }
        is_last
    }

    /// When the period of a broker ends; in the past if it has none.
    pub fn end_of(&self, id: BrokerId) -> Mono {
        self.0.get(&id).map_or(Mono(0), |(end, _)| *end)
    }

    /// The metadata offset that a heartbeat may report, and until when. `None` while no period runs.
    pub fn withheld(&self, now: Mono) -> Option<(Mono, Offset)> {
        self.0.values().copied().filter(|(end, _)| now < *end).min_by_key(|(_, offset)| *offset)
    }
}

/// The interval that `corelog.failover=fast` chooses says nothing of clients, so only the operator's counts.
fn period_ms(config: &StaticConfig, is_own: bool) -> i64 {
    let within = |timeout_ms: i64| timeout_ms - (timeout_ms / 2).min(MARGIN_MS_MAX);
    let mut period_ms = GRACE_PERIOD_MS_MAX.min(within(config.own.shutdown_timeout_ms));
    if config.originals().contains_key("broker.heartbeat.interval.ms") {
        period_ms = period_ms.min(config.fixed.broker_heartbeat_interval_ms.into());
    }
    if is_own { period_ms.min(within(config.fixed.broker_session_timeout_ms.into())) } else { period_ms }
}
