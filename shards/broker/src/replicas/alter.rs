//! Sends the ISR changes of this shard's leaders in batched AlterPartition requests, one request at a time.
//!
//! A proposal is retried until the controller decides it or its partition drops it. The leader recovery state
//! is always RECOVERED (KIP-704): as in Kafka, an unclean election needs no recovery work.

use std::collections::BTreeSet;

use metadata::topics::LeaderRecovery;
use protocol::client::alter_partition::{
    AlterPartitionRequest, BrokerState, RequestPartitionData, RequestTopicData,
};
use protocol::{BrokerId, ErrorCode, Map, Mono};

use super::{Backoff, by_topic, error_of};
use crate::messages::ids::{Issuer, PartitionKey, Token};
use crate::messages::log::Level;
use crate::messages::peer::Peer;
use crate::partitions::partition::isr::Proposal;
use crate::peers;
use crate::turn::Turn;

/// Partitions in one request: the controller writes their records at once.
const PARTITIONS_MAX: usize = 2_000;

#[derive(Default)]
pub(super) struct AlterPartitionSender {
    pub unsent: BTreeSet<PartitionKey>,
    in_flight: Option<(Token, Vec<(PartitionKey, Proposal)>)>,
    backoff: Backoff,
}

impl AlterPartitionSender {
    /// Sends the unsent proposals, or returns the end of the backoff.
    pub fn maybe_send(&mut self, turn: &mut Turn<'_>) -> Option<Mono> {
        if self.in_flight.is_some() || self.unsent.is_empty() {
            return None;
        }
        if turn.now.mono < self.backoff.until {
            return Some(self.backoff.until);
        }
        let keys = std::iter::from_fn(|| self.unsent.pop_first());
        let proposals = keys.filter_map(|key| Some((key, turn.partitions.table.proposal(key)?.clone())));
        let proposals: Vec<_> = proposals.take(PARTITIONS_MAX).collect();
        if proposals.is_empty() {
            return None;
        }
        let topics = by_topic(&proposals, |partition_index, proposal| {
            let members = proposal
                .members
                .iter()
                .map(|(id, epoch)| BrokerState { broker_id: id.0, broker_epoch: epoch.0 });
            RequestPartitionData {
                partition_index,
                leader_epoch: proposal.leader_epoch.0,
                new_isr: Vec::new(),
                new_isr_with_epochs: members.collect(),
                leader_recovery_state: LeaderRecovery::Recovered.to_wire(),
                partition_epoch: proposal.partition_epoch,
            }
        });
        let request = AlterPartitionRequest {
            broker_id: turn.node.identity.id.0,
            broker_epoch: turn.node.broker_epoch.0,
            topics: topics.map(|(topic_id, partitions)| RequestTopicData { topic_id, partitions }).collect(),
        };
        let token = peers::send(turn.node, Issuer::Replicas, Peer::Controller, &request, None, turn.effects);
        self.in_flight = Some((token.expect("numbers alone can always be written"), proposals));
        None
    }

    /// `body` is `None` if the request failed.
    pub fn on_response(&mut self, turn: &mut Turn<'_>, token: Token, body: Option<&[u8]>) {
        let Some((_, proposals)) = self.in_flight.take_if(|(sent, _)| *sent == token) else { return };
        let response = body.and_then(|body| peers::read::<AlterPartitionRequest>(body).ok());
        let mut entries = Map::default();
        for topic in response.iter().filter(|response| response.error_code == 0).flat_map(|it| &it.topics) {
            entries.extend(
                topic.partitions.iter().map(|entry| ((topic.topic_id, entry.partition_index), entry)),
            );
        }
        let mut has_failed = false;
        for (key, proposal) in proposals {
            let must_retry = entries.get(&(key.topic, key.partition.0)).is_none_or(|entry| {
                let result = match error_of(entry.error_code) {
                    ErrorCode::None if entry.leader_epoch != proposal.leader_epoch.0 => {
                        Err(ErrorCode::FencedLeaderEpoch)
                    }
                    ErrorCode::None => {
                        Ok((entry.isr.iter().copied().map(BrokerId).collect(), entry.partition_epoch))
                    }
                    error => Err(error),
                };
                let (partitions, cx) = &mut turn.partitions_cx();
                partitions.on_alter_partition_response(cx, key, &proposal, result)
            });
            if must_retry {
                has_failed = true;
                self.unsent.insert(key);
            }
        }
        if !has_failed {
            self.backoff = Backoff::default();
        } else if self.backoff.fail(turn) {
            let error =
                response.map_or(ErrorCode::NetworkException, |response| error_of(response.error_code));
            let what = "AlterPartition request failed; retrying";
            turn.effects.log(Level::Warn, what, vec![("error", error.name().to_owned())]);
        }
    }
}
