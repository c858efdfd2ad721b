//! A core's connections: their clients, when a request may start, and the order of responses. The event loop
//! owns the sockets and buffers.
//!
//! The rules give clients the same behavior as Kafka:
//! - Responses are sent in request order.
//! - A Produce may start while earlier Produces are in flight. Any other request waits until all earlier ones
//!   are complete.
//! - No request starts after an *exclusive* Produce, such as one whose retry would be a duplicate, until its
//!   response is in the socket. A crash or a timeout then duplicates one request, as on Kafka.
//! - No request starts while a job validates a batch of the connection.
//! - A throttled connection is muted until its throttle time has passed (KIP-219). Frames that have already
//!   arrived still start and extend that time, since queuing them would hold memory that other clients need.
//! - No request starts while the unsent responses exceed a limit, so that many small requests cannot produce
//!   many large responses at once. One response may exceed the limit. A second limit covers all responses of
//!   a pass.
//! - A request that closes its connection does so in order: earlier requests get responses and later ones do
//!   not.
//! - A client that has shut down its sending side still gets its pending responses. Then the connection
//!   closes.
//! - Produces that arrived before a disconnect are still executed, and their responses are dropped. Not so if
//!   the watchdog has closed the connection, since its client has long gone on elsewhere, or if they are
//!   queued behind an exclusive one, since its client retries them.
//! - A queued frame holds its whole receive buffer. So reading pauses as soon as one frame is queued after a
//!   pending request, or many after pipelined Produces. While many connections have an exclusive Produce in
//!   flight, further ones do not read even that frame. A follower's pipelined fetches are read on, since each
//!   acknowledges records when it arrives (`api/fetch/pipeline.rs`).
//!
//! This module only distinguishes Produce from other APIs. A response that is ready out of order is buffered.
//! A connection is removed once the event loop has closed it and all its started requests are complete.

pub mod auth;
pub mod authorization;
pub mod client;
pub mod close;
pub(crate) mod moves;
pub mod reply;
mod report;
mod timing;

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use protocol::{Map, Mono};

use crate::connections::reply::FileRange;
use crate::connections::timing::Timing;
use crate::messages::client::Client;
use crate::messages::effect::{Effect, Effects};
use crate::messages::ids::{ConnId, ListenerId, RequestRef};
use crate::messages::window::{FETCHES_COUNT_MAX, Window};
use crate::node::Node;
use crate::timing::trace::{ConnectionTiming, Trace, TurnEnd};

/// The most Produces in flight per connection; later ones are queued. Kafka handles one at a time, so a
/// client never needs more than its own `max.in.flight`, which is usually 5.
const PRODUCES_IN_FLIGHT_MAX: usize = 64;
/// The counts of queued frames at which reading pauses and resumes.
const WAITING_PAUSE_COUNT: usize = 64;
const WAITING_RESUME_COUNT: usize = 16;
const _: () = assert!(FETCHES_COUNT_MAX + 1 < WAITING_PAUSE_COUNT);
/// So many connections of a shard read their next frame behind an exclusive Produce. That overlaps its
/// transfer with the replication, but holds its memory for as long as a follower pauses.
const READING_AHEAD_COUNT_MAX: usize = 8;

/// No request starts while its connection has more unsent response bytes than this.
const UNSENT_SIZE_MAX: usize = 256 << 10;
/// Once a pass has produced this many response bytes, only Produces and followers' requests start in it. The
/// others resume in one pass of each turn, so a storm of large responses delays a Produce by only a few.
pub const PASS_SIZE_MAX: usize = 128 << 10;

/// Limits on the size and count of pooled buffers for out-of-order responses.
const SPARE_SIZE_MAX: usize = 4 << 10;
const SPARE_COUNT_MAX: usize = 1024;

struct Connection {
    client: Client,
    /// Set while `client.needs_admission`.
    auth: Option<Box<auth::Auth>>,
    state: State,
    gate: Gate,
    /// The end of the throttle time; 0 if the client is not throttled.
    muted_until: Mono,
    /// Frames that have not started, each with the time at which it could have been read.
    waiting: VecDeque<(BytesMut, Mono)>,
    /// Started requests whose responses have not been sent: either one request, or only Produces.
    started: VecDeque<Started>,
    /// The sequence number of the first request in `started`.
    first_sequence: u32,
    /// Response bytes queued since the last `Drained` event. File ranges use no memory and do not count.
    unsent: usize,
    /// The last started request is an exclusive Produce, whose response may not be in the socket yet.
    must_flush: bool,
    /// Reading is paused, so that the requests in flight complete and the connection can move.
    is_leaving: bool,
    /// `first_sequence` when the connections were last ranked by activity.
    ranked_sequence: u32,
    timing: ConnectionTiming,
}

/// A connection's lifecycle. Transitions only go down this list.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum State {
    /// The connection serves requests.
    Open { is_read: bool },
    /// The client has shut down its sending side. The connection closes after the last pending response.
    Finished,
    /// This request closes the connection after the earlier responses. No further request starts.
    Failed { sequence: u32 },
    /// Authentication has failed. Nothing is read or started; `auth.rs` closes it after a delay.
    Rejected,
    /// `Effect::Close` was issued. No further response is sent.
    Closing,
    /// The I/O layer has closed the connection. Queued Produces still start, but get no response.
    Closed,
}

/// Whether earlier requests block the start of the next one.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Gate {
    Open,
    /// Jobs are validating this many batches of the last Produce, which later requests must not overtake. An
    /// authentication job counts as one.
    Validating(u32),
    /// Responses are unsent, and `Effect::Drain` or `Effect::Flush` is in flight.
    Draining,
}

struct Started {
    is_produce: bool,
    /// No later request starts before its response. Always set unless it is a Produce.
    is_exclusive: bool,
    /// It is an exclusive Produce, behind which the connection may read a frame.
    reads_ahead: bool,
    /// The buffered response frame with its size prefix, once the request is complete; empty for `acks=0`.
    response: Option<Vec<u8>>,
    trace: Trace,
}

/// A request that has just started.
pub struct Start<'a> {
    pub request: RequestRef,
    pub frame: BytesMut,
    pub client: &'a mut Client,
    pub trace: &'a mut Trace,
    /// No frame is queued behind it.
    pub is_last: bool,
}

/// How a request ended.
pub enum Reply {
    /// The caller has appended the response frame, with its size prefix, to `effects.bytes`.
    Bytes,
    /// There is no response, as for a Produce with `acks=0`.
    Nothing,
    /// The request closes the connection. Other modules call [`Connections::close`], which logs the reason.
    Close,
}

/// The connections of one core.
#[derive(Default)]
pub struct Connections {
    connections: Map<ConnId, Connection>,
    /// Pooled buffers for out-of-order responses.
    spare: Vec<Vec<u8>>,
    /// Authentication deadlines, earliest first. An entry is ignored if its connection no longer has that
    /// deadline.
    auth_deadlines: BinaryHeap<Reverse<(Mono, ConnId)>>,
    /// The Produces in flight that have `reads_ahead` set.
    reading_ahead_count: usize,
    /// The connections whose exclusive Produce has completed in this turn, with no frame queued.
    flushing: Vec<ConnId>,
    /// SASL jobs that have not completed.
    sasl_jobs_counts: Map<ListenerId, u32>,
    /// The broker shuts down.
    are_closing: bool,
    timing: Timing,
}

impl Connections {
    pub fn open(&mut self, conn: ConnId, client: Client) {
        let connection = Connection {
            client,
            auth: None,
            state: State::Open { is_read: true },
            gate: Gate::Open,
            muted_until: Mono(0),
            waiting: VecDeque::new(),
            started: VecDeque::new(),
            first_sequence: 0,
            unsent: 0,
            must_flush: false,
            is_leaving: false,
            ranked_sequence: 0,
            timing: ConnectionTiming::default(),
        };
        self.connections.insert(conn, connection);
    }

    /// Lets the watchdog close a new connection while this shard is stuck.
    pub fn share_usage(&mut self, conn: ConnId, effects: &mut Effects) {
        if let Some(client) = self.client_mut(conn) {
            effects.push(Effect::ShareUsage { conn, usage: Arc::clone(client.usage.insert(Arc::default())) });
        }
    }

    /// Returns `None` once the connection has been removed.
    #[must_use]
    pub fn client(&self, conn: ConnId) -> Option<&Client> {
        self.connections.get(&conn).map(|connection| &connection.client)
    }

    /// Returns `None` once the connection has been removed.
    pub fn client_mut(&mut self, conn: ConnId) -> Option<&mut Client> {
        self.connections.get_mut(&conn).map(|connection| &mut connection.client)
    }

    /// The request whose response is next in order.
    #[must_use]
    pub fn current(&self, conn: ConnId) -> Option<RequestRef> {
        let connection = self.connections.get(&conn).filter(|connection| !connection.started.is_empty())?;
        Some(RequestRef { conn, sequence: connection.first_sequence })
    }

    /// Whether the request's response would still be sent.
    #[must_use]
    pub fn is_pending(&self, request: RequestRef) -> bool {
        self.connections
            .get(&request.conn)
            .is_some_and(|connection| connection.should_respond(request.sequence))
    }

    /// False once the client has left, and while that could go unnoticed.
    #[must_use]
    pub fn is_read(&self, conn: ConnId) -> bool {
        self.connections.get(&conn).is_some_and(|it| it.state == State::Open { is_read: true })
    }

    /// The requests that have started and are not complete.
    pub fn unanswered(&self) -> impl Iterator<Item = RequestRef> {
        self.connections.iter().flat_map(|(conn, connection)| {
            let unanswered =
                connection.started.iter().zip(0_u32..).filter(|(started, _)| started.response.is_none());
            let first = connection.first_sequence;
            unanswered.map(move |(_, index)| RequestRef { conn: *conn, sequence: first.wrapping_add(index) })
        })
    }

    pub fn windows(&self) -> impl Iterator<Item = &Window> {
        self.connections.values().filter_map(|connection| connection.client.window.as_deref())
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.connections.is_empty()
    }

    /// Queues a frame for [`Self::start_next`], and pauses reading if the queue is long.
    pub fn on_frame(&mut self, now: Mono, conn: ConnId, frame: BytesMut, effects: &mut Effects) {
        if let Some(connection) = self.connections.get_mut(&conn) {
            connection.enqueue(now, conn, frame, effects);
        }
    }

    /// The client has shut down its sending side.
    pub fn on_input_closed(&mut self, conn: ConnId, effects: &mut Effects) {
        if let Some(connection) = self.connections.get_mut(&conn)
            && let State::Open { .. } = connection.state
        {
            connection.state = State::Finished;
            connection.maybe_close(conn, effects);
        }
    }

    #[must_use]
    pub fn is_input_closed(&self, conn: ConnId) -> bool {
        self.connections.get(&conn).is_some_and(|connection| connection.state == State::Finished)
    }

    /// Handles a closed connection. Returns its abandoned request, if any. Produces that have arrived
    /// continue.
    pub fn on_closed(&mut self, conn: ConnId) -> Option<RequestRef> {
        let connection = self.connections.get_mut(&conn)?;
        connection.state = State::Closed;
        let is_cut = connection.client.usage.as_ref().is_some_and(|usage| usage.is_cut());
        let are_retried = is_cut || connection.must_flush;
        connection.on_drained();
        let mut abandoned = None;
        if connection.started.front().is_some_and(|request| !request.is_produce) {
            abandoned = Some(RequestRef { conn, sequence: connection.first_sequence });
            self.timing.finish(conn, connection, Mono::NEVER);
            connection.started.clear();
            connection.waiting.clear();
        }
        let produces =
            connection.waiting.iter().take_while(|(frame, _)| !are_retried && is_produce(frame)).count();
        connection.waiting.truncate(produces);
        if connection.is_over() {
            self.remove(conn);
        }
        abandoned
    }

    /// Like [`Self::on_closed`], but the request in flight continues. Its response is dropped.
    pub fn on_closed_before_completion(&mut self, conn: ConnId) {
        if let Some(connection) = self.connections.get_mut(&conn) {
            connection.state = State::Closed;
            connection.on_drained();
            connection.waiting.clear();
        }
    }

    /// Blocks further requests until the Produce that has just started has its response in the socket.
    pub fn make_exclusive(&mut self, conn: ConnId, effects: &mut Effects) {
        let Some(connection) = self.connections.get_mut(&conn) else { return };
        let Some(last) = connection.started.back_mut() else { return };
        last.is_exclusive = true;
        if connection.state == State::Closed {
            return connection.waiting.clear();
        }
        connection.must_flush = true;
        last.reads_ahead = self.reading_ahead_count < READING_AHEAD_COUNT_MAX;
        if last.reads_ahead {
            self.reading_ahead_count += 1;
        } else if connection.state == (State::Open { is_read: true }) {
            connection.state = State::Open { is_read: false };
            effects.push(Effect::DeferReading { conn });
        }
    }

    /// Blocks further requests until [`Self::on_validated`] has been called for each batch.
    pub fn validating(&mut self, conn: ConnId, batches: u32) {
        if let Some(connection) = self.connections.get_mut(&conn) {
            debug_assert_eq!(connection.gate, Gate::Open, "a request starts at an open gate");
            connection.gate = Gate::Validating(batches);
        }
    }

    /// A job has validated a batch of the connection.
    pub fn on_validated(&mut self, conn: ConnId) {
        if let Some(connection) = self.connections.get_mut(&conn) {
            connection.gate = match connection.gate {
                Gate::Validating(batches) if batches > 1 => Gate::Validating(batches - 1),
                _ => Gate::Open,
            };
        }
    }

    /// Mutes a throttled connection. Returns when to call [`Self::on_unmute_timer`], if the throttle now ends
    /// later than before.
    pub fn mute(&mut self, now: Mono, conn: ConnId, effects: &mut Effects) -> Option<Mono> {
        let connection = self.connections.get_mut(&conn)?;
        let until = now.after_ms(i64::from(connection.client.throttled_ms));
        if connection.client.throttled_ms == 0 || until <= connection.muted_until {
            return None;
        }
        connection.client.traffic.throttled_ms +=
            until.since(connection.muted_until.max(now)).as_millis() as u64;
        connection.muted_until = until;
        connection.pause(conn, effects);
        Some(until)
    }

    /// Unmutes the connection, unless its throttle time was extended.
    pub fn on_unmute_timer(&mut self, now: Mono, conn: ConnId, effects: &mut Effects) {
        let waited = |connection: &&mut Connection| connection.muted_until <= now;
        let Some(connection) = self.connections.get_mut(&conn).filter(waited) else { return };
        connection.timing.free_at = connection.timing.free_at.max(connection.muted_until);
        connection.muted_until = Mono(0);
        connection.client.throttled_ms = 0;
        connection.client.throttled_by = None;
        connection.maybe_read(conn, effects);
    }

    /// Completes `Effect::Drain` or `Effect::Flush`.
    pub fn on_drained(&mut self, conn: ConnId) {
        if let Some(connection) = self.connections.get_mut(&conn) {
            connection.on_drained();
        }
    }

    /// Ends a turn, after the event loop has sent what the sockets take. A connection without a backlog needs
    /// no `Effect::Flush`, which spares a producer with one request in flight a pass for each.
    #[inline(always)]
    pub fn on_turn_end(&mut self, node: &mut Node, turn: &TurnEnd<'_>, effects: &mut Effects) {
        self.time_responses(node, turn, effects);
        while let Some(conn) = self.flushing.pop() {
            if let Some(connection) = self.connections.get_mut(&conn)
                && connection.started.is_empty()
                && connection.timing.backlog_size == 0
            {
                connection.must_flush = false;
            }
        }
    }

    /// Dequeues the next request if it may start, and marks it as in flight.
    pub fn start_next(&mut self, now: Mono, conn: ConnId, effects: &mut Effects) -> Option<Start<'_>> {
        self.start(now, conn, None, effects)
    }

    /// Like [`Self::on_frame`] with `received`, followed by [`Self::start_next`]. A frame that may start at
    /// once skips the queue.
    #[inline(always)]
    pub fn start(
        &mut self,
        now: Mono,
        conn: ConnId,
        received: Option<BytesMut>,
        effects: &mut Effects,
    ) -> Option<Start<'_>> {
        let connection = self.connections.get_mut(&conn)?;
        let is_next = connection.waiting.is_empty() && connection.state == State::Open { is_read: true };
        let (frame, arrived) = match received {
            Some(frame) if is_next && connection.check_start(conn, is_produce(&frame), effects) => {
                (frame, connection.timing.arrival(now))
            }
            received => {
                if let Some(frame) = received {
                    connection.enqueue(now, conn, frame, effects);
                }
                connection.dequeue(conn, effects)?
            }
        };
        let sequence = connection.first_sequence.wrapping_add(connection.started.len() as u32);
        let arrived = arrived.max(connection.timing.free_at).min(now);
        let request_size = frame.len() as u32 + 4;
        let trace = Trace { arrived, started: now, resumed: now, request_size, ..Trace::default() };
        let started = connection.started.push_back_mut(Started {
            is_produce: is_produce(&frame),
            is_exclusive: !is_produce(&frame),
            reads_ahead: false,
            response: None,
            trace,
        });
        Some(Start {
            request: RequestRef { conn, sequence },
            frame,
            client: &mut connection.client,
            trace: &mut started.trace,
            is_last: connection.waiting.is_empty(),
        })
    }

    /// Completes a request whose response is `effects.bytes[from..]`. If it is next in order, sends it and
    /// the buffered responses after it; otherwise buffers it. Returns whether another request may be able to
    /// start.
    pub fn respond(&mut self, request: RequestRef, reply: Reply, from: usize, effects: &mut Effects) -> bool {
        let RequestRef { conn, sequence } = request;
        let Some(connection) = self.connections.get_mut(&conn) else {
            effects.bytes.truncate(from);
            return false;
        };
        let index = sequence.wrapping_sub(connection.first_sequence) as usize;
        let is_open = connection.started.get(index).is_some_and(|request| request.response.is_none());
        debug_assert!(is_open, "a request completes once");
        if !is_open {
            effects.bytes.truncate(from);
            return false;
        }
        if let Reply::Close = reply {
            connection.fail(sequence);
        }
        if let Started { is_produce: true, is_exclusive: true, reads_ahead, .. } = connection.started[index] {
            self.reading_ahead_count -= usize::from(reads_ahead);
            if connection.waiting.is_empty() {
                self.flushing.push(conn);
                connection.maybe_read(conn, effects);
            }
        }
        let is_sent = matches!(reply, Reply::Bytes) && connection.should_respond(sequence);
        if is_sent {
            connection.started[index].trace.response_size += (effects.bytes.len() - from) as u32;
        }
        if index > 0 {
            let mut kept = Vec::new();
            if is_sent {
                kept = self.spare.pop().unwrap_or_default();
                kept.extend_from_slice(&effects.bytes[from..]);
            }
            connection.started[index].response = Some(kept);
            effects.bytes.truncate(from);
            return false;
        }
        if is_sent {
            connection.send_since(conn, from, effects);
        } else {
            effects.bytes.truncate(from);
        }
        self.timing.finish(conn, connection, Mono::NEVER);
        connection.end_first();
        while let Some(mut kept) = connection.started.front_mut().and_then(|request| request.response.take())
        {
            if connection.should_respond(connection.first_sequence) {
                let from = effects.bytes.len();
                effects.bytes.extend_from_slice(&kept);
                connection.send_since(conn, from, effects);
            }
            self.timing.finish(conn, connection, connection.started[0].trace.resumed);
            connection.end_first();
            if (1..=SPARE_SIZE_MAX).contains(&kept.capacity()) && self.spare.len() < SPARE_COUNT_MAX {
                kept.clear();
                self.spare.push(kept);
            }
        }
        connection.maybe_close(conn, effects);
        let has_more = !connection.waiting.is_empty();
        if connection.is_over() {
            self.remove(conn);
        }
        has_more
    }

    /// Sends `effects.bytes[from..]` with file ranges inserted at the given positions. The request must be
    /// the only one in flight. Returns whether another request may be able to start.
    pub fn respond_in_pieces(
        &mut self,
        request: RequestRef,
        from: usize,
        pieces: &mut Vec<(usize, FileRange)>,
        effects: &mut Effects,
    ) -> bool {
        let conn = request.conn;
        let Some(connection) = self.connections.get_mut(&conn) else {
            effects.bytes.truncate(from);
            pieces.clear();
            return false;
        };
        debug_assert!(connection.started.len() == 1 && connection.first_sequence == request.sequence);
        let mut sent = from;
        let mut size = (effects.bytes.len() - from) as u32;
        // Popping costs less than a `Drain`, since most responses have one piece.
        pieces.reverse();
        while let Some((at, FileRange { file, position, len, copy })) = pieces.pop() {
            if at > sent {
                connection.unsent += at - sent;
                effects.push(Effect::Send { conn, from: sent as u32, len: (at - sent) as u32 });
            }
            sent = at;
            size += len;
            effects.push(Effect::SendFile { conn, file, position, len, copy });
        }
        connection.send_since(conn, sent, effects);
        if let Some(started) = connection.started.front_mut() {
            started.trace.response_size = size;
        }
        self.timing.finish(conn, connection, Mono::NEVER);
        connection.end_first();
        connection.maybe_close(conn, effects);
        !connection.waiting.is_empty()
    }

    /// Like [`Self::respond`], for a header at `from` and a body in a buffer of its own. The request must be
    /// the only one in flight on its connection.
    pub fn respond_with_body(
        &mut self,
        request: RequestRef,
        from: usize,
        body: Bytes,
        effects: &mut Effects,
    ) -> bool {
        let conn = request.conn;
        let Some(connection) = self.connections.get_mut(&conn) else {
            effects.bytes.truncate(from);
            return false;
        };
        debug_assert!(connection.started.len() == 1 && connection.first_sequence == request.sequence);
        if connection.state == State::Closed {
            return self.respond(request, Reply::Nothing, from, effects);
        }
        if let Some(started) = connection.started.front_mut() {
            started.trace.response_size = (effects.bytes.len() - from + body.len()) as u32;
        }
        connection.send_since(conn, from, effects);
        connection.unsent += body.len();
        effects.push(Effect::SendBody { conn, bytes: body });
        self.timing.finish(conn, connection, Mono::NEVER);
        connection.end_first();
        connection.maybe_close(conn, effects);
        !connection.waiting.is_empty()
    }

    fn remove(&mut self, conn: ConnId) {
        if let Some(connection) = self.connections.remove(&conn) {
            self.timing.depart(conn, connection.client, connection.timing);
        }
    }
}

impl Connection {
    fn enqueue(&mut self, now: Mono, conn: ConnId, frame: BytesMut, effects: &mut Effects) {
        let State::Open { .. } = self.state else { return };
        self.waiting.push_back((frame, self.timing.arrival(now)));
        if self.waiting.len() >= WAITING_PAUSE_COUNT {
            self.pause(conn, effects);
        }
    }

    /// Takes the first queued frame if it may start.
    fn dequeue(&mut self, conn: ConnId, effects: &mut Effects) -> Option<(BytesMut, Mono)> {
        if !self.check_start(conn, is_produce(&self.waiting.front()?.0), effects) {
            return None;
        }
        let first = self.waiting.pop_front();
        self.maybe_read(conn, effects);
        first
    }

    /// Whether the next request may start. If not, pauses, drains or closes the connection as needed; a
    /// second call adds no effect.
    #[inline(always)]
    fn check_start(&mut self, conn: ConnId, is_produce: bool, effects: &mut Effects) -> bool {
        if self.gate != Gate::Open {
            if self.started.back().is_some_and(|last| last.is_produce && last.is_exclusive) {
                self.pause(conn, effects);
            }
            return false;
        }
        if self.client.usage.as_ref().is_some_and(|usage| usage.is_cut()) {
            self.close_with(conn, &[], effects);
            return false;
        }
        if let Some(last) = self.started.back()
            && !(is_produce && !last.is_exclusive && self.started.len() < PRODUCES_IN_FLIGHT_MAX)
        {
            if last.is_exclusive && !self.client.is_pipelining() {
                self.pause(conn, effects);
            }
            return false;
        }
        let is_pass_full = || effects.bytes.len() > PASS_SIZE_MAX && !self.client.is_follower;
        if self.must_flush || self.unsent > UNSENT_SIZE_MAX || (!is_produce && is_pass_full()) {
            self.gate = Gate::Draining;
            self.pause(conn, effects);
            effects.push(if self.must_flush { Effect::Flush { conn } } else { Effect::Drain { conn } });
            return false;
        }
        true
    }

    /// Whether the response to the request with this sequence number should be sent.
    fn should_respond(&self, request: u32) -> bool {
        match self.state {
            State::Open { .. } | State::Finished => true,
            // Sequence numbers wrap around.
            State::Failed { sequence } => (request.wrapping_sub(sequence) as i32) < 0,
            State::Rejected | State::Closing | State::Closed => false,
        }
    }

    fn pause(&mut self, conn: ConnId, effects: &mut Effects) {
        if self.state == (State::Open { is_read: true }) {
            self.state = State::Open { is_read: false };
            effects.push(Effect::SetReading { conn, on: false });
        }
    }

    /// Resumes reading if few frames are queued and the connection is not throttled.
    fn maybe_read(&mut self, conn: ConnId, effects: &mut Effects) {
        let count_max =
            || if self.client.is_pipelining() { FETCHES_COUNT_MAX + 1 } else { WAITING_RESUME_COUNT };
        if self.state == (State::Open { is_read: false })
            && self.waiting.len() <= count_max()
            && self.gate != Gate::Draining
            && self.muted_until == Mono(0)
            && !self.is_leaving
        {
            self.state = State::Open { is_read: true };
            effects.push(Effect::SetReading { conn, on: true });
        }
    }

    /// Removes the oldest started request.
    fn end_first(&mut self) {
        self.started.pop_front();
        self.first_sequence = self.first_sequence.wrapping_add(1);
    }

    /// A request closes the connection.
    fn fail(&mut self, sequence: u32) {
        self.waiting.clear();
        if self.should_respond(sequence) {
            self.state = State::Failed { sequence };
        }
    }

    /// Puts back the request that has just started. It starts again after [`Connections::on_validated`].
    fn defer(&mut self, conn: ConnId, frame: &[u8], effects: &mut Effects) {
        let arrived = self.started.pop_back().map_or(Mono::NEVER, |started| started.trace.arrived);
        self.waiting.push_front((frame.into(), arrived));
        self.gate = Gate::Validating(1);
        self.pause(conn, effects);
    }

    fn reject(&mut self, conn: ConnId, effects: &mut Effects) {
        self.waiting.clear();
        self.pause(conn, effects);
        if matches!(self.state, State::Open { .. } | State::Finished) {
            self.state = State::Rejected;
        }
    }

    /// Sends a last frame, unless it is empty, and closes the connection.
    fn close_with(&mut self, conn: ConnId, frame: &[u8], effects: &mut Effects) {
        self.waiting.clear();
        if !matches!(self.state, State::Closing | State::Closed) {
            let from = effects.bytes.len();
            effects.bytes.extend_from_slice(frame);
            self.send_since(conn, from, effects);
            self.state = State::Closing;
            effects.push(Effect::Close { conn });
        }
    }

    /// Closes a finished or failed connection after its last pending response.
    fn maybe_close(&mut self, conn: ConnId, effects: &mut Effects) {
        let is_due = match self.state {
            State::Finished => self.started.is_empty() && self.waiting.is_empty(),
            State::Failed { .. } => !self.should_respond(self.first_sequence),
            State::Open { .. } | State::Rejected | State::Closing | State::Closed => false,
        };
        if is_due {
            self.state = State::Closing;
            effects.push(Effect::Close { conn });
        }
    }

    /// Whether the connection is closed and has no requests left.
    fn is_over(&self) -> bool {
        self.state == State::Closed && self.started.is_empty() && self.waiting.is_empty()
    }

    fn on_drained(&mut self) {
        self.unsent = 0;
        self.must_flush = false;
        if self.gate == Gate::Draining {
            self.gate = Gate::Open;
        }
    }

    fn send_since(&mut self, conn: ConnId, from: usize, effects: &mut Effects) {
        self.unsent += effects.bytes.len() - from;
        effects.send_since(conn, from);
    }
}

/// Whether the frame's API key is that of Produce.
#[must_use]
pub fn is_produce(frame: &BytesMut) -> bool {
    frame.starts_with(&[0, 0])
}

#[cfg(test)]
mod tests;
