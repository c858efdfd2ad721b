//! DescribeTopicPartitions, version 0 (KIP-966).
//!
//! Returns topics sorted by name, in pages. A response has as many partitions as the client's and the
//! broker's limits allow, and a cursor for the next page. An empty list means all topics. Authorized
//! operations are always included.
//!
//! A client without Describe on a topic does not learn whether the topic exists.

use std::borrow::Cow;

use metadata::image::Image;
use metadata::topics::{self, Topic};
use protocol::client::describe_topic_partitions::{
    Cursor, DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse,
    DescribeTopicPartitionsResponsePartition, DescribeTopicPartitionsResponseTopic,
};
use protocol::enums::{AclOperation, ResourceType};
use protocol::wire::Reader;
use protocol::{BrokerId, ErrorCode, PartitionIndex};

use super::metadata::{OPERATIONS_ENTRIES_COUNT, absent, leader, offline_replicas};
use super::read_only::{Output, ReadCx};
use crate::messages::read_only::ReadOnlyError;

pub fn serve(cx: &ReadCx<'_>, out: &mut Output<'_>, body: &[u8]) -> Result<(), ReadOnlyError> {
    let ReadCx { node, client, listener, version } = *cx;
    let request = DescribeTopicPartitionsRequest::decode(&mut Reader::new(body), version)?;
    let image = &*node.image;
    let limit =
        node.identity.config.fixed.max_request_partition_size_limit.min(request.response_partition_limit);
    let page = Page { image, listener: &listener.name, limit: limit.max(1) };
    let mut charge = |partitions_count: usize| {
        out.charge(OPERATIONS_ENTRIES_COUNT + partitions_count.min(page.limit as usize))
    };
    if request.topics.is_empty() {
        image.topics_from("").try_for_each(|topic| charge(topic.partitions.len()))?;
    }
    for topic in &request.topics {
        charge(image.topic_named(&topic.name).map_or(0, |topic| topic.partitions.len()))?;
    }
    let operations = |name: &str| {
        let may_describe = match request.topics.is_empty() {
            true => client.allows_quietly(node, AclOperation::Describe, ResourceType::Topic, name),
            false => client.allows(node, AclOperation::Describe, ResourceType::Topic, name),
        };
        may_describe.then(|| client.operations(node, ResourceType::Topic, name))
    };
    let response = page.turn(&request, operations).unwrap_or_else(|code| error_response(&request, code));
    out.respond(cx, response)
}

/// The error response to an invalid request.
fn error_response<'a>(
    request: &'a DescribeTopicPartitionsRequest<'_>,
    code: ErrorCode,
) -> DescribeTopicPartitionsResponse<'a> {
    let topics = request.topics.iter().map(|topic| DescribeTopicPartitionsResponseTopic {
        error_code: code.code(),
        name: Some(Cow::Borrowed(&topic.name)),
        ..Default::default()
    });
    DescribeTopicPartitionsResponse { topics: topics.collect(), ..Default::default() }
}

/// The inputs for one page of the response.
struct Page<'a> {
    image: &'a Image,
    listener: &'a str,
    limit: i32,
}

impl<'a> Page<'a> {
    /// `operations` returns a topic's authorized operations, or `None` if the client lacks Describe.
    fn turn(
        &self,
        request: &'a DescribeTopicPartitionsRequest<'_>,
        operations: impl Fn(&str) -> Option<i32>,
    ) -> Result<DescribeTopicPartitionsResponse<'a>, ErrorCode> {
        let all = request.topics.is_empty();
        let cursor = request.cursor.as_ref();
        let from = cursor.map_or("", |cursor| &cursor.topic_name);
        let names: Vec<&'a str> = if all {
            self.image.topics_from(from).map(|topic| &*topic.name).collect()
        } else {
            let mut names: Vec<&str> =
                request.topics.iter().map(|topic| &*topic.name).filter(|name| *name >= from).collect();
            names.sort_unstable();
            names.dedup();
            if cursor.is_some() && !names.contains(&from) {
                return Err(ErrorCode::InvalidRequest);
            }
            names
        };
        if cursor.is_some_and(|cursor| cursor.partition_index < 0) {
            return Err(ErrorCode::InvalidRequest);
        }
        if cursor.is_none() && names.first() == Some(&"") {
            // For the empty topic name, Kafka reads the cursor and throws if there is none.
            return Err(ErrorCode::UnknownServerError);
        }
        let mut response = DescribeTopicPartitionsResponse::default();
        let mut denied = Vec::new();
        let mut left = self.limit;
        for name in names {
            let Some(operations) = operations(name) else {
                denied.push(name);
                continue;
            };
            if left == 0 {
                response.next_cursor = Some(Cursor { topic_name: Cow::Borrowed(name), partition_index: 0 });
                break;
            }
            let Some(topic) = self.image.topic_named(name) else {
                if !all {
                    response.topics.push(DescribeTopicPartitionsResponseTopic {
                        error_code: absent(name).code(),
                        name: Some(Cow::Borrowed(name)),
                        is_internal: topics::is_internal(name),
                        topic_authorized_operations: operations,
                        ..Default::default()
                    });
                }
                continue;
            };
            let start = cursor.filter(|cursor| cursor.topic_name == name).map_or(0, |c| c.partition_index);
            let count = topic.partitions.len() as i32;
            // The sum overflows as in Kafka, and then selects no partition.
            let end = count.min(start.wrapping_add(left));
            let described = self.topic(topic, start, end, operations);
            left -= described.partitions.len() as i32;
            response.topics.push(described);
            if end < count && end != -1 {
                response.next_cursor = Some(Cursor { topic_name: Cow::Borrowed(name), partition_index: end });
                break;
            }
        }
        if !all {
            response.topics.extend(denied.into_iter().map(|name| DescribeTopicPartitionsResponseTopic {
                error_code: ErrorCode::TopicAuthorizationFailed.code(),
                name: Some(Cow::Borrowed(name)),
                ..Default::default()
            }));
        }
        Ok(response)
    }

    fn topic(
        &self,
        topic: &'a Topic,
        start: i32,
        end: i32,
        operations: i32,
    ) -> DescribeTopicPartitionsResponseTopic<'a> {
        DescribeTopicPartitionsResponseTopic {
            error_code: ErrorCode::None.code(),
            name: Some(Cow::Borrowed(&*topic.name)),
            topic_id: topic.id,
            is_internal: topics::is_internal(&topic.name),
            partitions: (start..end).filter_map(|index| self.partition(topic, index)).collect(),
            topic_authorized_operations: operations,
        }
    }

    fn partition(&self, topic: &Topic, index: i32) -> Option<DescribeTopicPartitionsResponsePartition> {
        let partition = topic.partitions.get(&PartitionIndex(index))?;
        let numbers = |ids: &[BrokerId]| ids.iter().map(|id| id.0).collect::<Vec<_>>();
        Some(DescribeTopicPartitionsResponsePartition {
            error_code: ErrorCode::None.code(),
            partition_index: index,
            leader_id: leader(self.image, partition, self.listener).0,
            leader_epoch: partition.leader_epoch.0,
            replica_nodes: numbers(&partition.replicas),
            isr_nodes: numbers(&partition.isr),
            eligible_leader_replicas: Some(numbers(&partition.elr)),
            last_known_elr: Some(numbers(&partition.last_known_elr)),
            offline_replicas: offline_replicas(self.image, partition, self.listener),
        })
    }
}
