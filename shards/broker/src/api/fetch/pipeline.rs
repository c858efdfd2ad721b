//! The leader's side of pipelined replication: it sends new records without waiting for the next fetch.
//!
//! While the connection's [`Window`] is open, the follower keeps several *pipelined* fetches in flight. Each
//! has two lives. On arrival, its offsets acknowledge what the follower has written. Then it waits in the
//! connection's queue, and starts like any fetch of its session, but reads each partition from where the last
//! response ended. So one fetch is pending at a time, and each response belongs to one request.
//!
//! A pipelined response has only records, high watermarks and log start offsets. Anything else closes the
//! window, and is left to the follower's next ordinary fetch, which starts from the follower's own offsets.
//! So does a pipelined fetch that does not want to wait, and any other request but a Produce.
//!
//! Invariant: an offset that was only sent acknowledges nothing (`SentOffset`, `FetchPosition::is_ahead`).

use bytes::BytesMut;
use protocol::client::fetch::{FetchRequest, FetchRequestView};
use protocol::enums::AclOperation;
use protocol::header::RequestHeader;
use protocol::wire::Reader;
use protocol::{ApiKey, ErrorCode, Message, PartitionIndex, Uuid};

use super::entries::position;
use super::session::{Opening, SessionCache};
use super::wait::{FetchWait, Pipelining};
use super::{fetching_replica, on_follower_fetch};
use crate::api::waiting::Wait;
use crate::api::{Cx, Outcome};
use crate::messages::client::Client;
use crate::messages::effect::Effect;
use crate::messages::fetch_session::TopicRef;
use crate::messages::ids::{ConnId, PartitionKey, RequestRef, Requester};
use crate::messages::mesh::Mesh;
use crate::messages::partition::{Acknowledgement, FetchedBy, FetchingReplica, Readiness};
use crate::messages::request_head::RequestHead;
use crate::messages::window::{FETCHES_COUNT_MAX, Window};
use crate::turn::Turn;

/// Earlier versions lack the broker epoch.
const VERSION_MIN: i16 = 15;
/// A queued frame may wait for long, and must hold no receive buffer meanwhile. So this much of it is copied.
/// Only its header is read again, and its size for the metrics.
const COPIED_SIZE_MAX: usize = 4 << 10;
const QUEUED_COUNT_MAX: usize = 2 * FETCHES_COUNT_MAX;

/// Handles a frame of a connection that expects pipelined fetches. Returns the frame to be queued.
pub fn on_arrival(
    turn: &mut Turn<'_>,
    sessions: &mut SessionCache,
    (conn, client): (ConnId, &mut Client),
    frame: BytesMut,
) -> BytesMut {
    let mut reader = Reader::new(&frame);
    let header = RequestHeader::decode(&mut reader).ok().filter(|header| {
        header.key == ApiKey::Fetch.code()
            && (VERSION_MIN..=FetchRequest::MAX_VERSION).contains(&header.version)
    });
    let header_size = frame.len() - reader.remaining();
    let request = header
        .and_then(|header| FetchRequestView::decode(&mut reader, header.version).ok())
        .filter(|request| request.written_count >= 0 && request.session_id == client.fetch_session)
        .filter(|request| acknowledge(turn, sessions, (conn, client), request))
        .filter(|request| request.max_wait_ms > 0 && turn.node.stuck_shards.is_empty());
    let Some(window) = &mut client.window else { return frame };
    let Some((header, request)) = header.zip(request).filter(|_| window.queued.len() < QUEUED_COUNT_MAX)
    else {
        window.close();
        return frame;
    };
    let FetchRequestView { replica_state, max_wait_ms, min_bytes, max_bytes, session_id, .. } = request;
    let size_max = max_bytes.min(turn.node.identity.config.fixed.fetch_max_bytes).max(0);
    window.on_pipelined_fetch(turn.now.mono, request.written_count as usize, size_max as u64);
    let head =
        RequestHead { key: ApiKey::Fetch, version: header.version, correlation_id: header.correlation_id };
    let rest = FetchRequestView { replica_state, session_id, written_count: 0, ..Default::default() };
    window.queued.push_back((head, FetchRequestView { max_wait_ms, min_bytes, max_bytes, ..rest }));
    BytesMut::from(&frame[..frame.len().min(COPIED_SIZE_MAX.max(header_size))])
}

/// Advances the session, and passes the request's offsets to the owners of their partitions. Returns false
/// for an invalid request. The follower's next ordinary fetch then fails, and opens a new session.
fn acknowledge(
    turn: &mut Turn<'_>,
    sessions: &mut SessionCache,
    (conn, client): (ConnId, &Client),
    request: &FetchRequestView<'_>,
) -> bool {
    let id = request.session_id;
    let Some(replica) = fetching_replica(request, VERSION_MIN) else { return false };
    if !client.allows_cluster(turn.node, AclOperation::ClusterAction)
        || !request.forgotten_topics_data.is_empty()
        || sessions.open(id, request.session_epoch, true, turn.now.mono) != Opening::Incremental(id)
    {
        return false;
    }
    on_follower_fetch(turn.node, turn.now.mono, client, replica.id, request.max_wait_ms);
    let Some(session) = sessions.get(id) else { return false };
    if !turn.node.stuck_shards.is_empty() {
        // A stuck owner gets no offset from here, so the next ordinary fetch reads all partitions.
        session.scope = None;
    }
    let is_plausible =
        request.topics.iter().map(|topic| topic.partitions.len()).sum::<usize>() <= session.len();
    let requester = Requester::row_of(turn.node.core, RequestRef { conn, sequence: 0 }, 0);
    let mut acknowledge_partition = |topic: Uuid, partition: i32, written| {
        let sent = session.on_written(&TopicRef { name: "".into(), id: topic }, partition, written)?;
        let key = PartitionKey { topic, partition: PartitionIndex(partition) };
        let replica = FetchingReplica { log_start: written.log_start, hw: written.hw, ..replica };
        let acknowledgement = Acknowledgement {
            replica,
            offset: written.offset,
            leader_epoch: written.leader_epoch,
            last_fetched_epoch: written.last_fetched_epoch,
            sent,
        };
        match turn.node.identity.shared.owners.assigned(key).filter(|to| !turn.node.is_stuck(*to)) {
            Some(to) if to == turn.node.core => {
                turn.partitions.on_acknowledgement(turn.now, turn.node, key, &acknowledgement);
            }
            Some(to) => {
                let message = Mesh::Acknowledgement { requester, key, acknowledgement };
                turn.effects.push(Effect::Mesh { to, message });
            }
            None => {}
        }
        Some(())
    };
    let is_valid = is_plausible
        && request.topics.iter().all(|topic| {
            let mut partitions = topic.partitions.iter();
            partitions.all(|it| acknowledge_partition(topic.topic_id, it.partition, position(&it)).is_some())
        });
    if !is_valid {
        sessions.remove(id);
    }
    is_valid
}

/// Starts the first of the window's queued fetches, or lets it wait for room.
#[inline(never)]
pub fn start(cx: &mut Cx<'_>) -> Outcome {
    // The follower has sent it early on purpose.
    cx.trace.arrived = cx.trace.started;
    let window = cx.client.window.as_deref_mut().expect("it has queued the fetch");
    let id = window.queued[0].1.session_id;
    if id != cx.client.fetch_session || !cx.fetch_sessions.holds(id) {
        window.close();
    }
    let at = window.next_start();
    match window.queued.pop_front_if(|_| at <= cx.now.mono) {
        None => cx.wait(Wait::Window(cx.head, at)),
        Some((_, request)) if window.is_open() => super::begin(cx, &request, &Opening::Incremental(id)),
        Some(_) => super::top_error(cx, ErrorCode::None),
    }
}

/// Applies the window to a follower's fetch that starts.
#[inline(always)]
pub(super) fn begin(cx: &mut Cx<'_>, request: &FetchRequestView<'_>, fetch: &mut FetchWait) {
    let is_pipelining_follower = (request.may_pipeline || request.written_count >= 0)
        && cx.head.version >= VERSION_MIN
        && cx.client.is_follower
        && cx.node.identity.config.own.pipelines_replication;
    fetch.pipelining = if is_pipelining_follower { Pipelining::Later } else { Pipelining::Off };
    let is_offered = is_pipelining_follower && !request.is_catch_up;
    if is_offered && cx.client.window.is_none() {
        cx.client.window = Some(Box::new(Window::default()));
    }
    let Some(window) = &mut cx.client.window else { return };
    if request.written_count >= 0 {
        fetch.pipelining =
            if window.on_pipelined_start() { Pipelining::On } else { Pipelining::OnWithoutArrival };
    } else if window.on_ordinary_fetch(cx.now.mono) && is_offered {
        fetch.pipelining = Pipelining::Offered;
    }
}

/// Records a response that is about to be encoded, and where its records end. Returns the number of fetches
/// that the follower may keep in flight, or 0 for only one.
pub(super) fn on_response(cx: &mut Cx<'_>, fetch: &mut FetchWait) -> usize {
    let Some(window) = &mut cx.client.window else { return 0 };
    if !fetch.pipelining.uses_window() {
        return window.on_response(cx.now.mono, 0, false);
    }
    cx.node.metrics.replication.pipelined_fetches += u64::from(fetch.pipelining.is_on());
    let session = cx.fetch_sessions.get(fetch.session.id);
    let mut session = session.filter(|it| fetch.session.holds_watches && it.pending == Some(cx.request));
    // A connection moves only while it has no request.
    let is_moving = cx.node.pending_moves.iter().any(|it| it.conn == cx.request.conn);
    // Otherwise every fetch reads all partitions, which should happen only once in a round trip.
    let skips_idle = fetch.wakes.watch_below > 0 && cx.node.stuck_shards.is_empty();
    let mut may_continue = session.is_some() && skips_idle && !is_moving;
    let mut size = 0_u32;
    for entry in &mut fetch.entries {
        let Some(result) = &entry.result else { continue };
        if result.error == ErrorCode::None && result.alternative.is_none() {
            may_continue &=
                result.readiness != Readiness::Urgent && (entry.granted == 0 || entry.end().is_some());
            size = size.saturating_add(entry.granted);
            continue;
        }
        may_continue = false;
        if fetch.pipelining.is_on() {
            entry.result = None;
            entry.granted = 0;
            session.iter_mut().for_each(|session| session.make_awake(entry.session_slot.index));
        }
    }
    let fetches_count = window.on_response(cx.now.mono, size, may_continue);
    if let (Some(session), FetchedBy::Follower(replica), 1..) = (session, &fetch.by, fetches_count) {
        window.grant = Some((replica.id, fetches_count));
        let ends = fetch.entries.iter().filter_map(|entry| Some((entry.session_slot, entry.end()?)));
        ends.for_each(|(slot, end)| session.on_sent(slot, end));
    }
    fetches_count
}
