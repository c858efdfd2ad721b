//! Identifiers that route a message: connections, cores, partitions, requests and operations in flight.

use protocol::{PartitionIndex, Uuid};

/// A connection of this core. The low half is a slot and the high half that slot's generation, so a late
/// event of a closed connection matches no open one.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Debug)]
pub struct ConnId(pub u64);

/// The shards are 0 to n-1, the quorum's core is n.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Debug)]
pub struct CoreId(pub u16);

/// A listener's index in `listeners`. Listeners added at run time get the following numbers.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Debug)]
pub struct ListenerId(pub u16);

/// The module that started an operation. The completion is routed to it alone.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Debug)]
#[repr(u8)]
pub enum Issuer {
    /// The completion is ignored.
    Untracked,
    Partition,
    /// A client request.
    Request,
    /// Broker registration, heartbeats, and the watchdog's requests.
    Lifecycle,
    /// AssignReplicasToDirs.
    Assignments,
    /// Automatic topic creation.
    AutoCreate,
    /// AllocateProducerIds.
    ProducerIds,
    /// The metadata log.
    Quorum,
    /// The coordinators' host: loads, appends and transaction markers.
    Coordinator,
    /// The verification of a TxnOffsetCommit.
    CommitVerification,
    /// Transactions that were open in a log when it was opened.
    InDoubt,
    /// Requests to share coordinators.
    Persister,
    /// A share-partition.
    Share,
    /// Replica fetchers and AlterPartition.
    Replicas,
    /// Connections to other nodes.
    Links,
    /// Tiered storage: `__remote_log_metadata`, copies and deletions.
    Tiered,
}

/// Identifies an operation in flight and its issuer; the completion carries the same token. Unique per core
/// and run.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Token(u64);

impl Token {
    /// For an operation whose completion is ignored.
    pub const NONE: Self = Self(0);
    const NUMBER_BITS: u32 = 56;

    /// The `number`th operation of a core.
    #[must_use]
    pub fn new(issuer: Issuer, number: u64) -> Self {
        debug_assert!(number >> Self::NUMBER_BITS == 0);
        Self((issuer as u64) << Self::NUMBER_BITS | number)
    }

    #[must_use]
    pub fn issuer(self) -> Issuer {
        const ALL: &[Issuer] = &[
            Issuer::Untracked,
            Issuer::Partition,
            Issuer::Request,
            Issuer::Lifecycle,
            Issuer::Assignments,
            Issuer::AutoCreate,
            Issuer::ProducerIds,
            Issuer::Quorum,
            Issuer::Coordinator,
            Issuer::CommitVerification,
            Issuer::InDoubt,
            Issuer::Persister,
            Issuer::Share,
            Issuer::Replicas,
            Issuer::Links,
            Issuer::Tiered,
        ];
        ALL[(self.0 >> Self::NUMBER_BITS) as usize]
    }
}

impl std::fmt::Debug for Token {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:?}#{}", self.issuer(), self.0 & ((1 << Self::NUMBER_BITS) - 1))
    }
}

/// A partition, by topic id.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Debug)]
pub struct PartitionKey {
    pub topic: Uuid,
    pub partition: PartitionIndex,
}

impl PartitionKey {
    /// A hash that is the same on all nodes, and consecutive for the partitions of a topic.
    #[inline]
    #[must_use]
    pub fn mixed(self) -> u64 {
        let id = u128::from_be_bytes(self.topic.0);
        let mixed = (id as u64 ^ (id >> 64) as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32;
        mixed.wrapping_add(self.partition.0 as u64)
    }
}

/// A pending client request, on the core of its connection.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct RequestRef {
    pub conn: ConnId,
    /// Counts the requests of that connection from 0.
    pub sequence: u32,
}

/// The return address of a request between shards.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Requester {
    pub kind: RequesterKind,
    /// Tells the requests of one requester apart. For a client, the index of the partition's entry in its
    /// request.
    pub row: u32,
    pub core: CoreId,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum RequesterKind {
    /// A client request: a [`RequestRef`], flattened to save its padding.
    Client { conn: ConnId, sequence: u32 },
    /// An internal caller, such as a coordinator.
    Internal(Token),
    /// A fetch session, which only waits for idle partitions. `row` is the index of its member.
    FetchSession { id: i32 },
}

const _: () = assert!(size_of::<Requester>() == 24);

impl Requester {
    /// One idle partition of a fetch session.
    #[must_use]
    pub fn of_session(core: CoreId, id: i32, index: u32) -> Self {
        Self { kind: RequesterKind::FetchSession { id }, row: index, core }
    }

    /// One partition's entry in a client request.
    #[must_use]
    pub fn row_of(core: CoreId, RequestRef { conn, sequence }: RequestRef, row: u32) -> Self {
        Self { kind: RequesterKind::Client { conn, sequence }, row, core }
    }
}
