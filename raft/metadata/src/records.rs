//! The records of the metadata log as owned values, and the version each is written in.
//!
//! The version follows from the finalised metadata.version and, for a broker's change, from what it changes;
//! all versions can be read. Serialization is in [`crate::wire`].

use crate::access::{Acl, DelegationToken, QuotaEntity, ScramCredential, ScramKey};
use crate::cluster::{Broker, BrokerChange, Controller};
use crate::features::MetadataVersion;
use crate::topics::{Partition, PartitionChange};
use protocol::{BrokerEpoch, BrokerId, PartitionIndex, ProducerId, Uuid};
use std::fmt;
use std::sync::Arc;

/// One record of `__cluster_metadata`, control records aside.
#[derive(Clone, Debug, PartialEq)]
pub enum Record {
    /// Registers a broker or updates its registration.
    RegisterBroker(Arc<Broker>),
    /// Removes a broker's registration.
    UnregisterBroker { id: BrokerId, epoch: BrokerEpoch },
    /// Creates a topic. Its partition records follow.
    Topic { name: Arc<str>, id: Uuid },
    /// A partition, new or as a snapshot holds it.
    Partition { topic: Uuid, index: PartitionIndex, partition: Arc<Partition> },
    /// A dynamic config set, or deleted when `value` is `None`.
    Config { resource: Resource, key: String, value: Option<String> },
    /// A partition changed.
    PartitionChange(Box<PartitionChange>),
    /// A legacy record, superseded by `BrokerChange`.
    FenceBroker { id: BrokerId, epoch: BrokerEpoch },
    /// A legacy record, superseded by `BrokerChange`.
    UnfenceBroker { id: BrokerId, epoch: BrokerEpoch },
    /// Deletes a topic with its partitions and configs.
    RemoveTopic { id: Uuid },
    /// Creates or renews a delegation token.
    DelegationToken(Arc<DelegationToken>),
    /// Sets a SCRAM credential.
    ScramCredential { key: ScramKey, credential: Arc<ScramCredential> },
    /// Finalises a feature level. Level 0 disables the feature.
    FeatureLevel { name: String, level: i16 },
    /// A client quota set, or removed when `value` is `None`.
    ClientQuota { entity: QuotaEntity, key: String, value: Option<f64> },
    /// Producer ids below `next` are allocated.
    ProducerIds {
        /// The broker that received the block, or -1 in a snapshot.
        broker: BrokerId,
        epoch: BrokerEpoch,
        /// The first unallocated id.
        next: ProducerId,
    },
    /// A broker's registration changed.
    BrokerChange(Box<BrokerChange>),
    /// An access control entry.
    Acl { id: Uuid, acl: Arc<Acl> },
    /// Deletes an ACL.
    RemoveAcl { id: Uuid },
    /// Only advances the committed offset and its timestamp.
    NoOp,
    /// The state of the ZooKeeper migration.
    ZkMigrationState {
        /// 0 none, 4 after the migration.
        state: i8,
    },
    /// Deletes a SCRAM credential.
    RemoveScram { key: ScramKey },
    /// Starts a metadata transaction. Its records take effect at `EndTransaction`.
    BeginTransaction { name: Option<String> },
    /// Commits the open transaction.
    EndTransaction,
    /// Discards the open transaction.
    AbortTransaction { reason: Option<String> },
    /// Deletes a delegation token.
    RemoveDelegationToken { id: String },
    /// A controller registered.
    RegisterController(Arc<Controller>),
    /// Clears the ELR of one topic, or of all topics if the name is empty.
    ClearElr {
        /// The topic's name.
        topic: String,
    },
    /// Removes a controller's registration.
    UnregisterController { id: BrokerId },
}

impl Record {
    /// Returns the record's type id on disk.
    #[must_use]
    pub fn kind(&self) -> u32 {
        match self {
            Self::RegisterBroker(_) => 0,
            Self::UnregisterBroker { .. } => 1,
            Self::Topic { .. } => 2,
            Self::Partition { .. } => 3,
            Self::Config { .. } => 4,
            Self::PartitionChange(_) => 5,
            Self::FenceBroker { .. } => 7,
            Self::UnfenceBroker { .. } => 8,
            Self::RemoveTopic { .. } => 9,
            Self::DelegationToken(_) => 10,
            Self::ScramCredential { .. } => 11,
            Self::FeatureLevel { .. } => 12,
            Self::ClientQuota { .. } => 14,
            Self::ProducerIds { .. } => 15,
            Self::BrokerChange(_) => 17,
            Self::Acl { .. } => 18,
            Self::RemoveAcl { .. } => 19,
            Self::NoOp => 20,
            Self::ZkMigrationState { .. } => 21,
            Self::RemoveScram { .. } => 22,
            Self::BeginTransaction { .. } => 23,
            Self::EndTransaction => 24,
            Self::AbortTransaction { .. } => 25,
            Self::RemoveDelegationToken { .. } => 26,
            Self::RegisterController(_) => 27,
            Self::ClearElr { .. } => 28,
            Self::UnregisterController { .. } => 29,
        }
    }

    /// Returns the record version to write at the metadata.version `level`.
    #[must_use]
    pub fn version(&self, level: MetadataVersion) -> i16 {
        match self {
            Self::RegisterBroker(_) => level.register_broker_record_version(),
            Self::Partition { .. } => level.partition_record_version(),
            Self::PartitionChange(_) => level.partition_change_record_version(),
            Self::BrokerChange(change) => match **change {
                BrokerChange { cordoned: Some(_), .. } => 3,
                BrokerChange { log_dirs: Some(_), .. } => 2,
                BrokerChange { in_controlled_shutdown: Some(_), .. } => 1,
                _ => 0,
            },
            _ => 0,
        }
    }
}

/// A config resource.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Resource {
    pub kind: ResourceKind,
    /// The name; empty for the default of all brokers.
    pub name: String,
}

/// `ConfigResource.Type` as the number on the wire; numbers that are not named here are kept.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ResourceKind(pub i8);

impl ResourceKind {
    pub const TOPIC: Self = Self(2);
    /// A broker, or all of them.
    pub const BROKER: Self = Self(4);
    /// The loggers of a broker; never in the log.
    pub const BROKER_LOGGER: Self = Self(8);
    /// A client metrics subscription.
    pub const CLIENT_METRICS: Self = Self(16);
    pub const GROUP: Self = Self(32);

    /// Kafka's name, `None` for a number it does not know.
    #[must_use]
    pub fn name(self) -> Option<&'static str> {
        Some(match self {
            Self::TOPIC => "TOPIC",
            Self::BROKER => "BROKER",
            Self::BROKER_LOGGER => "BROKER_LOGGER",
            Self::CLIENT_METRICS => "CLIENT_METRICS",
            Self::GROUP => "GROUP",
            _ => return None,
        })
    }
}

impl fmt::Debug for ResourceKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.name() {
            Some(name) => f.write_str(name),
            None => write!(f, "{}", self.0),
        }
    }
}

impl Resource {
    /// The topic's configs.
    #[must_use]
    pub fn topic(name: &str) -> Self {
        Self { kind: ResourceKind::TOPIC, name: name.to_owned() }
    }

    /// One broker's configs.
    #[must_use]
    pub fn broker(id: BrokerId) -> Self {
        Self { kind: ResourceKind::BROKER, name: id.to_string() }
    }

    /// The default of all brokers.
    #[must_use]
    pub fn cluster() -> Self {
        Self { kind: ResourceKind::BROKER, name: String::new() }
    }
}
