//! The topic `__remote_log_metadata`: where a tiered partition's records go, who leads that partition, and
//! producing to it.
//!
//! A request to a partition that this broker leads goes to its shard, any other through `peers`. The producer
//! is not idempotent: a repeated or late record changes nothing in the index, here or in Kafka.

use std::borrow::Cow;

use bytes::{Bytes, BytesMut};
use protocol::client::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use protocol::records::{BatchBuilder, Header};
use protocol::{BrokerId, ErrorCode, LeaderEpoch, Offset, PartitionIndex};
use storage::batch::BatchInfo;
use storage::remote::records::{Change, METADATA_TOPIC, SegmentRecord, metadata_partition};

use crate::messages::ids::{Issuer, PartitionKey, Requester, RequesterKind, Token};
use crate::messages::mesh::Mesh;
use crate::messages::partition::{Acks, PartitionRequest};
use crate::messages::peer::{Peer, PeerError};
use crate::node::Node;
use crate::peers;
use crate::turn::Turn;

const PRODUCE_TIMEOUT_MS: i32 = 10_000;

/// A partition of the topic that has a leader.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct PartitionLeader {
    pub key: PartitionKey,
    pub leader: BrokerId,
    pub epoch: LeaderEpoch,
}

/// The configured number of partitions, by which Kafka too assigns records.
pub fn partitions_count(node: &Node) -> i32 {
    node.identity.config.remote_log.as_ref().map_or(1, |config| config.topic.num_partitions)
}

pub fn partition_of(node: &Node, key: PartitionKey) -> PartitionIndex {
    metadata_partition(key.topic, key.partition, partitions_count(node) as usize)
}

pub fn leader_of(node: &Node, partition: PartitionIndex) -> Option<PartitionLeader> {
    let topic = node.topic_named(METADATA_TOPIC)?.id;
    let state = node.image.partition(topic, partition).filter(|state| state.has_leader())?;
    Some(PartitionLeader {
        key: PartitionKey { topic, partition },
        leader: state.leader,
        epoch: state.leader_epoch,
    })
}

pub fn requester(node: &Node, token: Token) -> Requester {
    Requester { kind: RequesterKind::Internal(token), row: 0, core: node.core }
}

/// Sends a request to the shard that owns a partition of this broker.
pub fn send_to_owner(node: &mut Node, key: PartitionKey, request: PartitionRequest) -> Token {
    let token = node.token(Issuer::Tiered);
    let requester = requester(node, token);
    node.send(node.identity.owner(key), Mesh::PartitionRequest { requester, key, request });
    token
}

/// Produces changes of a tiered partition's segments in one batch, with `acks=all`.
pub fn produce(
    turn: &mut Turn<'_>,
    topic: &str,
    key: PartitionKey,
    changes: Vec<Change>,
) -> Result<Token, ErrorCode> {
    let led = leader_of(turn.node, partition_of(turn.node, key)).ok_or(ErrorCode::LeaderNotAvailable)?;
    let mut builder = BatchBuilder::new(Offset::ZERO);
    for change in changes {
        let record = SegmentRecord {
            topic: Cow::Borrowed(topic),
            topic_id: key.topic,
            partition: key.partition,
            change,
        };
        let value = record.encode(turn.node.identity.id.0, turn.now.wall);
        builder.append(turn.now.wall, None, Some(&value), std::iter::empty::<Header<'_>>());
    }
    let batch = builder.finish();
    let timeout_ms = PRODUCE_TIMEOUT_MS;
    if led.leader == turn.node.identity.id {
        let info = BatchInfo::parse(&batch).ok_or(ErrorCode::CorruptMessage)?;
        let records = BytesMut::from(&batch[..]);
        let acks = Acks::All { timeout_ms };
        let request = PartitionRequest::Produce { records, info, acks, timeout_ms, transaction: None };
        return Ok(send_to_owner(turn.node, led.key, request));
    }
    let partition_data =
        vec![PartitionProduceData { index: led.key.partition.0, records: Some(batch.into()) }];
    let topic_data = vec![TopicProduceData { topic_id: led.key.topic, partition_data, ..Default::default() }];
    let request = ProduceRequest { transactional_id: None, acks: -1, timeout_ms, topic_data };
    peers::send(turn.node, Issuer::Tiered, Peer::RemoteLogMetadata(led.leader), &request, None, turn.effects)
        .map_err(|_| ErrorCode::MessageTooLarge)
}

/// The base offset of a batch that was produced to another broker.
pub fn produced(result: &Result<Bytes, PeerError>) -> Result<Offset, ErrorCode> {
    let response = result.as_deref().ok().and_then(|body| peers::read::<ProduceRequest<'_>>(body).ok());
    let entry = response.as_ref().and_then(|it| it.responses.first()?.partition_responses.first());
    let entry = entry.ok_or(ErrorCode::NetworkException)?;
    check(entry.error_code).map(|()| Offset(entry.base_offset))
}

/// An error code of the wire as a result.
pub fn check(code: i16) -> Result<(), ErrorCode> {
    if code == 0 { Ok(()) } else { Err(code.try_into().unwrap_or(ErrorCode::UnknownServerError)) }
}
