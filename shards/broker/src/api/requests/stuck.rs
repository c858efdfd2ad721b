//! Ends the pending requests that wait for a stuck shard. Their late results find no request, and are
//! dropped.
//!
//! Produce, Fetch and ListOffsets get NOT_LEADER_OR_FOLLOWER for that shard's partitions. Requests to
//! coordinators fail in `coordinators/in_flight.rs`. The others do not record which shard they wait for, so
//! their connections are closed, which makes clients retry too.

use protocol::{ApiKey, ErrorCode, PartitionIndex};

use super::Requests;
use crate::api::waiting::{Wait, Wake};
use crate::messages::effect::Effect;
use crate::messages::ids::{CoreId, PartitionKey};
use crate::messages::partition::{FetchResult, ShardResponse};
use crate::partitions::partition::{error_response, list_offsets_error};
use crate::turn::Turn;

const ERROR: ErrorCode = ErrorCode::NotLeaderOrFollower;
/// The other APIs that gather results from the owners of partitions.
const UNTRACKED: [ApiKey; 6] = [
    ApiKey::AlterReplicaLogDirs,
    ApiKey::DeleteRecords,
    ApiKey::DescribeLogDirs,
    ApiKey::DescribeProducers,
    ApiKey::OffsetForLeaderEpoch,
    ApiKey::WriteTxnMarkers,
];

impl Requests {
    pub fn on_shard_stuck(&mut self, turn: &mut Turn<'_>, shard: CoreId) {
        let node = &*turn.node;
        let is_stuck = |key: PartitionKey| node.identity.owners.assigned(key) == Some(shard);
        let mut failed = Vec::new();
        for (request, wait) in self.shared.waiting.all() {
            match wait {
                Wait::Gather(gather) if matches!(gather.head.key, ApiKey::Produce | ApiKey::ListOffsets) => {
                    let rows = gather.topics().flat_map(|(name, id, rows)| {
                        let topic = node.topic_named(name).map_or(id, |topic| topic.id);
                        rows.iter().map(move |row| (topic, row))
                    });
                    for (index, (topic, row)) in (0..).zip(rows) {
                        let key = PartitionKey { topic, partition: PartitionIndex(row.partition) };
                        if row.result.is_none() && (is_stuck(key) || node.topic(topic).is_none()) {
                            let is_produce = gather.head.key == ApiKey::Produce;
                            failed.push((
                                request,
                                index,
                                if is_produce {
                                    error_response(ERROR, None)
                                } else {
                                    list_offsets_error(ERROR)
                                },
                            ));
                        }
                    }
                }
                Wait::Fetch(fetch) => {
                    let rows =
                        fetch.rows.iter().filter(|row| row.result.is_none() && row.key.is_some_and(is_stuck));
                    failed.extend(
                        rows.map(|row| (request, row.id, ShardResponse::Fetch(FetchResult::error(ERROR)))),
                    );
                }
                Wait::Gather(gather) if !UNTRACKED.contains(&gather.head.key) => {}
                Wait::Gather(_) | Wait::ShareOffsets(_) | Wait::Share(_) | Wait::Session(..) => {
                    turn.effects.push(Effect::Close { conn: request.conn });
                }
                _ => {}
            }
        }
        for (request, row, response) in failed {
            self.wake(turn, request, Wake::Response(row, response));
        }
    }
}
