//! DescribeProducers, version 0.
//!
//! The owning shard returns the producer state of each partition. The first offset of an open transaction
//! shows which producer blocks `read_committed` consumers. The response keeps the request's order and its
//! duplicates.

use std::borrow::Cow;

use bytes::BytesMut;
use metadata::controller::{ApiError, ErrorMessageBudget};
use metadata::topics;
use protocol::client::describe_producers::{
    DescribeProducersRequest, DescribeProducersResponse, PartitionResponse, TopicResponse,
};
use protocol::enums::{AclOperation, ResourceType};
use protocol::wire::Reader;
use protocol::{ErrorCode, PartitionIndex, Uuid};

use super::{Cx, Outcome};
use crate::api::gather::{Gather, GatherEntry};
use crate::api::groups::{REPEATS_COUNT_MAX, repeated_partitions_count};
use crate::messages::ids::PartitionKey;
use crate::messages::partition::{PartitionRequest, ShardResponse};

pub fn start(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    let Ok(request) = DescribeProducersRequest::decode(&mut Reader::new(&body), cx.head.version) else {
        return Outcome::MALFORMED;
    };
    let topics = request.topics.iter().map(|topic| (&*topic.name, &topic.partition_indexes[..]));
    if repeated_partitions_count(topics) > REPEATS_COUNT_MAX {
        return Outcome::EXCESSIVE;
    }
    let mut gather = cx.waiting.gather(cx.head, finish);
    let mut texts = ErrorMessageBudget::default();
    for topic in &request.topics {
        gather.topic(&topic.name, Uuid::ZERO);
        let found = find(cx, &topic.name);
        for &partition in &topic.partition_indexes {
            let row = gather.add_entry(partition);
            let result = match &found {
                Ok((topic, count)) if (0..*count).contains(&partition) => {
                    let key = PartitionKey { topic: *topic, partition: PartitionIndex(partition) };
                    cx.send_to_owner(row, key, PartitionRequest::DescribeProducers)
                }
                Ok(_) => Some(ShardResponse::DescribeProducers(Err(ApiError::bare(
                    ErrorCode::UnknownTopicOrPartition,
                )))),
                Err(error) => Some(ShardResponse::DescribeProducers(Err(ApiError {
                    code: error.code,
                    message: texts.of(Some(error)),
                }))),
            };
            if let Some(result) = result {
                gather.fill(row, result);
            }
        }
    }
    cx.wait_for(gather)
}

/// Returns the topic's id and partition count, or the error for its partitions.
fn find(cx: &Cx<'_>, name: &str) -> Result<(Uuid, i32), ApiError> {
    if let Some(why) = topics::name_error(name) {
        return Err(ApiError::new(ErrorCode::InvalidTopicException, format!("Topic name is invalid: {why}")));
    }
    if !cx.client.allows(cx.node, AclOperation::Read, ResourceType::Topic, name) {
        return Err(ApiError::new(ErrorCode::TopicAuthorizationFailed, "Topic authorization failed."));
    }
    let Some(topic) = cx.node.topic_named(name) else {
        let text = "This server does not host this topic-partition.";
        return Err(ApiError::new(ErrorCode::UnknownTopicOrPartition, text));
    };
    Ok((topic.id, topic.partitions))
}

fn finish(cx: &mut Cx<'_>, gather: &mut Gather) -> Outcome {
    let topics = gather.topics().map(|(name, _, rows)| TopicResponse {
        name: Cow::Borrowed(name),
        partitions: rows.iter().filter_map(partition).collect(),
    });
    cx.respond(DescribeProducersResponse { topics: topics.collect(), ..Default::default() })
}

fn partition(row: &GatherEntry) -> Option<PartitionResponse<'_>> {
    let Some(ShardResponse::DescribeProducers(producers)) = &row.result else { return None };
    let partition = PartitionResponse { partition_index: row.partition, ..Default::default() };
    Some(match producers {
        Ok(producers) => PartitionResponse { active_producers: producers.clone(), ..partition },
        Err(ApiError { code, message }) => PartitionResponse {
            error_code: code.code(),
            error_message: message.as_deref().map(Cow::Borrowed),
            ..partition
        },
    })
}
