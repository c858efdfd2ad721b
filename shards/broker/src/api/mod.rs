//! From a frame to the function that serves it: one file per API, and one list of them (`table`).
//!
//! Decides whether a listener serves a key and version. What it does not serve closes the connection (ApiVersions
//! excepted, which answers in version 0 with error 35), as does a body that ends before it is whole. Bytes behind a body
//! are ignored.

pub mod alter_configs;
mod alter_replica_log_dirs;
pub mod api_versions;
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
pub mod requests;
mod sasl;
pub mod share;
mod share_state;
pub mod table;
pub mod telemetry;
pub mod transactions;
pub mod waiting;
mod write_txn_markers;

use bytes::BytesMut;
use protocol::header::RequestHeader;
use protocol::wire::{EncodeError, Reader};
use protocol::{ApiKey, BrokerId, Map, Message, Now, Set};
use storage::Disk;

use crate::api::fetch::session::SessionCache;
use crate::api::gather::Gather;
use crate::api::table::Handler;
use crate::api::waiting::{Wait, Waiting};
use crate::connections::reply::{self, FileRange};
use crate::messages::client::Client;
use crate::messages::effect::{Effect, Effects};
use crate::messages::ids::{CoreId, PartitionKey, RequestRef, Requester};
use crate::messages::job::{JobQueue, JobResult};
use crate::messages::mesh::Mesh;
use crate::messages::partition::{PartitionRequest, ShardResponse};
use crate::messages::request_head::RequestHead;
use crate::node::moves::REQUEST_VOTES;
use crate::node::{ListenerKind, Node};
use crate::partitions::Partitions;

/// What the function behind an API may use.
pub struct Cx<'a> {
    /// The turn's time.
    pub now: Now,
    /// Where effects and the bytes of the answer go.
    pub effects: &'a mut Effects,
    /// This node and the metadata.
    pub node: &'a mut Node,
    /// The partitions of this core.
    pub partitions: &'a mut Partitions,
    /// The requests that wait.
    pub waiting: &'a mut Waiting,
    /// The fetch sessions of this core.
    pub fetch_sessions: &'a mut SessionCache,
    /// The topics that were asked for in the background.
    pub auto_create: &'a mut crate::broker_lifecycle::auto_create::AutoCreate,
    /// The producer ids of this core.
    pub producer_ids: &'a mut crate::broker_lifecycle::producer_ids::ProducerIds,
    /// The clients of this core that tell of themselves.
    pub telemetry: &'a mut telemetry::Instances,
    /// Memory that requests share.
    pub scratch: &'a mut Scratch,
    /// The request.
    pub request: RequestRef,
    /// What the answer repeats of it.
    pub head: RequestHead,
    /// Who asks.
    pub client: &'a mut Client,
    /// Batches of this request that jobs validate.
    pub validating: u32,
}

/// What the function behind an API may use that any core serves, a shard or the quorum's.
pub struct NodeCx<'a> {
    /// This node and the metadata.
    pub node: &'a mut Node,
    /// Who asks.
    pub client: &'a mut Client,
    /// The active controller, where that is known.
    pub controller: BrokerId,
    /// What the answer repeats of the request.
    pub head: RequestHead,
    /// Where the answer goes.
    pub out: &'a mut Vec<u8>,
}

/// Memory that requests share, so that a request costs no allocation once warm.
#[derive(Default)]
pub struct Scratch {
    /// Of the decompressors.
    pub codec: protocol::compress::Scratch,
    /// Of a Produce's plan.
    pub produce: Vec<produce::Planned>,
    /// Ranges of files in an answer, each with its place in `effects.bytes`.
    pub pieces: Vec<(usize, FileRange)>,
    /// Rows met before in a request, by the hash of their topic.
    pub seen: Set<(u64, i32)>,
    /// The same of a Fetch, with the number of the row.
    pub fetched: Map<(u64, i32), u32>,
}

impl Scratch {
    /// Gives back what one large request made grow. The ranges of its answer may not have left yet.
    fn trim(&mut self) {
        self.produce = Vec::new();
        self.seen = Set::default();
        self.fetched = Map::default();
    }
}

/// How a request went, at its start or when it was resumed.
#[derive(Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The whole answer lies in `effects.bytes` from here on.
    Responded(usize),
    /// No answer is owed.
    Nothing,
    /// It waits.
    Waiting,
    /// The connection is to be closed.
    Close,
}

impl Cx<'_> {
    /// Answers with a message.
    pub fn respond<'m, M: Message<'m>>(&mut self, message: M) -> Outcome {
        self.node_cx().respond(message)
    }

    /// Asks the owner of a partition; `None` when its answer comes later, for that row of the gather.
    pub fn send_to_owner(
        &mut self,
        row: u32,
        key: PartitionKey,
        ask: PartitionRequest,
    ) -> Option<ShardResponse> {
        let to = self.node.identity.owner(key);
        let requester = Requester::row_of(self.node.core, self.request, row);
        self.vote(to, REQUEST_VOTES);
        if to == self.node.core {
            return self.partitions.handle_request(self.now, self.node, requester, key, ask, self.effects);
        }
        let message = Mesh::PartitionRequest { requester, key, request: ask };
        self.effects.push(Effect::Mesh { to, message });
        None
    }

    /// Counts this request towards moving its connection to the shard `owner` (`node/moves.rs`). [`Self::send_to_owner`] and the
    /// requests to coordinators do so; an API that sends its own message to another shard calls this too.
    #[inline]
    pub fn vote(&mut self, owner: CoreId, votes: u32) {
        self.node.vote(self.now.mono, self.request.conn, &mut self.client.affinity, owner, votes);
    }

    /// Asks a core what some of its logs take, or all; `None` when its answer comes later, for that row of the gather.
    pub fn request_log_sizes(
        &mut self,
        row: u32,
        to: CoreId,
        wanted: Option<Vec<PartitionKey>>,
    ) -> Option<ShardResponse> {
        if to == self.node.core {
            return Some(ShardResponse::LogSizes(self.partitions.sizes(wanted.as_deref())));
        }
        let message = Mesh::LogSizesRequest {
            requester: Requester::row_of(self.node.core, self.request, row),
            partitions: wanted,
        };
        self.effects.push(Effect::Mesh { to, message });
        None
    }

    /// Answers if every row is filled, and waits for the others if not.
    pub fn wait_for(&mut self, mut gather: Box<Gather>) -> Outcome {
        if gather.is_complete() {
            let outcome = (gather.finish)(self, &mut gather);
            if !self.waiting.give_back(gather) {
                self.scratch.trim();
            }
            return outcome;
        }
        gather.since = gather.since.min(self.now.mono);
        self.wait(Wait::Gather(gather))
    }

    /// Has a job write the body of the answer, in the version that it is given: whatever takes long, or asks a disk.
    pub fn respond_from_job(
        &mut self,
        lane: JobQueue,
        write: impl FnOnce(&dyn Disk, &mut Vec<u8>, i16) -> Result<(), EncodeError> + Send + 'static,
    ) -> Outcome {
        let (request, version) = (self.request, self.head.version);
        self.effects.job(lane, move |disk| {
            let mut body = Vec::new();
            let written = write(disk, &mut body, version);
            JobResult::ResponseBody(request, written.map(|()| body.into()))
        });
        self.wait(Wait::Body(self.head))
    }

    /// The request waits.
    pub fn wait(&mut self, wait: Wait) -> Outcome {
        self.waiting.insert(self.now.mono, &mut self.node.timers, self.request, wait);
        Outcome::Waiting
    }

    /// What of it an API may use that any core serves.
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
    /// Answers with a message.
    pub fn respond<'m, M: Message<'m>>(&mut self, mut message: M) -> Outcome {
        message.set_throttle_time_ms(self.client.throttle_ms());
        let api = self.node.metrics.api(self.head.key);
        message.each_error_code(&mut |code| api.record_error_code(code));
        encode(self.out, self.head, |out, version| message.encode(out, version))
    }
}

/// Puts a whole frame at the end of `out`.
///
/// An answer that cannot be written closes the connection. That it is too long is the request's doing; that its version
/// cannot carry it would be a defect of ours.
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
            Outcome::Close
        }
    }
}

/// The largest request that carries no records: a change of the metadata can be no larger either, and taking one apart
/// costs several times its size.
const PLAIN_REQUEST_SIZE_MAX: usize = raft::BATCH_BYTES_MAX;

/// What a frame asks for and where its body begins, if this listener serves it; if not, what becomes of it.
pub fn head(
    frame: &[u8],
    client: &mut Client,
    kind: ListenerKind,
    has_unstable: bool,
    out: &mut Vec<u8>,
) -> Result<(RequestHead, usize), Outcome> {
    let mut reader = Reader::new(frame);
    let header = RequestHeader::decode(&mut reader).map_err(|_| Outcome::Close)?;
    let key = ApiKey::try_from(header.key).map_err(|_| Outcome::Close)?;
    if key != ApiKey::Produce && frame.len() > PLAIN_REQUEST_SIZE_MAX {
        return Err(Outcome::Close);
    }
    client.set_id(header.client_id);
    client.request = Some(key);
    let head = RequestHead { key, version: header.version, correlation_id: header.correlation_id };
    match range(key, kind, has_unstable) {
        Some((min, max)) if (min..=max).contains(&head.version) && table::is_implemented(key, kind) => {
            Ok((head, frame.len() - reader.remaining()))
        }
        _ if key == ApiKey::ApiVersions => Err(api_versions::reject_version(kind, head, out)),
        _ => Err(Outcome::Close),
    }
}

/// The versions that Kafka serves on such a listener; unstable ones where `unstable.api.versions.enable` is set.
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
pub fn start(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    match table::by(cx.head.key, ListenerKind::Broker) {
        Handler::Shard(start) => start(cx, body),
        Handler::Node(serve) => serve(&mut cx.node_cx(), &body),
        Handler::Controller => forward::start(cx, body),
        Handler::Raft | Handler::Envelope | Handler::Unsupported => Outcome::Close,
    }
}
