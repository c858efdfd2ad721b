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
use protocol::{ErrorCode, Message};

use super::gather::{Gather, GatherEntry};
use super::read_only::ReadCx;
use super::wide::{self, NamedTopic, Respond};
use super::{Cx, Outcome};
use crate::api::groups::{REPEATS_COUNT_MAX, repeated_partitions_count};
use crate::messages::partition::{PartitionRequest, ShardResponse};
use crate::messages::plan::{Plan, PlanError, PlanItem};

pub fn start(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    wide::start(cx, body, plan, wide::finish::<DescribeProducers>)
}

fn plan(cx: &ReadCx<'_>, body: &[u8]) -> Result<Plan, PlanError> {
    let request = DescribeProducersRequest::decode(&mut Reader::new(body), cx.version)?;
    let topics = request.topics.iter().map(|topic| (&*topic.name, &topic.partition_indexes[..]));
    if repeated_partitions_count(topics) > REPEATS_COUNT_MAX {
        return Err(PlanError::Excessive);
    }
    let mut plan = Plan::default();
    let mut texts = ErrorMessageBudget::default();
    for topic in &request.topics {
        plan.topic(&topic.name);
        let found = find(cx, &topic.name);
        for &partition in &topic.partition_indexes {
            let rejected =
                |error| PlanItem::Rejected(partition, ShardResponse::DescribeProducers(Err(error)));
            plan.push(match found.as_ref().map(|topic| topic.key(partition)) {
                Ok(Some(key)) => PlanItem::Request(key, PartitionRequest::DescribeProducers),
                Ok(None) => rejected(ApiError::bare(ErrorCode::UnknownTopicOrPartition)),
                Err(error) => rejected(ApiError { code: error.code, message: texts.of(Some(error)) }),
            });
        }
    }
    Ok(plan)
}

/// Returns the topic, or the error for its partitions.
fn find(cx: &ReadCx<'_>, name: &str) -> Result<NamedTopic, ApiError> {
    if let Some(why) = topics::name_error(name) {
        return Err(ApiError::new(ErrorCode::InvalidTopicException, format!("Topic name is invalid: {why}")));
    }
    if !cx.client.allows(cx.node, AclOperation::Read, ResourceType::Topic, name) {
        return Err(ApiError::new(ErrorCode::TopicAuthorizationFailed, "Topic authorization failed."));
    }
    let topic = NamedTopic::find(cx, name);
    if !topic.exists() {
        let text = "This server does not host this topic-partition.";
        return Err(ApiError::new(ErrorCode::UnknownTopicOrPartition, text));
    }
    Ok(topic)
}

struct DescribeProducers;

impl Respond for DescribeProducers {
    fn response(gather: &Gather) -> impl Message<'_> {
        let topics = gather.topics().map(|(name, _, rows)| TopicResponse {
            name: Cow::Borrowed(name),
            partitions: rows.iter().filter_map(partition).collect(),
        });
        DescribeProducersResponse { topics: topics.collect(), ..Default::default() }
    }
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
