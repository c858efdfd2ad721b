//! Partition changes: ISR changes (AlterPartition, versions 2 to 3), elections on request (ElectLeaders,
//! versions 0 to 2) or on a timer, more partitions (CreatePartitions, versions 0 to 3), and log dir
//! assignment (AssignReplicasToDirs, version 0).

use super::api::{Caller, ErrorMessageBudget, Response, own};
use super::brokers::{BrokerTransition, TopicRules};
use super::election::{Election, Target};
use super::topics::{check_timeout, too_large, with_default_message};
use super::{
    ApiError, ELECTIONS_PER_TIMER_MAX, Outcome, RECORDS_PER_REQUEST_MAX, REPLICAS_PER_REQUEST_MAX, Turn,
};
use crate::records::Record;
use crate::topics::{LeaderRecovery, Partition, PartitionChange, Topic, directory};
use protocol::client::alter_partition::{
    AlterPartitionRequest, AlterPartitionResponse, RequestPartitionData, ResponsePartitionData,
    ResponseTopicData,
};
use protocol::client::assign_replicas_to_dirs as dirs;
use protocol::client::create_partitions::{
    CreatePartitionsRequest, CreatePartitionsResponse, CreatePartitionsTopic, CreatePartitionsTopicResult,
};
use protocol::client::elect_leaders::{
    ElectLeadersRequest, ElectLeadersResponse, PartitionResult, ReplicaElectionResult,
};
use protocol::enums::{AclOperation, ResourceType};
use protocol::{BrokerEpoch, BrokerId, ErrorCode, LeaderEpoch, PartitionIndex, Uuid};
use raft::bugs;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The longest file name of most file systems.
const DIR_NAME_SIZE_MAX: usize = 255;

impl Turn<'_> {
    // Elections.

    /// Elects the preferred leader wherever it is available again.
    pub(super) fn elect_preferred(&self) -> Vec<Record> {
        self.elect_where(|p, _| (!p.has_preferred_leader()).then_some(Election::Preferred))
    }

    /// Runs unclean elections for leaderless partitions whose topic allows them.
    pub(super) fn elect_unclean(&self) -> Vec<Record> {
        self.elect_where(|p, rules| (!p.has_leader() && rules().unclean).then_some(Election::Unclean))
    }

    fn elect_where(
        &self,
        wanted: impl Fn(&Partition, &mut dyn FnMut() -> TopicRules) -> Option<Election>,
    ) -> Vec<Record> {
        let mut records = Vec::new();
        for topic in self.state().topics().values() {
            let mut known = None;
            let mut rules = || *known.get_or_insert_with(|| self.topic_rules(topic));
            for (index, partition) in topic.partitions.iter() {
                if records.len() >= ELECTIONS_PER_TIMER_MAX {
                    return records;
                }
                if let Some(election) = wanted(partition, &mut rules) {
                    let change = self.elect(topic, *index, partition, election, &rules());
                    records.extend(change.map(|c| Record::PartitionChange(Box::new(c))));
                }
            }
        }
        records
    }

    /// The outcome of one election; `None` when no other replica can lead.
    fn elect(
        &self,
        topic: &Topic,
        index: PartitionIndex,
        partition: &Partition,
        election: Election,
        rules: &TopicRules,
    ) -> Option<PartitionChange> {
        self.change(topic, index, partition, rules, |target| target.election = election)
    }

    /// Builds the change for the target state that `want` sets.
    pub(super) fn change(
        &self,
        topic: &Topic,
        index: PartitionIndex,
        partition: &Partition,
        rules: &TopicRules,
        want: impl FnOnce(&mut Target<'_>),
    ) -> Option<PartitionChange> {
        self.change_where(topic, index, partition, rules, |r| self.has_online_replica(partition, r), want)
    }

    /// Like `change`, but `is_online` decides whether a replica's log dir is online.
    fn change_where(
        &self,
        topic: &Topic,
        index: PartitionIndex,
        partition: &Partition,
        rules: &TopicRules,
        is_online: impl Fn(BrokerId) -> bool,
        want: impl FnOnce(&mut Target<'_>),
    ) -> Option<PartitionChange> {
        let acceptable = |r| self.active.is_active(r) && is_online(r);
        let default_dir = |r| self.default_dir(r);
        let mut target =
            Target::of(topic.id, index, partition, self.election_rules(rules, &default_dir), &acceptable);
        want(&mut target);
        target.build()
    }

    pub(super) fn elect_leaders(&mut self, request: &ElectLeadersRequest<'_>) -> Result<Outcome, ApiError> {
        let election = match request.election_type {
            0 => Election::Preferred,
            1 => Election::Unclean,
            other => {
                return Err(ApiError::new(
                    ErrorCode::InvalidRequest,
                    format!("Unknown election type {other}"),
                ));
            }
        };
        if request.topic_partitions.as_ref().is_none_or(|t| !t.is_empty()) {
            check_timeout(request.timeout_ms)?;
        }
        let mut records = Vec::new();
        let mut results = Vec::new();
        let mut texts = ErrorMessageBudget::default();
        let mut entry = |index: PartitionIndex, error: Option<&ApiError>| PartitionResult {
            partition_id: index.0,
            error_code: error.map_or(0, |r| r.code.code()),
            error_message: texts.of(error),
        };
        match &request.topic_partitions {
            Some(requested) => {
                for requested in requested {
                    let indexes = requested.partitions.iter().copied().map(PartitionIndex);
                    let partition_result = match self.state().topic_named(&requested.topic) {
                        Some(topic) => {
                            let rules = self.topic_rules(topic);
                            let elect = |index| {
                                let outcome = self.elect_one(topic, &rules, index, election, &mut records);
                                entry(index, outcome.err().as_ref())
                            };
                            indexes.map(elect).collect()
                        }
                        None => {
                            let text = format!("No such topic as {}", requested.topic);
                            let unknown = ApiError::new(ErrorCode::UnknownTopicOrPartition, text);
                            indexes.map(|index| entry(index, Some(&unknown))).collect()
                        }
                    };
                    results.push(ReplicaElectionResult { topic: own(&requested.topic), partition_result });
                }
            }
            // Cover all partitions, and omit those with ELECTION_NOT_NEEDED from the response.
            None => {
                let topics: Vec<Arc<Topic>> = self.state().topics_from("").cloned().collect();
                for topic in topics {
                    let mut result = ReplicaElectionResult { topic: own(&topic.name), ..Default::default() };
                    let rules = self.topic_rules(&topic);
                    for index in topic.partitions.keys() {
                        match self.elect_one(&topic, &rules, *index, election, &mut records) {
                            Err(error) if error.code == ErrorCode::ElectionNotNeeded => {}
                            outcome => result.partition_result.push(entry(*index, outcome.err().as_ref())),
                        }
                    }
                    results.push(result);
                }
            }
        }
        if records.len() > RECORDS_PER_REQUEST_MAX {
            return Err(too_large());
        }
        let response = ElectLeadersResponse { replica_election_results: results, ..Default::default() };
        Ok(Outcome { records, response: Response::ElectLeaders(response) })
    }

    fn elect_one(
        &self,
        topic: &Topic,
        rules: &TopicRules,
        index: PartitionIndex,
        election: Election,
        records: &mut Vec<Record>,
    ) -> Result<(), ApiError> {
        let partition = topic.partitions.get(&index).ok_or_else(|| {
            let text = format!("No such partition as {}-{index}", topic.name);
            ApiError::new(ErrorCode::UnknownTopicOrPartition, text)
        })?;
        let done = match election {
            Election::Unclean => partition.has_leader(),
            _ => partition.has_preferred_leader(),
        };
        if done {
            return Err(with_default_message(ErrorCode::ElectionNotNeeded));
        }
        // A change may elect no leader, and only drop a stale last known leader.
        let elects = |change: &PartitionChange| {
            change.leader.is_some_and(|leader| leader != BrokerId::NONE && leader != partition.leader)
        };
        match self.elect(topic, index, partition, election, rules).filter(elects) {
            Some(change) => {
                records.push(Record::PartitionChange(Box::new(change)));
                Ok(())
            }
            None if election == Election::Unclean => {
                Err(with_default_message(ErrorCode::EligibleLeadersNotAvailable))
            }
            None => Err(with_default_message(ErrorCode::PreferredLeaderNotAvailable)),
        }
    }

    // AlterPartition.

    pub(super) fn alter_partition(
        &mut self,
        caller: &Caller<'_>,
        request: &AlterPartitionRequest,
    ) -> Result<Outcome, ApiError> {
        if request.topics.is_empty() {
            return Ok(Outcome::read(Response::AlterPartition(AlterPartitionResponse::default())));
        }
        let broker = BrokerId(request.broker_id);
        self.check_epoch(broker, BrokerEpoch(request.broker_epoch))?;
        let mut records = Vec::new();
        let mut topics = Vec::with_capacity(request.topics.len());
        for requested in &request.topics {
            let topic = self.state().topic(requested.topic_id).filter(|_| !requested.topic_id.is_zero());
            let rules = topic.map(|t| self.topic_rules(t));
            let partitions = requested.partitions.iter().map(|p| {
                let outcome = match (topic, &rules) {
                    (Some(topic), Some(rules)) => {
                        self.alter_one(broker, caller.version, topic, rules, p, &mut records)
                    }
                    _ => Err(ErrorCode::UnknownTopicId),
                };
                match outcome {
                    Ok(partition) => ResponsePartitionData {
                        partition_index: p.partition_index,
                        error_code: 0,
                        leader_id: partition.leader.0,
                        leader_epoch: partition.leader_epoch.0,
                        isr: partition.isr.iter().map(|b| b.0).collect(),
                        leader_recovery_state: partition.recovery.to_wire(),
                        partition_epoch: partition.partition_epoch,
                    },
                    Err(code) => ResponsePartitionData {
                        partition_index: p.partition_index,
                        error_code: code.code(),
                        ..Default::default()
                    },
                }
            });
            topics.push(ResponseTopicData { topic_id: requested.topic_id, partitions: partitions.collect() });
        }
        let response = AlterPartitionResponse { topics, ..Default::default() };
        Ok(Outcome { records, response: Response::AlterPartition(response) })
    }

    fn alter_one(
        &self,
        broker: BrokerId,
        version: i16,
        topic: &Topic,
        rules: &TopicRules,
        requested: &RequestPartitionData,
        records: &mut Vec<Record>,
    ) -> Result<Partition, ErrorCode> {
        let index = PartitionIndex(requested.partition_index);
        let partition = topic.partitions.get(&index).ok_or(ErrorCode::UnknownTopicOrPartition)?;
        let isr: Vec<(BrokerId, BrokerEpoch)> = if version < 3 {
            requested.new_isr.iter().map(|id| (BrokerId(*id), BrokerEpoch::NONE)).collect()
        } else {
            requested
                .new_isr_with_epochs
                .iter()
                .map(|s| (BrokerId(s.broker_id), BrokerEpoch(s.broker_epoch)))
                .collect()
        };
        let recovery = self.check_alter(broker, partition, requested, &isr)?;
        let change = self.change(topic, index, partition, rules, |target| {
            if rules.unclean {
                target.election = Election::Unclean;
            }
            target.isr = isr.iter().map(|(id, _)| *id).collect();
            target.recovery = recovery;
        });
        let Some(change) = change else { return Ok((**partition).clone()) };
        let next = partition.merge(&change);
        let moved = change.leader.is_some_and(|leader| leader != broker);
        records.push(Record::PartitionChange(Box::new(change)));
        // If the change completed a reassignment and moved the leadership, the old leader must refresh its
        // metadata, even though its ISR change was applied.
        if moved { Err(ErrorCode::NewLeaderElected) } else { Ok(next) }
    }

    fn check_alter(
        &self,
        broker: BrokerId,
        partition: &Partition,
        requested: &RequestPartitionData,
        isr: &[(BrokerId, BrokerEpoch)],
    ) -> Result<LeaderRecovery, ErrorCode> {
        let epoch = LeaderEpoch(requested.leader_epoch);
        // A broker that knows a higher epoch has seen a newer controller.
        if epoch > partition.leader_epoch || requested.partition_epoch > partition.partition_epoch {
            return Err(ErrorCode::NotController);
        }
        if epoch < partition.leader_epoch {
            return Err(ErrorCode::FencedLeaderEpoch);
        }
        if broker != partition.leader {
            return Err(ErrorCode::InvalidRequest);
        }
        if requested.partition_epoch < partition.partition_epoch {
            return Err(ErrorCode::InvalidUpdateVersion);
        }
        let distinct: BTreeSet<BrokerId> = isr.iter().map(|(id, _)| *id).collect();
        let are_replicas = distinct.iter().all(|id| partition.replicas.contains(id));
        if isr.is_empty()
            || distinct.len() != isr.len()
            || !are_replicas
            || !distinct.contains(&partition.leader)
        {
            return Err(ErrorCode::InvalidRequest);
        }
        let recovery =
            LeaderRecovery::from_wire(requested.leader_recovery_state).ok_or(ErrorCode::InvalidRequest)?;
        if recovery == LeaderRecovery::Recovering
            && (isr.len() > 1 || partition.recovery == LeaderRecovery::Recovered)
        {
            return Err(ErrorCode::InvalidRequest);
        }
        let eligible = |(id, epoch): &(BrokerId, BrokerEpoch)| {
            self.active.broker(*id).is_some_and(|b| {
                (b.is_active() || bugs::is_injected("KAFKA-13916"))
                    && (*epoch == BrokerEpoch::NONE || *epoch == b.epoch || bugs::is_injected("KAFKA-14617"))
            })
        };
        if !isr.iter().all(eligible) {
            return Err(ErrorCode::IneligibleReplica);
        }
        Ok(recovery)
    }

    // CreatePartitions.

    pub(super) fn create_partitions(
        &mut self,
        caller: &Caller<'_>,
        request: &CreatePartitionsRequest<'_>,
    ) -> Result<Outcome, ApiError> {
        if !request.topics.is_empty() {
            check_timeout(request.timeout_ms)?;
        }
        let mut seen = BTreeSet::new();
        let mut duplicates = BTreeSet::new();
        for topic in &request.topics {
            if !seen.insert(&*topic.name) {
                duplicates.insert(&*topic.name);
            }
        }
        // Check the totals before placement, so that a request cannot force a large allocation.
        let mut added = 0_i64;
        let mut replicas = 0_i64;
        for requested in &request.topics {
            let partitions = self.state().topic_named(&requested.name).map(|topic| &topic.partitions);
            let present = partitions.map_or(0, |partitions| partitions.len());
            let each = partitions.and_then(|all| all.values().next()).map_or(0, |first| first.replicas.len());
            let count = i64::from(requested.count).saturating_sub(present as i64).max(0);
            added += count;
            replicas = replicas.saturating_add(count.saturating_mul(each as i64));
        }
        if added > RECORDS_PER_REQUEST_MAX as i64 || replicas > REPLICAS_PER_REQUEST_MAX {
            let text = "Excessively large number of additional partitions per request.";
            return Err(ApiError::new(ErrorCode::PolicyViolation, text));
        }
        let mut texts = ErrorMessageBudget::default();
        let mut entry = |name: &str, error: Option<&ApiError>| CreatePartitionsTopicResult {
            name: own(name),
            error_code: error.map_or(0, |r| r.code.code()),
            error_message: texts.of(error),
        };
        let twice = ApiError::new(ErrorCode::InvalidRequest, "Duplicate topic name.");
        let mut results: Vec<_> = duplicates.iter().map(|name| entry(name, Some(&twice))).collect();
        let mut records = Vec::new();
        for topic in request.topics.iter().filter(|t| !duplicates.contains(&*t.name)) {
            let outcome = if (caller.allows)(AclOperation::Alter, ResourceType::Topic, &topic.name) {
                self.grow(caller, topic, &mut records)
            } else {
                Err(ApiError::bare(ErrorCode::TopicAuthorizationFailed))
            };
            results.push(entry(&topic.name, outcome.err().as_ref()));
        }
        if request.validate_only {
            records.clear();
        }
        let response = CreatePartitionsResponse { results, ..Default::default() };
        Ok(Outcome { records, response: Response::CreatePartitions(response) })
    }

    fn grow(
        &mut self,
        caller: &Caller<'_>,
        requested: &CreatePartitionsTopic<'_>,
        records: &mut Vec<Record>,
    ) -> Result<(), ApiError> {
        let topic = self
            .state()
            .topic_named(&requested.name)
            .cloned()
            .ok_or(ApiError::bare(ErrorCode::UnknownTopicOrPartition))?;
        let present = topic.partitions.len() as i32;
        let invalid = |text| Err(ApiError::new(ErrorCode::InvalidPartitions, text));
        if requested.count == present {
            return invalid(format!("Topic already has {present} partition(s)."));
        }
        if requested.count < present {
            return invalid(format!(
                "The topic {} currently has {present} partition(s); {} would not be an increase.",
                requested.name, requested.count
            ));
        }
        let last = requested.count - 1;
        let dir_name_size = format!("{}-{last}", requested.name).len();
        if dir_name_size > DIR_NAME_SIZE_MAX {
            return invalid(format!(
                "The directory of partition {last} would have a name of {dir_name_size} characters, and at most \
                 {DIR_NAME_SIZE_MAX} are possible."
            ));
        }
        self.protect_remote_metadata(&requested.name)?;
        let additional = (requested.count - present) as usize;
        let replication = topic.partitions.values().next().map_or(1, |p| p.replicas.len());
        let partitions = match &requested.assignments {
            Some(entries) if entries.len() != additional => {
                let text = format!(
                    "Attempted to add {additional} additional partition(s), but only {} assignment(s) were specified.",
                    entries.len()
                );
                return Err(ApiError::new(ErrorCode::InvalidReplicaAssignment, text));
            }
            Some(entries) => (entries.iter().zip(present..))
                .map(|(entry, index)| self.assigned_partition(index, &entry.broker_ids, Some(replication)))
                .collect::<Result<Vec<_>, _>>()?,
            None => self
                .place(additional, i16::try_from(replication).unwrap_or(i16::MAX))
                .map_err(|reason| ApiError::new(ErrorCode::InvalidReplicationFactor, reason))?,
        };
        self.charge_mutation_quota(caller, 3, additional)?;
        records.extend(partitions.into_iter().zip(present..).map(|(partition, index)| Record::Partition {
            topic: topic.id,
            index: PartitionIndex(index),
            partition: Arc::new(partition),
        }));
        Ok(())
    }

    // AssignReplicasToDirs.

    pub(super) fn assign_replicas(
        &mut self,
        request: &dirs::AssignReplicasToDirsRequest,
    ) -> Result<Outcome, ApiError> {
        if !self.level().has_directory_assignment() {
            return Err(ApiError::new(
                ErrorCode::UnsupportedVersion,
                "Directory assignment is not supported yet.",
            ));
        }
        let id = BrokerId(request.broker_id);
        let broker = Arc::clone(self.check_epoch(id, BrokerEpoch(request.broker_epoch))?);
        let mut records = Vec::new();
        let mut offline = BTreeSet::new();
        let mut directories = Vec::with_capacity(request.directories.len());
        for dir in &request.directories {
            let online = broker.has_online_dir(dir.id);
            let topics = dir.topics.iter().map(|requested| {
                let topic = self.state().topic(requested.topic_id);
                let rules = topic.map(|t| self.topic_rules(t));
                let partitions = requested.partitions.iter().map(|p| {
                    let index = PartitionIndex(p.partition_index);
                    let code = match (topic, &rules) {
                        (Some(topic), Some(rules)) => match topic.partitions.get(&index) {
                            None => ErrorCode::UnknownTopicOrPartition,
                            Some(partition) if !partition.replicas.contains(&id) => {
                                ErrorCode::NotLeaderOrFollower
                            }
                            Some(_) => {
                                let change = self.place_replica(topic, index, rules, id, dir.id);
                                records.extend(change.map(|c| Record::PartitionChange(Box::new(c))));
                                if !online {
                                    offline.insert((topic.id, index));
                                }
                                ErrorCode::None
                            }
                        },
                        _ => ErrorCode::UnknownTopicId,
                    };
                    dirs::ResponsePartitionData { partition_index: index.0, error_code: code.code() }
                });
                dirs::ResponseTopicData { topic_id: requested.topic_id, partitions: partitions.collect() }
            });
            directories.push(dirs::ResponseDirectoryData { id: dir.id, topics: topics.collect() });
        }
        // A replica assigned to an offline log dir goes offline.
        records.extend(self.replicas_offline(id, &offline));
        let response = dirs::AssignReplicasToDirsResponse { directories, ..Default::default() };
        Ok(Outcome { records, response: Response::AssignReplicasToDirs(response) })
    }

    /// Assigns a replica to a log dir. If its previous dir is gone, the replica can lead again from the new
    /// one, but not as the last known leader: its log is empty, and the other replicas would truncate theirs.
    /// This does not apply to a replica that enters or leaves `LOST`. Its broker reverts that assignment only
    /// when the replica may lead, and it must still be the last known leader then.
    fn place_replica(
        &self,
        topic: &Topic,
        index: PartitionIndex,
        rules: &TopicRules,
        id: BrokerId,
        dir: Uuid,
    ) -> Option<PartitionChange> {
        let partition = topic.partitions.get(&index)?;
        let is_emptied = partition.last_known_elr == [id]
            && partition.replicas.len() > 1
            && !partition.elr.contains(&id)
            && dir != directory::LOST
            && partition.directory_of(id) != Some(directory::LOST)
            && !self.has_online_replica(partition, id);
        let may_lead = (!is_emptied || rules.unclean) && self.active.broker(id)?.has_online_dir(dir);
        let is_online = |r| r == id && may_lead || self.has_online_replica(partition, r);
        let place = |target: &mut Target<'_>| target.set_directory(id, dir);
        let mut change = self.change_where(topic, index, partition, rules, is_online, place)?;
        if is_emptied {
            change.last_known_elr = Some(Vec::new());
        }
        Some(change)
    }

    fn replicas_offline(&self, id: BrokerId, which: &BTreeSet<(Uuid, PartitionIndex)>) -> Vec<Record> {
        let moved = BrokerTransition { remove: Some(id), ..BrokerTransition::default() };
        let one = |(topic, index): &(Uuid, PartitionIndex)| {
            let topic = self.state().topic(*topic)?;
            let partition = topic.partitions.get(index)?;
            self.partition_after(topic, *index, partition, moved, &self.topic_rules(topic))
        };
        which.iter().filter_map(one).collect()
    }
}
