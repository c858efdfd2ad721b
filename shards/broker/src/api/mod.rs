//! Dispatches request frames to their handlers. Each API has its own file, and `table` lists them all.
//!
//! An API key or version that the listener does not support closes the connection, as does a truncated body.
//! The exception is ApiVersions, which returns UNSUPPORTED_VERSION in version 0. Trailing bytes after a body
//! are ignored.

pub mod alter_configs;
mod alter_replica_log_dirs;
pub mod api_versions;
mod awaited;
pub mod config_docs;
mod delegation_tokens;
mod delete_records;
pub mod describe_acls;
mod describe_client_quotas;
mod describe_cluster;
pub mod describe_configs;
mod describe_log_dirs;
mod describe_producers;
pub mod describe_topic_partitions;
mod describe_user_scram_credentials;
pub mod fetch;
pub mod find_coordinator;
pub mod forward;
pub mod gather;
pub mod groups;
pub mod init_producer_id;
mod leaders;
mod list_config_resources;
pub mod list_offsets;
pub mod metadata;
pub mod offset_for_leader_epoch;
pub mod produce;
pub mod read_only;
pub mod requests;
mod sasl;
pub mod share;
mod share_state;
mod sliced_queue;
pub mod table;
pub mod telemetry;
pub mod transactions;
mod unknown_partitions;
pub mod unsupported;
pub mod waiting;
pub mod wide;
mod write_txn_markers;

use bytes::{Bytes, BytesMut};
use protocol::header::RequestHeader;
use protocol::wire::{EncodeError, Reader};
use protocol::{ApiKey, BrokerId, Map, Message, Now, Set};
use storage::Disk;

use crate::api::fetch::session::SessionCache;
use crate::api::gather::Gather;
use crate::api::table::Handler;
use crate::api::waiting::{Wait, Waiting};
use crate::connections::close::CloseReason;
use crate::connections::reply::{self, FileRange};
use crate::messages::client::Client;
use crate::messages::effect::{Effect, Effects};
use crate::messages::fetch_session::NewSession;
use crate::messages::ids::{CoreId, PartitionKey, RequestRef, Requester};
use crate::messages::job::{JobQueue, JobResult};
use crate::messages::mesh::Mesh;
use crate::messages::partition::{PartitionRequest, ShardResponse};
use crate::messages::peer::LinkPeer;
use crate::messages::request_head::RequestHead;
use crate::messages::usage::Access;
use crate::node::moves::REQUEST_VOTES;
use crate::node::{ListenerKind, Node};
use crate::partitions::{self, Partitions};
use crate::timing::trace::Trace;

/// A response body up to this size is copied, so that it leaves in one send with its header.
const COPIED_BODY_SIZE_MAX: usize = 64 << 10;

/// The context of a request handler on a shard.
pub struct Cx<'a> {
    pub now: Now,
    /// Collects the effects and the response bytes.
    pub effects: &'a mut Effects,
    pub node: &'a mut Node,
    pub partitions: &'a mut Partitions,
    pub waiting: &'a mut Waiting,
    pub fetch_sessions: &'a mut SessionCache,
    /// The automatic topic creations in flight.
    pub auto_create: &'a mut crate::broker_lifecycle::auto_create::AutoCreate,
    pub producer_ids: &'a mut crate::broker_lifecycle::producer_ids::ProducerIds,
    /// This shard's client telemetry state (KIP-714).
    pub telemetry: &'a mut telemetry::Instances,
    /// Buffers that all requests reuse.
    pub scratch: &'a mut Scratch,
    pub request: RequestRef,
    pub head: RequestHead,
    pub client: &'a mut Client,
    pub trace: &'a mut Trace,
    /// The count of this request's batches that jobs are validating.
    pub validating: u32,
    /// Set by a Produce whose response must be in the socket before its connection's next request starts.
    pub is_exclusive: bool,
}

/// The context of a handler that runs on either a shard or the quorum's core.
pub struct NodeCx<'a> {
    pub node: &'a mut Node,
    pub client: &'a mut Client,
    /// The active controller, if known.
    pub controller: BrokerId,
    pub head: RequestHead,
    /// The buffer for the response.
    pub out: &'a mut Vec<u8>,
}

/// Buffers that all requests reuse, so that a request allocates nothing in the steady state.
#[derive(Default)]
pub struct Scratch {
    /// The decompressors' state.
    pub codec: protocol::compress::Scratch,
    /// The batches of the current Produce.
    pub produce: Vec<produce::PlannedBatch>,
    /// The file ranges of a response, each with its position in `effects.bytes`.
    pub pieces: Vec<(usize, FileRange)>,
    /// The body of a large response, until its connection takes it.
    pub body: Option<Bytes>,
    /// Detects duplicate partitions in a request, by topic hash and partition index.
    pub seen: Set<(u64, i32)>,
    /// Like `seen`, for Fetch. The value is the index of the first entry.
    pub fetched: Map<(u64, i32), u32>,
    /// The entries of a follower's fetch that are about to be read.
    pub awake_entries: Vec<u32>,
    /// The topics that steps have authorized for the fetch that starts, by their numbers in its session.
    pub authorized: Set<u64>,
    /// The session that a job has built for the fetch that starts.
    pub new_session: Option<Box<NewSession>>,
}

impl Scratch {
    /// Frees the buffers after a large request. `pieces` stays, since the response may not have been sent
    /// yet.
    fn trim(&mut self) {
        self.produce = Vec::new();
        self.seen = Set::default();
        self.fetched = Map::default();
        self.awake_entries = Vec::new();
    }
}

/// The result of starting or resuming a request.
#[derive(Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The complete response starts at this position in `effects.bytes`.
    Responded(usize),
    /// The response's header starts at this position, and its body is in `Scratch::body`.
    RespondedWithBody(usize),
    /// The request needs no response.
    Nothing,
    /// The request is pending.
    Waiting,
    /// The connection is to be closed, and the reason logged.
    Close(CloseReason),
}

impl Outcome {
    pub const MALFORMED: Self = Self::Close(CloseReason::Malformed);
    pub const EXCESSIVE: Self = Self::Close(CloseReason::Excessive);
    pub const NO_RESULT: Self = Self::Close(CloseReason::NoResult);
}

impl Cx<'_> {
    /// The request is of a kind that brokers send, and is authorized. Only a Fetch names its sender.
    pub fn on_broker_request(&mut self, sender: Option<BrokerId>) {
        self.effects.push(Effect::SetLink { conn: self.request.conn, peer: sender.map(LinkPeer::Broker) });
    }

    pub fn respond<'m, M: Message<'m>>(&mut self, message: M) -> Outcome {
        self.node_cx().respond(message)
    }

    /// Sends a request to the partition's owning shard. Returns `None` if the result for entry `row` arrives
    /// later.
    #[inline(always)]
    pub fn send_to_owner(
        &mut self,
        row: u32,
        key: PartitionKey,
        query: PartitionRequest,
    ) -> Option<ShardResponse> {
        let to = self.node.identity.owner(key);
        let requester = Requester::row_of(self.node.core, self.request, row);
        self.vote(to, REQUEST_VOTES);
        self.trace.partition = Some(key);
        // A Produce has recorded its partitions before their batches were validated.
        if !matches!(query, PartitionRequest::Produce { .. }) {
            self.client.record_use(key, Access::Repeatable);
        }
        if to == self.node.core {
            return self.partitions.handle_request(self.now, self.node, requester, key, query, self.effects);
        }
        self.send_to_shard(to, requester, key, query)
    }

    #[inline(never)]
    fn send_to_shard(
        &mut self,
        to: CoreId,
        requester: Requester,
        key: PartitionKey,
        query: PartitionRequest,
    ) -> Option<ShardResponse> {
        let is_stuck = self.node.is_stuck(to);
        if is_stuck && !query.waits_for_stuck_owner() {
            return Some(self.partitions.table.reject_for_owner(self.now.mono, key, &query));
        }
        let message = Mesh::PartitionRequest { requester, key, request: query };
        if is_stuck {
            self.node.send(to, message);
        } else {
            self.effects.push(Effect::Mesh { to, message });
        }
        None
    }

    /// Counts this request towards moving its connection to the shard `owner` (`node/moves.rs`).
    /// [`Self::send_to_owner`] and the requests to coordinators do so; an API that sends its own message to
    /// another shard calls this too.
    #[inline]
    pub fn vote(&mut self, owner: CoreId, votes: u32) {
        self.node.vote(self.now.mono, self.request.conn, &mut self.client.affinity, owner, votes);
    }

    /// Requests the sizes of some or all logs of a shard. Returns `None` if the result for entry `row`
    /// arrives later.
    pub fn request_log_sizes(
        &mut self,
        row: u32,
        to: CoreId,
        wanted: Option<Vec<PartitionKey>>,
    ) -> Option<ShardResponse> {
        if to == self.node.core {
            let cx = &mut partitions::cx::Cx { now: self.now, node: self.node, effects: self.effects };
            return Some(ShardResponse::LogSizes(self.partitions.sizes(cx, wanted.as_deref())));
        }
        if self.node.is_stuck(to) {
            return Some(ShardResponse::LogSizes(Vec::new()));
        }
        let message = Mesh::LogSizesRequest {
            requester: Requester::row_of(self.node.core, self.request, row),
            partitions: wanted,
        };
        self.effects.push(Effect::Mesh { to, message });
        None
    }

    /// Responds if the gather is complete, and otherwise waits for the missing results.
    pub fn wait_for(&mut self, mut gather: Box<Gather>) -> Outcome {
        if gather.is_complete() {
            let outcome = (gather.finish)(self, &mut gather);
            if !self.waiting.give_back(gather) {
                self.scratch.trim();
            }
            return outcome;
        }
        self.wait(Wait::Gather(gather))
    }

    /// Encodes the response body in a job, for work that is slow or accesses a disk.
    pub fn respond_from_job(
        &mut self,
        queue: JobQueue,
        write: impl FnOnce(&dyn Disk, &mut Vec<u8>, i16) -> Result<(), EncodeError> + Send + 'static,
    ) -> Outcome {
        self.respond_from_dir_job(queue, None, write)
    }

    /// Like `respond_from_job`, for a job on the files of one log dir.
    pub fn respond_from_dir_job(
        &mut self,
        queue: JobQueue,
        dir: Option<u16>,
        write: impl FnOnce(&dyn Disk, &mut Vec<u8>, i16) -> Result<(), EncodeError> + Send + 'static,
    ) -> Outcome {
        let request = self.request;
        let version = self.head.version;
        self.effects.dir_job(queue, dir, move |disk| {
            let mut body = Vec::new();
            let written = write(disk, &mut body, version);
            JobResult::ResponseBody(request, written.map(|()| body.into()))
        });
        self.wait(Wait::Body(self.head))
    }

    /// Responds with a body that a job has encoded. A large one is sent from its own buffer.
    pub fn respond_with_body(&mut self, body: Vec<u8>) -> Outcome {
        if body.len() <= COPIED_BODY_SIZE_MAX {
            return encode(&mut self.effects.bytes, self.head, |out, _| {
                out.extend_from_slice(&body);
                Ok(())
            });
        }
        let from = reply::begin(&mut self.effects.bytes, self.head);
        if reply::end(&mut self.effects.bytes, from, body.len()).is_err() {
            self.effects.bytes.truncate(from);
            return Outcome::Close(CloseReason::ResponseTooLarge);
        }
        self.scratch.body = Some(body.into());
        Outcome::RespondedWithBody(from)
    }

    /// Registers the request as pending.
    pub fn wait(&mut self, wait: Wait) -> Outcome {
        self.waiting.insert(self.now.mono, &mut self.node.timers, self.request, wait);
        Outcome::Waiting
    }

    /// Narrows the context for a handler that can run on any core.
    fn node_cx(&mut self) -> NodeCx<'_> {
        NodeCx {
            node: self.node,
            client: self.client,
            controller: BrokerId::NONE,
            head: self.head,
            out: &mut self.effects.bytes,
        }
    }
}

impl NodeCx<'_> {
    pub fn respond<'m, M: Message<'m>>(&mut self, mut message: M) -> Outcome {
        message.set_throttle_time_ms(self.client.throttle_ms());
        let api = self.node.metrics.api(self.head.key);
        message.each_error_code(&mut |code| api.record_error_code(code));
        encode(self.out, self.head, |out, version| message.encode(out, version))
    }
}

/// Appends a complete response frame to `out`.
///
/// An encoding error closes the connection. A request can cause a response that is too long; any other error
/// is a bug in the broker.
pub fn encode(
    out: &mut Vec<u8>,
    head: RequestHead,
    body: impl FnOnce(&mut Vec<u8>, i16) -> Result<(), EncodeError>,
) -> Outcome {
    let from = reply::begin(out, head);
    match body(out, head.version).and_then(|()| reply::end(out, from, 0)) {
        Ok(()) => Outcome::Responded(from),
        Err(error) => {
            debug_assert!(error == EncodeError::TooLong, "{:?} version {}: {error}", head.key, head.version);
            out.truncate(from);
            Outcome::Close(CloseReason::ResponseTooLarge)
        }
    }
}

/// The size limit of requests that carry neither records nor a group's assignment. No metadata change can be
/// larger, and decoding a request takes several times its size in memory.
const PLAIN_REQUEST_SIZE_MAX: usize = raft::BATCH_BYTES_MAX;

/// Decodes the request header and returns it with the position of the body. Returns the outcome instead if
/// the listener does not support the request.
#[inline(always)]
pub fn head(
    frame: &[u8],
    client: &mut Client,
    kind: ListenerKind,
    has_unstable: bool,
    out: &mut Vec<u8>,
) -> Result<(RequestHead, usize), Outcome> {
    let mut reader = Reader::new(frame);
    let header = RequestHeader::decode(&mut reader).map_err(|_| header_error(frame))?;
    client.set_id(header.client_id);
    let unsupported = || Outcome::Close(CloseReason::Unsupported(header.key, header.version));
    let key = ApiKey::try_from(header.key).map_err(|_| unsupported())?;
    if frame.len() > PLAIN_REQUEST_SIZE_MAX
        && !matches!(key, ApiKey::Produce | ApiKey::JoinGroup | ApiKey::SyncGroup)
    {
        return Err(Outcome::Close(CloseReason::TooLarge(header.key, header.version)));
    }
    client.request = Some(key);
    let head = RequestHead { key, version: header.version, correlation_id: header.correlation_id };
    match range(key, kind, has_unstable) {
        Some((min, max)) if (min..=max).contains(&head.version) && table::is_implemented(key, kind) => {
            Ok((head, frame.len() - reader.remaining()))
        }
        _ if key == ApiKey::ApiVersions => Err(api_versions::reject_version(kind, head, out)),
        _ => Err(unsupported()),
    }
}

/// The layout of a header depends on its API key, so one with an unknown key cannot be decoded.
#[cold]
fn header_error(frame: &[u8]) -> Outcome {
    let mut reader = Reader::new(frame);
    match (reader.i16(), reader.i16()) {
        (Ok(key), Ok(version)) if ApiKey::try_from(key).is_err() => {
            Outcome::Close(CloseReason::Unsupported(key, version))
        }
        _ => Outcome::MALFORMED,
    }
}

/// The versions that Kafka supports on this kind of listener. Unstable ones need
/// `unstable.api.versions.enable`.
#[must_use]
pub fn range(key: ApiKey, kind: ListenerKind, has_unstable: bool) -> Option<(i16, i16)> {
    let info = key.info();
    let (min, max) = match kind {
        ListenerKind::Broker => info.broker,
        ListenerKind::Controller => info.controller,
    }?;
    let max = if has_unstable && info.unstable_latest() { info.max } else { max.min(info.stable_max) };
    Some((min.max(info.min), max))
}

/// Starts a request on a shard.
#[inline]
pub fn start(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    match table::by(cx.head.key, ListenerKind::Broker) {
        Handler::Shard(start) => start(cx, body),
        Handler::Sliced(start) => sliced_queue::start(cx, start, body),
        Handler::Node(serve) => serve(&mut cx.node_cx(), &body),
        Handler::ReadOnly(serve) => read_only::start(cx, serve, body),
        Handler::Controller => forward::start(cx, body),
        Handler::Raft | Handler::Envelope | Handler::Unsupported => Outcome::NO_RESULT,
    }
}
