//! Lists a broker's stray directories, judges whether their records exist elsewhere, and deletes them.
//!
//! It uses Corelog's tags of DescribeLogDirs and AlterReplicaLogDirs. Kafka ignores them, and lists no
//! strays.
//!
//! Invariant: a stray is redundant only if its topic id is known, its partition has a full ISR, and the
//! leader has all its offsets in the same leader epoch, and no hole among them. Any other may be the only
//! copy, for example after a lost quorum.

use crate::admin::offsets::{self, LATEST, PartitionName};
use crate::cluster::{Cluster, Partition, Route, Topic, checked};
use crate::failure::Exception;
use protocol::client::alter_replica_log_dirs::AlterReplicaLogDirsRequest;
use protocol::client::describe_log_dirs::{DescribableLogDirTopic, DescribeLogDirsRequest};
use protocol::client::offset_for_leader_epoch::{
    OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use protocol::enums::IsolationLevel;
use protocol::{ErrorCode, Uuid};
use std::fmt;
use storage::names::DirName;

/// The recovery of a quorum adds twice this to the leader epoch of every partition that it knows.
const RECOVERY_EPOCHS_MIN: i32 = 50_000;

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
    UnknownTopic,
    UnknownPartition,
    AddedAfterRecovery,
    NotFullyReplicated,
    Unreadable,
    BeyondLeader,
    LeaderHasHole,
    LeaderUnavailable,
}

/// `None` if the broker does not report strays.
pub fn list(cluster: &mut Cluster, broker: i32, with_ends: bool) -> Result<Option<Vec<Stray>>, Exception> {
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
        Ok(response.results.iter().any(|dir| dir.strays.is_some()).then(|| strays.collect()))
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
        self.judge_by(topics, |name, now, end| compare(cluster, name, now.leader, end).ok().flatten())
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
        compare: impl FnOnce(PartitionName, &Partition, End) -> Option<Verdict>,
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
        compare((topic.name.clone(), now.index), now, end).unwrap_or(Verdict::LeaderUnavailable)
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
            Self::UnknownTopic => "unknown topic id",
            Self::UnknownPartition => "unknown partition",
            Self::AddedAfterRecovery => "partition was added after a lost quorum",
            Self::NotFullyReplicated => "partition is offline or under-replicated",
            Self::Unreadable => "end offset is unreadable",
            Self::BeyondLeader => "has offsets beyond the leader's",
            Self::LeaderHasHole => "leader has a hole at its offsets",
            Self::LeaderUnavailable => "leader does not respond",
        })
    }
}

/// Compares a stray with the leader's log. `None` if the leader returns an error.
fn compare(
    cluster: &mut Cluster,
    name: PartitionName,
    leader: i32,
    end: End,
) -> Result<Option<Verdict>, Exception> {
    let partition = OffsetForLeaderPartition {
        partition: name.1,
        current_leader_epoch: -1,
        leader_epoch: end.leader_epoch,
    };
    let topics = vec![OffsetForLeaderTopic { topic: name.0.clone().into(), partitions: vec![partition] }];
    let described = DescribableLogDirTopic { topic: name.0.clone().into(), partitions: vec![name.1] };
    let holes =
        DescribeLogDirsRequest { topics: Some(vec![described]), include_holes: true, ..Default::default() };
    let (request, latest) = (OffsetForLeaderEpochRequest { replica_id: -1, topics }, [(name, LATEST)]);
    cluster.call("listOffsets", Route::Live(leader), |connection| {
        let rows = offsets::list(connection, &latest, IsolationLevel::ReadUncommitted)?;
        let [(_, 0, high_watermark)] = rows[..] else { return Ok(None) };
        let response = connection.call_highest(&request)?;
        let row = response.topics.first().and_then(|topic| topic.partitions.first());
        let epoch_end = row.filter(|row| row.error_code == 0);
        let epoch_end = epoch_end.map(|row| End { offset: row.end_offset, leader_epoch: row.leader_epoch });
        let Some(epoch_end) = epoch_end else { return Ok(None) };
        if !end.is_within(high_watermark, epoch_end) {
            return Ok(Some(Verdict::BeyondLeader));
        }
        let dirs = connection.call_highest(&holes)?.results;
        let mut logs = dirs.iter().flat_map(|dir| &dir.topics).flat_map(|topic| &topic.partitions);
        Ok(logs.find(|log| !log.is_future_key).map(|log| {
            let has_hole = (0..end.offset).contains(&log.first_hole_offset);
            if has_hole { Verdict::LeaderHasHole } else { Verdict::Redundant }
        }))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::stub::{self, Reply, StubRequest};
    use protocol::ApiKey;
    use protocol::client::api_versions::{ApiVersion, ApiVersionsResponse};
    use protocol::client::describe_log_dirs::{
        DescribeLogDirsPartition, DescribeLogDirsResponse, DescribeLogDirsResult, DescribeLogDirsTopic,
    };
    use protocol::client::list_offsets::{
        ListOffsetsPartitionResponse, ListOffsetsResponse, ListOffsetsTopicResponse,
    };
    use protocol::client::offset_for_leader_epoch::{
        EpochEndOffset, OffsetForLeaderEpochResponse, OffsetForLeaderTopicResult,
    };

    const SAME: Option<Verdict> = Some(Verdict::Redundant);
    const END: End = End { offset: 10, leader_epoch: 2 };

    fn verdict(change: impl FnOnce(&mut Stray, &mut Partition), compared: Option<Verdict>) -> Verdict {
        let (id, name) = (Uuid([1; 16]), format!("t-3.{:032x}-stray", 1));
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
        assert_eq!(verdict(|_, _| {}, Some(Verdict::BeyondLeader)), Verdict::BeyondLeader);
        assert_eq!(verdict(|_, _| {}, None), Verdict::LeaderUnavailable);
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

    #[test]
    fn a_stray_is_kept_if_the_leader_has_a_hole_below_its_end() {
        for (hole, expected) in [
            (Some(-1), SAME),
            (Some(0), Some(Verdict::LeaderHasHole)),
            (Some(9), Some(Verdict::LeaderHasHole)),
            (Some(10), SAME),
            (None, None),
        ] {
            let servers = stub::brokers(1, &[0], move |request| leader(request, hole));
            let mut cluster = Cluster::new(&servers[0], false, Default::default()).unwrap();
            assert_eq!(compare(&mut cluster, ("t".into(), 0), 0, END).unwrap(), expected, "{hole:?}");
        }
    }

    /// Its log ends at 20 in the epoch of `END`. Without `hole`, it lists no log.
    fn leader(request: &StubRequest<'_>, hole: Option<i64>) -> Reply {
        match request.key {
            ApiKey::ApiVersions => {
                let keys = [
                    ApiKey::Metadata,
                    ApiKey::ListOffsets,
                    ApiKey::OffsetForLeaderEpoch,
                    ApiKey::DescribeLogDirs,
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
                let partitions = vec![ListOffsetsPartitionResponse { offset: 20, ..Default::default() }];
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
                assert!(request.read::<DescribeLogDirsRequest<'_>>().include_holes);
                let log = hole.map(|first_hole_offset| DescribeLogDirsPartition {
                    first_hole_offset,
                    ..Default::default()
                });
                let topics = vec![DescribeLogDirsTopic { name: "t".into(), partitions: Vec::from_iter(log) }];
                let results = vec![DescribeLogDirsResult { topics, ..Default::default() }];
                request.reply(&DescribeLogDirsResponse { results, ..Default::default() })
            }
            _ => Reply::Default,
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
