//! The consumer's start positions and offset commits.

use super::group::MemberInfo;
use super::{Consumer, Reset, TopicPartition};
use crate::calendar;
use crate::cluster::{Route, checked};
use crate::failure::{ErrorKind, Exception};
use client::Error;
use protocol::client::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use protocol::client::offset_fetch::{
    OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics,
};
use protocol::{ApiKey, ErrorCode};
use std::collections::BTreeMap;
use std::time::Instant;

/// The last OffsetCommit and OffsetFetch versions that identify topics by name.
const COMMIT_VERSION_MAX: i16 = 9;
const COMMITTED_VERSION_MAX: i16 = 9;

pub(super) const LATEST: i64 = -1;
const EARLIEST: i64 = -2;

impl Consumer {
    /// Fetches the committed offsets of newly assigned partitions.
    pub(super) fn find_committed(&mut self) -> Result<(), Exception> {
        let is_unknown = |part: &&super::Assigned| part.fetch_at.is_none() && part.committed.is_none();
        let unknown: Vec<TopicPartition> =
            self.assigned.iter().filter(is_unknown).map(|part| part.at.clone()).collect();
        if unknown.is_empty() {
            return Ok(());
        }
        let committed = match (&self.membership, &self.config.group) {
            (Some(membership), Some(group)) => {
                let group = group.clone();
                let member_info = membership.member_info();
                self.committed(&group, &member_info, &unknown)?
            }
            _ => BTreeMap::new(),
        };
        for part in self.assigned.iter_mut().filter(|part| unknown.contains(&part.at)) {
            let offset = committed.get(&part.at).copied().unwrap_or(-1);
            part.committed = Some(offset);
            if offset >= 0 {
                part.fetch_at = Some(offset);
                part.consumed = Some(offset);
            }
        }
        Ok(())
    }

    /// The ListOffsets timestamp for `auto.offset.reset`.
    pub(super) fn reset_time(&self) -> Result<i64, Exception> {
        Ok(match self.config.reset {
            Reset::Earliest => EARLIEST,
            Reset::Latest => LATEST,
            Reset::Ago(ms) => calendar::now() - ms,
            Reset::None => {
                let lost = self.assigned.iter().filter(|part| part.fetch_at.is_none());
                let names: Vec<String> = lost.map(|part| format!("{}-{}", part.at.0, part.at.1)).collect();
                let why =
                    format!("Undefined offset with no reset policy for partitions: [{}]", names.join(", "));
                return Err(Exception::new(ErrorKind::NoOffsetForPartition, why));
            }
        })
    }

    /// Sends OffsetFetch. A partition without a committed offset gets -1.
    fn committed(
        &mut self,
        group: &str,
        member_info: &MemberInfo,
        partitions: &[TopicPartition],
    ) -> Result<BTreeMap<TopicPartition, i64>, Exception> {
        let mut by_topic: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
        for (topic, partition) in partitions {
            by_topic.entry(topic).or_default().push(*partition);
        }
        let is_consumer_protocol = self.config.is_consumer_protocol;
        self.cluster.call("offsetFetch", Route::Group(group), |connection| {
            let version = connection.version(ApiKey::OffsetFetch, COMMITTED_VERSION_MAX)?;
            let mut request =
                OffsetFetchRequest { require_stable: version >= 7, ..OffsetFetchRequest::default() };
            if version >= 8 {
                let topics = by_topic.iter().map(|(name, rows)| OffsetFetchRequestTopics {
                    name: (*name).into(),
                    partition_indexes: rows.clone(),
                    ..OffsetFetchRequestTopics::default()
                });
                let names_member = is_consumer_protocol && version >= 9;
                request.groups = vec![OffsetFetchRequestGroup {
                    group_id: group.into(),
                    member_id: names_member.then(|| member_info.member_id.as_str().into()),
                    member_epoch: if names_member { member_info.generation } else { -1 },
                    topics: Some(topics.collect()),
                }];
            } else {
                let topics = by_topic.iter().map(|(name, rows)| OffsetFetchRequestTopic {
                    name: (*name).into(),
                    partition_indexes: rows.clone(),
                });
                request.group_id = group.into();
                request.topics = Some(topics.collect());
            }
            let response = connection.call(&request, version)?;
            checked(response.error_code, None)?;
            let mut found = BTreeMap::new();
            let mut take = |topic: &str, partition: i32, code: i16, offset: i64| {
                // A pending transactional commit returns UNSTABLE_OFFSET_COMMIT, which is retried.
                checked(code, None)?;
                found.insert((topic.to_owned(), partition), offset);
                Ok::<(), Error>(())
            };
            for topic in &response.topics {
                for row in &topic.partitions {
                    take(&topic.name, row.partition_index, row.error_code, row.committed_offset)?;
                }
            }
            for group in &response.groups {
                checked(group.error_code, None)?;
                for topic in &group.topics {
                    for row in &topic.partitions {
                        take(&topic.name, row.partition_index, row.error_code, row.committed_offset)?;
                    }
                }
            }
            Ok::<_, Error>(found)
        })
    }

    /// Commits every `auto.commit.interval.ms` if `enable.auto.commit` is set.
    pub(super) fn maybe_commit(&mut self) {
        if !self.config.is_auto_commit || self.membership.is_none() || Instant::now() < self.commit_due {
            return;
        }
        // The next auto-commit makes up for a failed one.
        let _ = self.commit(None);
        self.commit_due = Instant::now() + self.config.commit_interval;
    }

    /// Commits the consumed offset of one partition or of all. Returns each partition's offset and error
    /// code.
    pub fn commit(
        &mut self,
        only: Option<&TopicPartition>,
    ) -> Result<Vec<(TopicPartition, i64, i16)>, Exception> {
        let (Some(membership), Some(group)) = (&self.membership, self.config.group.clone()) else {
            return Ok(Vec::new());
        };
        let member_info = membership.member_info();
        let mut topics: Vec<OffsetCommitRequestTopic<'static>> = Vec::new();
        let uncommitted = self.assigned.iter().filter(|part| {
            part.consumed.is_some()
                && part.consumed != part.committed
                && only.is_none_or(|only| part.at == *only)
        });
        for part in uncommitted {
            let row = OffsetCommitRequestPartition {
                partition_index: part.at.1,
                committed_offset: part.consumed.unwrap_or_default(),
                committed_leader_epoch: -1,
                committed_metadata: Some("".into()),
            };
            match topics.iter_mut().find(|topic| topic.name == part.at.0) {
                Some(topic) => topic.partitions.push(row),
                None => topics.push(OffsetCommitRequestTopic {
                    name: part.at.0.clone().into(),
                    partitions: vec![row],
                    ..OffsetCommitRequestTopic::default()
                }),
            }
        }
        if topics.is_empty() {
            return Ok(Vec::new());
        }
        let request = OffsetCommitRequest {
            group_id: group.clone().into(),
            generation_id_or_member_epoch: member_info.generation,
            member_id: member_info.member_id.clone().into(),
            group_instance_id: member_info.instance_id.clone().map(Into::into),
            retention_time_ms: -1,
            topics,
        };
        let rows = self.cluster.call("offsetCommit", Route::Group(&group), |connection| {
            let version = connection.version(ApiKey::OffsetCommit, COMMIT_VERSION_MAX)?;
            let response = connection.call(&request, version)?;
            let mut rows = Vec::new();
            for topic in &response.topics {
                for row in &topic.partitions {
                    let code = ErrorCode::try_from(row.error_code).unwrap_or(ErrorCode::UnknownServerError);
                    // OffsetCommit reports coordinator errors in every partition entry.
                    if code.retriable() && code != ErrorCode::UnknownTopicOrPartition {
                        checked(row.error_code, None)?;
                    }
                    rows.push(((topic.name.to_string(), row.partition_index), row.error_code));
                }
            }
            Ok(rows)
        })?;
        let mut results = Vec::new();
        for (at, code) in rows {
            if let Some(part) = self.assigned.iter_mut().find(|part| part.at == at) {
                if code == 0 {
                    part.committed = part.consumed;
                }
                results.push((at, part.consumed.unwrap_or_default(), code));
            }
        }
        Ok(results)
    }
}
