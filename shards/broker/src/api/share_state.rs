//! InitializeShareGroupState, ReadShareGroupState and DeleteShareGroupState, version 0; WriteShareGroupState
//! and ReadShareGroupStateSummary, versions 0 and 1: what other brokers send to this broker's share
//! coordinators (KIP-932).
//!
//! Each needs ClusterAction. Every partition goes to its own coordinator. As in Kafka, a request without a
//! group id, or with a topic without partitions, gets a response without results.
//!
//! A Kafka broker batches its pending operations, so a topic may list a partition several times. It takes the
//! partition's first result for all of them. They run as one operation with one result, since each would copy
//! the whole stored state. A partition that returns in a second entry of its topic gets INVALID_REQUEST.
//!
//! Versions: 1 the count of completed deliveries, for the lag (KIP-1226).

use std::sync::Arc;

use bytes::BytesMut;
use coordinator::messages::Client;
use coordinator::share_state::{Operation, PartitionState, Request, Response, SharePartitionKey, StateBatch};
use coordinator::state_batches;
use protocol::client::delete_share_group_state::{self as delete, DeleteShareGroupStateRequest};
use protocol::client::initialize_share_group_state::{self as initialize, InitializeShareGroupStateRequest};
use protocol::client::read_share_group_state::{self as read, ReadShareGroupStateRequest};
use protocol::client::read_share_group_state_summary::{self as summary, ReadShareGroupStateSummaryRequest};
use protocol::client::write_share_group_state::{self as write, WriteShareGroupStateRequest};
use protocol::enums::AclOperation;
use protocol::wire::Reader;
use protocol::{ApiKey, ErrorCode, Map, Message, Set, Uuid};

use super::gather::Gather;
use super::read_only::ReadCx;
use super::wide::{self, Respond};
use super::{Cx, Outcome};
use crate::coordinators;
use crate::coordinators::persister::keys_count_max;
use crate::messages::ids::Requester;
use crate::messages::partition::ShardResponse;
use crate::messages::plan::{Plan, PlanError, PlanItem};

/// A topic of a request, with the operation for each partition.
type Topic = (Uuid, Vec<(i32, Operation)>);

/// Declares the function that starts an API: how a partition of the request becomes an operation, and how a
/// state becomes the further fields of a successful result. The five schemas have the same shape and no
/// common trait.
macro_rules! api {
    ($name:ident: $request:ident -> $response:ident, $result:ident;
     $row:ident => $operation:expr; $state:ident => { $($field:ident: $value:expr),* }) => {
        /// Starts a request.
        pub fn $name(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
            struct Api;

            impl Respond for Api {
                fn response(gather: &Gather) -> impl Message<'_> {
                    let results = responses(gather).map(|(topic_id, rows)| {
                        let partitions = rows.map(|(partition, Response { error, message, state: $state })| {
                            let mut result = $name::PartitionResult { partition, ..Default::default() };
                            if error.is_none() {
                                $(result.$field = $value;)*
                            }
                            result.error_code = error.code();
                            result.error_message = message.clone();
                            result
                        });
                        $name::$result { topic_id, partitions: partitions.collect() }
                    });
                    $name::$response { results: results.collect() }
                }
            }

            let api = cx.head.key;
            let planner = move |cx: &ReadCx<'_>, body: &[u8]| {
                let request = $request::decode(&mut Reader::new(body), cx.version)?;
                let topics = request.topics.iter().map(|topic| {
                    let partitions = topic.partitions.iter().map(|$row| ($row.partition, $operation));
                    (topic.topic_id, partitions.collect())
                });
                plan(cx, api, &request.group_id, topics.collect())
            };
            wide::start(cx, body, planner, wide::finish::<Api>)
        }
    };
}

api! {
    initialize: InitializeShareGroupStateRequest -> InitializeShareGroupStateResponse, InitializeStateResult;
    row => Operation::Initialize { state_epoch: row.state_epoch, start_offset: row.start_offset };
    _state => {}
}

api! {
    read: ReadShareGroupStateRequest -> ReadShareGroupStateResponse, ReadStateResult;
    row => Operation::Read { leader_epoch: row.leader_epoch };
    state => {
        state_epoch: state.state_epoch,
        start_offset: state.start_offset,
        state_batches: state_batches!(state.batches => read::StateBatch)
    }
}

api! {
    write: WriteShareGroupStateRequest -> WriteShareGroupStateResponse, WriteStateResult;
    row => Operation::Write(PartitionState {
        state_epoch: row.state_epoch,
        leader_epoch: row.leader_epoch,
        start_offset: row.start_offset,
        delivery_complete_count: row.delivery_complete_count,
        batches: state_batches!(row.state_batches => StateBatch),
    });
    _state => {}
}

api! {
    delete: DeleteShareGroupStateRequest -> DeleteShareGroupStateResponse, DeleteStateResult;
    row => Operation::Delete;
    _state => {}
}

api! {
    summary: ReadShareGroupStateSummaryRequest -> ReadShareGroupStateSummaryResponse, ReadStateSummaryResult;
    row => Operation::ReadSummary;
    state => {
        state_epoch: state.state_epoch,
        leader_epoch: state.leader_epoch,
        start_offset: state.start_offset,
        delivery_complete_count: state.delivery_complete_count
    }
}

fn plan(cx: &ReadCx<'_>, api: ApiKey, group: &str, mut topics: Vec<Topic>) -> Result<Plan, PlanError> {
    let count: usize = topics.iter().map(|(_, partitions)| partitions.len()).sum();
    if count > keys_count_max(group) {
        return Err(PlanError::Excessive);
    }
    let mut plan = Plan::default();
    let is_allowed = cx.client.allows_cluster(cx.node, AclOperation::ClusterAction);
    if is_allowed {
        plan.push(PlanItem::FromBroker);
        if api == ApiKey::InitializeShareGroupState {
            topics.retain(|(_, partitions)| !partitions.is_empty());
        }
        if group.is_empty() || topics.iter().any(|(_, partitions)| partitions.is_empty()) {
            topics.clear();
        }
    }
    let group = Arc::<str>::from(group);
    let mut seen = Set::default();
    for (topic, partitions) in topics {
        plan.push(PlanItem::Topic(Box::default(), topic));
        if partitions.is_empty() {
            continue;
        }
        let hash_of = coordinators::share_key_hashes(&group, topic);
        for (partition, operation) in merge_duplicates(partitions) {
            let rejected = |code| PlanItem::Rejected(partition, error_result(code));
            plan.push(if !is_allowed {
                rejected(ErrorCode::ClusterAuthorizationFailed)
            } else if !seen.insert((topic, partition)) {
                rejected(ErrorCode::InvalidRequest)
            } else {
                let key = SharePartitionKey { group: Arc::clone(&group), topic, partition };
                PlanItem::ShareState(hash_of(partition), Request { key, operation })
            });
        }
    }
    Ok(plan)
}

/// Sends an operation to the coordinator of a key with this hash, and adds its entry.
pub(super) fn send(cx: &mut Cx<'_>, gather: &mut Gather, hash: u32, request: Request) {
    let row = gather.add_entry(request.key.partition);
    let Some(key) = coordinators::share_state_of_hash(cx.node, hash) else {
        gather.fill(row, error_result(ErrorCode::NotCoordinator));
        return;
    };
    let requester = Requester::row_of(cx.node.core, cx.request, row);
    coordinators::send_request_paced(cx.node, requester, key, Client::default(), request);
}

fn error_result(code: ErrorCode) -> ShardResponse {
    ShardResponse::ShareState(Box::new(Response::error(code)))
}

/// Leaves one operation for each partition, in the position of its last.
fn merge_duplicates(partitions: Vec<(i32, Operation)>) -> Vec<(i32, Operation)> {
    let mut merged = Vec::<(i32, Operation)>::new();
    let mut positions = Map::default();
    for (partition, operation) in partitions.into_iter().rev() {
        let position = *positions.entry(partition).or_insert(merged.len());
        match merged.get_mut(position) {
            Some((_, last)) => merge(last, operation),
            None => merged.push((partition, operation)),
        }
    }
    merged.reverse();
    merged
}

/// Of reads and initializations, the highest epoch counts. Writes get the result of the last, as in Kafka. A
/// write with other epochs is left out: either it is fenced, or the last one is and all get that error.
fn merge(last: &mut Operation, earlier: Operation) {
    use Operation::{Initialize, Read, Write};
    match (last, earlier) {
        (Write(last), Write(earlier))
            if (last.state_epoch, last.leader_epoch) == (earlier.state_epoch, earlier.leader_epoch) =>
        {
            (last.start_offset, last.delivery_complete_count) =
                (last.start_offset, last.delivery_complete_count)
                    .max((earlier.start_offset, earlier.delivery_complete_count));
            last.batches.extend(earlier.batches);
        }
        (Read { leader_epoch }, Read { leader_epoch: epoch }) => *leader_epoch = epoch.max(*leader_epoch),
        (
            Initialize { state_epoch, start_offset },
            Initialize { state_epoch: epoch, start_offset: offset },
        ) if epoch > *state_epoch => {
            *state_epoch = epoch;
            *start_offset = offset;
        }
        _ => {}
    }
}

/// The responses of a complete gather, by topic and partition.
fn responses(gather: &Gather) -> impl Iterator<Item = (Uuid, impl Iterator<Item = (i32, &Response)>)> {
    gather.topics().map(|(_, topic, rows)| {
        let responses = rows.iter().filter_map(|row| match &row.result {
            Some(ShardResponse::ShareState(response)) => Some((row.partition, &**response)),
            _ => None,
        });
        (topic, responses)
    })
}
