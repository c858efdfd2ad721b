//! The output of a core: the closed list of effects, and the buffer that collects them during a turn.
//!
//! Effects own their data. The event loop performs all effects of a turn in order and together: one vectored
//! append per partition, one write per connection, one batch per other core.
//!
//! Invariant: a response is added only after the events it depends on (`Appended`, `Synced`, a commit of the
//! quorum) were handled, so the loop may send it at once.

use std::sync::Arc;

use bytes::Bytes;
use metadata::config::dynamic::Layers;
use protocol::compress::Scratch;
use storage::store::{ClientWait, StoreRequest};
use storage::{Disk, FileRef};

use super::ids::{ConnId, CoreId, Token};
use super::job::{Job, JobQueue, JobResult};
use super::log::{Level, LogLine};
use super::mesh::Mesh;
use super::moves::MovedConnection;
use super::peer::{Address, LinkKind, LinkPeer, Peer, PeerError, PeerRequest};

pub enum Effect {
    /// Connects to another node; completes with `Dialed`. The timeout excludes name resolution. A frame above
    /// `frame_size_max` closes the connection.
    Dial {
        token: Token,
        address: Arc<Address>,
        kind: LinkKind,
        timeout_ms: i64,
        frame_size_max: usize,
    },
    /// Queues `effects.bytes[from .. from + len]` for the connection.
    Send {
        conn: ConnId,
        from: u32,
        len: u32,
    },
    /// Queues a file range, sent straight from the page cache. A short read closes the connection, since the
    /// size has already been sent.
    SendFile {
        conn: ConnId,
        file: FileRef,
        position: u64,
        len: u32,
        /// A copy of the range from the cache of recent writes (`partitions/partition/tail.rs`). If set, it
        /// is sent instead of the file range.
        copy: Option<Bytes>,
    },
    /// Queues a buffer without copying it.
    SendBytes {
        conn: ConnId,
        bytes: Bytes,
    },
    /// Like `SendBytes`, for a response body that no other budget covers. It counts as an unsent response.
    SendBody {
        conn: ConnId,
        bytes: Bytes,
    },
    /// The next `Dial` prefers another address of the host than this connection's.
    DemoteAddress(ConnId),
    /// Closes the connection once its queue has been sent.
    Close {
        conn: ConnId,
    },
    /// Hands the connection to another shard, with its unsent and its undelivered bytes; completes there with
    /// `Event::Moved`. Emitted only at the end of a pass, when the machine has seen all the connection's
    /// events.
    Move {
        conn: ConnId,
        to: CoreId,
        moved: Box<MovedConnection>,
    },
    /// Mutes or unmutes the connection (back-pressure).
    SetReading {
        conn: ConnId,
        on: bool,
    },
    /// Mutes a connection that has nothing queued behind its Produce, until `SetReading`. It is then not
    /// closed for the memory that this Produce holds.
    DeferReading {
        conn: ConnId,
    },
    /// The connection's fetches are those of an authorized follower, which never wait behind clients, or no
    /// longer are.
    SetFollower {
        conn: ConnId,
        is_follower: bool,
    },
    /// The other end is a node, so TCP is tuned for that, and measured if the peer is known. It may be
    /// repeated.
    SetLink {
        conn: ConnId,
        peer: Option<LinkPeer>,
    },
    /// Sets or lifts the frame size limit of a client that has yet to authenticate. A larger frame closes the
    /// connection.
    LimitFrames {
        conn: ConnId,
        size_max: Option<usize>,
    },
    /// Waits until the connection's send queue is nearly empty; completes with `Drained` or `Closed`. If
    /// it already is, `Drained` may wait for the next turn.
    Drain {
        conn: ConnId,
    },
    /// Waits until the socket has taken all of the connection's queued bytes; completes with `Drained` or
    /// `Closed`.
    Flush {
        conn: ConnId,
    },
    /// Writes the buffers contiguously at `position`; completes with `Appended`. A partial write is reported
    /// as a failure.
    Append {
        token: Token,
        file: FileRef,
        position: u64,
        buffers: Vec<Bytes>,
        /// The write is large and no client waits for it, so it is left to another thread.
        is_bulk: bool,
    },
    /// Preallocates without changing the file's size. Errors are ignored.
    Allocate {
        file: FileRef,
        from: u64,
        len: u64,
    },
    /// `fdatasync`; completes with `Synced`.
    Sync {
        token: Token,
        file: FileRef,
    },
    /// Reads at most `len` bytes without blocking the core; completes with `Read`.
    Read {
        token: Token,
        file: FileRef,
        position: u64,
        len: u32,
        /// No acknowledgement waits for it, so it may wait for room in the disk's queue.
        is_bulk: bool,
    },
    /// Finds out which ranges `SendFile` could send without waiting; completes with `CacheChecked`.
    CheckCache {
        token: Token,
        ranges: Vec<CheckedRange>,
    },
    /// Runs on a worker thread; completes with `Event::Job`.
    Job {
        queue: JobQueue,
        /// The log dir whose disk the job may wait for. Each device has queues of its own.
        dir: Option<u16>,
        job: Job,
    },
    /// A request to the remote store; completes with `Event::Store`.
    Store {
        token: Token,
        request: Box<StoreRequest>,
    },
    /// Like `Store`, for a read that a client waits for.
    StoreRead {
        token: Token,
        request: Box<StoreRequest>,
        wait: ClientWait,
    },
    /// Sends a message to another core.
    Mesh {
        to: CoreId,
        message: Mesh,
    },
    /// Sends a Kafka request; completes with `Event::PeerResponse`. Only requests for the controller reach
    /// the event loop: the machine sends the others on its own connections (`peers/links.rs`).
    PeerRequest {
        token: Token,
        peer: Peer,
        request: Box<PeerRequest>,
    },
    /// Responds to an `Event::PeerRequest` from core `to`, which may be this one.
    PeerResponse {
        to: CoreId,
        token: Token,
        result: Result<Bytes, PeerError>,
    },
    Log(Box<LogLine>),
    /// Passes changed dynamic broker configs and connection rate quotas to the I/O layer, which enforces
    /// connection limits. The last field has the inter-broker host of each other broker.
    Reconfigure(Arc<Layers>, Vec<AddressRate>, Vec<String>),
    /// Sets the log level of the code outside this crate. It never becomes less verbose than the level given
    /// at startup.
    SetLogLevel(Level),
    /// Shares a new connection's [`Usage`] with the loop that performs [`Effect::ShardStuck`]. It follows the
    /// connection to other shards.
    ShareUsage {
        conn: ConnId,
        usage: Arc<Usage>,
    },
    /// Gives new connections to other shards than a stuck one, or ends that.
    ShardStuck {
        shard: CoreId,
        is_stuck: bool,
        /// A restart would not help then, so the shard still counts as live.
        waits_for_disk: bool,
        /// Closes, from outside, the shard's connections that [`Handover::maybe_cut`] cuts and those that it
        /// has yet to take.
        handover: Option<Arc<Handover>>,
    },
    /// Whether the broker's listeners take connections or refuse them.
    SetListening(bool),
    /// This broker is registered, unfenced and caught up.
    Ready,
    /// This core has stopped cleanly: its files are closed and no operation is in flight.
    Stopped,
    /// Logs the reason and exits the process with status 1.
    Fatal(Box<str>),
}

const _: () = assert!(size_of::<Effect>() <= 168);
use super::usage::{Handover, Usage};

/// Connections per second allowed from an IP address; `None` is the default for all other addresses
/// (KIP-612).
pub type AddressRate = (Option<String>, f64);

pub struct CheckedRange {
    pub file: FileRef,
    pub position: u64,
    pub len: u32,
    /// It was appended recently, so it counts as cached unless it is known to be evicted.
    pub is_recent: bool,
}

/// The effects of one pass of a turn, and the bytes of its responses.
#[derive(Default)]
pub struct Effects {
    /// In the order in which they must be performed.
    pub list: Vec<Effect>,
    /// The bytes that [`Effect::Send`] points into.
    pub bytes: Vec<u8>,
}

impl Effects {
    /// Empties the buffers and keeps their capacity.
    pub fn clear(&mut self) {
        self.list.clear();
        self.bytes.clear();
    }

    pub fn push(&mut self, effect: Effect) {
        self.list.push(effect);
    }

    /// Sends `self.bytes[from..]`.
    pub fn send_since(&mut self, conn: ConnId, from: usize) {
        let len = self.bytes.len() - from;
        if len > 0 {
            self.list.push(Effect::Send { conn, from: from as u32, len: len as u32 });
        }
    }

    pub fn job(&mut self, queue: JobQueue, job: impl FnOnce(&dyn Disk) -> JobResult + Send + 'static) {
        self.dir_job(queue, None, job);
    }

    /// Drops large state in a job, since freeing it takes about as long as building it.
    pub fn free(&mut self, state: impl Send + 'static) {
        self.job(JobQueue::Large, move |_| {
            drop(state);
            JobResult::Untracked
        });
    }

    /// Adds a job on the files of a log dir. If that hangs, the job delays none of another disk.
    pub fn dir_job(
        &mut self,
        queue: JobQueue,
        dir: Option<u16>,
        job: impl FnOnce(&dyn Disk) -> JobResult + Send + 'static,
    ) {
        self.list.push(Effect::Job { queue, dir, job: Box::new(move |disk, _| job(disk)) });
    }

    /// Adds a *Compute* job that decompresses with the codec state of its thread.
    pub fn codec_job(&mut self, job: impl FnOnce(&mut Scratch) -> JobResult + Send + 'static) {
        let job: Job = Box::new(move |_, scratch| job(scratch));
        self.list.push(Effect::Job { queue: JobQueue::Compute, dir: None, job });
    }

    /// Adds a log message. The caller's source file selects its loggers.
    #[track_caller]
    pub fn log(&mut self, level: Level, message: &'static str, fields: Vec<(&'static str, String)>) {
        self.list.push(Effect::Log(Box::new(LogLine::new(level, message, fields))));
    }
}
