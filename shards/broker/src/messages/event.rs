//! The input of a core: the closed list of events.
//!
//! The event loop turns completions, readiness and messages of other cores into events and delivers them one
//! by one. An event owns its data and knows nothing of rings or sockets beyond a connection id.

use std::net::SocketAddr;

use bytes::{Bytes, BytesMut};
use protocol::{BrokerId, Mono};
use storage::store::StoreResult;

use super::ids::{ConnId, CoreId, ListenerId, Token};
use super::io::IoResult;
use super::job::JobResult;
use super::mesh::Mesh;
use super::moves::MovedConnection;
use super::peer::{DialError, PeerError, PeerRequest};
use super::security::SecurityUpdate;

pub enum Event {
    /// Binds a listener id to its name. Precedes the listener's first connection.
    ListenerAdded { listener: ListenerId, name: Box<str> },
    /// Security settings that the I/O layer has resolved.
    Security(SecurityUpdate),
    /// The acceptor assigned a connection to this core. Nothing has been read from it yet.
    Accepted { conn: ConnId, listener: ListenerId, address: SocketAddr },
    /// Follows `Accepted` at once if the client has authenticated with a TLS certificate.
    Certified { conn: ConnId, user: String },
    /// A connection has arrived by `Effect::Move`, under a new id. If it could not leave, it comes back under
    /// its old id.
    Moved { conn: ConnId, moved: Box<MovedConnection> },
    /// The share of a CPU that this core has recently used. Repeated every `LOAD_INTERVAL_MS` while the core
    /// has work.
    Load { busy_percent: u8 },
    /// Completes `Effect::Dial`. From here on the connection is like an accepted one.
    Dialed { token: Token, result: Result<ConnId, DialError> },
    /// The connection's frames that follow in this pass could have been read at `since`.
    Waited { conn: ConnId, since: Mono },
    /// A response to this follower has needed retransmissions for this time. Its next request follows.
    Retransmitted { follower: BrokerId, from: Mono, to: Mono },
    /// A whole frame without its size prefix. It is not empty and, for a request, within
    /// `socket.request.max.bytes`.
    Frame { conn: ConnId, frame: BytesMut },
    /// The client shut down its sending side and may still read. The machine closes the connection after the
    /// last pending response; only `Closed` follows.
    InputClosed { conn: ConnId },
    /// Either side closed the connection. The last event with this id.
    Closed { conn: ConnId },
    /// Completes `Effect::Drain` or `Effect::Flush`.
    Drained { conn: ConnId },
    /// Completes `Effect::Append`. The emptied list is returned for reuse.
    Appended { token: Token, result: IoResult<()>, buffers: Vec<Bytes> },
    /// Completes `Effect::Sync`.
    Synced { token: Token, result: IoResult<()> },
    /// Completes `Effect::Read`, with fewer bytes than requested only at the end of the file.
    Read { token: Token, result: IoResult<Bytes> },
    /// Completes `Effect::CheckCache`, with an entry for each range.
    CacheChecked { token: Token, cached: Vec<bool> },
    /// Completes `Effect::Job`.
    Job(JobResult),
    /// Replaces `Job` while there is a request quota. It has the job's duration.
    TimedJob(Box<JobResult>, std::time::Duration),
    /// Completes `Effect::Store`.
    Store { token: Token, result: StoreResult },
    /// A message from another core.
    Mesh { from: CoreId, message: Mesh },
    /// A Kafka request from a core of this node to the quorum's core.
    PeerRequest { from: CoreId, token: Token, request: Box<PeerRequest> },
    /// Completes `Effect::PeerRequest` with the response body, without header.
    PeerResponse { token: Token, result: Result<Bytes, PeerError> },
    /// Starts the controlled shutdown.
    Stop,
}

const _: () = assert!(size_of::<Event>() <= 168);
