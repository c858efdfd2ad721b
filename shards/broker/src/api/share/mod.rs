//! ShareFetch and ShareAcknowledge, versions 1 and 2 (KIP-932).
//!
//! A request that opens, changes or closes its session first goes to the shard of the share sessions. Then
//! its acknowledgements go to the owners of their partitions, and a ShareFetch acquires records (`acquire`).
//! The response waits for both. Records leave by `sendfile`, as for a Fetch.
//!
//! Versions: 2 acquire modes (KIP-1206), renewal of locks (KIP-1222).

mod acquire;
mod response;

use std::sync::Arc;

use bytes::BytesMut;
use protocol::client::share_acknowledge::ShareAcknowledgeRequest;
use protocol::client::share_fetch::ShareFetchRequest;
use protocol::enums::{AclOperation, ResourceType};
use protocol::wire::Reader;
use protocol::{ErrorCode, Mono, Offset, PartitionIndex, Uuid};

use super::waiting::Wait;
use super::{Cx, Outcome};
use crate::coordinators::has_share_groups;
use crate::messages::ids::{CoreId, PartitionKey, RequestRef, Requester};
use crate::messages::mesh::Mesh;
use crate::messages::quota::QuotaKind;
use crate::messages::request_head::RequestHead;
use crate::messages::share::{
    AcknowledgeType, Acknowledgement, ConnectionTag, Demand, Failure, Records, SESSIONS_SHARD,
    SessionRequest, SessionState, SessionUpdate, ShareMessage, ShareResponse, WAITING_ROWS_COUNT_MAX,
};
use crate::messages::share_session::{Holder, LastSession};
use crate::messages::usage::Access;
use crate::node::Node;
use crate::node::moves::REQUEST_VOTES;
use acquire::Acquisition;

/// The length of a UUID in its usual form.
const MEMBER_ID_CHARS_MAX: usize = 36;
const FINAL_EPOCH: i32 = -1;

/// A pending ShareFetch or ShareAcknowledge.
pub struct ShareWait {
    pub head: RequestHead,
    group: Arc<str>,
    member: Arc<str>,
    is_final: bool,
    lock_duration_ms: i32,
    /// The acknowledgements for the leading entries of `rows`. They are held until the share session is
    /// validated.
    unsent: Vec<Result<Vec<Acknowledgement>, ErrorCode>>,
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

/// Starts a ShareFetch.
pub fn fetch(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    let Ok(request) = ShareFetchRequest::decode(&mut Reader::new(&body), cx.head.version) else {
        return Outcome::MALFORMED;
    };
    let epoch = request.share_session_epoch;
    let mut wait = match ShareWait::new(cx, request.group_id.as_deref(), request.member_id.as_deref(), epoch)
    {
        Ok(wait) => wait,
        Err(error) => return response::reject(cx, error),
    };
    let mut update = SessionUpdate::default();
    for topic in &request.topics {
        for partition in &topic.partitions {
            let key = key_of(topic.topic_id, partition.partition_index);
            update.wanted.push(key);
            let batches = partition.acknowledgement_batches.iter();
            if batches.len() > 0 {
                let batches = batches.map(|it| (it.first_offset, it.last_offset, &it.acknowledge_types[..]));
                wait.add(key, parse(batches, request.is_renew_ack));
            }
        }
    }
    for topic in &request.forgotten_topics_data {
        update.forgotten.extend(topic.partitions.iter().map(|index| key_of(topic.topic_id, *index)));
    }
    for keys in [&mut update.wanted, &mut update.forgotten] {
        keys.sort_unstable();
        keys.dedup();
    }
    let limits = [request.max_wait_ms, request.min_bytes, request.max_bytes, request.max_records];
    if request.max_records < 0
        || !(0..=1).contains(&request.share_acquire_mode)
        || (request.is_renew_ack && limits != [0; 4])
        || (epoch == 0 && !wait.unsent.is_empty())
    {
        return response::reject(cx, ErrorCode::InvalidRequest);
    }
    if !wait.is_final && request.max_records > 0 {
        let mut bytes_max =
            request.max_bytes.min(cx.node.identity.config.fixed.fetch_max_bytes).max(0) as u32;
        if cx.node.quotas.are_set(QuotaKind::Fetch) {
            bytes_max = bytes_max.min(cx.client.burst_max(cx.node, QuotaKind::Fetch) as u32);
        }
        let demand = Demand {
            holder: Holder(0),
            records_max: request.max_records.into(),
            is_exact: request.share_acquire_mode == 1,
            batch_size: request.batch_size.into(),
            bytes_min: (request.min_bytes.max(0) as u32).min(bytes_max),
            bytes_max,
            is_first: true,
        };
        wait.acquisition =
            Some(Acquisition::new(demand, cx.now.mono.after_ms(request.max_wait_ms.max(0).into())));
    }
    wait.request_session(cx, epoch, Some(update))
}

/// Starts a ShareAcknowledge.
pub fn acknowledge(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    let Ok(request) = ShareAcknowledgeRequest::decode(&mut Reader::new(&body), cx.head.version) else {
        return Outcome::MALFORMED;
    };
    let epoch = request.share_session_epoch;
    let mut wait = match ShareWait::new(cx, request.group_id.as_deref(), request.member_id.as_deref(), epoch)
    {
        Ok(wait) => wait,
        Err(error) => return response::reject(cx, error),
    };
    for topic in &request.topics {
        for partition in &topic.partitions {
            let batches = partition.acknowledgement_batches.iter();
            let batches = batches.map(|it| (it.first_offset, it.last_offset, &it.acknowledge_types[..]));
            wait.add(key_of(topic.topic_id, partition.partition_index), parse(batches, request.is_renew_ack));
        }
    }
    wait.request_session(cx, epoch, None)
}

/// A connection that has opened share sessions has closed.
pub fn on_disconnected(node: &mut Node, connection: ConnectionTag) {
    send(node, SESSIONS_SHARD, ShareMessage::Disconnected(connection));
}

impl ShareWait {
    fn new(
        cx: &Cx<'_>,
        group: Option<&str>,
        member: Option<&str>,
        epoch: i32,
    ) -> Result<Box<Self>, ErrorCode> {
        if !has_share_groups(cx.node) {
            return Err(ErrorCode::UnsupportedVersion);
        }
        let group = group.ok_or(ErrorCode::InvalidRequest)?;
        if !cx.client.allows(cx.node, AclOperation::Read, ResourceType::Group, group) {
            return Err(ErrorCode::GroupAuthorizationFailed);
        }
        let member = member.filter(|id| (1..=MEMBER_ID_CHARS_MAX).contains(&id.chars().count()));
        Ok(Box::new(Self {
            head: cx.head,
            group: group.into(),
            member: member.ok_or(ErrorCode::InvalidRequest)?.into(),
            is_final: epoch == FINAL_EPOCH,
            lock_duration_ms: 0,
            unsent: Vec::new(),
            pending_count: 0,
            acquisition: None,
            rows: Vec::new(),
        }))
    }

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
                let group = &self.group;
                let rows = &mut self.rows;
                self.acquisition.take_if(|it| it.on_response(cx, group, row, response, rows));
            }
        }
        if self.pending_count > 0 || self.acquisition.is_some() {
            return cx.wait(Wait::Share(self));
        }
        if self.is_final {
            let group = Arc::clone(&self.group);
            let member = Arc::clone(&self.member);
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

    fn add(&mut self, key: PartitionKey, acknowledgements: Result<Vec<Acknowledgement>, ErrorCode>) {
        self.rows.push(Row::new(key));
        self.unsent.push(acknowledgements);
    }

    fn request_session(
        self: Box<Self>,
        cx: &mut Cx<'_>,
        epoch: i32,
        update: Option<SessionUpdate>,
    ) -> Outcome {
        let requester = Requester::row_of(cx.node.core, cx.request, 0);
        if let Some(session) = std::mem::take(&mut cx.client.share_session).0.upgrade()
            && (&session.group, &session.member) == (&self.group, &self.member)
            && update.as_ref().is_none_or(|update| update.keeps(&session.partitions))
            && session.advance(epoch)
        {
            let message = ShareMessage::Continue { requester, session, is_fetch: update.is_some() };
            send(cx.node, requester.core, message);
            return cx.wait(Wait::Share(self));
        }
        let connection = *cx.client.share_tag.get_or_insert_with(|| ConnectionTag(cx.node.rng.next_u64()));
        let group = Arc::clone(&self.group);
        let member = Arc::clone(&self.member);
        let request = SessionRequest { group, member, epoch, connection, update };
        send(cx.node, SESSIONS_SHARD, ShareMessage::Session(requester, request));
        cx.wait(Wait::Share(self))
    }

    fn on_session(&mut self, cx: &mut Cx<'_>, state: SessionState) {
        let SessionState { shared: session, added, fetch_count, lock_duration_ms } = state;
        self.lock_duration_ms = lock_duration_ms;
        // A session that is closing is not cached on the connection: the next request must go to the
        // sessions' shard, where it arrives after `CloseSession`.
        if !self.is_final {
            cx.client.share_session = LastSession(Arc::downgrade(&session));
        }
        let mut topics = TopicCheck::default();
        for (index, acknowledgements) in std::mem::take(&mut self.unsent).into_iter().enumerate() {
            let row = &mut self.rows[index];
            match topics.check(cx, row.key).and(acknowledgements) {
                Ok(acknowledgements) if !acknowledgements.is_empty() => {
                    let requester = Requester::row_of(cx.node.core, cx.request, index as u32);
                    let group = Arc::clone(&self.group);
                    let holder = session.holder;
                    let key = row.key;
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
        if !acquisition.start(cx, &self.group, session, &readable) {
            self.acquisition = None;
        }
    }
}

/// Checks that a partition exists and may be read, and remembers the result for the last topic.
#[derive(Default)]
struct TopicCheck(Option<(Uuid, Result<i32, ErrorCode>)>);

impl TopicCheck {
    fn check(&mut self, cx: &Cx<'_>, key: PartitionKey) -> Result<(), ErrorCode> {
        self.0.take_if(|(id, _)| *id != key.topic);
        let (_, partitions_count) = *self.0.get_or_insert_with(|| {
            let topic = cx.node.topic(key.topic).ok_or(ErrorCode::UnknownTopicId);
            let count = topic.and_then(|topic| {
                let is_allowed =
                    cx.client.allows(cx.node, AclOperation::Read, ResourceType::Topic, &topic.name);
                is_allowed.then_some(topic.partitions).ok_or(ErrorCode::TopicAuthorizationFailed)
            });
            (key.topic, count)
        });
        let exists = (0..partitions_count?).contains(&key.partition.0);
        exists.then_some(()).ok_or(ErrorCode::UnknownTopicOrPartition)
    }
}

/// Validates the acknowledgement batches of a partition (first offset, last offset, types) and merges
/// adjacent ranges with the same acknowledge type.
fn parse<'a>(
    batches: impl Iterator<Item = (i64, i64, &'a [i8])>,
    is_renewal: bool,
) -> Result<Vec<Acknowledgement>, ErrorCode> {
    use AcknowledgeType::{Accept, Gap, Reject, Release, Renew};
    let mut parsed = Vec::<Acknowledgement>::new();
    let mut previous_last = -1;
    for (first, last, types) in batches {
        if first > last || first < previous_last || last == i64::MAX {
            return Err(ErrorCode::InvalidRequest);
        }
        if types.len() != 1 && types.len() as u64 != last.abs_diff(first) + 1 {
            return Err(ErrorCode::InvalidRequest);
        }
        previous_last = last;
        for (code, offset) in types.iter().zip(first..=last) {
            let kind = [Gap, Accept, Release, Reject, Renew].into_iter().find(|kind| *kind as i8 == *code);
            let kind = kind.filter(|kind| *kind != Renew || is_renewal).ok_or(ErrorCode::InvalidRequest)?;
            let first = Offset(offset);
            let end = Offset(if types.len() == 1 { last } else { offset } + 1);
            match parsed.last_mut() {
                Some(previous) if (previous.end, previous.kind) == (first, kind) => previous.end = end,
                _ => parsed.push(Acknowledgement { first, end, kind }),
            }
        }
    }
    Ok(parsed)
}

fn key_of(topic: Uuid, partition: i32) -> PartitionKey {
    PartitionKey { topic, partition: PartitionIndex(partition) }
}

fn send(node: &mut Node, to: CoreId, message: ShareMessage) {
    node.send(to, Mesh::Share(Box::new(message)));
}
