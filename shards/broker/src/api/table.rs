//! The one list of APIs: who serves a request, by the listener it came in on.
//!
//! What is built, what ApiVersions lists and where a request starts follow from it. Versions, and on which listeners Kafka
//! serves an API, stand in `protocol`.

use bytes::BytesMut;
use protocol::ApiKey;

use super::groups::{administration, membership, offset_fetch, offsets, share, share_offsets, streams};
use super::share_state;
use super::transactions;
use super::transactions::{ending, partitions};
use super::{Cx, NodeCx, Outcome};
use super::{
    alter_configs, alter_replica_log_dirs, api_versions, delegation_tokens, delete_records, describe_acls,
    describe_client_quotas, describe_cluster, describe_configs, describe_log_dirs, describe_producers,
    describe_topic_partitions, describe_user_scram_credentials, fetch, write_txn_markers,
};
use super::{
    find_coordinator, init_producer_id, list_config_resources, list_offsets, metadata,
    offset_for_leader_epoch, produce, sasl, telemetry,
};
use crate::node::ListenerKind;

/// Who serves a request.
#[derive(Clone, Copy)]
pub enum By {
    /// The API's own file, on the connection's shard.
    Shard(fn(&mut Cx<'_>, BytesMut) -> Outcome),
    /// The API's own file, which needs no more than any core knows.
    Node(fn(&mut NodeCx<'_>, &[u8]) -> Outcome),
    /// The state machine of the active controller, to whom brokers pass the request on (KIP-590).
    Controller,
    /// The state machine of the metadata log.
    Raft,
    /// Whoever serves the request that a broker has wrapped in it (KIP-590).
    Envelope,
    /// Nobody, as with Kafka.
    Nobody,
}

/// One API.
struct Row {
    key: ApiKey,
    on_broker: By,
    on_controller: By,
}

macro_rules! table {
    ($($key:ident: $on_broker:expr, $on_controller:expr;)*) => {{
        use By::{Controller, Envelope, Node, Nobody, Raft, Shard};
        [$(Row { key: ApiKey::$key, on_broker: $on_broker, on_controller: $on_controller },)*]
    }};
}

/// In the order of their keys.
static TABLE: [Row; ApiKey::COUNT] = table! {
    // API                                 on a broker's listener                        on the controller's
    Produce:                               Shard(produce::start),                        Nobody;
    Fetch:                                 Shard(fetch::start),                          Raft;
    ListOffsets:                           Shard(list_offsets::start),                   Nobody;
    Metadata:                              Shard(metadata::start),                       Nobody;
    OffsetCommit:                          Shard(offsets::commit),                      Nobody;
    OffsetFetch:                           Shard(offset_fetch::start),                  Nobody;
    FindCoordinator:                       Shard(find_coordinator::start),               Nobody;
    JoinGroup:                             Shard(membership::join),                     Nobody;
    Heartbeat:                             Shard(membership::heartbeat),                Nobody;
    LeaveGroup:                            Shard(membership::leave),                    Nobody;
    SyncGroup:                             Shard(membership::sync),                     Nobody;
    DescribeGroups:                        Shard(administration::describe),             Nobody;
    ListGroups:                            Shard(administration::list),                 Nobody;
    SaslHandshake:                         Node(sasl::handshake),                        Node(sasl::handshake);
    ApiVersions:                           Node(api_versions::serve),                    Node(api_versions::serve);
    CreateTopics:                          Controller,                                   Controller;
    DeleteTopics:                          Controller,                                   Controller;
    DeleteRecords:                         Shard(delete_records::start),                 Nobody;
    InitProducerId:                        Shard(init_producer_id::start),               Nobody;
    OffsetForLeaderEpoch:                  Shard(offset_for_leader_epoch::start),        Nobody;
    AddPartitionsToTxn:                    Shard(partitions::add),                       Nobody;
    AddOffsetsToTxn:                       Shard(partitions::add_offsets),               Nobody;
    EndTxn:                                Shard(ending::start),                         Nobody;
    WriteTxnMarkers:                       Shard(write_txn_markers::start),              Nobody;
    TxnOffsetCommit:                       Shard(transactions::offsets::commit),         Nobody;
    DescribeAcls:                          Shard(describe_acls::start),                  Node(describe_acls::serve);
    CreateAcls:                            Controller,                                   Controller;
    DeleteAcls:                            Controller,                                   Controller;
    DescribeConfigs:                       Node(describe_configs::serve),                Node(describe_configs::serve);
    AlterConfigs:                          Shard(alter_configs::start_whole),            Controller;
    AlterReplicaLogDirs:                   Shard(alter_replica_log_dirs::start),         Nobody;
    DescribeLogDirs:                       Shard(describe_log_dirs::start),              Nobody;
    SaslAuthenticate:                      Node(sasl::authenticate),                     Node(sasl::authenticate);
    CreatePartitions:                      Controller,                                   Controller;
    CreateDelegationToken:                 Shard(delegation_tokens::create),             Controller;
    RenewDelegationToken:                  Shard(delegation_tokens::renew),              Controller;
    ExpireDelegationToken:                 Shard(delegation_tokens::expire),             Controller;
    DescribeDelegationToken:               Shard(delegation_tokens::describe),           Node(delegation_tokens::reject_describe);
    DeleteGroups:                          Shard(administration::delete),               Nobody;
    ElectLeaders:                          Controller,                                   Controller;
    IncrementalAlterConfigs:               Shard(alter_configs::start_incremental),      Controller;
    AlterPartitionReassignments:           Controller,                                   Controller;
    ListPartitionReassignments:            Controller,                                   Controller;
    OffsetDelete:                          Shard(offsets::delete),                      Nobody;
    DescribeClientQuotas:                  Shard(describe_client_quotas::start),         Nobody;
    AlterClientQuotas:                     Controller,                                   Controller;
    DescribeUserScramCredentials:          Node(describe_user_scram_credentials::serve), Node(describe_user_scram_credentials::refuse);
    AlterUserScramCredentials:             Controller,                                   Controller;
    Vote:                                  Nobody,                                       Raft;
    BeginQuorumEpoch:                      Nobody,                                       Raft;
    EndQuorumEpoch:                        Nobody,                                       Raft;
    DescribeQuorum:                        Controller,                                   Raft;
    AlterPartition:                        Nobody,                                       Controller;
    UpdateFeatures:                        Controller,                                   Controller;
    Envelope:                              Nobody,                                       Envelope;
    FetchSnapshot:                         Nobody,                                       Raft;
    DescribeCluster:                       Node(describe_cluster::serve),                Node(describe_cluster::serve);
    DescribeProducers:                     Shard(describe_producers::start),             Nobody;
    BrokerRegistration:                    Nobody,                                       Controller;
    BrokerHeartbeat:                       Nobody,                                       Controller;
    UnregisterBroker:                      Controller,                                   Controller;
    DescribeTransactions:                  Shard(transactions::administration::describe), Nobody;
    ListTransactions:                      Shard(transactions::administration::list),    Nobody;
    AllocateProducerIds:                   Nobody,                                       Controller;
    ConsumerGroupHeartbeat:                Shard(membership::consumer_heartbeat),       Nobody;
    ConsumerGroupDescribe:                 Shard(administration::describe_consumers),   Nobody;
    ControllerRegistration:                Nobody,                                       Controller;
    GetTelemetrySubscriptions:             Shard(telemetry::start),                      Nobody;
    PushTelemetry:                         Shard(telemetry::start),                      Nobody;
    AssignReplicasToDirs:                  Nobody,                                       Controller;
    ListConfigResources:                   Shard(list_config_resources::start),          Nobody;
    DescribeTopicPartitions:               Shard(describe_topic_partitions::start),      Nobody;
    ShareGroupHeartbeat:                   Shard(share::heartbeat),                      Nobody;
    ShareGroupDescribe:                    Shard(share::describe),                       Nobody;
    ShareFetch:                            Shard(super::share::fetch),                   Nobody;
    ShareAcknowledge:                      Shard(super::share::acknowledge),             Nobody;
    AddRaftVoter:                          Controller,                                   Raft;
    RemoveRaftVoter:                       Controller,                                   Raft;
    UpdateRaftVoter:                       Nobody,                                       Raft;
    InitializeShareGroupState:             Shard(share_state::initialize),               Nobody;
    ReadShareGroupState:                   Shard(share_state::read),                     Nobody;
    WriteShareGroupState:                  Shard(share_state::write),                    Nobody;
    DeleteShareGroupState:                 Shard(share_state::delete),                   Nobody;
    ReadShareGroupStateSummary:            Shard(share_state::summary),                  Nobody;
    StreamsGroupHeartbeat:                 Shard(streams::heartbeat),                    Nobody;
    StreamsGroupDescribe:                  Shard(streams::describe),                     Nobody;
    DescribeShareGroupOffsets:             Shard(share_offsets::start),                  Nobody;
    AlterShareGroupOffsets:                Shard(share::alter_offsets),                  Nobody;
    DeleteShareGroupOffsets:               Shard(share::delete_offsets),                 Nobody;
    StreamsGroupTopologyDescriptionUpdate: Shard(streams::update_description),           Nobody;
    UnregisterController:                  Controller,                                   Controller;
};

const _: () = {
    let mut place = 0;
    while place < TABLE.len() {
        assert!(TABLE[place].key as i16 == ApiKey::all()[place].key as i16);
        place += 1;
    }
};

/// Who serves an API on such a listener. On the peer seam the controller serves what it does on its own.
#[must_use]
pub fn by(key: ApiKey, kind: ListenerKind) -> By {
    let row = &TABLE[key.place()];
    match kind {
        ListenerKind::Broker => row.on_broker,
        ListenerKind::Controller => row.on_controller,
    }
}

/// Whether an API is built for such a listener: what is not is neither listed nor served.
#[must_use]
pub fn is_built(key: ApiKey, kind: ListenerKind) -> bool {
    !matches!(by(key, kind), By::Nobody)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_api_is_nobodys_exactly_where_kafka_does_not_serve_it() {
        for (row, info) in TABLE.iter().zip(ApiKey::all()) {
            let name = info.name;
            assert_eq!(matches!(row.on_broker, By::Nobody), info.broker.is_none(), "{name}");
            assert_eq!(matches!(row.on_controller, By::Nobody), info.controller.is_none(), "{name}");
        }
    }

    #[test]
    fn brokers_pass_on_what_kafkas_do_to_a_controller_that_serves_it() {
        for (row, info) in TABLE.iter().zip(ApiKey::all()) {
            let is_there = matches!(row.on_controller, By::Controller | By::Raft);
            match row.on_broker {
                By::Controller => assert!(info.forwarded && is_there, "{}", info.name),
                By::Shard(_) if info.forwarded => assert!(is_there, "{}", info.name),
                By::Raft | By::Envelope => panic!("{} is served by the quorum alone", info.name),
                _ => assert!(!(info.forwarded && info.broker.is_some() && is_there), "{}", info.name),
            }
            assert!(!matches!(row.on_controller, By::Shard(_)), "{}", info.name);
        }
    }
}
