//! Who leads what, asked beside whatever else goes on: the broker that is asked may be the one that does not answer.

use crate::cluster::{Cluster, Route};
use crate::failure::Exception;
use client::Error;
use protocol::client::metadata::{MetadataRequest, MetadataRequestTopic};
use protocol::{ErrorCode, Uuid};
use std::collections::BTreeMap;
use std::panic::resume_unwind;
use std::thread::JoinHandle;

/// What a broker has said.
#[derive(Debug)]
pub struct Leaders {
    /// Where the brokers are, by id.
    pub nodes: BTreeMap<i32, String>,
    /// The topics with their leaders by partition, or with an error.
    pub topics: Vec<(String, Result<Vec<i32>, ErrorCode>)>,
}

/// Asks and waits for the answer. Topics that are not there are made by the broker, if it does that and `is_making` says so.
pub fn fetch(cluster: &mut Cluster, names: &[String], may_create: bool) -> Result<Leaders, Exception> {
    let named =
        |name: &String| MetadataRequestTopic { topic_id: Uuid::ZERO, name: Some(name.clone().into()) };
    let request = MetadataRequest {
        topics: Some(names.iter().map(named).collect()),
        allow_auto_topic_creation: may_create,
        ..MetadataRequest::default()
    };
    cluster.call("metadata", Route::Any, |connection| {
        let response = connection.call_highest(&request)?;
        if response.topics.len() < names.len() {
            return Err(Error::Missing("topic"));
        }
        let nodes =
            response.brokers.iter().map(|node| (node.node_id, format!("{}:{}", node.host, node.port)));
        let topics = response.topics.iter().map(|row| {
            let mut leaders = vec![-1; row.partitions.len()];
            for partition in &row.partitions {
                let index = usize::try_from(partition.partition_index).ok();
                if let Some(leader) = index.and_then(|index| leaders.get_mut(index)) {
                    *leader = partition.leader_id;
                }
            }
            let found = match ErrorCode::try_from(row.error_code) {
                // Made a moment ago, and nobody leads it yet.
                Ok(ErrorCode::None) if leaders.is_empty() => Err(ErrorCode::LeaderNotAvailable),
                Ok(ErrorCode::None) => Ok(leaders),
                code => Err(code.unwrap_or(ErrorCode::UnknownServerError)),
            };
            (row.name.as_deref().unwrap_or_default().to_owned(), found)
        });
        Ok(Leaders { nodes: nodes.collect(), topics: topics.collect() })
    })
}

/// A question under way.
#[derive(Debug)]
pub struct MetadataLookup(JoinHandle<Result<Leaders, Exception>>);

impl MetadataLookup {
    /// Has somebody ask who has a cluster of his own.
    #[must_use]
    pub fn begin(mut cluster: Cluster, names: Vec<String>, may_create: bool) -> Self {
        Self(std::thread::spawn(move || fetch(&mut cluster, &names, may_create)))
    }

    /// The answer, if it is there.
    pub fn take_result(lookup: &mut Option<Self>) -> Option<Result<Leaders, Exception>> {
        let done = lookup.take_if(|lookup| lookup.0.is_finished())?;
        Some(done.0.join().unwrap_or_else(|panic| resume_unwind(panic)))
    }
}
