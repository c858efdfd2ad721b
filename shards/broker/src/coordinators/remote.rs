//! Inter-broker requests for transactions: markers for remote leaders, and verifications by remote
//! coordinators (KIP-890).
//!
//! At most one WriteTxnMarkers and one AddPartitionsToTxn are in flight per broker; later requests are
//! batched into the next. A requester gets the same responses as from a local shard, and retries in the same
//! way.
//!
//! Invariants:
//! - every request gets exactly one response;
//! - a wire request names each producer or transactional id once, since the response is keyed by them.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use coordinator::transactions::Response;
use protocol::client::add_partitions_to_txn::{
    AddPartitionsToTxnPartitionResult, AddPartitionsToTxnRequest, AddPartitionsToTxnResult,
    AddPartitionsToTxnTopic, AddPartitionsToTxnTopicResult, AddPartitionsToTxnTransaction,
};
use protocol::client::write_txn_markers::{
    WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest,
};
use protocol::{BrokerId, ErrorCode, Map};

use super::markers::PendingMarker;
use crate::messages::effect::Effects;
use crate::messages::ids::{Issuer, PartitionKey, Requester, Token};
use crate::messages::mesh::Mesh;
use crate::messages::partition::ShardResponse;
use crate::messages::peer::{Peer, PeerError};
use crate::node::Node;
use crate::peers;

/// How many queued requests are considered for one wire request.
const BATCH_COUNT_MAX: usize = 1_000;
/// The queue limit per broker and API.
const QUEUED_COUNT_MAX: usize = 65_536;

/// The leader of a partition, where that is another broker.
#[must_use]
pub fn leader_elsewhere(node: &Node, key: PartitionKey) -> Option<BrokerId> {
    let leader = node.image.partition(key.topic, key.partition)?.leader;
    (leader != node.identity.id && leader != BrokerId::NONE).then_some(leader)
}

#[derive(Default)]
pub struct Remote {
    markers: Queues<PendingMarker>,
    verifications: Queues<AddPartitionsToTxnTransaction<'static>>,
}

impl Remote {
    /// Queues a marker until the end of the pass at least. A `Mesh::Response` comes for it.
    pub fn push_marker(
        &mut self,
        node: &mut Node,
        requester: Requester,
        broker: BrokerId,
        marker: PendingMarker,
    ) {
        self.markers.push(node, requester, broker, marker);
    }

    /// Queues a verification until the end of the pass at least. A `Mesh::Response` comes for it.
    pub fn push_verification(
        &mut self,
        node: &mut Node,
        requester: Requester,
        broker: BrokerId,
        transaction: AddPartitionsToTxnTransaction<'static>,
    ) {
        self.verifications.push(node, requester, broker, transaction);
    }

    /// Whether a request is ready to be sent.
    #[must_use]
    pub fn has_ready(&self) -> bool {
        !self.markers.ready.is_empty() || !self.verifications.ready.is_empty()
    }

    /// Ends a pass.
    pub fn finish(&mut self, node: &mut Node, effects: &mut Effects) {
        self.markers.finish(node, effects);
        self.verifications.finish(node, effects);
    }

    /// Handles another broker's response, or the failure of the request.
    pub fn on_peer_response(&mut self, node: &mut Node, token: Token, result: &Result<Bytes, PeerError>) {
        self.markers.on_peer_response(node, token, result.as_deref().ok());
        self.verifications.on_peer_response(node, token, result.as_deref().ok());
    }
}

/// A marker or verification that is batched into a wire request.
trait InterBrokerRequest: Sized {
    /// The key of a transaction in the response.
    type Name: Ord;

    fn name(&self) -> Self::Name;
    fn partitions(&self) -> impl Iterator<Item = (&str, i32)>;
    /// Whether two entries with the same name differ only in their partitions.
    fn is_like(&self, other: &Self) -> bool;
    fn send(batch: &Batch<Self>, node: &mut Node, peer: Peer, effects: &mut Effects) -> Option<Token>;
    fn read(body: &[u8]) -> Option<Codes<Self::Name>>;
    /// `code_of` gives no code for a partition that is missing from the broker's response.
    fn into_response(self, code_of: impl Fn(&str, i32) -> Option<ErrorCode>) -> ShardResponse;
}

/// The entries of one wire request. No list is empty.
type Batch<T> = BTreeMap<<T as InterBrokerRequest>::Name, Vec<(Requester, T)>>;
type Codes<Name> = BTreeMap<Name, BTreeMap<(String, i32), i16>>;

struct Queues<T: InterBrokerRequest> {
    /// A broker that has an entry is ready, or has a request in flight.
    waiting: Map<BrokerId, VecDeque<(Requester, T)>>,
    ready: Vec<BrokerId>,
    in_flight: Map<Token, (BrokerId, Batch<T>)>,
}

impl<T: InterBrokerRequest> Default for Queues<T> {
    fn default() -> Self {
        Self { waiting: Map::default(), ready: Vec::new(), in_flight: Map::default() }
    }
}

impl<T: InterBrokerRequest> Queues<T> {
    fn push(&mut self, node: &mut Node, requester: Requester, broker: BrokerId, entry: T) {
        let queue = self.waiting.entry(broker).or_insert_with(|| {
            self.ready.push(broker);
            VecDeque::new()
        });
        if queue.len() < QUEUED_COUNT_MAX {
            queue.push_back((requester, entry));
        } else {
            node.metrics.rejected.transaction_requests += 1;
            node.send_paced(
                requester.core,
                Mesh::Response { requester, response: entry.into_response(|_, _| None) },
            );
        }
    }

    fn finish(&mut self, node: &mut Node, effects: &mut Effects) {
        for broker in std::mem::take(&mut self.ready) {
            let Some(queue) = self.waiting.get_mut(&broker) else { continue };
            let mut batch = Batch::<T>::new();
            let mut later = Vec::new();
            for (requester, entry) in queue.drain(..queue.len().min(BATCH_COUNT_MAX)) {
                let entries = batch.entry(entry.name()).or_default();
                let fits = entries.first().is_none_or(|(_, first)| first.is_like(&entry));
                if fits { entries } else { &mut later }.push((requester, entry));
            }
            later.into_iter().rev().for_each(|entry| queue.push_front(entry));
            match T::send(&batch, node, Peer::Broker(broker), effects) {
                Some(token) => drop(self.in_flight.insert(token, (broker, batch))),
                None => self.conclude(node, broker, batch, None),
            }
        }
    }

    fn on_peer_response(&mut self, node: &mut Node, token: Token, body: Option<&[u8]>) {
        if let Some((broker, batch)) = self.in_flight.remove(&token) {
            self.conclude(node, broker, batch, body.and_then(T::read));
        }
    }

    fn conclude(
        &mut self,
        node: &mut Node,
        broker: BrokerId,
        batch: Batch<T>,
        codes: Option<Codes<T::Name>>,
    ) {
        let mut entries: Vec<(Requester, T)> = batch.into_values().flatten().collect();
        // Requests queued for an unreachable broker may have another destination by now.
        if codes.is_none() || self.waiting.get(&broker).is_none_or(VecDeque::is_empty) {
            entries.extend(self.waiting.remove(&broker).into_iter().flatten());
        } else {
            self.ready.push(broker);
        }
        for (requester, entry) in entries {
            let codes = codes.as_ref().and_then(|codes| codes.get(&entry.name()));
            let response = entry.into_response(|topic, partition| {
                ErrorCode::try_from(*codes?.get(&(topic.to_owned(), partition))?).ok()
            });
            node.send_paced(requester.core, Mesh::Response { requester, response });
        }
    }
}

/// Groups the partitions by topic, without duplicates.
fn by_topic<T: InterBrokerRequest>(entries: &[(Requester, T)]) -> impl Iterator<Item = (&str, Vec<i32>)> {
    let mut topics: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
    for (topic, partition) in entries.iter().flat_map(|(_, entry)| entry.partitions()) {
        topics.entry(topic).or_default().push(partition);
    }
    for partitions in topics.values_mut() {
        partitions.sort_unstable();
        partitions.dedup();
    }
    topics.into_iter()
}

impl InterBrokerRequest for PendingMarker {
    type Name = i64;

    fn name(&self) -> i64 {
        self.marker.producer_id.0
    }

    fn partitions(&self) -> impl Iterator<Item = (&str, i32)> {
        std::iter::once((&*self.topic, self.partition))
    }

    fn is_like(&self, other: &Self) -> bool {
        self.marker == other.marker
    }

    fn send(batch: &Batch<Self>, node: &mut Node, peer: Peer, effects: &mut Effects) -> Option<Token> {
        let markers = batch.values().map(|entries| {
            let marker = entries[0].1.marker;
            let topics = by_topic(entries).map(|(name, partition_indexes)| WritableTxnMarkerTopic {
                name: name.into(),
                partition_indexes,
            });
            WritableTxnMarker {
                producer_id: marker.producer_id.0,
                producer_epoch: marker.producer_epoch.0,
                transaction_result: marker.is_committed,
                topics: topics.collect(),
                coordinator_epoch: marker.coordinator_epoch,
                transaction_version: marker.transaction_version,
            }
        });
        let request = WriteTxnMarkersRequest { markers: markers.collect() };
        peers::send(node, Issuer::Coordinator, peer, &request, None, effects).ok()
    }

    fn read(body: &[u8]) -> Option<Codes<i64>> {
        let mut codes = Codes::new();
        for marker in peers::read::<WriteTxnMarkersRequest<'_>>(body).ok()?.markers {
            let codes = codes.entry(marker.producer_id).or_default();
            for topic in &marker.topics {
                for entry in &topic.partitions {
                    codes.insert((topic.name.to_string(), entry.partition_index), entry.error_code);
                }
            }
        }
        Some(codes)
    }

    fn into_response(self, code_of: impl Fn(&str, i32) -> Option<ErrorCode>) -> ShardResponse {
        ShardResponse::marker_error(
            code_of(&self.topic, self.partition).unwrap_or(ErrorCode::NetworkException),
        )
    }
}

impl InterBrokerRequest for AddPartitionsToTxnTransaction<'static> {
    type Name = String;

    fn name(&self) -> String {
        self.transactional_id.to_string()
    }

    fn partitions(&self) -> impl Iterator<Item = (&str, i32)> {
        self.topics.iter().flat_map(|topic| topic.partitions.iter().map(|index| (&*topic.name, *index)))
    }

    fn is_like(&self, other: &Self) -> bool {
        let of = |it: &Self| (it.producer_id, it.producer_epoch, it.verify_only);
        of(self) == of(other)
    }

    fn send(batch: &Batch<Self>, node: &mut Node, peer: Peer, effects: &mut Effects) -> Option<Token> {
        let transactions = batch.iter().map(|(id, entries)| {
            let topics = by_topic(entries)
                .map(|(name, partitions)| AddPartitionsToTxnTopic { name: name.into(), partitions });
            AddPartitionsToTxnTransaction {
                transactional_id: id.into(),
                topics: topics.collect(),
                ..entries[0].1
            }
        });
        let request =
            AddPartitionsToTxnRequest { transactions: transactions.collect(), ..Default::default() };
        peers::send(node, Issuer::Coordinator, peer, &request, None, effects).ok()
    }

    fn read(body: &[u8]) -> Option<Codes<String>> {
        let mut codes = Codes::new();
        for result in peers::read::<AddPartitionsToTxnRequest<'_>>(body).ok()?.results_by_transaction {
            let codes = codes.entry(result.transactional_id.to_string()).or_default();
            for topic in &result.topic_results {
                for entry in &topic.results_by_partition {
                    codes.insert((topic.name.to_string(), entry.partition_index), entry.partition_error_code);
                }
            }
        }
        Some(codes)
    }

    fn into_response(self, code_of: impl Fn(&str, i32) -> Option<ErrorCode>) -> ShardResponse {
        let code_of = |topic: &str, partition| match code_of(topic, partition) {
            // The coordinator's metadata may not have a new topic yet.
            None | Some(ErrorCode::UnknownTopicOrPartition | ErrorCode::OperationNotAttempted) => {
                ErrorCode::CoordinatorNotAvailable
            }
            Some(code) => code,
        };
        let topics = self.topics.iter().map(|topic| {
            let result = |index: &i32| AddPartitionsToTxnPartitionResult {
                partition_index: *index,
                partition_error_code: code_of(&topic.name, *index).code(),
            };
            let results_by_partition = topic.partitions.iter().map(result).collect();
            AddPartitionsToTxnTopicResult { name: topic.name.clone(), results_by_partition }
        });
        let topic_results = topics.collect();
        let result = AddPartitionsToTxnResult { transactional_id: self.transactional_id, topic_results };
        ShardResponse::Transaction(Box::new(Response::AddPartitions(result)))
    }
}
