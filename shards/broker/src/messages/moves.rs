//! The state that moves to another shard with a connection. `node/moves.rs` decides when to move it.

use protocol::Mono;
use security::sasl::Mechanism;

use super::client::Client;
use super::fetch_session::FetchSession;
use super::ids::CoreId;
use super::telemetry::ClientInstance;

/// A shard's state of a connection that has no request in flight.
pub struct MovedConnection {
    pub(crate) from: CoreId,
    pub(crate) reason: MoveReason,
    pub(crate) state: ConnectionState,
    /// The session of its last Fetch, with the id.
    pub(crate) fetch_session: Option<(i32, FetchSession)>,
    pub(crate) telemetry: Option<ClientInstance>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum MoveReason {
    /// The new shard owns most of what the connection requests.
    Owner,
    /// The old shard has more work than the new one, or more busy clients.
    Load,
}

/// See `Connection` in `connections/` for the fields.
pub(crate) struct ConnectionState {
    pub client: Client,
    pub sasl: Option<SaslSession>,
    pub is_read: bool,
    pub muted_until: Mono,
    pub next_sequence: u32,
    pub unsent: usize,
    pub must_flush: bool,
}

/// A SASL session that expires (KIP-368).
pub(crate) struct SaslSession {
    pub mechanism: Mechanism,
    pub end: Mono,
    pub reauthenticated_at: Option<Mono>,
}

/// Which shards a connection's recent requests went to, in votes.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct Affinity {
    /// For the connection's own shard.
    pub(crate) local: u64,
    /// For all other shards.
    pub(crate) remote: u32,
    /// The shard that has the majority of the remote votes, if one has it (Boyer-Moore).
    pub(crate) candidate: u16,
    /// The candidate's lead over the other remote shards. Like `candidate_votes`, it counts from when the
    /// shard became the candidate.
    pub(crate) candidate_lead: u32,
    pub(crate) candidate_votes: u32,
    /// No shard, not even its own, had two thirds of the votes of its last window.
    pub(crate) was_scattered: bool,
    /// How many counts in a row have found it scattered and busy.
    pub(crate) busy_streak: u8,
    /// The sequence of its next request at this shard's last count.
    pub(crate) counted_sequence: Option<u32>,
    pub(crate) moves_count: u32,
    pub(crate) moved_at: Option<Mono>,
}
