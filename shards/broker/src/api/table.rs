//! The handler of each API, by kind of listener.
//!
//! Request dispatch and the ApiVersions response both derive from this table. The `protocol` crate has the
//! versions, and the listeners on which Kafka supports each API.

use bytes::BytesMut;
use protocol::ApiKey;

use super::groups::{administration, checked, membership, offset_fetch, share, share_offsets, streams};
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
    offset_for_leader_epoch, produce, read_only, sasl, telemetry,
};
use crate::node::ListenerKind;

/// Where a request is handled.
#[derive(Clone, Copy)]
pub enum Handler {
    /// A function that runs on the connection's shard.
    Shard(fn(&mut Cx<'_>, BytesMut) -> Outcome),
    /// Like `Shard`, for many groups or transactional ids. A large request may wait (`sliced_queue`).
    Sliced(fn(&mut Cx<'_>, BytesMut) -> Outcome),
    /// A function that can run on any core.
    Node(fn(&mut NodeCx<'_>, &[u8]) -> Outcome),
    /// A function that only reads the metadata and the config. It runs inline, or in a job if it is large.
    ReadOnly(read_only::Serve),
    /// The active controller, to which brokers forward the request (KIP-590).
    Controller,
    /// The state machine of the metadata log.
    Raft,
    /// The handler of the wrapped request (KIP-590).
    Envelope,
    /// Kafka does not support the API on this listener either.
    Unsupported,
}

struct Row {
    key: ApiKey,
    on_broker: Handler,
    on_controller: Handler,
}

macro_rules! table {
    ($($key:ident: $on_broker:expr, $on_controller:expr;)*) => {{
        use Handler::{Controller, Envelope, Node, Raft, ReadOnly, Shard, Sliced, Unsupported};
        [$(Row { key: ApiKey::$key, on_broker: $on_broker, on_controller: $on_controller },)*]
    }};
}

/// Sorted by API key.
static TABLE: [Row; ApiKey::COUNT] = table! {
    // API                                 on a broker's listener                        on the controller's
    Produce:                               Shard(produce::start),                        Unsupported;
    Fetch:                                 Shard(fetch::start),                          Raft;
    ListOffsets:                           Shard(list_offsets::start),                   Unsupported;
    Metadata:                              ReadOnly(metadata::serve),                    Unsupported;
    OffsetCommit:                          Shard(checked::start),                       Unsupported;
    OffsetFetch:                           Sliced(offset_fetch::start),                 Unsupported;
    FindCoordinator:                       Shard(find_coordinator::start),               Unsupported;
    JoinGroup:                             Shard(membership::join),                     Unsupported;
    Heartbeat:                             Shard(membership::heartbeat),                Unsupported;
    LeaveGroup:                            Shard(membership::leave),                    Unsupported;
    SyncGroup:                             Shard(membership::sync),                     Unsupported;
    DescribeGroups:                        Sliced(administration::describe),            Unsupported;
    ListGroups:                            Shard(administration::list),                 Unsupported;
    SaslHandshake:                         Node(sasl::handshake),                        Node(sasl::handshake);
    ApiVersions:                           Node(api_versions::serve),                    Node(api_versions::serve);
    CreateTopics:                          Controller,                                   Controller;
    DeleteTopics:                          Controller,                                   Controller;
    DeleteRecords:                         Shard(delete_records::start),                 Unsupported;
    InitProducerId:                        Shard(init_producer_id::start),               Unsupported;
    OffsetForLeaderEpoch:                  Shard(offset_for_leader_epoch::start),        Unsupported;
    AddPartitionsToTxn:                    Shard(partitions::add),                       Unsupported;
    AddOffsetsToTxn:                       Shard(partitions::add_offsets),               Unsupported;
    EndTxn:                                Shard(ending::start),                         Unsupported;
    WriteTxnMarkers:                       Shard(write_txn_markers::start),              Unsupported;
    TxnOffsetCommit:                       Shard(checked::start),                       Unsupported;
    DescribeAcls:                          ReadOnly(describe_acls::serve),               ReadOnly(describe_acls::serve);
    CreateAcls:                            Controller,                                   Controller;
    DeleteAcls:                            Controller,                                   Controller;
    DescribeConfigs:                       ReadOnly(describe_configs::serve),            ReadOnly(describe_configs::serve);
    AlterConfigs:                          Shard(alter_configs::start),                   Controller;
    AlterReplicaLogDirs:                   Shard(alter_replica_log_dirs::start),         Unsupported;
    DescribeLogDirs:                       Shard(describe_log_dirs::start),              Unsupported;
    SaslAuthenticate:                      Node(sasl::authenticate),                     Node(sasl::authenticate);
    CreatePartitions:                      Controller,                                   Controller;
    CreateDelegationToken:                 Shard(delegation_tokens::create),             Controller;
    RenewDelegationToken:                  Shard(delegation_tokens::renew),              Controller;
    ExpireDelegationToken:                 Shard(delegation_tokens::expire),             Controller;
    DescribeDelegationToken:               Shard(delegation_tokens::describe),           Node(delegation_tokens::reject_describe);
    DeleteGroups:                          Sliced(administration::delete),              Unsupported;
    ElectLeaders:                          Controller,                                   Controller;
    IncrementalAlterConfigs:               Shard(alter_configs::start),                  Controller;
    AlterPartitionReassignments:           Controller,                                   Controller;
    ListPartitionReassignments:            Controller,                                   Controller;
    OffsetDelete:                          Shard(checked::start),                       Unsupported;
    DescribeClientQuotas:                  ReadOnly(describe_client_quotas::serve),      Unsupported;
    AlterClientQuotas:                     Controller,                                   Controller;
    DescribeUserScramCredentials:          ReadOnly(describe_user_scram_credentials::serve), Node(describe_user_scram_credentials::reject);
    AlterUserScramCredentials:             Controller,                                   Controller;
    Vote:                                  Unsupported,                                       Raft;
    BeginQuorumEpoch:                      Unsupported,                                       Raft;
    EndQuorumEpoch:                        Unsupported,                                       Raft;
    DescribeQuorum:                        Controller,                                   Raft;
    AlterPartition:                        Unsupported,                                       Controller;
    UpdateFeatures:                        Controller,                                   Controller;
    Envelope:                              Unsupported,                                       Envelope;
    FetchSnapshot:                         Unsupported,                                       Raft;
    DescribeCluster:                       Node(describe_cluster::serve),                Node(describe_cluster::serve);
    DescribeProducers:                     Shard(describe_producers::start),             Unsupported;
    BrokerRegistration:                    Unsupported,                                       Controller;
    BrokerHeartbeat:                       Unsupported,                                       Controller;
    UnregisterBroker:                      Controller,                                   Controller;
    DescribeTransactions:                  Sliced(checked::start),                      Unsupported;
    ListTransactions:                      Shard(transactions::administration::list),    Unsupported;
    AllocateProducerIds:                   Unsupported,                                       Controller;
    ConsumerGroupHeartbeat:                Shard(membership::consumer_heartbeat),       Unsupported;
    ConsumerGroupDescribe:                 Sliced(administration::describe_consumers),  Unsupported;
    ControllerRegistration:                Unsupported,                                       Controller;
    GetTelemetrySubscriptions:             Shard(telemetry::start),                      Unsupported;
    PushTelemetry:                         Shard(telemetry::start),                      Unsupported;
    AssignReplicasToDirs:                  Unsupported,                                       Controller;
    ListConfigResources:                   ReadOnly(list_config_resources::serve),       Unsupported;
    DescribeTopicPartitions:               ReadOnly(describe_topic_partitions::serve),   Unsupported;
    ShareGroupHeartbeat:                   Shard(share::heartbeat),                      Unsupported;
    ShareGroupDescribe:                    Sliced(share::describe),                     Unsupported;
    ShareFetch:                            Shard(super::share::start),                   Unsupported;
    ShareAcknowledge:                      Shard(super::share::start),                   Unsupported;
    AddRaftVoter:                          Controller,                                   Raft;
    RemoveRaftVoter:                       Controller,                                   Raft;
    UpdateRaftVoter:                       Unsupported,                                       Raft;
    InitializeShareGroupState:             Shard(share_state::initialize),               Unsupported;
    ReadShareGroupState:                   Shard(share_state::read),                     Unsupported;
    WriteShareGroupState:                  Shard(share_state::write),                    Unsupported;
    DeleteShareGroupState:                 Shard(share_state::delete),                   Unsupported;
    ReadShareGroupStateSummary:            Shard(share_state::summary),                  Unsupported;
    StreamsGroupHeartbeat:                 Shard(streams::heartbeat),                    Unsupported;
    StreamsGroupDescribe:                  Sliced(streams::describe),                   Unsupported;
    DescribeShareGroupOffsets:             Sliced(share_offsets::start),                Unsupported;
    AlterShareGroupOffsets:                Shard(share::alter_offsets),                  Unsupported;
    DeleteShareGroupOffsets:               Shard(share::delete_offsets),                 Unsupported;
    StreamsGroupTopologyDescriptionUpdate: Shard(streams::update_description),           Unsupported;
    UnregisterController:                  Controller,                                   Controller;
};

const _: () = {
    let mut place = 0;
    while place < TABLE.len() {
        assert!(TABLE[place].key as i16 == ApiKey::all()[place].key as i16);
        place += 1;
    }
};

/// Looks up the handler. Requests from this node's shards to the controller use the controller listener's
/// handlers.
#[must_use]
pub fn by(key: ApiKey, kind: ListenerKind) -> Handler {
    let row = &TABLE[key.index()];
    match kind {
        ListenerKind::Broker => row.on_broker,
        ListenerKind::Controller => row.on_controller,
    }
}

/// Whether the API has a handler on this kind of listener. ApiVersions lists only those.
#[must_use]
pub fn is_implemented(key: ApiKey, kind: ListenerKind) -> bool {
    !matches!(by(key, kind), Handler::Unsupported)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn api_is_unsupported_on_the_same_listeners_as_in_kafka() {
        for (row, info) in TABLE.iter().zip(ApiKey::all()) {
            let name = info.name;
            assert_eq!(matches!(row.on_broker, Handler::Unsupported), info.broker.is_none(), "{name}");
            assert_eq!(
                matches!(row.on_controller, Handler::Unsupported),
                info.controller.is_none(),
                "{name}"
            );
        }
    }

    #[test]
    fn broker_forwards_the_same_apis_as_kafka() {
        for (row, info) in TABLE.iter().zip(ApiKey::all()) {
            let is_there = matches!(row.on_controller, Handler::Controller | Handler::Raft);
            match row.on_broker {
                Handler::Controller => assert!(info.forwarded && is_there, "{}", info.name),
                Handler::Shard(_) if info.forwarded => assert!(is_there, "{}", info.name),
                Handler::Raft | Handler::Envelope => panic!("{} is served by the quorum alone", info.name),
                _ => assert!(!(info.forwarded && info.broker.is_some() && is_there), "{}", info.name),
            }
            assert!(!matches!(row.on_controller, Handler::Shard(_) | Handler::Sliced(_)), "{}", info.name);
        }
    }
}
