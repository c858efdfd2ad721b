//! Lists a broker's stray directories, judges whether their records exist elsewhere, and deletes them.
//!
//! It uses Corelog's tags of DescribeLogDirs and AlterReplicaLogDirs. Kafka ignores them, and lists no
//! strays.
//!
//! Invariant: a stray is safe to delete only if its topic id is known, its partition has a full ISR, the
//! leader has its last offset in the same leader epoch, and each of its records is either in the leader's log
//! or past the topic's current retention. Any other may be the only copy, for example after a lost quorum or
//! a mistaken `retention.ms`.

use crate::admin::configs::Resource;
use crate::admin::offsets::{self, EARLIEST, EARLIEST_LOCAL, LATEST, PartitionName};
use crate::balance::Admin;
use crate::cluster::{Cluster, Partition, Route, Topic, checked};
use crate::failure::Exception;
use crate::retention::Retention;
use protocol::client::alter_replica_log_dirs::AlterReplicaLogDirsRequest;
use protocol::client::describe_log_dirs::{
    DescribableLogDirTopic, DescribeLogDirsRequest, DescribeLogDirsResponse,
};
use protocol::client::offset_for_leader_epoch::{
    OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use protocol::enums::IsolationLevel;
use protocol::{ErrorCode, Uuid};
use std::fmt;
use std::ops::Range;
use storage::names::DirName;

/// The recovery of a quorum adds twice this to the leader epoch of every partition that it knows.
const RECOVERY_EPOCHS_MIN: i32 = 50_000;

#[derive(Debug, Default, PartialEq, Eq)]
pub struct Listing {
    /// `None` if no log dir reports strays.
    pub strays: Option<Vec<Stray>>,
    /// The log dirs that are offline, hang or cannot be read, so that their strays are unknown.
    pub failed_dirs: Vec<String>,
    /// The same response names the broker's certificates that are not valid now.
    pub invalid_certificates: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stray {
    pub broker: i32,
    pub log_dir: String,
    pub name: String,
    /// Zero if it is unreadable.
    pub topic_id: Uuid,
    pub size_bytes: u64,
    /// `None` if it is unreadable, or was not requested.
    pub end: Option<End>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct End {
    pub offset: i64,
    /// Of the last batch; -1 if there is none.
    pub leader_epoch: i32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    Redundant,
    Expired,
    /// The leader has the records that have not expired.
    PartlyExpired,
    UnknownTopic,
    UnknownPartition,
    AddedAfterRecovery,
    NotFullyReplicated,
    Unreadable,
    BeyondLeader,
    LeaderHasHole,
    BelowLeader,
    Differs,
    NotComparable,
    LeaderUnavailable,
}

/// The leader's log, which has a stray's last offset and no hole below it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct LeaderLog {
    start: i64,
    /// The offsets from `start` to here are in remote storage.
    local_start: i64,
    high_watermark: i64,
}

pub fn list(cluster: &mut Cluster, broker: i32, with_ends: bool) -> Result<Listing, Exception> {
    let request = DescribeLogDirsRequest {
        topics: Some(Vec::new()),
        include_strays: true,
        include_stray_ends: with_ends,
        ..Default::default()
    };
    cluster.call("describeLogDirs", Route::Broker(broker), |connection| {
        let response = connection.call_highest(&request)?;
        checked(response.error_code, None)?;
        let strays = response.results.iter().flat_map(|dir| {
            dir.strays.iter().flatten().map(|row| Stray {
                broker,
                log_dir: dir.log_dir.to_string(),
                name: row.name.to_string(),
                topic_id: row.topic_id,
                size_bytes: row.size.max(0).unsigned_abs(),
                end: (row.end_offset >= 0)
                    .then_some(End { offset: row.end_offset, leader_epoch: row.leader_epoch }),
            })
        });
        let failed = response.results.iter().filter(|dir| dir.error_code != 0);
        Ok(Listing {
            strays: response.results.iter().any(|dir| dir.strays.is_some()).then(|| strays.collect()),
            failed_dirs: failed.map(|dir| dir.log_dir.to_string()).collect(),
            invalid_certificates: response.invalid_certificates.to_string(),
        })
    })
}

pub fn size_bytes<'a>(strays: impl IntoIterator<Item = &'a Stray>) -> u64 {
    strays.into_iter().map(|stray| stray.size_bytes).fold(0, u64::saturating_add)
}

impl Stray {
    #[must_use]
    pub fn path(&self) -> String {
        format!("{}/{}", self.log_dir, self.name)
    }

    /// `topics` are all that the user may describe.
    pub fn judge(&self, cluster: &mut Cluster, topics: &[Topic]) -> Verdict {
        self.judge_by(topics, |name, now, end| {
            self.compare(cluster, &name, now.leader, end).unwrap_or_else(|verdict| verdict)
        })
    }

    /// Succeeds if it is already gone.
    pub fn delete(&self, cluster: &mut Cluster) -> Result<(), Exception> {
        let request = AlterReplicaLogDirsRequest { dirs: Vec::new(), delete_stray: Some(self.path().into()) };
        let code = cluster.call("alterReplicaLogDirs", Route::Live(self.broker), |connection| {
            Ok(connection.call_highest(&request)?.stray_error_code)
        })?;
        let is_gone = code == 0 || code == ErrorCode::ReplicaNotAvailable.code();
        if is_gone { Ok(()) } else { Err(Exception::of_code(code, None)) }
    }

    fn judge_by(
        &self,
        topics: &[Topic],
        compare: impl FnOnce(PartitionName, &Partition, End) -> Verdict,
    ) -> Verdict {
        let topic = topics.iter().find(|topic| topic.id == self.topic_id && topic.id != Uuid::ZERO);
        let Some(topic) = topic else { return Verdict::UnknownTopic };
        let index = DirName::parse(&self.name).map(|name| name.partition.0);
        let Some(now) = topic.partitions.iter().find(|now| Some(now.index) == index) else {
            return Verdict::UnknownPartition;
        };
        // A partition that the quorum had lost has the same topic id and epochs when it is added again.
        if topic.partitions[0].leader_epoch.saturating_sub(now.leader_epoch) >= RECOVERY_EPOCHS_MIN {
            return Verdict::AddedAfterRecovery;
        }
        if now.leader < 0 || now.replicas.iter().any(|id| !now.isr.contains(id)) {
            return Verdict::NotFullyReplicated;
        }
        let Some(end) = self.end else { return Verdict::Unreadable };
        compare((topic.name.clone(), now.index), now, end)
    }

    /// Replicas have the same batches, so equal sizes between two offsets show that compaction or corruption
    /// has removed none. An error is a verdict that keeps the stray.
    fn compare(
        &self,
        cluster: &mut Cluster,
        name: &PartitionName,
        leader: i32,
        end: End,
    ) -> Result<Verdict, Verdict> {
        let log = leader_log(cluster, name, leader, end).unwrap_or(Err(Verdict::LeaderUnavailable))?;
        let own = measure(cluster, self.broker, &self.name, log.start..end.offset)?;
        let local = own.first_offset.max(log.local_start)..end.offset;
        if !local.is_empty() {
            let own_bytes = match log.local_start > log.start {
                true => measure(cluster, self.broker, &self.name, local.clone())?.measured_bytes,
                false => own.measured_bytes,
            };
            if measure(cluster, leader, &offsets::shown(name), local)?.measured_bytes != own_bytes {
                return Err(Verdict::Differs);
            }
        }
        if own.earlier_bytes == 0 {
            return Ok(Verdict::Redundant);
        }
        // Without the topic's configs, nothing is known to have expired.
        let retention = Retention::total(&cluster.configs(Resource::Topic, &name.0).unwrap_or_default());
        let is_too_old = retention.ms.is_some_and(|ms| i128::from(own.earlier_age_ms) > i128::from(ms));
        let is_too_much = match retention.bytes.filter(|_| !is_too_old) {
            // The size of the leader's log would include the deleted records of its first segment.
            Some(bytes) => {
                let kept = measure(cluster, leader, &offsets::shown(name), log.start..log.high_watermark)?;
                kept.measured_bytes.unsigned_abs() >= bytes
            }
            None => false,
        };
        match (is_too_old || is_too_much, own.measured_bytes) {
            (false, _) => Err(Verdict::BelowLeader),
            (true, 0) => Ok(Verdict::Expired),
            (true, _) => Ok(Verdict::PartlyExpired),
        }
    }
}

impl Verdict {
    #[must_use]
    pub fn is_safe_to_delete(self) -> bool {
        matches!(self, Self::Redundant | Self::Expired | Self::PartlyExpired)
    }
}

impl End {
    /// A leader that has lost records may have taken new ones at their offsets since, but in a later epoch.
    /// `epoch_end` is its response to OffsetForLeaderEpoch.
    fn is_within(self, high_watermark: i64, epoch_end: Self) -> bool {
        let is_in_epoch = self.leader_epoch == epoch_end.leader_epoch && self.offset <= epoch_end.offset;
        self.offset <= high_watermark && (self.leader_epoch < 0 || is_in_epoch)
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Redundant => "fully replicated elsewhere",
            Self::Expired => "expired under the topic's current retention",
            Self::PartlyExpired => {
                "partly expired under the topic's current retention; the leader has the rest"
            }
            Self::UnknownTopic => "unknown topic id",
            Self::UnknownPartition => "unknown partition",
            Self::AddedAfterRecovery => "partition was added after a lost quorum",
            Self::NotFullyReplicated => "partition is offline or under-replicated",
            Self::Unreadable => "end offset is unreadable",
            Self::BeyondLeader => "has offsets beyond the leader's",
            Self::LeaderHasHole => "leader has a hole at its offsets",
            Self::BelowLeader => {
                "has records below the leader's log start that are not known to have expired"
            }
            Self::Differs => "differs from the leader's log, as after compaction",
            Self::NotComparable => "cannot be compared with the leader's log",
            Self::LeaderUnavailable => "leader or broker does not respond",
        })
    }
}

/// Fails with the verdict if the leader's offsets or holes decide it.
fn leader_log(
    cluster: &mut Cluster,
    name: &PartitionName,
    leader: i32,
    end: End,
) -> Result<Result<LeaderLog, Verdict>, Exception> {
    let partition = OffsetForLeaderPartition {
        partition: name.1,
        current_leader_epoch: -1,
        leader_epoch: end.leader_epoch,
    };
    let topics = vec![OffsetForLeaderTopic { topic: name.0.clone().into(), partitions: vec![partition] }];
    let described = DescribableLogDirTopic { topic: name.0.clone().into(), partitions: vec![name.1] };
    let holes =
        DescribeLogDirsRequest { topics: Some(vec![described]), include_holes: true, ..Default::default() };
    let request = OffsetForLeaderEpochRequest { replica_id: -1, topics };
    cluster.call("listOffsets", Route::Live(leader), |connection| {
        // In this order, a deletion between the requests cannot pass for records in remote storage.
        let mut found = [LATEST, EARLIEST_LOCAL, EARLIEST];
        for at in &mut found {
            let rows = offsets::list(connection, &[(name.clone(), *at)], IsolationLevel::ReadUncommitted)?;
            let [(_, 0, offset @ 0..)] = rows[..] else { return Ok(Err(Verdict::LeaderUnavailable)) };
            *at = offset;
        }
        let [high_watermark, local_start, start] = found;
        let local_start = local_start.max(start);
        let response = connection.call_highest(&request)?;
        let row = response.topics.first().and_then(|topic| topic.partitions.first());
        let epoch_end = row.filter(|row| row.error_code == 0);
        let epoch_end = epoch_end.map(|row| End { offset: row.end_offset, leader_epoch: row.leader_epoch });
        let Some(epoch_end) = epoch_end else { return Ok(Err(Verdict::LeaderUnavailable)) };
        if !end.is_within(high_watermark, epoch_end) {
            return Ok(Err(Verdict::BeyondLeader));
        }
        let dirs = connection.call_highest(&holes)?.results;
        let mut logs = dirs.iter().flat_map(|dir| &dir.topics).flat_map(|topic| &topic.partitions);
        Ok(match logs.find(|log| !log.is_future_key) {
            None => Err(Verdict::LeaderUnavailable),
            Some(log) if (0..end.offset).contains(&log.first_hole_offset) => Err(Verdict::LeaderHasHole),
            Some(_) => Ok(LeaderLog { start, local_start, high_watermark }),
        })
    })
}

/// The bytes of a partition directory below and within `offsets`.
fn measure(
    cluster: &mut Cluster,
    broker: i32,
    dir_name: &str,
    offsets: Range<i64>,
) -> Result<DescribeLogDirsResponse<'static>, Verdict> {
    let request = DescribeLogDirsRequest {
        topics: Some(Vec::new()),
        measured_log: Some(dir_name.into()),
        measured_start: offsets.start,
        measured_end: offsets.end,
        ..Default::default()
    };
    let response = cluster.call("describeLogDirs", Route::Live(broker), |connection| {
        Ok(connection.call_highest(&request)?.into_owned())
    });
    let response = response.map_err(|_| Verdict::LeaderUnavailable)?;
    if response.measured_bytes < 0 { Err(Verdict::NotComparable) } else { Ok(response) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::stub::{self, Reply, StubRequest};
    use protocol::ApiKey;
    use protocol::client::api_versions::{ApiVersion, ApiVersionsResponse};
    use protocol::client::describe_configs::{
        DescribeConfigsResourceResult, DescribeConfigsResponse, DescribeConfigsResult,
    };
    use protocol::client::describe_log_dirs::{
        DescribeLogDirsPartition, DescribeLogDirsResult, DescribeLogDirsTopic,
    };
    use protocol::client::list_offsets::{
        ListOffsetsPartitionResponse, ListOffsetsRequest, ListOffsetsResponse, ListOffsetsTopicResponse,
    };
    use protocol::client::offset_for_leader_epoch::{
        EpochEndOffset, OffsetForLeaderEpochResponse, OffsetForLeaderTopicResult,
    };

    const SAME: Verdict = Verdict::Redundant;
    const END: End = End { offset: 10, leader_epoch: 2 };

    fn verdict(change: impl FnOnce(&mut Stray, &mut Partition), compared: Verdict) -> Verdict {
        let id = Uuid([1; 16]);
        let name = format!("t-3.{:032x}-stray", 1);
        let mut stray =
            Stray { broker: 4, log_dir: "/d".into(), name, topic_id: id, size_bytes: 1, end: Some(END) };
        let mut now = Partition {
            index: 3,
            error_code: 0,
            leader: 1,
            leader_epoch: 100_002,
            replicas: vec![1, 2],
            isr: vec![2, 1],
        };
        let first = Partition { index: 0, replicas: vec![1], isr: vec![1], ..now };
        change(&mut stray, &mut now);
        let partitions = vec![first, now];
        let topic = Topic { name: "t".into(), id, is_internal: false, error_code: 0, partitions };
        stray.judge_by(&[topic], |_, _, _| compared)
    }

    #[test]
    fn a_stray_is_redundant_only_if_a_full_isr_has_its_records() {
        assert_eq!(verdict(|_, _| {}, SAME), Verdict::Redundant);
        assert_eq!(verdict(|_, _| {}, Verdict::BeyondLeader), Verdict::BeyondLeader);
        assert_eq!(verdict(|it, _| it.topic_id = Uuid([2; 16]), SAME), Verdict::UnknownTopic);
        assert_eq!(verdict(|it, _| it.end = None, SAME), Verdict::Unreadable);
        assert_eq!(verdict(|_, now| now.index = 2, SAME), Verdict::UnknownPartition);
        assert_eq!(verdict(|_, now| now.isr = vec![1], SAME), Verdict::NotFullyReplicated);
        assert_eq!(verdict(|_, now| now.leader = -1, SAME), Verdict::NotFullyReplicated);
    }

    #[test]
    fn a_stray_is_kept_if_its_partition_was_added_again_after_a_lost_quorum() {
        assert_eq!(verdict(|_, now| now.leader_epoch = 7, SAME), Verdict::AddedAfterRecovery);
        assert_eq!(verdict(|_, now| now.leader_epoch = 100_000, SAME), Verdict::Redundant);
    }

    /// A stray that ends at `END` and is a second old, and a leader's log that ends at 20. Records
    /// have one byte.
    #[derive(Clone, Copy)]
    struct Case {
        first: i64,
        start: i64,
        local_start: i64,
        /// Without it, the leader lists no log.
        hole: Option<i64>,
        /// The leader lacks this offset.
        compacted: Option<i64>,
        policy: &'static str,
        retention: (&'static str, &'static str),
        measures: bool,
        /// Of a segment below the leader's log start, which is removed after the log is listed.
        deleted_bytes: i64,
    }

    const WHOLE: Case = Case {
        first: 0,
        start: 0,
        local_start: 0,
        hole: Some(-1),
        compacted: None,
        policy: "delete",
        retention: ("retention.ms", "5000"),
        measures: true,
        deleted_bytes: 0,
    };

    #[track_caller]
    fn check(case: Case, expected: Verdict) {
        let servers = stub::brokers(1, &[0], move |request| leader(request, case));
        let mut cluster = Cluster::new(&servers[0], false, Default::default()).unwrap();
        let log_dir = "/d".into();
        let name = "s".into();
        let stray = Stray { broker: 0, log_dir, name, topic_id: Uuid::ZERO, size_bytes: 1, end: Some(END) };
        let verdict = stray.compare(&mut cluster, &("t".into(), 0), 0, END);
        assert_eq!(verdict, if expected.is_safe_to_delete() { Ok(expected) } else { Err(expected) });
    }

    #[test]
    fn a_stray_is_kept_if_the_leader_has_a_hole_below_its_end() {
        check(WHOLE, SAME);
        check(Case { hole: Some(0), ..WHOLE }, Verdict::LeaderHasHole);
        check(Case { hole: Some(9), ..WHOLE }, Verdict::LeaderHasHole);
        check(Case { hole: Some(10), ..WHOLE }, SAME);
        check(Case { hole: None, ..WHOLE }, Verdict::LeaderUnavailable);
    }

    #[test]
    fn a_stray_is_replicated_only_if_the_leader_has_every_record() {
        check(Case { start: 1, ..WHOLE }, Verdict::BelowLeader);
        check(Case { start: 20, ..WHOLE }, Verdict::BelowLeader);
        check(Case { first: 4, start: 4, ..WHOLE }, SAME);
        check(Case { first: 4, compacted: Some(3), ..WHOLE }, SAME);
        check(Case { compacted: Some(9), ..WHOLE }, Verdict::Differs);
        check(Case { compacted: Some(10), ..WHOLE }, SAME);
        check(Case { local_start: 6, ..WHOLE }, SAME);
        check(Case { local_start: 15, ..WHOLE }, SAME);
        check(Case { measures: false, ..WHOLE }, Verdict::NotComparable);
    }

    #[test]
    fn records_of_a_stray_expire_only_under_the_current_retention() {
        let old = Case { start: 12, retention: ("retention.ms", "999"), ..WHOLE };
        check(old, Verdict::Expired);
        check(Case { start: 4, ..old }, Verdict::PartlyExpired);
        check(Case { start: 4, compacted: Some(5), ..old }, Verdict::Differs);
        check(Case { policy: "compact", ..old }, Verdict::BelowLeader);
        check(Case { retention: ("retention.ms", "-1"), ..old }, Verdict::BelowLeader);
        check(Case { retention: ("retention.bytes", "8"), ..old }, Verdict::Expired);
        check(Case { retention: ("retention.bytes", "9"), ..old }, Verdict::BelowLeader);
        check(Case { retention: ("retention.bytes", "9"), deleted_bytes: 12, ..old }, Verdict::BelowLeader);
    }

    #[test]
    fn a_listing_of_strays_names_the_log_dirs_that_failed() {
        let servers = stub::brokers(1, &[0], |request| {
            if request.key != ApiKey::DescribeLogDirs {
                return leader(request, WHOLE);
            }
            let error_code = ErrorCode::KafkaStorageError.code();
            let results = vec![
                DescribeLogDirsResult {
                    log_dir: "/a".into(),
                    strays: Some(Vec::new()),
                    ..Default::default()
                },
                DescribeLogDirsResult { log_dir: "/b".into(), error_code, ..Default::default() },
            ];
            request.reply(&DescribeLogDirsResponse { results, ..Default::default() })
        });
        let mut cluster = Cluster::new(&servers[0], false, Default::default()).unwrap();
        let expected =
            Listing { strays: Some(Vec::new()), failed_dirs: vec!["/b".to_owned()], ..Listing::default() };
        assert_eq!(list(&mut cluster, 0, false).unwrap(), expected);
    }

    fn leader(request: &StubRequest<'_>, case: Case) -> Reply {
        match request.key {
            ApiKey::ApiVersions => {
                let keys = [
                    ApiKey::Metadata,
                    ApiKey::ListOffsets,
                    ApiKey::OffsetForLeaderEpoch,
                    ApiKey::DescribeLogDirs,
                    ApiKey::DescribeConfigs,
                ];
                let served = |key: ApiKey| ApiVersion {
                    api_key: key.code(),
                    min_version: key.info().min,
                    max_version: key.info().max,
                };
                request
                    .reply(&ApiVersionsResponse { api_keys: keys.map(served).into(), ..Default::default() })
            }
            ApiKey::ListOffsets => {
                let offset = match request.read::<ListOffsetsRequest<'_>>().topics[0].partitions[0].timestamp
                {
                    LATEST => 20,
                    EARLIEST => case.start,
                    _ => case.start.max(case.local_start),
                };
                let partitions = vec![ListOffsetsPartitionResponse { offset, ..Default::default() }];
                let topics = vec![ListOffsetsTopicResponse { name: "t".into(), partitions }];
                request.reply(&ListOffsetsResponse { topics, ..Default::default() })
            }
            ApiKey::OffsetForLeaderEpoch => {
                let partitions = vec![EpochEndOffset {
                    leader_epoch: END.leader_epoch,
                    end_offset: 20,
                    ..Default::default()
                }];
                let topics = vec![OffsetForLeaderTopicResult { topic: "t".into(), partitions }];
                request.reply(&OffsetForLeaderEpochResponse { topics, ..Default::default() })
            }
            ApiKey::DescribeLogDirs => {
                let asked = request.read::<DescribeLogDirsRequest<'_>>();
                if asked.measured_log.is_some() && case.measures {
                    return request.reply(&measured(&asked, case));
                }
                let log = case.hole.map(|first_hole_offset| DescribeLogDirsPartition {
                    first_hole_offset,
                    partition_size: 20 - case.start + case.deleted_bytes,
                    ..Default::default()
                });
                let topics = vec![DescribeLogDirsTopic { name: "t".into(), partitions: Vec::from_iter(log) }];
                let results = vec![DescribeLogDirsResult { topics, ..Default::default() }];
                request.reply(&DescribeLogDirsResponse { results, ..Default::default() })
            }
            ApiKey::DescribeConfigs => {
                let entries = [("cleanup.policy", case.policy), case.retention];
                let configs = entries.map(|(name, value)| DescribeConfigsResourceResult {
                    name: name.into(),
                    value: Some(value.into()),
                    ..Default::default()
                });
                let results = vec![DescribeConfigsResult { configs: configs.into(), ..Default::default() }];
                request.reply(&DescribeConfigsResponse { results, ..Default::default() })
            }
            _ => Reply::Default,
        }
    }

    fn measured(request: &DescribeLogDirsRequest<'_>, case: Case) -> DescribeLogDirsResponse<'static> {
        let is_stray = request.measured_log.as_deref() != Some("t-0");
        let offsets = if is_stray { case.first..END.offset } else { case.start.max(case.local_start)..20 };
        let kept = offsets.filter(|offset| is_stray || Some(*offset) != case.compacted);
        let below = |limit: i64| kept.clone().filter(|offset| *offset < limit).count() as i64;
        DescribeLogDirsResponse {
            measured_bytes: (below(request.measured_end) - below(request.measured_start)).max(0),
            first_offset: case.first,
            earlier_bytes: below(request.measured_start),
            earlier_age_ms: 1000,
            ..Default::default()
        }
    }

    #[test]
    fn a_stray_is_beyond_a_leader_that_has_rewritten_its_offsets() {
        let is_within = |high_watermark, offset, leader_epoch| {
            END.is_within(high_watermark, End { offset, leader_epoch })
        };
        assert!(is_within(10, 10, 2) && is_within(99, 50, 2));
        assert!(
            !is_within(9, 10, 2) && !is_within(99, 9, 2) && !is_within(99, 50, 1) && !is_within(99, -1, -1)
        );
    }
}
