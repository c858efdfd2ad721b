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
use protocol::{ErrorCode, Message, PartitionIndex};
use storage::jobs::strays;
use storage::names::{DirKind, DirName};

use super::gather::Gather;
use super::read_only::ReadCx;
use super::wide::{self, NamedTopic, Respond};
use super::{Cx, Outcome};
use crate::messages::job::JobQueue;
use crate::messages::log::Level;
use crate::messages::partition::{PartitionRequest, ShardResponse};
use crate::messages::plan::{Plan, PlanError, PlanItem};
use crate::node::Node;
use crate::partitions::tasks::moves::PREFERRED_MAX;
use crate::report::log_dir_name;

/// A log dir that a request may name.
struct Target {
    /// As in the DescribeLogDirs response. A request's path must match it exactly.
    name: String,
    /// An error if the log dir takes no replicas.
    index: Result<u16, ErrorCode>,
}

pub fn start(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    let Ok(request) = AlterReplicaLogDirsRequest::decode(&mut Reader::new(&body), cx.head.version) else {
        return Outcome::MALFORMED;
    };
    if let Some(path) = &request.delete_stray {
        return delete_stray(cx, path).unwrap_or_else(|error| cx.respond(stray_response(error)));
    }
    let targets = targets(cx.node);
    let planner = move |cx: &ReadCx<'_>, body: &[u8]| plan(cx, body, &targets);
    wide::start(cx, body, planner, wide::finish::<AlterReplicaLogDirs>)
}

fn plan(cx: &ReadCx<'_>, body: &[u8], targets: &[Target]) -> Result<Plan, PlanError> {
    let request = AlterReplicaLogDirsRequest::decode(&mut Reader::new(body), cx.version)?;
    // If a partition is repeated, its last entry wins.
    let mut wanted: BTreeMap<&str, BTreeMap<i32, &str>> = BTreeMap::new();
    for dir in &request.dirs {
        for topic in dir.topics.iter().filter(|topic| !topic.partitions.is_empty()) {
            let partitions = topic.partitions.iter().map(|partition| (*partition, &*dir.path));
            wanted.entry(&topic.name).or_default().extend(partitions);
        }
    }
    let is_allowed = cx.client.allows_cluster(cx.node, AclOperation::Alter);
    let mut plan = Plan::default();
    let mut preferred = Vec::new();
    for (name, partitions) in wanted {
        plan.topic(name);
        let known = NamedTopic::find(cx, name);
        let topic: Arc<str> = name.into();
        for (partition, dir) in partitions {
            let key = known.key(partition);
            let dir_index = match is_allowed {
                true => check(targets, name, partition, dir),
                false => Err(ErrorCode::ClusterAuthorizationFailed),
            };
            let state = key.and_then(|key| cx.node.image.partition(key.topic, key.partition));
            let is_here = state.is_some_and(|state| state.replicas.contains(&cx.node.identity.id));
            if let Ok(dir) = dir_index
                && !is_here
                && preferred.len() < PREFERRED_MAX
            {
                preferred.push((Arc::clone(&topic), partition, dir));
            }
            let rejected = |code| PlanItem::Rejected(partition, ShardResponse::AlterLogDir(code));
            plan.push(match (dir_index, key) {
                (Err(code), _) => rejected(code),
                (Ok(to), Some(key)) => PlanItem::Request(key, PartitionRequest::AlterLogDir { to }),
                (Ok(_), None) => rejected(ErrorCode::UnknownTopicOrPartition),
            });
        }
    }
    if !preferred.is_empty() {
        // The owning shard is unknown until the topic has an id.
        plan.push(PlanItem::PreferLogDirs(preferred.into()));
    }
    Ok(plan)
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

fn targets(node: &Node) -> Vec<Target> {
    let targets = (0..).zip(&node.identity.dirs).map(|(dir_index, dir)| {
        let index = if node.dirs.is_failed(dir_index) {
            Err(ErrorCode::KafkaStorageError)
        } else if node.is_cordoned(dir_index) {
            Err(ErrorCode::InvalidReplicaAssignment)
        } else {
            Ok(dir_index)
        };
        Target { name: log_dir_name(&dir.path), index }
    });
    targets.collect()
}

/// Returns the index of the log dir at `path`, if the partition may move there.
fn check(targets: &[Target], topic: &str, partition: i32, path: &str) -> Result<u16, ErrorCode> {
    let name = || DirName::marked(topic, PartitionIndex(partition), 0, DirKind::Future);
    if topic.len() > 255 || name().len() > 255 {
        return Err(ErrorCode::InvalidTopicException);
    }
    targets.iter().find(|target| target.name == path).ok_or(ErrorCode::LogDirNotFound)?.index
}

struct AlterReplicaLogDirs;

impl Respond for AlterReplicaLogDirs {
    fn response(gather: &Gather) -> impl Message<'_> {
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
        AlterReplicaLogDirsResponse { results: results.collect(), ..Default::default() }
    }
}
