//! DescribeLogDirs, versions 1 to 5.
//!
//! Reports the size of each partition and the free space of each log dir. Every shard returns its log sizes.
//! A job then queries the filesystems and encodes the response, which may list thousands of partitions. An
//! offline log dir has only an error code.
//!
//! Another node sets the tag `IsFromNode`. Without topics it asks whether this broker can take over its
//! partitions (`health/successors.rs`). The response then follows a write to each log dir. With topics it
//! asks whether their replicas were emptied (`replicas/log_sizes.rs`). That response waits for no disk, since
//! it shares a connection with replica fetches, and so lacks the space of the log dirs.
//!
//! With Corelog's tag `IncludeStrays`, the response lists each log dir's strays instead of its partitions.
//! With `IncludeHoles`, a partition that has a hole also has its offset. With `IncludeDeleted`, each log dir
//! has the bytes that await deletion instead of its partitions. With `MeasuredLog`, the response has only the
//! bytes of that directory below and between two offsets, by which a stray is compared with its leader's log.
//! `IncludeHoles` also lists the replicas that are offline in a log dir that works.
//!
//! Versions: 2 flexible; 3 top-level error; 4 total and usable bytes (KIP-827); 5 cordoned dirs (KIP-1066).

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::ops::Range;
use std::path::{Path, PathBuf};

use bytes::BytesMut;
use protocol::client::describe_log_dirs::{
    DescribeLogDirsOffline, DescribeLogDirsPartition, DescribeLogDirsRequest, DescribeLogDirsResponse,
    DescribeLogDirsResult, DescribeLogDirsStray, DescribeLogDirsTopic,
};
use protocol::enums::AclOperation;
use protocol::wire::Reader;
use protocol::{ErrorCode, Offset, Timestamp, Uuid};
use storage::Disk;
use storage::jobs::dir::probe_sync;
use storage::jobs::sizes::{self, Segments};
use storage::jobs::strays::{self, Stray};
use storage::names::DirName;

use super::read_only::ReadCx;
use super::wide::{self, NamedTopic};
use super::{Cx, Outcome};
use crate::api::gather::{Finish, Gather};
use crate::messages::ids::CoreId;
use crate::messages::job::JobQueue;
use crate::messages::partition::{LogSize, ShardResponse};
use crate::messages::plan::{Plan, PlanError, PlanItem};
use crate::report::log_dir_name;

pub fn start(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    let Ok(request) = DescribeLogDirsRequest::decode(&mut Reader::new(&body), cx.head.version) else {
        return Outcome::MALFORMED;
    };
    let is_empty = request.topics.as_ref().is_some_and(Vec::is_empty);
    let is_from_node = request.is_from_node && cx.client.allows_cluster(cx.node, AclOperation::ClusterAction);
    if is_from_node && is_empty {
        return probe(cx);
    }
    if !is_from_node && !cx.client.allows_cluster(cx.node, AclOperation::Describe) {
        let error_code = ErrorCode::ClusterAuthorizationFailed.code();
        return cx.respond(DescribeLogDirsResponse { error_code, ..Default::default() });
    }
    let reads_files = request.include_strays || request.include_deleted || request.measured_log.is_some();
    if reads_files && cx.client.allows_cluster(cx.node, AclOperation::Describe) {
        return match request.measured_log.as_deref() {
            Some(name) => measure(cx, name, Offset(request.measured_start)..Offset(request.measured_end)),
            None if request.include_strays => list_strays(cx, request.include_stray_ends),
            None => count_deleted(cx),
        };
    }
    let finish: Finish = match (is_from_node, request.include_holes) {
        (true, _) => finish_for_node,
        (false, true) => |cx, gather| finish(cx, take_logs(gather, true)),
        (false, false) => |cx, gather| finish(cx, take_logs(gather, false)),
    };
    wide::start(cx, body, plan, finish)
}

/// The entries are shards.
fn plan(cx: &ReadCx<'_>, body: &[u8]) -> Result<Plan, PlanError> {
    let request = DescribeLogDirsRequest::decode(&mut Reader::new(body), cx.version)?;
    // The set removes duplicate partitions.
    let wanted = request.topics.as_ref().map(|topics| {
        let keys = topics.iter().flat_map(|topic| {
            let known = NamedTopic::find(cx, &topic.topic);
            topic.partitions.iter().filter_map(move |index| known.key(*index))
        });
        keys.collect::<BTreeSet<_>>()
    });
    let identity = &cx.node.identity;
    let mut plan = Plan::default();
    plan.topic("");
    for core in (0..identity.shards).map(CoreId) {
        let its = wanted
            .as_ref()
            .map(|keys| keys.iter().copied().filter(|key| identity.owner(*key) == core).collect());
        plan.push(PlanItem::LogSizes(core, its));
    }
    Ok(plan)
}

/// A log dir in the response.
struct Dir {
    path: PathBuf,
    is_online: bool,
    is_cordoned: bool,
}

fn dirs(cx: &Cx<'_>) -> Vec<Dir> {
    let dirs = (0u16..).zip(&cx.node.identity.dirs).map(|(dir_index, dir)| Dir {
        path: dir.path.clone(),
        is_online: !cx.node.dirs.is_failed(dir_index),
        is_cordoned: cx.node.is_cordoned(dir_index),
    });
    dirs.collect()
}

/// A broker with any stall reports an error for all log dirs, since the requester cannot tell which shard and
/// log dir its partitions have here.
fn probe(cx: &mut Cx<'_>) -> Outcome {
    let mut dirs = dirs(cx);
    let core = cx.node.core.0;
    let identity = &cx.node.identity;
    // Waiting until a shard is stuck would let two followers that stall together rely on each other.
    let is_stalled = |shard| identity.shared.loads.is_stalled(CoreId(shard), cx.now.mono);
    if !cx.node.stuck_shards.is_empty()
        || (0..identity.shards).any(is_stalled)
        || identity.dirs.iter().any(|dir| dir.activity.is_suspect())
    {
        return cx.respond(DescribeLogDirsResponse {
            results: dirs.iter().map(offline).collect(),
            ..Default::default()
        });
    }
    cx.respond_from_job(JobQueue::Probe(None), move |disk, out, version| {
        for dir in dirs.iter_mut().filter(|dir| dir.is_online) {
            dir.is_online = probe_sync(disk, &dir.path, core).is_ok();
        }
        DescribeLogDirsResponse { results: results(disk, &dirs, &mut []), ..Default::default() }
            .encode(out, version)
    })
}

fn list_strays(cx: &mut Cx<'_>, with_ends: bool) -> Outcome {
    let dirs = responsive_dirs(cx);
    let throttle_time_ms = cx.client.throttle_ms();
    let stores = cx.node.validator.clone();
    cx.respond_from_job(JobQueue::Long, move |disk, out, version| {
        let results = dirs.iter().map(|dir| {
            let Some(found) = dir.is_online.then(|| strays::list(disk, &dir.path).ok()).flatten() else {
                return offline(dir);
            };
            let describe = |Stray { name, topic_id, size_bytes }| {
                let end = with_ends.then(|| strays::end(disk, &dir.path.join(&name)).ok()).flatten();
                let (end_offset, leader_epoch) = end.map_or((-1, -1), |(end, epoch)| (end.0, epoch.0));
                let topic_id = topic_id.unwrap_or(Uuid::ZERO);
                let size = size_bytes.try_into().unwrap_or(i64::MAX);
                DescribeLogDirsStray { name: name.into(), topic_id, size, end_offset, leader_epoch }
            };
            let strays = Some(found.into_iter().map(describe).collect());
            DescribeLogDirsResult { error_code: 0, strays, ..offline(dir) }
        });
        let invalid_certificates = stores.map_or_default(|it| it.invalid_certificates()).into();
        let response = DescribeLogDirsResponse { throttle_time_ms, ..Default::default() };
        DescribeLogDirsResponse { results: results.collect(), invalid_certificates, ..response }
            .encode(out, version)
    })
}

/// Takes a log dir that may hang for offline, since each job on it would keep a thread of the common pool.
fn responsive_dirs(cx: &Cx<'_>) -> Vec<Dir> {
    let mut all = dirs(cx);
    for (dir, known) in all.iter_mut().zip(&cx.node.identity.dirs) {
        dir.is_online &= !known.activity.is_suspect();
    }
    all
}

fn count_deleted(cx: &mut Cx<'_>) -> Outcome {
    let dirs = responsive_dirs(cx);
    let throttle_time_ms = cx.client.throttle_ms();
    cx.respond_from_job(JobQueue::Long, move |disk, out, version| {
        let results = dirs.iter().map(|dir| {
            match dir.is_online.then(|| sizes::deleted_bytes(disk, &dir.path).ok()).flatten() {
                Some(bytes) => {
                    DescribeLogDirsResult { error_code: 0, deleted_bytes: long(bytes), ..offline(dir) }
                }
                None => offline(dir),
            }
        });
        DescribeLogDirsResponse { throttle_time_ms, results: results.collect(), ..Default::default() }
            .encode(out, version)
    })
}

/// `name` is a partition directory in any online log dir.
fn measure(cx: &mut Cx<'_>, name: &str, offsets: Range<Offset>) -> Outcome {
    let dirs = responsive_dirs(cx);
    let throttle_time_ms = cx.client.throttle_ms();
    let name = name.to_owned();
    let failure =
        |error: ErrorCode| DescribeLogDirsResponse { error_code: error.code(), ..Default::default() };
    if name.contains('/') || DirName::parse(&name).is_none() {
        return cx.respond(failure(ErrorCode::InvalidRequest));
    }
    let now = cx.node.identity.shared.retention_hold.apply(cx.now).wall;
    let age_at = strays::is_stray(&name).then_some(now);
    cx.respond_from_job(JobQueue::Long, move |disk, out, version| {
        let online = dirs.iter().filter(|dir| dir.is_online);
        let mut results = online.map(|dir| measured(disk, &dir.path.join(&name), &offsets, age_at));
        let found = results.find(|it| !it.as_ref().is_err_and(|error| error.kind() == ErrorKind::NotFound));
        let response = match found {
            Some(Ok(response)) => response,
            Some(Err(_)) => failure(ErrorCode::KafkaStorageError),
            None => failure(ErrorCode::ReplicaNotAvailable),
        };
        DescribeLogDirsResponse { throttle_time_ms, ..response }.encode(out, version)
    })
}

/// With `age_at`, it also has the age of the newest record below `offsets` at that time.
fn measured(
    disk: &dyn Disk,
    dir: &Path,
    offsets: &Range<Offset>,
    age_at: Option<Timestamp>,
) -> io::Result<DescribeLogDirsResponse<'static>> {
    let segments = Segments::list(disk, dir)?;
    let earlier_bytes = segments.bytes_below(offsets.start)?;
    let newest = if age_at.is_some() { segments.max_timestamp_below(offsets.start)? } else { None };
    Ok(DescribeLogDirsResponse {
        measured_bytes: long(segments.bytes_below(offsets.end)?.saturating_sub(earlier_bytes)),
        first_offset: segments.first_offset().map_or(-1, |offset| offset.0),
        earlier_bytes: long(earlier_bytes),
        earlier_age_ms: age_at.zip(newest).map_or(-1, |(now, newest)| now.0.saturating_sub(newest.0).max(0)),
        ..Default::default()
    })
}

fn long(bytes: u64) -> i64 {
    bytes.try_into().unwrap_or(i64::MAX)
}

fn offline<'a>(dir: &Dir) -> DescribeLogDirsResult<'a> {
    let error_code = ErrorCode::KafkaStorageError.code();
    let log_dir = log_dir_name(&dir.path).into();
    DescribeLogDirsResult { error_code, log_dir, ..Default::default() }
}

/// Starts the job that encodes the response, once every shard has returned its log sizes.
fn finish(cx: &mut Cx<'_>, mut logs: Vec<LogSize>) -> Outcome {
    let dirs = dirs(cx);
    let throttle_time_ms = cx.client.throttle_ms();
    cx.respond_from_job(JobQueue::AwaitedFile(None), move |disk, out, version| {
        let results = results(disk, &dirs, &mut logs);
        DescribeLogDirsResponse { throttle_time_ms, results, ..Default::default() }.encode(out, version)
    })
}

fn finish_for_node(cx: &mut Cx<'_>, gather: &mut Gather) -> Outcome {
    let mut logs = take_logs(gather, false);
    // A log whose segments have all expired was not emptied: it still has its offsets, and perhaps remote
    // segments.
    logs.retain(|log| log.size_bytes > 0 || log.end == Offset::ZERO);
    let results = (0u16..).zip(dirs(cx)).map(|(dir_index, dir)| {
        let topics = logs.iter().filter(|log| log.dir == dir_index).map(|log| DescribeLogDirsTopic {
            name: Cow::Borrowed(&*log.topic),
            partitions: vec![of_log(log)],
        });
        match dir.is_online {
            true => DescribeLogDirsResult { error_code: 0, topics: topics.collect(), ..offline(&dir) },
            false => offline(&dir),
        }
    });
    let results = results.collect();
    cx.respond(DescribeLogDirsResponse { results, ..Default::default() })
}

fn take_logs(gather: &mut Gather, with_holes: bool) -> Vec<LogSize> {
    let mut logs = Vec::new();
    for result in gather.take_results() {
        if let ShardResponse::LogSizes(sizes) = result {
            logs.extend(
                sizes
                    .into_iter()
                    .filter(|log| with_holes || log.unavailable.is_none())
                    .map(|log| LogSize { first_hole: log.first_hole.filter(|_| with_holes), ..log }),
            );
        }
    }
    logs
}

fn results<'a>(disk: &dyn Disk, dirs: &[Dir], logs: &'a mut [LogSize]) -> Vec<DescribeLogDirsResult<'a>> {
    let group = |log: &LogSize| (log.dir, log.unavailable.is_some());
    logs.sort_unstable_by(|a, b| (group(a), &a.topic, a.partition).cmp(&(group(b), &b.topic, b.partition)));
    let mut of_dirs = logs.chunk_by(|a, b| a.dir == b.dir).peekable();
    let rows = (0u16..).zip(dirs).map(|(dir_index, dir)| {
        let logs = of_dirs.next_if(|logs| logs[0].dir == dir_index).unwrap_or_default();
        let log_dir = Cow::Owned(log_dir_name(&dir.path));
        let Some(space) = dir.is_online.then(|| disk.space(&dir.path).ok()).flatten() else {
            return offline(dir);
        };
        let (logs, unavailable) = logs.split_at(logs.partition_point(|log| log.unavailable.is_none()));
        let offline_replicas = unavailable.iter().map(|log| DescribeLogDirsOffline {
            topic: Cow::Borrowed(&*log.topic),
            partition_index: log.partition.0,
            cause: Cow::Borrowed(log.unavailable.as_deref().unwrap_or_default()),
        });
        let topics = logs.chunk_by(|a, b| a.topic == b.topic).map(|logs| DescribeLogDirsTopic {
            name: Cow::Borrowed(&*logs[0].topic),
            partitions: logs.iter().map(of_log).collect(),
        });
        DescribeLogDirsResult {
            log_dir,
            topics: topics.collect(),
            total_bytes: space.total_bytes.try_into().unwrap_or(i64::MAX),
            usable_bytes: space.free_bytes.try_into().unwrap_or(i64::MAX),
            is_cordoned: dir.is_cordoned,
            offline_replicas: offline_replicas.collect(),
            ..Default::default()
        }
    });
    rows.collect()
}

fn of_log(log: &LogSize) -> DescribeLogDirsPartition {
    DescribeLogDirsPartition {
        partition_index: log.partition.0,
        partition_size: log.size_bytes.try_into().unwrap_or(i64::MAX),
        offset_lag: log.lag,
        is_future_key: log.is_future,
        first_hole_offset: log.first_hole.map_or(-1, |offset| offset.0),
    }
}
