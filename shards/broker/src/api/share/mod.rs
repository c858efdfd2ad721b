//! ShareFetch and ShareAcknowledge, versions 1 and 2 (KIP-932).
//!
//! A request that opens or changes its session first goes to the shard of the share sessions. Then its
//! acknowledgements go to the owners of their partitions, and a ShareFetch acquires records (`acquire`). The
//! response waits for both. Records leave by `sendfile`, as for a Fetch.
//!
//! A large request is decoded in a job, which also authorizes its acknowledgements.
//!
//! Invariant: the acknowledgements of a request that continues its connection's last session reach their
//! shards before the end of that connection releases the session's records.
//!
//! Versions: 2 acquire modes (KIP-1206), renewal of locks (KIP-1222).

mod acquire;
mod decode;
mod response;

use std::sync::Arc;

use bytes::BytesMut;
use protocol::enums::{AclOperation, ResourceType};
use protocol::{ApiKey, ErrorCode, Mono, Uuid};

use super::waiting::Wait;
use super::wide::PARTITION_SIZE;
use super::{Cx, Outcome};
use crate::connections::authorization::Authority;
use crate::coordinators::has_share_groups;
use crate::messages::client::Client;
use crate::messages::ids::{CoreId, PartitionKey, RequestRef, Requester};
use crate::messages::job::{JobQueue, JobResult};
use crate::messages::mesh::Mesh;
use crate::messages::quota::QuotaKind;
use crate::messages::request_head::RequestHead;
use crate::messages::share::{
    ConnectionTag, DecodedShareRequest, Failure, Records, SESSIONS_SHARD, SessionRequest, SessionState,
    ShareMessage, ShareRequest, ShareResponse, WAITING_ROWS_COUNT_MAX,
};
use crate::messages::share_session::{LastSession, SharedSession};
use crate::messages::usage::Access;
use crate::node::Node;
use crate::node::moves::REQUEST_VOTES;
use crate::node::snapshot::Snapshot;
use acquire::Acquisition;
use decode::Decoder;

const FINAL_EPOCH: i32 = -1;
/// About the size of a request without topics.
const EMPTY_REQUEST_SIZE: usize = 64;

/// A pending ShareFetch or ShareAcknowledge.
pub struct ShareWait {
    pub head: RequestHead,
    /// Its acknowledgements are held until the share session is validated. They then become the leading
    /// entries of `rows`.
    request: ShareRequest,
    /// The session that the request continues, while the sessions' shard changes its partitions.
    changing: Option<Arc<SharedSession>>,
    lock_duration_ms: i32,
    /// Acknowledgements in flight.
    pending_count: usize,
    /// `None` if the request acquires nothing, or has finished doing so.
    acquisition: Option<Acquisition>,
    /// The per-partition results. A partition may have several entries, which the response merges.
    rows: Vec<Row>,
}

struct Row {
    key: PartitionKey,
    acknowledged: Option<Result<(), Failure>>,
    fetched: Option<Result<Records, ErrorCode>>,
}

impl Row {
    fn new(key: PartitionKey) -> Self {
        Self { key, acknowledged: None, fetched: None }
    }
}

/// Starts a ShareFetch or a ShareAcknowledge.
pub fn start(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    let head = cx.head;
    let has_share_groups = has_share_groups(cx.node);
    if body.len() <= EMPTY_REQUEST_SIZE + cx.node.identity.slices.inline_entries_count * PARTITION_SIZE {
        let result = Decoder { node: &*cx.node, client: cx.client, has_share_groups }.decode(head, &body);
        return on_decoded(cx, result);
    }
    let request = cx.request;
    let node = cx.node.snapshot();
    let client = cx.client.detached();
    let arrival = Arrival::new(&cx.client.share_session);
    cx.node.metrics.deferred.share_requests += 1;
    cx.effects.job(JobQueue::Large, move |_| {
        let mut result = Decoder { node: &node, client: &client, has_share_groups }.decode(head, &body);
        let mut session = None;
        if let Some(Ok(decoded)) = &mut result {
            authorize_acknowledgements(&node, &client, decoded);
            session = arrival.and_then(|it| it.continued_by(decoded));
        }
        let decoded = DecodedShareRequest {
            result,
            decisions: node.audit.take(),
            session,
            connection: client.share_tag,
        };
        JobResult::ShareDecoded(request, Box::new(decoded))
    });
    cx.wait(Wait::Body(head))
}

/// Continues a request after its job.
pub fn on_job(cx: &mut Cx<'_>, decoded: DecodedShareRequest) -> Outcome {
    match (decoded.result, decoded.session) {
        // The member has opened another session, whose epoch this request must not take.
        (Some(Ok(mut request)), Some(session)) if session.is_retired() => {
            send_unawaited(cx.node, cx.request, &session, &mut request);
            response::reject(cx, ErrorCode::InvalidShareSessionEpoch)
        }
        (result, _) => on_decoded(cx, result),
    }
}

/// `None` stands for a malformed request.
fn on_decoded(cx: &mut Cx<'_>, result: Option<Result<ShareRequest, ErrorCode>>) -> Outcome {
    let request = match result {
        None => return Outcome::MALFORMED,
        Some(Err(error)) => return response::reject(cx, error),
        Some(Ok(request)) => request,
    };
    let acquisition = request.demand.filter(|_| request.epoch != FINAL_EPOCH).map(|mut demand| {
        demand.bytes_max = demand.bytes_max.min(cx.node.identity.config.fixed.fetch_max_bytes.max(0) as u32);
        if cx.node.quotas.are_set(QuotaKind::Fetch) {
            demand.bytes_max = demand.bytes_max.min(cx.client.burst_max(cx.node, QuotaKind::Fetch) as u32);
        }
        demand.bytes_min = demand.bytes_min.min(demand.bytes_max);
        Acquisition::new(demand, cx.now.mono.after_ms(request.wait_ms_max.into()))
    });
    let head = cx.head;
    let wait = ShareWait {
        head,
        request,
        changing: None,
        lock_duration_ms: 0,
        pending_count: 0,
        acquisition,
        rows: Vec::new(),
    };
    Box::new(wait).request_session(cx)
}

/// Whether a job decodes this request. If its connection closes, [`on_abandoned`] closes the sessions.
#[must_use]
pub fn is_decoding(wait: &Wait) -> bool {
    matches!(wait, Wait::Body(RequestHead { key: ApiKey::ShareFetch | ApiKey::ShareAcknowledge, .. }))
}

/// Sends the acknowledgements of a request whose connection has closed during its job. The results are
/// dropped.
pub fn on_abandoned(node: &mut Node, request: RequestRef, decoded: DecodedShareRequest) {
    if let Some(Ok(mut abandoned)) = decoded.result
        && let Some(session) = decoded.session
        && (abandoned.epoch == FINAL_EPOCH || session.advance(abandoned.epoch) || session.is_retired())
    {
        send_unawaited(node, request, &session, &mut abandoned);
    }
    if let Some(connection) = decoded.connection {
        on_disconnected(node, connection);
    }
}

/// Sends a request's authorized acknowledgements, whose results nothing waits for.
fn send_unawaited(node: &mut Node, request: RequestRef, session: &SharedSession, decoded: &mut ShareRequest) {
    // Row 0 may be in flight to the sessions' shard.
    for (row, (key, acknowledgements)) in (1..).zip(std::mem::take(&mut decoded.acknowledgements)) {
        let Some(acknowledgements) = acknowledgements.ok().filter(|it| !it.is_empty()) else { continue };
        let requester = Requester::row_of(node.core, request, row);
        let group = Arc::clone(&session.group);
        let holder = session.holder;
        let message = ShareMessage::Acknowledge { requester, group, holder, key, acknowledgements };
        node.send_paced(node.identity.owner(key), Mesh::Share(Box::new(message)));
    }
}

/// A connection that has opened share sessions has closed.
pub fn on_disconnected(node: &mut Node, connection: ConnectionTag) {
    let message = ShareMessage::Disconnected(connection, node.core);
    node.send_in_order(SESSIONS_SHARD, Mesh::Share(Box::new(message)));
}

impl ShareWait {
    /// Continues the request with the response of a shard.
    pub fn on_response(mut self: Box<Self>, cx: &mut Cx<'_>, row: u32, response: ShareResponse) -> Outcome {
        match response {
            ShareResponse::Session(Err(error)) => return response::reject(cx, error),
            ShareResponse::Session(Ok(session)) => self.on_session(cx, session),
            ShareResponse::Acknowledged(result) => {
                self.rows[row as usize].acknowledged = Some(result);
                self.pending_count -= 1;
            }
            ShareResponse::Fetched(_) | ShareResponse::Ready | ShareResponse::WaitRejected => {
                let group = &self.request.group;
                let rows = &mut self.rows;
                self.acquisition.take_if(|it| it.on_response(cx, group, row, response, rows));
            }
        }
        if self.pending_count > 0 || self.acquisition.is_some() {
            return cx.wait(Wait::Share(self));
        }
        if self.request.epoch == FINAL_EPOCH {
            let ShareRequest { group, member, .. } = self.request;
            send(cx.node, SESSIONS_SHARD, ShareMessage::CloseSession { group, member });
        }
        response::respond(cx, self.rows, self.lock_duration_ms)
    }

    /// Until when the client wants to wait for records; `None` if only acknowledgements are left.
    #[must_use]
    pub fn records_deadline(&self) -> Option<Mono> {
        self.acquisition.as_ref().map(|acquisition| acquisition.deadline)
    }

    /// Stops waiting for records, because the client has disconnected or shut down its sending side.
    pub fn expedite(&mut self, node: &mut Node, request: RequestRef) {
        if let Some(acquisition) = &mut self.acquisition {
            acquisition.expedite(node, request);
        }
    }

    /// The connection has closed. Sends the acknowledgements that wait for a change of the session.
    pub fn send_held_acknowledgements(&mut self, node: &mut Node, client: &Client, request: RequestRef) {
        let Some(session) = self.changing.take() else { return };
        if !self.request.are_acknowledgements_authorized {
            let mut topics = TopicCheck::default();
            self.request.acknowledgements.retain(|(key, _)| {
                let find = || node.topic(key.topic).map(|topic| (&*topic.name, topic.partitions));
                topics.check_with(&*node, client, *key, find).is_ok()
            });
        }
        send_unawaited(node, request, &session, &mut self.request);
    }

    fn request_session(mut self: Box<Self>, cx: &mut Cx<'_>) -> Outcome {
        let requester = Requester::row_of(cx.node.core, cx.request, 0);
        let update = self.request.update.take();
        let arrival = Arrival::new(&std::mem::take(&mut cx.client.share_session));
        let continued = arrival.and_then(|it| it.continued_by(&self.request));
        let epoch = self.request.epoch;
        let keeps = |session: &SharedSession| update.as_ref().is_none_or(|it| it.keeps(&session.partitions));
        if let Some(session) = &continued
            && (epoch == FINAL_EPOCH || (keeps(session) && session.advance(epoch)))
        {
            let session = Arc::clone(session);
            let message = ShareMessage::Continue { requester, session, is_fetch: update.is_some() };
            send(cx.node, requester.core, message);
            return cx.wait(Wait::Share(self));
        }
        self.changing = continued.filter(|session| !keeps(session));
        let connection = *cx.client.share_tag.get_or_insert_with(|| ConnectionTag(cx.node.rng.next_u64()));
        let group = Arc::clone(&self.request.group);
        let member = Arc::clone(&self.request.member);
        let request = SessionRequest { group, member, epoch, connection, update };
        send(cx.node, SESSIONS_SHARD, ShareMessage::Session(requester, request));
        cx.wait(Wait::Share(self))
    }

    fn on_session(&mut self, cx: &mut Cx<'_>, state: SessionState) {
        let SessionState { shared: session, added, fetch_count, lock_duration_ms } = state;
        self.changing = None;
        self.lock_duration_ms = lock_duration_ms;
        // A session that is closing is not cached on the connection: the next request must go to the
        // sessions' shard, where it arrives after `CloseSession`.
        if self.request.epoch != FINAL_EPOCH {
            cx.client.share_session = LastSession(Arc::downgrade(&session));
        }
        let mut topics = TopicCheck::default();
        self.rows.reserve(self.request.acknowledgements.len());
        for (index, (key, mut acknowledgements)) in
            (0..).zip(std::mem::take(&mut self.request.acknowledgements))
        {
            if !self.request.are_acknowledgements_authorized {
                acknowledgements = topics.check(cx, key).and(acknowledgements);
            }
            let row = self.rows.push_mut(Row::new(key));
            match acknowledgements {
                Ok(acknowledgements) if !acknowledgements.is_empty() => {
                    let requester = Requester::row_of(cx.node.core, cx.request, index);
                    let group = Arc::clone(&self.request.group);
                    let holder = session.holder;
                    let message =
                        ShareMessage::Acknowledge { requester, group, holder, key, acknowledgements };
                    let owner = cx.node.identity.owner(key);
                    cx.vote(owner, REQUEST_VOTES);
                    cx.client.record_use(key, Access::Unrepeatable);
                    cx.node.send_paced(owner, Mesh::Share(Box::new(message)));
                    self.pending_count += 1;
                }
                result => row.acknowledged = Some(result.map(|_| ()).map_err(|error| (error, None))),
            }
        }
        // The records that a session holds are delivered again if its connection closes.
        added.iter().for_each(|key| cx.client.record_use(*key, Access::Unrepeatable));
        self.rows.extend(added.into_iter().map(Row::new));
        let Some(acquisition) = &mut self.acquisition else { return };
        let (last, first) = session.partitions.split_at(fetch_count % session.partitions.len().max(1));
        let mut readable = Vec::with_capacity(session.partitions.len());
        for &key in first.iter().chain(last) {
            match topics.check(cx, key) {
                Ok(()) => readable.push(key),
                Err(error) => self.rows.push(Row { fetched: Some(Err(error)), ..Row::new(key) }),
            }
        }
        if self.rows.len() > WAITING_ROWS_COUNT_MAX {
            acquisition.expedite(cx.node, cx.request);
        }
        if !acquisition.start(cx, &self.request.group, session, &readable) {
            self.acquisition = None;
        }
    }
}

/// Checks that a partition exists and may be read, and remembers the result for the last topic.
#[derive(Default)]
struct TopicCheck(Option<(Uuid, Result<i32, ErrorCode>)>);

impl TopicCheck {
    fn check(&mut self, cx: &Cx<'_>, key: PartitionKey) -> Result<(), ErrorCode> {
        let find = || cx.node.topic(key.topic).map(|topic| (&*topic.name, topic.partitions));
        self.check_with(&*cx.node, cx.client, key, find)
    }

    /// `find` returns the topic's name and partition count.
    fn check_with<'a>(
        &mut self,
        node: &impl Authority,
        client: &Client,
        key: PartitionKey,
        find: impl FnOnce() -> Option<(&'a str, i32)>,
    ) -> Result<(), ErrorCode> {
        self.0.take_if(|(id, _)| *id != key.topic);
        let (_, partitions_count) = *self.0.get_or_insert_with(|| {
            let count = find().ok_or(ErrorCode::UnknownTopicId).and_then(|(name, count)| {
                let is_allowed = client.allows(node, AclOperation::Read, ResourceType::Topic, name);
                is_allowed.then_some(count).ok_or(ErrorCode::TopicAuthorizationFailed)
            });
            (key.topic, count)
        });
        let exists = (0..partitions_count?).contains(&key.partition.0);
        exists.then_some(()).ok_or(ErrorCode::UnknownTopicOrPartition)
    }
}

fn authorize_acknowledgements(node: &Snapshot, client: &Client, request: &mut ShareRequest) {
    let mut topics = TopicCheck::default();
    for (key, acknowledgements) in &mut request.acknowledgements {
        let find = || node.image.topic(key.topic).map(|topic| (&*topic.name, topic.partitions.len() as i32));
        if let Err(error) = topics.check_with(node, client, *key, find) {
            *acknowledgements = Err(error);
        }
    }
    request.are_acknowledgements_authorized = true;
}

/// A connection's last session, and the epoch that it expected when a request arrived.
struct Arrival {
    session: Arc<SharedSession>,
    epoch: i32,
}

impl Arrival {
    /// `None` if the session is retired.
    fn new(last: &LastSession) -> Option<Self> {
        let session = last.0.upgrade()?;
        let epoch = session.expected_epoch()?;
        Some(Self { session, epoch })
    }

    /// The session, if the request is its next or its final one.
    fn continued_by(self, request: &ShareRequest) -> Option<Arc<SharedSession>> {
        let Self { session, epoch } = self;
        let is_own = (&session.group, &session.member) == (&request.group, &request.member);
        (is_own && [epoch, FINAL_EPOCH].contains(&request.epoch)).then_some(session)
    }
}

fn send(node: &mut Node, to: CoreId, message: ShareMessage) {
    node.send(to, Mesh::Share(Box::new(message)));
}
