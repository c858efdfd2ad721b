//! Looks up partition leaders on a background thread, since the broker that gets the request may be
//! unresponsive.

use crate::cluster::{Cluster, Route};
use crate::failure::Exception;
use client::Error;
use protocol::client::metadata::{MetadataRequest, MetadataRequestTopic};
use protocol::{ErrorCode, Uuid};
use std::collections::BTreeMap;
use std::panic::resume_unwind;
use std::thread::JoinHandle;

/// The result of a Metadata request.
#[derive(Debug)]
pub struct Leaders {
    /// Broker addresses by id.
    pub nodes: BTreeMap<i32, String>,
    /// The topics with their leaders by partition, or with an error.
    pub topics: Vec<(String, Result<Vec<i32>, ErrorCode>)>,
}

/// Sends Metadata and blocks for the response. With `may_create` the broker may auto-create missing topics.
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
                // The topic was just created and has no leaders yet.
                Ok(ErrorCode::None) if leaders.is_empty() => Err(ErrorCode::LeaderNotAvailable),
                Ok(ErrorCode::None) => Ok(leaders),
                code => Err(code.unwrap_or(ErrorCode::UnknownServerError)),
            };
            (row.name.as_deref().unwrap_or_default().to_owned(), found)
        });
        Ok(Leaders { nodes: nodes.collect(), topics: topics.collect() })
    })
}

/// A Metadata request in flight.
#[derive(Debug)]
pub struct MetadataLookup(JoinHandle<Result<Leaders, Exception>>);

impl MetadataLookup {
    /// Starts the lookup on a new thread, which takes over `cluster`.
    #[must_use]
    pub fn begin(mut cluster: Cluster, names: Vec<String>, may_create: bool) -> Self {
        Self(std::thread::spawn(move || fetch(&mut cluster, &names, may_create)))
    }

    /// Takes the result if the lookup has finished.
    pub fn take_result(lookup: &mut Option<Self>) -> Option<Result<Leaders, Exception>> {
        let done = lookup.take_if(|lookup| lookup.0.is_finished())?;
        Some(done.0.join().unwrap_or_else(|panic| resume_unwind(panic)))
    }
}
