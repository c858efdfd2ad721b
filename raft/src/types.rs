//! The quorum's basic types: replica keys, endpoints, voter sets and log positions.
//!
//! They do not depend on roles, messages or files.
//!
//! - A zero directory id means "not known": such a key matches every replica with its id, as with static
//!   voters.
//! - A voter set is sorted by id and holds each id once.

use std::sync::Arc;

use protocol::{BrokerId, LeaderEpoch, Offset, Uuid};

/// One incarnation of a node's metadata log: the node id and the id of the directory that holds the log.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct ReplicaKey {
    /// `node.id`.
    pub id: BrokerId,
    /// `directory.id` of `meta.properties`; zero when not known.
    pub directory: Uuid,
}

impl ReplicaKey {
    /// The key of a node whose directory is not known.
    #[must_use]
    pub fn of(id: BrokerId) -> Self {
        Self { id, directory: Uuid::ZERO }
    }

    /// Whether this key matches `other`. A key without a directory id matches any replica with its node id.
    #[must_use]
    pub fn names(self, other: Self) -> bool {
        self.id == other.id && (self.directory.is_zero() || self.directory == other.directory)
    }
}

/// A position in a log: the end offset of a prefix and the epoch of its last record. Orders by epoch first,
/// which is how two logs are compared in an election.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct LogPosition {
    /// Epoch of the last record before `end`.
    pub epoch: LeaderEpoch,
    /// Exclusive end offset.
    pub end: Offset,
}

/// A snapshot is named by the log position it replaces.
pub type SnapshotId = LogPosition;

impl LogPosition {
    /// The id of the snapshot that formatting writes. It is never replicated: the first leader copies its
    /// records into the log.
    pub const BOOTSTRAP: Self = Self { epoch: LeaderEpoch(0), end: Offset(0) };
}

/// One listener of a controller.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Endpoint {
    /// Listener name, upper case.
    pub name: String,
    /// Host name or address.
    pub host: String,
    /// TCP port.
    pub port: u16,
}

/// The listeners of one controller; cheap to clone.
#[derive(Clone, Eq, Debug, Default)]
pub struct Endpoints(Option<Arc<[Endpoint]>>);

/// Ignores order, because Kafka writes endpoints in hash map order.
impl PartialEq for Endpoints {
    fn eq(&self, other: &Self) -> bool {
        let ours = self.list();
        let theirs = other.list();
        let covers = |all: &[Endpoint], some: &[Endpoint]| some.iter().all(|one| all.contains(one));
        ours.len() == theirs.len() && covers(ours, theirs) && covers(theirs, ours)
    }
}

impl Endpoints {
    /// No listener known.
    pub const EMPTY: Self = Self(None);

    /// An empty list yields [`Self::EMPTY`].
    #[must_use]
    pub fn new(list: Vec<Endpoint>) -> Self {
        if list.is_empty() { Self::EMPTY } else { Self(Some(list.into())) }
    }

    #[must_use]
    pub fn list(&self) -> &[Endpoint] {
        self.0.as_deref().unwrap_or(&[])
    }

    /// Returns the endpoint with this listener name.
    #[must_use]
    pub fn get(&self, listener: &str) -> Option<&Endpoint> {
        self.list().iter().find(|endpoint| endpoint.name == listener)
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_none()
    }
}

/// A replica that votes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Voter {
    pub key: ReplicaKey,
    pub endpoints: Endpoints,
    /// Lowest `kraft.version` that the voter supports.
    pub kraft_version_min: i16,
    /// Highest `kraft.version` that the voter supports.
    pub kraft_version_max: i16,
}

/// The replicas that vote; cheap to clone.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct VoterSet(Option<Arc<[Voter]>>);

impl VoterSet {
    /// No voter known: an observer that has not read the voters from the log yet.
    pub const EMPTY: Self = Self(None);

    /// Sorts the voters by id and keeps the first of any duplicates.
    #[must_use]
    pub fn new(mut voters: Vec<Voter>) -> Self {
        voters.sort_by_key(|voter| voter.key.id);
        voters.dedup_by_key(|voter| voter.key.id);
        if voters.is_empty() { Self::EMPTY } else { Self(Some(voters.into())) }
    }

    /// All voters in ascending id order.
    #[must_use]
    pub fn list(&self) -> &[Voter] {
        self.0.as_deref().unwrap_or(&[])
    }

    /// The voter with that id.
    #[must_use]
    pub fn get(&self, id: BrokerId) -> Option<&Voter> {
        self.list().iter().find(|voter| voter.key.id == id)
    }

    /// Whether `replica` is a voter, by node id and directory id.
    #[must_use]
    pub fn contains(&self, replica: ReplicaKey) -> bool {
        self.get(replica.id).is_some_and(|voter| voter.key.names(replica))
    }

    /// Whether `replica` is the only voter.
    #[must_use]
    pub fn is_only(&self, replica: ReplicaKey) -> bool {
        self.list().len() == 1 && self.contains(replica)
    }

    /// Returns the voter's endpoints, which are empty for an unknown id.
    #[must_use]
    pub fn endpoints(&self, id: BrokerId) -> Endpoints {
        self.get(id).map_or_default(|voter| voter.endpoints.clone())
    }

    /// Returns a copy in which `voter` replaces the entry with the same key, or `None` if there is no such
    /// entry.
    #[must_use]
    pub fn updated(&self, voter: &Voter) -> Option<Self> {
        if !self.contains(voter.key) {
            return None;
        }
        let mut list = self.list().to_vec();
        for entry in &mut list {
            if entry.key.id == voter.key.id {
                *entry = voter.clone();
            }
        }
        Some(Self::new(list))
    }

    /// Returns a copy with `voter` added, or `None` if its id is already in the set.
    #[must_use]
    pub fn added(&self, voter: Voter) -> Option<Self> {
        if self.get(voter.key.id).is_some() {
            return None;
        }
        let mut list = self.list().to_vec();
        list.push(voter);
        Some(Self::new(list))
    }

    /// Returns a copy without `replica`, or `None` if it is not a voter or is the last voter.
    #[must_use]
    pub fn removed(&self, replica: ReplicaKey) -> Option<Self> {
        if !self.contains(replica) || self.list().len() == 1 {
            return None;
        }
        Some(Self::new(self.list().iter().filter(|voter| voter.key.id != replica.id).cloned().collect()))
    }
}

/// The current leader and epoch, as known to this node.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LeaderAndEpoch {
    /// The leader, when known.
    pub leader: Option<BrokerId>,
    pub epoch: LeaderEpoch,
}
