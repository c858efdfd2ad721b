//! Topics that come into being because somebody asked for them.
//!
//! The controller is asked in the background; whoever asked for the topic asks again. A topic is asked for once at a time
//! by each core. The topic is there soon, or the next request for it tries again. Clients only see that they wait, so the log says
//! when brokers are lacking.
//!
//! Internal topics get the settings of their coordinator, all others the controller's defaults, unless this broker's
//! `server.properties` sets them (KIP-1211).

use std::borrow::Cow;

use bytes::Bytes;
use metadata::config::static_config::StaticConfig;
use metadata::topics;
use protocol::client::create_topics::{CreatableTopic, CreatableTopicConfig, CreateTopicsRequest};
use protocol::{ErrorCode, Map, Mono, Set};

use crate::messages::client::Client;
use crate::messages::effect::Effects;
use crate::messages::ids::{Issuer, Token};
use crate::messages::log::Level;
use crate::messages::peer::{Peer, PeerError};
use crate::node::Node;
use crate::peers;

/// How many topics a core has asked for at most; more are not asked for until one is answered.
const ASKED_MAX: usize = 10_000;
const WARNING_INTERVAL_MS: i64 = 60_000;

/// What a core has asked for.
#[derive(Default)]
pub struct AutoCreate {
    names: Set<Box<str>>,
    requests: Map<Token, Vec<Box<str>>>,
    /// No warning before.
    quiet_until: Mono,
}

impl AutoCreate {
    /// The controller answered, or nobody did.
    pub fn answered(
        &mut self,
        now: Mono,
        token: Token,
        result: &Result<Bytes, PeerError>,
        effects: &mut Effects,
    ) {
        let Some(names) = self.requests.remove(&token) else { return };
        for name in &names {
            self.names.remove(name);
        }
        let Ok(Ok(response)) = result.as_deref().map(peers::read::<CreateTopicsRequest<'_>>) else { return };
        let code = ErrorCode::InvalidReplicationFactor.code();
        let refused = response.topics.iter().find(|topic| topic.error_code == code);
        let Some(topic) = refused.filter(|_| self.quiet_until <= now) else { return };
        self.quiet_until = now.after_ms(WARNING_INTERVAL_MS);
        let key = match &*topic.name {
            "__consumer_offsets" => "offsets.topic.replication.factor",
            "__transaction_state" => "transaction.state.log.replication.factor",
            "__share_group_state" => "share.coordinator.state.topic.replication.factor",
            _ => "default.replication.factor",
        };
        let fields = vec![("topic", topic.name.to_string()), ("setting", key.to_owned())];
        effects.log(
            Level::Warn,
            "cannot auto-create topic: its replication factor exceeds the number of brokers",
            fields,
        );
    }

    /// Asks for those topics that can be made and were not asked for yet; they come last in `missing` from then on. Without a
    /// client the broker asks for itself.
    pub fn ask(
        &mut self,
        node: &mut Node,
        client: Option<&Client>,
        missing: &mut [&str],
        effects: &mut Effects,
    ) {
        let mut names: Vec<Box<str>> = Vec::new();
        for name in missing.iter().filter(|name| topics::name_error(name).is_none()) {
            if self.names.len() >= ASKED_MAX {
                node.metrics.refused.topic_creations += u64::from(!self.names.contains(*name));
            } else if self.names.insert((*name).into()) {
                names.push((*name).into());
            }
        }
        if names.is_empty() {
            return;
        }
        let asked: Set<&str> = names.iter().map(|name| &**name).collect();
        missing.sort_by_cached_key(|name| asked.contains(name));
        let config = &node.identity.config;
        let request = CreateTopicsRequest {
            topics: names.iter().map(|name| topic(config, name)).collect(),
            timeout_ms: config.fixed.request_timeout_ms,
            validate_only: false,
        };
        match peers::ask(node, Issuer::AutoCreate, Peer::Controller, &request, client, effects) {
            Ok(token) => drop(self.requests.insert(token, names)),
            Err(_) => {
                for name in &names {
                    self.names.remove(name);
                }
            }
        }
    }
}

fn topic<'a>(config: &StaticConfig, name: &'a str) -> CreatableTopic<'a> {
    let fixed = &config.fixed;
    let if_set = |key, value: i32| if config.originals().contains_key(key) { value } else { -1 };
    let (num_partitions, replication_factor, configs) = match name {
        "__consumer_offsets" => (
            fixed.offsets_topic_num_partitions,
            fixed.offsets_topic_replication_factor,
            vec![
                ("cleanup.policy", "compact".to_owned()),
                ("compression.type", "producer".to_owned()),
                ("segment.bytes", fixed.offsets_topic_segment_bytes.to_string()),
            ],
        ),
        "__transaction_state" => (
            fixed.transaction_state_log_num_partitions,
            fixed.transaction_state_log_replication_factor,
            vec![
                ("cleanup.policy", "compact".to_owned()),
                ("compression.type", "uncompressed".to_owned()),
                ("min.insync.replicas", fixed.transaction_state_log_min_isr.to_string()),
                ("segment.bytes", fixed.transaction_state_log_segment_bytes.to_string()),
                ("unclean.leader.election.enable", "false".to_owned()),
            ],
        ),
        "__share_group_state" => (
            fixed.share_coordinator_state_topic_num_partitions,
            fixed.share_coordinator_state_topic_replication_factor,
            vec![
                ("cleanup.policy", "delete".to_owned()),
                ("compression.type", "producer".to_owned()),
                ("min.insync.replicas", fixed.share_coordinator_state_topic_min_isr.to_string()),
                ("retention.ms", "-1".to_owned()),
                ("segment.bytes", fixed.share_coordinator_state_topic_segment_bytes.to_string()),
            ],
        ),
        _ => (
            if_set("num.partitions", fixed.num_partitions),
            i16::try_from(if_set("default.replication.factor", fixed.default_replication_factor))
                .unwrap_or(i16::MAX),
            Vec::new(),
        ),
    };
    let configs = configs.into_iter().map(|(key, value)| CreatableTopicConfig {
        name: Cow::Borrowed(key),
        value: Some(Cow::Owned(value)),
    });
    CreatableTopic {
        name: Cow::Borrowed(name),
        num_partitions,
        replication_factor,
        assignments: Vec::new(),
        configs: configs.collect(),
    }
}
