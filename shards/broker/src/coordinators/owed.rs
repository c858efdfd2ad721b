//! Markers that partitions are owed: how a coordinator of transactions has them written.
//!
//! The owner of a partition writes the marker, and for a partition of `__consumer_offsets` its coordinator does, who has to know whether
//! offsets hold. What cannot be written now is tried again: a partition without a leader gets one, one whose disk is full gets room.
//!
//! Invariants:
//! - a marker is owed until it is committed in its partition, or until there is no such partition in the metadata;
//! - each try carries the newest leader epoch that its coordinator has heard of, so none older than that in which its decision was written.

use std::collections::VecDeque;

use coordinator::Request;
use coordinator::ask::{Client, Marker, Owed};
use protocol::{ErrorCode, LeaderEpoch, Map, Mono, PartitionIndex};

use super::TOPIC;
use super::remote;
use crate::messages::coordinator::{CoordinatorRequest, InterBrokerRequest, MarkerRequest};
use crate::messages::ids::{PartitionKey, Requester, RequesterKind, Token};
use crate::messages::mesh::Mesh;
use crate::messages::partition::PartitionRequest;
use crate::node::Node;

/// How long to wait before a marker is tried again.
const AGAIN_MS: i64 = 100;
/// How many are under way at once.
const WINDOW_COUNT: usize = 1_000;

/// See the module's comment.
pub struct OwedMarkers {
    /// Names the coordinator in its questions; a row is a marker.
    pub token: Token,
    owed: Map<u32, Owed>,
    next: u32,
    /// To be sent as soon as the window allows.
    ready: VecDeque<u32>,
    under_way_count: usize,
    /// To be tried again, by rising times.
    again: VecDeque<(Mono, u32)>,
}

impl OwedMarkers {
    /// Nobody is owed anything.
    #[must_use]
    pub fn new(token: Token) -> Self {
        Self {
            token,
            owed: Map::default(),
            next: 0,
            ready: VecDeque::new(),
            under_way_count: 0,
            again: VecDeque::new(),
        }
    }

    /// What it waits for is committed: it may leave.
    pub fn add(&mut self, owed: Owed) {
        while self.owed.contains_key(&self.next) {
            self.next = self.next.wrapping_add(1);
        }
        self.owed.insert(self.next, owed);
        self.ready.push_back(self.next);
    }

    /// Sends what may leave. Returns the number of a marker that nobody is owed any more, since its partition is gone; then there may
    /// be more to send.
    pub fn send(&mut self, node: &mut Node, now: Mono, epoch: LeaderEpoch) -> Option<u64> {
        while let Some((_, row)) = self.again.pop_front_if(|(at, _)| *at <= now) {
            self.ready.push_back(row);
        }
        while self.under_way_count < WINDOW_COUNT {
            let row = self.ready.pop_front()?;
            let Owed { topic, partition, decision, .. } = &self.owed[&row];
            let entry = node.topic_named(topic).filter(|entry| *partition < entry.partitions);
            let key =
                entry.map(|entry| PartitionKey { topic: entry.id, partition: PartitionIndex(*partition) });
            let Some(key) = key else {
                return self.owed.remove(&row).map(|owed| owed.number);
            };
            let asker = Requester { kind: RequesterKind::Internal(self.token), row, core: node.core };
            let marker = decision.marker(epoch);
            match remote::leader_elsewhere(node, key) {
                Some(broker) => {
                    let mark = MarkerRequest { topic: topic.to_string(), partition: *partition, marker };
                    remote::send(node, asker, broker, InterBrokerRequest::WriteMarker(mark));
                }
                None => send(node, asker, key, topic, marker),
            }
            self.under_way_count += 1;
        }
        None
    }

    /// A partition says what became of a marker. Returns its number if it is written.
    pub fn answered(&mut self, row: u32, code: ErrorCode, now: Mono) -> Option<u64> {
        self.under_way_count -= 1;
        if is_over(code) {
            return self.owed.remove(&row).map(|owed| owed.number);
        }
        self.again.push_back((now.after_ms(AGAIN_MS), row));
        None
    }

    /// When a marker is to be tried again.
    #[must_use]
    pub fn deadline(&self) -> Mono {
        self.again.front().map_or(Mono::NEVER, |(at, _)| *at)
    }
}

/// Sends a marker to whoever writes it for a partition on this broker.
pub fn send(node: &mut Node, asker: Requester, key: PartitionKey, topic: &str, marker: Marker) {
    let message = if topic == TOPIC {
        let question = CoordinatorRequest { client: Client::default(), request: Request::Mark(marker) };
        Mesh::CoordinatorRequest { requester: asker, key, request: Box::new(question) }
    } else {
        Mesh::PartitionRequest { requester: asker, key, request: PartitionRequest::WriteMarker { marker } }
    };
    node.send(node.identity.owner(key), message);
}

/// Whether a marker is written, or a newer epoch of its producer has written there: then the transaction is over in that partition. Kafka stops there and
/// sends no more markers of the transaction: it stays undecided for its other partitions, and its transactional id is of no more use.
pub fn is_over(code: ErrorCode) -> bool {
    matches!(code, ErrorCode::None | ErrorCode::InvalidProducerEpoch)
}
