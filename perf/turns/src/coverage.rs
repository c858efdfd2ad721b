//! Names the scenario for every API, timer and kind of metadata change, or says why there is none.
//!
//! The lists are exhaustive, so a new one does not compile until it has a row. A run checks that each named
//! scenario has really met its subject.

use broker::api::table::{self, Handler};
use broker::messages::timer::{MaintenanceTask, Timer};
use broker::node::ListenerKind;
use metadata::delta::Delta;
use protocol::ApiKey;

use self::Coverage::{BoundedBy, NotOnShard, Scenario, Unmeasured};
use crate::meter::Measurement;

#[derive(Clone, Copy)]
enum Coverage {
    /// The name of a scenario in which it has much work. Others may meet it too.
    Scenario(&'static str),
    /// Its work does not grow with the cluster, since it is bounded by this.
    BoundedBy(&'static str),
    /// A broker's listener does not serve the API.
    NotOnShard,
    /// Its work may grow, but a scenario would need this, which `Host` lacks.
    Unmeasured(&'static str),
}

/// Defines a list of subjects with their coverage, and the function that finds a value's subject.
macro_rules! subjects {
    ($list:ident, $name_of:ident($type:ty): $($pattern:pat => $coverage:expr,)*) => {
        const $list: &[(&str, Coverage)] = &[$((stringify!($pattern), $coverage),)*];

        pub fn $name_of(value: $type) -> &'static str {
            match value {
                $($pattern => stringify!($pattern),)*
            }
        }
    };
}

const ONE_TOKEN: Coverage = BoundedBy("one token, which the controller handles");
const ONE_NODE: Coverage = BoundedBy("one node, which the controller handles");
const ONE_PARTITION: Coverage = BoundedBy("one partition");

subjects! {
    APIS, api_name(ApiKey):
    ApiKey::Produce => Scenario("produce_to_all_partitions"),
    ApiKey::Fetch => Scenario("fetch_of_all_partitions"),
    ApiKey::ListOffsets => Scenario("end_offsets_of_all_partitions"),
    ApiKey::Metadata => Scenario("metadata_of_all_topics"),
    ApiKey::OffsetCommit => Scenario("commit_of_all_partitions"),
    ApiKey::OffsetFetch => Scenario("offsets_of_all_groups"),
    ApiKey::FindCoordinator => Scenario("coordinators_of_all_groups_are_found"),
    ApiKey::JoinGroup => Scenario("classic_rebalance_completes"),
    ApiKey::Heartbeat => Scenario("classic_member_heartbeats"),
    ApiKey::LeaveGroup => Scenario("many_classic_members_leave"),
    ApiKey::SyncGroup => Scenario("classic_group_syncs"),
    ApiKey::DescribeGroups => Scenario("all_groups_are_described"),
    ApiKey::ListGroups => Scenario("all_groups_are_listed"),
    ApiKey::SaslHandshake => Scenario("client_logs_in"),
    ApiKey::ApiVersions => Scenario("api_versions"),
    ApiKey::CreateTopics => Scenario("forwarded_creation_of_topics"),
    ApiKey::DeleteTopics => Scenario("forwarded_deletion_of_topics"),
    ApiKey::DeleteRecords => Scenario("records_of_all_partitions_are_deleted"),
    ApiKey::InitProducerId => Scenario("producer_is_initialized"),
    ApiKey::OffsetForLeaderEpoch => Scenario("epoch_ends_of_all_partitions"),
    ApiKey::AddPartitionsToTxn => Scenario("all_partitions_join_a_transaction"),
    ApiKey::AddOffsetsToTxn => Scenario("group_joins_a_wide_transaction"),
    ApiKey::EndTxn => Scenario("wide_transaction_commits"),
    ApiKey::WriteTxnMarkers => Scenario("markers_for_all_partitions"),
    ApiKey::TxnOffsetCommit => Scenario("transactional_commit_of_all_partitions"),
    ApiKey::DescribeAcls => Scenario("all_acls_are_described"),
    ApiKey::CreateAcls => Scenario("forwarded_creation_of_acls"),
    ApiKey::DeleteAcls => Scenario("forwarded_deletion_of_acls"),
    ApiKey::DescribeConfigs => Scenario("configs_of_many_topics"),
    ApiKey::AlterConfigs => Scenario("forwarded_replacement_of_configs"),
    ApiKey::AlterReplicaLogDirs => Scenario("replicas_move_to_another_log_dir"),
    ApiKey::DescribeLogDirs => Scenario("log_dirs_are_described"),
    ApiKey::SaslAuthenticate => Scenario("client_logs_in"),
    ApiKey::CreatePartitions => Scenario("forwarded_creation_of_partitions"),
    ApiKey::CreateDelegationToken => ONE_TOKEN,
    ApiKey::RenewDelegationToken => ONE_TOKEN,
    ApiKey::ExpireDelegationToken => ONE_TOKEN,
    ApiKey::DescribeDelegationToken => Scenario("all_tokens_are_described"),
    ApiKey::DeleteGroups => Scenario("many_groups_are_deleted"),
    ApiKey::ElectLeaders => Scenario("forwarded_election"),
    ApiKey::IncrementalAlterConfigs => Scenario("forwarded_change_of_configs"),
    ApiKey::AlterPartitionReassignments => Scenario("forwarded_reassignment"),
    ApiKey::ListPartitionReassignments => Scenario("forwarded_listing_of_reassignments"),
    ApiKey::OffsetDelete => Scenario("offsets_of_all_partitions_are_deleted"),
    ApiKey::DescribeClientQuotas => Scenario("all_quotas_are_described"),
    ApiKey::AlterClientQuotas => Scenario("forwarded_change_of_quotas"),
    ApiKey::DescribeUserScramCredentials => Scenario("all_scram_users_are_described"),
    ApiKey::AlterUserScramCredentials => Scenario("forwarded_change_of_scram_users"),
    ApiKey::Vote => NotOnShard,
    ApiKey::BeginQuorumEpoch => NotOnShard,
    ApiKey::EndQuorumEpoch => NotOnShard,
    ApiKey::DescribeQuorum => BoundedBy("the metadata log's one partition"),
    ApiKey::AlterPartition => NotOnShard,
    ApiKey::UpdateFeatures => BoundedBy("the few features"),
    ApiKey::Envelope => NotOnShard,
    ApiKey::FetchSnapshot => NotOnShard,
    ApiKey::DescribeCluster => Scenario("cluster_is_described"),
    ApiKey::DescribeProducers => Scenario("producers_of_all_partitions"),
    ApiKey::BrokerRegistration => NotOnShard,
    ApiKey::BrokerHeartbeat => NotOnShard,
    ApiKey::UnregisterBroker => ONE_NODE,
    ApiKey::DescribeTransactions => Scenario("all_transactions_are_described"),
    ApiKey::ListTransactions => Scenario("all_transactions_are_listed"),
    ApiKey::AllocateProducerIds => NotOnShard,
    ApiKey::ConsumerGroupHeartbeat => Scenario("member_joins_consumer_group"),
    ApiKey::ConsumerGroupDescribe => Scenario("consumer_group_is_described"),
    ApiKey::ControllerRegistration => NotOnShard,
    ApiKey::GetTelemetrySubscriptions => Scenario("client_pushes_telemetry"),
    ApiKey::PushTelemetry => Scenario("client_pushes_telemetry"),
    ApiKey::AssignReplicasToDirs => NotOnShard,
    ApiKey::ListConfigResources => Scenario("config_resources_are_listed"),
    ApiKey::DescribeTopicPartitions => Scenario("partitions_of_topics_are_described"),
    ApiKey::ShareGroupHeartbeat => Scenario("member_joins_share_group"),
    ApiKey::ShareGroupDescribe => Scenario("share_group_is_described"),
    ApiKey::ShareFetch => Scenario("share_fetch_of_many_partitions"),
    ApiKey::ShareAcknowledge => Scenario("share_acknowledgement_of_many_partitions"),
    ApiKey::AddRaftVoter => ONE_NODE,
    ApiKey::RemoveRaftVoter => ONE_NODE,
    ApiKey::UpdateRaftVoter => NotOnShard,
    ApiKey::InitializeShareGroupState => Scenario("share_state_is_initialized"),
    ApiKey::ReadShareGroupState => Scenario("share_state_is_read"),
    ApiKey::WriteShareGroupState => Scenario("share_state_is_written"),
    ApiKey::DeleteShareGroupState => Scenario("share_state_is_deleted"),
    ApiKey::ReadShareGroupStateSummary => Scenario("share_state_is_summarized"),
    ApiKey::StreamsGroupHeartbeat => Scenario("member_joins_streams_group"),
    ApiKey::StreamsGroupDescribe => Scenario("streams_group_is_described"),
    ApiKey::DescribeShareGroupOffsets => Scenario("share_offsets_are_described"),
    ApiKey::AlterShareGroupOffsets => Scenario("share_offsets_are_reset"),
    ApiKey::DeleteShareGroupOffsets => Scenario("share_offsets_are_deleted"),
    ApiKey::StreamsGroupTopologyDescriptionUpdate => BoundedBy("decoding one topology, which it rejects"),
    ApiKey::UnregisterController => ONE_NODE,
}

subjects! {
    TIMERS, timer_name(Timer):
    Timer::Maintenance(MaintenanceTask::Checkpoint) => Scenario("checkpoints_are_written"),
    Timer::Maintenance(MaintenanceTask::Sync) => Scenario("all_logs_are_flushed"),
    Timer::Maintenance(MaintenanceTask::Retention) => Scenario("retention_deletes_from_all_logs"),
    Timer::Maintenance(MaintenanceTask::Clean) => Scenario("cleaner_visits_all_logs"),
    Timer::Maintenance(MaintenanceTask::Scrub) => Scenario("scrubber_visits_all_logs"),
    Timer::Maintenance(MaintenanceTask::ProducerExpiration) => Scenario("all_producers_expire"),
    Timer::Maintenance(MaintenanceTask::IsrExpiration) => Scenario("follower_lags_in_all_partitions"),
    Timer::MaintenanceSlice => Scenario("retention_deletes_from_all_logs"),
    Timer::Clean(_) => BoundedBy("the start of one job"),
    Timer::Scrub => Scenario("scrubber_visits_all_logs"),
    Timer::Repair(_) => ONE_PARTITION,
    Timer::Move(_) => Scenario("replicas_move_to_another_log_dir"),
    Timer::Unwritable(_) => ONE_PARTITION,
    Timer::Probe(_) => Unmeasured("a full disk"),
    Timer::SlowReplicas => BoundedBy("VISITS_COUNT_MAX partitions"),
    Timer::RetryFileWork => Unmeasured("a full disk"),
    Timer::TailExpiry => Scenario("recent_writes_expire"),
    Timer::Removal => Scenario("deleted_segments_are_removed"),
    Timer::ProduceTimeout(_) => Scenario("all_producers_time_out"),
    Timer::DeleteRecordsTimeout(_) => Scenario("deletion_of_records_times_out"),
    Timer::CheckpointRetry(_) => BoundedBy("the start of one job"),
    Timer::EarlyRequestTimeout(_) => BoundedBy("the requests that one new partition may hold"),
    Timer::RetryVerification => Scenario("wide_produce_waits_for_the_last_transaction"),
    Timer::OpenedLogs => Scenario("many_topics_are_created"),
    Timer::VerificationResults => Scenario("transactional_produce_to_all_partitions"),
    Timer::RetryOpen(_) => ONE_PARTITION,
    Timer::RemoteRead(_) => BoundedBy("one read of one partition"),
    Timer::Coordinator(_) => Scenario("all_offsets_expire"),
    Timer::RetryShareState(_) => BoundedBy("one request for one share-partition"),
    Timer::Listings => Scenario("all_transactions_are_listed"),
    Timer::PacedMessages => Scenario("wide_transaction_commits"),
    Timer::Request(_) => Scenario("all_consumers_time_out"),
    Timer::WideFetch(_) => Scenario("fetch_of_all_partitions"),
    Timer::WideProduce(_) => Scenario("produce_to_all_partitions"),
    Timer::WideRequests => Scenario("end_offsets_of_all_partitions"),
    Timer::SlicedQueue => BoundedBy("the start of one request, after a look at those in progress"),
    Timer::AutoCreate => Scenario("unknown_topics_are_created_automatically"),
    Timer::FetchResponse(_) => Scenario("leader_sends_records_of_all_partitions"),
    Timer::Wakeups => Scenario("record_wakes_all_consumers"),
    Timer::SharePartition(_) => Scenario("share_locks_expire"),
    Timer::SharePartitions => Scenario("share_session_closes"),
    Timer::ShareFetch(_) => Scenario("all_share_members_time_out"),
    Timer::ShareWait(_) => BoundedBy("one empty response"),
    Timer::ShareWatch(_) => Unmeasured("a second shard"),
    Timer::Tiered => Unmeasured("a remote store"),
    Timer::AlterPartitionResponse => Scenario("follower_lags_in_all_partitions"),
    Timer::StaleConfigs => Scenario("default_config_changes"),
    Timer::StaleReplicas => Scenario("all_leaderships_leave"),
    Timer::Unmute(_) => Scenario("throttled_clients_are_unmuted"),
    Timer::ConnectionMove => BoundedBy("nothing to do"),
}

/// Defines `FIELDS` and `changed_fields`, which takes a delta apart without `..`.
macro_rules! fields {
    ($($field:ident: $is_changed:expr => $coverage:expr,)*) => {
        const FIELDS: &[(&str, Coverage)] = &[$((concat!("Delta::", stringify!($field)), $coverage),)*];

        pub fn changed_fields(delta: &Delta) -> impl Iterator<Item = &'static str> {
            // The two positions are no change.
            let Delta { from: _, to: _, $($field,)* } = delta;
            FIELDS.iter().zip([$($is_changed,)*]).filter(|(_, is_changed)| *is_changed).map(|((name, _), _)| *name)
        }
    };
}

fields! {
    features: *features => Scenario("feature_level_changes"),
    topics: !topics.is_empty() => Scenario("all_leaderships_arrive"),
    brokers: !brokers.is_empty() => Scenario("broker_of_other_partitions_is_fenced"),
    controllers: !controllers.is_empty() => Scenario("controller_registers"),
    configs: !configs.is_empty() => Scenario("configs_of_many_topics_change"),
    quotas: !quotas.is_empty() => Scenario("quotas_of_all_users_change"),
    producer_ids: *producer_ids => Scenario("producer_ids_are_allocated"),
    acls: !acls.is_empty() => Scenario("many_acls_are_created"),
    scram: !scram.is_empty() => Scenario("passwords_of_all_users_change"),
    tokens: !tokens.is_empty() => Scenario("all_tokens_expire"),
}

/// The rows that a run has shown to be wrong. A small cluster need not meet each subject, since little work
/// is not put off to a step.
pub fn gaps(measurements: &[Measurement], is_large: bool) -> Vec<String> {
    let mut gaps = Vec::new();
    for (subject, coverage) in [APIS, TIMERS, FIELDS].concat() {
        let Scenario(name) = coverage else { continue };
        match measurements.iter().find(|measurement| measurement.name == name) {
            None => gaps.push(format!("{subject} names {name}, which is no scenario.")),
            Some(found) if is_large && !found.subjects.contains(subject) => {
                gaps.push(format!("{subject} names {name}, which has met only {:?}.", found.subjects));
            }
            Some(_) => {}
        }
    }
    for info in ApiKey::all() {
        let is_served = !matches!(table::by(info.key, ListenerKind::Broker), Handler::Unsupported);
        if is_served && APIS.iter().any(|(name, it)| *name == api_name(info.key) && matches!(it, NotOnShard))
        {
            gaps.push(format!("A shard serves {}.", info.name));
        }
    }
    gaps
}

/// One line for each subject that a shard handles without a scenario.
pub fn exemptions() -> Vec<String> {
    let line = |(subject, coverage)| match coverage {
        Scenario(_) | NotOnShard => None,
        BoundedBy(bound) => Some(format!("{subject} is bounded by {bound}.")),
        Unmeasured(lack) => Some(format!("{subject} is not measured: a scenario needs {lack}.")),
    };
    [APIS, TIMERS, FIELDS].concat().into_iter().filter_map(line).collect()
}
