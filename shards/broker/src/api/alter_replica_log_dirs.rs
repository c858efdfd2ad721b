//! AlterReplicaLogDirs, versions 1 and 2 (KIP-113).
//!
//! Moves partitions to other log dirs of this node. The owning shard responds once the move would survive a
//! restart; DescribeLogDirs shows when it is complete. For a replica that does not exist here yet, the broker
//! remembers the preferred log dir.
//!
//! With Corelog's tag `DeleteStray`, the request deletes that stray directory instead. The client has decided
//! that its records may go.
//!
//! Versions: 2 flexible.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::sync::Arc;

use bytes::BytesMut;
use protocol::client::alter_replica_log_dirs::{
    AlterReplicaLogDirPartitionResult, AlterReplicaLogDirTopicResult, AlterReplicaLogDirsRequest,
    AlterReplicaLogDirsResponse,
};
use protocol::enums::AclOperation;
use protocol::wire::Reader;
use protocol::{ErrorCode, PartitionIndex, Uuid};
use storage::jobs::strays;
use storage::names::{DirKind, DirName};

use super::{Cx, Outcome};
use crate::api::gather::Gather;
use crate::messages::ids::{CoreId, PartitionKey};
use crate::messages::job::JobQueue;
use crate::messages::log::Level;
use crate::messages::mesh::Mesh;
use crate::messages::partition::{PartitionRequest, ShardResponse};
use crate::node::Node;
use crate::partitions::tasks::moves::PREFERRED_MAX;
use crate::report::log_dir_name;

pub fn start(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    let Ok(request) = AlterReplicaLogDirsRequest::decode(&mut Reader::new(&body), cx.head.version) else {
        return Outcome::MALFORMED;
    };
    if let Some(path) = &request.delete_stray {
        return delete_stray(cx, path).unwrap_or_else(|error| cx.respond(stray_response(error)));
    }
    // If a partition is repeated, its last entry wins.
    let mut wanted: BTreeMap<&str, BTreeMap<i32, &str>> = BTreeMap::new();
    for dir in &request.dirs {
        for topic in dir.topics.iter().filter(|topic| !topic.partitions.is_empty()) {
            let partitions = topic.partitions.iter().map(|partition| (*partition, &*dir.path));
            wanted.entry(&topic.name).or_default().extend(partitions);
        }
    }
    let is_allowed = cx.client.allows_cluster(cx.node, AclOperation::Alter);
    let mut gather = cx.waiting.gather(cx.head, finish);
    let mut preferred = Vec::new();
    // A path must match the one in the DescribeLogDirs response exactly.
    let dirs: Vec<String> = cx.node.identity.dirs.iter().map(|dir| log_dir_name(&dir.path)).collect();
    for (name, partitions) in wanted {
        gather.topic(name, Uuid::ZERO);
        let entry = cx.node.topic_named(name).map(|entry| (entry.id, entry.partitions));
        let topic: Arc<str> = name.into();
        for (partition, dir) in partitions {
            let row = gather.add_entry(partition);
            let known = entry.filter(|(_, count)| (0..*count).contains(&partition));
            let dir_index = match is_allowed {
                true => check(cx.node, &dirs, name, partition, dir),
                false => Err(ErrorCode::ClusterAuthorizationFailed),
            };
            let state =
                known.and_then(|(topic, _)| cx.node.image.partition(topic, PartitionIndex(partition)));
            let is_here = state.is_some_and(|state| state.replicas.contains(&cx.node.identity.id));
            if let Ok(dir) = dir_index
                && !is_here
                && preferred.len() < PREFERRED_MAX
            {
                preferred.push((Arc::clone(&topic), partition, dir));
            }
            let result = match (dir_index, known) {
                (Err(code), _) => Some(ShardResponse::AlterLogDir(code)),
                (Ok(to), Some((topic, _))) => {
                    let key = PartitionKey { topic, partition: PartitionIndex(partition) };
                    cx.send_to_owner(row, key, PartitionRequest::AlterLogDir { to })
                }
                (Ok(_), None) => Some(ShardResponse::AlterLogDir(ErrorCode::UnknownTopicOrPartition)),
            };
            if let Some(result) = result {
                gather.fill(row, result);
            }
        }
    }
    if !preferred.is_empty() {
        // The owning shard is unknown until the topic has an id.
        let preferred: Arc<[_]> = preferred.into();
        for core in (0..cx.node.identity.shards).map(CoreId) {
            cx.node.send(core, Mesh::PreferLogDirs(Arc::clone(&preferred)));
        }
    }
    cx.wait_for(gather)
}

/// `path` is a log dir as DescribeLogDirs names it, a slash, and the stray's name.
fn delete_stray(cx: &mut Cx<'_>, path: &str) -> Result<Outcome, ErrorCode> {
    if !cx.client.allows_cluster(cx.node, AclOperation::Alter) {
        return Err(ErrorCode::ClusterAuthorizationFailed);
    }
    let (dir, name) = path.rsplit_once('/').ok_or(ErrorCode::InvalidRequest)?;
    if !strays::is_stray(name) {
        return Err(ErrorCode::InvalidRequest);
    }
    let found = (0..).zip(&cx.node.identity.dirs).find(|(_, it)| log_dir_name(&it.path) == dir);
    let (dir_index, dir) =
        found.map(|(index, it)| (index, it.path.clone())).ok_or(ErrorCode::LogDirNotFound)?;
    if cx.node.dirs.is_failed(dir_index) {
        return Err(ErrorCode::KafkaStorageError);
    }
    cx.effects.log(
        Level::Info,
        "deleting a stray directory on request",
        vec![("directory", path.to_owned())],
    );
    let name = name.to_owned();
    Ok(cx.respond_from_dir_job(JobQueue::Long, Some(dir_index), move |disk, out, version| {
        let error = match strays::delete(disk, &dir, &name) {
            Ok(()) => ErrorCode::None,
            Err(error) if error.kind() == ErrorKind::NotFound => ErrorCode::ReplicaNotAvailable,
            Err(_) => ErrorCode::KafkaStorageError,
        };
        stray_response(error).encode(out, version)
    }))
}

fn stray_response(error: ErrorCode) -> AlterReplicaLogDirsResponse<'static> {
    AlterReplicaLogDirsResponse { stray_error_code: error.code(), ..Default::default() }
}

/// Returns the index of the log dir at `path`, if the partition may move there.
fn check(node: &Node, dirs: &[String], topic: &str, partition: i32, path: &str) -> Result<u16, ErrorCode> {
    let name = || DirName::marked(topic, PartitionIndex(partition), 0, DirKind::Future);
    if topic.len() > 255 || name().len() > 255 {
        return Err(ErrorCode::InvalidTopicException);
    }
    let dir_index = (0..).zip(dirs).find(|(_, dir)| *dir == path).map(|(dir_index, _)| dir_index);
    match dir_index {
        None => Err(ErrorCode::LogDirNotFound),
        Some(dir_index) if node.dirs.is_failed(dir_index) => Err(ErrorCode::KafkaStorageError),
        Some(dir_index) if node.is_cordoned(dir_index) => Err(ErrorCode::InvalidReplicaAssignment),
        Some(dir_index) => Ok(dir_index),
    }
}

fn finish(cx: &mut Cx<'_>, gather: &mut Gather) -> Outcome {
    let results = gather.topics().map(|(name, _, rows)| AlterReplicaLogDirTopicResult {
        topic_name: Cow::Borrowed(name),
        partitions: rows
            .iter()
            .filter_map(|row| match row.result {
                Some(ShardResponse::AlterLogDir(error)) => Some(AlterReplicaLogDirPartitionResult {
                    partition_index: row.partition,
                    error_code: error.code(),
                }),
                _ => None,
            })
            .collect(),
    });
    cx.respond(AlterReplicaLogDirsResponse { results: results.collect(), ..Default::default() })
}
