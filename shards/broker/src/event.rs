//! What happens to a core: the closed list of events.
//!
//! The loop turns completions, readiness and messages of other cores into these and hands them over one by one.
//! An event owns its data. It knows nothing of rings or sockets beyond a connection's number.

use std::net::SocketAddr;

use bytes::{Bytes, BytesMut};

use crate::done::Done;
use crate::mesh::Mesh;
use crate::peers::{DialError, PeerError, PeerRequest};

/// A connection of this core. The low half is a slot, the high half counts how often the slot was given out, so a
/// late event of a closed connection meets nobody.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Debug)]
pub struct ConnId(pub u64);

/// A core's number: the shards are 0 to n-1, the quorum's core is n.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Debug)]
pub struct CoreId(pub u16);

/// The number of a listener: those of the file have their places in `listeners`, and what is opened later follows.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Debug)]
pub struct ListenerId(pub u16);

/// Who started an operation: its completion goes there and nowhere else.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Debug)]
#[repr(u8)]
pub enum Issuer {
    /// Nobody waits for the end.
    Nobody,
    /// A partition of this core.
    Partition,
    /// A request of a client.
    Request,
    /// Registration and heartbeats.
    Life,
    /// The log dirs that replicas lie in, as the controller is to have them.
    Assignments,
    /// Topics made because somebody asked for them.
    AutoCreate,
    /// Blocks of producer ids.
    ProducerIds,
    /// The metadata log.
    Quorum,
    /// A coordinator.
    Coordinator,
    /// Fetches from leaders, and changes of ISRs.
    Replicas,
    /// Connections to other nodes.
    Links,
}

/// Names an operation that this core started, and who did; its completion carries the same token. Unique per core and run.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Token(u64);

impl Token {
    /// Of an operation whose end nobody waits for.
    pub const NONE: Self = Self(0);
    const NUMBER_BITS: u32 = 56;

    /// The `number`th operation of a core.
    #[must_use]
    pub fn new(issuer: Issuer, number: u64) -> Self {
        debug_assert!(number >> Self::NUMBER_BITS == 0);
        Self((issuer as u64) << Self::NUMBER_BITS | number)
    }

    /// Who started it.
    #[must_use]
    pub fn issuer(self) -> Issuer {
        const ALL: [Issuer; 11] = [
            Issuer::Nobody,
            Issuer::Partition,
            Issuer::Request,
            Issuer::Life,
            Issuer::Assignments,
            Issuer::AutoCreate,
            Issuer::ProducerIds,
            Issuer::Quorum,
            Issuer::Coordinator,
            Issuer::Replicas,
            Issuer::Links,
        ];
        ALL[(self.0 >> Self::NUMBER_BITS) as usize]
    }
}

impl std::fmt::Debug for Token {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:?}#{}", self.issuer(), self.0 & ((1 << Self::NUMBER_BITS) - 1))
    }
}

/// Why a file operation failed, as far as anyone decides by it.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum IoFailure {
    /// Something is used up: take the write back, go on; service resumes by itself.
    Full(Lack),
    /// The file is not there (deleted meanwhile).
    NotFound,
    /// Fewer bytes than asked for: the end of the file came first.
    Short,
    /// Anything else (EIO, a failed sync): the log dir is out of service until restart. Carries errno.
    Broken(i32),
}

/// What is used up. Only the operator is told the difference.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Lack {
    /// ENOSPC or EDQUOT.
    Space,
    /// EMFILE or ENFILE.
    Descriptors,
    /// ENOMEM.
    Memory,
}

/// Result of a file operation.
pub type IoResult<T> = Result<T, IoFailure>;

/// Something that happened.
pub enum Event {
    /// The number of a listener belongs to that name from now on. Comes before the first connection.
    Listens { listener: ListenerId, name: Box<str> },
    /// The acceptor handed a connection to this core. Nothing was read from it yet.
    Opened { conn: ConnId, listener: ListenerId, address: SocketAddr },
    /// An [`Effect::Dial`](crate::effect::Effect::Dial) ended. The connection is like any other from now on.
    Dialed { token: Token, result: Result<ConnId, DialError> },
    /// A whole frame, without its length. That was above 0 and, for a request, within `socket.request.max.bytes`.
    Frame { conn: ConnId, frame: BytesMut },
    /// The client has sent its last byte and may still read: what it asked is owed. Nothing of it follows but `Closed`;
    /// the machine closes the connection once nothing is owed.
    Finished { conn: ConnId },
    /// The connection is gone, by whichever side; nothing is sent to it any more. The last event of this id.
    Closed { conn: ConnId },
    /// The answer to an [`Effect::Drain`](crate::effect::Effect::Drain).
    Drained { conn: ConnId },
    /// An [`Effect::Append`](crate::effect::Effect::Append) ended. The emptied list comes back to be used again.
    Appended { token: Token, result: IoResult<()>, buffers: Vec<BytesMut> },
    /// An [`Effect::Sync`](crate::effect::Effect::Sync) ended.
    Synced { token: Token, result: IoResult<()> },
    /// An [`Effect::Read`](crate::effect::Effect::Read) ended: exactly the bytes asked for, or fewer at the end of the file.
    Read { token: Token, result: IoResult<Bytes> },
    /// A job ended: what it was for and what it brought back.
    Job(Done),
    /// A message of another core.
    Mesh { from: CoreId, message: Mesh },
    /// A request of a peer (a shard of this process over its lane, another node over a socket) to this core.
    Asked { from: CoreId, token: Token, request: Box<PeerRequest> },
    /// The answer to an [`Effect::Ask`](crate::effect::Effect::Ask): the body of the response, without header.
    Answer { token: Token, result: Result<Bytes, PeerError> },
    /// The operator asked to stop: begin the controlled shutdown.
    Stop,
}

const _: () = assert!(size_of::<Event>() <= 152);
