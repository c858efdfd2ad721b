//! Admin calls for topics: create, describe, delete, add partitions, and list reassignments.

use super::batches::ByName;
use super::entry_result;
use crate::cluster::{Cluster, Route, checked};
use crate::failure::{ErrorKind, Exception};
use crate::hashed;
use client::Error;
use protocol::client::create_partitions::{CreatePartitionsRequest, CreatePartitionsTopic};
use protocol::client::create_topics::{CreatableTopic, CreateTopicsRequest};
use protocol::client::describe_topic_partitions::{
    Cursor, DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponsePartition, TopicRequest,
};
use protocol::client::list_partition_reassignments::{
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsTopics,
};
use protocol::{ApiKey, ErrorCode, Uuid};
use std::collections::BTreeMap;

/// A topic and its partitions, by index.
#[derive(Clone, Debug)]
pub struct Described {
    pub name: String,
    pub id: Uuid,
    pub is_internal: bool,
    pub partitions: Vec<Partition>,
}

#[derive(Clone, Debug)]
pub struct Partition {
    pub index: i32,
    /// -1 if the partition has no leader.
    pub leader: i32,
    pub replicas: Vec<i32>,
    pub isr: Vec<i32>,
    /// `None` if the broker is too old, or the topic was described by id.
    pub elr: Option<Vec<i32>>,
    pub last_known_elr: Option<Vec<i32>>,
}

/// A reassignment in progress.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reassignment {
    pub replicas: Vec<i32>,
    pub adding: Vec<i32>,
    pub removing: Vec<i32>,
}

impl Cluster {
    /// Describes topics in the order of Kafka's client, with at most `limit` partitions per response.
    pub fn describe_topics(&mut self, names: &[String], limit: i32) -> Result<Vec<Described>, Exception> {
        let mut sorted: Vec<&String> = names.iter().collect();
        sorted.sort();
        let mut out: Vec<Described> = Vec::new();
        let mut cursor: Option<(String, i32)> = None;
        while !sorted.is_empty() {
            let request = DescribeTopicPartitionsRequest {
                topics: sorted.iter().map(|name| TopicRequest { name: name.as_str().into() }).collect(),
                response_partition_limit: limit,
                cursor: cursor.as_ref().map(|(topic, index)| Cursor {
                    topic_name: topic.as_str().into(),
                    partition_index: *index,
                }),
            };
            let response = self.call("describeTopicPartitions", Route::Any, |connection| {
                match connection.version(ApiKey::DescribeTopicPartitions, i16::MAX) {
                    // Older brokers support only Metadata.
                    Err(Error::NoVersion(_)) => Ok(None),
                    Err(error) => Err(error),
                    Ok(version) => Ok(Some(connection.call(&request, version)?.into_owned())),
                }
            })?;
            let Some(response) = response else { return self.describe_topics_by_metadata(names) };
            let next = response.next_cursor.map(|next| (next.topic_name.into_owned(), next.partition_index));
            for topic in response.topics {
                let name = topic.name.unwrap_or_default().into_owned();
                if topic.error_code != 0 {
                    return Err(Exception::of_code(topic.error_code, None));
                }
                let partitions = topic.partitions.into_iter().map(partition);
                // Only the cursor's topic is continued.
                let is_continued = cursor.as_ref().is_some_and(|(continued, _)| *continued == name);
                match out.iter_mut().rev().take_while(|_| is_continued).find(|known| known.name == name) {
                    Some(known) => known.partitions.extend(partitions),
                    None => out.push(Described {
                        name,
                        id: topic.topic_id,
                        is_internal: topic.is_internal,
                        partitions: partitions.collect(),
                    }),
                }
            }
            // The topics before the cursor's topic are complete.
            let Some((topic, index)) = next else { break };
            if cursor.as_ref() == Some(&(topic.clone(), index)) {
                let why = "The broker answered twice with the same cursor";
                return Err(Exception::new(ErrorKind::Kafka, why));
            }
            sorted.retain(|name| **name >= topic);
            cursor = (index > 0).then_some((topic, index));
        }
        for topic in &mut out {
            topic.partitions.sort_by_key(|partition| partition.index);
        }
        hashed::sort(&mut out, hashed::buckets_made_for(names.len()), |topic| hashed::text(&topic.name));
        Ok(out)
    }

    fn describe_topics_by_metadata(&mut self, names: &[String]) -> Result<Vec<Described>, Exception> {
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        let mut out = Vec::new();
        for topic in self.topics(Some(&names))? {
            if topic.error_code != 0 {
                return Err(Exception::of_code(topic.error_code, None));
            }
            out.push(from_metadata(topic));
        }
        hashed::sort(&mut out, hashed::buckets_made_for(names.len()), |topic| hashed::text(&topic.name));
        Ok(out)
    }

    /// Lists the reassignments in progress, for the given partitions or for all.
    pub fn reassignments(
        &mut self,
        of: Option<&[(String, i32)]>,
    ) -> Result<BTreeMap<(String, i32), Reassignment>, Exception> {
        self.reassignments_at(Route::Controller, of)
    }

    /// Like `reassignments`, through a chosen broker. `Route::Controller` can be one that hangs.
    pub fn reassignments_at(
        &mut self,
        route: Route<'_>,
        of: Option<&[(String, i32)]>,
    ) -> Result<BTreeMap<(String, i32), Reassignment>, Exception> {
        let mut topics: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
        for (topic, index) in of.unwrap_or_default() {
            topics.entry(topic).or_default().push(*index);
        }
        let topics = topics.into_iter().map(|(name, partition_indexes)| ListPartitionReassignmentsTopics {
            name: name.into(),
            partition_indexes,
        });
        let request = ListPartitionReassignmentsRequest {
            timeout_ms: 30_000,
            topics: of.is_some().then(|| topics.collect()),
        };
        self.call("listPartitionReassignments", route, |connection| {
            let response = connection.call_highest(&request)?;
            checked(response.error_code, response.error_message.as_deref())?;
            let mut out = BTreeMap::new();
            for topic in &response.topics {
                for row in &topic.partitions {
                    let moved = Reassignment {
                        replicas: row.replicas.clone(),
                        adding: row.adding_replicas.clone(),
                        removing: row.removing_replicas.clone(),
                    };
                    out.insert((topic.name.to_string(), row.partition_index), moved);
                }
            }
            Ok(out)
        })
    }

    /// Deletes topics. Returns the first error.
    pub fn delete_topics(&mut self, names: &[String]) -> Result<(), Exception> {
        self.delete_or_retry(names, None).into_values().collect()
    }

    /// Also waits for the mutation quota, as Kafka's tools for streams do.
    pub fn delete_each_topic(&mut self, names: &[impl AsRef<str>]) -> ByName<()> {
        self.delete_or_retry(names, Some(ErrorCode::ThrottlingQuotaExceeded.code()))
    }

    fn delete_or_retry(&mut self, names: &[impl AsRef<str>], retried: Option<i16>) -> ByName<()> {
        use protocol::client::delete_topics::{DeleteTopicState, DeleteTopicsRequest};
        self.call_for_each("deleteTopics", Route::Controller, names, |connection, names| {
            // Up to version 5 the request has a plain list of topic names.
            let is_plain = connection.version(ApiKey::DeleteTopics, i16::MAX)? <= 5;
            let mut request = DeleteTopicsRequest { timeout_ms: 30_000, ..Default::default() };
            if is_plain {
                request.topic_names = names.iter().map(|&name| name.into()).collect();
            } else {
                request.topics = names
                    .iter()
                    .map(|&name| DeleteTopicState { name: Some(name.into()), topic_id: Uuid::ZERO })
                    .collect();
            }
            let topics = connection.call_highest(&request)?.responses.into_iter().map(|topic| {
                let code = topic.error_code;
                let message = topic.error_message.as_deref();
                let result = if Some(code) == retried {
                    checked(code, message).map(Ok)
                } else {
                    entry_result(code, message)
                };
                (topic.name.unwrap_or_default().into_owned(), result)
            });
            Ok(topics.collect())
        })
    }
}

fn partition(row: DescribeTopicPartitionsResponsePartition) -> Partition {
    Partition {
        index: row.partition_index,
        leader: row.leader_id,
        replicas: row.replica_nodes,
        isr: row.isr_nodes,
        elr: Some(row.eligible_leader_replicas.unwrap_or_default()),
        last_known_elr: Some(row.last_known_elr.unwrap_or_default()),
    }
}

/// Converts a topic from a Metadata response, which has no ELR.
#[must_use]
pub fn from_metadata(topic: crate::cluster::Topic) -> Described {
    let partitions = topic.partitions.into_iter().map(|row| Partition {
        index: row.index,
        leader: row.leader,
        replicas: row.replicas,
        isr: row.isr,
        elr: None,
        last_known_elr: None,
    });
    Described {
        name: topic.name,
        id: topic.id,
        is_internal: topic.is_internal,
        partitions: partitions.collect(),
    }
}

/// Returns the new topic's partition count, or the controller's error.
pub fn create_topic(
    cluster: &mut Cluster,
    topic: CreatableTopic<'_>,
) -> Result<Result<i32, Exception>, Exception> {
    let request = CreateTopicsRequest { topics: vec![topic], timeout_ms: 30_000, validate_only: false };
    cluster.call("createTopics", Route::Controller, |connection| {
        let response = connection.call_highest(&request)?;
        let topic = response.topics.first().ok_or(client::Error::Missing("topic"))?;
        Ok(entry_result(topic.error_code, topic.error_message.as_deref())?.map(|()| topic.num_partitions))
    })
}

/// Raises the partition counts of topics. Returns the first error.
pub fn add_partitions(
    cluster: &mut Cluster,
    topics: Vec<CreatePartitionsTopic<'_>>,
) -> Result<(), Exception> {
    let request = CreatePartitionsRequest { topics, timeout_ms: 30_000, validate_only: false };
    cluster.call("createPartitions", Route::Controller, |connection| {
        let response = connection.call_highest(&request)?;
        for result in &response.results {
            if let Err(exception) = entry_result(result.error_code, result.error_message.as_deref())? {
                return Ok(Err(exception));
            }
        }
        Ok(Ok(()))
    })?
}
