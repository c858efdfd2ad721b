//! AlterPartitionReassignments, versions 0 to 1, and ListPartitionReassignments, version 0 (KIP-455).
//!
//! A reassignment first makes the replicas the union of old and new ones; when all new ones are in sync the
//! old ones are removed (see `election`). Cancelling takes the new ones out again.

use super::api::{ErrorMessageBudget, Response, own};
use super::brokers::TopicRules;
use super::election::Election;
use super::topics::{check_timeout, too_large};
use super::{ApiError, Outcome, RECORDS_PER_REQUEST_MAX, Turn};
use crate::records::Record;
use crate::topics::{Partition, PartitionChange, Topic};
use protocol::client::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse, ReassignablePartition,
    ReassignablePartitionResponse, ReassignableTopicResponse,
};
use protocol::client::list_partition_reassignments::{
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse, OngoingPartitionReassignment,
    OngoingTopicReassignment,
};
use protocol::{BrokerId, ErrorCode, PartitionIndex};
use std::collections::BTreeSet;

impl Turn<'_> {
    pub(super) fn alter_reassignments(
        &mut self,
        request: &AlterPartitionReassignmentsRequest<'_>,
    ) -> Result<Outcome, ApiError> {
        if request.topics.is_empty() {
            let response = AlterPartitionReassignmentsResponse::default();
            return Ok(Outcome::read(Response::AlterPartitionReassignments(response)));
        }
        check_timeout(request.timeout_ms)?;
        let mut records = Vec::new();
        let mut changed = BTreeSet::new();
        let mut responses = Vec::with_capacity(request.topics.len());
        let mut texts = ErrorMessageBudget::default();
        let mut entry = |index: i32, error: Option<&ApiError>| ReassignablePartitionResponse {
            partition_index: index,
            error_code: error.map_or(0, |r| r.code.code()),
            error_message: texts.of(error),
        };
        for requested in &request.topics {
            let partitions = match self.state().topic_named(&requested.name) {
                Some(topic) => {
                    let rules = self.topic_rules(topic);
                    let reassign = |p: &ReassignablePartition| {
                        let wanted: Option<Vec<BrokerId>> =
                            p.replicas.as_ref().map(|list| list.iter().copied().map(BrokerId).collect());
                        let may_resize = request.allow_replication_factor_change;
                        let index = PartitionIndex(p.partition_index);
                        let outcome = self.reassign(topic, &rules, index, wanted.as_deref(), may_resize);
                        let error = outcome.and_then(|change| {
                            // Two changes computed from the same state could conflict.
                            if change.is_some() && !changed.insert((topic.id, index)) {
                                return Err(ApiError::new(ErrorCode::InvalidRequest, "Duplicate partition."));
                            }
                            records.extend(change.map(|c| Record::PartitionChange(Box::new(c))));
                            Ok(())
                        });
                        entry(index.0, error.err().as_ref())
                    };
                    requested.partitions.iter().map(reassign).collect()
                }
                None => {
                    let text = format!("Unable to find a topic named {}.", requested.name);
                    let unknown = ApiError::new(ErrorCode::UnknownTopicOrPartition, text);
                    requested.partitions.iter().map(|p| entry(p.partition_index, Some(&unknown))).collect()
                }
            };
            responses.push(ReassignableTopicResponse { name: own(&requested.name), partitions });
        }
        if records.len() > RECORDS_PER_REQUEST_MAX {
            return Err(too_large());
        }
        let response = AlterPartitionReassignmentsResponse {
            allow_replication_factor_change: request.allow_replication_factor_change,
            error_message: None,
            responses,
            ..Default::default()
        };
        Ok(Outcome { records, response: Response::AlterPartitionReassignments(response) })
    }

    fn reassign(
        &self,
        topic: &Topic,
        rules: &TopicRules,
        index: PartitionIndex,
        wanted: Option<&[BrokerId]>,
        may_resize: bool,
    ) -> Result<Option<PartitionChange>, ApiError> {
        let partition = topic.partitions.get(&index).ok_or_else(|| {
            let text = format!("Unable to find partition {}:{index}.", topic.name);
            ApiError::new(ErrorCode::UnknownTopicOrPartition, text)
        })?;
        match wanted {
            None => self.cancel_reassignment(topic, index, partition, rules),
            Some(wanted) => {
                self.check_assignment(wanted, None)?;
                if !may_resize {
                    let keeps = |r: &&BrokerId| !partition.removing.contains(r);
                    let size = partition.replicas.iter().filter(keeps).count();
                    if size != wanted.len() {
                        let text =
                            format!("The replication factor is changed from {size} to {}", wanted.len());
                        return Err(ApiError::new(ErrorCode::InvalidReplicationFactor, text));
                    }
                }
                let without = |all: &[BrokerId], some: &[BrokerId]| {
                    let mut rest: Vec<BrokerId> = all.iter().copied().filter(|r| !some.contains(r)).collect();
                    rest.sort_unstable();
                    rest
                };
                let removing = without(&partition.replicas, wanted);
                let adding = without(wanted, &partition.replicas);
                Ok(self.change(topic, index, partition, rules, |target| {
                    target.replicas = wanted.iter().chain(&removing).copied().collect();
                    // An empty list keeps the adding or removing replicas of an earlier reassignment.
                    if !removing.is_empty() {
                        target.removing = removing;
                    }
                    if !adding.is_empty() {
                        target.adding = adding;
                    }
                }))
            }
        }
    }

    fn cancel_reassignment(
        &self,
        topic: &Topic,
        index: PartitionIndex,
        partition: &Partition,
        rules: &TopicRules,
    ) -> Result<Option<PartitionChange>, ApiError> {
        if !partition.is_reassigning() {
            return Err(ApiError::bare(ErrorCode::NoReassignmentInProgress));
        }
        let invalid = |text| ApiError::new(ErrorCode::InvalidReplicaAssignment, text);
        let stays = |r: &&BrokerId| !partition.adding.contains(r);
        let replicas: Vec<BrokerId> = partition.replicas.iter().filter(stays).copied().collect();
        let mut isr: Vec<BrokerId> = partition.isr.iter().filter(stays).copied().collect();
        if isr.is_empty() {
            let first = replicas.first().ok_or_else(|| {
                invalid("Invalid replica assignment: addingReplicas contains all replicas.".to_owned())
            })?;
            if !rules.unclean {
                return Err(invalid(format!(
                    "Unable to revert partition assignment for {}:{index} because it would require an unclean leader \
                     election.",
                    topic.name
                )));
            }
            isr.push(*first);
        }
        Ok(self.change(topic, index, partition, rules, |target| {
            if rules.unclean {
                target.election = Election::Unclean;
            }
            target.isr = isr;
            target.replicas = replicas;
            target.removing.clear();
            target.adding.clear();
        }))
    }

    pub(super) fn list_reassignments(
        &mut self,
        request: &ListPartitionReassignmentsRequest<'_>,
    ) -> Result<Outcome, ApiError> {
        let ongoing = |index: PartitionIndex, partition: &Partition| {
            let list = |l: &[BrokerId]| l.iter().map(|b| b.0).collect();
            partition.is_reassigning().then(|| OngoingPartitionReassignment {
                partition_index: index.0,
                replicas: list(&partition.replicas),
                adding_replicas: list(&partition.adding),
                removing_replicas: list(&partition.removing),
            })
        };
        let state = self.state();
        let mut topics = Vec::new();
        let mut add = |topic: &Topic, partitions: Vec<OngoingPartitionReassignment>| {
            if !partitions.is_empty() {
                topics.push(OngoingTopicReassignment { name: own(&topic.name), partitions });
            }
        };
        match &request.topics {
            None => {
                for topic in state.topics_from("") {
                    add(topic, topic.partitions.iter().filter_map(|(i, p)| ongoing(*i, p)).collect());
                }
            }
            Some(requested) => {
                for (topic, indexes) in
                    requested.iter().filter_map(|t| Some((state.topic_named(&t.name)?, &t.partition_indexes)))
                {
                    let found = indexes.iter().filter_map(|i| {
                        let index = PartitionIndex(*i);
                        ongoing(index, topic.partitions.get(&index)?)
                    });
                    add(topic, found.collect());
                }
            }
        }
        let response =
            ListPartitionReassignmentsResponse { error_message: None, topics, ..Default::default() };
        Ok(Outcome::read(Response::ListPartitionReassignments(response)))
    }
}
