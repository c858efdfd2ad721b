//! Ends the pending requests that need not wait for a stuck shard. Their late results find no request, and
//! are dropped.
//!
//! A partition that another broker leads by now gets NOT_LEADER_OR_FOLLOWER. Any other waits, since the shard
//! still executes the request when it runs again. Only what a fetcher sends fails at once: it changes
//! nothing, and would hold back the records of the other shards. Requests to coordinators fail in
//! `coordinators/in_flight.rs`.

use metadata::controller::ApiError;
use protocol::{ApiKey, ErrorCode, PartitionIndex};

use super::Requests;
use crate::api::waiting::{Wait, Wake};
use crate::connections::close::CloseReason;
use crate::messages::effect::Effect;
use crate::messages::ids::{CoreId, PartitionKey};
use crate::messages::partition::{FetchResult, ShardResponse};
use crate::partitions::partition::{
    delete_records_error, epoch_end_error, error_response, list_offsets_error,
};
use crate::turn::Turn;

const ERROR: ErrorCode = ErrorCode::NotLeaderOrFollower;

impl Requests {
    /// A shard has become stuck, or the metadata has changed while one is.
    pub fn release_from_stuck_shards(&mut self, turn: &mut Turn<'_>) {
        let node = &*turn.node;
        let is_stuck =
            |key| node.identity.shared.owners.assigned(key).is_some_and(|owner| node.is_stuck(owner));
        // Only share requests need it, and it walks every partition of the cluster.
        let mut handover = None;
        let mut failed = Vec::new();
        let mut cut = Vec::new();
        let mut borrowing = Vec::new();
        for (request, wait) in self.shared.waiting.all() {
            match wait {
                Wait::Gather(gather) => {
                    let api = gather.head.key;
                    let rows = gather.topics().flat_map(|(name, id, rows)| {
                        let topic = node.topic_named(name).map_or(id, |topic| topic.id);
                        rows.iter().map(move |row| (topic, row))
                    });
                    for (index, (topic, row)) in (0..).zip(rows).filter(|(_, (_, row))| row.result.is_none())
                    {
                        let key = PartitionKey { topic, partition: PartitionIndex(row.partition) };
                        let is_over = match api {
                            // Its entries are shards.
                            ApiKey::DescribeLogDirs => node.is_stuck(CoreId(row.partition as u16)),
                            ApiKey::OffsetForLeaderEpoch => is_stuck(key),
                            _ => node.is_abandoned(key) || node.topic(topic).is_none(),
                        };
                        if is_over && let Some(response) = response_in_place_of_owner(api) {
                            failed.push((request, index, response));
                        }
                    }
                }
                Wait::Fetch(fetch) if fetch.missing > 0 => {
                    for row in fetch
                        .entries
                        .iter()
                        .filter(|row| row.result.is_none() && row.key.is_some_and(is_stuck))
                    {
                        let response = ShardResponse::Fetch(FetchResult::error(ERROR));
                        failed.push((request, row.id, response));
                    }
                }
                // The client opens a new fetch session.
                Wait::Session(..) => borrowing.push(request),
                // These do not record which shard they wait for.
                Wait::ShareOffsets(_) | Wait::Share(_) => {
                    let usage =
                        self.connections.client(request.conn).and_then(|client| client.usage.as_deref());
                    let handover = handover.get_or_insert_with(|| node.handover());
                    let is_cut = handover.as_ref().zip(usage).is_some_and(|(it, usage)| it.maybe_cut(usage));
                    if is_cut {
                        cut.push(request);
                        turn.effects.push(Effect::Close { conn: request.conn });
                    }
                }
                _ => {}
            }
        }
        for request in cut {
            self.connections.log_close(turn.node, request, CloseReason::StuckShard, turn.effects);
        }
        for (request, row, response) in failed {
            self.on_response(turn, request, row, response);
        }
        for request in borrowing {
            self.wake(turn, request, Wake::Session(0, Err(ErrorCode::FetchSessionIdNotFound)));
        }
    }
}

/// `None` for the APIs whose entries are not results of partitions' owners.
fn response_in_place_of_owner(api: ApiKey) -> Option<ShardResponse> {
    Some(match api {
        ApiKey::Produce => error_response(ERROR, None),
        ApiKey::ListOffsets => list_offsets_error(ERROR),
        ApiKey::DeleteRecords => delete_records_error(ERROR),
        ApiKey::OffsetForLeaderEpoch => epoch_end_error(ERROR),
        ApiKey::WriteTxnMarkers => ShardResponse::marker_error(ERROR),
        ApiKey::DescribeProducers => ShardResponse::DescribeProducers(Err(ApiError::bare(ERROR))),
        ApiKey::AlterReplicaLogDirs => ShardResponse::AlterLogDir(ErrorCode::ReplicaNotAvailable),
        ApiKey::DescribeLogDirs => ShardResponse::LogSizes(Vec::new()),
        _ => return None,
    })
}
