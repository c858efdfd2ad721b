//! Broker and controller registrations, and changes to them.
//!
//! Sessions and heartbeats are handled by the controller.

use std::collections::BTreeSet;

use protocol::{BrokerEpoch, BrokerId, Uuid};

/// One address a node listens on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint {
    /// The listener's name.
    pub listener: String,
    /// The advertised host.
    pub host: String,
    /// The advertised port.
    pub port: u16,
    /// `SecurityProtocol` as a number: 0 PLAINTEXT, 1 SSL, 2 SASL_PLAINTEXT, 3 SASL_SSL.
    pub security_protocol: i16,
}

/// The levels of one feature a node can run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SupportedFeature {
    /// The feature's name.
    pub name: String,
    /// The lowest level.
    pub min: i16,
    /// The highest level.
    pub max: i16,
}

/// A broker's registration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Broker {
    /// `node.id`.
    pub id: BrokerId,
    /// The offset of the record that registered this incarnation, which the broker sends as `brokerEpoch`.
    pub epoch: BrokerEpoch,
    /// A random id that the broker generates at each start.
    pub incarnation: Uuid,
    /// In the order of the registration request.
    pub endpoints: Vec<Endpoint>,
    /// In the order of the registration request.
    pub features: Vec<SupportedFeature>,
    /// `broker.rack`.
    pub rack: Option<String>,
    /// Fenced brokers lead nothing and are not shown to clients.
    pub fenced: bool,
    /// Set after the broker requests shutdown, while its leaderships move away.
    pub in_controlled_shutdown: bool,
    /// The ids of the broker's online log dirs (KIP-858).
    pub log_dirs: Vec<Uuid>,
    /// The log dirs that take no new replicas; `None` until the broker has reported them (KIP-1066).
    pub cordoned: Option<Vec<Uuid>>,
    /// Used by the ZooKeeper migration. Corelog always writes false.
    pub migrating_zk: bool,
}

impl Broker {
    /// Neither fenced nor shutting down: may lead, and is shown to clients.
    #[must_use]
    pub fn is_active(&self) -> bool {
        !self.fenced && !self.in_controlled_shutdown
    }

    /// Returns the online log dirs that are not cordoned.
    pub fn open_dirs(&self) -> impl Iterator<Item = Uuid> {
        // Use a set, because the broker's requests can make both lists arbitrarily long.
        let cordoned: BTreeSet<Uuid> = self.cordoned.iter().flatten().copied().collect();
        self.log_dirs.iter().copied().filter(move |dir| !cordoned.contains(dir))
    }

    /// Whether all of the broker's log dirs are cordoned.
    #[must_use]
    pub fn is_cordoned(&self) -> bool {
        let count = self.cordoned.as_ref().map_or(0, Vec::len);
        (1..=count).contains(&self.log_dirs.len()) && self.open_dirs().next().is_none()
    }

    #[must_use]
    pub fn endpoint(&self, listener: &str) -> Option<&Endpoint> {
        self.endpoints.iter().find(|e| e.listener == listener)
    }

    /// Returns the range of levels that the broker supports for a feature.
    #[must_use]
    pub fn feature(&self, name: &str) -> Option<&SupportedFeature> {
        self.features.iter().find(|f| f.name == name)
    }

    /// Whether a replica in `dir` is online on this broker. `UNASSIGNED` and `MIGRATING` count as online, and
    /// so does any dir if the broker registered none. `LOST` never does.
    #[must_use]
    pub fn has_online_dir(&self, dir: Uuid) -> bool {
        use crate::topics::directory::{LOST, MIGRATING, UNASSIGNED};
        dir != LOST
            && (self.log_dirs.is_empty()
                || dir == UNASSIGNED
                || dir == MIGRATING
                || self.log_dirs.contains(&dir))
    }

    /// This registration after `change`.
    #[must_use]
    pub fn merge(&self, change: &BrokerChange) -> Self {
        let mut next = self.clone();
        if let Some(fenced) = change.fenced {
            next.fenced = fenced;
        }
        if let Some(going) = change.in_controlled_shutdown {
            next.in_controlled_shutdown = going;
        }
        if let Some(dirs) = &change.log_dirs {
            next.log_dirs.clone_from(dirs);
        }
        if let Some(cordoned) = &change.cordoned {
            next.cordoned = Some(cordoned.clone());
        }
        next
    }
}

/// The fields of a `BrokerRegistrationChangeRecord`. `None` leaves a field as it is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokerChange {
    pub id: BrokerId,
    /// A change for a different broker epoch is rejected.
    pub epoch: BrokerEpoch,
    pub fenced: Option<bool>,
    pub in_controlled_shutdown: Option<bool>,
    /// The log dirs that are online from here on; never empty in a record that changes them.
    pub log_dirs: Option<Vec<Uuid>>,
    /// The log dirs that are cordoned from here on.
    pub cordoned: Option<Vec<Uuid>>,
}

impl BrokerChange {
    /// Returns an empty change.
    #[must_use]
    pub fn of(id: BrokerId, epoch: BrokerEpoch) -> Self {
        Self { id, epoch, fenced: None, in_controlled_shutdown: None, log_dirs: None, cordoned: None }
    }
}

/// A controller's registration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Controller {
    /// `node.id`.
    pub id: BrokerId,
    /// A random id that the controller generates at each start.
    pub incarnation: Uuid,
    /// Used only by the ZooKeeper migration.
    pub zk_migration_ready: bool,
    /// In the order of the registration request.
    pub endpoints: Vec<Endpoint>,
    /// In the order of the registration request.
    pub features: Vec<SupportedFeature>,
}

impl Controller {
    /// Returns the range of levels that the controller supports for a feature.
    #[must_use]
    pub fn feature(&self, name: &str) -> Option<&SupportedFeature> {
        self.features.iter().find(|f| f.name == name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    // A quadratic comparison of these lists would take a minute of CPU time.
    #[test]
    fn a_broker_may_cordon_as_many_log_dirs_as_a_request_can_name() {
        let dirs: Vec<Uuid> = (0..200_000_u128).map(|n| Uuid(n.to_be_bytes())).collect();
        let mut broker = Broker {
            id: BrokerId(1),
            epoch: BrokerEpoch(1),
            incarnation: Uuid::ZERO,
            endpoints: Vec::new(),
            features: Vec::new(),
            rack: None,
            fenced: true,
            in_controlled_shutdown: false,
            log_dirs: dirs.clone(),
            cordoned: Some(dirs.iter().rev().copied().collect()),
            migrating_zk: false,
        };
        assert_eq!(broker.open_dirs().next(), None);
        broker.cordoned = Some(dirs[..199_999].to_vec());
        assert!(broker.open_dirs().eq([dirs[199_999]]));
    }
}
