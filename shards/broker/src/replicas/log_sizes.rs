//! Queries other brokers for the sizes of their replicas (DescribeLogDirs), so that an emptied replica leads
//! only if no other has records (`partitions/lifecycle/emptied.rs`).
//!
//! Invariants:
//! - Only a listed size of 0 counts. A broker omits a log that it cannot open, whose shard is stuck, or whose
//!   segments have all expired. Kafka lists the last with a size of 0.
//! - One request per broker is in flight. A failed one is not retried, since its partitions repeat their
//!   queries.

use std::collections::{BTreeMap, BTreeSet};

use protocol::client::describe_log_dirs::{DescribableLogDirTopic, DescribeLogDirsRequest};
use protocol::{BrokerId, PartitionIndex};

use super::by_topic;
use crate::messages::ids::{Issuer, PartitionKey, Token};
use crate::messages::peer::Peer;
use crate::partitions::lifecycle::emptied::SizeQuery;
use crate::peers;
use crate::turn::Turn;

#[derive(Default)]
pub(super) struct LogSizes {
    /// At most one per replica, so its size is bounded while a broker does not respond.
    unsent: BTreeMap<(BrokerId, PartitionKey), SizeQuery>,
    in_flight: BTreeMap<BrokerId, (Token, Vec<(PartitionKey, SizeQuery)>)>,
}

impl LogSizes {
    pub fn collect(&mut self, turn: &mut Turn<'_>) {
        for query in turn.partitions.take_size_queries() {
            self.unsent.insert((query.broker, query.key), query);
        }
    }

    pub fn maybe_send(&mut self, turn: &mut Turn<'_>) {
        if self.unsent.is_empty() {
            return;
        }
        let brokers: BTreeSet<BrokerId> = self.unsent.keys().map(|(broker, _)| *broker).collect();
        for broker in brokers {
            if self.in_flight.contains_key(&broker) {
                continue;
            }
            let queries = self.unsent.extract_if(.., |(id, _), _| *id == broker);
            let queries: Vec<_> = queries.map(|((_, key), query)| (key, query)).collect();
            let topics = by_topic(&queries, |index, _| index).filter_map(|(id, partitions)| {
                Some(DescribableLogDirTopic {
                    topic: turn.node.topic(id)?.name.to_string().into(),
                    partitions,
                })
            });
            let topics: Vec<_> = topics.collect();
            if !topics.is_empty() {
                let request =
                    DescribeLogDirsRequest { topics: Some(topics), is_from_node: true, ..Default::default() };
                let token = peers::send(
                    turn.node,
                    Issuer::Replicas,
                    Peer::CatchUp(broker),
                    &request,
                    None,
                    turn.effects,
                );
                self.in_flight.insert(broker, (token.expect("topic names can be encoded"), queries));
            }
        }
    }

    /// `body` is `None` if the request failed. Returns false if the token belongs to another request.
    pub fn on_response(&mut self, turn: &mut Turn<'_>, token: Token, body: Option<&[u8]>) -> bool {
        let Some((_, (_, queries))) = self.in_flight.extract_if(.., |_, (own, _)| *own == token).next()
        else {
            return false;
        };
        let response = body.and_then(|body| peers::read::<DescribeLogDirsRequest<'_>>(body).ok());
        for topic in response.iter().flat_map(|it| &it.results).flat_map(|dir| &dir.topics) {
            let Some(id) = turn.node.topic_named(&topic.name).map(|topic| topic.id) else { continue };
            for log in topic.partitions.iter().filter(|log| log.partition_size == 0 && !log.is_future_key) {
                let key = PartitionKey { topic: id, partition: PartitionIndex(log.partition_index) };
                if let Ok(at) = queries.binary_search_by_key(&key, |(key, _)| *key) {
                    turn.partitions.on_empty_replica(queries[at].1);
                }
            }
        }
        true
    }
}
