//! Asks the new leaders of partitions what became of the batches whose Produces this broker holds
//! (`partitions/partition/held.rs`).
//!
//! The query is a Fetch from beyond any log end, with the batches' leader epoch as the last fetched one. It
//! acknowledges nothing, and Kafka responds to it too: at once, without records, and with that epoch's end
//! offset, the high watermark and the log start offset. A broker that a reassignment has removed asks as a
//! consumer. The catch-up connection carries it, since a fetch may wait for long on the others.

use std::collections::BTreeMap;

use protocol::client::fetch::{FetchPartition, FetchRequest, FetchTopic, ReplicaState};
use protocol::{BrokerId, ErrorCode, LeaderEpoch, Map, Offset, PartitionIndex};

use super::session::replica_state;
use super::{by_topic, error_of};
use crate::messages::ids::{Issuer, PartitionKey, Token};
use crate::messages::peer::Peer;
use crate::partitions::data_path::held::LeaderLog;
use crate::partitions::partition::following::BEYOND;
use crate::peers;
use crate::turn::Turn;

#[derive(Default)]
pub(super) struct EpochQueries {
    /// One for each leader, and for whether this broker asks as a replica.
    in_flight: BTreeMap<(BrokerId, bool), (Token, Map<PartitionKey, LeaderEpoch>)>,
}

impl EpochQueries {
    pub fn send(&mut self, turn: &mut Turn<'_>) {
        let mut by_leader: BTreeMap<_, Vec<_>> = BTreeMap::new();
        let (partitions, cx) = &mut turn.partitions_cx();
        for (key, query) in partitions.check_held(cx) {
            by_leader.entry((query.leader, query.is_replica)).or_default().push((key, query));
        }
        by_leader.retain(|to, _| !self.in_flight.contains_key(to));
        for ((leader, is_replica), queries) in by_leader {
            let topics = by_topic(&queries, |partition, query| FetchPartition {
                partition,
                current_leader_epoch: query.leader_epoch.0,
                fetch_offset: BEYOND.0,
                last_fetched_epoch: query.epoch.0,
                partition_max_bytes: 1,
                ..Default::default()
            });
            let topics = topics.map(|(topic_id, partitions)| FetchTopic {
                topic_id,
                partitions,
                ..Default::default()
            });
            let request = FetchRequest {
                replica_state: if is_replica { replica_state(turn.node) } else { ReplicaState::default() },
                session_epoch: -1,
                topics: topics.collect(),
                ..Default::default()
            };
            let sent =
                peers::send(turn.node, Issuer::Replicas, Peer::CatchUp(leader), &request, None, turn.effects);
            let token = sent.expect("numbers alone can always be written");
            let epochs = queries.iter().map(|(key, query)| (*key, query.epoch)).collect();
            self.in_flight.insert((leader, is_replica), (token, epochs));
        }
    }

    /// Returns false for the response to another request. `body` is `None` if the request failed.
    pub fn on_response(&mut self, turn: &mut Turn<'_>, token: Token, body: Option<&[u8]>) -> bool {
        let Some(((leader, _), (_, epochs))) =
            self.in_flight.extract_if(.., |_, (sent, _)| *sent == token).next()
        else {
            return false;
        };
        let response = body.and_then(|body| peers::read::<FetchRequest<'_>>(body).ok());
        for topic in response.iter().filter(|response| response.error_code == 0).flat_map(|it| &it.responses)
        {
            // Other errors pass. A denied query never shows an epoch, so its Produces fail at once.
            let is_final =
                |code| matches!(error_of(code), ErrorCode::None | ErrorCode::TopicAuthorizationFailed);
            for entry in topic.partitions.iter().filter(|entry| is_final(entry.error_code)) {
                let key =
                    PartitionKey { topic: topic.topic_id, partition: PartitionIndex(entry.partition_index) };
                let Some(epoch) = epochs.get(&key) else { continue };
                let diverging = &entry.diverging_epoch;
                let log = LeaderLog {
                    leader,
                    epoch_end: (LeaderEpoch(diverging.epoch), Offset(diverging.end_offset)),
                    log_start: Offset(entry.log_start_offset),
                    hw: Offset(entry.high_watermark),
                };
                let (partitions, cx) = &mut turn.partitions_cx();
                partitions.on_leader_log(cx, key, *epoch, &log);
            }
        }
        true
    }
}
