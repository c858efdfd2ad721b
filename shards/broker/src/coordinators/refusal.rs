//! What whoever asked a coordinator is told when it cannot answer: Kafka's codes, in the shape of the answer that was owed.

use coordinator::{Request, Response, checks, classic};
use protocol::ErrorCode;
use protocol::client::consumer_group_describe as consumer_describe;
use protocol::client::consumer_group_heartbeat::ConsumerGroupHeartbeatResponse;
use protocol::client::delete_groups::DeletableGroupResult;
use protocol::client::describe_groups::DescribedGroup;
use protocol::client::heartbeat::HeartbeatResponse;
use protocol::client::leave_group::LeaveGroupResponse;
use protocol::client::list_groups::ListGroupsResponse;
use protocol::client::offset_commit::{
    OffsetCommitRequestTopic, OffsetCommitResponse, OffsetCommitResponsePartition, OffsetCommitResponseTopic,
};
use protocol::client::offset_delete::OffsetDeleteResponse;
use protocol::client::offset_fetch::{
    OffsetFetchRequestTopics, OffsetFetchResponseGroup, OffsetFetchResponsePartitions,
    OffsetFetchResponseTopics,
};
use protocol::client::sync_group::SyncGroupResponse;
use protocol::client::txn_offset_commit::{
    TxnOffsetCommitResponse, TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic,
};

use super::world;
use crate::node::Node;

/// What a coordinator's client is told where the log has refused a write. It looks for its coordinator again, or asks again.
#[must_use]
pub fn of_append(code: ErrorCode) -> ErrorCode {
    match code {
        ErrorCode::UnknownTopicOrPartition | ErrorCode::NotEnoughReplicas | ErrorCode::RequestTimedOut => {
            ErrorCode::CoordinatorNotAvailable
        }
        ErrorCode::NotLeaderOrFollower | ErrorCode::KafkaStorageError => ErrorCode::NotCoordinator,
        ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge => ErrorCode::UnknownServerError,
        code => code,
    }
}

/// Whether a write was refused for its producer's sake, and not for the log's.
#[must_use]
pub fn is_of_producer(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::InvalidProducerEpoch
            | ErrorCode::InvalidTxnState
            | ErrorCode::OutOfOrderSequenceNumber
            | ErrorCode::TransactionCoordinatorFenced
    )
}

/// What those are told whose writes came behind one that was refused: what is wrong with its producer is nothing of theirs.
#[must_use]
pub fn of_others(code: ErrorCode) -> ErrorCode {
    if is_of_producer(code) { ErrorCode::NotCoordinator } else { code }
}

/// The answer where the coordinator is not here, or not loaded. What is wrong whoever is asked is refused for that, as by any broker of
/// Kafka's: its client is not sent to look for the coordinator first.
#[must_use]
pub fn without_coordinator(node: &Node, request: &Request, version: i16, code: ErrorCode) -> Response {
    let code = if checks::lacks_name(request) { ErrorCode::InvalidGroupId } else { code };
    // The settings of groups take a while to read, and a request has at most one of these.
    let needs_settings = matches!(request, Request::Join(_) | Request::ConsumerHeartbeat(_));
    let refusal = needs_settings.then(|| checks::refusal(version, &world::settings(node), request));
    refusal.flatten().unwrap_or_else(|| to_request(request, version, code))
}

/// The answer to a request that no coordinator has taken in. `version` is the request's.
#[must_use]
pub fn to_request(request: &Request, version: i16, code: ErrorCode) -> Response {
    let number = code.code();
    match request {
        Request::Join(_) => Response::Join(classic::refusal(version, "", code)),
        Request::Sync(_) => Response::Sync(SyncGroupResponse { error_code: number, ..Default::default() }),
        // Nobody is put out of a group because it is still being read.
        Request::Heartbeat(_) if code == ErrorCode::CoordinatorLoadInProgress => {
            Response::Heartbeat(HeartbeatResponse::default())
        }
        Request::Heartbeat(_) => {
            Response::Heartbeat(HeartbeatResponse { error_code: number, ..Default::default() })
        }
        Request::Leave(_) => Response::Leave(LeaveGroupResponse { error_code: number, ..Default::default() }),
        Request::Commit(request) => Response::Commit(OffsetCommitResponse {
            topics: request.topics.iter().map(|topic| uncommitted(topic, code)).collect(),
            ..Default::default()
        }),
        Request::Fetch { group, .. } => {
            // Version 1 has no other place for it.
            let topics = group.topics.iter().flatten().filter(|_| version < 2);
            Response::Fetch(OffsetFetchResponseGroup {
                group_id: group.group_id.clone(),
                topics: topics.map(|topic| unfetched(topic, code)).collect(),
                error_code: number,
            })
        }
        Request::DeleteOffsets(_) => {
            Response::DeleteOffsets(OffsetDeleteResponse { error_code: number, ..Default::default() })
        }
        Request::Describe(group) => Response::Describe(DescribedGroup {
            error_code: number,
            group_id: group.clone().into(),
            ..Default::default()
        }),
        Request::Delete(group) => Response::Delete(DeletableGroupResult {
            group_id: group.clone().into(),
            error_code: number,
            ..Default::default()
        }),
        // Another broker has these groups, and tells of them itself.
        Request::List(_) if code == ErrorCode::NotCoordinator => {
            Response::List(ListGroupsResponse::default())
        }
        Request::List(_) => Response::List(ListGroupsResponse { error_code: number, ..Default::default() }),
        Request::ConsumerHeartbeat(_) => Response::ConsumerHeartbeat(ConsumerGroupHeartbeatResponse {
            error_code: number,
            ..Default::default()
        }),
        Request::ConsumerDescribe(group) => Response::ConsumerDescribe(consumer_describe::DescribedGroup {
            error_code: number,
            group_id: group.clone().into(),
            ..Default::default()
        }),
        Request::CommitInTransaction(request) => {
            let partition =
                |index| TxnOffsetCommitResponsePartition { partition_index: index, error_code: number };
            let topics = request.topics.iter().map(|topic| TxnOffsetCommitResponseTopic {
                name: topic.name.clone(),
                topic_id: topic.topic_id,
                partitions: topic.partitions.iter().map(|row| partition(row.partition_index)).collect(),
            });
            Response::CommitInTransaction(TxnOffsetCommitResponse {
                topics: topics.collect(),
                ..Default::default()
            })
        }
        Request::Mark(_) => Response::Mark(code),
    }
}

/// An answer that has waited for a write, where that is not committed: the same request is refused.
#[must_use]
pub fn instead_of(response: Response, version: i16, code: ErrorCode) -> Response {
    let number = code.code();
    match response {
        Response::Join(_) => Response::Join(classic::refusal(version, "", code)),
        Response::Sync(_) => Response::Sync(SyncGroupResponse { error_code: number, ..Default::default() }),
        Response::Heartbeat(_) => {
            Response::Heartbeat(HeartbeatResponse { error_code: number, ..Default::default() })
        }
        Response::Leave(_) => {
            Response::Leave(LeaveGroupResponse { error_code: number, ..Default::default() })
        }
        Response::Commit(mut response) => {
            for partition in response.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
                partition.error_code = number;
            }
            Response::Commit(response)
        }
        Response::Fetch(mut group) => {
            // Older consumers do not know what to do about the other code here.
            let code =
                if code == ErrorCode::CoordinatorNotAvailable { ErrorCode::NotCoordinator } else { code };
            group.topics.clear();
            group.error_code = code.code();
            Response::Fetch(group)
        }
        Response::DeleteOffsets(_) => {
            Response::DeleteOffsets(OffsetDeleteResponse { error_code: number, ..Default::default() })
        }
        Response::Describe(group) => Response::Describe(DescribedGroup {
            error_code: number,
            group_id: group.group_id,
            ..Default::default()
        }),
        Response::Delete(group) => Response::Delete(DeletableGroupResult {
            error_code: number,
            group_id: group.group_id,
            ..Default::default()
        }),
        Response::List(_) => Response::List(ListGroupsResponse { error_code: number, ..Default::default() }),
        Response::ConsumerHeartbeat(_) => Response::ConsumerHeartbeat(ConsumerGroupHeartbeatResponse {
            error_code: number,
            ..Default::default()
        }),
        Response::ConsumerDescribe(group) => Response::ConsumerDescribe(consumer_describe::DescribedGroup {
            error_code: number,
            group_id: group.group_id,
            ..Default::default()
        }),
        Response::CommitInTransaction(mut response) => {
            for partition in response.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
                partition.error_code = number;
            }
            Response::CommitInTransaction(response)
        }
        Response::Mark(_) => Response::Mark(code),
    }
}

/// The row of an OffsetCommit's answer for a topic of which nothing is committed.
#[must_use]
pub fn uncommitted(
    topic: &OffsetCommitRequestTopic<'_>,
    code: ErrorCode,
) -> OffsetCommitResponseTopic<'static> {
    let partition = |index| OffsetCommitResponsePartition { partition_index: index, error_code: code.code() };
    OffsetCommitResponseTopic {
        name: topic.name.clone().into_owned().into(),
        topic_id: topic.topic_id,
        partitions: topic.partitions.iter().map(|row| partition(row.partition_index)).collect(),
    }
}

/// The row of an OffsetFetch's answer for a topic of which nothing is told.
#[must_use]
pub fn unfetched(
    topic: &OffsetFetchRequestTopics<'_>,
    code: ErrorCode,
) -> OffsetFetchResponseTopics<'static> {
    let partition = |index: &i32| OffsetFetchResponsePartitions {
        partition_index: *index,
        committed_offset: -1,
        committed_leader_epoch: -1,
        metadata: Some("".into()),
        error_code: code.code(),
    };
    OffsetFetchResponseTopics {
        name: topic.name.clone().into_owned().into(),
        topic_id: topic.topic_id,
        partitions: topic.partition_indexes.iter().map(partition).collect(),
    }
}
